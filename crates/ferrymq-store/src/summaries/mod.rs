//! Summaries of stored messages, which spare recovery the rows of a deep queue.
//!
//! Invariants:
//! - Spans are in the order of their keys, and do not overlap. A span is dropped before any row in its range changes.
//! - The list of spans is written in the last batch of a checkpoint, and holds for that checkpoint only.
//! - A summary is used only if it has the checksum that the list names. Otherwise its rows are read, so it needs no sync.
//! - A summary that cannot be made or written fails no checkpoint.

mod format;
mod list;
mod sweep;

use std::collections::BTreeSet;

use bytes::Bytes;

use ferrymq_types::MessageRow;

use crate::overlay::TableOverlay;
use crate::{RowKey, RowState, RowStore};
use sweep::{Summary, Sweep};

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
        }
    }

    /// For tests: summarises even the smallest store, in spans of this many rows.
    #[must_use]
    pub fn tiny(self, span_rows: u8) -> Self {
        Self {
            span_rows: span_rows.max(1).into(),
            slack_rows: 0,
            ..self
        }
    }
}

#[derive(Debug)]
pub(crate) struct Summaries {
    options: SummaryOptions,
    spans: Vec<Span>,
    /// Those of the running checkpoint.
    pending: Vec<Summary>,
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
            pending: Vec::new(),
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

    /// Drops the spans in which rows change, and those of a failed checkpoint.
    pub(crate) fn invalidate(&mut self, changes: &TableOverlay) {
        self.pending.clear();
        self.spans.retain(|span| {
            let next = changes.range(span.start()..).next();
            next.is_none_or(|(key, _)| *key >= span.end())
        });
    }

    /// Whether enough of the stored messages lack a span.
    pub(crate) fn is_sweep_due(&mut self, messages: u64) -> bool {
        let uncovered = messages.saturating_sub(self.spans.iter().map(|span| span.rows).sum());
        self.skipped = self.skipped.min(uncovered);
        uncovered > self.skipped + self.options.slack_rows
    }

    /// Summarises somewhat more rows than the checkpoint has put, so that it catches up. All `changes` must be written.
    pub(crate) fn sweep(&mut self, rows: &impl RowStore, changes: &TableOverlay) {
        let puts = changes.iter().filter(|(_, row)| row.is_some()).count() as u64;
        // A drain or a purge would soon remove the rows.
        let is_draining = changes.iter().count() as u64 > puts * 3;
        if is_draining || !rows.summary_files().is_some_and(|files| files.has_room()) {
            return;
        }
        let mut sweep = Sweep::new(self.options, puts + puts / 4 + self.options.slack_rows + 1);
        if self.cursor.is_none() {
            self.skipped = 0;
        }
        let from = self.cursor.take().unwrap_or(RowKey::EMPTY);
        let swept = rows.view(&mut |view| {
            self.cursor = sweep.run(view, &self.spans, from)?;
            Ok(())
        });
        // Unreadable rows stay without a span, so the next start reports them.
        if swept.is_ok() {
            let (made, skipped) = sweep.finish();
            self.pending = made;
            self.skipped += skipped;
        }
    }

    /// The list for the checkpoint that ends with `state`.
    pub(crate) fn list(&self, state: &RowState) -> Bytes {
        let mut spans = self.spans.clone();
        spans.extend(self.pending.iter().map(|(span, _)| *span));
        spans.sort_by_key(Span::start);
        list::encode(self.options.rule, state, spans)
    }

    /// Follows a complete checkpoint, whose disk space the summaries could otherwise take.
    pub(crate) fn save(&mut self, files: &dyn SummaryFiles) {
        for (span, bytes) in self.pending.drain(..) {
            if span
                .checksum
                .is_none_or(|name| files.has_room() && files.save(name, &bytes))
            {
                self.spans.push(span);
            }
        }
        self.spans.sort_by_key(Span::start);
        files.retain(&self.spans.iter().filter_map(|span| span.checksum).collect());
    }
}
