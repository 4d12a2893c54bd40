//! Follows the commands that create and delete queue managers: starts single copies, and removes what is left of deleted ones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ferrymq_objects::{Definitions, QueueManager};
use ferrymq_proto::storage_v1::placement_proposal::Change;
use ferrymq_runtime::error::RunError;
use ferrymq_runtime::text::with_causes;
use ferrymq_types::{QueueManagerId, QueueManagerName};
use tokio::task::JoinHandle;
use tracing::{error, info};

use super::Replication;
use super::directory::ReplicaDirectory;
use crate::queue_managers::supervisor::{self, End};

/// A queue manager that is closed for longer is opened again: the node that was deleting it has failed.
const CLOSED_MAX: Duration = Duration::from_secs(20);

/// The single copies of this node, and its progress with deleted queue managers.
#[derive(Debug, Default)]
pub struct Hosting {
    /// Each supervisor ends when its queue manager gets `REPLICAS` or is deleted, and returns the engine if that runs.
    singles: BTreeMap<QueueManagerName, JoinHandle<Option<End>>>,
    /// The deleted queue managers of which nothing is left here.
    removed: BTreeSet<QueueManagerId>,
    /// The names whose old store could not be removed yet.
    blocked: BTreeSet<QueueManagerName>,
    /// When each token of a closed queue manager was first seen.
    closed_since: BTreeMap<u64, Instant>,
}

impl Hosting {
    /// Keeps single copy `id` running, or tries again to start it.
    pub(crate) fn supervise(
        &mut self,
        replication: &Replication,
        name: QueueManagerName,
        id: Option<QueueManagerId>,
        started: Result<End, RunError>,
    ) {
        let queue_managers = replication.queue_managers().clone();
        let supervisor = supervisor::supervise(queue_managers, name.clone(), id, started);
        let supervisor = replication.host().tasks().spawn(supervisor);
        self.singles.insert(name, supervisor);
    }

    /// Gives the supervisor of a single copy to the replica that it becomes.
    pub(super) fn take_single(
        &mut self,
        name: &QueueManagerName,
    ) -> Option<JoinHandle<Option<End>>> {
        self.singles.remove(name)
    }

    /// Whether a queue manager of the last [`Self::reconcile`] still exists, and no predecessor's store is in its way.
    pub(super) fn may_start(&self, replication: &Replication, defined: &QueueManager) -> bool {
        !self.blocked.contains(&defined.attributes.name)
            && !replication.host().is_deleted(Some(defined.attributes.id))
    }

    /// Brings this node in line with the definitions, and returns those. A deleted queue manager is removed before a new one of its
    /// name starts.
    pub(crate) async fn reconcile(&mut self, replication: &Replication) -> Arc<Definitions> {
        let host = replication.host();
        let (definitions, placements) =
            (host.metadata().definitions(), host.metadata().placements());
        self.remove_deleted(replication).await;
        for (name, defined) in &definitions.queue_managers {
            let id = defined.attributes.id;
            if defined.node == host.config().node_id()
                && !defined.attributes.is_replicated()
                && placements.is_created_by_command(id)
                && !self.singles.contains_key(name)
                && self.may_start(replication, defined)
            {
                self.start(replication, name, id).await;
            }
        }
        self.reopen_abandoned(replication, &definitions);
        definitions
    }

    /// Stops the deleted queue managers and removes their data. It must precede the start of a new one of the same name.
    pub(crate) async fn remove_deleted(&mut self, replication: &Replication) {
        let placements = replication.host().metadata().placements();
        for (id, name) in placements.deleted() {
            if !self.removed.contains(&id) {
                self.remove(replication, name, id).await;
            }
        }
    }

    async fn start(
        &mut self,
        replication: &Replication,
        name: &QueueManagerName,
        id: QueueManagerId,
    ) {
        let (queue_managers, own) = (replication.queue_managers().clone(), name.clone());
        let start = async move { supervisor::start_single(&queue_managers, &own).await };
        // In a task, so that the end of the node does not leave an engine half started.
        if let Ok(started) = replication.host().tasks().spawn(start).await {
            self.supervise(replication, name.clone(), Some(id), started);
        }
    }

    async fn remove(
        &mut self,
        replication: &Replication,
        name: QueueManagerName,
        id: QueueManagerId,
    ) {
        if let Some(supervisor) = self.singles.remove(&name) {
            drop(supervisor.await);
        }
        replication.registry().forget(&name).await;
        supervisor::stop_deleted(replication.queue_managers(), &name).await;
        let directory = ReplicaDirectory::new(replication.host().clone(), name.clone());
        match directory.run(move |it| it.delete_store_of(id)).await {
            Ok(had_store) => {
                if had_store {
                    info!(id = "FMQ9633I", qmgr = %name, "removed the data of the deleted queue manager");
                }
                self.blocked.remove(&name);
                self.removed.insert(id);
            }
            Err(cause) => {
                if self.blocked.insert(name.clone()) {
                    error!(
                        id = "FMQ9634E", qmgr = %name,
                        "cannot remove the data of the deleted queue manager, and will try again; check the disk: {}", with_causes(&cause)
                    );
                }
            }
        }
    }

    fn reopen_abandoned(&mut self, replication: &Replication, definitions: &Definitions) {
        let placements = replication.host().metadata().placements();
        let before = std::mem::take(&mut self.closed_since);
        for (name, defined) in &definitions.queue_managers {
            let id = defined.attributes.id;
            let Some(token) = placements.closed(id) else {
                continue;
            };
            let since = before.get(&token).copied().unwrap_or_else(Instant::now);
            if since.elapsed() < CLOSED_MAX {
                self.closed_since.insert(token, since);
            } else if replication.queue_managers().local(name).is_some() {
                let (host, name) = (replication.host().clone(), name.clone());
                replication.host().tasks().spawn(async move {
                    if let Ok(true) = host.change_placement(&name, id, Change::Reopen(token)).await {
                        info!(id = "FMQ9635I", qmgr = %name, "a deletion was interrupted; the queue manager is open again");
                    }
                });
            }
        }
    }
}
