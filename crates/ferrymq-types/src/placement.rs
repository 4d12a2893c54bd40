//! Whether a uniform cluster may move a message to another of its members.
//!
//! The placement occupies the upper half of [`MessageDescriptor::channel_hops`]. That field is stored and transmitted, and no
//! application can set it, so neither format needs a new field (ADR 0015).

use crate::MessageDescriptor;

const HOPS_BITS: u32 = 16;
const HOPS_MASK: u32 = 0xffff;

/// Whether a uniform cluster may move a message to another of its members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Placement {
    /// It moves to any member with a consumer for it.
    #[default]
    Free,
    /// It was put to a named queue manager and may be a reply. It moves only to a consumer that selects it.
    Addressed,
    /// It stays on its queue manager.
    Bound,
    /// It is on its way from the queue of one member to that of another.
    Moving,
}

impl MessageDescriptor {
    /// The number of channels that the message came through.
    #[must_use]
    pub const fn hops(&self) -> u32 {
        self.channel_hops & HOPS_MASK
    }

    /// Counts one more channel, and keeps the placement.
    pub const fn add_hop(&mut self) {
        if self.hops() < HOPS_MASK {
            self.channel_hops = self.channel_hops.saturating_add(1);
        }
    }

    /// Its placement.
    #[must_use]
    pub const fn placement(&self) -> Placement {
        match self.channel_hops >> HOPS_BITS {
            1 => Placement::Addressed,
            2 => Placement::Bound,
            3 => Placement::Moving,
            _ => Placement::Free,
        }
    }

    /// Sets its placement.
    pub const fn set_placement(&mut self, placement: Placement) {
        let code = match placement {
            Placement::Free => 0,
            Placement::Addressed => 1,
            Placement::Bound => 2,
            Placement::Moving => 3,
        };
        self.channel_hops = self.hops() | code << HOPS_BITS;
    }
}
