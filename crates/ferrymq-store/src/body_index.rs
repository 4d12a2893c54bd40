//! The ids and row counts of the bodies in the row store, so that a checkpoint can delete them without reading them.

use std::collections::BTreeMap;

use prost::Message as _;

use ferrymq_types::BodyId;

use crate::{ENVELOPE_BYTES, RowKey, RowStore, StoreError, Table, body};

/// The fields of a stored message row that refer to its body. Decoding skips the others.
#[derive(Clone, PartialEq, prost::Message)]
struct BodyReference {
    #[prost(uint64, tag = "3")]
    body: u64,
    #[prost(uint32, tag = "4")]
    body_length: u32,
}

/// A set of bodies. It takes about half a byte for each where ids are dense, and 30 bytes where they are far apart.
#[derive(Debug, Default)]
pub(crate) struct BodyIndex {
    /// A bitmap of ids, by `id / 64`. No word is zero.
    words: BTreeMap<u64, u64>,
    /// Row counts of the bodies with more than one row.
    long: BTreeMap<BodyId, u32>,
    rows: u64,
}

fn chunks(length: u64) -> u32 {
    body::chunks(usize::try_from(length).unwrap_or(usize::MAX))
}

fn word_and_bit(id: BodyId) -> (u64, u64) {
    (id.get() / 64, 1 << (id.get() % 64))
}

impl BodyIndex {
    /// The bodies that stored messages refer to, and those that `later` message rows refer to unless `is_young`.
    pub(crate) fn read<'a>(
        rows: &impl RowStore,
        later: impl Iterator<Item = &'a [u8]>,
        is_young: impl Fn(BodyId) -> bool,
    ) -> Result<Self, StoreError> {
        let reference = |row: &[u8]| match BodyReference::decode(row) {
            Ok(row) => Ok((BodyId::new(row.body), u64::from(row.body_length))),
            Err(error) => {
                let file = body::table_file(rows, Table::Messages);
                Err(StoreError::corrupt(file, None, error))
            }
        };
        let (mut index, mut uncertain) = (Self::default(), Vec::new());
        let mut add = |id, length: u64| {
            // A row does not say whether its body is encrypted. At a few lengths, that decides the number of its rows.
            if chunks(length) == chunks(length + ENVELOPE_BYTES as u64) {
                index.insert(id, length);
            } else {
                uncertain.push((id, length));
            }
        };
        rows.view(&mut |view| {
            view.scan(Table::Messages, &RowKey::EMPTY, None, &mut |_, row| {
                let (id, length) = reference(row)?;
                add(id, length);
                Ok(())
            })
        })?;
        // An interrupted checkpoint may have deleted the old row of a moved message without writing its new one.
        for row in later {
            let (id, length) = reference(row)?;
            if !is_young(id) {
                add(id, length);
            }
        }
        for (id, length) in uncertain {
            let is_encrypted = rows.contains(Table::Bodies, &RowKey::body(id, chunks(length)))?;
            index.insert(id, length + u64::from(is_encrypted) * ENVELOPE_BYTES as u64);
        }
        Ok(index)
    }

    /// Rows of all its bodies together.
    pub(crate) fn rows(&self) -> u64 {
        self.rows
    }

    pub(crate) fn contains(&self, id: BodyId) -> bool {
        let (word, bit) = word_and_bit(id);
        self.words.get(&word).is_some_and(|bits| bits & bit != 0)
    }

    /// Adds a body of `length` bytes, unless it is there.
    pub(crate) fn insert(&mut self, id: BodyId, length: u64) {
        let (word, bit) = word_and_bit(id);
        let bits = self.words.entry(word).or_default();
        if *bits & bit != 0 {
            return;
        }
        *bits |= bit;
        let rows = chunks(length);
        self.rows += u64::from(rows);
        if rows > 1 {
            self.long.insert(id, rows);
        }
    }

    /// Removes a body and returns its row count; `None` if it is not there.
    pub(crate) fn remove(&mut self, id: BodyId) -> Option<u32> {
        let (word, bit) = word_and_bit(id);
        let bits = self.words.get_mut(&word).filter(|bits| **bits & bit != 0)?;
        *bits &= !bit;
        if *bits == 0 {
            self.words.remove(&word);
        }
        let rows = self.long.remove(&id).unwrap_or(1);
        self.rows -= u64::from(rows);
        Some(rows)
    }

    /// The lowest id that is not below `id`.
    pub(crate) fn first_from(&self, id: BodyId) -> Option<BodyId> {
        let (first, bit) = word_and_bit(id);
        self.words.range(first..).find_map(|(word, bits)| {
            let bits = bits & !(if *word == first { bit - 1 } else { 0 });
            (bits != 0).then(|| BodyId::new(word * 64 + u64::from(bits.trailing_zeros())))
        })
    }
}
