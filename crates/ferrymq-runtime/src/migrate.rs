//! Holds back the start of a node whose definitions are below [`Command::VERSION_MIN`], so that no other code meets them.

use ferrymq_metadata::ReadError;
use ferrymq_objects::Command;
use tracing::warn;

use crate::error::RunError;
use crate::host::{Host, log_wait_for_cluster};

/// Returns once the leader has enabled that version, as it does at once in a new cluster. A removed node starts without it, so that
/// it can be drained.
pub async fn wait_for_command_version(host: &Host) -> Result<(), RunError> {
    let metadata = host.metadata();
    let is_due = || metadata.definitions().command_version < Command::VERSION_MIN;
    let has_old_data = is_due() && !metadata.definitions().queue_managers.is_empty();
    while is_due() && !host.is_removed() {
        let attempt = Box::pin(async {
            metadata.current().await?;
            metadata.wait_newest_commands().await;
            Ok(())
        });
        let cause = match host.shutdown().run_until_cancelled(attempt).await {
            None => return Err(RunError::Cancelled),
            Some(Err(error @ ReadError::Stopped(_))) => return Err(RunError::metadata(&error)),
            Some(_) if !is_due() => break,
            Some(Err(error)) => error.to_string(),
            Some(Ok(())) => "a node runs an older release, or a disk is full".to_owned(),
        };
        let remedy = if has_old_data {
            "; the data of an older release is converted when a majority of the nodes is up, and all that are up run this release. If the majority is gone for good, run `ferrymq cluster recover`"
        } else {
            ""
        };
        log_wait_for_cluster(None, &format!("{cause}{remedy}"));
        host.pause().await?;
    }
    if has_old_data {
        warn_of_lost_access(host);
    }
    Ok(())
}

/// Releases before 0.3.0 chose another record where several profiles match a queue.
fn warn_of_lost_access(host: &Host) {
    for (name, objects) in &host.metadata().definitions().queue_managers {
        for loss in ferrymq_scripts::lost_access(objects, &[]) {
            warn!(id = "FMQ9080W", qmgr = %name, "{loss}");
        }
    }
}
