//! Answers the inquiry of another member once the queue has been searched, and that member has confirmed what was sent.

use ferrymq_types::{ObjectId, QueueManagerName, QueueName, Sequence, Timestamp};

use super::scan::{Progress, Scan};
use super::{Redistribution, View, is_within, lookup_of};
use crate::api::Backlogs;
use crate::limits::{INQUIRY_WAIT, PAUSED_SEARCH_WAIT, PRESENCE_DELAY, PRESENCE_INTERVAL};
use crate::queues::Queues;
use crate::work::{BTreeMap, BTreeSet, Bookmark, Page};

/// A queue, and the member that asks for its messages.
pub(super) type Asker = (QueueName, QueueManagerName);

#[derive(Debug, Default)]
pub(super) struct Inquiries(BTreeMap<Asker, Inquiry>);

/// A later inquiry waits until this one is answered. Starting over instead might never answer any.
#[derive(Debug, Clone, Copy, Default)]
struct Inquiry {
    number: u64,
    since: Timestamp,
    /// After the search: the last message for the member, on its transmission queue.
    unconfirmed: Option<(ObjectId, Sequence)>,
    answered: u64,
}

impl Inquiry {
    const fn is_open(&self) -> bool {
        self.answered < self.number
    }

    const fn follow(&mut self, latest: u64, now: Timestamp) {
        if !self.is_open() && latest > self.number {
            (self.number, self.since, self.unconfirmed) = (latest, now, None);
        }
    }
}

impl Redistribution {
    pub(super) fn note_inquiry(&mut self, asker: Asker, number: u64, now: Timestamp) {
        let inquiry = self.inquiries.0.entry(asker).or_default();
        inquiry.follow(number, now);
        if inquiry.is_open() {
            self.review_soon(now);
        }
    }

    /// Adds the answers to `backlogs`, and returns whether it has seen all. It must run before the review resumes paused scans.
    pub(super) fn review_inquiries(
        &mut self,
        View {
            catalog,
            queues,
            now,
            ..
        }: View<'_>,
        page: &mut Page,
        mark: &mut Bookmark<Asker>,
        backlogs: &mut Backlogs,
    ) -> bool {
        let mut found = Vec::new();
        let is_complete = page.visit(
            mark,
            |rest| self.inquiries.0.range(rest),
            |asker, it| found.push((asker.clone(), *it)),
        );
        for (asker, mut inquiry) in found {
            let Some(latest) = self.peers.inquiry(&asker.0, &asker.1) else {
                self.inquiries.0.remove(&asker);
                continue;
            };
            let queue = catalog.local(&asker.0).ok();
            if queue.is_some_and(|it| !self.backlogs.covers(catalog, it)) {
                continue;
            }
            if inquiry.is_open()
                && queue.is_none_or(|it| self.advance(queues, it, &asker, &mut inquiry, now))
            {
                inquiry.answered = inquiry.number;
            }
            inquiry.follow(latest, now);
            if inquiry.is_open() {
                self.review_demand(is_within(Some(inquiry.since), PRESENCE_INTERVAL, now), now);
            }
            if inquiry.answered > 0 {
                backlogs.answers.insert(asker.clone(), inquiry.answered);
            }
            self.inquiries.0.insert(asker, inquiry);
        }
        is_complete
    }

    /// The progress of the slowest scan that may find a message for `member`.
    fn search_for(
        &self,
        queues: &Queues,
        id: ObjectId,
        member: &QueueManagerName,
    ) -> Option<Progress> {
        let queue = queues.get(id)?;
        let consumers = self
            .peers
            .consumers_at(queue.name(), member)
            .filter(|(filter, _)| {
                lookup_of(filter).is_none_or(|it| queue.find(&it, None, &BTreeSet::new()).is_some())
            });
        let scans = consumers.flat_map(|(filter, is_idle)| {
            [
                self.scans.get(id).map(Scan::progress),
                self.returns.has_stay(id).then_some(Progress::Paused),
                self.sharing.progress(queue, filter).filter(|_| is_idle),
            ]
        });
        scans.flatten().min()
    }

    /// Returns whether the inquiry can be answered.
    fn advance(
        &mut self,
        queues: &Queues,
        queue: ObjectId,
        (name, member): &Asker,
        inquiry: &mut Inquiry,
        now: Timestamp,
    ) -> bool {
        let since = Some(inquiry.since);
        if inquiry.unconfirmed.is_none() {
            let limit = match self.search_for(queues, queue, member) {
                Some(Progress::Running) => INQUIRY_WAIT,
                Some(Progress::Paused) => PAUSED_SEARCH_WAIT,
                // The messages that were looked up by id are judged meanwhile.
                Some(Progress::CaughtUp) | None => PRESENCE_DELAY,
            };
            if is_within(since, limit, now) {
                return false;
            }
            inquiry.unconfirmed = self.peers.take_last_sent(name, member);
        }
        let is_confirmed = |(way, message)| queues.entry(way, message).is_none();
        inquiry.unconfirmed.is_none_or(is_confirmed) || !is_within(since, INQUIRY_WAIT, now)
    }
}
