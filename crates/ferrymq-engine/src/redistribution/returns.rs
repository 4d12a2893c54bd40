//! Stops messages from circling between consumers that leave before they read them.
//!
//! A message that comes back to a member unread *stays* there, with the messages that follow it. Each further return quadruples that
//! time, until it outlasts the pause of the consumer here. Only the first message of each run of arrivals is followed.

use std::time::Duration;

use ferrymq_types::{MessageDescriptor, MessageId, ObjectId, Sequence, Timestamp};

use super::{Redistribution, Target, View, is_within};
use crate::api::RequestId;
use crate::limits::{FIRST_STAY, MOVE_STALL, POLLING_PERIOD, WANTED_STAY_MAX};
use crate::queues::QueueState;
use crate::work::{BTreeMap, Bookmark, Page};

#[derive(Debug, Default)]
pub(super) struct Returns {
    runs: BTreeMap<ObjectId, Run>,
    /// The last first message that has moved on from each queue.
    left: BTreeMap<ObjectId, First>,
    stays: BTreeMap<ObjectId, Stay>,
    /// The last request whose client has given up. If it had taken a message, its answer was still waiting for the disk.
    cancelled: Option<RequestId>,
}

/// Messages that have arrived one after the other.
#[derive(Debug)]
struct Run {
    first: First,
    last: Sequence,
    last_at: Timestamp,
    /// The last get that has taken the first message.
    got_by: Option<RequestId>,
}

#[derive(Debug, Clone, Copy)]
struct First {
    sequence: Sequence,
    /// Its id and its put time, which identify it when it returns.
    identity: (MessageId, Timestamp),
    /// How long it has to stay.
    stay: Duration,
}

#[derive(Debug)]
struct Stay {
    since: Timestamp,
    /// The first and the last time that its messages were refused to a consumer elsewhere, without a pause in between.
    wanted: Option<(Timestamp, Timestamp)>,
}

impl Stay {
    fn lasts(&self, first: &First, now: Timestamp) -> bool {
        let wanted_for = self.wanted.map(|(since, last)| last.since(since));
        is_within(Some(self.since), first.stay, now) && wanted_for < Some(WANTED_STAY_MAX)
    }
}

impl Returns {
    pub(super) fn has_stays(&self) -> bool {
        !self.stays.is_empty()
    }

    pub(super) fn has_stay(&self, queue: ObjectId) -> bool {
        self.stays.contains_key(&queue)
    }

    pub(super) fn note_arrival(
        &mut self,
        queue: &QueueState,
        sequence: Sequence,
        message: &MessageDescriptor,
        now: Timestamp,
    ) {
        let (id, identity) = (queue.id(), (message.message_id, message.put_time));
        let mut stay = Duration::ZERO;
        if let Some(before) = self.left.get(&id).filter(|it| it.identity == identity) {
            stay = before.stay.saturating_mul(4).max(FIRST_STAY);
            self.left.remove(&id);
            let (since, wanted) = (now, None);
            self.stays.insert(id, Stay { since, wanted });
        } else if let Some(run) = self.runs.get_mut(&id)
            && queue.entry(run.first.sequence).is_some()
            && (self.stays.contains_key(&id) || is_within(Some(run.last_at), MOVE_STALL, now))
        {
            (run.last, run.last_at) = (sequence, now);
            return;
        }
        let run = Run {
            first: First {
                sequence,
                identity,
                stay,
            },
            last: sequence,
            last_at: now,
            got_by: None,
        };
        self.runs.insert(id, run);
    }

    /// The run that begins with this message.
    fn run_of(&mut self, queue: ObjectId, message: Sequence) -> Option<&mut Run> {
        self.runs
            .get_mut(&queue)
            .filter(|run| run.first.sequence == message)
    }

    pub(super) fn note_got(&mut self, id: RequestId, queue: ObjectId, message: Sequence) {
        if let Some(run) = self.run_of(queue, message) {
            run.got_by = Some(id);
        }
    }

    pub(super) const fn note_cancel(&mut self, id: RequestId) {
        self.cancelled = Some(id);
    }

    /// The next review ends the stays.
    pub(super) fn forget_all(&mut self) {
        self.runs.clear();
        self.left.clear();
    }

    pub(super) fn forget(&mut self, queue: ObjectId) {
        self.runs.remove(&queue);
        self.left.remove(&queue);
    }
}

impl Redistribution {
    /// A message of `queue` is about to leave for `target`. Returns `false` if it has to stay.
    pub(crate) fn may_leave(
        &mut self,
        queue: ObjectId,
        message: Sequence,
        target: &Target,
        now: Timestamp,
    ) -> bool {
        let Some(stay) = self.returns.stays.get_mut(&queue) else {
            return true;
        };
        let run = self.returns.runs.get(&queue);
        if self.kept.is_overridden()
            || run.is_none_or(|run| !(run.first.sequence..=run.last).contains(&message))
        {
            return true;
        }
        // A drain alone does not shorten a stay, or a job with longer pauses would never find its message.
        if target.only_stores {
            return false;
        }
        let wanted = stay
            .wanted
            .filter(|it| is_within(Some(it.1), POLLING_PERIOD, now));
        stay.wanted = Some((wanted.map_or(now, |it| it.0), now));
        false
    }

    /// A message that was on `queue` has left for another member.
    pub(crate) fn note_departure(&mut self, queue: ObjectId, message: Sequence) {
        if let Some(first) = self.returns.run_of(queue, message).map(|run| run.first) {
            self.returns.runs.remove(&queue);
            self.returns.left.insert(queue, first);
        }
    }

    /// A message that was delivered to an application is backed out. It has been read, unless its get was cancelled.
    pub(crate) fn note_failure(&mut self, queue: ObjectId, message: Sequence) {
        let cancelled = self.returns.cancelled;
        let is_read = |run: &mut Run| run.got_by.is_none() || run.got_by != cancelled;
        if self.returns.run_of(queue, message).is_some_and(is_read) {
            self.returns.runs.remove(&queue);
        }
    }

    /// Ends the stays that are over, and finds out whether the others are still wanted. Returns whether it has seen all.
    pub(super) fn review_stays(
        &mut self,
        view: View<'_>,
        page: &mut Page,
        mark: &mut Bookmark<ObjectId>,
    ) -> bool {
        let mut found = Vec::new();
        let first_key = |id: &ObjectId, stay: &Stay| {
            let (first, queue) = (&self.returns.runs.get(id)?.first, view.queues.get(*id)?);
            let entry = queue.entry(first.sequence)?;
            (stay.lasts(first, view.now)).then(|| queue.key(first.sequence, entry.priority))
        };
        let is_complete = page.visit(
            mark,
            |rest| self.returns.stays.range(rest),
            |id, stay| found.push((*id, first_key(id, stay))),
        );
        for (queue, first) in found {
            if let Some(key) = first {
                self.update_scan(queue, |scan| scan.note_available(key));
            } else {
                self.returns.stays.remove(&queue);
                self.judge_again(view.catalog, view.queues, queue);
            }
        }
        is_complete
    }
}
