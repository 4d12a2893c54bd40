//! Keeps a node's keys in line with its key file and the definitions.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_metadata::ProposeError;
use ferrymq_proto::storage_v1::placement_proposal::Change;
use ferrymq_runtime::error::RunError;
use ferrymq_runtime::host::{Host, log_wait_for_cluster};
use tracing::error;

/// How often the key file is read.
const INTERVAL: Duration = Duration::from_secs(1);

/// Lets a new cluster use `storage.first_key`, before it has a queue manager.
pub(super) async fn use_first(host: &Host) -> Result<(), RunError> {
    let metadata = host.metadata();
    let is_due = || {
        metadata.definitions().queue_managers.is_empty() && metadata.placements().keys().is_empty()
    };
    while let Some(id) = host
        .config()
        .storage
        .first_key
        .as_ref()
        .filter(|_| is_due())
    {
        // A node with a new disk finds that the cluster is not new.
        let cause = match Box::pin(metadata.current()).await {
            Ok(_) if !is_due() => break,
            Ok(_) if !host.refresh_keys().listed().contains(id) => {
                let cause = host
                    .keys()
                    .problem()
                    .unwrap_or_else(|| "storage.key_file lacks it".to_owned());
                return Err(RunError::Config(format!(
                    "storage.first_key names a missing key: {cause}"
                )));
            }
            Ok(_) => match Box::pin(metadata.change_keys(Change::UseKey(id.clone()))).await {
                Ok(_) => continue,
                Err(error @ ProposeError::Refused(_)) => return Err(RunError::metadata(&error)),
                Err(error) => error.to_string(),
            },
            Err(error) => error.to_string(),
        };
        log_wait_for_cluster(None, &cause);
        host.pause().await?;
    }
    Ok(())
}

/// Runs until the node ends.
pub(super) async fn follow(host: Arc<Host>) {
    let mut logged = None;
    loop {
        if host.config().storage.key_file.is_some()
            || !host.metadata().placements().keys().is_empty()
        {
            let node = host.clone();
            let problem = tokio::task::spawn_blocking(move || node.refresh_keys().problem());
            let problem = problem.await.unwrap_or_default();
            if let Some(why) = problem.as_ref().filter(|_| problem != logged) {
                error!(id = "FMQ9866E", "{why}");
            }
            logged = problem;
        }
        if tokio::time::timeout(INTERVAL, host.cancelled())
            .await
            .is_ok()
        {
            return;
        }
    }
}
