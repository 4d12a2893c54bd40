//! Refuses a batch so that the sender is not left in doubt, and no fast message is lost.

use ferrymq_engine::Failure;
use ferrymq_types::{ReasonCode, Timestamp};

use super::{DRAIN_MAX, Effects, Phase, ReceiverEffect, ReceiverMca, ReceiverTimer};
use crate::frame::BATCH_TOO_LARGE;
use crate::{BatchRefusal, Close, CloseReason, Event, ReceiverFrame, RefusalCause};

/// A refusal that was not sent yet.
#[derive(Debug)]
pub(super) struct Refusing {
    refusal: BatchRefusal,
    text: String,
}

/// What the sender is told when the queue manager fails with `reason`.
pub(super) fn close_for(reason: ReasonCode, is_binding: bool) -> Close {
    const STOPS: [ReasonCode; 4] = [
        ReasonCode::Q_MGR_QUIESCING,
        ReasonCode::Q_MGR_STOPPING,
        ReasonCode::STOPPING,
        ReasonCode::CONNECTION_BROKEN,
    ];
    if reason == ReasonCode::CHANNEL_SUPERSEDED {
        Close::new(
            CloseReason::Superseded,
            "a newer connection has replaced this one",
        )
    } else if reason == ReasonCode::CHANNEL_SEQUENCE_ERROR {
        Close::new(CloseReason::SequenceError, "the batch is out of sequence")
    } else if is_binding || STOPS.contains(&reason) {
        Close::new(
            CloseReason::QueueManagerStopping,
            "the queue manager is not accepting messages",
        )
    } else if reason == ReasonCode::SYNCPOINT_LIMIT_REACHED {
        Close::new(CloseReason::BatchRefused, BATCH_TOO_LARGE)
    } else {
        Close::new(
            CloseReason::BatchRefused,
            format!("the queue manager cannot accept the batch: {reason}"),
        )
    }
}

impl ReceiverMca {
    /// Whether the message at its turn shares its unit of work with earlier ones.
    pub(super) fn follows_others(&self) -> bool {
        let numbers = self.current_number().zip(self.batches.front());
        numbers.is_some_and(|(number, batch)| number > batch.first_number)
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
        let Failure { reason, object, .. } = failure;
        self.report(
            Event::QueueManagerRefused {
                what,
                reason,
                object,
            },
            effects,
        );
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
        self.refusing = Some(Refusing {
            refusal: BatchRefusal {
                cause,
                number,
                reason,
            },
            text: text.to_owned(),
        });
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
            && let Some(Refusing { refusal, text }) = self.refusing.take()
        {
            self.details.refusal = Some(refusal);
            let close = Close::new(CloseReason::BatchRefused, text);
            effects.push(ReceiverEffect::Send(ReceiverFrame::Close(close)));
            self.set_timer(ReceiverTimer::Drain, now.saturating_add(DRAIN_MAX), effects);
        }
    }
}
