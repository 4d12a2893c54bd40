//! Begins a group from one store: at conversion, and in a forced recovery.
//!
//! A group's id is its founding time in Unix seconds, stored as the high 32 bits of its Raft terms. Replicas refuse calls from
//! other groups, and a replica that finds a group with a higher id ends as outdated.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use ferrymq_types::{Epoch, Timestamp};
use openraft::storage::{RaftLogReader as _, RaftLogStorage as _, RaftLogStorageExt as _};
use openraft::{EntryPayload, LogIdOptionExt as _};

use crate::command::Command;
use crate::platform::unix_seconds;
use crate::storage::ReplicaStore;
use crate::types::{Entry, LogId, Members, ReplicaNode, Vote};

const TERM_BITS: u32 = 32;

/// Message ids contain the epoch, so a forced recovery skips the epochs that the lost replicas may have used.
const FORCED_EPOCH_STEP: u64 = 1_000_000;

/// How a replica gets its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// It continues in its group, or waits to be added to one if it is empty.
    Join,
    /// Unless it has a group, it founds one with the content of its store.
    Found,
    /// It founds a group that supersedes the old one. What only other replicas had is lost.
    Force,
}

/// The id of a replica's group; 0 until an empty replica is first called by a leader.
#[derive(Debug)]
pub(super) struct GroupId(AtomicU64);

impl GroupId {
    pub(super) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// The end of the second in which the group was founded, if a forced recovery precedes `epoch`.
    pub(super) fn forced_at(&self, epoch: Epoch) -> Option<Timestamp> {
        let founded = Timestamp::from_millis((self.get() + 1) * 1000);
        (epoch.get() >= FORCED_EPOCH_STEP).then_some(founded)
    }

    /// Joins `group` if the replica has none. Returns whether it is in `group`.
    pub(super) fn join(&self, group: u64) -> bool {
        match self
            .0
            .compare_exchange(0, group, Ordering::Relaxed, Ordering::Relaxed)
        {
            Ok(_) => group != 0,
            Err(current) => current == group,
        }
    }
}

/// Prepares the log before Raft starts. A new group's id is above `superseded`.
pub(super) async fn prepare(
    store: &ReplicaStore,
    node: u64,
    start: Start,
    superseded: u64,
) -> io::Result<GroupId> {
    let id = store.replica_id();
    let mut log = store.log();
    let last = log.get_log_state().await?.last_log_id;
    let vote = log.get_log_reader().await.read_vote().await?;
    let voted_term = vote.map_or(0, |vote| vote.leader_id.term);
    let mut term = voted_term.max(last.map_or(0, |id| id.leader_id.term));

    let founds = match start {
        // Content without a group is a conversion that a crash interrupted.
        Start::Join => term == 0 && store.state().epoch.get() > 0,
        Start::Found => term == 0,
        Start::Force => true,
    };
    if founds {
        let group = unix_seconds().max(superseded.max(term >> TERM_BITS) + 1);
        term = group
            .checked_mul(1 << TERM_BITS)
            .ok_or_else(|| io::Error::other("the system clock is past the year 2106"))?;
        let nodes = BTreeMap::from([(id, ReplicaNode { node })]);
        let members = Members::new(vec![BTreeSet::from([id])], nodes).map_err(io::Error::other)?;
        let mut payloads = vec![EntryPayload::Membership(members)];
        if start == Start::Force {
            payloads.push(EntryPayload::Normal(Command::takeover(FORCED_EPOCH_STEP)));
        }
        let entries = (last.next_index()..)
            .zip(payloads)
            .map(|(index, payload)| Entry {
                log_id: LogId::new_term_index(term, index),
                payload,
            });
        let entries: Vec<_> = entries.collect();
        log.blocking_append(entries)
            .await
            .map_err(io::Error::other)?;
        if start == Start::Force {
            store.trust().await?;
        }
        ferrymq_store::crash_point("replica.before_founding_vote");
    }
    // The vote comes last: a crash before it is repaired here, whereas a vote alone would be a group without members.
    if term > voted_term {
        log.save_vote(&Vote::new(term, id)).await?;
    }
    Ok(GroupId(AtomicU64::new(term >> TERM_BITS)))
}
