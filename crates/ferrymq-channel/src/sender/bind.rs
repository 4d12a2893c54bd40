//! How a conversation begins at the sending end: the transmission queue, the addresses, the bind, and what was in doubt.

use ferrymq_engine::{Reply, request};
use ferrymq_objects::{MessageCompression, MessageSpeed};
use ferrymq_types::{QueueManagerName, ReasonCode, Timestamp};

use super::{
    BatchLimit, ESTABLISH_MAX, Effects, FastProof, Phase, Purpose, Route, SenderEffect, SenderMca,
    SenderTimer,
};
use crate::mca::offered;
use crate::sequence::OTHER_BATCH;
use crate::{
    Answer, Bind, BindAccepted, ChannelState, Close, CloseReason, Event, PRODUCT_VERSION,
    PROTOCOL_VERSION, SenderFrame, StopStatus, silence_limit,
};

pub(super) fn numbers_differ() -> Close {
    Close::new(
        CloseReason::SequenceError,
        "the sequence numbers do not match",
    )
}

impl SenderMca {
    pub(super) fn start_requested(&mut self, effects: &mut Effects) {
        match self.state {
            ChannelState::Stopped => {
                self.batch_limit = BatchLimit::NONE;
                self.mark_stopped(false, effects);
                self.begin_if_possible(effects);
            }
            ChannelState::Inactive => self.begin_if_possible(effects),
            ChannelState::Retrying => {
                self.cancel_timer(SenderTimer::Retry, effects);
                self.begin(effects);
            }
            ChannelState::Starting
            | ChannelState::Binding
            | ChannelState::Requesting
            | ChannelState::Running
            | ChannelState::Paused => self.report(Event::InUse, effects),
            ChannelState::Stopping => {
                if self.stop.replace(StopStatus::Inactive) == Some(StopStatus::Stopped) {
                    self.mark_stopped(false, effects);
                }
                self.starts_after_stop = true;
            }
        }
    }

    /// Without `CONNAME` the requester must.
    fn begin_if_possible(&mut self, effects: &mut Effects) {
        if self.can_begin() {
            self.begin(effects);
        } else {
            self.set_state(ChannelState::Inactive, effects);
            self.report(Event::WaitsForRequester, effects);
        }
    }

    /// A start: retries count anew.
    pub(super) fn begin(&mut self, effects: &mut Effects) {
        self.stop = None;
        self.last_error.clear();
        self.begin_try(effects);
        self.reset_retries();
    }

    /// One try: all addresses once.
    pub(super) fn begin_try(&mut self, effects: &mut Effects) {
        if let Some(config) = self.next_config.take() {
            self.config = *config;
        }
        self.conversation = self.conversation.saturating_add(1);
        let oldest = self.conversation.saturating_sub(1);
        self.asks
            .retain(|_, (conversation, _)| *conversation >= oldest);
        self.address_errors.clear();
        self.refusal = None;
        self.phase = Phase::Opening;
        self.report(Event::Starting, effects);
        self.set_state(ChannelState::Starting, effects);
        let request = request::OpenSender {
            channel: self.name(),
            transmission_queue: self.config.channel.transmission_queue.clone(),
        };
        self.ask(Purpose::Open, request, effects);
    }

    pub(super) fn opened(&mut self, now: Timestamp, result: Answer, effects: &mut Effects) {
        match result {
            Ok(Reply::Sender(state)) => {
                self.record = Some(state);
                self.routes = self.routes();
                self.connect(now, 0, effects);
            }
            Ok(_) => self.unexpected_answer(now, "open the transmission queue", effects),
            Err(failure) => {
                self.report(
                    Event::refused("open the transmission queue", failure),
                    effects,
                );
                self.phase = Phase::Resting; // There is nothing to close.
                self.fail(now, None, effects);
            }
        }
    }

    /// Tries the route with this index; after the last one the try is over.
    fn connect(&mut self, now: Timestamp, index: usize, effects: &mut Effects) {
        match self.routes.get(index).cloned() {
            Some(route) => {
                self.phase = Phase::Connecting(index);
                self.set_state(ChannelState::Binding, effects);
                effects.push(match route {
                    Route::Address(address) => SenderEffect::Connect { address },
                    Route::Call(_) => SenderEffect::TakeCall,
                });
                let at = now.saturating_add(ESTABLISH_MAX);
                self.set_timer(SenderTimer::Establish, at, effects);
            }
            None => {
                let text = self.address_errors.join("; ");
                self.report(Event::HostNotAvailable(text), effects);
                if let Some(refusal) = self.refusal.take() {
                    self.last_error = refusal;
                }
                self.fail(now, None, effects);
            }
        }
    }

