//! The messages whose bytes are in memory, by their places: those that are nowhere else, and a cache of the others.

use std::sync::Arc;

use ferrymq_types::{Message, Persistence, Sequence, Timestamp};

use super::pool::{Buffer, Pool};

/// What a message in memory costs beside its data, in bytes; roughly.
const MESSAGE_OVERHEAD: u64 = 512;

pub(crate) fn memory_bytes(message: &Message) -> u64 {
    bytes_of_length(message.total_length() as u64)
}

/// What a message with so many bytes of data takes in memory.
pub(crate) fn bytes_of_length(length: u64) -> u64 {
    length.saturating_add(MESSAGE_OVERHEAD)
}

/// Messages in memory. No two messages ever have the same place, so that it is enough to find one.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    /// Non-persistent ones that are nowhere else.
    non_persistent: Pool,
    /// Persistent ones that the store does not have yet.
    uncommitted: Pool,
    /// Persistent ones, which the store has too.
    cache: Pool,
    /// Ones on the disk that were read ahead: apart, since they are older than what is cached and wanted before it.
    ahead: Pool,
}

impl Memory {
    pub(crate) fn get(&self, sequence: Sequence) -> Option<&Arc<Message>> {
        self.cache
            .get(sequence)
            .or_else(|| self.only_here(sequence))
            .or_else(|| self.ahead.get(sequence))
    }

    /// Keeps a message that is nowhere else.
    pub(crate) fn keep(&mut self, sequence: Sequence, message: Arc<Message>) {
        match message.descriptor.persistence {
            Persistence::Persistent => self.uncommitted.insert(sequence, message),
            Persistence::NonPersistent => self.non_persistent.insert(sequence, message),
        }
    }

    /// Marks a message that is nowhere else as a copy of a publication.
    pub(super) fn share(&mut self, sequence: Sequence) {
        self.non_persistent.share(sequence);
        self.uncommitted.share(sequence);
    }

    /// The buffer of a non-persistent copy of a publication.
    pub(super) fn shared_buffer(&self, sequence: Sequence) -> Option<Buffer> {
        self.non_persistent.shared_buffer(sequence)
    }

    /// A message of which there are no other bytes.
    pub(crate) fn only_here(&self, sequence: Sequence) -> Option<&Arc<Message>> {
        self.non_persistent
            .get(sequence)
            .or_else(|| self.uncommitted.get(sequence))
    }

    pub(super) fn is_only_here(&self, sequence: Sequence) -> bool {
        self.only_here(sequence).is_some()
    }

    /// Lets go of a non-persistent message that is on the disk by now. `false` if it is not here any more.
    pub(crate) fn let_go(&mut self, sequence: Sequence) -> bool {
        self.non_persistent.remove(sequence).is_some()
    }

    /// Keeps a persistent message beside the store, as long as there is room for `bytes_max`: the oldest go first.
    pub(super) fn cache(&mut self, sequence: Sequence, message: Arc<Message>, bytes_max: u64) {
        self.cache.insert(sequence, message);
        self.trim(bytes_max);
    }

    /// Keeps a message that was read ahead; of such ones as many as `bytes_max` has room for, and the oldest go first.
    pub(crate) fn keep_ahead(&mut self, sequence: Sequence, message: Arc<Message>, bytes_max: u64) {
        self.ahead.insert(sequence, message);
        while self.ahead.bytes() > bytes_max && self.ahead.drop_oldest() {}
    }

    /// Lets go of what the store has too, until it takes no more than so many bytes.
    pub(crate) fn trim(&mut self, bytes_max: u64) {
        while self.cache_bytes() > bytes_max
            && (self.cache.drop_oldest() || self.ahead.drop_oldest())
        {}
    }

    /// Moves a persistent message whose put was committed to the cache if it `is_wanted`, and otherwise drops it.
    pub(super) fn commit(
        &mut self,
        sequence: Sequence,
        is_wanted: impl FnOnce(&Message) -> bool,
        bytes_max: u64,
    ) {
        let is_copy = self.uncommitted.shared_buffer(sequence).is_some();
        if let Some(message) = self.uncommitted.remove(sequence).filter(|m| is_wanted(m)) {
            self.cache(sequence, message, bytes_max);
            if is_copy {
                self.cache.share(sequence);
            }
        }
    }

    /// Changes the expiry time of a message, if it is here.
    pub(crate) fn set_expiry(&mut self, sequence: Sequence, at: Timestamp) {
        for pool in [
            &mut self.non_persistent,
            &mut self.uncommitted,
            &mut self.cache,
            &mut self.ahead,
        ] {
            pool.set_expiry(sequence, at);
        }
    }

    pub(crate) fn remove(&mut self, sequence: Sequence) -> Option<Arc<Message>> {
        self.cache
            .remove(sequence)
            .or_else(|| self.ahead.remove(sequence))
            .or_else(|| self.non_persistent.remove(sequence))
            .or_else(|| self.uncommitted.remove(sequence))
    }

    pub(crate) const fn non_persistent_bytes(&self) -> u64 {
        self.non_persistent.bytes()
    }

    pub(super) const fn ahead_bytes(&self) -> u64 {
        self.ahead.bytes()
    }

    /// Those that were read ahead are counted too.
    pub(crate) const fn cache_bytes(&self) -> u64 {
        self.cache.bytes().saturating_add(self.ahead.bytes())
    }

    /// Whether the store has it too.
    #[cfg(test)]
    pub(crate) fn is_cached(&self, sequence: Sequence) -> bool {
        self.cache.get(sequence).is_some() || self.ahead.get(sequence).is_some()
    }

    /// The bytes that non-persistent and cached messages would take without sharing, for checks.
    #[cfg(test)]
    pub(crate) fn unshared_bytes(&self) -> (u64, u64) {
        let cached = self
            .cache
            .unshared_bytes()
            .saturating_add(self.ahead.unshared_bytes());
        (self.non_persistent.unshared_bytes(), cached)
    }
}
