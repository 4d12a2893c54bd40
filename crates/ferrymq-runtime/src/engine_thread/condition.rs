//! The state of a queue manager for readiness checks and metrics, which must not wait for its thread.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use ferrymq_journal::Latencies;
use ferrymq_types::{Change, Sequence, WriteSet};
use parking_lot::Mutex;

/// A queue manager that makes no progress for this long is not ready.
const STALLED_AFTER: Duration = Duration::from_secs(15);

/// How long its writes have taken.
#[derive(Debug, Clone, Copy, Default)]
pub struct WriteTimes {
    pub commit: Latencies,
    /// Of a single copy. A replica's store also syncs while no engine runs.
    pub sync: Option<Latencies>,
    pub replication: Option<Latencies>,
}

#[derive(Debug, Default)]
struct State {
    write_times: WriteTimes,
    refusal: Option<String>,
    progress: Option<Instant>,
    is_store_damaged: bool,
    damaged: BTreeSet<Sequence>,
    failed_stop: Option<String>,
}

/// Written by the engine's thread.
#[derive(Debug, Default)]
pub struct Condition(Mutex<State>);

impl Condition {
    /// `progress` is now, or the start of the sync or commit that is under way.
    pub(super) fn update(
        &self,
        refusal: Option<String>,
        is_store_damaged: bool,
        progress: Instant,
    ) {
        let mut state = self.0.lock();
        state.refusal = refusal;
        state.is_store_damaged = is_store_damaged;
        state.progress = Some(progress);
    }

    pub(super) fn note_write_times(&self, times: &WriteTimes) {
        self.0.lock().write_times = *times;
    }

    pub fn write_times(&self) -> WriteTimes {
        self.0.lock().write_times
    }

    pub(super) fn note_damaged(&self, message: Sequence) {
        self.0.lock().damaged.insert(message);
    }

    pub(super) fn note_failed_stop(&self, cause: &str) {
        self.0.lock().failed_stop = Some(cause.to_owned());
    }

    /// Why its stop could not store everything.
    pub fn failed_stop(&self) -> Option<String> {
        self.0.lock().failed_stop.clone()
    }

    /// Forgets the damaged messages that these write sets remove.
    pub(super) fn note_removals(&self, sets: &[WriteSet]) {
        let damaged = &mut self.0.lock().damaged;
        if damaged.is_empty() {
            return;
        }
        for change in sets.iter().flat_map(|set| &set.changes) {
            if let Change::DeleteMessage { sequence, .. } = change {
                damaged.remove(sequence);
            }
        }
    }

    /// Why it takes no persistent puts.
    pub fn storage_problem(&self) -> Option<String> {
        let state = self.0.lock();
        let stalled = state
            .progress
            .map(|at| at.elapsed())
            .filter(|t| *t > STALLED_AFTER);
        let stalled =
            stalled.map(|t| format!("no progress for {} s; check its disks", t.as_secs()));
        stalled.or_else(|| state.refusal.clone())
    }

    /// The damage that it has met.
    pub fn damage(&self) -> Option<String> {
        let state = self.0.lock();
        match state.damaged.len() {
            0 => state
                .is_store_damaged
                .then(|| "the row store has a damaged block and is not rebuilt yet".to_owned()),
            count => Some(format!(
                "unreadable messages: {count}; see AMQ8149E in the log"
            )),
        }
    }
}
