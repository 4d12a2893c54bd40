//! The presence of this member: which of its queues accept messages, how many, and for which consumers.

use std::sync::Arc;

use ferrymq_objects::{Enabled, Usage};
use ferrymq_types::{ClusterName, ObjectId, Position, QueueName, ReasonCode};

use super::backlogs::filled;
use super::remaining::awaits_reply;
use super::{Redistribution, View, attracts, is_within, serves_waiting, takes_part};
use crate::api::{Backlogs, ConsumerFilter, Offer, Presence, Readiness, Reply, RequestId, Step};
use crate::catalog::Catalog;
use crate::limits::{
    DRAINING_QUEUES_MAX, FULL_QUEUES_MAX, MOVE_HEADROOM, MOVE_STALL, PRESENCE_FILTER_BYTES_MAX,
    SUSPENDED_ROOM,
};
use crate::queues::{QueueState, Queues, free_places};
use crate::work::{BTreeMap, BTreeSet, Bookmark, Page};

/// Bytes that a filter takes beside its selector, rounded up.
const FILTER_BYTES: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Announcement {
    current: Option<Arc<Presence>>,
    /// The request that waits for the next one.
    watcher: Option<RequestId>,
    /// Messages that came since the room of their queue was granted.
    arrivals: BTreeMap<QueueName, u32>,
    last_grant: u64,
    /// The queues that are known to be full.
    full: BTreeSet<ObjectId>,
}

/// The offers of the next presence, as a review collects them.
#[derive(Debug, Default)]
pub(super) struct Draft {
    wanted: BTreeMap<ObjectId, Offer>,
    filter_bytes: usize,
    /// These filters get the bytes that waiting consumers leave.
    polling: Vec<(ObjectId, ConsumerFilter)>,
    /// The next of `wanted` that moves to `granted`, if it has room.
    next: Bookmark<ObjectId>,
    granted: BTreeMap<QueueName, Offer>,
    has_messages: bool,
    /// An offer of `granted` is not in the current presence.
    has_news: bool,
    /// The progress of [`Announcement::clean_up`].
    cleaned: Bookmark<QueueName>,
}

impl Draft {
    pub(super) fn add(
        &mut self,
        catalog: &Catalog,
        queue: &QueueState,
        filter: &ConsumerFilter,
        readiness: Readiness,
    ) {
        if !attracts(catalog, queue, readiness) || !can_be_read(queue) {
            return;
        }
        if readiness == Readiness::Waiting || filter.is_any() {
            self.insert(queue.id(), filter, readiness);
        } else if self.polling.len() < PRESENCE_FILTER_BYTES_MAX / FILTER_BYTES {
            self.polling.push((queue.id(), filter.clone()));
        }
    }

    /// All consumers have been added. The queues that other members drain are offered without one.
    pub(super) fn complete(&mut self, drained: impl Iterator<Item = ObjectId>) {
        for (queue, filter) in std::mem::take(&mut self.polling) {
            self.insert(queue, &filter, Readiness::Polling);
        }
        for queue in drained {
            self.wanted.entry(queue).or_default();
        }
    }

    /// Adds the inquiry of a held get. Returns whether its filter is announced.
    pub(super) fn inquire(
        &mut self,
        catalog: &Catalog,
        queue: &QueueState,
        filter: &ConsumerFilter,
        number: u64,
    ) -> bool {
        if !self.has(queue.id(), filter) {
            self.add(catalog, queue, filter, Readiness::Waiting);
        }
        let offer = self.wanted.get_mut(&queue.id());
        let Some(offer) = offer.filter(|it| it.consumers.contains_key(filter)) else {
            return false;
        };
        offer.inquiry = offer.inquiry.max(Some(number));
        true
    }

    pub(super) fn has(&self, queue: ObjectId, filter: &ConsumerFilter) -> bool {
        self.wanted
            .get(&queue)
            .is_some_and(|it| it.consumers.contains_key(filter))
    }

    fn insert(&mut self, queue: ObjectId, filter: &ConsumerFilter, readiness: Readiness) {
        let length = FILTER_BYTES.saturating_add(filter.selector().map_or(0, str::len));
        let with = self
            .filter_bytes
            .saturating_add(if filter.is_any() { 0 } else { length });
        if with <= PRESENCE_FILTER_BYTES_MAX {
            self.filter_bytes = with;
            let offer = self.wanted.entry(queue).or_default();
            offer.consumers.insert(filter.clone(), readiness);
        }
    }
}

fn is_full_at(queue: &QueueState, depth: u64) -> bool {
    let definition = queue.definition();
    definition.is_some_and(|d| free_places(d, depth) == 0 && d.usage != Usage::Transmission)
}

fn is_full_now(queues: &Queues, queue: &QueueState) -> bool {
    is_full_at(
        queue,
        if queues.lacks_space(queue) {
            u64::MAX
        } else {
            queue.depth()
        },
    )
}

impl Announcement {
    pub(super) fn is_full(&self, queue: ObjectId) -> bool {
        self.full.contains(&queue)
    }

