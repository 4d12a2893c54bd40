//! Messages in memory and the bytes that they take. The copies of a publication have one buffer, which counts once.

use std::sync::Arc;

use ferrymq_types::{Message, Sequence, Timestamp};

use super::memory::memory_bytes;
use crate::ordered::Ordered;
use crate::work::{BTreeMap, BTreeSet};

/// The address and length of a body. It is only looked up, so no decision depends on the address itself.
pub(super) type Buffer = (usize, usize);

/// The address and length of a body, which the copies of a publication have in common.
#[must_use]
pub fn buffer_of(message: &Message) -> (usize, usize) {
    (message.body.as_ptr().addr(), message.body.len())
}

#[derive(Debug, Default)]
pub(super) struct Pool {
    messages: Ordered<Sequence, Arc<Message>>,
    /// The messages that share each buffer. No set is empty, so each buffer is still allocated.
    shared: BTreeMap<Buffer, BTreeSet<Sequence>>,
    bytes: u64,
}

impl Pool {
    pub(super) fn get(&self, sequence: Sequence) -> Option<&Arc<Message>> {
        self.messages.get(sequence)
    }

    pub(super) const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn insert(&mut self, sequence: Sequence, message: Arc<Message>) {
        let buffer = buffer_of(&message);
        self.bytes = self.bytes.saturating_add(memory_bytes(&message));
        if let Some(replaced) = self.messages.insert(sequence, message) {
            self.release(sequence, &replaced);
        }
        // A copy that moves to another queue keeps its buffer.
        if self.shared.contains_key(&buffer) {
            self.share(sequence);
        }
    }

    /// Marks a message as a copy of a publication, if it is here.
    pub(super) fn share(&mut self, sequence: Sequence) {
        let Some(message) = self.messages.get(sequence).filter(|m| !m.body.is_empty()) else {
            return;
        };
        let copies = self.shared.entry(buffer_of(message)).or_default();
        if copies.insert(sequence) && copies.len() > 1 {
            self.bytes = self.bytes.saturating_sub(message.body.len() as u64);
        }
    }

    /// The buffer of a message that is marked as a copy.
    pub(super) fn shared_buffer(&self, sequence: Sequence) -> Option<Buffer> {
        if self.shared.is_empty() {
            return None;
        }
        let buffer = buffer_of(self.get(sequence)?);
        self.shared
            .get(&buffer)?
            .contains(&sequence)
            .then_some(buffer)
    }

    pub(super) fn remove(&mut self, sequence: Sequence) -> Option<Arc<Message>> {
        let message = self.messages.remove(sequence)?;
        self.release(sequence, &message);
        Some(message)
    }

    /// `false` if there is none.
    pub(super) fn drop_oldest(&mut self) -> bool {
        let Some((sequence, message)) = self.messages.pop_first() else {
            return false;
        };
        self.release(sequence, &message);
        true
    }

    fn release(&mut self, sequence: Sequence, message: &Message) {
        let (buffer, mut freed) = (buffer_of(message), memory_bytes(message));
        if let Some(copies) = self.shared.get_mut(&buffer)
            && copies.remove(&sequence)
        {
            if copies.is_empty() {
                self.shared.remove(&buffer);
            } else {
                freed = freed.saturating_sub(message.body.len() as u64);
            }
        }
        self.bytes = self.bytes.saturating_sub(freed);
    }

    pub(super) fn set_expiry(&mut self, sequence: Sequence, at: Timestamp) {
        if let Some(message) = self.messages.get_mut(sequence) {
            Arc::make_mut(message).descriptor.expires_at = Some(at);
        }
    }

    /// The bytes that the messages would take without sharing. Checks the bookkeeping.
    #[cfg(test)]
    pub(super) fn unshared_bytes(&self) -> u64 {
        let mut bytes = self.bytes;
        for (buffer, copies) in &self.shared {
            assert!(!copies.is_empty());
            for copy in copies {
                assert_eq!(self.get(*copy).map(|m| buffer_of(m)), Some(*buffer));
            }
            let saved = buffer.1.saturating_mul(copies.len().saturating_sub(1));
            bytes = bytes.saturating_add(saved as u64);
        }
        assert_eq!(
            bytes,
            self.messages.values().map(|m| memory_bytes(m)).sum::<u64>()
        );
        bytes
    }
}
