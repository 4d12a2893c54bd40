//! Replicated queue managers on this node. One task per replica owns its store, and runs the engine while the replica leads.

pub mod copies;
mod damage;
mod definitions;
mod directory;
mod failover_wait;
pub(crate) mod hosting;
pub mod location;
mod member_calls;
mod member_links;
pub mod other_groups;
pub mod placement;
mod registry;
mod replica_task;
mod roles;
mod sick_leader;
mod sites;
mod status;
mod transport;

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::status::CallError;
use ferrymq_replica::{Replicas, Survey};
use ferrymq_runtime::engine_thread::handle::QueueManagerHandle;
use ferrymq_runtime::host::Host;
use ferrymq_types::mqrccf::COMMAND_FAILED;
use ferrymq_types::{QueueManagerName, ReasonCode};
use tokio::sync::{mpsc, oneshot, watch};

use crate::queue_managers::QueueManagers;
pub use failover_wait::TAKEOVER_WAIT;
pub(crate) use ferrymq_replica::Role as ReplicaRole;
pub(crate) use member_calls::AnswerCall;
pub use member_calls::{MEMBER_CALL_BYTES_MAX, MemberCall, failure_detail};
pub use registry::Fault;
use registry::Order;
pub(crate) use registry::Registry;
pub use sites::Continuation;
pub use status::ReplicaStatus;
pub(crate) use status::ReplicationStatus;

/// How often a state is looked at that sends no notification.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Waits for at most [`POLL_INTERVAL`]. The loops of all replicas wake together.
fn next_poll() -> tokio::time::Sleep {
    tokio::time::sleep_until(ferrymq_replica::next_beat(POLL_INTERVAL))
}

/// The node that leads a majority of the replicas, as the nodes answer now.
async fn leader(replication: &Replication, name: &QueueManagerName) -> Option<u64> {
    let nodes = placement::wanted(replication, name);
    let status = replication
        .replicas()
        .status_of(name.as_str(), &nodes)
        .await?;
    status.active.filter(|_| status.quorum)
}

async fn has_quorum_elsewhere(replication: &Replication, name: &QueueManagerName) -> bool {
    leader(replication, name)
        .await
        .is_some_and(|id| id != replication.host().config().node_id())
}

/// Refuses a forced recovery while the group has a majority.
async fn check_no_majority(
    replication: &Replication,
    name: &QueueManagerName,
) -> Result<(), String> {
    match leader(replication, name).await {
        Some(id) => Err(format!(
            "{name} has a majority of its replicas and is active on node {}; it needs no forced recovery",
            status::node_name(replication, id)
        )),
        None => Ok(()),
    }
}

