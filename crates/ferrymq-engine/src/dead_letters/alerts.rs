//! Queues with dead messages that operators are to look at.

use std::time::Duration;

use ferrymq_deadletter::{Sample, Watch};
use ferrymq_types::{ObjectId, Sequence, Timestamp};

use super::DeadLetters;
use crate::api::{Event, REMOVED_QUEUE, RaisedAlert, Step};
use crate::catalog::Catalog;
use crate::limits::ALERT_INTERVAL;
use crate::queues::{Attended, QueueState, Queues};
use crate::work::{BTreeMap, Bookmark, Page};

/// Queues that are watched: those that something is wrong with, or was a moment ago.
#[derive(Debug, Default)]
pub(crate) struct Alerts {
    watches: BTreeMap<ObjectId, Watch>,
    /// When they are looked at next; `None`: there is nothing to see.
    due: Option<Timestamp>,
    next: Bookmark<ObjectId>,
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
        let mut mark = std::mem::take(&mut self.alerts.next);
        if self.list_alerts(catalog, queues, step, &mut mark, &mut Vec::new()) {
            let is_over = self.alerts.watches.is_empty();
            self.alerts.due = (!is_over).then(|| step.now.saturating_add(ALERT_INTERVAL));
        } else {
            self.alerts.next = mark;
        }
    }

    /// Evaluates a page of the watched queues, and lists the alerts that are on. Returns whether it was the last.
    pub(crate) fn list_alerts(
        &mut self,
        catalog: &Catalog,
        queues: &Queues,
        step: &mut Step<'_>,
        mark: &mut Bookmark<ObjectId>,
        found: &mut Vec<RaisedAlert>,
    ) -> bool {
        let mut policies = catalog.qmgr().redelivery.values();
        let lapses = policies.any(|policy| policy.dead_letter_expiry.is_some_and(|s| s > 0));
        let mut over = Vec::new();
        let evaluate = |id: &ObjectId, watch: &mut Watch| {
            let Some(q) = queues.get(*id) else {
                return over.push(*id);
            };
            let sample = Sample {
                lapsing: lapses && is_lapsing(catalog, queues, q, step.now),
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
                step.report(q.last_change(), event);
            }
            found.extend(watch.raised().map(|(alert, since)| RaisedAlert {
                queue: q.name().clone(),
                alert,
                since,
            }));
            over.extend(watch.is_over().then_some(*id));
        };
        let watches = &mut self.alerts.watches;
        let has_ended = Page::new().visit(mark, |rest| watches.range_mut(rest), evaluate);
        for id in over {
            self.alerts.watches.remove(&id);
        }
        has_ended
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
