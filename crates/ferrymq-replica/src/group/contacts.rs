//! What a leader has learned from its calls to other replicas, beyond what openraft tracks.

use std::collections::{BTreeMap, BTreeSet};

use openraft::raft::AppendError;
use parking_lot::Mutex;

use super::wire::Appended;

/// The write rate during a replica's third snapshot in a row, in bytes per second. It halves with each further one.
const CATCH_UP_RATE_FIRST: u64 = 32 << 20;
/// A replica that is slower than this does not hold the group back any further.
const CATCH_UP_RATE_MIN: u64 = 1 << 20;

pub(super) const REVERTED: &str =
    "it lacks entries that it had acknowledged, so its directory is damaged or an older copy";

#[derive(Debug, Default)]
struct Contact {
    /// The leader's term and the highest index acknowledged in it.
    acknowledged: Option<(u64, u64)>,
    reverted: bool,
    /// How its stored contents differ from those of a majority.
    diverged: Option<String>,
    /// Its stored contents differ from the leader's, and no majority has decided which are right.
    is_disputed: bool,
    /// Snapshots installed since the replica last was in sync or a transfer failed.
    snapshots: u32,
    problem: Option<String>,
    /// How often a stream of entries or a snapshot has failed.
    interruptions: u64,
}

/// By replica id.
#[derive(Debug, Default)]
pub(super) struct Contacts(Mutex<BTreeMap<u64, Contact>>);

impl Contacts {
    fn with<T>(&self, replica: u64, change: impl FnOnce(&mut Contact) -> T) -> T {
        change(self.0.lock().entry(replica).or_default())
    }

    /// Records a response. A replica that has lost acknowledged entries may also have lost its vote, so none of its responses
    /// count from then on.
    pub(super) fn check(&self, replica: u64, term: u64, result: &Appended) -> Result<(), String> {
        self.with(replica, |contact| {
            match result {
                Ok(matched) => {
                    let matched = matched.map(|id| (term, id.index));
                    contact.acknowledged = contact.acknowledged.max(matched);
                }
                Err(AppendError::Conflict {
                    log_id: missing, ..
                }) => {
                    contact.reverted |= contact
                        .acknowledged
                        .is_some_and(|(in_term, index)| in_term == term && index >= missing.index);
                }
                Err(AppendError::HigherVote(_)) => return Ok(()),
            }
            if contact.reverted {
                return Err(REVERTED.to_owned());
            }
            contact.diverged.clone().map_or(Ok(()), Err)
        })
    }

    /// The replicas whose responses no longer count.
    pub(super) fn rejected(&self) -> Vec<u64> {
        let contacts = self.0.lock();
        let rejected = contacts
            .iter()
            .filter(|(_, contact)| contact.reverted || contact.diverged.is_some());
        rejected.map(|(replica, _)| *replica).collect()
    }

    pub(super) fn set_diverged(&self, replica: u64, cause: String) {
        self.with(replica, |contact| contact.diverged = Some(cause));
    }

    pub(super) fn diverged(&self) -> Vec<(u64, String)> {
        let contacts = self.0.lock();
        let causes = contacts
            .iter()
            .map(|(replica, contact)| Some((*replica, contact.diverged.clone()?)));
        causes.flatten().collect()
    }

    pub(super) fn set_disputed(&self, replicas: &BTreeSet<u64>) {
        for (replica, contact) in self.0.lock().iter_mut() {
            contact.is_disputed = replicas.contains(replica);
        }
    }

    pub(super) fn is_disputed(&self, replica: u64) -> bool {
        self.with(replica, |contact| contact.is_disputed)
    }

    /// Why the replica's acknowledgements are worthless.
    pub(super) fn rejection(&self, replica: u64) -> Option<String> {
        self.with(replica, |contact| {
            let reverted = contact.reverted.then(|| REVERTED.to_owned());
            contact.diverged.clone().or(reverted)
        })
    }

    pub(super) fn problem(&self, replica: u64) -> Option<String> {
        self.with(replica, |contact| contact.problem.clone())
    }

    pub(super) fn set_problem(&self, replica: u64, problem: Option<String>) {
        self.with(replica, |contact| {
            contact.interruptions += u64::from(problem.is_some());
            contact.problem = problem;
        });
    }

    /// Rises with each restart of the replica, even one that is too quick to show in the status.
    pub(super) fn interruptions(&self, replica: u64) -> u64 {
        self.with(replica, |contact| contact.interruptions)
    }

    pub(super) fn count_snapshot(&self, replica: u64) {
        self.with(replica, |contact| contact.snapshots += 1);
    }

    /// Stops slowing writes for the replicas that are no longer catching up.
    pub(super) fn retain_catch_up(&self, is_catching_up: impl Fn(u64) -> bool) {
        for (replica, contact) in self.0.lock().iter_mut() {
            if !is_catching_up(*replica) {
                contact.snapshots = 0;
            }
        }
    }

    /// The limit on writes in bytes per second, if the log is purged faster than a replica installs snapshots.
    pub(super) fn write_rate_max(&self) -> Option<u64> {
        let snapshots = self
            .0
            .lock()
            .values()
            .map(|contact| contact.snapshots)
            .max()?;
        let rate = CATCH_UP_RATE_FIRST.unbounded_shr(snapshots.checked_sub(2)?);
        Some(rate.max(CATCH_UP_RATE_MIN))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::LogId;

    #[test]
    fn only_a_conflict_at_an_entry_acknowledged_in_the_same_term_is_a_reversion() {
        let conflict = |index| {
            Err(AppendError::Conflict {
                log_id: LogId::new_term_index(1, index),
                hint: None,
            })
        };
        let matched = Ok(Some(LogId::new_term_index(1, 10)));
        let contacts = Contacts::default();
        assert!(contacts.check(7, 1, &matched).is_ok());
        assert!(contacts.check(7, 1, &conflict(11)).is_ok());
        assert!(contacts.check(7, 3, &conflict(9)).is_ok());
        assert!(contacts.check(7, 1, &conflict(10)).is_err());
        assert!(contacts.check(7, 1, &matched).is_err());
        assert_eq!(contacts.rejected(), [7]);
    }

    #[test]
    fn repeated_snapshots_halve_the_write_rate_down_to_a_floor() {
        let contacts = Contacts::default();
        let mut rates = Vec::new();
        for _ in 0..8 {
            contacts.count_snapshot(7);
            rates.push(contacts.write_rate_max().map_or(0, |rate| rate >> 20));
        }
        assert_eq!(rates, [0, 32, 16, 8, 4, 2, 1, 1]);
        contacts.retain_catch_up(|_| false);
        assert_eq!(contacts.write_rate_max(), None);
    }
}
