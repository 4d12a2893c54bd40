//! The consumers of this queue manager, as their gets show them.
//!
//! An open handle counts from its first get on, because only a get tells whether it takes any message or waits for one id.

use std::collections::btree_map::Entry;
use std::sync::Arc;

use ferrymq_selector::QueuedFields;
use ferrymq_types::{ObjectId, Timestamp, UnitOfWorkId};

use super::filters::Filters;
use super::{Claim, View, is_within};
use crate::api::{ConnectionId, ConsumerFilter, HandleId, MatchIds, Readiness, RequestId};
use crate::limits::{BACKLOG_STALL, INTERESTS_MAX, MOVE_REST, POLLING_PERIOD, PRESENCE_INTERVAL};
use crate::queues::{Reach, Wanted};
use crate::requests::{Pending, PendingGet};
use crate::work::{BTreeMap, Bookmark, Page, Rest};

#[derive(Debug, Default)]
pub(super) struct Demand {
    interests: BTreeMap<ObjectId, Filters<Interest>>,
    handles: BTreeMap<(ConnectionId, HandleId), (ObjectId, ConsumerFilter)>,
    /// Waiting gets that no entry of `handles` covers; on a suspended member, all.
    waits: BTreeMap<RequestId, Wait>,
}

#[derive(Debug)]
struct Wait {
    queue: ObjectId,
    filter: ConsumerFilter,
    /// Its handle is the holder.
    is_covered: bool,
}

/// The progress of [`Demand::review`].
#[derive(Debug, Default)]
pub(super) struct DemandReview {
    handles: Bookmark<(ConnectionId, HandleId)>,
    waits: Bookmark<RequestId>,
    interests: Bookmark<ObjectId, Bookmark<ConsumerFilter>>,
    /// The queues whose claims changed, with the filters whose claims became weaker.
    pub(super) changed: BTreeMap<ObjectId, Vec<ConsumerFilter>>,
    /// The demand can change without a get, a close or a disconnect.
    pub(super) is_unsettled: bool,
}

/// The consumers of one queue that have the same filter.
#[derive(Debug)]
struct Interest {
    since: Timestamp,
    /// Entries of `handles`, and the waits that those do not cover.
    holders: u32,
    /// The last get, or when a holder was last seen.
    used: Timestamp,
    /// The first get after a pause of [`MOVE_REST`], unless one has had a message since.
    empty_since: Option<Timestamp>,
    /// The last get outside a handle.
    polled: Option<Timestamp>,
    /// The last get that found nothing.
    missed: Option<Timestamp>,
    /// Gets end without a message again and again.
    keeps_missing: bool,
    /// The readiness by which it keeps messages here; never lower than the announced one.
    keeps: Readiness,
    is_reviewed: bool,
    need: Option<Need>,
    /// When a held get last ended without a message.
    inquired: Option<Timestamp>,
}

/// The gets of an interest have found nothing on a suspended member. Its messages stay until it has made no get for [`BACKLOG_STALL`].
#[derive(Debug, Clone, Copy, Default)]
struct Need {
    asked: Timestamp,
    /// The current review has seen a waiting get.
    is_waiting: bool,
    /// When a get last ended without a message, unless a message has arrived since.
    ended: Option<Timestamp>,
}

impl Interest {
    fn note_use(&mut self, now: Timestamp) {
        if !is_within(Some(self.used), MOVE_REST, now) {
            self.empty_since = Some(now);
        }
        self.used = now;
    }

    fn note_need(&mut self, now: Timestamp) -> &mut Need {
        let need = self.need.get_or_insert_default();
        need.asked = now;
        need
    }

    /// A holder has gone, or a waiting get that its handle covers.
    fn note_end(&mut self, was_holder: bool, now: Timestamp) {
        self.holders = self.holders.saturating_sub(was_holder.into());
        self.used = now;
        // It remains a polling consumer, or gossip might never report so short a visit.
        if is_within(self.empty_since, MOVE_REST, now) {
            self.missed = Some(now);
            if let Some(need) = &mut self.need {
                need.ended = Some(now);
            }
        }
    }

