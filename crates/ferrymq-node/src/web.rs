//! The listener for the console and the REST API. The binary supplies the application, so this crate does not depend on it.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use ferrymq_runtime::config::NodeConfig;
use ferrymq_runtime::connections::certificates;
use ferrymq_runtime::error::RunError;
use ferrymq_runtime::host::Host;
use ferrymq_runtime::memory::requests::gate_http;
use ferrymq_runtime::security::Gateway;
use ferrymq_transport::{Listener, ListenerHandle, ListenerSecurity, listener_server};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::service::Routes;
use tracing::info;

const KEY: &str = "listen.https";

/// An HTTP application that a node serves.
#[tonic::async_trait]
pub trait WebApp: Sync {
    /// For development: a loopback port that serves plain HTTP in place of `listen.https`. If it is in use, a free port is taken.
    fn development_port(&self) -> Option<u16>;

    /// Called once the queue managers run, and before the node reports that it is ready.
    async fn start(&self, node: WebNode) -> Result<Routes, RunError>;
}

/// The node, as a [`WebApp`] sees it.
#[derive(Debug, Clone)]
pub struct WebNode {
    host: Arc<Host>,
    /// Signs users in and calls the node's services.
    pub gateway: Gateway,
    /// The listener's address.
    pub address: SocketAddr,
    /// Whether the listener uses TLS.
    pub tls: bool,
    /// Cancelled when the application must end its tasks and event streams.
    pub shutdown: CancellationToken,
}

impl WebNode {
    /// The node's configuration.
    #[must_use]
    pub fn config(&self) -> &NodeConfig {
        self.host.config()
    }

    /// `listen.https_prefix`, without a final slash.
    #[must_use]
    pub fn path_prefix(&self) -> &str {
        self.config().listen.https_prefix.trim_end_matches('/')
    }

    /// The node waits for these tasks when it stops.
    #[must_use]
    pub fn tasks(&self) -> &TaskTracker {
        self.host.tasks()
    }

    /// Whether `listen.https_hosts` or one of the node's current certificates has this host name or IP address.
    #[must_use]
    pub fn has_host_name(&self, host: &str) -> bool {
        self.config()
            .listen
            .https_hosts
            .iter()
            .any(|listed| listed.eq_ignore_ascii_case(host))
            || self
                .host
                .tls()
                .is_some_and(|tls| certificates::is_for_host(&tls.current(), host))
    }
}

/// A bound listener whose application has not started yet.
pub(crate) struct WebListener<'a> {
    app: &'a dyn WebApp,
    listener: Listener,
    tls: bool,
}

impl<'a> WebListener<'a> {
    /// `None` if the node serves no console.
    pub(crate) fn bind(
        app: Option<&'a dyn WebApp>,
        config: &NodeConfig,
        security: ListenerSecurity,
        listen: impl Fn(&'static str, SocketAddr, ListenerSecurity) -> Result<Listener, RunError>,
    ) -> Result<Option<Self>, RunError> {
        let plain = |port| {
            listen(
                KEY,
                (Ipv4Addr::LOCALHOST, port).into(),
                ListenerSecurity::PlainLoopback,
            )
        };
        let (listener, tls) = match (app.and_then(WebApp::development_port), config.listen.https) {
            (Some(port), _) => (plain(port).or_else(|_| plain(0))?, false),
            (None, Some(address)) => (listen(KEY, address, security)?, config.tls.is_some()),
            (None, None) => return Ok(None),
        };
        let app = app.ok_or_else(|| {
            RunError::Config(format!(
                "{KEY} is set, but this program has no console; use `ferrymq serve`"
            ))
        })?;
        Ok(Some(Self {
            app,
            listener: listener.with_http1(),
            tls,
        }))
    }

    pub(crate) async fn start(
        self,
        host: &Arc<Host>,
        gateway: Gateway,
    ) -> Result<ListenerHandle, RunError> {
        let Self { app, listener, tls } = self;
        let address = listener.local_addr();
        let shutdown = CancellationToken::new();
        let (owner, stopping) = (Arc::clone(host), shutdown.clone());
        host.tasks().spawn(async move {
            owner.cancelled().await;
            stopping.cancel();
        });
        let routes = app
            .start(WebNode {
                host: Arc::clone(host),
                gateway,
                address,
                tls,
                shutdown,
            })
            .await?;
        info!(id = "FMQ9700I", %address, tls, "the console and the REST API are listening");
        Ok(listener.start(
            listener_server(&host.memory().sizes().server_limits())
                .accept_http1(true)
                .add_routes(gate_http(host.memory().clone(), routes)),
        ))
    }
}
