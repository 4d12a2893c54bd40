//! Shares the work of a queue between members that all have consumers for it.
//!
//! A member announces which of its consumers are idle. One whose own consumers fall behind sends it as many messages for each
//! consumer as remain here for each. An announcement outlasts short spells of work, so that steady traffic announces nothing.

use ferrymq_selector::QueuedFields;
use ferrymq_types::{ObjectId, Sequence, Timestamp};

use super::announcement::Draft;
use super::demand::{Demand, filter_of, prefetch_unit, takes_any_match};
use super::filters::Filters;
use super::prefetch::Prefetch;
use super::scan::{Progress, Purpose, Scan};
use super::{Redistribution, Target, View, is_within, serves_waiting};
use crate::api::{ConsumerFilter, MatchIds, Readiness, RequestId};
use crate::bodies::Bodies;
use crate::catalog::Catalog;
use crate::limits::{
    BACKLOG_STALL, MOVE_REST, POLLING_PERIOD, SHARE_MAX, SHARE_PATIENCE, UNSETTLED_IDLE,
};
use crate::queues::{QueueState, Queues, WaiterKey, Wanted, Woken};
use crate::requests::{Pending, PendingGet};
use crate::transactions::Transactions;
use crate::work::{BTreeMap, BTreeSet, Bookmark, Page};

/// With so many idle filters on a queue, further ones are followed only if they are announced.
const IDLE_FILTERS_FEW: usize = 128;

#[derive(Debug, Default)]
pub(super) struct Sharing {
    /// The queues that have consumers here.
    loads: BTreeMap<ObjectId, Load>,
    /// The scans that can go on.
    ready: BTreeSet<(ObjectId, ConsumerFilter)>,
    /// Messages up to this one have been here for about [`SHARE_PATIENCE`].
    aged: Sequence,
    /// The next value of `aged`, and since when its messages have been here.
    aging: Option<(Sequence, Timestamp)>,
}

/// How the consumers of one queue keep up.
#[derive(Debug, Default)]
struct Load {
    /// The filters that are announced with a waiting get.
    idle: BTreeMap<ConsumerFilter, Idle>,
    /// When a message last became available.
    available_at: Option<Timestamp>,
    /// When another member last sent one.
    arrived_at: Option<Timestamp>,
    /// Since when each get with a selector has waited while its consumer holds messages.
    selecting_since: BTreeMap<RequestId, Timestamp>,
    backlog_since: Option<Timestamp>,
    prefetch: Prefetch,
    /// One for each filter of the other members, so that a busy consumer does not hold up the search for an idle one.
    scans: Filters<Scan>,
}

#[derive(Debug, Default)]
struct Idle {
    consumers: u32,
    busy_since: Option<Timestamp>,
}

/// The progress of [`Redistribution::review_sharing`].
#[derive(Debug, Default)]
pub(super) struct SharingReview {
    queues: Bookmark<ObjectId, (Bookmark<WaiterKey>, Waiting)>,
    /// Idle consumers or backlogs may change unnoticed.
    pub(super) is_unsettled: bool,
}

/// The waiting gets of one queue, as far as a review has seen them.
#[derive(Debug, Default)]
struct Waiting {
    /// The filters of those that lack work, each with the number of its consumers.
    idle: BTreeMap<ConsumerFilter, u32>,
    has_lag: bool,
    selecting_since: BTreeMap<RequestId, Timestamp>,
}

