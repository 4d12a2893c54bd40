//! Finds out where the queue managers are, and plans how to balance or drain nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use ferrymq_cluster::planner::{Layout, Node, Placed};
use ferrymq_objects::QueueManager;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::storage_v1::placement_proposal::Change;
use ferrymq_proto::storage_v1::{NodePlacement, PlacementProposal};
use tokio::time::Instant;
use tonic::Status;

use super::{PlacementService, links, not_proposed};
use crate::services::cluster::{find_member, refused};

/// How long a node that has just started may take to describe itself.
const DESCRIPTION_WAIT: Duration = Duration::from_secs(5);

pub(super) fn is_same_set(one: &[String], other: &[String]) -> bool {
    BTreeSet::from_iter(one) == BTreeSet::from_iter(other)
}

/// Whether exactly the nodes of `REPLICAS` in the active site vote, and one of them is active. `settled` alone may date from before a change.
pub(super) fn is_settled(set: &pb::ReplicaSet) -> bool {
    let is_in_place = |replica: &pb::Replica| {
        set.configured_nodes.contains(&replica.node)
            && matches!(replica.role.as_str(), "active" | "replica" | "recovery")
    };
    set.settled
        && set.configured_nodes.contains(&set.active_node)
        && set.replicas.iter().all(is_in_place)
}

impl PlacementService {
    /// `REPLICAS`, or the node of a single copy.
    pub(super) fn nodes_of(&self, defined: &QueueManager) -> Vec<String> {
        if defined.attributes.is_replicated() {
            return defined.attributes.replicas().to_vec();
        }
        let mut members = self.host().metadata().nodes().into_iter();
        let home = members.find(|member| member.id == defined.node);
        vec![home.map_or_else(|| format!("#{}", defined.node), |member| member.name)]
    }

    /// What these nodes have said about themselves.
    pub(super) fn descriptions(&self, nodes: &[String]) -> Vec<NodePlacement> {
        let metadata = self.host().metadata();
        let (members, placements) = (metadata.nodes(), metadata.placements());
        let of_node = |node: &String| {
            let named = members.iter().filter(|member| member.name == *node);
            placements
                .node(named.map(|member| member.id).max()?)
                .cloned()
        };
        nodes.iter().filter_map(of_node).collect()
    }

    /// Asks the nodes whether they are up.
    async fn nodes(&self) -> Vec<pb::PlacementNode> {
        let metadata = self.host().metadata();
        let status = Box::pin(metadata.members()).await;
        let placements = metadata.placements();
        let nodes = status.members.into_iter().map(|found| {
            let described = placements.node(found.member.id);
            pb::PlacementNode {
                zone: described.map(|node| node.zone.clone()).unwrap_or_default(),
                reachable: found.reachable || found.member.id == status.node,
                draining: placements.is_draining(found.member.id),
                name: found.member.name,
            }
        });
        let mut nodes = Vec::from_iter(nodes);
        nodes.sort_by(|a, b| a.name.cmp(&b.name));
        nodes
    }

    /// `is_up` says whether the node of a single copy is reachable.
    pub(super) fn describe(
        &self,
        defined: &QueueManager,
        is_up: impl Fn(&str) -> bool,
    ) -> pb::PlacedQueueManager {
        let (attributes, placements) = (&defined.attributes, self.host().metadata().placements());
        let (nodes, cluster) = (self.nodes_of(defined), attributes.uniform_cluster());
        let set = self.replication().replica_set(&attributes.name);
        let failures = self.replication().queue_managers().failures();
        let active_node = match &set {
            Some(set) => set.active_node.clone(),
            None if failures.contains_key(&attributes.name) => String::new(),
            None => nodes.iter().filter(|node| is_up(node)).cloned().collect(),
        };
        let state = if placements.unfinished(attributes.id).is_some() {
            "creating"
        } else if placements.closed(attributes.id).is_some() {
            "deleting"
        } else if active_node.is_empty() {
            "unavailable"
        } else if set.is_some_and(|set| !is_settled(&set)) {
            "moving"
        } else if cluster.iter().any(|c| attributes.suspended.contains(c)) {
            "suspended"
        } else {
            "running"
        };
        pb::PlacedQueueManager {
            name: attributes.name.to_string(),
            uniform_cluster: cluster.map(|c| c.to_string()).unwrap_or_default(),
            nodes,
            active_node,
            state: state.to_owned(),
        }
    }

    pub(super) async fn list(&self) -> pb::ListPlacementResponse {
        let nodes = self.nodes().await;
        let is_up = |name: &str| nodes.iter().any(|n| n.name == name && n.reachable);
        let definitions = self.host().metadata().definitions();
        let all = definitions.queue_managers.values();
        pb::ListPlacementResponse {
            queue_managers: all.map(|defined| self.describe(defined, is_up)).collect(),
            nodes,
        }
    }

