//! Refuses a batch so that the sender is not left in doubt, and no fast message is lost.

use ferrymq_engine::Failure;
use ferrymq_types::{ReasonCode, Timestamp};

use super::{DRAIN_MAX, Effects, Phase, ReceiverMca, ReceiverTimer, send};
use crate::frame::BATCH_TOO_LARGE;
use crate::{BatchRefusal, Close, CloseReason, Event, ReceiverFrame, RefusalCause};

pub(super) const SUPERSEDED: &str = "a newer connection has replaced this one";

/// What the sender is told when the queue manager fails with `reason`.
fn close_for(reason: ReasonCode, is_binding: bool) -> Close {
    const STOPS: [ReasonCode; 4] = [
        ReasonCode::Q_MGR_QUIESCING,
        ReasonCode::Q_MGR_STOPPING,
        ReasonCode::STOPPING,
        ReasonCode::CONNECTION_BROKEN,
    ];
    let (cause, text) = match reason {
        ReasonCode::CHANNEL_SUPERSEDED => (CloseReason::Superseded, SUPERSEDED),
        ReasonCode::CHANNEL_SEQUENCE_ERROR => {
            (CloseReason::SequenceError, "the batch is out of sequence")
        }
        _ if is_binding || STOPS.contains(&reason) => (
            CloseReason::QueueManagerStopping,
            "the queue manager is not accepting messages",
        ),
        ReasonCode::SYNCPOINT_LIMIT_REACHED => (CloseReason::BatchRefused, BATCH_TOO_LARGE),
        _ => {
            let text = format!("the queue manager cannot accept the batch: {reason}");
            return Close::new(CloseReason::BatchRefused, text);
        }
    };
    Close::new(cause, text)
}

impl ReceiverMca {
    /// Whether the message at its turn shares its unit of work with earlier ones.
    pub(super) fn follows_others(&self) -> bool {
        let numbers = self.current_number().zip(self.batches.front());
        numbers.is_some_and(|(number, batch)| number > batch.first_number)
    }

    /// The queue manager has failed a request for a reason that is not the message's. The conversation ends.
    pub(super) fn queue_manager_refused(
        &mut self,
        what: &'static str,
        failure: Failure,
        effects: &mut Effects,
    ) {
        let close = close_for(failure.reason, self.phase == Phase::Binding);
        self.report(Event::refused(what, failure), effects);
        if close.reason == CloseReason::SequenceError {
            self.sequence_error(self.last_committed, self.received, close.text, effects);
        } else {
            self.close(close, effects);
        }
    }

    pub(super) fn sequence_error(
        &mut self,
        here: u64,
        there: u64,
        text: String,
        effects: &mut Effects,
    ) {
        let mut close = Close::new(CloseReason::SequenceError, text.clone());
        close.last_committed = Some(here);
        self.report(Event::SequenceError { here, there, text }, effects);
        self.close(close, effects);
    }

    /// The queue manager failed a request that commits nothing.
    pub(super) fn delivery_failed(
        &mut self,
        now: Timestamp,
        what: &'static str,
        failure: Failure,
        effects: &mut Effects,
    ) {
        let close = close_for(failure.reason, false);
        if close.reason != CloseReason::BatchRefused || self.in_fast() {
            return self.queue_manager_refused(what, failure, effects);
        }
        let reason = failure.reason;
        self.report(Event::refused(what, failure), effects);
        let cause = match (reason, self.follows_others()) {
            (ReasonCode::SYNCPOINT_LIMIT_REACHED | ReasonCode::STORAGE_NOT_AVAILABLE, true) => {
                RefusalCause::TooLarge
            }
            (ReasonCode::SYNCPOINT_LIMIT_REACHED, false) => RefusalCause::Undeliverable,
            _ => RefusalCause::QueueManager,
        };
        self.refuse_batch(now, (cause, reason), &close.text, effects);
    }

    /// Backs the open batch out, and takes only fast messages until the sender ends the conversation.
    pub(super) fn refuse_batch(
        &mut self,
        now: Timestamp,
        (cause, reason): (RefusalCause, ReasonCode),
        text: &str,
        effects: &mut Effects,
    ) {
        let first = self.batches.front().map_or(0, |batch| batch.first_number);
        let number = self.current_number().unwrap_or(first);
        let mut close = Close::new(CloseReason::BatchRefused, text);
        close.refusal = Some(BatchRefusal {
            cause,
            number,
            reason,
        });
        self.refusing = Some(close);
        let committing = core::mem::take(&mut self.committing);
        self.back_out(effects);
        self.committing = committing;
        self.phase = Phase::Draining;
        self.send_refusal(now, effects);
        self.advance(now, effects);
    }

    /// Sends a waiting refusal once every earlier batch is confirmed.
    pub(super) fn send_refusal(&mut self, now: Timestamp, effects: &mut Effects) {
        if self.committing.is_empty()
            && let Some(close) = self.refusing.take()
        {
            send(ReceiverFrame::Close(close), effects);
            self.set_timer(ReceiverTimer::Drain, now.saturating_add(DRAIN_MAX), effects);
        }
    }
}
