//! The interface to the node that serves the console.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::net::SocketAddr;
use std::sync::Arc;

use ferrymq_authority::{Permission, Role};
use ferrymq_objects::Authority;
use ferrymq_transport::PeerInfo;
use tonic::Status;
use tonic::service::Routes;

use crate::error::{Error, Result};

/// Where the console is served.
#[derive(Debug, Clone)]
pub struct Site {
    /// The listener's address.
    pub address: SocketAddr,
    /// Whether the listener uses TLS.
    pub tls: bool,
    /// The cluster's name, shown on each page.
    pub cluster: String,
    /// The queue manager that the console shows first.
    pub queue_manager: String,
}

impl Site {
    pub(crate) const fn scheme(&self) -> &'static str {
        if self.tls { "https" } else { "http" }
    }
}

/// The interface that a user signs in to, for the audit log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Interface {
    /// The web console.
    Console,
    /// Either REST API.
    Rest,
}

/// A running node.
#[tonic::async_trait]
pub trait Node: Debug + Send + Sync {
    /// Checks the value of an `Authorization` header.
    async fn sign_in(
        &self,
        authorization: &str,
        from: SocketAddr,
        interface: Interface,
    ) -> Result<Arc<dyn Principal>, Status>;

    /// Signs in the user of a sign-in link to the console, without a password.
    async fn sign_in_trusted(
        &self,
        user: &str,
        from: SocketAddr,
    ) -> Result<Arc<dyn Principal>, Status>;

    /// Whether operators can sign in at an OpenID Connect provider.
    fn has_provider(&self) -> bool;

    /// The provider's page that begins a sign-in, or why the provider cannot be used.
    async fn provider_url(&self, state: &str, secret: &str) -> Result<String, String>;

    /// Signs in with the provider's code and the `secret` of [`Node::provider_url`]. The user may see the cause of a refusal.
    async fn sign_in_with_code(
        &self,
        code: &str,
        secret: &str,
        from: SocketAddr,
    ) -> Result<Arc<dyn Principal>, String>;

    /// Signs in the user of the connection's client certificate.
    ///
    /// # Errors
    /// 2035 if there is none, or it names no user.
    fn sign_in_with_certificate(
        &self,
        peer: &PeerInfo,
        interface: Interface,
    ) -> Result<Arc<dyn Principal>, Status>;

    /// The path under which a proxy serves everything, such as `/mq`; empty if there is none.
    fn path_prefix(&self) -> &str;

    /// Refuses an address that every queue manager blocks.
    ///
    /// # Errors
    /// 2035.
    fn check_address(&self, from: SocketAddr, interface: Interface) -> Result<(), Status>;

    /// Refuses an address that any queue manager blocks. Sessions and cached status span all of them.
    ///
    /// # Errors
    /// 2035.
    fn check_address_for_cluster(
        &self,
        from: SocketAddr,
        interface: Interface,
    ) -> Result<(), Status>;

    /// The queue manager for a REST request that names none.
    ///
    /// # Errors
    /// Why the request needs a name, with the choices.
    fn default_queue_manager(&self) -> Result<String, String>;

    /// Whether the role `dlq-operator` covers the messages of this queue.
    fn is_dead_letter_queue(&self, queue_manager: &str, queue: &str) -> bool;

    /// The administration services, with permission to display status only.
    fn monitoring_services(&self) -> Routes;

    /// Whether the node's certificate or configuration lists this host name or IP address.
    fn has_host_name(&self, host: &str) -> bool;
}

/// Whether authority records give a user an authority for a queue.
pub type Rights = Box<dyn Fn(&str, Authority) -> bool + Send + Sync>;

/// A signed-in user.
#[tonic::async_trait]
pub trait Principal: Debug + Send + Sync {
    /// The user's name.
    fn name(&self) -> &str;

    /// The user's roles.
    fn roles(&self) -> &BTreeSet<Role>;

    /// What authority records allow the user at a queue manager; `None` if it does not admit the user.
    fn rights(&self, queue_manager: &str) -> Option<Rights>;

    /// Whether a record gives the user this authority for any queue.
    fn has_any(&self, authority: Authority) -> bool;

    /// False once the user has been changed or removed, or the token has expired.
    fn is_current(&self) -> bool;

    /// The administration services, called as this user.
    fn services(&self) -> Routes;

    /// The messaging service of any queue manager of the cluster, called as this user.
    async fn messaging(&self, queue_manager: &str) -> Result<Routes, Status>;
}

impl dyn Principal {
    pub(crate) fn may(&self, permission: Permission) -> bool {
        self.roles().iter().any(|role| role.allows(permission))
    }

    /// Whether authority records give the user an authority for a queue.
    pub(crate) fn has(&self, qmgr: &str, queue: &str, authority: Authority) -> bool {
        self.rights(qmgr).is_some_and(|has| has(queue, authority))
    }

    /// Whether a role or an authority record lets the user display any queue.
    pub(crate) fn sees_queues(&self) -> bool {
        self.may(Permission::Display) || self.has_any(Authority::Display)
    }

    /// Guards state about queues that this crate holds. The caller must leave out the queues that the user may not display.
    pub(crate) fn require_queues(&self) -> Result<()> {
        if self.sees_queues() {
            return Ok(());
        }
        Err(Error::forbidden(format!(
            "user {} needs a role, or CONNECT authority and DSP authority for a queue",
            self.name()
        )))
    }

    /// Guards state that this crate holds, which no service can guard.
    pub(crate) fn require(&self, permission: Permission) -> Result<()> {
        if self.may(permission) {
            return Ok(());
        }
        let roles = Role::ALL.iter().filter(|role| role.allows(permission));
        let roles: Vec<_> = roles.map(|role| role.as_str()).collect();
        Err(Error::forbidden(format!(
            "user {} needs one of these roles: {}",
            self.name(),
            roles.join(", ")
        )))
    }
}
