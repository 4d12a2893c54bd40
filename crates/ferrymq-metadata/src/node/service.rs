//! The answering half of what nodes say to each other.

use std::future::ready;
use std::sync::Arc;

use futures::StreamExt as _;
use futures::stream::BoxStream;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use openraft::storage::{Snapshot, SnapshotMeta};
use openraft::vote::RaftLeaderId as _;
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::{Extensions, Request, Response, Status, Streaming};

use ferrymq_objects::Command;
use ferrymq_proto::raft_v1 as wire;
use ferrymq_proto::raft_v1::raft_service_server::{RaftService, RaftServiceServer};
use ferrymq_proto::storage::FormatError;
use ferrymq_proto::storage_v1 as pb;

use crate::codec;
use crate::config::{COMMAND_BYTES_MAX, PROPOSED_TOGETHER_MAX, SNAPSHOT_BYTES_MAX};
use crate::error::MembershipError;
use crate::identity::IdentityProblem;
use crate::node::Inner;
use crate::node::addresses;
use crate::node::join::NotJoined;
use crate::node::leader::{Miss, redirect};
use crate::node::membership::{Change, changed_to_proto};
use crate::node::propose::Taken;
use crate::peers::{
    CLUSTER, HEARTBEAT, INSTANCE, Introduced, NODE, REMOVED, TARGET, TARGET_INSTANCE,
};
use crate::types::TypeConfig;
use ferrymq_raft::consensus;
use ferrymq_raft::{
    LogId, Vote, entry_from_proto, log_id_from_proto, log_id_to_proto,
    stored_membership_from_proto, stored_membership_to_proto, vote_from_proto, vote_to_proto,
};
use ferrymq_store::with_cause;

/// What other nodes call. Mounted on the peer listener.
#[derive(Debug)]
pub struct PeerService {
    inner: Arc<Inner>,
}

/// The service as a server that a tonic router takes.
pub type PeerServer = RaftServiceServer<PeerService>;

fn malformed(error: &FormatError) -> Status {
    Status::invalid_argument(with_cause(error))
}

fn missing(field: &'static str) -> FormatError {
    FormatError::Missing(field)
}

fn vote(vote: Option<pb::RaftVote>) -> Result<Vote, FormatError> {
    vote.as_ref().map(vote_from_proto).ok_or(missing("vote"))
}

fn log_id(id: Option<pb::RaftLogId>) -> Option<LogId> {
    id.as_ref().map(log_id_from_proto)
}

pub(crate) fn append_from_proto(
    request: wire::StreamAppendRequest,
) -> Result<AppendEntriesRequest<TypeConfig>, FormatError> {
    let entries = request.entries.into_iter().map(entry_from_proto);
    let entries = entries.collect::<Result<_, _>>()?;
    ferrymq_raft::append_request(
        request.vote,
        request.previous,
        entries,
        request.leader_commit,
    )
}

fn vote_request(
    request: wire::VoteRequest,
) -> Result<openraft::raft::VoteRequest<TypeConfig>, Status> {
    ferrymq_raft::vote_request_from_proto(request).ok_or_else(|| malformed(&missing("vote")))
}

/// The caller was a node of this cluster, and is told that it is none any more.
fn removed(node: u64) -> Status {
    let text = format!("node {node} was removed from this cluster");
    let mut status = Status::failed_precondition(text);
    let yes = AsciiMetadataValue::from_static("1");
    status.metadata_mut().insert(REMOVED, yes);
    status
}

/// Raft has stopped on this node.
fn stopped(error: impl ToString) -> Status {
    Status::unavailable(format!("Raft has stopped: {}", error.to_string()))
}

impl PeerService {
    pub(crate) fn new(inner: Arc<Inner>) -> Self {
        Self { inner }
    }

