//! Finds the commands of a plan that would be refused, and collects what the others need. It changes a copy of the definitions, and
//! only reads the state of queues, channels and subscriptions.

use std::sync::Arc;

use ferrymq_engine::FALLBACK_QUEUE;
use ferrymq_metadata::{PROPOSED_TOGETHER_MAX, Plan, PlanWriter};
use ferrymq_mqsc::{Answer, Statement};
use ferrymq_objects::{
    Action, Applied, CommandError, Definitions, DeleteKind, KeptKind, ObjectKind, QueueManager,
    RETAINED_QUEUE, SubscriptionTerms,
};
use ferrymq_types::{QueueName, ReasonCode};

use super::closing::IdleQueues;
use super::{Failure, PlanCall, Refusals};
use crate::commands::in_use::{self, Resting};
use crate::commands::{Executor, dead_letters, managed_queues, not_proposed, rights};

const SUBSCRIPTION: ObjectKind = ObjectKind::Kept(KeptKind::Subscription);

/// A plan without a refusal.
pub(super) struct Checked<'a> {
    /// `None` if it changes no definition.
    pub(super) entry: Option<Plan>,
    pub(super) needs: Needs<'a>,
    /// The queue manager after the plan. It has its clusters only if the plan has subscriptions.
    pub(super) after: Arc<QueueManager>,
}

/// What must be done around the entry of a plan.
#[derive(Default)]
pub(super) struct Needs<'a> {
    /// For each command of the entry, its position in the plan.
    pub(super) positions: Vec<usize>,
    pub(super) queues: IdleQueues<'a>,
    /// Those that the plan defines or alters, each with the position of its command.
    pub(super) subscriptions: Vec<(usize, String, SubscriptionTerms)>,
    pub(super) new_subscriptions: Vec<Applied>,
    pub(super) may_discard: bool,
    pub(super) sets_uniform_cluster: bool,
    pub(super) for_dead_letters: Vec<Action>,
    /// A publication may have created the queue of retained publications. It is then dynamic, and no part of the definitions.
    pub(super) for_retained_queue: Vec<Action>,
}

/// Only a run that is no dry run reserves the memory for a new `ORDERKEY`.
pub(super) async fn run<'a>(call: &PlanCall<'a>, is_dry_run: bool) -> Result<Checked<'a>, Failure> {
    let executor = call.executor();
    // The fence of a closed queue must come after it.
    let seen = call
        .server
        .host()
        .applied()
        .min(call.seen.unwrap_or(u64::MAX));
    let before = executor.definitions();
    let mut check = Check {
        definitions: Definitions::clone(&before),
        before: own(&executor, &before).map_err(|answer| Failure::at(0, *answer))?,
        executor,
        seen,
        is_dry_run,
        entry: PlanWriter::new()?,
        needs: Needs::default(),
    };
    let mut refusals = Box::pin(check.commands(call.commands)).await;
    let after = Box::pin(check.subscriptions(&mut refusals)).await;
    if !refusals.is_empty() {
        refusals.sort_by_key(|(position, _)| *position);
        return Err(Failure::Refused(refusals));
    }
    Ok(Checked {
        entry: check.entry.finish(seen)?,
        needs: check.needs,
        after,
    })
}

fn own(executor: &Executor<'_>, all: &Definitions) -> Result<Arc<QueueManager>, Box<Answer>> {
    let me = executor.name();
    let found = all.queue_managers.get(me).cloned();
    found.ok_or_else(|| Answer::failed(ReasonCode::Q_MGR_NOT_AVAILABLE, me.as_str()).into())
}

fn read(text: &str) -> Result<(Statement, Action), Box<Answer>> {
    let statement = ferrymq_mqsc::parse(text).map_err(|error| Answer::syntax(text, &error))?;
    let purges = matches!(statement, Statement::Delete { purge: true, .. });
    let action = statement.action().filter(|_| !purges);
    let action = action.ok_or_else(|| Answer::not_supported("this command in a plan"))?;
    Ok((statement, action))
}

/// The queue of a `DEFINE` that a dynamic queue of its name would refuse.
fn new_queue(action: &Action) -> Option<QueueName> {
    match action {
        Action::Define { kind, name, .. } if kind.is_queue() && !sets_retained_queue(action) => {
            QueueName::new(name).ok()
        }
        _ => None,
    }
}

fn sets_retained_queue(action: &Action) -> bool {
    matches!(
        action,
        Action::Define { kind: ObjectKind::LocalQueue, name, like: None, .. }
        | Action::Alter { kind: ObjectKind::LocalQueue, name, .. } if name == RETAINED_QUEUE
    )
}

fn refuse(refusal: Option<Answer>) -> Result<(), Box<Answer>> {
    refusal.map_or(Ok(()), |answer| Err(Box::new(answer)))
}

struct Check<'a> {
    executor: Executor<'a>,
    before: Arc<QueueManager>,
    /// With the commands that have passed so far.
    definitions: Definitions,
    seen: u64,
    is_dry_run: bool,
    entry: PlanWriter,
    needs: Needs<'a>,
}

