//! The other members: what they offer, whether their channels work, and which of them gets a message.

mod offers;

use std::cmp::Reverse;
use std::sync::Arc;

use ferrymq_objects::LocalQueue;
use ferrymq_selector::QueuedFields;
use ferrymq_types::{
    ChannelName, CorrelationId, ObjectId, QueueManagerName, QueueName, Sequence, Timestamp,
};

use super::filters::Filters;
use super::scan::Scans;
use super::{Claim, is_within};
use crate::api::{Backlogs, ChannelHealth, ConsumerFilter, Presence, Readiness};
use crate::catalog::Catalog;
use crate::entry::hash_id;
use crate::limits::{
    MOVE_REST, MOVE_STALL, MOVE_WINDOW, POLLING_PERIOD, SHARE_INTERVAL, SHARE_MAX,
};
use crate::queues::{Queues, free_places};
use crate::routes::Routes;
use crate::work::{BTreeMap, BTreeSet};
use offers::Comparisons;

pub(super) use offers::Changed;

/// So many offers are read in about the time of one entry of a page.
const OFFERS_PER_ENTRY: usize = 4;

#[derive(Debug, Default)]
pub(super) struct Peers {
    members: BTreeMap<QueueManagerName, Member>,
    /// The latest presence of each queue manager. It may arrive before the definitions that make it a member.
    presences: BTreeMap<QueueManagerName, Arc<Presence>>,
    /// The offers in `presences`, by queue, as far as the `comparisons` have come.
    /// Boxed, because each inner map has room for eleven values.
    offers: BTreeMap<QueueName, BTreeMap<QueueManagerName, Box<Credit>>>,
    comparisons: Comparisons,
    last_revision: u64,
    /// Counts choices, so that equal members take turns.
    turn: u64,
}

#[derive(Debug)]
struct Member {
    channel: ChannelName,
    transmission_queue: ObjectId,
    /// `MAXMSGL` of the channel.
    length_max: u32,
    is_suspended: bool,
    /// Messages have been moved to it since its transmission queue last had none in flight.
    is_busy: bool,
    /// Since when it has been busy without a confirmation.
    waits_since: Option<Timestamp>,
    is_reachable: bool,
    /// Changes with whatever decides which messages it can be sent.
    revision: u64,
    last_turn: u64,
}

/// An offer, and how much of its room this member has used.
#[derive(Debug, Default)]
struct Credit {
    /// That of its member when the queue's scan was last aimed. Using an older one would let messages overtake others.
    revision: u64,
    room: u32,
    grant: u64,
    idle: BTreeMap<ConsumerFilter, (Readiness, u32)>,
    consumers: Filters<Readiness>,
    standby: BTreeSet<ConsumerFilter>,
    inquiry: Option<u64>,
    /// The last message that was sent, on its transmission queue.
    last_sent: Option<(ObjectId, Sequence)>,
    used: u32,
    used_at: Timestamp,
    /// Messages of the current share of its idle consumers, and when the last one left.
    shared: Option<(u32, Timestamp)>,
}

impl Credit {
    /// The readiness by which a consumer competes. A standby consumer ranks with the pollers.
    fn rank(&self, filter: &ConsumerFilter, readiness: Readiness) -> Readiness {
        if self.standby.contains(filter) {
            Readiness::Polling
        } else {
            readiness
        }
    }

    /// Whether both the grant and the transmission queue have room for another message.
    const fn has_room(&self, in_flight: u64) -> bool {
        in_flight < MOVE_WINDOW && self.used < self.room
    }

    /// The consumers that have a claim on a message.
    fn wanting<'a>(
        &'a self,
        wish: &'a Wish<'a>,
    ) -> impl Iterator<Item = (&'a ConsumerFilter, &'a Readiness)> {
        let matching = self.consumers.matching(&wish.message);
        matching.filter(move |(filter, _)| !(wish.is_addressed && filter.is_any()))
    }

    /// Messages that the member's idleness may not reflect yet.
    fn shared(&self, readiness: Readiness, in_flight: u64, each: u32, now: Timestamp) -> u32 {
        let is_prompt = readiness == Readiness::Waiting && in_flight == 0;
        let period = if !is_prompt {
            POLLING_PERIOD
        } else if (2..SHARE_MAX).contains(&each) {
            // A second share before the member has said that it is busy would leave too little here, and come back.
            MOVE_REST
        } else {
            SHARE_INTERVAL
        };
        let recent = self
            .shared
            .filter(|(_, at)| is_within(Some(*at), period, now));
        recent.map_or(0, |(count, _)| count)
    }
}

