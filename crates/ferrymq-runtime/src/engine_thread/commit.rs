//! How write sets become durable: on the local disk, or on a majority of replicas.

use ferrymq_engine::Engine;
use ferrymq_store::{Pressure, ReplyGate};
use ferrymq_types::{Change, Position, WriteSet};
use tokio::time::Instant;

use super::group_commit::GroupCommit;
use super::local_commit::LocalCommit;
use super::{Condition, Held};
use crate::store_files::revision_of;

/// A result of the work that runs beside the engine's thread.
pub(super) enum Progress {
    Durable(Position),
    /// The leadership proofs up to this ticket have succeeded.
    Proved(u64),
}

/// Roughly the size of a write set in the journal.
pub(super) fn log_bytes(set: &WriteSet) -> u64 {
    let sizes = set.changes.iter().map(|change| match change {
        Change::SetBody { body, .. } => body.len() as u64,
        _ => 128,
    });
    sizes.sum()
}

/// How much room there is for puts, in the fullest journal that a commit needs.
#[derive(Debug, Clone, Copy)]
pub(super) struct Room {
    /// Puts are not slowed up to 0, and the most at 1.
    pub(super) slowdown: f64,
    /// No journal or disk is full. This decides on the messages that the engine makes itself.
    pub(super) takes_puts: bool,
    pub(super) is_disk_full: bool,
    /// The bytes that puts may take. The rest of the journal is the reserve of gets and commits.
    pub(super) free: u64,
    /// The size of the journal.
    pub(super) limit: u64,
    /// A checkpoint is due that makes more room.
    pub(super) checkpoint_helps: bool,
    pub(super) is_of_standby: bool,
}

impl Room {
    pub(super) fn new(journal: Pressure, takes_puts: bool, is_disk_full: bool) -> Self {
        let is_stalled = !takes_puts && !journal.awaits_commits();
        Self {
            slowdown: journal.slowdown(),
            takes_puts,
            is_disk_full,
            free: if takes_puts { journal.room() } else { 0 },
            limit: journal.limit,
            checkpoint_helps: !is_disk_full && (is_stalled || journal.used >= journal.limit / 2),
            is_of_standby: false,
        }
    }

    /// The free bytes and half of the reserve; 0 if none are free.
    pub(super) const fn with_overdraft(&self) -> u64 {
        match self.free {
            0 => 0,
            free => free + self.limit / 20,
        }
    }
}

/// Any error ends the engine.
pub(super) enum Commit {
    Local(Box<LocalCommit>),
    Group(Box<GroupCommit>),
}

impl Commit {
    /// Removes the write sets that can be taken now. The engine may reuse their memory.
    pub(super) fn submit(
        &mut self,
        sets: &mut Vec<WriteSet>,
        gate: &mut ReplyGate<Held>,
        engine: &mut Engine,
    ) -> Result<(), String> {
        match self {
            Self::Local(local) => local.append(sets, |set| engine.recycle(set)),
            Self::Group(group) => group.submit(sets, gate, |set| engine.recycle(set)),
        }
    }

    /// Raises the store's format, and then lets the engine write the fields of command version `version`. After a failure, as on a
    /// full disk, a later call tries again.
    pub(super) fn enable_fields(&self, version: u32, engine: &mut Engine) {
        let revision = revision_of(version);
        let raised = match self {
            _ if revision <= revision_of(engine.command_version()) => Ok(()),
            Self::Local(local) => local.raise_revision(revision),
            Self::Group(group) => group.store().raise_revision(revision),
        };
        match raised {
            Ok(()) => engine.raise_command_version(version),
            Err(error) => tracing::debug!(%error, "cannot raise the store's format yet"),
        }
    }

    /// Counts what the engine has accepted and may still write.
    pub(super) fn room(&mut self, engine: &Engine) -> Result<Room, String> {
        let uncommitted = engine.unit_of_work_bytes();
        match self {
            Self::Local(local) => local.room(uncommitted, engine.extra_reserve()),
            Self::Group(group) => Ok(group.room(uncommitted, engine.extra_reserve())),
        }
    }

    /// The last write set that readers of the store see.
    pub(super) fn readable(&self) -> Position {
        match self {
            Self::Local(local) => local.appended(),
            Self::Group(group) => group.committed,
        }
    }

    /// `shortage` is why puts wait although no store is full.
    pub(super) fn report(&self, condition: &Condition, shortage: Option<String>) {
        match self {
            Self::Local(local) => local.report(condition, shortage),
            Self::Group(group) => group.report(condition, shortage),
        }
    }

    /// When write sets that gather are to be submitted.
    pub(super) fn batch_due(&self) -> Option<Instant> {
        match self {
            Self::Local(_) => None,
            Self::Group(group) => group.batch_due,
        }
    }

    /// When the guard of an idle journal is to be written.
    pub(super) fn guard_due(&self) -> Option<Instant> {
        match self {
            Self::Local(local) => local.guard_due,
            Self::Group(_) => None,
        }
    }

    /// Does upkeep of a single copy. A replica's store looks after itself.
    pub(super) fn if_local(
        &mut self,
        work: fn(&mut LocalCommit) -> Result<(), String>,
    ) -> Result<(), String> {
        match self {
            Self::Local(local) => work(local),
            Self::Group(_) => Ok(()),
        }
    }

    pub(super) fn poll(&mut self) -> Option<Result<Progress, String>> {
        match self {
            Self::Local(local) => local.poll(),
            Self::Group(group) => group.poll(),
        }
    }

    /// Cancel-safe.
    pub(super) async fn next(&mut self) -> Result<Progress, String> {
        match self {
            Self::Local(local) => local.next().await,
            Self::Group(group) => group.next().await,
        }
    }
}
