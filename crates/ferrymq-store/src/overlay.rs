//! What the log holds and the row store does not yet: the net effect of the write sets since the last checkpoint.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use ferrymq_types::{BodyId, Position};

use crate::{RowKey, Table, body::Places};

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
pub(crate) type TableOverlay = BTreeMap<RowKey, Option<Bytes>>;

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
    pub(crate) bodies: BTreeMap<BodyId, Option<BodyPlace>>,
    /// Of the rows that were put here.
    pub(crate) ceilings: Ceilings,
    pub(crate) backlog: CheckpointBacklog,
}

/// The changes that checkpoints have yet to write to the row store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct CheckpointBacklog {
    /// Estimate of the disk space that they need, in bytes, before compression.
    pub bytes: u64,
    /// Deletions of bodies among them.
    pub deleted_bodies: u64,
}

/// Disk space for the key, checksum and index entry of a row, or for a deletion, in bytes.
const ROW_OVERHEAD: u64 = 40;

impl Overlay {
    pub(crate) fn table(&self, table: Table) -> &TableOverlay {
        &self.tables[table.index()]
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
        let bytes = |row: &Option<Bytes>| ROW_OVERHEAD + row.as_ref().map_or(0, |r| r.len() as u64);
        self.backlog.bytes += entry.as_ref().map_or(0, bytes);
        let rows = &mut self.tables[table.index()];
        let old = match entry {
            Some(entry) => rows.insert(key, entry),
            None => rows.remove(&key),
        };
        self.backlog.bytes -= old.as_ref().map_or(0, bytes);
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
    fn absorb(&mut self, later: Self) {
        self.ceilings.merge(&later.ceilings);
        for (table, rows) in Table::ALL.into_iter().zip(later.tables) {
            for (key, row) in rows {
                self.set_row(table, key, Some(row));
            }
        }
        for (id, body) in later.bodies {
            self.set_body(id, Some(body));
        }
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
        all.extend(
            self.active
                .table(table)
                .iter()
                .map(|(k, v)| (*k, v.clone())),
        );
        all
    }

    pub(crate) fn backlog(&self) -> CheckpointBacklog {
        CheckpointBacklog {
            bytes: self.overlays().map(|o| o.backlog.bytes).sum(),
            deleted_bodies: self.overlays().map(|o| o.backlog.deleted_bodies).sum(),
        }
    }

    /// Begins a checkpoint of everything that is here. It replaces a failed one, so messages consumed since then need no disk space.
    pub(crate) fn freeze(&mut self, rows: &Ceilings) -> Arc<Frozen> {
        let mut overlay = core::mem::take(&mut self.active);
        self.below.merge(&overlay.ceilings);
        if let Some(failed) = self.frozen.take() {
            let later = core::mem::replace(&mut overlay, Arc::unwrap_or_clone(failed).overlay);
            overlay.absorb(later);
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
