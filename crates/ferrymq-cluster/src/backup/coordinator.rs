//! Leads the nodes through a backup at a consistent cut.
//!
//! While no receiver commits, each message between two queue managers is either committed at its receiver or still at its sender, and
//! the sender has a record of every committed batch (rules U4, U5). Positions from any moments of that pause therefore fit together:
//! after a restore, the channels settle their batches in doubt as after a crash. Applications are not paused.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_metadata::Member;
use ferrymq_objects::QueueManager;
use ferrymq_proto::admin_v1::uniform_member_client::UniformMemberClient;
use ferrymq_proto::admin_v1::{
    BackupPart, BackupStep, CreateClusterBackupResponse, JoinBackupRequest, JoinBackupResponse,
};
use ferrymq_types::QueueManagerName;
use futures::future::join_all;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Extensions, Status, Streaming};

use super::participant::{PAUSE_MAX, Participant};
use crate::replication::Replication;

/// A node that has not joined by then counts as down.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);

enum Link {
    Here(Box<Participant>),
    There(
        mpsc::Sender<JoinBackupRequest>,
        Box<Streaming<JoinBackupResponse>>,
    ),
}

/// A node that takes part.
struct Node {
    id: u64,
    link: Link,
    /// Without a directory, the node only pauses its channels.
    part: BackupPart,
}

impl Node {
    /// `None` if the node is down.
    async fn join(replication: &Arc<Replication>, member: Member) -> Option<Self> {
        let link = if member.id == replication.host().config().node_id() {
            Link::Here(Box::new(Participant::new(replication.clone())))
        } else {
            match timeout(JOIN_TIMEOUT, Box::pin(connect(replication, member.id))).await {
                Ok(Ok(link)) => link,
                Ok(Err(_)) | Err(_) => return None,
            }
        };
        let part = BackupPart {
            node: member.name,
            ..BackupPart::default()
        };
        Some(Self {
            id: member.id,
            link,
            part,
        })
    }

    async fn run(&mut self, request: JoinBackupRequest) -> Result<JoinBackupResponse, String> {
        let result = match &mut self.link {
            Link::Here(participant) => Box::pin(participant.run(request)).await,
            Link::There(steps, results) => {
                // A stream that has ended says why in its results.
                drop(steps.send(request).await);
                match results.message().await {
                    Ok(result) => result.ok_or_else(|| "it has stopped".to_owned()),
                    Err(status) => Err(status.message().to_owned()),
                }
            }
        };
        result.map_err(|why| format!("node {}: {why}", self.part.node))
    }
}

async fn connect(replication: &Replication, node: u64) -> Result<Link, Status> {
    let metadata = replication.host().metadata();
    let channel = metadata
        .connect_peer(node)
        .await
        .map_err(|error| Status::unavailable(error.to_string()))?;
    let (steps, stream) = mpsc::channel(1);
    let request = tonic::Request::from_parts(
        metadata.peer_headers(node)?,
        Extensions::new(),
        ReceiverStream::new(stream),
    );
    let results = UniformMemberClient::new(channel)
        .join_backup(request)
        .await?;
    Ok(Link::There(steps, Box::new(results.into_inner())))
}

async fn reachable_nodes(replication: &Arc<Replication>) -> Vec<Node> {
    let mut joins = Vec::new();
    for member in replication.host().metadata().nodes() {
        joins.push(Node::join(replication, member));
    }
    join_all(joins).await.into_iter().flatten().collect()
}

/// Backs up every queue manager of the cluster once. Each reachable node writes a part, under its name in `directory`.
pub async fn back_up_cluster(
    replication: &Arc<Replication>,
    directory: &Path,
) -> Result<CreateClusterBackupResponse, String> {
    let definitions = replication
        .host()
        .metadata()
        .current()
        .await
        .map_err(|error| error.to_string())?;
    let mut nodes = reachable_nodes(replication).await;
    for Node { part, .. } in &mut nodes {
        part.directory = directory.join(file_name(&part.node)).display().to_string();
    }
    let defined = Vec::from_iter(definitions.queue_managers.values().cloned());
    for qmgr in defined {
        let name = &qmgr.attributes.name;
        let first = nodes
            .iter()
            .position(|node| is_first_host(replication, node, &qmgr));
        let index = match first {
            None if replication.host().is_replicated(name) => {
                let active = Box::pin(active_node(replication, name)).await;
                nodes.iter().position(|node| Some(node.id) == active)
            }
            found => found,
        };
        let index = index.ok_or_else(|| format!("{name} is down; see `ferrymq cluster health`"))?;
        nodes[index].part.queue_managers.push(name.to_string());
    }
    let paused = back_up(replication, &mut nodes, true).await?;
    Ok(CreateClusterBackupResponse {
        parts: nodes.into_iter().map(|node| node.part).collect(),
        paused_ms: u64::try_from(paused.as_millis()).unwrap_or(u64::MAX),
    })
}

