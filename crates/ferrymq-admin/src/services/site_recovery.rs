//! Completes a forced switch of sites. Only the node that forced it chooses the copies, so no queue manager continues twice.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_cluster::replication::{Continuation, TAKEOVER_WAIT};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_runtime::data_directory::{SITE_RECOVERY, metadata_directory};
use ferrymq_runtime::small_file;
use ferrymq_types::QueueManagerName;
use futures::future::join_all;
use tokio::time::{Instant, sleep};
use tracing::error;

use super::admin::{AdminService, Callers};
use super::replication::ReplicationService;
use crate::commands::CommandServer;

/// How long the site's nodes have to report their copies. Then the latest known one is used.
const COPIES_WAIT: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// Continues each queue manager from the latest copy in this site, if `ferrymq cluster recover --site` has run on this node.
pub async fn run(server: Arc<CommandServer>) {
    let host = server.host();
    let marker = metadata_directory(host.config()).join(SITE_RECOVERY);
    if !marker.exists() {
        return;
    }
    let work = async {
        while !host.serves() || host.metadata().current().await.is_err() {
            sleep(RETRY_PAUSE).await;
        }
        let definitions = host.metadata().definitions();
        let names = definitions.queue_managers.keys();
        let names = names.filter(|name| host.is_replicated(name));
        join_all(names.map(|name| Box::pin(continue_here(&server, name)))).await;
        // If it stays, the next start finds that nothing is left to do.
        drop(small_file::remove(&marker));
    };
    host.shutdown().run_until_cancelled(Box::pin(work)).await;
}

async fn continue_here(server: &Arc<CommandServer>, name: &QueueManagerName) {
    let admin = AdminService::new(server.clone(), Callers::Administrators);
    let (service, start) = (ReplicationService::new(&admin), Instant::now());
    let mut cause =
        "this site has neither a majority of its voters nor a usable recovery copy".to_owned();
    while start.elapsed() < TAKEOVER_WAIT {
        let needs_all = start.elapsed() < COPIES_WAIT;
        match server.replication().continuation(name, needs_all).await {
            Continuation::None => return,
            Continuation::Unknown => {}
            Continuation::From(node) => {
                let request = pb::RecoverFromCopyRequest {
                    queue_manager: name.to_string(),
                    node,
                    discard_later_data: false,
                };
                match service.recover(request, "cluster recover").await {
                    Ok(_) => return,
                    Err(status) => status.message().clone_into(&mut cause),
                }
            }
        }
        sleep(RETRY_PAUSE).await;
    }
    error!(
        id = "FMQ9865E", qmgr = %name,
        "the queue manager did not continue after the forced switch: {cause}; see `ferrymq replica status`, then use `ferrymq replica recover`"
    );
}