impl Waiting {
    fn add(
        &mut self,
        (id, get): (RequestId, &PendingGet),
        (load, aged): (&mut Load, Sequence),
        (transactions, demand, draft): (&Transactions, &Demand, &Draft),
        now: Timestamp,
    ) {
        // The get of a consumer that prefetches also waits while the application works.
        let oldest = prefetch_unit(get).and_then(|id| transactions.get(id)?.gets.keys().next());
        self.has_lag |= oldest.is_some_and(|oldest| oldest <= aged);
        let mut lacks_work = oldest.is_none() || !is_within(load.available_at, UNSETTLED_IDLE, now);
        if oldest.is_some() && get.walk.is_some() {
            // The messages for other selectors say nothing about this consumer.
            let earlier = load.selecting_since.remove(&id).unwrap_or(now);
            let since = *self.selecting_since.entry(id).or_insert(earlier);
            lacks_work |= !is_within(Some(since), UNSETTLED_IDLE, now);
        }
        if takes_any_match(get) && lacks_work {
            let filter = filter_of(get, MatchIds::default());
            if self.idle.len() < IDLE_FILTERS_FEW || draft.has(get.queue, &filter) {
                let consumers = demand.holders(get.queue, &filter);
                self.idle.insert(filter, consumers);
            }
        }
    }
}

impl Load {
    /// Shows a new message to the scans that may want it. A group is wanted for any of its messages.
    fn mark(&mut self, bodies: &Bodies, woken: Woken, now: Timestamp) {
        let message = bodies.get(woken.key.sequence);
        let Some(message) = message.filter(|it| !it.descriptor.is_in_group()) else {
            return self
                .scans
                .iter_mut()
                .for_each(|(_, scan)| scan.note_available(woken.key));
        };
        let fields = QueuedFields::new(&message.descriptor, message.front(), 0, now);
        let filters = Vec::from_iter(self.scans.candidates(&fields).iter().map(|it| it.0.clone()));
        for filter in &filters {
            if let Some(scan) = self.scans.get_mut(filter) {
                scan.note_available(woken.key);
            }
        }
    }

    /// The least readiness of an idle consumer that gets a part of the backlog now.
    fn yields_to(&self, now: Timestamp) -> Option<Readiness> {
        self.backlog_since?;
        let is_younger = |period| is_within(self.backlog_since, period, now);
        // The other members may have had their shares too, and not have said so yet.
        let is_share = is_within(self.arrived_at, MOVE_REST, now) && is_younger(MOVE_REST);
        if is_share {
            None
        } else if is_younger(POLLING_PERIOD) {
            Some(Readiness::Waiting)
        } else {
            Some(Readiness::Polling)
        }
    }

    fn review(&mut self, queue: &QueueState, waiting: Waiting, aged: Sequence, now: Timestamp) {
        let first = queue.find(&Wanted::new(MatchIds::default()), None, &BTreeSet::new());
        let is_behind = first.is_some_and(|key| key.sequence <= aged);
        self.backlog_since = is_behind.then_some(self.backlog_since.unwrap_or(now));
        self.selecting_since = waiting.selecting_since;
        self.prefetch.review(queue, waiting.has_lag, now);
        self.note_idle(waiting.idle, now);
    }

    /// Follows the filters of the gets that wait now, each with the number of its consumers.
    fn note_idle(&mut self, found: BTreeMap<ConsumerFilter, u32>, now: Timestamp) {
        let keeps_up = self.backlog_since.is_none() && is_within(self.available_at, MOVE_REST, now);
        self.idle.retain(|filter, idle| {
            idle.busy_since = idle.busy_since.or(Some(now));
            found.contains_key(filter) || (keeps_up && is_within(idle.busy_since, MOVE_REST, now))
        });
        for (filter, consumers) in found {
            let idle = self.idle.entry(filter).or_default();
            (idle.consumers, idle.busy_since) = (idle.consumers.max(consumers), None);
        }
    }
}

impl Sharing {
    pub(super) fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    /// The number of consumers that have this filter, if one of them waits for work.
    pub(super) fn idle(&self, queue: ObjectId, filter: &ConsumerFilter) -> Option<u32> {
        Some(self.loads.get(&queue)?.idle.get(filter)?.consumers)
    }

    pub(super) fn prefetch(&mut self, queue: ObjectId) -> Option<&mut Prefetch> {
        Some(&mut self.loads.get_mut(&queue)?.prefetch)
    }

