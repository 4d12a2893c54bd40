//! Counts the failed puts and joins that the application has seen, so that a pipelined commit cannot pass an unseen one.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;

use ferrymq_proto::v1::Settlement;
use ferrymq_proto::v1::session_call::Call;

use crate::lock;

/// A counter for each open unit of work.
#[derive(Debug, Default)]
pub(super) struct FailuresSeen(Mutex<BTreeMap<Bytes, Arc<AtomicU32>>>);

impl FailuresSeen {
    /// Writes the count into a commit. For a put or join, returns the counter to raise when its error is read.
    pub(super) fn track(&self, call: &mut Call) -> Option<Arc<AtomicU32>> {
        let unit = match call {
            Call::Put(put) if !put.syncpoint.is_empty() => &put.syncpoint,
            Call::Settle(settle) if settle.settlement() == Settlement::Join => {
                &settle.unit_of_work_id
            }
            Call::Commit(commit) => {
                let seen = lock(&self.0).remove(&commit.unit_of_work_id);
                commit.failures_seen = seen.map(|seen| seen.load(Ordering::Relaxed));
                return None;
            }
            Call::Back(back) => {
                lock(&self.0).remove(&back.unit_of_work_id);
                return None;
            }
            _ => return None,
        };
        Some(lock(&self.0).entry(unit.clone()).or_default().clone())
    }
}
