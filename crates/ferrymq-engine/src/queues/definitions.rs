//! Creates, updates and deletes queues as their definitions change.

use ferrymq_objects::{DefinitionType, LocalQueue, Queue, Usage};
use ferrymq_types::{AttributeValue, Change, ObjectId, Position, QueueName, QueueRow, Timestamp};

use super::Queues;
use super::dead_groups::Attended;
use super::queue::QueueState;
use super::trigger::criteria;
use crate::api::{Event, Step};
use crate::catalog::Catalog;
use crate::journal::Journal;

/// What a new definition changed for a queue.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Adopted {
    /// Its trigger may be due.
    pub(crate) could_trigger: bool,
    /// Dead-letter rules apply to it differently.
    pub(crate) attendance_changed: bool,
}

/// What is left of a queue without a definition.
#[derive(Debug)]
pub(crate) enum Undefined {
    /// It can be deleted.
    Empty,
    /// It is kept from now on, but not served (rule U15).
    Kept { name: QueueName, messages: u64 },
    /// It was kept or deleted before.
    Unchanged,
}

impl QueueState {
    /// Its row.
    pub(crate) fn row(&self) -> QueueRow {
        self.row_with(self.definition.as_deref())
    }

    pub(super) fn row_with(&self, definition: Option<&LocalQueue>) -> QueueRow {
        QueueRow {
            name: self.name.clone(),
            closed: self.closed,
            trigger_used: self.trigger_used,
            faulted: self.faulted,
            definition: definition.and_then(stored_definition),
            purge: self.purge_mark.clone(),
        }
    }
}

/// The definition that a dynamic queue's row carries; none for others.
fn stored_definition(definition: &LocalQueue) -> Option<Vec<(String, AttributeValue)>> {
    match definition.definition_type {
        DefinitionType::Predefined | DefinitionType::TemporaryDynamic => None,
        DefinitionType::PermanentDynamic => {
            let attributes = Queue::Local(definition.clone()).to_attributes();
            let pairs = attributes.iter();
            Some(pairs.map(|(k, v)| (k.to_owned(), v.clone())).collect())
        }
    }
}

impl Queues {
    pub(crate) fn report_unknown(
        &self,
        step: &mut Step<'_>,
        queue: ObjectId,
        name: QueueName,
        messages: u64,
    ) {
        let event = Event::UnknownQueue {
            queue,
            name,
            messages,
        };
        step.report(self.last_change(queue), event);
    }

    /// Creates or updates the queue of a definition. `attended` is evaluated only if the definition changed.
    pub(crate) fn adopt(
        &mut self,
        catalog: &Catalog,
        definition: &LocalQueue,
        attended: impl FnOnce() -> Option<Attended>,
        now: Timestamp,
    ) -> Adopted {
        let (id, name) = (definition.base.id, &definition.base.name);
        let keeps_expired = catalog.keeps_failed(definition);
        let state = self
            .by_id
            .entry(id)
            .or_insert_with(|| QueueState::new(id, name.clone()));
        let (is_new, had_keys) = (state.definition.is_none(), state.is_keyed());
        let rekey = state.order_key() != definition.order_key() || (is_new && had_keys);
        let mut could_trigger = false;
        let mut attendance_changed = false;
        if state.definition.as_deref() != Some(definition) || state.name.as_str() != name.as_str() {
            let was_used = state
                .definition
                .as_deref()
                .is_some_and(|d| state.trigger_is_used(d));
            let before = state.definition.as_deref().map(criteria);
            could_trigger = was_used || before != Some(criteria(definition));
            state.name = name.clone();
            self.unserved.remove(&id);
            state.definition = Some(Box::new(definition.clone()));
            // `BOTHRESH` can exempt it from a policy.
            let was_strict = state.is_strict();
            state.resolve_policy(catalog.qmgr());
            if was_strict && !state.is_strict() {
                self.released.insert(id);
            }
            self.targets.file(catalog.qmgr(), state);
            self.quotas.file(catalog.qmgr(), state);
            let attended = attended();
            attendance_changed = state.attended != attended;
            state.attended = attended;
            state.arm_trigger();
        }
        state.arm_performance(catalog.qmgr(), now);
        let recounts =
            state.count_headerless(catalog.qmgr().usage_of(definition) == Usage::DeadLetter);
        self.occupancy.note_dead(state);
        if std::mem::replace(&mut state.keeps_expired, keeps_expired) != keeps_expired || recounts {
            self.reclassify(id);
        }
        self.set_order(id, definition.delivery_sequence, is_new);
        if rekey {
            self.change_order_key(id);
        }
        Adopted {
            could_trigger: could_trigger || (rekey && !had_keys),
            attendance_changed,
        }
    }

