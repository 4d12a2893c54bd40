//! Gives replicas the cluster's node names, addresses and authentication.

use ferrymq_metadata::Metadata;
use ferrymq_replica::{Connecting, Transport};
use tonic::metadata::MetadataMap;
use tonic::{Extensions, Status};

#[derive(Debug)]
pub(super) struct ClusterTransport(pub(super) Metadata);

#[tonic::async_trait]
impl Transport for ClusterTransport {
    fn node(&self) -> u64 {
        self.0.node_id()
    }

    fn name(&self, node: u64) -> Option<String> {
        Some(self.0.member(node)?.name)
    }

    fn connect(&self, node: u64) -> Connecting {
        self.0.connect_peer(node)
    }

    fn headers(&self, node: u64) -> Result<MetadataMap, Status> {
        self.0.peer_headers(node)
    }

    async fn admit(&self, headers: &MetadataMap, extensions: &Extensions) -> Result<(), Status> {
        self.0.admit_peer(headers, extensions).await
    }
}
