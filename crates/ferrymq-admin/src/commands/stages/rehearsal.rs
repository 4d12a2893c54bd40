//! Tries all stages of startup scripts on a copy of the definitions, to find a failing restriction or an unsafe state before the first runs.

use std::collections::BTreeSet;
use std::sync::Arc;

use ferrymq_engine::Failure;
use ferrymq_metadata::PlanWriter;
use ferrymq_mqsc::{Answer, Statement, parse};
use ferrymq_objects::{Command, Definitions, QueueManager};
use ferrymq_proto::member_v1::Forecast;
use ferrymq_runtime::engine_thread::handle::unexpected;
use ferrymq_scripts::{
    ALREADY_EXISTS, InterimAccess, OTHER_TYPE, Protection, emptied_queue, gains_reader,
    lacks_restriction, opens_anything, queue_to_empty,
};
use ferrymq_types::{QueueManagerName, QueueName, ReasonCode};

use super::{Order, Refusal, Rules, StageResult, describe_missed, number, quoted};
use crate::commands::plan::is_unchanged;
use crate::commands::{Executor, depth};

/// The refusals of the result are those of restrictions.
///
/// # Errors
/// The scripts are unsafe by definitions that may be out of date.
pub(super) async fn run(
    executor: &Executor<'_>,
    commands: &[String],
    replaced: &[String],
    rules: Rules,
) -> Result<StageResult, Failure> {
    // A node that has just started may be behind.
    let current = Box::pin(executor.server.host().metadata().current()).await;
    let (mut script, mut result) = (Script::new(executor.definitions()), StageResult::default());
    let statements = Vec::from_iter(commands.iter().flat_map(|it| parse(it)));
    for (position, text) in commands.iter().enumerate() {
        let Ok(statement) = parse(text) else { continue };
        let is_alone = matches!(Box::pin(executor.order(text)).await?, Order::Alone);
        let objects = script
            .after
            .queue_managers
            .get(executor.name())
            .cloned()
            .ok_or_else(unexpected)?;
        if is_alone {
            script.separate(text);
        }
        if let Err(answer) = Box::pin(script.add(executor, &objects, &statement)).await {
            let (reason, later) = (answer.reason, commands.iter().skip(position).skip(1));
            let is_taken = ALREADY_EXISTS.contains(&reason) || OTHER_TYPE.contains(&reason);
            if Protection::missed(text, reason, &answer.lines, later)
                == Some(Protection::Restriction)
                || (is_taken && lacks_restriction(&objects, &statement, &statements))
            {
                result
                    .missed
                    .get_or_insert_with(|| describe_missed(text, &answer));
                result
                    .refusals
                    .insert(number(position), Refusal::new(reason, answer.lines));
            }
        }
        if is_alone && statement.action().is_some() {
            script.separate(text);
        }
        // A node may have only one network thread.
        tokio::task::yield_now().await;
    }
    let (me, is_serving) = (
        executor.name().clone(),
        executor.local.handle.is_replicated(),
    );
    let is_incomplete = rules.has_unread || result.missed.is_some();
    let actions = replaced.iter().filter_map(|it| parse(it).ok()?.action());
    script.replaced = actions.flat_map(|it| executor.command(it)).collect();
    let forecast =
        tokio::task::spawn_blocking(move || script.forecast(&me, is_serving, is_incomplete, rules));
    let forecast = forecast.await.map_err(|_| unexpected())?;
    let is_unsafe = forecast.must_finish || forecast.exposure.is_some();
    result.forecast = Some(forecast);
    match current {
        Err(error) if is_unsafe || !replaced.is_empty() => Err(error.reason().into()),
        Ok(_) | Err(_) => Ok(result),
    }
}

#[derive(Default)]
struct Stage {
    accepted: Vec<Command>,
    /// The command that separates it from the next. `None` for the last.
    separator: Option<String>,
    /// Source and target, if that is a `MOVE`.
    moved: Option<(QueueName, QueueName)>,
}

