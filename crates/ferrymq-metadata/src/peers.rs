//! The other nodes: gRPC channels to them, who they are, and when they were last heard of.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use futures::future::{Either, select};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{sleep, timeout_at};
use tokio_util::sync::CancellationToken;
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status};

use ferrymq_proto::raft_v1 as wire;
use ferrymq_proto::raft_v1::raft_service_client::RaftServiceClient;

use crate::config::{Connecting, Member, PEER_MESSAGE_BYTES_MAX, PeerNetwork};
use crate::identity::Identity;
use crate::types::Instance;
use ferrymq_raft::LogId;
use ferrymq_store::with_cause;

pub(crate) const CLUSTER: &str = "ferrymq-cluster";
pub(crate) const NODE: &str = "ferrymq-node";
pub(crate) const INSTANCE: &str = "ferrymq-instance";
pub(crate) const TARGET: &str = "ferrymq-target";
pub(crate) const TARGET_INSTANCE: &str = "ferrymq-target-instance";
pub(crate) const REMOVED: &str = "ferrymq-removed";
/// Marks a call whose answers acknowledge no entries, and so need not wait for the disk.
pub(crate) const HEARTBEAT: &str = "ferrymq-heartbeat";

/// How long another node may take to say how it is.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The stored address has this much time before the configured one is tried too.
const HEAD_START: Duration = Duration::from_millis(100);

pub(crate) type PeerClient = RaftServiceClient<InterceptedService<Channel, Introduce>>;

/// Says in each call who calls whom.
#[derive(Debug, Clone)]
pub(crate) struct Introduce {
    cluster: AsciiMetadataValue,
    node: AsciiMetadataValue,
    instance: AsciiMetadataValue,
    target: AsciiMetadataValue,
    target_instance: Option<AsciiMetadataValue>,
}

impl Interceptor for Introduce {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        let metadata = request.metadata_mut();
        metadata.insert(CLUSTER, self.cluster.clone());
        metadata.insert(NODE, self.node.clone());
        metadata.insert(INSTANCE, self.instance.clone());
        metadata.insert(TARGET, self.target.clone());
        if let Some(instance) = &self.target_instance {
            metadata.insert(TARGET_INSTANCE, instance.clone());
        }
        Ok(request)
    }
}

/// Who a call or an answer comes from, by its own words.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Introduced {
    pub(crate) node: u64,
    pub(crate) instance: Instance,
}

impl Introduced {
    /// Reads the introduction. `None`: there is none, or another cluster's.
    pub(crate) fn read(metadata: &MetadataMap, cluster: &str) -> Option<Self> {
        let text = |key| metadata.get(key)?.to_str().ok();
        if text(CLUSTER)? != cluster {
            return None;
        }
        let mut instance = Instance::default();
        hex::decode_to_slice(text(INSTANCE)?, &mut instance).ok()?;
        Some(Self {
            node: text(NODE)?.parse().ok()?,
            instance,
        })
    }
}

/// What is known of a node's state.
#[derive(Debug, Clone, Default)]
pub(crate) struct Contact {
    /// Whether a call to it ever succeeded.
    pub(crate) answered: bool,
    /// Why the last call failed; `None` after one that succeeded.
    pub(crate) problem: Option<String>,
    /// The highest entry that it confirmed to this run of this node.
    matched: Option<LogId>,
    /// It lacks what it had confirmed; the problem says so until it has it again.
    lost: bool,
}

/// Which of the connections to a node a call uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lane {
    Shared,
    /// For the heartbeats to a voter, which would start an election if they queued behind entries or a snapshot.
    Heartbeats,
}

/// A connection to a node: open, or being opened by a task of its own, so that callers with little time do not start it again and again.
#[derive(Debug, Clone)]
struct Connection {
    member: Member,
    used_at: Instant,
    opened: watch::Receiver<Option<Result<Channel, String>>>,
}

