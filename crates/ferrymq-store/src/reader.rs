//! Reads that run beside the engine.

use std::sync::{Arc, Mutex, RwLock};

use bytes::Bytes;

use ferrymq_proto::storage::StoredRow;
use ferrymq_types::{BodyId, MessageRow, ObjectId, Position, Sequence};

use crate::{
    LogRead, RecoveredRow, RowCounts, RowKey, RowStore, StoreError, Table, body,
    body::{format_error, table_file},
    body_index::BodyIndex,
    overlay::{BodyPlace, Ceilings, Found, Layers, TableOverlay},
    recovery::{RowVisitor, Visit, WholeRows},
    summaries::Summaries,
};

/// How often a body may move while it is read. Each time a whole checkpoint must have ended in between.
const MOVES_MAX: u32 = 16;

/// What the store, its readers and its checkpoints share.
#[derive(Debug)]
pub(crate) struct Shared<R> {
    pub(crate) layers: RwLock<Layers>,
    pub(crate) rows: R,
    /// The stored bodies as of a checkpoint. The next checkpoint takes it, and returns it only if it succeeds.
    pub(crate) body_index: Mutex<Option<(Position, BodyIndex)>>,
    /// Only checkpoints use them.
    pub(crate) summaries: Mutex<Option<Summaries>>,
}

pub(crate) fn poisoned<T>(_: std::sync::PoisonError<T>) -> StoreError {
    StoreError::Failed {
        cause: "a thread panicked while it changed the overlay".to_owned(),
    }
}

/// Reads rows and bodies, from any thread, while the store goes on.
#[derive(Debug)]
pub struct Reader<L, R> {
    pub(crate) shared: Arc<Shared<R>>,
    pub(crate) log: L,
}

impl<L: Clone, R> Clone for Reader<L, R> {
    fn clone(&self) -> Self {
        Self {
            shared: Arc::clone(&self.shared),
            log: self.log.clone(),
        }
    }
}

impl<L: LogRead, R: RowStore> Reader<L, R> {
    /// The row store, for copies. Only checkpoints write it.
    #[must_use]
    pub fn rows(&self) -> &R {
        &self.shared.rows
    }

    /// Whether the last checkpoint has left work for [`Self::summarise`]. It never waits.
    #[must_use]
    pub fn wants_summaries(&self) -> bool {
        self.shared
            .summaries
            .try_lock()
            .is_ok_and(|it| it.as_ref().is_some_and(Summaries::is_sweep_due))
    }

    /// Summarises rows of the last checkpoint. This is no part of the checkpoint, because puts may be waiting for the journal that it frees.
    ///
    /// # Errors
    /// Those of the row store. Recovery then reads the rows.
    pub fn summarise(&self) -> Result<(), StoreError> {
        let mut summaries = self.shared.summaries.lock().map_err(poisoned)?;
        summaries
            .as_mut()
            .map_or(Ok(()), |it| it.sweep(&self.shared.rows))
    }

    /// A message with its body; `None` if it is not on the queue. What was appended and is not yet durable is seen.
    ///
    /// # Errors
    /// What the disk says; [`StoreError::Corrupt`] if row or body do not pass their checksums, or the body is missing: the
    /// message then stays where it is (rule U9).
    pub fn fetch(
        &self,
        queue: ObjectId,
        sequence: Sequence,
    ) -> Result<Option<(MessageRow, Bytes)>, StoreError> {
        let key = RowKey::message(queue, sequence);
        for _ in 0..MOVES_MAX {
            let Some(value) = self.row(Table::Messages, &key)? else {
                return Ok(None);
            };
            let row = MessageRow::from_stored(&value)
                .map_err(|e| format_error(&self.shared.rows, Table::Messages, &key, e))?;
            if let Some(body) = self.fetch_body(row.body)? {
                if !body::fits(&body, &row) {
                    return Err(self.corrupt_body(
                        row.body,
                        &format!("has {} bytes instead of {}", body.len(), row.body_length),
                    ));
                }
                return Ok(Some((row, body)));
            }
            // The body is gone: so must the message be by now, unless it was changed to name another.
            if self.row(Table::Messages, &key)? == Some(value) {
                return Err(self.corrupt_body(row.body, "is missing"));
            }
        }
        Err(StoreError::Failed {
            cause: format!("message {sequence} of queue {queue} changed faster than it was read"),
        })
    }

