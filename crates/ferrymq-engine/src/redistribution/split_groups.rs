//! Message groups of which a consumer has taken a part. They will never be complete, so their rest moves without waiting for that.

use ferrymq_types::{CorrelationId, ObjectId, Sequence, Timestamp};

use super::Redistribution;
use crate::api::State;
use crate::entry::Member;
use crate::queues::QueueState;
use crate::requests::PendingGet;
use crate::work::{BTreeMap, VecDeque};

/// An older group waits like any incomplete one.
const REMEMBERED_MAX: usize = 4096;

type Group = (ObjectId, CorrelationId);

/// What last happened to a part of a group.
#[derive(Debug, Clone, Copy)]
enum Event {
    /// A consumer asked for the group as such, and will come back for the rest.
    Claimed,
    /// Another consumer got this message.
    Got(Sequence),
    /// It came from another member, or went to one.
    Moved,
}

#[derive(Debug, Default)]
pub(super) struct SplitGroups {
    latest: BTreeMap<Group, Event>,
    oldest_first: VecDeque<Group>,
}

impl SplitGroups {
    fn set(&mut self, group: Group, event: Event) {
        if self.latest.insert(group, event).is_none() {
            self.oldest_first.push_back(group);
        }
        if self.oldest_first.len() > REMEMBERED_MAX
            && let Some(oldest) = self.oldest_first.pop_front()
        {
            self.latest.remove(&oldest);
        }
    }
}

/// Whether a group has lost a part.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Split {
    No,
    /// The part's get is not committed.
    Undecided,
    Yes,
}

impl Redistribution {
    pub(crate) fn note_group_get(
        &mut self,
        get: &PendingGet,
        sequence: Sequence,
        member: Member,
        now: Timestamp,
    ) {
        if self.cluster.is_some() {
            self.note_group_reader(get, member, now);
            let wants_rest =
                get.get.logical_order || get.wanted.complete || get.wanted.ids.group_id.is_some();
            let event = if wants_rest {
                Event::Claimed
            } else {
                Event::Got(sequence)
            };
            self.split_groups.set((get.queue, member.group), event);
        }
    }

    /// A group that arrives without its first message was split on another member.
    pub(crate) fn note_group_arrival(&mut self, queue: ObjectId, member: Member) {
        let group = (queue, member.group);
        if !self.split_groups.latest.contains_key(&group) {
            self.split_groups.set(group, Event::Moved);
        }
    }

    /// Ends a claim, in case the group returns.
    pub(crate) fn note_group_departure(&mut self, queue: ObjectId, member: Member) {
        if let Some(event) = self.split_groups.latest.get_mut(&(queue, member.group)) {
            *event = Event::Moved;
        }
    }

    /// Judges a group by its first available message.
    pub(crate) fn group_split(&self, queue: &QueueState, first: Sequence) -> Split {
        let Some(member) = queue.entry(first).and_then(|entry| entry.group) else {
            return Split::No;
        };
        match self.split_groups.latest.get(&(queue.id(), member.group)) {
            Some(Event::Got(got)) => match queue.entry(*got) {
                Some(entry) if entry.state != State::Available => Split::Undecided,
                // A beginning that is newer than that message has reused the group id.
                None if first < *got => Split::Yes,
                _ if member.number > 1 => Split::Yes,
                _ => Split::No,
            },
            Some(Event::Moved) if member.number > 1 => Split::Yes,
            Some(Event::Moved | Event::Claimed) | None => Split::No,
        }
    }
}
