//! Moves a queue manager by way of replication. Connection names get the new addresses first, and lose the old ones last.

use std::collections::BTreeSet;

use ferrymq_cluster::planner::Layout;
use ferrymq_cluster::replication::TAKEOVER_WAIT;
use ferrymq_mqsc::Command;
use ferrymq_objects::{QueueManager, REPLICAS};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_runtime::error::call_error_with;
use ferrymq_types::QueueManagerName;
use tokio::time::Instant;
use tonic::Status;
use tracing::info;

use super::links::{self, Link};
use super::survey::{is_same_set, is_settled};
use super::{PlacementService, check_copies};
use crate::commands::message_class::queue_with_high_class;
use crate::services::cluster::{find_member, refused};

impl PlacementService {
    /// The name of a node that is to get something new.
    pub(super) fn accepting(&self, layout: &Layout, node: &str) -> Result<String, Status> {
        let member = find_member(self.host(), node)?;
        let node = member.name;
        if self.host().metadata().placements().is_draining(member.id) {
            return Err(refused(format!(
                "node {node} is drained; choose another, or run `ferrymq cluster drain {node} --cancel`"
            )));
        }
        if !layout.accepts(&node) {
            return Err(refused(format!(
                "node {node} is not reachable; start it first"
            )));
        }
        Ok(node)
    }

    pub(super) async fn relocate(
        &self,
        request: pb::MoveQueueManagerRequest,
        who: &str,
    ) -> Result<pb::MoveQueueManagerResponse, Status> {
        self.catch_up().await?;
        let defined = self.defined(&request.queue_manager)?;
        let (name, metadata) = (&defined.attributes.name, self.host().metadata());
        if metadata
            .placements()
            .unfinished(defined.attributes.id)
            .is_some()
        {
            return Err(refused(format!(
                "the creation of {name} is not complete; repeat `ferrymq qmgr create {name}` first"
            )));
        }
        let before = self.nodes_of(&defined);
        let after = self.destination(&request, &before).await?;
        let (old, new) = (self.descriptions(&before), self.descriptions(&after));
        let links = || links::to(&metadata.definitions(), &defined);
        let refusing = Vec::from_iter(
            links()
                .iter()
                .filter(|l| l.refuses(&old, &new))
                .map(Link::to_string),
        );
        if !refusing.is_empty() && !request.ignore_peer_names {
            return Err(refused(format!(
                "{name} was not moved, because SSLPEER of these channels would refuse the certificate of its new node: {}. Alter SSLPEER to match all its nodes, or confirm with --yes",
                refusing.join(", ")
            )));
        }
        let mut changed = BTreeSet::new();
        if !is_same_set(&before, &after) {
            if !self.serves(name).await {
                return Err(refused(format!(
                    "{name} was not moved, because it does not run; start {}, and see `ferrymq status`",
                    before.join(", ")
                )));
            }
            if let Some(queue) = queue_with_high_class(&defined) {
                return Err(refused(format!(
                    "{name} was not moved, because a move cannot keep the non-persistent messages of {queue}; give that queue NPMCLASS(NORMAL) first"
                )));
            }
            changed.extend(self.relink(&defined, |link| link.with(&old, &new)).await?);
            // A single copy is converted on its own node.
            if !defined.attributes.is_replicated() && !before.iter().all(|n| after.contains(n)) {
                self.set_replicas(name, &before, who).await?;
            }
            self.set_replicas(name, &after, who).await?;
            info!(id = "FMQ9631I", qmgr = %name, who, from = before.join(","), to = after.join(","), "queue manager moved");
        } else if defined.attributes.is_replicated() {
            self.wait_settled(name, &after, &[]).await?;
        }
        let (mut left, placements) = (old, metadata.placements());
        let members = metadata.nodes().into_iter();
        left.extend(members.filter_map(|m| placements.node(m.id).filter(|n| n.draining).cloned()));
        changed.extend(
            self.relink(&defined, |link| link.without(&left, &new))
                .await?,
        );
        let stale = links().into_iter().filter(|link| link.misses(&new));
        Ok(pb::MoveQueueManagerResponse {
            queue_manager: Some(self.describe(self.defined(name.as_str())?.as_ref(), |_| true)),
            refusing_channels: refusing,
            changed_channels: changed.into_iter().collect(),
            unchanged_channels: stale.map(|link| link.to_string()).collect(),
        })
    }

