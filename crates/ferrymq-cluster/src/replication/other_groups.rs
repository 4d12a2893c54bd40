//! The state of the groups that have no running replica here. A node needs it to redirect clients and to forward commands.
//!
//! Every replica shares its view by gossip, so that no node has to poll the nodes of all groups.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ferrymq_metadata::gossip::{Entries, Entry, Gossip};
use ferrymq_replica::GroupStatus;
use ferrymq_runtime::host::Host;
use ferrymq_types::QueueManagerName;

use super::{Replication, ReplicationStatus, next_poll};

/// Keys are the name of the queue manager, a space and the id of the node.
const TOPIC: &str = "replicas";

/// Lag changes with every write, so it is shared at most this often.
const LAG_INTERVAL: Duration = Duration::from_secs(1);

/// The view of one replica, shared until this is dropped.
pub(super) struct SharedView {
    gossip: Gossip,
    key: String,
    /// The last shared view without its lag, and when it was shared.
    shared: Option<(GroupStatus, Instant)>,
}

impl SharedView {
    pub(super) fn new(host: &Host, name: &QueueManagerName) -> Self {
        Self {
            gossip: host.gossip().clone(),
            key: format!("{name} {}", host.config().node_id()),
            shared: None,
        }
    }

    pub(super) fn update(&mut self, mut view: GroupStatus) {
        let leads = view.active == Some(view.node);
        // A group that keeps up causes no gossip, however busy it is.
        for member in &mut view.members {
            member.copy = None;
            if member.in_sync || !leads {
                (member.lag_entries, member.lag_bytes, member.lag) = (0, 0, Duration::ZERO);
            }
        }
        let mut without_lag = view.clone();
        for member in &mut without_lag.members {
            (member.lag_entries, member.lag_bytes, member.lag) = (0, 0, Duration::ZERO);
        }
        let is_current = |(shared, at): &(GroupStatus, Instant)| {
            *shared == without_lag && at.elapsed() < LAG_INTERVAL
        };
        if !self.shared.as_ref().is_some_and(is_current) {
            self.gossip.publish(TOPIC, &self.key, Some(view.encode()));
            self.shared = Some((without_lag, Instant::now()));
        }
    }
}

impl Drop for SharedView {
    fn drop(&mut self) {
        self.gossip.publish(TOPIC, &self.key, None);
    }
}

/// Keeps the registry's status of these groups current.
pub async fn follow(replication: &Replication) {
    let (host, registry) = (replication.host(), replication.registry());
    let (mut gossip, mut definitions) = (host.gossip().watch(TOPIC), host.metadata().watch());
    // The entries from which each status was made.
    let mut sources: BTreeMap<QueueManagerName, Vec<Entry>> = BTreeMap::new();
    let mut nodes = host.metadata().nodes();
    loop {
        let current = definitions.borrow_and_update().definitions.clone();
        let entries = gossip.borrow_and_update().clone();
        let open = registry.open();
        let all = current.queue_managers.iter();
        let replicated = all.filter(|(_, q)| q.attributes.is_replicated());
        let others = replicated
            .map(|(name, _)| name)
            .filter(|name| open.binary_search(name).is_err());
        // A status has the names of nodes.
        if std::mem::replace(&mut nodes, host.metadata().nodes()) != nodes {
            sources.clear();
        }
        let mut before = std::mem::take(&mut sources);
        for name in others {
            let views = || views_of(&entries, name);
            let same = before.remove_entry(name);
            let same = same.filter(|(_, old)| old.iter().eq(views()));
            let (name, source) = same.unwrap_or_else(|| {
                let decoded = views().filter_map(|entry| GroupStatus::decode(&entry.value));
                set_status(replication, name, decoded.max_by_key(authority));
                (name.clone(), views().cloned().collect())
            });
            sources.insert(name, source);
        }
        loop {
            tokio::select! {
                Ok(()) = gossip.changed() => break,
                Ok(()) = definitions.changed() => break,
                () = next_poll() => if registry.open() != open {
                    break;
                },
            }
        }
    }
}

fn views_of<'a>(
    entries: &'a Entries,
    name: &QueueManagerName,
) -> impl Iterator<Item = &'a Entry> + use<'a> {
    // '!' follows the space, and precedes every character of a name.
    let range = entries.range(format!("{name} ")..format!("{name}!"));
    range.map(|(_, entry)| entry)
}

/// Ranks views: the latest epoch first, and within it the leader's.
fn authority(view: &GroupStatus) -> (u64, bool) {
    (view.epoch, view.active == Some(view.node))
}

fn set_status(replication: &Replication, name: &QueueManagerName, group: Option<GroupStatus>) {
    let registry = replication.registry();
    if !registry.is_open(name) {
        let status = group.map(|group| ReplicationStatus::of(replication, &group));
        registry.set_status(name, status.unwrap_or_default());
    }
}
