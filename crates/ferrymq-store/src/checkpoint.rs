//! A checkpoint: the net effect of the log up to one position moves to the row store (rules U1, U2, U19).

use std::sync::Arc;

use bytes::Bytes;

use ferrymq_types::{BodyId, Position};

use crate::{
    LogRead, LogSync, RowBatch, RowCounts, RowKey, RowState, RowStore, StoreError, Table, body,
    crash_point,
    deletions::{BodyDeletions, KeyChange, Ranges, extract_ranges},
    overlay::{BodyPlace, Ceilings, Frozen},
    reader::{Shared, poisoned},
    summaries::Summaries,
};

/// The part of a checkpoint that runs off the engine's thread.
#[derive(Debug)]
pub struct CheckpointJob<S, L, R> {
    pub(crate) frozen: Arc<Frozen>,
    pub(crate) shared: Arc<Shared<R>>,
    pub(crate) sync: S,
    pub(crate) log: L,
    /// Bytes after which a batch is written.
    pub(crate) piece_bytes: usize,
    /// The attempt before this one failed in the row store.
    pub(crate) again: bool,
}

/// What became of a checkpoint, for [`crate::QueueManagerStore::finish_checkpoint`].
#[derive(Debug)]
#[must_use = "the store has to be told"]
pub struct CheckpointDone {
    pub(crate) position: Position,
    pub(crate) result: Result<(), StoreError>,
    /// Of the rows that it moved.
    pub(crate) ceilings: Ceilings,
    /// It repeated a failed attempt.
    pub(crate) again: bool,
}

impl CheckpointDone {
    /// The error that ended it, if one did.
    #[must_use]
    pub fn error(&self) -> Option<&StoreError> {
        self.result.as_ref().err()
    }
}

impl<S: LogSync, L: LogRead, R: RowStore> CheckpointJob<S, L, R> {
    /// The position that it makes a checkpoint of.
    #[must_use]
    pub fn position(&self) -> Position {
        self.frozen.position
    }

    /// Does it. `pace` is told after each batch how many bytes it had: who calls limits the rate by taking its time there.
    pub fn run(self, pace: &mut dyn FnMut(usize)) -> CheckpointDone {
        CheckpointDone {
            position: self.frozen.position,
            result: self.write(pace).and_then(|()| self.remove_overlay()),
            ceilings: self.frozen.overlay.ceilings.clone(),
            again: self.again,
        }
    }

    /// Leaves this job the last reference, so that neither the engine's thread nor a reader waits while the overlay is freed.
    fn remove_overlay(&self) -> Result<(), StoreError> {
        let mut layers = self.shared.layers.write().map_err(poisoned)?;
        layers.frozen.take_if(|it| Arc::ptr_eq(it, &self.frozen));
        Ok(())
    }

    fn write(&self, pace: &mut dyn FnMut(usize)) -> Result<(), StoreError> {
        let position = self.frozen.position;
        crash_point("store.before_checkpoint");
        // Nothing reaches the row store whose write set could still vanish.
        if self.sync.durable() < position {
            let durable = self.sync.sync()?;
            if durable < position {
                return Err(StoreError::Failed {
                    cause: format!(
                        "the journal is durable up to {durable} after a sync, not {position}"
                    ),
                });
            }
        }
        let rows = &self.shared.rows;
        if self.again {
            rows.reopen()?;
        }
        let state = rows.state()?;
        let index = self.shared.body_index.lock().map_err(poisoned)?.take();
        let mut index = index.and_then(|(at, index)| (at == state.position).then_some(index));
        let mut summaries = self.shared.summaries.lock().map_err(poisoned)?;
        let messages = self.frozen.overlay.table(Table::Messages);
        if let Some(summaries) = &mut *summaries {
            summaries.invalidate(messages);
        }
        let counts = if state.position == position {
            // An earlier attempt got as far as the flush.
            state.counts
        } else {
            let mut pieces = Pieces {
                rows,
                counts: state.counts_now.clone(),
                state,
                batch: RowBatch::default(),
                piece_bytes: self.piece_bytes,
                below: if self.again {
                    Ceilings::unknown()
                } else {
                    self.frozen.below.clone()
                },
                pace,
            };
            let (overlay, stored) = (&self.frozen.overlay, pieces.counts.get(Table::Bodies));
            let mut deletions = BodyDeletions::plan(rows, overlay, &pieces.below, stored, index)?;
            index = deletions.index.take();
            self.write_changes(&mut pieces, deletions)?;
            pieces.end(position, summaries.as_ref())?
        };
        crash_point("store.before_flush");
        rows.flush()?;
        crash_point("store.after_flush");
        self.sync.checkpoint(position, &counts)?;
        crash_point("store.after_checkpoint");
        if let Some((summaries, files)) = summaries.as_mut().zip(rows.summary_files()) {
            summaries.checkpointed(files, messages, counts.get(Table::Messages));
        }
        *self.shared.body_index.lock().map_err(poisoned)? = index.map(|index| (position, index));
        Ok(())
    }

