//! `ferrymq config apply`. The queue manager checks the plan, and then makes all its changes or none.

use std::time::Duration;

use ferrymq_client::ClientError;
use ferrymq_client::admin_wire::RunMqscResponse;
use ferrymq_mqsc::{Definition, Statement, Subject};
use ferrymq_objects::{AttributeValue, KeptKind, ObjectKind};
use ferrymq_operations::{Operations as _, PlanReport};
use ferrymq_scripts::{Change, Rehearsal, protecting_records};
use ferrymq_types::ReasonCode;

use super::{ChangeDocument, PlanDocument, planned};
use crate::cli::PlanArgs;
use crate::failure::Failure;
use crate::input;
use crate::invocation::{Connected, Invocation};
use crate::output::plural;

const UNKNOWN: &str = "either all changes were made or none; `config diff` shows which, and repeating the command is safe";

/// Added to the time limit of a call for each command of a plan.
const TIME_PER_COMMAND: Duration = Duration::from_millis(50);

pub(super) async fn run(
    invocation: &mut Invocation,
    args: &PlanArgs,
    based_on: Option<u64>,
    dry_run: bool,
) -> Result<(), Failure> {
    let (connected, before, changes, version) = planned(invocation, args).await?;
    let based_on = based_on.unwrap_or(version);
    let mut plan = Plan(
        changes
            .into_iter()
            .map(|change| Step {
                change,
                refusal: None,
                is_required: !args.prune,
            })
            .collect(),
    );
    // Other changes may rely on the deletion of a queue that stays, so the rest is checked again.
    let remarks = loop {
        let refused = plan.refused();
        let checked = Box::pin(plan.check(invocation, &connected, based_on)).await?;
        plan.keep_protecting_records(&before);
        if plan.refused() == refused || plan.0.iter().any(Step::blocks) {
            break checked;
        }
    };
    for remark in remarks.iter().filter(|_| dry_run) {
        invocation.output.remark(remark);
    }
    if invocation.output.is_text() {
        invocation
            .output
            .lines(plan.0.iter().flat_map(|step| step.change.lines()))?;
        invocation.output.flush()?;
    }
    let mut result = Ok(());
    if !dry_run && !plan.0.iter().any(Step::blocks) {
        let is_drastic = |step: &&Step| step.removes() || args.prune && step.may_reset();
        let removed = plan.0.iter().filter(is_drastic).count();
        if removed > 0 && !invocation.options.yes {
            confirm(invocation, removed)?;
        }
        result = Box::pin(plan.execute(invocation, &connected, based_on)).await;
        invocation.done = None;
    }
    let changes: Vec<_> = plan.0.iter().map(Step::document).collect();
    for change in &changes {
        if let Some(why) = &change.refused {
            let remark = format!("{} was not changed: {why}", change.subject);
            invocation.output.remark(&remark);
        }
    }
    if !invocation.output.is_text() {
        invocation.output.document(&PlanDocument {
            version,
            changes,
            dry_run,
        })?;
    }
    result.and_then(|()| plan.outcome(dry_run))
}

struct Step {
    change: Change,
    refusal: Option<RunMqscResponse>,
    /// A queue with messages cannot be left out: there is no `--prune`, or they came after the check.
    is_required: bool,
}

impl Step {
    const fn removes(&self) -> bool {
        matches!(self.change, Change::Remove(_))
    }

    /// The queue manager and its system objects return to their defaults even if the file does not name them.
    fn may_reset(&self) -> bool {
        match &self.change.definition().subject {
            Subject::QueueManager => true,
            Subject::Object { name, .. } => name.starts_with("SYSTEM."),
            Subject::ChannelRule { .. } | Subject::Authority { .. } => false,
        }
    }

