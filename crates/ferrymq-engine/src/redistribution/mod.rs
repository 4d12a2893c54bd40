//! The state by which a uniform cluster moves messages to its consumers: who consumes here, what the other members offer, and
//! how far each queue has been searched for messages to move. `handlers::redistribute` moves them.
//!
//! Invariants:
//! - A message moves to a member whose [`Claim`] on it is stronger than the claim here, and a member never announces a
//!   stronger claim than the one by which it keeps messages. So claims move no message twice while the consumers stay the same.
//! - Between equal claims a message moves only from busy consumers to an idle one, which then takes at least one message.
//!   A new one may also move once to a slow consumer whose turn it is.
//! - A get that would end without a message is held as a waiting consumer until the members with a backlog have answered.
//! - Consumers that stop reading before a move ends do not take messages from each other for ever: a message that returns unread stays longer each time.
//! - A suspended member passes on all that can move, except the messages of consumers whose gets have found nothing. Outside a hand-over it also keeps
//!   its [`KeptQueues`] and the messages that consumers ask for by id. It announces only the consumers whose gets find nothing.
//! - A queue whose own consumers take every message in time has no scan.
//! - A recalled message returns to its place. From the first one until the last, its member is sent nothing.
//! - Nothing here survives a restart.

mod announcement;
mod backlogs;
mod claims;
mod demand;
mod filters;
mod held_gets;
mod inquiries;
mod kept_queues;
mod pauses;
mod peers;
mod prefetch;
mod remaining;
mod returns;
mod review;
mod room;
mod scan;
mod sharing;
mod split_groups;
pub(crate) mod transit;

use std::time::Duration;

use ferrymq_authority::is_own_queue_name;
use ferrymq_objects::{DefinitionType, LocalQueue, Usage};
use ferrymq_types::{
    ClusterName, CorrelationId, ObjectId, QueueManagerName, QueueName, Sequence, Timestamp,
};

use crate::api::{ConnectionId, ConsumerFilter, MoveCounts, REMOVED_QUEUE, Readiness, RequestId};
use crate::bodies::Bodies;
use crate::catalog::{Catalog, ID_BIT};
use crate::limits::{
    MOVE_WINDOW, PRESENCE_DELAY, PRESENCE_INTERVAL, SELECTION_ROWS_MAX, SELECTIONS_STEP_MAX,
    SHARE_PATIENCE,
};
use crate::queues::{Equality, JmsId, QueueState, Queues, Wanted, Woken};
use crate::requests::PendingGet;
use crate::transactions::Transactions;
use crate::work::{BTreeMap, BTreeSet, Bookmark, Page};
use announcement::Announcement;
use backlogs::BacklogList;
use demand::Demand;
use held_gets::HeldGets;
use inquiries::Inquiries;
use kept_queues::KeptQueues;
use pauses::Pauses;
use peers::Peers;
use remaining::Remaining;
use returns::Returns;
use review::{Former, Review};
use scan::Scans;
use sharing::Sharing;
use split_groups::SplitGroups;

pub(crate) use peers::{Choice, Target, Wish};
pub(crate) use review::View;
pub(crate) use scan::{Found, Scan};
pub(crate) use split_groups::Split;

#[derive(Debug, Default)]
pub(crate) struct Redistribution {
    /// The uniform cluster, if this queue manager is in one.
    cluster: Option<ClusterName>,
    is_suspended: bool,
    demand: Demand,
    kept: KeptQueues,
    remaining: Remaining,
    held: HeldGets,
    backlogs: BacklogList,
    inquiries: Inquiries,
    announcement: Announcement,
    peers: Peers,
    pauses: Pauses,
    returns: Returns,
    scans: Scans,
    sharing: Sharing,
    split_groups: SplitGroups,
    /// Defined queues that are still taking over the messages of a dynamic queue.
    heirs: BTreeSet<ObjectId>,
    /// Transmission queues whose channel is gone.
    orphans: Vec<ObjectId>,
    /// When a message last arrived in vain. Its queue then passes nothing on for a moment.
    rests: BTreeMap<ObjectId, Timestamp>,
    review_at: Option<Timestamp>,
    has_reviewed: bool,
    /// With the time of its next page.
    unfinished_review: Option<(Timestamp, Box<Review>)>,
    /// When the last page of the other members' offers was taken over.
    compared_at: Option<Timestamp>,
    counts: BTreeMap<ObjectId, MoveCounts>,
    /// Until the runtime takes it, to free it on another thread.
    former: Option<Box<Former>>,
}