/// Refuses a forced recovery if the group finds a majority within the time of an election, or another copy is later.
async fn check_recovery(
    replication: &Replication,
    name: &QueueManagerName,
    discard_later_data: bool,
) -> Result<pb::RecoverFromCopyResponse, String> {
    let host = replication.host();
    let deadline = tokio::time::Instant::now() + host.config().replication.election_timeout.0 * 6;
    while tokio::time::Instant::now() < deadline {
        check_no_majority(replication, name).await?;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let mut others = copies::all(replication, name).await;
    // A forced switch has given up the copies of the old site, also those that still answer.
    let sites = host.metadata().sites();
    others.retain(|copy| !sites.is_replaced_name(&copy.node));
    let own = others
        .iter()
        .position(|copy| copy.node == host.config().node.name);
    let source = others.remove(own.ok_or_else(|| no_replica(replication, name))?);
    if !discard_later_data {
        copies::check_latest(name, &source, &others)?;
    }
    let source = Some(source);
    Ok(pb::RecoverFromCopyResponse { source, others })
}

fn no_replica(replication: &Replication, name: &QueueManagerName) -> String {
    let own = &replication.host().config().node.name;
    format!("node {own} runs no replica of {name}; check DISPLAY QMGR REPLICAS")
}

/// An empty replica may begin a new group only if all others are known to be empty too.
async fn check_empty_recovery(
    replication: &Replication,
    name: &QueueManagerName,
) -> Result<(), String> {
    let nodes = placement::wanted(replication, name);
    match replication.replicas().survey(name.as_str(), &nodes).await {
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

/// A replica of this node has a role for the first time.
#[derive(Debug)]
pub enum FirstRole {
    Active(QueueManagerName),
    Standby(QueueManagerName),
}

/// The replicas of this node, and its view of the other groups.
pub struct Replication {
    queue_managers: Arc<QueueManagers>,
    registry: Registry,
    replicas: Replicas,
    answer_call: OnceLock<AnswerCall>,
    member_links: member_links::MemberLinks,
    first_roles: mpsc::UnboundedSender<FirstRole>,
    /// Whether replicas may start.
    is_site_confirmed: watch::Sender<bool>,
}

impl fmt::Debug for Replication {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replication").finish_non_exhaustive()
    }
}

impl Replication {
    pub fn new(
        queue_managers: Arc<QueueManagers>,
        first_roles: mpsc::UnboundedSender<FirstRole>,
    ) -> Self {
        let transport = transport::ClusterTransport(queue_managers.host().metadata().clone());
        Self {
            replicas: Replicas::new(Arc::new(transport)),
            queue_managers,
            registry: Registry::default(),
            answer_call: OnceLock::new(),
            member_links: member_links::MemberLinks::default(),
            first_roles,
            is_site_confirmed: watch::Sender::new(false),
        }
    }

    pub fn host(&self) -> &Arc<Host> {
        self.queue_managers.host()
    }

    pub fn queue_managers(&self) -> &Arc<QueueManagers> {
        &self.queue_managers
    }

    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// The Raft groups of this node's replicas.
    pub fn replicas(&self) -> &Replicas {
        &self.replicas
    }

    /// The queue manager that a caller means: by name, or the only one.
    pub fn queue_manager(&self, name: &str) -> Result<QueueManagerHandle, CallError> {
        let host = self.host();
        let unknown = || CallError::new(ReasonCode::Q_MGR_NAME_ERROR, None, None);
        let name = host.resolve_name(name).ok_or_else(|| match name {
            "" => CallError {
                text: host.name_needed(),
                ..unknown()
            },
            _ => unknown(),
        })?;
        if let Some(error) = self.not_active(&name) {
            return Err(error);
        }
        match self.queue_managers().local(&name) {
            Some(local) => Ok(local.handle),
            None if host.is_replicated(&name) || host.own_queue_managers().contains(&name) => {
                let name = Some(name.to_string());
                Err(CallError::new(ReasonCode::Q_MGR_NOT_AVAILABLE, None, name))
            }
            None => Err(unknown()),
        }
    }

    /// The queue managers that have a replica on this node.
    pub fn held(&self) -> Vec<QueueManagerName> {
        self.registry().held()
    }

    /// This node's view of a replicated queue manager; `None` for a single copy.
    pub fn status(&self, name: &QueueManagerName) -> Option<ReplicationStatus> {
        let is_replicated = self.host().is_replicated(name);
        is_replicated.then(|| self.registry().status(name).unwrap_or_default())
    }

    /// Why a replicated queue manager takes no calls here: 2543 with the address of the active replica as its object, or 2059.
    pub fn not_active(&self, name: &QueueManagerName) -> Option<CallError> {
        let host = self.host();
        if self.queue_managers().local(name).is_some() {
            return None;
        }
        let status = self.status(name)?;
        if host.is_removed() {
            return Some(self.continues_elsewhere(name));
        }
        let text = match status.active.filter(|_| status.quorum) {
            Some(active) if active != host.config().node.name => {
                let text = format!(
                    "{name} is active on node {active}; connect there, or give the client the addresses of all replicas and an SSLPEER that matches them all"
                );
                return Some(CallError {
                    object: status.active_address,
                    ..call_error(ReasonCode::STANDBY_Q_MGR, name, text)
                });
            }
            Some(_) if host.keys().missing().is_some() => format!(
                "{name} cannot start, because its node lacks an encryption key; `ferrymq cluster health` names the key"
            ),
            Some(_) => format!("{name} is changing its active replica; try again"),
            None => format!(
                "{name} has no active replica: an election is in progress, or no majority of its nodes ({}) is reachable; try again, and check `ferrymq status`",
                host.replica_nodes(name).join(", ")
            ),
        };
        let text = self.site_problem().unwrap_or(text);
        Some(call_error(ReasonCode::Q_MGR_NOT_AVAILABLE, name, text))
    }

    /// The answer of a removed node for a replicated queue manager. It leads to the node that reported the removal.
    fn continues_elsewhere(&self, name: &QueueManagerName) -> CallError {
        let survivor = self.host().metadata().removed_by();
        let there = survivor.map_or_else(
            || "another node".to_owned(),
            |id| format!("node {}", status::node_name(self, id)),
        );
        let text = format!(
            "this node was excluded from its cluster by a forced recovery, or replaced, and runs no replica of {name} any more; connect to {there}"
        );
        CallError {
            object: self.survivor_address(),
            ..call_error(ReasonCode::STANDBY_Q_MGR, name, text)
        }
    }

    /// The client address, as `host(port)`, of the node that reported this node's removal.
    fn survivor_address(&self) -> Option<String> {
        let metadata = self.host().metadata();
        let placements = metadata.placements();
        let survivor = placements.node(metadata.removed_by()?)?;
        Some(survivor.client_address.clone())
    }

    /// Hands a queue manager that is active here over to node `to`, or to the best replica. Returns the new active node.
    pub async fn switch_active(
        &self,
        name: &QueueManagerName,
        to: Option<&str>,
    ) -> Result<String, CallError> {
        let to = to.map(str::to_owned);
        self.order(name, |done| Order::Switch { to, done }).await
    }

    /// Starts a new group from this node's copy. Acknowledged messages that only the lost replicas had are gone.
    pub async fn force_recovery(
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
        self.registry().send(name, order(done)).await;
        let result = result.await.unwrap_or_else(|_| Err(no_replica(self, name)));
        result.map_err(|text| call_error(COMMAND_FAILED, name, text))
    }
}
