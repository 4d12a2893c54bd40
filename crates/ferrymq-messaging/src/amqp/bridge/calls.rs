//! The calls of a connection: those that wait to be submitted, and what their answers are for.

use ferrymq_amqp::{LinkId, Outcome, Receipt};
use ferrymq_engine::BackOutCause;
use ferrymq_types::{Sequence, UnitOfWorkId};
use rustc_hash::FxHashMap;

use super::settlement::{Decision, Joining};
use crate::application::{Answer, Call};

/// Calls that may wait to be submitted. Beyond it no input is handled.
const WAITING_MAX: usize = 1024;

/// What an answer is for.
#[derive(Debug)]
pub(super) enum Pending {
    Create(LinkId),
    /// The lookup of a subscription that may be resumed, but not created.
    Resume(LinkId, Box<ferrymq_engine::JmsSubscription>),
    Attach(LinkId),
    Detach(LinkId),
    Put {
        unit: Option<UnitOfWorkId>,
        receipt: Receipt,
    },
    Fetch(LinkId),
    /// With the confirmations that the consumer waits for.
    Settle(LinkId, Vec<(Receipt, Outcome)>),
    Join(Joining),
    /// The removal of messages that a presettled consumer is about to be sent.
    Remove(LinkId),
    /// Or a prepare.
    Commit(UnitOfWorkId, Receipt),
    EndBranch(Receipt),
    Rollback(UnitOfWorkId, Option<Receipt>),
}

/// Consecutive deliveries of one consumer with the same decision. They make one call.
#[derive(Debug)]
struct Settling {
    link: LinkId,
    consumer: u64,
    decision: Decision,
    deliveries: Vec<Sequence>,
    receipts: Vec<(Receipt, Outcome)>,
}

#[derive(Debug, Default)]
pub(super) struct Calls {
    /// The number of the latest call.
    pub(super) last: u64,
    lane: u16,
    waiting: Vec<(u64, Call)>,
    settling: Option<Settling>,
    pending: FxHashMap<u64, Pending>,
    /// Declares that are answered with the commit of this number.
    declares: FxHashMap<u64, Receipt>,
    /// Why the deliveries of a session fail, if its client has said so.
    causes: FxHashMap<u16, Box<BackOutCause>>,
}

impl Calls {
    pub(super) const fn has_room(&self) -> bool {
        self.waiting.len() < WAITING_MAX
    }

    pub(super) fn take(&mut self) -> Vec<(u64, Call)> {
        self.end_settling();
        std::mem::take(&mut self.waiting)
    }

    /// Makes a call whose answer does not matter.
    pub(super) fn tell(&mut self, call: Call) {
        self.end_settling();
        self.last += 1;
        self.waiting.push((self.last, call));
    }

    pub(super) fn ask(&mut self, call: Call, pending: Pending) {
        self.tell(call);
        self.pending.insert(self.last, pending);
    }

    /// The following calls are those of this AMQP session.
    pub(super) fn enter_lane(&mut self, session: u16) {
        if std::mem::replace(&mut self.lane, session) != session {
            self.tell(Call::Lane(session));
        }
    }

    /// Explains the following failures of the current session.
    pub(super) fn set_cause(&mut self, text: Option<String>) {
        self.forget_cause(self.lane);
        if let Some(text) = text {
            let cause = BackOutCause {
                text,
                ..BackOutCause::backed_out()
            };
            self.causes.insert(self.lane, Box::new(cause));
        }
    }

    pub(super) fn take_cause(&mut self) -> Option<Box<BackOutCause>> {
        self.end_settling();
        self.causes.remove(&self.lane)
    }

    pub(super) fn forget_cause(&mut self, session: u16) {
        self.end_settling();
        self.causes.remove(&session);
    }

    /// Keeps a declare that directly follows a commit of its session until that is answered. Returns a declare to answer now.
    pub(super) fn defer_declare(&mut self, receipt: Receipt) -> Option<Receipt> {
        if matches!(self.pending.get(&self.last), Some(Pending::Commit(..))) {
            self.declares.insert(self.last, receipt)
        } else {
            Some(receipt)
        }
    }

    pub(super) fn take_declare(&mut self, commit: u64) -> Option<Receipt> {
        self.declares.remove(&commit)
    }

    pub(super) fn settle(
        &mut self,
        (link, consumer): (LinkId, u64),
        delivery: Sequence,
        decision: Decision,
        receipt: Option<(Receipt, Outcome)>,
    ) {
        let continues = |it: &Settling| it.link == link && it.decision == decision;
        if decision == Decision::FailAlone || !self.settling.as_ref().is_some_and(continues) {
            self.end_settling();
        }
        let settling = self.settling.get_or_insert(Settling {
            link,
            consumer,
            decision,
            deliveries: Vec::new(),
            receipts: Vec::new(),
        });
        settling.deliveries.push(delivery);
        settling.receipts.extend(receipt);
    }

    /// What an answer is for. A consumer's call stays pending until its error.
    pub(super) fn answered(&mut self, call: u64, answer: &Answer) -> Option<Pending> {
        match (self.pending.get(&call)?, answer) {
            (
                Pending::Fetch(link),
                Answer::Deliveries(_) | Answer::Paused(_) | Answer::AwaitsSettlement,
            ) => Some(Pending::Fetch(*link)),
            _ => self.pending.remove(&call),
        }
    }

    /// Gives up the puts outside transactions.
    pub(super) fn take_untransacted_puts(&mut self) -> Vec<Receipt> {
        let mut receipts = Vec::new();
        for (call, pending) in std::mem::take(&mut self.pending) {
            match pending {
                Pending::Put {
                    unit: None,
                    receipt,
                } => receipts.push(receipt),
                other => drop(self.pending.insert(call, other)),
            }
        }
        receipts
    }

    fn end_settling(&mut self) {
        if let Some(it) = self.settling.take() {
            let pending = match it.decision {
                Decision::Join(unit) => Pending::Join(Joining::new(it.link, unit, &it.deliveries)),
                _ => Pending::Settle(it.link, it.receipts),
            };
            let cause = self.causes.get(&it.link.session()).cloned();
            let call = it.decision.into_call(it.consumer, it.deliveries, cause);
            self.ask(call, pending);
        }
    }
}
