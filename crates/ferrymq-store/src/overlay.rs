//! What the log holds and the row store does not yet: the net effect of the write sets since the last checkpoint.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};
use std::ops::RangeFrom;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use ferrymq_types::{BodyId, Position};

use crate::{RowKey, Table, body::Places, runs::Runs};

/// Where a young body is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct BodyPlace {
    pub(crate) places: Places,
    /// XXH3-64 of its bytes.
    pub(crate) checksum: u64,
}

/// One change of a row, ready to be applied.
#[derive(Debug, Clone)]
pub(crate) enum RowChange {
    Put(Table, RowKey, Bytes),
    Delete(Table, RowKey),
    PutBody(BodyId, BodyPlace),
    DeleteBody(BodyId),
}

/// Rows of one table; `None` is a row that is deleted and may exist below.
#[derive(Debug, Clone, Default)]
pub(crate) struct TableOverlay {
    /// Of a table whose key is a queue and a sequence number.
    by_sequence: Runs<RowKey, Option<Bytes>>,
    /// Of any other table.
    by_key: BTreeMap<RowKey, Option<Bytes>>,
}

impl TableOverlay {
    pub(crate) fn get(&self, key: &RowKey) -> Option<&Option<Bytes>> {
        self.by_sequence.get(key).or_else(|| self.by_key.get(key))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&RowKey, &Option<Bytes>)> + Clone {
        self.by_sequence.iter().chain(&self.by_key)
    }

    pub(crate) fn range(
        &self,
        from: RangeFrom<RowKey>,
    ) -> impl Iterator<Item = (&RowKey, &Option<Bytes>)> {
        let by_key = self.by_key.range(from.clone());
        self.by_sequence.range(from).chain(by_key)
    }

    /// Sets the entry of a row, or removes it if that is `None`. Returns the old entry.
    fn set(
        &mut self,
        table: Table,
        key: RowKey,
        entry: Option<Option<Bytes>>,
    ) -> Option<Option<Bytes>> {
        match (
            matches!(table, Table::Messages | Table::DeliveryCounts),
            entry,
        ) {
            (true, Some(entry)) => self.by_sequence.insert(key, entry),
            (true, None) => self.by_sequence.remove(&key),
            (false, Some(entry)) => self.by_key.insert(key, entry),
            (false, None) => self.by_key.remove(&key),
        }
    }

    fn iter_mut_from(
        &mut self,
        from: Option<RowKey>,
    ) -> impl Iterator<Item = (&RowKey, &mut Option<Bytes>)> {
        let by_key = self
            .by_key
            .range_mut((from.map_or(Unbounded, Included), Unbounded));
        self.by_sequence.iter_mut_from(from).chain(by_key)
    }
}

/// The highest numbers that rows of a table have, per queue: a row with a higher number is surely not there.
///
/// Most messages are put with a number that is new to their queue and leave before a checkpoint. This tells so without asking
/// the row store, and so neither a row nor a deletion of it ever gets there.
#[derive(Debug, Clone, Default)]
pub(crate) struct Ceilings {
    /// Nothing is known: every row may be there.
    pub(crate) unknown: bool,
    highest: BTreeMap<(Table, u64), u64>,
}

impl Ceilings {
    pub(crate) fn unknown() -> Self {
        Self {
            unknown: true,
            highest: BTreeMap::new(),
        }
    }

    fn numbers(table: Table, key: &RowKey) -> Option<(u64, u64)> {
        match table {
            Table::Messages | Table::DeliveryCounts => key.numbers(),
            Table::Bodies | Table::Accounts => key.number().map(|n| (0, n)),
            Table::Queues
            | Table::Counters
            | Table::Senders
            | Table::Receivers
            | Table::UnitsOfWork
            | Table::Standings
            | Table::Jobs
            | Table::Subscriptions => None,
        }
    }

    pub(crate) fn raise(&mut self, table: Table, key: &RowKey) {
        if let Some((group, number)) = Self::numbers(table, key) {
            let highest = self.highest.entry((table, group)).or_insert(number);
            *highest = (*highest).max(number);
        }
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        self.unknown |= other.unknown;
        for (group, number) in &other.highest {
            let highest = self.highest.entry(*group).or_insert(*number);
            *highest = (*highest).max(*number);
        }
    }

