//! Holds a get that would end without a message, until the members with a backlog have answered its inquiry.
//!
//! Otherwise its message would arrive after it has ended, and a poller on another member could attract it before the next get.

use std::time::Duration;

use ferrymq_types::{QueueManagerName, Timestamp};

use super::announcement::{Draft, accepts_messages};
use super::demand::{filter_of, is_consumer, prefetch_unit};
use super::peers::Peers;
use super::{Redistribution, View, asks_for_id, attracts, is_within};
use crate::api::{ConnectionId, ConsumerFilter, Readiness, RequestId};
use crate::catalog::Catalog;
use crate::limits::{HELD_GETS_MAX, INQUIRY_WAIT, SHORT_HOLD, SILENT_MEMBER_PAUSE};
use crate::queues::{QueueState, Queues};
use crate::requests::{Pending, PendingGet};
use crate::transactions::Transactions;
use crate::work::{BTreeMap, BTreeSet, Bookmark, Page};

/// A review compares each of them with every member.
const GETS_PER_STEP: usize = 64;

#[derive(Debug, Default)]
pub(super) struct HeldGets {
    gets: BTreeMap<RequestId, Hold>,
    last_inquiry: u64,
    /// Released gets that the engine has not woken yet.
    released: Vec<RequestId>,
    /// When a member left an inquiry unanswered, unless it has announced something since.
    silent: BTreeMap<QueueManagerName, Timestamp>,
    /// The connections whose gets are held for at most [`SHORT_HOLD`].
    short_holds: BTreeSet<ConnectionId>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Hold {
    New,
    /// Its inquiry was announced with this number, so long after its first miss.
    Asked(u64, Duration),
    /// No answer is missing.
    Answered,
    /// Its client cannot wait any longer.
    Cancelled,
}

impl HeldGets {
    pub(super) fn is_empty(&self) -> bool {
        self.gets.is_empty()
    }

    pub(super) fn note_presence(&mut self, member: &QueueManagerName) {
        self.silent.remove(member);
    }

    pub(super) fn note_disconnect(&mut self, connection: ConnectionId) {
        self.short_holds.remove(&connection);
    }

    /// How long after its first miss a get may be held.
    fn limit(&self, get: &PendingGet, first_miss: Timestamp) -> Duration {
        if !self.short_holds.contains(&get.connection) {
            return INQUIRY_WAIT;
        }
        let wait = get.get.wait_until.map(|until| until.since(first_miss));
        INQUIRY_WAIT.min(wait.unwrap_or_default().saturating_add(SHORT_HOLD))
    }

    fn release(&mut self, id: RequestId, hold: Hold) {
        self.gets.insert(id, hold);
        self.released.push(id);
    }

    /// The members that may have messages of `queue` and have not answered.
    fn awaited<'a>(
        &'a self,
        (catalog, peers): (&'a Catalog, &'a Peers),
        queue: &'a QueueState,
        hold: Hold,
        now: Timestamp,
    ) -> impl Iterator<Item = &'a QueueManagerName> {
        peers.backlogs().filter_map(move |(member, backlogs)| {
            let may_have = backlogs.is_truncated
                || backlogs.queues.contains(queue.name())
                || catalog.is_dynamic(queue.id());
            let answer = || {
                backlogs
                    .answers
                    .get(&(queue.name().clone(), catalog.qmgr().attributes.name.clone()))
            };
            let has_answered = matches!(hold, Hold::Asked(number, _) if answer() >= Some(&number));
            let is_silent = is_within(self.silent.get(member).copied(), SILENT_MEMBER_PAUSE, now);
            (may_have && !has_answered && !is_silent).then_some(member)
        })
    }
}

/// Whether a prefetching consumer has received the reply that it selects by id. A JMS consumer makes one more get when it closes.
fn has_its_reply(transactions: &Transactions, get: &PendingGet, filter: &ConsumerFilter) -> bool {
    let unit = prefetch_unit(get).and_then(|id| transactions.get(id));
    get.get.many.is_some_and(|many| many.messages_max > 1)
        && unit.is_some_and(|unit| unit.got > 0 && asks_for_id(filter))
}

