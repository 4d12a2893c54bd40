//! Reserves a message that comes back unread, so that slow pollers on two members cannot take it from each other for ever.
//!
//! Each such return adds a refusal of [`RESERVATION_WAIT`] for the other members. In the end the next get here comes first.

use ferrymq_types::{
    MessageDescriptor, MessageId, ObjectId, QueueManagerName, Sequence, Timestamp,
};

use super::sharing::is_within;
use super::{Drain, Redistribution, Target, Wish};
use crate::entry::{Entry, Key};
use crate::limits::{POLLING_PERIOD, RESERVATION_WAIT, UNREAD_DEPARTURES_MAX};
use crate::queues::{QueueState, Queues};
use crate::work::{BTreeMap, Bookmark, Page, VecDeque};

/// Watched messages that each new one checks. With more than one, the consumed ones cannot pile up.
const SWEEP_ENTRIES: usize = 2;

#[derive(Debug, Default)]
pub(super) struct Reservations {
    watched: BTreeMap<(ObjectId, Sequence), Watched>,
    swept: Bookmark<(ObjectId, Sequence)>,
    /// The queues whose consumer has gone before its message came, and when the first late one did come.
    late: BTreeMap<ObjectId, (Watch, Option<Timestamp>)>,
    departures: BTreeMap<Identity, Departures>,
    /// The keys of `departures`, oldest first.
    order: VecDeque<Identity>,
}

/// The queue, message id, put time and backout count, which stay the same while a message moves unread.
type Identity = (ObjectId, MessageId, Timestamp, u32);

/// How often a watched message has left.
#[derive(Debug, Default, Clone, Copy)]
struct Departures {
    all: u32,
    /// Only these count against waiting consumers: they show a wait, or a handle, that ends before a move does.
    to_waiting: u32,
}

#[derive(Debug)]
struct Watched {
    identity: Identity,
    departures: Departures,
    /// The member that asked for it last has a waiting consumer.
    is_awaited: bool,
    /// How often each member has been refused, and when the last refusal began.
    refusals: BTreeMap<QueueManagerName, (u32, Option<Timestamp>)>,
}

/// The next arrival that is watched for a get. The messages behind it move with it, so they need no entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Watch {
    First,
    /// The first with half of its lifetime left. Older ones may expire before they come back.
    Fresh,
    Done,
}

/// What an arrival is to the gets here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// None has asked for it, as in a drain.
    Unwanted,
    /// It is watched only if it has left unread before.
    Follows,
    /// A [`Watch`] has chosen it.
    Leads,
}

impl Watch {
    /// Returns whether this arrival is watched.
    pub(super) fn note_arrival(&mut self, message: &MessageDescriptor, now: Timestamp) -> bool {
        let is_fresh = message
            .expires_at
            .is_none_or(|at| at.since(now) >= now.since(message.put_time));
        let is_watched = *self == Self::First || (*self == Self::Fresh && is_fresh);
        if is_watched {
            *self = if is_fresh { Self::Done } else { Self::Fresh };
        }
        is_watched
    }
}

impl Watched {
    fn refuses(&mut self, member: &QueueManagerName, waits: bool, now: Timestamp) -> bool {
        self.is_awaited = waits;
        let limit = if waits {
            self.departures.to_waiting
        } else {
            self.departures.all
        };
        let (count, since) = self.refusals.entry(member.clone()).or_default();
        if *count < limit && !is_within(*since, RESERVATION_WAIT, now) {
            (*count, *since) = (count.saturating_add(1), Some(now));
        }
        *count <= limit && is_within(*since, RESERVATION_WAIT, now)
    }
}

impl Reservations {
    /// A consumer that found nothing has gone. A slow move may still bring its message.
    pub(super) fn expect_late(&mut self, queue: ObjectId) {
        self.late.insert(queue, (Watch::First, None));
    }

    pub(super) fn forget(&mut self, queue: ObjectId) {
        self.late.remove(&queue);
    }

    /// A message has arrived on which no consumer here has a claim.
    pub(super) fn note_unclaimed(
        &mut self,
        queue: ObjectId,
        message: &MessageDescriptor,
        now: Timestamp,
    ) -> Role {
        let Some((watch, since)) = self.late.get_mut(&queue) else {
            return Role::Unwanted;
        };
        if !is_within(Some(*since.get_or_insert(now)), POLLING_PERIOD, now) {
            Role::Unwanted
        } else if watch.note_arrival(message, now) {
            Role::Leads
        } else {
            Role::Follows
        }
    }

    pub(super) fn note_arrival(
        &mut self,
        queues: &Queues,
        (queue, sequence): (ObjectId, Sequence),
        (message, backouts): (&MessageDescriptor, u32),
        role: Role,
    ) {
        let identity = (queue, message.message_id, message.put_time, backouts);
        let departures = self.departures.get(&identity).copied();
        if role == Role::Leads || (role == Role::Follows && departures.is_some()) {
            self.sweep(queues);
            self.watched.insert(
                (queue, sequence),
                Watched {
                    identity,
                    departures: departures.unwrap_or_default(),
                    is_awaited: false,
                    refusals: BTreeMap::new(),
                },
            );
        }
    }

    fn sweep(&mut self, queues: &Queues) {
        let mut gone = Vec::new();
        let is_complete = Page::of(SWEEP_ENTRIES).visit(
            &mut self.swept,
            |rest| self.watched.range(rest),
            |&(queue, sequence), _| {
                if queues.entry(queue, sequence).is_none() {
                    gone.push((queue, sequence));
                }
            },
        );
        if is_complete {
            self.swept = Bookmark::default();
        }
        for message in &gone {
            self.watched.remove(message);
        }
    }

    fn note_departure(&mut self, message: (ObjectId, Sequence)) {
        let Some(watched) = self.watched.remove(&message) else {
            return;
        };
        let Departures { all, to_waiting } = watched.departures;
        let departures = Departures {
            all: all.saturating_add(1),
            to_waiting: to_waiting.saturating_add(watched.is_awaited.into()),
        };
        if self
            .departures
            .insert(watched.identity, departures)
            .is_none()
        {
            self.order.push_back(watched.identity);
        }
        if self.order.len() > UNREAD_DEPARTURES_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.departures.remove(&oldest);
        }
    }
}

impl Redistribution {
    pub(crate) fn note_departure(&mut self, message: (ObjectId, Sequence)) {
        self.reservations.note_departure(message);
    }

    /// Records that `target` asks for a message or a whole group. Returns whether a reservation refuses it.
    pub(crate) fn withholds(
        &mut self,
        queue: &QueueState,
        parcel: &[(Key, Entry)],
        wish: &Wish<'_>,
        target: &Target,
        now: Timestamp,
    ) -> bool {
        let member = &target.queue_manager;
        let is_refused = parcel.iter().any(|(key, entry)| {
            let watched = self
                .reservations
                .watched
                .get_mut(&(queue.id(), key.sequence));
            watched.is_some_and(|it| {
                let (.., backouts) = it.identity;
                let waits = self.peers.waits_for(queue.name(), member, wish);
                backouts == entry.backout_count && it.refuses(member, waits, now)
            })
        });
        let sequences = parcel.iter().map(|(key, _)| key.sequence);
        is_refused && self.drain_of(queue.id(), sequences) != Drain::Moves
    }
}
