//! D1: what is off its queue says from where it came, why and when, and how often it failed; what is on its queue says nothing of
//! the kind. D8: a message that failed is not delivered again before its time. I6: what failed is never taken for expired.

use ferrymq_types::{Death, FailureRecord, MessageDescriptor, ReasonCode, Timestamp};

use crate::invariants::{Check, violated};
use crate::oracle::{Oracle, Put, Sight, UnitState};
use crate::sim::{
    BACKOUT_QUEUE, DEAD_LETTER_QUEUE, REMOVED, RETRY_DEAD_LETTERS, RETRY_DELAY_MIN, RETRY_EXPIRED,
    RETRY_MAX, RETRY_QUEUE, THRESHOLD, WORK_QUEUE,
};

const ID: &str = "inv_d1_evidence";

const BACKED_OUT: u32 = 2362;

pub(crate) fn dumped(put: &Put, sight: &Sight<'_>) -> Check {
    let failure = sight.message.descriptor.failure.as_deref();
    let wrong = |what: &str| {
        violated(
            ID,
            format!("{} on {}: {what}: {failure:?}", put.name(), sight.queue),
        )
    };
    let record = match (sight.queue, put.target.1) {
        (queue, WORK_QUEUE) => {
            return match work(queue, failure) {
                None => Ok(()),
                Some(what) => wrong(what),
            };
        }
        (RETRY_DEAD_LETTERS | RETRY_EXPIRED, _)
        | (DEAD_LETTER_QUEUE | BACKOUT_QUEUE, "POISON.Q" | RETRY_QUEUE) => failure,
        (queue, target) if queue == target => {
            return match failure {
                None => Ok(()),
                Some(_) => wrong("it never left"),
            };
        }
        // What another queue manager put there has a header alone.
        _ => return Ok(()),
    };
    let Some((record, death)) = record.and_then(|r| Some((r, r.current.as_ref()?))) else {
        return wrong("nothing says how it came there");
    };
    if death.queue.as_str() != put.target.1 || record.deaths.is_empty() {
        return wrong("it came from elsewhere");
    }
    let expired = put.expires_at.is_some_and(|at| at <= death.time);
    let threshold = if put.target.1 == RETRY_QUEUE {
        RETRY_MAX
    } else {
        THRESHOLD
    };
    let fits = match (death.reason.get(), sight.queue) {
        (BACKED_OUT, queue) => queue != RETRY_EXPIRED && death.failed >= threshold,
        (MessageDescriptor::FEEDBACK_EXPIRATION, RETRY_EXPIRED) => expired && never_failed(record),
        (code, queue) => {
            ReasonCode::new(code) == ReasonCode::EXPIRED_AFTER_FAILURE
                && queue != RETRY_EXPIRED
                && expired
                && record.total_failed > 0
        }
    };
    if fits {
        Ok(())
    } else {
        wrong("that cannot be")
    }
}

/// What is wrong with a message of the queue whose dead letters are seen to.
fn work(queue: &str, record: Option<&FailureRecord>) -> Option<&'static str> {
    let Some(record) = record else {
        return (queue != WORK_QUEUE).then_some("nothing says how it came there");
    };
    let is_dead = record.current.as_ref();
    let is_here = |death: &Death| death.queue.as_str() == WORK_QUEUE;
    let fits = match queue {
        WORK_QUEUE => is_dead.is_some() == record.faulted,
        REMOVED => record.removed.is_some(),
        _ => is_dead.is_some_and(is_here) && record.removed.is_none() && record.sent.is_none(),
    };
    (!fits).then_some("it is not where its record says")
}

const fn never_failed(record: &FailureRecord) -> bool {
    record.total_failed == 0
}

/// A message that was backed out is not shown before the shortest delay is over.
pub(crate) fn got(oracle: &Oracle, put: &Put, sight: &Sight<'_>) -> Check {
    if put.target.1 != RETRY_QUEUE {
        return Ok(());
    }
    let failed_at = |shown: &crate::oracle::Shown| -> Option<Timestamp> {
        let unit = oracle.units.get(&shown.unit?)?;
        unit.backed_out_at
            .filter(|_| unit.state == UnitState::BackedOut)
    };
    match put.shown.iter().filter_map(failed_at).max() {
        Some(at) if sight.now < at.saturating_add(RETRY_DELAY_MIN) => violated(
            "inv_d8_redelivery_delay",
            format!(
                "{} is delivered again {:?} after it was backed out",
                put.name(),
                sight.now.since(at)
            ),
        ),
        Some(_) | None => Ok(()),
    }
}