    /// Whether a consumer lacks a message now on a suspended member. Each review asks once.
    fn take_lack(&mut self, now: Timestamp) -> bool {
        self.need.as_mut().is_some_and(|it| {
            std::mem::take(&mut it.is_waiting) || is_within(it.ended, POLLING_PERIOD, now)
        })
    }

    fn announces(&self, now: Timestamp) -> Option<Readiness> {
        if self.holders > 0 {
            Some(Readiness::Waiting)
        } else {
            is_recent(self.missed, now).then_some(Readiness::Polling)
        }
    }

    fn polls(&self, now: Timestamp) -> bool {
        self.keeps_missing && is_recent(self.missed, now)
    }

    /// `None` once it is over.
    fn keeps(&mut self, filter: &ConsumerFilter, now: Timestamp) -> Option<Readiness> {
        // The clock may have gone back.
        (self.since, self.used) = (self.since.min(now), self.used.min(now));
        self.polled = self.polled.map(|at| at.min(now));
        self.missed = self.missed.map(|at| at.min(now));
        let lingers = !filter.has_ids() && now.since(self.used) < MOVE_REST;
        if self.holders > 0 || lingers {
            Some(Readiness::Waiting)
        } else {
            let polls = is_recent(self.polled.max(self.missed), now) || self.need.is_some();
            polls.then_some(Readiness::Polling)
        }
    }
}

fn find<'a>(
    interests: &'a mut BTreeMap<ObjectId, Filters<Interest>>,
    queue: ObjectId,
    filter: &ConsumerFilter,
) -> Option<&'a mut Interest> {
    interests.get_mut(&queue)?.get_mut(filter)
}

fn is_recent(at: Option<Timestamp>, now: Timestamp) -> bool {
    at.is_some_and(|at| now.since(at) < POLLING_PERIOD)
}

fn has_ids(wanted: &Wanted) -> bool {
    wanted.by_message() || wanted.ids.group_id.is_some()
}

/// A get of a message that was browsed before asks for no other message.
pub(super) const fn is_consumer(get: &PendingGet) -> bool {
    get.only.is_none() && get.wanted.ids.sequence.is_none()
}

/// The `MsgSeqNumber` that a get asks for in any group, unless it is the first.
fn later_number(get: &PendingGet) -> Option<u32> {
    let number = get.wanted.ids.message_sequence_number;
    number.filter(|number| *number != 1 && !has_ids(&get.wanted))
}

/// Whether a get takes every single message and every complete group that its filter matches, and is no requester's.
pub(super) fn takes_any_match(get: &PendingGet) -> bool {
    matches!(get.wanted.reach, Reach::Get(_)) && !has_ids(&get.wanted)
}

/// The unit of work that holds the messages of a consumer that prefetches.
pub(super) fn prefetch_unit(get: &PendingGet) -> Option<UnitOfWorkId> {
    get.get.syncpoint.filter(|_| get.get.many.is_some())
}

pub(super) fn filter_of(get: &PendingGet, ids: MatchIds) -> ConsumerFilter {
    let selector = get.walk.as_ref().map(|walk| Arc::clone(walk.selector()));
    let numbered = later_number(get).and_then(|number| {
        let rest = selector.as_ref().map(|it| format!(" AND ({it})"));
        let rest = rest.unwrap_or_default();
        let text = format!("Root.MQMD.MsgSeqNumber = {number}{rest}");
        text.parse().ok().map(Arc::new)
    });
    ConsumerFilter::new(ids, numbered.or(selector))
}

