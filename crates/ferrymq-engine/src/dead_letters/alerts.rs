//! Queues with dead messages that operators are to look at.

use std::time::Duration;

use ferrymq_deadletter::{Sample, Watch};
use ferrymq_types::{ObjectId, Position, Sequence, Timestamp};

use super::DeadLetters;
use crate::api::{Event, REMOVED_QUEUE, RaisedAlert, Reply, Step};
use crate::catalog::Catalog;
use crate::limits::ALERT_INTERVAL;
use crate::queues::{Attended, QueueState, Queues};
use crate::work::{BTreeMap, BTreeSet};

/// Queues that are watched: those that something is wrong with, or was a moment ago.
#[derive(Debug, Default)]
pub(crate) struct Alerts {
    watches: BTreeMap<ObjectId, Watch>,
    /// When they are looked at next; `None`: there is nothing to see.
    due: Option<Timestamp>,
}

impl Alerts {
    /// Has the watched queues evaluated at the next tick.
    pub(super) fn hasten(&mut self) {
        self.due = self.due.map(|_| Timestamp::ZERO);
    }

    pub(crate) const fn due(&self) -> Option<Timestamp> {
        self.due
    }
}

impl DeadLetters {
    /// Something is wrong with a queue, or will be in a moment: it is looked at soon.
    pub(crate) fn supervise(&mut self, queues: &Queues, queue: ObjectId) {
        let Some(q) = queues
            .get(queue)
            .filter(|q| q.name().as_str() != REMOVED_QUEUE)
        else {
            return;
        };
        let watches = &mut self.alerts.watches;
        watches
            .entry(queue)
            .or_insert_with(|| Watch::new(q.sample()));
        self.alerts.due.get_or_insert(Timestamp::ZERO);
    }

    /// Looks at the queues that are watched, now and then.
    pub(crate) fn look_at_queues(
        &mut self,
        catalog: &Catalog,
        queues: &Queues,
        step: &mut Step<'_>,
    ) {
        if self.alerts.due.is_none_or(|due| due > step.now) {
            return;
        }
        let mut policies = catalog.qmgr().redelivery.values();
        let lapses = policies.any(|policy| policy.dead_letter_expiry.is_some_and(|s| s > 0));
        let watched = self.alerts.watches.keys();
        let lapsing: BTreeSet<ObjectId> = watched
            .filter(|id| {
                let q = queues.get(**id).filter(|_| lapses);
                q.is_some_and(|q| is_lapsing(catalog, queues, q, step.now))
            })
            .copied()
            .collect();
        let mut events = Vec::new();
        self.alerts.watches.retain(|id, watch| {
            let Some(q) = queues.get(*id) else {
                return false;
            };
            let sample = Sample {
                lapsing: lapsing.contains(id),
                ..q.sample()
            };
            for (alert, raised) in watch.observe(step.now, sample) {
                let dead = q.dead().map_or(0, |dead| dead.len() as u64);
                let event = Event::Alert {
                    queue: q.name().clone(),
                    alert,
                    raised,
                    dead,
                };
                events.push((q.last_change(), event));
            }
            !watch.is_over()
        });
        let is_over = self.alerts.watches.is_empty();
        self.alerts.due = (!is_over).then(|| step.now.saturating_add(ALERT_INTERVAL));
        for (position, event) in events {
            step.report(position, event);
        }
    }

    /// The alerts that are on, by queue.
    pub(crate) fn list_alerts(
        &mut self,
        catalog: &Catalog,
        queues: &Queues,
        step: &mut Step<'_>,
    ) -> (Position, Reply) {
        self.alerts.hasten();
        self.look_at_queues(catalog, queues, step);
        let watches = self.alerts.watches.iter();
        let raised = watches.filter_map(|(id, watch)| Some((queues.get(*id)?, watch)));
        let raised = raised.flat_map(|(q, watch)| {
            watch.raised().map(|(alert, since)| RaisedAlert {
                queue: q.name().clone(),
                alert,
                since,
            })
        });
        (Position::ZERO, Reply::Alerts(raised.collect()))
    }

    /// A message stays on a queue since it would go in circles: operators are told.
    pub(crate) fn note_loop(&mut self, queues: &mut Queues, queue: ObjectId) {
        self.supervise(queues, queue);
        if let Some(q) = queues.get_mut(queue) {
            q.count_loop();
        }
    }

    /// A queue that is to take what fails does not take a message: operators are told, once for each.
    pub(crate) fn note_refusal(
        &mut self,
        queues: &mut Queues,
        queue: ObjectId,
        sequence: Sequence,
    ) {
        self.supervise(queues, queue);
        let q = queues.get_mut(queue);
        if let Some(q) = q.filter(|q| !q.poison().contains_key(&sequence)) {
            q.count_refusal();
        }
    }
}

/// Whether nine tenths of the time are over for which some of the dead messages of a queue are kept.
fn is_lapsing(catalog: &Catalog, queues: &Queues, q: &QueueState, now: Timestamp) -> bool {
    let Some(dead) = q.dead().filter(|_| q.attended() == Some(Attended::Dead)) else {
        return false;
    };
    dead.retained()
        .any(|(queue, queue_manager, subscriber, mut times)| {
            let nearly = |kept: Duration| kept.saturating_sub(kept.checked_div(10).unwrap_or(kept));
            queues
                .retention(catalog, queue, queue_manager, subscriber)
                .is_some_and(|kept| {
                    times
                        .next()
                        .is_some_and(|died| now.since(died) >= nearly(kept))
                })
        })
}
