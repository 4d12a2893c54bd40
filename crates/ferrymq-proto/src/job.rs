//! Redrive jobs, as rows have them.

use ferrymq_types::{
    JobFilter, JobOrder, JobProgress, JobRow, JobState, MoveExpiry, QueueName, ReasonCode,
    Sequence, Timestamp,
};

use crate::storage::{FormatError, id, value};
use crate::storage_v1 as pb;

const STATES: [(JobState, pb::StoredJobState); 9] = [
    (JobState::Planned, pb::StoredJobState::Planned),
    (JobState::Running, pb::StoredJobState::Running),
    (JobState::Watching, pb::StoredJobState::Watching),
    (JobState::Paused, pb::StoredJobState::Paused),
    (JobState::Done, pb::StoredJobState::Done),
    (JobState::Cancelled, pb::StoredJobState::Cancelled),
    (JobState::Stopped, pb::StoredJobState::Stopped),
    (JobState::Undoing, pb::StoredJobState::Undoing),
    (JobState::Undone, pb::StoredJobState::Undone),
];

const EXPIRIES: [(MoveExpiry, pb::StoredMoveExpiry); 3] = [
    (MoveExpiry::Remaining, pb::StoredMoveExpiry::Remaining),
    (MoveExpiry::Original, pb::StoredMoveExpiry::Original),
    (MoveExpiry::Never, pb::StoredMoveExpiry::Never),
];

/// The other one of a pair.
fn stored<A: PartialEq, B: Copy + Default>(pairs: &[(A, B)], one: &A) -> B {
    let found = pairs.iter().find(|(a, _)| a == one);
    found.map(|(_, b)| *b).unwrap_or_default()
}

fn from_stored<A: Copy, B: Into<i32> + Copy>(
    pairs: &[(A, B)],
    field: &'static str,
    number: i32,
) -> Result<A, FormatError> {
    let found = pairs.iter().find(|(_, b)| (*b).into() == number);
    found.map(|(a, _)| *a).ok_or_else(|| value(field, number))
}

impl From<&JobRow> for pb::JobRow {
    fn from(row: &JobRow) -> Self {
        let (order, progress) = (&row.order, &row.progress);
        let filter = &order.filter;
        let bytes = |id: &[u8]| bytes::Bytes::copy_from_slice(id);
        Self {
            id: row.id,
            state: stored(&STATES, &row.state).into(),
            created: row.created.as_millis(),
            order: Some(pb::JobOrder {
                from: order.from.stored_name().to_owned(),
                to: order
                    .to
                    .as_ref()
                    .map(|name| name.stored_name().to_owned())
                    .unwrap_or_default(),
                message_id: filter.message_id.map(|id| bytes(id.as_bytes())),
                correlation_id: filter.correlation_id.map(|id| bytes(id.as_bytes())),
                origin: filter
                    .origin
                    .as_ref()
                    .map(|name| name.stored_name().to_owned()),
                reason: filter.reason.map(ReasonCode::get),
                cause_hash: filter.cause_hash,
                since: filter.since.map(Timestamp::as_millis),
                until: filter.until.map(Timestamp::as_millis),
                selector: filter.selector.clone(),
                limit: order.limit,
                rate: order.rate,
                canary: order.canary.clone(),
                gate: order.gate,
                expiry: stored(&EXPIRIES, &order.expiry).into(),
                keeps_cycles: order.keeps_cycles,
                who: order.who.clone(),
                why: order.why.clone(),
            }),
            progress: Some(pb::JobProgress {
                after: progress.after.get(),
                last: progress.last.map(Sequence::get),
                examined: progress.examined,
                moved: progress.moved,
                left: progress.left,
                reason: progress.reason.get(),
                consumed: progress.consumed,
                died: progress.died,
                gone: progress.gone,
                forwarded: progress.forwarded,
                undone: progress.undone,
                stage: progress.stage,
                before: progress.before.to_vec(),
                started: progress.started.map(Timestamp::as_millis),
                ended: progress.ended.map(Timestamp::as_millis),
            }),
        }
    }
}

impl TryFrom<pb::JobRow> for JobRow {
    type Error = FormatError;
    fn try_from(row: pb::JobRow) -> Result<Self, FormatError> {
        let order = row.order.ok_or(FormatError::Missing("order"))?;
        let progress = row.progress.ok_or(FormatError::Missing("progress"))?;
        let queue = |field, name: &str| QueueName::new(name).map_err(|error| value(field, error));
        let [moved, consumed, died] = progress.before[..] else {
            return Err(value("before", progress.before.len()));
        };
        Ok(Self {
            id: row.id,
            state: from_stored(&STATES, "state", row.state)?,
            created: Timestamp::from_millis(row.created),
            order: JobOrder {
                from: queue("from", &order.from)?,
                to: match order.to.as_str() {
                    "" => None,
                    name => Some(queue("to", name)?),
                },
                filter: JobFilter {
                    message_id: order
                        .message_id
                        .map(|bytes| id("message_id", &bytes))
                        .transpose()?,
                    correlation_id: order
                        .correlation_id
                        .map(|bytes| id("correlation_id", &bytes))
                        .transpose()?,
                    origin: order
                        .origin
                        .map(|name| queue("origin", &name))
                        .transpose()?,
                    reason: order.reason.map(ReasonCode::new),
                    cause_hash: order.cause_hash,
                    since: order.since.map(Timestamp::from_millis),
                    until: order.until.map(Timestamp::from_millis),
                    selector: order.selector,
                },
                limit: order.limit,
                rate: order.rate,
                canary: order.canary,
                gate: order.gate,
                expiry: from_stored(&EXPIRIES, "expiry", order.expiry)?,
                keeps_cycles: order.keeps_cycles,
                who: order.who,
                why: order.why,
            },
            progress: JobProgress {
                after: Sequence::new(progress.after),
                last: progress.last.map(Sequence::new),
                examined: progress.examined,
                moved: progress.moved,
                left: progress.left,
                reason: ReasonCode::new(progress.reason),
                consumed: progress.consumed,
                died: progress.died,
                gone: progress.gone,
                forwarded: progress.forwarded,
                undone: progress.undone,
                stage: progress.stage,
                before: [moved, consumed, died],
                started: progress.started.map(Timestamp::from_millis),
                ended: progress.ended.map(Timestamp::from_millis),
            },
        })
    }
}
