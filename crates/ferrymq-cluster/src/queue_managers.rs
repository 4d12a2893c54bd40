//! The queue managers that run on this node, with their channels.

pub mod announcements;
mod closable;
pub mod closed_objects;
mod fence;
pub mod supervisor;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ferrymq_engine::request;
use ferrymq_metadata::AppliedDefinitions;
use ferrymq_objects::{Action, Clusters, Command, Definitions, QueueManager};
use ferrymq_runtime::engine_thread::Condition;
use ferrymq_runtime::engine_thread::handle::QueueManagerHandle;
use ferrymq_runtime::home_view::HomeView;
use ferrymq_runtime::host::Host;
use ferrymq_runtime::ids;
use ferrymq_types::{QueueManagerName, ReasonCode};
use parking_lot::RwLock;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;
use tracing::{error, info};

use crate::channels::ChannelInitiator;
pub use closable::Closable;
use closed_objects::ClosedObjects;

/// How long a definition may take from the leader to the queue manager that it concerns.
pub const APPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// A queue manager that runs here.
#[derive(Debug, Clone)]
pub struct LocalQueueManager {
    pub handle: QueueManagerHandle,
    pub channels: Arc<ChannelInitiator>,
    pub condition: Arc<Condition>,
}

/// The definitions that a queue manager was given last, and its clusters in them.
struct Served {
    definitions: Arc<Definitions>,
    clusters: Arc<Clusters>,
}

impl Served {
    /// Keeps the `Arc` of `current` if it is still right. All cluster queues are read only after a change to the clusters, and not on a network thread. `None` if the node stops.
    async fn after(
        before: Option<Self>,
        definitions: &Arc<Definitions>,
        own: &Arc<QueueManager>,
        current: &Arc<Clusters>,
    ) -> Option<Self> {
        let (definitions, own, mut clusters) = (definitions.clone(), own.clone(), current.clone());
        if before.is_some_and(|it| {
            Arc::ptr_eq(&it.clusters, current) && definitions.has_same_clusters(&it.definitions)
        }) {
            return Some(Self {
                definitions,
                clusters,
            });
        }
        let read = move || {
            let new = definitions.clusters_of(&own);
            if new != *clusters {
                clusters = Arc::new(new);
            }
            Self {
                definitions,
                clusters,
            }
        };
        spawn_blocking(read).await.ok()
    }
}

/// Tells a queue manager the definitions of the others, whose aliases, remote queues and subscriptions may lead to its own queues.
fn serve_others(handle: &QueueManagerHandle, definitions: &Definitions) {
    let all = definitions.queue_managers.values();
    let others = all.filter(|it| it.attributes.name != *handle.name());
    let request = request::SetOthers(others.cloned().collect());
    handle.connect().tell(request);
}

/// The running queue managers: single copies, and replicas while they are active.
#[derive(Debug)]
pub struct QueueManagers {
    host: Arc<Host>,
    local: RwLock<BTreeMap<QueueManagerName, LocalQueueManager>>,
    /// The index of the last command that every local queue manager has.
    served: watch::Sender<u64>,
    /// Ends [`Self::follow_definitions`]. After a stop during the start, the scripts of single copies still need definitions to finish.
    quiescing: CancellationToken,
    /// The queue managers that are down, and why. Changes with every start and failure.
    failed: watch::Sender<BTreeMap<QueueManagerName, String>>,
    /// Held while a queue manager is restarted.
    restarting: tokio::sync::Mutex<()>,
    closed_objects: ClosedObjects,
}

impl QueueManagers {
    pub fn new(host: Arc<Host>) -> Self {
        Self {
            host,
            local: RwLock::default(),
            served: watch::Sender::new(0),
            quiescing: CancellationToken::new(),
            failed: watch::Sender::default(),
            restarting: tokio::sync::Mutex::default(),
            closed_objects: ClosedObjects::default(),
        }
    }

    pub fn host(&self) -> &Arc<Host> {
        &self.host
    }

    pub const fn closed_objects(&self) -> &ClosedObjects {
        &self.closed_objects
    }

    /// The definitions that the running queue managers have.
    pub fn definitions(&self) -> Vec<Arc<QueueManager>> {
        self.all_local()
            .iter()
            .map(|local| local.handle.objects())
            .collect()
    }

    /// The queue managers that are down, and why.
    pub fn failures(&self) -> BTreeMap<QueueManagerName, String> {
        self.failed.borrow().clone()
    }

    /// Changes when a queue manager starts or ends here.
    pub fn role_changes(&self) -> watch::Receiver<BTreeMap<QueueManagerName, String>> {
        self.failed.subscribe()
    }

    /// The queue managers that run here.
    pub fn all_local(&self) -> Vec<LocalQueueManager> {
        let local = self.local.read();
        local.values().cloned().collect()
    }

