//! Refuses the puts of applications while the node is short of memory.

use ferrymq_types::{ObjectId, Position, Sequence};

use super::Engine;
use crate::api::{FetchId, PutAdmission};
use crate::limits::Limits;

impl Engine {
    /// The age of the first outcome that [`crate::Limits::outcomes_max`] has forced out. Returned once for each period of such load.
    pub const fn take_shortened_outcome_window(&mut self) -> Option<std::time::Duration> {
        self.journal.take_shortened_window()
    }

    /// Applies to the following steps. Receiving channels are exempt: their runtime delays them instead.
    pub const fn admit_puts(&mut self, admission: PutAdmission) {
        self.catalog.admit_puts(admission);
    }

    /// Sets whether the following steps may store messages. Unlike [`crate::Input::SpaceChanged`] it starts nothing, so a runtime
    /// can decide for single requests, by whether they have reserved their room in the journal.
    pub fn set_has_room(&mut self, has_room: bool) {
        self.catalog.allow_puts(has_room);
        if has_room {
            self.queues.renew_reserve();
        }
    }

    /// Sets the bytes of the journal that retried publications may take until the next call. They store their bodies again, and no
    /// caller has reserved room for that. Without this call there is no limit.
    pub const fn set_retry_room(&mut self, bytes: u64) {
        self.catalog.set_retry_room(bytes);
    }

    /// The limits in force.
    #[must_use]
    pub const fn limits(&self) -> Limits {
        *self.catalog.limits()
    }

    /// Replaces the limits, and shrinks the cache to its new size.
    pub fn set_limits(&mut self, limits: Limits) {
        self.catalog.set_limits(limits);
        self.journal.set_limits(limits);
        self.bodies.set_limits(limits);
        self.bodies.trim();
    }

    /// The number of messages on all queues.
    #[must_use]
    pub fn message_count(&self) -> u64 {
        self.queues.message_count()
    }

    /// Lowers the number of managed queues that subscriptions may have from 100,000. Existing ones stay.
    pub fn limit_managed_queues(&mut self, max: usize) {
        self.catalog.limit_managed_queues(max);
    }

    /// The length of a queued message, in bytes.
    #[must_use]
    pub fn message_length(&self, queue: ObjectId, sequence: Sequence) -> Option<u32> {
        Some(self.queues.entry(queue, sequence)?.length)
    }

    /// The position that the store must have reached before it performs a read of these messages. A browse waits only for
    /// their own write sets, so that other traffic does not cost it a commit for each message.
    #[must_use]
    pub fn read_position(
        &self,
        fetch: FetchId,
        queue: ObjectId,
        sequences: &[Sequence],
    ) -> Position {
        let latest = self.position();
        if !self.requests.is_read_for_browse(fetch) {
            return latest;
        }
        let written = |sequence: &Sequence| {
            self.queues
                .entry(queue, *sequence)
                .map_or(latest, |it| it.position)
        };
        sequences.iter().map(written).max().unwrap_or(latest)
    }
}
