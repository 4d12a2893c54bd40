//! Forced recovery of the definitions, on the data directory of a stopped node.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrymq_cluster::replication::copies;
use ferrymq_metadata::{ForcedRecovery, RecoveryOptions, force_recovery};
use ferrymq_proto::admin_v1::StoredCopy;
use ferrymq_runtime::config::NodeConfig;
use ferrymq_runtime::connections::{Connections, certificates};
use ferrymq_runtime::data_directory::{self, metadata_directory};
use ferrymq_runtime::encryption::Keys;
use ferrymq_runtime::error::RunError;
use ferrymq_runtime::metadata_store;
use ferrymq_runtime::network::Network;
use ferrymq_runtime::small_file;
use ferrymq_runtime::store_check::{LastWrite, last_write};
use ferrymq_runtime::store_files;
use ferrymq_runtime::text::with_causes;
use ferrymq_types::QueueManagerName;
use futures::future::{LocalBoxFuture, join_all};

use crate::join::is_new_node;
use crate::run::{joined, metadata_config};

/// What a forced recovery continues from.
#[derive(Debug)]
pub struct Recovered {
    /// The definitions.
    pub definitions: ForcedRecovery,
    /// In a forced switch of sites, the queue managers.
    pub queue_managers: BTreeMap<QueueManagerName, SiteCopies>,
}

/// The copies of a queue manager in the site that continues.
#[derive(Debug)]
pub struct SiteCopies {
    /// That of this node, if it has one; the error says why it cannot be read.
    pub own: Option<Result<LastWrite, String>>,
    /// Those of the other nodes.
    pub others: Vec<StoredCopy>,
}

async fn site_copies(
    config: &NodeConfig,
    network: &Network,
    recovery: &ForcedRecovery,
) -> BTreeMap<QueueManagerName, SiteCopies> {
    let keys = &Keys::new(config.storage.key_file.clone());
    let all = recovery.replicas.iter().map(async |(name, nodes)| {
        let holders = recovery.kept.iter().filter(|it| nodes.contains(&it.name));
        let others = join_all(holders.map(|it| copies::of_other_node(network, name, it))).await;
        (name, nodes, others)
    });
    let with_own = |(name, nodes, others): (&QueueManagerName, &Vec<String>, _)| {
        let directory = store_files::directory(&config.node.data_dir, name);
        let is_here = nodes.contains(&config.node.name) && store_files::has_store(&directory);
        let own = is_here.then(|| last_write(&directory, keys).map_err(|it| with_causes(&it)));
        (name.clone(), SiteCopies { own, others })
    };
    join_all(all).await.into_iter().map(with_own).collect()
}

/// Makes a stopped node the only voter of its cluster's definitions. The other nodes have to join again, except for those of
/// [`RecoveryOptions::site`].
///
/// # Errors
/// [`RunError::Config`] if the node is running or has no definitions. [`RunError::Metadata`] if they cannot be opened, a majority is
/// reachable, or a reachable node has later definitions.
pub fn recover_definitions(
    config: NodeConfig,
    options: RecoveryOptions,
) -> LocalBoxFuture<'static, Result<Recovered, RunError>> {
    // Boxed, so that the caller's crate does not compile Raft again.
    Box::pin(recover(config, options))
}

async fn recover(mut config: NodeConfig, options: RecoveryOptions) -> Result<Recovered, RunError> {
    let (name, directory) = (config.node.name.clone(), metadata_directory(&config));
    if is_new_node(&config) {
        return Err(RunError::Config(format!(
            "{} holds no definitions; recover on a node that kept its disk, or first run `ferrymq backup restore --definitions`",
            directory.display()
        )));
    }
    if data_directory::is_in_use(&config) {
        return Err(RunError::Config(format!(
            "{name} is running; stop it first"
        )));
    }
    data_directory::check(&config)?;
    let joined = joined(&mut config)?;
    let identity = certificates::load(&config, joined.as_ref())?;
    let connections = Connections::new(identity, config.limits.clone());
    let network = Network::new(&config.cluster, connections).map_err(RunError::Config)?;
    let (log, state) = metadata_store::open(&directory).map_err(|e| RunError::metadata(&e))?;
    let (network, is_confirmed) = (Arc::new(network), options.is_confirmed);
    let marker = options
        .site
        .as_ref()
        .map(|_| directory.join(data_directory::SITE_RECOVERY));
    // Before the recovery, so that no crash separates them.
    let is_new = is_confirmed && marker.as_ref().is_some_and(|it| !it.exists());
    if let Some(marker) = marker.as_ref().filter(|_| is_new) {
        small_file::write(marker, "").map_err(|error| RunError::metadata(&error))?;
    }
    let metadata = metadata_config(&config, joined);
    let recovered = force_recovery(metadata, log, Arc::new(state), network.clone(), options).await;
    if let Some(marker) = marker.as_ref().filter(|_| is_new && recovered.is_err()) {
        drop(small_file::remove(marker));
    }
    let definitions = recovered.map_err(|error| RunError::metadata(&error))?;
    let removed = directory.join(data_directory::REMOVED);
    if is_confirmed && removed.exists() {
        small_file::remove(&removed).map_err(|error| RunError::metadata(&error))?;
    }
    let queue_managers = match marker {
        Some(_) => site_copies(&config, &network, &definitions).await,
        None => BTreeMap::new(),
    };
    Ok(Recovered {
        definitions,
        queue_managers,
    })
}
