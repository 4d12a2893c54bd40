//! What a consumer's outcomes do to its messages. A failure counts against a message only if the application had it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ferrymq_amqp::{Command, LinkId, Outcome, Receipt, TransactionId};
use ferrymq_engine::{BackOutCause, Got, Settlement};
use ferrymq_types::{ReasonCode, Sequence, Timestamp, UnitOfWorkId};

use super::{Bridge, Peer};
use crate::amqp::tell;
use crate::application::{Call, SettleCall};

/// Released messages that a link remembers, and rejected ones.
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
    /// It is dead-lettered with this cause.
    Reject(String),
}

impl Decision {
    pub(super) const UNSEEN: Self = Self::Return {
        perhaps_shown: false,
    };

    pub(super) fn into_call(self, consumer: u64, deliveries: Vec<Sequence>) -> Call {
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
            Self::Fail => (Settlement::BackOut(None), None),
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
    /// Each message with its expiry and its backout count.
    by_tag: BTreeMap<u64, (Sequence, Option<Timestamp>, u32)>,
    released: BTreeSet<Sequence>,
    /// With their backout counts before that.
    rejected: BTreeMap<Sequence, u32>,
    withheld: usize,
    is_qpid_jms: bool,
    is_transacted: bool,
}

impl Unsettled {
    pub(super) const fn new(is_qpid_jms: bool, is_transacted: bool) -> Self {
        Self {
            last_tag: 0,
            by_tag: BTreeMap::new(),
            released: BTreeSet::new(),
            rejected: BTreeMap::new(),
            withheld: 0,
            is_qpid_jms,
            is_transacted,
        }
    }

    pub(super) fn count(&self) -> u32 {
        u32::try_from(self.by_tag.len() + self.withheld).unwrap_or(u32::MAX)
    }

    pub(super) const fn next_tag(&mut self) -> u64 {
        self.last_tag += 1;
        self.last_tag
    }

    pub(super) fn insert(&mut self, tag: u64, got: &Got) {
        let expires_at = got.message.descriptor.expires_at;
        self.by_tag
            .insert(tag, (got.sequence, expires_at, got.backout_count));
    }

    /// A message that this link rejected comes back if its queue is the last, such as `DEADQ`. Then it stays locked and unsent until
    /// the link ends. One that an operator has retried has a lower count, and is sent.
    pub(super) fn withholds(&mut self, got: &Got) -> bool {
        let before = self.rejected.remove(&got.sequence);
        let is_back = before.is_some_and(|count| got.backout_count > count);
        self.withheld += usize::from(is_back);
        is_back
    }

    fn decide(
        &mut self,
        tag: u64,
        outcome: &Outcome,
        now: Timestamp,
    ) -> Option<(Sequence, Decision)> {
        let (sequence, expires_at, backouts) = self.by_tag.remove(&tag)?;
        let has_expired = expires_at.is_some_and(|at| at <= now.saturating_add(EXPIRY_MARGIN));
        let decision = match outcome {
            Outcome::Accepted => Decision::Consume,
            Outcome::Rejected(Some(error)) => Decision::Reject(error.to_string()),
            Outcome::Rejected(None) => Decision::Reject("rejected by the AMQP consumer".to_owned()),
            // Qpid JMS says this of a message that expired in its buffer.
            Outcome::Modified { undeliverable_here: true, .. } if has_expired => Decision::UNSEEN,
            Outcome::Modified { undeliverable_here: true, .. } => Decision::Reject(
                "the AMQP client declared it undeliverable: it could not decode it, or reached its own redelivery limit".to_owned(),
            ),
            Outcome::Modified { failed: true, .. } => Decision::Fail,
            _ => return Some((sequence, self.release(tag, sequence))),
        };
        self.released.remove(&sequence);
        if matches!(decision, Decision::Reject(_)) {
            if self.rejected.len() >= REMEMBERED_MAX {
                self.rejected.pop_first();
            }
            self.rejected.insert(sequence, backouts);
        }
        Some((sequence, decision))
    }

    /// A repeated release is a failure: otherwise a poison message would return for ever, and without a delay.
    fn release(&mut self, tag: u64, sequence: Sequence) -> Decision {
        // Qpid JMS releases its buffer after a rollback and behind a message in use. It releases the oldest one if a listener throws.
        let is_behind_another = self
            .by_tag
            .keys()
            .next()
            .is_some_and(|oldest| *oldest < tag);
        if self.is_transacted || (self.is_qpid_jms && is_behind_another) {
            return Decision::UNSEEN;
        }
        if self.released.len() >= REMEMBERED_MAX {
            self.released.pop_first();
        }
        if self.released.insert(sequence) {
            Decision::Return {
                perhaps_shown: self.is_qpid_jms,
            }
        } else {
            Decision::Fail
        }
    }
}

impl Bridge {
    /// Returns the deliveries that a transaction could not take, once it has ended. Before that they would be sent into it again.
    pub(super) fn return_unjoined(&mut self) {
        self.unjoined.retain(|joining| {
            let Some(consumer) = self
                .links
                .get_mut(&joining.link)
                .and_then(|it| it.consumer())
            else {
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
                    .settle((joining.link, consumer.call()), *delivery, decision, None);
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
        if let Some(transaction) = transaction.filter(|_| !self.links.contains_key(&link)) {
            // We ended the link while this event waited. The message has returned, so the transaction must not commit.
            let adds_to = match self.unit(peer.caller, transaction) {
                Ok(id) => Some(id),
                Err(error) => return tell(peer.connection, Command::Close(Some(error))),
            };
            let why = ReasonCode::HOBJ_ERROR.into();
            self.calls.tell(Call::Invalid { why, adds_to });
        }
        let now = peer.caller.now();
        let decided = self.consumer(link).and_then(|consumer| {
            Some((
                consumer.call(),
                consumer.unsettled().decide(tag, &outcome, now)?,
            ))
        });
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
    }
}
