//! The stored form of the rows other than messages.

use ferrymq_types::{
    AccountEntry, AccountReason, AttributeValue, BatchInDoubt, JobFilter, JobOrder, JobProgress,
    JobRow, JobState, MoveExpiry, PurgeMark, QueueManagerId, QueueManagerName, QueueRow,
    ReasonCode, ReceiverRow, SenderRow, Sequence, SubscriptionRow, UnitOfWorkOutcome,
    UnitOfWorkRow,
};

use crate::field::{Field, Fields, enums, fields, required};
use crate::storage::{FormatError, attribute_from_stored, attribute_to_stored, value};
use crate::storage_v1 as pb;

/// A [`PurgeMark`] is stored as these two keywords behind the definition of its queue.
const PURGE_LAST: &str = "PURGETO";
const PURGE_WHO: &str = "PURGEBY";

fields! {
    SubscriptionRow = SubscriptionRow { number, id, object, definition, managed_queue, created }
    SenderRow = SenderRow {
        channel, transmission_queue, generation, last_confirmed, last_batch, in_doubt, start, reset_to; flatten partner
    }
    BatchInDoubt = BatchInDoubt { id, first_number, last_number, messages }
    ReceiverRow = ReceiverRow { channel, sender, sender_name, generation, last_committed, last_batch, reset_to }
    UnitOfWorkRow = UnitOfWorkRow { id, outcome, time, message_id }
    AccountEntry = AccountRow { number, message_id, from, to, who, time, cause_hash, operation, detail, cause, correlation_id; flatten reason }
    JobOrder = JobOrder { from, to, limit, rate, canary, gate, expiry, keeps_cycles, who, why; flatten filter }
    JobFilter in JobOrder { message_id, correlation_id, origin, reason, cause_hash, since, until, selector }
    JobProgress = JobProgress {
        after, last, examined, moved, left, reason, consumed, died, gone, forwarded, undone, stage, before, started, ended
    }
}

enums! {
    UnitOfWorkOutcome = UnitOfWorkOutcome { Committed, BackedOut }
    MoveExpiry = StoredMoveExpiry { Remaining, Original, Never }
    JobState = StoredJobState { Planned, Running, Watching, Paused, Done, Cancelled, Stopped, Undoing, Undone }
}

impl Field<pb::JobRow> for JobRow {
    fn store(&self) -> pb::JobRow {
        pb::JobRow {
            id: self.id,
            state: self.state.store(),
            order: Some(self.order.store()),
            progress: Some(self.progress.store()),
            created: self.created.store(),
        }
    }

    fn load(row: pb::JobRow, _: &'static str) -> Result<Self, FormatError> {
        Ok(Self {
            id: row.id,
            state: Field::load(row.state, "state")?,
            order: required(row.order, "order")?,
            progress: required(row.progress, "progress")?,
            created: Field::load(row.created, "created")?,
        })
    }
}

impl Field<pb::DefinitionAttribute> for (String, AttributeValue) {
    fn store(&self) -> pb::DefinitionAttribute {
        attribute_to_stored(&self.0, &self.1)
    }

    fn load(stored: pb::DefinitionAttribute, _: &'static str) -> Result<Self, FormatError> {
        attribute_from_stored(stored)
    }
}

impl Field<pb::QueueRow> for QueueRow {
    fn store(&self) -> pb::QueueRow {
        let mut definition = Vec::from_iter(self.definition.iter().flatten().map(Field::store));
        if let Some(mark) = &self.purge {
            definition.extend([
                attribute_to_stored(PURGE_LAST, &AttributeValue::Number(mark.last.get())),
                attribute_to_stored(PURGE_WHO, &AttributeValue::text(&mark.who)),
            ]);
        }
        pb::QueueRow {
            name: self.name.store(),
            closed: self.closed,
            trigger_used_ms: self.trigger_used.store(),
            faulted_ms: self.faulted.store(),
            definition,
        }
    }