struct Script {
    before: Arc<Definitions>,
    /// With the commands so far.
    after: Definitions,
    stages: Vec<Stage>,
    last: Stage,
    /// The definitions of an unfinished run of other scripts.
    replaced: Vec<Command>,
    /// Each queue with messages that is to be emptied, and the definitions at that command.
    to_empty: Vec<(QueueName, Arc<QueueManager>)>,
    /// A queue that gets a reader before it is emptied, and may have messages on other members.
    read_elsewhere: Option<QueueName>,
    emptied: BTreeSet<QueueName>,
    /// It moves messages, or starts a channel that is stopped.
    releases_messages: bool,
}

impl Script {
    fn new(before: Arc<Definitions>) -> Self {
        Self {
            after: Definitions::clone(&before),
            before,
            stages: Vec::new(),
            last: Stage::default(),
            replaced: Vec::new(),
            to_empty: Vec::new(),
            read_elsewhere: None,
            emptied: BTreeSet::new(),
            releases_messages: false,
        }
    }

    fn separate(&mut self, text: &str) {
        self.last.separator = Some(quoted(text));
        self.stages.push(std::mem::take(&mut self.last));
    }

    async fn add(
        &mut self,
        executor: &Executor<'_>,
        objects: &Arc<QueueManager>,
        statement: &Statement,
    ) -> Result<(), Box<Answer>> {
        let local = executor.local;
        self.emptied.extend(emptied_queue(statement));
        let known = self.before.queue_managers.get(executor.name());
        if let Some(queue) = queue_to_empty(statement)
            && known.is_some_and(|it| {
                it.queues.contains_key(&queue) && gains_reader(it, objects, &queue)
            })
            && executor.has_messages_elsewhere(queue.clone()).await
        {
            self.read_elsewhere.get_or_insert(queue);
        }
        if let Some(queue) = queue_to_empty(statement)
            && matches!(depth(local, &queue).await, Ok(1..))
        {
            self.to_empty.push((queue.clone(), objects.clone()));
            if !self.emptied.contains(&queue) {
                return Err(Answer::failed(ReasonCode::Q_NOT_EMPTY, queue.as_str()).into());
            }
        }
        match statement {
            Statement::NotSupported { what } if !Answer::not_supported(what).is_done() => {
                return Err(Answer::not_supported(what).into());
            }
            Statement::MoveQueue { from, to, .. } => {
                let depth = depth(local, from).await.map_err(|it| it.reason);
                self.releases_messages |=
                    depth.is_ok_and(|it| it > 0 || local.handle.is_replicated());
                // An earlier start may have deleted the source.
                let exists = objects.queues.contains_key(from)
                    || depth != Err(ReasonCode::UNKNOWN_OBJECT_NAME);
                if let Some(stage) = self.stages.last_mut().filter(|_| exists) {
                    stage.moved = Some((from.clone(), to.clone()));
                }
            }
            Statement::StartChannel { name, .. } => {
                self.releases_messages |= local.channels.is_stopped(name)
            }
            _ => {}
        }
        if let Some(action) = statement.action() {
            statement.check_against(objects)?;
            let command = executor.command(action)?;
            apply(&mut self.after, &command)?;
            self.last.accepted.push(command);
        }
        Ok(())
    }

    fn forecast(
        &self,
        me: &QueueManagerName,
        is_serving: bool,
        is_incomplete: bool,
        rules: Rules,
    ) -> Forecast {
        let own = self.exposure(me, true);
        let must_finish = own.is_some() && !is_serving;
        let own = if must_finish {
            self.exposure(me, false).filter(|_| !rules.is_new)
        } else {
            own
        };
        let change = self
            .before
            .queue_managers
            .get(me)
            .zip(self.after.queue_managers.get(me));
        let read_early = change.and_then(|(before, _)| {
            let mut to_empty = self.to_empty.iter();
            to_empty.find_map(|(queue, state)| gains_reader(before, state, queue).then_some(queue))
        });
        let exposed = read_early
            .filter(|_| is_serving)
            .or(self.read_elsewhere.as_ref());
        let exposed = exposed.map(|queue| {
            format!("they give queue {queue} a reader before it is emptied. Empty it first")
        });
        Forecast {
            must_finish: must_finish || (read_early.is_some() && !is_serving),
            exposure: own.or(exposed).or_else(|| {
                self.other_members(me)
                    .find_map(|it| self.exposure(it, true))
            }),
            opens: is_incomplete
                && (self.releases_messages
                    || change.is_none_or(|(before, after)| opens_anything(before, after))),
            left_open: self.left_open(me),
        }
    }

