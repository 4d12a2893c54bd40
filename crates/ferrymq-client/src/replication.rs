//! Administration of replicated queue managers.

use tonic::{Code, Response};

use ferrymq_proto::admin_v1::replication_client::ReplicationClient;
use ferrymq_proto::admin_v1::{
    ForceRecoveryRequest, ListReplicasRequest, ListReplicasResponse, ReplicaSet,
    SwitchActiveRequest, SwitchActiveResponse,
};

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
        let request = self.client.request(ListReplicasRequest {
            queue_manager: queue_manager.to_owned(),
        });
        let mut service = ReplicationClient::new(self.client.service());
        let call = async {
            match service.list_replicas(request).await {
                Err(status) if status.code() == Code::Unimplemented => {
                    Ok(Response::new(ListReplicasResponse::default()))
                }
                answer => answer,
            }
        };
        Ok(Box::pin(self.client.answer(call)).await?.replica_sets)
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
        let request = self.client.request(SwitchActiveRequest {
            queue_manager: queue_manager.to_owned(),
            node: node.to_owned(),
        });
        let mut service = ReplicationClient::new(self.client.service());
        Box::pin(self.client.answer(service.switch_active(request))).await
    }

    /// Restarts a queue manager from the replica on `node` alone. Acknowledged messages may be missing, and consumed ones may return.
    ///
    /// # Errors
    /// [`ClientError::Refused`], also while a majority of the replicas is reachable.
    pub async fn force_recovery(&self, queue_manager: &str, node: &str) -> Result<(), ClientError> {
        let request = self.client.request(ForceRecoveryRequest {
            queue_manager: queue_manager.to_owned(),
            node: node.to_owned(),
        });
        let mut service = ReplicationClient::new(self.client.service());
        Box::pin(self.client.answer(service.force_recovery(request)))
            .await
            .map(drop)
    }
}