/// How strongly the consumers of a member ask for a message. The fields are in order of importance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Claim {
    /// One asks for its message id, correlation id or group id.
    by_id: bool,
    readiness: Readiness,
}

impl Claim {
    pub(crate) const fn is_by_id(self) -> bool {
        self.by_id
    }

    const fn of(filter: &ConsumerFilter, readiness: Readiness) -> Self {
        Self {
            by_id: filter.has_ids(),
            readiness,
        }
    }
}

/// A time ahead of `now` counts as long ago: the clock went back.
fn is_within(at: Option<Timestamp>, period: Duration, now: Timestamp) -> bool {
    at.is_some_and(|at| at <= now && now.since(at) < period)
}

/// The message id or correlation id that a selector asks for.
fn selected_id(filter: &ConsumerFilter) -> Option<(JmsId, [u32; 2])> {
    Equality::of(filter.parsed_selector()?)?.id()
}

/// The index lookup that finds the messages of a filter, if it asks for an id.
fn lookup_of(filter: &ConsumerFilter) -> Option<Wanted> {
    let mut wanted = Wanted::new(filter.ids());
    if !filter.has_ids() {
        wanted.selected = Some(selected_id(filter)?);
    }
    Some(wanted)
}

fn asks_for_id(filter: &ConsumerFilter) -> bool {
    filter.has_ids() || selected_id(filter).is_some()
}

/// Whether a queue exchanges messages with the queues of its name on other members.
fn takes_part(catalog: &Catalog, queue: &QueueState) -> bool {
    queue.definition().is_some_and(|definition| {
        definition.definition_type == DefinitionType::Predefined
            && catalog.qmgr().usage_of(definition) == Usage::Normal
            && definition.base.is_shared()
            && definition.order_key().is_none()
            && (definition.share || catalog.homes().is_none())
            && !catalog.keeps_failed(definition)
            && !definition.base.name.as_str().starts_with("SYSTEM.")
    }) && !queue.is_strict()
        && !queue.is_closed()
}

/// As [`takes_part`], or it holds failed messages. Those move only to a waiting consumer.
fn serves_waiting(catalog: &Catalog, queue: &QueueState) -> bool {
    // An application's dynamic queue is not the one of that name on another member.
    let is_common = |name: &QueueName| {
        is_own_queue_name(catalog.qmgr(), name)
            && (!name.as_str().starts_with("SYSTEM.")
                || catalog.qmgr().usage_by_policy(name).is_some())
    };
    let holds_failed = |definition: &LocalQueue| {
        let name = &definition.base.name;
        catalog.keeps_failed(definition)
            && !matches!(definition.usage, Usage::Poison | Usage::Transmission)
            && definition.base.is_shared()
            && name.as_str() != REMOVED_QUEUE
            && (!catalog.is_dynamic(queue.id()) || is_common(name))
    };
    takes_part(catalog, queue)
        || (queue.definition().is_some_and(holds_failed)
            && !queue.needs_home(catalog)
            && !queue.is_closed())
}

/// Whether a consumer with this readiness attracts the messages of a queue.
fn attracts(catalog: &Catalog, queue: &QueueState, readiness: Readiness) -> bool {
    if readiness == Readiness::Waiting {
        serves_waiting(catalog, queue)
    } else {
        takes_part(catalog, queue)
    }
}

impl Redistribution {
    pub(crate) const fn is_member(&self) -> bool {
        self.cluster.is_some()
    }

    pub(crate) fn next_tick(&self) -> Option<Timestamp> {
        if self.scans.has_ready() || self.sharing.has_ready() {
            Some(Timestamp::ZERO)
        } else {
            self.review_due()
                .into_iter()
                .chain(self.comparison_due())
                .min()
        }
    }

    fn review_due(&self) -> Option<Timestamp> {
        let unfinished = self.unfinished_review.as_ref();
        unfinished.map(|(at, _)| *at).or(self.review_at)
    }

    /// Whether there is anything to do at the end of this step.
    pub(crate) fn is_due(&self, now: Timestamp) -> bool {
        self.scans.has_ready()
            || self.sharing.has_ready()
            || self.is_review_due(now)
            || self.is_comparison_due(now)
    }

    pub(crate) fn is_review_due(&self, now: Timestamp) -> bool {
        // A time too far ahead means that the clock went back.
        self.review_due()
            .is_some_and(|at| at <= now || at > now.saturating_add(PRESENCE_INTERVAL))
    }

    fn review_within(&mut self, now: Timestamp, delay: Duration) {
        let at = now.saturating_add(delay);
        self.review_at = Some(self.review_at.map_or(at, |before| before.min(at)));
    }

