//! Conditions that a connection must keep meeting after it was admitted.

use std::fmt;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

type Check = dyn Fn() -> Result<(), String> + Send + Sync;

/// Keeps a check of [`PeerInfo::require`](crate::PeerInfo::require) in force until its last clone is dropped.
#[derive(Clone)]
#[must_use = "the check ends when this is dropped"]
pub struct Condition {
    _check: Arc<Check>,
}

impl fmt::Debug for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Condition")
    }
}

struct Entry {
    check: Weak<Check>,
    evaluated_in: Option<u64>,
}

/// The conditions of one connection.
#[derive(Default)]
pub(crate) struct Conditions {
    entries: Mutex<Vec<Entry>>,
}

impl Conditions {
    pub(crate) fn add(&self, check: Arc<Check>) -> Condition {
        let mut entries = self.entries.lock();
        if entries.len() == entries.capacity() {
            entries.retain(|entry| entry.check.strong_count() > 0);
        }
        entries.push(Entry {
            check: Arc::downgrade(&check),
            evaluated_in: None,
        });
        Condition { _check: check }
    }

    pub(crate) fn evaluate(&self, round: u64) -> Result<(), String> {
        let mut due = Vec::new();
        for entry in self.entries.lock().iter_mut() {
            if entry.evaluated_in.replace(round) != Some(round) {
                due.extend(entry.check.upgrade());
            }
        }
        due.iter().try_for_each(|check| check())
    }
}
