//! Runs the next stage of a queue manager's startup scripts, on the node where it is active (ADR 31).
//!
//! A stage is either one command that acts on messages or channels, or all definitions up to the next such command.

mod failures;
mod rehearsal;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_engine::Failure;
use ferrymq_mqsc::{Answer, Statement, parse, without_secrets};
use ferrymq_objects::{DeleteKind, KeptKind, KeptName, ObjectClass, ObjectKind, RETAINED_QUEUE};
use ferrymq_scripts::{ALREADY_EXISTS, FailureRule, is_ignorable, is_interruption, runs_alone};
use ferrymq_types::{QueueName, ReasonCode, mqrccf};
use futures::FutureExt as _;
use serde::{Deserialize, Serialize};
use tracing::warn;

use super::plan::{Refusals, Subset};
use super::topics::SUBSCRIPTION;
use super::{CommandServer, EVERYTHING, Executor, MISSING, run, shorten};
use crate::engine_thread::handle::{stopping, unexpected};
use crate::queue_managers::LocalQueueManager;
use crate::replication::MemberCall;
use crate::security::is_display;
use crate::subscriptions;
pub(super) use failures::StageFailures;

/// The author of the commands, for the log and the account.
const WHO: &str = "autoconfig";

/// How much of a command the cause of a cancellation repeats, in bytes.
const QUOTED_LENGTH_MAX: usize = 120;

/// What a refused command means for the others. Tag 2 is reserved.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(crate) struct Rules {
    /// A refused definition cancels its plan, and nothing runs after a refusal.
    #[prost(bool, tag = "1")]
    pub(crate) is_strict: bool,
    /// The commands may have run before, so finding their result is no failure.
    #[prost(bool, tag = "3")]
    pub(crate) is_repeat: bool,
    /// Nothing runs. All stages are tried on a copy of the definitions.
    #[prost(bool, tag = "4")]
    pub(crate) is_rehearsal: bool,
    /// The scripts have a restriction that cannot be read.
    #[prost(bool, tag = "5")]
    pub(crate) has_unread: bool,
    /// The queue manager serves only after a complete run, so a failed restriction ends this one.
    #[prost(bool, tag = "6")]
    pub(crate) must_finish: bool,
    /// For a rehearsal: the queue manager has never served, so its channels have nothing to send.
    #[prost(bool, tag = "7")]
    pub(crate) is_new: bool,
}

/// What came before the remaining commands. Tags 2 to 4 are reserved.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct History {
    /// For a rehearsal, the definitions of an unfinished run of other scripts.
    #[prost(string, repeated, tag = "1")]
    pub(crate) replaced: Vec<String>,
}

impl Rules {
    fn is_failure(self, command: Option<&String>, reason: ReasonCode) -> bool {
        let is_expected = command
            .and_then(|it| parse(it).ok())
            .is_some_and(|statement| {
                let has_run = if matches!(statement, Statement::Delete { .. }) {
                    reason == mqrccf::OBJECT_WRONG_TYPE || MISSING.contains(&reason)
                } else {
                    ALREADY_EXISTS.contains(&reason)
                };
                (self.is_repeat && has_run) || is_ignorable(&statement, reason)
            });
        reason != ReasonCode::NONE && !is_expected
    }
}

#[derive(Clone, PartialEq, Serialize, Deserialize, prost::Message)]
pub(crate) struct Refusal {
    #[prost(uint32, tag = "1")]
    reason: u32,
    #[prost(string, repeated, tag = "2")]
    pub(crate) lines: Vec<String>,
}

impl Refusal {
    pub(crate) const fn new(reason: ReasonCode, lines: Vec<String>) -> Self {
        let reason = reason.get();
        Self { reason, lines }
    }

    pub(crate) const fn reason(&self) -> ReasonCode {
        ReasonCode::new(self.reason)
    }
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct StageResult {
    /// The commands of the stage. 0 for a `MOVE` that has found its target empty, and is to be sent again with `TYPE(ADD)`.
    #[prost(uint32, tag = "1")]
    pub(crate) length: u32,
    /// By position. Commands of later stages that are among them must not run.
    #[prost(btree_map = "uint32, message", tag = "2")]
    pub(crate) refusals: BTreeMap<u32, Refusal>,
    /// Describes the first restriction that fails in a rehearsal, or that has ended the stage.
    #[prost(string, optional, tag = "3")]
    pub(crate) missed: Option<String>,
    #[prost(message, required, tag = "4")]
    pub(crate) forecast: rehearsal::Forecast,
}

impl StageResult {
    /// The result of a stage whose only command, the first of `commands`, is refused before it runs.
    pub(crate) fn of_refused_command(commands: &[String], refusal: Refusal) -> Self {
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
        Self {
            length: 1,
            refusals: later.chain([(0, refusal)]).collect(),
            ..Self::default()
        }
    }
}

/// [`run_stage`] for a node whose replica is no longer the active one.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct RunStage {
    #[prost(string, repeated, tag = "1")]
    pub(crate) commands: Vec<String>,
    #[prost(message, required, tag = "2")]
    pub(crate) rules: Rules,
    #[prost(message, required, tag = "4")]
    pub(crate) history: History,
}

impl MemberCall for RunStage {
    const KIND: &'static str = "run-stage";
    const TIMEOUT: Duration = Duration::from_secs(600);
    type Reply = StageResult;
}

impl RunStage {
    /// The stage finishes even if the caller leaves, so that no queue stays closed.
    pub(crate) async fn answer(
        self,
        server: &Arc<CommandServer>,
        local: LocalQueueManager,
    ) -> Result<StageResult, Failure> {
        let owner = server.clone();
        let stage = async move {
            run_stage(&owner, &local, &self.commands, self.rules, &self.history).await
        };
        let task = server.host().tasks().spawn(stage);
        task.await.map_err(|_| unexpected())?
    }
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
    refusals.retain(|(position, it)| rules.is_failure(commands.get(*position), it.reason));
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
