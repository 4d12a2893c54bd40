//! A planned switch of sites. It changes one value, the voters of the definitions, and waits until the replica groups have followed.

use ferrymq_cluster::replication::TAKEOVER_WAIT;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_runtime::error::call_error_with;
use ferrymq_types::QueueManagerName;
use tokio::time::Instant;
use tonic::Status;
use tracing::info;

use super::PlacementService;
use super::survey::is_settled;
use crate::services::cluster::refused;

impl PlacementService {
    pub(super) async fn switch(
        &self,
        site: &str,
        who: &str,
    ) -> Result<pb::SwitchSiteResponse, Status> {
        let metadata = self.host().metadata();
        Box::pin(metadata.current()).await.map_err(|error| {
            let text = format!(
                "{error}; if the active site is lost, see `ferrymq cluster recover --site {site}`"
            );
            call_error_with(error.reason(), text).to_status()
        })?;
        let (sites, definitions) = (metadata.sites(), metadata.definitions());
        let nodes = metadata.nodes();
        let mut names = Vec::from_iter(nodes.iter().filter_map(|node| sites.of(node.id)));
        if !names.contains(&site) {
            names.sort_unstable();
            names.dedup();
            return Err(refused(format!(
                "no node is in site {site:?}; the cluster has: {}",
                names.join(", ")
            )));
        }
        let (moving, staying): (Vec<_>, Vec<_>) =
            definitions.queue_managers.values().partition(|it| {
                let nodes = self.nodes_of(it);
                nodes.iter().any(|node| sites.of_name(node) == Some(site))
            });
        if sites.active() != site {
            for defined in &moving {
                self.check_in_sync(&defined.attributes.name, site)?;
            }
            let switched = Box::pin(metadata.switch_site(site)).await;
            switched
                .map_err(|error| call_error_with(error.reason(), error.to_string()).to_status())?;
            info!(id = "FMQ9864I", site, who, "the active site is changing");
        }
        let mut switched = pb::SwitchSiteResponse::default();
        for defined in moving {
            self.wait_for_site(&defined.attributes.name, site).await?;
            switched
                .queue_managers
                .push(self.describe(defined, |_| true));
        }
        switched
            .staying
            .extend(staying.iter().map(|it| it.attributes.name.to_string()));
        Ok(switched)
    }

    fn check_in_sync(&self, name: &QueueManagerName, site: &str) -> Result<(), Status> {
        let set = self.replication().replica_set(name).unwrap_or_default();
        let mut copies = set.replicas.iter().filter(|it| it.site == site);
        let Some(copy) = copies.find(|it| !it.in_sync || !set.quorum) else {
            return Ok(());
        };
        Err(refused(format!(
            "nothing was switched, because the copy of {name} on {} is not in sync{}; see `ferrymq cluster health`, and repeat the command when it is",
            copy.node,
            if copy.problem.is_empty() {
                String::new()
            } else {
                format!(" ({})", copy.problem)
            },
        )))
    }

    /// Waits until a queue manager serves in `site`, with its voters there.
    async fn wait_for_site(&self, name: &QueueManagerName, site: &str) -> Result<(), Status> {
        let deadline = Instant::now() + TAKEOVER_WAIT;
        while let Some(set) = self.replication().replica_set(name) {
            let is_there =
                is_settled(&set) && set.voting().all(|it| it.site == site || it.site.is_empty());
            if is_there && self.serves(name).await {
                break;
            }
            if Instant::now() >= deadline {
                return Err(refused(format!(
                    "{name} has not moved to site {site} after {TAKEOVER_WAIT:?}; no message is lost. See `ferrymq replica status {name}`, then repeat the command or switch back"
                )));
            }
            self.pause().await?;
        }
        Ok(())
    }
}
