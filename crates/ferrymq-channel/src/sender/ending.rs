//! How a conversation ends at the sending end, and what comes next: nothing, another try, or an operator.

use ferrymq_engine::request;
use ferrymq_types::Timestamp;

use super::backout::backing_out;
use super::{
    Effects, EndStep, FastProof, Phase, Purpose, SenderEffect, SenderMca, SenderTimer, Slot, Window,
};
use crate::{ChannelState, Close, CloseReason, Event, SenderFrame, StopMode, StopStatus};

impl SenderMca {
    pub(super) fn stop_requested(
        &mut self,
        now: Timestamp,
        mode: StopMode,
        status: StopStatus,
        effects: &mut Effects,
    ) {
        if self.state == ChannelState::Stopped {
            return; // Only a start takes it out of that.
        }
        self.starts_after_stop = false;
        self.report(Event::UserRequestedClosure, effects);
        self.end_call(CloseReason::ChannelStopped, effects);
        if status == StopStatus::Stopped && self.stop != Some(StopStatus::Stopped) {
            // Before anything else, so that a restart finds it.
            self.mark_stopped(true, effects);
        }
        if self.stop != Some(StopStatus::Stopped) {
            self.stop = Some(status);
        }
        match (self.phase, mode) {
            (Phase::Resting, _) => {
                self.cancel_timer(SenderTimer::Retry, effects);
                self.rest(effects);
            }
            (Phase::Running, StopMode::Quiesce) => {
                self.set_state(ChannelState::Stopping, effects);
                // The close releases what is locked and in no batch.
                self.ahead.keep_fast();
                self.proceed(now, effects);
            }
            (Phase::Ending(_), StopMode::Quiesce) => {}
            _ => {
                let close = Close::new(CloseReason::Normal, "the channel is stopped");
                self.fail(now, Some(close), effects);
            }
        }
    }

    /// Begins to end in good order. No batch is on its way; a get may be waiting. What it took before it was cancelled comes with
    /// its answer, which may be held back until a commit is durable: the answer to the close can be here first.
    pub(super) fn end(&mut self, effects: &mut Effects) {
        self.set_state(ChannelState::Stopping, effects);
        if let Some(ask) = self.getting.take() {
            effects.push(SenderEffect::Cancel { ask });
        }
        self.release_refused(effects);
        self.phase = Phase::Ending(EndStep::Closing);
        let channel = self.name();
        self.ask(
            Purpose::CloseInOrder,
            request::CloseSender { channel },
            effects,
        );
    }

    /// The transmission queue is closed, and all that was taken from it is here and sent.
    pub(super) fn end_now(&mut self, now: Timestamp, effects: &mut Effects) {
        self.phase = Phase::Ending(EndStep::Told);
        let close = match self.backout {
            Some(_) => backing_out(),
            None => Close::new(CloseReason::Normal, ""),
        };
        self.send(now, SenderFrame::Close(close), effects);
    }

    /// It ended in good order.
    pub(super) fn ended(&mut self, now: Timestamp, effects: &mut Effects) {
        if self.backout.is_some() {
            return self.fail(now, None, effects);
        }
        effects.push(SenderEffect::Disconnect);
        self.forget(effects);
        self.report(Event::Ended, effects);
        let triggered = core::mem::take(&mut self.triggered_while_ending);
        self.rest(effects);
        // A message that came while the transmission queue was being closed is not left there.
        if triggered && self.state == ChannelState::Inactive && self.can_begin() {
            self.begin(effects);
        }
    }

    /// It ended otherwise: another try follows unless a stop was asked for, or only a requester can begin it.
    pub(super) fn fail(&mut self, now: Timestamp, close: Option<Close>, effects: &mut Effects) {
        let restarts = self.backout.is_some_and(|backout| backout.restarts_at_once);
        self.break_off(now, close, effects);
        if restarts && self.stop.is_none() && self.can_begin() {
            return self.begin_try(effects);
        }
        self.end_call(CloseReason::QueueManagerStopping, effects);
        if self.stop.is_some() || !self.can_begin() {
            self.rest(effects);
        } else {
            self.retry_later(now, effects);
        }
    }

