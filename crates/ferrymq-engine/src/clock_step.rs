//! A step of the wall clock: deadlines move with it, so that each keeps the time that it had left.

use std::ops::Bound::Unbounded;

use ferrymq_types::{ObjectId, Sequence, Timestamp};

use crate::Engine;
use crate::pending::Pending;

impl Engine {
    /// The clock has stepped by `millis` to `now`. Moves message expiry, redelivery delays and waits by as much, and keeps outcomes
    /// for their full time. Returns the highest sequence of a message whose expiry moved: stored rows still have the old time.
    pub fn clock_stepped(&mut self, now: Timestamp, millis: i64) -> Option<Sequence> {
        let shift =
            |at: Timestamp| Timestamp::from_millis(at.as_millis().saturating_add_signed(millis));
        self.outcomes.start(now);
        self.shift_waits(shift);
        for index in [&mut self.expiry, &mut self.delayed] {
            let old = core::mem::take(index);
            for ((at, queue, sequence), ()) in old.iter() {
                index.insert((shift(at), queue, sequence), ());
            }
        }
        let queues: Vec<ObjectId> = self.queues.keys().copied().collect();
        queues
            .into_iter()
            .filter_map(|queue| self.shift_messages(queue, shift))
            .max()
    }

    fn shift_messages(
        &mut self,
        queue: ObjectId,
        shift: impl Fn(Timestamp) -> Timestamp + Copy,
    ) -> Option<Sequence> {
        let q = self.queues.get_mut(&queue)?;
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
                self.memory.set_expiry(sequence, at);
                highest = Some(sequence);
            }
        }
        highest
    }

    fn shift_waits(&mut self, shift: impl Fn(Timestamp) -> Timestamp + Copy) {
        self.waits = self
            .waits
            .iter()
            .map(|(until, id)| (shift(*until), *id))
            .collect();
        for pending in self.pending.values_mut() {
            let (asked, filed) = match pending {
                Pending::Get(p) => (&mut p.get.wait_until, p.waiting.as_mut()),
                Pending::Browse(p) => (&mut p.browse.wait_until, p.waiting.as_mut()),
                Pending::SenderGet(p) => (&mut p.wait_until, None),
                Pending::DeadLetter(_) | Pending::Move(_) | Pending::Retained(_) => continue,
            };
            *asked = asked.map(shift);
            if let Some((until, _)) = filed {
                *until = shift(*until);
            }
        }
    }
}
