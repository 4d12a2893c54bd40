//! Runs a plan: checks it, prepares its subscriptions, closes its queues and senders, and proposes it as one entry of the log.

use ferrymq_metadata::{Dependency, Plan, ProposeError};
use ferrymq_mqsc::{Answer, without_secrets};
use ferrymq_objects::OperatorMessage;
use ferrymq_scripts::authentication_warning;
use ferrymq_types::ReasonCode;
use tokio::sync::MutexGuard;
use tokio_util::sync::CancellationToken;

use super::check::{self, Checked, Needs, Purpose};
use super::{Failure, PlanCall};
use crate::commands::{Executor, attempts, note};

pub(super) async fn run(
    call: &PlanCall<'_>,
    abandoned: &CancellationToken,
) -> Result<Vec<OperatorMessage>, Failure> {
    let result = Box::pin(check_and_commit(call, abandoned)).await;
    let reason = result
        .as_ref()
        .err()
        .map_or(ReasonCode::NONE, Failure::reason);
    let logged = match &result {
        Err(Failure::Refused(refusals)) => Vec::from_iter(
            refusals
                .iter()
                .filter_map(|(position, _)| call.commands.get(*position)),
        ),
        Ok(_) | Err(Failure::Whole(_)) => Vec::from_iter(call.commands),
    };
    for command in logged {
        note(call.local, call.who, &without_secrets(command).0, reason);
        tokio::task::yield_now().await;
    }
    result
}

fn given_up() -> Failure {
    let text = "the caller has left, so the plan was not applied";
    Failure::whole(ReasonCode::CONNECTION_BROKEN, text)
}

async fn check_and_commit(
    call: &PlanCall<'_>,
    abandoned: &CancellationToken,
) -> Result<Vec<OperatorMessage>, Failure> {
    let executor = call.executor();
    let checked = abandoned.run_until_cancelled(Box::pin(check::run(call, Purpose::Apply)));
    let (mut checked, refusals) = checked.await.ok_or_else(given_up)??;
    Failure::unless_empty(refusals)?;
    let Some(entry) = checked.entry.clone()? else {
        return Ok(follow_up(&executor, &checked.needs).await);
    };
    let closed = Box::pin(std::mem::take(&mut checked.needs.idle).close(&executor)).await?;
    let committed = async {
        let last = abandoned.run_until_cancelled(Box::pin(check_last(call, &checked)));
        let _turn = last.await.ok_or_else(given_up)??;
        Box::pin(commit(&executor, &entry, &checked)).await
    }
    .await;
    let outcome = committed.as_ref().copied().map_err(Failure::reason);
    Box::pin(executor.reopen(closed, outcome)).await;
    committed?;
    let mut remarks = Box::pin(follow_up(&executor, &checked.needs)).await;
    if checked.needs.late.may_end_subscriptions() {
        remarks.extend(Box::pin(executor.stranded_backlogs()).await);
    }
    Ok(remarks)
}

/// Returns the lock of the CHLAUTH records, if the plan changes some: they were checked against each other without it.
async fn check_last<'a>(
    call: &PlanCall<'a>,
    checked: &Checked,
) -> Result<Option<MutexGuard<'a, ()>>, Failure> {
    Failure::unless_empty(Box::pin(checked.late_refusals(call)).await)?;
    // A former active replica must not change definitions.
    if !call.local.handle.confirm().await {
        let text = "the queue manager has moved to another node; repeat the command";
        return Err(Failure::whole(ReasonCode::Q_MGR_NOT_AVAILABLE, text));
    }
    if checked
        .needs
        .dependencies
        .contains_key(&Dependency::ChannelRules)
    {
        return Ok(Some(call.server.security().rule_changes().await));
    }
    Ok(None)
}

/// Returns the index of the plan, once the queue manager has it.
async fn commit(executor: &Executor<'_>, entry: &Plan, checked: &Checked) -> Result<u64, Failure> {
    let (server, needs) = (executor.server, &checked.needs);
    let preconditions = checked.preconditions(executor.name());
    let outcome = Box::pin(server.host().metadata().propose_plan(entry, &preconditions)).await?;
    let outcome = outcome.map_err(|changed| {
        let position = needs.dependencies.get(&changed).copied();
        Failure::at(position.unwrap_or_default(), attempts::outdated(&changed))
    })?;
    if let Some((refused, error)) = outcome.refusal() {
        let position = needs.positions.get(*refused).copied().unwrap_or_default();
        return Err(Failure::at(position, Answer::refused(error)));
    }
    let (index, queue_managers) = (outcome.index(), server.queue_managers());
    queue_managers
        .wait_served_for(index, entry.extra_time())
        .await;
    if executor.is_served(index).await {
        return Ok(index);
    }
    let text = "the plan is stored, but the queue manager has not confirmed that it uses it";
    Err(ProposeError::InDoubt(text.to_owned()).into())
}

/// The definitions have changed by now, so a failure is only a warning.
pub(super) async fn follow_up(executor: &Executor<'_>, needs: &Needs) -> Vec<OperatorMessage> {
    let objects = executor.objects();
    let mut actions = needs.for_authentication.iter();
    let mut remarks = Vec::from_iter(actions.find_map(|it| authentication_warning(&objects, it)));
    let unfinished = |step: &str, cause: String| OperatorMessage {
        id: "FMQ8307W",
        text: format!("The plan was applied, but {step} failed: {cause}"),
    };
    if needs.sets_uniform_cluster {
        executor.update_receiver().await;
    }
    for action in &needs.for_retained_queue {
        let answer = Box::pin(executor.change_dynamic(action)).await;
        if let Some(refusal) = answer.filter(|it| !it.is_done()) {
            let step = "altering the queue of retained publications";
            remarks.push(unfinished(step, refusal.lines.join(" ")));
        }
    }
    for created in &needs.new_subscriptions {
        if let Err(failure) = executor.give_retained(created).await {
            let step = "giving a new subscription its retained publications";
            remarks.push(unfinished(step, format!("{}.", failure.reason)));
        }
    }
    for action in &needs.for_dead_letters {
        match executor.update_dead_letters(action).await {
            Ok(remark) => remarks.extend(remark),
            Err(failure) => {
                let step = "releasing a faulted queue or removing overdue dead letters";
                remarks.push(unfinished(step, format!("{}.", failure.reason)));
            }
        }
    }
    remarks
}
