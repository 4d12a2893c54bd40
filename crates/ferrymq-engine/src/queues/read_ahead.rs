//! Reading ahead: while gets take messages of a queue that are not in memory, the next ones are read before they are asked for.
//!
//! A queue has one read in flight at a time. The next begins when half a batch is left, so reads keep pace with gets. Batches grow
//! while gets outrun them. Messages that were read and not taken are evicted when memory is short.

use bytes::Bytes;
use ferrymq_types::{MessageRow, ObjectId, Sequence};

use super::Queues;
use crate::api::{Effect, Step};
use crate::bodies::{Bodies, bytes_of_length};
use crate::entry::{Key, message_of};
use crate::limits::{READ_AHEAD_BYTES, READ_AHEAD_MESSAGES, READ_AHEAD_MESSAGES_MAX};

/// What is being read ahead, or was, and is not taken yet.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReadAhead {
    /// The message behind which it began, and the last one that was asked for.
    first: Key,
    last: Key,
    /// Messages of the last batch.
    batch: usize,
    /// Messages up to `last` that are not taken yet, those of earlier batches included.
    left: usize,
    /// A get had to fetch a message while the last batch was being read.
    was_outrun: bool,
    under_way: bool,
}

impl Queues {
    /// About how many messages are delivered before this new one.
    pub(crate) fn backlog(&self, queue: ObjectId, sequence: Sequence) -> u64 {
        self.get(queue).map_or(0, |q| q.backlog_of(sequence))
    }

    /// A get found a message that is not in memory. Read-ahead restarts there if it is outside the last batch, as one of a higher
    /// priority is.
    pub(crate) fn read_ahead(
        &mut self,
        bodies: &Bodies,
        step: &mut Step<'_>,
        queue: ObjectId,
        from: Key,
    ) {
        let Some(q) = self.get_mut(queue) else {
            return;
        };
        match &mut q.read_ahead {
            Some(ahead) if ahead.under_way => {
                ahead.was_outrun = true;
                return;
            }
            Some(ahead) if (ahead.first..=ahead.last).contains(&from) => return,
            Some(ahead) => ahead.left = 0,
            None => {}
        }
        self.read_behind(bodies, step, queue, from);
    }

    /// A get took a message.
    pub(crate) fn taken_ahead(&mut self, bodies: &Bodies, step: &mut Step<'_>, queue: ObjectId) {
        let Some(ahead) = self.get_mut(queue).and_then(|q| q.read_ahead.as_mut()) else {
            return;
        };
        ahead.left = ahead.left.saturating_sub(1);
        if !ahead.under_way && ahead.left <= ahead.batch / 2 {
            let from = ahead.last;
            self.read_behind(bodies, step, queue, from);
        }
    }

    /// Asks for the next messages behind `from` that are not in memory; looks at a bounded number of them.
    fn read_behind(&mut self, bodies: &Bodies, step: &mut Step<'_>, queue: ObjectId, from: Key) {
        let bytes_max = READ_AHEAD_BYTES.min(bodies.read_ahead_bytes_max());
        let Some(q) = self.by_id.get_mut(&queue) else {
            return;
        };
        let (mut sequences, mut bytes, mut last) = (Vec::new(), 0u64, from);
        let wanted = q
            .read_ahead
            .filter(|_| bodies.has_room_to_read_ahead())
            .map_or(0, |ahead| {
                ahead
                    .batch
                    .saturating_mul(if ahead.was_outrun { 2 } else { 1 })
            })
            .clamp(READ_AHEAD_MESSAGES, READ_AHEAD_MESSAGES_MAX);
        let mut batch = 0usize;
        for (key, length) in q.upcoming(from).take(wanted) {
            bytes = bytes.saturating_add(bytes_of_length(u64::from(length)));
            if bytes > bytes_max {
                break;
            }
            last = key;
            batch = batch.saturating_add(1);
            if bodies.get(key.sequence).is_none() {
                sequences.push(key.sequence);
            }
        }
        if sequences.is_empty() {
            q.read_ahead = None;
            return;
        }
        q.read_ahead = Some(ReadAhead {
            first: from,
            last,
            batch,
            left: batch.saturating_add(q.read_ahead.map_or(0, |ahead| ahead.left)),
            was_outrun: false,
            under_way: true,
        });
        step.effects.push(Effect::ReadAhead { queue, sequences });
    }

    /// What the store read ahead. What has left its queue meanwhile, or came into memory by another way, is not kept; what
    /// could not be read is not here, and is reported when a get asks for it.
    pub(crate) fn was_read_ahead(
        &mut self,
        bodies: &mut Bodies,
        queue: ObjectId,
        messages: Vec<(Sequence, Box<MessageRow>, Bytes)>,
    ) {
        let Some(q) = self.by_id.get_mut(&queue) else {
            return;
        };
        match &mut q.read_ahead {
            Some(ahead) if !messages.is_empty() => ahead.under_way = false,
            Some(_) | None => q.read_ahead = None,
        }
        for (sequence, row, body) in messages {
            let here = q
                .entry(sequence)
                .is_some_and(|entry| !entry.is_persistent() || entry.body == row.body);
            if here && bodies.get(sequence).is_none() {
                bodies.keep_ahead(sequence, message_of(*row, body));
            }
        }
        bodies.trim();
    }
}
