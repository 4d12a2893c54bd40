//! Carries the frames of one link over gRPC, in both directions.

use std::pin::Pin;

use futures::{Stream, StreamExt as _, stream};
use tonic::{Code, Extensions, Request, Response, Status, Streaming};

use ferrymq_proto::gossip_v1 as pb;
use ferrymq_proto::gossip_v1::gossip_service_client::GossipServiceClient;
use ferrymq_proto::gossip_v1::gossip_service_server::GossipService;

use super::mesh::LinkId;
use super::{Gossip, Pace};
use crate::config::PEER_MESSAGE_BYTES_MAX;
use crate::node::service::PeerService;
use ferrymq_store::with_cause;

/// Closes its link when it is dropped.
struct OpenLink {
    gossip: Gossip,
    id: LinkId,
    node: u64,
}

impl Drop for OpenLink {
    fn drop(&mut self) {
        self.gossip.with(|mesh| mesh.close(self.id));
    }
}

impl OpenLink {
    /// The frames to send. They end with the link.
    fn frames(&self) -> impl Stream<Item = pb::Frame> + Send + use<> {
        let id = self.id;
        let mut changed = self.gossip.0.changed.subscribe();
        changed.mark_changed();
        let state = (self.gossip.clone(), changed, Pace::default());
        let frames = stream::unfold(state, move |(gossip, mut changed, mut pace)| async move {
            loop {
                changed.changed().await.ok()?;
                pace.wait(&gossip).await;
                changed.mark_unchanged();
                if let Some(frame) = gossip.with(|it| it.is_open(id).then(|| it.next_frame(id)))? {
                    return Some((frame, (gossip, changed, pace)));
                }
            }
        });
        frames.take_until(self.gossip.0.stop.clone().cancelled_owned())
    }

    fn requests(&self) -> impl Stream<Item = pb::ExchangeRequest> + Send + use<> {
        let frames = self.frames().map(Some);
        frames.map(|frame| pb::ExchangeRequest { frame })
    }

    /// Passes frames to the mesh until they end.
    async fn receive<M>(&self, mut messages: Streaming<M>, frame: fn(M) -> Option<pb::Frame>) {
        while let Ok(Some(message)) = messages.message().await {
            let frame = frame(message).unwrap_or_default();
            if self.gossip.with(|it| it.receive(self.id, frame)).is_err() {
                tracing::error!(
                    id = "FMQ9611E",
                    node = self.node,
                    "another node shared more status than the limit allows, and its link was closed; \
                     check that all nodes run the same release"
                );
                return;
            }
        }
    }

    /// Resolves when the mesh has closed the link.
    async fn closed(&self) {
        let mut changed = self.gossip.0.changed.subscribe();
        while self.gossip.with(|it| it.is_open(self.id)) && changed.changed().await.is_ok() {}
    }

    /// Calls the node on a connection of its own. The error is a sentence for operators.
    async fn exchange(&self) -> Result<(), String> {
        let metadata = &self.gossip.0.metadata;
        let peers = &metadata.inner.peers;
        let channel = metadata.connect_peer(self.node).await;
        let channel = channel.map_err(|error| with_cause(error.as_ref()))?;
        let mut client =
            GossipServiceClient::new(channel).max_decoding_message_size(PEER_MESSAGE_BYTES_MAX);
        let headers = metadata.peer_headers(self.node);
        let headers = headers.map_err(|status| with_cause(&status))?;
        let request = Request::from_parts(headers, Extensions::new(), self.requests());
        match client.exchange(request).await {
            Ok(response) => {
                peers.check_answer(self.node, response.metadata())?;
                self.receive(response.into_inner(), |it| it.frame).await;
                Ok(())
            }
            // The node is up, but has enough links.
            Err(status) if status.code() == Code::OutOfRange => Ok(()),
            Err(status) => {
                peers.check_refusal(self.node, &status);
                Err(with_cause(&status))
            }
        }
    }
}

/// Opens a link to `node`, and serves it until it ends.
pub(super) async fn call(gossip: Gossip, id: LinkId, node: u64) {
    let link = OpenLink { gossip, id, node };
    tokio::select! {
        () = link.closed() => {}
        ended = Box::pin(link.exchange()) => if let Err(problem) = ended {
            link.gossip.0.metadata.inner.peers.note(node, Some(&problem));
        }
    }
}

#[tonic::async_trait]
impl GossipService for Gossip {
    type ExchangeStream = Pin<Box<dyn Stream<Item = Result<pb::ExchangeResponse, Status>> + Send>>;

    async fn exchange(
        &self,
        request: Request<Streaming<pb::ExchangeRequest>>,
    ) -> Result<Response<Self::ExchangeStream>, Status> {
        let peer = PeerService::new(self.0.metadata.inner.clone());
        let caller = peer.admit(request.metadata(), request.extensions()).await?;
        let id = self.with(|mesh| mesh.accept(caller.node));
        let link = OpenLink {
            id: id.ok_or_else(|| Status::out_of_range("this node has enough gossip links"))?,
            gossip: self.clone(),
            node: caller.node,
        };
        let frames = link.frames().map(Some);
        let responses = frames.map(|frame| pb::ExchangeResponse { frame }).map(Ok);
        let requests = request.into_inner();
        let received = async move { link.receive(requests, |it| it.frame).await };
        peer.introduced(responses.take_until(received).boxed())
    }
}
