//! Reserves a message that comes back unread, so that slow pollers on two members cannot take it from each other for ever.
//!
//! For each such return, every other member is refused for one more [`RESERVATION_WAIT`]. In the end the next get here comes first.

use ferrymq_types::{
    MessageDescriptor, MessageId, ObjectId, QueueManagerName, Sequence, Timestamp,
};

use super::sharing::is_within;
use super::{Drain, Redistribution, Target};
use crate::entry::{Entry, Key};
use crate::limits::{RESERVATION_WAIT, UNREAD_DEPARTURES_MAX};
use crate::queues::Queues;
use crate::work::{BTreeMap, Bookmark, Page, VecDeque};

/// Watched messages that each new one checks. With more than one, the consumed ones cannot pile up.
const SWEEP_ENTRIES: usize = 2;

#[derive(Debug, Default)]
pub(super) struct Reservations {
    watched: BTreeMap<(ObjectId, Sequence), Watched>,
    swept: Bookmark<(ObjectId, Sequence)>,
    /// How often each watched message has left.
    departures: BTreeMap<Identity, u32>,
    /// The keys of `departures`, oldest first.
    order: VecDeque<Identity>,
}

/// The queue, message id, put time and backout count, which stay the same while a message moves unread.
type Identity = (ObjectId, MessageId, Timestamp, u32);

#[derive(Debug)]
struct Watched {
    identity: Identity,
    returns: u32,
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
    fn refuses(&mut self, member: &QueueManagerName, now: Timestamp) -> bool {
        let (count, since) = self.refusals.entry(member.clone()).or_default();
        if *count < self.returns && !is_within(*since, RESERVATION_WAIT, now) {
            (*count, *since) = (count.saturating_add(1), Some(now));
        }
        is_within(*since, RESERVATION_WAIT, now)
    }
}

impl Reservations {
    /// A message that has been here before is watched in any case.
    pub(super) fn note_arrival(
        &mut self,
        queues: &Queues,
        (queue, sequence): (ObjectId, Sequence),
        (message, backouts): (&MessageDescriptor, u32),
        is_watched: bool,
    ) {
        let identity = (queue, message.message_id, message.put_time, backouts);
        let returns = self.departures.get(&identity).copied().unwrap_or(0);
        if is_watched || returns > 0 {
            self.sweep(queues);
            self.watched.insert(
                (queue, sequence),
                Watched {
                    identity,
                    returns,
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
        let Some(Watched {
            identity, returns, ..
        }) = self.watched.remove(&message)
        else {
            return;
        };
        if self
            .departures
            .insert(identity, returns.saturating_add(1))
            .is_none()
        {
            self.order.push_back(identity);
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

    /// Whether a message, or a group that moves as a whole, is reserved and must not go to `target` yet.
    pub(crate) fn withholds(
        &mut self,
        queue: ObjectId,
        parcel: &[(Key, Entry)],
        target: &Target,
        now: Timestamp,
    ) -> bool {
        let sequences = || parcel.iter().map(|(key, _)| key.sequence);
        sequences().any(|sequence| {
            let watched = self.reservations.watched.get_mut(&(queue, sequence));
            watched.is_some_and(|it| it.refuses(&target.queue_manager, now))
        }) && self.drain_of(queue, sequences()) != Drain::Moves
    }
}
