//! The commands in a replica's Raft log: a length-delimited protobuf header, followed by raw payload bytes.

use std::fmt;

use bytes::Bytes;
use prost::Message as _;

use ferrymq_proto::storage::FormatError;
use ferrymq_store::{StoreError, body_bytes, encode_payload};
use ferrymq_types::{Epoch, Position, WriteSet};

/// The command format that this release writes and understands.
const VERSION: u32 = 1;

/// Payload bytes of one command, at most.
const PART_BYTES: usize = 1024 * 1024;

/// Bytes of bodies above which write sets go into separate batches. Most batches then fit in one command.
const BATCH_BODY_BYTES: u64 = 768 * 1024;

/// Bytes of a note, at most.
pub(crate) const NOTE_BYTES_MAX: usize = 32 * 1024;

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Header {
    #[prost(uint32, tag = "1")]
    version: u32,
    /// Set in a takeover, which has no other field.
    #[prost(uint64, optional, tag = "2")]
    pub(crate) epoch_step: Option<u64>,
    /// The epoch of the engine that made the batch.
    #[prost(uint64, tag = "3")]
    pub(crate) epoch: u64,
    /// The position before the batch's first write set.
    #[prost(uint64, tag = "4")]
    pub(crate) after: u64,
    /// The number of this part of the batch, from 0.
    #[prost(uint64, tag = "5")]
    pub(crate) part: u64,
    /// The position of the batch's last write set. Set in its last part only.
    #[prost(uint64, optional, tag = "6")]
    pub(crate) last: Option<u64>,
    #[prost(bytes = "vec", optional, tag = "7")]
    pub(crate) note: Option<Vec<u8>>,
}

/// A takeover, or one part of a batch of write sets.
#[derive(Clone, PartialEq, Eq)]
pub struct Command {
    header: Header,
    bytes: Bytes,
    payload_start: usize,
}

impl Command {
    /// Starts a new epoch, `epoch_step` above the current one. Batches of earlier epochs are skipped from then on.
    #[must_use]
    pub fn takeover(epoch_step: u64) -> Self {
        Self::new(
            Header {
                epoch_step: Some(epoch_step.max(1)),
                ..Header::default()
            },
            &[],
        )
    }

    /// The commands that carry `sets`, which follow position `after`. The last command carries `note`. `sets` may be empty.
    ///
    /// # Errors
    /// [`StoreError::Position`] if the positions have a gap; [`StoreError::TooLarge`] for a write set above `bytes_max`
    /// ([`crate::ReplicaStore::write_set_bytes_max`]) or a note above 32 KiB.
    pub fn batch(
        sets: &[WriteSet],
        epoch: Epoch,
        mut after: Position,
        note: Option<&[u8]>,
        bytes_max: u64,
    ) -> Result<Vec<Self>, StoreError> {
        check_batch(sets, after, note)?;
        let (mut commands, mut rest, mut sets_max) = (Vec::new(), sets, sets.len());
        loop {
            let (batch, later) = rest
                .split_at(batch_length(rest, BATCH_BODY_BYTES.min(bytes_max / 4)).min(sets_max));
            let last = batch.last().map_or(after, |set| set.position);
            let payload = encode_payload(batch)?;
            let bytes = payload.iter().map(|piece| piece.len() as u64).sum();
            if bytes > bytes_max {
                if batch.len() < 2 {
                    return Err(StoreError::TooLarge {
                        bytes,
                        max: bytes_max,
                    });
                }
                sets_max = batch.len() / 2;
                continue;
            }
            let parts = split(payload);
            for (number, part) in parts.iter().enumerate() {
                let is_last = number + 1 == parts.len();
                let header = Header {
                    epoch: epoch.get(),
                    after: after.get(),
                    part: number as u64,
                    last: is_last.then_some(last.get()),
                    note: note
                        .filter(|_| is_last && later.is_empty())
                        .map(<[u8]>::to_vec),
                    ..Header::default()
                };
                commands.push(Self::new(header, part));
            }
            if later.is_empty() {
                return Ok(commands);
            }
            (rest, after) = (later, last);
        }
    }

    fn new(mut header: Header, payload: &[Bytes]) -> Self {
        header.version = VERSION;
        let mut bytes = header.encode_length_delimited_to_vec();
        let payload_start = bytes.len();
        bytes.reserve_exact(payload.iter().map(Bytes::len).sum());
        for piece in payload {
            bytes.extend_from_slice(piece);
        }
        Self {
            header,
            bytes: bytes.into(),
            payload_start,
        }
    }

    /// Takes the place of an entry that is yet to be read. No real command is empty.
    pub(crate) fn unread() -> Self {
        Self {
            header: Header::default(),
            bytes: Bytes::new(),
            payload_start: 0,
        }
    }

    pub(crate) fn is_unread(&self) -> bool {
        self.bytes.is_empty()
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<Self, FormatError> {
        let mut payload = &bytes[..];
        let header = Header::decode_length_delimited(&mut payload)?;
        if header.version != VERSION {
            let value = format!("{}, which needs a newer release", header.version);
            return Err(FormatError::Value {
                field: "version",
                value,
            });
        }
        Ok(Self {
            header,
            payload_start: bytes.len() - payload.len(),
            bytes,
        })
    }

    /// The encoded command.
    #[must_use]
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    pub(crate) fn header(&self) -> &Header {
        &self.header
    }

    /// This command's share of the batch's payload: the end of [`Self::bytes`].
    pub(crate) fn payload(&self) -> Bytes {
        self.bytes.slice(self.payload_start..)
    }
}

/// Rejects what no replica could apply: once committed, it would stop them all.
fn check_batch(
    sets: &[WriteSet],
    mut last: Position,
    note: Option<&[u8]>,
) -> Result<(), StoreError> {
    if let Some(note) = note.filter(|note| note.len() > NOTE_BYTES_MAX) {
        return Err(StoreError::TooLarge {
            bytes: note.len() as u64,
            max: NOTE_BYTES_MAX as u64,
        });
    }
    for set in sets {
        if set.position != last.next() {
            return Err(StoreError::Position {
                last,
                found: set.position,
            });
        }
        last = set.position;
    }
    Ok(())
}

/// How many of `sets` go into the next batch.
fn batch_length(sets: &[WriteSet], body_bytes_max: u64) -> usize {
    let mut bytes = 0;
    let exceeding = sets.iter().position(|set| {
        bytes += body_bytes(set);
        bytes > body_bytes_max
    });
    exceeding.map_or(sets.len(), |count| count.max(1))
}

/// Regroups the pieces of a payload into parts of at most [`PART_BYTES`].
fn split(pieces: Vec<Bytes>) -> Vec<Vec<Bytes>> {
    let (mut parts, mut part, mut room) = (Vec::new(), Vec::new(), PART_BYTES);
    for mut piece in pieces {
        while piece.len() > room {
            part.push(piece.split_to(room));
            parts.push(std::mem::take(&mut part));
            room = PART_BYTES;
        }
        room -= piece.len();
        part.push(piece);
    }
    parts.push(part);
    parts
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Header {
            epoch_step,
            epoch,
            after,
            part,
            ..
        } = &self.header;
        match epoch_step {
            Some(_) => f.write_str("takeover"),
            None => write!(
                f,
                "part {part} of the batch after position {after} in epoch {epoch}"
            ),
        }
    }
}

/// Shows no message data.
impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