    /// This address does not take the channel: the next one, in the order of `CONNAME`.
    pub(super) fn address_failed(
        &mut self,
        now: Timestamp,
        index: usize,
        text: &str,
        effects: &mut Effects,
    ) {
        if let Some(route) = self.routes.get(index) {
            self.address_errors.push(format!("{route}: {text}"));
        }
        self.cancel_timer(SenderTimer::Establish, effects);
        self.agreed = None;
        self.connect(now, index.saturating_add(1), effects);
    }

    /// As [`Self::address_failed`], after the report of why the host refused. That stays the last error, unless another address works.
    pub(super) fn address_refused(
        &mut self,
        now: Timestamp,
        index: usize,
        text: &str,
        effects: &mut Effects,
    ) {
        self.refusal = Some(self.last_error.clone());
        self.address_failed(now, index, text, effects);
    }

    /// The only queue manager that will do. Whoever else answers is to say so before the numbers are compared: they do not fit,
    /// and nobody has lost anything.
    #[must_use]
    pub fn required_partner(&self) -> Option<&QueueManagerName> {
        let sent_to = self.record.as_ref().and_then(|r| r.row.only_partner());
        let partner = self.config.partner.as_ref();
        partner.or(sent_to.map(|(name, _)| name))
    }

    pub(super) fn connected(&mut self, now: Timestamp, peer: String, effects: &mut Effects) {
        let (Phase::Connecting(index), Some(record)) = (self.phase, &self.record) else {
            return;
        };
        let channel = &self.config.channel;
        let bind = Bind {
            version: PROTOCOL_VERSION,
            channel: channel.base.name.clone(),
            queue_manager: self.config.queue_manager.clone(),
            queue_manager_id: self.config.queue_manager_id,
            partner: self.required_partner().cloned(),
            generation: record.row.generation,
            last_confirmed: record.row.last_confirmed,
            last_sent: record.last_sent,
            start: record.row.start,
            last_batch: record.row.last_batch,
            batch_size: channel.batch_size,
            batch_window: channel.batch_window,
            message_length_max: self.config.message_length_max(),
            sequence_wrap: channel.sequence_wrap,
            heartbeat_interval: channel.base.heartbeat_interval,
            fast: channel.non_persistent_message_speed == MessageSpeed::Fast,
            message_compression: offered(&channel.message_compression),
            product_version: PRODUCT_VERSION,
            fast_count: Some(self.fast_count()),
        };
        self.peer = peer;
        self.phase = Phase::Binding(index);
        self.last_received = now;
        self.send(now, SenderFrame::Bind(bind), effects);
    }

    pub(super) fn accepted(
        &mut self,
        now: Timestamp,
        index: usize,
        accepted: BindAccepted,
        effects: &mut Effects,
    ) {
        let Some(record) = self.record.clone() else {
            return;
        };
        if let Some(wanted) = self.required_partner()
            && *wanted != accepted.queue_manager
        {
            let text = format!("connected to {}, expected {wanted}", accepted.queue_manager);
            return self.wrong_queue_manager(now, index, text, effects);
        }
        if let Err(text) = self.check_agreed(&accepted) {
            return self.protocol_error(now, text, effects);
        }
        let (confirmed, sent) = (record.row.last_confirmed, record.last_sent);
        if !(confirmed..=sent).contains(&accepted.last_committed) {
            // Rule U6, invariant H4: one end has lost data. Nothing is settled and nothing sent until somebody has looked.
            let text = if accepted.last_committed < confirmed {
                "the receiver has lost messages that it had confirmed"
            } else {
                "the sender has lost its record of messages that were confirmed"
            };
            self.sequence_error(Some(accepted.last_committed), text, effects);
            return self.stop_for_good(now, Some(numbers_differ()), effects);
        }
        if let Some((name, id)) = record.row.only_partner()
            && *id != accepted.queue_manager_id
        {
            let text = format!(
                "{name} has a different identity from the queue manager that received earlier messages"
            );
            return self.wrong_queue_manager(now, index, text, effects);
        }
        self.cancel_timer(SenderTimer::Establish, effects);
        let lost = self.fast.reconcile(&accepted);
        self.count_lost(lost, effects);
        let last = (accepted.last_batch, accepted.last_committed);
        (self.phase, self.agreed) = (Phase::Settling, Some(accepted));
        self.settle(Purpose::SettleBind, last, effects);
    }

    /// Somebody else has the partner's address: the next one.
    fn wrong_queue_manager(
        &mut self,
        now: Timestamp,
        index: usize,
        text: String,
        effects: &mut Effects,
    ) {
        self.report(Event::WrongQueueManager(text.clone()), effects);
        let close = Close::new(
            CloseReason::WrongQueueManager,
            "a different queue manager was expected",
        );
        self.send(now, SenderFrame::Close(close), effects);
        effects.push(SenderEffect::Disconnect);
        self.address_refused(now, index, &text, effects);
    }

