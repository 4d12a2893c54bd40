//! Spreads each application evenly over the members of a uniform cluster.
//!
//! Each member publishes its counts through gossip, [plans](plan) from the counts of all, and asks its own surplus instances to
//! move. The clients choose the moment. Nothing is stored.

mod balancer;
mod members;
mod plan;
mod status;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_proto::v1::Move;
use ferrymq_runtime::engine_thread::handle::QueueManagerHandle;
use ferrymq_runtime::host::Host;
use ferrymq_types::QueueManagerName;

use crate::replication::Replication;
use balancer::Balancer;
pub use status::application_status;

/// The gossip topic. Its keys are queue manager names.
const TOPIC: &str = "applications";

const ROUND_INTERVAL: Duration = Duration::from_millis(500);

/// Balances for the members that run on this node, until it stops. While no uniform cluster is defined, it only waits for one.
pub async fn run(replication: Arc<Replication>) {
    let host = replication.host();
    let mut definitions = host.metadata().watch();
    let mut balancers: BTreeMap<QueueManagerName, Balancer> = BTreeMap::new();
    let rounds = async {
        loop {
            if balancers.is_empty() {
                let uniform = definitions.wait_for(|applied| {
                    let mut all = applied.definitions.queue_managers.values();
                    all.any(|q| q.attributes.uniform_cluster().is_some())
                });
                if uniform.await.is_err() {
                    return;
                }
            }
            tokio::time::sleep_until(ferrymq_replica::next_beat(ROUND_INTERVAL)).await;
            let mut previous = std::mem::take(&mut balancers);
            for local in replication.queue_managers().all_local() {
                let (handle, name) = (&local.handle, local.handle.name());
                if let Some(cluster) = handle.objects().attributes.uniform_cluster()
                    && host.serves()
                {
                    let known = previous.remove(name);
                    let balancer = balancers.entry(name.clone());
                    let balancer = balancer.or_insert_with(|| known.unwrap_or_default());
                    balancer.round(&replication, handle, &cluster).await;
                }
            }
            withdraw(host, &previous);
        }
    };
    host.shutdown().run_until_cancelled(rounds).await;
    withdraw(host, &balancers);
}

fn withdraw(host: &Host, balancers: &BTreeMap<QueueManagerName, Balancer>) {
    for name in balancers.keys() {
        host.gossip().publish(TOPIC, name.as_str(), None);
    }
}

/// Whether the target of a move takes the session with this secret. Sessions that arrive together count in the order of their
/// start, so that exactly as many are confirmed as there is room for.
pub fn confirms_arrival(
    host: &Host,
    handle: &QueueManagerHandle,
    secret: &str,
    request: &Move,
) -> bool {
    let (objects, sessions) = (handle.objects(), handle.sessions());
    let cluster = objects.attributes.uniform_cluster();
    let is_member = cluster.is_some_and(|cluster| cluster.as_str() == request.cluster);
    let has_room = sessions
        .with_secret(secret)
        .is_some_and(|session| sessions.instances_before(&session) < request.limit as usize);
    is_member && has_room && host.serves() && !members::is_draining(host, &objects)
}

/// Whether the clients of the group should use another member than this one.
pub fn refuses_clients(host: &Host, handle: &QueueManagerHandle) -> bool {
    members::is_draining(host, &handle.objects())
}
