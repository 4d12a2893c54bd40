//! The text of the files that `init` writes.

use std::path::Path;

use serde_json::json;

use super::topology::{Listener, Node};
use super::{ADMIN_CHANNEL, Start};

pub(super) fn configuration(node: &Node, all: &[Node], extra: &str) -> String {
    let site = |node: &Node| {
        node.site
            .map(|it| format!("site = \"{it}\"\n"))
            .unwrap_or_default()
    };
    let placement = node.site.map(|_| format!("\n[placement]\n{}", site(node)));
    let peer = |node: &Node| {
        format!(
            "\n[[cluster.peers]]\nid = {0}\nname = \"node{0}\"\npeer = \"{1}\"\nssl_peer = \"{2}\"\n{3}",
            node.number,
            node.address(Listener::Peers),
            node.subject(),
            site(node),
        )
    };
    format!(
        include_str!("node.toml"),
        number = node.number,
        qmgr = node.queue_manager,
        mq = node.bind_address(Listener::Clients),
        amqp = node.bind_address(Listener::Amqp),
        peer = node.bind_address(Listener::Peers),
        metrics = node.bind_address(Listener::Metrics),
        https = node.bind_address(Listener::Console),
        replication = replication(&node.replicas(all)) + &placement.unwrap_or_default(),
        extra = extra,
        peers = all.iter().map(peer).collect::<String>(),
    )
}

fn replication(replicas: &[&Node]) -> String {
    if replicas.len() == 1 {
        return String::new();
    }
    let names: Vec<_> = replicas
        .iter()
        .map(|node| format!("node{}", node.number))
        .collect();
    format!(
        "\n[replication]\n# The first replicas of this node's queue manager. Change them later with `ferrymq replica replace`.\nnodes = {names:?}\n"
    )
}

/// The records for the route to another queue manager.
fn route_records(name: &str, start: Start) -> String {
    // The profile `QM?` closes the transmission queues with the default names.
    let is_covered = matches!(name.as_bytes(), [b'Q', b'M', b'0'..=b'9']);
    let record = |profile: &str, kind, authority| {
        format!(
            "SET AUTHREC PROFILE({profile}) OBJTYPE({kind}) GROUP('Applications') AUTHADD({authority})\n"
        )
    };
    match start {
        Start::Closed => {
            record(name, "RQMNAME", "PUT") + &record(&format!("ORDERS.{name}"), "QUEUE", "PUT,INQ")
        }
        Start::Open if is_covered => String::new(),
        Start::Open => record(name, "QUEUE", "INQ"),
    }
}

pub(super) fn definitions(node: &Node, all: &[Node], start: Start) -> String {
    let connection_names = |nodes: Vec<&Node>| {
        let names: Vec<_> = nodes.into_iter().map(Node::connection_name).collect();
        names.join(",")
    };
    let link = |other: &Node| {
        format!(
            include_str!("link.mqsc"),
            qmgr = node.queue_manager,
            other = other.queue_manager,
            conname = connection_names(other.replicas(all)),
            subject = other.peer_pattern(),
        ) + &route_records(&other.queue_manager, start)
    };
    let others = all
        .iter()
        .filter(|other| other.queue_manager != node.queue_manager && other.is_first());
    let (links, client_channels, joining) = match &node.uniform_cluster {
        Some(cluster) => (
            String::new(),
            format!(
                include_str!("uniform_channels.mqsc"),
                cluster = cluster,
                subject = node.peer_pattern(),
            ),
            format!(include_str!("uniform.mqsc"), cluster = cluster),
        ),
        None => (
            others.map(link).collect(),
            format!(
                include_str!("client_channels.mqsc"),
                qmgr = node.queue_manager,
                conname = connection_names(node.replicas(all)),
                home = connection_names(node.homes(all)),
                subject = node.peer_pattern(),
            ),
            String::new(),
        ),
    };
    // In a uniform cluster, one member would serve an ordered queue.
    let order = match &node.uniform_cluster {
        Some(_) => "",
        None => "ALTER QLOCAL(ORDERS) ORDERKEY('JMSXGroupID')\n",
    };
    let grants = match start {
        Start::Open => include_str!("open.mqsc"),
        Start::Closed => include_str!("closed.mqsc"),
    };
    format!(
        include_str!("objects.mqsc"),
        grants = grants,
        qmgr = node.queue_manager,
        amqp_port = node.port(Listener::Amqp),
        policy = ferrymq_scripts::DEFAULT_POLICY,
        order = order,
        links = links,
        client_channels = client_channels,
        joining = joining,
    )
}

