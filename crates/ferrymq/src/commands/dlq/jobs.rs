//! `ferrymq dlq jobs`: dead messages on their way again, a few first, watched by what becomes of them.

use std::collections::BTreeSet;

use ferrymq_client::admin_wire::{
    Job, JobControl, MoveExpiry, MoveMessagesRequest, PlanJobRequest, ToOrigin,
    move_messages_request::To,
};
use ferrymq_operations::{Operations as _, Reach, job_request};
use ferrymq_types::{QueueName, ReasonCode};
use serde::Serialize;

use super::relocate::{explain_refusal, summary, would_be_moved};
use crate::cli::{JobArgs, JobCommand};
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation, Retry};
use crate::layout::{Table, document, given, or_dash, table, time};
use crate::output::plural;

fn reason(job: &Job) -> Option<ReasonCode> {
    (job.reason != 0).then(|| ReasonCode::new(job.reason))
}

fn document(job: &Job) -> impl Serialize {
    let moment = |millis: u64| (millis > 0).then(|| time(millis));
    document! {
        id: job.id,
        state: &job.state,
        queue: &job.queue,
        target: given(&job.target),
        who: &job.who,
        why: &job.why,
        examined: job.examined,
        moved: job.moved,
        left: job.left,
        consumed: job.consumed,
        died: job.died,
        gone: job.gone,
        forwarded: job.forwarded,
        undone: job.undone,
        mqrc: reason(job).map(ReasonCode::get),
        mqrc_name: reason(job).and_then(ReasonCode::name),
        created: moment(job.created_ms).unwrap_or_default(),
        started: moment(job.started_ms),
        ended: moment(job.ended_ms),
    }
}

fn table(jobs: &[Job]) -> Table {
    table!(jobs, |job| {
        "JOB" => job.id,
        "STATE" => job.state,
        "QUEUE" => job.queue,
        "TO" => given(&job.target).unwrap_or("origin"),
        "MOVED" => job.moved,
        "CONSUMED" => job.consumed,
        "DIED" => job.died,
        "LEFT" => job.left,
        "UNDONE" => job.undone,
        "REASON" => or_dash(reason(job)),
        "FORWARDED" => job.forwarded,
    })
}

pub(super) async fn run(invocation: &mut Invocation, command: JobCommand) -> Result<(), Failure> {
    let (id, control) = match command {
        JobCommand::List => return list(invocation, None).await,
        JobCommand::Show { id } => return list(invocation, Some(id)).await,
        JobCommand::Plan(args) => return plan(invocation, &args).await,
        JobCommand::Start { id } => (id, JobControl::Start),
        JobCommand::Pause { id } => (id, JobControl::Pause),
        JobCommand::Cancel { id } => (id, JobControl::Cancel),
        JobCommand::Undo { id } => (id, JobControl::Undo),
    };
    let connected = invocation.connect(Retry::Yes).await?;
    let (admin, name) = (connected.admin(), connected.queue_manager());
    show(invocation, &admin.control_job(&name, id, control).await?)
}

async fn list(invocation: &mut Invocation, id: Option<u32>) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    let jobs = connected.admin().jobs(&connected.queue_manager()).await?;
    let Some(id) = id else {
        let output = &mut invocation.output;
        if !output.is_text() {
            return output.document(&Vec::from_iter(jobs.iter().map(document)));
        }
        if jobs.is_empty() {
            return Err(Failure::NothingThere("there are no jobs".to_owned()));
        }
        return table(&jobs).print(output);
    };
    match jobs.iter().find(|job| job.id == id) {
        Some(job) => show(invocation, job),
        None => Err(Failure::NothingThere(format!("there is no job {id}"))),
    }
}

fn show(invocation: &mut Invocation, job: &Job) -> Result<(), Failure> {
    let output = &mut invocation.output;
    let left = job
        .moved
        .saturating_sub(job.consumed + job.died + job.gone + job.undone);
    if job.state == "undone" && left > 0 {
        output.remark(&format!(
            "{left} of the job's messages were not taken back, because they were locked or {} refused them; repeat `ferrymq dlq jobs undo {}`",
            job.queue, job.id
        ));
    }
    if output.is_text() {
        table(std::slice::from_ref(job)).print(output)
    } else {
        output.document(&document(job))
    }
}

