//! State of an engine that is in no row, and that its successor needs. The group commits it with the write sets.

use bytes::Bytes;
use prost::Message as _;

use crate::storage_v1::Note;

/// More message ids than one engine generates.
const MESSAGE_IDS_PER_RUN: u64 = 1 << 40;

impl Note {
    /// Decodes the note of a group.
    ///
    /// # Errors
    /// The bytes are damaged.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, String> {
        Self::decode(bytes)
            .map_err(|error| format!("read the state of the previous active replica: {error}"))
    }

    /// Its stored form.
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    /// Where the successor's message ids begin: at `by_clock`, unless that may be among the ids of this engine.
    #[must_use]
    pub fn next_message_number(&self, by_clock: u64) -> u64 {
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
