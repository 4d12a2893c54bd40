//! Which nodes hold replicas: follows `REPLICAS` on this node, and checks changes to it and to the cluster's members.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrymq_objects::{Action, AttributeValue, REPLICAS};
use ferrymq_types::QueueManagerName;
use tokio::task::JoinHandle;
use tracing::info;

use super::replica_task::ReplicaTask;
use super::{POLL_INTERVAL, ReplicationStatus};
use crate::node::Node;
use crate::node::supervisor::End;
use crate::run::RunError;
use crate::{commands, queue_manager};

/// The supervisors of single copies. Each ends when its queue manager gets `REPLICAS`, and returns the engine if that runs.
pub(crate) type SingleCopies = BTreeMap<QueueManagerName, JoinHandle<Option<End>>>;

/// The ids of the nodes in `REPLICAS` that are cluster members. A node that rejoins keeps its name and gets a new id.
pub(super) fn wanted(node: &Node, name: &QueueManagerName) -> Vec<u64> {
    let members = node.metadata().nodes();
    let id = |wanted: &String| {
        members
            .iter()
            .filter(|m| m.name == *wanted)
            .map(|m| m.id)
            .max()
    };
    node.replica_nodes(name).iter().filter_map(id).collect()
}

fn replicated_in_cluster(node: &Node) -> Vec<QueueManagerName> {
    let definitions = node.metadata().definitions();
    let all = definitions.queue_managers.iter();
    all.filter(|(_, q)| q.attributes.is_replicated())
        .map(|(name, _)| name.clone())
        .collect()
}

/// Runs a task for each replica that this node has or should have, until the node ends.
pub(crate) async fn follow(node: Arc<Node>, singles: SingleCopies) {
    tokio::select! {
        biased;
        () = node.cancelled() => {}
        () = start_replicas(&node, singles) => {}
        () = poll_other_groups(&node) => {}
    }
}

async fn start_replicas(node: &Arc<Node>, mut singles: SingleCopies) {
    let mut definitions = node.metadata().watch();
    loop {
        let held = node.replicated();
        for name in replicated_in_cluster(node)
            .into_iter()
            .filter(|name| !held.contains(name))
        {
            let directory = queue_manager::directory(&node.config().node.data_dir, &name);
            let is_wanted = wanted(node, &name).contains(&node.config().node_id());
            if (is_wanted || queue_manager::has_store(&directory))
                && let Some(orders) = node.replication().claim(&name)
            {
                let single = singles.remove(&name);
                node.tasks().spawn(Box::pin(
                    ReplicaTask::new(node.clone(), name, orders).run(single),
                ));
            }
        }
        tokio::select! {
            Ok(()) = definitions.changed() => {}
            () = tokio::time::sleep(POLL_INTERVAL) => {}
        }
    }
}

/// A node without a running replica must know the active one too, to redirect clients and forward commands.
async fn poll_other_groups(node: &Node) {
    let registry = node.replication();
    loop {
        let others = replicated_in_cluster(node)
            .into_iter()
            .filter(|name| !registry.is_open(name));
        let polls = others.map(|name| async move {
            let group = node
                .replicas()
                .status_of(name.as_str(), &wanted(node, &name))
                .await;
            if !registry.is_open(&name) {
                let status = group.map(|group| ReplicationStatus::of(node, &group));
                registry.set_status(&name, status.unwrap_or_default());
            }
        });
        futures::future::join_all(polls).await;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Gives the single copies of this node the replicas of `replication.nodes`, and waits until those vote: the node must not
/// acknowledge a message that only one disk has.
pub(crate) async fn replicate_configured(node: &Node) -> Result<(), RunError> {
    let nodes = &node.config().replication.nodes;
    if nodes.is_empty() {
        return Ok(());
    }
    for local in node
        .all_local()
        .iter()
        .filter(|local| !local.handle.is_replicated())
    {
        let name = local.handle.name();
        let mut reported = String::new();
        while let Err(why) = replicate(node, name, nodes).await {
            if why != reported {
                info!(id = "FMQ9861I", qmgr = %name, "waiting for the replicas of replication.nodes: {why}");
                reported = why;
            }
            node.pause().await?;
        }
    }
    Ok(())
}

async fn replicate(node: &Node, name: &QueueManagerName, nodes: &[String]) -> Result<(), String> {
    if !node.is_replicated(name) {
        check_nodes(node, name, nodes).await?;
        let attributes = [(REPLICAS.to_owned(), AttributeValue::List(nodes.to_vec()))]
            .into_iter()
            .collect();
        let altered = commands::alter(node, name, Action::AlterQueueManager { attributes }).await;
        altered.map_err(|reason| reason.to_string())?;
    }
    let status = node
        .replication_status(name)
        .filter(|status| status.settled);
    status
        .map(drop)
        .ok_or_else(|| "they are catching up".to_owned())
}

/// Checks a new value of `REPLICAS` for a queue manager that runs here.
pub(crate) async fn check_nodes(
    node: &Node,
    name: &QueueManagerName,
    nodes: &[String],
) -> Result<(), String> {
    let (members, own) = (
        node.metadata().members().await.members,
        &node.config().node.name,
    );
    let before = node.replica_nodes(name);
    for wanted in nodes {
        let Some(found) = members.iter().find(|m| m.member.name == *wanted) else {
            let names: Vec<&str> = members.iter().map(|m| m.member.name.as_str()).collect();
            return Err(format!(
                "there is no node {wanted:?} in the cluster, whose nodes are {}",
                names.join(", ")
            ));
        };
        if !found.reachable && wanted != own && !before.contains(wanted) {
            return Err(format!("node {wanted} is not reachable; start it first"));
        }
    }
    let is_single = node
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
pub(crate) fn check_leave(node: &Node, leaving: &String) -> Result<(), String> {
    for name in replicated_in_cluster(node) {
        if node.replica_nodes(&name).contains(leaving) {
            return Err(format!(
                "node {leaving} holds a replica of {name}; first move it with ALTER QMGR REPLICAS"
            ));
        }
        let status = node.replication_status(&name).unwrap_or_default();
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