    /// Returns whether the queue is full at this depth, and was not before.
    pub(super) fn note_depth(&mut self, queue: &QueueState, depth: u64) -> bool {
        is_full_at(queue, depth)
            && self.full.len() < FULL_QUEUES_MAX
            && self.full.insert(queue.id())
    }

    fn review_full_queues(&mut self, queues: &Queues) {
        let is_full = |q| is_full_now(queues, q);
        self.full.retain(|id| queues.get(*id).is_some_and(is_full));
    }

    /// Returns whether the room of the queue should be granted anew.
    pub(super) fn note_arrival(&mut self, queue: &QueueName) -> bool {
        let Some(offer) = self.current.as_ref().and_then(|p| p.offers.get(queue)) else {
            return false;
        };
        let arrivals = self.arrivals.entry(queue.clone()).or_default();
        *arrivals = arrivals.saturating_add(1);
        arrivals.saturating_mul(2) >= offer.room
    }

    /// Keeps the previous grant while it is roughly right, so that steady traffic announces nothing, unless it `renews` it.
    fn grant(&mut self, queue: &QueueName, room: u32, renews: bool, offer: &mut Offer) {
        let before = self.current.as_ref().and_then(|p| p.offers.get(queue));
        let arrivals = self.arrivals.get(queue).copied().unwrap_or(0);
        let holds = |before: &&Offer| {
            !renews
                && arrivals.saturating_mul(2) < before.room
                && before.room < room.saturating_mul(2)
                && room < before.room.saturating_mul(2)
        };
        if let Some(before) = before.filter(holds) {
            (offer.room, offer.grant) = (before.room, before.grant);
        } else {
            self.arrivals.remove(queue);
            self.last_grant = self.last_grant.saturating_add(1);
            (offer.room, offer.grant) = (room, self.last_grant);
        }
    }

    pub(super) fn offer(&self, queue: &QueueName) -> Option<&Offer> {
        self.current.as_ref()?.offers.get(queue)
    }

    /// Frees one page of an announced draft, and of the counts of ended offers. Returns whether that was all.
    pub(super) fn clean_up(&mut self, page: &mut Page, draft: &mut Draft) -> bool {
        for _ in 0..Page::ENTRIES.min(draft.wanted.len()) {
            draft.wanted.pop_first();
            draft.granted.pop_first();
        }
        let mut ended = Vec::new();
        let is_complete = page.visit(
            &mut draft.cleaned,
            |rest| self.arrivals.range(rest),
            |queue, _| {
                if self.offer(queue).is_none() {
                    ended.push(queue.clone());
                }
            },
        );
        for queue in &ended {
            self.arrivals.remove(queue);
        }
        is_complete && draft.wanted.is_empty()
    }

    pub(super) fn cancel_watch(&mut self, id: RequestId) {
        self.watcher.take_if(|watcher| *watcher == id);
    }

    fn answer(&self, step: &mut Step<'_>, id: RequestId) {
        let reply = Reply::Presence(self.current.clone());
        step.reply(id, Position::ZERO, Ok(reply));
    }
}

/// Messages that a queue accepts from each other member. Half of the free space is left for the puts of applications, and
/// consumers that take every message attract no more than half of `MAXDEPTH`.
fn room_of(queue: &QueueState, offer: &Offer) -> u32 {
    let max_depth = queue.definition().map_or(0, |d| u64::from(d.max_depth));
    // Otherwise two full queues could each hold the messages that the consumer of the other one waits for.
    let is_polled = offer.consumers.values().any(|r| *r == Readiness::Polling);
    let is_wanting = is_polled || !queue.waiters().is_empty();
    let limit = max_depth.saturating_add(if is_wanting { MOVE_HEADROOM } else { 0 });
    let mut room = limit.saturating_sub(queue.depth()).div_ceil(2);
    if offer.consumers.contains_key(&ConsumerFilter::default()) {
        room = room.min((max_depth.div_ceil(2)).saturating_sub(queue.available_len() as u64));
    }
    u32::try_from(room).unwrap_or(u32::MAX)
}

/// All but the offers, which a review compares as it grants them.
fn status_of(presence: &Presence) -> impl Eq {
    let Presence {
        cluster,
        offers: _,
        draining,
        full,
        lacks_space,
        backlogs,
    } = presence;
    (cluster, draining, full, lacks_space, backlogs)
}

pub(super) const fn accepts_messages(catalog: &Catalog) -> bool {
    !catalog.is_quiescing() && !catalog.is_draining() && catalog.puts_allowed()
}

fn can_be_read(queue: &QueueState) -> bool {
    !queue.is_faulted() && queue.definition().is_some_and(|d| d.get == Enabled::Yes)
}

impl Redistribution {
    /// These queues may have a new `MAXDEPTH`, `MAXFSIZE` or quota.
    pub(crate) fn note_max_depths(&mut self, queues: &Queues, changed: &BTreeSet<ObjectId>) {
        let full = &mut self.announcement.full;
        for queue in changed.iter().filter_map(|id| queues.get(*id)) {
            if !is_full_now(queues, queue) {
                full.remove(&queue.id());
            } else if is_full_at(queue, queue.depth()) && full.len() < FULL_QUEUES_MAX {
                // One that lacks only bytes is listed at its next arrival, because a quota may have thousands of idle queues.
                full.insert(queue.id());
            }
        }
    }