    /// A connection closes a queue, or ends.
    pub(crate) fn note_close(&mut self, connection: ConnectionId, now: Timestamp) {
        if self.demand.has_handles(connection) {
            self.review_soon(now);
        }
    }

    /// A channel, the disk or the queue manager is in another state.
    pub(crate) fn review_soon(&mut self, now: Timestamp) {
        if self.is_member() || !self.orphans.is_empty() {
            self.review_within(now, PRESENCE_DELAY);
        }
    }

    /// A get begins.
    pub(crate) fn note_get(&mut self, get: &PendingGet, now: Timestamp) {
        if self.is_member() {
            let is_new = self.demand.note_get(get, now) || self.announcement.is_full(get.queue);
            self.review_demand(is_new, now);
        }
    }

    /// A get has found nothing. It waits as `waiting`, or fails.
    pub(crate) fn note_miss(
        &mut self,
        transactions: &Transactions,
        get: &PendingGet,
        waiting: Option<RequestId>,
        now: Timestamp,
    ) {
        if self.is_member() {
            let is_in_need = self.is_suspended.then_some(|filter: &ConsumerFilter| {
                self.remaining
                    .is_in_need(&self.kept, transactions, get, filter, now)
            });
            let is_new = self.demand.note_miss(get, waiting, is_in_need, now)
                || (demand::takes_any_match(get)
                    && self.sharing.is_news(get.queue, waiting.is_some()));
            self.review_demand(is_new, now);
        }
    }

    /// A get takes its first message.
    pub(crate) fn note_got(
        &mut self,
        id: RequestId,
        get: &PendingGet,
        message: Sequence,
        now: Timestamp,
    ) {
        self.demand.note_got(get, now);
        self.returns.note_got(id, get.queue, message);
    }

    /// Nobody waits for the answer to a request any more.
    pub(crate) fn cancel(&mut self, id: RequestId) {
        self.announcement.cancel_watch(id);
        self.returns.note_cancel(id);
    }

    fn review_demand(&mut self, is_new: bool, now: Timestamp) {
        let delay = if is_new {
            PRESENCE_DELAY
        } else {
            PRESENCE_INTERVAL
        };
        self.review_within(now, delay);
    }

    /// A message has become available.
    pub(crate) fn note_available(
        &mut self,
        (catalog, queues, bodies): (&Catalog, &Queues, &Bodies),
        woken: Woken,
        now: Timestamp,
    ) {
        self.scans.note_available(woken.queue, woken.key);
        if self.is_member() && woken.queue.get() & ID_BIT != 0 {
            self.aim_dynamic(catalog, queues, woken.queue);
        }
        if self.is_member() && self.backlogs.note_available(catalog, queues, woken.queue) {
            self.review_soon(now);
        }
        if self.sharing.note_available(bodies, woken, now) {
            self.review_within(now, SHARE_PATIENCE);
        } else if self.is_suspended {
            self.review_within(now, PRESENCE_INTERVAL);
        }
    }

    /// Another member has moved a message to `queue`.
    pub(crate) fn note_arrival(
        &mut self,
        sender: &QueueManagerName,
        (queue, sequence): (&QueueState, Sequence),
        wish: &Wish<'_>,
        now: Timestamp,
    ) {
        let is_claimed = self
            .claim_here(queue.id(), wish, self.drains(queue.id()))
            .is_some();
        if !is_claimed {
            // The sender's knowledge was out of date, and ours may be too.
            self.rests.insert(queue.id(), now);
        }
        // No consumer comes back for a message that a drain has only left here.
        if is_claimed || self.is_suspended || !self.peers.is_suspended(sender) {
            self.returns
                .note_arrival(queue, sequence, wish.message.descriptor(), now);
        }
        if self.is_suspended {
            self.demand.note_arrival(queue.id(), &wish.message);
        }
        let needs_grant = self.announcement.note_arrival(queue.name());
        self.sharing.note_arrival(queue.id(), sequence, now);
        self.note_put(queue, now);
        self.review_demand(needs_grant, now);
    }

    /// The partner of a channel has confirmed messages of this transmission queue.
    pub(crate) fn note_progress(&mut self, queue: &QueueState) {
        if self.peers.note_progress(queue.id()) && queue.in_flight() <= MOVE_WINDOW / 2 {
            self.scans.resume();
        }
    }

    /// The claim by which this member keeps a message, also against a drain if it `drains`.
    pub(crate) fn claim_here(
        &self,
        queue: ObjectId,
        wish: &Wish<'_>,
        drains: bool,
    ) -> Option<Claim> {
        let is_served = |filter: &ConsumerFilter, is_in_need: bool| {
            !drains
                || (is_in_need && !wish.is_delayed)
                || (!self.kept.is_overridden() && asks_for_id(filter))
        };
        self.demand.claim(queue, &wish.message, is_served)
    }

