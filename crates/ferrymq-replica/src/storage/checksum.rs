//! The running checksum of the applied entries, by which replicas find out that they have applied different things.
//!
//! It is a sum, so that a replica that began to count at a later entry can take over the checksum of another and continue from it.

use std::collections::VecDeque;

use openraft::EntryPayload;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::fence::AppliedState;
use crate::types::Entry;

/// For how many of the last entries the checksum is remembered.
const HISTORY: usize = 32 * 1024;

/// The checksum after one entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Checksum {
    /// The index of the first entry in the sum. It is above 0 in a store that was written by a release without checksums.
    pub(crate) origin: u64,
    /// The index after the last entry in the sum.
    pub(crate) end: u64,
    pub(crate) sum: u64,
}

/// The checksums after the last applied entries.
#[derive(Debug, Default)]
pub(crate) struct Checksums {
    latest: Checksum,
    /// The sums before the latest, oldest first.
    earlier: VecDeque<u64>,
}

impl Checksums {
    /// Continues from a checkpoint whose next entry is `end`.
    pub(crate) fn reset(&mut self, end: u64, stored: Option<Checksum>) {
        self.earlier.clear();
        self.latest = stored.unwrap_or(Checksum {
            origin: end,
            end,
            sum: 0,
        });
    }

    /// Adds the next entry, with its effect: the fence's verdict and the state after it.
    pub(super) fn add(&mut self, entry: &Entry, is_skipped: bool, state: &AppliedState) {
        let effect = [
            entry.log_id.leader_id.term,
            entry.log_id.index,
            u64::from(is_skipped),
            state.epoch.get(),
            state.position.get(),
        ];
        let seed = xxh3_64(effect.map(u64::to_le_bytes).as_flattened());
        let hash = match &entry.payload {
            EntryPayload::Normal(command) => xxh3_64_with_seed(command.bytes(), seed),
            EntryPayload::Blank | EntryPayload::Membership(_) => seed,
        };
        if self.earlier.len() == HISTORY {
            self.earlier.pop_front();
        }
        self.earlier.push_back(self.latest.sum);
        self.latest.sum = self.latest.sum.wrapping_add(hash);
        self.latest.end = entry.log_id.index + 1;
    }

    pub(crate) const fn latest(&self) -> Checksum {
        self.latest
    }

    /// The checksum of the entries below `end`, if it is remembered.
    pub(crate) fn at(&self, end: u64) -> Option<Checksum> {
        let age = usize::try_from(self.latest.end.checked_sub(end)?).ok()?;
        let sum = match age {
            0 => self.latest.sum,
            _ => self.earlier[self.earlier.len().checked_sub(age)?],
        };
        Some(Checksum {
            end,
            sum,
            ..self.latest
        })
    }

    /// Whether another replica's checksum equals this one's after the same entry. `None` if they cannot be compared yet.
    pub(crate) fn compare(&mut self, other: Checksum) -> Option<bool> {
        let own = self.at(other.end)?;
        if other.origin < own.origin {
            let missing = other.sum.wrapping_sub(own.sum);
            for sum in self.earlier.iter_mut().chain([&mut self.latest.sum]) {
                *sum = sum.wrapping_add(missing);
            }
            self.latest.origin = other.origin;
            return Some(true);
        }
        (other.origin == own.origin).then_some(other.sum == own.sum)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Command;
    use crate::types::LogId;

    /// Applies the entries `from..to`. The one at `odd` has other bytes.
    fn apply(checksums: &mut Checksums, from: u64, to: u64, odd: Option<u64>) {
        for index in from..to {
            let entry = Entry {
                log_id: LogId::new_term_index(1, index),
                payload: EntryPayload::Normal(Command::takeover(1 + u64::from(Some(index) == odd))),
            };
            checksums.add(&entry, false, &AppliedState::default());
        }
    }

    #[test]
    fn a_difference_shows_from_its_entry_on() {
        let (mut one, mut other) = <(Checksums, Checksums)>::default();
        apply(&mut one, 0, 9, None);
        apply(&mut other, 0, 12, Some(5));
        let compared = [5, 6, 9, 10].map(|end| one.compare(other.at(end).unwrap()));
        assert_eq!(compared, [Some(true), Some(false), Some(false), None]);
    }

    #[test]
    fn a_store_without_a_checksum_takes_over_an_older_one() {
        let (mut old, mut upgraded) = <(Checksums, Checksums)>::default();
        apply(&mut old, 0, 9, None);
        upgraded.reset(6, None);
        apply(&mut upgraded, 6, 12, None);
        assert_eq!(old.compare(upgraded.at(9).unwrap()), None);
        assert_eq!(upgraded.compare(old.latest()), Some(true));
        apply(&mut old, 9, 12, None);
        assert_eq!(old.latest(), upgraded.latest());
    }

    #[test]
    fn the_history_is_bounded() {
        let mut checksums = Checksums::default();
        apply(&mut checksums, 0, HISTORY as u64 + 1, None);
        assert!(checksums.at(0).is_none() && checksums.at(1).is_some());
    }
}
