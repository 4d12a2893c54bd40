//! The rounds of one member: publish its counts, and ask its surplus instances to move.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_channel::{Address, parse_connection_name};
use ferrymq_proto::gossip_v1::{ApplicationCount, MemberApplications};
use ferrymq_proto::v1::Move;
use ferrymq_runtime::engine_thread::handle::QueueManagerHandle;
use ferrymq_runtime::movable::MoveState;
use ferrymq_transport::Target;
use ferrymq_types::{ClusterName, QueueManagerName, Timestamp};
use prost::Message as _;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout};
use tracing::info;

use super::members::{self, Instance, Peer};
use super::plan::{self, Load};
use super::{ROUND_INTERVAL, TOPIC};
use crate::replication::Replication;

/// How long a surplus must last before instances are asked to move. Short-lived connections and late counts end sooner.
const SETTLE_TIME: Duration = Duration::from_secs(1);

/// Instances of one application that a member has asked to move at any time.
const MOVES_MAX: usize = 64;

/// Application names that a member reports and balances: those with the most instances.
const APPLICATIONS_MAX: usize = 1000;

/// The state of one member between rounds.
#[derive(Debug, Default)]
pub(super) struct Balancer {
    published: MemberApplications,
    /// The applications that had a surplus or moving instances in the last round.
    uneven: BTreeMap<String, Surplus>,
    /// The next round needs to know which queues are open for exclusive input.
    checks_handles: bool,
}

#[derive(Debug, Clone, Copy)]
struct Surplus {
    since: Instant,
    moving: usize,
    instances: usize,
}

/// What a round knows of the uniform cluster.
struct Round<'a> {
    name: &'a QueueManagerName,
    cluster: &'a ClusterName,
    is_draining: bool,
    peers: BTreeMap<QueueManagerName, Peer>,
    now: Timestamp,
}

impl Balancer {
    pub(super) async fn round(
        &mut self,
        replication: &Arc<Replication>,
        handle: &QueueManagerHandle,
        cluster: &ClusterName,
    ) {
        // A queue manager that hangs must not stop the rounds of the others.
        let check = timeout(ROUND_INTERVAL, members::find_exclusive_input(handle));
        let handles_known = self.checks_handles && check.await.is_ok();
        let (mut this, node, member, name) = (
            std::mem::take(self),
            replication.clone(),
            handle.clone(),
            cluster.clone(),
        );
        let review = move || (this.review(&node, &member, &name, handles_known), this);
        if let Ok((counts, this)) = spawn_blocking(review).await {
            *self = this;
            self.publish(replication, handle, cluster, counts.into_iter());
        }
    }

    /// Asks surplus instances to move, and returns the counts. It reads every session, so it must not run on a network thread.
    fn review(
        &mut self,
        replication: &Replication,
        handle: &QueueManagerHandle,
        cluster: &ClusterName,
        handles_known: bool,
    ) -> Vec<(String, ApplicationCount)> {
        let (host, objects, now) = (replication.host(), handle.objects(), handle.clock().now());
        let mut applications = Vec::from_iter(members::instances(handle, now));
        applications.sort_by_key(|(_, instances)| Reverse(instances.len()));
        applications.truncate(APPLICATIONS_MAX);
        let all = || applications.iter().flat_map(|(_, instances)| instances);
        let before = std::mem::take(&mut self.uneven);
        if all().any(Instance::is_movable) {
            let round = Round {
                name: handle.name(),
                cluster,
                is_draining: members::is_draining(host, &objects),
                peers: members::peers(host, &objects, cluster),
                now,
            };
            for (name, instances) in &applications {
                let before = before.get(name).copied();
                let surplus = round.balance(name, instances, before, handles_known);
                self.uneven.extend(surplus.map(|it| (name.clone(), it)));
            }
        }
        let mut states = all().filter_map(|instance| instance.state.as_ref());
        self.checks_handles = !self.uneven.is_empty() || states.any(MoveState::has_exclusive_input);
        let counts = applications
            .iter()
            .map(|(name, instances)| (name.clone(), members::count(instances)));
        counts.collect()
    }

    fn publish(
        &mut self,
        replication: &Replication,
        handle: &QueueManagerHandle,
        cluster: &ClusterName,
        counts: impl Iterator<Item = (String, ApplicationCount)>,
    ) {
        let host = replication.host();
        let mut addresses = parse_connection_name(&host.client_address()).unwrap_or_default();
        for replica in replication.replica_addresses(handle.name()) {
            if !addresses.contains(&replica) {
                addresses.push(replica);
            }
        }
        let as_text = |Address { host, port }| Target { host, port }.to_string();
        let mut report = MemberApplications {
            cluster: cluster.to_string(),
            addresses: addresses.into_iter().map(as_text).collect(),
            applications: counts.collect(),
            changed_ms: self.published.changed_ms,
        };
        if report != self.published {
            report.changed_ms = handle.clock().now().as_millis();
            let value = Some(report.encode_to_vec().into());
            host.gossip().publish(TOPIC, handle.name().as_str(), value);
            self.published = report;
        }
    }
}