    fn left_open(&self, me: &QueueManagerName) -> Option<String> {
        if self.replaced.is_empty() {
            return None;
        }
        let mut finished = Definitions::clone(&self.before);
        let own = self
            .stages
            .iter()
            .chain([&self.last])
            .flat_map(|it| &it.accepted);
        for command in self.replaced.iter().chain(own) {
            drop(apply(&mut finished, command));
        }
        let finished = finished.queue_managers.get(me)?;
        InterimAccess::new(finished, finished)
            .check(self.after.queue_managers.get(me)?, &[])
            .err()
    }

    /// Those that get the shared definitions while they serve.
    fn other_members(&self, me: &QueueManagerName) -> impl Iterator<Item = &QueueManagerName> {
        let clusters = [&*self.before, &self.after]
            .map(|all| all.queue_managers.get(me)?.attributes.uniform_cluster());
        self.before
            .queue_managers
            .iter()
            .filter_map(move |(name, it)| {
                let cluster = it.attributes.uniform_cluster();
                (name != me && cluster.is_some() && clusters.contains(&cluster)).then_some(name)
            })
    }

    /// The first state in which a queue manager could expose messages, and the remedy.
    fn exposure(&self, name: &QueueManagerName, is_serving: bool) -> Option<String> {
        let check = if is_serving {
            InterimAccess::check
        } else {
            InterimAccess::check_senders
        };
        let own = |all: &Definitions| all.queue_managers.get(name).cloned();
        let (before, after) = (own(&self.before)?, own(&self.after)?);
        let moves = Vec::from_iter(self.stages.iter().filter_map(|it| it.moved.clone()));
        let (mut access, mut state) = (
            InterimAccess::new(&before, &after).with_moves(&moves),
            Definitions::clone(&self.before),
        );
        for stage in self.stages.iter().chain([&self.last]) {
            let is_split = stage.is_split(&state);
            for command in &stage.accepted {
                drop(apply(&mut state, command));
                if is_split
                    && let Err(exposed) =
                        check(&mut access, &*own(&state)?, command.action.key().as_slice())
                {
                    return Some(format!(
                        "{exposed} on {name} while the definitions take effect in parts. Shorten the scripts, or put restrictions before grants"
                    ));
                }
            }
            let changed = Vec::from_iter(stage.accepted.iter().filter_map(|it| it.action.key()));
            if let Some((source, target)) = stage.moved.clone() {
                access.note_move(source, target);
            }
            if let Some(separator) = &stage.separator
                && let Err(exposed) = check(&mut access, &*own(&state)?, &changed)
            {
                return Some(format!(
                    "{exposed} on {name} during {separator}. Put the restriction before that command, or the grant after it"
                ));
            }
        }
        None
    }
}

impl Stage {
    /// Whether it is too large for one plan, and will take effect in parts.
    fn is_split(&self, before: &Definitions) -> bool {
        let plan = || {
            let mut plan = PlanWriter::new()?;
            self.accepted.iter().try_for_each(|it| plan.push(it))?;
            plan.finish(0)
        };
        let Some(first) = self.accepted.first().filter(|_| plan().is_err()) else {
            return false;
        };
        let mut after = before.clone();
        for command in &self.accepted {
            drop(apply(&mut after, command));
        }
        let deletes = |it: &Command| it.action.deleted().is_some();
        // Otherwise it is skipped.
        self.accepted.iter().any(deletes) || !is_unchanged(&first.queue_manager, before, &after)
    }
}

fn apply(definitions: &mut Definitions, command: &Command) -> Result<(), Box<Answer>> {
    let applied = definitions.apply(definitions.applied_index.saturating_add(1), command);
    applied
        .map(drop)
        .map_err(|error| Answer::refused(&error).into())
}