    /// The nodes that a request asks for.
    async fn destination(
        &self,
        request: &pb::MoveQueueManagerRequest,
        before: &[String],
    ) -> Result<Vec<String>, Status> {
        let name = &request.queue_manager;
        let mut layout = self.layout().await?;
        let named = |node: &String| {
            let node = find_member(self.host(), node)?.name;
            if before.contains(&node) {
                Ok(node)
            } else {
                self.accepting(&layout, &node)
            }
        };
        let to = request.to_nodes.iter().map(named);
        let to = to.collect::<Result<Vec<_>, Status>>()?;
        let from = match request.from_node.as_str() {
            "" => None,
            node => Some(find_member(self.host(), node)?.name),
        };
        let short = |shortage| refused(format!("{name} was not moved: {shortage}"));
        let nodes = match (from, to.as_slice(), request.replicas as usize) {
            (None, [_, ..], 0) => to,
            (None, [], copies @ 1..) => {
                check_copies(copies)?;
                // The active replica stays.
                let active = layout
                    .queue_managers
                    .get(name)
                    .and_then(|q| q.active.as_ref());
                let mut kept = before.to_vec();
                kept.sort_by_key(|node| (!layout.accepts(node), Some(node) != active));
                layout.choose(&kept, copies).map_err(short)?
            }
            // The move was begun before.
            (Some(from), [] | [_], 0)
                if !before.contains(&from) && to.iter().all(|node| before.contains(node)) =>
            {
                before.to_vec()
            }
            (Some(from), [] | [_], 0) if !before.contains(&from) => {
                return Err(refused(format!(
                    "{name} is not on node {from}, but on {}",
                    before.join(", ")
                )));
            }
            (Some(from), [], 0) => layout.replace(name, &from).map_err(short)?,
            (Some(from), [to], 0) => {
                let swap = |node: &String| {
                    if *node == from {
                        to.clone()
                    } else {
                        node.clone()
                    }
                };
                before.iter().map(swap).collect()
            }
            _ => {
                return Err(refused(
                    "give all the new nodes, or the node to leave and at most one new node, or a number of replicas",
                ));
            }
        };
        if BTreeSet::from_iter(&nodes).len() != nodes.len() {
            return Err(refused(format!(
                "{name} would have two replicas on one node ({}); choose another node",
                nodes.join(", ")
            )));
        }
        let sites = self.host().metadata().sites();
        sites.check_counts(&nodes).map_err(refused)?;
        Ok(nodes)
    }

    /// Gives each channel that leads to a queue manager the connection name that `rewrite` returns. Returns those channels.
    async fn relink(
        &self,
        defined: &QueueManager,
        rewrite: impl Fn(&Link) -> Option<String>,
    ) -> Result<Vec<String>, Status> {
        let mut changed = Vec::new();
        for link in links::to(&self.host().metadata().definitions(), defined) {
            let Some(names) = rewrite(&link) else {
                continue;
            };
            let queue_managers = self.replication().queue_managers();
            let altered = queue_managers.alter_anywhere(link.owner(), link.alteration(&names));
            Box::pin(altered).await.map_err(|reason| {
                let text = format!(
                    "cannot set CONNAME('{names}') of channel {link}: {reason}; shorten its CONNAME if that is too long, and repeat the command"
                );
                call_error_with(reason, text).to_status()
            })?;
            changed.push(link.to_string());
        }
        Ok(changed)
    }

    pub(super) async fn set_replicas(
        &self,
        name: &QueueManagerName,
        nodes: &[String],
        who: &str,
    ) -> Result<(), Status> {
        let command = Command::starting("ALTER QMGR");
        let command = command.set_list(REPLICAS, nodes.iter().map(String::as_str));
        let is_set = |q: &QueueManager| q.attributes.replicas() == nodes;
        let mut added = nodes.to_vec();
        added.retain(|node| !self.host().replica_nodes(name).contains(node));
        self.alter(name, command, who, is_set).await?;
        self.wait_settled(name, nodes, &added).await
    }

    /// Waits until a queue manager serves with exactly these replicas, for as long as they can be copied. In the recovery site, only
    /// the copies on the nodes of `added` must be in sync.
    pub(super) async fn wait_settled(
        &self,
        name: &QueueManagerName,
        nodes: &[String],
        added: &[String],
    ) -> Result<(), Status> {
        let mut progress_at = Instant::now();
        loop {
            let set = self.replication().replica_set(name).unwrap_or_default();
            if !is_same_set(&set.configured_nodes, nodes) {
                return Err(refused(format!(
                    "{name} was moved or deleted by another command meanwhile; see `ferrymq qmgr list`"
                )));
            }
            let is_behind =
                |r: &pb::Replica| r.role == "recovery" && !r.in_sync && added.contains(&r.node);
            if is_settled(&set) && !set.replicas.iter().any(is_behind) && self.serves(name).await {
                return Ok(());
            }
            let is_copied = |r: &pb::Replica| {
                matches!(r.role.as_str(), "learner" | "recovery")
                    && r.connected
                    && r.problem.is_empty()
                    && !r.in_sync
                    && r.lag_entries > 0
            };
            if set.quorum && set.replicas.iter().any(is_copied) {
                progress_at = Instant::now();
            } else if progress_at.elapsed() >= TAKEOVER_WAIT {
                let impaired = set.replicas.iter().find(|r| !r.problem.is_empty());
                let cause = impaired.map(|r| format!(" ({}: {})", r.node, r.problem));
                let cause = cause.unwrap_or_default();
                return Err(refused(format!(
                    "the replicas of {name} on {} have made no progress for {TAKEOVER_WAIT:?}{cause}; no message is lost. See `ferrymq replica status {name}`, then repeat the command",
                    nodes.join(", ")
                )));
            }
            self.pause().await?;
        }
    }
}
