//! Copies that wait for the other nodes. A single copy's journal cannot be reused meanwhile, so they must not wait for ever.

use std::time::Duration;

use ferrymq_runtime::engine_thread::handle::PinCopy;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::draft::StoreCopy;
use crate::replication::Replication;

/// The copies are given up if a store refuses puts at one of these checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Prepared {
    ends_wait_on_drop: oneshot::Sender<()>,
    task: JoinHandle<Result<Vec<StoreCopy<PinCopy>>, String>>,
}

impl Prepared {
    pub(super) fn keep(replication: &Replication, copies: Vec<StoreCopy<PinCopy>>) -> Self {
        let mut watched = replication.queue_managers().all_local();
        watched.retain(|local| {
            !local.handle.is_replicated()
                && local.condition.storage_problem().is_none()
                && copies.iter().any(|copy| copy.name() == local.handle.name())
        });
        let (ends_wait_on_drop, mut ended) = oneshot::channel::<()>();
        let task = tokio::spawn(async move {
            while timeout(CHECK_INTERVAL, &mut ended).await.is_err() {
                for local in &watched {
                    if let Some(problem) = local.condition.storage_problem() {
                        let name = local.handle.name();
                        return Err(format!(
                            "{name} could not wait for a slower node: {problem}"
                        ));
                    }
                }
            }
            Ok(copies)
        });
        Self {
            ends_wait_on_drop,
            task,
        }
    }

    pub(super) async fn into_copies(self) -> Result<Vec<StoreCopy<PinCopy>>, String> {
        drop(self.ends_wait_on_drop);
        self.task.await.map_err(|error| error.to_string())?
    }
}
