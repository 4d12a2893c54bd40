//! The hosts and ports of a new cluster.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::ops::Range;

use ferrymq_metadata::MAIN_SITE;
use ferrymq_objects::CONNECTION_NAME_LENGTH_MAX;
use ferrymq_types::{ClusterName, QueueManagerName};
use rustls::pki_types::ServerName;

use crate::cli::NODES_MAX;
use crate::failure::Failure;

/// A listener of a node, with its default port.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Listener {
    Clients = 1414,
    Amqp = 5671,
    Metrics = 9157,
    Peers = 9414,
    Console = 9443,
}

/// Client ports that `--port 0` picks from. With them, every listener stays below the ports that Linux gives to outgoing
/// connections, so a stopped node finds its ports free when it restarts.
const FREE_PORTS: Range<u16> = 2000..12_000;

const FREE_PORT_ATTEMPTS: usize = 100;

const RECOVERY_SITE: &str = "recovery";

/// One node of a new cluster.
#[derive(Debug, Clone)]
pub(crate) struct Node {
    /// Counted from 1.
    pub(super) number: usize,
    pub(super) queue_manager: String,
    /// The cluster has one queue manager, which every node lists in `node.qmgrs`.
    is_shared: bool,
    pub(super) host: String,
    client_port: u16,
    /// How many nodes hold its queue manager.
    replicas: u8,
    pub(super) uniform_cluster: Option<ClusterName>,
    /// `None` in a cluster with one site.
    pub(super) site: Option<&'static str>,
}

impl Node {
    /// Whether it creates its queue manager. Each queue manager has one such node.
    pub(crate) fn is_first(&self) -> bool {
        !self.is_recovery() && (!self.is_shared || self.number == 1)
    }

    pub(crate) fn is_recovery(&self) -> bool {
        self.site == Some(RECOVERY_SITE)
    }

    /// The nodes that list its queue manager in `node.qmgrs`.
    pub(crate) fn homes<'a>(&self, all: &'a [Self]) -> Vec<&'a Self> {
        let lists_it = |node: &&Self| node.queue_manager == self.queue_manager;
        all.iter().filter(lists_it).collect()
    }

    /// Nodes, administrators and applications each have their own OU, because SSLPEER ignores attributes that it does not name.
    pub(crate) fn subject(&self) -> String {
        if self.is_shared || self.is_recovery() {
            return format!("CN=node{},OU=Nodes,O=FerryMQ", self.number);
        }
        format!("CN={},OU=Nodes,O=FerryMQ", self.queue_manager)
    }

    pub(crate) const fn port(&self, listener: Listener) -> u16 {
        self.client_port + (listener as u16 - Listener::Clients as u16)
    }

    /// `host:port`, as others dial it.
    pub(crate) fn address(&self, listener: Listener) -> String {
        match self.host.parse::<IpAddr>() {
            Ok(ip) => SocketAddr::new(ip, self.port(listener)).to_string(),
            Err(_) => format!("{}:{}", self.host, self.port(listener)),
        }
    }

    /// The nodes that hold its queue manager: the one that creates it and the next ones, then their like in the recovery site.
    pub(crate) fn replicas<'a>(&self, all: &'a [Self]) -> Vec<&'a Self> {
        let first = all
            .iter()
            .position(|it| it.queue_manager == self.queue_manager);
        let of_site = |site: &'a [Self]| {
            let count = site.len().min(self.replicas.into());
            site.iter().cycle().skip(first.unwrap_or(0)).take(count)
        };
        all.chunk_by(|a, b| a.site == b.site)
            .flat_map(of_site)
            .collect()
    }

    /// An SSLPEER pattern for every node that may run its queue manager, including later replacements.
    pub(crate) fn peer_pattern(&self) -> String {
        match self.replicas {
            1 if self.uniform_cluster.is_none() && self.site.is_none() => self.subject(),
            _ => "OU=Nodes,O=FerryMQ".to_owned(),
        }
    }

    /// MQSC `CONNAME`.
    pub(crate) fn connection_name(&self) -> String {
        format!("{}({})", self.host, self.client_port)
    }

    /// The address to bind. Metrics stay on loopback until the operator opens them.
    pub(crate) fn bind_address(&self, listener: Listener) -> SocketAddr {
        let ip = match (loopback(&self.host), listener) {
            (Some(ip), _) => ip,
            (None, Listener::Metrics) => Ipv4Addr::LOCALHOST.into(),
            (None, _) if self.host.contains(':') => Ipv6Addr::UNSPECIFIED.into(),
            (None, _) => Ipv4Addr::UNSPECIFIED.into(),
        };
        SocketAddr::new(ip, self.port(listener))
    }

    fn has_free_ports(&self) -> bool {
        [
            Listener::Clients,
            Listener::Amqp,
            Listener::Metrics,
            Listener::Peers,
            Listener::Console,
        ]
        .into_iter()
        .all(|listener| TcpListener::bind(self.bind_address(listener)).is_ok())
    }
}

