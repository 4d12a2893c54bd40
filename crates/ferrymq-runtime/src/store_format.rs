//! Raises the format of a store with the cluster's command version, so that older releases refuse it (ADR 19).

use std::time::Duration;

use ferrymq_objects::Command;
use ferrymq_store::StoreError;

use crate::host::Host;
use crate::store_files::revision_of;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Calls `raise` with each revision that the definitions enable. Returns at the newest one, or when the node stops.
pub async fn follow_command_version(
    host: &Host,
    raise: impl Fn(u32) -> Result<(), StoreError> + Clone + Send + 'static,
) {
    let mut applied = host.metadata().watch();
    let (mut raised, mut has_warned) = (0, false);
    let follow = async {
        while raised < revision_of(Command::VERSION) {
            let revision = revision_of(applied.borrow_and_update().definitions.command_version);
            if revision <= raised {
                applied.changed().await.ok()?;
                continue;
            }
            let raise = raise.clone();
            let Err(error) = tokio::task::spawn_blocking(move || raise(revision))
                .await
                .ok()?
            else {
                raised = revision;
                continue;
            };
            // A full disk and a failed journal are reported already.
            if !(has_warned || error.is_no_space() || matches!(error, StoreError::Failed { .. })) {
                has_warned = true;
                tracing::warn!(id = "FMQ9078W", %error, "cannot raise a store's format, and will retry; check the file, and start no older release on this node");
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
        Some(())
    };
    host.shutdown().run_until_cancelled(follow).await;
}