/// A message or a group that looks for a consumer.
#[derive(Debug)]
pub(crate) struct Wish<'a> {
    /// The message, or one of the group.
    pub(crate) message: QueuedFields<'a>,
    /// Bytes of the longest message.
    pub(crate) length: u32,
    /// A consumer of all messages has no claim on it.
    pub(crate) is_addressed: bool,
    /// It is not due yet, so no suspended member keeps or gets it.
    pub(crate) is_delayed: bool,
}

/// A member, and the way to it.
#[derive(Debug)]
pub(crate) struct Target {
    pub(crate) queue_manager: QueueManagerName,
    pub(crate) transmission_queue: ObjectId,
    /// `MAXMSGL` of the channel.
    pub(crate) length_max: u32,
    /// A drain has chosen it, although it has no consumer for the message.
    pub(crate) only_stores: bool,
}

#[derive(Debug)]
pub(crate) enum Choice {
    Stay,
    /// The member that should get it has enough for now.
    Wait,
    Move(Target),
}

/// Ranks the members for a group in the same way everywhere, so that parts of a group that have been separated meet again.
fn affinity(group: CorrelationId, member: &QueueManagerName) -> u64 {
    let bytes = member.as_str().bytes();
    bytes.fold(u64::from(hash_id(group.as_bytes())), |hash, byte| {
        // The multiplier of xorshift64*.
        let hash = (hash ^ u64::from(byte)).wrapping_mul(0x2545_f491_4f6c_dd1d);
        hash ^ (hash >> 32)
    })
}

impl Peers {
    /// Follows the definitions. With `renews`, all offers are judged again.
    pub(super) fn adopt(&mut self, catalog: &Catalog, renews: bool) {
        let mut before = std::mem::take(&mut self.members);
        for peer in catalog.qmgr().uniform_peers() {
            let name = &peer.queue_manager;
            let way = catalog.local(&peer.channel.transmission_queue).ok();
            let Some(transmission_queue) = way.filter(|_| !self.members.contains_key(name)) else {
                continue;
            };
            let known = before.remove(name);
            let known = known
                .as_ref()
                .filter(|known| known.transmission_queue == transmission_queue);
            let (length_max, is_suspended) =
                (peer.channel.base.max_message_length, peer.is_suspended);
            let member = Member {
                channel: peer.channel_name().clone(),
                transmission_queue,
                length_max,
                is_suspended,
                // A restart may have left messages for it.
                is_busy: known.is_none_or(|known| known.is_busy),
                waits_since: known.and_then(|known| known.waits_since),
                is_reachable: known.is_some_and(|known| known.is_reachable),
                revision: known.map_or(0, |known| known.revision),
                last_turn: known.map_or(0, |known| known.last_turn),
            };
            self.members.insert(name.clone(), member);
            if renews
                || known
                    .is_none_or(|it| (it.length_max, it.is_suspended) != (length_max, is_suspended))
            {
                self.renew(name);
            }
        }
        before.keys().for_each(|name| self.renew(name));
    }

    /// The queues that suspended members need to empty.
    pub(super) fn draining(&self) -> impl Iterator<Item = &QueueName> {
        self.presences.values().flat_map(|p| &p.draining)
    }

    /// The offers of the members that can be sent to now.
    fn usable(
        &self,
        queue: &QueueName,
    ) -> impl Iterator<Item = (&QueueManagerName, &Member, &Credit)> {
        let offers = self.offers.get(queue).into_iter().flatten();
        offers.filter_map(|(name, credit)| {
            let member = self.members.get(name)?;
            (member.is_reachable && credit.revision == member.revision)
                .then_some((name, member, &**credit))
        })
    }

    pub(super) fn is_suspended(&self, member: &QueueManagerName) -> bool {
        self.members.get(member).is_some_and(|it| it.is_suspended)
    }

    pub(super) fn is_offered(&self, queue: &QueueName) -> bool {
        self.usable(queue).next().is_some()
    }

    /// The consumers of a queue, each with its [rank](Credit::rank).
    pub(super) fn consumers(
        &self,
        queue: &QueueName,
    ) -> impl Iterator<Item = (&ConsumerFilter, Readiness)> {
        self.usable(queue).flat_map(|(_, _, credit)| {
            let consumers = credit.consumers.iter();
            consumers.map(|(filter, readiness)| (filter, credit.rank(filter, *readiness)))
        })
    }

    pub(super) fn backlogs(&self) -> impl Iterator<Item = (&QueueManagerName, &Backlogs)> {
        self.presences.iter().map(|(name, it)| (name, &it.backlogs))
    }

    /// The latest inquiry of a member for a queue, whether or not the member can be reached.
    pub(super) fn inquiry(&self, queue: &QueueName, member: &QueueManagerName) -> Option<u64> {
        self.offers.get(queue)?.get(member)?.inquiry
    }

    fn credit(&mut self, queue: &QueueName, member: &QueueManagerName) -> Option<&mut Credit> {
        Some(self.offers.get_mut(queue)?.get_mut(member)?)
    }