    /// Messages that a scan judges in one turn: fewer beside many members, or many selectors that no index can rule out.
    pub(crate) fn scan_page(&self, queue: &QueueState) -> usize {
        let cost = self
            .demand
            .unindexed(queue.id())
            .saturating_add(self.peers.message_cost(queue.name()));
        SELECTIONS_STEP_MAX
            .div_ceil(cost.max(1))
            .min(SELECTION_ROWS_MAX)
    }

    /// The member to which a message moves, if one has a stronger claim than `here`. With `must_leave` it needs none.
    pub(crate) fn choose(
        &mut self,
        queues: &Queues,
        queue: &QueueName,
        wish: &Wish<'_>,
        here: Option<Claim>,
        must_leave: bool,
    ) -> Choice {
        self.peers.choose(queues, queue, wish, here, must_leave)
    }

    /// Whether another member asks for messages of `queue` by this group id.
    pub(crate) fn is_group_wanted(&self, queue: &QueueName, group: CorrelationId) -> bool {
        let mut consumers = self.peers.consumers(queue);
        consumers.any(|(filter, _)| filter.ids().group_id == Some(group))
    }

    /// A message of `queue` goes to the transmission queue of `target`. If it moves, it has the sequence number `moved` there.
    pub(crate) fn note_sent(
        &mut self,
        queue: &QueueState,
        target: &Target,
        moved: Option<Sequence>,
        now: Timestamp,
    ) {
        self.peers.note_sent(queue.name(), target, moved, now);
        if let Some(prefetch) = self.sharing.prefetch(queue.id()) {
            prefetch.note_sent();
        }
        let counts = self.counts.entry(queue.id()).or_default();
        counts.sent = counts.sent.saturating_add(1);
        self.review_within(now, PRESENCE_INTERVAL);
    }

    /// Whether the channel of a transmission queue must wait for a recall.
    pub(crate) fn holds_channel(&self, queue: ObjectId) -> bool {
        self.scans.holds_channel(queue)
    }

    /// A message is back on `queue`. Its return has used up the sequence number `newest`.
    pub(crate) fn note_recalled(&mut self, queue: ObjectId, newest: Sequence) {
        self.pauses.note_return(queue, newest);
        let counts = self.counts.entry(queue).or_default();
        counts.recalled = counts.recalled.saturating_add(1);
    }

    pub(crate) fn counts(
        &self,
        queues: &Queues,
        mark: &mut Bookmark<ObjectId>,
        found: &mut BTreeMap<QueueName, MoveCounts>,
    ) -> bool {
        Page::new().visit(
            mark,
            |rest| self.counts.range(rest),
            |id, counts| found.extend(queues.get(*id).map(|q| (q.name().clone(), *counts))),
        )
    }

    /// Whether a message of an incomplete group has waited long enough for the rest.
    pub(crate) fn has_aged(
        &mut self,
        sequence: Sequence,
        newest: Sequence,
        now: Timestamp,
    ) -> bool {
        self.scans.has_aged(sequence, newest, now)
    }

    pub(crate) fn is_orphan(&self, queue: ObjectId) -> bool {
        self.orphans.contains(&queue)
    }

    /// Takes out the next scan that can go on. [`Self::put_scan_back`] must follow.
    pub(crate) fn next_scan(&mut self) -> Option<(ObjectId, Scan)> {
        let (queue, mut scan) = self.scans.take_ready()?;
        if self.rests.contains_key(&queue) {
            scan.pause();
        }
        Some((queue, scan))
    }

    pub(crate) fn put_scan_back(&mut self, queue: ObjectId, scan: Scan, now: Timestamp) {
        if scan.needs_review() {
            self.review_within(now, PRESENCE_INTERVAL);
        }
        self.scans.put_back(queue, scan);
    }

    /// Whether a dynamic queue of the same name still has older messages for this one.
    pub(crate) fn is_merging(&self, queue: ObjectId) -> bool {
        self.heirs.contains(&queue)
    }

    pub(crate) fn note_merged(&mut self, queue: ObjectId) {
        self.heirs.remove(&queue);
    }

    /// Changes the scans that a queue still has.
    pub(crate) fn update_scan(&mut self, queue: ObjectId, mut change: impl FnMut(&mut Scan)) {
        self.sharing.update(queue, &mut change);
        self.scans.update(queue, change);
    }
}
