//! Qualified names, such as `QM2.ID.1A2B3C4D`, which distinguish queue managers that have the same name.

use crate::{QueueManagerId, QueueManagerName};

const SEPARATOR: &str = ".ID.";
const DIGITS: usize = 8;
const PREFIX_MAX: usize = QueueManagerName::LENGTH_MAX - SEPARATOR.len() - DIGITS;

impl QueueManagerName {
    /// The first 36 characters of this name, followed by the start of `id`.
    #[must_use]
    pub fn qualified(&self, id: QueueManagerId) -> Self {
        let [a, b, c, d, ..] = *id.as_bytes();
        let start = u32::from_be_bytes([a, b, c, d]);
        Self::new(&format!("{self:.PREFIX_MAX$}{SEPARATOR}{start:0DIGITS$X}"))
            .expect("its length and characters are those of a name")
    }

    /// Whether `name` has the form of [`Self::qualified`].
    #[must_use]
    pub fn is_qualified(name: &str) -> bool {
        let parts = name.as_bytes().split_last_chunk::<DIGITS>();
        parts.is_some_and(|(start, id)| {
            start.ends_with(SEPARATOR.as_bytes()) && id.iter().all(u8::is_ascii_hexdigit)
        })
    }

    /// The MQSC command that routes this name, unchanged, over a transmission queue.
    #[must_use]
    pub fn alias_command(&self, transmission_queue: &str) -> String {
        format!("DEFINE QREMOTE('{self}') RQMNAME('{self}') XMITQ('{transmission_queue}')")
    }
}
