//! Runs a plan: checks it, prepares its subscriptions, closes its queues, and proposes it as one entry of the log.

use ferrymq_metadata::{Plan, ProposeError};
use ferrymq_mqsc::{Answer, without_secrets};
use ferrymq_objects::{OperatorMessage, Queue};
use ferrymq_types::ReasonCode;
use tokio_util::sync::CancellationToken;

use super::check::{self, Checked, Needs};
use super::{Failure, PlanCall};
use crate::commands::topics::Prepared;
use crate::commands::{Executor, note};

pub(super) async fn run(
    call: &PlanCall<'_>,
    abandoned: &CancellationToken,
) -> Result<Vec<OperatorMessage>, Failure> {
    let result = Box::pin(check_and_commit(call, abandoned)).await;
    let log = |command: &str, is_done| {
        note(call.local, call.who, &without_secrets(command).0, is_done);
        tokio::task::yield_now()
    };
    match &result {
        Ok(_) => {
            for command in call.commands {
                log(command, true).await;
            }
        }
        Err(Failure::Refused(refusals)) => {
            for (position, _) in refusals {
                if let Some(command) = call.commands.get(*position) {
                    log(command, false).await;
                }
            }
        }
        Err(Failure::Whole(_)) => {}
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
    let prepared = abandoned.run_until_cancelled(Box::pin(async {
        let turn = call.server.security().rule_changes().await;
        let checked = Box::pin(check::run(call, false)).await?;
        let subscriptions = Box::pin(prepare_subscriptions(&executor, &checked)).await?;
        Ok::<_, Failure>((turn, checked, subscriptions))
    }));
    let (turn, checked, _subscriptions) = prepared.await.ok_or_else(given_up)??;
    let Checked {
        entry,
        mut needs,
        after,
    } = checked;
    // A former active replica must not change definitions.
    if !call.local.handle.confirm().await {
        let text = "the queue manager has moved to another node; repeat the command";
        return Err(Failure::whole(ReasonCode::Q_MGR_NOT_AVAILABLE, text));
    }
    let Some(entry) = entry else {
        return Ok(follow_up(&executor, &needs).await);
    };
    let closed = Box::pin(std::mem::take(&mut needs.queues).close(&executor)).await?;
    let mut managed = None;
    if needs.may_discard {
        managed = Box::pin(executor.filled_managed_queues()).await;
    }
    let committed = if abandoned.is_cancelled() {
        Err(given_up())
    } else {
        Box::pin(commit(&executor, &entry, &needs.positions)).await
    };
    drop(turn);
    match &committed {
        Ok(()) => {
            let exists = |queue: &_| matches!(after.queue(queue), Some(Queue::Local(_)));
            Box::pin(closed.reopen(&executor, exists)).await;
        }
        Err(Failure::Whole(error)) if error.reason == ReasonCode::IN_DOUBT => {
            closed.reopen_when_decided(&executor);
        }
        Err(_) => Box::pin(closed.reopen(&executor, |_| true)).await,
    }
    committed?;
    let mut remarks = Box::pin(follow_up(&executor, &needs)).await;
    if let Some(before) = managed {
        remarks.extend(Box::pin(executor.discarded(before)).await);
    }
    Ok(remarks)
}

async fn prepare_subscriptions(
    executor: &Executor<'_>,
    checked: &Checked<'_>,
) -> Result<Vec<Prepared>, Failure> {
    let mut all = Vec::new();
    for (position, name, terms) in &checked.needs.subscriptions {
        let prepared = executor.prepare_subscription(name, terms, &checked.after);
        all.push(prepared.await.map_err(|it| Failure::at(*position, *it))?);
    }
    Ok(all)
}

/// Returns when the queue manager has the plan.
async fn commit(executor: &Executor<'_>, entry: &Plan, positions: &[usize]) -> Result<(), Failure> {
    let server = executor.server;
    let outcome = Box::pin(server.host().metadata().propose_plan(entry)).await?;
    if let Some((refused, error)) = outcome.refusal() {
        let position = positions.get(*refused).copied().unwrap_or_default();
        return Err(Failure::at(position, Answer::refused(error)));
    }
    let (index, queue_managers) = (outcome.index(), server.queue_managers());
    queue_managers
        .wait_served_for(index, entry.extra_time())
        .await;
    if executor.is_served(index).await {
        return Ok(());
    }
    let text = "the plan is stored, but the queue manager has not confirmed that it uses it";
    Err(ProposeError::InDoubt(text.to_owned()).into())
}

/// The definitions have changed by now, so a failure is only a warning.
async fn follow_up(executor: &Executor<'_>, needs: &Needs<'_>) -> Vec<OperatorMessage> {
    let mut remarks = Vec::new();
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