impl Demand {
    /// Returns whether the other members should hear of it at once.
    pub(super) fn note_get(&mut self, get: &PendingGet, now: Timestamp) -> bool {
        // In logical order the engine adds the group id.
        if !is_consumer(get)
            || has_ids(&Wanted::new(get.get.matching))
            || later_number(get).is_some()
        {
            return false;
        }
        let handle = get.get.source.handle().map(|id| (get.connection, id));
        if let Some((queue, filter)) = handle.and_then(|handle| self.handles.get(&handle)) {
            if let Some(interest) = find(&mut self.interests, *queue, filter) {
                interest.note_use(now);
            }
            return false;
        }
        let filter = filter_of(get, MatchIds::default());
        let Some(interest) = self.interest(get.queue, &filter, now) else {
            return false;
        };
        let Some(handle) = handle else {
            interest.polled = Some(now);
            return false;
        };
        interest.holders = interest.holders.saturating_add(1);
        self.handles.insert(handle, (get.queue, filter));
        get.walk.is_none()
    }

    /// Returns whether the other members should hear of it at once. On a suspended member, `is_in_need` tells whether the get has a [`Need`].
    pub(super) fn note_miss(
        &mut self,
        get: &PendingGet,
        waiting: Option<RequestId>,
        is_in_need: Option<impl FnOnce(&ConsumerFilter) -> bool>,
        now: Timestamp,
    ) -> bool {
        let by_id = has_ids(&get.wanted) || later_number(get).is_some();
        let is_covered = !by_id && get.get.source.handle().is_some();
        let is_known = |id| (is_covered && is_in_need.is_none()) || self.waits.contains_key(&id);
        if !is_consumer(get) || waiting.is_some_and(is_known) {
            return false;
        }
        let filter = filter_of(get, get.wanted.ids);
        let Some(interest) = self.interest(get.queue, &filter, now) else {
            return false;
        };
        let is_in_need = is_in_need.is_some_and(|it| it(&filter));
        let is_new = (is_in_need && waiting.is_some())
            || (filter.is_any() && interest.announces(now).is_none());
        if is_in_need {
            // Also for a waiting get: messages that an earlier one has attracted may arrive before a review sees it.
            let need = interest.note_need(now);
            need.ended = waiting.map_or(Some(now), |_| need.ended);
        }
        // A requester that gets its reply asks for that id no more.
        if !by_id || waiting.is_none() {
            interest.keeps_missing =
                waiting.is_none() && is_recent(interest.missed, now) && takes_any_match(get);
            interest.missed = Some(now);
        }
        if let Some(id) = waiting {
            interest.holders = interest.holders.saturating_add((!is_covered).into());
            self.waits.insert(
                id,
                Wait {
                    queue: get.queue,
                    filter,
                    is_covered,
                },
            );
        }
        is_new
    }

    /// A get takes its first message.
    pub(super) fn note_got(&mut self, get: &PendingGet, now: Timestamp) {
        if let Some(interests) = self.interests.get_mut(&get.queue)
            && let Some(interest) = interests.get_mut(&filter_of(get, get.wanted.ids))
        {
            (interest.used, interest.empty_since) = (now, None);
            if let Some(need) = &mut interest.need {
                need.asked = now;
            }
        }
    }

    /// Another member has sent a message to this suspended one.
    pub(super) fn note_arrival(&mut self, queue: ObjectId, message: &QueuedFields<'_>) {
        let Some(interests) = self.interests.get_mut(&queue) else {
            return;
        };
        for filter in Vec::from_iter(interests.matching(message).map(|it| it.0.clone())) {
            if let Some(need) = interests.get_mut(&filter).and_then(|it| it.need.as_mut()) {
                need.ended = None;
            }
        }
    }

    /// A held get ends without a message.
    pub(super) fn note_empty_inquiry(&mut self, get: &PendingGet, now: Timestamp) {
        if let Some(interest) = self.interest(get.queue, &filter_of(get, get.wanted.ids), now) {
            interest.inquired = Some(now);
        }
    }

    /// Whether that was so recently that the get still counts as a polling consumer.
    pub(super) fn has_inquired(
        &self,
        queue: ObjectId,
        filter: &ConsumerFilter,
        now: Timestamp,
    ) -> bool {
        is_within(
            self.get(queue, filter).and_then(|it| it.inquired),
            POLLING_PERIOD,
            now,
        )
    }

