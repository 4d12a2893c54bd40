//! `[listen]`: the addresses of a node.

use std::net::SocketAddr;
use std::path::PathBuf;

use serde::Deserialize;

/// `[listen]`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct ListenSection {
    /// Clients and channels. Default `127.0.0.1:1414`.
    mq: SocketAddr,
    /// JMS and other [AMQP 1.0 applications](amqp.md), with the certificate of `[tls]`; without `[tls]`, plain text on loopback. Not
    /// opened unless it is given.
    amqp: Option<SocketAddr>,
    /// A Unix socket for applications on this machine, with mode 0660. Default: none.
    bindings: Option<PathBuf>,
    /// Other nodes, always over mutual TLS. Default `127.0.0.1:9414`. A standalone node does not open it.
    peer: SocketAddr,
    /// Monitoring: `/metrics`, `/livez`, `/startupz` and `/readyz` over HTTP. Off loopback, `/metrics` needs TLS and a client
    /// certificate. Not opened unless it is given.
    metrics: Option<SocketAddr>,
    /// The console and the REST API, with the certificate of `[tls]`; without `[tls]`, plain HTTP on loopback. Not opened unless it is given.
    https: Option<SocketAddr>,
    /// Host names or IP addresses of the console besides those in the node's certificates, such as a proxy's.
    https_hosts: Vec<String>,
    /// The path under which a [proxy](console.md#behind-a-proxy) serves the console and the REST API, such as `/mq`. Default: none.
    https_prefix: String,
}

/// The keys of `[listen]`, except for `amqp` and `https_prefix`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ListenConfig {
    /// Clients and channels.
    pub mq: SocketAddr,
    /// A Unix socket for applications on this machine.
    pub bindings: Option<PathBuf>,
    /// Other nodes.
    pub peer: SocketAddr,
    /// Metrics and health probes.
    pub metrics: Option<SocketAddr>,
    /// The console and the REST API.
    pub https: Option<SocketAddr>,
    /// Further host names of the console.
    pub https_hosts: Vec<String>,
}

/// Where the AMQP listener binds.
#[derive(Debug, Clone, Copy)]
pub(crate) enum AmqpAddress {
    Exactly(SocketAddr),
    /// For development: a free port is taken if this one is in use.
    Preferably(SocketAddr),
}

impl AmqpAddress {
    pub(crate) const fn get(self) -> SocketAddr {
        match self {
            Self::Exactly(address) | Self::Preferably(address) => address,
        }
    }
}

impl ListenSection {
    pub(super) fn split(self) -> (ListenConfig, Option<SocketAddr>, String) {
        let released = ListenConfig {
            mq: self.mq,
            bindings: self.bindings,
            peer: self.peer,
            metrics: self.metrics,
            https: self.https,
            https_hosts: self.https_hosts,
        };
        (released, self.amqp, self.https_prefix)
    }
}

impl Default for ListenSection {
    fn default() -> Self {
        Self {
            mq: SocketAddr::from(([127, 0, 0, 1], 1414)),
            amqp: None,
            bindings: None,
            peer: SocketAddr::from(([127, 0, 0, 1], 9414)),
            metrics: None,
            https: None,
            https_hosts: Vec::new(),
            https_prefix: String::new(),
        }
    }
}

impl Default for ListenConfig {
    fn default() -> Self {
        ListenSection::default().split().0
    }
}
