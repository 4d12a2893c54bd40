//! `ferrymq config apply`. The queue manager checks the whole plan first. If it refuses a command all the same, because something has
//! changed since, the earlier commands are undone. A run that is cut off leaves the beginning of the plan, whose order keeps
//! the security intact.

use ferrymq_client::ClientError;
use ferrymq_client::admin_wire::RunMqscResponse;
use ferrymq_mqsc::{Change, Rehearsal, Statement, Subject, protecting_records};
use ferrymq_types::ReasonCode;

use super::{ChangeDocument, PlanDocument, Runner, planned};
use crate::cli::PlanArgs;
use crate::commands::sugar::succeeded;
use crate::failure::Failure;
use crate::input;
use crate::invocation::{Connected, Invocation};
use crate::output::plural;

const REMEDY: &str = "`config diff` shows the rest, and repeating the command applies it";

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
                is_required: false,
            })
            .collect(),
    );
    Box::pin(plan.check(invocation, &connected, based_on)).await?;
    plan.keep_protecting_records(&before);
    if invocation.output.is_text() {
        invocation
            .output
            .lines(plan.0.iter().flat_map(|step| step.change.lines()))?;
        invocation.output.flush()?;
    }
    let mut result = Ok(());
    if !dry_run && !plan.0.iter().any(Step::blocks) {
        let removed = plan.0.iter().filter(|step| step.removes()).count();
        if removed > 0 && !invocation.options.yes {
            confirm(invocation, removed)?;
        }
        result = Box::pin(plan.execute(invocation, connected, &before, based_on)).await;
        invocation.done = None;
    }
    let changes: Vec<_> = plan.0.iter().map(Step::document).collect();
    for ChangeDocument {
        subject, refused, ..
    } in &changes
    {
        if let Some(why) = refused {
            invocation
                .output
                .remark(&format!("{subject} was not changed: {why}"));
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
    /// The queue cannot be left out any more, because the plan removes records that protect it.
    is_required: bool,
}

impl Step {
    const fn removes(&self) -> bool {
        matches!(self.change, Change::Remove(_))
    }

    /// Whether its refusal stops the plan. `--prune` promises to leave a queue that has messages.
    fn blocks(&self) -> bool {
        let refusal = self.refusal.as_ref();
        refusal.is_some_and(|it| {
            self.is_required || !self.removes() || it.reason != ReasonCode::Q_NOT_EMPTY.get()
        })
    }

    /// The queue that stays because it has messages.
    fn kept_queue(&self) -> Option<&str> {
        let Subject::Object { kind, name } = &self.change.definition().subject else {
            return None;
        };
        (kind.is_queue() && self.refusal.is_some() && !self.blocks()).then_some(name.as_str())
    }

    fn document(&self) -> ChangeDocument {
        ChangeDocument {
            refused: self.refusal.as_ref().map(|it| it.lines.join(" ")),
            ..ChangeDocument::new(&self.change)
        }
    }

    fn inverse(&self) -> Change {
        match self.change.clone() {
            Change::Add(new) => Change::Remove(new),
            Change::Remove(old) => Change::Add(old),
            Change::Alter { from, to } => Change::Alter { from: to, to: from },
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

    fn step(&mut self, index: Option<&usize>) -> Result<&mut Step, ClientError> {
        index
            .and_then(|index| self.0.get_mut(*index))
            .ok_or(ClientError::UnexpectedAnswer)
    }

    async fn check(
        &mut self,
        invocation: &Invocation,
        connected: &Connected,
        based_on: u64,
    ) -> Result<(), Failure> {
        let (steps, statements) = self.statements();
        let commands = statements.iter().map(ToString::to_string).collect();
        let (admin, seen) = (
            connected.client.admin(),
            (based_on != 0).then_some(based_on),
        );
        let Some(refusals) = admin
            .check_plan(&connected.queue_manager(), commands, seen)
            .await?
        else {
            invocation.output.remark(
                "warning: the node's release cannot check a plan, so it may still refuse a change",
            );
            return Ok(());
        };
        for (index, answer) in refusals {
            self.step(steps.get(index))?.refusal = Some(answer);
        }
        Ok(())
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
        for index in self.opening_steps(before) {
            if let Some(step) = self.0.get_mut(index) {
                step.refusal = Some(RunMqscResponse {
                    reason: ReasonCode::Q_NOT_EMPTY.get(),
                    lines: vec!["it protects a queue that still has messages".to_owned()],
                    ..RunMqscResponse::default()
                });
            }
        }
    }

    /// Fails only if a part of the plan may remain applied.
    async fn execute(
        &mut self,
        invocation: &mut Invocation,
        connected: Connected,
        before: &Rehearsal,
        based_on: u64,
    ) -> Result<(), Failure> {
        let (steps, statements) = self.statements();
        let mut runner = Runner::new(connected, based_on, statements.into());
        let (mut inverses, mut is_blocked) = (Vec::new(), false);
        // For Ctrl-C and a timeout.
        invocation.done = Some(format!("the file may be partly applied; {REMEDY}"));
        for index in &steps {
            if is_blocked && !runner.has_answers() {
                break;
            }
            let answer = runner.next_answer(invocation).await;
            let answer = answer.inspect_err(|_| {
                let failure = unfinished(inverses.len());
                invocation.output.remark(&failure.sentence());
            })?;
            let step = self.step(Some(index))?;
            if succeeded(&answer) {
                inverses.push(step.inverse());
                continue;
            }
            let is_in_doubt = answer.reason == ReasonCode::IN_DOUBT.get();
            step.refusal = Some(answer);
            if step.kept_queue().is_some() && !self.opening_steps(before).is_empty() {
                self.step(Some(index))?.is_required = true;
            }
            is_blocked |= self.step(Some(index))?.blocks();
            if is_in_doubt {
                return Err(unfinished(inverses.len()));
            }
        }
        if is_blocked {
            undo(invocation, runner, &inverses).await?;
        }
        Ok(())
    }

    fn outcome(&self, dry_run: bool) -> Result<(), Failure> {
        let all = plural(self.0.len(), "change");
        let passed = self.0.iter().filter(|step| step.refusal.is_none()).count();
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

/// Stops at the first refusal, because what remains may need the earlier changes, as a channel needs its CHLAUTH records.
async fn undo(
    invocation: &Invocation,
    mut runner: Runner,
    inverses: &[Change],
) -> Result<(), Failure> {
    for (earlier, inverse) in inverses.iter().enumerate().rev() {
        for statement in inverse.statements() {
            runner.continue_with([statement].into());
            let refusal = runner.next_refusal(invocation).await;
            if let Some(why) = refusal.unwrap_or_else(|failure| Some(failure.sentence())) {
                let subject = inverse.definition().title();
                invocation
                    .output
                    .remark(&format!("the change of {subject} cannot be undone: {why}"));
                return Err(unfinished(earlier + 1));
            }
        }
    }
    if !inverses.is_empty() {
        invocation
            .output
            .remark(&format!("undid {}", plural(inverses.len(), "change")));
    }
    Ok(())
}

fn unfinished(made: usize) -> Failure {
    let done = format!(
        "{} known to be applied, so the file may be partly applied; {REMEDY}",
        plural(made, "change")
    );
    Failure::Partly { done, cause: None }
}

/// Whether the user means it.
fn confirm(invocation: &Invocation, removed: usize) -> Result<(), Failure> {
    let question = format!(
        "Remove {}? Type the number: ",
        plural(removed, "definition")
    );
    if input::is_terminal() && input::confirms(&invocation.output, &question, &removed.to_string())?
    {
        return Ok(());
    }
    let text =
        "removing definitions needs confirmation: pass --yes, or type their number at the prompt";
    Err(Failure::Usage(text.to_owned()))
}