    /// Reads several messages of a queue with few disk reads. The result has one entry for each sequence number. It is `None` for
    /// a message that is absent, damaged or was being moved: [`Reader::fetch`] tells these apart.
    ///
    /// # Errors
    /// As [`Reader::fetch`], for any of the messages.
    pub fn fetch_many(
        &self,
        queue: ObjectId,
        sequences: &[Sequence],
    ) -> Result<Vec<Option<(MessageRow, Bytes)>>, StoreError> {
        let rows = self.message_rows(queue, sequences)?;
        let ids: Vec<BodyId> = rows.iter().flatten().map(|row| row.body).collect();
        let mut bodies = self.bodies(&ids)?.into_iter();
        let messages = rows.into_iter().map(|row| {
            let (row, body) = (row?, bodies.next()??);
            body::fits(&body, &row).then_some((row, body))
        });
        Ok(messages.collect())
    }

    fn message_rows(
        &self,
        queue: ObjectId,
        sequences: &[Sequence],
    ) -> Result<Vec<Option<MessageRow>>, StoreError> {
        let keys = sequences.iter().map(|s| RowKey::message(queue, *s));
        let found: Vec<_> = {
            let layers = self.shared.layers.read().map_err(poisoned)?;
            keys.clone()
                .map(|key| layers.row(Table::Messages, &key))
                .collect()
        };
        let mut below = self.rows_below(Table::Messages, keys, &found)?.into_iter();
        let values = found.into_iter().map(|found| match found {
            Found::Here(value) => Some(value),
            Found::Deleted => None,
            Found::Below => below.next()?,
        });
        Ok(values
            .map(|value| MessageRow::from_stored(&value?).ok())
            .collect())
    }

    fn bodies(&self, ids: &[BodyId]) -> Result<Vec<Option<Bytes>>, StoreError> {
        let found: Vec<_> = {
            let layers = self.shared.layers.read().map_err(poisoned)?;
            ids.iter().map(|id| layers.body(*id)).collect()
        };
        let keys = ids.iter().map(|id| RowKey::body(*id, 0));
        let mut below = self.rows_below(Table::Bodies, keys, &found)?.into_iter();
        let places = found.iter().filter_map(|found| match found {
            Found::Here(place) => Some(place),
            Found::Deleted | Found::Below => None,
        });
        let places: Vec<&BodyPlace> = places.collect();
        let mut in_log = body::read_adjacent(&self.log, &places);
        let bodies = ids.iter().zip(&found).map(|(id, found)| match found {
            Found::Here(place) => {
                let bytes = in_log.next()?.ok()??;
                // Copied, or a small cached body would keep the whole read in memory.
                (body::checksum(&bytes) == place.checksum).then(|| Bytes::copy_from_slice(&bytes))
            }
            Found::Deleted => None,
            Found::Below => body::assemble(&self.shared.rows, *id, &below.next()??).ok(),
        });
        Ok(bodies.collect())
    }

    /// The row store's values for those of `keys` that are in no overlay.
    fn rows_below<T>(
        &self,
        table: Table,
        keys: impl Iterator<Item = RowKey>,
        found: &[Found<T>],
    ) -> Result<Vec<Option<Bytes>>, StoreError> {
        let below = keys
            .zip(found)
            .filter(|(_, found)| matches!(found, Found::Below));
        let keys: Vec<RowKey> = below.map(|(key, _)| key).collect();
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        self.shared.rows.peek(table, &keys, usize::MAX)
    }

    /// The row of a message alone; `None` if it is not there.
    ///
    /// # Errors
    /// As [`Reader::fetch`], but for what concerns the body.
    pub fn fetch_row(
        &self,
        queue: ObjectId,
        sequence: Sequence,
    ) -> Result<Option<MessageRow>, StoreError> {
        let key = RowKey::message(queue, sequence);
        let Some(value) = self.row(Table::Messages, &key)? else {
            return Ok(None);
        };
        let row = MessageRow::from_stored(&value)
            .map_err(|e| format_error(&self.shared.rows, Table::Messages, &key, e))?;
        Ok(Some(row))
    }

