//! Ends a conversation whose link works, but whose next message or batch cannot be delivered.
//!
//! It ends as a quiesced one does: earlier batches are confirmed and fast messages arrive. Refused batches are released.

use ferrymq_engine::Failure;
use ferrymq_types::Timestamp;

use super::{Effects, Purpose, SenderMca, SenderTimer};
use crate::frame::BATCH_TOO_LARGE;

use crate::{Close, CloseReason, Event, RefusalCause};

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Backout {
    /// The receiver never commits the batch with this number, or a later one.
    refused: Option<u64>,
    /// The cause is gone, so the next attempt neither waits nor counts as a retry.
    pub(super) restarts_at_once: bool,
}

impl SenderMca {
    /// A number in the first batch that the receiver never commits.
    pub(super) fn refused_number(&self) -> Option<u64> {
        self.backout?.refused
    }

    /// No more messages join a batch. The caller proceeds.
    pub(super) fn begin_backout(
        &mut self,
        refused: Option<u64>,
        restarts_at_once: bool,
        effects: &mut Effects,
    ) {
        let refused = self.refused_number().or(refused);
        if refused.is_some() {
            self.cancel_timer(SenderTimer::BatchHeartbeat, effects);
        }
        self.backout = Some(Backout {
            refused,
            restarts_at_once,
        });
        self.is_probing = !restarts_at_once;
        self.ahead.keep_fast();
    }

    /// The receiver ended the conversation because of a batch.
    pub(super) fn batch_refused(&mut self, now: Timestamp, close: &Close, effects: &mut Effects) {
        let refusal = close.refusal.zip(self.window.oldest());
        let refusal = refusal.filter(|(refusal, (_, first, last))| {
            (*first..=*last).contains(&refusal.number) && self.refused.is_none()
        });
        let Some((refusal, (_, first, _))) = refusal else {
            // The receiver may have committed some batches, so they stay in doubt until the next bind.
            let is_smaller = close.text == BATCH_TOO_LARGE
                && self.batch_limit.lower(self.window.largest_batch() / 2);
            self.begin_backout(None, is_smaller, effects);
            return self.fail(now, None, effects);
        };
        let (cause, number, reason) = (refusal.cause, refusal.number, refusal.reason);
        if let Some(fault) = &mut self.fault {
            fault.reason = Some(reason);
        }
        let is_smaller =
            cause == RefusalCause::TooLarge && self.batch_limit.lower(number.saturating_sub(first));
        self.begin_backout(Some(number), is_smaller, effects);
        if cause == RefusalCause::Undeliverable
            && let Some(message) = self.window.message(number).cloned()
        {
            self.dispose(now, message, Some(number), reason, effects);
        } else {
            self.proceed(now, effects);
        }
    }

    /// Before the transmission queue is closed: frees the refused batches, unless an earlier one is still in doubt.
    pub(super) fn release_refused(&mut self, effects: &mut Effects) {
        if let (Some(number), Some(record)) = (self.refused_number(), &self.record)
            && self.window.drop_refused(number)
        {
            let confirmed = (record.row.last_batch, record.row.last_confirmed);
            let last = self.window.newest().unwrap_or(confirmed);
            self.settle(Purpose::Unwaited("release a refused batch"), last, effects);
        }
    }

    /// The queue manager cannot go on with the batch. That says nothing about its messages, which stay on the transmission queue.
    pub(super) fn back_out(
        &mut self,
        now: Timestamp,
        what: &'static str,
        failure: Failure,
        effects: &mut Effects,
    ) {
        self.report(Event::refused(what, failure), effects);
        self.fail(now, Some(backing_out()), effects);
    }
}

pub(super) fn backing_out() -> Close {
    Close::new(CloseReason::BatchRefused, "the sender backs the batch out")
}