    /// How far the search for the share of an idle consumer is. It waits while the messages are too new to be shared.
    pub(super) fn progress(&self, queue: &QueueState, filter: &ConsumerFilter) -> Option<Progress> {
        let scan = self.loads.get(&queue.id())?.scans.get(filter);
        scan.map(Scan::progress)
            .or((queue.available_len() > 0).then_some(Progress::Paused))
    }

    pub(super) fn has_backlog(&self, queue: ObjectId) -> bool {
        self.loads
            .get(&queue)
            .is_some_and(|load| load.backlog_since.is_some())
    }

    /// When another member last sent a message.
    pub(super) fn arrived_at(&self, queue: ObjectId) -> Option<Timestamp> {
        self.loads.get(&queue)?.arrived_at
    }

    /// Returns whether the queue has consumers here.
    pub(super) fn note_available(&mut self, bodies: &Bodies, woken: Woken, now: Timestamp) -> bool {
        let Some(load) = self.loads.get_mut(&woken.queue) else {
            return false;
        };
        load.available_at = Some(now);
        load.prefetch.note_available();
        if !load.scans.is_empty() {
            load.mark(bodies, woken, now);
        }
        let (newest, since) = self.aging.get_or_insert((self.aged, now));
        if now.since(*since).saturating_mul(2) <= SHARE_PATIENCE {
            *newest = woken.key.sequence.max(*newest);
        }
        true
    }

    pub(super) fn note_arrival(&mut self, queue: ObjectId, sequence: Sequence, now: Timestamp) {
        if let Some(load) = self.loads.get_mut(&queue) {
            load.arrived_at = Some(now);
            load.prefetch.note_arrival(sequence);
        }
    }

    /// Whether a get that begins to wait, or else one that ends without a message, changes the announcement.
    pub(super) fn is_news(&self, queue: ObjectId, waits: bool) -> bool {
        let load = self.loads.get(&queue);
        load.is_some_and(|load| load.idle.is_empty() == waits)
    }

    /// Shares no backlog of a queue until it is aimed or reviewed again, and forgets it if it takes no part any more.
    pub(super) fn end_scans(&mut self, catalog: &Catalog, queues: &Queues, id: ObjectId) {
        self.suspend_scans(id);
        if !queues.get(id).is_some_and(|it| serves_waiting(catalog, it)) {
            self.loads.remove(&id);
        } else if let Some(load) = self.loads.get_mut(&id) {
            load.scans = Filters::default();
        }
    }

    pub(super) fn forget(&mut self, queue: ObjectId) {
        self.suspend_scans(queue);
        self.loads.remove(&queue);
    }

    fn suspend_scans(&mut self, queue: ObjectId) {
        let from = self.ready.range((queue, ConsumerFilter::default())..);
        for scan in Vec::from_iter(from.take_while(|it| it.0 == queue).cloned()) {
            self.ready.remove(&scan);
        }
    }

    /// Changes all scans of a queue.
    pub(super) fn update(&mut self, queue: ObjectId, mut change: impl FnMut(&mut Scan)) {
        let load = self.loads.get_mut(&queue);
        for (filter, scan) in load.into_iter().flat_map(|load| load.scans.iter_mut()) {
            change(scan);
            if scan.is_ready() {
                self.ready.insert((queue, filter.clone()));
            }
        }
    }
}