    /// A body; `None` if no message names it.
    ///
    /// # Errors
    /// As [`Reader::fetch`].
    pub fn fetch_body(&self, id: BodyId) -> Result<Option<Bytes>, StoreError> {
        let mut moves = 0;
        loop {
            match self.find_body(id)? {
                Found::Deleted => return Ok(None),
                Found::Here(young) => match young.places.read(&self.log)? {
                    Some(bytes) if body::checksum(&bytes) == young.checksum => {
                        return Ok(Some(bytes));
                    }
                    Some(_) if self.find_body(id)? == Found::Here(young.clone()) => {
                        let place = young.places.first();
                        return Err(StoreError::corrupt(
                            format!("segment {} of the journal", place.segment),
                            Some(place.offset),
                            format!("body {id} does not pass its checksum"),
                        ));
                    }
                    // Recycled while it was read: it has moved to the row store, or is gone.
                    Some(_) | None => {}
                },
                Found::Below => match body::read(&self.shared.rows, id) {
                    // Parts that vanish one after the other belong to a body that is being deleted.
                    Err(StoreError::Corrupt { .. })
                        if self.find_body(id)? != Found::Below
                            || !self
                                .shared
                                .rows
                                .contains(Table::Bodies, &RowKey::body(id, 0))? => {}
                    result => return result,
                },
            }
            moves += 1;
            if moves == MOVES_MAX {
                return Err(self.corrupt_body(id, "is missing from its recorded location"));
            }
        }
    }

    fn find_body(&self, id: BodyId) -> Result<Found<BodyPlace>, StoreError> {
        Ok(self.shared.layers.read().map_err(poisoned)?.body(id))
    }

    fn row(&self, table: Table, key: &RowKey) -> Result<Option<Bytes>, StoreError> {
        let found = self.shared.layers.read().map_err(poisoned)?.row(table, key);
        match found {
            Found::Here(value) => Ok(Some(value)),
            Found::Deleted => Ok(None),
            Found::Below => self.shared.rows.get(table, key),
        }
    }

    fn corrupt_body(&self, id: BodyId, what: &str) -> StoreError {
        StoreError::corrupt(
            table_file(&self.shared.rows, Table::Bodies),
            None,
            format!("body {id} {what}"),
        )
    }

    /// Gives every row as of one position, which it returns, reading and changing nothing else. The store goes on meanwhile; it
    /// waits only while the young rows are copied.
    ///
    /// # Errors
    /// What reading met, or what `visit` returned; then what was given is not the whole (invariant S6).
    pub fn dump(
        &self,
        visit: &mut dyn FnMut(RecoveredRow) -> Result<(), StoreError>,
    ) -> Result<Position, StoreError> {
        self.recover(&mut WholeRows(visit))
    }

    /// As [`Self::dump`], but it reads summaries in place of the rows that they cover, unless a checkpoint or a sweep is running.
    ///
    /// # Errors
    /// As [`Self::dump`].
    pub fn recover(&self, visit: &mut dyn RowVisitor) -> Result<Position, StoreError> {
        let mut summaries = self.shared.summaries.try_lock().ok();
        // The view is taken while no checkpoint can begin or end: what one writes in the meantime is covered by the overlay.
        let mut lock = Some(self.shared.layers.read().map_err(poisoned)?);
        let mut position = Position::ZERO;
        self.shared.rows.view(&mut |view| {
            let mut above: [TableOverlay; Table::COUNT] = Default::default();
            if let Some(layers) = lock.take() {
                position = layers.position;
                above = Table::ALL.map(|t| layers.merged(t));
            }
            let changes = &above[Table::Messages.index()];
            let spans = summaries
                .take()
                .and_then(|it| Some(it.as_ref()?.unchanged_by(changes)));
            Visit {
                rows: &self.shared.rows,
                view,
                above: above.each_ref(),
                visit: &mut *visit,
                counts: RowCounts::default(),
                ceilings: Ceilings::default(),
            }
            .all(&mut spans.unwrap_or_default())
        })?;
        Ok(position)
    }
}
