//! The thread that schedules all work on a replica's row store: checkpoints, compactions, snapshots and the scrub.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::oneshot;
use tracing::info;

use ferrymq_store::{LogSync as _, RecordLog as _, RowStore as _, StoreError, crash_point};
use ferrymq_types::Position;

use super::directory;
use super::scrub::Scrub;
use super::shared::{Shared, Store};
use super::snapshot::SnapshotFiles;
use crate::platform::{Instant, mpsc, thread};
use crate::types::{LogId, log_point};

/// The journal and the disk are measured at least this often.
const REVIEW_INTERVAL: Duration = Duration::from_millis(100);
/// The same while nothing is applied and the store has no problem.
const IDLE_REVIEW_INTERVAL: Duration = Duration::from_secs(1);

type ReplyTo<T> = oneshot::Sender<Result<T, StoreError>>;

pub(super) enum Request {
    Review,
    TaskDone,
    /// Checkpoint all that is applied now.
    Checkpoint(AfterCheckpoint),
    /// Export all that is applied now. The first answer comes as soon as the export can no longer pass a position.
    Pin(ReplyTo<Position>, ReplyTo<SnapshotFiles>),
    Install(Box<SnapshotFiles>, ReplyTo<()>),
}

pub(super) enum AfterCheckpoint {
    Report(ReplyTo<Option<LogId>>),
    Export(ReplyTo<SnapshotFiles>),
}

pub(super) fn run(shared: &Shared, requests: &mpsc::Receiver<Request>) {
    let mut maintenance = Maintenance {
        shared,
        waiting: Vec::new(),
        pins: Vec::new(),
        install: None,
        scrub: Scrub::new(),
    };
    let (mut position, mut active_at) = (None, Instant::now());
    let error = loop {
        let applied = Some(shared.state.lock().position);
        if std::mem::replace(&mut position, applied) != applied
            || !maintenance.waiting.is_empty()
            || maintenance.install.is_some()
            || shared.health.lock().problem.is_some()
        {
            active_at = Instant::now();
        }
        let wait = if active_at.elapsed() < IDLE_REVIEW_INTERVAL {
            REVIEW_INTERVAL
        } else {
            IDLE_REVIEW_INTERVAL
        };
        let request = requests.recv_timeout(wait).unwrap_or(Request::Review);
        if let Err(error) = maintenance.step(request) {
            break error;
        }
    };
    shared.fail(&error);
    let store = shared.store.lock().take();
    drop(store);
}

struct Maintenance<'a> {
    shared: &'a Shared,
    /// Each with the entry that the checkpoint must reach.
    waiting: Vec<(Option<LogId>, AfterCheckpoint)>,
    /// They wait for the start of a checkpoint.
    pins: Vec<ReplyTo<Position>>,
    install: Option<(Box<SnapshotFiles>, ReplyTo<()>)>,
    scrub: Scrub,
}

