//! Finds the messages that must move together, and reads what is not in memory. Nothing is locked meanwhile.

use ferrymq_types::{Sequence, Timestamp};

use super::{Parcel, RedistributeHandler, Round};
use crate::api::{MatchIds, State, Step};
use crate::entry::{Entry, Key};
use crate::limits::{MOVE_GROUP_MAX, SELECTION_ROWS_MAX};
use crate::queues::Wanted;
use crate::redistribution::{Found, Scan, Split};
use crate::requests::{FetchedFor, RowsFor};
use crate::work::BTreeSet;

impl RedistributeHandler<'_> {
    /// The message with the rest of its group; `None` if it cannot move now.
    pub(super) fn parcel(
        &mut self,
        round: &mut Round,
        found: Found,
        now: Timestamp,
    ) -> Option<Vec<(Key, Entry)>> {
        let queue = self.queues.get(round.queue)?;
        let sequence = found.key.sequence;
        let entry = queue
            .entry(sequence)
            .filter(|_| !queue.is_purged(sequence))?;
        let is_available = entry.state == State::Available;
        let Some(member) = entry.group else {
            let drains = entry.state == State::Delayed && self.redistribution.drains(round.queue);
            let can_move =
                (is_available || drains) && (queue.keeps_expired() || !entry.is_expired(now));
            return can_move.then(|| vec![(found.key, entry)]);
        };

        let wanted = Wanted::new(MatchIds {
            group_id: Some(member.group),
            ..MatchIds::default()
        });
        let next = |after| queue.find(&wanted, after, &BTreeSet::new());
        let first = next(None)?;
        // A pass judges a group once, at its first message.
        if !is_available || (!found.is_marked() && first != found.key) {
            return None;
        }
        let is_recall = round.scan.is_recall();
        let split = self.redistribution.group_split(queue, first.sequence);
        if split == Split::Undecided {
            round.scan.note_kept();
        }
        let may_go = queue.is_complete(&member)
            || split == Split::Yes
            || self.redistribution.is_orphan(round.queue)
            || (self.redistribution).is_group_wanted(queue.name(), member.group);
        let newest = Sequence::new(self.journal.last_sequence());
        let redistribution = &mut *self.redistribution;
        let mut has_waited = |key: Key| {
            if may_go || is_recall {
                return may_go;
            }
            let has_aged = redistribution.has_aged(key.sequence, newest, now);
            if !has_aged {
                round.scan.note_young_group();
            }
            has_aged
        };
        if !has_waited(found.key) {
            return None;
        }
        let mut parcel = Vec::new();
        let mut unstored_bytes: u64 = 0;
        for key in std::iter::successors(Some(first), |key| next(Some(*key))) {
            let entry = queue.available(key)?;
            if !entry.is_persistent() {
                unstored_bytes = unstored_bytes.saturating_add(entry.length.into());
            }
            let fits = parcel.len() < MOVE_GROUP_MAX
                && unstored_bytes <= self.catalog.limits().non_persistent_bytes_max;
            if !fits || !has_waited(key) {
                return None;
            }
            parcel.push((key, entry));
        }
        Some(parcel)
    }

    /// Whether the rows of a parcel are at hand. If not, they are read, with those of the next messages.
    pub(super) fn has_rows(
        &mut self,
        step: &mut Step<'_>,
        round: &mut Round,
        parcel: &Parcel,
    ) -> bool {
        let is_missing = |scan: &Scan, sequence: Sequence| {
            self.bodies.get(sequence).is_none() && scan.row(sequence).is_none()
        };
        let own = || parcel.iter().map(|(key, _)| key.sequence);
        if !own().any(|sequence| is_missing(&round.scan, sequence)) {
            return true;
        }
        let mut needed: BTreeSet<Sequence> = own().collect();
        if let Some(queue) = self.queues.get(round.queue) {
            let upcoming = round.scan.upcoming(queue).take(SELECTION_ROWS_MAX);
            needed.extend(upcoming.map(|key| key.sequence));
        }
        round.scan.keep_rows(&needed);
        let missing = needed.into_iter().filter(|s| is_missing(&round.scan, *s));
        let missing: Vec<Sequence> = missing.collect();
        for page in missing.chunks(SELECTION_ROWS_MAX) {
            page.iter().for_each(|s| round.scan.wait_for(*s));
            let what_for = RowsFor::Redistribution {
                queue: round.queue,
                asked: page.to_vec(),
            };
            self.requests
                .read_rows(step, what_for, round.queue, page.to_vec());
        }
        false
    }

    /// Whether the non-persistent messages of a parcel are in memory, which a move needs. If not, they are read.
    pub(super) fn has_bodies(
        &mut self,
        step: &mut Step<'_>,
        round: &mut Round,
        parcel: &Parcel,
    ) -> bool {
        let mut last_missing = None;
        for (key, _) in parcel.iter().filter(|(_, entry)| !entry.is_persistent()) {
            if let Some(message) = self.bodies.get(key.sequence).cloned() {
                // One that was only read ahead could be evicted before it has moved.
                self.bodies.recall(key.sequence, &message);
            } else {
                round.scan.wait_for(key.sequence);
                self.requests.fetch_for(
                    step,
                    FetchedFor::Redistribution,
                    round.queue,
                    key.sequence,
                );
                last_missing = Some(*key);
            }
        }
        if let Some(key) = last_missing {
            self.queues.read_ahead(self.bodies, step, round.queue, key);
        }
        last_missing.is_none()
    }
}
