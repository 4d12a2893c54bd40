//! Operations that continue after a failover or a broken link.
//!
//! Only stored log entries count, because a successor has no others and may use their numbers again. An earlier attempt can still be
//! running when the next one starts, so an operation belongs to one connection, and the pages of all others are refused.

use std::collections::BTreeMap;

use ferrymq_types::Position;

use super::{Journal, PUBLISHED};
use crate::api::{ConnectionId, Logged, Operation, Reply, Step, increment};

impl Journal {
    /// Gives an operation to a connection, and counts what earlier attempts have logged after the entry `after`.
    pub(crate) fn resume_operation(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        operation: u64,
        after: Option<u64>,
    ) -> (Position, Reply) {
        self.operations.insert(operation, connection);
        let (mut targets, mut has_moved) = (BTreeMap::new(), false);
        for entry in self.account.stored_of(operation, after.unwrap_or(u64::MAX)) {
            has_moved |= entry
                .to
                .as_ref()
                .is_some_and(|to| to != entry.from.as_str() && entry.detail != PUBLISHED);
            increment(&mut targets, entry.to.clone().unwrap_or_default());
        }
        let (last_entry, logged_at) = self.last_stored_entry();
        let reply = Reply::Logged(Logged {
            targets,
            has_moved,
            last_entry,
            last_message: self.next_sequence(),
        });
        (logged_at.max(self.reserve_sequences(step)), reply)
    }

    /// Whether this is a page of a resumed operation that another connection has taken over since.
    pub(crate) fn is_superseded(&self, operation: &Operation, connection: ConnectionId) -> bool {
        let owner = operation.id.and_then(|id| self.operations.get(&id));
        operation.log_number.is_some() && owner != Some(&connection)
    }

    pub(crate) fn forget_operations(&mut self, connection: ConnectionId) {
        self.operations.retain(|_, owner| *owner != connection);
    }
}
