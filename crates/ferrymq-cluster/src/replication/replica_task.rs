//! The life of one replica: it founds or joins its group, and is reopened, rebuilt or deleted when it ends.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ferrymq_replica::{Ended, ReplicaConfig, ReplicaStore, Start, StoreKind, Survey};
use ferrymq_runtime::engine_thread::Conversion;
use ferrymq_runtime::text::with_causes;
use ferrymq_store::StoreError;
use ferrymq_types::{QueueManagerId, QueueManagerName};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tracing::{error, info, warn};

use super::copies::{self, CopyState, CopySummary};
use super::directory::ReplicaDirectory;
use super::placement::{remote, voting, wanted};
use super::registry::{Fault, Order};
use super::roles::{Duties, Exit, Roles};
use super::{check_empty_recovery, check_no_majority, has_quorum_elsewhere};
use crate::queue_managers::supervisor;
use crate::replication::Replication;

/// After a setback the pause is a quarter of the time that the replica has been down, within these bounds.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(100);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(4);

/// Why a replica does not run.
enum Setback {
    /// Its store is of no use, and is replaced as soon as the others can do without it.
    Unusable(String),
    /// As `Unusable`, because the store cannot be read.
    Corrupt(String),
    /// The same store is tried again.
    Failed(String),
    /// It needs an answer from other nodes.
    Waiting(String),
}

impl From<StoreError> for Setback {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Corrupt { .. } => Self::Corrupt(with_causes(&error)),
            _ => Self::Failed(with_causes(&error)),
        }
    }
}

pub(super) struct ReplicaTask {
    replication: Arc<Replication>,
    name: QueueManagerName,
    id: QueueManagerId,
    directory: ReplicaDirectory,
    duties: Duties,
}

impl ReplicaTask {
    pub(super) fn new(
        replication: Arc<Replication>,
        name: QueueManagerName,
        id: QueueManagerId,
        orders: mpsc::Receiver<Order>,
    ) -> Self {
        Self {
            directory: ReplicaDirectory::new(replication.host().clone(), name.clone()),
            duties: Duties::new(orders),
            replication,
            name,
            id,
        }
    }

    /// Runs until the node ends or is removed, or neither has nor should have this replica. `single` is the supervisor of the single copy.
    pub(super) async fn run(mut self, single: Option<JoinHandle<Option<supervisor::End>>>) {
        if let Some(single) = single {
            self.duties.engine = single.await.ok().flatten();
        }
        let mut down_since = Instant::now();
        let host = self.replication.host().clone();
        while !host.is_stopping() && !host.is_removed() && !host.is_deleted(Some(self.id)) {
            let since = Instant::now();
            let result = match self.plan().await {
                Ok(Some(start)) => self.open_and_serve(start).await,
                Ok(None) => break,
                Err(setback) => Err(setback),
            };
            if since.elapsed() > RETRY_PAUSE_MAX && !matches!(result, Err(Setback::Waiting(_))) {
                down_since = Instant::now();
            }
            if let Err(setback) = result
                && !host.is_removed()
                && !host.is_deleted(Some(self.id))
            {
                let down_for = down_since.elapsed();
                // In every conversion the other nodes need a moment to create their replicas.
                if !matches!(setback, Setback::Waiting(_)) || down_for > RETRY_PAUSE_MAX {
                    self.handle(setback).await;
                }
                self.wait((down_for / 4).clamp(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX))
                    .await;
            }
        }
        self.replication.registry().set_problem(&self.name, None);
    }

