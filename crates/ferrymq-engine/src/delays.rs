//! Messages that wait until they are due: after a failure, or because they were put with a delivery delay.

use core::time::Duration;

use ferrymq_objects::{DeliveryOrder, Redelivery};
use ferrymq_types::{MessageId, ObjectId, Position, Sequence, Timestamp, UnitOfWorkId};

use crate::Engine;
use crate::engine::Step;
use crate::limits::{CHANGES_PER_WRITE_SET, ENDLESS_DELAY_MIN};
use crate::pending::Pending;
use crate::queue::State;
use crate::trigger::{Arrival, Cause};

impl Engine {
    /// How long a message waits after a failure before it is delivered again; `None`: not at all.
    pub(crate) fn redelivery_delay(
        &self,
        queue: ObjectId,
        message: &MessageId,
        failures: u32,
    ) -> Option<Duration> {
        let redelivery = self.queues.get(&queue)?.redelivery.as_deref()?;
        if !redelivery.schedule.delays() {
            return None;
        }
        let delay = redelivery.schedule.delay(message, failures);
        let delay = match self.threshold(queue) {
            Some(_) => delay,
            None => delay.max(ENDLESS_DELAY_MIN),
        };
        (!delay.is_zero()).then_some(delay)
    }

    /// Lets a message wait until it is due. It can expire meanwhile.
    pub(crate) fn delay(&mut self, queue: ObjectId, sequence: Sequence, due: Timestamp) {
        let Some(q) = self.queues.get_mut(&queue) else {
            return;
        };
        let keeps_expired = q.keeps_expired;
        let delayed = q.change(sequence, |entry| {
            entry.state = State::Delayed;
            entry.due = Some(due);
        });
        let Some(entry) = delayed else { return };
        self.delayed.insert((due, queue, sequence), ());
        if let (Some(at), false) = (entry.expires_at, keeps_expired) {
            self.expiry.insert((at, queue, sequence), ());
        }
    }

    /// A message waits no more: it is gone from the order of those that are due.
    pub(crate) fn no_longer_delayed(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        due: Timestamp,
    ) {
        self.delayed.remove((due, queue, sequence));
        if self.queues.get(&queue).is_some_and(|q| q.is_strict()) {
            self.released.insert(queue);
        }
    }

    /// When the next delayed message is due.
    pub(crate) fn redelivery_due(&self) -> Option<Timestamp> {
        let ((due, ..), ()) = self.delayed.first()?;
        Some(due)
    }

    /// Shows the messages that are due, a bounded number of them.
    pub(crate) fn redeliver(&mut self, step: &Step<'_>) {
        let due: Vec<(ObjectId, Sequence)> = self
            .delayed
            .iter()
            .take_while(|((due, ..), ())| *due <= step.now)
            .take(CHANGES_PER_WRITE_SET)
            .map(|((_, queue, sequence), ())| (queue, sequence))
            .collect();
        for (queue, sequence) in due {
            // A message that was put with a delay triggers as if it arrived now.
            let arrival = self.queues.get(&queue).and_then(|q| {
                let entry = q.entry(sequence)?;
                let is_new = entry.backout_count == 0 && q.triggers_with(entry.priority);
                is_new.then(|| Arrival {
                    queue,
                    sequence,
                    before: q.counted(),
                    unit: None,
                })
            });
            let check = (queue, Cause::Closed);
            let was_checked = self.trigger_checks.contains(&check);
            self.show(queue, sequence, Position::ZERO);
            if arrival.is_some() && !was_checked {
                self.trigger_checks.remove(&check);
            }
            self.arrivals.extend(arrival);
        }
    }

    /// Gives the latest put of a unit of work its delivery time, if it has one.
    pub(crate) fn delay_last_put(&mut self, unit: UnitOfWorkId, due: Option<Timestamp>) {
        if let Some(due) = due
            && let Some(unit) = self.units.get_mut(&unit)
            && let Some(&(_, sequence)) = unit.puts.last()
        {
            unit.delays.insert(sequence, due);
            self.arrivals.pop_if(|arrival| arrival.sequence == sequence);
        }
    }

    /// Queues in strict order that wait for nothing any more, or for another message: whoever waits there looks once more, in the
    /// order of arrival, since any message behind the one that held them up may be wanted.
    pub(crate) fn release(&mut self, step: &mut Step<'_>) {
        for queue in std::mem::take(&mut self.released) {
            let waiting = match self.queues.get(&queue) {
                Some(q) => q.waiters.in_order(),
                None => continue,
            };
            for id in waiting {
                match self.resume(id) {
                    Some(Pending::Get(p)) => self.run_get(step, id, *p),
                    Some(other) => self.wait(id, other),
                    None => {}
                }
            }
        }
    }
}

/// Whether messages that wait for their next delivery let others pass.
pub(crate) fn is_strict(redelivery: Option<&Redelivery>) -> bool {
    redelivery.is_some_and(|r| match r.order {
        DeliveryOrder::Strict => true,
        DeliveryOrder::Relaxed => false,
    })
}
