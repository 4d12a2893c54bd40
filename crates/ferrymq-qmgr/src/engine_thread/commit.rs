//! How write sets become durable: on the local disk, or on a majority of replicas.

use ferrymq_engine::Engine;
use ferrymq_store::ReplyGate;
use ferrymq_types::{Position, WriteSet};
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

/// How much room there is for puts.
pub(super) struct Room {
    /// Puts are not slowed up to 0, and the most at 1.
    pub(super) slowdown: f64,
    pub(super) takes_puts: bool,
    /// It takes none, and only a checkpoint is needed to change that.
    pub(super) awaits_checkpoint: bool,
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
    /// full disk, the engine writes the older form until a later call succeeds.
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

    /// `uncommitted` is the bytes of open units of work.
    pub(super) fn room(&mut self, uncommitted: u64) -> Result<Room, String> {
        match self {
            Self::Local(local) => local.room(uncommitted),
            Self::Group(group) => Ok(group.room(uncommitted)),
        }
    }

    /// The last write set that readers of the store see.
    pub(super) fn readable(&self) -> Position {
        match self {
            Self::Local(local) => local.appended(),
            Self::Group(group) => group.committed(),
        }
    }

    pub(super) fn report(&self, condition: &Condition) {
        match self {
            Self::Local(local) => local.report(condition),
            Self::Group(group) => group.report(condition),
        }
    }

    /// When the guard of an idle journal is to be written.
    pub(super) fn guard_due(&self) -> Option<Instant> {
        match self {
            Self::Local(local) => local.guard_due(),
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