    /// Whether the caller is who it says, and means this node.
    pub(crate) async fn admit(
        &self,
        metadata: &MetadataMap,
        extensions: &Extensions,
    ) -> Result<Introduced, Status> {
        let identity = &self.inner.peers.identity;
        let refuse = |reason: &str, who: Option<Introduced>| {
            let node = who.map(|w| w.node);
            tracing::warn!(node, reason, "refused a call from another node");
            Status::permission_denied("not authorised")
        };
        let Some(who) = Introduced::read(metadata, &identity.cluster) else {
            return Err(refuse("it does not belong to this cluster", None));
        };
        if self.inner.was_removed(who.node) {
            return Err(removed(who.node));
        }
        let mut node = self.inner.node(who.node);
        if node.is_none() {
            self.inner.ask_for_members().await;
            node = self.inner.node(who.node);
        }
        let Some(node) = node.filter(|_| who.node != identity.node) else {
            let reason = "no other node of this cluster has its number";
            return Err(refuse(reason, Some(who)));
        };
        // A new, empty directory is refused below instead, and so learns how to join.
        if node.is_excluded()
            && identity
                .known(who.node)
                .is_none_or(|known| known == who.instance)
        {
            return Err(removed(who.node));
        }
        self.inner
            .peers
            .network()
            .admit(&node.member(who.node), extensions)
            .map_err(|reason| refuse(&reason, Some(who)))?;
        if node.instance.is_some_and(|joined| joined != who.instance) {
            let problem = IdentityProblem::Replaced { node: who.node };
            tracing::error!(node = who.node, %problem, "refused a call from another node");
            return Err(Status::failed_precondition(problem.to_string()));
        }
        let target = metadata
            .get(TARGET)
            .and_then(|v| v.to_str().ok()?.parse::<u64>().ok());
        if target != Some(identity.node) {
            return Err(Status::failed_precondition(format!(
                "this is node {}",
                identity.node
            )));
        }
        let meant = metadata.get(TARGET_INSTANCE);
        if meant.is_some_and(|m| m.as_bytes() != hex::encode(identity.instance).as_bytes()) {
            // This directory was emptied or replaced: what its node confirmed or voted before is forgotten (invariant R4).
            let problem = IdentityProblem::Replaced {
                node: identity.node,
            };
            tracing::error!(caller = who.node, %problem, "another node has recorded a different identity for this node");
            return Err(Status::failed_precondition(problem.to_string()));
        }
        identity
            .recognise(who.node, who.instance)
            .map_err(|problem| {
                tracing::error!(node = who.node, %problem, "refused a call from another node");
                Status::failed_precondition(problem.to_string())
            })?;
        Ok(who)
    }

    /// An answer that says who gives it.
    pub(crate) fn introduced<T>(&self, message: T) -> Result<Response<T>, Status> {
        let identity = &self.inner.peers.identity;
        let text = |text: String| {
            text.parse::<AsciiMetadataValue>()
                .map_err(|_| Status::internal("the node identity is not a valid header value"))
        };
        let mut response = Response::new(message);
        let metadata = response.metadata_mut();
        metadata.insert(CLUSTER, text(identity.cluster.clone())?);
        metadata.insert(NODE, identity.node.into());
        metadata.insert(INSTANCE, text(hex::encode(identity.instance))?);
        Ok(response)
    }

