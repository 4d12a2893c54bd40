//! What a change of definitions means for failed messages.

use ferrymq_engine::{DeadLetterReply, DeadLetterRequest};
use ferrymq_mqsc::{Answer, dead_letter_problem, exclusive_model_problem, exposed_by};
use ferrymq_objects::{Action, AttributeValue, DeleteKind, ObjectKind, OperatorMessage};
use ferrymq_types::QueueName;

use super::Executor;
use crate::engine_thread::dead_letters::ask;

impl Executor<'_> {
    /// The warnings for queues that an applied action leaves open to applications, and for a backout queue that does not exist.
    async fn queue_warnings(&self, action: &Action) -> Vec<OperatorMessage> {
        let objects = self.objects();
        let exposed = exposed_by(&objects, action).into_iter();
        let mut warnings: Vec<_> = exposed
            .map(|text| OperatorMessage {
                id: "FMQ8306W",
                text,
            })
            .collect();
        if let Action::Define {
            name, attributes, ..
        }
        | Action::Alter {
            name, attributes, ..
        } = action
            && let Some(target) = attributes.get("BOQNAME").and_then(AttributeValue::as_str)
            && let Ok(queue) = QueueName::new(target)
            && !objects.queues.contains_key(&queue)
            && objects.resolve_for_output(&queue, None).is_err()
            && matches!(self.is_dynamic(target).await, Ok(None))
        {
            let text = format!(
                "{name}: its backout queue {queue} does not exist, so failed messages cannot go there; define it, or correct BOQNAME."
            );
            warnings.push(OperatorMessage {
                id: "FMQ8301W",
                text,
            });
        }
        warnings
    }

    /// After a successful change: releases a faulted queue on `GET(ENABLED)`, and warns of unusable targets, exclusive `AUTOQ` models and removed dead letters.
    pub(super) async fn follow_up(&self, action: Option<&Action>, mut answer: Answer) -> Answer {
        if let Some(action) = action.filter(|_| answer.is_done()) {
            answer = answer.with_remarks(&Box::pin(self.queue_warnings(action)).await);
        }
        let (kind, name, get) = match action.filter(|_| answer.is_done()) {
            Some(Action::Alter {
                kind,
                name,
                attributes,
            }) => (*kind, name, attributes.get("GET")),
            // Scripts repeat `DEFINE ... GET(ENABLED) REPLACE` at every start; that is no decision about a fault.
            Some(
                Action::Define { kind, name, .. }
                | Action::Delete {
                    kind: DeleteKind::Kind(kind),
                    name,
                    ..
                }
                | Action::DeleteAlone {
                    kind: DeleteKind::Kind(kind),
                    name,
                    ..
                },
            ) => (*kind, name, None),
            _ => return answer,
        };
        let mut remarks = Vec::new();
        let mut remark = |id, text| remarks.push(OperatorMessage { id, text });
        if let Some(problem) = dead_letter_problem(&self.objects(), kind, name) {
            remark("FMQ8301W", format!("{name}: {problem}."));
        }
        if let Some(problem) = exclusive_model_problem(&self.objects(), kind, name) {
            remark("FMQ8305W", format!("{name}: {problem}."));
        }
        let request = match kind {
            ObjectKind::Redelivery => Some(DeadLetterRequest::TakeOverdue),
            ObjectKind::LocalQueue if get.and_then(AttributeValue::as_str) == Some("ENABLED") => {
                QueueName::new(name)
                    .ok()
                    .map(DeadLetterRequest::ReleaseFault)
            }
            _ => None,
        };
        if let Some(request) = request {
            match ask(&self.local.handle.connect(), request).await {
                Ok(DeadLetterReply::Overdue(count @ 1..)) => remark(
                    "FMQ8302W",
                    format!(
                        "{count} dead letters are older than DLQEXPIRY and are being removed. For one day, `ferrymq dlq undo --since TIME` restores them."
                    ),
                ),
                Ok(DeadLetterReply::Released(true)) => {
                    remark("FMQ8303I", format!("Queue {name} is no longer faulted."))
                }
                Ok(_) => {}
                Err(failure) => return Answer::failed(failure.reason, name),
            }
        }
        answer.with_remarks(&remarks)
    }
}
