//! The entries of the message log for queues with `MSGLOG(YES)`. Each is written with the change that it records.

use ferrymq_objects::Usage;
use ferrymq_types::{
    AccountReason, ApplicationType, Message, ObjectId, Sequence, Timestamp, TransmissionHeader,
};

use super::handler;
use crate::connections::{Connections, actor};
use crate::entry::Entry;
use crate::journal::{Detail, Note};
use crate::queues::QueueState;
use crate::transactions::UnitOfWork;

/// Bytes that an entry takes in a write set, rounded up.
const ENTRY_BYTES: u64 = 256;

handler! {
    TrafficHandler, traffic_handler! in traffic;
    reads { catalog, journal, bodies, queues }
    writes {}
}

impl TrafficHandler<'_> {
    fn logging(&self, queue: ObjectId) -> Option<&QueueState> {
        let q = self.queues.get(queue)?;
        (q.definition()?.logs_traffic() && self.journal.may_log_traffic()).then_some(q)
    }

    /// On a full disk, entries stay in memory: the reserve is for draining the queues.
    fn note(&self, q: &QueueState, entry: &Entry, reason: AccountReason, who: String) -> Note {
        Note {
            message_id: entry.message_id,
            from: q.name().clone(),
            to: None,
            reason,
            who,
            cause_hash: 0,
            durable: entry.is_persistent() && self.catalog.puts_allowed(),
            detail: Detail::default(),
        }
    }

    /// The entry for a put. `message` is `None` if only the store has it.
    pub(crate) fn put(
        &self,
        queue: ObjectId,
        (entry, message): (&Entry, Option<&Message>),
        who: impl FnOnce() -> String,
    ) -> Option<Note> {
        let q = self.logging(queue)?;
        let mut note = self.note(q, entry, AccountReason::Put, who());
        let Some(Message {
            descriptor, header, ..
        }) = message
        else {
            return Some(note);
        };
        note.detail.correlation_id = descriptor.correlation_id;
        if q.definition()?.usage == Usage::Transmission
            && let Ok((sent, _)) = TransmissionHeader::read(header, Timestamp::ZERO)
        {
            note.detail.correlation_id = sent.descriptor.correlation_id;
            let to = format!("{}@{}", sent.remote_queue, sent.remote_queue_manager);
            note.detail.text = format!("for {}", to.trim_end_matches('@'));
        } else if descriptor.hops() > 0 {
            let by = actor(
                &descriptor.user_identifier,
                &descriptor.put_application_name,
            );
            let origin = descriptor.put_queue_manager.as_ref();
            let origin = origin.unwrap_or(&self.catalog.qmgr().attributes.name);
            note.detail.text = format!("put by {by} at {origin}");
        }
        if descriptor.put_application_type == ApplicationType::QUEUE_MANAGER
            && descriptor.hops() == 0
        {
            note.who = self.catalog.myself();
        }
        Some(note)
    }

    /// The entry for a message that is still on its queue, and is about to leave it.
    pub(crate) fn got(
        &self,
        (queue, sequence): (ObjectId, Sequence),
        who: impl FnOnce() -> String,
    ) -> Option<Note> {
        let q = self.logging(queue)?;
        Some(self.note(q, &q.entry(sequence)?, AccountReason::Got, who()))
    }

    /// The entry for a failed delivery, which `entry` has counted.
    pub(crate) fn failed(
        &self,
        (queue, entry): (ObjectId, &Entry),
        cause: &str,
        who: impl FnOnce() -> String,
    ) -> Option<Note> {
        let mut note = self.note(self.logging(queue)?, entry, AccountReason::Failed, who());
        let attempt = format!("attempt {}", entry.backout_count);
        note.detail = Detail::text(&attempt).caused_by(cause);
        Some(note)
    }

    /// Adds the entries of a commit: the gets, and then the puts that they may have caused.
    pub(crate) fn add_commit(
        &self,
        connections: &Connections,
        unit: &UnitOfWork,
        notes: &mut Vec<Note>,
    ) {
        let (first, who) = (notes.len(), || connections.actor(unit.connection));
        let gets = unit.gets.iter();
        notes.extend(gets.filter_map(|(at, locked)| self.got((locked.queue, at), who)));
        notes.extend(unit.puts.iter().filter_map(|&(queue, sequence)| {
            let entry = self.logging(queue)?.entry(sequence)?;
            let message = self.bodies.get(sequence).map(|it| &**it);
            let mut note = self.put(queue, (&entry, message), who)?;
            let at = unit.published.binary_search_by_key(&sequence, |it| it.0);
            if let Some((_, id)) = at.ok().and_then(|at| unit.published.get(at)) {
                note.detail.text = format!("{}{id}", ferrymq_types::PUBLISHED_AS);
            }
            Some(note)
        }));
        self.limit(unit, notes.iter_mut().skip(first));
    }

    /// Keeps in memory the entries for which the write set of a unit of work has no room.
    pub(crate) fn limit<'a>(&self, unit: &UnitOfWork, notes: impl Iterator<Item = &'a mut Note>) {
        let max = self.catalog.limits().write_set_bytes_max;
        let room = max.saturating_sub(unit.write_bytes) / ENTRY_BYTES;
        for note in notes.skip(usize::try_from(room).unwrap_or(usize::MAX)) {
            note.durable = false;
        }
    }
}
