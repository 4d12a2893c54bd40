//! Whether a node has the definitions that it needs to run a replicated queue manager.

use std::time::Duration;

use ferrymq_replica::{Replica, ReplicaStore};
use ferrymq_runtime::engine_thread::Note;
use ferrymq_runtime::store_format::follow_command_version;
use ferrymq_types::QueueManagerName;
use tokio::time::{Instant, sleep, timeout};

use super::{POLL_INTERVAL, copies, next_poll};
use crate::replication::Replication;

/// How long a standby may lack the active replica's definitions before it reports that it cannot take over.
const LAG_MAX: Duration = Duration::from_secs(1);

/// How long a switch waits for its target to apply the latest definitions.
const SWITCH_WAIT: Duration = Duration::from_secs(3);

/// Whether this node has the definitions up to `index` within `time`.
pub(super) async fn wait_for(replication: &Replication, index: u64, time: Duration) -> bool {
    let host = replication.host();
    let mut applied = host.metadata().watch();
    let is_sound = !host.metadata().has_diverged();
    tokio::select! {
        biased;
        true = async { applied.wait_for(|a| a.index >= index).await.is_ok() }, if is_sound => true,
        // Definitions that were restored or made again may never reach that index.
        Ok(_) = host.metadata().current() => true,
        _ = timeout(time, host.cancelled()) => false,
    }
}

fn behind(has: u64, needs: u64) -> String {
    format!(
        "its node has the definitions up to index {has}, but needs {needs} to take over; check `ferrymq cluster health`"
    )
}

/// Tells the group while this node lacks the definitions of the active replica, or a key.
pub(super) async fn report_lag(
    replication: &Replication,
    store: &ReplicaStore,
    replica: &Replica,
) -> ! {
    let mut verified = None;
    loop {
        let needed = Note::from_bytes(&store.state().note).map_or(0, |note| note.definitions);
        if verified != Some(needed) {
            verified = wait_for(replication, needed, LAG_MAX)
                .await
                .then_some(needed);
        }
        let host = replication.host();
        let lag = verified.is_none().then(|| behind(host.applied(), needed));
        replica.set_obstacle(lag.or_else(|| host.keys().obstacle()));
        next_poll().await;
    }
}

/// Raises the store's format with the command version, because a standby stores whatever the active replica writes.
pub(super) async fn raise_format(replication: &Replication, store: &ReplicaStore) -> ! {
    let store = store.clone();
    follow_command_version(replication.host(), move |to| store.raise_revision(to)).await;
    std::future::pending().await
}

/// Waits until node `successor` has the definitions that this node has now. [`report_lag`] is too late for a change that was just
/// made. A node that does not answer passes, and the transfer decides.
pub(super) async fn check_successor(
    replication: &Replication,
    name: &QueueManagerName,
    successor: u64,
) -> Result<(), String> {
    let host = replication.host();
    let (needed, deadline) = (host.applied(), Instant::now() + SWITCH_WAIT);
    let member = host.metadata().member(successor);
    let member = member.ok_or("it is not a member of the cluster")?;
    loop {
        let has = copies::of_node(replication, name, &member)
            .await
            .definitions_index;
        if has == 0 || has >= needed {
            return Ok(());
        }
        if Instant::now() >= deadline {
            return Err(behind(has, needed));
        }
        sleep(POLL_INTERVAL).await;
    }
}
