//! Retry, move and purge, and the jobs that report their progress.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Path, Query};
use axum::http::StatusCode;
use axum::http::header::LOCATION;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use ferrymq_operations::{Operations as _, Reach, job_request, refused_count};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::admin_v1::move_messages_request::To;
use ferrymq_types::ReasonCode;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::request::{Call, List, Paging, Scope};
use super::unknown_resource;
use crate::client::job_control;
use crate::documents::time;
use crate::error::{Error, Result};
use crate::operations::{Operation, Progress, State, UNDO_SECONDS, undo_request};
use crate::rest::parse_json;
use crate::selection::Filter;

#[derive(Default, Serialize, ToSchema)]
pub(super) struct Job {
    /// A number for a job with canary batches, which the queue manager stores. Other jobs are known only to the node that started them.
    id: String,
    qmgr: String,
    queue: String,
    /// retry, move, discard or restore.
    action: &'static str,
    /// running, done, cancelled or failed; with canary batches also planned, watching, paused, stopped, undoing or undone.
    state: String,
    dry_run: bool,
    user: String,
    created: Option<String>,
    examined: u64,
    /// Messages that were moved, or would be in a dry run.
    moved: u64,
    /// Matching messages that the destination refused.
    failed: u64,
    /// Messages that an application had locked.
    skipped: u64,
    /// With canary batches: moved messages that an application committed.
    consumed: Option<u64>,
    /// With canary batches: moved messages that were dead-lettered again.
    failed_again: Option<u64>,
    errors: Vec<String>,
    /// With `cluster`: the messages that were moved on each member.
    members: Option<BTreeMap<String, u64>>,
    /// The members of the uniform cluster that the job does not cover. Null with canary batches, which cover only `qmgr`.
    other_members: Option<Vec<String>>,
    /// For a finished dry run on one queue without a limit: the ten most frequent exact causes.
    causes: Option<Causes>,
}

#[derive(Serialize, ToSchema)]
struct Causes {
    items: Vec<Cause>,
    /// The counts are lower bounds.
    partial: bool,
}

#[derive(Serialize, ToSchema)]
struct Cause {
    cause: String,
    count: u64,
}

impl Causes {
    fn new(counted: &pb::CountCausesResponse) -> Self {
        let items = counted.causes.iter().map(|found| Cause {
            cause: found.cause.clone(),
            count: found.count,
        });
        Self {
            items: items.collect(),
            partial: counted.partial,
        }
    }
}

impl Job {
    /// Adds the causes, which only the user whose dry run counted them may see.
    fn for_user(operation: &Operation, user: &str) -> Self {
        let counted = operation.causes().filter(|_| operation.user == user);
        Self {
            causes: counted.and_then(|it| it.as_ref().ok()).map(Causes::new),
            ..Self::of_operation(operation)
        }
    }

    pub(super) fn of_operation(operation: &Operation) -> Self {
        let Progress {
            state,
            counts,
            members,
        } = operation.progress();
        let members = members.into_iter().map(|(name, it)| (name, it.moved));
        let refusals = counts.refusals.iter().map(|refusal| {
            format!(
                "{} refused {}: {}",
                refusal.target,
                refusal.count,
                ReasonCode::new(refusal.reason)
            )
        });
        let failure = if let State::Failed(error) = &state {
            Some(error.to_string())
        } else {
            None
        };
        Self {
            id: operation.id.clone(),
            qmgr: operation.request.queue_manager.clone(),
            queue: operation.request.queue.clone(),
            action: operation.action(),
            state: state.name().to_owned(),
            dry_run: operation.request.dry_run,
            user: operation.user.clone(),
            created: time(operation.started_ms),
            examined: counts.examined,
            moved: counts.moved,
            failed: refused_count(&counts),
            skipped: counts.skipped,
            members: operation.covers_cluster.then(|| members.collect()),
            other_members: Some(operation.other_members()),
            errors: refusals.chain(failure).collect(),
            ..Self::default()
        }
    }

    fn of_redrive(qmgr: &str, job: pb::Job) -> Self {
        Self {
            id: job.id.to_string(),
            qmgr: qmgr.to_owned(),
            queue: job.queue,
            action: if job.target.is_empty() {
                "retry"
            } else {
                "move"
            },
            state: job.state,
            user: job.who,
            created: time(job.created_ms),
            examined: job.examined,
            moved: job.moved,
            failed: job.left,
            consumed: Some(job.consumed),
            failed_again: Some(job.died),
            errors: (job.reason != 0)
                .then(|| ReasonCode::new(job.reason).to_string())
                .into_iter()
                .collect(),
            ..Self::default()
        }
    }

