//! Adds, shows and removes a message in every component that tracks it.

use std::ops::Bound::Unbounded;
use std::sync::Arc;

use ferrymq_objects::{NonPersistentClass, Usage};
use ferrymq_types::{AccountReason, Change, Message, ObjectId, Position, ReasonCode, Sequence};

use super::handler;
use crate::api::{State, Step};
use crate::bodies::{is_same_body, memory_bytes};
use crate::entry::{Entry, ROW_BYTES, new_entry};
use crate::handlers::availability::availability_handler;
use crate::handlers::traffic::traffic_handler;
use crate::jobs::Fate;
use crate::journal::{Detail, Note};
use crate::limits::CHANGES_PER_WRITE_SET;
use crate::queues::Known;
use crate::transactions::PendingReport;

handler! {
    MessageHandler, message_handler! in messages;
    reads { catalog }
    writes { journal, bodies, queues, jobs, dead_letters }
}

/// A message that was taken away.
pub(crate) struct Removed {
    pub(crate) entry: Entry,
    /// Its bytes, if they were in memory.
    pub(crate) message: Option<Arc<Message>>,
}

impl MessageHandler<'_> {
    /// Adds a message in its state; with its bytes, if they are in hand. Without them the caller records its key first.
    pub(crate) fn insert(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        entry: Entry,
        message: Option<Arc<Message>>,
    ) {
        self.journal.count_entered();
        if let Some(message) = &message {
            self.queues.add_key(queue, sequence, &message.descriptor);
        }
        let known = message
            .as_ref()
            .and_then(|message| Known::of(&message.descriptor, &message.header));
        if known.is_some()
            && let Some(message) = &message
            && let Some(q) = self.queues.get(queue).filter(|q| q.keeps_expired())
        {
            self.dead_letters.note_put(q.name(), sequence, message);
        }
        self.place_on(queue, sequence, entry, message, known);
    }

    /// As [`MessageHandler::insert`], for a message that may come from another queue. `known` describes a dead letter.
    pub(crate) fn place_on(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        entry: Entry,
        message: Option<Arc<Message>>,
        known: Option<Known>,
    ) {
        let Some(is_dead) = self.queues.insert(queue, sequence, entry, known) else {
            return;
        };
        if is_dead {
            self.dead_letters.supervise(self.queues, queue);
        }
        if let Some(message) = message {
            let backlog = self.queues.backlog(queue, sequence);
            self.bodies.insert(sequence, &entry, message, backlog);
        }
    }

    /// Adds a message that everybody sees, as of a write set.
    pub(crate) fn insert_shown(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        mut entry: Entry,
        message: impl Into<Option<Arc<Message>>>,
        position: Position,
    ) {
        entry.state = State::Available;
        entry.position = position;
        self.insert(queue, sequence, entry, message.into());
        if let Some(available) = self.queues.announce(queue, sequence, &entry, true) {
            availability_handler!(self).shown(queue, sequence, available);
        }
    }

    /// Takes a message away that needs no entry in the message log: it was got or transmitted, or its put was backed out.
    pub(crate) fn remove(&mut self, queue: ObjectId, sequence: Sequence) -> Option<Removed> {
        let removed = self.take_off(queue, sequence)?;
        self.journal.count_left();
        if let Some(job) = self.jobs.let_go(queue, sequence) {
            let definition = self.queues.definition(queue);
            let is_sent = definition.is_some_and(|d| d.usage == Usage::Transmission);
            let fate = if is_sent {
                Fate::Forwarded
            } else {
                Fate::Consumed
            };
            self.jobs.tell(job, fate);
        }
        Some(removed)
    }

    /// Takes a message off its queue. The caller moves it or logs its removal.
    pub(crate) fn take_off(&mut self, queue: ObjectId, sequence: Sequence) -> Option<Removed> {
        // The caller has just written the removal, or writes it next.
        let position = self.journal.position().next();
        let entry = self.queues.remove(queue, sequence, position)?;
        self.dead_letters.forget(sequence);
        let message = self.bodies.remove(sequence, &entry);
        Some(Removed { entry, message })
    }

    /// Takes a message off its queue for good, and returns it with its entry for the message log.
    pub(crate) fn remove_logged(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        reason: AccountReason,
        who: &str,
    ) -> Option<(Removed, Note)> {
        let from = self.queues.get(queue)?.name().clone();
        self.jobs.left(queue, sequence, Fate::Gone);
        let is_logged = self.queues.is_dead(queue, sequence) && self.catalog.puts_allowed();
        let removed = self.take_off(queue, sequence)?;
        let note = Note {
            message_id: removed.entry.message_id,
            from,
            to: None,
            reason,
            who: who.to_owned(),
            cause_hash: 0,
            durable: removed.entry.is_persistent() || is_logged,
            detail: Detail::removal(None),
        };
        Some((removed, note))
    }

    /// Takes messages away that nobody got: expired, cleared. One write set, with an account entry for each, and with the changes
    /// that belong to it.
    pub(crate) fn take_away(
        &mut self,
        step: &mut Step<'_>,
        messages: &[(ObjectId, Sequence)],
        reason: &AccountReason,
        who: &str,
        mut changes: Vec<Change>,
    ) -> Position {
        let mut notes = Vec::with_capacity(messages.len());
        for &(queue, sequence) in messages {
            if let Some((removed, note)) = self.remove_logged(queue, sequence, *reason, who) {
                self.bodies
                    .changes_of_removal(queue, sequence, &removed.entry, &mut changes);
                notes.push(note);
            }
        }
        self.queues.label_notes(self.catalog, &mut notes);
        let position = self.journal.write_logged(step, changes, notes);
        for &(queue, _) in messages {
            self.queues.changed(queue, position);
        }
        position
    }

    /// Puts a message that the queue manager itself made, outside any unit of work, which shows what `after` made; the caller has
    /// checked that it fits.
    pub(crate) fn put_made(
        &mut self,
        step: &mut Step<'_>,
        queue: ObjectId,
        message: Message,
        after: Position,
    ) -> Position {
        let sequence = self.journal.next_sequence();
        let entry = new_entry(&message, sequence, State::Available);
        let mut changes = Vec::new();
        self.queues
            .store(queue, sequence, &entry, &message, &mut changes);
        let who = || self.catalog.myself();
        let note = traffic_handler!(self).put(queue, (&entry, Some(&message)), who);
        let position = (self.journal).write_logged(step, changes, Vec::from_iter(note));
        let position = position.max(after);
        self.queues.count_put(queue, step.now);
        self.insert_shown(queue, sequence, entry, Arc::new(message), position);
        position
    }

    /// Adds a report that nobody sees before the unit of work of what it reports ends.
    pub(crate) fn add_pending_report(
        &mut self,
        queue: ObjectId,
        message: Message,
        (original, stored): (&Message, &Entry),
    ) -> PendingReport {
        let is_stored =
            stored.is_persistent() && message.descriptor.persistence == stored.persistence;
        let body = (is_stored && is_same_body(&message, original)).then_some(stored.body);
        let bytes = memory_bytes(&message);
        let write_bytes = (message.total_length() as u64).saturating_add(ROW_BYTES);
        let sequence = self.journal.next_sequence();
        let entry = new_entry(&message, sequence, State::Uncommitted);
        self.insert(queue, sequence, entry, Some(Arc::new(message)));
        PendingReport {
            queue,
            sequence,
            bytes,
            write_bytes,
            body,
        }
    }

    /// Logs the loss of the non-persistent dead letters when the queue manager stops.
    pub(crate) fn discard_non_persistent_dead(&mut self, step: &mut Step<'_>) {
        let mut lost = Vec::new();
        for q in self.queues.iter() {
            if q.definition()
                .is_some_and(|d| d.non_persistent_class == NonPersistentClass::High)
            {
                continue;
            }
            let dead = q
                .dead()
                .into_iter()
                .flat_map(|dead| dead.sequences(Unbounded));
            let is_lost = |sequence: &Sequence| {
                q.entry(*sequence)
                    .is_some_and(|entry| !entry.is_persistent() && !entry.state.is_held())
            };
            lost.extend(dead.filter(is_lost).map(|sequence| (q.id(), sequence)));
        }
        // The log would not keep more entries.
        lost.truncate(self.catalog.limits().account_entries_max);
        let (reason, who) = (
            AccountReason::Discarded(ReasonCode::Q_MGR_STOPPING),
            self.catalog.myself(),
        );
        for some in lost.chunks(CHANGES_PER_WRITE_SET) {
            self.take_away(step, some, &reason, &who, Vec::new());
        }
    }
}