/// Says what would go and what could not, and makes the job.
async fn plan(invocation: &mut Invocation, args: &JobArgs) -> Result<(), Failure> {
    let mut filter = args.filter.to_wire()?;
    if filter.contains.is_some() || filter.operation.is_some() {
        let text = "a job cannot use --contains or --operation; select messages with --cause, --reason or --where";
        return Err(Failure::Usage(text.to_owned()));
    }
    let connected = super::connect(invocation).await?;

    if let Some(text) = filter.cause_text.take() {
        filter.cause_hash = Some(only_cause(&connected, args.queue.as_str(), &text).await?);
    }

    let to = match &args.to {
        Some(target) => To::Target(target.to_string()),
        None => To::Origin(ToOrigin {}),
    };
    let trial = MoveMessagesRequest {
        queue_manager: connected.queue_manager(),
        queue: args.queue.to_string(),
        to: Some(to),
        filter: Some(filter),
        limit: args.first,
        ..MoveMessagesRequest::default()
    };
    let preview = would_be_moved(invocation, &connected.client, &trial, &Reach::One).await?;
    let found = preview.counts;
    if !args.canary.is_empty()
        && let Some(remote) = found
            .targets
            .iter()
            .find(|target| target.queue.contains('@'))
    {
        return Err(Failure::Usage(format!(
            "--canary cannot observe outcomes on {}, a queue of another queue manager; use --first or --rate instead",
            remote.queue
        )));
    }
    if args.canary.is_empty() && args.rate.is_none() {
        invocation.output.remark("warning: without --canary or --rate the job sends all messages before --gate can stop it");
    }
    let request = PlanJobRequest {
        rate: args.rate,
        gate: Some(args.gate),
        expiry: MoveExpiry::from(args.expiry).into(),
        keep_cycles: args.keep_cycles,
        why: args.why.clone(),
        ..job_request(trial, args.canary.clone())?
    };
    let job = connected.admin().plan_job(request).await?;
    let output = &mut invocation.output;
    if !output.is_text() {
        return output.document(&document(&job));
    }
    output.line(&summary(&found, "move", true))?;
    if let Some(rate) = args.rate {
        output.line(&format!(
            "That takes at least {}.",
            plural(found.moved.div_ceil(rate.into()), "second")
        ))?;
    }
    for refusal in &found.refusals {
        let fate = if [ReasonCode::Q_FULL, ReasonCode::Q_SPACE_NOT_AVAILABLE]
            .contains(&ReasonCode::new(refusal.reason))
        {
            "wait"
        } else {
            "stay"
        };
        output.line(&format!(
            "{} would {fate}: {}",
            refusal.count,
            explain_refusal(refusal.reason, &refusal.target)
        ))?;
    }
    output.line(&format!(
        "Job {0} is planned. Start it: ferrymq dlq jobs start {0}{1}",
        job.id,
        super::queue_manager_option(&connected)
    ))
}

/// The hash of the one group on `queue` whose cause contains `text`: a canary says nothing about other causes.
async fn only_cause(connected: &Connected, queue: &str, text: &str) -> Result<u64, Failure> {
    let groups = super::all_groups(connected).await?;
    let matching = groups.iter().filter(|group| {
        QueueName::are_same(&group.queue, queue)
            && group.cause.to_lowercase().contains(&text.to_lowercase())
    });
    let hashes: BTreeSet<u64> = matching.filter_map(|group| group.cause_hash).collect();
    hashes.first().copied().filter(|_| hashes.len() == 1).ok_or_else(|| Failure::Usage(format!(
"a job takes one cause, but {} causes on {queue} contain '{text}'; pass a hash from `ferrymq dlq groups {queue}{}`", hashes.len(), super::queue_manager_option(connected))))
}