    /// Gives a queue the settings of the current redelivery policies and quotas.
    pub(crate) fn adopt_policy(
        &mut self,
        catalog: &Catalog,
        id: ObjectId,
        attended: Option<Attended>,
    ) {
        let Some(q) = self.by_id.get_mut(&id) else {
            return;
        };
        q.attended = attended;
        let was_strict = q.is_strict();
        q.resolve_policy(catalog.qmgr());
        self.targets.file(catalog.qmgr(), q);
        self.quotas.file(catalog.qmgr(), q);
        if was_strict && !q.is_strict() {
            self.released.insert(id);
        }
    }

    /// Stops serving a queue whose definition is gone.
    pub(crate) fn undefine(&mut self, id: ObjectId) -> Undefined {
        let Some(q) = self.by_id.get_mut(&id) else {
            self.unserved.remove(&id);
            return Undefined::Unchanged;
        };
        if self.purges.retires(id) {
            return Undefined::Unchanged;
        }
        let was_defined = q.definition.take().is_some();
        let empty = q.depth() == 0;
        let (name, messages) = (q.name.clone(), q.depth());
        if empty && (q.closed || !q.row_written) {
            return Undefined::Empty;
        }
        self.unserved.insert(id);
        // Not served any more: nothing of it expires, and who waits on it learns that it is gone.
        if !std::mem::replace(&mut q.keeps_expired, true) {
            self.reclassify(id);
        }
        if was_defined {
            Undefined::Kept { name, messages }
        } else {
            Undefined::Unchanged
        }
    }

    /// Deletes an empty queue. Returns the position of the write set, if the queue had a row.
    pub(crate) fn delete(
        &mut self,
        journal: &mut Journal,
        step: &mut Step<'_>,
        id: ObjectId,
    ) -> Option<Position> {
        self.unserved.remove(&id);
        let gone = self.by_id.remove(&id)?;
        self.occupancy.forget(&gone);
        self.targets.forget(id);
        self.quotas.forget(&gone.space);
        gone.row_written
            .then(|| journal.write(step, vec![Change::DeleteQueue { queue: id }]))
    }

    /// The queues that are kept without a definition.
    pub(crate) fn unserved(&self) -> impl Iterator<Item = ObjectId> {
        self.unserved.iter().copied()
    }

    /// The deleted dynamic queues that still have locked or failed messages.
    pub(crate) fn retiring(&self) -> Vec<ObjectId> {
        self.retiring.iter().copied().collect()
    }

    pub(crate) fn has_retiring(&self) -> bool {
        !self.retiring.is_empty()
    }

    /// Deletes a retiring queue whose last message is gone.
    pub(crate) fn finish_retiring(
        &mut self,
        journal: &mut Journal,
        step: &mut Step<'_>,
        id: ObjectId,
    ) -> Option<Position> {
        self.retiring.remove(&id);
        self.delete(journal, step, id)
    }

    pub(crate) fn set_closed(
        &mut self,
        journal: &mut Journal,
        step: &mut Step<'_>,
        id: ObjectId,
        closed: bool,
    ) {
        let Some(q) = self.by_id.get_mut(&id).filter(|q| q.closed != closed) else {
            return;
        };
        q.closed = closed;
        self.write_queue_row(journal, step, id);
    }

    /// Writes the row of a queue; of a temporary one there is none.
    pub(crate) fn write_queue_row(
        &mut self,
        journal: &mut Journal,
        step: &mut Step<'_>,
        id: ObjectId,
    ) -> Position {
        let Some(q) = self.by_id.get_mut(&id) else {
            return Position::ZERO;
        };
        let is_temporary = q
            .definition
            .as_ref()
            .is_some_and(|d| d.definition_type == DefinitionType::TemporaryDynamic);
        if is_temporary {
            return q.last_change;
        }
        q.row_written = true;
        let row = q.row();
        let position = journal.write(step, vec![Change::SetQueue { queue: id, row }]);
        if let Some(q) = self.get_mut(id) {
            q.changed(position);
        }
        position
    }

    /// Stores a deleted queue that still has messages as closed and without a definition, so that a restart resumes its purge.
    /// An ended queue keeps its row: its failed messages need the definition, and a restart finds that its subscription is gone.
    pub(crate) fn store_deletion(
        &mut self,
        journal: &mut Journal,
        step: &mut Step<'_>,
        id: ObjectId,
    ) {
        if self
            .get(id)
            .is_some_and(|q| q.row_written && q.depth() > 0 && !q.has_ended())
        {
            self.write_queue_row(journal, step, id);
        }
    }

    /// Stops serving a dynamic queue that is being deleted.
    pub(crate) fn begin_retiring(&mut self, id: ObjectId, keeps_failed: bool) {
        if let Some(q) = self.get_mut(id) {
            q.closed = true;
            q.last_definition = q.definition.take().filter(|_| keeps_failed);
            q.trigger = None;
            q.performance = None;
            self.unserved.insert(id);
        }
        self.retiring.insert(id);
    }
}
