//! Units of work as the holders of keys (`ORDERKEY`).

use ferrymq_types::{ObjectId, ReasonCode, Sequence, UnitOfWorkId};

use super::Transactions;
use super::unit::{LockedMessage, UnitOfWork};
use crate::api::{ConnectionId, Failure, Get};
use crate::queues::{Holder, Queues, Style};

/// The JMS consumer whose deliveries a unit of work holds.
#[derive(Debug, Clone, Copy)]
pub(super) struct JmsConsumer {
    style: Style,
    /// Its [`Holder::unit`].
    holder: UnitOfWorkId,
    /// Known from its first get.
    queue: Option<ObjectId>,
}

impl Transactions {
    pub(crate) fn note_jms_consumer(
        &mut self,
        id: UnitOfWorkId,
        is_transacted: bool,
        shares_keys_with: Option<UnitOfWorkId>,
    ) {
        let style = if is_transacted {
            Style::JmsTransacted
        } else {
            Style::JmsAcknowledged
        };
        let earlier = shares_keys_with.and_then(|it| self.get(it)?.jms);
        let holder = earlier.map_or(id, |it| it.holder);
        if let Some(unit) = self.unit(id) {
            unit.jms = Some(JmsConsumer {
                style,
                holder,
                queue: None,
            });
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
        let (unit, style) = if get.many.is_none() {
            (unit, Style::Pulls)
        } else if let Some(jms) = &mut self.unit(unit)?.jms {
            jms.queue = Some(queue);
            (jms.holder, jms.style)
        } else {
            (unit, Style::Prefetches)
        };
        Some(Holder {
            unit,
            style,
            is_by_id,
        })
    }

    pub(crate) fn is_jms_consumer(&self, id: UnitOfWorkId) -> bool {
        self.get(id).is_some_and(|unit| unit.jms.is_some())
    }

    /// A delivery of this unit of work joins a transaction. After a reconnect, that may be the first sign of a transacted JMS session.
    pub(super) fn note_transacted(&mut self, queues: &mut Queues, id: UnitOfWorkId) {
        if let Some(unit) = self.unit(id)
            && let Some(jms) = &mut unit.jms
            && jms.style == Style::JmsAcknowledged
        {
            jms.style = Style::JmsTransacted;
            unit.shown = Some(0);
            if let Some(queue) = jms.queue {
                queues.release_keys(queue, jms.holder);
            }
        }
    }

    /// Applies [`Self::note_transacted`] to a get that began before it.
    pub(crate) fn update_style(&self, get: &Get, holder: &mut Holder) {
        if holder.style == Style::JmsAcknowledged
            && let Some(jms) = get.syncpoint.and_then(|id| self.get(id)?.jms)
        {
            holder.style = jms.style;
        }
    }

    /// The consumer of this unit of work is settling messages.
    pub(crate) fn note_settlement(&self, queues: &mut Queues, id: UnitOfWorkId) {
        if let Some(jms) = self.get(id).and_then(|unit| unit.jms)
            && let Some(queue) = jms.queue
            && queues.get(queue).is_some_and(|q| q.is_keyed())
        {
            queues.note_progress(queue, jms.holder);
        }
    }

    /// Frees the keys of a JMS consumer that has ended, unless another one shares them.
    pub(super) fn release_keys(&self, queues: &mut Queues, ended: &UnitOfWork) {
        if let Some(jms) = ended.jms
            && let Some(queue) = jms.queue
            && queues.get(queue).is_some_and(|q| q.is_keyed())
        {
            let others = self.units_of(ended.connection);
            let mut consumers = others.into_iter().filter_map(|id| self.get(id)?.jms);
            if !consumers.any(|it| it.holder == jms.holder && it.queue == jms.queue) {
                queues.release_keys(queue, jms.holder);
            }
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
                let why = Failure::from(ReasonCode::BACKED_OUT).explained(
                    "an earlier message with the same ORDERKEY value was backed out or is in doubt",
                );
                self.note_failed_call(connection, Some(into), &why);
            }
        }
    }
}
