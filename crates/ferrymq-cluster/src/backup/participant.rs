//! One node's steps in a backup at a consistent cut. Dropping a participant resumes its channels and removes its unfinished part.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ferrymq_engine::request;
use ferrymq_objects::HomeTable;
use ferrymq_proto::admin_v1::{BackupPosition, BackupStep, JoinBackupRequest, JoinBackupResponse};
use ferrymq_runtime::engine_thread::handle::{PinCopy, QueueManagerHandle, WriteCopy};
use ferrymq_store::StoreError;
use ferrymq_types::{ClusterName, QueueManagerName, ReceiverRow};
use futures::StreamExt as _;
use futures::future::try_join_all;
use futures::stream::BoxStream;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tonic::{Status, Streaming};

use super::cut::{has_moved, has_same_members, home_tables};
use super::draft::{Draft, StoreCopy, check_absolute, refused};
use super::prepared::Prepared;
use super::{Cut, Freshness, blocking, cut, write_json};
use crate::queue_managers::LocalQueueManager;
use crate::replication::{Replication, copies};

/// Channels resume by themselves after this time, in case the coordinator hangs.
pub(super) const PAUSE_MAX: Duration = Duration::from_secs(10);

/// How often a standby checks whether it has reached the cut.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

pub type BackupResults = BoxStream<'static, Result<JoinBackupResponse, Status>>;

/// Runs the steps that another node sends, until its stream ends or this node stops.
pub fn join(replication: Arc<Replication>, steps: Streaming<JoinBackupRequest>) -> BackupResults {
    let stopping = replication.host().shutdown().clone().cancelled_owned();
    let state = (Participant::new(replication), steps);
    futures::stream::unfold(state, |(mut participant, mut steps)| async move {
        let step = steps.message().await.ok().flatten()?;
        let result = Box::pin(participant.run(step)).await;
        Some((result.map_err(Status::aborted), (participant, steps)))
    })
    .take_until(stopping)
    .boxed()
}

/// A queue manager whose receivers commit nothing.
struct Paused {
    handle: QueueManagerHandle,
    rows: Vec<ReceiverRow>,
    _resumes_on_drop: oneshot::Sender<()>,
}

impl Paused {
    async fn begin(local: LocalQueueManager) -> Result<Self, String> {
        let gate = local.channels.receiver_gate();
        let Ok(pause) = timeout(PAUSE_MAX, gate.pause()).await else {
            return Err(format!(
                "the channels of {} did not pause",
                local.handle.name()
            ));
        };
        let (resume, resumed) = oneshot::channel::<()>();
        tokio::spawn(async move {
            let _pause = pause;
            timeout(PAUSE_MAX, resumed).await
        });
        // The answer comes once the commits that had passed the gate are durable.
        let rows = receiver_rows(&local.handle).await?;
        Ok(Self {
            handle: local.handle,
            rows,
            _resumes_on_drop: resume,
        })
    }

    /// Proves the cut without a clock: the same engine still runs, and has received nothing.
    async fn end(self) -> Result<(), String> {
        if receiver_rows(&self.handle).await? == self.rows {
            return Ok(());
        }
        Err(format!(
            "a channel of {} ran or was changed during the cut",
            self.handle.name()
        ))
    }
}

async fn receiver_rows(handle: &QueueManagerHandle) -> Result<Vec<ReceiverRow>, String> {
    match handle.connect().ask(request::ChannelRows).await {
        Ok(rows) => Ok(rows.receivers),
        Err(_) => Err(format!("{} stopped or failed over", handle.name())),
    }
}

pub(super) struct Participant {
    replication: Arc<Replication>,
    paused: Vec<Paused>,
    /// As they were before the pause.
    homes: BTreeMap<ClusterName, Arc<HomeTable>>,
    prepared: Option<Prepared>,
    pinned: Vec<StoreCopy<WriteCopy>>,
    /// `None` on a node that only pauses channels.
    draft: Option<Draft>,
}

impl Participant {
    pub(super) fn new(replication: Arc<Replication>) -> Self {
        Self {
            replication,
            paused: Vec::new(),
            homes: BTreeMap::new(),
            prepared: None,
            pinned: Vec::new(),
            draft: None,
        }
    }

    pub(super) async fn run(
        &mut self,
        request: JoinBackupRequest,
    ) -> Result<JoinBackupResponse, String> {
        let mut names = Vec::new();
        for name in &request.queue_managers {
            names.push(QueueManagerName::new(name).map_err(|error| error.to_string())?);
        }
        let mut response = JoinBackupResponse::default();
        match request.step() {
            BackupStep::Unspecified => return Err("unknown step of a backup".to_owned()),
            BackupStep::Prepare => self.prepare(request, names).await?,
            BackupStep::Pause => {
                self.homes = home_tables(self.replication.host());
                let mut locals = self.replication.queue_managers().all_local();
                locals.retain(|local| names.contains(local.handle.name()));
                self.paused =
                    try_join_all(Vec::from_iter(locals.into_iter().map(Paused::begin))).await?;
            }
            BackupStep::Locate => {
                for paused in &self.paused {
                    response
                        .positions
                        .push(locate(&self.replication, &paused.handle).await?);
                }
            }
            BackupStep::Pin => {
                let mut pins = Vec::new();
                if let Some(prepared) = self.prepared.take() {
                    for copy in prepared.into_copies().await? {
                        pins.push(pin(&self.replication, copy, &request.positions));
                    }
                }
                self.pinned = try_join_all(pins).await?;
            }
            BackupStep::Resume => {
                let ends = Vec::from_iter(self.paused.drain(..).map(Paused::end));
                try_join_all(ends).await?;
            }
            BackupStep::Write => {
                let cut = Cut {
                    taken_ms: request.taken_ms,
                    nodes: request.nodes,
                };
                response.bytes = self.write(cut, names).await?;
            }
        }
        Ok(response)
    }

