//! Keeps applications out of each other's private queues, whatever the authority records grant.

use ferrymq_types::{ObjectId, QueueName, ReasonCode};

use super::Connections;
use crate::api::{ConnectionId, Failure};
use crate::catalog::{Catalog, Owner};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum QueueUse {
    Browse,
    /// Get messages, set attributes or delete the queue.
    Change,
}

impl Connections {
    pub(crate) fn allow_inspection(&mut self, connection: ConnectionId) {
        self.inspectors.insert(connection);
    }

    /// The owner of a temporary destination that this connection creates.
    pub(crate) fn as_owner(&self, connection: ConnectionId) -> Option<Owner> {
        Some(Owner {
            user: self.user(connection)?.to_owned(),
            connection: Some(connection),
        })
    }

    /// 2085 for the JMS temporary destination of another connection, 2035 for any other private queue of another user.
    pub(crate) fn check_private(
        &self,
        catalog: &Catalog,
        connection: ConnectionId,
        (queue, name): (ObjectId, &QueueName),
        wanted: QueueUse,
    ) -> Result<(), Failure> {
        let owner = catalog.owner(queue);
        if owner.is_none() && !catalog.is_fallback(queue) {
            return Ok(());
        }
        let Some((_, is_administrator)) = self.users.get(&connection) else {
            return Ok(());
        };
        if wanted == QueueUse::Browse
            && (*is_administrator || self.inspectors.contains(&connection))
        {
            return Ok(());
        }
        let Some(owner) = owner else {
            if *is_administrator {
                return Ok(());
            }
            let text = "it has the failed messages of all users; an operator can retry or move them with `ferrymq dlq`";
            return Err(Failure::of(ReasonCode::NOT_AUTHORIZED, name).explained(text));
        };
        // A queue from a permanent model outlives its connection.
        if owner
            .connection
            .is_some_and(|it| it != connection && self.users.contains_key(&it))
        {
            let text = "only the connection that created this temporary destination can read it; a user with a role can browse it";
            return Err(Failure::of(ReasonCode::UNKNOWN_OBJECT_NAME, name).explained(text));
        }
        if !self.may_act_for(connection, &owner.user) {
            let text = "this temporary or subscription queue belongs to another user; define a queue to share messages";
            return Err(Failure::of(ReasonCode::NOT_AUTHORIZED, name).explained(text));
        }
        Ok(())
    }
}
