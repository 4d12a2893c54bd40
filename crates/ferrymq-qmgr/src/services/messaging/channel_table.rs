//! The client channel definition table (CCDT) of a cluster, in IBM MQ's JSON format.

use std::collections::BTreeMap;

use ferrymq_channel::{Address, parse_connection_name};
use ferrymq_objects::{AttributeValue, KeptKind, KeptObject};
use ferrymq_types::QueueManagerName;
use serde_json::{Value, json};

use crate::node::Node;
use crate::services::discovery::replica_addresses;

const TEMPLATE_PREFIX: &str = "SYSTEM.DEF.";
const PORT_DEFAULT: u16 = 1414;

/// The CLNTCONN definitions of all queue managers, sorted by channel name. Definitions that differ only in their description appear once:
/// a duplicate would double that entry's weight.
pub(super) fn json(node: &Node) -> String {
    let definitions = node.metadata().definitions();
    let mut entries = BTreeMap::new();
    for channel in definitions
        .queue_managers
        .values()
        .flat_map(|qmgr| qmgr.kept.values())
    {
        let name = channel.name.as_str();
        if channel.name.kind() != KeptKind::ClientConnection || name.starts_with(TEMPLATE_PREFIX) {
            continue;
        }
        // Without an address it is of no use to a client, and would make the whole table invalid.
        let Some(connections) = text(channel, "CONNAME") else {
            continue;
        };
        let target = text(channel, "QMNAME").and_then(|name| QueueManagerName::new(name).ok());
        let replicas = target
            .map(|name| replica_addresses(node, &name))
            .unwrap_or_default();
        let mut entry = entry(channel, &with_replicas(connections, &replicas));
        let key = (name, entry.to_string());
        if let Some(description) = text(channel, "DESCR") {
            entry["general"]["description"] = description.into();
        }
        entries.entry(key).or_insert(entry);
    }
    let channels: Vec<Value> = entries.into_values().collect();
    format!("{:#}\n", json!({ "channel": channels }))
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

/// `None` if the attribute is blank or has its default.
fn text<'a>(channel: &'a KeptObject, keyword: &str) -> Option<&'a str> {
    let value = channel.kept.get(keyword)?.as_str()?.trim();
    (!value.is_empty()).then_some(value)
}

fn entry(channel: &KeptObject, connections: &str) -> Value {
    let number = |keyword| channel.kept.get(keyword).and_then(AttributeValue::as_u64);
    let reconnect = match text(channel, "DEFRECON").unwrap_or("NO") {
        "QMGR" => "queueManager".to_owned(),
        word => word.to_ascii_lowercase(),
    };
    let mut entry = json!({
        "name": channel.name.as_str(),
        "type": "clientConnection",
        "clientConnection": {
            "connection": connections.split(',').map(connection).collect::<Vec<_>>(),
            "queueManager": text(channel, "QMNAME").unwrap_or_default(),
        },
        "connectionManagement": {
            "affinity": text(channel, "AFFINITY").unwrap_or("PREFERRED").to_ascii_lowercase(),
            "clientWeight": number("CLNTWGHT").unwrap_or(0),
            "defaultReconnect": reconnect,
        },
    });
    if let Some(length) = number("MAXMSGL") {
        entry["general"]["maximumMessageLength"] = length.into();
    }
    for (keyword, key) in [
        ("SSLCIPH", "cipherSpecification"),
        ("SSLPEER", "certificatePeerName"),
        ("CERTLABL", "certificateLabel"),
    ] {
        if let Some(value) = text(channel, keyword) {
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
