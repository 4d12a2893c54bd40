//! The web console and the REST API.
//!
//! **Invariant:** this crate holds no queueing logic. It calls the gRPC services that the command line calls, in process and as the
//! signed-in user, so they authorise and audit each action. Only cached status is authorised here, by the same role table.

mod client;
mod console;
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
mod secret;
mod selection;
mod sessions;

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

use axum::Router;
use axum::middleware::from_fn_with_state;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::Status;
use tonic::service::Routes;

pub use ferrymq_authority::Role;
pub use ferrymq_transport::PeerInfo;
pub use node::{Interface, Node, Principal};

/// Where the console is served.
#[derive(Debug, Clone)]
pub struct Site {
    /// The listener's address.
    pub address: SocketAddr,
    /// Whether the listener uses TLS.
    pub tls: bool,
    /// The cluster's name, shown on each page.
    pub cluster: String,
    /// The queue manager for requests that name none.
    pub queue_manager: String,
}

impl Site {
    const fn scheme(&self) -> &'static str {
        if self.tls { "https" } else { "http" }
    }
}

/// The state that all requests share.
#[derive(Debug)]
struct App {
    node: Box<dyn Node>,
    site: Site,
    sessions: sessions::Sessions,
    replays: replay::Replays,
    operations: operations::Operations,
    monitor: Arc<monitor::Monitor>,
    tasks: Tasks,
}

/// Background work, which ends when the node stops.
#[derive(Debug, Clone)]
struct Tasks {
    tracker: TaskTracker,
    shutdown: CancellationToken,
}

impl Tasks {
    fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> tokio::task::JoinHandle<Option<T>> {
        let task: futures::future::BoxFuture<'static, T> = Box::pin(task);
        self.tracker
            .spawn(self.shutdown.clone().run_until_cancelled_owned(task))
    }
}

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
        let tasks = Tasks { tracker, shutdown };
        let client = client::Client::new(node.monitoring_services());
        Self(Arc::new(App {
            monitor: monitor::Monitor::start(client, &site.queue_manager, tasks.clone()),
            sessions: sessions::Sessions::new(&site),
            replays: replay::Replays::default(),
            operations: operations::Operations::default(),
            node,
            site,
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

/// Milliseconds since 1970.
fn now_ms() -> u64 {
    let elapsed = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX)
}

/// The mutexes of this crate guard caches, which stay usable after a panic.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