    /// A queue manager that runs here.
    pub fn local(&self, name: &QueueManagerName) -> Option<LocalQueueManager> {
        let local = self.local.read();
        local.get(name).cloned()
    }

    /// Why a queue manager is down, if one is.
    pub fn failure(&self) -> Option<String> {
        self.failed.borrow().values().next().cloned()
    }

    /// Queue managers that a sender may mean.
    pub fn initiators_for(&self, partner: Option<&QueueManagerName>) -> Vec<Arc<ChannelInitiator>> {
        if self.host.is_stopping() || self.host.is_removed() {
            return Vec::new();
        }
        self.all_local()
            .into_iter()
            .filter(|local| partner.is_none_or(|p| p == local.handle.name()))
            .filter(|local| !self.host.is_closed(&local.handle.objects()))
            .map(|local| local.channels)
            .collect()
    }

    /// Gives every local queue manager the definitions as they are applied.
    pub(crate) fn follow_definitions(self: &Arc<Self>) {
        let this = self.clone();
        let mut definitions = self.host.metadata().watch();
        self.host.tasks().spawn(async move {
            let mut served = BTreeMap::new();
            let mut deleted = BTreeSet::new();
            let mut restarts = this.failed.subscribe();
            loop {
                let current = definitions.borrow_and_update().clone();
                this.serve_definitions(&current, &mut served).await;
                this.serve_deletions(&mut deleted);
                tokio::select! {
                    () = this.quiescing.cancelled() => return,
                    changed = definitions.changed() => if changed.is_err() { return },
                    _ = restarts.changed() => {
                        served.clear();
                        deleted.clear();
                    }
                }
            }
        });
    }

    /// Tells the local queue managers which others were deleted, unless that is still `told`.
    fn serve_deletions(&self, told: &mut BTreeSet<QueueManagerName>) {
        // In this order: a name that was given again meanwhile must not count.
        let placements = self.host.metadata().placements();
        let names = placements.deleted().map(|(_, name)| name);
        let names = BTreeSet::from_iter(names.filter(|name| self.host.id_of(name).is_none()));
        if names != *told {
            for local in self.all_local() {
                let request = request::SetDeleted(names.clone());
                local.handle.connect().tell(request);
            }
            *told = names;
        }
    }

    async fn serve_definitions(
        self: &Arc<Self>,
        applied: &AppliedDefinitions,
        served: &mut BTreeMap<QueueManagerName, Served>,
    ) {
        let mut earlier = std::mem::take(served);
        let mut replaced = Vec::new();
        let locals = self.all_local();
        for local in &locals {
            let name = local.handle.name();
            let Some(own) = applied.definitions.queue_managers.get(name) else {
                continue;
            };
            // A deleted queue manager that has yet to stop must not get the definitions of a new one of its name.
            if own.attributes.id != local.handle.objects().attributes.id {
                continue;
            }
            let (before, current) = (earlier.remove(name), local.handle.objects());
            let given = before
                .as_ref()
                .and_then(|it| it.definitions.queue_managers.get(name));
            let is_served =
                Arc::ptr_eq(own, &current) || given.is_some_and(|it| Arc::ptr_eq(it, own));
            let Some(now) =
                Served::after(before, &applied.definitions, own, &current.clusters).await
            else {
                return;
            };
            let clusters = now.clusters.clone();
            serve_others(&local.handle, &applied.definitions);
            served.insert(name.clone(), now);
            if is_served && Arc::ptr_eq(&current.clusters, &clusters) {
                continue;
            }
            let mut objects = own.clone();
            if !Arc::ptr_eq(&objects.clusters, &clusters) {
                Arc::make_mut(&mut objects).clusters = clusters;
            }
            replaced.push(current);
            if let Err(failure) = local
                .handle
                .set_objects(objects.clone(), applied.index)
                .await
            {
                // The next active replica, or the node's next run, starts with them.
                if local.handle.is_replicated() || self.host.is_stopping() {
                    continue;
                }
                error!(
                    id = "FMQ9041E", qmgr = %local.handle.name(),
                    "new definitions did not reach the queue manager: {}", failure.reason
                );
                continue;
            }
            // A new command version changes every queue manager. It follows the definitions, which a successor must then have too.
            let version = applied.definitions.command_version;
            local.handle.set_command_version(version);
            local.channels.definitions_changed(&objects);
        }
        // Finding the ordered queues, and freeing the old clusters, can pass over all queues.
        let (this, applied) = (self.clone(), applied.clone());
        let finish = move || {
            for local in &locals {
                this.serve_homes(&local.handle, &applied);
            }
            this.served.send_replace(applied.index);
            drop(replaced);
        };
        // A failure means that the node stops.
        drop(spawn_blocking(finish).await);
    }

