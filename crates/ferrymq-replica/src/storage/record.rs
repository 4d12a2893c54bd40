//! The journal records of a Raft log. All numbers are little-endian.
//!
//! | part | content |
//! |---|---|
//! | header | u64: entries below this index are committed; u64: entries from this index on are removed |
//! | each fragment | u64 term, u64 index, u32 length, u8 flags (1: first, 2: last), then bytes of the encoded entry |
//!
//! An entry has several fragments only if it is larger than a record, so replicas may have different segment sizes.

use bytes::{Buf as _, BufMut as _, Bytes};

use ferrymq_store::Place;

use crate::types::{Entry, LogId, encode_entry};

const HEADER_BYTES: usize = 16;
const FRAGMENT_HEADER_BYTES: usize = 21;
const FIRST: u8 = 1;
const LAST: u8 = 2;

#[derive(Debug)]
pub(super) struct Fragment {
    pub(super) log_id: LogId,
    pub(super) is_first: bool,
    pub(super) is_last: bool,
    pub(super) bytes: Bytes,
}

impl Fragment {
    fn length(&self) -> u32 {
        u32::try_from(self.bytes.len()).expect("a fragment fits in a segment")
    }
}

#[derive(Debug, Default)]
pub(super) struct LogRecord {
    pub(super) committed_end: u64,
    pub(super) truncate_from: Option<u64>,
    pub(super) fragments: Vec<Fragment>,
}

impl LogRecord {
    /// Packs entries into records of at most `record_bytes`.
    pub(super) fn pack(entries: &[Entry], record_bytes: usize) -> Vec<Self> {
        let capacity = record_bytes - HEADER_BYTES;
        let (mut records, mut record, mut room) = (Vec::new(), Self::default(), capacity);
        for entry in entries {
            let (mut rest, mut is_first) = (encode_entry(entry), true);
            while !rest.is_empty() {
                let bytes = rest.split_to(rest.len().min(capacity - FRAGMENT_HEADER_BYTES));
                if FRAGMENT_HEADER_BYTES + bytes.len() > room {
                    records.push(std::mem::take(&mut record));
                    room = capacity;
                }
                room -= FRAGMENT_HEADER_BYTES + bytes.len();
                record.fragments.push(Fragment {
                    log_id: entry.log_id,
                    is_first,
                    is_last: rest.is_empty(),
                    bytes,
                });
                is_first = false;
            }
        }
        records.extend((!record.fragments.is_empty()).then_some(record));
        records
    }

    /// The payload of the record, in pieces.
    pub(super) fn encode(&self) -> Vec<Bytes> {
        let mut header = Vec::with_capacity(HEADER_BYTES);
        header.put_u64_le(self.committed_end);
        header.put_u64_le(self.truncate_from.unwrap_or(u64::MAX));
        let mut pieces = vec![header.into()];
        for fragment in &self.fragments {
            let mut header = Vec::with_capacity(FRAGMENT_HEADER_BYTES);
            header.put_u64_le(fragment.log_id.leader_id.term);
            header.put_u64_le(fragment.log_id.index);
            header.put_u32_le(fragment.length());
            header.put_u8(u8::from(fragment.is_first) * FIRST + u8::from(fragment.is_last) * LAST);
            pieces.extend([header.into(), fragment.bytes.clone()]);
        }
        pieces
    }

    pub(super) fn decode(mut payload: Bytes) -> Option<Self> {
        let mut record = Self {
            committed_end: payload.try_get_u64_le().ok()?,
            truncate_from: Some(payload.try_get_u64_le().ok()?).filter(|from| *from != u64::MAX),
            fragments: Vec::new(),
        };
        while payload.len() >= FRAGMENT_HEADER_BYTES {
            let log_id = LogId::new_term_index(payload.get_u64_le(), payload.get_u64_le());
            let (length, flags) = (payload.get_u32_le() as usize, payload.get_u8());
            let bytes = (length <= payload.len()).then(|| payload.split_to(length))?;
            record.fragments.push(Fragment {
                log_id,
                is_first: flags & FIRST != 0,
                is_last: flags & LAST != 0,
                bytes,
            });
        }
        payload.is_empty().then_some(record)
    }

    /// Each fragment with the place of its bytes, if the payload is at `place`.
    pub(super) fn placed(&self, place: Place) -> impl Iterator<Item = (&Fragment, Place)> {
        let mut end = place.offset + HEADER_BYTES as u64;
        self.fragments.iter().map(move |fragment| {
            let (offset, length) = (end + FRAGMENT_HEADER_BYTES as u64, fragment.length());
            end = offset + u64::from(length);
            (
                fragment,
                Place {
                    offset,
                    length,
                    ..place
                },
            )
        })
    }
}
