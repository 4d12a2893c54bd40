//! How current the copies in a backup are: `freshness.json`.

use std::path::Path;
use std::time::Duration;

use ferrymq_types::QueueManagerName;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout};

use super::{BackupError, read_json};
use crate::replication::Replication;
use crate::replication::copies;

pub(super) const NAME: &str = "freshness.json";

/// How long a backup waits for its node to catch up.
const CATCH_UP_WAIT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How current a replica, or the definitions, were when they were backed up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Freshness {
    /// The replica's queue manager; `None` for the definitions.
    pub qmgr: Option<String>,
    /// Why the copy may lack changes that were acknowledged before the backup began; `None` if it has them all.
    pub problem: Option<String>,
}

impl Freshness {
    /// Reads it for each copy in a backup. Empty for the backup of a release that did not record it.
    ///
    /// # Errors
    /// [`BackupError::Manifest`] if the file is malformed; what the disk says.
    pub fn read(backup: &Path) -> Result<Vec<Self>, BackupError> {
        Ok(read_json(backup.join(NAME))?.unwrap_or_default())
    }
}

/// Waits until the replicas and the definitions of this node have everything that is acknowledged now, and reports those that do not.
pub(super) async fn catch_up(replication: &Replication) -> Vec<Freshness> {
    let replicas = replication.held().into_iter().map(|name| async move {
        Freshness {
            problem: catch_up_replica(replication, &name).await.err(),
            qmgr: Some(name.to_string()),
        }
    });
    let (mut copies, definitions) = tokio::join!(
        futures::future::join_all(replicas),
        catch_up_definitions(replication)
    );
    copies.push(Freshness {
        qmgr: None,
        problem: definitions.err(),
    });
    copies
}

async fn catch_up_replica(
    replication: &Replication,
    name: &QueueManagerName,
) -> Result<(), String> {
    let deadline = Instant::now() + CATCH_UP_WAIT;
    let mut target = copies::end_of_active(replication, name).await;
    loop {
        let store = replication.registry().store(name);
        let own = store.map(|store| store.state()).unwrap_or_default();
        let problem = match &target {
            Ok(end) if (own.epoch.get(), own.position.get()) >= *end => return Ok(()),
            Ok((_, position)) => format!(
                "this replica was at position {}, and the active one at {position}",
                own.position
            ),
            Err(why) => why.clone(),
        };
        if Instant::now() >= deadline {
            return Err(problem);
        }
        sleep(POLL_INTERVAL).await;
        if target.is_err() {
            target = copies::end_of_active(replication, name).await;
        }
    }
}

async fn catch_up_definitions(replication: &Replication) -> Result<(), String> {
    if replication.host().metadata().nodes().len() == 1 && !replication.host().is_removed() {
        return Ok(());
    }
    let why = match timeout(CATCH_UP_WAIT, replication.host().metadata().current()).await {
        Ok(Ok(_)) => return Ok(()),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "this node reached no leader, or did not catch up with it".to_owned(),
    };
    Err(format!(
        "{why}; the copy ends at log entry {}",
        replication.host().applied()
    ))
}
