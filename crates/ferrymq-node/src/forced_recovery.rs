//! Forced recovery of the definitions, on the data directory of a stopped node.

use std::sync::Arc;

use ferrymq_metadata::{ForcedRecovery, RecoveryOptions, force_recovery};
use ferrymq_runtime::config::NodeConfig;
use ferrymq_runtime::connections::{Connections, certificates};
use ferrymq_runtime::data_directory::{self, metadata_directory};
use ferrymq_runtime::error::RunError;
use ferrymq_runtime::metadata_store;
use ferrymq_runtime::network::Network;
use ferrymq_runtime::small_file;
use futures::future::LocalBoxFuture;

use crate::join::is_new_node;
use crate::run::{joined, metadata_config};

/// Makes a stopped node the only voter of its cluster's definitions. The other nodes have to join again.
///
/// # Errors
/// [`RunError::Config`] if the node is running or has no definitions. [`RunError::Metadata`] if they cannot be opened, a majority is
/// reachable, or a reachable node has later definitions.
pub fn recover_definitions(
    config: NodeConfig,
    options: RecoveryOptions,
) -> LocalBoxFuture<'static, Result<ForcedRecovery, RunError>> {
    // Boxed, so that the caller's crate does not compile Raft again.
    Box::pin(recover(config, options))
}

async fn recover(
    mut config: NodeConfig,
    options: RecoveryOptions,
) -> Result<ForcedRecovery, RunError> {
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
    let config = metadata_config(&config, joined);
    let recovered = force_recovery(config, log, Arc::new(state), Arc::new(network), options).await;
    let recovered = recovered.map_err(|error| RunError::metadata(&error))?;
    let removed = directory.join(data_directory::REMOVED);
    if options.is_confirmed && removed.exists() {
        small_file::remove(&removed).map_err(|error| RunError::metadata(&error))?;
    }
    Ok(recovered)
}
