//! Authentication and authorisation.
//!
//! [`guard`] verifies the credentials of every call, whether it arrives over gRPC or through the [`Gateway`] of REST and the console.
//! The service then asks [`authorize_client`] for messaging, or [`authorize_operation`] for administration. A refused connection
//! learns nothing about users or records, only an id under which the node's log and the audit log give the cause.

mod admission;
mod amqp_channel;
mod authenticator;
mod call;
mod certificate_user;
mod client;
mod explain;
mod gateway;
mod oidc;
mod operations;
mod operator;
mod partner;
mod principal;
mod provider;
mod targets;
mod token_keys;
mod tokens;
pub mod users;
mod verifier_pool;
mod view;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_authority::{PeerPattern, Role};
use ferrymq_objects::QueueManager;
use ferrymq_proto::status::CallError;
use ferrymq_transport::PeerInfo;
use ferrymq_types::{QueueManagerName, ReasonCode};

pub use crate::audit::Interface;
use crate::audit::{Actor, AuditLog, Origin};
use crate::config::NodeConfig;
use crate::error::call_error_with as error;
use crate::host::Host;
use crate::text::shorten;
pub use amqp_channel::select_amqp_channel;
use authenticator::Authenticator;
pub use call::{Call, guard};
pub use client::{Arrival, Client, authorize_client, authorize_redirect, refuse_credentials};
pub use explain::explain;
pub use gateway::{Gateway, SignedIn};
pub use gateway::{MONITOR_USER, Placement, accept_forwarded};
pub use operations::{AdminRequest, FoundMessage, Operation, displays_queues, is_display};
pub use operator::{authorize_forwarded, authorize_operation, has_role, identify};
pub use partner::authorize_partner;
pub use view::View;

/// How often the audit log is synced and the token key files are read.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);

/// The security state of a node.
pub struct Security {
    host: Arc<Host>,
    /// The definitions of the queue managers that run here.
    running: Box<dyn Fn() -> Vec<Arc<QueueManager>> + Send + Sync>,
    certificate_roles: Vec<(PeerPattern, Role)>,
    authenticator: Authenticator,
    audit: Arc<AuditLog>,
    rule_changes: tokio::sync::Mutex<()>,
}

impl fmt::Debug for Security {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Security").finish_non_exhaustive()
    }
}

impl Security {
    /// Checks the files that `[auth]` names.
    pub fn check(config: &NodeConfig) -> Result<(), String> {
        authenticator::load_tokens(config).map(drop)
    }

    pub fn open(
        host: Arc<Host>,
        running: impl Fn() -> Vec<Arc<QueueManager>> + Send + Sync + 'static,
    ) -> Result<Self, String> {
        let (config, metadata, clock) = (host.config(), host.metadata(), host.clock());
        let directory = config.node.data_dir.join("audit");
        let audit = AuditLog::open(directory.clone(), config.auth.audit_size.0, clock).map_err(
            |error| {
                format!(
                    "cannot open the audit log in {}: {error}",
                    directory.display()
                )
            },
        )?;
        Ok(Self {
            certificate_roles: config.auth.certificate_roles()?,
            authenticator: Authenticator::new(config, metadata.clone())?,
            audit: Arc::new(audit),
            rule_changes: tokio::sync::Mutex::default(),
            running: Box::new(running),
            host,
        })
    }

    pub fn audit(&self) -> &AuditLog {
        &self.audit
    }

    /// Held from the check of a CHLAUTH record until it is stored, so that concurrent commands are checked against each other.
    pub async fn rule_changes(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.rule_changes.lock().await
    }

    pub fn actor(&self, name: &str, origin: Origin) -> Actor {
        Actor::new(Arc::clone(&self.audit), name.to_owned(), origin)
    }

    /// The newest definitions of a queue manager on any node.
    fn objects(&self, name: &QueueManagerName) -> Option<Arc<QueueManager>> {
        self.host
            .metadata()
            .definitions()
            .queue_managers
            .get(name)
            .cloned()
    }

    /// As [`Self::objects`], for a name as a caller gives it.
    fn objects_named(&self, name: &str) -> Option<Arc<QueueManager>> {
        self.objects(&self.host.resolve_name(name)?)
    }
}

/// Syncs the audit log and reloads token keys until the node stops.
pub async fn maintain(security: Arc<Security>) {
    tokio::select! {
        () = maintain_files(&security) => {}
        never = security.authenticator.follow_provider() => never,
    }
}

async fn maintain_files(security: &Arc<Security>) {
    loop {
        let is_last = tokio::time::timeout(MAINTENANCE_INTERVAL, security.host.cancelled())
            .await
            .is_ok();
        let security = Arc::clone(security);
        let work = tokio::task::spawn_blocking(move || {
            security.audit.sync(is_last);
            security.authenticator.reload_keys();
        });
        if work.await.is_err() || is_last {
            return;
        }
    }
}

fn refused() -> CallError {
    CallError::new(ReasonCode::NOT_AUTHORIZED, None, None)
}

pub fn is_administrator(patterns: &[PeerPattern], peer: &PeerInfo) -> bool {
    let certificate = peer.certificate.as_ref();
    certificate
        .filter(|_| peer.scope.administrators)
        .is_some_and(|certificate| {
            patterns.iter().any(|pattern| {
                pattern
                    .matches(&certificate.subject, &certificate.serial)
                    .is_ok()
            })
        })
}

/// The peer's subject, for the operator.
pub fn subject(peer: &PeerInfo) -> String {
    peer.certificate
        .as_ref()
        .map_or_else(|| "no certificate".to_owned(), |c| c.subject.to_string())
}
