//! Starts the background work of a uniform cluster's member for each queue manager that becomes active on this node.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrymq_runtime::engine_thread::handle::QueueManagerHandle;
use ferrymq_types::QueueManagerName;
use futures::future::BoxFuture;

use crate::homes::{Homes, upkeep};
use crate::queue_managers::LocalQueueManager;
use crate::replication::Replication;

/// Each is dropped when its queue manager or the node ends. They also run outside a uniform cluster, which it may join later.
fn tasks(replication: &Arc<Replication>, local: &LocalQueueManager) -> Vec<BoxFuture<'static, ()>> {
    let homes = Homes::new(replication, &local.handle);
    vec![
        Box::pin(crate::home_transfer::run(homes.clone())),
        Box::pin(crate::subscriptions::run(homes.clone())),
        Box::pin(crate::dynamic_queues::rename_hidden(homes.clone())),
        Box::pin(upkeep::run(homes)),
    ]
}

/// Runs until the node ends.
pub async fn run(replication: Arc<Replication>) {
    let host = replication.host();
    let mut changes = replication.queue_managers().role_changes();
    let mut started: BTreeMap<QueueManagerName, QueueManagerHandle> = BTreeMap::new();
    loop {
        let before = std::mem::take(&mut started);
        for local in replication.queue_managers().all_local() {
            let handle = &local.handle;
            started.insert(handle.name().clone(), handle.clone());
            if before
                .get(handle.name())
                .is_some_and(|it| it.is_same_run(handle))
            {
                continue;
            }
            for task in tasks(&replication, &local) {
                let (ended, shutdown) = (handle.ended(), host.shutdown().clone());
                host.tasks().spawn(async move {
                    shutdown
                        .run_until_cancelled(ended.run_until_cancelled(task))
                        .await;
                });
            }
        }
        // A handle can keep its store open.
        drop(before);
        tokio::select! {
            () = host.cancelled() => return,
            changed = changes.changed() => if changed.is_err() { return },
        }
    }
}
