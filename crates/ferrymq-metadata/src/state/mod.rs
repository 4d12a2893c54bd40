//! The state machine: definitions in memory, rows of them in a row store, snapshots of them in files.
//!
//! A batch of entries is applied in memory, written to the row store in one step together with how far it goes, and only then shown and
//! answered: what an engine uses is durable here as applied (rule U15).

mod rows;
mod snapshot;

use std::io;
use std::sync::Arc;

use futures::{Stream, StreamExt as _};
use openraft::storage::{
    EntryResponder, RaftSnapshotBuilder, RaftStateMachine, Snapshot, SnapshotMeta,
};
use openraft::type_config::alias::{SnapshotMetaOf, SnapshotOf};
use openraft::{EntryPayload, OptionalSend};
use tokio::sync::{oneshot, watch};
use tokio::task::spawn_blocking;

use ferrymq_objects::Definitions;
use ferrymq_proto::storage::FormatError;
use ferrymq_proto::storage_v1::DefinitionOutcome;
use ferrymq_store::{StoreError, crash_point};

use crate::codec::{self, Proposed};
use crate::config::APPLIED_AT_ONCE_MAX;
use crate::placements::Placements;
use crate::shortage::Shortage;
use crate::store::{StateBatch, StateStore};
use crate::types::{Reply, StoredMembership, TypeConfig};
use crate::users::Users;
use ferrymq_raft::LogId;
use ferrymq_store::with_cause;

use rows::{Applicable, Changes, Loader};
pub(crate) use snapshot::{SnapshotDirectory, SnapshotFile};

/// Definitions as of an index of the log.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AppliedDefinitions {
    /// The index of the last entry that was applied, commands or not; 0 before the first.
    pub index: u64,
    /// The definitions after it.
    pub definitions: Arc<Definitions>,
    /// The highest number that a node of the cluster has had; numbers are never used again.
    pub highest_node: u64,
}

/// The row store, and who waits for its end: Raft ends some of its tasks after it said that it has stopped.
#[derive(Debug)]
struct Held {
    // Dropped in this order.
    store: Arc<dyn StateStore>,
    shortage: Arc<Shortage>,
    _closed: oneshot::Sender<!>,
}

impl Held {
    fn write(&self, batch: &StateBatch) -> io::Result<()> {
        let written = self.shortage.wait_out(|| self.store.write(batch.clone()));
        written.map_err(|e| store_error(&e))
    }
}

/// The state machine.
#[derive(Debug)]
pub(crate) struct StateMachine {
    held: Arc<Held>,
    closed: Option<oneshot::Receiver<!>>,
    snapshots: Arc<SnapshotDirectory>,
    contents: Arc<Applicable>,
    shown: watch::Sender<AppliedDefinitions>,
    users: watch::Sender<Arc<Users>>,
    placements: watch::Sender<Arc<Placements>>,
}

fn store_error(error: &StoreError) -> io::Error {
    io::Error::other(with_cause(error))
}

/// Runs what waits for a disk, or takes long, on a thread that may.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    spawn_blocking(work).await.map_err(io::Error::other)?
}

fn needs_newer_release(index: u64, error: FormatError) -> io::Error {
    let cause = with_cause(&error);
    let text = format!("entry {index} needs a newer release; upgrade this node: {cause}");
    io::Error::new(io::ErrorKind::InvalidData, text)
}

fn apply_proposed(
    contents: &mut Applicable,
    index: u64,
    proposed: Proposed,
    changes: &mut Changes,
) -> Result<Option<DefinitionOutcome>, FormatError> {
    Ok(match proposed {
        Proposed::Command(command) => {
            contents.apply(index, &command, changes)?;
            contents.answer(&command)
        }
        Proposed::Plan(plan) => contents.apply_plan(index, &plan, changes)?,
        Proposed::User(replace) => Some(contents.replace_user(index, replace, changes)),
        Proposed::Placement(change) => Some(contents.place(index, &change, changes)),
        Proposed::Homes(cluster, wanted) => {
            Some(contents.change_homes(index, &cluster, &wanted, changes))
        }
        Proposed::RaisedVersion(version) => {
            contents.raise_version(version, changes);
            let words = Vec::new();
            Some(DefinitionOutcome { index, words })
        }
    })
}

