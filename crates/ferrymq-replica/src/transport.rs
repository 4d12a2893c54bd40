//! What replicas need from their cluster.

use std::error::Error;
use std::fmt;

use futures::future::BoxFuture;
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;
use tonic::{Extensions, Status};

/// A connection that is being opened.
pub type Connecting = BoxFuture<'static, Result<Channel, Box<dyn Error + Send + Sync>>>;

/// How nodes reach and authenticate each other.
#[tonic::async_trait]
pub trait Transport: fmt::Debug + Send + Sync + 'static {
    /// The id of this node.
    fn node(&self) -> u64;

    /// The name of a node of the cluster, for messages to operators.
    fn name(&self, _node: u64) -> Option<String> {
        None
    }

    /// Opens a new connection to `node`, within a time limit of its own.
    fn connect(&self, node: u64) -> Connecting;

    /// The headers that identify a call to `node`.
    ///
    /// # Errors
    /// If they cannot be encoded.
    fn headers(&self, node: u64) -> Result<MetadataMap, Status>;

    /// Checks that a request comes from another node of the cluster.
    ///
    /// # Errors
    /// The status to refuse it with.
    async fn admit(&self, headers: &MetadataMap, extensions: &Extensions) -> Result<(), Status>;

    /// Waits until this node has the definitions that a batch's note depends on; without a note, all that exist now.
    async fn definitions_for(&self, _note: Option<&[u8]>) {}
}
