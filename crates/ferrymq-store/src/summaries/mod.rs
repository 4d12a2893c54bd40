//! Summaries of stored messages, which spare recovery the rows of a deep queue.
//!
//! Invariants:
//! - Spans are in the order of their keys, and do not overlap. A span is dropped before any row in its range changes.
//! - The list of spans is written in the last batch of a checkpoint, and again after its sweep. It holds for that checkpoint only.
//! - A sweep reads only the rows of a complete checkpoint.
//! - A summary is used only if it has the checksum that the list names. Otherwise its rows are read, so it needs no sync.

mod format;
mod list;
mod sweep;

use std::collections::BTreeSet;

use bytes::Bytes;

use ferrymq_types::MessageRow;

use crate::overlay::TableOverlay;
use crate::{RowBatch, RowKey, RowState, RowStore, StoreError};
use sweep::Sweep;

pub(crate) use format::{Decoder, Summarised};
pub(crate) use list::Span;

/// Where a row store keeps summaries. Any of them may be lost or damaged at any time.
pub trait SummaryFiles {
    /// The last [list](crate::RowBatch::summary_list) before the store was opened. `None` also if the stored messages may be
    /// damaged: recovery must then read them, and report it (invariant S3).
    fn list(&self) -> Option<Bytes>;

    /// A summary, if it can be read.
    fn load(&self, name: u64) -> Option<Vec<u8>>;

    /// Whether another summary would leave the disk space that checkpoints need.
    fn has_room(&self) -> bool;

    /// Stores a summary, and says whether it did.
    fn save(&self, name: u64, summary: &[u8]) -> bool;

    /// Removes all other summaries.
    fn retain(&self, names: &BTreeSet<u64>);
}

/// Which messages are summarised, and how many together.
#[derive(Debug, Clone, Copy)]
pub struct SummaryOptions {
    can_abridge: fn(&MessageRow) -> bool,
    rule: u32,
    /// Rows of a span at most. It has at least half as many.
    span_rows: u64,
    /// Rows that may stay without a span, because recovery reads so many quickly.
    slack_rows: u64,
    /// A store with fewer messages gets no new summaries, so that a passing backlog does not pay for them.
    messages_min: u64,
}

impl SummaryOptions {
    /// `can_abridge` says whether an [abridged row](crate::RowVisitor::abridged) is enough. `rule` is its version: summaries that
    /// were made under another are ignored.
    #[must_use]
    pub fn new(can_abridge: fn(&MessageRow) -> bool, rule: u32) -> Self {
        Self {
            can_abridge,
            rule,
            span_rows: 8 * 1024,
            slack_rows: 128 * 1024,
            messages_min: 512 * 1024,
        }
    }

    /// For tests: summarises even the smallest store, in spans of this many rows.
    #[must_use]
    pub fn tiny(self, span_rows: u8) -> Self {
        Self {
            span_rows: span_rows.max(1).into(),
            slack_rows: 0,
            messages_min: 0,
            ..self
        }
    }
}

#[derive(Debug)]
pub(crate) struct Summaries {
    options: SummaryOptions,
    spans: Vec<Span>,
    /// The rows that a sweep may read, while one is due.
    budget: Option<u64>,
    /// Where the current pass goes on.
    cursor: Option<RowKey>,
    /// Rows that the current or last pass could not summarise. They are no reason for another.
    skipped: u64,
}

impl Summaries {
    /// `replayed` has all changes since the checkpoint, so it includes those that an interrupted checkpoint has written.
    pub(crate) fn open(
        options: SummaryOptions,
        files: &dyn SummaryFiles,
        state: &RowState,
        replayed: &TableOverlay,
    ) -> Self {
        let spans = files
            .list()
            .and_then(|bytes| list::decode(options.rule, state, &bytes));
        let mut summaries = Self {
            options,
            spans: spans.unwrap_or_default(),
            budget: None,
            cursor: None,
            skipped: 0,
        };
        summaries.invalidate(replayed);
        summaries
    }

