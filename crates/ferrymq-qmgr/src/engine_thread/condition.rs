//! The state of a queue manager for readiness checks and metrics, which must not wait for its thread.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use ferrymq_journal::Latencies;
use ferrymq_types::{Change, Sequence, WriteSet};

/// A queue manager that makes no progress for this long is not ready.
const STALLED_AFTER: Duration = Duration::from_secs(15);

/// How long its writes have taken.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct WriteTimes {
    pub(crate) commit: Latencies,
    /// Of a single copy. A replica's store also syncs while no engine runs.
    pub(crate) sync: Option<Latencies>,
    pub(crate) replication: Option<Latencies>,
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
pub(crate) struct Condition(Mutex<State>);

impl Condition {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// `progress` is now, or the start of the sync or commit that is under way.
    pub(super) fn update(
        &self,
        refusal: Option<String>,
        is_store_damaged: bool,
        progress: Instant,
    ) {
        let mut state = self.state();
        state.refusal = refusal;
        state.is_store_damaged = is_store_damaged;
        state.progress = Some(progress);
    }

    pub(super) fn note_write_times(&self, times: &WriteTimes) {
        self.state().write_times = *times;
    }

    pub(crate) fn write_times(&self) -> WriteTimes {
        self.state().write_times
    }

    pub(super) fn note_damaged(&self, message: Sequence) {
        self.state().damaged.insert(message);
    }

    pub(super) fn note_failed_stop(&self, cause: &str) {
        self.state().failed_stop = Some(cause.to_owned());
    }

    /// Why its stop could not store everything.
    pub(crate) fn failed_stop(&self) -> Option<String> {
        self.state().failed_stop.clone()
    }

    /// Forgets the damaged messages that these write sets remove.
    pub(super) fn note_removals(&self, sets: &[WriteSet]) {
        let damaged = &mut self.state().damaged;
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
    pub(crate) fn storage_problem(&self) -> Option<String> {
        let state = self.state();
        let stalled = state
            .progress
            .map(|at| at.elapsed())
            .filter(|t| *t > STALLED_AFTER);
        let stalled =
            stalled.map(|t| format!("no progress for {} s; check its disks", t.as_secs()));
        stalled.or_else(|| state.refusal.clone())
    }

    /// The damage that it has met.
    pub(crate) fn damage(&self) -> Option<String> {
        let state = self.state();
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
