//! Announces by gossip which queue managers accept channels on this node, so that their partners need not wait for a retry timer.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ferrymq_metadata::gossip::Entries;
use ferrymq_types::{QueueManagerName, Timestamp};

use super::QueueManagers;
use crate::host::Host;

/// Its keys are the names of queue managers. A value changes with each run, and when a deletion closes or reopens the queue manager.
const TOPIC: &str = "running";

/// Runs from the start of the node's listener until the node ends.
pub(crate) async fn run(queue_managers: Arc<QueueManagers>) {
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
    let host = queue_managers.host();
    let (gossip, mut applied, mut count) = (host.gossip(), host.metadata().watch(), 0_u64);
    let mut changes = queue_managers.role_changes();
    let mut announced: BTreeMap<QueueManagerName, (Timestamp, bool)> = BTreeMap::new();
    loop {
        let mut before = std::mem::take(&mut announced);
        for local in queue_managers.all_local() {
            let (name, started) = (local.handle.name(), local.handle.started());
            let state = (started, host.is_closed(&local.handle.objects()));
            if before.remove(name) != Some(state) {
                count += 1;
                let value = [started.as_millis().to_be_bytes(), count.to_be_bytes()].concat();
                gossip.publish(TOPIC, name.as_str(), Some(Bytes::from(value)));
            }
            announced.insert(name.clone(), state);
        }
        for name in before.keys() {
            gossip.publish(TOPIC, name.as_str(), None);
        }
        let changed = tokio::select! {
            changed = changes.changed() => changed,
            changed = applied.changed() => changed,
        };
        if changed.is_err() {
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