impl Maintenance<'_> {
    fn step(&mut self, request: Request) -> Result<(), StoreError> {
        let shared = self.shared;
        let is_idle = shared.with_store(|store| {
            shared.check()?;
            self.accept(store, request)?;
            if !store.is_busy() {
                self.between_tasks(store)?;
            }
            Ok(!store.is_busy() && store.checkpoint_failure().is_none())
        })?;
        if is_idle {
            // Only this thread starts tasks, so the rows stay as they are while entries are applied.
            self.answer_waiting();
        }
        shared.with_store(|store| {
            self.review(store)?;
            if is_idle {
                // Each export is done, or waits for the checkpoint that the review has just started.
                for pin in self.pins.drain(..) {
                    drop(pin.send(Ok(store.store().position())));
                }
            }
            Ok(())
        })?;
        if let Err(error @ StoreError::Corrupt { .. }) = self.scrub.step_if_due(&shared.reader) {
            shared.report_damage(error.to_string());
        }
        Ok(())
    }

    fn accept(&mut self, store: &mut Store, request: Request) -> Result<(), StoreError> {
        match request {
            Request::Review => {}
            Request::Checkpoint(then) => self
                .waiting
                .push((store.store().log().settled().meta.last_log_id, then)),
            Request::Pin(pinned, files) => {
                self.pins.push(pinned);
                self.accept(store, Request::Checkpoint(AfterCheckpoint::Export(files)))?;
            }
            Request::Install(files, reply) => self.install = Some((files, reply)),
            Request::TaskDone => {
                store.upkeep_done()?;
                if store.checkpoint_failure().is_some() {
                    self.refuse_waiting();
                }
            }
        }
        Ok(())
    }

    fn between_tasks(&mut self, store: &mut Store) -> Result<(), StoreError> {
        if let Some((files, reply)) = self.install.take() {
            install(self.shared, store, &files)?;
            drop(reply.send(Ok(())));
        }
        // Entries without write sets change no row, so no checkpoint job would ever release them.
        let store = store.store_mut();
        let holds_segments = store.pressure().used > store.log().raft_log().segment_bytes();
        if store.is_checkpointed() && (holds_segments || !self.waiting.is_empty()) {
            let position = store.position();
            store
                .syncer()
                .checkpoint(position, &store.rows().state()?.counts)?;
            store.log_mut().recycle(position)?;
        }
        Ok(())
    }

    fn answer_waiting(&mut self) {
        let shared = self.shared;
        let checkpoint = shared.log.state_file().state().checkpoint.clone();
        let reached = checkpoint.applied.meta.last_log_id;
        for (_, then) in self
            .waiting
            .extract_if(.., |(target, _)| *target <= reached)
        {
            match then {
                AfterCheckpoint::Report(reply) => drop(reply.send(Ok(reached))),
                AfterCheckpoint::Export(reply) => {
                    self.scrub.resume();
                    let files = shared
                        .snapshots
                        .export(shared.reader.rows(), checkpoint.clone());
                    drop(reply.send(files));
                }
            }
        }
    }

    fn refuse_waiting(&mut self) {
        let shared = self.shared;
        let error = || StoreError::NoSpace {
            operation: "checkpoint",
            file: shared.reader.rows().name(),
        };
        for pin in self.pins.drain(..) {
            drop(pin.send(Err(error())));
        }
        for (_, then) in self.waiting.drain(..) {
            match then {
                AfterCheckpoint::Report(reply) => drop(reply.send(Err(error()))),
                AfterCheckpoint::Export(reply) => drop(reply.send(Err(error()))),
            }
        }
    }

    fn review(&self, store: &mut Store) -> Result<(), StoreError> {
        let shared = self.shared;
        shared.check()?;
        let stall = shared.stall.lock().clone();
        if stall.is_some() || self.install.is_some() || !self.waiting.is_empty() {
            store.request_checkpoint();
        }
        store.set_extra_reserve(shared.extra_reserve.load(Ordering::Relaxed));
        store.review(0)?;
        store.set_stall(stall)?;
        let (problem, is_full) = (store.problem(), store.lacks_space());
        {
            let mut health = shared.health.lock();
            (health.problem, health.is_full) = (problem, is_full);
        }
        let rows = store.store().rows();
        if rows.is_damaged() {
            shared.report_damage(format!("a checksum failed in {}", rows.name()));
        }
        Ok(())
    }
}

/// Replaces the rows by a snapshot. The update of the state file is the commit point: recovery completes the rest.
fn install(shared: &Shared, store: &mut Store, files: &SnapshotFiles) -> Result<(), StoreError> {
    let (log, applied) = (&shared.log, &files.checkpoint().applied);
    let installs = log.state_file().state().installs + 1;
    directory::stage_install(&shared.directory, files.directory(), installs)?;
    crash_point("replica.install_staged");
    log.state_file().update(|state| {
        state.installs = installs;
        state.checkpoint = files.checkpoint().clone();
        state.purged = applied.meta.last_log_id;
    })?;
    crash_point("replica.install_committed");
    while let Err(error) = store
        .store()
        .rows()
        .replace(|| directory::finish_install(&shared.directory, installs))
    {
        if !error.is_no_space() {
            return Err(error);
        }
        shared.check()?;
        shared.health.lock().problem = Some(ferrymq_store::with_cause(&error));
        thread::sleep(REVIEW_INTERVAL);
    }
    crash_point("replica.install_swapped");
    store.store_mut().log_mut().reset(applied.clone());
    store.reload()?;
    log.index().release(applied.next_index());
    log.index().purge(applied.meta.last_log_id);
    if let Some(last) = applied.meta.last_log_id {
        shared.voter.note_last(log_point(last))?;
    }
    shared.written.notify_waiters();
    shared.state.lock().clone_from(&applied.state);
    info!(id = "FMQ9803I", qmgr = %shared.name, position = %applied.state.position, "installed a snapshot from the active replica");
    Ok(())
}
