//! Announces by gossip which queue managers accept channels on this node, so that their partners need not wait for a retry timer.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ferrymq_metadata::gossip::Entries;
use ferrymq_runtime::host::Host;
use ferrymq_types::{QueueManagerName, Timestamp};

use super::QueueManagers;

/// Its keys are the names of queue managers. A value is the start time, which tells one run from the next.
const TOPIC: &str = "running";

/// Runs from the start of the node's listener until the node ends.
pub async fn run(queue_managers: Arc<QueueManagers>) {
    tokio::select! {
        () = queue_managers.host().cancelled() => {}
        () = announce(&queue_managers) => {}
        () = follow(&queue_managers) => {}
    }
}

/// Whether a node that can be heard runs this queue manager.
pub(crate) fn is_running(host: &Host, name: &QueueManagerName) -> bool {
    let entries = host.gossip().watch(TOPIC);
    entries.borrow().contains_key(name.as_str())
}

async fn announce(queue_managers: &QueueManagers) {
    let gossip = queue_managers.host().gossip();
    let mut changes = queue_managers.role_changes();
    let mut announced: BTreeMap<QueueManagerName, Timestamp> = BTreeMap::new();
    loop {
        let mut before = std::mem::take(&mut announced);
        for local in queue_managers.all_local() {
            let (name, started) = (local.handle.name(), local.handle.started());
            if before.remove(name) != Some(started) {
                let value = Bytes::copy_from_slice(&started.as_millis().to_be_bytes());
                gossip.publish(TOPIC, name.as_str(), Some(value));
            }
            announced.insert(name.clone(), started);
        }
        for name in before.keys() {
            gossip.publish(TOPIC, name.as_str(), None);
        }
        if changes.changed().await.is_err() {
            return;
        }
    }
}

/// An entry also appears anew when its node can be heard again.
async fn follow(queue_managers: &QueueManagers) {
    let mut entries = queue_managers.host().gossip().watch(TOPIC);
    let mut known = Entries::default();
    loop {
        let before = std::mem::replace(&mut known, entries.borrow_and_update().clone());
        let definitions = queue_managers.host().metadata().definitions();
        for (name, partner) in definitions.queue_managers.iter() {
            let entry = known.get(name.as_str());
            if entry.is_some() && entry != before.get(name.as_str()) {
                for local in queue_managers.all_local() {
                    local.channels.partner_started(partner);
                }
            }
        }
        drop(definitions);
        if entries.changed().await.is_err() {
            return;
        }
    }
}
