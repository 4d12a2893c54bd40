//! The calls of a connection: those that wait to be submitted, and what their answers are for.

use ferrymq_amqp::{LinkId, Outcome, Receipt};
use ferrymq_types::{Sequence, UnitOfWorkId};
use rustc_hash::FxHashMap;

use super::settlement::Decision;
use crate::application::{Answer, Call};

/// Calls that may wait to be submitted. Beyond it no input is handled.
const WAITING_MAX: usize = 1024;

/// What an answer is for.
#[derive(Debug)]
pub(super) enum Pending {
    Create(LinkId),
    Attach(LinkId),
    Detach(LinkId),
    Put(LinkId, Option<UnitOfWorkId>, Receipt),
    Fetch(LinkId),
    /// With the confirmations that the consumer waits for.
    Settle(LinkId, Vec<(Receipt, Outcome)>),
    Commit(UnitOfWorkId, Receipt),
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
    last: u64,
    waiting: Vec<(u64, Call)>,
    settling: Option<Settling>,
    pending: FxHashMap<u64, Pending>,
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

    /// The number of the latest call.
    pub(super) const fn last(&self) -> u64 {
        self.last
    }

    pub(super) fn settle(
        &mut self,
        (link, consumer): (LinkId, u64),
        delivery: Sequence,
        decision: Decision,
        receipt: Option<(Receipt, Outcome)>,
    ) {
        let continues = |it: &Settling| it.link == link && it.decision == decision;
        if !self.settling.as_ref().is_some_and(continues) {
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
            (Pending::Fetch(link), Answer::Deliveries(_)) => Some(Pending::Fetch(*link)),
            _ => self.pending.remove(&call),
        }
    }

    fn end_settling(&mut self) {
        if let Some(it) = self.settling.take() {
            let call = it.decision.into_call(it.consumer, it.deliveries);
            self.ask(call, Pending::Settle(it.link, it.receipts));
        }
    }
}
