//! The records of the file of saved messages.
//!
//! A record is a header of little-endian 64-bit numbers, the row, the body, and a checksum. The checksum is keyed with the journal
//! position of the stop: the file is valid for that state of the store only.

use std::io::{self, BufRead, Read as _};

use bytes::{Buf as _, Bytes};
use ferrymq_proto::storage::StoredRow as _;
use ferrymq_types::{MESSAGE_LENGTH_MAX, MessageRow, ObjectId, Position, Sequence};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::encryption::Keys;

const OWN: u64 = 0;
const SHARED: u64 = 1;
const REPEATED: u64 = 2;
/// Added to the kind of a record whose row and body are envelopes.
const ENCRYPTED: u64 = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    /// That of release 0.2.0, which is only read. A header has the queue, sequence, backout count, row length and body length. Every body is [`Body::Own`].
    Plain,
    /// The file begins with a signature, and a header goes on with the kind and the number of its [`Body`].
    SharedBodies,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Body {
    Own(Bytes),
    /// Later records refer to it by this number.
    Shared(u64, Bytes),
    /// The shared body with this number.
    Repeated(u64),
}

#[derive(Debug, PartialEq)]
pub(super) struct Record {
    pub(super) queue: ObjectId,
    pub(super) sequence: Sequence,
    pub(super) backout_count: u32,
    pub(super) row: MessageRow,
    pub(super) body: Body,
}

impl Format {
    /// The first bytes of a file.
    pub(super) const fn signature(self) -> &'static [u8] {
        match self {
            Self::Plain => b"",
            Self::SharedBodies => b"FerryMQ saved 2\n",
        }
    }

    /// Reads the signature.
    pub(super) fn read(file: &mut impl BufRead) -> io::Result<Self> {
        let is_signed = file.fill_buf()?.starts_with(Self::SharedBodies.signature());
        let format = if is_signed {
            Self::SharedBodies
        } else {
            Self::Plain
        };
        file.consume(format.signature().len());
        Ok(format)
    }

    const fn header_bytes(self) -> usize {
        match self {
            Self::Plain => 40,
            Self::SharedBodies => 56,
        }
    }

    pub(super) fn encode(record: &Record, position: Position, keys: &Keys) -> Vec<u8> {
        let (kind, number, body) = match &record.body {
            Body::Own(body) => (OWN, 0, &body[..]),
            Body::Shared(number, body) => (SHARED, *number, &body[..]),
            Body::Repeated(number) => (REPEATED, *number, &[][..]),
        };
        let row = record.row.to_stored();
        let sealed = keys.sealer().map(|it| (it.seal(&row), it.seal(body)));
        let (kind, row, body) = match &sealed {
            Some((row, body)) => (kind | ENCRYPTED, row, &body[..]),
            None => (kind, &row, body),
        };
        let header = [
            record.queue.get(),
            record.sequence.get(),
            record.backout_count.into(),
            row.len() as u64,
            body.len() as u64,
            kind,
            number,
        ];
        let mut bytes = header.map(u64::to_le_bytes).concat();
        bytes.reserve_exact(row.len() + body.len() + size_of::<u64>());
        bytes.extend_from_slice(row);
        bytes.extend_from_slice(body);
        let checksum = xxh3_64_with_seed(&bytes, position.get());
        bytes.extend(checksum.to_le_bytes());
        bytes
    }

    pub(super) fn decode(
        self,
        file: &mut impl BufRead,
        position: Position,
        keys: &Keys,
    ) -> io::Result<Record> {
        let mut bytes = vec![0; self.header_bytes()];
        file.read_exact(&mut bytes)?;
        let mut header = bytes.as_slice();
        let [queue, sequence, backouts, row_bytes, body_bytes] =
            [(); 5].map(|()| header.get_u64_le());
        let (kind, number) = match self {
            Self::Plain => (OWN, 0),
            Self::SharedBodies => (header.get_u64_le(), header.get_u64_le()),
        };
        let length = row_bytes
            .saturating_add(body_bytes)
            .min(2 * u64::from(MESSAGE_LENGTH_MAX));
        file.by_ref().take(length).read_to_end(&mut bytes)?;
        let mut checksum = [0; 8];
        file.read_exact(&mut checksum)?;
        if u64::from_le_bytes(checksum) != xxh3_64_with_seed(&bytes, position.get()) {
            return Err(io::Error::other(
                "the file is damaged, or is from another shutdown",
            ));
        }
        let row_bytes = usize::try_from(row_bytes).map_err(io::Error::other)?;
        let (row, body) = bytes[self.header_bytes()..]
            .split_at_checked(row_bytes)
            .ok_or(io::ErrorKind::InvalidData)?;
        let content = |bytes| match kind & ENCRYPTED {
            0 => Ok(Bytes::copy_from_slice(bytes)),
            _ => keys.open(bytes).map_err(io::Error::other),
        };
        Ok(Record {
            queue: ObjectId::new(queue),
            sequence: Sequence::new(sequence),
            backout_count: u32::try_from(backouts).unwrap_or(u32::MAX),
            row: MessageRow::from_stored(&content(row)?).map_err(io::Error::other)?,
            body: match kind & !ENCRYPTED {
                OWN => Body::Own(content(body)?),
                SHARED => Body::Shared(number, content(body)?),
                REPEATED => Body::Repeated(number),
                _ => return Err(io::ErrorKind::InvalidData.into()),
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A file that release 0.2.0 wrote at position 0, with one message.
    const RELEASED: &str = "\
        550000000000000002000000000000000000000000000000520000000000000004000000000000000a4c100828\
        a20430b8093a054d5153545248015218414d5120514d3120202020202020202018f563e57de5eec072056c6f63\
        616c7a0766657272796d7180018a9fb8e1ab34900101a80101c0010c180220046b657074627e71143584ebce";

    fn read_only_record(mut file: &[u8], position: Position) -> io::Result<Record> {
        let record = Format::read(&mut file)?.decode(&mut file, position, &Keys::default())?;
        assert!(file.is_empty());
        Ok(record)
    }

    fn write(record: &Record) -> Vec<u8> {
        let signature = Format::SharedBodies.signature();
        [
            signature,
            &Format::encode(record, Position::ZERO, &Keys::default()),
        ]
        .concat()
    }

    #[test]
    fn the_released_format_is_read() {
        let file = hex::decode(RELEASED).unwrap();
        let record = read_only_record(&file, Position::ZERO).unwrap();
        assert_eq!(record.body, Body::Own("kept".into()));
    }

    #[test]
    fn each_kind_of_body_returns_as_written_and_only_at_its_position() {
        let mut record = read_only_record(&hex::decode(RELEASED).unwrap(), Position::ZERO).unwrap();
        for body in [
            Body::Own(Bytes::new()),
            Body::Shared(0, Bytes::new()),
            Body::Shared(7, "news".into()),
            Body::Repeated(7),
        ] {
            record.body = body;
            let file = write(&record);
            assert_eq!(read_only_record(&file, Position::ZERO).unwrap(), record);
            read_only_record(&file, Position::ZERO.next()).unwrap_err();
        }
    }
}