    /// Whether its refusal stops the plan. `--prune` promises to leave a queue or subscription that has messages.
    fn blocks(&self) -> bool {
        let may_stay = self.removes() || self.change.definition().subject == Subject::QueueManager;
        let refusal = self.refusal.as_ref();
        refusal.is_some_and(|it| {
            self.is_required || !may_stay || it.reason != ReasonCode::Q_NOT_EMPTY.get()
        })
    }

    /// The queue that stays because it has messages.
    fn kept_queue(&self) -> Option<&str> {
        let Subject::Object { kind, name } = &self.change.definition().subject else {
            return None;
        };
        (kind.is_queue() && self.refusal.is_some() && !self.blocks()).then_some(name.as_str())
    }

    /// Whether this change would harm `kept`, which stays for its messages: it ends authority checks, or deletes a subscription's topic.
    fn harms(&self, kept: &Definition) -> bool {
        let checks = |it: &Definition| {
            it.attributes
                .get("AUTHREC")
                .and_then(AttributeValue::as_str)
                == Some("ENABLED")
        };
        match (&self.change, &self.change.definition().subject) {
            (Change::Alter { from, to }, Subject::QueueManager) => checks(from) && !checks(to),
            (
                Change::Remove(_),
                Subject::Object {
                    kind: ObjectKind::Kept(KeptKind::Topic),
                    name,
                },
            ) => {
                kept.attributes
                    .get("TOPICOBJ")
                    .and_then(AttributeValue::as_str)
                    == Some(name)
            }
            _ => false,
        }
    }

    fn document(&self) -> ChangeDocument {
        ChangeDocument {
            refused: self.refusal.as_ref().map(|it| it.lines.join(" ")),
            ..ChangeDocument::new(&self.change)
        }
    }
}

struct Plan(Vec<Step>);

impl Plan {
    /// The commands of the steps that are not refused, each with the index of its step.
    fn statements(&self) -> (Vec<usize>, Vec<Statement>) {
        let open = self
            .0
            .iter()
            .enumerate()
            .filter(|(_, step)| step.refusal.is_none());
        open.flat_map(|(index, step)| std::iter::repeat(index).zip(step.change.statements()))
            .unzip()
    }

    fn refused(&self) -> usize {
        self.0.iter().filter(|step| step.refusal.is_some()).count()
    }

    fn step(&mut self, index: Option<&usize>) -> Result<&mut Step, ClientError> {
        index
            .and_then(|index| self.0.get_mut(*index))
            .ok_or(ClientError::UnexpectedAnswer)
    }

    /// Returns the node's remarks.
    async fn check(
        &mut self,
        invocation: &Invocation,
        connected: &Connected,
        based_on: u64,
    ) -> Result<Vec<String>, Failure> {
        let (steps, statements) = self.statements();
        if steps.is_empty() {
            return Ok(Vec::new());
        }
        let report = run_plan(invocation, connected, &statements, seen(based_on), true).await?;
        for (index, answer) in report.refusals {
            self.step(steps.get(index))?.refusal = Some(answer);
        }
        Ok(report.remarks)
    }

    /// The steps, not refused so far, that would open a queue that stays.
    fn opening_steps(&self, before: &Rehearsal) -> Vec<usize> {
        let kept = Vec::from_iter(self.0.iter().filter_map(Step::kept_queue));
        if kept.is_empty() {
            return Vec::new();
        }
        let changes = Vec::from_iter(self.0.iter().map(|step| step.change.clone()));
        let found = protecting_records(before.queue_manager(), &changes, &kept).into_iter();
        found
            .filter(|index| self.0.get(*index).is_some_and(|it| it.refusal.is_none()))
            .collect()
    }

