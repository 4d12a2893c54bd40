//! Finds the commands of a plan that would be refused. It changes a copy of the definitions, and only reads the state of queues,
//! channels and subscriptions.

use std::sync::Arc;

use ferrymq_engine::{ClientRequest, FALLBACK_QUEUE, Failure, Reply, Request};
use ferrymq_mqsc::{Answer, Statement};
use ferrymq_objects::{
    Action, Command, CommandError, Definitions, DeleteKind, KeptKind, ObjectKind, QueueManager,
    RETAINED_QUEUE,
};
use ferrymq_types::{QueueName, ReasonCode};

use super::in_use::{self, Resting};
use super::{CommandServer, Executor, members};
use crate::engine_thread::handle::{QueueManagerHandle, unexpected};
use crate::queue_managers::LocalQueueManager;
use crate::replication::MemberCall;

/// Fails with 2055 if the queue has messages, or else with 2042 if it is open.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct CheckIdle {
    #[prost(string, tag = "1")]
    queue: String,
}

impl MemberCall for CheckIdle {
    const KIND: &'static str = "check-idle";
    type Reply = ();
}

impl CheckIdle {
    pub(crate) async fn answer(self, handle: &QueueManagerHandle) -> Result<(), Failure> {
        let queue = QueueName::new(&self.queue).map_err(|_| unexpected())?;
        let request = Request::Client(ClientRequest::StatisticsOf(queue.clone()));
        let Reply::Queues(queues) = handle.connect().ask(request).await? else {
            return Err(unexpected());
        };
        match queues.get(&queue) {
            Some(it) if it.depth > 0 => Err(ReasonCode::Q_NOT_EMPTY.into()),
            Some(it) if it.input_handles > 0 || it.output_handles > 0 || it.uncommitted > 0 => {
                Err(ReasonCode::OBJECT_IN_USE.into())
            }
            Some(_) | None => Ok(()),
        }
    }
}

/// The index and the answer of each command that would be refused.
pub(crate) async fn refusals(
    server: &Arc<CommandServer>,
    local: &LocalQueueManager,
    commands: &[String],
    who: &str,
    seen: Option<u64>,
) -> Vec<(usize, Answer)> {
    let mut run = DryRun {
        // A plan may overwrite its own changes.
        executor: Executor {
            server,
            local,
            who,
            asker: None,
            seen: u64::MAX,
        },
        definitions: Definitions::clone(&server.host().metadata().definitions()),
        seen: seen.unwrap_or(u64::MAX),
    };
    let (mut refusals, mut index) = (Vec::new(), 0);
    for some in commands.chunks(ferrymq_metadata::PROPOSED_TOGETHER_MAX) {
        let parsed: Vec<_> = some.iter().map(|text| read(text)).collect();
        let new_queues = parsed
            .iter()
            .flatten()
            .filter_map(|(_, action)| new_queue(action))
            .collect();
        let has_dynamic = Box::pin(run.executor.has_dynamic_queue(new_queues)).await;
        for command in parsed {
            let checked = match command {
                Ok((statement, action)) => {
                    Box::pin(run.step(&statement, action, has_dynamic)).await
                }
                Err(answer) => Err(answer),
            };
            refusals.extend(checked.err().map(|answer| (index, *answer)));
            index += 1;
            // Most steps wait for nothing, and a node may have only one network thread.
            tokio::task::yield_now().await;
        }
    }
    refusals
}

fn read(text: &str) -> Result<(Statement, Action), Box<Answer>> {
    let statement = ferrymq_mqsc::parse(text).map_err(|error| Answer::syntax(text, &error))?;
    let purges = matches!(statement, Statement::Delete { purge: true, .. });
    let action = statement.action().filter(|_| !purges);
    let action = action.ok_or_else(|| Answer::not_supported("a dry run of this command"))?;
    Ok((statement, action))
}

/// The queue of a `DEFINE` that a dynamic queue of its name would refuse.
fn new_queue(action: &Action) -> Option<QueueName> {
    match action {
        Action::Define { kind, name, .. } if kind.is_queue() && name != RETAINED_QUEUE => {
            QueueName::new(name).ok()
        }
        _ => None,
    }
}