    /// The interest of a get that is made now; `None` if the queue has too many.
    fn interest(
        &mut self,
        queue: ObjectId,
        filter: &ConsumerFilter,
        now: Timestamp,
    ) -> Option<&mut Interest> {
        let interests = self.interests.entry(queue).or_default();
        let is_full = interests.len() >= INTERESTS_MAX && !filter.is_any();
        if is_full && !interests.contains_key(filter) {
            return None;
        }
        let interest = interests.get_or_insert_with(filter, || Interest {
            since: now,
            holders: 0,
            used: now,
            empty_since: Some(now),
            polled: None,
            missed: None,
            keeps_missing: false,
            keeps: Readiness::Polling,
            is_reviewed: false,
            need: None,
            inquired: None,
        });
        interest.note_use(now);
        if std::mem::replace(&mut interest.keeps, Readiness::Waiting) != Readiness::Waiting {
            interest.is_reviewed = false;
        }
        Some(interest)
    }

    /// Forgets the handles and waiting gets that have gone. Returns whether it has seen all.
    /// On a suspended member, `is_in_need` tells which waiting gets have a [`Need`].
    pub(super) fn review_holders(
        &mut self,
        View {
            connections,
            requests,
            now,
            ..
        }: View<'_>,
        page: &mut Page,
        review: &mut DemandReview,
        mut is_in_need: Option<impl FnMut(&PendingGet, &ConsumerFilter) -> bool>,
    ) -> bool {
        let (mut closed, mut ended) = (Vec::new(), Vec::new());
        let is_complete = page.visit(
            &mut review.handles,
            |rest| self.handles.range(rest),
            |key, _| {
                if connections
                    .find(*key)
                    .is_none_or(|open| open.options.input.is_none())
                {
                    closed.push(*key);
                }
            },
        ) && page.visit(
            &mut review.waits,
            |rest| self.waits.range(rest),
            |id, wait| {
                let Some(pending) = requests
                    .get(*id)
                    .filter(|_| !wait.is_covered || is_in_need.is_some())
                else {
                    return ended.push(*id);
                };
                review.is_unsettled = true;
                if let Pending::Get(get) = pending
                    && is_in_need.as_mut().is_some_and(|it| it(get, &wait.filter))
                    && let Some(interest) = find(&mut self.interests, wait.queue, &wait.filter)
                {
                    interest.note_need(now).is_waiting = true;
                }
            },
        );
        let closed = closed.iter().filter_map(|key| self.handles.remove(key));
        let closed = closed.map(|(queue, filter)| (queue, filter, true));
        let ended = ended
            .iter()
            .filter_map(|id| self.waits.remove(id))
            .map(|it| (it.queue, it.filter, !it.is_covered));
        for (queue, filter, was_holder) in closed.chain(ended) {
            if let Some(interest) = find(&mut self.interests, queue, &filter) {
                interest.note_end(was_holder, now);
            }
        }
        is_complete
    }

