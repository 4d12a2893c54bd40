//! Rebuilds the queues from stored rows.

use ferrymq_types::{MessageRow, ObjectId, QueueName, QueueRow, Sequence, Timestamp};

use super::Queues;
use super::dead_groups::Known;
use super::queue::QueueState;
use crate::api::State;
use crate::catalog::{Catalog, ID_BIT};
use crate::entry::Entry;

/// A name for a queue whose own row is missing: what is found must be shown under some name.
fn name_of_unknown(id: ObjectId) -> QueueName {
    QueueName::new(&format!("UNKNOWN.QUEUE.{id}"))
        .expect("letters, dots and at most 20 digits make a name of less than 48 characters")
}

impl Queues {
    /// Locks a message of a batch in doubt. Returns whether the message is there.
    pub(crate) fn lock_in_doubt(&mut self, queue: ObjectId, sequence: Sequence) -> bool {
        let Some(q) = self.by_id.get_mut(&queue) else {
            return false;
        };
        let locked = q.change(sequence, |entry| entry.state = State::Channel);
        if let Some(at) = locked.and_then(|entry| entry.expires_at) {
            self.expiry.remove((at, q.id, sequence));
        }
        locked.is_some()
    }

    /// Locks a message that an XA branch has got, with the backout count that it had then. Returns whether the message is there.
    pub(crate) fn lock_prepared(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        backouts: u32,
    ) -> bool {
        self.hide(queue, sequence, State::Locked);
        let q = self.by_id.get_mut(&queue);
        q.and_then(|q| q.change(sequence, |entry| entry.backout_count = backouts))
            .is_some()
    }

    fn queue_state(&mut self, id: ObjectId) -> &mut QueueState {
        self.by_id
            .entry(id)
            .or_insert_with(|| QueueState::new(id, name_of_unknown(id)))
    }

    pub(crate) fn recover_message(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        entry: &Entry,
        row: &MessageRow,
    ) {
        let state = self.queue_state(queue);
        state.add_key(sequence, &row.descriptor);
        state.recover(sequence, entry);
        state.add_dead(sequence, entry, Known::of(&row.descriptor, &row.header));
        if let (Some(at), false) = (entry.expires_at, state.keeps_expired) {
            self.expiry.insert((at, queue, sequence), ());
        }
        if let Some(state) = self.by_id.get_mut(&queue) {
            self.quotas.add(&mut state.space, entry);
        }
    }

    pub(crate) fn recover_queue(&mut self, queue: ObjectId, row: &QueueRow) {
        let state = self.queue_state(queue);
        state.purge_mark.clone_from(&row.purge);
        if state.definition.is_none() {
            state.name = row.name.clone();
        }
        state.closed = row.closed;
        state.trigger_used = row.trigger_used;
        state.faulted = row.faulted;
        state.row_written = true;
        if queue.get() & ID_BIT != 0 && row.closed && row.definition.is_none() {
            self.begin_retiring(queue, false);
        }
    }

    /// Resumes the marked purges, and those of deleted dynamic queues. `last` is the highest stored sequence number.
    pub(crate) fn resume_purges(&mut self, catalog: &Catalog, last: Sequence) {
        let marked = self.by_id.values().filter_map(|q| {
            let mark = q.purge_mark.as_ref()?;
            Some((q.id, mark.last, mark.who.clone()))
        });
        for (id, last, who) in Vec::from_iter(marked) {
            self.begin_purge(id, last, &who, None);
        }
        for id in self.retiring() {
            self.begin_purge(id, last, &catalog.myself(), None);
        }
    }

    /// Builds the indexes once all messages have been read.
    pub(crate) fn recovered(&mut self, catalog: &Catalog, now: Timestamp) {
        for queue in self.by_id.values_mut() {
            queue.recovered();
            queue.reset_dead_arrivals();
            self.occupancy.add(queue, queue.depth());
            queue.arm_trigger();
            // Made anew with the messages that are there.
            queue.performance = None;
            queue.arm_performance(catalog.qmgr(), now);
        }
    }
}
