//! Replaces the keys of the messages that are on a queue when its `ORDERKEY` changes. Gets wait until that is done.

use std::ops::Bound::Excluded;

use ferrymq_types::{MessageDescriptor, MessageRow, ObjectId, Sequence};

use crate::bodies::Bodies;
use crate::limits::SELECTION_ROWS_MAX;
use crate::queues::{Cause, QueueState, Queues};

#[derive(Debug, Default)]
pub(super) struct Scan {
    after: Sequence,
    /// Later messages have arrived with their keys.
    last: Sequence,
    is_reading: bool,
    /// The former keys may have held back a trigger.
    had_keys: bool,
}

impl QueueState {
    /// Without its descriptor, the message only loses its former key.
    fn replace_key(&mut self, sequence: Sequence, descriptor: Option<&MessageDescriptor>) {
        let key = descriptor.and_then(|it| self.key_hash(it));
        if key.is_none()
            && self
                .keys
                .as_ref()
                .is_none_or(|keys| !keys.contains(sequence))
        {
            return;
        }
        self.refile(sequence, |q| {
            if let Some(keys) = &mut q.keys {
                keys.forget(sequence);
                if let Some(key) = key {
                    keys.add(sequence, key);
                }
            }
        });
    }
}

impl Queues {
    /// Begins the scan of a queue whose `ORDERKEY` has changed.
    pub(in crate::queues) fn change_order_key(&mut self, queue: ObjectId) {
        let Some(q) = self.by_id.get_mut(&queue) else {
            return;
        };
        let Some(last) = q.last_message() else {
            q.keys = q.order_key().map(|_| Box::default());
            return;
        };
        let scan = self.key_work.scans.entry(queue).or_default();
        (scan.after, scan.last, scan.had_keys) = (Sequence::ZERO, last, q.is_keyed());
        q.keys.get_or_insert_default().begin_generation();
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

    /// Scans a page. Returns the rows that must be read, and passed to [`Self::key_rows_read`].
    pub(crate) fn scan_keys(&mut self, bodies: &Bodies, queue: ObjectId) -> Vec<Sequence> {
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
                    let descriptor = bodies.get(sequence).map(|it| &it.descriptor);
                    q.replace_key(sequence, descriptor);
                    if descriptor.is_none() && q.order_key().is_some() {
                        unread.push(sequence);
                    }
                }
                scan.is_reading = !unread.is_empty();
                return unread;
            }
            // A queue that lost its definition during the scan may still have messages in the index.
            if q.order_key().is_none() {
                q.keys.take_if(|keys| keys.ready().len() == 0);
            }
            if scan.had_keys {
                self.check_trigger(queue, Cause::Changed);
            }
        }
        self.key_work.scans.remove(&queue);
        self.restart_readers(queue);
        Vec::new()
    }

    /// A message whose row cannot be read stays without a key, and the get that meets it reports the damage.
    pub(crate) fn key_rows_read(&mut self, queue: ObjectId, rows: &[(Sequence, Box<MessageRow>)]) {
        if let Some(scan) = self.key_work.scans.get_mut(&queue) {
            scan.is_reading = false;
        }
        if let Some(q) = self.by_id.get_mut(&queue) {
            for (sequence, row) in rows {
                q.replace_key(*sequence, Some(&row.descriptor));
            }
        }
    }
}
