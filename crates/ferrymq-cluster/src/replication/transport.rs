//! Gives replicas the cluster's node names, addresses and authentication.

use std::time::Duration;

use ferrymq_metadata::Metadata;
use ferrymq_replica::{Connecting, Transport};
use ferrymq_runtime::engine_thread::Note;
use tonic::metadata::MetadataMap;
use tonic::{Extensions, Status};

/// The pause before the leader of the definitions is asked again.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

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

    async fn definitions_for(&self, note: Option<&[u8]>) {
        let needed = note.and_then(|note| Note::from_bytes(note).ok());
        let needed = needed.map_or(u64::MAX, |note| note.definitions);
        let mut applied = self.0.watch();
        // Definitions that were restored or made again may never reach that index.
        let current = async {
            while self.0.current().await.is_err() {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        };
        tokio::select! {
            biased;
            true = async { applied.wait_for(|it| it.index >= needed).await.is_ok() } => {}
            () = Box::pin(current) => {}
        }
    }
}
