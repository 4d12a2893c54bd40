//! Alters and deletes dynamic queues.

use std::ops::Bound::Unbounded;

use ferrymq_objects::{Attributes, DefinitionType};
use ferrymq_types::{AccountReason, ObjectId, Position, QueueName, Sequence};

use super::QueueAdminHandler;
use crate::api::{Answer, Failure, Reply, State, Step};
use crate::handlers::messages::message_handler;
use crate::handlers::moves::move_handler;
use crate::handlers::provisioning::provisioning_handler;
use crate::handlers::readers::reader_handler;
use crate::limits::CHANGES_PER_WRITE_SET;
use crate::queues::Cause;

impl QueueAdminHandler<'_> {
    /// Deletes a dynamic queue: its name is free at once, and its messages go. Those that a unit of work has in hand go when it
    /// ends: the queue of a temporary one is gone for everybody else before that. Nothing, if it is none.
    ///
    /// The failed messages of a temporary or managed queue stay until they have become dead letters.
    pub(crate) fn delete_dynamic(
        &mut self,
        step: &mut Step<'_>,
        id: ObjectId,
        who: &str,
    ) -> Position {
        let Some(definition) = self.catalog.remove_dynamic(id) else {
            return Position::ZERO;
        };
        self.events.forget_initiation(&definition);
        self.queues.begin_retiring(id);
        reader_handler!(self).end_reads_of(step, id);
        self.purge(step, id, who);
        if self.queues.get(id).is_some_and(|q| !q.poison().is_empty()) {
            self.dead_letters.retry_poison_at(step.now);
        }
        self.retire(step)
    }

    /// Takes the messages away that nobody has in hand, a bounded write set at a time.
    fn purge(&mut self, step: &mut Step<'_>, id: ObjectId, who: &str) {
        loop {
            let Some(q) = self.queues.get(id) else {
                return;
            };
            let some: Vec<(ObjectId, Sequence)> = q
                .entries(Unbounded)
                .filter(|(_, entry)| !entry.state.is_held())
                .filter(|(_, entry)| !(q.has_ended() && entry.state == State::Poison))
                .take(CHANGES_PER_WRITE_SET)
                .map(|(sequence, _)| (id, sequence))
                .collect();
            if some.is_empty() {
                return;
            }
            let reason = AccountReason::Cleared;
            message_handler!(self).take_away(step, &some, &reason, who, Vec::new());
        }
    }

    /// Queues that were deleted while somebody had messages of theirs in hand: what came back goes, and with the last one the
    /// queue.
    pub(crate) fn retire(&mut self, step: &mut Step<'_>) -> Position {
        let mut last = Position::ZERO;
        for id in self.queues.retiring() {
            // This runs after every request, and a full journal can keep many messages waiting.
            if self
                .queues
                .get(id)
                .is_some_and(|q| !q.has_nothing_to_purge())
            {
                let who = self.catalog.myself();
                self.purge(step, id, &who);
            }
            let Some(q) = self.queues.get(id).filter(|q| q.depth() > 0) else {
                last = self
                    .queues
                    .finish_retiring(self.journal, step, id)
                    .unwrap_or(last);
                continue;
            };
            last = last.max(q.last_change());
        }
        last
    }

    /// Changes the definition of a dynamic queue as `ALTER` does. The answer waits until a permanent one has it durably.
    pub(super) fn alter_dynamic(
        &mut self,
        step: &mut Step<'_>,
        id: ObjectId,
        attributes: &Attributes,
    ) -> Answer {
        let altered = self.catalog.alter_dynamic(id, attributes, step.now)?;
        let could_trigger = provisioning_handler!(self).adopt(&altered, step.now);
        self.events.reindex(self.catalog);
        move_handler!(self).end_inhibited_reads(step);
        if could_trigger {
            self.queues.check_trigger(id, Cause::Changed);
        }
        let position = match altered.definition_type {
            DefinitionType::PermanentDynamic => self.queues.write_queue_row(self.journal, step, id),
            DefinitionType::TemporaryDynamic | DefinitionType::Predefined => Position::ZERO,
        };
        Ok((position, Reply::Done))
    }

    /// `ALTER QLOCAL` of a dynamic queue. 2085 if the name is none's.
    pub(crate) fn alter_queue(
        &mut self,
        step: &mut Step<'_>,
        queue: &QueueName,
        attributes: &Attributes,
    ) -> Answer {
        let id = self
            .catalog
            .local(queue)
            .map_err(|reason| Failure::of(reason, queue))?;
        provisioning_handler!(self).complete_name(step, queue);
        self.alter_dynamic(step, id, attributes)
            .map_err(|failure| Failure::of(failure.reason, queue))
    }
}
