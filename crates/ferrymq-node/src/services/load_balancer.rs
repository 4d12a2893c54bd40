//! Serves clients that see only the address of a TCP load balancer, and so cannot choose a node.
//!
//! A client that a standby has refused calls `Locate` at every address it knows, and connects again wherever that call fails. So
//! a node fails the call instead of holding it, and the balancer's next choice gets its turn. To such a client, a node also acts as
//! a standby of the single-copy queue managers on other nodes.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use ferrymq_cluster::queue_managers::QueueManagers;
use ferrymq_messaging::grpc::QUEUE_MANAGER_KEY;
use ferrymq_proto::status::CallError;
use ferrymq_proto::v1;
use ferrymq_runtime::connections::is_messaging;
use ferrymq_transport::Target;
use ferrymq_types::{QueueManagerName, ReasonCode};
use tonic::service::Routes;

/// Marks a request that was sent to one of `advertise.load_balancers`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Balanced;

/// Applies `advertise.load_balancers` to the routes of `listen.mq`.
pub(crate) fn apply(queue_managers: &Arc<QueueManagers>, routes: Routes) -> Routes {
    let balancers: Arc<[Target]> = queue_managers
        .host()
        .config()
        .advertise
        .load_balancers()
        .into();
    if balancers.is_empty() {
        return routes;
    }
    let layer = from_fn_with_state((queue_managers.clone(), balancers), serve);
    routes.into_axum_router().layer(layer).into()
}

async fn serve(
    State((queue_managers, balancers)): State<(Arc<QueueManagers>, Arc<[Target]>)>,
    mut request: Request,
    next: Next,
) -> Response {
    let dialled = request.uri().authority();
    let dialled = dialled.and_then(|authority| authority.as_str().parse::<Target>().ok());
    let is_balancer = |dialled: Target| {
        let mut all = balancers.iter();
        all.any(|one| one.port == dialled.port && one.host.eq_ignore_ascii_case(&dialled.host))
    };
    if dialled.is_some_and(is_balancer) {
        let name = request.headers().get(QUEUE_MANAGER_KEY);
        let name = name.and_then(|name| QueueManagerName::new(name.to_str().ok()?).ok());
        if let Some(name) = name.filter(|_| is_messaging(request.uri()))
            && is_single_copy_elsewhere(&queue_managers, &name)
        {
            return connect_again(&name).to_descriptive_status().into_http();
        }
        request.extensions_mut().insert(Balanced);
    }
    next.run(request).await
}

fn is_single_copy_elsewhere(queue_managers: &QueueManagers, name: &QueueManagerName) -> bool {
    let host = queue_managers.host();
    let definitions = host.metadata().definitions();
    let objects = definitions.queue_managers.get(name);
    objects.is_some_and(|q| !q.attributes.is_replicated() && q.node != host.config().node_id())
}

/// Whether a single-copy queue manager runs here. `None` if the cluster has none of this name.
pub(super) fn single_copy_location(
    queue_managers: &QueueManagers,
    name: &QueueManagerName,
) -> Option<v1::Location> {
    let definitions = queue_managers.host().metadata().definitions();
    definitions.queue_managers.get(name).map(|_| v1::Location {
        queue_manager: name.to_string(),
        active: queue_managers.local(name).is_some(),
        ..v1::Location::default()
    })
}

pub(super) fn connect_again(name: &QueueManagerName) -> CallError {
    CallError {
        text: format!(
            "{name} is not active on the node that the load balancer chose; connect again. If this persists, check `ferrymq status`, and switch off the balancer's session affinity"
        ),
        ..CallError::new(ReasonCode::STANDBY_Q_MGR, None, Some(name.to_string()))
    }
}
