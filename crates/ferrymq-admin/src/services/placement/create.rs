//! Creates a queue manager in steps: a single copy, its replicas, and last its membership of a uniform cluster. So applications of
//! that cluster find it only when it has all its replicas and the cluster's security.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_cluster::replication::TAKEOVER_WAIT;
use ferrymq_metadata::Sites;
use ferrymq_mqsc::Command;
use ferrymq_objects::{CommandError, Definitions, QueueManager, UNICLUS};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::storage_v1::PlannedCreation;
use ferrymq_proto::storage_v1::placement_proposal::Change;
use ferrymq_runtime::ids;
use ferrymq_types::{ClusterName, QueueManagerId, QueueManagerName};
use tokio::time::Instant;
use tonic::Status;
use tracing::info;

use super::{PlacementService, check_copies, command_error, not_proposed};
use crate::services::cluster::{find_member, refused};

/// The uniform cluster that a request means; empty for none.
fn uniform_cluster(definitions: &Definitions, asked: Option<&str>) -> Result<String, Status> {
    match asked {
        Some("") => Ok(String::new()),
        Some(name) => ClusterName::new(name)
            .map(|name| name.to_string())
            .map_err(|error| refused(format!("{name:?} is not a valid cluster name: {error}"))),
        None => {
            let all = definitions.queue_managers.values();
            let names = all.filter_map(|q| Some(q.attributes.uniform_cluster()?.to_string()));
            let mut names = Vec::from_iter(BTreeSet::from_iter(names));
            if names.len() > 1 {
                return Err(refused(format!(
                    "there are several uniform clusters ({}); choose one with --uniform, or none with --standalone",
                    names.join(", ")
                )));
            }
            Ok(names.pop().unwrap_or_default())
        }
    }
}

fn in_active_site(sites: &Sites, nodes: &[String]) -> usize {
    nodes.iter().filter(|it| !sites.is_remote_name(it)).count()
}

/// As many copies as most members have; of two numbers that are equally common, the higher. Without members, three if any queue
/// manager has replicas.
fn usual_copies(definitions: &Definitions, sites: &Sites, cluster: &str) -> usize {
    let mut votes = BTreeMap::<usize, usize>::new();
    let cluster = ClusterName::new(cluster).ok();
    for member in cluster.iter().flat_map(|c| definitions.uniform_members(c)) {
        let copies = in_active_site(sites, member.attributes.replicas()).max(1);
        *votes.entry(copies).or_default() += 1;
    }
    let most = votes.into_iter().max_by_key(|(_, votes)| *votes);
    let mut all = definitions.queue_managers.values();
    let has_replicas = all.any(|it| in_active_site(sites, it.attributes.replicas()) > 1);
    most.map_or(if has_replicas { 3 } else { 1 }, |(copies, _)| copies)
}

fn exists(name: &QueueManagerName) -> Status {
    let name = name.to_string();
    command_error(&CommandError::QueueManagerExists { name })
}

impl PlacementService {
    pub(super) async fn create(
        &self,
        request: pb::AddQueueManagerRequest,
        who: &str,
    ) -> Result<pb::AddQueueManagerResponse, Status> {
        let name = QueueManagerName::new(&request.queue_manager).map_err(|error| {
            refused(format!(
                "the name of the queue manager is not valid: {error}"
            ))
        })?;
        self.catch_up().await?;
        let (id, plan) = match self.host().id_of(&name) {
            Some(id) => (id, self.resume(&name, id, &request)?),
            None => self.begin(&name, &request).await?,
        };
        self.complete(&name, &plan, who).await?;
        let finished = self
            .host()
            .change_placement(&name, id, Change::Finish(true));
        Box::pin(finished).await.map_err(not_proposed)?;
        let created = self.describe(self.defined(name.as_str())?.as_ref(), |_| true);
        info!(id = "FMQ9630I", qmgr = %name, who, nodes = created.nodes.join(","), "queue manager created");
        Ok(pb::AddQueueManagerResponse {
            queue_manager: Some(created),
        })
    }

