//! The expiry timer.

use std::ops::Bound::Unbounded;

use ferrymq_types::{ObjectId, Sequence, Timestamp};

use super::Queues;
use crate::bodies::Bodies;
use crate::limits::{EXPIRED_AT_ONCE, EXPIRY_PAUSE, EXPIRY_SCAN_INTERVAL};

impl Queues {
    fn shift_messages(
        &mut self,
        bodies: &mut Bodies,
        queue: ObjectId,
        shift: impl Fn(Timestamp) -> Timestamp + Copy,
    ) -> Option<Sequence> {
        let q = self.by_id.get_mut(&queue)?;
        let timed = q
            .entries(Unbounded)
            .filter(|(_, e)| e.expires_at.is_some() || e.due.is_some());
        let timed: Vec<Sequence> = timed.map(|(sequence, _)| sequence).collect();
        let mut highest = None;
        for sequence in timed {
            let entry = q.change(sequence, |entry| {
                entry.expires_at = entry.expires_at.map(shift);
                entry.due = entry.due.map(shift);
            });
            if let Some(at) = entry.and_then(|entry| entry.expires_at) {
                bodies.set_expiry(sequence, at);
                highest = Some(sequence);
            }
        }
        highest
    }

    /// Moves expiry and delivery times with the clock. Returns the highest sequence whose expiry moved.
    pub(crate) fn shift_deadlines(
        &mut self,
        bodies: &mut Bodies,
        shift: impl Fn(Timestamp) -> Timestamp + Copy,
    ) -> Option<Sequence> {
        for index in [&mut self.expiry, &mut self.delayed] {
            let old = core::mem::take(index);
            for ((at, queue, sequence), ()) in old.iter() {
                index.insert((shift(at), queue, sequence), ());
            }
        }
        let queues: Vec<ObjectId> = self.by_id.keys().copied().collect();
        queues
            .into_iter()
            .filter_map(|queue| self.shift_messages(bodies, queue, shift))
            .max()
    }

    pub(super) fn expiry_due(&self) -> Option<Timestamp> {
        let ((at, ..), ()) = self.expiry.first()?;
        Some(at.max(self.expiry_scan))
    }

    /// Whether an expired message waits for its scan for more than the usual interval.
    pub(crate) fn is_expiry_behind(&self) -> bool {
        let first = self.expiry.first();
        first.is_some_and(|((at, ..), ())| {
            at.saturating_add(EXPIRY_SCAN_INTERVAL) < self.expiry_scan
        })
    }

    /// Keeps the timers running after the clock has gone back.
    pub(crate) fn clamp(&mut self, now: Timestamp) {
        let latest = now.saturating_add(EXPIRY_SCAN_INTERVAL);
        self.expiry_scan = self.expiry_scan.min(latest);
        self.clamp_key_work(now);
    }

    /// The next expired messages, if a scan is due.
    pub(crate) fn scan_expiry(&mut self, now: Timestamp) -> Option<Vec<(ObjectId, Sequence)>> {
        if self.expiry_due().is_none_or(|due| due > now) {
            return None;
        }
        let due: Vec<_> = self
            .expiry
            .iter()
            .take_while(|((at, ..), ())| *at <= now)
            .take(EXPIRED_AT_ONCE)
            .map(|(filed, ())| filed)
            .collect();
        // A full load means that there may be more: the next scan is due soon then.
        let pause = if due.len() < EXPIRED_AT_ONCE {
            EXPIRY_SCAN_INTERVAL
        } else {
            EXPIRY_PAUSE
        };
        self.expiry_scan = now.saturating_add(pause);
        let mut expired = Vec::new();
        for (at, queue, sequence) in due {
            // The queue has changed its use, and is still being refiled.
            if self.get(queue).is_some_and(|q| q.keeps_expired) {
                self.expiry.remove((at, queue, sequence));
            } else {
                expired.push((queue, sequence));
            }
        }
        Some(expired)
    }
}
