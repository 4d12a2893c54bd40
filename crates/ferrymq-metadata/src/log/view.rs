//! Reads the Raft log without Raft's help.

use std::sync::Arc;

use openraft::EntryPayload;
use parking_lot::Mutex;

use super::Contents;
use crate::types::Entry;
use ferrymq_raft::{LogId, Vote};

/// A read-only handle of the log.
#[derive(Debug)]
pub(crate) struct LogView(pub(super) Arc<Mutex<Contents>>);

impl LogView {
    /// The durable vote, and the last entry whether it is synced or not.
    pub(crate) fn position(&self) -> (Option<Vote>, Option<LogId>) {
        let contents = self.0.lock();
        (contents.vote, contents.last())
    }

    /// Whether the log has the entry, or has purged its index.
    pub(crate) fn has(&self, id: LogId) -> bool {
        self.0.lock().has(id)
    }

    /// The first of a leader's entries that differs from a committed entry of this log. `previous` precedes `entries`, and `applied`
    /// is the state machine's last entry. A deposed leader contradicts nothing, because it may lack committed entries.
    pub(crate) fn contradiction(
        &self,
        leader: Vote,
        previous: Option<LogId>,
        entries: &[Entry],
        applied: Option<LogId>,
    ) -> Option<LogId> {
        let contents = self.0.lock();
        let is_current = contents.vote.is_none_or(|own| leader >= own);
        let committed = contents.committed.max(applied).filter(|_| is_current)?;
        let sent = entries.iter().map(|e| (e.log_id, Some(&e.payload)));
        let sent = previous.map(|id| (id, None)).into_iter().chain(sent);
        sent.take_while(|(id, _)| id.index <= committed.index)
            .find(|(id, payload)| match contents.entries.get(&id.index) {
                Some(own) => match (&own.payload, payload) {
                    (EntryPayload::Normal(own), Some(EntryPayload::Normal(sent)))
                        if own != sent =>
                    {
                        true
                    }
                    _ => own.log_id != *id,
                },
                // Of the purged entries only the last is known. Terms never fall along a log.
                None => contents.purged.is_some_and(|purged| {
                    (id.index == purged.index && *id != purged)
                        || (id.index < purged.index && *id > purged)
                }),
            })
            .map(|(id, _)| id)
    }
}
