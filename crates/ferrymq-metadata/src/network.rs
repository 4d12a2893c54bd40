//! The calling half of what nodes say to each other.

use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::{FutureExt as _, Stream, StreamExt as _, stream};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{
    NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable,
};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
    RaftNetworkFactory,
};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, StreamAppendError, StreamAppendResult,
    TransferLeaderError, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::SnapshotOf;
use openraft::{OptionalSend, RPCTypes};
use tokio::io::AsyncReadExt as _;
use tonic::metadata::MetadataMap;
use tonic::{Code, Request, Response, Status};

use ferrymq_proto::raft_v1 as wire;
use ferrymq_proto::storage_v1 as pb;

use crate::append_stream::{AppendStream, Failure};
use crate::config::{Member, MetadataConfig, SNAPSHOT_CHUNK_BYTES};
use crate::consensus::{Elections, VOTE_TIMEOUT, commit_of_term};
use crate::peers::{HEARTBEAT, Lane, PeerClient, Peers, lock};
use crate::raft;
use crate::state::SnapshotFile;
use crate::types::{
    LogId, PeerNode, TypeConfig, Vote, entry_to_proto, log_id_from_proto, log_id_to_proto,
    stored_membership_to_proto, vote_from_proto, vote_to_proto,
};

type RpcError = RPCError<TypeConfig>;

/// How long a snapshot, a vote request or a handover waits for a connection.
const CONNECT_PATIENCE: Duration = Duration::from_secs(10);

/// How long an append may take, beyond its [`transfer_time`]. openraft suggests the heartbeat interval, which it
/// enforces itself for heartbeats.
const APPEND_PATIENCE: Duration = Duration::from_secs(10);

/// openraft backs off only while it produces a request, so it would retry a failed connection in a busy loop.
pub(crate) const APPEND_RETRY_DELAY: Duration = Duration::from_millis(50);

/// How long `bytes` may take on a slow link, at 32 kbit/s. The connection is shared, so its activity says nothing about one call.
/// Keepalive ends a dead connection sooner.
pub(crate) const fn transfer_time(bytes: u64) -> Duration {
    Duration::from_secs(bytes / 4_000)
}

/// Makes connections to nodes.
#[derive(Debug, Clone)]
pub(crate) struct Network {
    peers: Arc<Peers>,
    elections: Arc<Elections<TypeConfig>>,
    /// The least time between two heartbeats to a learner.
    learner_interval: Duration,
}

impl Network {
    pub(crate) fn new(peers: Arc<Peers>, config: &MetadataConfig) -> Self {
        Self {
            peers,
            elections: Arc::new(Elections::new(config.timing(), config.node)),
            // A learner has no election timer. It and its leader only judge each other by two election timeouts of silence.
            learner_interval: config.election_timeout * 2 / 3,
        }
    }

    pub(crate) fn elections(&self) -> &Elections<TypeConfig> {
        &self.elections
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, node: &PeerNode) -> Connection {
        Connection {
            peers: Arc::clone(&self.peers),
            elections: Arc::clone(&self.elections),
            member: node.member(target),
            exclusion: node.exclusion(),
            heartbeats: None,
        }
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &PeerNode) -> Connection {
        let heartbeats = Heartbeats {
            learner_interval: self.learner_interval,
            answered_at: None,
        };
        Connection {
            heartbeats: Some(heartbeats.into()),
            ..self.new_client(target, node).await
        }
    }
}

/// A connection to one node.
#[derive(Debug)]
pub(crate) struct Connection {
    peers: Arc<Peers>,
    elections: Arc<Elections<TypeConfig>>,
    member: Member,
    /// Why the node must not be contacted.
    exclusion: Option<String>,
    /// `None` on a connection for entries.
    heartbeats: Option<Mutex<Heartbeats>>,
}

#[derive(Debug)]
struct Heartbeats {
    learner_interval: Duration,
    answered_at: Option<Instant>,
}

fn unreachable(problem: impl ToString) -> RpcError {
    RPCError::Unreachable(Unreachable::from_string(problem))
}

fn broken(problem: impl ToString) -> RpcError {
    RPCError::Network(NetworkError::from_string(problem))
}