    fn write_changes(
        &self,
        pieces: &mut Pieces<'_, R>,
        mut deletions: BodyDeletions,
    ) -> Result<(), StoreError> {
        let overlay = &self.frozen.overlay;
        let mut tables = Vec::new();
        for table in Table::ALL {
            let changes: Vec<KeyChange<'_>> = overlay.table(table).iter().collect();
            let others = extract_ranges(pieces.rows, table, &changes, &mut deletions.ranges)?;
            tables.push((table, others));
        }
        pieces.delete_ranges(deletions.ranges)?;
        let before = pieces.counts.clone();
        for (id, rows) in deletions.single {
            for chunk in (0..rows).rev() {
                pieces.delete(Table::Bodies, RowKey::body(id, chunk))?;
            }
        }
        for some in deletions.uncertain.chunks(LOOKED_UP) {
            for (id, rows) in some.iter().zip(body::row_counts(pieces.rows, some)?) {
                pieces.delete_body(*id, rows)?;
            }
        }
        let (ids, places): (Vec<BodyId>, Vec<&BodyPlace>) = overlay
            .bodies
            .iter()
            .filter_map(|(id, young)| Some((*id, young.as_ref()?)))
            .unzip();
        if pieces.counts != before && !ids.is_empty() {
            // One file with the oldest and the newest keys would overlap all others, and its compaction would rewrite them.
            pieces.write_part()?;
            pieces.rows.flush()?;
        }
        // Ids ascend, so those that the row store cannot have come last.
        let may_be_stored = |id: &BodyId| {
            pieces
                .below
                .may_contain(Table::Bodies, &RowKey::body(*id, 0))
        };
        let new = ids.partition_point(may_be_stored);
        let is_ingested = pieces.ingest(&self.log, &ids[new..], &places[new..])?;
        let left = if is_ingested { new } else { ids.len() };
        for rows in read_bodies(&self.log, &ids[..left], &places[..left]) {
            pieces.put_body(rows?)?;
        }
        for (table, changes) in tables {
            for some in changes.chunks(LOOKED_UP) {
                pieces.change(table, some)?;
            }
        }
        Ok(())
    }
}

/// Reads bodies from the log, and gives the rows of each.
fn read_bodies<'a>(
    log: &'a impl LogRead,
    ids: &'a [BodyId],
    places: &'a [&'a BodyPlace],
) -> impl Iterator<Item = Result<Vec<(RowKey, Bytes)>, StoreError>> {
    let bodies = ids.iter().zip(places).zip(body::read_adjacent(log, places));
    bodies.map(|((id, young), bytes)| {
        let bytes = bytes?.ok_or_else(|| {
            let place = young.places.first();
            StoreError::corrupt(
                format!("segment {} of the journal", place.segment),
                Some(place.offset),
                format!("body {id} was recycled before its checkpoint"),
            )
        })?;
        // A damaged body moves with its original checksum: the get that reaches it reports it (rule U9).
        Ok(body::rows(*id, &bytes, young.checksum))
    })
}

/// Rows that are looked up together.
pub(crate) const LOOKED_UP: usize = 256;

/// Batches of bounded size, each with the row counts as of it.
struct Pieces<'a, R> {
    rows: &'a R,
    /// As of the last complete checkpoint.
    state: RowState,
    /// With everything that is in `batch`.
    counts: RowCounts,
    batch: RowBatch,
    piece_bytes: usize,
    below: Ceilings,
    pace: &'a mut dyn FnMut(usize),
}

