//! Runs the next stage of a queue manager's startup scripts, on the node where it is active (ADR 31).
//!
//! A stage is either one command that acts on messages or channels, or all definitions up to the next such command.

mod failures;
mod rehearsal;

use std::sync::Arc;

use ferrymq_cluster::queue_managers::LocalQueueManager;
use ferrymq_cluster::subscriptions;
use ferrymq_engine::Failure;
use ferrymq_mqsc::{Answer, Statement, parse, without_secrets};
use ferrymq_objects::{DeleteKind, KeptKind, KeptName, ObjectClass, ObjectKind, RETAINED_QUEUE};
pub use ferrymq_proto::member_v1::{History, Refusal, Rules, RunStage, StageResult};
use ferrymq_runtime::engine_thread::handle::{stopping, unexpected};
use ferrymq_runtime::security::is_display;
use ferrymq_scripts::{ALREADY_EXISTS, FailureRule, is_ignorable, is_interruption, runs_alone};
use ferrymq_types::{QueueName, ReasonCode, mqrccf};
use futures::FutureExt as _;
use tracing::warn;

use super::plan::{Refusals, Subset};
use super::topics::SUBSCRIPTION;
use super::{CommandServer, EVERYTHING, Executor, MISSING, run, shorten};
pub(super) use failures::StageFailures;

/// The author of the commands, for the log and the account.
const WHO: &str = "autoconfig";

/// How much of a command the cause of a cancellation repeats, in bytes.
const QUOTED_LENGTH_MAX: usize = 120;

fn is_failure(rules: Rules, command: Option<&String>, reason: ReasonCode) -> bool {
    let is_expected = command
        .and_then(|it| parse(it).ok())
        .is_some_and(|statement| {
            let has_run = if matches!(statement, Statement::Delete { .. }) {
                reason == mqrccf::OBJECT_WRONG_TYPE || MISSING.contains(&reason)
            } else {
                ALREADY_EXISTS.contains(&reason)
            };
            (rules.is_repeat && has_run) || is_ignorable(&statement, reason)
        });
    reason != ReasonCode::NONE && !is_expected
}

/// The result of a stage whose only command, the first of `commands`, is refused before it runs.
pub(crate) fn refused_stage(commands: &[String], refusal: Refusal) -> StageResult {
    let mut rule = FailureRule::default();
    if let [first, later @ ..] = commands {
        rule.note(first, refusal.reason(), &refusal.lines, later);
    }
    let later = (0..)
        .zip(commands)
        .skip(1)
        .filter_map(|(position, command)| {
            let answer = rule.refusal(command)?;
            Some((position, Refusal::new(answer.reason, answer.lines)))
        });
    StageResult {
        length: 1,
        refusals: later.chain([(0, refusal)]).collect(),
        ..StageResult::default()
    }
}

/// [`run_stage`] for a node whose replica is no longer the active one. The stage finishes even if that node leaves, so that no queue
/// stays closed.
pub(crate) async fn run_stage_for_node(
    call: RunStage,
    server: &Arc<CommandServer>,
    local: LocalQueueManager,
) -> Result<StageResult, Failure> {
    let owner = server.clone();
    let (rules, history) = (
        call.rules.unwrap_or_default(),
        call.history.unwrap_or_default(),
    );
    let stage = async move { run_stage(&owner, &local, &call.commands, rules, &history).await };
    let task = server.host().tasks().spawn(stage);
    task.await.map_err(|_| unexpected())?
}

/// Runs the first stage of `commands`.
///
/// # Errors
/// The stage was interrupted, and may or may not have taken effect.
pub(crate) async fn run_stage(
    server: &Arc<CommandServer>,
    local: &LocalQueueManager,
    commands: &[String],
    rules: Rules,
    history: &History,
) -> Result<StageResult, Failure> {
    // A stage whose caller has left may still be running.
    let _turn = server.script_turn(local.handle.name()).await;
    let executor = Executor {
        server,
        local,
        who: WHO,
        asker: None,
        seen: u64::MAX,
    };
    if rules.is_rehearsal {
        return rehearsal::run(&executor, commands, &history.replaced, rules)
            .boxed()
            .await;
    }
    let mut failures = StageFailures::new(local, commands, rules);
    let (length, mut refusals) = executor.run_stage(commands, &mut failures).boxed().await?;
    if let Some((_, it)) = refusals.iter().find(|(_, it)| is_interruption(it.reason)) {
        return Err(it.reason.into());
    }
    if !refusals.is_empty() && !local.handle.await_earlier_jobs().await {
        return Err(stopping());
    }
    refusals.retain(|(position, it)| is_failure(rules, commands.get(*position), it.reason));
    let refusals = failures.withheld().into_iter().chain(refusals);
    let refusals =
        refusals.map(|(position, it)| (number(position), Refusal::new(it.reason, it.lines)));
    Ok(StageResult {
        length: number(length),
        refusals: refusals.collect(),
        missed: failures.into_missed(),
        ..StageResult::default()
    })
}

fn number(position: usize) -> u32 {
    u32::try_from(position).unwrap_or(u32::MAX)
}

fn quoted(command: &str) -> String {
    shorten(&without_secrets(command).0, QUOTED_LENGTH_MAX)
}

fn describe_missed(command: &str, answer: &Answer) -> String {
    if command.is_empty() {
        return "an unreadable command may restrict access. Correct or remove it".to_owned();
    }
    format!(
        "{} restricts access or empties a queue, and fails: {} Correct or remove that command",
        quoted(command),
        answer.lines.join(" ")
    )
}

