//! Writes that wait for disk space, for file descriptors or for a failing device. openraft takes every storage error for fatal, so
//! these errors must not reach it (rule U18). A store that cannot safely repeat a write answers [`StoreError::Failed`].

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::watch;

use ferrymq_store::StoreError;

use ferrymq_store::with_cause;

const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Whether the cause is `EIO`, which RocksDB reports only as text.
fn is_device_error(error: &StoreError) -> bool {
    const EIO: i32 = 5;
    match error {
        StoreError::Io { source, .. } => source.raw_os_error() == Some(EIO),
        StoreError::Rows { message, .. } => message.contains("Input/output error"),
        _ => false,
    }
}

/// Shared by all writers of one node's metadata.
#[derive(Debug, Default)]
pub(crate) struct Shortage {
    /// The cause of each write that waits.
    waiting: watch::Sender<Vec<String>>,
    is_stopping: AtomicBool,
}

impl Shortage {
    /// Repeats `write`, on this thread, for as long as it lacks resources.
    pub(crate) fn wait_out<T>(
        &self,
        mut write: impl FnMut() -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        // A full log is relieved by the thread that would wait here.
        let passes = |error: &StoreError| {
            (error.is_no_space() || is_device_error(error))
                && !matches!(error, StoreError::LogFull { .. })
                && !self.is_stopping.load(Ordering::Relaxed)
        };
        let cause = match write() {
            Err(error) if passes(&error) => with_cause(&error),
            result => return result,
        };
        tracing::error!(
            id = "FMQ9508E",
            "definition changes are waiting for resources; messaging continues: {cause}"
        );
        self.waiting.send_modify(|all| all.push(cause.clone()));
        let result = loop {
            std::thread::sleep(RETRY_PAUSE);
            match write() {
                Err(error) if passes(&error) => {}
                result => break result,
            }
        };
        self.waiting.send_modify(|all| {
            if let Some(own) = all.iter().position(|other| *other == cause) {
                all.remove(own);
            }
        });
        result.inspect(|_| tracing::info!(id = "FMQ9509I", "definition changes have resumed"))
    }

    /// As [`Shortage::wait_out`], for the snapshot file.
    pub(crate) fn wait_out_snapshot<T>(
        &self,
        mut access: impl FnMut() -> io::Result<T>,
    ) -> io::Result<T> {
        let result = self.wait_out(|| {
            access().map_err(|e| StoreError::io("access", "the snapshot of the definitions", e))
        });
        result.map_err(|error| match error {
            StoreError::Io { source, .. } => source,
            other => io::Error::other(other),
        })
    }

    pub(crate) fn watch(&self) -> watch::Receiver<Vec<String>> {
        self.waiting.subscribe()
    }

    /// Lets waiting writes fail, so that the node can stop.
    pub(crate) fn stop(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }
}
