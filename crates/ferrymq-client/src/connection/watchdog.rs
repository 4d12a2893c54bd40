//! Detects that a silent node has been replaced. A machine that loses power closes no connection.

use std::time::Duration;

use tokio::time::sleep;

use super::Link;
use crate::{ClientError, Connector};

/// The pause between two probes of an active replica.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// The same for a single copy, which may be converted while the client is connected.
const SINGLE_COPY_INTERVAL: Duration = Duration::from_secs(10);

/// How long a probe may take before the other replicas are asked.
const SILENCE_MAX: Duration = Duration::from_millis(500);

/// Returns when the link's node is silent and another replica has taken over. A node that is merely slow keeps its clients.
pub(super) async fn superseded(connector: &Connector, link: &Link) -> ClientError {
    let origin = &link.origin;
    loop {
        let location = origin.location();
        sleep(
            location
                .as_ref()
                .map_or(SINGLE_COPY_INTERVAL, |_| PROBE_INTERVAL),
        )
        .await;
        let successor = async {
            let Some(location) = &location else {
                return std::future::pending().await;
            };
            sleep(SILENCE_MAX).await;
            let next_epoch = location.epoch.saturating_add(1);
            connector
                .active_replica(origin.candidate(), location, next_epoch)
                .await
                .1
        };
        tokio::select! {
            answer = link.client.location() => {
                // A node that answers and is no longer active ends the session itself.
                if let Some(location) = answer.ok().flatten().filter(|location| location.active) {
                    origin.set_location(location);
                }
            }
            client = successor => {
                return ClientError::Broken(format!("the replica at {} has taken over", client.address()));
            }
        }
    }
}
