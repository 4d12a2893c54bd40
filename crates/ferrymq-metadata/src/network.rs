//! The calling half of what nodes say to each other.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::{FutureExt as _, Stream, StreamExt as _, stream};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
    RaftNetworkFactory,
};
use openraft::raft::{
    AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::type_config::alias::SnapshotOf;
use tokio::io::AsyncReadExt as _;
use tonic::{Request, Response, Status};

use ferrymq_proto::raft_v1 as wire;
use ferrymq_proto::raft_v1::install_snapshot_request::Part;
use ferrymq_raft::consensus::{Elections, VOTE_TIMEOUT};
use ferrymq_raft::{
    LogId, Vote, appended_from_proto, log_id_to_proto, stored_membership_to_proto, vote_from_proto,
    vote_request_to_proto, vote_response_from_proto, vote_to_proto,
};

use crate::append_stream::{Append, AppendStream, Failure, append_to_proto, transfer_time};
use crate::config::{Member, MetadataConfig, SNAPSHOT_CHUNK_BYTES};
use crate::peers::{HEARTBEAT, Lane, PeerClient, Peers};
use crate::state::SnapshotFile;
use crate::types::{PeerNode, TypeConfig};

type RpcError = RPCError<TypeConfig>;
type Appended = AppendResult<TypeConfig>;

/// How long an append may take, beyond its [`transfer_time`].
const APPEND_PATIENCE: Duration = Duration::from_secs(10);

/// Makes connections to nodes.
#[derive(Debug, Clone)]
pub(crate) struct Network {
    peers: Arc<Peers>,
    pub(crate) elections: Arc<Elections<TypeConfig>>,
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

    pub(crate) fn connection(&self, id: u64, node: &PeerNode) -> Connection {
        Connection {
            network: self.clone(),
            member: node.member(id),
            exclusion: node.exclusion(),
            sends_heartbeats: false,
            answered_at: None,
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, node: &PeerNode) -> Connection {
        self.connection(target, node)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &PeerNode) -> Connection {
        Connection {
            sends_heartbeats: true,
            ..self.connection(target, node)
        }
    }
}

/// A connection to one node.
#[derive(Debug)]
pub(crate) struct Connection {
    network: Network,
    member: Member,
    /// Why the node must not be contacted.
    exclusion: Option<String>,
    sends_heartbeats: bool,
    /// When the node last answered a heartbeat.
    answered_at: Option<Instant>,
}

/// openraft pauses at once after this kind of error only.
fn unreachable(problem: impl ToString) -> RpcError {
    RPCError::Unreachable(Unreachable::from_string(problem))
}

impl Connection {
    async fn call<R, F: Future<Output = Result<Response<R>, Status>>>(
        &self,
        time: Duration,
        method: impl FnOnce(PeerClient) -> F,
    ) -> Result<R, String> {
        if let Some(problem) = &self.exclusion {
            return Err(self.noted(problem.clone()));
        }
        let peers = &self.network.peers;
        let lane = if self.sends_heartbeats && !peers.is_learner(self.member.id) {
            Lane::Heartbeats
        } else {
            Lane::Shared
        };
        Ok(peers.call((&self.member, lane), time, method).await?)
    }

    fn noted(&self, problem: String) -> String {
        self.network.peers.note(self.member.id, Some(&problem));
        problem
    }

    fn missing(&self, what: &str) -> String {
        format!("the answer of node {} has no {what}", self.member.id)
    }

    pub(crate) async fn ask_pre_vote(
        &self,
        request: &VoteRequest<TypeConfig>,
    ) -> Option<VoteResponse<TypeConfig>> {
        let request = Some(vote_request_to_proto(request));
        let ask = |mut client: PeerClient| async move {
            client.pre_vote(wire::PreVoteRequest { request }).await
        };
        vote_response_from_proto(self.call(VOTE_TIMEOUT, ask).await.ok()?.response?)
    }

    /// Tells the node that it has lost an entry. If this succeeds it is in recovery, and may be repaired.
    async fn report_lost_entry(&self, acknowledged: LogId) -> Result<(), String> {
        let acknowledged = Some(log_id_to_proto(&acknowledged));
        let report = |mut client: PeerClient| async move {
            let request = wire::ReportLostEntryRequest { acknowledged };
            client.report_lost_entry(request).await
        };
        self.call(APPEND_PATIENCE, report).await.map(drop)
    }

    /// Reads an answer to entries. An answer that takes back what was confirmed is passed on only once the node is in recovery
    /// (invariant R4).
    async fn appended(&self, response: wire::StreamAppendResponse) -> Result<Appended, String> {
        let (peers, id) = (&self.network.peers, self.member.id);
        let result = appended_from_proto(response).ok_or_else(|| self.missing("result"))?;
        match result {
            Ok(matched) => peers.note_matched(id, matched),
            Err(AppendError::Conflict { log_id, .. }) => {
                if let Some(acknowledged) = peers.lost_entry(id, &log_id) {
                    if self.report_lost_entry(acknowledged).await.is_err() {
                        return Err(self.noted(format!(
                            "node {id} lacks entry {log_id}, which it had confirmed: its data is damaged or an older copy; it is repaired as soon as it answers"
                        )));
                    }
                    peers.forget_matched(id);
                }
            }
            Err(AppendError::HigherVote(_)) => {}
        }
        peers.note(id, None);
        Ok(result)
    }

    /// The leader of a large cluster has hundreds of learners, which need fewer heartbeats than voters.
    fn is_heartbeat_due(&self) -> bool {
        let network = &self.network;
        let is_recent = |at: Instant| at.elapsed() < network.learner_interval;
        let is_spare =
            self.answered_at.is_some_and(is_recent) && network.peers.is_learner(self.member.id);
        !is_spare && !network.elections.pauses_heartbeats()
    }

    async fn heartbeat(&mut self, request: Append, time: Duration) -> Result<Appended, String> {
        let mut request = Request::new(stream::iter([append_to_proto(&request)]));
        request.metadata_mut().insert(HEARTBEAT, 1_u32.into());
        let send = |mut client: PeerClient| async move {
            let (headers, mut answers, extensions) =
                client.stream_append(request).await?.into_parts();
            let answer = answers.message().await?.unwrap_or_default();
            // Dropping the stream before its end would send a reset.
            drop(answers.trailers().await);
            Ok(Response::from_parts(headers, answer, extensions))
        };
        let answer = self.call(time, send).await?;
        let result = self.appended(answer).await?;
        self.answered_at = Some(Instant::now());
        Ok(result)
    }

    async fn append(
        &self,
        input: BoxStream<'static, Append>,
    ) -> Result<BoxStream<'_, Result<Appended, RpcError>>, String> {
        let (appends, body) = AppendStream::new(input, APPEND_PATIENCE);
        let open = |mut client: PeerClient| async move { client.stream_append(body).await };
        let answers = self.call(APPEND_PATIENCE, open).await?;
        let results = stream::unfold(Some((appends, answers)), move |state| async move {
            let (mut appends, mut answers) = state?;
            let result = match appends.next(&mut answers).await? {
                Ok(answer) => self.appended(answer).await,
                Err(Failure::Call(status)) => {
                    Err(self.network.peers.failed(self.member.id, &status))
                }
                Err(Failure::TimedOut) => Err(self.noted("no answer in time".to_owned())),
            };
            let goes_on = matches!(result, Ok(Ok(_)));
            Some((
                result.map_err(unreachable),
                goes_on.then_some((appends, answers)),
            ))
        });
        Ok(results.boxed())
    }

    /// Returns the receiver's vote.
    async fn send_snapshot(
        &self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, SnapshotFile>,
        patience: Duration,
    ) -> Result<Vote, String> {
        let (file, length) = snapshot.snapshot.reader().map_err(|e| e.to_string())?;
        let description = wire::SnapshotDescription {
            vote: Some(vote_to_proto(&vote)),
            last: snapshot.meta.last_log_id.as_ref().map(log_id_to_proto),
            membership: Some(stored_membership_to_proto(&snapshot.meta.last_membership)),
            length,
        };
        // A read error ends the stream early; the receiver sees that bytes are missing and refuses.
        let chunks = stream::unfold(tokio::fs::File::from_std(file), |mut file| async move {
            let (mut chunk, mut part) = (Vec::new(), (&mut file).take(SNAPSHOT_CHUNK_BYTES as u64));
            if let Err(error) = part.read_to_end(&mut chunk).await {
                tracing::error!(%error, "cannot read the snapshot");
                return None;
            }
            (!chunk.is_empty()).then(|| (Part::Chunk(Bytes::from(chunk)), file))
        });
        let parts = stream::iter([Part::Description(description)]).chain(chunks);
        let parts = parts.map(|part| wire::InstallSnapshotRequest { part: Some(part) });
        let send = |mut client: PeerClient| async move { client.install_snapshot(parts).await };
        let vote = self
            .call(patience + transfer_time(length), send)
            .await?
            .vote;
        Ok(vote_from_proto(&vote.ok_or_else(|| self.missing("vote"))?))
    }
}

impl NetStreamAppend<TypeConfig> for Connection {
    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<Appended, RpcError>>, RpcError>>
    where
        S: Stream<Item = Append> + Send + Unpin + 'static,
    {
        async move {
            if !self.sends_heartbeats {
                return self.append(input.boxed()).await.map_err(unreachable);
            }
            let Some(request) = input.next().await.filter(|_| self.is_heartbeat_due()) else {
                return Ok(stream::empty().boxed());
            };
            // A learner may be in another site, further away than one interval.
            let time = if self.network.peers.is_learner(self.member.id) {
                self.network.learner_interval
            } else {
                option.hard_ttl()
            };
            let result = self.heartbeat(request, time).await;
            Ok(stream::iter([result.map_err(unreachable)]).boxed())
        }
        .boxed()
    }
}

impl NetVote<TypeConfig> for Connection {
    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let request = vote_request_to_proto(&request);
        let ask = |mut client: PeerClient| async move { client.vote(request).await };
        let response = self.call(VOTE_TIMEOUT, ask).await.map_err(unreachable)?;
        vote_response_from_proto(response).ok_or_else(|| unreachable(self.missing("vote")))
    }
}

impl NetSnapshot<TypeConfig> for Connection {
    type SnapshotData = SnapshotFile;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, SnapshotFile>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = self.send_snapshot(vote, snapshot, option.soft_ttl()) => match sent {
                Ok(vote) => Ok(SnapshotResponse::new(vote)),
                Err(problem) => Err(StreamingError::Unreachable(Unreachable::from_string(problem))),
            },
        }
    }
}

impl NetTransferLeader<TypeConfig> for Connection {
    /// openraft only logs a refusal, so it is not decoded.
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        self.network.elections.note_handover(*request.from_leader());
        let request = wire::TransferLeaderRequest {
            from: Some(vote_to_proto(request.from_leader())),
            to: *request.to_node_id(),
            last: request.last_log_id().map(log_id_to_proto),
        };
        let ask = |mut client: PeerClient| async move { client.transfer_leader(request).await };
        let response = self.call(VOTE_TIMEOUT, ask).await.map_err(unreachable)?;
        if let Some(why) = response.refused {
            return Err(unreachable(format!("{why:?}")));
        }
        Ok(Ok(()))
    }
}

impl NetBackoff<TypeConfig> for Connection {
    fn backoff(&self) -> Option<Backoff> {
        None
    }
}