/// Why a call got no answer that can be used.
#[derive(Debug)]
pub(crate) struct CallFailure {
    pub(crate) may_have_run: bool,
    pub(crate) why: String,
}

impl From<CallFailure> for String {
    fn from(failure: CallFailure) -> Self {
        failure.why
    }
}

/// Whether a call failed before it was sent: the node was not reached at all.
fn was_not_sent(status: &Status) -> bool {
    let mut cause = std::error::Error::source(status);
    while let Some(error) = cause {
        if error.is::<tonic::ConnectError>() {
            return true;
        }
        cause = error.source();
    }
    false
}

/// Whether the other node refused the call as a matter of principle: who calls, or what.
pub(crate) fn was_refused(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::FailedPrecondition
            | Code::PermissionDenied
            | Code::InvalidArgument
            | Code::Unimplemented
    )
}

/// The other nodes.
#[derive(Debug)]
pub(crate) struct Peers {
    pub(crate) identity: Identity,
    network: Arc<dyn PeerNetwork>,
    connections: Mutex<BTreeMap<(u64, Lane), Connection>>,
    contacts: Mutex<BTreeMap<u64, Contact>>,
    /// The members without a vote.
    learners: Mutex<BTreeSet<u64>>,
    /// Cancelled once another node has said that this one is no longer part of the cluster.
    removed: CancellationToken,
    /// The node that said so first.
    removed_by: OnceLock<u64>,
}

impl Peers {
    pub(crate) fn new(identity: Identity, network: Arc<dyn PeerNetwork>) -> Self {
        Self {
            identity,
            network,
            connections: Mutex::new(BTreeMap::new()),
            contacts: Mutex::new(BTreeMap::new()),
            learners: Mutex::default(),
            removed: CancellationToken::new(),
            removed_by: OnceLock::new(),
        }
    }

    /// Cancelled once this node is no longer part of the cluster.
    pub(crate) fn removed(&self) -> &CancellationToken {
        &self.removed
    }

    pub(crate) fn removed_by(&self) -> Option<u64> {
        self.removed_by.get().copied()
    }

    /// Notes a refusal by `node` that says that this node was taken out of the cluster.
    pub(crate) fn check_refusal(&self, node: u64, status: &Status) {
        if status.metadata().contains_key(REMOVED) {
            self.removed_by.get_or_init(|| node);
            self.removed.cancel();
        }
    }

    pub(crate) fn network(&self) -> &dyn PeerNetwork {
        self.network.as_ref()
    }

    /// Opens a connection that no other caller shares: to the stored address of `member`, or else to its configured one.
    pub(crate) fn connect(&self, member: &Member) -> Connecting {
        let stored = self.network.connect(member);
        let configured = self.network.configured_address(member);
        let Some(address) = configured.filter(|address| *address != member.address) else {
            return stored;
        };
        let (network, moved) = (
            self.network.clone(),
            Member {
                address,
                ..member.clone()
            },
        );
        let configured: Connecting = Box::pin(async move {
            sleep(HEAD_START).await;
            network.connect(&moved).await
        });
        Box::pin(async move {
            match select(stored, configured).await {
                Either::Left((Ok(channel), _)) | Either::Right((Ok(channel), _)) => Ok(channel),
                Either::Left((Err(error), configured)) => configured.await.or(Err(error)),
                Either::Right((Err(_), stored)) => stored.await,
            }
        })
    }

    fn header(text: String) -> Result<AsciiMetadataValue, String> {
        text.parse()
            .map_err(|_| "the node identity is not a valid header value".to_owned())
    }