/// The same entries as the CLNTCONN definitions of `objects.mqsc`.
pub(super) fn ccdt(nodes: &[Node]) -> String {
    let address = |node: &&Node| json!({"host": node.host, "port": node.port(Listener::Clients)});
    let entry = |hosts: &[&Node], channel: &str, name: &str, weight: u8, affinity: &str| {
        json!({
            "name": channel,
            "type": "clientConnection",
            "clientConnection": {
                "queueManager": name,
                "connection": hosts.iter().map(address).collect::<Vec<_>>(),
            },
            "connectionManagement": {"clientWeight": weight, "affinity": affinity, "defaultReconnect": "yes"},
            "transmissionSecurity": {
                "cipherSpecification": "ANY_TLS12_OR_HIGHER",
                "certificatePeerName": hosts[0].peer_pattern(),
            },
        })
    };
    let firsts = || nodes.iter().filter(|node| node.is_first());
    let named = firsts().map(|node| {
        let (weight, affinity) = match &node.uniform_cluster {
            Some(_) => (1, "none"),
            None => (0, "preferred"),
        };
        let name = &node.queue_manager;
        entry(&node.replicas(nodes), "APP.SVRCONN", name, weight, affinity)
    });
    let uniform = firsts().filter_map(|node| {
        let cluster = node.uniform_cluster.as_ref()?.as_str();
        Some(entry(&node.homes(nodes), "APP.SVRCONN", cluster, 1, "none"))
    });
    // A client of a group names no queue manager, so each address stands for the one in its `node.qmgrs`.
    let group = firsts().map(|node| entry(&node.homes(nodes), "APP.ANY.SVRCONN", "ANY", 1, "none"));
    format!(
        "{:#}\n",
        json!({"channel": named.chain(uniform).chain(group).collect::<Vec<_>>()})
    )
}

pub(super) fn admin_environment(directory: &Path, nodes: &[Node]) -> String {
    let addresses: Vec<String> = nodes
        .iter()
        .map(|node| node.address(Listener::Clients))
        .collect();
    format!(
        "# Source this file to administer the cluster. Choose another queue manager with -m.\n\
         unset FERRYMQ_CONTEXT MQSERVER MQCCDTURL\n\
         export FERRYMQ_URL='https://{}'\n\
         export FERRYMQ_CHANNEL={ADMIN_CHANNEL}\n{}",
        addresses.join(","),
        identity(directory, "admin", &nodes[0].queue_manager)
    )
}

pub(super) fn application_environment(directory: &Path, nodes: &[Node]) -> String {
    let (hint, queue_manager) = match nodes.first().and_then(|it| it.uniform_cluster.as_ref()) {
        Some(cluster) => ("Choose one member with -m", format!("'*{cluster}'")),
        None => (
            "Set FERRYMQ_QMGR='*ANY' to use any queue manager that is up",
            nodes[0].queue_manager.clone(),
        ),
    };
    format!(
        "# Source this file to connect as an application. {hint}.\n\
         unset FERRYMQ_CONTEXT MQSERVER FERRYMQ_URL FERRYMQ_CHANNEL\n\
         export MQCCDTURL={}\n{}",
        shell_word(&directory.join("ccdt.json")),
        identity(directory, "app", &queue_manager)
    )
}

fn identity(directory: &Path, name: &str, queue_manager: &str) -> String {
    let file = |name: &str| shell_word(&directory.join("certs").join(name));
    format!(
        "export FERRYMQ_QMGR={queue_manager}\nexport FERRYMQ_CA={}\nexport FERRYMQ_CERT={}\nexport FERRYMQ_KEY={}\n",
        file("ca.crt"),
        file(&format!("{name}.crt")),
        file(&format!("{name}.key"))
    )
}

/// A path as one word of a POSIX shell.
pub(crate) fn shell_word(path: &Path) -> String {
    let text = path.to_string_lossy();
    if text
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c))
    {
        return text.into_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}