    pub(crate) fn may_contain(&self, table: Table, key: &RowKey) -> bool {
        if self.unknown {
            return true;
        }
        Self::numbers(table, key).is_none_or(|(group, number)| {
            self.highest
                .get(&(table, group))
                .is_some_and(|h| number <= *h)
        })
    }
}

/// The net effect of some write sets.
#[derive(Debug, Clone, Default)]
pub(crate) struct Overlay {
    tables: [TableOverlay; Table::COUNT],
    pub(crate) bodies: Runs<BodyId, Option<BodyPlace>>,
    /// Of the rows that were put here.
    pub(crate) ceilings: Ceilings,
    pub(crate) backlog: CheckpointBacklog,
    /// Bytes of all rows.
    row_bytes: usize,
    /// Bytes of the buffers of which rows may be slices, without those that the rows are leaving.
    buffer_bytes: usize,
    /// While rows move to new buffers: the index of the next row's table, and its key unless it is the first.
    moving: Option<(usize, Option<RowKey>)>,
}

/// The changes that checkpoints have yet to write to the row store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CheckpointBacklog {
    /// Estimate of the disk space that they need, in bytes, before compression.
    pub bytes: u64,
    /// Deletions of bodies among them.
    pub deleted_bodies: u64,
    /// Deletions of messages among them.
    pub deleted_messages: u64,
}

/// Disk space for the key, checksum and index entry of a row, or for a deletion, in bytes.
const ROW_OVERHEAD: u64 = 40;

/// Rows may keep buffers of this many times their own bytes in memory, and [`BUFFER_SLACK_BYTES`] more.
const BUFFER_FACTOR: usize = 3;

const BUFFER_SLACK_BYTES: usize = 2 * 1024 * 1024;

/// Rows that move after each batch, in bytes with [`ROW_OVERHEAD`]. A large batch moves more, so that the move outruns new rows.
const MOVED_BYTES: usize = 128 * 1024;

impl Overlay {
    pub(crate) fn table(&self, table: Table) -> &TableOverlay {
        &self.tables[table.index()]
    }

    /// Counts a buffer of which the latest rows are slices. When the buffers are mostly unused, the remaining rows move to new ones,
    /// a page with each call.
    pub(crate) fn count_buffer(&mut self, bytes: usize) {
        self.buffer_bytes += bytes;
        if self.moving.is_none()
            && self.buffer_bytes > self.row_bytes * BUFFER_FACTOR + BUFFER_SLACK_BYTES
        {
            (self.moving, self.buffer_bytes) = (Some((0, None)), 0);
        }
        let Some((first, mut from)) = self.moving.take() else {
            return;
        };
        let mut room = (MOVED_BYTES + bytes * (BUFFER_FACTOR + 1)) as u64;
        let mut page: Vec<&mut Bytes> = Vec::new();
        'tables: for (index, table) in self.tables.iter_mut().enumerate().skip(first) {
            for (key, row) in table.iter_mut_from(from.take()) {
                if room == 0 {
                    self.moving = Some((index, Some(*key)));
                    break 'tables;
                }
                room =
                    room.saturating_sub(ROW_OVERHEAD + row.as_ref().map_or(0, Bytes::len) as u64);
                page.extend(row.as_mut());
            }
        }
        let mut buffer = BytesMut::with_capacity(page.iter().map(|row| row.len()).sum());
        self.buffer_bytes += buffer.capacity();
        for row in page {
            buffer.extend_from_slice(row);
            *row = buffer.split().freeze();
        }
    }

    fn apply(&mut self, change: RowChange, below: &Ceilings) {
        match change {
            RowChange::Put(table, key, value) => {
                self.ceilings.raise(table, &key);
                self.set_row(table, key, Some(Some(value)));
            }
            RowChange::Delete(table, key) => {
                self.set_row(table, key, below.may_contain(table, &key).then_some(None));
            }
            RowChange::PutBody(id, place) => {
                self.ceilings.raise(Table::Bodies, &RowKey::body(id, 0));
                self.set_body(id, Some(Some(place)));
            }
            RowChange::DeleteBody(id) => {
                let is_below = below.may_contain(Table::Bodies, &RowKey::body(id, 0));
                self.set_body(id, is_below.then_some(None));
            }
        }
    }

    /// Sets the entry of a row; `None` removes the entry.
    fn set_row(&mut self, table: Table, key: RowKey, entry: Option<Option<Bytes>>) {
        let length = |row: &Option<Bytes>| row.as_ref().map_or(0, Bytes::len);
        if let Some(added) = entry.as_ref().map(length) {
            self.row_bytes += added;
            self.backlog.bytes += ROW_OVERHEAD + added as u64;
        }
        let deletions = |entry: &Option<Option<Bytes>>| {
            u64::from(table == Table::Messages && matches!(entry, Some(None)))
        };
        self.backlog.deleted_messages += deletions(&entry);
        let old = self.tables[table.index()].set(table, key, entry);
        self.backlog.deleted_messages -= deletions(&old);
        if let Some(removed) = old.as_ref().map(length) {
            self.row_bytes -= removed;
            self.backlog.bytes -= ROW_OVERHEAD + removed as u64;
        }
    }

    /// Sets the entry of a body; `None` removes the entry.
    fn set_body(&mut self, id: BodyId, entry: Option<Option<BodyPlace>>) {
        let bytes = |body: &Option<BodyPlace>| {
            ROW_OVERHEAD + body.as_ref().map_or(0, |b| b.places.length())
        };
        self.backlog.bytes += entry.as_ref().map_or(0, bytes);
        self.backlog.deleted_bodies += u64::from(matches!(entry, Some(None)));
        let old = match entry {
            Some(entry) => self.bodies.insert(id, entry),
            None => self.bodies.remove(&id),
        };
        self.backlog.bytes -= old.as_ref().map_or(0, bytes);
        self.backlog.deleted_bodies -= u64::from(matches!(old, Some(None)));
    }

    /// Applies a later overlay. Its deletions stay: a failed checkpoint may have written the rows.
    fn absorb(&mut self, later: &Self) {
        self.ceilings.merge(&later.ceilings);
        for table in Table::ALL {
            for (key, row) in later.table(table).iter() {
                self.set_row(table, *key, Some(row.clone()));
            }
        }
        for (id, body) in later.bodies.iter() {
            self.set_body(*id, Some(body.clone()));
        }
        self.count_buffer(later.buffer_bytes);
    }
}

