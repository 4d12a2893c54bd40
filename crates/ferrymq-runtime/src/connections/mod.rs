//! A node's connections: their TLS identity, their limits, and the checks that continue after the handshake.

pub mod certificates;
pub mod reload;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_proto::status::CallError;
use ferrymq_tls::{ClientTls, TlsIdentity, TlsReloader};
use ferrymq_transport::{
    ConnectError, Connection, ConnectionRegistry, Listener, ListenerSecurity, ListenerStats,
    ServerLimits, Target, gate_request_memory,
};
use ferrymq_types::ReasonCode;
use parking_lot::Mutex;
use tonic::Status;
use tonic::service::Routes;
use tower::util::MapRequestLayer;

use crate::config::LimitsSection;
use crate::memory::{self, Memory};
use reload::TlsWatcher;

/// State shared by all listeners and outgoing connections of a node.
#[derive(Debug)]
pub struct Connections {
    tls: Option<Arc<TlsWatcher>>,
    limits: LimitsSection,
    registry: ConnectionRegistry,
    listeners: Mutex<BTreeMap<&'static str, Arc<ListenerStats>>>,
}

impl Connections {
    pub fn new(identity: Option<TlsIdentity>, limits: LimitsSection) -> Arc<Self> {
        Arc::new(Self {
            tls: identity.map(|identity| Arc::new(TlsWatcher::new(identity))),
            limits,
            registry: ConnectionRegistry::default(),
            listeners: Mutex::default(),
        })
    }

    /// `None`: plain text on loopback.
    pub fn tls(&self) -> Option<&Arc<TlsReloader>> {
        self.tls.as_deref().map(TlsWatcher::reloader)
    }

    pub fn tls_watcher(&self) -> Option<&Arc<TlsWatcher>> {
        self.tls.as_ref()
    }

    /// TLS with an optional client certificate, if the node has `[tls]`.
    pub fn security(&self) -> ListenerSecurity {
        self.tls()
            .cloned()
            .map_or(ListenerSecurity::PlainLoopback, ListenerSecurity::Tls)
    }

    pub fn server_limits(&self) -> ServerLimits {
        let timeout = self.limits.handshake_timeout.0;
        ServerLimits {
            handshake_deadline: timeout,
            preface_deadline: timeout,
            ..ServerLimits::default()
        }
    }

    /// Subjects a listener to the per-address limit, the continuing checks and the metrics. `key` is its configuration key.
    pub fn manage(&self, key: &'static str, listener: Listener) -> Listener {
        let mut listeners = self.listeners.lock();
        listeners.insert(key.trim_start_matches("listen."), listener.stats());
        listener
            .with_registry(self.registry.clone())
            .with_connections_per_address(self.limits.connections_per_address)
    }

    /// The open connections of all listeners, and those that this node opened.
    pub fn registry(&self) -> &ConnectionRegistry {
        &self.registry
    }

    pub fn listener_stats(&self) -> BTreeMap<&'static str, Arc<ListenerStats>> {
        self.listeners.lock().clone()
    }

    /// Opens a connection that is closed when the server's certificate stops being valid.
    pub async fn connect(
        &self,
        target: Target,
        tls: Option<&ClientTls>,
        timeout: Duration,
    ) -> Result<Connection, ConnectError> {
        Connection::open_registered(&target, tls, timeout, Some(&self.registry)).await
    }

    /// Applies `limits.connection_memory` to gRPC services, and the node's memory limit to the calls of applications.
    pub fn limit_memory(&self, routes: Routes, memory: Arc<Memory>) -> Routes {
        let gate = memory::requests::grpc_gate(memory);
        let bytes_max = usize::try_from(self.limits.connection_memory.0).unwrap_or(usize::MAX);
        let limit = move |request: axum::extract::Request| {
            let gate = is_messaging(request.uri()).then(|| gate.clone());
            gate_request_memory(request, bytes_max, out_of_memory, gate)
        };
        routes
            .into_axum_router()
            .layer(MapRequestLayer::new(limit))
            .into()
    }
}

/// Whether a request is for a service of applications.
fn is_messaging(uri: &http::Uri) -> bool {
    let services = ["/ferrymq.v1.Messaging/", "/ferrymq.queues.v1.Queues/"];
    services.iter().any(|it| uri.path().starts_with(it))
}

fn out_of_memory(bytes_max: usize) -> Status {
    let mut error = CallError::new(ReasonCode::STORAGE_NOT_AVAILABLE, None, None);
    error.text = format!(
        "the incomplete requests of this connection exceed limits.connection_memory ({bytes_max} bytes); send fewer large messages at once"
    );
    error.to_status()
}
