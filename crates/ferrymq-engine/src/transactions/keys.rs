//! Units of work as the holders of keys (`ORDERKEY`).

use ferrymq_types::{ObjectId, ReasonCode, Sequence, UnitOfWorkId};

use super::Transactions;
use super::unit::LockedMessage;
use crate::api::{ConnectionId, Failure, Get};
use crate::queues::{Holder, Queues, Style};

/// The JMS consumer whose deliveries a unit of work holds.
#[derive(Debug, Clone, Copy)]
pub(super) struct JmsConsumer {
    style: Style,
    /// Known from its first get.
    queue: Option<ObjectId>,
}

impl JmsConsumer {
    pub(super) const fn queue(self) -> Option<ObjectId> {
        self.queue
    }
}

impl Transactions {
    pub(crate) fn note_jms_consumer(&mut self, id: UnitOfWorkId, is_transacted: bool) {
        let style = if is_transacted {
            Style::JmsTransacted
        } else {
            Style::JmsAcknowledged
        };
        if let Some(unit) = self.unit(id) {
            unit.jms = Some(JmsConsumer { style, queue: None });
        }
    }

    /// Who holds the keys of the messages that `get` locks on `queue`. A get that may also remove a message at once is no holder: that
    /// message would overtake the locked ones.
    pub(crate) fn key_holder(
        &mut self,
        get: &Get,
        queue: ObjectId,
        is_by_id: bool,
    ) -> Option<Holder> {
        let unit = get.syncpoint.filter(|_| !get.syncpoint_if_persistent)?;
        let style = if get.many.is_none() {
            Style::Pulls
        } else if let Some(jms) = &mut self.unit(unit)?.jms {
            jms.queue = Some(queue);
            jms.style
        } else {
            Style::Prefetches
        };
        Some(Holder {
            unit,
            style,
            is_by_id,
        })
    }

    /// The consumer of this unit of work is settling messages.
    pub(crate) fn note_settlement(&self, queues: &mut Queues, id: UnitOfWorkId, messages: usize) {
        if let Some(queue) = self.get(id).and_then(|unit| unit.jms?.queue) {
            queues.note_progress(queue, id, messages);
        }
    }

    /// A client keeps its prefetched messages when its commit fails. A transaction that one of them joins must not commit ahead of the
    /// earlier message of its key.
    pub(super) fn join_keys(
        &mut self,
        queues: &mut Queues,
        connection: ConnectionId,
        into: UnitOfWorkId,
        locked: &[(Sequence, LockedMessage)],
    ) {
        for (sequence, message) in locked {
            if queues.join_key(message.queue, *sequence) {
                let why = Failure::from(ReasonCode::BACKED_OUT)
                    .explained("an earlier message with the same ORDERKEY value was backed out");
                self.note_failed_call(connection, Some(into), &why);
            }
        }
    }
}