fn loopback(host: &str) -> Option<IpAddr> {
    if host.eq_ignore_ascii_case("localhost") {
        return Some(Ipv4Addr::LOCALHOST.into());
    }
    host.parse().ok().filter(IpAddr::is_loopback)
}

/// Equal for hosts that are known to be the same.
fn machine(host: &str) -> Result<IpAddr, String> {
    loopback(host).ok_or_else(|| host.to_ascii_lowercase())
}

/// The nodes that `--nodes`, `--hosts`, `--port` and `--replicas` describe.
pub(crate) fn plan(
    count: Option<u8>,
    hosts: &[String],
    port: Option<u16>,
    replicas: Option<u8>,
) -> Result<Vec<Node>, Failure> {
    let machines: BTreeSet<_> = hosts.iter().map(|host| machine(host.trim())).collect();
    let replicas = replicas.unwrap_or(if machines.len() >= 3 { 3 } else { 1 });
    if ![1, 3, 5].contains(&replicas) {
        return Err(Failure::Usage(format!(
            "--replicas is {replicas}; use 1 for a single copy, 3 to survive the loss of one node, or 5 for two"
        )));
    }
    let count = count.or(hosts.is_empty().then_some(replicas));
    let hosts = checked_hosts(count, hosts).map_err(Failure::Usage)?;
    if hosts.len() < replicas.into() {
        return Err(Failure::Usage(format!(
            "--replicas {replicas} needs at least {replicas} nodes, but the cluster would have {}",
            hosts.len()
        )));
    }
    let highest =
        u16::MAX - (Listener::Console as u16 - Listener::Clients as u16) - 2 * u16::from(NODES_MAX);
    match port.unwrap_or(Listener::Clients as u16) {
        0 => on_free_ports(&hosts, replicas),
        port if port > highest => Err(Failure::Usage(format!(
            "--port {port} leaves no room for the other listeners; use {highest} or less"
        ))),
        port => Ok(on_port(&hosts, port, replicas)),
    }
}

/// Applies `--qmgrs`.
pub(super) fn with_names(
    mut nodes: Vec<Node>,
    names: &[QueueManagerName],
) -> Result<Vec<Node>, Failure> {
    let is_shared =
        names.len() == 1 && nodes.len() > 1 && nodes.len() == usize::from(nodes[0].replicas);
    if !names.is_empty() && names.len() != nodes.len() && !is_shared {
        return Err(Failure::Usage(format!(
            "--qmgrs names {}, but the number of nodes is {}; give one name for each node, or one name with as many --replicas as nodes",
            names.len(),
            nodes.len()
        )));
    }
    for (node, name) in nodes.iter_mut().zip(names.iter().cycle()) {
        node.queue_manager = name.to_string();
        node.is_shared = is_shared;
    }
    Ok(nodes)
}

/// Applies `--uniform`.
pub(crate) fn in_uniform_cluster(
    mut nodes: Vec<Node>,
    cluster: Option<&ClusterName>,
) -> Result<Vec<Node>, Failure> {
    for node in &mut nodes {
        if cluster.is_some_and(|name| name.as_str() == node.queue_manager) {
            return Err(Failure::Usage(format!(
                "--uniform: {} is the name of a queue manager; choose another",
                node.queue_manager
            )));
        }
        node.uniform_cluster = cluster.cloned();
    }
    Ok(nodes)
}

