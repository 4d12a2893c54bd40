//! The server side of the replica protocol.

use std::io;

use bytes::Bytes;
use futures::stream::{BoxStream, FuturesUnordered};
use futures::{StreamExt as _, stream};
use openraft::EntryPayload;
use tonic::{Request, Response, Status, Streaming};

use ferrymq_proto::replica_v1 as pb;
use ferrymq_proto::replica_v1::batch_service_server::BatchService;
use ferrymq_proto::replica_v1::replica_service_server::{ReplicaService, ReplicaServiceServer};
use ferrymq_raft::consensus;
use ferrymq_store::with_cause;
use ferrymq_types::BodyId;

use super::batch::BATCH_CALLS_MAX;
use super::comparison;
use super::elections::Member;
use super::registry::Replicas;
use super::replica::Replica;
use super::snapshot::blocking;
use super::standby_disks::{DiskReport, asked_reserve};
use super::wire::{
    Address, Append, CHUNK_BYTES, UNUSABLE, append_from_proto, invalid, log_ids, required_vote,
    stopped,
};
use crate::types::{Vote, log_id_from_proto, vote_to_proto};

/// Routes calls from other nodes to this node's replicas.
#[derive(Debug)]
pub struct PeerService {
    pub(super) replicas: Replicas,
}

/// The service for the peer listener's router.
pub type ReplicaServer = ReplicaServiceServer<PeerService>;

impl PeerService {
    /// Authenticates the caller.
    async fn read<T>(&self, request: Request<T>) -> Result<(Address, T), Status> {
        let (headers, extensions, message) = request.into_parts();
        self.replicas
            .transport()
            .admit(&headers, &extensions)
            .await?;
        Ok((Address::read(&headers)?, message))
    }

    async fn find<T>(&self, request: Request<T>) -> Result<(Replica, T), Status> {
        let (address, message) = self.read(request).await?;
        Ok((any_replica(&self.replicas, &address.qmgr)?, message))
    }

    async fn admit<T>(&self, request: Request<T>) -> Result<(Replica, T), Status> {
        let (address, message) = self.read(request).await?;
        Ok((addressed_replica(&self.replicas, &address)?, message))
    }
}

fn any_replica(replicas: &Replicas, qmgr: &str) -> Result<Replica, Status> {
    replicas.get(qmgr).ok_or_else(|| {
        Status::not_found(if replicas.is_unusable(qmgr) {
            UNUSABLE
        } else {
            "the node does not run a replica of this queue manager: see its log"
        })
    })
}

/// Also checks replica and group id, so that an empty store never acts as the voter that it replaces.
fn addressed_replica(replicas: &Replicas, address: &Address) -> Result<Replica, Status> {
    let replica = any_replica(replicas, &address.qmgr)?;
    if address.replica != replica.id() {
        return Err(Status::failed_precondition("its node has a new replica"));
    }
    if !replica.local().group.join(address.group) {
        return Err(Status::failed_precondition(
            "it belongs to another group since a forced recovery",
        ));
    }
    Ok(replica)
}

async fn run_call(
    replicas: &Replicas,
    call: pb::BatchCall,
) -> Result<pb::batch_answer::Response, Status> {
    let address = Address {
        qmgr: call.qmgr,
        replica: call.replica,
        group: call.group,
    };
    Ok(match call.request.ok_or_else(|| invalid("request"))? {
        pb::batch_call::Request::Heartbeat(request) => {
            let replica = addressed_replica(replicas, &address)?;
            pb::batch_answer::Response::Heartbeat(replica.heartbeat(request).await?)
        }
        pb::batch_call::Request::Inspect(request) => {
            let replica = any_replica(replicas, &address.qmgr)?;
            pb::batch_answer::Response::Inspect(replica.answer(request.end))
        }
    })
}

#[tonic::async_trait]
impl BatchService for PeerService {
    type RunBatchStream = BoxStream<'static, Result<pb::RunBatchResponse, Status>>;

    async fn run_batch(
        &self,
        request: Request<pb::RunBatchRequest>,
    ) -> Result<Response<Self::RunBatchStream>, Status> {
        let (headers, extensions, batch) = request.into_parts();
        self.replicas
            .transport()
            .admit(&headers, &extensions)
            .await?;
        if batch.calls.len() > BATCH_CALLS_MAX {
            let text = format!("a batch has at most {BATCH_CALLS_MAX} calls");
            return Err(Status::invalid_argument(text));
        }
        let answers = FuturesUnordered::new();
        for (index, call) in (0..).zip(batch.calls) {
            let replicas = self.replicas.clone();
            answers.push(async move {
                let response = run_call(&replicas, call).await.unwrap_or_else(|status| {
                    pb::batch_answer::Response::Refusal(status.message().to_owned())
                });
                pb::BatchAnswer {
                    call: index,
                    response: Some(response),
                }
            });
        }
        let ready = answers.ready_chunks(BATCH_CALLS_MAX);
        let responses = ready.map(|answers| pb::RunBatchResponse { answers });
        Ok(Response::new(responses.map(Ok).boxed()))
    }
}

