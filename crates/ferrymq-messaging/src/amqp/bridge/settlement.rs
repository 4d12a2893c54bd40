//! What a consumer's outcomes do to its messages. A failure counts against a message only if the application had it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ferrymq_amqp::{Command, Error, LinkId, Outcome, Receipt, TransactionId};
use ferrymq_engine::{BackOutCause, Got, Settlement};
use ferrymq_types::{Priority, ReasonCode, Sequence, Timestamp, UnitOfWorkId};

use super::links::consumer_of;
use super::{Bridge, Peer};
use crate::amqp::tell;
use crate::application::{Call, SettleCall};

const RECEIVED_COPY: &str = "the transaction received an expired probe of the queue manager; remove jms.localMessageExpiry=false from the URL";

const PASSED_FAILURE: &str = "the application has consumed a probe ahead of a failed message";

/// Released messages that a link remembers.
const REMEMBERED_MAX: usize = 10_000;

/// How much earlier than the queue manager a client may take a message for expired.
pub(super) const EXPIRY_MARGIN: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Decision {
    Consume,
    Join(UnitOfWorkId),
    /// If the application perhaps had it, the attempt counts, but never as the last.
    Return {
        perhaps_shown: bool,
    },
    Fail,
    /// A listener threw on this very message. In one call with others, it would not be blamed for its last attempt.
    FailAlone,
    /// It is dead-lettered with this cause.
    Reject(String),
}

impl Decision {
    pub(super) const UNSEEN: Self = Self::Return {
        perhaps_shown: false,
    };

    pub(super) fn into_call(
        self,
        consumer: u64,
        deliveries: Vec<Sequence>,
        failure: Option<Box<BackOutCause>>,
    ) -> Call {
        let (settlement, cause) = match self {
            Self::Return { perhaps_shown } => {
                return Call::Return {
                    consumer,
                    deliveries,
                    perhaps_shown,
                };
            }
            Self::Consume => (Settlement::Commit(None), None),
            Self::Join(id) => (Settlement::Join(id), None),
            Self::Fail | Self::FailAlone => (Settlement::BackOut(None), failure),
            Self::Reject(text) => {
                let cause = BackOutCause {
                    text,
                    rejected: true,
                    released: false,
                };
                (Settlement::BackOut(None), Some(Box::new(cause)))
            }
        };
        Call::Settle(SettleCall {
            consumer,
            deliveries,
            settlement,
            cause,
            credit: 0,
        })
    }
}

/// Deliveries that a consumer has accepted in a transaction.
#[derive(Debug)]
pub(super) struct Joining {
    link: LinkId,
    unit: UnitOfWorkId,
    deliveries: Vec<Sequence>,
}

impl Joining {
    pub(super) fn new(link: LinkId, unit: UnitOfWorkId, deliveries: &[Sequence]) -> Self {
        Self {
            link,
            unit,
            deliveries: deliveries.to_vec(),
        }
    }
}

/// The deliveries of a link that await an outcome.
#[derive(Debug)]
pub(super) struct Unsettled {
    last_tag: u64,
    /// Each message with its expiry and its priority.
    by_tag: BTreeMap<u64, (Sequence, Option<Timestamp>, Priority)>,
    released: BTreeSet<Sequence>,
    /// The client has twice taken these for expired, and the queue has not. They return after a pause, or they would spin.
    deferred: Vec<Sequence>,
    is_qpid_jms: bool,
    is_transacted: bool,
}

impl Unsettled {
    pub(super) const fn new(is_qpid_jms: bool, is_transacted: bool) -> Self {
        Self {
            last_tag: 0,
            by_tag: BTreeMap::new(),
            released: BTreeSet::new(),
            deferred: Vec::new(),
            is_qpid_jms,
            is_transacted,
        }
    }

    pub(super) fn count(&self) -> u32 {
        u32::try_from(self.by_tag.len() + self.deferred.len()).unwrap_or(u32::MAX)
    }

    pub(super) const fn is_transacted(&self) -> bool {
        self.is_transacted
    }

