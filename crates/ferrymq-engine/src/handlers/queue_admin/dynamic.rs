//! Alters and deletes dynamic queues.

use ferrymq_objects::{Attributes, DefinitionType};
use ferrymq_types::{ObjectId, Position, QueueName, Subscriber};

use super::QueueAdminHandler;
use crate::api::{Answer, Failure, Reply, Step};
use crate::handlers::moves::move_handler;
use crate::handlers::provisioning::provisioning_handler;
use crate::handlers::readers::reader_handler;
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
        let keeps_failed = self.catalog.dynamic(id).is_some_and(|it| {
            it.definition.definition_type.is_temporary()
                || Subscriber::is_queue_name(it.definition.base.name.as_str())
        });
        self.end_dynamic(step, id, who, keeps_failed)
    }

    pub(super) fn end_dynamic(
        &mut self,
        step: &mut Step<'_>,
        id: ObjectId,
        who: &str,
        keeps_failed: bool,
    ) -> Position {
        let Some(definition) = self.catalog.remove_dynamic(id) else {
            return Position::ZERO;
        };
        self.events.forget_initiation(&definition);
        provisioning_handler!(self).adopt_backout_queues(step.now);
        self.queues.begin_retiring(id, keeps_failed);
        reader_handler!(self).end_reads_of(step, id);
        self.queues.store_deletion(self.journal, step, id);
        self.purge(step, id, who, None);
        if self.queues.get(id).is_some_and(|q| !q.poison().is_empty()) {
            self.dead_letters.retry_poison_at(step.now);
        }
        self.retire_if_empty(step, id)
    }

    /// Changes the definition of a dynamic queue as `ALTER` does. The answer waits until a permanent one has it durably.
    pub(super) fn alter_dynamic(
        &mut self,
        step: &mut Step<'_>,
        id: ObjectId,
        attributes: &Attributes,
    ) -> Answer {
        let before = self.catalog.dynamic(id).map(|it| it.definition.clone());
        let altered = self.catalog.alter_dynamic(id, attributes, step.now)?;
        let could_trigger = provisioning_handler!(self).adopt(&altered, step.now);
        provisioning_handler!(self).adopt_backout_queues(step.now);
        if let Some(before) = before {
            self.events.forget_initiation(&before);
        }
        self.events.note_initiation(&altered);
        move_handler!(self).end_inhibited_reads_of(step, id);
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
        let id = self.catalog.local_of(queue)?;
        provisioning_handler!(self).complete_name(step, queue);
        self.alter_dynamic(step, id, attributes)
            .map_err(|failure| Failure::of(failure.reason, queue))
    }
}
