//! Gives each member of a uniform cluster that runs here its automatic cluster receiver, and keeps the address current.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_cluster::subscriptions::joining;
use ferrymq_objects::CONNECTION_NAME_LENGTH_MAX;
use ferrymq_types::{QueueManagerName, ReasonCode};
use tracing::warn;

use super::{CommandServer, own_address};

/// How soon a new replica's address is noticed.
const INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the node ends.
pub async fn maintain(server: Arc<CommandServer>) {
    let host = server.host();
    let mut definitions = host.metadata().watch();
    let mut reported = BTreeMap::new();
    let work = async {
        while !host.is_removed() {
            for local in server.queue_managers().all_local() {
                let name = local.handle.name();
                match update(&server, name).await {
                    Ok(()) => drop(reported.remove(name)),
                    Err(ReasonCode::NO_QUORUM | ReasonCode::IN_DOUBT | ReasonCode::STOPPING) => {}
                    Err(reason) if reported.insert(name.clone(), reason) == Some(reason) => {}
                    Err(reason) => warn!(
                        id = "FMQ9662W", qmgr = %name,
                        "cannot define the automatic cluster receiver: {reason}; define a CLUSRCVR channel for the uniform cluster"
                    ),
                }
            }
            tokio::select! {
                Ok(()) = definitions.changed(), if reported.is_empty() => {}
                () = tokio::time::sleep(INTERVAL) => {}
            }
        }
    };
    host.shutdown().run_until_cancelled(Box::pin(work)).await;
}

pub(super) async fn update(
    server: &CommandServer,
    name: &QueueManagerName,
) -> Result<(), ReasonCode> {
    let host = server.host();
    let wanted = || {
        let objects = host
            .metadata()
            .definitions()
            .queue_managers
            .get(name)
            .cloned()?;
        objects.attributes.uniform_cluster()?;
        let mut address = own_address::of_queue_manager(server.replication(), name);
        // A sender learns of the other replicas from those that fit.
        while address.len() > CONNECTION_NAME_LENGTH_MAX {
            address.truncate(address.rfind(',')?);
        }
        objects.receiver_update(&address, host.tls().is_some())
    };
    let Some(action) = wanted() else {
        return Ok(());
    };
    let definitions = host.metadata().definitions();
    let member = definitions.queue_managers.get(name);
    if let Some(member) = member.filter(|it| it.uniform_receiver().is_none())
        && let Some(cluster) = member.attributes.uniform_cluster()
        && host
            .metadata()
            .placements()
            .homes(&cluster)
            .get(joining::begin(name).key())
            .is_none()
    {
        let changes = [joining::begin(name)];
        let begun = Box::pin(host.metadata().change_homes(&cluster, &changes)).await;
        begun.map_err(|error| error.reason())?;
    }
    let result = server.queue_managers().alter_anywhere(name, action).await;
    // A command and the background task may both have tried.
    result.or_else(|reason| wanted().map_or(Ok(()), |_| Err(reason)))
}