/// Whether `command` missed its object because one of `later` deletes it, and ran first as part of the plan.
fn is_deleted_by(command: &str, reason: ReasonCode, later: &[String]) -> bool {
    let text = parse(command).map(|it| it.to_string()).unwrap_or_default();
    let is_cause = |statement| match statement {
        Statement::Delete { kind, name, .. } => {
            (kind.class() == ObjectClass::Channel || reason != mqrccf::CHANNEL_NOT_FOUND)
                && text.contains(&format!("('{name}')"))
        }
        _ => false,
    };
    (MISSING.contains(&reason) || reason == ReasonCode::NO_SUBSCRIPTION)
        && later.iter().flat_map(|it| parse(it)).any(is_cause)
}

#[derive(Default)]
struct Stage<'a> {
    /// The number of its commands.
    length: usize,
    planned: Subset,
    /// They run after the plan.
    others: Vec<(usize, &'a String)>,
}

enum Order {
    InPlan,
    /// No later definition depends on it.
    AfterPlan,
    /// It is a stage of its own.
    Alone,
}

impl Executor<'_> {
    async fn run_stage(
        &self,
        commands: &[String],
        failures: &mut StageFailures<'_>,
    ) -> Result<(usize, Refusals), Failure> {
        if let Some(command) = commands.first()
            && let Ok(Statement::MoveQueue {
                from,
                to,
                add: false,
            }) = parse(command)
        {
            let Some(refusal) = self.refusal_unless_empty(&from, &to).await else {
                return Ok((0, Vec::new()));
            };
            failures.note(0, &refusal);
            return Ok((1, vec![(0, refusal)]));
        }
        let mut stage = Box::pin(self.first_stage(commands)).await?;
        let mut refusals = loop {
            match Box::pin(self.apply_accepted(&stage.planned, failures)).await {
                // The rehearsal has checked the state after each of these commands.
                Err(error) if error.reason == ReasonCode::LIMIT_EXCEEDED && stage.length > 1 => {
                    warn!(id = "FMQ9104W", qmgr = %self.name(), "the definitions of the startup scripts exceed the size of a plan, and take effect in parts");
                    let (half, _) = commands.split_at(stage.length / 2);
                    stage = Box::pin(self.first_stage(half)).await?;
                }
                result => break result.map_err(|error| error.reason)?,
            }
        };
        for (position, command) in stage.others {
            if failures.has_ended() || failures.refusal(position).is_some() {
                continue;
            }
            let answer =
                Box::pin(run(self.server, self.local, command, WHO, None, EVERYTHING)).await;
            let later = commands.get(position.saturating_add(1)..stage.length);
            if is_deleted_by(command, answer.reason, later.unwrap_or_default()) {
                continue;
            }
            failures.note(position, &answer);
            if answer.is_done() {
                continue;
            }
            if parse(command).is_ok_and(|it| is_ignorable(&it, answer.reason))
                && !is_display(command)
            {
                warn!(id = "FMQ9114W", qmgr = %self.name(), "startup scripts: {} is ignored: {}", quoted(command), answer.lines.join(" "));
            }
            refusals.push((position, answer));
        }
        Ok((stage.length, refusals))
    }

    async fn first_stage<'a>(&self, commands: &'a [String]) -> Result<Stage<'a>, Failure> {
        let mut stage = Stage::default();
        for (position, command) in commands.iter().enumerate() {
            let order = Box::pin(self.order(command)).await?;
            match order {
                Order::InPlan => stage.planned.push(position, command),
                Order::Alone if position > 0 => break,
                Order::Alone | Order::AfterPlan => stage.others.push((position, command)),
            }
            stage.length = position.saturating_add(1);
            if matches!(order, Order::Alone) {
                break;
            }
        }
        Ok(stage)
    }

    /// Dynamic queues and the subscriptions of applications are no definitions, so a plan cannot change them.
    async fn order(&self, command: &str) -> Result<Order, Failure> {
        let Ok(statement) = parse(command) else {
            return Ok(Order::InPlan);
        };
        let in_plan_if = |is_defined| {
            if is_defined {
                Order::InPlan
            } else {
                Order::Alone
            }
        };
        Ok(match statement {
            _ if runs_alone(&statement) => Order::Alone,
            Statement::Alter { name, .. } if name == RETAINED_QUEUE => Order::InPlan,
            Statement::Alter {
                kind: ObjectKind::LocalQueue,
                name,
                ..
            }
            | Statement::Delete {
                kind: DeleteKind::Kind(ObjectKind::LocalQueue),
                name,
                ..
            } => {
                let unknown = QueueName::new(&name)
                    .ok()
                    .filter(|it| self.objects().queue(it).is_none());
                match unknown {
                    Some(queue) => {
                        in_plan_if(self.dynamic_queues(Some(vec![queue])).await?.is_empty())
                    }
                    None => Order::InPlan,
                }
            }
            Statement::Delete {
                kind: DeleteKind::Kind(SUBSCRIPTION),
                name,
                ..
            } => {
                let key = KeptName::new(KeptKind::Subscription, &name);
                in_plan_if(
                    key.is_ok_and(|it| self.objects().kept.contains_key(&it))
                        || subscriptions::find(&self.local.handle.connect(), &name)
                            .await?
                            .is_none(),
                )
            }
            _ if is_ignorable(&statement, mqrccf::COMMAND_FAILED) => Order::AfterPlan,
            // A template of IBM MQ that is skipped with a warning.
            Statement::NotSupported { what } if Answer::not_supported(&what).is_done() => {
                Order::AfterPlan
            }
            Statement::NotSupported { .. } => Order::InPlan,
            _ if statement.action().is_some() => Order::InPlan,
            _ => Order::AfterPlan,
        })
    }
}