    /// Forgets the interests that are over, and passes on those that other members are to know of, with whether they lack a message.
    /// Each queue costs the page `queue_cost` entries more. Returns whether it has seen all.
    pub(super) fn review(
        &mut self,
        (page, queue_cost): (&mut Page, usize),
        review: &mut DemandReview,
        now: Timestamp,
        mut announce: impl FnMut(ObjectId, &ConsumerFilter, Readiness, bool),
    ) -> bool {
        let mut over = Vec::new();
        let mut check = |queue: ObjectId, filter: &ConsumerFilter, interest: &mut Interest| {
            let is_old = |need: &mut Need| !is_within(Some(need.asked), BACKLOG_STALL, now);
            let has_lost_need = interest.need.take_if(is_old).is_some();
            let keeps = interest.keeps(filter, now);
            if has_lost_need || keeps < Some(interest.keeps) {
                review
                    .changed
                    .entry(queue)
                    .or_default()
                    .push(filter.clone());
            } else if !interest.is_reviewed {
                review.changed.entry(queue).or_default();
            }
            let Some(keeps) = keeps else {
                return over.push((queue, filter.clone()));
            };
            (interest.keeps, interest.is_reviewed) = (keeps, true);
            let is_young = now.since(interest.since) < PRESENCE_INTERVAL;
            let lacks = interest.take_lack(now);
            review.is_unsettled |=
                interest.need.is_some() || interest.holders == 0 || interest.polls(now) || is_young;
            // Most requesters have their reply before an announcement is worth it.
            if let Some(readiness) = interest.announces(now)
                && (filter.is_any() || !is_young)
            {
                announce(queue, filter, readiness, lacks);
            }
        };
        let interests = &mut self.interests;
        let is_complete = page.visit_nested(
            &mut review.interests,
            |rest| interests.range_mut(rest),
            |page, mark, queue, all| {
                let is_complete = page.visit(
                    mark,
                    |rest| all.range_mut(rest),
                    |filter, interest| check(*queue, filter, interest),
                );
                page.spend(queue_cost);
                is_complete
            },
        );
        for (queue, filter) in over {
            if let Entry::Occupied(mut all) = self.interests.entry(queue) {
                all.get_mut().remove(&filter);
                if all.get().is_empty() {
                    all.remove();
                }
            }
        }
        is_complete
    }

    fn get(&self, queue: ObjectId, filter: &ConsumerFilter) -> Option<&Interest> {
        self.interests.get(&queue)?.get(filter)
    }

    pub(super) fn reads(&self, queue: ObjectId) -> bool {
        self.interests.contains_key(&queue)
    }

    pub(super) fn queues(&self, ids: Rest<ObjectId>) -> impl Iterator<Item = ObjectId> {
        self.interests.range(ids).map(|(id, _)| *id)
    }

    /// The open handles and waiting gets that have this filter.
    pub(super) fn holders(&self, queue: ObjectId, filter: &ConsumerFilter) -> u32 {
        self.get(queue, filter)
            .map_or(0, |interest| interest.holders)
    }

    /// The same, if they poll in vain.
    pub(super) fn pollers(
        &self,
        queue: ObjectId,
        filter: &ConsumerFilter,
        now: Timestamp,
    ) -> Option<u32> {
        let interest = self.get(queue, filter)?;
        interest.polls(now).then_some(interest.holders)
    }

    /// The consumers of a queue read another one from now on.
    pub(super) fn forget(&mut self, queue: ObjectId) {
        self.interests.remove(&queue);
        self.handles.retain(|_, held| held.0 != queue);
        self.waits.retain(|_, wait| wait.queue != queue);
    }

    pub(super) fn has_handles(&self, connection: ConnectionId) -> bool {
        let all = (connection, HandleId(0))..=(connection, HandleId(u64::MAX));
        self.handles.range(all).next().is_some()
    }

    /// The strongest claim on a message among the consumers that `is_served` accepts, by their filter and whether they have a [`Need`].
    pub(super) fn claim(
        &self,
        queue: ObjectId,
        message: &QueuedFields<'_>,
        is_served: impl Fn(&ConsumerFilter, bool) -> bool,
    ) -> Option<Claim> {
        self.interests
            .get(&queue)?
            .matching(message)
            .filter(|(filter, interest)| is_served(filter, interest.need.is_some()))
            .map(|(filter, interest)| Claim::of(filter, interest.keeps))
            .max()
    }

    pub(super) fn unindexed(&self, queue: ObjectId) -> usize {
        self.interests.get(&queue).map_or(0, Filters::unindexed)
    }

    /// The readiness of the consumers that take every message.
    pub(super) fn keeps_all(&self, queue: ObjectId) -> Option<Readiness> {
        Some(self.get(queue, &ConsumerFilter::default())?.keeps)
    }
}