    /// How the replica starts; `None` if there is to be none.
    async fn plan(&self) -> Result<Option<Start>, Setback> {
        let host = self.replication.host();
        let (name, own) = (&self.name, host.config().node_id());
        let wanted = wanted(&self.replication, name);
        let kind = match self.duties.engine {
            Some(_) => StoreKind::Single,
            None => self.directory.run(ReplicaDirectory::inspect).await?,
        };
        self.examine(kind).await;
        if self.duties.recovery.is_some() {
            if matches!(kind, StoreKind::Empty) {
                check_empty_recovery(&self.replication, name)
                    .await
                    .map_err(Setback::Failed)?;
            }
            return Ok(Some(Start::Force));
        }
        match kind {
            StoreKind::Empty => return Ok(wanted.contains(&own).then_some(Start::Join)),
            StoreKind::Replica => return Ok(Some(Start::Join)),
            StoreKind::Single => {}
        }
        // A single copy may be a restored backup, which must not become a second group.
        let definitions = host.metadata().definitions();
        let is_home = definitions
            .queue_managers
            .get(name)
            .is_some_and(|q| q.node == own);
        // One that runs is no backup, so its conversion need not wait for the other site.
        let asked = match self.duties.engine {
            Some(_) => voting(&self.replication, name),
            None => wanted.clone(),
        };
        match self.replication.replicas().survey(name.as_str(), &asked).await {
            Survey::NoGroup if is_home && wanted.contains(&own) => Ok(Some(Start::Found)),
            Survey::NoGroup => Err(Setback::Failed("this node has a restored copy, and no replica has any data; continue from it with `ferrymq replica recover`".into())),
            Survey::Exists => Err(Setback::Unusable("its store is a single copy, such as a restored backup, but the queue manager has replicas".into())),
            Survey::Unknown(why) => Err(Setback::Waiting(format!("the conversion to replicas waits for all nodes ({why}); if this is a restored backup, use `ferrymq replica recover`"))),
        }
    }

    /// Records what a store holds that may not be opened as a replica.
    async fn examine(&self, kind: StoreKind) {
        let registry = self.replication.registry();
        let is_known = registry
            .closed_copy(&self.name)
            .is_some_and(|copy| copy.state == CopyState::Restored);
        let copy = match kind {
            StoreKind::Empty => CopySummary::EMPTY,
            StoreKind::Single if self.duties.engine.is_none() && !is_known => {
                match self.directory.run(ReplicaDirectory::single_copy_end).await {
                    Ok(None) => CopySummary::without_end(CopyState::Damaged),
                    Ok(end) => CopySummary {
                        state: CopyState::Restored,
                        end,
                    },
                    Err(_) => CopySummary::without_end(CopyState::Unknown),
                }
            }
            StoreKind::Single | StoreKind::Replica => return,
        };
        registry.set_closed_copy(&self.name, copy);
    }

    async fn open_and_serve(&mut self, start: Start) -> Result<(), Setback> {
        if let Some(local) = self.replication.queue_managers().local(&self.name) {
            let ((closed, is_closed), (resume, group)) = (oneshot::channel(), oneshot::channel());
            local.handle.convert(Conversion { closed, group });
            is_closed
                .await
                .map_err(|_| Setback::Failed("the single copy has stopped".into()))?;
            self.duties.conversion = Some(resume);
        }
        let store = self.directory.run(ReplicaDirectory::open).await?;
        if let Some(damage) = self.duties.damage.store_opened() {
            store.report_damage(damage);
        }
        let exit = self.serve(&store, start).await;
        drop(tokio::task::spawn_blocking(move || store.close()).await);
        match exit? {
            Exit::Requested | Exit::Ended(Ended::Shutdown) => Ok(()),
            Exit::Damaged(why) | Exit::Ended(Ended::Outdated(why)) => Err(Setback::Unusable(why)),
            Exit::Ended(Ended::Failed(why)) => Err(Setback::Failed(why)),
            Exit::Ended(Ended::Removed) => {
                self.directory.run(ReplicaDirectory::delete).await?;
                self.replication.registry().store_removed(&self.name);
                info!(id = "FMQ9854I", qmgr = %self.name, "deleted this node's replica, which is no longer in the group");
                Ok(())
            }
        }
    }