    fn load(row: pb::QueueRow, _: &'static str) -> Result<Self, FormatError> {
        let mut definition: Vec<(String, AttributeValue)> =
            Field::load(row.definition, "definition")?;
        let mut take = |keyword| {
            let index = definition.iter().position(|(key, _)| key == keyword)?;
            Some(definition.remove(index).1)
        };
        let purge = take(PURGE_LAST)
            .zip(take(PURGE_WHO))
            .and_then(|(last, who)| {
                let (last, who) = (Sequence::new(last.as_u64()?), who.as_str()?.to_owned());
                Some(Box::new(PurgeMark { last, who }))
            });
        Ok(Self {
            name: Field::load(row.name, "name")?,
            closed: row.closed,
            trigger_used: Field::load(row.trigger_used_ms, "trigger_used_ms")?,
            faulted: Field::load(row.faulted_ms, "faulted_ms")?,
            definition: Some(definition).filter(|it| !it.is_empty()),
            purge,
        })
    }
}

impl Fields<pb::SenderRow> for Option<(QueueManagerName, QueueManagerId)> {
    fn store_in(&self, row: &mut pb::SenderRow) {
        (row.partner_name, row.partner_id) = self
            .as_ref()
            .map(|(name, id)| (name.store(), id.store()))
            .unzip();
    }

    fn take_from(row: &mut pb::SenderRow) -> Result<Self, FormatError> {
        if row.partner_name.is_none() && row.partner_id.is_none() {
            return Ok(None);
        }
        let name = required(row.partner_name.take(), "partner_name")?;
        Ok(Some((name, required(row.partner_id.take(), "partner_id")?)))
    }
}

impl Fields<pb::AccountRow> for AccountReason {
    fn store_in(&self, row: &mut pb::AccountRow) {
        use pb::StoredAccountReason as Reason;
        row.reason_code = self.code().unwrap_or(ReasonCode::NONE).get();
        row.set_reason(match self {
            Self::Expired => Reason::Expired,
            Self::Cleared => Reason::Cleared,
            Self::DeadLettered(_) => Reason::DeadLettered,
            Self::BackedOut => Reason::BackedOut,
            Self::Discarded(_) => Reason::Discarded,
            Self::Moved => Reason::Moved,
            Self::Retried => Reason::Retried,
            Self::Waiting => Reason::Waiting,
            Self::Quarantined => Reason::Quarantined,
            Self::Forwarded => Reason::Forwarded,
            Self::Rejected => Reason::Rejected,
            Self::Faulted => Reason::Faulted,
            Self::Removed => Reason::Removed,
            Self::Restored => Reason::Restored,
            Self::Lapsed => Reason::Lapsed,
            Self::Held(_) => Reason::Held,
            Self::Put => Reason::Put,
            Self::Got => Reason::Got,
            Self::Failed => Reason::Failed,
        });
    }

    fn take_from(row: &mut pb::AccountRow) -> Result<Self, FormatError> {
        use pb::StoredAccountReason as Reason;
        let code = ReasonCode::new(row.reason_code);
        Ok(match Reason::try_from(row.reason) {
            Ok(Reason::Expired) => Self::Expired,
            Ok(Reason::Cleared) => Self::Cleared,
            Ok(Reason::DeadLettered) => Self::DeadLettered(code),
            Ok(Reason::BackedOut) => Self::BackedOut,
            Ok(Reason::Discarded) => Self::Discarded(code),
            Ok(Reason::Moved) => Self::Moved,
            Ok(Reason::Retried) => Self::Retried,
            Ok(Reason::Waiting) => Self::Waiting,
            Ok(Reason::Quarantined) => Self::Quarantined,
            Ok(Reason::Forwarded) => Self::Forwarded,
            Ok(Reason::Rejected) => Self::Rejected,
            Ok(Reason::Faulted) => Self::Faulted,
            Ok(Reason::Removed) => Self::Removed,
            Ok(Reason::Restored) => Self::Restored,
            Ok(Reason::Lapsed) => Self::Lapsed,
            Ok(Reason::Held) => Self::Held(code),
            Ok(Reason::Put) => Self::Put,
            Ok(Reason::Got) => Self::Got,
            Ok(Reason::Failed) => Self::Failed,
            Ok(Reason::Unspecified) | Err(_) => return Err(value("reason", row.reason)),
        })
    }
}
