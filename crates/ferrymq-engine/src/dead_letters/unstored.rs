//! Persistent messages that left a temporary queue while the journal was full, and are still in memory only.

use std::time::Duration;

use ferrymq_types::{ObjectId, Sequence, Timestamp};

use super::{DeadLetters, is_open_to_rules};
use crate::catalog::Catalog;
use crate::limits::SELECTION_ROWS_MAX;
use crate::queues::Queues;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

impl DeadLetters {
    pub(crate) fn store_later(&mut self, queue: ObjectId, sequence: Sequence) {
        self.unstored.insert(sequence, queue);
    }

    pub(crate) fn retry_storing(&mut self, now: Timestamp) {
        self.retry_poison_at(now.saturating_add(RETRY_INTERVAL));
    }

    /// The next ones that can be stored now. Each is listed until it has left its position.
    pub(crate) fn next_unstored(
        &mut self,
        catalog: &Catalog,
        queues: &Queues,
        now: Timestamp,
    ) -> Vec<(ObjectId, Sequence)> {
        if !self.unstored.is_empty() {
            self.retry_storing(now);
        }
        if !catalog.puts_allowed() {
            return Vec::new();
        }
        let all = self
            .unstored
            .iter()
            .map(|(sequence, queue)| (*queue, *sequence));
        all.filter(|&(queue, sequence)| {
            queues
                .entry(queue, sequence)
                .is_some_and(|entry| is_open_to_rules(&entry))
        })
        .take(SELECTION_ROWS_MAX)
        .collect()
    }
}