    /// Answers `id` once the presence differs from `known`. There is one watcher at a time.
    pub(crate) fn watch(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        known: Option<&Arc<Presence>>,
    ) {
        let announcement = &mut self.announcement;
        if known != announcement.current.as_ref() {
            announcement.answer(step, id);
        } else if let Some(older) = announcement.watcher.replace(id) {
            step.fail(older, Position::ZERO, ReasonCode::CALL_IN_PROGRESS);
        }
    }

    /// Gives the offers their room and their idle consumers. Returns whether it has seen all.
    pub(super) fn grant_offers(
        &mut self,
        View {
            catalog,
            queues,
            now,
            ..
        }: View<'_>,
        page: &mut Page,
        draft: &mut Draft,
    ) -> bool {
        if !accepts_messages(catalog) {
            return true;
        }
        let grant = |&id: &ObjectId, offer: &mut Offer| {
            let Some(queue) = queues.get(id).filter(|q| serves_waiting(catalog, q)) else {
                return;
            };
            for (filter, readiness) in &offer.consumers {
                let waiting = self
                    .sharing
                    .idle(id, filter)
                    .map(|n| (Readiness::Waiting, n));
                let polling = self
                    .demand
                    .pollers(id, filter, now)
                    .map(|n| (Readiness::Polling, n));
                if let Some(idle) = waiting.or(polling)
                    && *readiness == Readiness::Waiting
                {
                    offer.idle.insert(filter.clone(), idle);
                }
            }
            draft.has_messages |= queue.depth() > 0;
            let (mut room, mut renews) = (room_of(queue, offer), false);
            if self.is_suspended {
                room = room.min(SUSPENDED_ROOM);
                // A sender deducts its unconfirmed messages from a new grant, which can leave nothing of so small a one.
                renews = is_within(self.sharing.arrived_at(id), MOVE_STALL, now);
                let standby = offer
                    .consumers
                    .keys()
                    .filter(|it| !awaits_reply(&self.kept, id, it));
                offer.standby = standby.cloned().collect();
            }
            if room > 0 {
                self.announcement.grant(queue.name(), room, renews, offer);
                draft.has_news |= self.announcement.offer(queue.name()) != Some(&*offer);
                draft
                    .granted
                    .insert(queue.name().clone(), std::mem::take(offer));
            }
        };
        let wanted = &mut draft.wanted;
        page.visit(&mut draft.next, |rest| wanted.range_mut(rest), grant)
    }

    /// Brings the presence up to date. Returns whether it depends on queue depths that may change unnoticed.
    pub(super) fn announce(
        &mut self,
        View {
            catalog, queues, ..
        }: View<'_>,
        draft: &mut Draft,
        backlogs: Backlogs,
        step: &mut Step<'_>,
    ) -> bool {
        let cluster = self.cluster.clone();
        let presence = cluster.map(|cluster| self.presence(cluster, catalog, queues, backlogs));
        let mut empty = Draft::default();
        let draft = if accepts_messages(catalog) {
            draft
        } else {
            &mut empty
        };
        let has_messages = presence
            .as_ref()
            .map(|it| draft.has_messages || !it.draining.is_empty());
        let announcement = &mut self.announcement;
        let current = announcement.current.as_deref();
        if presence.as_ref().map(status_of) != current.map(status_of)
            || current.is_some_and(|it| draft.has_news || it.offers.len() != draft.granted.len())
        {
            let offers = std::mem::take(&mut draft.granted).into_inner();
            announcement.current = presence.map(|it| Arc::new(Presence { offers, ..it }));
            if let Some(id) = announcement.watcher.take() {
                announcement.answer(step, id);
            }
        }
        let mut full = announcement.full.iter().filter_map(|id| queues.get(*id));
        has_messages.is_some_and(|has| has || full.any(|q| q.depth() > 0 || queues.lacks_space(q)))
    }

    /// The presence without its offers.
    fn presence(
        &mut self,
        cluster: ClusterName,
        catalog: &Catalog,
        queues: &Queues,
        backlogs: Backlogs,
    ) -> Presence {
        let mut presence = Presence::new(cluster);
        presence.backlogs = backlogs;
        presence.lacks_space = !catalog.puts_allowed();
        self.announcement.review_full_queues(queues);
        let full = self
            .announcement
            .full
            .iter()
            .filter_map(|id| queues.get(*id));
        presence.full = full.map(|q| q.name().clone()).collect();
        if self.is_suspended {
            let holding = filled(queues).filter(|q| takes_part(catalog, q) && self.drains(q.id()));
            let names = holding.take(DRAINING_QUEUES_MAX).map(|q| q.name().clone());
            presence.draining = names.collect();
        }
        presence
    }
}