    pub(super) fn accepted(self) -> Response {
        let qmgr: String = form_urlencoded::byte_serialize(self.qmgr.as_bytes()).collect();
        (
            StatusCode::ACCEPTED,
            [(LOCATION, format!("/api/v1/jobs/{}?qmgr={qmgr}", self.id))],
            Json(self),
        )
            .into_response()
    }
}

/// `{}` selects every message.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct JobRequest {
    #[serde(default)]
    filter: Filter,
    /// Only count what would happen.
    #[serde(default)]
    dry_run: bool,
    /// Act on every member of the queue manager's uniform cluster. One undo covers them all. Not with `canary`.
    #[serde(default)]
    cluster: bool,
    /// The most messages to process.
    #[schema(minimum = 1)]
    limit: Option<u64>,
    /// The most messages per second.
    #[schema(minimum = 1)]
    rate: Option<u32>,
    /// For retry and move: batch sizes, such as `[1, 5, 25]`. The job stops if more than 20 percent fail again.
    #[serde(default)]
    canary: Vec<u32>,
    /// Required for move: the destination queue.
    target: Option<String>,
    /// For purge: how long it can be undone. Default 86400; 0 deletes permanently.
    undo_seconds: Option<u32>,
}

/// `path` is `QUEUE:action`, or `None` for all dead-letter queues.
async fn start(call: Call, path: Option<&str>, job: JobRequest, to: To) -> Result<Response> {
    if job.target.is_some() || job.undo_seconds.is_some() {
        return Err(Error::invalid(
            "target applies only to move, and undo_seconds only to purge",
        ));
    }
    let (queue, _) = path.and_then(|it| it.rsplit_once(':')).unwrap_or_default();
    let request = pb::MoveMessagesRequest {
        queue_manager: call.qmgr.clone(),
        queue: queue.to_owned(),
        all_queues: path.is_none(),
        to: Some(to),
        filter: Some(job.filter.into_wire()?),
        limit: job.limit,
        rate: job.rate,
        dry_run: job.dry_run,
        ..Default::default()
    };
    let job = if job.canary.is_empty() || job.dry_run {
        let operation = call.start(request, Reach::new(job.cluster)).await?;
        Job::for_user(&operation, call.caller.user.name())
    } else if job.cluster {
        return Err(Error::invalid(
            "canary batches run on one member; leave out cluster, or use limit and rate",
        ));
    } else if request.all_queues {
        return Err(Error::invalid(
            "canary batches need a single queue; use /queues/{queue}:retry",
        ));
    } else {
        let plan = job_request(request, job.canary)?;
        Job::of_redrive(&call.qmgr, call.client.start_job(plan).await?)
    };
    Ok(job.accepted())
}

/// Send matching dead letters of all dead-letter and backout queues back to their origin.
#[utoipa::path(
    post, path = "/dlq:retry", tag = "Dead letters",
    params(Scope),
    request_body = JobRequest,
    responses((status = 202, description = "The job", body = Job)),
)]
pub(super) async fn retry_all(call: Call, body: Bytes) -> Result<Response> {
    start(call, None, parse_json(&body)?, To::Origin(pb::ToOrigin {})).await
}

/// Send matching dead letters of one queue back to their origin.
#[utoipa::path(
    post, path = "/queues/{queue}:retry", tag = "Dead letters",
    params(("queue" = String, Path), Scope),
    request_body = JobRequest,
    responses((status = 202, description = "The job", body = Job)),
)]
pub(super) async fn retry_messages(
    call: Call,
    Path(path): Path<String>,
    body: Bytes,
) -> Result<Response> {
    let to = To::Origin(pb::ToOrigin {});
    start(call, Some(&path), parse_json(&body)?, to).await
}