    async fn serve(&mut self, store: &ReplicaStore, start: Start) -> Result<Exit, Setback> {
        let (replication, name) = (&self.replication, &self.name);
        let definitions = replication.host().metadata().definitions();
        let id = definitions
            .queue_managers
            .get(name)
            .map(|q| q.attributes.id.to_string());
        let mut config = ReplicaConfig::new(name.to_string(), id.unwrap_or_default());
        config.election_timeout = replication.host().config().replication.election_timeout.0;
        config.wanted = wanted(replication, name);
        config.remote = remote(replication, &config.wanted);
        config.client_address = replication.host().client_address();
        config.amqp_address = replication
            .host()
            .amqp_address()
            .map(|target| target.to_string())
            .unwrap_or_default();
        let replica = replication
            .replicas()
            .start(config, store.clone(), start)
            .await;
        let replica = replica.map_err(|error| Setback::Failed(with_causes(&error)))?;
        let registry = replication.registry();
        registry.set_problem(name, None);
        let copier = self.directory.copier(store.clone());
        registry.set_open(name, Some((store.clone(), copier)));
        let roles = Roles {
            replication,
            name,
            id: self.id,
            store,
            replica: &replica,
        };
        let exit = roles.run(&mut self.duties).await;
        roles.count_fault();
        let state = match exit {
            _ if store.health().damage.is_some() => CopyState::Damaged,
            Exit::Ended(Ended::Outdated(_)) => CopyState::Outdated,
            _ => CopyState::Unknown,
        };
        let end = Some(copies::end_of(store).await);
        registry.set_closed_copy(name, CopySummary { state, end });
        registry.set_open(name, None);
        replica.shutdown().await;
        Ok(exit)
    }

    async fn handle(&mut self, setback: Setback) {
        let (replication, qmgr) = (&self.replication, &self.name);
        let why = match setback {
            // A single copy goes on serving meanwhile.
            Setback::Waiting(why) => {
                if replication
                    .queue_managers()
                    .local(qmgr)
                    .is_some_and(|local| local.handle.ended().is_cancelled())
                {
                    self.duties.stop_engine(replication, qmgr).await;
                }
                if replication.registry().set_problem(qmgr, Some(&why)) {
                    info!(id = "FMQ9859I", %qmgr, "{why}");
                }
                return;
            }
            Setback::Corrupt(ref why) => {
                let registry = replication.registry();
                registry.count_fault(qmgr, Fault::Damaged);
                let end = registry.closed_copy(qmgr).and_then(|copy| copy.end);
                let state = CopyState::Damaged;
                registry.set_closed_copy(qmgr, CopySummary { state, end });
                why.clone()
            }
            Setback::Failed(ref why) | Setback::Unusable(ref why) => why.clone(),
        };
        self.duties.stop_engine(replication, qmgr).await;
        if let Some(done) = self.duties.recovery.take() {
            drop(done.send(Err(format!(
                "{why}; recover from another node's copy, or restore a backup if none is usable"
            ))));
        }
        let problem = match setback {
            Setback::Unusable(_) | Setback::Corrupt(_)
                if has_quorum_elsewhere(replication, qmgr).await =>
            {
                match self.directory.run(ReplicaDirectory::set_aside).await {
                    Ok(kept) => {
                        self.duties.damage.store_replaced();
                        replication.registry().store_removed(qmgr);
                        warn!(id = "FMQ9853W", %qmgr, kept = %kept.display(), "rebuilding this node's replica from its peers; delete the old store once the new one is in sync: {why}");
                        return;
                    }
                    Err(error) => format!(
                        "{why}; {}; stop the node and empty that directory",
                        with_causes(&error)
                    ),
                }
            }
            Setback::Unusable(_) | Setback::Corrupt(_) => {
                replication.replicas().report_unusable(qmgr.as_str());
                format!("{why}; it is rebuilt once the other replicas have a majority")
            }
            Setback::Failed(_) | Setback::Waiting(_) => why,
        };
        if replication.registry().set_problem(qmgr, Some(&problem)) {
            error!(id = "FMQ9852E", %qmgr, "this node's replica is down: {problem}");
        }
    }

    /// Pauses while the replica is down. A forced recovery is possible even then.
    async fn wait(&mut self, pause: Duration) {
        let order = tokio::select! {
            () = self.replication.host().cancelled() => return,
            () = self.replication.host().deleted(Some(self.id)) => return,
            () = tokio::time::sleep(pause) => return,
            Some(order) = self.duties.orders.recv() => order,
        };
        match order {
            Order::Switch { done, .. } => drop(done.send(Err(format!(
                "the replica of {} on this node is not running; see /readyz",
                self.name
            )))),
            Order::Recover { done } => match check_no_majority(&self.replication, &self.name).await
            {
                Ok(()) => self.duties.recovery = Some(done),
                Err(why) => drop(done.send(Err(why))),
            },
        }
    }
}
