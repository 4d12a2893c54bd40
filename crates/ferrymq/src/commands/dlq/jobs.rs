//! `ferrymq dlq jobs`: dead messages on their way again, a few first, watched by what becomes of them.

use std::collections::BTreeSet;

use ferrymq_client::admin_wire::{
    Job, JobControl, MoveExpiry, MoveMessagesRequest, PlanJobRequest, ToOrigin,
    move_messages_request::To,
};
use ferrymq_operations::{Operations as _, Reach};
use ferrymq_types::{QueueName, ReasonCode, Timestamp};
use serde::Serialize;

use super::relocate::{explain_refusal, summary, would_be_moved};
use crate::cli::{JobArgs, JobCommand};
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation, Retry, now};

/// A job as JSON.
#[derive(Debug, Serialize)]
struct JobDocument<'a> {
    id: u32,
    state: &'a str,
    queue: &'a str,
    /// Null: each to where it failed.
    target: Option<&'a str>,
    who: &'a str,
    why: &'a str,
    examined: u64,
    moved: u64,
    left: u64,
    consumed: u64,
    died: u64,
    gone: u64,
    forwarded: u64,
    undone: u64,
    mqrc: Option<u32>,
    mqrc_name: Option<&'static str>,
    created: String,
    started: Option<String>,
    ended: Option<String>,
}

impl<'a> JobDocument<'a> {
    fn new(job: &'a Job) -> Self {
        let time = |millis: u64| (millis > 0).then(|| Timestamp::from_millis(millis).to_string());
        let mqrc = (job.reason != 0).then_some(job.reason);
        Self {
            id: job.id,
            state: &job.state,
            queue: &job.queue,
            target: (!job.target.is_empty()).then_some(job.target.as_str()),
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
            mqrc,
            mqrc_name: mqrc.and_then(|code| ReasonCode::new(code).name()),
            created: time(job.created_ms).unwrap_or_default(),
            started: time(job.started_ms),
            ended: time(job.ended_ms),
        }
    }

    fn row(&self) -> Vec<String> {
        let numbers = [self.moved, self.consumed, self.died, self.left, self.undone];
        let mut row = vec![
            self.id.to_string(),
            self.state.to_owned(),
            self.queue.to_owned(),
            self.target.unwrap_or("origin").to_owned(),
        ];
        row.extend(numbers.map(|number| number.to_string()));
        row.push(
            self.mqrc
                .map_or_else(|| "-".to_owned(), |code| ReasonCode::new(code).to_string()),
        );
        row.push(self.forwarded.to_string());
        row
    }
}

const HEADING: &[&str] = &[
    "JOB",
    "STATE",
    "QUEUE",
    "TO",
    "MOVED",
    "CONSUMED",
    "DIED",
    "LEFT",
    "UNDONE",
    "REASON",
    "FORWARDED",
];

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
    let job = connected
        .client
        .admin()
        .control_job(&connected.queue_manager(), id, control)
        .await?;
    show(invocation, &job)
}

async fn list(invocation: &mut Invocation, id: Option<u32>) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    let jobs = connected
        .client
        .admin()
        .jobs(&connected.queue_manager())
        .await?;
    let Some(id) = id else {
        let documents: Vec<JobDocument<'_>> = jobs.iter().map(JobDocument::new).collect();
        let output = &mut invocation.output;
        if !output.is_text() {
            return output.document(&documents);
        }
        if documents.is_empty() {
            return Err(Failure::NothingThere("there are no jobs".to_owned()));
        }
        let rows: Vec<Vec<String>> = documents.iter().map(JobDocument::row).collect();
        return output.table(HEADING, &rows);
    };
    match jobs.iter().find(|job| job.id == id) {
        Some(job) => show(invocation, job),
        None => Err(Failure::NothingThere(format!("there is no job {id}"))),
    }
}

fn show(invocation: &mut Invocation, job: &Job) -> Result<(), Failure> {
    let document = JobDocument::new(job);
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
        output.table(HEADING, &[document.row()])
    } else {
        output.document(&document)
    }
}

/// Says what would go and what could not, and makes the job.
async fn plan(invocation: &mut Invocation, args: &JobArgs) -> Result<(), Failure> {
    let mut filter = args.filter.to_wire(now())?;
    if filter.contains.is_some() || filter.operation.is_some() {
        let text = "a job cannot use --contains or --operation; select messages with --cause, --reason or --where";
        return Err(Failure::Usage(text.to_owned()));
    }
    let connected = invocation.connect(Retry::Yes).await?;
    super::mention_other_members(invocation, &connected).await;
    let queue_manager = connected.queue_manager();
    if let Some(text) = filter.cause_text.take() {
        filter.cause_hash = Some(only_cause(&connected, args.queue.as_str(), &text).await?);
    }
    let expiry = MoveExpiry::from(args.expiry);
    let to = match &args.to {
        Some(target) => To::Target(target.to_string()),
        None => To::Origin(ToOrigin {}),
    };
    let trial = MoveMessagesRequest {
        queue_manager: queue_manager.clone(),
        queue: args.queue.to_string(),
        to: Some(to),
        filter: Some(filter.clone()),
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
    let job = connected
        .client
        .admin()
        .plan_job(PlanJobRequest {
            queue_manager,
            queue: args.queue.to_string(),
            target: args
                .to
                .as_ref()
                .map(ToString::to_string)
                .unwrap_or_default(),
            filter: Some(filter),
            limit: args.first,
            rate: args.rate,
            canary: args.canary.clone(),
            gate: Some(args.gate),
            expiry: expiry.into(),
            keep_cycles: args.keep_cycles,
            why: args.why.clone(),
        })
        .await?;
    let output = &mut invocation.output;
    if !output.is_text() {
        return output.document(&JobDocument::new(&job));
    }
    output.line(&summary(&found, "move", true))?;
    if let Some(rate) = args.rate {
        output.line(&format!(
            "That takes at least {} seconds.",
            found.moved.div_ceil(rate.into())
        ))?;
    }
    for refusal in &found.refusals {
        let fate = if refusal.reason == ReasonCode::Q_FULL.get() {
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
