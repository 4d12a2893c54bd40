//! Numbers and appends write sets, and keeps the records that are pruned with them: outcomes and the message log.
//!
//! Invariants:
//! - Only this component appends a write set, and positions have no gaps.
//! - A stored sequence number is never given to another message, even after a crash: write sets reserve numbers in blocks.
//! - Outcomes and log entries are bounded. The row of an evicted one is deleted with a later write set.

mod ledger;
mod message_log;
mod outcomes;
mod recovery;
mod resumption;
mod retention;
mod spares;

use ferrymq_types::{BodyId, Change, Epoch, MessageId, Position, Sequence, WriteSet};

use crate::api::{ConnectionId, Effect, Step};
use crate::catalog::Catalog;
use crate::limits::{COUNTER_BLOCK, Limits};
use crate::work::BTreeMap;
use ledger::Ledger;
use message_log::Account;
use outcomes::Outcomes;
use spares::Spares;

pub use message_log::account_name;
pub(crate) use message_log::{Detail, IMPORTED, Note, PUBLISHED};
pub(crate) use outcomes::earlier;
pub(crate) use retention::Producer;

#[derive(Debug, Default)]
pub(crate) struct Journal {
    epoch: Epoch,
    /// The last write set.
    position: Position,
    counters: Counters,
    account: Account,
    /// The connection that runs each resumed operation.
    operations: BTreeMap<u64, ConnectionId>,
    outcomes: Outcomes,
    ledger: Ledger,
    spares: Spares,
    limits: Limits,
}

/// Numbers that rise.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    /// Of messages; a body has the number of the first message that names it.
    sequence: u64,
    /// Up to this the journal knows that numbers may have been used.
    reserved_sequence: u64,
    /// The write set that says so.
    reserved_at: Position,
    message_id: u64,
}

impl Journal {
    /// Appends a write set: with the counters, where numbers beyond the reserved ones are used, and the deletion of what is
    /// past its time.
    pub(crate) fn write(&mut self, step: &mut Step<'_>, mut changes: Vec<Change>) -> Position {
        if self.is_beyond_reserved() {
            let c = &mut self.counters;
            c.reserved_at = self.position.next();
            c.reserved_sequence = c.sequence.saturating_add(COUNTER_BLOCK);
            changes.push(Change::SetCounters {
                sequence: Sequence::new(c.reserved_sequence),
                body: BodyId::new(c.reserved_sequence),
            });
        }
        self.account.take_forgotten(&mut changes);
        self.outcomes.take_forgotten(&mut changes);
        self.position = self.position.next();
        step.effects.push(Effect::Write(WriteSet {
            position: self.position,
            changes,
        }));
        self.position
    }

    /// As [`Journal::write`], if there is anything to write; else zero.
    pub(crate) fn write_any(&mut self, step: &mut Step<'_>, changes: Vec<Change>) -> Position {
        if changes.is_empty() {
            Position::ZERO
        } else {
            self.write(step, changes)
        }
    }

    /// Makes sure that no later run gives out a sequence number that is in use now. That holds from the returned write set on.
    pub(crate) fn reserve_sequences(&mut self, step: &mut Step<'_>) -> Position {
        if self.is_beyond_reserved() {
            self.write(step, Vec::new());
        }
        self.counters.reserved_at
    }

    pub(crate) fn next_sequence(&mut self) -> Sequence {
        self.counters.sequence = self.counters.sequence.saturating_add(1);
        Sequence::new(self.counters.sequence)
    }

    pub(crate) fn next_message_id(&mut self, catalog: &Catalog) -> MessageId {
        self.counters.message_id = self.counters.message_id.saturating_add(1);
        // The counter carries into the bits of the epoch.
        let number = (self.epoch.get() << 40).wrapping_add(self.counters.message_id);
        MessageId::generate(
            &catalog.qmgr().attributes.name,
            Epoch::new(number >> 40),
            number,
        )
    }

    pub(crate) const fn position(&self) -> Position {
        self.position
    }

    pub(crate) const fn epoch(&self) -> Epoch {
        self.epoch
    }

    pub(crate) const fn last_sequence(&self) -> u64 {
        self.counters.sequence
    }

    /// Whether sequence numbers are in use that no write set has reserved.
    pub(crate) const fn is_beyond_reserved(&self) -> bool {
        self.counters.sequence > self.counters.reserved_sequence
    }
}
