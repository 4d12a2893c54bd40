//! State of an engine that is in no row, and that its successor needs. The group commits it with the write sets.

use bytes::Bytes;
use prost::Message as _;

/// More message ids than one engine generates.
const MESSAGE_IDS_PER_RUN: u64 = 1 << 40;

/// A stored format: fields may be added, and their tags never change.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Note {
    /// The metadata index of the engine's definitions. A successor with older ones would miss queues and grant revoked rights.
    #[prost(uint64, tag = "1")]
    pub(crate) definitions: u64,
    /// Where the engine's message ids began.
    #[prost(uint64, tag = "2")]
    pub(crate) first_message_number: u64,
    /// As the file `clock-steps` of a single copy. Absent until the first engine of a group has run.
    #[prost(string, optional, tag = "3")]
    pub(crate) clock_steps: Option<String>,
}

impl Note {
    pub(crate) fn from_bytes(bytes: &[u8]) -> Result<Self, String> {
        Self::decode(bytes)
            .map_err(|error| format!("read the state of the previous active replica: {error}"))
    }

    pub(crate) fn to_bytes(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    /// Where the successor's message ids begin: at `by_clock`, unless that may be among the ids of this engine.
    pub(crate) fn next_message_number(&self, by_clock: u64) -> u64 {
        by_clock.max(self.first_message_number.wrapping_add(MESSAGE_IDS_PER_RUN))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_form_is_stable() {
        let note = Note {
            definitions: 7,
            first_message_number: 9,
            clock_steps: Some("1 2".into()),
        };
        assert_eq!(note.to_bytes(), &b"\x08\x07\x10\x09\x1a\x031 2"[..]);
        assert_eq!(Note::from_bytes(b""), Ok(Note::default()));
        assert!(Note::from_bytes(b"\x08").is_err());
    }

    #[test]
    fn a_successor_whose_clock_is_behind_repeats_no_message_id() {
        let first = 1 << 60;
        let note = Note {
            first_message_number: first,
            ..Note::default()
        };
        assert_eq!(
            note.next_message_number(first - 5),
            first + MESSAGE_IDS_PER_RUN
        );
        assert_eq!(note.next_message_number(2 * first), 2 * first);
    }
}