/// An overlay whose checkpoint is under way.
#[derive(Debug, Clone)]
pub(crate) struct Frozen {
    pub(crate) overlay: Overlay,
    /// Who survives is judged as of here (rule U1).
    pub(crate) position: Position,
    /// Of the rows below it.
    pub(crate) below: Ceilings,
}

/// The overlays above the row store.
#[derive(Debug, Default)]
pub(crate) struct Layers {
    pub(crate) active: Overlay,
    pub(crate) frozen: Option<Arc<Frozen>>,
    /// Of everything under `active`.
    pub(crate) below: Ceilings,
    /// The last write set that is in here.
    pub(crate) position: Position,
}

/// What the overlays say of a row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Found<T> {
    Here(T),
    Deleted,
    Below,
}

impl Layers {
    pub(crate) fn apply(&mut self, change: RowChange) {
        self.active.apply(change, &self.below);
    }

    fn overlays(&self) -> impl Iterator<Item = &Overlay> {
        core::iter::once(&self.active).chain(self.frozen.as_deref().map(|f| &f.overlay))
    }

    pub(crate) fn row(&self, table: Table, key: &RowKey) -> Found<Bytes> {
        match self.overlays().find_map(|o| o.table(table).get(key)) {
            Some(Some(value)) => Found::Here(value.clone()),
            Some(None) => Found::Deleted,
            None => Found::Below,
        }
    }

    pub(crate) fn body(&self, id: BodyId) -> Found<BodyPlace> {
        match self.overlays().find_map(|o| o.bodies.get(&id)) {
            Some(Some(place)) => Found::Here(place.clone()),
            Some(None) => Found::Deleted,
            None => Found::Below,
        }
    }

    /// Both overlays of a table as one.
    pub(crate) fn merged(&self, table: Table) -> TableOverlay {
        let mut all = self
            .frozen
            .as_deref()
            .map(|f| f.overlay.table(table).clone())
            .unwrap_or_default();
        for (key, row) in self.active.table(table).iter() {
            all.set(table, *key, Some(row.clone()));
        }
        all
    }

