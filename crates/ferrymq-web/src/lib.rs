//! The web console and the REST API.
//!
//! **Invariant:** this crate holds no queueing logic. It calls the gRPC services that the command line calls, in process and as the
//! signed-in user, so they authorise and audit each action. Only cached status is authorised here, by the same role table.

mod app;
mod client;
mod console;
mod documents;
mod download;
mod error;
mod export;
mod guard;
mod listing;
mod monitor;
mod mqsc;
mod node;
mod operations;
mod prefix;
mod put_once;
mod replay;
mod rest;
mod runtime;
mod secret;
mod selection;
mod sessions;

use std::sync::Arc;

use axum::Router;
use axum::middleware::from_fn_with_state;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::Status;
use tonic::service::Routes;

use app::App;
pub use ferrymq_authority::Role;
pub use ferrymq_transport::PeerInfo;
pub use node::{Interface, Node, Principal, Rights, Site};

/// The console and REST API of one node.
#[derive(Debug)]
pub struct Console(Arc<App>);

impl Console {
    /// Starts sampling the cluster's status. Background work runs in `tracker` until `shutdown` is cancelled.
    #[must_use]
    pub fn start(
        node: Box<dyn Node>,
        site: Site,
        tracker: TaskTracker,
        shutdown: CancellationToken,
    ) -> Self {
        let tasks = runtime::Tasks::new(tracker, shutdown);
        let client = client::Client::new(node.monitoring_services());
        let monitor = monitor::Monitor::start(client, &site.queue_manager, tasks.clone());
        Self(Arc::new(App {
            sessions: sessions::Sessions::new(&site),
            replays: replay::Replays::new(tasks.clone()),
            operations: operations::Operations::new(Arc::clone(&monitor), tasks.clone()),
            node,
            site,
            monitor,
            tasks,
        }))
    }

    /// The address of the start page.
    #[must_use]
    pub fn url(&self) -> String {
        format!(
            "{}://{}{}/console/",
            self.0.site.scheme(),
            self.0.site.address,
            self.0.node.path_prefix()
        )
    }

    /// A link that signs in as `user` without a password for as long as this process runs. For development only.
    ///
    /// # Errors
    /// The system has no random numbers.
    pub fn sign_in_link(&self, user: &str) -> Result<String, Status> {
        let token = self
            .0
            .sessions
            .create_link(user)
            .map_err(|error| Status::internal(error.text))?;
        Ok(format!("{}sign-in?token={token}", self.url()))
    }

    /// The HTTP routes, for a listener that puts `PeerInfo` into each request.
    #[must_use]
    pub fn routes(&self) -> Routes {
        let app = &self.0;
        let router = Router::new()
            .merge(console::routes(app))
            .merge(rest::routes(app))
            .layer(from_fn_with_state(Arc::clone(app), guard::check));
        if app.node.path_prefix().is_empty() {
            return Routes::from(router);
        }
        // A layer of `router` itself would run after the routing.
        let outer = Router::new().fallback_service(router);
        Routes::from(outer.layer(from_fn_with_state(Arc::clone(app), prefix::apply)))
    }
}
