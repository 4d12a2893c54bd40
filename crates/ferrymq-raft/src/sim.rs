//! What the simulator of storage faults needs from the store of either kind of group.

use std::collections::BTreeSet;
use std::fmt;

use ferrymq_journal::Disk;
use ferrymq_store::StoreError;

use crate::types::{self, Members, Node};
use crate::voter::{LogPoint, Voter};

/// A vote, as openraft stores it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Vote {
    /// Its term.
    pub term: u64,
    /// The candidate or leader.
    pub node: u64,
    /// Whether `node` was elected.
    pub committed: bool,
}

impl From<types::Vote> for Vote {
    fn from(vote: types::Vote) -> Self {
        Self {
            term: vote.leader_id.term,
            node: vote.leader_id.voted_for,
            committed: vote.committed,
        }
    }
}

impl From<Vote> for types::Vote {
    fn from(vote: Vote) -> Self {
        Self {
            committed: vote.committed,
            ..Self::new(vote.term, vote.node)
        }
    }
}

/// What an entry does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Payload {
    /// The first entry of a leader.
    Takeover,
    /// Adds a value to the contents.
    Put {
        /// The number of takeovers before it.
        epoch: u64,
        /// The number of puts before it.
        after: u64,
        /// Unique in a run.
        value: u64,
    },
    /// One set of voters, or two during a change.
    Voters(Vec<BTreeSet<u64>>),
}

/// A log entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Its term and index.
    pub id: LogPoint,
    /// What it does.
    pub payload: Payload,
}

/// The stored form of a value. Every fourth takes several blocks, so that a power cut can tear its record.
#[must_use]
pub fn body(value: u64) -> Vec<u8> {
    let words = if value.is_multiple_of(4) { 600 } else { 2 };
    value.to_le_bytes().repeat(words)
}

/// The value that [`body`] stored.
///
/// # Errors
/// [`StoreError::Failed`] if these are other bytes.
pub fn value_of(bytes: &[u8]) -> Result<u64, StoreError> {
    let value = bytes.first_chunk().map(|word| u64::from_le_bytes(*word));
    value
        .filter(|value| body(*value) == bytes)
        .ok_or_else(|| failed("a stored value has changed"))
}

/// The store of one voter of either Raft group. Each change is durable when its call returns, unless noted.
pub trait Store<D: Disk>: fmt::Debug {
    /// Its record of what it acknowledged.
    fn voter(&self) -> &Voter<D>;
    /// The vote that was found at the start.
    fn vote(&self) -> Vote;
    /// The log that was found at the start, from index 0 on.
    fn entries(&self) -> Result<Vec<Entry>, StoreError>;
    /// The number of applied entries.
    fn applied(&self) -> u64;
    /// The values that the applied entries have added.
    fn contents(&self) -> Result<Vec<u64>, StoreError>;
    /// Stores a vote.
    fn save_vote(&mut self, vote: Vote) -> Result<(), StoreError>;
    /// Adds entries to the log.
    fn append(&mut self, entries: &[Entry]) -> Result<(), StoreError>;
    /// Removes the entries after `kept`.
    fn truncate(&mut self, kept: Option<LogPoint>) -> Result<(), StoreError>;
    /// Applies the next committed entries. This need not be durable.
    fn apply(&mut self, entries: &[Entry]) -> Result<(), StoreError>;
    /// Does what the store does after a second without writes.
    fn idle(&mut self) -> Result<(), StoreError>;
    /// Makes the rows independent of the applied entries.
    fn checkpoint(&mut self) -> Result<(), StoreError>;
    /// Prepares an orderly stop.
    fn close(&mut self) -> Result<(), StoreError>;
}

/// The number of entries of a kind.
pub fn count(entries: &[Entry], is_counted: impl Fn(&Payload) -> bool) -> u64 {
    entries
        .iter()
        .filter(|entry| is_counted(&entry.payload))
        .count() as u64
}

/// An error of the simulated store itself.
pub fn failed(cause: impl ToString) -> StoreError {
    StoreError::Failed {
        cause: cause.to_string(),
    }
}

/// The membership of [`Payload::Voters`].
pub fn members<N: Node + Default>(sets: &[BTreeSet<u64>]) -> Members<N> {
    Members::new_with_defaults(sets.to_vec(), [])
}
