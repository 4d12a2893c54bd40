//! Bindings connections: applications on the node's machine use a Unix socket, and the kernel says which user they run as.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::{Request, State};
use axum::middleware::map_request_with_state;
use axum::response::Response;
use ferrymq_authority::User;
use ferrymq_cluster::replication::Replication;
use ferrymq_runtime::descriptors::Budget;
use ferrymq_runtime::error::RunError;
use ferrymq_runtime::error::call_error_with;
use ferrymq_runtime::security::{self, Security};
use ferrymq_transport::{CONNECTIONS_MAX, Listener, PeerInfo, ServerLimits};
use ferrymq_types::ReasonCode;
use nix::unistd::{self, Group, Uid};
use tokio::sync::Mutex;
use tonic::service::Routes;
use tracing::warn;

use super::routes::application_routes;
use crate::application::Receipts;

const KEY: &str = "listen.bindings";

/// The node's user and the socket's group may connect.
const SOCKET_MODE: u32 = 0o660;

/// How long users and groups are cached. A lookup may ask a directory server.
const CACHE_TIME: Duration = Duration::from_secs(10);

/// Binds the socket, if one is configured. Its routes are those of applications: administration is not served there.
pub fn bind(
    security: &Arc<Security>,
    replication: &Arc<Replication>,
    receipts: &Arc<Receipts>,
) -> Result<Option<(Listener, Routes)>, RunError> {
    let host = replication.host();
    let Some(path) = &host.config().listen.bindings else {
        return Ok(None);
    };
    let (connections, budget) = (host.connections(), Budget::of(host.config()));
    let limits = ServerLimits {
        connections_max: budget.connections_max(KEY),
        ..connections.server_limits()
    };
    let listener = Listener::bind_unix(path, SOCKET_MODE, limits).map_err(|error| {
        RunError::Config(format!(
            "{KEY}: cannot listen on {}: {error}",
            path.display()
        ))
    })?;
    // All its clients have the same address.
    let listener = connections
        .manage(KEY, listener)
        .with_connections_per_address(CONNECTIONS_MAX);
    host.listener_limits().watch(KEY, listener.stats(), budget);
    let routes = application_routes(security, replication, receipts);
    let layer = map_request_with_state(Arc::new(OsUsers::default()), identify);
    let routes = security::guard(security, routes)
        .into_axum_router()
        .route_layer(layer)
        .fallback(async || not_served());
    Ok(Some((listener, routes.into())))
}

/// The status stays `UNIMPLEMENTED`, which clients expect for an optional call.
fn not_served() -> Response {
    let error = call_error_with(
        ReasonCode::FUNCTION_NOT_SUPPORTED,
        format!(
            "the Unix socket ({KEY}) serves messaging only; for administration connect to the address of listen.mq"
        ),
    );
    error.to_status().into_http()
}

/// Adds the caller's [`User`] to a request. Admission refuses a bindings request without one.
async fn identify(State(users): State<Arc<OsUsers>>, mut request: Request) -> Request {
    let peer = request.extensions().get::<PeerInfo>();
    if let Some(uid) = peer.and_then(|peer| peer.os_user_id) {
        match users.get(uid).await {
            Ok(user) => {
                request.extensions_mut().insert(user);
            }
            Err(error) => warn!(
                id = "FMQ9202E",
                uid, "bindings client refused: cannot look up its user: {error}"
            ),
        }
    }
    request
}

/// Recently seen users, by user id.
#[derive(Debug, Default)]
struct OsUsers(Mutex<BTreeMap<u32, (Instant, User)>>);

impl OsUsers {
    async fn get(&self, uid: u32) -> std::io::Result<User> {
        let mut cache = self.0.lock().await;
        cache.retain(|_, (since, _)| since.elapsed() < CACHE_TIME);
        if let Some((_, user)) = cache.get(&uid) {
            return Ok(user.clone());
        }
        let user = tokio::task::spawn_blocking(move || look_up(Uid::from_raw(uid))).await??;
        cache.insert(uid, (Instant::now(), user.clone()));
        Ok(user)
    }
}

/// A user without an account, as is common in containers, is named by its number.
fn look_up(uid: Uid) -> std::io::Result<User> {
    let mut user = User {
        name: uid.to_string(),
        // The node's own user can read and change its files anyway.
        administrator: uid == Uid::effective(),
        ..User::default()
    };
    if let Some(account) = unistd::User::from_uid(uid)? {
        for gid in unistd::getgrouplist(&CString::new(account.name.as_str())?, account.gid)? {
            user.groups
                .insert(Group::from_gid(gid)?.map_or_else(|| gid.to_string(), |group| group.name));
        }
        user.name = account.name;
    }
    Ok(user)
}
