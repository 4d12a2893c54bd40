//! The queues and senders that a plan deletes, and the queues that get another `USAGE`. They are closed on all members while the plan is decided.

use std::collections::BTreeMap;

use ferrymq_cluster::queue_managers::Closable;
use ferrymq_engine::request;
use ferrymq_mqsc::Answer;
use ferrymq_proto::member_v1::CheckIdle;
use ferrymq_runtime::concurrency::run_together_until;
use ferrymq_runtime::engine_thread::handle::{QueueManagerHandle, unexpected};
use ferrymq_types::{QueueName, ReasonCode};

use super::{Failure, Refusals, collect_refusals};
use crate::commands::Executor;
use crate::commands::in_use::ClosedObject;
use crate::commands::members::{self, Others};

/// Fails with 2055 if the queue has messages, or else with 2042 if it is open.
pub(crate) async fn check_idle_here(
    call: CheckIdle,
    handle: &QueueManagerHandle,
) -> Result<(), ferrymq_engine::Failure> {
    let queue = QueueName::new(&call.queue).map_err(|_| unexpected())?;
    let request = request::StatisticsOf(queue.clone());
    let queues = handle.connect().ask(request).await?;
    match queues.get(&queue) {
        Some(it) if it.depth > 0 => Err(ReasonCode::Q_NOT_EMPTY.into()),
        Some(it) if it.input_handles > 0 || it.output_handles > 0 || it.uncommitted > 0 => {
            Err(ReasonCode::OBJECT_IN_USE.into())
        }
        Some(_) | None => Ok(()),
    }
}

impl Executor<'_> {
    /// Whether all members could close the queue now.
    pub(super) async fn check_idle(
        &self,
        queue: &QueueName,
        others: &Others,
    ) -> Result<(), Box<Answer>> {
        let name = queue.as_str();
        let call = CheckIdle {
            queue: name.to_owned(),
        };
        let here = check_idle_here(call.clone(), &self.local.handle).await;
        here.map_err(|failure| Answer::failed(failure.reason, name))?;
        let replication = self.server.replication();
        let answers = replication.ask_members(others.names(), 0, &call).await;
        for (member, answer) in others.names().iter().zip(answers) {
            answer.map_err(|failure| members::refusal_by(member, name, failure.reason))?;
        }
        Ok(())
    }
}

/// Objects that must be empty and unused, each with the position of a command that needs it so.
#[derive(Default)]
pub(super) struct IdleObjects {
    objects: BTreeMap<Closable, (usize, Others)>,
}

impl IdleObjects {
    pub(super) fn add(&mut self, position: usize, object: Closable, others: Others) {
        // A plan may join a uniform cluster between two commands for an object, or leave it.
        let covers = |(_, known): &(usize, Others)| known.names().len() >= others.names().len();
        if !self.objects.get(&object).is_some_and(covers) {
            self.objects.insert(object, (position, others));
        }
    }

    /// Finds the queues that could not be closed now. Senders have a late check.
    pub(super) async fn refusals(&self, executor: &Executor<'_>) -> Refusals {
        let checks = self
            .objects
            .iter()
            .map(|(object, (position, others))| async move {
                let Closable::Queue(queue) = object else {
                    return None;
                };
                let refusal = Box::pin(executor.check_idle(queue, others)).await.err()?;
                Some((*position, *refusal))
            });
        collect_refusals(checks.collect()).await
    }

    /// Closes all of them, or none.
    pub(super) async fn close(self, executor: &Executor<'_>) -> Result<Vec<ClosedObject>, Failure> {
        let steps = self
            .objects
            .into_iter()
            .map(|(object, (position, others))| async move {
                let closed = Box::pin(executor.close_idle(&object, &others)).await;
                let closed = closed.map_err(|answer| (position, *answer));
                closed.map(|()| (object, others))
            });
        let (mut closed, mut refusals) = (Vec::new(), Vec::new());
        for result in run_together_until(steps.collect(), Result::is_err).await {
            match result {
                Ok(object) => closed.push(object),
                Err(refusal) => refusals.push(refusal),
            }
        }
        match Failure::unless_empty(refusals) {
            Ok(()) => Ok(closed),
            Err(failure) => {
                executor.reopen(closed, Err(failure.reason())).await;
                Err(failure)
            }
        }
    }
}
