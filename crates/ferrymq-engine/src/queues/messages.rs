//! State changes of one message, with the indexes that follow them.

use bytes::Bytes;
use ferrymq_types::{BodyId, Change, Message, MessageRow, ObjectId, Position, Sequence, Timestamp};

use super::Queues;
use super::dead_groups::Known;
use super::facts::{Arrival, Woken};
use super::performance::Watched;
use super::trigger::Cause;
use crate::api::{Event, State, Step};
use crate::catalog::Catalog;
use crate::entry::{Entry, row_of};

/// What other components need to know about a message that has become available.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Available {
    pub(crate) was_uncommitted: bool,
    pub(crate) is_persistent: bool,
    /// It is a dead letter to which rules or retention apply.
    pub(crate) needs_ruling: bool,
}

impl Queues {
    /// Says once that a queue is full.
    pub(crate) fn report_full(&mut self, catalog: &Catalog, step: &mut Step<'_>, queue: ObjectId) {
        self.watch(catalog, queue, Watched::Full);
        if let Some(q) = self.by_id.get_mut(&queue)
            && !q.full_reported
        {
            q.full_reported = true;
            let name = q.name.clone();
            step.report(q.last_change, Event::QueueFull { queue: name });
        }
    }

    /// Takes a message out of sight.
    pub(crate) fn hide(&mut self, queue: ObjectId, sequence: Sequence, state: State) {
        let Some(q) = self.by_id.get_mut(&queue) else {
            return;
        };
        let mut due = None;
        let hidden = q.change(sequence, |entry| {
            entry.state = state;
            due = entry.due.take();
        });
        q.announce_offers(&mut self.woken, &mut self.released);
        if let Some(at) = hidden.and_then(|entry| entry.expires_at) {
            self.expiry.remove((at, queue, sequence));
        }
        if let Some(due) = due {
            self.no_longer_delayed(queue, sequence, due);
        }
    }

    /// The changes that put a persistent message on a queue; without its body if another row named that before (rule U8).
    pub(crate) fn changes_of_put(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        row: impl Into<Box<MessageRow>>,
        body: Option<Bytes>,
        changes: &mut Vec<Change>,
    ) {
        let row: Box<MessageRow> = row.into();
        if let Some(q) = self.by_id.get_mut(&queue)
            && !q.row_written
        {
            q.row_written = true;
            let row = q.row();
            changes.push(Change::SetQueue { queue, row });
        }
        if let Some(body) = body {
            changes.push(Change::SetBody { id: row.body, body });
        }
        changes.push(Change::SetMessage {
            queue,
            sequence,
            row,
        });
    }

    /// As [`Self::changes_of_put`], for a new message with a body of its own. A non-persistent one needs no changes.
    pub(crate) fn store(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        entry: &Entry,
        message: &Message,
        changes: &mut Vec<Change>,
    ) {
        if entry.is_persistent() {
            let (row, body) = (row_of(message, entry.body), message.body.clone());
            self.changes_of_put(queue, sequence, row, Some(body), changes);
        }
    }

    /// Adds a message in its state. Returns whether it is a dead letter, or `None` if the queue is gone.
    pub(crate) fn insert(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        entry: Entry,
        known: Option<Known>,
    ) -> Option<bool> {
        let q = self.by_id.get_mut(&queue)?;
        if q.performance.is_some() {
            let before = q.depth();
            self.watched.push((queue, Watched::Put { before }));
        }
        if q.triggers_with(entry.priority) {
            self.arrivals.push(Arrival {
                queue,
                sequence,
                before: q.counted(),
                unit: None,
            });
        }
        q.insert(sequence, entry);
        self.quotas.add(&mut q.space, &entry);
        self.demoted_bytes = self.demoted_bytes.saturating_add(entry.demoted_bytes());
        let is_dead = q.add_dead(sequence, &entry, known);
        self.occupancy.add(q, 1);
        Some(is_dead)
    }

    /// Makes a message available as of `position`. `triggers` says whether that may start a channel.
    pub(crate) fn show(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        position: Position,
        triggers: bool,
    ) -> Option<Available> {
        let q = self.by_id.get_mut(&queue)?;
        let (mut uncommitted, mut locked, mut due) = (false, false, None);
        let entry = q.change(sequence, |entry| {
            uncommitted = entry.state == State::Uncommitted;
            locked = entry.state == State::Locked;
            due = entry.due.take();
            entry.state = State::Available;
            entry.position = entry.position.max(position);
        });
        let entry = entry?;
        if let Some(due) = due {
            self.no_longer_delayed(queue, sequence, due);
        }
        let available = self.announce(queue, sequence, &entry, triggers)?;
        if locked || due.is_some() {
            self.check_trigger(queue, Cause::Closed);
        }
        Some(Available {
            was_uncommitted: uncommitted,
            ..available
        })
    }

    /// Indexes a message that has become available, and records that for waiting requests.
    pub(crate) fn announce(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        entry: &Entry,
        triggers: bool,
    ) -> Option<Available> {
        let q = self.by_id.get_mut(&queue)?;
        q.changed(entry.position);
        self.woken.push_back(Woken {
            queue,
            key: q.key(sequence, entry.priority),
            first: q.available_len() == 1,
            priority: entry.priority,
            triggers,
            is_offer: false,
        });
        q.announce_offers(&mut self.woken, &mut self.released);
        if let (Some(at), false) = (entry.expires_at, q.keeps_expired) {
            self.expiry.insert((at, queue, sequence), ());
        }
        Some(Available {
            was_uncommitted: false,
            is_persistent: entry.is_persistent(),
            needs_ruling: q.attended.is_some()
                && q.dead.as_ref().is_some_and(|dead| dead.contains(sequence)),
        })
    }