    async fn prepare(
        &mut self,
        request: JoinBackupRequest,
        names: Vec<QueueManagerName>,
    ) -> Result<(), String> {
        if request.directory.is_empty() {
            return Ok(());
        }
        let replication = self.replication.clone();
        let begun = blocking(move || {
            let directory = PathBuf::from(request.directory);
            check_absolute(&directory)?;
            if let Some(parent) = directory.parent().filter(|_| request.creates_parent) {
                create_shared(parent)?;
            }
            let draft = Draft::begin(replication, directory)?;
            let prepared = names.into_iter().map(|name| draft.prepare(name));
            let prepared = prepared.collect::<Result<Vec<_>, _>>()?;
            Ok((prepared, draft))
        });
        let (prepared, draft) = begun.await.map_err(|error| error.to_string())?;
        self.prepared = Some(Prepared::keep(&self.replication, prepared));
        self.draft = Some(draft);
        Ok(())
    }

    /// Writes this node's part, and returns its bytes. `all` are the queue managers of all parts.
    async fn write(&mut self, cut: Cut, all: Vec<QueueManagerName>) -> Result<u64, String> {
        let Some(mut draft) = self.draft.take() else {
            return Ok(0);
        };
        let host = self.replication.host().clone();
        // The definitions of any part must fit the stores of all parts.
        host.metadata()
            .current()
            .await
            .map_err(|error| error.to_string())?;
        let pinned = std::mem::take(&mut self.pinned);
        let homes = std::mem::take(&mut self.homes);
        let written = blocking(move || {
            draft.write_definitions()?;
            if !has_same_members(&host.metadata().definitions(), all) {
                let what = "a queue manager joined or was deleted during the backup";
                return Err(refused(draft.directory(), what));
            }
            let placements = host.metadata().placements();
            if homes
                .iter()
                .any(|(cluster, before)| has_moved(before, &placements.homes(cluster)))
            {
                let what = "a subscription or an ordered queue was moving to another member";
                return Err(refused(draft.directory(), what));
            }
            let mut copies = Vec::new();
            for copy in pinned {
                copies.push(Freshness {
                    qmgr: Some(copy.name().to_string()),
                    problem: None,
                });
                draft.write_store(copy)?;
            }
            copies.push(Freshness {
                qmgr: None,
                problem: None,
            });
            write_json(&draft.directory().join(cut::NAME), &cut)?;
            draft.finish(&copies)
        });
        Ok(written.await.map_err(|error| error.to_string())?.bytes())
    }
}

/// Nodes may share the file system. A missing parent is not created: it may be a volume that is not mounted.
fn create_shared(directory: &Path) -> Result<(), StoreError> {
    let created = match std::fs::create_dir(directory) {
        Err(error) if error.kind() != std::io::ErrorKind::AlreadyExists => Err(error),
        _ => ferrymq_journal::sync_parent(directory),
    };
    created.map_err(|e| StoreError::io("create", directory.display(), e))
}

/// The position that the copy of a paused queue manager must reach. A single copy is always there.
async fn locate(
    replication: &Replication,
    handle: &QueueManagerHandle,
) -> Result<BackupPosition, String> {
    let name = handle.name();
    let mut located = BackupPosition {
        queue_manager: name.to_string(),
        position: 0,
    };
    if handle.is_replicated() {
        let copy = copies::local(replication, name).await;
        located.position = copy
            .position
            .ok_or_else(|| format!("{name} stopped or failed over"))?;
    }
    Ok(located)
}

async fn pin(
    replication: &Replication,
    copy: StoreCopy<PinCopy>,
    positions: &[BackupPosition],
) -> Result<StoreCopy<WriteCopy>, String> {
    let name = copy.name().clone();
    let located = positions
        .iter()
        .find(|it| it.queue_manager == name.as_str());
    let wanted = located
        .ok_or_else(|| format!("{name} is not running"))?
        .position;
    let applied = || {
        replication
            .registry()
            .store(&name)
            .map_or(0, |store| store.state().position.get())
    };
    let caught_up = async {
        while applied() < wanted {
            sleep(POLL_INTERVAL).await;
        }
    };
    if timeout(PAUSE_MAX / 2, caught_up).await.is_err() {
        return Err(format!(
            "its replica of {name} lags; see `ferrymq replica status`"
        ));
    }
    blocking(move || copy.pin())
        .await
        .map_err(|error| error.to_string())
}
