//! Which nodes hold replicas: follows `REPLICAS` on this node, and checks changes to it and to the cluster's members.

use std::collections::BTreeSet;
use std::sync::Arc;

use ferrymq_objects::{Action, AttributeValue, REPLICAS};
use ferrymq_runtime::error::RunError;
use ferrymq_runtime::store_files;
use ferrymq_types::QueueManagerName;
use tracing::info;

use super::hosting::Hosting;
use super::replica_task::ReplicaTask;
use super::{POLL_INTERVAL, other_groups, sites};
use crate::replication::Replication;

/// The ids of the nodes in `REPLICAS` that are cluster members. A node that rejoins keeps its name and gets a new id.
pub(super) fn wanted(replication: &Replication, name: &QueueManagerName) -> Vec<u64> {
    let host = replication.host();
    let members = host.metadata().nodes();
    let id = |wanted: &String| {
        members
            .iter()
            .filter(|m| m.name == *wanted)
            .map(|m| m.id)
            .max()
    };
    host.replica_nodes(name).iter().filter_map(id).collect()
}

/// The nodes whose replicas do not vote. A queue manager without a copy in the active site has none, and stays where it is.
pub(super) fn remote(replication: &Replication, wanted: &[u64]) -> Vec<u64> {
    let sites = replication.host().metadata().sites();
    let stays = wanted.iter().all(|node| sites.is_remote(*node));
    sites.remote().filter(|_| !stays).collect()
}

/// Those of [`wanted`] that are to vote.
pub(super) fn voting(replication: &Replication, name: &QueueManagerName) -> Vec<u64> {
    let mut nodes = wanted(replication, name);
    let remote = remote(replication, &nodes);
    nodes.retain(|node| !remote.contains(node));
    nodes
}

fn replicated_in_cluster(replication: &Replication) -> Vec<QueueManagerName> {
    let definitions = replication.host().metadata().definitions();
    let all = definitions.queue_managers.iter();
    all.filter(|(_, q)| q.attributes.is_replicated())
        .map(|(name, _)| name.clone())
        .collect()
}

/// Runs a task for each replica that this node has or should have, until the node ends.
pub async fn follow(replication: Arc<Replication>, hosting: Hosting) {
    tokio::select! {
        biased;
        () = replication.host().cancelled() => {}
        () = start_replicas(&replication, hosting) => {}
        () = other_groups::follow(&replication) => {}
        never = sites::confirm(&replication) => never,
    }
}

async fn start_replicas(replication: &Arc<Replication>, mut hosting: Hosting) {
    let host = replication.host();
    let mut definitions = host.metadata().watch();
    let mut confirmed = replication.is_site_confirmed.subscribe();
    loop {
        let current = hosting.reconcile(replication).await;
        let held = replication.held();
        let is_confirmed = *confirmed.borrow_and_update();
        // One listing, because a node has few of a large cluster's queue managers.
        let stored = store_files::directories(&host.config().node.data_dir);
        let stored = BTreeSet::from_iter(stored.iter().filter_map(|path| path.file_name()));
        for (name, defined) in &current.queue_managers {
            let nodes = defined.attributes.replicas();
            if nodes.is_empty() || held.contains(name) || host.is_removed() || !is_confirmed {
                continue;
            }
            let directory = store_files::directory(&host.config().node.data_dir, name);
            let is_stored = directory.file_name().is_some_and(|it| stored.contains(it));
            let is_named = nodes.contains(&host.config().node.name);
            if !(is_named || is_stored) || !hosting.may_start(replication, defined) {
                continue;
            }
            let (name, id) = (name.clone(), defined.attributes.id);
            let is_wanted =
                is_named && wanted(replication, &name).contains(&host.config().node_id());
            if (is_wanted || (is_stored && store_files::has_store(&directory)))
                && let Some(orders) = replication.registry().claim(&name)
            {
                let single = hosting.take_single(&name);
                host.tasks().spawn(Box::pin(
                    ReplicaTask::new(replication.clone(), name, id, orders).run(single),
                ));
            }
        }
        tokio::select! {
            Ok(()) = definitions.changed() => {}
            Ok(()) = confirmed.changed() => {}
            () = tokio::time::sleep(POLL_INTERVAL) => {}
        }
    }
}