    /// For recovery, which removes the spans whose summaries are lost.
    pub(crate) fn spans_mut(&mut self) -> &mut Vec<Span> {
        &mut self.spans
    }

    /// Drops the spans in which rows change.
    pub(crate) fn invalidate(&mut self, changes: &TableOverlay) {
        self.budget = None;
        self.spans = self.unchanged_by(changes);
    }

    /// The spans in which no row changes.
    pub(crate) fn unchanged_by(&self, changes: &TableOverlay) -> Vec<Span> {
        let is_unchanged = |span: &Span| {
            let next = changes.range(span.start()..).next();
            next.is_none_or(|(key, _)| *key >= span.end())
        };
        self.spans.iter().copied().filter(is_unchanged).collect()
    }

    /// Drops all spans, because the rows were replaced.
    pub(crate) fn clear(&mut self) {
        (self.spans, self.budget, self.cursor, self.skipped) = (Vec::new(), None, None, 0);
    }

    /// Follows a complete checkpoint. If enough of its `messages` lack a span, a sweep may read somewhat more rows than it has put.
    pub(crate) fn checkpointed(
        &mut self,
        files: &dyn SummaryFiles,
        changes: &TableOverlay,
        messages: u64,
    ) {
        files.retain(&self.spans.iter().filter_map(|span| span.checksum).collect());
        let uncovered = messages.saturating_sub(self.spans.iter().map(|span| span.rows).sum());
        self.skipped = self.skipped.min(uncovered);
        if messages >= self.options.messages_min
            && uncovered > self.skipped + self.options.slack_rows
            && files.has_room()
        {
            let puts = changes.iter().filter(|(_, row)| row.is_some()).count() as u64;
            // A drain or a purge would soon remove the rows.
            let is_draining = changes.iter().count() as u64 > puts * 3;
            self.budget = (!is_draining).then_some(puts + puts / 4 + self.options.slack_rows + 1);
        }
    }

    pub(crate) const fn is_sweep_due(&self) -> bool {
        self.budget.is_some()
    }

    /// Unreadable rows stay without a span, so the next start reports them.
    pub(crate) fn sweep(&mut self, rows: &impl RowStore) -> Result<(), StoreError> {
        let Some((budget, files)) = self.budget.take().zip(rows.summary_files()) else {
            return Ok(());
        };
        let mut sweep = Sweep::new(self.options, files, budget);
        if self.cursor.is_none() {
            self.skipped = 0;
        }
        let from = self.cursor.take().unwrap_or(RowKey::EMPTY);
        rows.view(&mut |view| {
            self.cursor = sweep.run(view, &self.spans, from)?;
            Ok(())
        })?;
        let (made, skipped) = sweep.finish();
        self.skipped += skipped;
        if made.is_empty() {
            return Ok(());
        }
        self.spans.extend(made);
        self.spans.sort_by_key(Span::start);
        let (state, mut batch) = (rows.state()?, RowBatch::default());
        batch.set_summary_list(self.list(&state));
        rows.write(&batch, &state)?;
        rows.flush()
    }

    /// The list for the checkpoint that ends with `state`.
    pub(crate) fn list(&self, state: &RowState) -> Bytes {
        list::encode(self.options.rule, state, self.spans.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RecordLog as _;
    use crate::memory::{MemoryDisk, MemoryOptions};

    #[test]
    fn only_a_very_deep_store_is_swept() {
        let disk = MemoryDisk::new();
        let log = disk.open_log(MemoryOptions::default());
        let rows = disk.open_rows(log.recovered()).unwrap();
        let (options, changes) = (SummaryOptions::new(|_| true, 1), TableOverlay::default());
        let mut summaries = Summaries::open(options, &rows, &rows.state().unwrap(), &changes);
        for (messages, is_due) in [(500_000, false), (2_000_000, true)] {
            summaries.checkpointed(&rows, &changes, messages);
            assert_eq!(summaries.is_sweep_due(), is_due);
        }
    }
}
