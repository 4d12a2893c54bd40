//! Summarises stored messages that no span covers.

use xxhash_rust::xxh3::xxh3_64;

use ferrymq_proto::storage::StoredRow as _;
use ferrymq_types::MessageRow;

use super::format::Encoder;
use super::{Span, SummaryFiles, SummaryOptions};
use crate::{RowKey, RowView, StoreError, Table};

/// The bytes of whole rows that a summary may have for each of its messages.
const WHOLE_BYTES_PER_ROW: u64 = 64;

/// One checkpoint's part of a pass over the table of messages.
pub(super) struct Sweep<'a> {
    files: &'a dyn SummaryFiles,
    options: SummaryOptions,
    /// Rows that it may still read. It always finishes its span.
    budget: u64,
    span: Span,
    encoder: Encoder,
    whole_bytes: u64,
    made: Vec<Span>,
    skipped: u64,
}

impl<'a> Sweep<'a> {
    pub(super) fn new(options: SummaryOptions, files: &'a dyn SummaryFiles, budget: u64) -> Self {
        Self {
            files,
            options,
            budget,
            span: Span::default(),
            encoder: Encoder::default(),
            whole_bytes: 0,
            made: Vec::new(),
            skipped: 0,
        }
    }

    /// Reads the gaps between `spans`. Returns the key at which to go on, or `None` at the end of the table.
    pub(super) fn run(
        &mut self,
        view: &dyn RowView,
        spans: &[Span],
        mut from: RowKey,
    ) -> Result<Option<RowKey>, StoreError> {
        for span in spans {
            if from < span.start()
                && let Some(next) = self.gap(view, from, Some(span))?
            {
                return Ok(Some(next));
            }
            from = from.max(span.end());
        }
        self.gap(view, from, None)
    }

    /// The new spans, and the number of rows in runs that were too short for one.
    pub(super) fn finish(self) -> (Vec<Span>, u64) {
        (self.made, self.skipped)
    }

    /// Neighbouring spans of a queue are made to touch, so that recovery need not search between them.
    fn gap(
        &mut self,
        view: &dyn RowView,
        from: RowKey,
        next: Option<&Span>,
    ) -> Result<Option<RowKey>, StoreError> {
        let (queue, sequence) = from.numbers().unwrap_or_default();
        self.begin_span(queue, sequence);
        let (to, mut paused_at) = (next.map(Span::start), None);
        let ended = || StoreError::Failed {
            cause: "the scan for summaries ended early".to_owned(),
        };
        let scanned = view.scan(Table::Messages, &from, to.as_ref(), &mut |key, stored| {
            let (queue, sequence) = key.numbers().ok_or_else(ended)?;
            if queue != self.span.queue {
                self.begin_span(queue, sequence);
            } else if self.span.rows == self.options.span_rows {
                self.begin_span(queue, self.span.to);
            }
            if self.span.rows == 0 && self.budget == 0 {
                paused_at = Some(self.span.start());
                return Err(ended());
            }
            self.add(sequence, stored).ok_or_else(ended)
        });
        if paused_at.is_none() {
            scanned?;
            if let Some(next) = next.filter(|next| next.queue == self.span.queue) {
                self.span.to = next.from;
            }
            self.end_span();
        }
        Ok(paused_at)
    }

    /// `None` if the row is unreadable.
    fn add(&mut self, sequence: u64, stored: &[u8]) -> Option<()> {
        self.budget = self.budget.saturating_sub(1);
        self.span.rows += 1;
        self.span.to = sequence.checked_add(1)?;
        if self.is_worthwhile() {
            let row = MessageRow::from_stored(stored).ok()?;
            if !(self.options.can_abridge)(&row) || self.encoder.abridged(sequence, &row).is_none()
            {
                self.whole_bytes += stored.len() as u64;
                self.encoder.whole(sequence, stored);
            }
        }
        Some(())
    }

    fn is_worthwhile(&self) -> bool {
        self.whole_bytes <= self.options.span_rows * WHOLE_BYTES_PER_ROW
    }

    fn begin_span(&mut self, queue: u64, from: u64) {
        self.end_span();
        (self.span.queue, self.span.from) = (queue, from);
    }

    fn end_span(&mut self) {
        let mut span = std::mem::take(&mut self.span);
        let bytes = std::mem::take(&mut self.encoder).into_bytes();
        if span.rows * 2 < self.options.span_rows {
            self.skipped += span.rows;
        } else if self.is_worthwhile() {
            let checksum = xxh3_64(&bytes);
            span.checksum = Some(checksum);
            if self.files.has_room() && self.files.save(checksum, &bytes) {
                self.made.push(span);
            }
        } else {
            self.made.push(span);
        }
        self.whole_bytes = 0;
    }
}