/// Gives the single copies of this node the replicas of `replication.nodes`, and waits until those vote: the node must not
/// acknowledge a message that only one disk has.
pub async fn replicate_configured(replication: &Replication) -> Result<(), RunError> {
    let host = replication.host();
    let nodes = &host.config().replication.nodes;
    if nodes.is_empty() {
        return Ok(());
    }
    for local in replication
        .queue_managers()
        .all_local()
        .iter()
        .filter(|local| !local.handle.is_replicated() && host.is_configured(local.handle.name()))
    {
        let name = local.handle.name();
        let mut reported = String::new();
        while let Err(why) = replicate(replication, name, nodes).await {
            if why != reported {
                info!(id = "FMQ9861I", qmgr = %name, "waiting for the replicas of replication.nodes: {why}");
                reported = why;
            }
            host.pause().await?;
        }
    }
    Ok(())
}

async fn replicate(
    replication: &Replication,
    name: &QueueManagerName,
    nodes: &[String],
) -> Result<(), String> {
    if !replication.host().is_replicated(name) {
        check_nodes(replication, name, nodes).await?;
        let attributes = [(REPLICAS.to_owned(), AttributeValue::List(nodes.to_vec()))]
            .into_iter()
            .collect();
        let altered = replication
            .queue_managers()
            .alter(name, Action::AlterQueueManager { attributes })
            .await;
        altered.map_err(|reason| reason.to_string())?;
    }
    let status = replication.status(name).filter(|status| status.settled);
    status
        .map(drop)
        .ok_or_else(|| "they are catching up".to_owned())
}

/// Checks a new value of `REPLICAS` for a queue manager that runs here.
pub async fn check_nodes(
    replication: &Replication,
    name: &QueueManagerName,
    nodes: &[String],
) -> Result<(), String> {
    let host = replication.host();
    let (members, own) = (
        host.metadata().members().await.members,
        &host.config().node.name,
    );
    let (before, sites) = (host.replica_nodes(name), host.metadata().sites());
    sites.check_counts(nodes)?;
    for wanted in nodes {
        let Some(found) = members.iter().find(|m| m.member.name == *wanted) else {
            let names: Vec<&str> = members.iter().map(|m| m.member.name.as_str()).collect();
            return Err(format!(
                "there is no node {wanted:?} in the cluster, whose nodes are {}",
                names.join(", ")
            ));
        };
        let is_needed = wanted != own && !sites.is_remote(found.member.id);
        if !found.reachable && is_needed && !before.contains(wanted) {
            return Err(format!("node {wanted} is not reachable; start it first"));
        }
        let is_new = !before.contains(wanted) && (wanted != own || !before.is_empty());
        if is_new && host.metadata().placements().is_draining(found.member.id) {
            return Err(format!(
                "node {wanted} is drained; choose another, or run `ferrymq cluster drain {wanted} --cancel`"
            ));
        }
    }
    let is_single = replication
        .queue_managers()
        .local(name)
        .is_some_and(|local| !local.handle.is_replicated());
    if is_single && !nodes.is_empty() && !nodes.contains(own) {
        return Err(format!(
            "the first list must include node {own}, which has the messages of {name}"
        ));
    }
    Ok(())
}

/// Refuses to remove a node from the cluster while a replicated queue manager counts on it.
pub fn check_leave(replication: &Replication, leaving: &String) -> Result<(), String> {
    for name in replicated_in_cluster(replication) {
        if replication.host().replica_nodes(&name).contains(leaving) {
            return Err(format!(
                "node {leaving} holds a replica of {name}; first move it with ALTER QMGR REPLICAS, or run `ferrymq cluster drain {leaving}`"
            ));
        }
        let status = replication.status(&name).unwrap_or_default();
        if status
            .replicas
            .iter()
            .any(|replica| replica.node == *leaving)
        {
            return Err(format!(
                "the replica of {name} on node {leaving} is still being replaced; wait until `ferrymq status` no longer lists it"
            ));
        }
    }
    Ok(())
}