fn last_note(request: &Append) -> Option<&[u8]> {
    let mut entries = request.entries.iter().rev();
    entries.find_map(|entry| match &entry.payload {
        EntryPayload::Normal(command) => command.header().note.as_deref(),
        EntryPayload::Blank | EntryPayload::Membership(_) => None,
    })
}

/// The next request of a stream, once the store has room for it: any storage error would stop Raft.
async fn next_append(
    replica: &Replica,
    requests: &mut Streaming<pb::AppendRequest>,
) -> Option<Append> {
    let local = replica.local();
    let message = requests.message().await.ok()??;
    match append_from_proto(message) {
        Ok(request) => {
            replica
                .check_leader(&request.vote, log_ids(&request))
                .ok()?;
            consensus::hear_leader(&Member(replica), request.vote);
            if !request.entries.is_empty() {
                // The leader gives the stream up after this time and opens another.
                let ready = async {
                    if let Some(note) = last_note(&request) {
                        replica.wait_for_definitions(Some(note)).await;
                    }
                    local.store.wait_for_room().await;
                };
                tokio::time::timeout(local.config.stall_max(), ready)
                    .await
                    .ok()?;
            }
            Some(request)
        }
        Err(status) => {
            tracing::error!(
                id = "FMQ9829E",
                qmgr = local.config.qmgr,
                error = status.message(),
                "refused invalid entries from the active replica: check that the nodes run compatible releases"
            );
            None
        }
    }
}

async fn install(replica: Replica, transfer: u64, vote: Vote) -> Result<Vote, String> {
    let incoming = replica.incoming().lock_owned().await;
    let mut incoming =
        blocking(move || incoming.check_complete(transfer).map(|()| incoming)).await?;
    match replica.local().store.received_snapshot().await {
        Ok(snapshot) => {
            let checked = replica.check_leader(&vote, snapshot.meta.last_log_id);
            checked.map_err(|refusal| refusal.message().to_owned())?;
            let installed = replica.raft().install_full_snapshot(vote, snapshot).await;
            Ok(installed.map_err(|e| e.to_string())?.vote)
        }
        Err(error) => {
            // The next attempt must not resume a damaged file.
            blocking(move || incoming.clear()).await?;
            Err(with_cause(&error))
        }
    }
}

#[tonic::async_trait]
impl ReplicaService for PeerService {
    type AppendStream = BoxStream<'static, Result<pb::AppendResponse, Status>>;
    type FetchBodyStream = BoxStream<'static, Result<pb::FetchBodyResponse, Status>>;

    async fn append(
        &self,
        request: Request<Streaming<pb::AppendRequest>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let (replica, requests) = self.admit(request).await?;
        let requests = stream::unfold(
            (replica.clone(), requests),
            |(replica, mut requests)| async move {
                let request = next_append(&replica, &mut requests).await?;
                Some((request, (replica, requests)))
            },
        );
        // Both directions end with the replica, or the listener would wait for them at shutdown.
        let stopping = || replica.stopping().clone().cancelled_owned();
        let results = replica
            .raft()
            .stream_append(requests.take_until(stopping()));
        let responses = results.take_until(stopping()).map(|result| {
            let response = Some(ferrymq_raft::appended_to_proto(result.map_err(stopped)?));
            Ok(pb::AppendResponse { response })
        });
        Ok(Response::new(responses.boxed()))
    }

    async fn heartbeat(
        &self,
        request: Request<pb::HeartbeatRequest>,
    ) -> Result<Response<pb::HeartbeatResponse>, Status> {
        let (replica, message) = self.admit(request).await?;
        replica.heartbeat(message).await.map(Response::new)
    }

    async fn vote(
        &self,
        request: Request<pb::VoteRequest>,
    ) -> Result<Response<pb::VoteResponse>, Status> {
        let (replica, message) = self.admit(request).await?;
        let request = message.request.unwrap_or_default();
        let request =
            ferrymq_raft::vote_request_from_proto(request).ok_or_else(|| invalid("vote"))?;
        replica.check_candidate(&request.vote, request.last_log_id)?;
        let response = if message.pre_vote {
            Ok(consensus::pre_vote(&Member(&replica), &request))
        } else {
            consensus::vote(&Member(&replica), request).await
        };
        let response = response.map_err(stopped)?;
        Ok(Response::new(pb::VoteResponse {
            response: Some(ferrymq_raft::vote_response_to_proto(&response)),
        }))
    }