    /// Chooses its nodes, and defines it.
    async fn begin(
        &self,
        name: &QueueManagerName,
        request: &pb::AddQueueManagerRequest,
    ) -> Result<(QueueManagerId, PlannedCreation), Status> {
        let host = self.host();
        let definitions = host.metadata().definitions();
        let uniform_cluster = uniform_cluster(&definitions, request.uniform_cluster.as_deref())?;
        let copies = match request.replicas as usize {
            0 => usual_copies(&definitions, &host.metadata().sites(), &uniform_cluster),
            copies => copies,
        };
        check_copies(copies)?;
        let _choosing = self.choosing.lock().await;
        let layout = self.layout().await?;
        let first = match request.node.as_str() {
            "" => Vec::new(),
            node => vec![self.accepting(&layout, node)?],
        };
        if let Some(node) = first.iter().find(|node| layout.remote.contains(*node)) {
            return Err(refused(format!(
                "node {node} is not in the active site; choose another"
            )));
        }
        let nodes = layout
            .choose(&first, copies)
            .map_err(|shortage| refused(format!("{name} was not created: {shortage}")))?;
        let plan = PlannedCreation {
            node: find_member(host, nodes.first().map_or("", String::as_str))?.id,
            nodes,
            uniform_cluster,
        };
        let id = ids::random().map_err(|failure| refused(failure.reason))?;
        let id = QueueManagerId::new(id);
        let created = host.change_placement(name, id, Change::Create(plan.clone()));
        if !Box::pin(created).await.map_err(not_proposed)? {
            return Err(exists(name));
        }
        self.catch_up().await?;
        Ok((id, plan))
    }

    /// The plan of an interrupted creation, if the request agrees with it.
    fn resume(
        &self,
        name: &QueueManagerName,
        id: QueueManagerId,
        request: &pb::AddQueueManagerRequest,
    ) -> Result<PlannedCreation, Status> {
        let placements = self.host().metadata().placements();
        let plan = placements.unfinished(id).ok_or_else(|| exists(name))?;
        let cluster = request.uniform_cluster.as_ref();
        let copies = in_active_site(&self.host().metadata().sites(), &plan.nodes);
        let agrees = [0, copies].contains(&(request.replicas as usize))
            && cluster.is_none_or(|cluster| *cluster == plan.uniform_cluster)
            && (request.node.is_empty()
                || find_member(self.host(), &request.node)?.id == plan.node);
        if !agrees {
            return Err(refused(format!(
                "{name} is being created with other options, on {}; complete it with `ferrymq qmgr create {name}`, or delete it",
                plan.nodes.join(", ")
            )));
        }
        Ok(plan.clone())
    }

    async fn complete(
        &self,
        name: &QueueManagerName,
        plan: &PlannedCreation,
        who: &str,
    ) -> Result<(), Status> {
        self.wait_until(name, "does not run", || self.serves(name))
            .await?;
        let defined = self.defined(name.as_str())?;
        if defined.attributes.is_replicated() {
            self.wait_settled(name, defined.attributes.replicas(), &[])
                .await?;
        } else if plan.nodes.len() > 1 {
            // A planned node may have failed since.
            let layout = self.layout().await?;
            let mut kept = self.nodes_of(&defined);
            kept.extend(
                plan.nodes
                    .iter()
                    .skip(1)
                    .filter(|node| layout.accepts(node))
                    .cloned(),
            );
            let nodes = layout
                .choose(&kept, layout.by_site(&plan.nodes).0.len())
                .map_err(|shortage| refused(format!("{name} is not replicated yet: {shortage}")))?;
            self.set_replicas(name, &nodes, who).await?;
        }
        if plan.uniform_cluster.is_empty() {
            return Ok(());
        }
        self.join(name, &plan.uniform_cluster, who).await
    }

    async fn join(&self, name: &QueueManagerName, cluster: &str, who: &str) -> Result<(), Status> {
        if self
            .defined(name.as_str())?
            .attributes
            .uniform_cluster()
            .is_none()
        {
            let join = Command::starting("ALTER QMGR").set(UNICLUS, cluster);
            let is_member = |q: &QueueManager| q.attributes.uniform_cluster().is_some();
            self.alter(name, join, who, is_member).await?;
        }
        let is_reachable = || {
            let known = self.host().metadata().definitions().known_by(name);
            let mut members = known.iter().flat_map(|known| &known.clusters.members);
            std::future::ready(members.any(|m| m.is_local && m.cluster.as_str() == cluster))
        };
        self.wait_until(name, "has no cluster receiver", is_reachable)
            .await
    }

    async fn wait_until<F: Future<Output = bool>>(
        &self,
        name: &QueueManagerName,
        problem: &str,
        is_done: impl Fn() -> F,
    ) -> Result<(), Status> {
        let deadline = Instant::now() + TAKEOVER_WAIT;
        while !is_done().await {
            let nodes = self.nodes_of(self.defined(name.as_str())?.as_ref());
            if Instant::now() >= deadline {
                return Err(refused(format!(
                    "{name} is defined, but {problem} after {TAKEOVER_WAIT:?}; check the log of {}, then repeat the command",
                    nodes.join(", ")
                )));
            }
            self.pause().await?;
        }
        Ok(())
    }
}
