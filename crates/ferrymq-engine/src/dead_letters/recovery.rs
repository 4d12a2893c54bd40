//! Restores delays, held messages and suspects from stored delivery counts.

use std::time::Duration;

use ferrymq_types::{DeliveryCount, ObjectId, Sequence, Timestamp};

use super::DeadLetters;
use crate::api::State;
use crate::catalog::Catalog;
use crate::limits::BACKOUT_THRESHOLD_REACHED;
use crate::queues::{Failed, Queues};
use crate::topics::is_managed;
use crate::transactions::DELIVERED_MARK;
use crate::work::BTreeSet;

impl DeadLetters {
    /// Holds the failed messages of managed queues before the queues of ended subscriptions are purged.
    pub(crate) fn hold_on_managed_queues(
        &mut self,
        queues: &mut Queues,
        subscribed: &BTreeSet<ObjectId>,
        failed: &[(ObjectId, Sequence, DeliveryCount)],
    ) {
        for (queue, sequence, delivery) in failed {
            let (Some(q), Some(r)) = (queues.get(*queue), &delivery.rejection) else {
                continue;
            };
            let is_available = q
                .entry(*sequence)
                .is_some_and(|it| it.state == State::Available);
            // Without its subscription the threshold is unknown, so any stored failure may have been the last.
            let is_final = r.is_accounted
                || r.reason != BACKOUT_THRESHOLD_REACHED
                || !subscribed.contains(queue);
            if is_available && is_final && is_managed(q.name()) && !q.name().is_poison_queue() {
                let failed = Failed::from_stored(r);
                self.hold_recovered(queues, *queue, *sequence, failed, r.is_accounted);
            }
        }
    }

    /// Messages that failed wait until they are due, as before. One that somebody had when the queue manager ended failed just now. A
    /// clock that stood wrong lets none wait longer than any failure would.
    pub(crate) fn delay_recovered(
        &mut self,
        catalog: &Catalog,
        queues: &mut Queues,
        now: Timestamp,
        failed: Vec<(ObjectId, Sequence, DeliveryCount)>,
    ) {
        for (queue, sequence, delivery) in failed {
            let Some(entry) = queues.entry(queue, sequence) else {
                continue;
            };
            if entry.state != State::Available || queues.is_purged(queue, sequence) {
                continue;
            }
            if let Some(r) = delivery.rejection {
                let failed = Failed::from_stored(&r);
                if r.reason != BACKOUT_THRESHOLD_REACHED
                    || queues.is_poisoned(catalog, queue, &entry)
                {
                    self.hold_recovered(queues, queue, sequence, failed, r.is_accounted);
                    continue;
                }
                self.last_causes.insert(sequence, failed);
            }
            if queues.is_poisoned(catalog, queue, &entry) {
                let cause = "the queue manager ended while somebody had it";
                let failed = Failed::new(BACKOUT_THRESHOLD_REACHED, cause, "");
                self.hold_recovered(queues, queue, sequence, failed, false);
                continue;
            }
            if delivery.count > 0 || delivery.due == DELIVERED_MARK.due {
                queues.suspect(catalog, queue, sequence, delivery.count);
            }
            let longest = queues
                .schedule(catalog, queue)
                .map(|schedule| Duration::from_millis(schedule.longest));
            let due = match (delivery.due, longest) {
                // The delivery delay of its put.
                (due, _) if delivery.count == 0 => due,
                (_, None) => None,
                (Some(due), Some(longest)) => Some(due.min(now.saturating_add(longest))),
                (None, Some(_)) => queues
                    .redelivery_delay(catalog, queue, &entry.message_id, delivery.count)
                    .map(|delay| now.saturating_add(delay)),
            };
            if let Some(due) = due.filter(|due| *due > now) {
                queues.delay(queue, sequence, due);
            }
        }
    }

    /// Has rules and alerts evaluated for every queue with dead letters.
    pub(crate) fn recovered(&mut self, queues: &Queues) {
        let with_dead = queues.iter().filter(|q| q.dead().is_some());
        for queue in with_dead.map(|q| q.id()).collect::<Vec<_>>() {
            self.rescan(queue);
            self.supervise(queues, queue);
        }
    }
}
