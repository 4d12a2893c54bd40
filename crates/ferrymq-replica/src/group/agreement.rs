//! Which replicas have applied the same entries as this one, by their running checksums.
//!
//! Two replicas that differ do not know which of them is wrong, so they only stop working together. One ends as diverged when a
//! majority has confirmed the other.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;

/// Each with the index after the compared entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Compared {
    Equal(u64),
    /// The first comparison that failed.
    Different(u64),
}

/// By replica id.
#[derive(Debug, Default)]
pub(super) struct Agreement(Mutex<BTreeMap<u64, Compared>>);

impl Agreement {
    /// Records a comparison of the entries below `end`. Returns whether it shows a new difference.
    pub(super) fn record(&self, replica: u64, end: u64, is_equal: bool) -> bool {
        let mut all = self.0.lock();
        let compared = match all.get(&replica) {
            // Equal again only after a snapshot, which is past the difference.
            Some(Compared::Different(first)) if !is_equal || end < *first => return false,
            _ if is_equal => Compared::Equal(end),
            _ => Compared::Different(end),
        };
        all.insert(replica, compared);
        !is_equal
    }

    pub(super) fn retain(&self, keeps: impl Fn(u64) -> bool) {
        self.0.lock().retain(|replica, _| keeps(*replica));
    }

    pub(super) fn is_equal(&self, replica: u64) -> bool {
        matches!(self.0.lock().get(&replica), Some(Compared::Equal(_)))
    }

    pub(super) fn differs(&self, replica: u64) -> bool {
        self.is_outvoted_by(replica, u64::MAX)
    }

    /// Whether `replica` differs from this one within the entries below `confirmed_end`.
    pub(super) fn is_outvoted_by(&self, replica: u64, confirmed_end: u64) -> bool {
        matches!(self.0.lock().get(&replica), Some(Compared::Different(end)) if *end <= confirmed_end)
    }

    /// The end of the entries that a majority of `voters` has applied as this replica did, given its own id and end.
    pub(super) fn confirmed_end(&self, (id, own_end): (u64, u64), voters: &BTreeSet<u64>) -> u64 {
        let all = self.0.lock();
        let end = |voter: &u64| match all.get(voter) {
            _ if *voter == id => own_end,
            Some(Compared::Equal(end)) => *end,
            Some(Compared::Different(_)) | None => 0,
        };
        let mut ends: Vec<u64> = voters.iter().map(end).collect();
        ends.sort_unstable_by(|a, b| b.cmp(a));
        ends.get(voters.len() / 2).copied().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_majority_past_the_difference_decides() {
        let (agreement, voters) = (Agreement::default(), BTreeSet::from([1, 2, 3]));
        assert!(!agreement.record(2, 5, true));
        assert!(agreement.record(3, 8, false) && !agreement.record(3, 9, false));
        assert_eq!(agreement.confirmed_end((1, 9), &voters), 5);
        assert!(!agreement.is_outvoted_by(3, 7) && agreement.is_outvoted_by(3, 8));
        agreement.record(3, 6, true);
        assert!(agreement.differs(3));
        agreement.record(3, 20, true);
        assert!(agreement.is_equal(3));
    }
}
