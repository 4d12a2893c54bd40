//! Lets other services on the peer listener use the cluster's node addresses and authentication.

use std::future::ready;

use tonic::metadata::MetadataMap;
use tonic::service::Interceptor as _;
use tonic::{Extensions, Request, Status};

use crate::config::Connecting;
use crate::node::Metadata;
use crate::node::service::PeerService;

impl Metadata {
    /// The id of this node.
    #[must_use]
    pub fn node_id(&self) -> u64 {
        self.inner.config.node
    }

    /// Resolves when another node says that this one was removed, or excluded by a forced recovery.
    pub async fn removed(&self) {
        self.inner.peers.removed().cancelled().await;
    }

    /// The id of that node, which is still in the cluster.
    #[must_use]
    pub fn removed_by(&self) -> Option<u64> {
        self.inner.peers.removed_by()
    }

    /// Opens a new connection to the peer listener of `node`.
    pub fn connect_peer(&self, node: u64) -> Connecting {
        match self.inner.node(node) {
            Some(peer) => match peer.exclusion() {
                Some(problem) => Box::pin(ready(Err(problem.into()))),
                None => self.inner.peers.connect(&peer.member(node)),
            },
            None => {
                let problem = format!("node {node} is not a member of the cluster");
                Box::pin(ready(Err(problem.into())))
            }
        }
    }

    /// The request headers that [`Metadata::admit_peer`] expects on `node`.
    ///
    /// # Errors
    /// If the cluster's name is not valid in a header.
    pub fn peer_headers(&self, node: u64) -> Result<MetadataMap, Status> {
        let mut introduce = self.inner.peers.introduce(node).map_err(Status::internal)?;
        Ok(introduce.call(Request::new(()))?.into_parts().0)
    }

    /// Checks that a request comes from another node of the cluster and is meant for this one.
    ///
    /// # Errors
    /// The status to refuse the request with.
    pub async fn admit_peer(
        &self,
        headers: &MetadataMap,
        extensions: &Extensions,
    ) -> Result<(), Status> {
        let service = PeerService::new(self.inner.clone());
        service.admit(headers, extensions).await.map(drop)
    }
}