    /// Takes a message off its queue and out of all indexes. The write set that removes its row is not later than `position`.
    pub(crate) fn remove(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        position: Position,
    ) -> Option<Entry> {
        let q = self.by_id.get_mut(&queue)?;
        let entry = q.remove(sequence)?;
        self.occupancy.remove(q);
        self.quotas.remove(&mut q.space, &entry);
        self.demoted_bytes = self.demoted_bytes.saturating_sub(entry.demoted_bytes());
        let is_marked = q.marks.is_some();
        let was_stalled = entry.state != State::Locked && q.stalled() > 0;
        if let Some(keys) = &mut q.keys {
            let stored = entry.is_persistent().then_some(position);
            keys.remove(sequence, stored.unwrap_or(Position::ZERO));
            q.announce_offers(&mut self.woken, &mut self.released);
        }
        // A full queue is said to be full again after it drained to four fifths.
        if q.full_reported
            && let Some(definition) = &q.definition
            && q.depth().saturating_mul(5) <= u64::from(definition.max_depth).saturating_mul(4)
        {
            q.full_reported = false;
        }
        if let Some(at) = entry.expires_at {
            self.expiry.remove((at, queue, sequence));
        }
        if let Some(due) = entry.due {
            self.no_longer_delayed(queue, sequence, due);
        }
        if was_stalled {
            self.check_trigger(queue, Cause::Closed);
        }
        if is_marked {
            self.forget_marks(queue, sequence);
        }
        Some(entry)
    }

    /// Notes in memory what the journal was told about a delivery count.
    pub(crate) fn counted(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        count: u32,
        position: Position,
    ) {
        if let Some(q) = self.by_id.get_mut(&queue) {
            q.changed(position);
            q.change(sequence, |entry| {
                entry.journaled_count = count;
                entry.position = entry.position.max(position);
            });
        }
    }

    /// Records the write set that added a message which is not shown yet.
    pub(crate) fn written(&mut self, queue: ObjectId, sequence: Sequence, position: Position) {
        if let Some(entry) = self.entry(queue, sequence) {
            self.counted(queue, sequence, entry.journaled_count, position);
        }
    }

    /// A message that cannot be read stays where it is, is shown to nobody, and is reported. One that left meanwhile, as under
    /// a browse, is none.
    pub(crate) fn damaged(
        &mut self,
        step: &mut Step<'_>,
        queue: ObjectId,
        sequence: Sequence,
        what: String,
    ) {
        let Some(entry) = self.entry(queue, sequence) else {
            return;
        };
        let position = entry.position;
        match entry.state {
            State::Available | State::Fetching => {
                self.hide(queue, sequence, State::Damaged);
                if let Some(q) = self.get_mut(queue).filter(|q| q.has_ended()) {
                    // It can never be moved, and must not keep the queue.
                    q.poison.remove(&sequence);
                }
            }
            // A batch in doubt keeps it: its partner may have it.
            State::Channel => {}
            State::Uncommitted
            | State::Locked
            | State::Browsed
            | State::Damaged
            | State::Delayed
            | State::Poison => return,
        }
        if let Some(q) = self.by_id.get(&queue) {
            step.report(
                position,
                Event::Damaged {
                    queue: q.name.clone(),
                    sequence,
                    what,
                },
            );
        }
    }

    /// Records that the write set at `position` changed a queue.
    pub(crate) fn changed(&mut self, queue: ObjectId, position: Position) {
        if let Some(q) = self.get_mut(queue) {
            q.changed(position);
        }
    }

    pub(crate) fn count_put(&mut self, queue: ObjectId, now: Timestamp) {
        if let Some(q) = self.get_mut(queue) {
            q.puts.count(now);
        }
    }

    pub(crate) fn count_get(&mut self, queue: ObjectId, now: Timestamp) {
        if let Some(q) = self.get_mut(queue) {
            q.gets.count(now);
        }
    }

    /// Counts a put at its commit, which may be what a trigger has waited for.
    pub(crate) fn count_committed_put(&mut self, queue: ObjectId, now: Timestamp) {
        if let Some(q) = self.get_mut(queue) {
            q.puts.count(now);
            if q.missed_trigger() {
                self.check_trigger(queue, Cause::Missed);
            }
        }
    }

    /// Gives a message that has just come the backout count that it had elsewhere. The caller journals it.
    pub(crate) fn set_backouts(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        count: u32,
    ) -> Option<Entry> {
        self.by_id.get_mut(&queue)?.change(sequence, |entry| {
            (entry.backout_count, entry.journaled_count) = (count, count);
        })
    }

    /// Gives an uncommitted message a body that is stored already. Returns whether the message exists.
    pub(crate) fn set_body(&mut self, queue: ObjectId, sequence: Sequence, body: BodyId) -> bool {
        let queue = self.by_id.get_mut(&queue);
        queue.is_some_and(|q| q.change(sequence, |entry| entry.body = body).is_some())
    }

    /// Adds a failed attempt to a message if the backout `counts`, and returns the message.
    pub(crate) fn count_backout(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        counts: bool,
    ) -> Option<Entry> {
        self.by_id.get_mut(&queue).and_then(|q| {
            q.change(sequence, |entry| {
                let failures = u32::from(counts);
                entry.backout_count = entry.backout_count.saturating_add(failures);
            })
        })
    }
}
