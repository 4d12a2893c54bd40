//! Journals deliveries under syncpoint, so that a crash counts as an attempt (rule U14).

use ferrymq_types::{DeliveryCount, ObjectId, Position, Sequence, UnitOfWorkId};

use super::Transactions;
use super::isolation::DELIVERED_MARK;
use crate::api::{State, Step};
use crate::catalog::Catalog;
use crate::entry::Entry;
use crate::journal::Journal;
use crate::limits::DELIVERY_NOTE_DELAY;
use crate::queues::Queues;
use crate::work::BTreeMap;

impl Transactions {
    /// Journals that a persistent message is shown under syncpoint: at once on a queue with a threshold, where the answer
    /// waits for it; else only if the unit of work lasts (rule U14).
    pub(crate) fn note_delivery(
        &mut self,
        threshold: Option<u32>,
        journal: &mut Journal,
        queues: &mut Queues,
        step: &mut Step<'_>,
        (unit, queue, sequence): (UnitOfWorkId, ObjectId, Sequence),
        entry: &Entry,
    ) -> Position {
        let count = entry.backout_count.saturating_add(1);
        if !entry.is_persistent() || entry.journaled_count >= count {
            return entry.position;
        }
        if entry.backout_count > 0
            && let Some(consumer) = self.unit(unit).filter(|it| it.jms.is_some())
        {
            // It is marked as redelivered already, and may get no further than the client's buffer.
            consumer.defers_counts = true;
            return entry.position;
        }
        let Some(threshold) = threshold else {
            let due = step.now.saturating_add(DELIVERY_NOTE_DELAY);
            self.notes.push_back((due, queue, sequence));
            return Position::ZERO;
        };
        let mut delivery = DeliveryCount::of(count);
        if count >= threshold && (!queues.is_suspect(queue, sequence) || self.is_prefetch(unit)) {
            // A crash now must not use up its last attempt, but make it a suspect.
            if entry.backout_count > 0 {
                return entry.position;
            }
            delivery = DELIVERED_MARK;
        }
        let count = delivery.count;
        let position = journal.write(step, vec![delivery.change(queue, sequence)]);
        queues.counted(queue, sequence, count, position);
        position
    }

    /// Journals the redeliveries of a JMS consumer that have joined a transaction, unless that is their last attempt.
    pub(crate) fn note_joined(
        &mut self,
        catalog: &Catalog,
        journal: &mut Journal,
        queues: &mut Queues,
        step: &mut Step<'_>,
        (of, into): (UnitOfWorkId, UnitOfWorkId),
        messages: &[Sequence],
    ) {
        if !self.get(of).is_some_and(|unit| unit.defers_counts) {
            return;
        }
        for &sequence in messages {
            if let Some(queue) = self
                .get(into)
                .and_then(|unit| Some(unit.gets.get(sequence)?.queue))
                && let Some(entry) = queues.entry(queue, sequence)
                && entry.backout_count > 0
                && !queues.is_last_attempt(catalog, queue, entry.backout_count)
            {
                let (threshold, locked) =
                    (queues.threshold(catalog, queue), (into, queue, sequence));
                self.note_delivery(threshold, journal, queues, step, locked, &entry);
            }
        }
    }

    /// Journals the deliveries that last.
    pub(crate) fn write_notes(
        &mut self,
        journal: &mut Journal,
        queues: &mut Queues,
        step: &mut Step<'_>,
    ) {
        // By place: a message that was locked twice in a moment has two notes.
        let mut counts = BTreeMap::new();
        while let Some((due, queue, sequence)) = self.notes.front().copied() {
            if due > step.now {
                break;
            }
            self.notes.pop_front();
            if let Some(entry) = queues.entry(queue, sequence)
                && entry.state == State::Locked
                && entry.journaled_count <= entry.backout_count
            {
                counts.insert((queue, sequence), entry.backout_count.saturating_add(1));
            }
        }
        let changes = counts
            .iter()
            .map(|(&(queue, sequence), &count)| DeliveryCount::of(count).change(queue, sequence))
            .collect();
        let position = journal.write_any(step, changes);
        for ((queue, sequence), count) in counts {
            queues.counted(queue, sequence, count, position);
        }
    }
}