impl StateMachine {
    /// Reads the rows.
    ///
    /// # Errors
    /// [`StoreError`]: they cannot be read or make no sense.
    pub(crate) fn open(
        store: Arc<dyn StateStore>,
        snapshots: Arc<SnapshotDirectory>,
        shortage: Arc<Shortage>,
    ) -> Result<Self, StoreError> {
        let mut loader = Loader::default();
        store.scan(&mut |key, value| loader.take(key, value))?;
        let contents = loader.finish()?.unwrap_or_default();
        let (shown, _) = watch::channel(AppliedDefinitions::default());
        let (close, closed) = oneshot::channel();
        let machine = Self {
            held: Arc::new(Held {
                store,
                shortage,
                _closed: close,
            }),
            closed: Some(closed),
            snapshots,
            contents: Arc::new(contents),
            shown,
            users: watch::Sender::default(),
            placements: watch::Sender::default(),
        };
        machine.show();
        Ok(machine)
    }

    /// Whether nothing was ever applied.
    pub(crate) fn is_pristine(&self) -> bool {
        self.contents.applied.is_none()
    }

    /// The last entry that was applied.
    pub(crate) fn applied(&self) -> Option<LogId> {
        self.contents.applied
    }

    /// Whether the row store has no room for a write. It rewrites one row with its current value.
    pub(crate) fn is_full(&self) -> bool {
        let mut changes = Changes::default();
        self.contents.note_state(&mut changes);
        let written = self.held.store.write(changes.into_batch());
        written.is_err_and(|error| error.is_no_space())
    }

    /// Ends, with an error, when the row store is let go. To be taken once.
    pub(crate) fn closed(&mut self) -> Option<oneshot::Receiver<!>> {
        self.closed.take()
    }

    /// Follows what is applied.
    pub(crate) fn watch(&self) -> watch::Receiver<AppliedDefinitions> {
        self.shown.subscribe()
    }

    /// Follows the users.
    pub(crate) fn watch_users(&self) -> watch::Receiver<Arc<Users>> {
        self.users.subscribe()
    }

    /// Follows the placements.
    pub(crate) fn watch_placements(&self) -> watch::Receiver<Arc<Placements>> {
        self.placements.subscribe()
    }

    fn show(&self) {
        let placements = Arc::clone(&self.contents.placements);
        self.placements.send_replace(placements);
        self.users.send_replace(Arc::clone(&self.contents.users));
        let index = self.contents.applied.map_or(0, |id| id.index);
        self.shown.send_modify(|shown| {
            shown.index = index;
            shown.definitions = Arc::clone(&self.contents.definitions);
            shown.highest_node = self.contents.highest_node;
        });
    }

    async fn write(&self, batch: StateBatch) -> io::Result<()> {
        let held = Arc::clone(&self.held);
        crash_point("raft.before_apply");
        blocking(move || held.write(&batch)).await?;
        crash_point("raft.after_apply");
        Ok(())
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok((self.contents.applied, self.contents.membership.clone()))
    }