impl Redistribution {
    /// Finds the idle consumers and the backlogs. Returns whether it has seen all.
    pub(super) fn review_sharing(
        &mut self,
        view: View<'_>,
        page: &mut Page,
        review: &mut SharingReview,
        draft: &Draft,
    ) -> bool {
        let (queues, now) = (view.queues, view.now);
        let (sharing, demand) = (&mut self.sharing, &self.demand);
        let over =
            (sharing.aging).take_if(|(_, since)| !is_within(Some(*since), SHARE_PATIENCE, now));
        let aged = over.map_or(sharing.aged, |(newest, _)| newest);
        sharing.aged = aged;
        let mut reviewed = Vec::new();
        let read = |rest| demand.queues(rest).map(|id| (id, queues.get(id)));
        let is_complete = page.visit_nested(
            &mut review.queues,
            read,
            |page, (mark, waiting), id, queue| {
                let Some(queue) = queue.filter(|q| serves_waiting(view.catalog, q)) else {
                    sharing.forget(*id);
                    return true;
                };
                let load = sharing.loads.entry(*id).or_default();
                let add = |_: &WaiterKey, id: RequestId| {
                    if let Some(Pending::Get(get)) = view.requests.get(id) {
                        waiting.add(
                            (id, &**get),
                            (&mut *load, aged),
                            (view.transactions, demand, draft),
                            now,
                        );
                    }
                };
                if !page.visit(mark, |rest| queue.waiters().range(rest), add) {
                    return false;
                }
                load.review(queue, std::mem::take(waiting), aged, now);
                review.is_unsettled |=
                    queue.depth() > 0 || load.idle.values().any(|i| i.busy_since.is_some());
                page.spend(self.peers.aim_cost());
                reviewed.push(queue);
                true
            },
        );
        for queue in reviewed {
            if queue.depth() > 0 && view.newest > aged {
                self.sharing.aging.get_or_insert((view.newest, now));
            }
            if self.sharing.has_backlog(queue.id()) {
                self.peers.refund(queue.name(), now);
            }
            self.sharing.suspend_scans(queue.id());
            self.aim_sharing(queue);
        }
        is_complete
    }

    /// Gives a queue with a backlog a scan for each idle filter of the other members.
    pub(super) fn aim_sharing(&mut self, queue: &QueueState) {
        let Some(load) = self.sharing.loads.get_mut(&queue.id()) else {
            return;
        };
        if load.backlog_since.is_none() {
            load.scans = Filters::default();
            return;
        }
        let consumers = self.peers.consumers(queue.name());
        let known: BTreeSet<&ConsumerFilter> = consumers.map(|(filter, _)| filter).collect();
        load.scans.retain(|filter| known.contains(filter));
        for filter in self.peers.idle(queue.name()) {
            let scan = load.scans.get_or_insert_with(filter, Scan::default);
            scan.aim(Purpose::Search, false);
            if scan.is_ready() {
                self.sharing.ready.insert((queue.id(), filter.clone()));
            }
        }
    }

    /// Takes out the next scan for an idle filter. [`Self::put_sharing_scan_back`] must follow.
    pub(crate) fn next_sharing_scan(&mut self) -> Option<(ObjectId, ConsumerFilter, Scan)> {
        let (queue, filter) = self.sharing.ready.pop_first()?;
        let scan = self.sharing.loads.get_mut(&queue)?.scans.get_mut(&filter)?;
        Some((queue, filter, std::mem::take(scan)))
    }

    pub(crate) fn put_sharing_scan_back(
        &mut self,
        queue: ObjectId,
        filter: ConsumerFilter,
        scan: Scan,
    ) {
        if let Some(load) = self.sharing.loads.get_mut(&queue) {
            if scan.is_ready() {
                self.sharing.ready.insert((queue, filter.clone()));
            }
            *load.scans.get_or_insert_with(&filter, Scan::default) = scan;
        }
    }

    /// The next member that has not had its share, of those whose consumers with this filter are idle.
    pub(crate) fn choose_idle(
        &mut self,
        queues: &Queues,
        queue: &QueueState,
        filter: &ConsumerFilter,
        now: Timestamp,
    ) -> Option<Target> {
        let load = self.sharing.loads.get(&queue.id())?;
        let least = load.yields_to(now)?;
        let waiting = u32::try_from(queue.available_len()).unwrap_or(u32::MAX);
        let each = waiting.div_ceil(queue.inputs().max(1)).min(SHARE_MAX);
        let with_standby = !is_within(load.backlog_since, BACKLOG_STALL, now);
        let terms = (least, with_standby, each);
        self.peers
            .choose_idle(queues, queue.name(), filter, terms, now)
    }
}
