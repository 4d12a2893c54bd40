//! Makes this node the host of the queue managers that its configuration names, and starts them.

use ferrymq_metadata::ProposeError;
use ferrymq_objects::{Action, Command, CommandError};
use ferrymq_runtime::error::RunError;
use ferrymq_runtime::host::log_wait_for_cluster;
use ferrymq_runtime::ids;
use ferrymq_types::{QueueManagerId, QueueManagerName};
use tracing::warn;

use super::{Node, description, keys, monitor};
use crate::queue_managers::supervisor;
use crate::replication::hosting::Hosting;
use crate::replication::placement;

impl Node {
    /// Makes the queue managers of the configuration that do not exist yet, and starts those of this node. It fails only if none
    /// starts; the others are tried again.
    pub async fn start_queue_managers(&self) -> Result<(), RunError> {
        let host = self.host();
        keys::use_first(host).await?;
        host.tasks().spawn(keys::follow(host.clone()));
        let names = host.config().queue_managers().map_err(RunError::Config)?;
        for name in &names {
            if !host.is_removed() && !self.is_created_elsewhere(name) {
                self.become_host(name).await?;
            }
        }
        let (mut hosting, mut started) = (Hosting::default(), Vec::new());
        hosting.remove_deleted(&self.replication).await;
        for name in names {
            if !host.is_configured(&name) {
                warn!(
                    id = "FMQ9636W", qmgr = %name,
                    "node.qmgrs names a queue manager that was deleted, so the entry has no effect; remove it"
                );
            } else if !host.is_replicated(&name) && !self.is_created_elsewhere(&name) {
                let id = host.id_of(&name);
                let result = supervisor::start(self.queue_managers(), &name, None).await;
                started.push((name, id, result));
            }
        }
        let definitions = host.metadata().definitions();
        let mut all = definitions.queue_managers.values();
        let has_others = all.any(|q| q.attributes.replicas().contains(&host.config().node.name))
            || host.own_queue_managers().len() > host.configured().len();
        // A node that lacks a key stays up, so that the key can be retired.
        let stays_up = has_others || host.keys().obstacle().is_some();
        if !stays_up && !started.is_empty() && started.iter().all(|(.., result)| result.is_err()) {
            return started
                .into_iter()
                .try_for_each(|(.., result)| result.map(drop));
        }
        for (name, id, result) in started {
            hosting.supervise(&self.replication, name, id, result);
        }
        hosting.reconcile(&self.replication).await;
        host.tasks()
            .spawn(placement::follow(self.replication.clone(), hosting));
        host.tasks().spawn(description::publish(host.clone()));
        self.host().tasks().spawn(monitor::run(
            self.queue_managers().clone(),
            self.observations.clone(),
        ));
        self.queue_managers().follow_definitions();
        Ok(())
    }

    /// Whether `replication.nodes` leaves a queue manager to another node until it is replicated.
    pub fn is_created_elsewhere(&self, name: &QueueManagerName) -> bool {
        let (config, definitions) = (self.host().config(), self.host().metadata().definitions());
        let first = config.replication.nodes.first();
        let host = definitions.queue_managers.get(name).map(|q| q.node);
        first.is_some_and(|first| *first != config.node.name) && host != Some(config.node_id())
    }

    /// Makes this node the host of a queue manager in the definitions.
    async fn become_host(&self, name: &QueueManagerName) -> Result<(), RunError> {
        let host = self.host();
        if host.is_configured(name) && (host.is_new() || host.id_of(name).is_none()) {
            // A node with a new disk must learn that the queue manager was deleted, or it would create it again.
            host.catch_up(name).await?;
        }
        if !host.is_configured(name) {
            return Ok(());
        }
        if host.id_of(name).is_none() {
            self.create(name).await?;
        }
        let id = host.id_of(name);
        let objects = tokio::select! {
            found = host.wait_for_queue_manager(name, |_| true) => found?,
            () = host.deleted(id), if id.is_some() => return Ok(()),
        };
        if objects.node != host.config().node_id() && !objects.attributes.is_replicated() {
            self.take_over(name, objects.node).await?;
        }
        Ok(())
    }

    /// Makes a queue manager, unless another node does so at the same time.
    async fn create(&self, name: &QueueManagerName) -> Result<(), RunError> {
        let id = ids::random().map_err(|_| no_random_bytes())?;
        let action = Action::CreateQueueManager {
            id: QueueManagerId::new(id),
            node: self.host().config().node_id(),
        };
        self.propose(name, action).await
    }

    /// Takes a queue manager over from a node that is no longer part of the cluster.
    async fn take_over(&self, name: &QueueManagerName, from: u64) -> Result<(), RunError> {
        let host = self.host();
        host.catch_up(name).await?;
        // The other replicas have its messages, whatever is in this node's directory.
        if host.is_replicated(name) || !host.is_configured(name) {
            return Ok(());
        }
        if host.metadata().nodes().iter().any(|node| node.id == from) {
            return Err(RunError::Config(format!(
                "node.qmgrs names {name}, but node {from} hosts it; remove it from one of the two"
            )));
        }
        let node = host.config().node_id();
        self.propose(name, Action::HostQueueManager { from, node })
            .await?;
        let objects = host
            .wait_for_queue_manager(name, |q| q.node != from)
            .await?;
        if objects.node != node {
            return Err(RunError::Config(format!(
                "node.qmgrs names {name}, which node {} has taken over",
                objects.node
            )));
        }
        warn!(
            id = "FMQ9052W", qmgr = %name, from,
            "this node took over the queue manager, with the data in its local directory, \
             because its previous node left the cluster"
        );
        Ok(())
    }

    /// Proposes a change until it is made, or another node was first: at the first start of a cluster there may be no majority for a
    /// while.
    async fn propose(&self, name: &QueueManagerName, action: Action) -> Result<(), RunError> {
        let host = self.host();
        let command = Command::new(
            name.clone(),
            host.clock().now(),
            ids::random().map_err(|_| no_random_bytes())?,
            None,
            action,
        );
        loop {
            match Box::pin(host.metadata().propose(&command)).await {
                Ok(_) | Err(ProposeError::Refused(CommandError::QueueManagerExists { .. })) => {
                    return Ok(());
                }
                Err(error @ (ProposeError::NoQuorum(_) | ProposeError::InDoubt(_))) => {
                    log_wait_for_cluster(Some(name), &error);
                }
                Err(error) => return Err(RunError::Metadata(error.to_string())),
            }
            host.pause().await?;
        }
    }
}

fn no_random_bytes() -> RunError {
    RunError::Config("the operating system provides no random bytes".into())
}