    /// Gives a queue manager that has the definitions `applied` the homes of its uniform cluster.
    fn serve_homes(&self, handle: &QueueManagerHandle, applied: &AppliedDefinitions) {
        // It may have started with newer ones.
        if applied.index <= handle.homes().index() {
            return;
        }
        let (objects, before) = (handle.objects(), handle.homes().view());
        let cluster = objects.attributes.uniform_cluster();
        let view = cluster.map(|cluster| {
            let table = self.host.metadata().placements().homes(&cluster);
            HomeView::new(cluster, table, objects, before.as_deref())
        });
        handle.set_homes(view, applied.index);
    }

    /// The index of the last command that every local queue manager has; 0 at the very start.
    pub fn served(&self) -> u64 {
        *self.served.borrow()
    }

    /// Waits until every local queue manager has the command at `index`.
    pub async fn wait_served(&self, index: u64) -> bool {
        self.wait_served_for(index, APPLY_TIMEOUT).await
    }

    pub async fn wait_served_for(&self, index: u64, time: Duration) -> bool {
        let mut served = self.served.subscribe();
        let wait = served.wait_for(|at| *at >= index);
        matches!(tokio::time::timeout(time, wait).await, Ok(Ok(_)))
    }

    /// Lets queue managers quiesce, before what serves clients ends.
    pub fn quiesce(&self) {
        self.quiescing.cancel();
        for local in self.all_local() {
            local.handle.quiesce();
        }
    }

    /// Ends all channels in good order. Receivers need their listener for that.
    pub async fn stop_channels(&self) {
        let locals = self.all_local();
        for local in &locals {
            local.channels.quiesce();
        }
        // Channels finish their batch; whoever does not answer in time is backed out by recovery or at the next bind.
        let quiesced = tokio::time::timeout(Duration::from_secs(5), self.wait_channels(&locals));
        if quiesced.await.is_err() {
            info!(
                id = "FMQ9042I",
                "some channels did not end in time; their batches are settled at the next start"
            );
            for local in &locals {
                local.channels.break_off();
            }
            // They say what is lost with them.
            drop(tokio::time::timeout(Duration::from_secs(1), self.wait_channels(&locals)).await);
        }
        let saves = locals
            .iter()
            .map(|local| local.channels.save_state(Duration::from_secs(10)));
        futures::future::join_all(Vec::from_iter(saves)).await;
    }

    pub(crate) async fn wait_channels(&self, locals: &[LocalQueueManager]) {
        while locals.iter().any(|local| local.channels.any_active()) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// The queue managers that run or have a standby on this node: those of `node.qmgrs` first, then by name. The order does not
    /// depend on where they are active.
    pub fn present(&self) -> Vec<Arc<QueueManager>> {
        let own = &self.host.config().node;
        let definitions = self.host.metadata().definitions();
        let all = definitions.queue_managers.iter();
        let mut present: Vec<_> = all
            .filter_map(|(name, defined)| match self.local(name) {
                Some(local) => Some(local.handle.objects()),
                None => defined
                    .attributes
                    .replicas()
                    .contains(&own.name)
                    .then(|| defined.clone()),
            })
            .collect();
        present.sort_by_key(|objects| !self.host.is_configured(&objects.attributes.name));
        present
    }

    /// Alters an object of a queue manager of this node on behalf of a program: proposed, applied everywhere, and done when the
    /// queue manager has it.
    pub async fn alter(
        &self,
        queue_manager: &QueueManagerName,
        action: Action,
    ) -> Result<(), ReasonCode> {
        self.alter_anywhere(queue_manager, action).await?;
        match self.local(queue_manager) {
            Some(local) if local.handle.confirm().await => Ok(()),
            _ => Err(ReasonCode::IN_DOUBT),
        }
    }

    /// Alters an object of any queue manager, running or not. Done when the queue managers of this node have the change.
    pub async fn alter_anywhere(
        &self,
        queue_manager: &QueueManagerName,
        action: Action,
    ) -> Result<(), ReasonCode> {
        let request = ids::random().map_err(|failure| failure.reason)?;
        let now = self.host.clock().now();
        let command = Command::new(queue_manager.clone(), now, request, None, action);
        let committed = self.host.metadata().propose(&command).await;
        let committed = committed.map_err(|error| error.reason())?;
        if self.wait_served(committed.index).await {
            Ok(())
        } else {
            Err(ReasonCode::IN_DOUBT)
        }
    }

    /// Stops channels, then queue managers, each in good order. The node must be stopping.
    pub async fn stop(&self) {
        self.quiescing.cancel();
        let _no_restart = self.restarting.lock().await;
        self.host.tasks().close();
        self.stop_channels().await;
        let locals = self.all_local();
        for local in &locals {
            local.handle.stop();
        }
        for local in &locals {
            local.handle.stopped().await;
        }
    }
}