    /// Uses the connection to `member`, or starts to open one. Opening ends by itself.
    fn connection(&self, member: &Member, lane: Lane) -> Connection {
        let mut connections = self.connections.lock();
        if let Some(found) = connections.get_mut(&(member.id, lane)) {
            let failed = matches!(*found.opened.borrow(), Some(Err(_)));
            let given_up = found.opened.has_changed().is_err() && found.opened.borrow().is_none();
            if found.member == *member && !failed && !given_up {
                found.used_at = Instant::now();
                return found.clone();
            }
        }
        let (open, opened) = watch::channel(None);
        let connecting = self.connect(member);
        tokio::spawn(async move {
            let result = connecting.await.map_err(|e| with_cause(e.as_ref()));
            // Nobody may be waiting any more.
            open.send_replace(Some(result));
        });
        let connection = Connection {
            member: member.clone(),
            used_at: Instant::now(),
            opened,
        };
        connections.insert((member.id, lane), connection.clone());
        connection
    }

    /// Closes the connections that no call has asked for within `time`, as soon as their calls have ended.
    pub(crate) fn close_unused(&self, time: Duration) {
        self.connections
            .lock()
            .retain(|_, connection| connection.used_at.elapsed() < time);
    }

    pub(crate) fn set_learners(&self, learners: BTreeSet<u64>) {
        *self.learners.lock() = learners;
    }

    pub(crate) fn is_learner(&self, node: u64) -> bool {
        self.learners.lock().contains(&node)
    }

    /// Whether a call failed because of its connection; a node's own refusal has no source. If so, the next call opens another.
    fn close_if_lost(&self, node: u64, status: &Status) -> bool {
        let is_lost = std::error::Error::source(status).is_some();
        if is_lost {
            self.connections.lock().retain(|(to, _), _| *to != node);
        }
        is_lost
    }

    /// Describes a failed call, notes it, and closes its connection if that was lost.
    pub(crate) fn failed(&self, node: u64, status: &Status) -> String {
        self.close_if_lost(node, status);
        self.check_refusal(node, status);
        let problem = with_cause(status);
        self.note(node, Some(&problem));
        problem
    }

    /// Makes one call within `time`, connecting included. It checks who answers, and notes the result.
    pub(crate) async fn call<R, F: Future<Output = Result<Response<R>, Status>>>(
        &self,
        (member, lane): (&Member, Lane),
        time: Duration,
        method: impl FnOnce(PeerClient) -> F,
    ) -> Result<R, CallFailure> {
        let deadline = tokio::time::Instant::now() + time;
        let failure = |may_have_run, why: String| {
            self.note(member.id, Some(&why));
            CallFailure { may_have_run, why }
        };
        let client = timeout_at(deadline, self.client(member, lane)).await;
        let client = client.unwrap_or_else(|_| Err("no connection in time".to_owned()));
        let client = client.map_err(|why| failure(false, why))?;
        let answer = timeout_at(deadline, Box::pin(method(client))).await;
        let answer = answer.map_err(|_| failure(true, "no answer in time".to_owned()))?;
        let response = answer.map_err(|status| CallFailure {
            may_have_run: !was_not_sent(&status) && !was_refused(&status),
            why: self.failed(member.id, &status),
        })?;
        let checked = self.check_answer(member.id, response.metadata());
        checked.map_err(|why| failure(true, why))?;
        Ok(response.into_inner())
    }

    /// Asks a node how it is.
    pub(crate) async fn status(&self, member: &Member) -> Result<wire::GetStatusResponse, String> {
        let ask = |mut client: PeerClient| async move {
            match client.get_status(wire::GetStatusRequest {}).await {
                // The connection may date from before the node's restart.
                Err(status) if self.close_if_lost(member.id, &status) => {
                    let client = self.client(member, Lane::Shared).await;
                    let mut client = client.map_err(Status::unavailable)?;
                    client.get_status(wire::GetStatusRequest {}).await
                }
                answer => answer,
            }
        };
        Ok(self
            .call((member, Lane::Shared), PROBE_TIMEOUT, ask)
            .await?)
    }

    /// Asks a node for its term and its last log entry.
    pub(crate) async fn voter_report(
        &self,
        member: &Member,
    ) -> Result<wire::GetVoterReportResponse, String> {
        let request = wire::GetVoterReportRequest {};
        let ask = |mut client: PeerClient| async move { client.get_voter_report(request).await };
        Ok(self
            .call((member, Lane::Shared), PROBE_TIMEOUT, ask)
            .await?)
    }

