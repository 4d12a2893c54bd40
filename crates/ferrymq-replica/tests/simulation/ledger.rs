//! What the engines were told, and the safety checks on it.

use std::collections::BTreeMap;

use bytes::Bytes;

use ferrymq_types::BodyId;

use crate::types::Vote;
use crate::{ReplicaStore, trace};

#[derive(Default)]
pub struct Ledger {
    /// The epoch and the body of each acknowledged put, by position.
    acknowledged: BTreeMap<u64, (u64, Bytes)>,
    /// The position at which each epoch began.
    takeovers: BTreeMap<u64, u64>,
    /// The elected replica of each term.
    leaders: BTreeMap<u64, u64>,
    /// The epoch of each node that runs an engine.
    engines: BTreeMap<u64, u64>,
    /// The last vote of each replica.
    votes: BTreeMap<u64, Vote>,
    highest_term: u64,
    are_roles_fixed: bool,
}

impl Ledger {
    pub fn last_acknowledged(&self) -> u64 {
        self.acknowledged.keys().next_back().copied().unwrap_or(0)
    }

    pub fn last_epoch(&self) -> u64 {
        self.takeovers.keys().next_back().copied().unwrap_or(0)
    }

    /// The node that runs the engine of the last epoch.
    pub fn active(&self) -> Option<u64> {
        let is_last = |node: &u64| self.engines[node] == self.last_epoch();
        self.engines.keys().copied().find(is_last)
    }

    /// From now on, an election or a stop of the engine fails the seed.
    pub fn fix_roles(&mut self) {
        self.are_roles_fixed = true;
    }

    pub fn voted(&mut self, voter: u64, vote: Vote) {
        if let Some(old) = self.votes.insert(voter, vote) {
            let is_kept = old.leader_id == vote.leader_id || old < vote;
            assert!(is_kept, "the vote {old} became {vote}");
        }
        let (term, replica) = (vote.leader_id.term, vote.leader_id.voted_for);
        if term > self.highest_term {
            self.highest_term = term;
            trace::count("election");
            trace::note(format_args!("term {term:x}"));
            assert!(!self.are_roles_fixed, "slowness caused an election");
        }
        if vote.committed {
            let first = *self.leaders.entry(term).or_insert(replica);
            assert_eq!(first, replica, "term {term:x} has two leaders");
        }
    }

    pub fn took_over(&mut self, node: u64, epoch: u64, position: u64, store: &ReplicaStore) {
        trace::count("takeover");
        trace::note(format_args!("begins epoch {epoch} after put {position}"));
        let earlier = self.takeovers.insert(epoch, position);
        assert!(earlier.is_none(), "epoch {epoch} has two engines");
        self.engines.insert(node, epoch);
        self.check_puts(store, epoch);
    }

    pub fn stopped(&mut self, node: u64, cause: &str) {
        if let Some(epoch) = self.engines.remove(&node) {
            trace::note(format_args!("epoch {epoch} ends: {cause}"));
            assert!(
                !self.are_roles_fixed,
                "slowness stopped the active replica: {cause}"
            );
        }
    }

    pub fn committed(&mut self, epoch: u64, position: u64, body: Bytes) {
        trace::count("commit");
        trace::note(format_args!("commits put {position}"));
        let earlier = self.acknowledged.insert(position, (epoch, body));
        assert!(earlier.is_none(), "two puts have position {position}");
        for (later, start) in self.takeovers.range(epoch + 1..) {
            assert!(position <= *start, "epoch {later} lacks put {position}");
        }
    }

    /// A forced switch gives up the puts after `position`. All earlier ones must survive.
    pub fn lose_after(&mut self, position: u64) {
        if !self.acknowledged.split_off(&(position + 1)).is_empty() {
            trace::count("lost puts");
        }
    }

    /// Checks that `store` has every put that was acknowledged in an epoch before `epoch_end`.
    pub fn check_puts(&self, store: &ReplicaStore, epoch_end: u64) {
        let reader = store.reader();
        for (position, (epoch, body)) in &self.acknowledged {
            let stored = reader.fetch_body(BodyId::new(*position)).unwrap();
            assert!(
                *epoch >= epoch_end || stored.as_ref() == Some(body),
                "acknowledged put {position} is lost"
            );
        }
    }
}