/// Whether a call failed before it was sent: the node was not reached at all.
pub(crate) fn was_not_sent(status: &Status) -> bool {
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

impl Connection {
    /// Whether this is a heartbeat to a learner that has just answered one. The leader of a large cluster has hundreds of learners.
    fn is_spare_heartbeat(&self) -> bool {
        self.heartbeats.as_ref().is_some_and(|heartbeats| {
            let heartbeats = lock(heartbeats);
            let is_recent = |at: Instant| at.elapsed() < heartbeats.learner_interval;
            heartbeats.answered_at.is_some_and(is_recent) && self.peers.is_learner(self.member.id)
        })
    }

    /// A client, if there is a connection in time.
    async fn client(&self, time: Duration) -> Result<PeerClient, RpcError> {
        let lane = match self.heartbeats {
            Some(_) if !self.peers.is_learner(self.member.id) => Lane::Heartbeats,
            _ => Lane::Shared,
        };
        let client = match &self.exclusion {
            Some(problem) => Err(problem.clone()),
            None => tokio::time::timeout(time, self.peers.client_on(&self.member, lane))
                .await
                .unwrap_or_else(|_| Err("the connection attempt timed out".to_owned())),
        };
        client.map_err(|problem| {
            self.peers.note(self.member.id, Some(&problem));
            unreachable(problem)
        })
    }

    fn failed(&self, status: &Status) -> RpcError {
        let problem = self.peers.failed(self.member.id, status);
        self.peers.check_refusal(self.member.id, status);
        self.peers.note(self.member.id, Some(&problem));
        if was_not_sent(status) || was_refused(status) {
            unreachable(problem)
        } else {
            broken(problem)
        }
    }

    fn timed_out(&self, action: RPCTypes, timeout: Duration) -> RpcError {
        self.peers.note(self.member.id, Some("no answer in time"));
        RPCError::Timeout(Timeout {
            action,
            id: self.peers.identity.node,
            target: self.member.id,
            timeout,
        })
    }

    fn check(&self, metadata: &MetadataMap) -> Result<(), RpcError> {
        self.peers
            .check_answer(self.member.id, metadata)
            .map_err(unreachable)
    }

    /// Waits for an answer, in time and from the right node.
    async fn answer<T>(
        &self,
        action: RPCTypes,
        timeout: Duration,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, RpcError> {
        match tokio::time::timeout(timeout, call).await {
            Ok(Ok(response)) => {
                self.check(response.metadata())?;
                Ok(response.into_inner())
            }
            Ok(Err(status)) => Err(self.failed(&status)),
            Err(_) => Err(self.timed_out(action, timeout)),
        }
    }

    fn missing(&self, what: &str) -> RpcError {
        broken(format!(
            "the answer of node {} has no {what}",
            self.member.id
        ))
    }

    fn vote_response(
        &self,
        response: wire::VoteResponse,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        raft::vote_response_from_proto(response).ok_or_else(|| self.missing("vote"))
    }

    pub(crate) async fn ask_pre_vote(
        &self,
        request: &VoteRequest<TypeConfig>,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let mut client = self.client(CONNECT_PATIENCE).await?;
        let call = client.pre_vote(wire::PreVoteRequest {
            request: Some(raft::vote_request_to_proto(request)),
        });
        let response = self.answer(RPCTypes::Vote, VOTE_TIMEOUT, call).await?;
        self.vote_response(response.response.ok_or_else(|| self.missing("response"))?)
    }

    /// Refuses the success of a call that began before the node was found to have lost entries. openraft would count those entries
    /// towards a majority again. `losses` is the count at the start of the call.
    fn check_no_loss(&self, losses: u64) -> Result<(), RpcError> {
        if self.peers.losses(self.member.id) == losses {
            return Ok(());
        }
        Err(broken("the node has lost entries since the call began"))
    }

    /// Tells the node that it has lost an entry. If this succeeds it is in recovery, and may be repaired.
    async fn report_lost_entry(&self, acknowledged: LogId) -> Result<(), Status> {
        let mut client = self
            .peers
            .client(&self.member)
            .await
            .map_err(Status::unavailable)?;
        let acknowledged = Some(log_id_to_proto(&acknowledged));
        let answer = client
            .report_lost_entry(wire::ReportLostEntryRequest { acknowledged })
            .await?;
        let checked = self.peers.check_answer(self.member.id, answer.metadata());
        checked.map_err(Status::unavailable)
    }

    /// Reads an answer to entries. An answer that takes back what was confirmed is passed on only once the node is in recovery
    /// (invariant R4).
    pub(crate) async fn appended(
        &self,
        losses: u64,
        response: wire::StreamAppendResponse,
    ) -> Result<StreamAppendResult<TypeConfig>, RpcError> {
        let result = raft::appended_from_proto(response).ok_or_else(|| self.missing("result"))?;
        match result {
            Ok(matched) => {
                self.check_no_loss(losses)?;
                self.peers.note_matched(self.member.id, matched);
            }
            Err(StreamAppendError::Conflict(at)) => {
                if let Some(acknowledged) = self.peers.lost_entry(self.member.id, &at) {
                    let reported = self.report_lost_entry(acknowledged);
                    if let Ok(Ok(())) = tokio::time::timeout(APPEND_PATIENCE, reported).await {
                        self.peers.forget_matched(self.member.id);
                        return Ok(result);
                    }
                    let problem = format!(
                        "node {} lacks entry {at}, which it had confirmed: its data is damaged or an older copy; it is repaired as soon as it answers",
                        self.member.id
                    );
                    self.peers.note(self.member.id, Some(&problem));
                    return Err(unreachable(problem));
                }
            }
            Err(StreamAppendError::HigherVote(_)) => {}
        }
        Ok(result)
    }

    async fn send_snapshot(
        &self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, SnapshotFile>,
    ) -> Result<SnapshotResponse<TypeConfig>, RpcError> {
        let (file, length) = snapshot.snapshot.reader().map_err(broken)?;
        let description = wire::SnapshotDescription {
            vote: Some(vote_to_proto(&vote)),
            last: snapshot.meta.last_log_id.as_ref().map(log_id_to_proto),
            membership: Some(stored_membership_to_proto(&snapshot.meta.last_membership)),
            length,
        };
        let first = wire::InstallSnapshotRequest {
            part: Some(wire::install_snapshot_request::Part::Description(
                description,
            )),
        };
        // A read error ends the stream early; the receiver sees that bytes are missing and refuses.
        let chunks = stream::unfold(tokio::fs::File::from_std(file), |mut file| async move {
            let mut chunk = vec![0; SNAPSHOT_CHUNK_BYTES];
            let mut filled = 0;
            while let Some(rest) = chunk.get_mut(filled..).filter(|rest| !rest.is_empty()) {
                match file.read(rest).await {
                    Ok(0) => break,
                    Ok(n) => filled = filled.saturating_add(n),
                    Err(error) => {
                        tracing::error!(%error, "cannot read the snapshot");
                        return None;
                    }
                }
            }
            chunk.truncate(filled);
            let part = wire::install_snapshot_request::Part::Chunk(Bytes::from(chunk));
            (filled > 0).then_some((wire::InstallSnapshotRequest { part: Some(part) }, file))
        });
        let parts = stream::iter([first]).chain(chunks);
        let losses = self.peers.losses(self.member.id);
        let response = self
            .client(CONNECT_PATIENCE)
            .await?
            .install_snapshot(parts)
            .await
            .map_err(|status| self.failed(&status))?;
        self.check(response.metadata())?;
        self.check_no_loss(losses)?;
        let vote = response
            .into_inner()
            .vote
            .ok_or_else(|| self.missing("vote"))?;
        Ok(SnapshotResponse::new(vote_from_proto(&vote)))
    }
}

pub(crate) fn append_to_proto(
    request: &AppendEntriesRequest<TypeConfig>,
) -> wire::StreamAppendRequest {
    wire::StreamAppendRequest {
        vote: Some(vote_to_proto(&request.vote)),
        previous: request.prev_log_id.as_ref().map(log_id_to_proto),
        entries: request.entries.iter().map(entry_to_proto).collect(),
        leader_commit: commit_of_term(&request.vote, request.leader_commit)
            .as_ref()
            .map(log_id_to_proto),
    }
}

impl NetStreamAppend<TypeConfig> for Connection {
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _: RPCOption,
    ) -> BoxFuture<
        's,
        Result<BoxStream<'s, Result<StreamAppendResult<TypeConfig>, RpcError>>, RpcError>,
    >
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let this = &*self;
        async move {
            let is_heartbeat = this.heartbeats.is_some();
            if this.is_spare_heartbeat() || (is_heartbeat && this.elections.pauses_heartbeats()) {
                return Ok(stream::empty().boxed());
            }
            let losses = this.peers.losses(this.member.id);
            let (mut appends, body) = AppendStream::new(input.boxed(), APPEND_PATIENCE);
            let mut request = Request::new(body);
            if is_heartbeat {
                request.metadata_mut().insert(HEARTBEAT, 1_u32.into());
                appends.send_all().await;
            }
            let opened = async {
                let mut client = this.client(APPEND_PATIENCE).await?;
                let call = client.stream_append(request);
                this.answer(RPCTypes::AppendEntries, APPEND_PATIENCE, call)
                    .await
            };
            let opened = opened.await;
            if opened.is_err() {
                tokio::time::sleep(APPEND_RETRY_DELAY).await;
            }
            let answers = stream::unfold(Some((appends, opened?)), move |state| async move {
                let (mut appends, mut answers) = state?;
                let result = match appends.next(&mut answers).await? {
                    Ok(answer) => this.appended(losses, answer).await,
                    Err(Failure::Call(status)) => Err(this.failed(&status)),
                    Err(Failure::TimedOut(limit)) => {
                        Err(this.timed_out(RPCTypes::AppendEntries, limit))
                    }
                };
                if result.is_ok() {
                    this.peers.note(this.member.id, None);
                    if let Some(heartbeats) = &this.heartbeats {
                        lock(heartbeats).answered_at = Some(Instant::now());
                    }
                }
                let goes_on = matches!(result, Ok(Ok(_)));
                Some((result, goes_on.then_some((appends, answers))))
            });
            Ok(answers.boxed() as BoxStream<'s, _>)
        }
        .boxed()
    }
}

impl NetVote<TypeConfig> for Connection {
    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let mut client = self.client(CONNECT_PATIENCE).await?;
        let call = client.vote(raft::vote_request_to_proto(&rpc));
        let response = self.answer(RPCTypes::Vote, VOTE_TIMEOUT, call).await?;
        self.vote_response(response)
    }
}

