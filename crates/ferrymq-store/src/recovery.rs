//! What a store holds, row by row: for an engine that is rebuilt, and for a dump.

use std::collections::BTreeMap;
use std::vec::IntoIter;

use prost::Message as _;
use xxhash_rust::xxh3::xxh3_64;

use ferrymq_proto::storage::{FormatError, LoggedSet, StoredRow};
use ferrymq_proto::storage_v1 as pb;
use ferrymq_types::{
    AccountEntry, BodyId, DeliveryCount, JobRow, MessageRow, ObjectId, Position, QueueRow,
    ReceiverRow, SenderRow, Sequence, StandingRow, SubscriptionRow, UnitOfWorkRow,
};

use crate::{
    RecordLog, Recovered, RowCounts, RowKey, RowState, RowStore, RowView, StoreError, Table,
    body::{format_error, read_payload, table_file},
    overlay::{BodyPlace, Ceilings, TableOverlay},
    rows::VisitRow,
    summaries::{Decoder, Span, Summarised},
};

/// A row of the store, without bodies. Counters come first, then queues, then messages in the order of queue and sequence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RecoveredRow {
    /// Numbers below these may have been used.
    Counters {
        /// Message sequences.
        sequence: Sequence,
        /// Body ids.
        body: BodyId,
    },
    /// A queue.
    Queue {
        /// Its id.
        queue: ObjectId,
        /// The row.
        row: QueueRow,
    },
    /// A message.
    Message {
        /// The queue.
        queue: ObjectId,
        /// Its place.
        sequence: Sequence,
        /// Everything but the body.
        row: Box<MessageRow>,
        /// How often it was shown under syncpoint without a commit (rule U14), and when it is delivered again.
        delivery: DeliveryCount,
    },
    /// A sending channel.
    Sender(Box<SenderRow>),
    /// A receiving channel.
    Receiver(Box<ReceiverRow>),
    /// A channel that an operator stopped, or that runs.
    Standing(StandingRow),
    /// The outcome of a unit of work.
    UnitOfWork(UnitOfWorkRow),
    /// An entry of the account.
    Account(Box<AccountEntry>),
    /// A redrive job.
    Job(Box<JobRow>),
    /// A durable subscription.
    Subscription(Box<SubscriptionRow>),
}

/// Takes the rows of a store that may have summaries.
pub trait RowVisitor {
    /// Takes a whole row.
    ///
    /// # Errors
    /// Any error ends the recovery.
    fn row(&mut self, row: RecoveredRow) -> Result<(), StoreError>;

    /// Whether no message of this queue may be abridged. It is asked after the rows of all queues.
    fn needs_whole_rows(&self, queue: ObjectId) -> bool;

    /// Takes a persistent message of which only these fields are known: both ids, the put and expiry times, priority, report options
    /// and body id. `body_length` includes the header. The row is reused, so only those fields may be changed.
    fn abridged(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        row: &mut MessageRow,
        delivery: DeliveryCount,
    );
}

/// For a store that is opened without an engine.
#[derive(Debug)]
pub struct IgnoreRows;

impl RowVisitor for IgnoreRows {
    fn row(&mut self, _: RecoveredRow) -> Result<(), StoreError> {
        Ok(())
    }

    fn needs_whole_rows(&self, _: ObjectId) -> bool {
        false
    }

    fn abridged(&mut self, _: ObjectId, _: Sequence, _: &mut MessageRow, _: DeliveryCount) {}
}

pub(crate) struct WholeRows<'a>(
    pub(crate) &'a mut dyn FnMut(RecoveredRow) -> Result<(), StoreError>,
);

impl RowVisitor for WholeRows<'_> {
    fn row(&mut self, row: RecoveredRow) -> Result<(), StoreError> {
        (self.0)(row)
    }

    fn needs_whole_rows(&self, _: ObjectId) -> bool {
        true
    }

    fn abridged(&mut self, _: ObjectId, _: Sequence, _: &mut MessageRow, _: DeliveryCount) {
        unreachable!("it needs whole rows");
    }
}

/// The keys from one on, and below another.
type Keys = (RowKey, Option<RowKey>);

const ALL_KEYS: Keys = (RowKey::EMPTY, None);

type Deliveries = BTreeMap<RowKey, DeliveryCount>;

fn message(
    key: RowKey,
    value: &[u8],
    deliveries: &Deliveries,
) -> Result<RecoveredRow, FormatError> {
    let (queue, sequence) = key.numbers().ok_or(FormatError::Missing("key"))?;
    Ok(RecoveredRow::Message {
        queue: ObjectId::new(queue),
        sequence: Sequence::new(sequence),
        row: Box::new(MessageRow::from_stored(value)?),
        delivery: deliveries.get(&key).cloned().unwrap_or_default(),
    })
}

