//! The client channel definition table (CCDT) of a cluster, in IBM MQ's JSON format.

use std::collections::BTreeMap;

use ferrymq_channel::{Address, parse_connection_name};
use ferrymq_cluster::replication::Replication;
use ferrymq_objects::{Channel, ClientConnection, QueueManager};
use ferrymq_types::QueueManagerName;
use serde_json::{Value, json};

const TEMPLATE_PREFIX: &str = "SYSTEM.DEF.";
const PORT_DEFAULT: u16 = 1414;

/// The CLNTCONN definitions of all queue managers, sorted by channel name. Definitions that differ only in their description appear once:
/// a duplicate would double that entry's weight.
pub(super) fn json(replication: &Replication) -> String {
    let definitions = replication.host().metadata().definitions();
    let mut entries = BTreeMap::new();
    for owner in definitions.queue_managers.values() {
        for object in owner.kept.values() {
            let name = object.name.as_str();
            let channel = object.client_connection();
            let Some(channel) = channel.filter(|_| !name.starts_with(TEMPLATE_PREFIX)) else {
                continue;
            };
            for (queue_manager, connections) in destinations(replication, owner, &channel) {
                let mut entry = entry(name, &channel, queue_manager, &connections);
                let key = (name, entry.to_string());
                if !channel.description.is_empty() {
                    entry["general"]["description"] = channel.description.into();
                }
                entries.entry(key).or_insert(entry);
            }
        }
    }
    let channels: Vec<Value> = entries.into_values().collect();
    format!("{:#}\n", json!({ "channel": channels }))
}

/// The `QMNAME` and `CONNAME` of each entry that a definition stands for.
fn destinations<'a>(
    replication: &Replication,
    owner: &'a QueueManager,
    channel: &ClientConnection<'a>,
) -> Vec<(&'a str, String)> {
    let name = channel.queue_manager;
    if !channel.connection_name.is_empty() {
        let target = QueueManagerName::new(name).ok();
        let replicas = target.map(|name| replication.replica_addresses(&name));
        let all = with_replicas(channel.connection_name, &replicas.unwrap_or_default());
        return vec![(name, all)];
    }
    // Without an address it means the member that has it. Elsewhere it is of no use to a client.
    let Some(addresses) = owner.uniform_receiver().and_then(Channel::connection_name) else {
        return Vec::new();
    };
    let cluster = owner.attributes.uniform_cluster();
    let mut all = Vec::new();
    if cluster.as_ref().is_some_and(|it| it.as_str() == name) {
        all.push((owner.attributes.name.as_str(), addresses.to_owned()));
    }
    // One entry for each node, so that the weights spread the clients over them.
    if cluster.is_some_and(|it| !owner.attributes.suspended.contains(&it)) {
        all.extend(addresses.split(',').map(|one| (name, one.to_owned())));
    }
    all
}

/// Completes a CONNAME that names some of the replicas. One that names none, such as a proxy's, is left as it is.
fn with_replicas(connections: &str, replicas: &[Address]) -> String {
    let listed = parse_connection_name(connections).unwrap_or_default();
    let mut all = connections.to_owned();
    if replicas.iter().any(|replica| listed.contains(replica)) {
        let others = replicas.iter().filter(|replica| !listed.contains(replica));
        all.extend(others.map(|replica| format!(",{replica}")));
    }
    all
}

fn entry(
    name: &str,
    channel: &ClientConnection<'_>,
    queue_manager: &str,
    connections: &str,
) -> Value {
    let reconnect = match channel.default_reconnect {
        "QMGR" => "queueManager".to_owned(),
        word => word.to_ascii_lowercase(),
    };
    let mut entry = json!({
        "name": name,
        "type": "clientConnection",
        "clientConnection": {
            "connection": connections.split(',').map(connection).collect::<Vec<_>>(),
            "queueManager": queue_manager,
        },
        "connectionManagement": {
            "affinity": channel.affinity.to_ascii_lowercase(),
            "clientWeight": channel.weight,
            "defaultReconnect": reconnect,
        },
    });
    if let Some(length) = channel.max_message_length {
        entry["general"]["maximumMessageLength"] = length.into();
    }
    for (value, key) in [
        (channel.ssl_cipher, "cipherSpecification"),
        (channel.ssl_peer_name, "certificatePeerName"),
        (channel.certificate_label, "certificateLabel"),
    ] {
        if !value.is_empty() {
            entry["transmissionSecurity"][key] = value.into();
        }
    }
    entry
}

/// One `host(port)` of a CONNAME, which was checked when it was defined.
fn connection(name: &str) -> Value {
    let (host, port) = name.trim().split_once('(').unwrap_or((name, ""));
    let port = port
        .trim_end_matches(')')
        .trim()
        .parse()
        .unwrap_or(PORT_DEFAULT);
    json!({ "host": host.trim().trim_matches(['[', ']']), "port": port })
}
