//! Redrive jobs, from the wire and to it.

use ferrymq_engine::{Failure, JobControl, request};
use ferrymq_objects::Authority;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_runtime::engine_thread::handle::Connection;
use ferrymq_runtime::security::View;
use ferrymq_types::{JobFilter, JobOrder, JobRow, ReasonCode, Sequence, Timestamp};

use super::asked::{expiry_of, filter_of, optional_queue, queue};

/// Groups of messages that go first, at most.
const CANARY_MAX: usize = 16;

/// Longest reason of a job, in bytes.
const WHY_LENGTH_MAX: usize = 256;

/// `gate` if none is given.
const GATE_DEFAULT: u32 = 20;

pub(super) fn order(request: pb::PlanJobRequest, who: String) -> Result<JobOrder, Failure> {
    let expiry = expiry_of(request.expiry());
    let filter = request.filter.unwrap_or_default();
    let gate = request.gate.unwrap_or(GATE_DEFAULT);
    let cannot_be = request.limit == Some(0)
        || request.rate == Some(0)
        || request.canary.len() > CANARY_MAX
        || request.canary.contains(&0)
        || gate > 100
        || request.why.len() > WHY_LENGTH_MAX
        || filter.contains.is_some()
        || filter.operation.is_some()
        || filter.cause_text.is_some()
        || !filter.positions.is_empty()
        || filter.after_position > 0;
    if cannot_be {
        return Err(ReasonCode::OPTIONS_ERROR.into());
    }
    let selector = filter.selector.clone().unwrap_or_default();
    let filter = filter_of(filter)?;
    Ok(JobOrder {
        from: queue(&request.queue)?,
        to: optional_queue(&request.target)?,
        filter: JobFilter {
            message_id: filter.message_id,
            correlation_id: filter.correlation_id,
            origin: filter.origin,
            reason: filter.reason,
            cause_hash: filter.cause_hash,
            since: filter.since,
            until: filter.until,
            selector,
        },
        limit: request.limit,
        rate: request.rate,
        canary: request.canary,
        gate,
        expiry,
        keeps_cycles: request.keep_cycles,
        who,
        why: request.why,
    })
}

/// `last` is the last position of a preview.
pub(super) async fn plan(
    connection: &Connection,
    order: JobOrder,
    last: Option<u64>,
) -> Result<pb::Job, Failure> {
    let request = request::PlanJob(Box::new(order), last.map(Sequence::new));
    Ok(to_wire(&*connection.ask(request).await?))
}

pub(super) async fn control(
    connection: &Connection,
    request: &pb::ControlJobRequest,
    view: &View,
) -> Result<pb::Job, Failure> {
    let control = match request.control() {
        pb::JobControl::Start => JobControl::Start,
        pb::JobControl::Pause => JobControl::Pause,
        pb::JobControl::Cancel => JobControl::Cancel,
        pb::JobControl::Undo => JobControl::Undo,
        pb::JobControl::Unspecified => return Err(ReasonCode::OPTIONS_ERROR.into()),
    };
    let id = request.id;
    if view.is_limited() {
        let job = list(connection, view)
            .await?
            .into_iter()
            .find(|it| it.id == id);
        let job = job.ok_or_else(|| Failure::of(ReasonCode::UNKNOWN_OBJECT_NAME, &id))?;
        view.require(&job.queue, Authority::Get)?;
        if !job.target.is_empty() {
            let text = "a job that names its target needs the role administrator or dlq-operator";
            return Err(Failure::from(ReasonCode::NOT_AUTHORIZED).explained(text));
        }
    }
    let job = connection.ask(request::ControlJob { id, control }).await?;
    Ok(to_wire(&job))
}

pub(super) async fn list(connection: &Connection, view: &View) -> Result<Vec<pb::Job>, Failure> {
    let jobs = connection.ask(request::Jobs).await?;
    let jobs = jobs
        .iter()
        .filter(|job| view.shows(job.order.from.as_str()));
    Ok(jobs.map(to_wire).collect())
}

/// Why a job cannot be planned, in words.
pub(super) fn explain_plan(failure: &Failure) -> Option<String> {
    let target = failure
        .object
        .as_ref()
        .filter(|_| failure.reason == ReasonCode::OPTIONS_ERROR)?;
    Some(format!(
        "{target} leads to another queue manager, where the outcome of a canary cannot be observed; plan the job with a limit or a rate instead"
    ))
}

/// Why a job refuses a command, in words.
pub(super) fn explain_control(id: u32, failure: &Failure) -> Option<String> {
    let object = failure.object.as_ref()?;
    match failure.reason {
        ReasonCode::OPTIONS_ERROR => Some(format!(
            "job {id} is {object}, so this command does not apply; `ferrymq dlq jobs plan` creates a new job"
        )),
        ReasonCode::OBJECT_IN_USE => Some(format!(
            "{object} is running on the same queue; pause or cancel it first"
        )),
        ReasonCode::UNKNOWN_OBJECT_NAME => Some(format!(
            "job {id} does not exist; `ferrymq dlq jobs` lists the jobs"
        )),
        _ => None,
    }
}

fn to_wire(row: &JobRow) -> pb::Job {
    let (order, progress) = (&row.order, &row.progress);
    let millis = |time: Option<Timestamp>| time.map_or(0, Timestamp::as_millis);
    pb::Job {
        id: row.id,
        state: row.state.word().to_owned(),
        queue: order.from.to_string(),
        target: order
            .to
            .as_ref()
            .map(ToString::to_string)
            .unwrap_or_default(),
        who: order.who.clone(),
        why: order.why.clone(),
        examined: progress.examined,
        moved: progress.moved,
        left: progress.left,
        consumed: progress.consumed,
        died: progress.died,
        gone: progress.gone,
        forwarded: progress.forwarded,
        undone: progress.undone,
        reason: progress.reason.get(),
        created_ms: row.created.as_millis(),
        started_ms: millis(progress.started),
        ended_ms: millis(progress.ended),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_cannot_be_meant_is_refused() {
        let request = || pb::PlanJobRequest {
            queue: "DLQ.A".into(),
            ..pb::PlanJobRequest::default()
        };
        let good = order(request(), "ann".into()).unwrap();
        assert_eq!((good.gate, good.to), (GATE_DEFAULT, None));
        let bad = [
            pb::PlanJobRequest {
                limit: Some(0),
                ..request()
            },
            pb::PlanJobRequest {
                rate: Some(0),
                ..request()
            },
            pb::PlanJobRequest {
                canary: vec![1, 0],
                ..request()
            },
            pb::PlanJobRequest {
                gate: Some(101),
                ..request()
            },
            pb::PlanJobRequest {
                why: "x".repeat(257),
                ..request()
            },
        ];
        for request in bad {
            let refused = order(request.clone(), String::new()).map_err(|f| f.reason);
            assert_eq!(refused, Err(ReasonCode::OPTIONS_ERROR), "{request:?}");
        }
    }
}