impl Round<'_> {
    /// Asks instances of one application to move, if its surplus has lasted. Returns `None` if this member has none.
    fn balance(
        &self,
        application: &str,
        instances: &[Instance],
        before: Option<Surplus>,
        may_ask: bool,
    ) -> Option<Surplus> {
        let states = || instances.iter().filter_map(|it| it.state.as_ref());
        let mut moving = states().filter(|state| state.target().is_some()).count();
        let requests = self.plan(application, instances);
        if requests.is_empty() && moving == 0 {
            return None;
        }
        // After a move, the target's new count needs time to arrive.
        let has_moved = |it: &Surplus| it.moving > moving && it.instances > instances.len();
        let before = before.filter(|before| !has_moved(before));
        let since = before.map_or_else(Instant::now, |before| before.since);
        if may_ask && since.elapsed() >= SETTLE_TIME {
            let room = MOVES_MAX.saturating_sub(moving);
            moving += self.ask(application, instances, requests, room);
        }
        Some(Surplus {
            since,
            moving,
            instances: instances.len(),
        })
    }

    /// The moves that are needed beyond those under way, each with the number of instances that are to make it.
    fn plan(&self, application: &str, instances: &[Instance]) -> Vec<(Move, u32)> {
        let movable = instances.iter().filter(|instance| instance.is_movable());
        let movable: Vec<&MoveState> = movable.filter_map(|it| it.state.as_ref()).collect();
        let load = |count: ApplicationCount, is_draining| Load {
            instances: count.instances,
            movable: count.movable,
            is_draining,
        };
        let mut own = load(members::count(instances), self.is_draining);
        let mut others = Vec::new();
        for (name, peer) in &self.peers {
            let is_usable = movable.iter().any(|state| state.can_use(name.as_str()));
            let Some(report) = peer.report.as_ref().filter(|_| is_usable) else {
                continue;
            };
            let count = report.applications.get(application).copied();
            let mut other = load(count.unwrap_or_default(), peer.is_draining);
            for _ in movable
                .iter()
                .filter(|it| it.target() == Some(name.as_str()))
            {
                other.instances = other.instances.saturating_add(1);
                other.movable = other.movable.saturating_add(1);
            }
            others.push((name, report, other));
        }
        for _ in movable.iter().filter(|state| state.target().is_some()) {
            own.instances -= 1;
            own.movable -= 1;
        }
        let own_index = others.partition_point(|(name, ..)| *name < self.name);
        let mut loads: Vec<Load> = others.iter().map(|(.., load)| *load).collect();
        loads.insert(own_index, own);
        let transfers = plan::transfers(&loads, own_index).into_iter();
        let requests = transfers.map(|transfer| {
            let (name, report, _) = others[transfer.to - usize::from(transfer.to > own_index)];
            let request = Move {
                id: 0,
                cluster: self.cluster.to_string(),
                queue_manager: name.to_string(),
                addresses: report.addresses.clone(),
                limit: transfer.limit,
            };
            (request, transfer.instances)
        });
        requests.collect()
    }

    /// Asks up to `room` instances, first those that have declined least often. Returns how many.
    fn ask(
        &self,
        application: &str,
        instances: &[Instance],
        requests: Vec<(Move, u32)>,
        room: usize,
    ) -> usize {
        let mut candidates: Vec<_> = instances
            .iter()
            .filter_map(|it| Some((it.session.mobility().movable()?, it.state.as_ref()?)))
            .filter(|(_, state)| state.can_be_asked())
            .collect();
        candidates.sort_by_key(|(_, state)| state.failures());
        let mut asked = 0;
        for (request, wanted) in requests {
            let target = request.queue_manager.as_str();
            let chosen = candidates.extract_if(.., |(_, state)| state.can_use(target));
            let mut first_requests = 0;
            for (movable, state) in chosen.take((room - asked).min(wanted as usize)) {
                movable.ask(request.clone(), self.now);
                asked += 1;
                first_requests += u32::from(state.failures() == 0);
            }
            if first_requests > 0 {
                info!(id = "FMQ9650I", qmgr = %self.name, application, to = target, instances = first_requests, "asked instances of an application to move");
            }
        }
        asked
    }
}