    /// What was taken and not made durable goes back, what is in doubt stays so until the next bind.
    pub(super) fn break_off(
        &mut self,
        now: Timestamp,
        close: Option<Close>,
        effects: &mut Effects,
    ) {
        if !matches!(self.phase, Phase::Resting | Phase::Opening) {
            if let Some(close) = close.filter(|_| !matches!(self.phase, Phase::Connecting(_))) {
                self.send(now, SenderFrame::Close(close), effects);
            }
            effects.push(SenderEffect::Disconnect);
        }
        if let Some(ask) = self.getting.take() {
            effects.push(SenderEffect::Cancel { ask });
        }
        if !matches!(self.phase, Phase::Resting | Phase::Ending(_)) {
            self.release_refused(effects);
            let channel = self.name();
            self.ask(Purpose::Close, request::CloseSender { channel }, effects);
        }
        self.forget(effects);
        self.triggered_while_ending = false;
    }

    /// Drops what belongs to the conversation.
    fn forget(&mut self, effects: &mut Effects) {
        // What the queue manager is at is told of when it answers.
        let mut asks = self.asks.values();
        let is_waited_for = asks.any(|(conversation, purpose)| {
            *conversation == self.conversation
                && matches!(purpose, Purpose::Dispose(Slot::Unsendable, _))
        });
        let unsendable = self
            .unsendable
            .as_ref()
            .is_some_and(|it| it.transmission.fast)
            && !is_waited_for;
        let lost = core::mem::take(&mut self.ahead)
            .fast()
            .saturating_add(usize::from(unsendable));
        for timer in core::mem::take(&mut self.timers) {
            effects.push(SenderEffect::CancelTimer { timer });
        }
        self.unsendable = None;
        self.refused = None;
        self.backout = None;
        self.getting = None;
        self.heartbeat_sent = None;
        if let Some(record) = &mut self.record {
            self.window.leave_to(record);
        }
        self.window = Window::default();
        self.agreed = None;
        self.routes.clear();
        self.peer.clear();
        self.fast_proof = FastProof::Nothing;
        self.phase = Phase::Resting;
        self.count_lost(lost, effects);
    }

    /// At rest, as the stop that was asked for says; `INACTIVE` if none was.
    fn rest(&mut self, effects: &mut Effects) {
        let state = match self.stop.take() {
            Some(StopStatus::Stopped) => ChannelState::Stopped,
            Some(StopStatus::Inactive) | None => ChannelState::Inactive,
        };
        self.set_state(state, effects);
        if core::mem::take(&mut self.starts_after_stop) && state == ChannelState::Inactive {
            self.start_requested(effects);
        }
    }

    /// `RETRYING`: short retries first, then long ones; `STOPPED` when they are used up.
    ///
    /// Source: IBM MQ, "Short retry count", "Long retry count".
    fn retry_later(&mut self, now: Timestamp, effects: &mut Effects) {
        let channel = &self.config.channel;
        let interval = if let Some(left) = self.short_retries_left.checked_sub(1) {
            self.short_retries_left = left;
            channel.short_retry_interval
        } else if let Some(left) = self.long_retries_left.checked_sub(1) {
            self.long_retries_left = left;
            channel.long_retry_interval
        } else {
            self.report(Event::RetriesUsedUp, effects);
            self.mark_stopped(true, effects);
            self.stop = Some(StopStatus::Stopped);
            self.rest(effects);
            return;
        };
        self.counters.retries = self.counters.retries.saturating_add(1);
        let event = Event::Retrying {
            short_left: self.short_retries_left,
            long_left: self.long_retries_left,
        };
        self.report(event, effects);
        self.set_state(ChannelState::Retrying, effects);
        self.set_timer(SenderTimer::Retry, now.saturating_add(interval), effects);
    }

    /// A message was transferred, or the channel was started.
    pub(super) fn reset_retries(&mut self) {
        self.short_retries_left = self.config.channel.short_retry_count;
        self.long_retries_left = self.config.channel.long_retry_count;
    }

    pub(super) fn mark_stopped(&mut self, stopped: bool, effects: &mut Effects) {
        let channel = self.name();
        let request = request::SetChannelStopped { channel, stopped };
        let purpose = Purpose::Unwaited("record the channel's stopped state");
        self.ask(purpose, request, effects);
    }
}