    /// The cluster as the planner needs it. An unfinished creation counts with its planned nodes.
    pub(super) async fn layout(&self) -> Result<Layout, Status> {
        let deadline = Instant::now() + DESCRIPTION_WAIT;
        let mut nodes = self.nodes().await;
        let is_described = |node: &pb::PlacementNode| {
            let described = self.descriptions(std::slice::from_ref(&node.name));
            described.iter().any(|it| !it.client_address.is_empty())
        };
        let is_alone = nodes.len() == 1;
        let is_complete = |nodes: &[pb::PlacementNode]| {
            is_alone || nodes.iter().all(|n| !n.reachable || is_described(n))
        };
        if !is_complete(&nodes) {
            while !is_complete(&nodes) && Instant::now() < deadline {
                self.pause().await?;
            }
            nodes = self.nodes().await;
        }
        let (mut layout, sites) = (Layout::default(), self.host().metadata().sites());
        for node in &nodes {
            layout
                .remote
                .extend(sites.is_remote_name(&node.name).then(|| node.name.clone()));
            let planned = Node {
                zone: Some(node.zone.clone()).filter(|zone| !zone.is_empty()),
                accepts: node.reachable && !node.draining && (is_alone || is_described(node)),
            };
            layout.nodes.insert(node.name.clone(), planned);
        }
        let metadata = self.host().metadata();
        let (definitions, placements) = (metadata.definitions(), metadata.placements());
        for (name, defined) in &definitions.queue_managers {
            let planned = placements.unfinished(defined.attributes.id);
            let nodes = planned.map_or_else(|| self.nodes_of(defined), |plan| plan.nodes.clone());
            let set = self.replication().replica_set(name);
            let active = set.as_ref().map(|set| &set.active_node);
            let active = active.filter(|node| !node.is_empty()).or(nodes.first());
            let is_steady = |set: &pb::ReplicaSet| {
                is_settled(set) && set.voting().all(|r| r.connected && r.in_sync)
            };
            let placed = Placed {
                active: active.cloned(),
                is_movable: planned.is_none() && nodes.len() > 1 && set.iter().any(is_steady),
                nodes,
            };
            layout.queue_managers.insert(name.to_string(), placed);
        }
        Ok(layout)
    }

    pub(super) async fn balance(&self, replicas: bool) -> Result<pb::PlanBalanceResponse, Status> {
        self.catch_up().await?;
        let before = self.layout().await?;
        let mut after = before.clone();
        let planned = tokio::task::spawn_blocking(move || {
            if replicas {
                after.balance_replicas();
            }
            after.balance_actives();
            after
        });
        let after = planned.await.map_err(|e| Status::internal(e.to_string()))?;
        let mut plan = pb::PlanBalanceResponse::default();
        let pairs = before.queue_managers.into_iter();
        for ((name, old), new) in pairs.zip(after.queue_managers.into_values()) {
            if !old.is_movable && old.nodes.len() > 1 {
                plan.skipped.push(format!(
                    "{name} stays as it is, because not all its replicas are in sync; see `ferrymq replica status {name}`"
                ));
            }
            if old.active != new.active {
                plan.switches.push(pb::PlannedSwitch {
                    queue_manager: name.clone(),
                    from_node: old.active.unwrap_or_default(),
                    to_node: new.active.unwrap_or_default(),
                });
            }
            if !is_same_set(&old.nodes, &new.nodes) {
                plan.moves.push(pb::PlannedMove {
                    queue_manager: name,
                    from_nodes: old.nodes,
                    to_nodes: new.nodes,
                });
            }
        }
        Ok(plan)
    }

    pub(super) async fn drain(
        &self,
        request: pb::DrainNodeRequest,
    ) -> Result<pb::DrainNodeResponse, Status> {
        let metadata = self.host().metadata();
        let member = find_member(self.host(), &request.node)?;
        self.catch_up().await?;
        if !request.dry_run && metadata.placements().is_draining(member.id) == request.cancel {
            let proposal = PlacementProposal {
                change: Some(if request.cancel {
                    Change::ReleaseNode(member.id)
                } else {
                    Change::DrainNode(member.id)
                }),
                ..PlacementProposal::default()
            };
            let changed = Box::pin(metadata.change_placement(proposal)).await;
            if !changed.map_err(not_proposed)? {
                return Err(refused(format!(
                    "node {} has left the cluster",
                    member.name
                )));
            }
        }
        let mut plan = pb::DrainNodeResponse {
            node: member.name,
            ..pb::DrainNodeResponse::default()
        };
        if request.cancel {
            return Ok(plan);
        }
        let mut layout = self.layout().await?;
        let definitions = metadata.definitions();
        for (name, defined) in &definitions.queue_managers {
            match self.way_off(&mut layout, defined, &plan.node) {
                Ok(None) => {}
                Ok(Some(to_nodes)) => plan.moves.push(pb::PlannedMove {
                    queue_manager: name.to_string(),
                    from_nodes: self.nodes_of(defined),
                    to_nodes,
                }),
                Err(why) => plan.obstacles.push(format!("{name} cannot move: {why}")),
            }
        }
        Ok(plan)
    }

    /// The nodes of a queue manager without `node`; `None` if nothing of it is left there.
    fn way_off(
        &self,
        layout: &mut Layout,
        defined: &QueueManager,
        node: &String,
    ) -> Result<Option<Vec<String>>, String> {
        let (name, metadata) = (&defined.attributes.name, self.host().metadata());
        let nodes = self.nodes_of(defined);
        if nodes.contains(node) {
            if metadata
                .placements()
                .unfinished(defined.attributes.id)
                .is_some()
            {
                return Err(format!(
                    "its creation is not complete; repeat `ferrymq qmgr create {name}`"
                ));
            }
            let replaced = layout.replace(name.as_str(), node);
            return replaced.map(Some).map_err(|shortage| shortage.to_string());
        }
        // An interrupted move has left its replica, or its address in a connection name.
        let replicas = self.replication().status(name).unwrap_or_default().replicas;
        let left = self.descriptions(std::slice::from_ref(node));
        let staying = self.descriptions(&nodes);
        let links = links::to(&metadata.definitions(), defined);
        let is_left = replicas.iter().any(|replica| replica.node == *node)
            || links.iter().any(|l| l.without(&left, &staying).is_some());
        Ok((is_left && defined.attributes.is_replicated()).then_some(nodes))
    }
}
