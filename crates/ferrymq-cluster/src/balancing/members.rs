//! The members of a uniform cluster and their applications, as one member sees them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ferrymq_engine::{InputUse, request};
use ferrymq_objects::QueueManager;
use ferrymq_proto::gossip_v1::{ApplicationCount, MemberApplications};
use ferrymq_runtime::engine_thread::handle::QueueManagerHandle;
use ferrymq_runtime::host::Host;
use ferrymq_runtime::movable::MoveState;
use ferrymq_runtime::sessions::Entry;
use ferrymq_types::{ClusterName, QueueManagerName, Timestamp};
use prost::Message as _;

use super::TOPIC;
use crate::presence::lacks_space;

/// A session with one of this node's queue managers.
#[derive(Debug)]
pub(super) struct Instance {
    pub(super) session: Arc<Entry>,
    /// `None` if its client never moves.
    pub(super) state: Option<MoveState>,
}

impl Instance {
    pub(super) fn is_movable(&self) -> bool {
        let state = self.state.as_ref();
        state.is_some_and(|state| state.target().is_some() || state.obstacle().is_none())
    }
}

/// The sessions of a queue manager, by application name.
pub(super) fn instances(
    handle: &QueueManagerHandle,
    now: Timestamp,
) -> BTreeMap<String, Vec<Instance>> {
    let mut applications: BTreeMap<String, Vec<Instance>> = BTreeMap::new();
    let is_home = std::cell::LazyCell::new(|| {
        handle.homes().view().is_some_and(|view| {
            let mut homes = view
                .ordered()
                .iter()
                .filter_map(|it| view.table().of_queue(it));
            homes.any(|home| home.member() == handle.name())
        })
    });
    for session in handle.sessions().entries() {
        if let Some(movable) = session.mobility().movable()
            && movable.state(now).reads_at_home()
            && !*is_home
        {
            movable.set_reads_at_home(false);
        }
        let state = session.mobility().movable().map(|it| it.state(now));
        let name = session.status().application.clone();
        let instances = applications.entry(name).or_default();
        instances.push(Instance { session, state });
    }
    applications
}

pub(super) fn count(instances: &[Instance]) -> ApplicationCount {
    let number = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    ApplicationCount {
        instances: number(instances.len()),
        movable: number(instances.iter().filter(|it| it.is_movable()).count()),
    }
}

/// Notes which sessions have a queue open for exclusive input.
pub(super) async fn find_exclusive_input(handle: &QueueManagerHandle) {
    let Ok(open) = handle.connect().ask(request::OpenQueues).await else {
        return;
    };
    let handle = handle.clone();
    let note = move || {
        let exclusive: BTreeSet<u64> = open
            .iter()
            .filter(|(_, _, options)| options.input == Some(InputUse::Exclusive))
            .map(|(connection, ..)| connection.0)
            .collect();
        for session in handle.sessions().entries() {
            if let Some(movable) = session.mobility().movable() {
                movable.set_exclusive_input(exclusive.contains(&session.status().id));
            }
        }
    };
    // A failure means that the node stops.
    drop(tokio::task::spawn_blocking(note).await);
}

/// Whether this node's member is suspended or short of disk space, or the node was removed.
pub(super) fn is_draining(host: &Host, objects: &QueueManager) -> bool {
    let cluster = objects.attributes.uniform_cluster();
    let mut members = objects.clusters.members.iter();
    host.is_removed()
        || lacks_space(host.gossip(), &objects.attributes.name)
        || members.any(|m| m.is_local && m.is_suspended && Some(&m.cluster) == cluster.as_ref())
}

/// Another member.
#[derive(Debug)]
pub(super) struct Peer {
    /// `QMID`.
    pub(super) id: String,
    /// It is suspended or short of disk space.
    pub(super) is_draining: bool,
    /// `None` while it is down or cut off.
    pub(super) report: Option<MemberApplications>,
}

pub(super) fn peers(
    host: &Host,
    objects: &QueueManager,
    cluster: &ClusterName,
) -> BTreeMap<QueueManagerName, Peer> {
    let reports = host.gossip().watch(TOPIC).borrow().clone();
    let peers = objects.uniform_peers().map(|member| {
        let entry = reports.get(member.queue_manager.as_str());
        let report = entry.and_then(|entry| MemberApplications::decode(entry.value.clone()).ok());
        let peer = Peer {
            id: member.id_text.clone(),
            is_draining: member.is_suspended || lacks_space(host.gossip(), &member.queue_manager),
            report: report.filter(|report| report.cluster == cluster.as_str()),
        };
        (member.queue_manager.clone(), peer)
    });
    peers.collect()
}
