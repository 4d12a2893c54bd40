//! Finds the commands of a plan that would be refused, and collects what the others need. It changes a copy of the definitions, and
//! only reads the state of queues, channels and subscriptions.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrymq_cluster::queue_managers::Closable;
use ferrymq_engine::FALLBACK_QUEUE;
use ferrymq_metadata::{Dependency, Plan, PlanWriter, Preconditions, ProposeError};
use ferrymq_mqsc::{Answer, Statement};
use ferrymq_objects::{
    Action, Applied, CommandError, DefinitionKey, Definitions, DeleteKind, KeptKind, KeptName,
    ObjectKind, QueueManager, RETAINED_QUEUE,
};
use ferrymq_proto::member_v1::PlanRun;
use ferrymq_runtime::ids;
use ferrymq_scripts::sets_authentication;
use ferrymq_types::{QueueManagerName, QueueName, ReasonCode};

use super::closing::IdleObjects;
use super::late::{LateCheck, LateChecks};
use super::{Failure, PlanCall, Refusals};
use crate::commands::defined_subscriptions::{Prepared, Wanted};
use crate::commands::in_use::{self, Resting};
use crate::commands::members::{ChangeContext, Others};
use crate::commands::topics::SUBSCRIPTION;
use crate::commands::{
    Executor, attempts, changed_object, dead_letters, managed_queues, not_proposed, rights, topics,
};

/// The leader reads many definitions for each. A plan with more depends on all such objects instead.
const NAMED_DEPENDENCIES_MAX: usize = 16;

/// The commands of a plan that have passed.
pub(super) struct Checked {
    /// `None` if it changes no definition.
    pub(super) entry: Result<Option<Plan>, ProposeError>,
    pub(super) needs: Needs,
    pub(super) before: Arc<Definitions>,
    pub(super) after: Definitions,
    _subscriptions: Prepared,
}

impl Checked {
    pub(super) fn preconditions(&self, me: &QueueManagerName) -> Preconditions {
        Preconditions::new(&self.before, me, self.needs.dependencies.keys().cloned())
    }

    pub(super) async fn late_refusals(&self, call: &PlanCall<'_>) -> Refusals {
        let (executor, change) = (call.executor(), (&*self.before, &self.after));
        self.needs
            .late
            .refusals(&executor, call.commands, change)
            .await
    }
}

/// What must be done around the entry of a plan.
#[derive(Default)]
pub(super) struct Needs {
    /// For each command of the entry, its position in the plan.
    pub(super) positions: Vec<usize>,
    pub(super) idle: IdleObjects,
    pub(super) late: LateChecks,
    /// Each with the position of the first command that has it.
    pub(super) dependencies: BTreeMap<Dependency, usize>,
    pub(super) new_subscriptions: Vec<Applied>,
    pub(super) sets_uniform_cluster: bool,
    pub(super) for_dead_letters: Vec<Action>,
    pub(super) for_authentication: Vec<Action>,
    /// A publication may have created the queue of retained publications. It is then dynamic, and no part of the definitions.
    pub(super) for_retained_queue: Vec<Action>,
}

impl Needs {
    fn add_dependency(&mut self, position: usize, mut dependency: Dependency) {
        if self.dependencies.len() >= NAMED_DEPENDENCIES_MAX {
            dependency = dependency.without_name();
        }
        self.dependencies.entry(dependency).or_insert(position);
    }

