//! Creates, moves and deletes queue managers.

use ferrymq_proto::admin_v1::{
    AddQueueManagerRequest, AddQueueManagerResponse, DeleteQueueManagerRequest,
    DeleteQueueManagerResponse, DrainNodeRequest, DrainNodeResponse, ListPlacementRequest,
    ListPlacementResponse, ListUniformClustersRequest, ListUniformClustersResponse,
    MoveQueueManagerRequest, MoveQueueManagerResponse, PlanBalanceRequest, PlanBalanceResponse,
};

use crate::connect::call;
use crate::{Client, ClientError};

/// Where queue managers run, over a connection to any node. A call that was interrupted can be repeated.
#[derive(Debug)]
pub struct Placement<'a> {
    client: &'a Client,
}

impl Client {
    /// Administration of queue managers and their nodes over this connection.
    #[must_use]
    pub fn placement(&self) -> Placement<'_> {
        Placement { client: self }
    }
}

impl Placement<'_> {
    /// The queue managers and nodes of the cluster.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035.
    pub async fn list(&self) -> Result<ListPlacementResponse, ClientError> {
        call!(
            self.client,
            placements.list_placement(ListPlacementRequest {})
        )
    }

    /// The uniform clusters and their members. It asks no other node.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035.
    pub async fn uniform_clusters(&self) -> Result<ListUniformClustersResponse, ClientError> {
        call!(
            self.client,
            monitor.list_uniform_clusters(ListUniformClustersRequest {})
        )
    }

    /// Creates a queue manager, and returns when it serves with all its replicas.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 4001 if it exists, or 3008 if too few nodes are up.
    pub async fn create(
        &self,
        request: AddQueueManagerRequest,
    ) -> Result<AddQueueManagerResponse, ClientError> {
        call!(self.client, placements.add_queue_manager(request))
    }

    /// Moves a queue manager with its messages, and returns when it serves on its new nodes.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2058, or 3008 with what is wrong.
    pub async fn relocate(
        &self,
        request: MoveQueueManagerRequest,
    ) -> Result<MoveQueueManagerResponse, ClientError> {
        call!(self.client, placements.move_queue_manager(request))
    }

    /// Deletes a queue manager with its definitions and data.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2058, or 2042 if it has messages or applications.
    pub async fn delete(
        &self,
        request: DeleteQueueManagerRequest,
    ) -> Result<DeleteQueueManagerResponse, ClientError> {
        call!(self.client, placements.delete_queue_manager(request))
    }

    /// The switches, and with `replicas` the moves, that would balance the nodes. It changes nothing.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035 or 9001.
    pub async fn plan_balance(&self, replicas: bool) -> Result<PlanBalanceResponse, ClientError> {
        call!(
            self.client,
            placements.plan_balance(PlanBalanceRequest { replicas })
        )
    }

    /// Keeps new queue managers and replicas off a node, and returns the moves that empty it.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035, 3008 for an unknown node, or 9001.
    pub async fn drain(&self, request: DrainNodeRequest) -> Result<DrainNodeResponse, ClientError> {
        call!(self.client, placements.drain_node(request))
    }
}