/// Compares a row store with what the log knows of it (rules U12, U13).
///
/// # Errors
/// [`StoreError::Corrupt`] if it is behind its checkpoint, has another number of rows, or is ahead of the log.
pub fn compare_with_guard(
    name: &str,
    state: &RowState,
    recovered: &Recovered,
) -> Result<(), StoreError> {
    let guard = &recovered.guard;
    let what = if state.position < guard.checkpoint {
        format!(
            "it holds the checkpoint at position {}, but the journal expects {}; restore the \
             directory from a backup or a replica",
            state.position, guard.checkpoint
        )
    } else if state.position > recovered.last {
        format!(
            "it holds the checkpoint at position {}, the journal ends at {}: they do not belong together",
            state.position, recovered.last
        )
    } else if state.position == guard.checkpoint && state.counts != guard.counts {
        let differs = Table::ALL
            .iter()
            .find(|t| state.counts.get(**t) != guard.counts.get(**t));
        match differs {
            Some(table) => format!(
                "table {table} has {} rows, the journal counted {}",
                state.counts.get(*table),
                guard.counts.get(*table)
            ),
            None => "the row counts differ".to_owned(),
        }
    } else {
        return Ok(());
    };
    Err(StoreError::corrupt(name, None, what))
}

/// Gives the rows of a table with an overlay above it, and counts those of the table.
fn scan_merged(
    view: &dyn RowView,
    table: Table,
    (from, to): Keys,
    above: &TableOverlay,
    seen: &mut dyn FnMut(&RowKey),
    visit: &mut VisitRow<'_>,
) -> Result<(), StoreError> {
    let mut above = above
        .range(from..)
        .take_while(|(key, _)| to.is_none_or(|to| **key < to))
        .peekable();
    view.scan(table, &from, to.as_ref(), &mut |key, value| {
        seen(&key);
        while let Some((k, v)) = above.next_if(|(k, _)| **k < key) {
            if let Some(v) = v {
                visit(*k, v)?;
            }
        }
        match above.next_if(|(k, _)| **k == key) {
            Some((_, Some(newer))) => visit(key, newer),
            Some((_, None)) => Ok(()),
            None => visit(key, value),
        }
    })?;
    for (k, v) in above {
        if let Some(v) = v {
            visit(*k, v)?;
        }
    }
    Ok(())
}

/// Visits all rows but bodies.
pub(crate) struct Visit<'a, R: ?Sized> {
    pub(crate) rows: &'a R,
    pub(crate) view: &'a dyn RowView,
    /// The overlay of each table.
    pub(crate) above: [&'a TableOverlay; Table::COUNT],
    pub(crate) visit: &'a mut dyn RowVisitor,
    /// Rows that the row store has.
    pub(crate) counts: RowCounts,
    /// Of the row store.
    pub(crate) ceilings: Ceilings,
}

