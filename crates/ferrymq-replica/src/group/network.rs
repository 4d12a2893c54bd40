//! openraft's network traits over the replica protocol.

use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt as _, Stream, StreamExt as _, stream};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
    RaftNetworkFactory,
};
use openraft::raft::{
    SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::SnapshotOf;

use ferrymq_proto::replica_v1 as pb;
use ferrymq_raft::consensus::VOTE_TIMEOUT;

use super::append::AppendStream;
use super::batch::Control;
use super::link::{Link, call};
use super::replica::Local;
use super::snapshot;
use super::wire::{Address, Append, Appended, append_to_proto, appended_from_proto, invalid};
use crate::storage::SnapshotData;
use crate::types::{ReplicaNode, TypeConfig, Vote, log_id_to_proto, vote_to_proto};

type RpcError = RPCError<TypeConfig>;

const SNAPSHOT_RETRY_DELAY: Duration = Duration::from_millis(500);
/// A group counts as busy for this long after a proof of leadership.
const BUSY_AFTER_PROOF: Duration = Duration::from_secs(1);

fn unreachable(problem: impl ToString) -> RpcError {
    RPCError::Unreachable(Unreachable::from_string(problem))
}

pub(super) struct Network(pub(super) Arc<Local>);

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Peer;

    async fn new_client(&mut self, target: u64, node: &ReplicaNode) -> Peer {
        Peer::new(&self.0, target, node.node)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &ReplicaNode) -> Peer {
        Peer {
            sends_heartbeats: true,
            ..Peer::new(&self.0, target, node.node)
        }
    }
}

/// A client of another replica.
pub(super) struct Peer {
    pub(super) local: Arc<Local>,
    pub(super) node: u64,
    pub(super) address: Address,
    pub(super) bulk: Link,
    control: Arc<Control>,
    sends_heartbeats: bool,
}

impl Peer {
    pub(super) fn new(local: &Arc<Local>, replica: u64, node: u64) -> Self {
        Self {
            local: Arc::clone(local),
            node,
            address: Address {
                qmgr: local.config.qmgr.clone(),
                replica,
                group: local.group.get(),
            },
            bulk: local.links.dedicated(node),
            control: local.links.control(node),
            sends_heartbeats: false,
        }
    }

    /// Sets what the status shows while the replica is not in sync.
    pub(super) fn set_problem(&self, problem: Option<String>) {
        self.local
            .contacts
            .set_problem(self.address.replica, problem);
    }

    pub(super) fn check(&self, term: u64, result: Appended) -> Result<Appended, String> {
        self.local
            .contacts
            .check(self.address.replica, term, &result)?;
        Ok(result)
    }

    async fn heartbeat(&self, request: Append) -> Result<Appended, String> {
        let message = pb::HeartbeatRequest {
            request: Some(append_to_proto(&request)),
        };
        let timeout = self.local.config.stall_max();
        // Replies wait for the heartbeats of a busy group, so those do not wait for a batch.
        let response = if self.local.last_proof.is_within(BUSY_AFTER_PROOF) {
            let call = call!(self.control.link, heartbeat(message), timeout);
            call.await?.response
        } else {
            let call = pb::batch_call::Request::Heartbeat(message);
            match self.control.batched(&self.address, timeout, call).await? {
                pb::batch_answer::Response::Heartbeat(response) => response.response,
                _ => None,
            }
        };
        let result = appended_from_proto(response)?;
        self.check(request.vote.leader_id.term, result)
    }

    pub(super) async fn request_vote(
        &self,
        request: VoteRequest<TypeConfig>,
        pre_vote: bool,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let message = pb::VoteRequest {
            request: Some(ferrymq_raft::vote_request_to_proto(&request)),
            pre_vote,
        };
        let call = call!(self.control.link, vote(message), VOTE_TIMEOUT);
        let response = call.await.map_err(unreachable)?.response;
        let response = response.and_then(ferrymq_raft::vote_response_from_proto);
        response.ok_or_else(|| unreachable(invalid("vote")))
    }

