//! The release that each node runs, spread by gossip.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::host::Host;
use crate::text::shorten;

/// Its keys are node ids.
const TOPIC: &str = "release";

/// The only release that takes part in gossip without announcing itself.
const UNANNOUNCED: &str = "0.2.0";

const RELEASE_BYTES_MAX: usize = 64;

/// Call it before gossip runs, so that no node sees this one without its release.
pub(crate) fn announce(host: &Host) {
    let release = Bytes::from_static(env!("CARGO_PKG_VERSION").as_bytes());
    host.gossip()
        .publish(TOPIC, &host.config().node_id().to_string(), Some(release));
}

/// By node id. Nodes that are down, or of a release without gossip, are missing.
pub(crate) fn of_nodes(host: &Host) -> BTreeMap<u64, String> {
    let release = |value: Option<Bytes>| {
        value.map_or_else(
            || UNANNOUNCED.to_owned(),
            |it| shorten(&String::from_utf8_lossy(&it), RELEASE_BYTES_MAX),
        )
    };
    let announced = host.gossip().of_each_node(TOPIC).into_iter();
    announced
        .map(|(node, value)| (node, release(value)))
        .collect()
}