impl NetSnapshot<TypeConfig> for Connection {
    type SnapshotData = SnapshotFile;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, SnapshotFile>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let length = snapshot.snapshot.reader().map_or(0, |(_, length)| length);
        let timeout = option.soft_ttl() + transfer_time(length);
        let sending = tokio::time::timeout(timeout, self.send_snapshot(vote, snapshot));
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = sending => match sent {
                Ok(Ok(response)) => Ok(response),
                Ok(Err(RPCError::Unreachable(e))) => Err(StreamingError::Unreachable(e)),
                Ok(Err(RPCError::Timeout(e))) => Err(StreamingError::Timeout(e)),
                Ok(Err(RPCError::Network(e))) => Err(StreamingError::Network(e)),
                Ok(Err(RPCError::RemoteError(e))) => Err(StreamingError::Network(NetworkError::from_string(e))),
                Err(_) => match self.timed_out(RPCTypes::InstallSnapshot, timeout) {
                    RPCError::Timeout(e) => Err(StreamingError::Timeout(e)),
                    e => Err(StreamingError::Network(NetworkError::from_string(e))),
                },
            },
        }
    }
}

impl NetTransferLeader<TypeConfig> for Connection {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        use wire::transfer_leader_response::Refused;

        self.elections.note_handover(*request.from_leader());
        let mut client = self.client(CONNECT_PATIENCE).await?;
        let call = client.transfer_leader(wire::TransferLeaderRequest {
            from: Some(vote_to_proto(request.from_leader())),
            to: *request.to_node_id(),
            last: request.last_log_id().map(log_id_to_proto),
        });
        let response = self
            .answer(RPCTypes::TransferLeader, VOTE_TIMEOUT, call)
            .await?;
        let vote = |vote: Option<pb::RaftVote>| {
            vote.as_ref()
                .map(vote_from_proto)
                .ok_or_else(|| self.missing("vote"))
        };
        Ok(match response.refused {
            None => Ok(()),
            Some(Refused::VoteChanged(changed)) => Err(TransferLeaderError::VoteChanged {
                expected: vote(changed.expected)?,
                actual: vote(changed.actual)?,
            }),
            Some(Refused::LogNotFlushed(behind)) => Err(TransferLeaderError::LogNotFlushed {
                expected: behind.expected.as_ref().map(log_id_from_proto),
                actual: behind.actual.as_ref().map(log_id_from_proto),
            }),
        })
    }
}

impl NetBackoff<TypeConfig> for Connection {
    fn backoff(&self) -> Option<Backoff> {
        None
    }
}