    pub(super) fn take_last_sent(
        &mut self,
        queue: &QueueName,
        member: &QueueManagerName,
    ) -> Option<(ObjectId, Sequence)> {
        self.credit(queue, member)?.last_sent.take()
    }

    /// The offers, and the selectors in them, that are evaluated for every message of a queue.
    pub(super) fn message_cost(&self, queue: &QueueName) -> usize {
        let offers = self.offers.get(queue).map_or(0, |offers| offers.len());
        let selectors = self.usable(queue).map(|it| it.2.consumers.unindexed());
        selectors.fold(offers, usize::saturating_add)
    }

    /// The entries of a page that it takes to aim the scans of a queue, which reads the offer of every member.
    pub(super) fn aim_cost(&self) -> usize {
        self.members.len() / OFFERS_PER_ENTRY
    }

    /// Chooses among the members with the strongest claim, if that is stronger than `here`. With `must_leave` any member that is not suspended will do.
    pub(super) fn choose(
        &mut self,
        queues: &Queues,
        queue: &QueueName,
        wish: &Wish<'_>,
        here: Option<Claim>,
        must_leave: bool,
    ) -> Choice {
        let descriptor = wish.message.descriptor();
        let candidates = self.usable(queue).filter_map(|(name, member, credit)| {
            let claim = credit
                .wanting(wish)
                .map(|(filter, readiness)| Claim::of(filter, credit.rank(filter, *readiness)))
                .max();
            let is_wanted = if member.is_suspended {
                claim > here && !wish.is_delayed
            } else {
                claim > here || must_leave
            };
            if !is_wanted || wish.length > member.length_max {
                return None;
            }
            let has_room = credit.has_room(queues.get(member.transmission_queue)?.in_flight());
            let affinity = (descriptor.is_in_group()).then(|| affinity(descriptor.group_id, name));
            let rank = (claim, affinity, has_room, Reverse(member.last_turn));
            Some((rank, name))
        });
        match candidates.max_by_key(|(rank, ..)| *rank) {
            None => Choice::Stay,
            Some(((_, _, false, _), ..)) => Choice::Wait,
            Some(((claim, ..), name)) => {
                let name = name.clone();
                self.take_turn(name).map_or(Choice::Stay, |mut target| {
                    target.only_stores = claim.is_none();
                    Choice::Move(target)
                })
            }
        }
    }

    pub(super) fn take_turn(&mut self, queue_manager: QueueManagerName) -> Option<Target> {
        let member = self.members.get_mut(&queue_manager)?;
        self.turn = self.turn.saturating_add(1);
        member.last_turn = self.turn;
        Some(Target {
            queue_manager,
            transmission_queue: member.transmission_queue,
            length_max: member.length_max,
            only_stores: false,
        })
    }

    /// The filters of the idle consumers of a queue.
    pub(super) fn idle(&self, queue: &QueueName) -> impl Iterator<Item = &ConsumerFilter> {
        self.usable(queue)
            .flat_map(|(_, _, credit)| credit.idle.keys())
    }

    /// The filters of one member's consumers, and whether each is idle. There are none while it cannot be reached.
    pub(super) fn consumers_at(
        &self,
        queue: &QueueName,
        member: &QueueManagerName,
    ) -> impl Iterator<Item = (&ConsumerFilter, bool)> {
        let credit = self.offers.get(queue).and_then(|it| it.get(member));
        let credit = credit.filter(|_| self.members.get(member).is_some_and(|it| it.is_reachable));
        credit.into_iter().flat_map(|it| {
            it.consumers
                .keys()
                .map(|filter| (filter, it.idle.contains_key(filter)))
        })
    }

    /// The members with room and a waiting consumer for a message, with the number of those consumers if they are idle.
    pub(super) fn waiting(
        &self,
        queues: &Queues,
        queue: &QueueName,
        wish: &Wish<'_>,
    ) -> BTreeMap<QueueManagerName, Option<u32>> {
        let members = self.usable(queue).filter_map(|(name, member, credit)| {
            let has_room = credit.has_room(queues.get(member.transmission_queue)?.in_flight());
            let waiting = credit.wanting(wish).filter(|(filter, readiness)| {
                credit.rank(filter, **readiness) == Readiness::Waiting && !filter.has_ids()
            });
            let idle = waiting.map(|(filter, _)| {
                let (how, consumers) = *credit.idle.get(filter)?;
                (how == Readiness::Waiting).then_some(consumers)
            });
            has_room.then_some((name.clone(), idle.max()?))
        });
        members.collect()
    }

