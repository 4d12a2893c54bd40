//! Tries all stages of startup scripts on a copy of the definitions, to find a failing restriction or an unsafe state before the first runs.

use std::sync::Arc;

use ferrymq_engine::Failure;
use ferrymq_metadata::PlanWriter;
use ferrymq_mqsc::{Answer, InterimAccess, Restrictions, Statement, parse, without_secrets};
use ferrymq_objects::{Action, Command, Definitions};
use ferrymq_types::{QueueManagerName, QueueName};

use super::{Order, QUOTED_LENGTH_MAX, StageResult, missed_restriction};
use crate::commands::plan::is_unchanged;
use crate::commands::{Executor, shorten};
use crate::engine_thread::handle::unexpected;

/// # Errors
/// The scripts are unsafe by definitions that may be out of date.
pub(super) async fn run(
    executor: &Executor<'_>,
    commands: &[String],
) -> Result<StageResult, Failure> {
    // A node that has just started may be behind.
    let current = Box::pin(executor.server.host().metadata().current()).await;
    let mut result = StageResult::default();
    match Box::pin(Script::of(executor, commands)).await? {
        Err(cause) => result.cancellation = Some(cause),
        Ok(script) => {
            let (me, is_serving) = (
                executor.name().clone(),
                executor.local.handle.is_replicated(),
            );
            let judge = tokio::task::spawn_blocking(move || {
                let own = script.exposure(&me);
                let others = || script.other_members(&me).find_map(|it| script.exposure(it));
                (
                    own.clone().filter(|_| is_serving).or_else(others),
                    own.is_some() && !is_serving,
                )
            });
            (result.cancellation, result.must_finish) = judge.await.map_err(|_| unexpected())?;
        }
    }
    match current {
        Err(error) if result != StageResult::default() => Err(error.reason().into()),
        Ok(_) | Err(_) => Ok(result),
    }
}

struct Stage {
    accepted: Vec<Command>,
    /// The command that separates it from the next. `None` for the last.
    separator: Option<String>,
    /// If that is a `MOVE`.
    target: Option<QueueName>,
}

struct Script {
    before: Arc<Definitions>,
    after: Definitions,
    stages: Vec<Stage>,
}

impl Script {
    /// The inner error is the cause of a cancellation.
    async fn of(
        executor: &Executor<'_>,
        commands: &[String],
    ) -> Result<Result<Self, String>, Failure> {
        let (before, objects) = (executor.definitions(), executor.objects());
        let restrictions = Restrictions::new(&objects, commands);
        let (mut after, mut stages, mut accepted) =
            (Definitions::clone(&before), Vec::new(), Vec::new());
        for text in commands {
            let is_alone = matches!(Box::pin(executor.order(text)).await?, Order::Alone);
            let mut separate = |accepted: &mut Vec<Command>, target: Option<QueueName>| {
                if target.is_some() || (is_alone && !accepted.is_empty()) {
                    let separator = Some(shorten(&without_secrets(text).0, QUOTED_LENGTH_MAX));
                    stages.push(Stage {
                        accepted: std::mem::take(accepted),
                        separator,
                        target,
                    });
                }
            };
            let statement = parse(text).ok();
            match &statement {
                Some(Statement::MoveQueue { to, .. }) => separate(&mut accepted, Some(to.clone())),
                _ => separate(&mut accepted, None),
            }
            if let Some(action) = statement.and_then(|it| it.action()) {
                match executor
                    .command(action)
                    .and_then(|it| apply(&mut after, &it).map(|()| it))
                {
                    Ok(command) => accepted.push(command),
                    Err(answer) => {
                        if let Some(cause) = missed_restriction(&restrictions, text, &answer) {
                            return Ok(Err(cause));
                        }
                    }
                }
            }
            separate(&mut accepted, None);
            // A node may have only one network thread.
            tokio::task::yield_now().await;
        }
        stages.push(Stage {
            accepted,
            separator: None,
            target: None,
        });
        Ok(Ok(Self {
            before,
            after,
            stages,
        }))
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
    fn exposure(&self, name: &QueueManagerName) -> Option<String> {
        let own = |all: &Definitions| all.queue_managers.get(name).cloned();
        let (before, after) = (own(&self.before)?, own(&self.after)?);
        let (mut access, mut state) = (
            InterimAccess::new(&before, &after),
            Definitions::clone(&self.before),
        );
        for stage in &self.stages {
            let obstacle = stage.obstacle(&state);
            for command in &stage.accepted {
                drop(apply(&mut state, command));
                if let Some(obstacle) = obstacle
                    && let Err(exposed) =
                        access.check(&*own(&state)?, command.action.key().as_ref())
                {
                    return Some(format!(
                        "{exposed} on {name} while the definitions take effect one by one. {obstacle}, or put restrictions before grants"
                    ));
                }
            }
            if let Some(target) = &stage.target {
                access.note_move(target.clone());
            }
            let changed = match (stage.accepted.as_slice(), &stage.target) {
                ([only], None) => only.action.key(),
                _ => None,
            };
            if let Some(separator) = &stage.separator
                && let Err(exposed) = access.check(&*own(&state)?, changed.as_ref())
            {
                return Some(format!(
                    "{exposed} on {name} during {separator}. Put the restriction before that command"
                ));
            }
        }
        None
    }
}

impl Stage {
    /// If it will run command by command, what would make it one plan.
    fn obstacle(&self, before: &Definitions) -> Option<&'static str> {
        let plan = || {
            let mut plan = PlanWriter::new()?;
            self.accepted.iter().try_for_each(|it| plan.push(it))?;
            plan.finish(0)
        };
        let remedy = if before.command_version < Command::VERSION_OF_PLANS {
            "Start every node and confirm the upgrade"
        } else {
            plan().err().map(|_| "Shorten the scripts")?
        };
        let (me, mut after) = (&self.accepted.first()?.queue_manager, before.clone());
        for command in &self.accepted {
            drop(apply(&mut after, command));
        }
        let deletes = |it: &Command| {
            matches!(
                it.action,
                Action::Delete { .. } | Action::DeleteAlone { .. }
            )
        };
        // Otherwise it is skipped.
        (self.accepted.iter().any(deletes) || !is_unchanged(me, before, &after)).then_some(remedy)
    }
}

fn apply(definitions: &mut Definitions, command: &Command) -> Result<(), Box<Answer>> {
    let applied = definitions.apply(definitions.applied_index.saturating_add(1), command);
    applied
        .map(drop)
        .map_err(|error| Answer::refused(&error).into())
}
