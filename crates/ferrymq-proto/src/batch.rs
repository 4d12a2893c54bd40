//! Encodes a batch of write sets into one buffer. The changes of puts and gets are written directly, the others through prost.

use std::ops::Range;

use bytes::Bytes;

use ferrymq_types::{Change, WriteSet};

use crate::message_row::{
    FIXED_64, put_bytes, put_key, put_message, put_nested, put_number, put_row,
};
use crate::storage::{NamedBody, StoredRow as _, change_to_stored};
use crate::storage_v1 as pb;

/// Typical bytes of a change, for the first size of the buffer.
const CHANGE_BYTES: usize = 96;

/// `WriteSetBatch.write_sets`.
const WRITE_SETS: u64 = 1;

/// `WriteSet.changes`.
const CHANGES: u64 = 2;

/// A batch of write sets as protobuf, without the bytes of its bodies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PackedBatch {
    /// The protobuf.
    pub batch: Bytes,
    /// Where the stored rows of its messages, outcomes and account entries are in `batch`, in order.
    pub rows: Vec<Range<usize>>,
    /// The bodies of its [`Change::SetBody`], in order.
    pub bodies: Vec<NamedBody>,
}

/// Encodes write sets. `checksum` is applied to each body.
#[must_use]
pub fn pack_write_sets<'a>(
    sets: impl Iterator<Item = &'a WriteSet> + Clone,
    checksum: impl Fn(&[u8]) -> u64,
) -> PackedBatch {
    let changes: usize = sets.clone().map(|set| set.changes.len()).sum();
    let mut out = Vec::with_capacity(changes * CHANGE_BYTES);
    let (mut rows, mut bodies) = (Vec::new(), Vec::new());
    for set in sets {
        let first_row = rows.len();
        let end = put_nested(WRITE_SETS, &mut out, |out| {
            put_number(1, set.position.get(), out);
            for change in &set.changes {
                // A row is the last field of its change.
                if let Some(length) = put_change(change, &checksum, &mut bodies, out) {
                    rows.push(out.len() - length..out.len());
                }
            }
            out.len()
        });
        // The length in front of the write set may have moved it.
        let moved = out.len() - end;
        for row in &mut rows[first_row..] {
            *row = row.start + moved..row.end + moved;
        }
    }
    if !rows.is_empty() {
        // The rows keep the buffer until a checkpoint.
        out.shrink_to_fit();
    }
    PackedBatch {
        batch: out.into(),
        rows,
        bodies,
    }
}

/// Appends a change, and returns the length of its stored row if it has one. The numbers are those of `write_set.proto`.
fn put_change(
    change: &Change,
    checksum: &impl Fn(&[u8]) -> u64,
    bodies: &mut Vec<NamedBody>,
    out: &mut Vec<u8>,
) -> Option<usize> {
    match change {
        Change::SetMessage {
            queue,
            sequence,
            row,
        } => put_variant(1, out, |out| {
            put_number(1, queue.get(), out);
            put_number(2, sequence.get(), out);
            put_nested(3, out, |out| {
                let start = out.len();
                put_row(row, out);
                Some(out.len() - start)
            })
        }),
        Change::DeleteMessage { queue, sequence } => put_variant(2, out, |out| {
            put_number(1, queue.get(), out);
            put_number(2, sequence.get(), out);
            None
        }),
        Change::SetBody { id, body } => put_variant(4, out, |out| {
            let named = NamedBody::of(*id, body, checksum(body));
            put_number(1, id.get(), out);
            put_number(2, named.length.into(), out);
            if named.checksum != 0 {
                put_key(3, FIXED_64, out);
                out.extend_from_slice(&named.checksum.to_le_bytes());
            }
            bodies.push(named);
            None
        }),
        Change::DeleteBody { id } => put_variant(5, out, |out| {
            put_number(1, id.get(), out);
            None
        }),
        Change::SetUnitOfWork(row) => Some(put_stored(12, &row.to_stored(), out)),
        Change::SetAccount(row) => Some(put_stored(14, &row.to_stored(), out)),
        other => {
            let change = Some(change_to_stored(other, checksum));
            put_message(CHANGES, &pb::Change { change }, out);
            None
        }
    }
}

/// A `Change` with one field of its `oneof`.
fn put_variant<T>(field: u64, out: &mut Vec<u8>, content: impl FnOnce(&mut Vec<u8>) -> T) -> T {
    put_nested(CHANGES, out, |out| put_nested(field, out, content))
}

/// A `Change` that is a stored row, which is never empty.
fn put_stored(field: u64, row: &[u8], out: &mut Vec<u8>) -> usize {
    put_nested(CHANGES, out, |out| put_bytes(field, row, out));
    row.len()
}
