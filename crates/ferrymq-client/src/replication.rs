//! Administration of replicated queue managers.

use ferrymq_proto::admin_v1::{
    ListCopiesRequest, ListReplicasRequest, RecoverFromCopyRequest, RecoverFromCopyResponse,
    ReplicaSet, StoredCopy, SwitchActiveRequest, SwitchActiveResponse,
};

use crate::connect::call;
use crate::{Client, ClientError};

/// Status and control of replicas, over a connection to any node.
#[derive(Debug)]
pub struct Replication<'a> {
    client: &'a Client,
}

impl Client {
    /// Administration of replicas over this connection.
    #[must_use]
    pub fn replication(&self) -> Replication<'_> {
        Replication { client: self }
    }
}

impl Replication<'_> {
    /// The replicas of one queue manager, or of all if the name is empty. Single-copy queue managers are left out.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035 or 2058.
    pub async fn list(&self, queue_manager: &str) -> Result<Vec<ReplicaSet>, ClientError> {
        let request = ListReplicasRequest {
            queue_manager: queue_manager.to_owned(),
        };
        Ok(call!(self.client, replicas.list_replicas(request))?.replica_sets)
    }

    /// Makes the replica on `node` the active one, or any other if `node` is empty.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035, or 2059 if no replica is active.
    pub async fn switch(
        &self,
        queue_manager: &str,
        node: &str,
    ) -> Result<SwitchActiveResponse, ClientError> {
        let request = SwitchActiveRequest {
            queue_manager: queue_manager.to_owned(),
            node: node.to_owned(),
        };
        call!(self.client, replicas.switch_active(request))
    }

    /// The stored copy of a queue manager on each of its nodes. It needs no majority.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035 or 2058.
    pub async fn copies(&self, queue_manager: &str) -> Result<Vec<StoredCopy>, ClientError> {
        let request = ListCopiesRequest {
            queue_manager: queue_manager.to_owned(),
            this_node_only: false,
        };
        Ok(call!(self.client, replicas.list_copies(request))?.copies)
    }

    /// Restarts a queue manager from the replica on `node` alone, and returns the copies that were compared. Acknowledged messages may
    /// be missing, and consumed ones may return.
    ///
    /// # Errors
    /// [`ClientError::Refused`], also while a majority of the replicas is reachable, or, without `discard_later_data`, a reachable
    /// node has later data.
    pub async fn recover_from_copy(
        &self,
        queue_manager: &str,
        node: &str,
        discard_later_data: bool,
    ) -> Result<RecoverFromCopyResponse, ClientError> {
        let request = RecoverFromCopyRequest {
            queue_manager: queue_manager.to_owned(),
            node: node.to_owned(),
            discard_later_data,
        };
        call!(self.client, replicas.recover_from_copy(request))
    }
}