fn refuse(refusal: Option<Answer>) -> Result<(), Box<Answer>> {
    refusal.map_or(Ok(()), |answer| Err(Box::new(answer)))
}

struct DryRun<'a> {
    executor: Executor<'a>,
    /// With the commands that have passed so far.
    definitions: Definitions,
    seen: u64,
}

impl DryRun<'_> {
    async fn step(
        &mut self,
        statement: &Statement,
        action: Action,
        has_dynamic: bool,
    ) -> Result<(), Box<Answer>> {
        let (executor, me) = (&self.executor, self.executor.name());
        let objects = self.definitions.queue_managers.get(me);
        let objects =
            objects.ok_or_else(|| Answer::failed(ReasonCode::Q_MGR_NOT_AVAILABLE, me.as_str()))?;
        statement.check_against(objects)?;
        if action.overwrites()
            && let Some((key, last)) = executor.objects().unseen_change(&action, self.seen)
        {
            let (what, last) = (key.to_string(), last.clone());
            return Err(Box::new(Answer::refused(&CommandError::Changed {
                what,
                last,
            })));
        }
        refuse(Box::pin(executor.topic_in_use(Some(&action), &self.definitions)).await)?;
        refuse(Box::pin(executor.refusal_of_change(&action, true)).await)?;
        // For these actions, `change_dynamic` can only refuse.
        if new_queue(&action).is_some_and(|name| has_dynamic || name.as_str() == FALLBACK_QUEUE) {
            refuse(Box::pin(executor.change_dynamic(&action)).await)?;
        }
        Box::pin(executor.preview_subscription(&action, objects)).await?;
        match in_use::needed(objects, &action) {
            Some(Resting::Queue(queue)) => self.check_idle(&action, &queue).await?,
            Some(Resting::Channel(name)) => executor.check_resolved(&action, name.as_str()).await?,
            None => {}
        }
        if let Statement::Delete { kind, name, .. } = statement {
            Box::pin(self.check_deletion(&action, *kind, name, objects)).await?;
        }
        let (command, index) = (
            executor.command(action)?,
            self.definitions.applied_index.saturating_add(1),
        );
        self.definitions
            .apply(index, &command)
            .map_err(|error| Answer::refused(&error))?;
        Ok(())
    }

    async fn check_deletion(
        &self,
        action: &Action,
        kind: DeleteKind,
        name: &str,
        objects: &QueueManager,
    ) -> Result<(), Box<Answer>> {
        match (kind, QueueName::new(name)) {
            (DeleteKind::Channel, _) => self.executor.check_unused(action, name).await,
            (DeleteKind::Kind(ObjectKind::Kept(KeptKind::Subscription)), _) => {
                refuse(self.executor.awaited_publications(name).await)
            }
            (DeleteKind::Kind(ObjectKind::LocalQueue), Ok(queue)) => {
                self.check_idle(action, &queue).await?;
                refuse(
                    objects
                        .fails_to(&queue)
                        .map(|_| Answer::failed(ReasonCode::OBJECT_IN_USE, name)),
                )
            }
            (DeleteKind::Kind(_), _) => Ok(()),
        }
    }

    async fn check_idle(&self, action: &Action, queue: &QueueName) -> Result<(), Box<Answer>> {
        let (executor, name) = (&self.executor, queue.as_str());
        let call = CheckIdle {
            queue: name.to_owned(),
        };
        let here = call.clone().answer(&executor.local.handle).await;
        here.map_err(|failure| Answer::failed(failure.reason, name))?;
        // Members of release 0.2.0 cannot be asked without closing the queue.
        if self.definitions.command_version < Command::VERSION_OF_HOMES {
            return Ok(());
        }
        let others = executor.others(action, name).into_names();
        let answers = executor
            .server
            .replication()
            .ask_members(&others, 0, &call)
            .await;
        for (member, answer) in others.iter().zip(answers) {
            answer.map_err(|failure| members::refusal_by(member, name, failure.reason))?;
        }
        Ok(())
    }
}
