//! Decides which committed commands take effect. It does no I/O, so the simulator runs the same code as a node.
//!
//! Raft may refuse one proposal and accept the next, or commit proposals of an engine that has been replaced. A batch therefore
//! counts only if it has the current epoch, directly follows the current position, and is complete.

use bytes::Bytes;

use ferrymq_types::{Epoch, Position};

use crate::command::Command;

/// The state that applied commands have produced, apart from rows. It is the same on all replicas.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AppliedState {
    /// The epoch of the only engine whose batches count.
    pub epoch: Epoch,
    /// The last write set.
    pub position: Position,
    /// The last note: bytes that an engine's host leaves for its successor.
    pub note: Bytes,
}

/// What to do with a committed command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict<P> {
    /// It has no effect, and the engine that made it must stop.
    Skipped,
    /// It counts, and has no write sets to apply yet.
    Accepted,
    /// It completes a batch, whose write sets must be applied.
    Batch {
        /// The position of the first write set.
        first: Position,
        /// The position of the last write set.
        last: Position,
        /// What the caller passed with each part, in order.
        parts: Vec<P>,
    },
}

/// Judges commands in log order. `P` is what the caller needs to find the payload of a part again.
#[derive(Debug, Clone)]
pub struct Fence<P> {
    state: AppliedState,
    parts: Vec<P>,
}

impl<P> Fence<P> {
    /// Continues from `state`.
    #[must_use]
    pub const fn new(state: AppliedState) -> Self {
        Self {
            state,
            parts: Vec::new(),
        }
    }

    /// The state after the last command.
    #[must_use]
    pub const fn state(&self) -> &AppliedState {
        &self.state
    }

    /// Whether only some parts of a batch have arrived.
    pub(crate) fn is_within_batch(&self) -> bool {
        !self.parts.is_empty()
    }

    /// Judges the next committed command.
    pub fn admit(&mut self, command: &Command, part: P) -> Verdict<P> {
        let (header, state) = (command.header(), &mut self.state);
        if let Some(step) = header.epoch_step {
            state.epoch = Epoch::new(state.epoch.get().saturating_add(step));
            self.parts.clear();
            return Verdict::Accepted;
        }
        if header.epoch != state.epoch.get()
            || header.after != state.position.get()
            || header.part != self.parts.len() as u64
        {
            return Verdict::Skipped;
        }
        self.parts.push(part);
        let Some(last) = header.last.map(Position::new) else {
            return Verdict::Accepted;
        };
        if let Some(note) = &header.note {
            state.note = Bytes::copy_from_slice(note);
        }
        let (first, parts) = (state.position.next(), std::mem::take(&mut self.parts));
        if last < first {
            return Verdict::Accepted;
        }
        state.position = last;
        Verdict::Batch { first, last, parts }
    }
}

#[cfg(test)]
mod tests {
    use ferrymq_store::conformance::message;
    use ferrymq_types::WriteSet;

    use super::*;

    fn put(epoch: u64, position: u64, bytes: usize) -> Vec<Command> {
        let set = WriteSet {
            position: Position::new(position),
            changes: message(1, position, vec![0; bytes]),
        };
        Command::batch(
            &[set],
            Epoch::new(epoch),
            Position::new(position - 1),
            Some(b"note"),
            u64::MAX,
        )
        .unwrap()
    }

    fn first_batch(parts: Vec<u8>) -> Verdict<u8> {
        Verdict::Batch {
            first: Position::new(1),
            last: Position::new(1),
            parts,
        }
    }

    #[test]
    fn a_batch_of_another_epoch_or_after_a_gap_is_skipped() {
        let mut fence = Fence::new(AppliedState::default());
        fence.admit(&Command::takeover(2), 0);
        for (epoch, position) in [(1, 1), (3, 1), (2, 2)] {
            assert_eq!(
                fence.admit(&put(epoch, position, 1)[0], 0),
                Verdict::Skipped
            );
        }
        assert_eq!(fence.state().note, "");
        assert_eq!(fence.admit(&put(2, 1, 1)[0], 7), first_batch(vec![7]));
        assert_eq!(fence.admit(&put(2, 1, 1)[0], 8), Verdict::Skipped);
        assert_eq!(fence.state().note, "note");
    }

    #[test]
    fn a_batch_needs_all_its_parts_and_a_takeover_drops_open_ones() {
        let mut fence = Fence::new(AppliedState::default());
        let (old, new) = (put(0, 1, 2 << 20), put(1, 1, 2 << 20));
        assert_eq!(fence.admit(&old[0], 0), Verdict::Accepted);
        assert_eq!(fence.admit(&old[2], 0), Verdict::Skipped);
        fence.admit(&Command::takeover(1), 0);
        assert_eq!(fence.admit(&new[0], 1), Verdict::Accepted);
        assert_eq!(fence.admit(&old[1], 0), Verdict::Skipped);
        assert_eq!(fence.admit(&new[1], 2), Verdict::Accepted);
        assert_eq!(fence.admit(&new[2], 3), first_batch(vec![1, 2, 3]));
    }
}
