//! Suggests the queue that a command may have meant.

use ferrymq_mqsc::{Answer, Statement, similar_queue};
use ferrymq_objects::{AuthorityObject, DeleteKind};
use ferrymq_types::{QueueName, ReasonCode};

use super::Executor;
use super::display::single_queue;

/// The one queue that must exist for a command.
pub(super) fn named_queue(statement: &Statement) -> Option<QueueName> {
    match statement {
        Statement::Display(display) => single_queue(display),
        Statement::ClearQueue { name } => Some(name.clone()),
        Statement::Alter { kind, name, .. }
        | Statement::Define {
            kind,
            like: Some(name),
            ..
        }
        | Statement::Delete {
            kind: DeleteKind::Kind(kind),
            name,
            ..
        } if kind.is_queue() => QueueName::new(name).ok(),
        _ => None,
    }
}

impl Executor<'_> {
    pub(super) fn with_suggestion(&self, queue: Option<QueueName>, mut answer: Answer) -> Answer {
        let may_know = |name: &QueueName| {
            let queue = (AuthorityObject::Queue, name.as_str());
            self.asker
                .is_none_or(|asker| asker.sees(&self.local.handle, queue))
        };
        let dynamic = self.local.handle.dynamic_names().chosen();
        if answer.reason == ReasonCode::UNKNOWN_OBJECT_NAME
            && let Some(queue) = queue
            && let Some(similar) = similar_queue(&self.objects(), &dynamic, &queue, may_know)
        {
            answer
                .lines
                .push(format!("FMQ8056I: Did you mean '{similar}'?"));
        }
        answer
    }
}
