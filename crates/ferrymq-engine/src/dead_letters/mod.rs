//! What is due for failed messages: rule actions, retries of held messages, and alerts.
//!
//! Invariants:
//! - Nothing here is stored. Recovery derives it from the messages and their delivery counts.
//! - This component moves no message. It returns those that are due, and a handler moves them.

mod alerts;
mod arrivals;
mod foreign;
mod last_cause;
mod origin;
mod recovery;
mod retry_authority;
mod route;
mod service;
mod survey;
mod unpreviewed;

use ferrymq_types::{ObjectId, ReasonCode, Sequence, Timestamp};

use crate::api::State;
use crate::limits::POISON_RETRY_INTERVAL;
use crate::queues::{Available, Failed, Queues};
use alerts::Alerts;
use arrivals::Arrivals;
use last_cause::LastCauses;
use service::Service;
use unpreviewed::Unpreviewed;

pub(crate) use arrivals::{
    embedded_header, record_channel, record_header, record_long_destination,
};
pub(crate) use foreign::accept_foreign_record;
pub(crate) use origin::{Origin, dead_letter_header, origin_of, with_header, without_header};
pub(crate) use retry_authority::{may_retry, note_refusal};
pub(crate) use route::{
    ON_TRANSMISSION_QUEUE, failed_on_foreign_route, is_route_ambiguous, mark_local_failure,
    note_route,
};
pub(crate) use service::{Act, Verdict, by_rule, is_open_to_rules};
pub(crate) use survey::Surveyed;
pub(crate) use unpreviewed::Absence;

#[derive(Debug, Default)]
pub(crate) struct DeadLetters {
    /// What is done with dead messages.
    service: Service,
    alerts: Alerts,
    dead_arrivals: Arrivals,
    last_causes: LastCauses,
    unpreviewed: Unpreviewed,
    /// When the moves of poison messages are tried again.
    poison_retry: Option<Timestamp>,
}

impl DeadLetters {
    pub(crate) fn next_tick(&self) -> Option<Timestamp> {
        [self.service.due(), self.alerts.due(), self.poison_retry]
            .into_iter()
            .flatten()
            .min()
    }

    pub(crate) fn became_available(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        available: Available,
    ) {
        self.dead_arrivals.commit(sequence);
        if available.needs_ruling {
            self.service.came(queue, sequence);
        }
    }

    /// A message waits for its redelivery. Rules see a dead letter now, because its consumer takes it again as soon as it is due.
    pub(crate) fn became_delayed(&mut self, queues: &Queues, queue: ObjectId, sequence: Sequence) {
        let has_rules = queues.get(queue).is_some_and(|q| q.attended().is_some());
        if has_rules && queues.is_dead(queue, sequence) {
            self.service.came(queue, sequence);
        }
    }

    /// Forgets a message that has left its queue.
    pub(crate) fn forget(&mut self, sequence: Sequence) {
        self.dead_arrivals.forget(sequence);
        self.last_causes.forget(sequence);
        self.unpreviewed.forget(sequence);
    }

    pub(crate) fn is_poison_retry_due(&self, now: Timestamp) -> bool {
        self.poison_retry.is_some_and(|due| due <= now)
    }

    pub(crate) fn cancel_poison_retry(&mut self) {
        self.poison_retry = None;
    }

    /// A message that failed for the last time before a restart or an undo had not left its queue yet.
    pub(crate) fn hold_recovered(
        &mut self,
        queues: &mut Queues,
        queue: ObjectId,
        sequence: Sequence,
        failed: Failed,
        is_accounted: bool,
    ) {
        queues.hide(queue, sequence, State::Poison);
        self.supervise(queues, queue);
        self.retry_poison_at(Timestamp::ZERO);
        queues.hold_recovered(queue, sequence, failed, is_accounted);
    }

    pub(crate) fn retry_poison_at(&mut self, due: Timestamp) {
        self.poison_retry = Some(self.poison_retry.map_or(due, |at| at.min(due)));
    }

    /// Keeps a message that stopped its queue out of everybody's reach until an operator sends it on its way again.
    pub(crate) fn hold_faulted(
        &mut self,
        queues: &mut Queues,
        queue: ObjectId,
        sequence: Sequence,
    ) {
        // Causes are hashed and matched by rules, so their text is part of the interface.
        let cause = "it used up its cycles and stopped the queue";
        let failed = Failed::new(ReasonCode::QUEUE_FAULTED, cause, "");
        // The account says how it came here.
        self.hold_recovered(queues, queue, sequence, failed, true);
    }

    /// Keeps the timers running after the clock has gone back.
    pub(crate) fn clamp(&mut self, now: Timestamp) {
        if let Some(due) = &mut self.poison_retry {
            *due = (*due).min(now.saturating_add(POISON_RETRY_INTERVAL));
        }
    }
}