    fn add(&mut self, position: usize, action: Action, applied: Applied) {
        self.positions.push(position);
        if let Some(name) = new_queue(&action) {
            self.late.add_new_queue(position, name);
        }
        match action.key() {
            Some(DefinitionKey::ChannelRules(_)) => {
                self.add_dependency(position, Dependency::ChannelRules)
            }
            Some(DefinitionKey::Object(_, name)) if managed_queues::may_delete(&action) => {
                self.late.add_ending(position, name);
            }
            _ => {}
        }
        if matches!(
            applied,
            Applied::Created {
                kind: SUBSCRIPTION,
                ..
            }
        ) {
            self.new_subscriptions.push(applied);
        }
        if sets_authentication(&action) {
            self.for_authentication.push(action.clone());
        }
        if action.sets_uniform_cluster() {
            self.sets_uniform_cluster = true;
            self.late.add(position, LateCheck::Leaving(action));
        } else if dead_letters::engine_request(&action).is_some() {
            self.for_dead_letters.push(action);
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Apply,
    /// It neither reserves the memory for a new `ORDERKEY` nor claims the names of subscriptions.
    DryRun,
    /// A dry run that checks subscriptions and their topics at each command, as when those run one by one.
    Script,
}

pub(super) async fn run(
    call: &PlanCall<'_>,
    purpose: Purpose,
) -> Result<(Checked, Refusals), Failure> {
    let is_dry_run = purpose != Purpose::Apply;
    let executor = call.executor();
    // The fence of a closed queue must come after it.
    let seen = call
        .server
        .host()
        .applied()
        .min(call.seen.unwrap_or(u64::MAX));
    let before = executor.definitions();
    // The checks ask the engine, which may be behind.
    if !call
        .server
        .queue_managers()
        .wait_served(before.applied_index)
        .await
    {
        let text = "the queue manager is still applying earlier changes; repeat the command";
        return Err(Failure::whole(ReasonCode::Q_MGR_NOT_AVAILABLE, text));
    }
    let number = ids::random()
        .map_err(|it| Failure::whole(it.reason, "the system has no random numbers"))?;
    let mut check = Check {
        definitions: Definitions::clone(&before),
        all_before: before.clone(),
        before: own(&executor, &before)
            .map_err(|it| Failure::whole(it.reason, "the queue manager was deleted"))?,
        executor,
        seen,
        purpose,
        run: PlanRun {
            number: u64::from_be_bytes(number),
            is_dry_run,
        },
        entry: PlanWriter::new()?,
        change: ChangeContext::new(),
        needs: Needs::default(),
        subscriptions: Default::default(),
    };
    let mut refusals = Vec::new();
    for (position, text) in call.commands.iter().enumerate() {
        let checked = Box::pin(check.command(position, text)).await;
        refusals.extend(checked.err().map(|answer| (position, *answer)));
        // Most commands wait for nothing, and a node may have only one network thread.
        tokio::task::yield_now().await;
    }
    refusals.extend(Box::pin(check.needs.idle.refusals(&check.executor)).await);
    let prepared = Box::pin(check.subscriptions(is_dry_run || !refusals.is_empty())).await;
    let prepared = prepared.map_err(|refusal| refusals.push(refusal));
    let checked = Checked {
        entry: check.entry.finish(seen),
        needs: check.needs,
        before,
        after: check.definitions,
        _subscriptions: prepared.unwrap_or_default(),
    };
    Ok((checked, refusals))
}

fn own(executor: &Executor<'_>, all: &Definitions) -> Result<Arc<QueueManager>, Box<Answer>> {
    let me = executor.name();
    let found = all.queue_managers.get(me).cloned();
    found.ok_or_else(|| Answer::failed(ReasonCode::Q_MGR_NOT_AVAILABLE, me.as_str()).into())
}

fn read(text: &str) -> Result<(Statement, Action), Box<Answer>> {
    let statement = ferrymq_mqsc::parse(text).map_err(|error| Answer::syntax(text, &error))?;
    if let Statement::NotSupported { what } = &statement {
        refuse(Some(Answer::not_supported(what)).filter(|it| !it.is_done()))?;
    }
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
    all_before: Arc<Definitions>,
    before: Arc<QueueManager>,
    /// With the commands that have passed so far.
    definitions: Definitions,
    seen: u64,
    purpose: Purpose,
    run: PlanRun,
    entry: PlanWriter,
    change: Arc<ChangeContext>,
    needs: Needs,
    /// Those that the plan defines or alters, and the positions of their commands.
    subscriptions: (Vec<Wanted>, Vec<usize>),
}

impl Check<'_> {
    /// What a subscription needs depends on the topics and model queues of the whole plan.
    async fn subscriptions(&self, is_dry_run: bool) -> Result<Prepared, (usize, Answer)> {
        let (wanted, positions) = &self.subscriptions;
        if wanted.is_empty() {
            return Ok(Prepared::default());
        }
        let after = self.definitions.known_by(self.executor.name());
        let after = after.unwrap_or_else(|| self.before.clone());
        let position = |index: usize| positions.get(index).copied().unwrap_or_default();
        for member in self.members_of_joined_cluster() {
            let taken = wanted.iter().enumerate().find(|(_, (name, terms))| {
                let key = KeptName::new(KeptKind::Subscription, name);
                terms.hears_others && key.is_ok_and(|key| member.kept.contains_key(&key))
            });
            if let Some((index, (name, _))) = taken {
                return Err((
                    position(index),
                    topics::exists_on(&member.attributes.name, name),
                ));
            }
        }
        let prepared = self
            .executor
            .prepare_subscriptions(wanted, &after, is_dry_run);
        prepared
            .await
            .map_err(|(index, answer)| (position(index), *answer))
    }

    async fn command(&mut self, position: usize, text: &str) -> Result<(), Box<Answer>> {
        let (statement, action) = read(text)?;
        let objects = own(&self.executor, &self.definitions)?;
        self.check_allowed(&statement, &action, &objects)?;
        let (executor, definitions) = (&self.executor, &self.definitions);
        refuse(Box::pin(executor.refusal_of_change(definitions, &action, Some(self.run))).await)?;
        if new_queue(&action).is_some_and(|name| name.as_str() == FALLBACK_QUEUE) {
            refuse(Box::pin(executor.change_dynamic(&action)).await)?;
        }
        let is_dynamic =
            sets_retained_queue(&action) && executor.is_dynamic(RETAINED_QUEUE).await?.is_some();
        let subscription = Box::pin(executor.wanted_terms(&action, &objects)).await?;
        if self.purpose == Purpose::Script {
            Box::pin(self.check_subscriptions_now(&action, subscription.as_slice(), &objects))
                .await?;
        }
        Box::pin(self.check_unused(position, &action, &objects)).await?;
        for dependency in attempts::dependencies(&objects, &action) {
            self.needs.add_dependency(position, dependency);
        }
        drop(objects);

        let command = self.executor.command(action)?;
        let index = self.definitions.applied_index.saturating_add(1);
        let applied = match self.definitions.apply(index, &command) {
            Err(error) if statement.ignores(error.reason()) => return Ok(()),
            result => result.map_err(|error| self.refusal(&error))?,
        };
        if is_dynamic {
            self.needs.for_retained_queue.push(command.action);
            return Ok(());
        }
        self.entry.push(&command).map_err(|it| not_proposed(&it))?;
        self.subscriptions
            .extend(subscription.map(|wanted| (wanted, position)));
        self.needs.add(position, command.action, applied);
        Ok(())
    }

    async fn check_subscriptions_now(
        &self,
        action: &Action,
        wanted: &[Wanted],
        objects: &QueueManager,
    ) -> Result<(), Box<Answer>> {
        let (executor, definitions) = (&self.executor, &self.definitions);
        let Some((SUBSCRIPTION, name)) = changed_object(action) else {
            return refuse(Box::pin(executor.backlog_in_danger(action, definitions)).await);
        };
        if action.deleted().is_some() {
            return refuse(Box::pin(executor.elsewhere(name)).await);
        }
        let known = definitions.known_by(executor.name());
        let prepared =
            executor.prepare_subscriptions(wanted, known.as_deref().unwrap_or(objects), true);
        Box::pin(prepared)
            .await
            .map(drop)
            .map_err(|(_, answer)| answer)
    }

    /// The members of a uniform cluster that the plan has joined so far. The queue manager cannot ask them yet.
    fn members_of_joined_cluster(&self) -> Vec<&Arc<QueueManager>> {
        let me = self.executor.name();
        let own = self.definitions.queue_managers.get(me);
        let cluster = own.and_then(|it| it.attributes.uniform_cluster());
        let mut all = Vec::new();
        if cluster.is_some() && cluster != self.before.attributes.uniform_cluster() {
            all.extend(self.definitions.queue_managers.values());
            all.retain(|it| {
                it.attributes.name != *me && it.attributes.uniform_cluster() == cluster
            });
        }
        all
    }

    /// Has an object closed on the members that have it before the plan. A `DEFINE` may share one that was another member's own.
    fn close_later(
        &mut self,
        position: usize,
        action: &Action,
        object: Closable,
        mut others: Others,
    ) {
        let is_here = object.id(&self.before).is_some();
        // The base version covers only this member's definitions.
        if !(others.names().is_empty() || (is_here && self.before.shares_object_of(action))) {
            let name = QueueName::mq_form(object.name()).into_owned();
            self.needs
                .add_dependency(position, Dependency::Namesakes(name));
        }
        let members = &self.all_before.queue_managers;
        others.retain(|name| members.get(name).is_some_and(|it| object.id(it).is_some()));
        if is_here || !others.names().is_empty() {
            self.needs.idle.add(position, object, others);
        }
    }

    fn refusal(&self, error: &CommandError) -> Answer {
        let mut answer = Answer::refused(error);
        if matches!(error, CommandError::Exists { .. })
            && !self.members_of_joined_cluster().is_empty()
        {
            let advice = "FMQ8309I: The plan joins a uniform cluster, which may have it. Run ALTER QMGR UNICLUS first, and then apply the file.";
            answer.lines.push(advice.to_owned());
        }
        answer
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
        let others = |name: &str| {
            executor
                .others(definitions, action, name)
                .in_plan(self.change.clone())
        };
        let later = |needs: &mut Needs, check| {
            needs.late.add(position, check);
            Ok(())
        };
        let queue = match (in_use::needed(objects, action), action) {
            (Some(Resting::Queue(queue)), _) => queue,
            (Some(Resting::Channel(name)), _) => {
                return later(
                    &mut self.needs,
                    LateCheck::ChannelResolved(name.to_string(), others(name.as_str())),
                );
            }
            (None, Action::Delete { kind, name } | Action::DeleteAlone { kind, name }) => {
                match (kind, QueueName::new(name)) {
                    (DeleteKind::Channel, _) => {
                        let others = others(name);
                        if let Some(sender) = Closable::sender(objects, name) {
                            self.close_later(position, action, sender, others.clone());
                        }
                        return later(
                            &mut self.needs,
                            LateCheck::ChannelUnused(name.clone(), others),
                        );
                    }
                    (DeleteKind::Kind(SUBSCRIPTION), _) => {
                        return later(&mut self.needs, LateCheck::Publications(name.clone()));
                    }
                    (DeleteKind::Kind(ObjectKind::LocalQueue), Ok(queue)) => queue,
                    (DeleteKind::Kind(_), _) => return Ok(()),
                }
            }
            (None, _) => return Ok(()),
        };
        let others = others(queue.as_str());
        let deletes = action.deleted().is_some();
        if deletes && objects.fails_to(&queue).is_some() {
            // Messages come first: `--prune` leaves such a queue, and goes on.
            executor.check_idle(&queue, &others).await?;
            return Err(Answer::failed(ReasonCode::OBJECT_IN_USE, queue.as_str()).into());
        }
        self.close_later(position, action, Closable::Queue(queue), others);
        Ok(())
    }
}