    /// Whether the partner agreed to something that was proposed.
    fn check_agreed(&self, accepted: &BindAccepted) -> Result<(), &'static str> {
        let channel = &self.config.channel;
        let fast = channel.non_persistent_message_speed == MessageSpeed::Fast;
        let fits = (1..=channel.batch_size.max(1)).contains(&accepted.batch_size)
            && (1..=channel.batch_window.max(1)).contains(&accepted.batch_window)
            && (1..=self.config.message_length_max()).contains(&accepted.message_length_max)
            && accepted.heartbeat_interval >= channel.base.heartbeat_interval
            && (fast || !accepted.fast)
            && (accepted.message_compression == MessageCompression::None
                || offered(&channel.message_compression).contains(&accepted.message_compression));
        if fits {
            Ok(())
        } else {
            Err("the partner negotiated a value that was not proposed")
        }
    }

    pub(super) fn bind_settled(&mut self, now: Timestamp, result: Answer, effects: &mut Effects) {
        let what = "resolve the in-doubt batches";
        let state = match result {
            Ok(Reply::Sender(state)) => state,
            Ok(_) => return self.unexpected_answer(now, what, effects),
            Err(failure) => {
                if failure.reason == ReasonCode::CHANNEL_SEQUENCE_ERROR {
                    let there = self.agreed.as_ref().map(|a| a.last_committed);
                    self.sequence_error(there, OTHER_BATCH, effects);
                } else {
                    self.report(Event::refused(what, failure), effects);
                }
                return self.fail(now, Some(numbers_differ()), effects);
            }
        };
        self.window.begin(state.row.last_confirmed);
        self.record = Some(state);
        self.phase = Phase::Running;
        self.fault = None;
        self.started = Some(now);
        self.idle_since = now;
        self.fast_proof = FastProof::Nothing;
        self.set_state(ChannelState::Running, effects);
        let seconds = self.heartbeat_interval();
        if let Some(limit) = silence_limit(seconds) {
            let at = now.saturating_add(core::time::Duration::from_secs(seconds.into()));
            self.set_timer(SenderTimer::Heartbeat, at, effects);
            self.set_timer(SenderTimer::Silence, now.saturating_add(limit), effects);
        }
        self.proceed(now, effects);
    }

    /// `there` is the partner's last committed number, if it is known.
    pub(super) fn sequence_error(&mut self, there: Option<u64>, text: &str, effects: &mut Effects) {
        let here = self.record.as_ref().map_or(0, |r| r.row.last_confirmed);
        let event = Event::SequenceError {
            here,
            there: there.unwrap_or(here),
            text: text.into(),
        };
        self.report(event, effects);
    }

    /// The partner ended the conversation.
    pub(super) fn partner_closed(&mut self, now: Timestamp, close: &Close, effects: &mut Effects) {
        if matches!(self.phase, Phase::Ending(_)) {
            return self.ended(now, effects);
        }
        let text = close.explained();
        if close.reason == CloseReason::SequenceError {
            self.sequence_error(close.last_committed, &text, effects);
        } else {
            self.report(Event::closed(close), effects);
        }
        match (self.phase, close.reason) {
            (Phase::Running, CloseReason::BatchRefused) => self.batch_refused(now, close, effects),
            // Rule U6: the receiver compared the numbers at the bind, and one end has lost data.
            (Phase::Binding(_), CloseReason::SequenceError) => {
                self.stop_for_good(now, None, effects);
            }
            (Phase::Binding(index), _) => {
                effects.push(SenderEffect::Disconnect);
                let fault = self.fault.clone();
                self.address_refused(now, index, &text, effects);
                self.fault = fault;
            }
            _ => self.fail(now, None, effects),
        }
    }

    pub(super) fn disconnected(&mut self, now: Timestamp, text: String, effects: &mut Effects) {
        match self.phase {
            Phase::Resting | Phase::Opening => {}
            Phase::Connecting(index) | Phase::Binding(index) => {
                self.address_failed(now, index, &text, effects);
            }
            Phase::Settling | Phase::Running => {
                self.report(Event::ConnectionClosed(text), effects);
                self.fail(now, None, effects);
            }
            Phase::Ending(_) => self.ended(now, effects),
        }
    }

    pub(super) fn unexpected_answer(
        &mut self,
        now: Timestamp,
        what: &'static str,
        effects: &mut Effects,
    ) {
        let failure = ReasonCode::UNEXPECTED_ERROR.into();
        self.report(Event::refused(what, failure), effects);
        self.fail(now, None, effects);
    }

    /// `STOPPED` because the machine itself says so: an operator must look.
    pub(super) fn stop_for_good(
        &mut self,
        now: Timestamp,
        close: Option<Close>,
        effects: &mut Effects,
    ) {
        if self.stop != Some(StopStatus::Stopped) {
            self.stop = Some(StopStatus::Stopped);
            self.mark_stopped(true, effects);
        }
        self.fail(now, close, effects);
    }
}
