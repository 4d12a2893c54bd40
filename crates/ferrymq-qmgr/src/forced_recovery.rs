//! Forced recovery of the definitions, on the data directory of a stopped node.

use std::sync::Arc;

use ferrymq_metadata::{ForcedRecovery, RecoveryOptions, force_recovery};

use crate::config::NodeConfig;
use crate::connections::{Connections, certificates};
use crate::data_directory::{self, metadata_directory};
use crate::error::RunError;
use crate::join::is_new_node;
use crate::metadata_store;
use crate::network::Network;
use crate::run::{joined, metadata_config};
use crate::small_file;

/// Makes a stopped node the only voter of its cluster's definitions. The other nodes have to join again.
///
/// # Errors
/// [`RunError::Config`] if the node is running or has no definitions. [`RunError::Metadata`] if they cannot be opened, a majority is
/// reachable, or a reachable node has later definitions.
pub async fn recover_definitions(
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