    /// Receives a snapshot into a file and checks it.
    async fn receive(
        &self,
        description: &wire::SnapshotDescription,
        mut parts: Streaming<wire::InstallSnapshotRequest>,
    ) -> Result<ReceivedSnapshot, Status> {
        let unavailable = |e: std::io::Error| Status::unavailable(with_cause(&e));
        if description.length > SNAPSHOT_BYTES_MAX {
            return Err(Status::resource_exhausted(format!(
                "a snapshot of more than {SNAPSHOT_BYTES_MAX} bytes"
            )));
        }
        let membership = description.membership.clone().unwrap_or_default();
        let meta = SnapshotMeta {
            last_log_id: log_id(description.last),
            last_membership: stored_membership_from_proto(membership).map_err(|e| malformed(&e))?,
        };
        let mut file = self.inner.snapshots.create().map_err(unavailable)?;
        let mut received = 0_u64;
        while let Some(request) = parts.message().await? {
            let Some(wire::install_snapshot_request::Part::Chunk(chunk)) = request.part else {
                return Err(malformed(&missing("chunk")));
            };
            received = received.saturating_add(chunk.len() as u64);
            if received > description.length {
                return Err(Status::invalid_argument("more bytes than announced"));
            }
            file = tokio::task::spawn_blocking(move || file.write(&chunk).map(|()| file))
                .await
                .map_err(stopped)?
                .map_err(unavailable)?;
        }
        if received != description.length {
            return Err(Status::invalid_argument("fewer bytes than announced"));
        }
        let snapshots = Arc::clone(&self.inner.snapshots);
        let expected = meta.clone();
        tokio::task::spawn_blocking(move || {
            snapshots
                .check(&file, expected.last_log_id, &expected.last_membership)
                .map(|()| Snapshot {
                    meta,
                    snapshot: file,
                })
        })
        .await
        .map_err(stopped)?
        .map_err(|e| Status::invalid_argument(with_cause(&e)))
    }
}

/// Entries, if they can be read.
fn readable(
    inner: &Inner,
    request: Result<wire::StreamAppendRequest, Status>,
) -> Option<AppendEntriesRequest<TypeConfig>> {
    let request = match request {
        Ok(request) => request,
        Err(status) => {
            tracing::debug!(%status, "a stream of entries has ended");
            return None;
        }
    };
    match append_from_proto(request) {
        Ok(request) => {
            // The leader is told why when it opens the next stream.
            inner
                .check_leader(request.vote, request.prev_log_id, &request.entries)
                .ok()?;
            consensus::hear_leader(inner, request.vote);
            Some(request)
        }
        Err(error) => {
            let error = with_cause(&error);
            tracing::error!(error, "a leader sent invalid log entries");
            None
        }
    }
}

async fn heartbeat(
    inner: Arc<Inner>,
    request: AppendEntriesRequest<TypeConfig>,
) -> Result<AppendResult<TypeConfig>, Status> {
    if !request.entries.is_empty() {
        return Err(Status::invalid_argument("a heartbeat must have no entries"));
    }
    consensus::heartbeat(&*inner, request)
        .await
        .map_err(stopped)
}

type ReceivedSnapshot =
    openraft::type_config::alias::SnapshotOf<TypeConfig, crate::state::SnapshotFile>;

/// The answer to a proposal.
fn proposed(taken: Taken) -> Result<wire::propose_response::Result, Status> {
    use wire::propose_response::Result as Answer;

    match taken {
        Ok(outcome) => Ok(Answer::Outcome(outcome)),
        Err(Miss::NotTaken { leader, .. }) => Ok(Answer::Redirect(redirect(leader))),
        Err(Miss::InDoubt { leader, .. }) => Ok(Answer::InDoubt(redirect(leader))),
        Err(Miss::Stopped(why)) => Err(stopped(why)),
    }
}

#[tonic::async_trait]
impl RaftService for PeerService {
    type StreamAppendStream = BoxStream<'static, Result<wire::StreamAppendResponse, Status>>;