    async fn transfer_leader(
        &self,
        request: Request<pb::TransferLeaderRequest>,
    ) -> Result<Response<pb::TransferLeaderResponse>, Status> {
        let (replica, message) = self.admit(request).await?;
        if message.to == replica.id() && replica.is_barred() {
            return Err(Status::aborted("it may not take over"));
        }
        let request = openraft::raft::TransferLeaderRequest::new(
            required_vote(message.from)?,
            message.to,
            message.last.as_ref().map(log_id_from_proto),
        );
        let handled = consensus::transfer_leader(&Member(&replica), request).await;
        handled
            .map_err(stopped)?
            .map_err(|refusal| Status::aborted(refusal.to_string()))?;
        Ok(Response::new(pb::TransferLeaderResponse {}))
    }

    async fn offer_snapshot(
        &self,
        request: Request<pb::OfferSnapshotRequest>,
    ) -> Result<Response<pb::OfferSnapshotResponse>, Status> {
        let (replica, offer) = self.admit(request).await?;
        if offer.term < replica.metrics().current_term {
            return Err(Status::aborted("another replica has become the leader"));
        }
        let mut incoming = replica.incoming().lock_owned().await;
        let response = blocking(move || incoming.offer(offer)).await;
        response.map(Response::new).map_err(Status::aborted)
    }

    async fn write_snapshot(
        &self,
        request: Request<pb::WriteSnapshotRequest>,
    ) -> Result<Response<pb::WriteSnapshotResponse>, Status> {
        let (replica, chunk) = self.admit(request).await?;
        let mut incoming = replica.incoming().lock_owned().await;
        blocking(move || incoming.write(&chunk))
            .await
            .map_err(Status::aborted)?;
        Ok(Response::new(pb::WriteSnapshotResponse {}))
    }

    async fn install_snapshot(
        &self,
        request: Request<pb::InstallSnapshotRequest>,
    ) -> Result<Response<pb::InstallSnapshotResponse>, Status> {
        let (replica, message) = self.admit(request).await?;
        let vote = required_vote(message.vote.filter(|vote| vote.committed))?;
        replica.wait_for_definitions(None).await;
        // In a task, so that the files stay locked to the end even if the caller disconnects.
        let installed = tokio::spawn(install(replica, message.transfer, vote)).await;
        let vote = installed.map_err(stopped)?.map_err(Status::aborted)?;
        Ok(Response::new(pb::InstallSnapshotResponse {
            vote: Some(vote_to_proto(&vote)),
        }))
    }

    async fn describe(
        &self,
        request: Request<pb::DescribeRequest>,
    ) -> Result<Response<pb::DescribeResponse>, Status> {
        let reserve = asked_reserve(request.metadata());
        let (replica, _) = self.find(request).await?;
        if let Some(bytes) = reserve {
            replica.local().store.set_extra_reserve(bytes);
        }
        let mut response = Response::new(replica.answer(None).description.unwrap_or_default());
        DiskReport::of(&replica.local().store).add_to(response.metadata_mut());
        Ok(response)
    }

    async fn inspect(
        &self,
        request: Request<pb::InspectRequest>,
    ) -> Result<Response<pb::InspectResponse>, Status> {
        let (replica, message) = self.find(request).await?;
        Ok(Response::new(replica.answer(message.end)))
    }

    async fn digest_rows(
        &self,
        request: Request<pb::DigestRowsRequest>,
    ) -> Result<Response<pb::DigestRowsResponse>, Status> {
        let (replica, message) = self.admit(request).await?;
        let digests = comparison::answer(&replica, message).await;
        digests.map(Response::new).map_err(Status::aborted)
    }

    async fn fetch_body(
        &self,
        request: Request<pb::FetchBodyRequest>,
    ) -> Result<Response<Self::FetchBodyStream>, Status> {
        let (replica, message) = self.admit(request).await?;
        let (reader, id) = (replica.local().store.reader(), BodyId::new(message.body));
        let body = blocking(move || reader.fetch_body(id).map_err(io::Error::other)).await;
        let body = body.map_err(Status::data_loss)?;
        let body = body.ok_or_else(|| Status::not_found(format!("it has no body {id}")))?;
        let chunks: Vec<_> = body
            .chunks(CHUNK_BYTES)
            .map(|chunk| body.slice_ref(chunk))
            .collect();
        let chunks = stream::iter(chunks).chain(stream::iter([Bytes::new()]));
        Ok(Response::new(
            chunks
                .map(|data| Ok(pb::FetchBodyResponse { data }))
                .boxed(),
        ))
    }
}