    /// Chooses a member whose idle consumers have at least this readiness, and have had fewer than `each` messages each.
    /// Standby consumers come last, and only `with_standby`.
    pub(super) fn choose_idle(
        &mut self,
        queues: &Queues,
        queue: &QueueName,
        filter: &ConsumerFilter,
        (least, with_standby, each): (Readiness, bool, u32),
        now: Timestamp,
    ) -> Option<Target> {
        let candidates = self.usable(queue).filter_map(|(name, member, credit)| {
            let (readiness, consumers) = *credit.idle.get(filter)?;
            let is_standby = credit.standby.contains(filter);
            let depth = queues.get(member.transmission_queue)?.in_flight();
            let shared = credit.shared(readiness, depth, each, now);
            let fits = readiness >= least && (with_standby || !is_standby);
            (fits && credit.has_room(depth) && shared < consumers.saturating_mul(each)).then_some((
                is_standby,
                Reverse(readiness),
                member.last_turn,
                name,
                shared,
            ))
        });
        let (name, shared) = candidates
            .min()
            .map(|(.., name, shared)| (name.clone(), shared))?;
        self.credit(queue, &name)?.shared = Some((shared.saturating_add(1), now));
        self.take_turn(name)
    }

    /// `None` while the member is down.
    pub(super) fn presence(&self, member: &QueueManagerName) -> Option<&Presence> {
        self.presences.get(member).map(Arc::as_ref)
    }

    /// Chooses a member whose instance of a queue has room, also for what is on its way there.
    pub(super) fn choose_with_room(
        &mut self,
        queues: &Queues,
        definition: &LocalQueue,
        needs_consumer: bool,
    ) -> Option<Target> {
        let queue = &definition.base.name;
        let candidates = self.members.iter().filter(|(name, member)| {
            let way = queues.get(member.transmission_queue);
            member.is_reachable
                && !member.is_suspended
                && self.presence(name).is_some_and(|p| {
                    !p.lacks_space
                        && !p.full.contains(queue)
                        && (!needs_consumer || p.offers.contains_key(queue))
                })
                && way.is_some_and(|way| free_places(definition, way.depth()) > 0)
        });
        let name = candidates
            .min_by_key(|(_, member)| member.last_turn)?
            .0
            .clone();
        self.take_turn(name)
    }

    pub(super) fn note_sent(
        &mut self,
        queue: &QueueName,
        target: &Target,
        moved: Option<Sequence>,
        now: Timestamp,
    ) {
        let name = &target.queue_manager;
        if let Some(credit) = self.credit(queue, name) {
            (credit.used, credit.used_at) = (credit.used.saturating_add(1), now);
            credit.last_sent = moved
                .map(|it| (target.transmission_queue, it))
                .or(credit.last_sent);
        }
        if let Some(member) = self.members.get_mut(name) {
            member.is_busy = true;
        }
    }

    /// Returns whether the transmission queue leads to a member.
    pub(super) fn note_progress(&mut self, transmission_queue: ObjectId) -> bool {
        let mut members = self.members.values_mut();
        let found = members.find(|member| member.transmission_queue == transmission_queue);
        found.map(|member| member.waits_since = None).is_some()
    }

    /// Finds out which members can be reached.
    pub(super) fn review(
        &mut self,
        queues: &Queues,
        routes: &Routes,
        scans: &Scans,
        now: Timestamp,
    ) {
        let mut changed = Vec::new();
        for (name, member) in &mut self.members {
            let queue = queues.get(member.transmission_queue);
            member.is_busy &= queue.is_some_and(|queue| queue.in_flight() > 0);
            let since = member.waits_since.map_or(now, |since| since.min(now));
            member.waits_since = member.is_busy.then_some(since);
            let is_reachable = routes.health(&member.channel) == ChannelHealth::Ready
                && !scans.holds_channel(member.transmission_queue)
                && !(member.is_busy && now.since(since) >= MOVE_STALL);
            if std::mem::replace(&mut member.is_reachable, is_reachable) != is_reachable {
                changed.push(name.clone());
            }
        }
        changed.iter().for_each(|name| self.renew(name));
    }

    /// Gives back room that was used up for messages which never arrived, because they expired or were recalled.
    pub(super) fn refund(&mut self, queue: &QueueName, now: Timestamp) {
        for (name, credit) in self.offers.get_mut(queue).into_iter().flatten() {
            credit.used_at = credit.used_at.min(now);
            let is_idle = self.members.get(name).is_some_and(|m| !m.is_busy);
            if is_idle && now.since(credit.used_at) >= MOVE_STALL {
                credit.used = 0;
            }
        }
    }

    pub(super) fn is_busy(&self) -> bool {
        self.members.values().any(|member| member.is_busy)
    }

    /// The transmission queues of the members that cannot be reached.
    pub(super) fn blocked(&self) -> BTreeSet<ObjectId> {
        let blocked = self.members.values().filter(|member| !member.is_reachable);
        blocked.map(|member| member.transmission_queue).collect()
    }
}
