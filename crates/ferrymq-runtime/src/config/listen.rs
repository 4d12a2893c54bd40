//! `[listen]`: the addresses of a node.

use std::net::SocketAddr;
use std::path::PathBuf;

use serde::Deserialize;

/// `[listen]`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ListenConfig {
    /// Clients and channels. Default `127.0.0.1:1414`.
    pub mq: SocketAddr,
    /// JMS and other [AMQP 1.0 applications](amqp.md), with the certificate of `[tls]`; without `[tls]`, plain text on loopback. Not
    /// opened unless it is given.
    pub amqp: Option<SocketAddr>,
    /// A Unix socket for applications on this machine, with mode 0660. Default: none.
    pub bindings: Option<PathBuf>,
    /// Other nodes, always over mutual TLS. Default `127.0.0.1:9414`. A standalone node does not open it.
    pub peer: SocketAddr,
    /// Monitoring: `/metrics`, `/livez`, `/startupz` and `/readyz` over HTTP. Off loopback, `/metrics` needs TLS and a client
    /// certificate. Not opened unless it is given.
    pub metrics: Option<SocketAddr>,
    /// The console and the REST API, with the certificate of `[tls]`; without `[tls]`, plain HTTP on loopback. Not opened unless it is given.
    pub https: Option<SocketAddr>,
    /// Host names or IP addresses of the console besides those in the node's certificates, such as a proxy's.
    pub https_hosts: Vec<String>,
    /// The path under which a [proxy](console.md#behind-a-proxy) serves the console and the REST API, such as `/mq`. Default: none.
    pub https_prefix: String,
}

impl Default for ListenConfig {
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
