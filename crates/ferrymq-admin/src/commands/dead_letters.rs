//! What a change of definitions means for failed messages.

use ferrymq_engine::{Failure, Reply, Request, request};
use ferrymq_mqsc::{Answer, dead_letter_problem};
use ferrymq_objects::{Action, ObjectKind, OperatorMessage};
use ferrymq_scripts::exclusive_model_problem;
use ferrymq_types::QueueName;

use super::{Executor, changed_object};

impl Executor<'_> {
    /// The warning for a backout queue that does not exist.
    async fn queue_warnings(&self, action: &Action) -> Vec<OperatorMessage> {
        let objects = self.objects();
        let mut warnings = Vec::new();
        if let Some((_, name, attributes)) = action.object()
            && let Some(target) = attributes.text("BOQNAME")
            && let Ok(queue) = QueueName::new(target)
            && !objects.queues.contains_key(&queue)
            && objects.resolve_for_output(&queue, None).is_err()
            && matches!(self.is_dynamic(target).await, Ok(None))
        {
            let text = format!(
                "{name}: its backout queue {queue} does not exist, so failed messages cannot go there; define it, or correct BOQNAME."
            );
            warnings.push(OperatorMessage::new("FMQ8301W", text));
        }
        warnings
    }

    /// After a successful change: releases a faulted queue on `GET(ENABLED)`, and warns of unusable targets, exclusive `AUTOQ` models and removed dead letters.
    pub(super) async fn follow_up(&self, action: Option<&Action>, answer: Answer) -> Answer {
        let Some(action) = action.filter(|_| answer.is_done()) else {
            return answer;
        };
        let mut remarks = Box::pin(self.queue_warnings(action)).await;
        remarks.extend(ferrymq_scripts::authentication_warning(
            &self.objects(),
            action,
        ));
        if let Some((kind, name)) = changed_object(action) {
            let mut remark = |id, text| remarks.push(OperatorMessage { id, text });
            if let Some(problem) = dead_letter_problem(&self.objects(), kind, name) {
                remark("FMQ8301W", format!("{name}: {problem}."));
            }
            if let Some(problem) = exclusive_model_problem(&self.objects(), kind, name) {
                remark("FMQ8305W", format!("{name}: {problem}."));
            }
            match self.update_dead_letters(action).await {
                Ok(remark) => remarks.extend(remark),
                Err(failure) => return Answer::failed(failure.reason, name),
            }
        }
        answer.with_remarks(&remarks)
    }

    /// Sends the [`engine_request`] of an applied action, if it has one.
    pub(super) async fn update_dead_letters(
        &self,
        action: &Action,
    ) -> Result<Option<OperatorMessage>, Failure> {
        let Some(((_, name), request)) = changed_object(action).zip(engine_request(action)) else {
            return Ok(None);
        };
        let (id, text) = match self.local.handle.connect().ask(request).await? {
            Reply::Overdue(count @ 1..) => (
                "FMQ8302W",
                format!(
                    "{count} dead letters are older than DLQEXPIRY and are being removed. For one day, `ferrymq dlq undo --since TIME` restores them."
                ),
            ),
            Reply::Released(true) => ("FMQ8303I", format!("Queue {name} is no longer faulted.")),
            _ => return Ok(None),
        };
        Ok(Some(OperatorMessage { id, text }))
    }
}

/// What the engine must do for dead letters once an action is applied.
pub(super) fn engine_request(action: &Action) -> Option<Request> {
    // Scripts repeat `DEFINE ... GET(ENABLED) REPLACE` at every start; that is no decision about a fault.
    let enables_get = matches!(action, Action::Alter { attributes, .. } if attributes.text("GET") == Some("ENABLED"));
    match changed_object(action)? {
        (ObjectKind::Redelivery, _) => Some(request::TakeOverdue.into()),
        (ObjectKind::LocalQueue, name) if enables_get => QueueName::new(name)
            .ok()
            .map(|name| request::ReleaseFault(name).into()),
        _ => None,
    }
}
