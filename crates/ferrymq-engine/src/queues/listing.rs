//! Finds and counts messages for operators. Every step is bounded, whatever the depth.

use std::ops::Bound::{Excluded, Unbounded};

use ferrymq_types::{ObjectId, QueueName, Sequence};

use super::Queues;
use super::criteria::Wanted;
use super::queue::{QueueState, merged};
use crate::api::{Availability, Listed, Listing, MatchIds, State, StateCounts};
use crate::entry::Entry;
use crate::limits::SELECTION_ROWS_MAX;
use crate::work::BTreeSet;

/// Messages that one step of a listing examines.
const EXAMINED_MAX: u64 = 4096;
/// Queues that one step of a search examines.
const QUEUES_MAX: usize = 1024;
/// A queue with more unavailable messages than this is left to a listing, because they have no index of ids.
const UNAVAILABLE_MAX: usize = 16;

type Entries<'a> = Box<dyn Iterator<Item = (Sequence, Entry)> + 'a>;

const fn availability(entry: &Entry) -> Availability {
    match entry.state {
        State::Available => Availability::Ready,
        State::Delayed if entry.backout_count == 0 => Availability::Scheduled,
        State::Delayed => Availability::Delayed,
        State::Poison | State::Damaged => Availability::Held,
        State::Uncommitted | State::Locked | State::Fetching | State::Channel | State::Browsed => {
            Availability::Locked
        }
    }
}

impl QueueState {
    pub(crate) fn state_counts(&self) -> StateCounts {
        let unavailable = self.unavailable().len() as u64;
        StateCounts {
            ready: self.available_len() as u64,
            locked: unavailable
                .saturating_sub(self.delayed())
                .saturating_sub(self.stuck()),
            delayed: self.delayed().saturating_sub(self.scheduled()),
            scheduled: self.scheduled(),
            held: self.stuck(),
            is_blocked: self.barrier().is_some(),
        }
    }

    pub(crate) fn list(&self, listing: &Listing) -> Listed {
        let mut listed = Listed {
            depth: self.depth(),
            ..Listed::default()
        };
        if listing.last <= listing.after {
            return listed;
        }
        let wanted = Wanted::new(listing.ids);
        let order = |(sequence, _): &(Sequence, Entry)| {
            if listing.newest_first {
                !sequence.get()
            } else {
                sequence.get()
            }
        };
        let ready = self.ready_entries(listing, &wanted);
        let mut entries = merged(ready, self.unavailable_entries(listing), order).peekable();
        let max = listing.max.clamp(1, SELECTION_ROWS_MAX);
        while let Some((sequence, entry)) = entries.next() {
            listed.examined = listed.examined.saturating_add(1);
            let state = availability(&entry);
            if wanted.may_be(&entry) && listing.availability.is_none_or(|only| only == state) {
                listed.positions.push(sequence);
            }
            if listed.positions.len() >= max || listed.examined >= EXAMINED_MAX {
                listed.next = entries.peek().map(|_| sequence);
                break;
            }
        }
        listed
    }

    fn unavailable_entries(&self, listing: &Listing) -> Entries<'_> {
        if listing.availability == Some(Availability::Ready) {
            return Box::new(std::iter::empty());
        }
        let entries = self
            .unavailable()
            .between(listing.after, listing.last)
            .map(|(sequence, entry)| (sequence, *entry));
        if listing.newest_first {
            Box::new(entries.rev())
        } else {
            Box::new(entries)
        }
    }

    fn ready_entries(&self, listing: &Listing, wanted: &Wanted) -> Entries<'_> {
        let (after, last) = (listing.after, listing.last);
        if listing
            .availability
            .is_some_and(|only| only != Availability::Ready)
        {
            return Box::new(std::iter::empty());
        }
        let with_entry = move |sequence| Some((sequence, self.entry(sequence)?));
        if let Some(mut found) = self.indexed(wanted) {
            found.retain(|sequence| after < *sequence && *sequence <= last);
            found.sort_unstable();
            if listing.newest_first {
                found.reverse();
            }
            return Box::new(found.into_iter().filter_map(with_entry));
        }
        if listing.newest_first {
            let positions = std::iter::successors(self.available_up_to(last), move |sequence| {
                self.available_up_to(Sequence::new(sequence.get().checked_sub(1)?))
            });
            let positions = positions.take_while(move |sequence| *sequence > after);
            return Box::new(positions.filter_map(with_entry));
        }
        let entries = self.available_entries(Excluded(after));
        Box::new(entries.take_while(move |(sequence, _)| *sequence <= last))
    }

    /// The available messages with the wanted ids; `None` if no id is wanted, or if too many have it.
    fn indexed(&self, wanted: &Wanted) -> Option<Vec<Sequence>> {
        if !wanted.by_message() {
            return None;
        }
        let none = BTreeSet::new();
        let keys = std::iter::successors(self.find_resting(wanted, None, &none), |key| {
            self.find_resting(wanted, Some(*key), &none)
        });
        let found: Vec<_> = keys
            .take(SELECTION_ROWS_MAX)
            .map(|key| key.sequence)
            .collect();
        (found.len() < SELECTION_ROWS_MAX).then_some(found)
    }

    fn may_hold(&self, wanted: &Wanted) -> bool {
        let unavailable = self.unavailable();
        unavailable.len() > UNAVAILABLE_MAX
            || unavailable.values().any(|entry| wanted.may_be(entry))
            || self.find_resting(wanted, None, &BTreeSet::new()).is_some()
    }
}

impl Queues {
    /// Of the next queues, those that may hold a message with these ids, and the last one examined if more follow it.
    pub(crate) fn locate(
        &self,
        ids: MatchIds,
        after: Option<ObjectId>,
    ) -> (Vec<QueueName>, Option<ObjectId>) {
        let wanted = Wanted::new(ids);
        let mut queues = self
            .by_id
            .range((after.map_or(Unbounded, Excluded), Unbounded));
        let (mut found, mut last) = (Vec::new(), None);
        for (id, q) in queues.by_ref().take(QUEUES_MAX) {
            last = Some(*id);
            if q.definition.is_some() && q.may_hold(&wanted) {
                found.push(q.name.clone());
            }
        }
        (found, queues.next().and(last))
    }
}