    async fn apply<S>(&mut self, entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut chunks = entries.ready_chunks(APPLIED_AT_ONCE_MAX);
        while let Some(chunk) = chunks.next().await {
            let mut contents = Applicable::clone(&self.contents);
            let mut changes = Changes::default();
            let mut answers = Vec::new();
            for item in chunk {
                let (entry, responder) = item?;
                let mut reply = Reply::default();
                match &entry.payload {
                    EntryPayload::Blank => {}
                    EntryPayload::Normal(proposal) => {
                        let index = entry.log_id.index;
                        let proposed = codec::decode_proposal(&proposal.0);
                        let proposed = proposed.map_err(|e| needs_newer_release(index, e))?;
                        let is_long = matches!(proposed, Proposed::Plan(_));
                        let work = move || {
                            let outcome =
                                apply_proposed(&mut contents, index, proposed, &mut changes);
                            let outcome = outcome.map_err(|e| needs_newer_release(index, e))?;
                            Ok((contents, changes, Reply(outcome)))
                        };
                        (contents, changes, reply) = if is_long {
                            blocking(work).await?
                        } else {
                            work()?
                        };
                    }
                    EntryPayload::Membership(members) => {
                        let at = Some(entry.log_id);
                        contents.set_membership(StoredMembership::new(at, members.clone()));
                        contents.forget_departed(&mut changes);
                    }
                }
                contents.applied = Some(entry.log_id);
                answers.extend(responder.map(|responder| (responder, reply)));
            }
            contents.note_state(&mut changes);
            self.write(changes.into_batch()).await?;
            self.contents = Arc::new(contents);
            self.show();
            for (responder, reply) in answers {
                responder.send(reply);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder {
            contents: Arc::clone(&self.contents),
            snapshots: Arc::clone(&self.snapshots),
            shortage: Arc::clone(&self.held.shortage),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<TypeConfig>,
        snapshot: SnapshotFile,
    ) -> Result<(), io::Error> {
        crash_point("raft.before_install");
        let snapshots = Arc::clone(&self.snapshots);
        let held = Arc::clone(&self.held);
        let (last, membership) = (meta.last_log_id, meta.last_membership.clone());
        // The file first: if the rows are not written any more, the next start installs it from there (invariant R6).
        let contents = blocking(move || {
            let contents = snapshots.install(snapshot, last, &membership)?;
            crash_point("raft.during_install");
            let store = &held.store;
            let mut batch = StateBatch::default();
            store
                .scan(&mut |key, _| {
                    batch.deletes.push(key.to_vec());
                    Ok(())
                })
                .map_err(|e| store_error(&e))?;
            let mut changes = Changes::default();
            contents.note_state(&mut changes);
            batch.puts = changes.into_batch().puts;
            batch.puts.extend(contents.rows());
            held.write(&batch)?;
            Ok(contents)
        })
        .await?;
        crash_point("raft.after_install");
        self.contents = Arc::new(contents);
        self.show();
        Ok(())
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<SnapshotOf<TypeConfig, SnapshotFile>>, io::Error> {
        let snapshots = Arc::clone(&self.snapshots);
        let shortage = Arc::clone(&self.held.shortage);
        blocking(move || {
            let Some(file) = shortage.wait_out_snapshot(|| snapshots.current())? else {
                return Ok(None);
            };
            let contents = snapshots.read_current(&file)?;
            Ok(Some(described(&contents, file)))
        })
        .await
    }
}

fn described(contents: &Applicable, file: SnapshotFile) -> SnapshotOf<TypeConfig, SnapshotFile> {
    Snapshot {
        meta: SnapshotMeta {
            last_log_id: contents.applied,
            last_membership: contents.membership.clone(),
        },
        snapshot: file,
    }
}

/// Writes a snapshot of what the state machine was when this was made.
#[derive(Debug)]
pub(crate) struct SnapshotBuilder {
    contents: Arc<Applicable>,
    snapshots: Arc<SnapshotDirectory>,
    shortage: Arc<Shortage>,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> Result<SnapshotOf<TypeConfig, SnapshotFile>, io::Error> {
        let contents = Arc::clone(&self.contents);
        let snapshots = Arc::clone(&self.snapshots);
        let shortage = Arc::clone(&self.shortage);
        blocking(move || {
            let file = shortage.wait_out_snapshot(|| snapshots.write(&contents))?;
            Ok(described(&contents, file))
        })
        .await
    }
}
