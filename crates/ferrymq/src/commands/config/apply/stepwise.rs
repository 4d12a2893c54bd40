//! Applies a plan command by command, for a cluster that cannot take it whole: one of release 0.2.0, or one whose upgrade is not
//! confirmed. After a refusal the earlier commands are undone. A run that is cut off leaves the beginning of the plan, so a plan
//! is refused unless that is known to be safe.

use std::collections::VecDeque;

use ferrymq_client::admin_wire::RunMqscResponse;
use ferrymq_mqsc::{Change, Rehearsal, Subject, stepwise_order};
use ferrymq_objects::{KeptKind, ObjectKind};
use ferrymq_types::ReasonCode;

use super::Plan;
use crate::commands::config::Runner;
use crate::commands::sugar::succeeded;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation};
use crate::output::plural;

const REMEDY: &str = "`config diff` shows the rest, and repeating the command applies it";

/// Gives the plan an order that is safe to interrupt. If there is none, it refuses a change, unless `allow_partial` is set.
pub(super) fn prepare(
    plan: &mut Plan,
    before: &Rehearsal,
    allow_partial: bool,
) -> Result<(), Failure> {
    let open = plan
        .0
        .iter()
        .enumerate()
        .filter(|(_, it)| it.refusal.is_none());
    let (steps, changes): (Vec<_>, Vec<_>) =
        open.map(|(index, it)| (index, it.change.clone())).unzip();
    let (first, second) = match stepwise_order(before.queue_manager(), &changes) {
        Ok(order) => {
            for (index, change) in steps
                .iter()
                .zip(order.iter().filter_map(|it| changes.get(*it)))
            {
                plan.step(Some(index))?.change = change.clone();
            }
            return Ok(());
        }
        Err(_) if allow_partial => return Ok(()),
        Err(pair) => pair,
    };
    let other = plan.step(steps.get(second))?.change.definition().title();
    plan.step(steps.get(first))?.refusal = Some(RunMqscResponse {
        reason: ReasonCode::NODES_TOO_OLD.get(),
        lines: vec![format!(
            "FMQ8311E: This cluster makes changes one by one, and messages could be exposed or lost between this change and that of {other}. Upgrade all nodes and run `ferrymq cluster upgrade --confirm`. If the changes are unrelated, or their applications and channels are stopped, add --allow-partial instead."
        )],
        ..RunMqscResponse::default()
    });
    Ok(())
}

/// Whether the plan gives the name to a queue of another kind. The authority records for that one must not reach the old one.
fn redefines(plan: &Plan, queue: &str) -> bool {
    plan.0.iter().any(|step| {
        matches!(&step.change.definition().subject, Subject::Object { kind, name } if kind.is_queue() && name == queue) && !step.removes()
    })
}

/// Fails only if a part of the plan may remain applied.
pub(super) async fn execute(
    plan: &mut Plan,
    invocation: &mut Invocation,
    connected: Connected,
    before: &Rehearsal,
    based_on: u64,
) -> Result<(), Failure> {
    let (steps, statements) = plan.statements();
    if steps.len() > 1 {
        invocation.output.remark(
            "warning: until all nodes run this release and an upgrade is confirmed (`ferrymq cluster upgrade`), the changes are made one by one; an interruption leaves a part of them",
        );
    }
    let mut runner = Runner::new(connected, based_on, VecDeque::new());
    runner.continue_with(statements.into());
    let mut inverses = Vec::new();
    // For Ctrl-C and a timeout.
    invocation.done = Some(format!("the file may be partly applied; {REMEDY}"));
    for index in &steps {
        let answer = runner.next_answer(invocation).await;
        let answer = answer.inspect_err(|_| {
            let failure = unfinished(inverses.len());
            invocation.output.remark(&failure.sentence());
        })?;
        let step = plan.step(Some(index))?;
        if succeeded(&answer) {
            inverses.push(inverse(&step.change));
            continue;
        }
        let is_in_doubt = answer.reason == ReasonCode::IN_DOUBT.get();
        step.refusal = Some(answer);
        if let Some(queue) = step.kept_queue().map(str::to_owned)
            && (redefines(plan, &queue) || !plan.opening_steps(before).is_empty())
        {
            plan.step(Some(index))?.is_required = true;
        }
        if is_in_doubt {
            return Err(unfinished(inverses.len()));
        }
        if plan.step(Some(index))?.blocks() {
            return undo(invocation, runner, &inverses).await;
        }
    }
    Ok(())
}

fn inverse(change: &Change) -> Change {
    match change.clone() {
        Change::Add(new) => Change::Remove(new),
        Change::Remove(old) => Change::Add(old),
        Change::Alter { from, to } => Change::Alter { from: to, to: from },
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
            let refusal = if matches!(
                inverse.definition().subject,
                Subject::Object {
                    kind: ObjectKind::Kept(KeptKind::Subscription),
                    ..
                }
            ) {
                Ok(Some(
                    "that could discard publications, or repeat retained ones".to_owned(),
                ))
            } else {
                runner.continue_with([statement].into());
                runner
                    .next_refusal(invocation)
                    .await
                    .map(|it| it.map(|(_, why)| why))
            };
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
