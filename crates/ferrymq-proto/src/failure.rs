//! The stored form of a failure record.
//!
//! The stored `Intervention` also holds the [`DeathDetails`] and, in the record before a move, the [`UndoState`].

use ferrymq_types::{
    Death, DeathDetails, DeliveryCount, FailureRecord, Foreign, Intervention, PastDeaths, Refusal,
    Rejection, Removal, Sent, Subscriber, UndoState,
};

use crate::field::{Field, Fields, fields};
use crate::storage::FormatError;
use crate::{migrate, storage_v1 as pb};

fields! {
    FailureRecord = FailureRecord {
        cycle_failed, total_failed, redrive_count, hops, current, deaths, deaths_left_out, cycles, poison_cycles, quarantined,
        faulted, sent, removed; flatten details, intervention
    }
    Death = Death { reason, cause, cause_hash, queue_manager, queue, sequence, failed, last_consumer, time, by }
    DeathDetails in Intervention {
        refusal, transmission_queue, subscriber, foreign as foreign_is_returnable, original_expiry, undelivered
    }
    Intervention in Intervention { time, operation, moved, replaced, restored }
    PastDeaths = PastDeaths { queue, reason, count, first, last, is_recent }
    Removal = Removal { from, until, by }
    Refusal = Refusal { channel, user, is_returning_report }
    Subscriber = Subscriber { topic, name, durable, owner }
    UndoState = UndoState {
        queue_manager, epoch, sequence, backout_count, due, failure, is_held, header, format, encoding, coded_character_set_id,
        channel_hops, has_put_queue_manager
    }
    DeliveryCount = DeliveryCountRow { count, due, rejection }
    DeliveryCount in SetDeliveryCount { count, due, rejection }
    Rejection in Rejection { reason, cause, consumer, is_accounted }
}

impl Fields<pb::FailureRecord> for DeathDetails {
    fn store_in(&self, record: &mut pb::FailureRecord) {
        if *self != Self::default() {
            self.store_in(&mut **record.intervention.get_or_insert_default());
        }
    }

    fn take_from(record: &mut pb::FailureRecord) -> Result<Self, FormatError> {
        let stored = record.intervention.as_deref_mut();
        stored.map_or_else(|| Ok(Self::default()), Self::take_from)
    }
}

impl Fields<pb::FailureRecord> for Option<Box<Intervention>> {
    fn store_in(&self, record: &mut pb::FailureRecord) {
        if let Some(done) = self {
            done.store_in(record.intervention.get_or_insert_default());
        }
    }

    fn take_from(record: &mut pb::FailureRecord) -> Result<Self, FormatError> {
        let stored = record.intervention.as_deref_mut();
        let done = stored.map(Intervention::take_from).transpose()?;
        Ok(done
            .filter(|it| *it != Intervention::default())
            .map(Box::new))
    }
}

impl Field<Box<pb::FailureRecord>> for FailureRecord {
    fn store(&self) -> Box<pb::FailureRecord> {
        Box::new(self.store())
    }

    fn load(mut stored: Box<pb::FailureRecord>, _: &'static str) -> Result<Self, FormatError> {
        Self::take_from(&mut stored)
    }
}

impl Field<Box<pb::Sent>> for Sent {
    fn store(&self) -> Box<pb::Sent> {
        let mut before: Box<pb::FailureRecord> = self.before.store();
        if self.undo.is_some() {
            before.intervention.get_or_insert_default().undo = self.undo.store();
        }
        Box::new(pb::Sent {
            job: self.job,
            from: self.from.store(),
            expires_at: self.expires_at.store(),
            before: Some(before),
        })
    }

    fn load(stored: Box<pb::Sent>, _: &'static str) -> Result<Self, FormatError> {
        let mut before = stored.before.unwrap_or_default();
        // One that was sent is never within another.
        before.sent = None;
        migrate::upgrade_undo_state(&mut before);
        let undo = before.intervention.as_mut().and_then(|it| it.undo.take());
        Ok(Self {
            job: stored.job,
            from: Field::load(stored.from, "from")?,
            expires_at: Field::load(stored.expires_at, "expires_at")?,
            before: Field::load(before, "before")?,
            undo: Field::load(undo, "undo")?,
        })
    }
}

impl Field<pb::Rejection> for Rejection {
    fn store(&self) -> pb::Rejection {
        let mut stored = pb::Rejection::default();
        self.store_in(&mut stored);
        stored
    }

    fn load(mut stored: pb::Rejection, _: &'static str) -> Result<Self, FormatError> {
        migrate::upgrade_rejection(&mut stored);
        Self::take_from(&mut stored)
    }
}

impl Field<bool> for Foreign {
    fn store(&self) -> bool {
        self.is_returnable
    }

    fn load(is_returnable: bool, _: &'static str) -> Result<Self, FormatError> {
        Ok(Self { is_returnable })
    }
}
