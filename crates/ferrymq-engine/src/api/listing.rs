//! Listing and counting the messages of a queue by state, without reading them.

use ferrymq_types::{QueueName, Sequence};

use super::reading::MatchIds;

/// Whether an application can get a message, and if not, why.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Availability {
    /// Any application may get it.
    Ready,
    /// A unit of work, a channel or a browse is using it.
    Locked,
    /// It failed, and waits for its next delivery.
    Delayed,
    /// It was put with a delivery delay that has not passed.
    Scheduled,
    /// It must leave the queue but no other accepts it, or it is damaged.
    Held,
}

/// One bounded step of a search for messages.
#[derive(Debug, Clone)]
pub struct Listing {
    /// The queue.
    pub queue: QueueName,
    /// Only positions after this one.
    pub after: Sequence,
    /// Only positions up to this one.
    pub last: Sequence,
    /// Searches from `last` backwards.
    pub newest_first: bool,
    /// Only messages in this state.
    pub availability: Option<Availability>,
    /// Only messages that may have these message and correlation ids. Correlation ids are compared by hash.
    pub ids: MatchIds,
    /// The most positions to return; at most 256 are.
    pub max: usize,
}

impl Listing {
    /// All messages of a queue, oldest first.
    #[must_use]
    pub fn new(queue: QueueName) -> Self {
        Self {
            queue,
            after: Sequence::ZERO,
            last: Sequence::new(u64::MAX),
            newest_first: false,
            availability: None,
            ids: MatchIds::default(),
            max: usize::MAX,
        }
    }

    /// Makes this the step that follows `position`.
    pub const fn continue_from(&mut self, position: Sequence) {
        if self.newest_first {
            self.last = Sequence::new(position.get().saturating_sub(1));
        } else {
            self.after = position;
        }
    }
}

/// The result of a [`Listing`].
#[derive(Debug, Clone, Default)]
pub struct Listed {
    /// The messages that may match.
    pub positions: Vec<Sequence>,
    /// Messages that were examined.
    pub examined: u64,
    /// The last position that was examined, if more follow it.
    pub next: Option<Sequence>,
    /// `CURDEPTH`.
    pub depth: u64,
}

/// The messages of a queue by [`Availability`]. They add up to its depth.
#[derive(Debug, Clone, Copy, Default)]
pub struct StateCounts {
    /// [`Availability::Ready`].
    pub ready: u64,
    /// [`Availability::Locked`], including uncommitted puts.
    pub locked: u64,
    /// [`Availability::Delayed`].
    pub delayed: u64,
    /// [`Availability::Scheduled`].
    pub scheduled: u64,
    /// [`Availability::Held`].
    pub held: u64,
    /// The queue is in strict order, and a delayed message holds up those behind it.
    pub is_blocked: bool,
}