impl<R: RowStore> Pieces<'_, R> {
    /// Changes some rows of a table, in order. The counts need to know which are there.
    fn change(
        &mut self,
        table: Table,
        changes: &[(&RowKey, &Option<Bytes>)],
    ) -> Result<(), StoreError> {
        let may_be_there = |key: &RowKey| self.below.may_contain(table, key);
        let keys: Vec<RowKey> = changes.iter().map(|(key, _)| **key).collect();
        let asked: Vec<RowKey> = keys.iter().copied().filter(may_be_there).collect();
        let mut there = if asked.is_empty() {
            Vec::new()
        } else {
            self.rows.peek(table, &asked, 0)?
        }
        .into_iter();
        let exists = keys.iter().map(|key| {
            if self.below.may_contain(table, key) {
                there.next().flatten().is_some()
            } else {
                false
            }
        });
        let exists: Vec<bool> = exists.collect();
        for ((key, value), exists) in changes.iter().zip(exists) {
            match (value, exists) {
                (Some(value), exists) => self.put(table, **key, value.clone(), exists)?,
                (None, true) => self.delete(table, **key)?,
                (None, false) => {}
            }
        }
        Ok(())
    }

    fn put(
        &mut self,
        table: Table,
        key: RowKey,
        value: Bytes,
        exists: bool,
    ) -> Result<(), StoreError> {
        if !exists {
            self.counts.increment(table);
        }
        self.batch.put(table, key, value);
        self.write_if_full()
    }

    /// Deletes a row that is there.
    fn delete(&mut self, table: Table, key: RowKey) -> Result<(), StoreError> {
        self.counts.decrement(table);
        self.batch.delete(table, key);
        self.write_if_full()
    }

    /// Comes before any other change: the state that it writes does not cover `batch`.
    fn delete_ranges(&mut self, ranges: Ranges) -> Result<(), StoreError> {
        if ranges.is_empty() {
            return Ok(());
        }
        for (range, rows) in &ranges {
            self.counts.subtract(range.table, *rows);
        }
        let ranges: Vec<_> = ranges.into_iter().map(|(range, _)| range).collect();
        self.rows.delete_ranges(&ranges, &self.partial_state())
    }

    /// Offers the row store new bodies in one piece, and returns whether it took them. `batch` must be empty.
    fn ingest(
        &mut self,
        log: &impl LogRead,
        ids: &[BodyId],
        places: &[&BodyPlace],
    ) -> Result<bool, StoreError> {
        if ids.is_empty() {
            return Ok(false);
        }
        let state = self.partial_state();
        let bytes = places.iter().map(|young| young.places.length()).sum();
        let (pace, piece_bytes, mut unpaced) = (&mut *self.pace, self.piece_bytes, 0);
        let rows = read_bodies(log, ids, places).flat_map(|rows| {
            let (rows, error) = match rows {
                Ok(rows) => (rows, None),
                Err(error) => (Vec::new(), Some(Err(error))),
            };
            rows.into_iter().map(Ok).chain(error)
        });
        let mut rows = rows.inspect(|row: &Result<(RowKey, Bytes), StoreError>| {
            unpaced += row.as_ref().map_or(0, |(_, value)| value.len());
            if unpaced >= piece_bytes {
                pace(core::mem::take(&mut unpaced));
            }
        });
        let added = self.rows.ingest_bodies(bytes, &mut rows, &state)?;
        self.counts.add(Table::Bodies, added);
        Ok(added > 0)
    }

    fn put_body(&mut self, rows: Vec<(RowKey, Bytes)>) -> Result<(), StoreError> {
        if !rows
            .iter()
            .any(|(key, _)| self.below.may_contain(Table::Bodies, key))
        {
            for (key, value) in rows {
                self.put(Table::Bodies, key, value, false)?;
            }
            return Ok(());
        }
        let rows: Vec<_> = rows.into_iter().map(|(k, v)| (k, Some(v))).collect();
        let rows: Vec<_> = rows.iter().map(|(k, v)| (k, v)).collect();
        self.change(Table::Bodies, &rows)
    }

    /// Deletes a body that has so many rows: a crash may have left the first of them only.
    fn delete_body(&mut self, id: BodyId, rows: u32) -> Result<(), StoreError> {
        if rows > 1 {
            let others: Vec<RowKey> = (1..rows).rev().map(|n| RowKey::body(id, n)).collect();
            let others: Vec<_> = others.iter().map(|key| (key, &None)).collect();
            self.change(Table::Bodies, &others)?;
        }
        if rows > 0 {
            self.delete(Table::Bodies, RowKey::body(id, 0))?;
        }
        Ok(())
    }

    fn write_if_full(&mut self) -> Result<(), StoreError> {
        if self.batch.bytes() < self.piece_bytes {
            return Ok(());
        }
        self.write_part()
    }

    fn partial_state(&self) -> RowState {
        RowState {
            counts_now: self.counts.clone(),
            ..self.state.clone()
        }
    }

    fn write_part(&mut self) -> Result<(), StoreError> {
        self.write(&self.partial_state())
    }

    fn write(&mut self, state: &RowState) -> Result<(), StoreError> {
        crash_point("store.before_checkpoint_write");
        self.rows.write(&self.batch, state)?;
        crash_point("store.after_checkpoint_write");
        let bytes = self.batch.bytes();
        self.batch = RowBatch::default();
        (self.pace)(bytes);
        Ok(())
    }

    /// The last batch: with it, and not before, the row store is at `position`.
    fn end(
        mut self,
        position: Position,
        summaries: Option<&Summaries>,
    ) -> Result<RowCounts, StoreError> {
        let state = RowState {
            position,
            counts: self.counts.clone(),
            counts_now: self.counts.clone(),
        };
        if let Some(summaries) = summaries {
            self.batch.set_summary_list(summaries.list(&state));
        }
        self.write(&state)?;
        Ok(state.counts)
    }
}
