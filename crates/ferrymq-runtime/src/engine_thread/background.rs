//! Runs work that waits for the disk beside the engine's thread.

use tokio::sync::mpsc;

use super::handle::Job;

#[derive(Debug, Clone)]
pub(super) struct Background {
    pub(super) runtime: tokio::runtime::Handle,
    pub(super) jobs: mpsc::WeakUnboundedSender<Job>,
}

impl Background {
    /// Sends the engine's thread the jobs that `work` returns.
    pub(super) fn spawn<J: IntoIterator<Item = Job>>(
        &self,
        work: impl FnOnce() -> J + Send + 'static,
    ) {
        if let Some(jobs) = self.jobs.upgrade() {
            // A failure means that the engine has stopped.
            self.runtime
                .spawn_blocking(move || work().into_iter().for_each(|job| drop(jobs.send(job))));
        }
    }
}
