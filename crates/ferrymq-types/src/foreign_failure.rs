//! The part of a failure record that crosses a channel.
//!
//! Facts and counts travel. Routes, refusals, jobs and undo state name objects of one queue manager, and stay there.
//! Users, addresses and earlier failures stay within the cluster.

use crate::failure_record::truncate;
use crate::{
    CAUSE_LENGTH_MAX, DEATHS_KEPT_MAX, Death, DeathDetails, FailureRecord,
    LAST_CONSUMER_LENGTH_MAX, MessageDescriptor, Sequence, Subscriber, Timestamp,
};

/// The owner of a subscription as a partner sees it. It matches no user.
const WITHHELD_OWNER: &str = "\0";

/// Marks a record that another queue manager made. Its names do not mean the objects here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Foreign {
    /// Whether a retry may resolve the names of the origin here.
    pub is_returnable: bool,
}

impl Foreign {
    /// The mark with this verdict.
    #[must_use]
    pub const fn new(is_returnable: bool) -> Self {
        Self { is_returnable }
    }
}

impl Subscriber {
    /// The same without the name of its owner.
    #[must_use]
    pub fn for_partner(&self) -> Self {
        let mut shown = self.clone();
        if !shown.owner.is_empty() {
            WITHHELD_OWNER.clone_into(&mut shown.owner);
        }
        shown
    }
}

impl FailureRecord {
    /// The mark of a current death that came over a channel.
    #[must_use]
    pub fn foreign(&self) -> Option<Foreign> {
        self.current.as_ref()?;
        self.details.foreign
    }

    /// The current death, unless it came over a channel.
    #[must_use]
    pub fn local_death(&self) -> Option<&Death> {
        self.current.as_ref().filter(|_| self.foreign().is_none())
    }

    /// Marks the record as another queue manager's.
    pub fn mark_foreign(&mut self, is_returnable: bool) {
        (self.details.transmission_queue, self.details.refusal) = (None, None);
        self.details.foreign = Some(Foreign::new(is_returnable));
    }

    /// Marks the record as another queue manager's, whose origin no retry may resolve here.
    pub fn forbid_return(&mut self) {
        self.mark_foreign(false);
    }

    /// The subscription to which a retry from another queue manager is on its way.
    #[must_use]
    pub fn returning_to(&self) -> Option<&Subscriber> {
        let subscriber = self.details.subscriber.as_ref();
        subscriber.filter(|_| self.current.is_none())
    }

    /// The part that a channel carries, within the limits of a record; `None` unless the message is a dead letter or the retry of a
    /// foreign one. Both ends apply this, so a receiver does not rely on its partner.
    #[must_use]
    pub fn for_channel(&self) -> Option<Box<Self>> {
        let mut record = self.facts()?;
        if let Some(mut inner) = self.details.undelivered.as_deref().and_then(Self::facts) {
            // No receiver checks the origin of this one.
            inner.forbid_return();
            record.details.undelivered = Some(inner);
        }
        Some(record)
    }

    /// The part of [`Self::for_channel`] that may leave the cluster: the facts of [`crate::DeadLetter`], and the cycle counts
    /// without which a rule would retry for ever.
    #[must_use]
    pub fn for_partner(&self) -> Option<Box<Self>> {
        let mut record = self.for_channel()?;
        record.drop_history();
        Some(record)
    }

    fn drop_history(&mut self) {
        self.deaths.clear();
        (self.deaths_left_out, self.redrive_count) = (0, 0);
        self.total_failed = self.cycle_failed;
        if let Some(death) = &mut self.current {
            death.last_consumer.clear();
            death.by.clear();
            death.sequence = Sequence::ZERO;
        }
        let details = &mut self.details;
        details.subscriber = details.subscriber.as_ref().map(Subscriber::for_partner);
        if let Some(inner) = &mut details.undelivered {
            inner.drop_history();
        }
    }

    /// Records a failure to deliver the message. It keeps the facts of a dead letter, and the subscription of a retry.
    pub fn fail_delivery(&mut self, death: Death) {
        let is_for_subscriber = Subscriber::is_queue_name(death.queue.as_str());
        let kept = DeathDetails {
            subscriber: self.returning_to().filter(|_| is_for_subscriber).cloned(),
            undelivered: self.facts().filter(|it| it.current.is_some()),
            ..DeathDetails::default()
        };
        self.die(death, 0);
        self.details = kept;
    }

    /// Makes a retry the dead letter that it was before [`Self::fail_delivery`]. `before` is its record before the retry.
    pub fn resume_delivery(&mut self, before: &Self) {
        if let Some(inner) = &before.details.undelivered {
            self.cycle_failed = inner.cycle_failed;
            self.current.clone_from(&inner.current);
            self.details.clone_from(&inner.details);
        }
    }

    fn facts(&self) -> Option<Box<Self>> {
        let details = self.details.for_channel();
        if self.current.is_none() && details.foreign.is_none() {
            return None;
        }
        let mut record = Self {
            cycle_failed: self.cycle_failed,
            total_failed: self.total_failed,
            redrive_count: self.redrive_count,
            current: self.current.clone(),
            deaths: self.deaths.iter().take(DEATHS_KEPT_MAX).cloned().collect(),
            deaths_left_out: self.deaths_left_out,
            cycles: self.cycles,
            poison_cycles: self.poison_cycles,
            details,
            ..Self::default()
        };
        if let Some(death) = &mut record.current {
            truncate(&mut death.cause, CAUSE_LENGTH_MAX);
            truncate(&mut death.last_consumer, LAST_CONSUMER_LENGTH_MAX);
            truncate(&mut death.by, LAST_CONSUMER_LENGTH_MAX);
            // The node log prints this one as it is.
            death.by.retain(|c| !c.is_control());
        }
        // A failure on a local namesake of an earlier queue is not a loop.
        record.carry(0);
        Some(Box::new(record))
    }
}

impl MessageDescriptor {
    /// Bytes of its failure record.
    #[must_use]
    pub fn failure_length(&self) -> usize {
        self.failure.as_deref().map_or(0, FailureRecord::length)
    }

    /// The expiry time that a dead letter had when it failed; `expires_at` for any other message.
    #[must_use]
    pub fn expiry_at_failure(&self) -> Option<Timestamp> {
        let dead = self.failure.as_deref().filter(|it| it.current.is_some());
        match dead.map(|record| &record.details) {
            // An operator's move of a whole transmission queue entry must not let the dead letter in it expire.
            _ if self.format == Self::FORMAT_TRANSMISSION_HEADER => self.expires_at,
            Some(details) if details.foreign.is_some() => details.original_expiry,
            Some(details) => details.original_expiry.or(self.expires_at),
            None => self.expires_at,
        }
    }

    /// Copies a dead letter's expiry time into its record, because a channel carries only the time that is left, or none.
    pub fn record_expiry(&mut self) {
        if let Some(at) = self.expiry_at_failure()
            && let Some(record) = self.failure.as_mut().filter(|it| it.current.is_some())
        {
            record.details.original_expiry = Some(at);
        }
    }
}
