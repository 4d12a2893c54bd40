//! What the threads and the Raft adapters of one replica's store share.

use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot, watch};
use tracing::error;

use ferrymq_raft::voter::Voter;
use ferrymq_store::StoreError;
use ferrymq_types::QueueManagerName;

use super::applied_log::AppliedLog;
use super::index::{LogIndex, Source};
use super::latency::Latency;
use super::maintenance::Request;
use super::raft_log::RaftLog;
use super::snapshot::Snapshots;
use super::writer::Write;
use super::{ReplicaOptions, ReplicaReader, StoreHealth, closed};
use crate::fence::AppliedState;
use crate::platform::{ManagedStore, OsDisk, mpsc};
use crate::types::{Entry, Vote};

pub(super) type Store = ManagedStore<AppliedLog<OsDisk>>;

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) name: QueueManagerName,
    pub(super) directory: PathBuf,
    pub(super) options: ReplicaOptions,
    pub(super) log: Arc<RaftLog<OsDisk>>,
    pub(super) voter: Voter<OsDisk>,
    /// `None` once closed.
    pub(super) store: Mutex<Option<Store>>,
    pub(super) reader: ReplicaReader,
    pub(super) snapshots: Snapshots,
    pub(super) writes: mpsc::Sender<Write>,
    pub(super) requests: mpsc::Sender<Request>,
    /// Copies that are read without waiting for the disk.
    pub(super) vote: Mutex<Option<Vote>>,
    pub(super) state: Mutex<AppliedState>,
    pub(super) divergence: Mutex<Option<String>>,
    pub(super) latency: Mutex<Latency>,
    /// Why the writer waits for room.
    pub(super) stall: Mutex<Option<String>>,
    /// Notified when entries were written, and when the store stops.
    pub(super) written: Notify,
    pub(super) purged: watch::Sender<Option<u64>>,
    /// The index of the last entry that Raft appended.
    pub(super) appended: watch::Sender<Option<u64>>,
    pub(super) health: Mutex<StoreHealth>,
    pub(super) is_stopped: AtomicBool,
    pub(super) extra_reserve: AtomicU64,
}

impl Shared {
    pub(super) fn with_store<T>(
        &self,
        work: impl FnOnce(&mut Store) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        work(
            self.store
                .lock()
                .as_mut()
                .ok_or_else(|| self.stop_cause())?,
        )
    }

    /// Sends a request to the maintenance thread. If that has ended, the request is dropped, which its sender notices.
    pub(super) fn request(&self, request: Request) {
        drop(self.requests.send(request));
    }

    pub(super) async fn ask<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<Result<T, StoreError>>) -> Request,
    ) -> Result<T, StoreError> {
        let (reply, answer) = oneshot::channel();
        self.request(request(reply));
        answer.await.map_err(|_| self.stop_cause())?
    }

    /// Waits until the writer has made `condition` true.
    pub(super) async fn wait_for_writer(
        &self,
        condition: impl Fn(&LogIndex) -> bool,
    ) -> Result<(), StoreError> {
        loop {
            let written = self.written.notified();
            self.check()?;
            if condition(&self.log.index()) {
                return Ok(());
            }
            written.await;
        }
    }

    /// Reads the first entries in `range`: at most `bytes_max` bytes, but at least one entry.
    pub(super) async fn read(
        self: &Arc<Self>,
        range: Range<u64>,
        bytes_max: u64,
    ) -> Result<Vec<Entry>, StoreError> {
        let sources = self.log.index().sources(range, bytes_max);
        match sources.first() {
            Some(Source::Journal(_)) => self.blocking(|shared| shared.log.read(sources)).await,
            Some(Source::Memory(_)) | None => self.log.read(sources),
        }
    }

    pub(super) fn publish_purged(&self) {
        let purged = self.log.index().purged().map(|id| id.index);
        self.purged
            .send_if_modified(|shown| std::mem::replace(shown, purged) != purged);
    }

    pub(super) fn report_damage(&self, what: String) {
        self.health.lock().damage.get_or_insert_with(|| {
            error!(id = "FMQ9801E", qmgr = %self.name, "this replica's store is damaged and must be rebuilt from the other replicas: {what}");
            what
        });
    }

    /// Stops the store after an error, and returns the error for Raft.
    pub(super) fn fail(&self, error: &StoreError) -> io::Error {
        let cause = ferrymq_store::with_cause(error);
        if self.check().is_ok() {
            if matches!(error, StoreError::Corrupt { .. }) {
                self.report_damage(cause.clone());
            }
            error!(id = "FMQ9802E", qmgr = %self.name, "this replica's store has stopped: {cause}");
            self.health.lock().failure = Some(cause.clone());
            self.stop();
        }
        io::Error::other(cause)
    }

    /// Tells both threads to end.
    pub(super) fn stop(&self) {
        self.is_stopped.store(true, Ordering::Release);
        self.written.notify_waiters();
        self.request(Request::Review);
        drop(self.writes.send(Write::Stop));
    }

    /// Fails once the store has stopped.
    pub(super) fn check(&self) -> Result<(), StoreError> {
        if self.is_stopped.load(Ordering::Acquire) {
            return Err(self.stop_cause());
        }
        Ok(())
    }

    pub(super) fn stop_cause(&self) -> StoreError {
        let failure = self.health.lock().failure.clone();
        failure.map_or_else(closed, |cause| StoreError::Failed { cause })
    }

    /// Runs work that waits for the disk off the async runtime.
    pub(super) async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        let shared = self.clone();
        let done = tokio::task::spawn_blocking(move || work(&shared)).await;
        done.map_err(|e| StoreError::Failed {
            cause: e.to_string(),
        })?
    }
}