impl<R: RowStore + ?Sized> Visit<'_, R> {
    /// The overlay must have no key in any of `spans`. Those whose summaries are lost are removed.
    pub(crate) fn all(&mut self, spans: &mut Vec<Span>) -> Result<(), StoreError> {
        self.table(Table::Counters, |_, value| {
            let row = pb::Counters::decode(value)?;
            Ok(RecoveredRow::Counters {
                sequence: Sequence::new(row.sequence),
                body: BodyId::new(row.body),
            })
        })?;
        self.table(Table::Queues, |key, value| {
            Ok(RecoveredRow::Queue {
                queue: ObjectId::new(key.number().ok_or(FormatError::Missing("key"))?),
                row: QueueRow::from_stored(value)?,
            })
        })?;
        let mut counts = BTreeMap::new();
        self.scan(Table::DeliveryCounts, ALL_KEYS, |key, value| {
            counts.insert(key, DeliveryCount::from_stored(value)?);
            Ok(None)
        })?;
        self.messages(spans, &counts)?;
        self.table(Table::Senders, |_, value| {
            Ok(RecoveredRow::Sender(Box::new(SenderRow::from_stored(
                value,
            )?)))
        })?;
        self.table(Table::Receivers, |_, value| {
            Ok(RecoveredRow::Receiver(Box::new(ReceiverRow::from_stored(
                value,
            )?)))
        })?;
        self.table(Table::Standings, |_, value| {
            Ok(RecoveredRow::Standing(StandingRow::from_stored(value)?))
        })?;
        self.table(Table::UnitsOfWork, |_, value| {
            Ok(RecoveredRow::UnitOfWork(UnitOfWorkRow::from_stored(value)?))
        })?;
        self.table(Table::Accounts, |_, value| {
            Ok(RecoveredRow::Account(Box::new(AccountEntry::from_stored(
                value,
            )?)))
        })?;
        self.table(Table::Jobs, |_, value| {
            Ok(RecoveredRow::Job(Box::new(JobRow::from_stored(value)?)))
        })?;
        self.table(Table::Subscriptions, |_, value| {
            let row = SubscriptionRow::from_stored(value)?;
            Ok(RecoveredRow::Subscription(Box::new(row)))
        })
    }

    fn messages(
        &mut self,
        spans: &mut Vec<Span>,
        deliveries: &Deliveries,
    ) -> Result<(), StoreError> {
        let decode = |key, value: &[u8]| message(key, value, deliveries).map(Some);
        let mut from = RowKey::EMPTY;
        for span in std::mem::take(spans) {
            if let Some(checksum) = span.checksum
                && !self.visit.needs_whole_rows(ObjectId::new(span.queue))
            {
                let summary = self
                    .rows
                    .summary_files()
                    .and_then(|files| files.load(checksum));
                let Some(summary) = summary.filter(|bytes| xxh3_64(bytes) == checksum) else {
                    continue;
                };
                if from < span.start() {
                    self.scan(Table::Messages, (from, Some(span.start())), decode)?;
                }
                self.summary(&span, &summary, deliveries)?;
                from = span.end();
            }
            spans.push(span);
        }
        self.scan(Table::Messages, (from, None), decode)
    }

    /// Its messages are counted like rows, so a summary that decodes to another number fails the recovery.
    fn summary(
        &mut self,
        span: &Span,
        summary: &[u8],
        deliveries: &Deliveries,
    ) -> Result<(), StoreError> {
        let (queue, mut last) = (ObjectId::new(span.queue), Sequence::ZERO);
        let has_deliveries = deliveries.range(span.start()..span.end()).next().is_some();
        let mut decoder = Decoder::new(summary);
        while let Some((sequence, summarised)) = decoder.message() {
            let key = || RowKey::message(queue, sequence);
            match summarised {
                Summarised::Abridged(row) => {
                    let delivery = has_deliveries.then(|| deliveries.get(&key())).flatten();
                    self.visit.abridged(
                        queue,
                        sequence,
                        row,
                        delivery.cloned().unwrap_or_default(),
                    );
                }
                Summarised::Whole(value) => {
                    let row = message(key(), value, deliveries)
                        .map_err(|e| format_error(self.rows, Table::Messages, &key(), e))?;
                    self.visit.row(row)?;
                }
            }
            self.counts.increment(Table::Messages);
            last = sequence;
        }
        self.ceilings
            .raise(Table::Messages, &RowKey::message(queue, last));
        Ok(())
    }

    fn table(
        &mut self,
        table: Table,
        decode: impl Fn(RowKey, &[u8]) -> Result<RecoveredRow, FormatError>,
    ) -> Result<(), StoreError> {
        self.scan(table, ALL_KEYS, |key, value| decode(key, value).map(Some))
    }

    fn scan(
        &mut self,
        table: Table,
        keys: Keys,
        mut decode: impl FnMut(RowKey, &[u8]) -> Result<Option<RecoveredRow>, FormatError>,
    ) -> Result<(), StoreError> {
        let above = self.above[table.index()];
        let (counts, ceilings) = (&mut self.counts, &mut self.ceilings);
        let mut seen = |key: &RowKey| {
            counts.increment(table);
            ceilings.raise(table, key);
        };
        let (rows, visit) = (self.rows, &mut self.visit);
        scan_merged(
            self.view,
            table,
            keys,
            above,
            &mut seen,
            &mut |key, value| match decode(key, value)
                .map_err(|e| format_error(rows, table, &key, e))?
            {
                Some(row) => visit.row(row),
                None => Ok(()),
            },
        )
    }
}

/// Checks that a row store has as many rows as it says. Bodies are not counted: reading all of them would take as long as the
/// store is large; one that is missing is noticed when it is fetched.
pub(crate) fn compare_counts<R: RowStore>(
    rows: &R,
    state: &RowState,
    found: &RowCounts,
) -> Result<(), StoreError> {
    for table in Table::ALL.into_iter().filter(|t| *t != Table::Bodies) {
        let (expected, found) = (state.counts_now.get(table), found.get(table));
        if expected != found {
            return Err(StoreError::corrupt(
                table_file(rows, table),
                None,
                format!("it has {found} rows, {expected} were written"),
            ));
        }
    }
    Ok(())
}

/// Takes a write set and, in order, the places of its bodies.
pub(crate) type ApplyWriteSet<'a> =
    dyn FnMut(LoggedSet, &mut IntoIter<(BodyId, BodyPlace)>) -> Result<(), StoreError> + 'a;

/// Gives the write sets that the log holds after `position`.
pub(crate) fn replay<L: RecordLog>(
    log: &L,
    position: Position,
    apply: &mut ApplyWriteSet<'_>,
) -> Result<(), StoreError> {
    let reader = log.reader();
    log.replay(position, &mut |record| {
        let (sets, bodies) = read_payload(&record, &reader)?;
        let mut bodies = bodies.into_iter();
        sets.into_iter().try_for_each(|set| apply(set, &mut bodies))
    })
}