    fn append_failed(&self, problem: String) -> RpcError {
        let error = unreachable(&problem);
        self.set_problem(Some(problem));
        error
    }

    pub(super) async fn digest_rows(
        &self,
        message: pb::DigestRowsRequest,
    ) -> Result<pb::DigestRowsResponse, String> {
        let call = call!(
            self.bulk,
            digest_rows(message),
            self.local.config.stall_max()
        );
        call.await
    }

    pub(super) async fn fetch_body(&self, body: u64) -> Result<Vec<u8>, String> {
        let timeout = self.local.config.stall_max();
        let message = pb::FetchBodyRequest { body };
        let call = call!(self.bulk, fetch_body(message), timeout);
        let mut chunks = call.await?;
        let mut body = Vec::new();
        loop {
            match self.bulk.wait(timeout, chunks.message()).await? {
                Ok(Some(chunk)) if chunk.data.is_empty() => return Ok(body),
                Ok(Some(chunk)) => body.extend_from_slice(&chunk.data),
                Ok(None) => return Err("the body is incomplete".to_owned()),
                Err(status) => return Err(self.bulk.failed(&status)),
            }
        }
    }
}

impl NetStreamAppend<TypeConfig> for Peer {
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<Appended, RpcError>>, RpcError>>
    where
        S: Stream<Item = Append> + Send + Unpin + 'static,
    {
        let peer = &*self;
        async move {
            if peer.sends_heartbeats {
                if peer.local.elections.pauses_heartbeats() {
                    return Ok(stream::empty().boxed());
                }
                // The other site may be further away than one interval.
                let is_remote = peer.local.remote.lock().contains(&peer.node);
                let time = if is_remote {
                    peer.local.config.stall_max()
                } else {
                    option.hard_ttl()
                };
                let results = input.then(move |request| async move {
                    let answer = tokio::time::timeout(time, peer.heartbeat(request)).await;
                    answer
                        .map_err(|_| unreachable("no answer in time"))?
                        .map_err(unreachable)
                });
                return Ok(results.boxed());
            }
            let appends = match AppendStream::open(peer, input.boxed()).await {
                Ok(appends) => appends,
                Err(problem) => return Err(peer.append_failed(problem)),
            };
            let results = stream::unfold(Some(appends), move |appends| async move {
                let mut appends = appends?;
                match appends.next().await.transpose()? {
                    Ok(result) => Some((Ok(result), Some(appends))),
                    Err(problem) => Some((Err(peer.append_failed(problem)), None)),
                }
            });
            Ok(results.boxed())
        }
        .boxed()
    }
}

impl NetVote<TypeConfig> for Peer {
    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        self.request_vote(request, false).await
    }
}

impl NetSnapshot<TypeConfig> for Peer {
    type SnapshotData = SnapshotData;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, SnapshotData>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let sent = tokio::select! {
            closed = cancel => return Err(StreamingError::Closed(closed)),
            sent = Box::pin(snapshot::send(self, vote, snapshot)) => sent,
        };
        match sent {
            Ok(vote) => Ok(SnapshotResponse::new(vote)),
            Err(problem) => {
                let contacts = &self.local.contacts;
                contacts.retain_catch_up(|replica| replica != self.address.replica);
                self.set_problem(Some(format!("cannot send it a snapshot: {problem}")));
                tokio::time::sleep(SNAPSHOT_RETRY_DELAY).await;
                Err(StreamingError::Unreachable(Unreachable::from_string(
                    problem,
                )))
            }
        }
    }
}

impl NetTransferLeader<TypeConfig> for Peer {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        let message = pb::TransferLeaderRequest {
            from: Some(vote_to_proto(request.from_leader())),
            to: *request.to_node_id(),
            last: request.last_log_id().map(log_id_to_proto),
        };
        self.local.elections.note_handover(*request.from_leader());
        let call = call!(self.control.link, transfer_leader(message), VOTE_TIMEOUT);
        call.await.map(|_| Ok(())).map_err(unreachable)
    }
}

impl NetBackoff<TypeConfig> for Peer {
    fn backoff(&self) -> Option<Backoff> {
        None
    }
}