    pub(crate) async fn client(&self, member: &Member, lane: Lane) -> Result<PeerClient, String> {
        let mut connection = self.connection(member, lane);
        let opened = connection.opened.wait_for(Option::is_some).await;
        let channel = match opened.as_deref() {
            Ok(Some(Ok(channel))) => channel.clone(),
            Ok(Some(Err(problem))) => return Err(problem.clone()),
            Ok(None) | Err(_) => return Err("no connection was opened".to_owned()),
        };
        let introduce = self.introduce(member.id)?;
        Ok(RaftServiceClient::with_interceptor(channel, introduce)
            .max_decoding_message_size(PEER_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(PEER_MESSAGE_BYTES_MAX))
    }

    /// The headers of a call to `node`.
    pub(crate) fn introduce(&self, node: u64) -> Result<Introduce, String> {
        Ok(Introduce {
            cluster: Self::header(self.identity.cluster.clone())?,
            node: self.identity.node.into(),
            instance: Self::header(hex::encode(self.identity.instance))?,
            target: node.into(),
            target_instance: self
                .identity
                .known(node)
                .map(|instance| Self::header(hex::encode(instance)))
                .transpose()?,
        })
    }

    /// Checks that an answer comes from the node that was asked (invariant R4).
    pub(crate) fn check_answer(&self, node: u64, metadata: &MetadataMap) -> Result<(), String> {
        let problem = match Introduced::read(metadata, &self.identity.cluster) {
            Some(who) if who.node == node => self
                .identity
                .recognise(node, who.instance)
                .map_err(|e| e.to_string()),
            Some(who) => Err(format!(
                "node {} answered at the address of node {node}",
                who.node
            )),
            None => Err(format!(
                "the server at the address of node {node} does not belong to this cluster"
            )),
        };
        self.note(node, problem.as_ref().err().map(String::as_str));
        problem
    }

    /// Notes how a call to a node ended, and tells the operator when that changes.
    pub(crate) fn note(&self, node: u64, problem: Option<&str>) {
        let mut contacts = self.contacts.lock();
        let contact = contacts.entry(node).or_default();
        match problem {
            None => {
                contact.answered = true;
                if !contact.lost && contact.problem.take().is_some() {
                    tracing::info!(node, "node is reachable again");
                }
            }
            Some(problem) => {
                if contact.problem.as_deref() != Some(problem) {
                    tracing::info!(node, problem, "node is unavailable");
                    contact.problem = Some(problem.to_owned());
                }
            }
        }
    }

    /// Notes an entry that a node confirmed.
    pub(crate) fn note_matched(&self, node: u64, matched: Option<LogId>) {
        let mut contacts = self.contacts.lock();
        let contact = contacts.entry(node).or_default();
        contact.lost &= matched < contact.matched;
        contact.matched = contact.matched.max(matched);
    }

    /// The last entry that a node confirmed, if it now lacks `missing` although that is no later: it has lost what it had stored, or
    /// was started on an older copy of its data.
    pub(crate) fn lost_entry(&self, node: u64, missing: &LogId) -> Option<LogId> {
        let mut contacts = self.contacts.lock();
        let contact = contacts.get_mut(&node)?;
        let lost = contact.matched.filter(|matched| matched >= missing);
        contact.lost |= lost.is_some();
        lost
    }

    /// Forgets what a node confirmed, so that it can be repaired.
    pub(crate) fn forget_matched(&self, node: u64) {
        if let Some(contact) = self.contacts.lock().get_mut(&node) {
            (contact.matched, contact.lost) = (None, false);
        }
    }

    pub(crate) fn contact(&self, node: u64) -> Contact {
        self.contacts.lock().get(&node).cloned().unwrap_or_default()
    }
}