    pub(super) const fn set_transacted(&mut self) {
        self.is_transacted = true;
    }

    pub(super) fn has_any_before(&self, tag: u64) -> bool {
        self.by_tag.range(..tag).next().is_some()
    }

    pub(super) fn take_before(&mut self, tag: u64) -> Vec<Sequence> {
        let taken = self.by_tag.extract_if(..tag, |_, _| true);
        taken.map(|(_, (sequence, ..))| sequence).collect()
    }

    pub(super) const fn next_tag(&mut self) -> u64 {
        self.last_tag += 1;
        self.last_tag
    }

    pub(super) fn insert(&mut self, tag: u64, got: &Got, expires_at: Option<Timestamp>) {
        self.by_tag.insert(
            tag,
            (got.sequence, expires_at, got.message.descriptor.priority),
        );
    }

    /// A message that is sent as expired. If the client skips it, it returns at once and unchanged.
    pub(super) fn insert_probe(&mut self, tag: u64, got: &Got) {
        self.released.remove(&got.sequence);
        self.insert(tag, got, Some(Timestamp::from_millis(0)));
    }

    pub(super) const fn last_tag(&self) -> u64 {
        self.last_tag
    }

    pub(super) fn contains(&self, tag: u64) -> bool {
        self.by_tag.contains_key(&tag)
    }

    pub(super) fn lowest_priority(&self) -> Option<Priority> {
        self.by_tag.values().map(|(.., priority)| *priority).min()
    }

    pub(super) const fn is_jms_without_transaction(&self) -> bool {
        self.is_qpid_jms && !self.is_transacted
    }

    pub(super) const fn has_deferred(&self) -> bool {
        !self.deferred.is_empty()
    }

    pub(super) fn take_deferred(&mut self) -> Vec<Sequence> {
        std::mem::take(&mut self.deferred)
    }

    fn decide(
        &mut self,
        tag: u64,
        outcome: &Outcome,
        now: Timestamp,
        has_credit: bool,
    ) -> Option<(Sequence, Decision)> {
        let (sequence, expires_at, priority) = self.by_tag.remove(&tag)?;
        let has_expired = expires_at.is_some_and(|at| at <= now.saturating_add(EXPIRY_MARGIN));
        let decision = match outcome {
            Outcome::Accepted => Decision::Consume,
            Outcome::Rejected(Some(error)) => Decision::Reject(error.to_string()),
            Outcome::Rejected(None) => Decision::Reject("rejected by the AMQP consumer".to_owned()),
            // Qpid JMS says this of a message that expired in its buffer.
            Outcome::Modified { undeliverable_here: true, .. } if has_expired => return self.expire(sequence),
            Outcome::Modified { undeliverable_here: true, .. } => Decision::Reject(
                "the AMQP client declared it undeliverable: it could not decode it, or reached its own redelivery limit".to_owned(),
            ),
            Outcome::Modified { failed: true, .. } => Decision::Fail,
            // Qpid JMS releases its buffer after a rollback, and when a consumer closes with a message in use.
            _ if self.is_transacted => Decision::UNSEEN,
            _ if self.is_qpid_jms && !has_credit && self.is_behind_another(tag, priority) => Decision::UNSEEN,
            _ if self.is_qpid_jms => Decision::FailAlone,
            _ => return Some((sequence, self.release(sequence))),
        };
        self.released.remove(&sequence);
        Some((sequence, decision))
    }

    /// A repeated release is a failure: otherwise a poison message would return for ever, and without a delay.
    fn release(&mut self, sequence: Sequence) -> Decision {
        if self.note_return(sequence) {
            Decision::UNSEEN
        } else {
            Decision::Fail
        }
    }

    fn expire(&mut self, sequence: Sequence) -> Option<(Sequence, Decision)> {
        if self.note_return(sequence) {
            return Some((sequence, Decision::UNSEEN));
        }
        self.deferred.push(sequence);
        None
    }

