//! Ends a conversation whose link works, but whose next message or batch cannot be delivered.
//!
//! It ends as a quiesced one does: earlier batches are confirmed and fast messages arrive. Refused batches are released.

use ferrymq_engine::request;
use ferrymq_types::Timestamp;

use super::{Effects, Purpose, SenderMca, SenderTimer};
use crate::frame::BATCH_TOO_LARGE;
use crate::undelivered::SenderPlace;
use crate::{BatchRefusal, Close, RefusalCause};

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
        let refusal = self.details.refusal.zip(self.window.oldest());
        let refusal = refusal.filter(|(refusal, (_, first, last))| {
            (*first..=*last).contains(&refusal.number) && self.refused.is_none()
        });
        let Some((
            BatchRefusal {
                cause,
                number,
                reason,
            },
            (_, first, _),
        )) = refusal
        else {
            // The receiver may have committed some batches, so they stay in doubt until the next bind.
            let is_smaller = close.text == BATCH_TOO_LARGE
                && self.batch_limit.lower(self.window.largest_batch() / 2);
            self.begin_backout(None, is_smaller, effects);
            return self.fail(now, None, effects);
        };
        if let Some(fault) = &mut self.fault {
            fault.reason = Some(reason);
        }
        let is_smaller =
            cause == RefusalCause::TooLarge && self.batch_limit.lower(number.saturating_sub(first));
        self.begin_backout(Some(number), is_smaller, effects);
        if cause == RefusalCause::Undeliverable
            && let Some(message) = self.window.message(number).cloned()
        {
            self.dispose(
                now,
                SenderPlace::Refused,
                message,
                Some(number),
                reason,
                effects,
            );
        } else {
            self.proceed(now, effects);
        }
    }

    /// Before the transmission queue is closed: frees the refused batches, unless an earlier one is still in doubt.
    pub(super) fn release_refused(&mut self, effects: &mut Effects) {
        let (Some(number), Some(record), Some(agreed)) =
            (self.refused_number(), &self.record, &self.agreed)
        else {
            return;
        };
        if !self.window.drop_refused(number) {
            return;
        }
        let row = &record.row;
        let (last_batch, last_committed) = self
            .window
            .newest()
            .unwrap_or((row.last_batch, row.last_confirmed));
        let request = request::SettleSender {
            channel: self.config.channel.base.name.clone(),
            generation: row.generation,
            last_committed,
            last_batch,
            partner: (agreed.partner.clone(), agreed.partner_id),
            release: true,
        };
        self.ask(
            Purpose::Unwaited("release a refused batch"),
            request,
            effects,
        );
    }
}
