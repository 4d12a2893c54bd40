//! Connects the console and the REST API to the node.

use std::collections::BTreeSet;
use std::env::VarError;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ferrymq_node::web::{WebApp, WebNode};
use ferrymq_objects::Authority;
use ferrymq_proto::status::CallError;
use ferrymq_runtime::error::RunError;
use ferrymq_runtime::security::{Gateway, SignedIn};
use ferrymq_types::ReasonCode;
use ferrymq_web::{Console, Interface, Node, PeerInfo, Principal, Rights, Role, Site};
use tonic::Status;
use tonic::service::Routes;

const DEVELOPMENT_PORT: u16 = 9080;
const DEVELOPMENT_USER: &str = "admin";
const PASSWORD_VARIABLE: &str = "FERRYMQ_ADMIN_PASSWORD";

/// The console port of a development node, counted from 0. With `--port 0` it is a free port too.
pub(crate) fn development_port(mq_port: Option<u16>, node: u8) -> u16 {
    if mq_port == Some(0) {
        0
    } else {
        DEVELOPMENT_PORT + u16::from(node)
    }
}

#[derive(Debug)]
pub(crate) struct ConsoleApp {
    development_port: Option<u16>,
    url: OnceLock<String>,
}

impl ConsoleApp {
    pub(crate) const fn new(development_port: Option<u16>) -> Self {
        Self {
            development_port,
            url: OnceLock::new(),
        }
    }

    /// The address to open, once the console has started. In development it is a link that signs in.
    pub(crate) fn url(&self) -> Option<&str> {
        self.url.get().map(String::as_str)
    }
}

#[tonic::async_trait]
impl WebApp for ConsoleApp {
    fn development_port(&self) -> Option<u16> {
        self.development_port
    }

    async fn start(&self, node: WebNode) -> Result<Routes, RunError> {
        let config = node.config();
        // Users are replicated, so one node of a development cluster creates it.
        if self.development_port.is_some() && config.node_id() == 1 {
            node.shutdown
                .run_until_cancelled(create_administrator(&node.gateway))
                .await
                .ok_or(RunError::Cancelled)??;
        }
        let site = Site {
            address: node.address,
            tls: node.tls,
            cluster: config.cluster.name.clone(),
            queue_manager: config.node.qmgrs.first().cloned().unwrap_or_default(),
        };
        let console = Console::start(
            Box::new(LocalNode(node.clone())),
            site,
            node.tasks().clone(),
            node.shutdown.clone(),
        );
        let url = match self.development_port {
            Some(_) => console
                .sign_in_link(DEVELOPMENT_USER)
                .map_err(|status| RunError::Failed(status.message().to_owned()))?,
            None => console.url(),
        };
        self.url.get_or_init(|| url);
        Ok(console.routes())
    }
}

async fn create_administrator(gateway: &Gateway) -> Result<(), RunError> {
    let password = match std::env::var(PASSWORD_VARIABLE) {
        Err(VarError::NotUnicode(_)) => {
            return Err(RunError::Config(format!(
                "{PASSWORD_VARIABLE} is not UTF-8"
            )));
        }
        password => password.ok(),
    };
    while let Err(status) = gateway
        .ensure_administrator(DEVELOPMENT_USER, password.as_deref())
        .await
    {
        let error = CallError::from_status(&status);
        if !matches!(error.reason, ReasonCode::NO_QUORUM | ReasonCode::IN_DOUBT) {
            return Err(RunError::Config(format!(
                "cannot set up user {DEVELOPMENT_USER} ({PASSWORD_VARIABLE}): {}",
                error.text
            )));
        }
        // The other nodes are still starting.
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

const fn audited(interface: Interface) -> ferrymq_runtime::security::Interface {
    match interface {
        Interface::Console => ferrymq_runtime::security::Interface::Console,
        Interface::Rest => ferrymq_runtime::security::Interface::Rest,
    }
}

#[derive(Debug)]
struct LocalNode(WebNode);

impl LocalNode {
    fn principal(&self, user: SignedIn) -> Arc<dyn Principal> {
        Arc::new(User {
            gateway: self.0.gateway.clone(),
            user,
        })
    }
}

#[tonic::async_trait]
impl Node for LocalNode {
    async fn sign_in(
        &self,
        authorization: &str,
        from: SocketAddr,
        interface: Interface,
    ) -> Result<Arc<dyn Principal>, Status> {
        let (gateway, interface) = (&self.0.gateway, audited(interface));
        Ok(self.principal(gateway.sign_in(authorization, from, interface).await?))
    }

    async fn sign_in_trusted(
        &self,
        user: &str,
        from: SocketAddr,
    ) -> Result<Arc<dyn Principal>, Status> {
        let (gateway, interface) = (&self.0.gateway, audited(Interface::Console));
        Ok(self.principal(gateway.sign_in_trusted(user, from, interface)?))
    }

    fn has_provider(&self) -> bool {
        self.0.gateway.has_provider()
    }

    async fn provider_url(&self, state: &str, secret: &str) -> Result<String, String> {
        self.0.gateway.provider_url(state, secret).await
    }

    async fn sign_in_with_code(
        &self,
        code: &str,
        secret: &str,
        from: SocketAddr,
    ) -> Result<Arc<dyn Principal>, String> {
        Ok(self.principal(self.0.gateway.sign_in_with_code(code, secret, from).await?))
    }

    fn sign_in_with_certificate(
        &self,
        peer: &PeerInfo,
        interface: Interface,
    ) -> Result<Arc<dyn Principal>, Status> {
        let gateway = &self.0.gateway;
        Ok(self.principal(gateway.sign_in_with_certificate(peer, audited(interface))?))
    }

    fn path_prefix(&self) -> &str {
        self.0.path_prefix()
    }

    fn check_address(&self, from: SocketAddr, interface: Interface) -> Result<(), Status> {
        self.0.gateway.check_address(from, audited(interface))
    }

    fn check_address_for_cluster(
        &self,
        from: SocketAddr,
        interface: Interface,
    ) -> Result<(), Status> {
        let gateway = &self.0.gateway;
        gateway.check_address_for_cluster(from, audited(interface))
    }

    fn monitoring_services(&self) -> Routes {
        self.0.gateway.monitor()
    }

    fn default_queue_manager(&self) -> Result<String, String> {
        self.0.gateway.default_queue_manager()
    }

    fn is_dead_letter_queue(&self, queue_manager: &str, queue: &str) -> bool {
        self.0.gateway.is_dead_letter_queue(queue_manager, queue)
    }

    fn has_host_name(&self, host: &str) -> bool {
        self.0.has_host_name(host)
    }
}

#[derive(Debug)]
struct User {
    gateway: Gateway,
    user: SignedIn,
}

#[tonic::async_trait]
impl Principal for User {
    fn name(&self) -> &str {
        self.user.name()
    }

    fn roles(&self) -> &BTreeSet<Role> {
        self.user.roles()
    }

    fn rights(&self, queue_manager: &str) -> Option<Rights> {
        let view = self.gateway.view(&self.user, queue_manager)?;
        Some(Box::new(move |queue, wanted| view.allows(queue, wanted)))
    }

    fn has_any(&self, authority: Authority) -> bool {
        self.gateway.has_any(&self.user, authority)
    }

    fn is_current(&self) -> bool {
        self.gateway.is_current(&self.user)
    }

    fn services(&self) -> Routes {
        self.gateway.services(&self.user)
    }

    async fn messaging(&self, queue_manager: &str) -> Result<Routes, Status> {
        self.gateway.messaging(&self.user, queue_manager).await
    }
}