    pub(crate) fn backlog(&self) -> CheckpointBacklog {
        CheckpointBacklog {
            bytes: self.overlays().map(|o| o.backlog.bytes).sum(),
            deleted_bodies: self.overlays().map(|o| o.backlog.deleted_bodies).sum(),
            deleted_messages: self.overlays().map(|o| o.backlog.deleted_messages).sum(),
        }
    }

    /// Begins a checkpoint of everything that is here. It replaces a failed one, so messages consumed since then need no disk space.
    pub(crate) fn freeze(&mut self, rows: &Ceilings) -> Arc<Frozen> {
        let mut overlay = core::mem::take(&mut self.active);
        self.below.merge(&overlay.ceilings);
        if let Some(failed) = self.frozen.take() {
            let later = core::mem::replace(&mut overlay, Arc::unwrap_or_clone(failed).overlay);
            overlay.absorb(&later);
        }
        let frozen = Arc::new(Frozen {
            overlay,
            position: self.position,
            below: rows.clone(),
        });
        self.frozen = Some(Arc::clone(&frozen));
        frozen
    }
}

#[cfg(test)]
mod tests {
    use ferrymq_types::{ObjectId, Sequence};

    use super::*;

    #[test]
    fn only_deletions_of_checkpointed_messages_are_counted() {
        let key = |number| RowKey::message(ObjectId::new(1), Sequence::new(number));
        let put = |number| RowChange::Put(Table::Messages, key(number), Bytes::new());
        let mut layers = Layers::default();
        layers.apply(put(1));
        layers.freeze(&Ceilings::default());
        layers.apply(put(2));
        for number in [1, 1, 2] {
            layers.apply(RowChange::Delete(Table::Messages, key(number)));
        }
        assert_eq!(layers.backlog().deleted_messages, 1);
        layers.apply(put(1));
        assert_eq!(layers.backlog().deleted_messages, 0);
    }

    #[test]
    fn many_rows_leave_their_batch_a_page_at_a_time() {
        const ROWS: u64 = 10_000;
        let keys = (0..ROWS).map(|number| RowKey::message(ObjectId::new(1), Sequence::new(number)));
        let rows = keys.flat_map(|key| [(Table::Messages, key), (Table::Accounts, key)]);
        let (mut layers, batch) = (Layers::default(), Bytes::from(vec![7; 100]));
        for (table, key) in rows.clone() {
            layers.apply(RowChange::Put(table, key, batch.clone()));
        }
        layers.active.buffer_bytes = 100 * layers.active.row_bytes;
        let mut left = rows.clone().count();
        while left > 0 {
            layers.active.count_buffer(0);
            let unmoved = rows.clone().filter(|(table, key)| !matches!(layers.row(*table, key), Found::Here(row) if row == batch && row.as_ptr() != batch.as_ptr()));
            let before = std::mem::replace(&mut left, unmoved.count());
            assert!((1..=MOVED_BYTES / batch.len()).contains(&(before - left)));
        }
        assert!(batch.is_unique() && layers.active.moving.is_none());
        assert_eq!(layers.active.buffer_bytes, layers.active.row_bytes);
    }

    #[test]
    fn a_few_remaining_rows_do_not_keep_their_batches_in_memory() {
        const BATCH_BYTES: usize = 64 * 1024;
        let key = |number| RowKey::message(ObjectId::new(1), Sequence::new(number));
        let (mut layers, mut batches) = (Layers::default(), Vec::new());
        for number in 0..200_u8 {
            let batch = Bytes::from(vec![number; BATCH_BYTES]);
            let (stays, leaves) = (key(2 * u64::from(number)), key(2 * u64::from(number) + 1));
            layers.apply(RowChange::Put(Table::Messages, stays, batch.slice(..100)));
            layers.apply(RowChange::Put(Table::Messages, leaves, batch.slice(100..)));
            layers.active.count_buffer(batch.len());
            layers.apply(RowChange::Delete(Table::Messages, leaves));
            batches.push(batch);
            let kept = batches.iter().filter(|batch| !batch.is_unique()).count();
            assert!(kept * BATCH_BYTES <= BUFFER_SLACK_BYTES + 4 * BATCH_BYTES);
        }
        for number in 0..200_u8 {
            let found = layers.row(Table::Messages, &key(2 * u64::from(number)));
            assert_eq!(found, Found::Here(vec![number; 100].into()));
        }
        assert_eq!(layers.backlog().bytes, 200 * (100 + ROW_OVERHEAD));
    }
}
