//! Makes room in the log when its entries take too many bytes. openraft only counts entries, and a few plans can fill the log.

use std::time::Duration;

use openraft::Raft;
use openraft::metrics::WaitError;
use tokio::sync::watch;

use crate::state::StateMachine;
use crate::types::{LogId, TypeConfig};

/// Raft ignores a request for a snapshot while it builds an earlier one.
const SNAPSHOT_RETRY: Duration = Duration::from_secs(1);

/// Purges up to each index that `crowding` gives. Ends when Raft stops.
pub(crate) async fn relieve(
    raft: Raft<TypeConfig, StateMachine>,
    mut crowding: watch::Receiver<u64>,
) {
    while crowding.changed().await.is_ok() {
        let index = *crowding.borrow_and_update();
        if purge(&raft, index).await.is_none() {
            return;
        }
    }
}

/// `None` if Raft has stopped.
async fn purge(raft: &Raft<TypeConfig, StateMachine>, index: u64) -> Option<()> {
    let covers = |id: Option<LogId>| id.is_some_and(|id| id.index >= index);
    let wait = raft.wait(None);
    let applied = wait.metrics(|it| covers(it.last_applied), "entries to purge");
    applied.await.ok()?;
    loop {
        raft.trigger().snapshot().await.ok()?;
        let wait = raft.wait(Some(SNAPSHOT_RETRY));
        match wait.metrics(|it| covers(it.snapshot), "a snapshot").await {
            Ok(_) => return raft.trigger().purge_log(index).await.ok(),
            Err(WaitError::Timeout(..)) => {}
            Err(WaitError::ShuttingDown) => return None,
        }
    }
}
