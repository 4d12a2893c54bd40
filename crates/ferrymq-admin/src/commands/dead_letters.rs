//! What a change of definitions means for failed messages.

use ferrymq_engine::{Failure, Reply, Request, request};
use ferrymq_mqsc::{Answer, dead_letter_problem};
use ferrymq_objects::{Action, ObjectClass, ObjectKind, OperatorMessage};
use ferrymq_scripts::{exclusive_model_problem, missing_targets};
use ferrymq_types::QueueName;

use super::{Executor, changed_object};

impl Executor<'_> {
    /// The warnings for what a definition names in vain, and for the dependants of a deleted object.
    async fn reference_warnings(&self, action: &Action) -> Vec<OperatorMessage> {
        let objects = self.objects();
        let deleted = action
            .deleted()
            .filter(|(kind, _)| kind.class() != ObjectClass::Channel);
        let mut texts =
            Vec::from_iter(deleted.and_then(|it| self.server.dependants_warning(&objects, it)));
        for target in missing_targets(&objects, action) {
            let is_dynamic = match &target.queue {
                Some(queue) => !matches!(self.is_dynamic(queue).await, Ok(None)),
                None => false,
            };
            texts.extend((!is_dynamic).then_some(target.warning));
        }
        texts
            .into_iter()
            .map(|text| OperatorMessage::new("FMQ8301W", text))
            .collect()
    }

    /// After a successful change: releases a faulted queue on `GET(ENABLED)`, and warns of unusable targets, exclusive `AUTOQ` models and removed dead letters.
    pub(super) async fn follow_up(&self, action: Option<&Action>, answer: Answer) -> Answer {
        let Some(action) = action.filter(|_| answer.is_done()) else {
            return answer;
        };
        let mut remarks = Box::pin(self.reference_warnings(action)).await;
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
