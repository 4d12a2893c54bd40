//! How a conversation ends at the receiving end.

use ferrymq_engine::request;
use ferrymq_types::Timestamp;

use super::{
    Current, DRAIN_MAX, Effects, Pending, Phase, ReceiverEffect, ReceiverMca, ReceiverTimer, send,
};
use crate::{ChannelState, Close, CloseReason, Event, ReceiverFrame, StopMode, StopStatus};

impl ReceiverMca {
    pub(super) fn stop_requested(
        &mut self,
        now: Timestamp,
        mode: StopMode,
        status: StopStatus,
        effects: &mut Effects,
    ) {
        self.report(Event::UserRequestedClosure, effects);
        if self.stop.replace(status).is_none() {
            self.finishing = self.batches.front().map(|b| b.id);
        }
        // Before the bind there is nothing to finish.
        if mode != StopMode::Quiesce || matches!(self.phase, Phase::Unbound | Phase::Binding) {
            return self.close(self.stop_close(), effects);
        }
        self.set_state(ChannelState::Stopping, effects);
        if self.is_waiting_for_message_retry() {
            self.cancel_timer(ReceiverTimer::MessageRetry, effects);
            self.give_up_retries(now, effects);
        }
        self.advance(now, effects);
    }

    /// Ends the conversation in good order. What is here of batches that were not begun is dropped; the sender has it.
    pub(super) fn drain(&mut self, now: Timestamp, effects: &mut Effects) {
        self.back_out(effects);
        send(ReceiverFrame::Close(self.stop_close()), effects);
        self.phase = Phase::Draining;
        self.set_timer(ReceiverTimer::Drain, now.saturating_add(DRAIN_MAX), effects);
    }

    fn stop_close(&self) -> Close {
        if self.stop == Some(StopStatus::Stopped) {
            Close::new(
                CloseReason::ChannelStopped,
                "the channel is stopped at this end",
            )
        } else {
            Close::new(
                CloseReason::QueueManagerStopping,
                "the channel was ended at this end",
            )
        }
    }

    /// The partner is gone: the fast messages that came are finished, then it is over.
    pub(super) fn drain_ends(&mut self, now: Timestamp, effects: &mut Effects) {
        self.partner_gone = true;
        if self.current.is_some() || self.pending.fast > 0 {
            self.set_state(ChannelState::Stopping, effects);
            // What was at its turn may have been a message of the batch that is given up.
            self.advance(now, effects);
        } else {
            self.finish(effects);
        }
    }

    /// Backs out the batch that is open and drops what is here of it and of later ones. Fast messages are in none and go on.
    pub(super) fn back_out(&mut self, effects: &mut Effects) {
        self.withheld.release(effects);
        let in_fast = self.in_fast();
        match &mut self.current {
            Some(Current::Together(together)) => together.batch_is_over = true,
            Some(Current::Deliver(_)) if !in_fast => {
                self.current = None;
                self.waiting = None;
            }
            Some(Current::Deliver(_)) | None => {}
        }
        // Their fate is the queue manager's to tell, at the next bind.
        self.committing.clear();
        let open = self.batches.front().copied();
        self.batches.clear();
        if let Some(batch) = open
            && batch.begun
        {
            // Nobody waits for the answer: the end of the connection backs it out as well.
            let (ask, id, cause) = (self.next_ask(), batch.id, None);
            let request = request::BackOut { id, cause }.into();
            effects.push(ReceiverEffect::Ask { ask, request });
        }
        self.refused = None;
        self.pending.drop_batch();
    }

    /// The conversation is over, whatever it was doing.
    pub(super) fn finish(&mut self, effects: &mut Effects) {
        if self.phase != Phase::Closing && self.waiting.is_some() && self.fast_in_hand() > 0 {
            self.back_out(effects);
            self.phase = Phase::Closing;
            return;
        }
        if self.take_unreported() && !self.disconnected {
            send(ReceiverFrame::Heartbeat { answer: true }, effects);
        }
        let lost = self.pending.fast.saturating_add(self.fast_in_hand());
        self.back_out(effects);
        self.current = None;
        self.pending = Pending::default();
        if lost > 0 {
            let count = u64::try_from(lost).unwrap_or(u64::MAX);

            self.report(Event::FastLost { count }, effects);
        }
        for timer in core::mem::take(&mut self.timers) {
            effects.push(ReceiverEffect::CancelTimer { timer });
        }
        self.waiting = None;
        self.phase = Phase::Closed;
        effects.push(ReceiverEffect::Disconnect);
        let last = match self.stop {
            Some(StopStatus::Stopped) => ChannelState::Stopped,
            Some(StopStatus::Inactive) | None => ChannelState::Inactive,
        };
        self.set_state(last, effects);
    }

    /// Tells the partner why, and ends.
    pub(super) fn close(&mut self, close: Close, effects: &mut Effects) {
        send(ReceiverFrame::Close(close), effects);
        self.finish(effects);
    }

    pub(super) fn protocol_error(&mut self, text: &str, effects: &mut Effects) {
        self.report(Event::InvalidData(text.into()), effects);
        self.close(Close::new(CloseReason::ProtocolError, text), effects);
    }
}
