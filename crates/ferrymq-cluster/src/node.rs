//! A node as a whole: its background tasks, its health and its end.

mod description;
pub mod health;
mod hosting;
mod keys;
mod monitor;
mod recheck;

use std::sync::Arc;

use ferrymq_runtime::connections::reload;
use ferrymq_runtime::host::Host;
use ferrymq_runtime::memory;
use ferrymq_runtime::security::{self, Security};

use crate::queue_managers::QueueManagers;
use crate::replication::Replication;
use monitor::Observations;

/// A running node. Modules take the parts that they need, not the whole.
#[derive(Debug)]
pub struct Node {
    replication: Arc<Replication>,
    security: Arc<Security>,
    observations: Arc<Observations>,
}

impl Node {
    /// Starts the tasks that watch over certificates, connections, the audit log and memory. They end with the node.
    pub fn start(security: Arc<Security>, replication: Arc<Replication>) -> Arc<Self> {
        let (host, queue_managers) = (replication.host(), replication.queue_managers().clone());
        let (tasks, shutdown) = (host.tasks(), || host.shutdown().clone());
        if let Some(tls) = host.connections().tls_watcher() {
            tasks.spawn(reload::run(
                tls.clone(),
                host.config().clone(),
                host.metadata().clone(),
                shutdown(),
            ));
        }
        ferrymq_runtime::releases::announce(host);
        tasks.spawn(host.gossip().clone().run());
        tasks.spawn(recheck::run(queue_managers.clone()));
        tasks.spawn(security::maintain(security.clone()));
        let stores = move || queue_managers.present().len();
        tasks.spawn(memory::watch(host.memory().clone(), stores, shutdown()));
        Arc::new(Self {
            replication,
            security,
            observations: Arc::default(),
        })
    }

    pub fn host(&self) -> &Arc<Host> {
        self.replication.host()
    }

    pub fn queue_managers(&self) -> &Arc<QueueManagers> {
        self.replication.queue_managers()
    }

    pub fn replication(&self) -> &Arc<Replication> {
        &self.replication
    }

    pub fn security(&self) -> &Arc<Security> {
        &self.security
    }

    pub fn observations(&self) -> &Observations {
        &self.observations
    }

    /// Stops replicas, then channels and queue managers, then Raft, each in good order.
    pub async fn stop(&self) {
        let host = self.host();
        host.shutdown().cancel();
        self.replication.registry().stopped().await;
        self.queue_managers().stop().await;
        host.metadata().shutdown().await;
    }
}
