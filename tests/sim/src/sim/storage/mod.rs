//! A Raft group of three or five voters whose disks lie, driven by one seed.
//!
//! A seed chooses the group, a queue manager's replicas or the definitions. Journal, log records, state file, fence and
//! `ferrymq_raft::voter` are the product's, on disks in memory. Elections, replication and changes of membership are a small model of
//! openraft. The disks of a minority suffer the faults in [`Damage`] while their node is down, and any node may lag, be cut off, be
//! killed or lose its power. A store that refuses to open is replaced by an empty one with a new id, once the others have a leader.
//!
//! The model has these limits:
//!
//! - After a power cut without a sign of damage, a voter waits for absent voters for a bounded time only. A run lets that time pass
//!   only if no such voter has a damaged disk: a write that is lost without a trace is survived only if another holder returns in time.
//! - A copy is put back by a program, which changes the identity or the change time of each file. A snapshot of a whole volume does not.
//!   The copy is at least a minute old.
//! - A node with damaged definitions refuses to start, and an operator lets it join again. If another voter has also seen damage,
//!   such as a torn write, that voter waits for the node, and the operator must force a recovery. The model plays the operator.
//! - Rows are in memory. They can be replaced by an older copy, but have no flipped bits. No snapshot is sent.

mod damage;
mod disk;
mod episodes;
mod group;
mod node;
mod raft;

use std::collections::BTreeMap;

pub use damage::Damage;

use super::Violation;

/// R2, R8: after a run, all voters have the same contents.
pub const SAME_CONTENTS: &str = "inv_r8_same_contents";
/// R9: the contents have every acknowledged value.
pub const NO_LOSS: &str = "inv_r9_no_loss";
/// R8: no two voters ever apply different entries, and no term has two leaders.
const ONE_HISTORY: &str = "inv_r8_one_history";
/// R10: the group recovers without an operator.
const RECOVERS: &str = "inv_r10_recovers";
/// S1: a store on a sound disk opens and works.
const SOUND_STORE: &str = "inv_s1_sound_store";

/// Which Raft group a run has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupKind {
    /// The replicas of a queue manager.
    Replicas,
    /// The definitions of a cluster.
    Definitions,
}

impl GroupKind {
    /// The group of a seed.
    #[must_use]
    pub const fn of(seed: u64) -> Self {
        if seed.is_multiple_of(2) {
            Self::Replicas
        } else {
            Self::Definitions
        }
    }
}

/// A protection that a run leaves out, to show that the invariants need it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Planted {
    /// A voter trusts whatever it finds on its disk.
    NoVoterRecovery,
    /// It also follows a leader that contradicts its applied entries.
    NoVoterRecoveryOrLeaderCheck,
}

/// Something that happened in a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Event {
    /// A put was acknowledged.
    Acknowledged,
    /// A leader was elected.
    Elected,
    /// A follower removed entries that a leader contradicted.
    Truncated,
    /// A fault changed the files of a node.
    Damaged(Damage),
    /// After this fault a store opened without an entry that it had stored.
    Forgot(Damage),
    /// Such a store and lagging ones were a majority, while every holder of an acknowledged entry was down.
    OnlyCopiesAbsent,
    /// A store opened in recovery.
    Recovering(ferrymq_raft::voter::Cause),
    /// A voter raised its term because it may have forgotten a vote.
    RaisedTerm,
    /// A voter stopped waiting for absent ones after a power cut.
    StoppedWaiting,
    /// A voter stopped because a leader contradicted its applied entries.
    Diverged,
    /// The definitions needed a forced recovery.
    Forced,
    /// A store refused to open and was replaced.
    Replaced,
    /// A node stopped in the middle of a write or sync.
    Interrupted,
    /// All nodes lost their power.
    PowerCutOnAll,
    /// A bare majority served after kills.
    ServedAfterKills,
}

/// How often each event happened, by group.
pub type Counts = BTreeMap<(GroupKind, Event), u64>;

/// What a run was.
#[derive(Debug)]
pub struct Outcome {
    /// The invariant that did not hold.
    pub violation: Option<Violation>,
    /// What happened, if it was asked for.
    pub trace: Vec<String>,
    /// How much happened.
    pub counts: Counts,
}

/// Runs a seed to its end.
#[must_use]
pub fn run(seed: u64, planted: Option<Planted>, trace: bool) -> Outcome {
    let mut group = group::Group::new(seed, planted, trace);
    let result = episodes::run(&mut group);
    group.outcome(result)
}