/// Move matching messages to another queue.
#[utoipa::path(
    post, path = "/queues/{queue}:move", tag = "Messages",
    params(("queue" = String, Path), Scope),
    request_body = JobRequest,
    responses((status = 202, description = "The job", body = Job)),
)]
pub(super) async fn move_messages(
    call: Call,
    Path(path): Path<String>,
    body: Bytes,
) -> Result<Response> {
    let mut job: JobRequest = parse_json(&body)?;
    let target = job
        .target
        .take()
        .ok_or_else(|| Error::invalid("target is required"))?;
    start(call, Some(&path), job, To::Target(target)).await
}

/// Discard matching messages.
#[utoipa::path(
    post, path = "/queues/{queue}:purge", tag = "Messages",
    params(("queue" = String, Path), Scope),
    request_body = JobRequest,
    responses((status = 202, description = "The job", body = Job)),
)]
pub(super) async fn purge_messages(
    call: Call,
    Path(path): Path<String>,
    body: Bytes,
) -> Result<Response> {
    let mut job: JobRequest = parse_json(&body)?;
    let undo_s = job.undo_seconds.take().unwrap_or(UNDO_SECONDS);
    let to = To::Nowhere(pb::ToNowhere { undo_s });
    start(call, Some(&path), job, to).await
}

/// List the jobs of a queue manager.
#[utoipa::path(
    get, path = "/jobs", tag = "Jobs",
    params(Scope, Paging),
    responses((status = 200, description = "Oldest first, without dry runs", body = List<Job>)),
)]
pub(super) async fn list_jobs(call: Call, Query(paging): Query<Paging>) -> Result<Json<List<Job>>> {
    let redrives = call.client.jobs(&call.qmgr).await?.into_iter();
    let redrives = redrives.map(|job| Job::of_redrive(&call.qmgr, job));
    let operations = call
        .caller
        .app
        .operations
        .list(&*call.caller.user)
        .into_iter();
    let operations = operations
        .filter(|operation| operation.queue_managers().contains(&call.qmgr))
        .map(|operation| Job::of_operation(&operation));
    paging.by_key(redrives.chain(operations), |job| {
        format!("{}.{}", job.created.as_deref().unwrap_or_default(), job.id)
    })
}

/// Read a job's progress.
#[utoipa::path(
    get, path = "/jobs/{id}", tag = "Jobs",
    params(("id" = String, Path), Scope),
    responses((status = 200, description = "The job", body = Job)),
)]
pub(super) async fn get_job(call: Call, Path(id): Path<String>) -> Result<Json<Job>> {
    Ok(Json(match id.parse() {
        Ok(number) => Job::of_redrive(&call.qmgr, call.client.job(&call.qmgr, number).await?),
        Err(_) => {
            call.caller.check_address_for_cluster()?;
            let operation = call.caller.app.operations.get(&id, &*call.caller.user)?;
            Job::for_user(&operation, call.caller.user.name())
        }
    }))
}

/// Cancel or undo a job; pause or resume one with canary batches.
#[utoipa::path(
    post, path = "/jobs/{id}:{action}", tag = "Jobs",
    params(("id" = String, Path), ("action" = String, Path, pattern = "^(pause|resume|cancel|undo)$"), Scope),
    responses((status = 202, description = "The job, or the new job that undoes it", body = Job)),
)]
pub(super) async fn control_job(call: Call, Path(path): Path<String>) -> Result<Response> {
    let (id, action) = path.split_once(':').ok_or_else(unknown_resource)?;
    if let Ok(number) = id.parse() {
        let control = job_control(action)?;
        let job = call.client.control_job(&call.qmgr, number, control).await?;
        return Ok(Job::of_redrive(&call.qmgr, job).accepted());
    }
    let (app, user) = (&call.caller.app, &call.caller.user);
    let mut operation = app.operations.get_to_control(id, &**user)?;
    let undo_id = operation.progress().counts.operation;
    match action {
        "cancel" => operation.cancel(),
        "undo" if operation.is_running() => {
            return Err(Error::conflict("cancel the job before you undo it"));
        }
        "undo" if undo_id.is_empty() => {
            return Err(Error::conflict("this job has nothing to undo"));
        }
        "undo" => {
            let request = undo_request(&operation.request.queue_manager, &undo_id);
            let reach = Reach::new(operation.covers_cluster);
            operation = call.start(request, reach).await?;
        }
        _ => {
            return Err(Error::invalid(
                "a job without canary batches supports only cancel and undo",
            ));
        }
    }
    Ok(Job::of_operation(&operation).accepted())
}