    async fn stream_append(
        &self,
        request: Request<Streaming<wire::StreamAppendRequest>>,
    ) -> Result<Response<Self::StreamAppendStream>, Status> {
        self.admit(request.metadata(), request.extensions()).await?;
        self.inner.check_may_follow().map_err(Status::unavailable)?;
        let inner = Arc::clone(&self.inner);
        let is_heartbeat = request.metadata().contains_key(HEARTBEAT);
        // What cannot be read ends the stream: the leader sends it again, or tells its operator.
        let requests = request
            .into_inner()
            .scan(inner, |inner, request| ready(readable(inner, request)));
        // Both directions must end at a stop: a half-open stream keeps the listener waiting for its whole grace period.
        let requests = requests.take_until(Box::pin(self.inner.stopping.clone().cancelled_owned()));
        let results = if is_heartbeat {
            let inner = Arc::clone(&self.inner);
            let answer = move |request| heartbeat(Arc::clone(&inner), request);
            requests.then(answer).boxed()
        } else {
            let results = self.inner.raft.stream_append(requests);
            results.map(|result| result.map_err(stopped)).boxed()
        };
        let results = results
            .map(|result| result.map(ferrymq_raft::appended_to_proto))
            .take_until(self.inner.stopping.clone().cancelled_owned());
        self.introduced(results.boxed())
    }

    async fn vote(
        &self,
        request: Request<wire::VoteRequest>,
    ) -> Result<Response<wire::VoteResponse>, Status> {
        self.admit(request.metadata(), request.extensions()).await?;
        let request = vote_request(request.into_inner())?;
        let response = match self.inner.vote_refusal(&request) {
            Some(refusal) => refusal,
            None => consensus::vote(&*self.inner, request)
                .await
                .map_err(stopped)?,
        };
        self.introduced(ferrymq_raft::vote_response_to_proto(&response))
    }

    async fn pre_vote(
        &self,
        request: Request<wire::PreVoteRequest>,
    ) -> Result<Response<wire::PreVoteResponse>, Status> {
        self.admit(request.metadata(), request.extensions()).await?;
        let request = request
            .into_inner()
            .request
            .ok_or_else(|| malformed(&missing("request")))?;
        let request = vote_request(request)?;
        let response = match self.inner.vote_refusal(&request) {
            Some(refusal) => refusal,
            None => consensus::pre_vote(&*self.inner, &request),
        };
        self.introduced(wire::PreVoteResponse {
            response: Some(ferrymq_raft::vote_response_to_proto(&response)),
        })
    }

    async fn transfer_leader(
        &self,
        request: Request<wire::TransferLeaderRequest>,
    ) -> Result<Response<wire::TransferLeaderResponse>, Status> {
        use openraft::raft::TransferLeaderError;
        use wire::transfer_leader_response::Refused;

        self.admit(request.metadata(), request.extensions()).await?;
        let request = request.into_inner();
        if request.to == self.inner.config.node
            && let Some(problem) = self.inner.voter_problem()
        {
            return Err(Status::unavailable(problem));
        }
        let request = openraft::raft::TransferLeaderRequest::new(
            vote(request.from).map_err(|e| malformed(&e))?,
            request.to,
            log_id(request.last),
        );
        let answer = consensus::transfer_leader(&*self.inner, request)
            .await
            .map_err(stopped)?;
        self.introduced(wire::TransferLeaderResponse {
            refused: answer.err().map(|refused| match refused {
                TransferLeaderError::VoteChanged { expected, actual } => {
                    Refused::VoteChanged(wire::VoteChanged {
                        expected: Some(vote_to_proto(&expected)),
                        actual: Some(vote_to_proto(&actual)),
                    })
                }
                TransferLeaderError::LogNotFlushed { expected, actual } => {
                    Refused::LogNotFlushed(wire::LogNotFlushed {
                        expected: expected.as_ref().map(log_id_to_proto),
                        actual: actual.as_ref().map(log_id_to_proto),
                    })
                }
            }),
        })
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<wire::InstallSnapshotRequest>>,
    ) -> Result<Response<wire::InstallSnapshotResponse>, Status> {
        self.admit(request.metadata(), request.extensions()).await?;
        let Ok(_permit) = self.inner.snapshots_received.try_acquire() else {
            return Err(Status::resource_exhausted(
                "another snapshot is being received",
            ));
        };
        let mut parts = request.into_inner();
        let description = match parts.message().await?.and_then(|first| first.part) {
            Some(wire::install_snapshot_request::Part::Description(description)) => description,
            Some(wire::install_snapshot_request::Part::Chunk(_)) | None => {
                return Err(malformed(&missing("description")));
            }
        };
        let vote = vote(description.vote).map_err(|e| malformed(&e))?;
        let check = || {
            self.inner
                .check_leader(vote, log_id(description.last), &[])
                .map_err(Status::unavailable)
        };
        check()?;
        let stopping = self.inner.stopping.cancelled();
        let snapshot = tokio::select! {
            received = self.receive(&description, parts) => received?,
            () = stopping => return Err(stopped("shutdown")),
        };
        check()?;
        // Raft takes this for granted.
        let last = snapshot.meta.last_log_id;
        let committed = self.inner.metrics().local_committed;
        let inconsistent = last.is_none_or(|id| id.leader_id.term > vote.leader_id.term())
            || (last > committed && last.map(|id| id.index) <= committed.map(|id| id.index));
        if inconsistent {
            tracing::error!(?last, ?committed, %vote, "a leader sent a snapshot that contradicts the log");
            return Err(Status::invalid_argument("the snapshot contradicts the log"));
        }
        let installed = self.inner.raft.install_full_snapshot(vote, snapshot).await;
        let own_vote = installed.map_err(stopped)?.vote;
        if own_vote == vote {
            self.inner
                .note_snapshot(last)
                .await
                .map_err(Status::unavailable)?;
        }
        self.introduced(wire::InstallSnapshotResponse {
            vote: Some(vote_to_proto(&own_vote)),
        })
    }

