//! The bytes of a summary.
//!
//! A message is [`WORDS`] numbers. Each is expected to change as it did between the two messages before. A mask of two bytes says which do
//! not, and their new differences follow as signed varints. Then comes the whole row, if the message cannot be abridged.

use prost::encoding::{decode_varint, encode_varint};

use ferrymq_types::{
    BodyId, CorrelationId, MessageDescriptor, MessageId, MessageRow, Persistence, Priority,
    ReportOptions, Sequence, Timestamp,
};

const WORDS: usize = 14;

/// The sequence number, the length of the whole row or 0, and the abridged fields.
type Words = [u64; WORDS];

#[derive(Debug, Default)]
pub(super) struct Encoder {
    words: Words,
    steps: Words,
    bytes: Vec<u8>,
}

impl Encoder {
    /// Adds nothing, and returns `None`, if a field does not fit.
    pub(super) fn abridged(&mut self, sequence: u64, row: &MessageRow) -> Option<()> {
        let descriptor = &row.descriptor;
        if descriptor.persistence != Persistence::Persistent {
            return None;
        }
        let length = row
            .body_length
            .checked_add(row.header.len().try_into().ok()?)?;
        let expiry = match descriptor.expires_at {
            Some(at) => at.as_millis().checked_add(1)?,
            None => 0,
        };
        let [a, b, c] = words_of(descriptor.message_id.as_bytes());
        let [d, e, f] = words_of(descriptor.correlation_id.as_bytes());
        let (body, time) = (row.body.get(), descriptor.put_time.as_millis());
        let (priority, report) = (
            descriptor.priority.get().into(),
            descriptor.report.bits().into(),
        );
        let length = length.into();
        self.push([
            sequence, 0, body, length, time, expiry, priority, report, a, b, c, d, e, f,
        ]);
        Some(())
    }

    pub(super) fn whole(&mut self, sequence: u64, stored: &[u8]) {
        let mut words = self.words;
        (words[0], words[1]) = (sequence, stored.len() as u64);
        self.push(words);
        self.bytes.extend_from_slice(stored);
    }

    fn push(&mut self, words: Words) {
        let (start, mut mask) = (self.bytes.len(), 0_u16);
        self.bytes.extend_from_slice(&[0; 2]);
        for (at, word) in words.iter().enumerate() {
            let step = word.wrapping_sub(self.words[at]);
            if std::mem::replace(&mut self.steps[at], step) != step {
                mask |= 1 << at;
                encode_varint((step << 1) ^ (step >> 63).wrapping_neg(), &mut self.bytes);
            }
        }
        self.bytes[start..start + 2].copy_from_slice(&mask.to_le_bytes());
        self.words = words;
    }

    pub(super) fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }
}

/// A message of a summary.
pub(crate) enum Summarised<'a> {
    Abridged(&'a mut MessageRow),
    Whole(&'a [u8]),
}

pub(crate) struct Decoder<'a> {
    words: Words,
    steps: Words,
    bytes: &'a [u8],
    row: MessageRow,
}

impl<'a> Decoder<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self {
            words: Words::default(),
            steps: Words::default(),
            bytes,
            row: MessageRow {
                descriptor: MessageDescriptor {
                    persistence: Persistence::Persistent,
                    ..MessageDescriptor::default()
                },
                header: bytes::Bytes::new(),
                body: BodyId::ZERO,
                body_length: 0,
            },
        }
    }

    /// `None` at the end, or if the bytes are no summary.
    pub(crate) fn message(&mut self) -> Option<(Sequence, Summarised<'_>)> {
        let mut mask = u16::from_le_bytes(*self.bytes.split_off(..2)?.first_chunk()?);
        while mask != 0 {
            let signed = decode_varint(&mut self.bytes).ok()?;
            *self.steps.get_mut(mask.trailing_zeros() as usize)? =
                (signed >> 1) ^ (signed & 1).wrapping_neg();
            mask &= mask - 1;
        }
        for (word, step) in self.words.iter_mut().zip(&self.steps) {
            *word = word.wrapping_add(*step);
        }
        let [
            sequence,
            whole,
            body,
            length,
            time,
            expiry,
            priority,
            report,
            ids @ ..,
        ] = self.words;
        let sequence = Sequence::new(sequence);
        if whole > 0 {
            let stored = self.bytes.split_off(..usize::try_from(whole).ok()?)?;
            return Some((sequence, Summarised::Whole(stored)));
        }
        let ids = ids.map(u64::to_be_bytes);
        let descriptor = &mut self.row.descriptor;
        descriptor.message_id = MessageId::new(*ids.as_flattened().first_chunk()?);
        descriptor.correlation_id = CorrelationId::new(*ids.as_flattened().last_chunk()?);
        descriptor.put_time = Timestamp::from_millis(time);
        descriptor.expires_at = expiry.checked_sub(1).map(Timestamp::from_millis);
        descriptor.priority = Priority::new(priority.try_into().ok()?)?;
        descriptor.report = ReportOptions::from_bits(report.try_into().ok()?);
        self.row.body = BodyId::new(body);
        self.row.body_length = length.try_into().ok()?;
        Some((sequence, Summarised::Abridged(&mut self.row)))
    }
}

fn words_of(id: &[u8; 24]) -> [u64; 3] {
    let (words, _) = id.as_chunks();
    std::array::from_fn(|at| u64::from_be_bytes(words[at]))
}
