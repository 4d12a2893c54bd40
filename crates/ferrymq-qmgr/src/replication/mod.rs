//! Replicated queue managers on this node. One task per replica owns its store, and runs the engine while the replica leads.

pub(crate) mod copies;
mod damage;
mod definitions;
mod directory;
mod failover_wait;
mod note;
pub(crate) mod placement;
mod registry;
mod replica_task;
mod roles;
mod sick_leader;
mod status;

use std::time::Duration;

use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::status::CallError;
use ferrymq_replica::Survey;
use ferrymq_types::mqrccf::COMMAND_FAILED;
use ferrymq_types::{QueueManagerName, ReasonCode};
use tokio::sync::oneshot;

use crate::node::Node;

pub(crate) use failover_wait::TAKEOVER_WAIT;
pub(crate) use note::Note;
use registry::Order;
pub(crate) use registry::{Fault, Registry};
pub(crate) use status::{ReplicaRole, ReplicationStatus};

/// How often a state is looked at that sends no notification.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The node that leads a majority of the replicas, as the nodes answer now.
async fn leader(node: &Node, name: &QueueManagerName) -> Option<u64> {
    let nodes = placement::wanted(node, name);
    let status = node.replicas().status_of(name.as_str(), &nodes).await?;
    status.active.filter(|_| status.quorum)
}

async fn has_quorum_elsewhere(node: &Node, name: &QueueManagerName) -> bool {
    leader(node, name)
        .await
        .is_some_and(|id| id != node.config().node_id())
}

/// Refuses a forced recovery while the group has a majority.
async fn check_no_majority(node: &Node, name: &QueueManagerName) -> Result<(), String> {
    match leader(node, name).await {
        Some(id) => Err(format!(
            "{name} has a majority of its replicas and is active on node {}; it needs no forced recovery",
            status::node_name(node, id)
        )),
        None => Ok(()),
    }
}

/// Refuses a forced recovery if the group finds a majority within the time of an election, or another copy is later.
async fn check_recovery(
    node: &Node,
    name: &QueueManagerName,
    discard_later_data: bool,
) -> Result<pb::RecoverFromCopyResponse, String> {
    let deadline = tokio::time::Instant::now() + node.config().replication.election_timeout.0 * 6;
    while tokio::time::Instant::now() < deadline {
        check_no_majority(node, name).await?;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let mut others = copies::all(node, name).await;
    let own = others
        .iter()
        .position(|copy| copy.node == node.config().node.name);
    let source = others.remove(own.ok_or_else(|| no_replica(node, name))?);
    if !discard_later_data {
        copies::check_latest(name, &source, &others)?;
    }
    let source = Some(source);
    Ok(pb::RecoverFromCopyResponse { source, others })
}

fn no_replica(node: &Node, name: &QueueManagerName) -> String {
    let node = &node.config().node.name;
    format!("node {node} runs no replica of {name}; check DISPLAY QMGR REPLICAS")
}

/// An empty replica may begin a new group only if all others are known to be empty too.
async fn check_empty_recovery(node: &Node, name: &QueueManagerName) -> Result<(), String> {
    let nodes = placement::wanted(node, name);
    match node.replicas().survey(name.as_str(), &nodes).await {
        Survey::NoGroup => Ok(()),
        Survey::Exists | Survey::Unknown(_) => Err(format!(
            "the replica of {name} on this node is empty; recover on a node that has its messages, or restore a backup here first"
        )),
    }
}

fn call_error(reason: ReasonCode, name: &QueueManagerName, text: String) -> CallError {
    CallError {
        text,
        ..CallError::new(reason, None, Some(name.to_string()))
    }
}

impl Node {
    /// `REPLICAS` of a queue manager; empty for a single copy.
    pub(crate) fn replica_nodes(&self, name: &QueueManagerName) -> Vec<String> {
        let definitions = self.metadata().definitions();
        let objects = definitions.queue_managers.get(name);
        objects.map_or_else(Vec::new, |q| q.attributes.replicas().to_vec())
    }

    pub(crate) fn is_replicated(&self, name: &QueueManagerName) -> bool {
        !self.replica_nodes(name).is_empty()
    }

    /// The queue managers that have a replica on this node.
    pub(crate) fn replicated(&self) -> Vec<QueueManagerName> {
        self.replication().held()
    }

    /// This node's view of a replicated queue manager; `None` for a single copy.
    pub(crate) fn replication_status(&self, name: &QueueManagerName) -> Option<ReplicationStatus> {
        let status = self.replication().status(name);
        status.or_else(|| self.is_replicated(name).then(ReplicationStatus::default))
    }

    /// Why a replicated queue manager takes no calls here: 2543 with the address of the active replica as its object, or 2059.
    pub(crate) fn not_active(&self, name: &QueueManagerName) -> Option<CallError> {
        if self.local(name).is_some() {
            return None;
        }
        let status = self.replication_status(name)?;
        let text = match status.active.filter(|_| status.quorum) {
            Some(active) if active != self.config().node.name => {
                let text = format!(
                    "{name} is active on node {active}; connect there, or give the client the addresses of all replicas and an SSLPEER that matches them all"
                );
                return Some(CallError {
                    object: status.active_address,
                    ..call_error(ReasonCode::STANDBY_Q_MGR, name, text)
                });
            }
            Some(_) => format!("{name} is changing its active replica; try again"),
            None => format!(
                "{name} has no active replica: an election is in progress, or no majority of its nodes ({}) is reachable; try again, and check `ferrymq status`",
                self.replica_nodes(name).join(", ")
            ),
        };
        Some(call_error(ReasonCode::Q_MGR_NOT_AVAILABLE, name, text))
    }

    /// Hands a queue manager that is active here over to node `to`, or to the best replica. Returns the new active node.
    pub(crate) async fn switch_active(
        &self,
        name: &QueueManagerName,
        to: Option<&str>,
    ) -> Result<String, CallError> {
        let to = to.map(str::to_owned);
        self.order(name, |done| Order::Switch { to, done }).await
    }

    /// Starts a new group from this node's copy. Acknowledged messages that only the lost replicas had are gone.
    pub(crate) async fn force_recovery(
        &self,
        name: &QueueManagerName,
        discard_later_data: bool,
    ) -> Result<pb::RecoverFromCopyResponse, CallError> {
        let compared = check_recovery(self, name, discard_later_data).await;
        let compared = compared.map_err(|text| call_error(COMMAND_FAILED, name, text))?;
        self.order(name, |done| Order::Recover { done }).await?;
        Ok(compared)
    }

    async fn order<T>(
        &self,
        name: &QueueManagerName,
        order: impl FnOnce(oneshot::Sender<Result<T, String>>) -> Order,
    ) -> Result<T, CallError> {
        let (done, result) = oneshot::channel();
        self.replication().send(name, order(done)).await;
        let result = result.await.unwrap_or_else(|_| Err(no_replica(self, name)));
        result.map_err(|text| call_error(COMMAND_FAILED, name, text))
    }
}