    async fn propose(
        &self,
        request: Request<wire::ProposeRequest>,
    ) -> Result<Response<wire::ProposeResponse>, Status> {
        self.admit(request.metadata(), request.extensions()).await?;
        let proposal = request.into_inner().proposal;
        let time = self.inner.check_proposal(&proposal).await;
        let time = time.map_err(|e| Status::invalid_argument(e.to_string()))?;
        let result = proposed(self.inner.propose_here(proposal, time).await)?;
        self.introduced(wire::ProposeResponse {
            result: Some(result),
        })
    }

    async fn propose_all(
        &self,
        request: Request<wire::ProposeAllRequest>,
    ) -> Result<Response<wire::ProposeAllResponse>, Status> {
        self.admit(request.metadata(), request.extensions()).await?;
        let proposals = request.into_inner().proposals;
        if proposals.len() > PROPOSED_TOGETHER_MAX {
            return Err(Status::invalid_argument("too many commands in one request"));
        }
        for proposal in &proposals {
            if proposal.len() > COMMAND_BYTES_MAX {
                return Err(Status::invalid_argument("a command is too large"));
            }
            codec::decode_command(proposal).map_err(|e| malformed(&e))?;
        }
        let time = self.inner.config.propose_timeout;
        let taken = self.inner.propose_all_here(proposals, time).await;
        let answers = taken.into_iter().map(|taken| {
            Ok(wire::ProposeResponse {
                result: Some(proposed(taken)?),
            })
        });
        let answers = answers.collect::<Result<_, Status>>()?;
        self.introduced(wire::ProposeAllResponse { answers })
    }

    async fn read_index(
        &self,
        request: Request<wire::ReadIndexRequest>,
    ) -> Result<Response<wire::ReadIndexResponse>, Status> {
        use wire::read_index_response::Result as Answer;

        self.admit(request.metadata(), request.extensions()).await?;
        let time = self.inner.config.propose_timeout;
        let result = match self.inner.read_index_here(time).await {
            Ok(index) => Answer::Index(index),
            Err(Miss::Stopped(why)) => return Err(stopped(why)),
            Err(Miss::NotTaken { leader, .. } | Miss::InDoubt { leader, .. }) => {
                Answer::Redirect(redirect(leader))
            }
        };
        self.introduced(wire::ReadIndexResponse {
            result: Some(result),
        })
    }