impl Redistribution {
    /// A get has found nothing here. Returns until when it is held, if its own wait is over.
    pub(crate) fn hold(
        &mut self,
        (catalog, queues, transactions): (&Catalog, &Queues, &Transactions),
        (id, get): (RequestId, &mut PendingGet),
        now: Timestamp,
    ) -> Option<Timestamp> {
        let since = *get.first_miss.get_or_insert(now);
        if !self.is_member() || get.get.wait_until > Some(now) || !get.taken.is_empty() {
            return None;
        }
        let queue = queues.get(get.queue)?;
        let limit = self.held.limit(get, since);
        let until = is_within(Some(since), limit, now).then(|| since.saturating_add(limit));
        match self.held.gets.get(&id).copied() {
            None if until.is_some()
                && self.needs_inquiry(catalog, transactions, queue, get, now) =>
            {
                self.held.gets.insert(id, Hold::New);
                self.review_soon(now);
                until
            }
            None => None,
            Some(Hold::New | Hold::Asked(..)) if until.is_some() => until,
            Some(hold) => {
                // A get whose own wait used most of the time says nothing about a member.
                if matches!(hold, Hold::Asked(_, after) if now.since(since).saturating_sub(after).saturating_mul(2) >= INQUIRY_WAIT)
                {
                    let awaited = self.held.awaited((catalog, &self.peers), queue, hold, now);
                    let silent = Vec::from_iter(awaited.map(|member| (member.clone(), now)));
                    self.held.silent.extend(silent);
                }
                self.held.gets.remove(&id);
                if hold != Hold::Cancelled {
                    self.demand.note_empty_inquiry(get, now);
                }
                None
            }
        }
    }

    fn needs_inquiry(
        &mut self,
        catalog: &Catalog,
        transactions: &Transactions,
        queue: &QueueState,
        get: &PendingGet,
        now: Timestamp,
    ) -> bool {
        let waits = get.get.wait_until.is_some() || get.get.source.handle().is_some();
        let readiness = if waits {
            Readiness::Waiting
        } else {
            Readiness::Polling
        };
        let may_ask = is_consumer(get)
            && self.held.gets.len() < HELD_GETS_MAX
            && accepts_messages(catalog)
            && attracts(catalog, queue, readiness);
        if !may_ask {
            return false;
        }
        let filter = filter_of(get, get.wanted.ids);
        !self.demand.has_inquired(get.queue, &filter, now)
            && !has_its_reply(transactions, get, &filter)
            && self
                .held
                .awaited((catalog, &self.peers), queue, Hold::New, now)
                .next()
                .is_some()
            && (!self.is_suspended
                || self
                    .remaining
                    .is_in_need(&self.kept, transactions, get, &filter, now))
    }

    /// Adds the inquiries to the draft, and releases the gets that need none any more. Returns whether it has seen all.
    pub(super) fn review_held_gets(
        &mut self,
        View {
            catalog,
            queues,
            requests,
            now,
            ..
        }: View<'_>,
        mark: &mut Bookmark<RequestId>,
        draft: &mut Draft,
    ) -> bool {
        let (held, mut found) = (&mut self.held, Vec::new());
        let is_complete = Page::of(GETS_PER_STEP).visit(
            mark,
            |rest| held.gets.range(rest),
            |id, hold| found.push((*id, *hold)),
        );
        // The clock keeps the answers to an earlier run of this queue manager from matching.
        held.last_inquiry = held.last_inquiry.saturating_add(1).max(now.as_millis());
        for (id, hold) in found {
            let Some(Pending::Get(get)) = requests.get(id) else {
                held.gets.remove(&id);
                continue;
            };
            let (number, after) = match hold {
                Hold::New => (held.last_inquiry, now.since(get.first_miss.unwrap_or(now))),
                Hold::Asked(number, after) => (number, after),
                Hold::Answered | Hold::Cancelled => continue,
            };
            let queue = queues.get(get.queue).filter(|queue| {
                // A queue without room is not offered, so nobody would answer.
                (hold == Hold::New || self.announcement.offer(queue.name()).is_some())
                    && held
                        .awaited((catalog, &self.peers), queue, hold, now)
                        .next()
                        .is_some()
            });
            let asks = queue.is_some_and(|it| {
                draft.inquire(catalog, it, &filter_of(get, get.wanted.ids), number)
            });
            if asks {
                held.gets.insert(id, Hold::Asked(number, after));
            } else {
                held.release(id, Hold::Answered);
            }
        }
        is_complete
    }

    /// Releases these gets, and keeps those that still wait or search from being held later.
    pub(crate) fn end_inquiries(&mut self, gets: impl Iterator<Item = RequestId>, now: Timestamp) {
        if self.is_member() {
            gets.for_each(|id| self.held.release(id, Hold::Cancelled));
            self.review_within(now, Duration::ZERO);
        }
    }

    pub(crate) fn shorten_holds(&mut self, connection: ConnectionId) {
        self.held.short_holds.insert(connection);
    }

    pub(crate) fn take_released_gets(&mut self) -> Vec<RequestId> {
        std::mem::take(&mut self.held.released)
    }
}
