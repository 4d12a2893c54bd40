//! The local queues: their messages, delivery order, expiry and delays.
//!
//! Invariants:
//! - A message is on one queue, in one state. Its sequence number is unique in the queue manager.
//! - The expiry index lists the available and delayed messages that can expire, except while their queue is refiled. The delay index lists the delayed ones.
//! - A queue that loses its definition keeps its messages, but is not served (rule U15).
//! - This component serves no request and puts no message. It returns or records facts (see `facts`), and the engine acts on them.

mod access;
mod accessors;
mod arrivals;
mod criteria;
mod dead_counts;
mod dead_groups;
mod definitions;
mod delays;
mod dump;
mod expiry;
mod facts;
mod faults;
mod groups;
mod held;
mod in_doubt;
mod keys;
mod listing;
mod loop_guard;
mod marks;
mod messages;
mod occupancy;
mod performance;
mod policy;
mod proposal;
mod purges;
mod queue;
mod read_ahead;
mod ready_index;
mod recovery;
mod refiling;
mod selector_index;
mod space;
mod statistics;
mod subscription_policy;
mod suspects;
mod targets;
mod trigger;
mod waiters;

use ferrymq_objects::LocalQueue;
use ferrymq_types::{ObjectId, Position, Sequence, Timestamp};

use crate::entry::Entry;
use crate::packed::Packed;
use crate::work::{BTreeMap, BTreeSet, VecDeque};
use facts::Arrival;
use keys::KeyWork;
use marks::Lapses;
use occupancy::Occupancy;
use purges::Purges;
use refiling::Refiling;
use space::Quotas;
use targets::Targets;

pub(crate) use arrivals::{mark_arrival, unreported_arrival, was_queued};
pub(crate) use criteria::{JmsId, Reach, Wanted};
pub(crate) use dead_groups::{Attended, Attention, HEADERLESS, Known, OverdueBookmark};
pub(crate) use definitions::Undefined;
pub(crate) use dump::{MessageBookmark, dump_item};
pub(crate) use facts::Woken;
pub(crate) use held::{EXPIRED, Failed, Leaving};
pub(crate) use keys::{Holder, Style};
pub(crate) use loop_guard::goes_in_circles;
pub(crate) use messages::Available;
pub(crate) use performance::Watched;
pub(crate) use policy::Place;
pub(crate) use purges::PurgeWaiter;
pub(crate) use queue::QueueState;
pub(crate) use selector_index::{Equality, SelectorIndex};
pub(crate) use space::{free_places, is_full};
pub(crate) use trigger::{Cause, ChannelCause, Fired};
pub(crate) use waiters::WaiterKey;

#[derive(Debug, Default)]
pub(crate) struct Queues {
    by_id: BTreeMap<ObjectId, QueueState>,
    occupancy: Occupancy,
    targets: Targets,
    quotas: Quotas,
    /// Whether `MAXFSIZE` of a queue applies.
    limits_bytes: bool,
    /// Those of them whose definitions are gone.
    unserved: BTreeSet<ObjectId>,
    /// Dynamic queues that are deleted and of which somebody has messages in hand, unless they are being purged.
    retiring: BTreeSet<ObjectId>,
    /// Those that may have held messages.
    holding: BTreeSet<ObjectId>,
    /// The next of them, while their messages are being tried again.
    holding_from: Option<ObjectId>,
    purges: Purges,
    refiling: Refiling,
    /// Messages that can expire now, by time.
    expiry: Packed<(Timestamp, ObjectId, Sequence), ()>,
    /// When expired messages are looked for next.
    expiry_scan: Timestamp,
    /// Messages that wait until they are delivered again, by time.
    delayed: Packed<(Timestamp, ObjectId, Sequence), ()>,
    /// When marks of browses lapse.
    lapses: Lapses,
    key_work: KeyWork,
    /// Queues in strict order whose first delayed message changed in this step.
    released: BTreeSet<ObjectId>,
    /// Queues whose waiting browses are to look again: more of them can be seen, though no message came.
    browse_again: BTreeSet<ObjectId>,
    /// Messages that became available in this step.
    woken: VecDeque<Woken>,
    /// How many have left `woken`.
    woken_taken: usize,
    /// Messages that came in this step to queues with a trigger.
    arrivals: Vec<Arrival>,
    /// Queues whose trigger may be due for another reason.
    trigger_checks: BTreeSet<(ObjectId, Cause)>,
    /// When transmission queues whose messages are below `TRIGDPTH` or `TRIGMPRI` start their channels anyway.
    channel_starts: BTreeMap<ObjectId, Timestamp>,
    /// What happened in this step to queues that are watched.
    watched: Vec<(ObjectId, Watched)>,
    /// The sum of [`Entry::demoted_bytes`].
    demoted_bytes: u64,
    /// The bytes of demoted messages that were stored since the journal or the disk became full.
    spent_reserve: u64,
}

impl Queues {
    pub(crate) fn get(&self, id: ObjectId) -> Option<&QueueState> {
        self.by_id.get(&id)
    }

    pub(crate) fn get_mut(&mut self, id: ObjectId) -> Option<&mut QueueState> {
        self.by_id.get_mut(&id)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &QueueState> {
        self.by_id.values()
    }

    pub(crate) fn entry(&self, queue: ObjectId, sequence: Sequence) -> Option<Entry> {
        self.by_id.get(&queue)?.entry(sequence)
    }

    /// The definition of a queue that is served.
    pub(crate) fn definition(&self, id: ObjectId) -> Option<&LocalQueue> {
        self.by_id.get(&id)?.definition()
    }

    /// `CURDEPTH`; 0 for a queue that is gone.
    pub(crate) fn depth(&self, id: ObjectId) -> u64 {
        self.by_id.get(&id).map_or(0, QueueState::depth)
    }

    pub(crate) const fn demoted_bytes(&self) -> u64 {
        self.demoted_bytes
    }

    pub(crate) fn last_change(&self, queue: ObjectId) -> Position {
        self.by_id
            .get(&queue)
            .map_or(Position::ZERO, |q| q.last_change)
    }

    pub(crate) fn next_tick(&self) -> Option<Timestamp> {
        [
            self.lapses.next(),
            self.expiry_due(),
            self.redelivery_due(),
            self.key_work_due(),
            (self.purges.is_due() || self.is_refiling() || self.is_retrying_held())
                .then_some(Timestamp::ZERO),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    #[cfg(test)]
    pub(crate) fn expiring_count(&self) -> usize {
        self.expiry.len()
    }

    #[cfg(test)]
    pub(crate) fn is_delayed_until(
        &self,
        due: Timestamp,
        queue: ObjectId,
        sequence: Sequence,
    ) -> bool {
        self.delayed.get((due, queue, sequence)).is_some()
    }

    #[cfg(test)]
    pub(crate) fn next_lapse(&self) -> Option<Timestamp> {
        self.lapses.next()
    }

    #[cfg(test)]
    pub(crate) fn facts_are_handled(&self) -> bool {
        self.woken.is_empty()
            && self.arrivals.is_empty()
            && self.trigger_checks.is_empty()
            && self.browse_again.is_empty()
    }
}