/// Backs up queue managers that all have a copy on this node.
pub(super) async fn back_up_here(
    replication: &Arc<Replication>,
    directory: &Path,
    names: &BTreeSet<QueueManagerName>,
) -> Result<(), String> {
    let mut nodes = reachable_nodes(replication).await;
    let own = nodes
        .iter_mut()
        .find(|node| matches!(node.link, Link::Here(_)));
    let part = &mut own.ok_or("this node is not in the cluster")?.part;
    part.directory = directory.display().to_string();
    part.queue_managers = names.iter().map(ToString::to_string).collect();
    back_up(replication, &mut nodes, false).await.map(drop)
}

/// Whether the node first hosted the queue manager and has a current copy. Only there does a restored replica continue by itself.
fn is_first_host(replication: &Replication, node: &Node, qmgr: &QueueManager) -> bool {
    node.id == qmgr.node
        && replication
            .status(&qmgr.attributes.name)
            .is_none_or(|status| {
                let mut replicas = status.replicas.iter();
                replicas.any(|it| it.node == node.part.node && it.in_sync && !it.is_recovery)
            })
}

async fn active_node(replication: &Replication, name: &QueueManagerName) -> Option<u64> {
    let elsewhere = replication.wait_for_active(name).await;
    let here = replication.queue_managers().local(name);
    elsewhere.or(here.map(|_| replication.host().config().node_id()))
}

/// A node's name as one part of a path.
fn file_name(node: &str) -> String {
    let name = node.replace('%', "%25").replace('/', "%2F");
    match name.strip_prefix('.') {
        Some(rest) => format!("%2E{rest}"),
        None => name,
    }
}

/// Returns how long the channels were paused.
async fn back_up(
    replication: &Replication,
    nodes: &mut [Node],
    creates_parent: bool,
) -> Result<Duration, String> {
    let mut request = JoinBackupRequest::default();
    let mut preparations = Vec::new();
    for node in nodes.iter_mut() {
        let part = node.part.clone();
        request
            .queue_managers
            .extend_from_slice(&part.queue_managers);
        if !part.directory.is_empty() {
            request.nodes.push(part.node);
        }
        preparations.push(node.run(JoinBackupRequest {
            step: BackupStep::Prepare.into(),
            queue_managers: part.queue_managers,
            directory: part.directory,
            creates_parent,
            ..JoinBackupRequest::default()
        }));
    }
    for prepared in join_all(preparations).await {
        prepared?;
    }
    request.taken_ms = replication.host().clock().now().as_millis();
    let start = Instant::now();
    let cut = timeout(PAUSE_MAX, cut(nodes, &mut request)).await;
    cut.map_err(|_| format!("the nodes took more than {PAUSE_MAX:?} to choose their positions"))??;
    let paused = start.elapsed();
    let written = run_step(nodes, BackupStep::Write, &request).await?;
    for (node, written) in nodes.iter_mut().zip(written) {
        node.part.bytes = written.bytes;
    }
    Ok(paused)
}

async fn cut(nodes: &mut [Node], request: &mut JoinBackupRequest) -> Result<(), String> {
    run_step(nodes, BackupStep::Pause, request).await?;
    // Only now has every sender recorded all the batches that the receivers have.
    let located = run_step(nodes, BackupStep::Locate, request).await?;
    request.positions = located.into_iter().flat_map(|it| it.positions).collect();
    run_step(nodes, BackupStep::Pin, request).await?;
    run_step(nodes, BackupStep::Resume, request).await.map(drop)
}

/// Runs a step on all nodes at once.
async fn run_step(
    nodes: &mut [Node],
    step: BackupStep,
    request: &JoinBackupRequest,
) -> Result<Vec<JoinBackupResponse>, String> {
    let mut runs = Vec::new();
    for node in nodes {
        runs.push(node.run(JoinBackupRequest {
            step: step.into(),
            ..request.clone()
        }));
    }
    join_all(runs).await.into_iter().collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_name_of_a_node_cannot_leave_the_directory_of_the_backup() {
        let names = ["mq-1.site", "..", "/etc", "%2Fetc"].map(super::file_name);
        assert_eq!(names, ["mq-1.site", "%2E.", "%2Fetc", "%252Fetc"]);
    }
}
