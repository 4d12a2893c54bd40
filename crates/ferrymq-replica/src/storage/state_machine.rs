//! openraft's state machine traits over the queue manager's store.

use std::io;
use std::sync::Arc;

use futures::{Stream, TryStreamExt as _};
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use openraft::type_config::alias::SnapshotOf;
use openraft::{EntryPayload, OptionalSend};
use tokio::sync::watch;

use ferrymq_store::{StoreError, crash_point};

use super::applied_log;
use super::maintenance::{AfterCheckpoint, Request};
use super::shared::{Shared, Store};
use super::snapshot::SnapshotFiles;
use crate::types::{Entry, LogId, Reply, SnapshotMeta, StoredMembership, TypeConfig};

pub(super) type Snapshot = SnapshotOf<TypeConfig, SnapshotData>;

/// A snapshot as Raft holds it. That of the local store has no files until they are needed, so it pins no disk space.
#[derive(Debug)]
pub(crate) enum SnapshotData {
    Local(StateMachine),
    Received(Box<SnapshotFiles>),
}

impl SnapshotData {
    /// The files. For the local store they come from a fresh checkpoint, which may be newer than the one that Raft knows.
    pub(crate) async fn files(self) -> Result<SnapshotFiles, StoreError> {
        match self {
            Self::Local(machine) => {
                machine
                    .shared
                    .ask(|reply| Request::Checkpoint(AfterCheckpoint::Export(reply)))
                    .await
            }
            Self::Received(files) => Ok(*files),
        }
    }
}

/// A replica's state machine.
#[derive(Debug)]
pub(crate) struct StateMachine {
    shared: Arc<Shared>,
    _alive: Option<watch::Receiver<()>>,
}

impl StateMachine {
    pub(super) const fn new(shared: Arc<Shared>) -> Self {
        Self {
            shared,
            _alive: None,
        }
    }

    /// Keeps `alive` until it is dropped. Its snapshots do not.
    pub(crate) fn holding(self, alive: watch::Receiver<()>) -> Self {
        Self {
            _alive: Some(alive),
            ..self
        }
    }

    async fn apply_entry(&self, mut entry: Entry) -> Result<Reply, StoreError> {
        // The other replicas may commit an entry before it is written here, and its bodies need their places.
        let index = entry.log_id.index;
        self.shared
            .wait_for_writer(|log| !log.is_unwritten(index))
            .await?;
        if matches!(&entry.payload, EntryPayload::Normal(command) if command.is_unread()) {
            let read = self.shared.read(index..index + 1, 0).await?.pop();
            let read = read.filter(|read| read.log_id == entry.log_id);
            entry = read.ok_or_else(|| applied_log::missing(index))?;
        }
        // The lock is nearly always free, and a change of threads would add to the latency of every commit.
        if let Some(Some(store)) = self.shared.store.try_lock().as_deref_mut() {
            return apply(&self.shared, store, &entry);
        }
        self.shared
            .blocking(move |shared| shared.with_store(|store| apply(shared, store, &entry)))
            .await
    }

    async fn last_checkpoint(&self) -> io::Result<Snapshot> {
        let meta = self.shared.blocking(|shared| {
            Ok(shared
                .log
                .state_file()
                .state()
                .checkpoint
                .applied
                .meta
                .clone())
        });
        Ok(Snapshot {
            meta: meta.await.map_err(io::Error::other)?,
            snapshot: SnapshotData::Local(Self::new(self.shared.clone())),
        })
    }
}

fn apply(shared: &Shared, store: &mut Store, entry: &Entry) -> Result<Reply, StoreError> {
    // Stops the store while it is locked: no checkpoint may record a half-applied entry.
    let reply = applied_log::apply(store.store_mut(), entry)
        .inspect_err(|error| drop(shared.fail(error)))?;
    match (&reply, &entry.payload) {
        (Reply::Applied(state), _) => shared.state.lock().clone_from(state),
        (Reply::Skipped, EntryPayload::Normal(command)) => {
            tracing::info!(id = "FMQ9828I", qmgr = %shared.name, index = entry.log_id.index, "skipped {command}, which was never acknowledged: its engine had lost the lead");
        }
        (Reply::Skipped, _) => {}
    }
    if let EntryPayload::Membership(members) = &entry.payload {
        if members.get_joint_config().len() > 1 {
            crash_point("replica.joint_membership");
        } else if members.non_write_voter_ids().next().is_some() {
            crash_point("replica.learner_added");
        }
    }
    Ok(reply)
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let meta = self
            .shared
            .blocking(|shared| shared.with_store(|store| Ok(store.store().log().meta().clone())));
        let meta = meta.await.map_err(io::Error::other)?;
        Ok((meta.last_log_id, meta.last_membership))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let reply = self
                .apply_entry(entry)
                .await
                .map_err(|error| self.shared.fail(&error))?;
            if let Some(responder) = responder {
                responder.send(reply);
            }
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder> {
        Some(SnapshotBuilder {
            machine: Self::new(self.shared.clone()),
            forces_checkpoint: force,
        })
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder {
            machine: Self::new(self.shared.clone()),
            forces_checkpoint: true,
        }
    }

    async fn install_snapshot(
        &mut self,
        _meta: &SnapshotMeta,
        snapshot: SnapshotData,
    ) -> io::Result<()> {
        let files = Box::new(snapshot.files().await.map_err(io::Error::other)?);
        self.shared
            .ask(|reply| Request::Install(files, reply))
            .await
            .map_err(io::Error::other)
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(Some(self.last_checkpoint().await?)
            .filter(|snapshot| snapshot.meta.last_log_id.is_some()))
    }
}

/// Reports the last checkpoint to Raft as a snapshot.
#[derive(Debug)]
pub(crate) struct SnapshotBuilder {
    machine: StateMachine,
    forces_checkpoint: bool,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        if self.forces_checkpoint {
            let done = self
                .machine
                .shared
                .ask(|reply| Request::Checkpoint(AfterCheckpoint::Report(reply)));
            done.await.map_err(io::Error::other)?;
        }
        self.machine.last_checkpoint().await
    }
}
