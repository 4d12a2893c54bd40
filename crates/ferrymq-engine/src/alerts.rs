//! Queues with dead messages that operators are to look at.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use ferrymq_deadletter::{Alert, Sample, Watch};
use ferrymq_types::{ObjectId, Position, QueueName, Timestamp};

use crate::engine::Step;
use crate::limits::ALERT_INTERVAL;
use crate::queue::QueueState;
use crate::service::Attended;
use crate::{Engine, Event, REMOVED_QUEUE, Reply};

/// Queues that are watched: those that something is wrong with, or was a moment ago.
#[derive(Debug, Default)]
pub(crate) struct Alerts {
    watches: BTreeMap<ObjectId, Watch>,
    /// When they are looked at next; `None`: there is nothing to see.
    due: Option<Timestamp>,
}

/// An alert that is on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaisedAlert {
    /// The queue.
    pub queue: QueueName,
    /// What is wrong.
    pub alert: Alert,
    /// Since when.
    pub since: Timestamp,
}

impl Alerts {
    /// Has the watched queues evaluated at the next tick.
    pub(crate) fn hasten(&mut self) {
        self.due = self.due.map(|_| Timestamp::ZERO);
    }

    pub(crate) const fn due(&self) -> Option<Timestamp> {
        self.due
    }
}

impl QueueState {
    fn sample(&self) -> Sample {
        let dead = self.dead.as_ref();
        Sample {
            dead: dead.map_or(0, |dead| dead.len() as u64),
            unattended: dead.map_or(0, |dead| dead.unattended() as u64),
            held: self.held_back(),
            faulted: self.is_faulted(),
            came: self.deaths.came,
            left: self.deaths.left,
            urgent: self.deaths.urgent,
            loops: self.deaths.loops,
            refusals: self.deaths.refusals,
            lapsing: false,
        }
    }
}

impl Engine {
    /// Something is wrong with a queue, or will be in a moment: it is looked at soon.
    pub(crate) fn supervise(&mut self, queue: ObjectId) {
        let Some(q) = self
            .queues
            .get(&queue)
            .filter(|q| q.name.as_str() != REMOVED_QUEUE)
        else {
            return;
        };
        let watches = &mut self.alerts.watches;
        watches
            .entry(queue)
            .or_insert_with(|| Watch::new(q.sample()));
        self.alerts.due.get_or_insert(Timestamp::ZERO);
    }

    /// Whether nine tenths of the time are over for which some of the dead messages of a queue are kept.
    fn is_lapsing(&self, q: &QueueState, now: Timestamp) -> bool {
        let Some(dead) = q
            .dead
            .as_ref()
            .filter(|_| q.attended == Some(Attended::Dead))
        else {
            return false;
        };
        dead.retained().any(|(queue, queue_manager, mut times)| {
            let nearly = |kept: Duration| kept.saturating_sub(kept.checked_div(10).unwrap_or(kept));
            self.retention(queue, queue_manager).is_some_and(|kept| {
                times
                    .next()
                    .is_some_and(|died| now.since(died) >= nearly(kept))
            })
        })
    }

    /// Looks at the queues that are watched, now and then.
    pub(crate) fn look_at_queues(&mut self, step: &mut Step<'_>) {
        if self.alerts.due.is_none_or(|due| due > step.now) {
            return;
        }
        let mut policies = self.qmgr.redelivery.values();
        let lapses = policies.any(|policy| policy.dead_letter_expiry.is_some_and(|s| s > 0));
        let watched = self.alerts.watches.keys();
        let lapsing: BTreeSet<ObjectId> = watched
            .filter(|id| {
                let q = self.queues.get(id).filter(|_| lapses);
                q.is_some_and(|q| self.is_lapsing(q, step.now))
            })
            .copied()
            .collect();
        let mut events = Vec::new();
        let queues = &self.queues;
        self.alerts.watches.retain(|id, watch| {
            let Some(q) = queues.get(id) else {
                return false;
            };
            let sample = Sample {
                lapsing: lapsing.contains(id),
                ..q.sample()
            };
            for (alert, raised) in watch.observe(step.now, sample) {
                let dead = q.dead.as_ref().map_or(0, |dead| dead.len() as u64);
                let event = Event::Alert {
                    queue: q.name.clone(),
                    alert,
                    raised,
                    dead,
                };
                events.push((q.last_change, event));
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
    pub(crate) fn list_alerts(&mut self, step: &mut Step<'_>) -> (Position, Reply) {
        self.alerts.hasten();
        self.look_at_queues(step);
        let watches = self.alerts.watches.iter();
        let raised = watches.filter_map(|(id, watch)| Some((self.queues.get(id)?, watch)));
        let raised = raised.flat_map(|(q, watch)| {
            watch.raised().map(|(alert, since)| RaisedAlert {
                queue: q.name.clone(),
                alert,
                since,
            })
        });
        (Position::ZERO, Reply::Alerts(raised.collect()))
    }
}
