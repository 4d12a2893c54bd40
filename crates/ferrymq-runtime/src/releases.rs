//! The release that each node runs, spread by gossip.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::host::Host;
use crate::text::shorten;

/// Its keys are node ids.
const TOPIC: &str = "release";

const RELEASE_BYTES_MAX: usize = 64;

/// Call it before gossip runs, so that no node sees this one without its release.
pub fn announce(host: &Host) {
    let release = Bytes::from_static(env!("CARGO_PKG_VERSION").as_bytes());
    host.gossip()
        .publish(TOPIC, &host.config().node_id().to_string(), Some(release));
}

/// By node id. Nodes that are down are missing.
pub fn of_nodes(host: &Host) -> BTreeMap<u64, String> {
    let text = |value: Bytes| shorten(&String::from_utf8_lossy(&value), RELEASE_BYTES_MAX);
    let announced = host.gossip().of_each_node(TOPIC).into_iter();
    announced
        .filter_map(|(node, value)| Some((node, text(value?))))
        .collect()
}
