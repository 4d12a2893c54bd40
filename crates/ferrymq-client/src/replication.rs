//! Administration of replicated queue managers.

use tonic::Response;

use ferrymq_proto::admin_v1::{
    ForceRecoveryRequest, ListCopiesRequest, ListReplicasRequest, RecoverFromCopyRequest,
    RecoverFromCopyResponse, ReplicaSet, StoredCopy, SwitchActiveRequest, SwitchActiveResponse,
};

use crate::connect::call;
use crate::error::is_unknown_call;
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
    /// The replicas of one queue manager, or of all if the name is empty. Single-copy queue managers are left out, and a node
    /// that is too old for replication reports none.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035 or 2058.
    pub async fn list(&self, queue_manager: &str) -> Result<Vec<ReplicaSet>, ClientError> {
        let request = ListReplicasRequest {
            queue_manager: queue_manager.to_owned(),
        };
        Ok(call!(self.client, replicas.list_replicas(request), or_default)?.replica_sets)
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

    /// Restarts a queue manager from the replica on `node` alone. Acknowledged messages may be missing, and consumed ones may return.
    ///
    /// # Errors
    /// [`ClientError::Refused`], also while a majority of the replicas is reachable, or a reachable node has later data.
    pub async fn force_recovery(&self, queue_manager: &str, node: &str) -> Result<(), ClientError> {
        let request = ForceRecoveryRequest {
            queue_manager: queue_manager.to_owned(),
            node: node.to_owned(),
        };
        call!(self.client, replicas.force_recovery(request)).map(drop)
    }

    /// The stored copy of a queue manager on each of its nodes. It needs no majority. A node of an older release reports none.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035 or 2058.
    pub async fn copies(&self, queue_manager: &str) -> Result<Vec<StoredCopy>, ClientError> {
        let request = ListCopiesRequest {
            queue_manager: queue_manager.to_owned(),
            this_node_only: false,
        };
        Ok(call!(self.client, replicas.list_copies(request), or_default)?.copies)
    }

    /// As [`Self::force_recovery`], and returns the copies that were compared. With `discard_later_data` it continues even if a
    /// reachable node has later data. A node of an older release compares nothing, and the response is empty.
    ///
    /// # Errors
    /// As [`Self::force_recovery`].
    pub async fn recover_from_copy(
        &self,
        queue_manager: &str,
        node: &str,
        discard_later_data: bool,
    ) -> Result<RecoverFromCopyResponse, ClientError> {
        let request = self.client.request(RecoverFromCopyRequest {
            queue_manager: queue_manager.to_owned(),
            node: node.to_owned(),
            discard_later_data,
        });
        let mut service = self.client.replicas();
        let call = async {
            match service.recover_from_copy(request).await {
                Err(status) if is_unknown_call(&status) => Ok(Response::new(None)),
                answer => answer.map(|response| response.map(Some)),
            }
        };
        if let Some(response) = Box::pin(self.client.answer(call)).await? {
            return Ok(response);
        }
        self.force_recovery(queue_manager, node).await?;
        Ok(RecoverFromCopyResponse::default())
    }
}
