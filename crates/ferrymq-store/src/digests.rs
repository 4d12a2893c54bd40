//! Hashes of a range of rows, by which two copies of a store are compared. They do not depend on what has been checkpointed.

use std::collections::BTreeMap;

use xxhash_rust::xxh3::xxh3_64;

use ferrymq_types::{BodyId, Position};

use crate::overlay::Overlay;
use crate::reader::poisoned;
use crate::{LogRead, Reader, RowKey, RowStore, StoreError, Table, body};

/// One range has at most this many rows of each overlay and of the row store.
const ROWS_MAX: usize = 1024;
/// No more is read from the row store for one range once this many bytes are.
const BYTES_MAX: usize = 4 * 1024 * 1024;

/// The rows of a table from some key on.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RowDigests {
    /// The last write set that they include.
    pub position: Position,
    /// The hash of each row. A body has one, under the key of its first chunk: the checksum that it was stored with.
    pub rows: BTreeMap<RowKey, u64>,
    /// The first key after the range; `None` if it reaches the end of the table.
    pub next: Option<RowKey>,
}

impl RowDigests {
    /// Whether the range reaches `key`.
    #[must_use]
    pub fn covers(&self, key: &RowKey) -> bool {
        self.next.is_none_or(|next| *key < next)
    }

    fn end_before(&mut self, key: RowKey) {
        self.next = Some(self.next.map_or(key, |next| next.min(key)));
    }
}

/// The first changes of an overlay from `from` on. A deleted row has no hash.
fn changes(overlay: &Overlay, table: Table, from: &RowKey) -> Vec<(RowKey, Option<u64>)> {
    if table == Table::Bodies {
        let bodies = overlay
            .bodies
            .range(BodyId::new(from.number().unwrap_or(0))..);
        let bodies =
            bodies.map(|(id, body)| (RowKey::body(*id, 0), body.as_ref().map(|b| b.checksum)));
        return bodies
            .filter(|(key, _)| key >= from)
            .take(ROWS_MAX + 1)
            .collect();
    }
    let rows = overlay.table(table).range(*from..).take(ROWS_MAX + 1);
    rows.map(|(key, row)| (*key, row.as_deref().map(xxh3_64)))
        .collect()
}

fn stored_digest(table: Table, key: RowKey, value: &[u8]) -> Option<u64> {
    if table != Table::Bodies {
        return Some(xxh3_64(value));
    }
    let first_chunk = RowKey::body(BodyId::new(key.number()?), 0);
    body::stored_checksum(value).filter(|_| key == first_chunk)
}

impl<L: LogRead, R: RowStore> Reader<L, R> {
    /// Hashes a bounded range of rows from `from` on, as of one position.
    ///
    /// # Errors
    /// What reading met.
    pub fn digests(&self, table: Table, from: &RowKey) -> Result<RowDigests, StoreError> {
        let (mut digests, mut above) = (RowDigests::default(), BTreeMap::new());
        // As in a dump, the view is taken while no checkpoint can begin or end.
        let mut lock = Some(self.shared.layers.read().map_err(poisoned)?);
        self.shared.rows.view(&mut |view| {
            if let Some(layers) = lock.take() {
                digests.position = layers.position;
                let frozen = layers.frozen.as_deref().map(|frozen| &frozen.overlay);
                for overlay in frozen.into_iter().chain([&layers.active]) {
                    let changes = changes(overlay, table, from);
                    if let Some((key, _)) = changes.get(ROWS_MAX) {
                        digests.end_before(*key);
                    }
                    above.extend(changes);
                }
            }
            let (to, mut bytes, mut is_full) = (digests.next, 0, false);
            let scanned = view.scan(table, from, to.as_ref(), &mut |key, value| {
                is_full = bytes >= BYTES_MAX || digests.rows.len() >= ROWS_MAX;
                if is_full {
                    digests.end_before(key);
                    // Only an error ends a scan.
                    return Err(StoreError::TooLarge { bytes: 0, max: 0 });
                }
                bytes += value.len();
                digests
                    .rows
                    .extend(stored_digest(table, key, value).map(|digest| (key, digest)));
                Ok(())
            });
            if is_full { Ok(()) } else { scanned }
        })?;
        for (key, change) in above {
            match change.filter(|_| digests.covers(&key)) {
                Some(digest) => digests.rows.insert(key, digest),
                None => digests.rows.remove(&key),
            };
        }
        Ok(digests)
    }
}