/// Applies `--recovery-nodes` and `--recovery-hosts`. Each node stands in for the node at its place in the main site.
pub(super) fn with_recovery_site(
    mut nodes: Vec<Node>,
    count: Option<u8>,
    hosts: &[String],
) -> Result<Vec<Node>, Failure> {
    if count.is_none() && hosts.is_empty() {
        return Ok(nodes);
    }
    let usage = |text: String| Failure::Usage(text.replace("--", "--recovery-"));
    let hosts = checked_hosts(count, hosts).map_err(usage)?;
    let (main, copies) = (nodes.len(), hosts.len().min(nodes[0].replicas.into()));
    if loopback(hosts[0]).is_some() != loopback(&nodes[0].host).is_some() {
        return Err(Failure::Usage(
            "the sites could not reach each other; name the machines of both, with --hosts and --recovery-hosts".to_owned(),
        ));
    }
    if hosts.len() > main || copies.is_multiple_of(2) {
        return Err(Failure::Usage(format!(
            "the recovery site cannot have {} nodes; give it as many as the main site ({main}), or a smaller odd number",
            hosts.len()
        )));
    }
    nodes
        .iter_mut()
        .for_each(|node| node.site = Some(MAIN_SITE));
    for (index, host) in hosts.into_iter().enumerate() {
        nodes.push(Node {
            number: main + index + 1,
            host: host.to_owned(),
            client_port: next_port(&nodes, host, nodes[0].client_port),
            site: Some(RECOVERY_SITE),
            ..nodes[index].clone()
        });
    }
    Ok(nodes)
}

/// A channel to a queue manager lists all its replicas in one `CONNAME`.
pub(super) fn check_connection_names(nodes: &[Node]) -> Result<(), Failure> {
    let length = |node: &Node| {
        let replicas = node.replicas(nodes).into_iter();
        Vec::from_iter(replicas.map(Node::connection_name))
            .join(",")
            .len()
    };
    match nodes.iter().map(length).max() {
        Some(length) if length > CONNECTION_NAME_LENGTH_MAX => Err(Failure::Usage(format!(
            "the hosts and ports of one queue manager take {length} characters, but CONNAME holds {CONNECTION_NAME_LENGTH_MAX}; use shorter host names or fewer replicas"
        ))),
        _ => Ok(()),
    }
}

fn checked_hosts(count: Option<u8>, hosts: &[String]) -> Result<Vec<&str>, String> {
    let hosts: Vec<&str> = hosts.iter().map(|host| host.trim()).collect();
    match (count.map(usize::from), hosts.len()) {
        (count, 0) => return Ok(vec!["127.0.0.1"; count.unwrap_or(1)]),
        (Some(count), given) if count != given => {
            return Err(format!(
                "--nodes is {count}, but --hosts names {given}; give one host for each node"
            ));
        }
        (_, given) if given > usize::from(NODES_MAX) => {
            return Err(format!(
                "--hosts names {given} nodes, but the limit is {NODES_MAX}; add more later with `ferrymq cluster join`"
            ));
        }
        _ => {}
    }
    for &host in &hosts {
        if ServerName::try_from(host).is_err()
            || host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified())
        {
            return Err(format!(
                "--hosts: {host:?} is not a DNS name or IP address that clients can dial; give it without scheme and port"
            ));
        }
    }
    match hosts.iter().find(|host| loopback(host).is_some()) {
        Some(local) if hosts.iter().any(|host| loopback(host).is_none()) => Err(format!(
            "--hosts: other machines cannot reach {local}; give this machine's own name or address"
        )),
        _ => Ok(hosts),
    }
}

/// Nodes that share a host get consecutive ports.
fn next_port(nodes: &[Node], host: &str, first: u16) -> u16 {
    let neighbour = nodes
        .iter()
        .rfind(|node| machine(&node.host) == machine(host));
    neighbour.map_or(first, |node| node.client_port + 1)
}

fn on_port(hosts: &[&str], port: u16, replicas: u8) -> Vec<Node> {
    let mut nodes: Vec<Node> = Vec::new();
    for (number, &host) in (1..).zip(hosts) {
        let client_port = next_port(&nodes, host, port);
        nodes.push(Node {
            number,
            queue_manager: format!("QM{number}"),
            is_shared: false,
            host: host.to_owned(),
            client_port,
            replicas,
            uniform_cluster: None,
            site: None,
        });
    }
    nodes
}

fn on_free_ports(hosts: &[&str], replicas: u8) -> Result<Vec<Node>, Failure> {
    for _ in 0..FREE_PORT_ATTEMPTS {
        let mut random = [0; 2];
        getrandom::fill(&mut random)
            .map_err(|error| Failure::System(format!("cannot generate random numbers: {error}")))?;
        let port =
            FREE_PORTS.start + u16::from_le_bytes(random) % (FREE_PORTS.end - FREE_PORTS.start);
        // Twice the hosts leave room for a recovery site.
        let with_room = on_port(&hosts.repeat(2), port, replicas);
        if with_room.iter().all(Node::has_free_ports) {
            return Ok(on_port(hosts, port, replicas));
        }
    }
    Err(Failure::System(
        "no free ports were found; choose one with --port".to_owned(),
    ))
}
