//! Reads the keys of the messages that are on a queue when its `ORDERKEY` changes. Gets wait until that is done.

use std::ops::Bound::Excluded;

use ferrymq_types::{MessageDescriptor, MessageRow, ObjectId, Sequence};

use crate::bodies::Bodies;
use crate::limits::SELECTION_ROWS_MAX;
use crate::queues::{QueueState, Queues};

#[derive(Debug, Default)]
pub(super) struct Scan {
    after: Sequence,
    /// Later messages have arrived with their keys.
    last: Sequence,
    is_reading: bool,
}

/// What one page of a scan came to.
pub(crate) enum KeyScan {
    Continues,
    /// These rows must be read, and passed to [`Queues::key_rows_read`].
    Needs(Vec<Sequence>),
    /// The gets of the queue must look again.
    Done,
}

impl QueueState {
    fn learn_key(&mut self, sequence: Sequence, descriptor: &MessageDescriptor) {
        if self.entry(sequence).is_some() {
            self.add_key(sequence, descriptor);
            // Files it anew.
            self.change(sequence, |_| {});
        }
        if let Some(keys) = &mut self.keys {
            keys.discard_new_offers();
        }
    }
}

impl Queues {
    /// Replaces the index of a queue whose `ORDERKEY` has changed.
    pub(in crate::queues) fn change_order_key(&mut self, queue: ObjectId) {
        let Some(q) = self.by_id.get_mut(&queue) else {
            return;
        };
        let new = q.order_key().map(|_| Box::default());
        if let Some(mut old) = std::mem::replace(&mut q.keys, new) {
            q.add_unkeyed(std::mem::take(old.ready_mut()));
        }
        let end = Sequence::new(u64::MAX);
        let held = q.unavailable().last_before(end).map(|(last, _)| last);
        if let Some(last) = q.available_up_to(end).max(held) {
            let scan = self.key_work.scans.entry(queue).or_default();
            scan.after = if q.keys.is_some() {
                Sequence::ZERO
            } else {
                last
            };
            scan.last = last;
        }
    }

    pub(crate) fn is_scanning_keys(&self, queue: ObjectId) -> bool {
        self.key_work.scans.contains_key(&queue)
    }

    /// The queues whose scan can go on.
    pub(crate) fn due_key_scans(&self) -> impl Iterator<Item = ObjectId> {
        let scans = self.key_work.scans.iter();
        scans
            .filter(|(_, scan)| !scan.is_reading)
            .map(|(queue, _)| *queue)
    }

    pub(crate) fn scan_keys(&mut self, bodies: &Bodies, queue: ObjectId) -> KeyScan {
        if let (Some(q), Some(scan)) = (
            self.by_id.get_mut(&queue),
            self.key_work.scans.get_mut(&queue),
        ) {
            let page: Vec<Sequence> = q
                .entries(Excluded(scan.after))
                .map(|(sequence, _)| sequence)
                .take_while(|sequence| *sequence <= scan.last)
                .take(SELECTION_ROWS_MAX)
                .collect();
            if let Some(last) = page.last() {
                scan.after = *last;
                let mut unread = Vec::new();
                for sequence in page {
                    match bodies.get(sequence) {
                        Some(message) => q.learn_key(sequence, &message.descriptor),
                        None => unread.push(sequence),
                    }
                }
                scan.is_reading = !unread.is_empty();
                return if scan.is_reading {
                    KeyScan::Needs(unread)
                } else {
                    KeyScan::Continues
                };
            }
        }
        self.key_work.scans.remove(&queue);
        KeyScan::Done
    }

    /// A message whose row cannot be read stays without a key, and the get that meets it reports the damage.
    pub(crate) fn key_rows_read(&mut self, queue: ObjectId, rows: &[(Sequence, Box<MessageRow>)]) {
        if let Some(scan) = self.key_work.scans.get_mut(&queue) {
            scan.is_reading = false;
        }
        if let Some(q) = self.by_id.get_mut(&queue) {
            for (sequence, row) in rows {
                q.learn_key(*sequence, &row.descriptor);
            }
        }
    }
}