    async fn get_status(
        &self,
        request: Request<wire::GetStatusRequest>,
    ) -> Result<Response<wire::GetStatusResponse>, Status> {
        // Who asks may have lost its data directory: it is told so, not refused.
        let identity = &self.inner.peers.identity;
        let known = Introduced::read(request.metadata(), &identity.cluster)
            .and_then(|who| identity.known(who.node));
        let admitted = self.admit(request.metadata(), request.extensions()).await;
        if let Err(refused) = admitted
            && !(refused.code() == tonic::Code::FailedPrecondition
                && known.is_some()
                && !refused.metadata().contains_key(REMOVED))
        {
            return Err(refused);
        }
        let metrics = self.inner.metrics();
        self.introduced(wire::GetStatusResponse {
            node_id: identity.node,
            initialized: metrics.membership_config.voter_ids().next().is_some(),
            term: metrics.current_term,
            leader: metrics.current_leader.unwrap_or(0),
            last_index: metrics.last_log_index,
            applied: metrics.last_applied.as_ref().map(log_id_to_proto),
            membership: Some(stored_membership_to_proto(&metrics.membership_config)),
            known_instance: known.map(|i| i.to_vec().into()).unwrap_or_default(),
            command_version: Command::VERSION,
        })
        .map(addresses::with_run)
    }

    async fn get_voter_report(
        &self,
        request: Request<wire::GetVoterReportRequest>,
    ) -> Result<Response<wire::GetVoterReportResponse>, Status> {
        self.admit(request.metadata(), request.extensions()).await?;
        self.introduced(self.inner.own_report())
    }

    async fn report_lost_entry(
        &self,
        request: Request<wire::ReportLostEntryRequest>,
    ) -> Result<Response<wire::ReportLostEntryResponse>, Status> {
        self.admit(request.metadata(), request.extensions()).await?;
        let acknowledged = log_id(request.into_inner().acknowledged);
        let acknowledged = acknowledged.ok_or_else(|| malformed(&missing("acknowledged")))?;
        let noted = self.inner.note_lost_entry(acknowledged).await;
        noted.map_err(Status::unavailable)?;
        self.introduced(wire::ReportLostEntryResponse {})
    }

    async fn change_members(
        &self,
        request: Request<wire::ChangeMembersRequest>,
    ) -> Result<Response<wire::ChangeMembersResponse>, Status> {
        self.admit(request.metadata(), request.extensions()).await?;
        let change = Change::from_proto(request.into_inner()).map_err(|e| malformed(&e))?;
        let time = self.inner.config.propose_timeout;
        let changed = self.inner.change_here(&change, time).await;
        self.introduced(changed_to_proto(changed))
    }

    async fn join(
        &self,
        request: Request<wire::JoinRequest>,
    ) -> Result<Response<wire::JoinResponse>, Status> {
        let identity = &self.inner.peers.identity;
        let refuse = |reason: &str| {
            tracing::warn!(reason, "refused a request to join the cluster");
            Status::permission_denied(
                "not authorised: the token was already used or has expired, or the issuing \
                 node was restarted; create a new token",
            )
        };
        let cluster = request.metadata().get(CLUSTER);
        if cluster.is_none_or(|c| c.as_bytes() != identity.cluster.as_bytes()) {
            return Err(refuse("the request is for another cluster"));
        }
        let certificate = self.inner.peers.network().identify(request.extensions());
        let certificate = certificate.map_err(|why| refuse(&why))?;
        let joined = self.inner.let_in(request.into_inner(), certificate).await;
        self.introduced(joined.map_err(|problem| match problem {
            NotJoined::Token => refuse("its secret matches no valid token"),
            NotJoined::Request(why) => Status::invalid_argument(why),
            NotJoined::Change(error) => match error {
                MembershipError::Refused(why) => Status::failed_precondition(why),
                MembershipError::NoQuorum(_) | MembershipError::InDoubt(_) => {
                    Status::unavailable(error.to_string())
                }
            },
        })?)
    }
}