    fn keep_protecting_records(&mut self, before: &Rehearsal) {
        let mut needed = self.opening_steps(before);
        for kept in self
            .0
            .iter()
            .filter(|it| it.refusal.is_some() && !it.blocks())
        {
            let steps = self.0.iter().enumerate();
            let harmful =
                steps.filter(|(_, it)| it.refusal.is_none() && it.harms(kept.change.definition()));
            needed.extend(harmful.map(|(index, _)| index));
        }
        for index in needed {
            if let Some(step) = self.0.get_mut(index) {
                step.refusal = Some(RunMqscResponse {
                    reason: ReasonCode::Q_NOT_EMPTY.get(),
                    lines: vec![
                        "it protects a queue or subscription that still has messages".to_owned(),
                    ],
                    ..RunMqscResponse::default()
                });
            }
        }
    }

    /// A refusal is noted in its step, and is no failure.
    async fn execute(
        &mut self,
        invocation: &mut Invocation,
        connected: &Connected,
        based_on: u64,
    ) -> Result<(), Failure> {
        let (steps, statements) = self.statements();
        if steps.is_empty() {
            return Ok(());
        }
        // For Ctrl-C and a timeout.
        invocation.done = Some(UNKNOWN.to_owned());
        let report = run_plan(invocation, connected, &statements, seen(based_on), false).await;
        let report = report.map_err(|error| unanswered(invocation, error))?;
        for remark in &report.remarks {
            invocation.output.remark(remark);
        }
        for (index, answer) in report.refusals {
            let step = self.step(steps.get(index))?;
            (step.refusal, step.is_required) = (Some(answer), true);
        }
        Ok(())
    }

    fn outcome(&self, dry_run: bool) -> Result<(), Failure> {
        let all = plural(self.0.len(), "change");
        let passed = self.0.len() - self.refused();
        if self.0.iter().any(Step::blocks) {
            let done =
                format!("{passed} of {all} can be applied, so the definitions stay as they were");
            return Err(Failure::Partly { done, cause: None });
        }
        if passed == self.0.len() {
            return Ok(());
        }
        let verb = if dry_run { "can be applied" } else { "applied" };
        Err(Failure::Partly {
            done: format!("{passed} of {all} {verb}"),
            cause: None,
        })
    }
}

/// Checks or applies commands as one plan, with a time limit that grows with their number.
pub(super) async fn run_plan(
    invocation: &Invocation,
    connected: &Connected,
    commands: &[impl ToString],
    seen: Option<u64>,
    dry_run: bool,
) -> Result<PlanReport, ClientError> {
    let extra = TIME_PER_COMMAND.saturating_mul(commands.len().try_into().unwrap_or(u32::MAX));
    let client = invocation.client_for_longer(connected, extra);
    let plan = ferrymq_operations::Plan {
        queue_manager: connected.queue_manager(),
        commands: commands.iter().map(ToString::to_string).collect(),
        seen,
        dry_run,
    };
    client.admin().run_plan(plan).await
}

/// 0 comes from a queue manager that has only just started.
fn seen(based_on: u64) -> Option<u64> {
    (based_on != 0).then_some(based_on)
}

fn unanswered(invocation: &Invocation, error: ClientError) -> Failure {
    let reason = error.reason();
    let is_refused = matches!(
        reason,
        ReasonCode::NOT_AUTHORIZED
            | ReasonCode::CHANNEL_NOT_AVAILABLE
            | ReasonCode::NO_QUORUM
            | ReasonCode::LIMIT_EXCEEDED
    );
    let result = if is_refused {
        "nothing was changed"
    } else {
        UNKNOWN
    };
    invocation.output.remark(result);
    if reason == ReasonCode::IN_DOUBT {
        return Failure::from(error).after("the plan was sent".to_owned());
    }
    error.into()
}

/// Whether the user means it.
fn confirm(invocation: &Invocation, removed: usize) -> Result<(), Failure> {
    let question = format!(
        "Remove or reset {}? Type the number: ",
        plural(removed, "definition")
    );
    if input::is_terminal() && input::confirms(&invocation.output, &question, &removed.to_string())?
    {
        return Ok(());
    }
    let text = "removing or resetting definitions needs confirmation: pass --yes, or type their number at the prompt";
    Err(Failure::Usage(text.to_owned()))
}