impl Check<'_> {
    async fn commands(&mut self, commands: &[String]) -> Refusals {
        let (mut refusals, mut position) = (Vec::new(), 0);
        for some in commands.chunks(PROPOSED_TOGETHER_MAX) {
            let parsed: Vec<_> = some.iter().map(|text| read(text)).collect();
            let actions = parsed.iter().flatten().map(|(_, action)| action);
            let new_queues = actions.filter_map(new_queue).collect();
            let has_dynamic = Box::pin(self.executor.has_dynamic_queue(new_queues)).await;
            for command in parsed {
                let checked = match command {
                    Ok((statement, action)) => {
                        Box::pin(self.command(position, &statement, action, has_dynamic)).await
                    }
                    Err(answer) => Err(answer),
                };
                refusals.extend(checked.err().map(|answer| (position, *answer)));
                position += 1;
                // Most commands wait for nothing, and a node may have only one network thread.
                tokio::task::yield_now().await;
            }
        }
        refusals
    }

    /// Whether a subscription spans the cluster depends on the topics of the whole plan. Returns [`Checked::after`].
    async fn subscriptions(&self, refusals: &mut Refusals) -> Arc<QueueManager> {
        let (me, wanted) = (self.executor.name(), &self.needs.subscriptions);
        let after = if wanted.is_empty() {
            self.definitions.queue_managers.get(me).cloned()
        } else {
            self.definitions.known_by(me)
        };
        let after = after.unwrap_or_else(|| self.before.clone());
        for (position, name, terms) in wanted {
            let checked = self
                .executor
                .preview_subscription(name, terms, &after)
                .await;
            refusals.extend(checked.err().map(|answer| (*position, *answer)));
        }
        after
    }

    async fn command(
        &mut self,
        position: usize,
        statement: &Statement,
        action: Action,
        has_dynamic: bool,
    ) -> Result<(), Box<Answer>> {
        let objects = own(&self.executor, &self.definitions)?;
        self.check_allowed(statement, &action, &objects)?;
        let (executor, definitions) = (&self.executor, &self.definitions);
        refuse(Box::pin(executor.topic_in_use(Some(&action), definitions)).await)?;
        refuse(Box::pin(executor.refusal_of_change(definitions, &action, self.is_dry_run)).await)?;
        // For these actions, `change_dynamic` can only refuse.
        if new_queue(&action).is_some_and(|name| has_dynamic || name.as_str() == FALLBACK_QUEUE) {
            refuse(Box::pin(executor.change_dynamic(&action)).await)?;
        }
        let is_dynamic =
            sets_retained_queue(&action) && executor.is_dynamic(RETAINED_QUEUE).await?.is_some();
        let subscription = Box::pin(executor.wanted_terms(&action, &objects)).await?;
        Box::pin(self.check_unused(position, &action, &objects)).await?;
        drop(objects);

        let command = self.executor.command(action)?;
        let index = self.definitions.applied_index.saturating_add(1);
        let applied = self.definitions.apply(index, &command);
        let applied = applied.map_err(|error| Answer::refused(&error))?;
        let needs = &mut self.needs;
        if is_dynamic {
            needs.for_retained_queue.push(command.action);
            return Ok(());
        }
        self.entry.push(&command).map_err(|it| not_proposed(&it))?;
        needs.positions.push(position);
        let subscription = subscription.map(|(name, terms)| (position, name, terms));
        needs.subscriptions.extend(subscription);
        if matches!(
            applied,
            Applied::Created {
                kind: SUBSCRIPTION,
                ..
            }
        ) {
            needs.new_subscriptions.push(applied);
        }
        needs.may_discard |= managed_queues::may_delete(&command.action);
        needs.sets_uniform_cluster |= command.action.sets_uniform_cluster();
        if dead_letters::engine_request(&command.action).is_some() {
            needs.for_dead_letters.push(command.action);
        }
        Ok(())
    }

    /// The caller's authority is that from before the plan.
    fn check_allowed(
        &self,
        statement: &Statement,
        action: &Action,
        objects: &QueueManager,
    ) -> Result<(), Box<Answer>> {
        let executor = &self.executor;
        if let Some(asker) = executor.asker {
            rights::check(asker, &executor.local.handle, statement)
                .map_err(|failure| Answer::failed(failure.reason, executor.name().as_str()))?;
        }
        statement.check_against(objects)?;
        let unseen = self.before.unseen_change(action, self.seen);
        refuse(unseen.filter(|_| action.overwrites()).map(|(key, last)| {
            let (what, last) = (key.to_string(), last.clone());
            Answer::refused(&CommandError::Changed { what, last })
        }))
    }

    async fn check_unused(
        &mut self,
        position: usize,
        action: &Action,
        objects: &QueueManager,
    ) -> Result<(), Box<Answer>> {
        let (executor, definitions) = (&self.executor, &self.definitions);
        let others = |name: &str| executor.others_in(definitions, action, name);
        let queue = match (in_use::needed(objects, action), action) {
            (Some(Resting::Queue(queue)), _) => queue,
            (Some(Resting::Channel(name)), _) => {
                let name = name.as_str();
                return executor.check_resolved(name, &others(name)).await;
            }
            (None, Action::Delete { kind, name } | Action::DeleteAlone { kind, name }) => {
                match (kind, QueueName::new(name)) {
                    (DeleteKind::Channel, _) => {
                        return executor.check_unused(name, &others(name)).await;
                    }
                    (DeleteKind::Kind(SUBSCRIPTION), _) => {
                        return refuse(executor.awaited_publications(name).await);
                    }
                    (DeleteKind::Kind(ObjectKind::LocalQueue), Ok(queue)) => queue,
                    (DeleteKind::Kind(_), _) => return Ok(()),
                }
            }
            (None, _) => return Ok(()),
        };
        let others = others(queue.as_str());
        executor.check_idle(&queue, &others).await?;
        let deletes = matches!(action, Action::Delete { .. } | Action::DeleteAlone { .. });
        if deletes && objects.fails_to(&queue).is_some() {
            return Err(Answer::failed(ReasonCode::OBJECT_IN_USE, queue.as_str()).into());
        }
        self.needs.queues.add(position, queue, others);
        Ok(())
    }
}