    /// Returns whether the message comes back from this link for the first time.
    fn note_return(&mut self, sequence: Sequence) -> bool {
        if self.released.len() >= REMEMBERED_MAX {
            self.released.pop_first();
        }
        self.released.insert(sequence)
    }

    /// Whether the application may get another delivery first. A client can order its buffer by priority.
    fn is_behind_another(&self, tag: u64, priority: Priority) -> bool {
        self.has_any_before(tag)
            || self
                .by_tag
                .values()
                .any(|(.., other)| other.get() > priority.get())
    }
}

impl Bridge {
    /// Returns the deliveries that a transaction could not take, once it has ended. Before that they would be sent into it again.
    pub(super) fn return_unjoined(&mut self) {
        self.unjoined.retain(|joining| {
            let Some(consumer) = consumer_of(&mut self.links, joining.link) else {
                return false;
            };
            if self.units.values().any(|unit| *unit == joining.unit) {
                return true;
            }
            for delivery in &joining.deliveries {
                let decision = Decision::Return {
                    perhaps_shown: true,
                };
                self.calls
                    .settle((joining.link, consumer.call), *delivery, decision, None);
            }
            false
        });
    }

    pub(super) fn settled(
        &mut self,
        peer: &mut Peer<'_>,
        (link, tag): (LinkId, u64),
        outcome: Outcome,
        transaction: Option<TransactionId>,
        receipt: Option<Receipt>,
    ) {
        let now = peer.caller.now();
        let (mut decided, mut is_probe, mut is_browser) = (None, false, false);
        let mut passes_failure = false;
        if let Some(consumer) = self.consumer(link) {
            is_probe = consumer.buffer.probe() == Some(tag);
            is_browser = consumer.is_browser();
            passes_failure = is_probe
                && outcome == Outcome::Accepted
                && transaction.is_none()
                && consumer.has_message_as_probe()
                && consumer.buffer.probe_passes_failure();
            let has_credit = consumer.has_credit();
            if let Some(decision) = consumer.unsettled.decide(tag, &outcome, now, has_credit) {
                consumer.note_outcome(tag, transaction.is_some());
                if matches!(decision.1, Decision::Fail | Decision::FailAlone) {
                    consumer.buffer.note_failure();
                }
                // Also after a rejection: a client settles a copy that it cannot decode at once, ahead of its buffer.
                consumer.buffer.forget_first();
                decided = Some((consumer.call, decision));
            }
        }
        if let Some(transaction) = transaction.filter(|_| decided.is_none() && !is_browser) {
            // It is a copy that was sent as a probe, or its message has returned to the queue. The transaction must not commit.
            let id = match self.unit(peer.caller, transaction) {
                Ok(id) => id,
                Err(error) => return tell(peer.connection, Command::Close(Some(error))),
            };
            let why = ReasonCode::HOBJ_ERROR.into();
            self.calls.tell(Call::Invalid {
                why,
                adds_to: Some(id),
            });
            if is_probe {
                self.note_refusal(id, RECEIVED_COPY.to_owned());
            }
        }
        if is_probe {
            self.probe_settled(peer, (link, tag), &outcome);
        }
        let Some((consumer, (sequence, mut decision))) = decided else {
            // A browser's outcome changes nothing.
            return receipt
                .into_iter()
                .for_each(|it| peer.settle(it, outcome.clone()));
        };
        if let Some(transaction) = transaction.filter(|_| decision == Decision::Consume) {
            match self.unit(peer.caller, transaction) {
                Ok(id) => decision = Decision::Join(id),
                // Its commit must not be answered.
                Err(error) => return tell(peer.connection, Command::Close(Some(error))),
            }
        }
        let receipt = receipt.map(|receipt| (receipt, outcome));
        self.calls
            .settle((link, consumer), sequence, decision, receipt);
        // The application has finished the message, so a refusal would only repeat it.
        if passes_failure {
            let error = Error::from_reason(ReasonCode::BACKED_OUT, PASSED_FAILURE);
            self.fail(peer, link, error);
        }
    }
}
