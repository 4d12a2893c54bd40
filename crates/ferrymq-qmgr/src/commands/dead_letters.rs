//! What a change of definitions means for failed messages.

use ferrymq_engine::{DeadLetterReply, DeadLetterRequest};
use ferrymq_mqsc::{Answer, dead_letter_problem, exclusive_model_problem};
use ferrymq_objects::{Action, AttributeValue, DeleteKind, ObjectKind, OperatorMessage};
use ferrymq_types::QueueName;

use super::Executor;
use crate::engine_thread::dead_letters::ask;

impl Executor<'_> {
    /// After a successful change: releases a faulted queue on `GET(ENABLED)`, and warns of unusable targets, exclusive `AUTOQ` models and removed dead letters.
    pub(super) async fn follow_up(&self, action: Option<&Action>, answer: Answer) -> Answer {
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
