//! `voter.state`: two equal copies of one record, each in a sector of its own behind a checksum.

use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

use crate::voter::LogPoint;

/// The name of the file in a voter's directory.
pub const FILE_NAME: &str = "voter.state";

const COPY_BYTES: usize = 512;
pub(crate) const FILE_BYTES: usize = 2 * COPY_BYTES;

/// A stored format: fields may be added, and their tags never change.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Record {
    /// The highest term in which the voter has voted or followed a leader.
    #[prost(uint64, tag = "1")]
    pub(crate) term: u64,
    #[prost(uint64, tag = "2")]
    last_term: u64,
    #[prost(uint64, optional, tag = "3")]
    last_index: Option<u64>,
    /// The code of the cause of an unfinished recovery, or 0.
    #[prost(uint32, tag = "4")]
    pub(crate) cause: u32,
    /// The voter may have voted in a term above its own.
    #[prost(bool, tag = "5")]
    pub(crate) is_term_unknown: bool,
    /// The identity of the file that the record was written to.
    #[prost(fixed64, tag = "6")]
    pub(crate) file: u64,
    /// When it was written, in Unix milliseconds.
    #[prost(uint64, tag = "7")]
    pub(crate) written: u64,
    /// A hash of the boot id.
    #[prost(fixed64, optional, tag = "8")]
    pub(crate) boot: Option<u64>,
    /// The voter has stopped with everything synced.
    #[prost(bool, tag = "9")]
    pub(crate) is_closed: bool,
    /// The identity of the [marker](crate::voter::marker). Release 0.2.0 keeps none.
    #[prost(fixed64, optional, tag = "10")]
    pub(crate) marker: Option<u64>,
    /// The number that the marker gets after this record is written.
    #[prost(uint64, tag = "11")]
    pub(crate) number: u64,
    /// By how many milliseconds the clock of the file system was ahead when the file was created.
    #[prost(uint64, tag = "12")]
    pub(crate) clock_ahead: u64,
}

impl Record {
    /// The last entry that the voter may have acknowledged.
    pub(crate) fn last(&self) -> Option<LogPoint> {
        Some(LogPoint::new(self.last_term, self.last_index?))
    }

    pub(crate) fn set_last(&mut self, last: Option<LogPoint>) {
        self.last_term = last.map_or(0, |last| last.term);
        self.last_index = last.map(|last| last.index);
    }

    pub(crate) fn to_file(&self) -> [u8; FILE_BYTES] {
        let mut file = [0; FILE_BYTES];
        let (checksum, body) = file[..COPY_BYTES].split_at_mut(8);
        self.encode_length_delimited(&mut &mut *body)
            .expect("a record has under 128 bytes");
        checksum.copy_from_slice(&xxh3_64(body).to_le_bytes());
        file.copy_within(..COPY_BYTES, COPY_BYTES);
        file
    }

    /// `None` if both copies are damaged.
    pub(crate) fn from_file(file: &[u8; FILE_BYTES]) -> Option<Self> {
        let copies = file.chunks(COPY_BYTES).filter_map(|copy| {
            let (checksum, body) = copy.split_first_chunk()?;
            (xxh3_64(body) == u64::from_le_bytes(*checksum))
                .then(|| Self::decode_length_delimited(body).ok())?
        });
        // They differ only after a torn write, whose caller was never answered. Either is right; the higher term is the safer.
        copies.max_by_key(|record| record.term)
    }
}
