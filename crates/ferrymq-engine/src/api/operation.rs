//! An operator's retry, move, purge, edit or undo: what its pages have in common.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_types::{Intervention, MessageDescriptor, ObjectId, ReasonCode, Sequence, UndoState};

use super::survey::Survey;

/// Options and running totals of an operation. Each page takes it and returns it.
#[derive(Debug, Clone, Default)]
pub struct Operation {
    /// Its id, which is stored with every message that it moves or removes.
    pub id: Option<u64>,
    /// The operator, if authority records allow the operation and no role does. It becomes the putter where it names the target.
    pub putter: Option<ferrymq_authority::Putter>,
    /// Selects only messages that this earlier operation moved or removed.
    pub of_operation: Option<u64>,
    /// Selects only messages whose cause contains this text, ignoring case.
    pub cause_text: Option<String>,
    /// With [`crate::MoveTo::Here`]: examines exactly the positions that the filter names, including locked messages.
    pub is_listing: bool,
    /// With [`crate::MoveTo::Here`]: what is counted.
    pub survey: Option<Box<Survey>>,
    /// The positions of the filter come from a search of the bodies, not from the operator.
    pub is_text_search: bool,
    /// The last sequence number that was given out when the operation, or its preview, began. The first page sets it if it is `None`.
    /// [`crate::Move::last`] can be lower, to shorten a scan.
    pub began_at: Option<Sequence>,
    /// Set for an operation that [`crate::request::ResumeOperation`] has given to this connection. Each page sets it to the
    /// number of the last stored log entry.
    pub log_number: Option<u64>,
    /// For an edit: what it changes.
    pub edit: EditSummary,
    /// Messages moved so far, by target: `QUEUE` or `QUEUE@QMGR`.
    pub targets: BTreeMap<String, u64>,
    /// The targets that lead to topics. No undo takes a publication back.
    pub published: BTreeSet<String>,
    refused_by: BTreeMap<ReasonCode, String>,
    /// Matching originals of edited messages.
    pub replaced: u64,
    /// The target of the message that is being planned.
    target: Option<String>,
    /// Messages that a dry run would have added to each queue.
    pub reserved: BTreeMap<ObjectId, u64>,
}

/// What the stored message log says of an operation.
#[derive(Debug, Clone)]
pub struct Logged {
    /// The counts of its entries by target queue, which is empty for a permanent removal.
    pub targets: BTreeMap<String, u64>,
    /// Whether any of the messages is on another queue now, from which an undo can take it.
    pub has_moved: bool,
    /// The number of the last stored entry of any operation.
    pub last_entry: u64,
    /// A position that no message has. Later messages get higher positions, also after a failover.
    pub last_message: Sequence,
}

/// What an edit changes. The caller computes it, because the engine does not read bodies.
#[derive(Debug, Clone, Default)]
pub struct EditSummary {
    /// For the message log, which holds no payload.
    pub hashes: String,
    /// Kept with the original.
    pub difference: String,
}

impl Operation {
    /// The target of the first message that was refused for `reason`; empty if it had none.
    #[must_use]
    pub fn refused_by(&self, reason: ReasonCode) -> &str {
        self.refused_by.get(&reason).map_or("", String::as_str)
    }

    /// Whether a message with this descriptor and failure cause matches.
    pub(crate) fn selects(&self, descriptor: &MessageDescriptor, cause: &str) -> bool {
        let last = intervention_of(descriptor).and_then(|done| done.operation);
        let has = |text: &String| cause.to_lowercase().contains(&text.to_lowercase());
        self.of_operation.is_none_or(|wanted| last == Some(wanted))
            && self.cause_text.as_ref().is_none_or(has)
    }

    pub(crate) fn set_target(&mut self, target: String) {
        self.target = Some(target);
    }

    /// Counts the result for the message that was just planned.
    pub(crate) fn count(&mut self, result: Result<(), ReasonCode>) {
        match (result, self.target.take()) {
            (Ok(()), Some(target)) => increment(&mut self.targets, target),
            (Ok(()), None) => {}
            (Err(reason), target) => {
                self.refused_by
                    .entry(reason)
                    .or_insert(target.unwrap_or_default());
            }
        }
    }

    pub(crate) fn count_replaced(&mut self) {
        self.replaced = self.replaced.saturating_add(1);
    }

    /// Takes one of the `free` places on a queue for a dry run.
    pub(crate) fn reserve(&mut self, queue: ObjectId, free: u64) -> Result<(), ReasonCode> {
        if self
            .reserved
            .get(&queue)
            .is_some_and(|taken| *taken >= free)
        {
            return Err(ReasonCode::Q_FULL);
        }
        increment(&mut self.reserved, queue);
        Ok(())
    }
}

pub(crate) fn increment<K: Ord>(counts: &mut BTreeMap<K, u64>, key: K) {
    let count = counts.entry(key).or_default();
    *count = count.saturating_add(1);
}

/// What was last done to a message.
pub(crate) fn intervention_of(descriptor: &MessageDescriptor) -> Option<&Intervention> {
    descriptor.failure.as_ref()?.intervention.as_deref()
}

/// The state of a removed message before its removal.
pub(crate) fn state_before_removal(descriptor: &MessageDescriptor) -> Option<&UndoState> {
    descriptor.failure.as_ref()?.removed.as_ref()?;
    intervention_of(descriptor)?.moved.as_ref()?.undo.as_deref()
}

/// Whether a message was removed, and can still be brought back.
pub(crate) fn is_removed(descriptor: &MessageDescriptor) -> bool {
    (descriptor.failure.as_ref()).is_some_and(|record| record.removed.is_some())
}
