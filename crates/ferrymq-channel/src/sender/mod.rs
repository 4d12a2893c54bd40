//! The end that sends: one machine for one channel definition, for as long as its queue manager runs.
//!
//! Every try to run is a conversation: open the transmission queue, connect, bind, settle what was in doubt by what the
//! partner has, then batch after batch: get, send, make the batch and its numbers durable, ask for the confirmation, settle
//! (rules U4 to U6, invariants H2, H4). Fast messages go as they come, in no batch and without a number.
//!
//! Up to `BATCHWND` batches are on their way at once. Their frames leave in one order, that of the numbers: what is behind the
//! end of a batch waits until that batch is durable.

mod ahead;
mod backout;
mod batch;
mod batch_limit;
mod bind;
mod called;
mod conversion;
mod ending;
mod fast;
mod io;
mod undeliverable;
mod window;

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use ferrymq_engine::{Failure, Reply, Request, SenderState};
use ferrymq_objects::status::microseconds;
use ferrymq_types::{ChannelName, ReasonCode, Timestamp, UnitOfWorkId};

use crate::generator::Generator;
use crate::{
    Answer, AskId, BindAccepted, ChannelFault, ChannelState, ChannelStatus, Close, Counters, Event,
    Measures, ReceiverFrame, SenderConfig, SenderFrame, StopStatus, silence_limit, undelivered,
};

use ahead::Ahead;
use backout::Backout;
use batch_limit::BatchLimit;
use called::Route;
use fast::FastLedger;
pub use io::{Caller, SenderEffect, SenderInput, SenderTimer};
use undeliverable::{Late, Slot, Undeliverable};
use window::Window;

/// How long an address has to connect and accept.
const ESTABLISH_MAX: Duration = Duration::from_secs(60);

/// Where the conversation is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// There is none: `INACTIVE`, `RETRYING` or `STOPPED`.
    Resting,
    /// The queue manager was asked for the transmission queue.
    Opening,
    /// On the route with this index.
    Connecting(usize),
    /// The bind was sent on the route with this index.
    Binding(usize),
    /// What was in doubt is being settled.
    Settling,
    /// Messages go.
    Running,
    /// In good order.
    Ending(EndStep),
}

/// How far a conversation is that ends in good order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum EndStep {
    /// The queue manager was asked to close the transmission queue.
    Closing,
    /// It did.
    Closed,
    /// The partner knows that nothing more comes. It ends the connection when it has taken what is on its way: a fast message
    /// would be lost with that.
    Told,
}

/// What a request to the queue manager is for.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Purpose {
    Open,
    SettleBind,
    Get,
    Prepare(UnitOfWorkId),
    SettleBatch,
    Dispose(Slot, Box<Late>),
    CloseInOrder,
    /// After a conversation that failed; nothing waits for the answer.
    Close,
    /// Nothing waits for the answer; a failure is reported under this name.
    Unwaited(&'static str),
}

/// Whether the partner is known to have read a fast message: then the way works, and retries count anew.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FastProof {
    Nothing,
    Sent,
    HeartbeatSent,
}

/// A sending MCA.
#[derive(Debug)]
pub struct SenderMca {
    config: SenderConfig,
    next_config: Option<Box<SenderConfig>>,
    generator: Generator,
    phase: Phase,
    state: ChannelState,
    stop: Option<StopStatus>,
    /// A message came while the transmission queue was being closed: the end is a new beginning.
    triggered_while_ending: bool,
    /// `START CHANNEL` came while it was `STOPPING`.
    starts_after_stop: bool,
    /// Counts tries to run, so that late answers are known for what they are.
    conversation: u64,
    next_ask: u64,
    asks: BTreeMap<AskId, (u64, Purpose)>,
    /// The request that brings the next messages, or waits for them.
    getting: Option<AskId>,
    /// What the queue manager remembers of the channel.
    record: Option<SenderState>,
    /// The partner's answer to the bind.
    agreed: Option<BindAccepted>,
    batch_limit: BatchLimit,
    backout: Option<Backout>,
    /// The next batch is likely to be refused again, so it travels alone.
    is_probing: bool,
    fast: FastLedger,

    fault: Option<ChannelFault>,
    peer: String,
    /// A requester whose connection waits to be taken.
    caller: Option<Caller>,
    /// The ways to the partner, in order, that this try has.
    routes: Vec<Route>,
    address_errors: Vec<String>,
    window: Window,
    ahead: Ahead,
    /// Whether the transmission queue was empty when messages were got last.
    drained: bool,
    unsendable: Option<Undeliverable>,
    refused: Option<Undeliverable>,
    idle_since: Timestamp,
    last_sent: Timestamp,
    last_received: Timestamp,
    /// When bytes last moved on the connection.
    last_activity: Timestamp,
    fast_proof: FastProof,
    timers: BTreeSet<SenderTimer>,
    short_retries_left: u32,
    long_retries_left: u32,
    started: Option<Timestamp>,
    last_message: Option<Timestamp>,
    last_error: String,
    /// Why a host that did answer has refused this try.
    refusal: Option<String>,
    counters: Counters,
    measures: Measures,
    /// When a heartbeat was sent that is not answered.
    heartbeat_sent: Option<Timestamp>,
}

type Effects = Vec<SenderEffect>;

impl SenderMca {
    /// A machine at rest, `INACTIVE`. `seed` is random and another one in each run of the queue manager.
    #[must_use]
    pub fn new(config: SenderConfig, seed: u128) -> Self {
        let generator = Generator::new(seed, &config.channel.base.name);
        Self {
            fast: FastLedger::new(generator.fingerprint()),
            generator,
            next_config: None,
            phase: Phase::Resting,
            state: ChannelState::Inactive,
            stop: None,
            triggered_while_ending: false,
            starts_after_stop: false,
            conversation: 0,
            next_ask: 1,
            asks: BTreeMap::new(),
            getting: None,
            record: None,
            agreed: None,
            batch_limit: BatchLimit::NONE,
            backout: None,
            is_probing: false,

            fault: None,
            peer: String::new(),
            caller: None,
            routes: Vec::new(),
            address_errors: Vec::new(),
            window: Window::default(),
            ahead: Ahead::default(),
            drained: false,
            unsendable: None,
            refused: None,
            idle_since: Timestamp::ZERO,
            last_sent: Timestamp::ZERO,
            last_received: Timestamp::ZERO,
            last_activity: Timestamp::ZERO,
            fast_proof: FastProof::Nothing,
            timers: BTreeSet::new(),
            short_retries_left: config.channel.short_retry_count,
            long_retries_left: config.channel.long_retry_count,
            started: None,
            last_message: None,
            last_error: String::new(),
            refusal: None,
            counters: Counters::default(),
            measures: Measures::default(),
            heartbeat_sent: None,
            config,
        }
    }

    /// As [`SenderMca::new`], but `STOPPED`: an operator stopped it before the queue manager was started.
    #[must_use]
    pub fn new_stopped(config: SenderConfig, seed: u128) -> Self {
        Self {
            state: ChannelState::Stopped,
            ..Self::new(config, seed)
        }
    }

    /// Its state.
    #[must_use]
    pub const fn state(&self) -> ChannelState {
        self.state
    }

    /// The definition and the queue manager that it runs with.
    #[must_use]
    pub const fn config(&self) -> &SenderConfig {
        &self.config
    }

    /// Why its last attempt ended, until it runs again.
    #[must_use]
    pub const fn fault(&self) -> Option<&ChannelFault> {
        self.fault.as_ref()
    }

    fn name(&self) -> ChannelName {
        self.config.channel.base.name.clone()
    }

    /// Bytes moved on the connection at this time, perhaps as part of a long message. Timeouts count from it.
    pub const fn note_activity(&mut self, at: Timestamp) {
        self.last_activity = at;
    }

    /// Takes `input` in; appends what is to be done, in order.
    pub fn handle(&mut self, now: Timestamp, input: SenderInput, effects: &mut Effects) {
        match input {
            SenderInput::StartRequested => self.start_requested(effects),
            SenderInput::StopRequested { mode, status } => {
                self.stop_requested(now, mode, status, effects);
            }
            SenderInput::Called(caller) => self.called(now, caller, effects),
            SenderInput::Triggered => {
                if self.state == ChannelState::Inactive && self.can_begin() {
                    self.begin(effects);
                } else if matches!(self.phase, Phase::Ending(_)) {
                    self.triggered_while_ending = true;
                }
            }
            SenderInput::DefinitionChanged(config) => {
                // The dead-letter queue is the queue manager's, not the channel's: it counts at once.
                self.config.dead_letter.clone_from(&config.dead_letter);
                self.next_config = Some(config);
            }
            SenderInput::Connected { peer } => self.connected(now, peer, effects),
            SenderInput::ConnectFailed { text, refused } => {
                if let Phase::Connecting(index) = self.phase {
                    if refused {
                        self.report(Event::NegotiationFailed(text.clone()), effects);
                        self.address_refused(now, index, &text, effects);
                    } else {
                        self.address_failed(now, index, &text, effects);
                    }
                }
            }
            SenderInput::FrameReceived(frame) => {
                self.last_received = now;

                self.frame_received(now, frame, effects);

                self.partner_lives(now, effects);
            }
            SenderInput::Disconnected { text } => self.disconnected(now, text, effects),
            SenderInput::Unsent { fast } => {
                self.fast.unsent(fast);
                self.count_lost(fast, effects);
            }
            SenderInput::Answered { ask, result } => self.answered(now, ask, result, effects),
            SenderInput::TimerFired(timer) => {
                if self.timers.remove(&timer) {
                    self.timer_fired(now, timer, effects);
                }
            }
        }
    }

    fn frame_received(&mut self, now: Timestamp, frame: ReceiverFrame, effects: &mut Effects) {
        match (self.phase, frame) {
            // Of a conversation that is over.
            (Phase::Resting | Phase::Opening | Phase::Connecting(_), _) => {}
            (_, ReceiverFrame::Heartbeat { answer: false }) => {
                self.send(now, SenderFrame::Heartbeat { answer: true }, effects);
            }
            (_, ReceiverFrame::Heartbeat { answer: true }) => {
                if let Some(sent) = self.heartbeat_sent.take() {
                    let took = microseconds(now.since(sent));
                    self.measures.network_time.add(took);
                }
                if self.fast_proof == FastProof::HeartbeatSent {
                    self.fast_proof = FastProof::Nothing;
                    self.reset_retries();
                }
            }
            (_, ReceiverFrame::Close(close)) => self.partner_closed(now, &close, effects),
            (Phase::Binding(index), ReceiverFrame::BindAccepted(accepted)) => {
                self.accepted(now, index, accepted, effects);
            }
            (Phase::Running, ReceiverFrame::BatchConfirmed(confirmed)) => {
                self.confirmed(now, confirmed, effects);
            }
            (Phase::Running, ReceiverFrame::MessageRefused(refused)) => {
                self.message_refused(now, refused, effects);
            }
            (
                Phase::Binding(_) | Phase::Settling | Phase::Ending(_),
                ReceiverFrame::BatchConfirmed(_) | ReceiverFrame::MessageRefused(_),
            ) => self.protocol_error(now, "an unexpected response arrived", effects),
            (
                Phase::Settling | Phase::Running | Phase::Ending(_),
                ReceiverFrame::BindAccepted(_),
            ) => self.protocol_error(now, "a second answer to the bind", effects),
        }
    }

    fn answered(&mut self, now: Timestamp, ask: AskId, result: Answer, effects: &mut Effects) {
        let Some((conversation, purpose)) = self.asks.remove(&ask) else {
            return;
        };
        if self.getting == Some(ask) {
            self.getting = None;
        }
        let is_over = conversation != self.conversation || self.phase == Phase::Resting;
        match (purpose, result) {
            (Purpose::Unwaited(what), Err(failure)) => {
                self.report(Event::refused(what, failure), effects)
            }
            (Purpose::Close, Err(failure)) => self.close_refused(failure, effects),
            (Purpose::Unwaited(_) | Purpose::Close, Ok(_)) => {}
            (Purpose::Dispose(_, late), result) if is_over => {
                self.disposal_answered_late(*late, &result, effects)
            }
            (Purpose::Get, Ok(Reply::Transmissions(messages, _))) if is_over => {
                self.count_lost(messages.iter().filter(|t| t.fast).count(), effects);
            }
            _ if is_over => {}
            (Purpose::Open, result) => self.opened(now, result, effects),
            (Purpose::SettleBind, result) => self.bind_settled(now, result, effects),
            (Purpose::Get, result) => self.got(now, result, effects),
            (Purpose::Prepare(batch), result) => self.prepared(now, batch, result, effects),
            (Purpose::SettleBatch, result) => self.batch_settled(now, result, effects),
            (Purpose::Dispose(slot, _), result) => {
                self.disposal_answered(now, slot, result, effects)
            }
            (Purpose::CloseInOrder, result) => {
                if let Err(failure) = result {
                    self.close_refused(failure, effects);
                }
                self.phase = Phase::Ending(EndStep::Closed);
                self.proceed(now, effects);
            }
        }
    }

    fn timer_fired(&mut self, now: Timestamp, timer: SenderTimer, effects: &mut Effects) {
        match timer {
            SenderTimer::Retry => {
                if self.state == ChannelState::Retrying {
                    self.begin_try(effects);
                }
            }
            SenderTimer::Establish => {
                if let Phase::Connecting(index) | Phase::Binding(index) = self.phase {
                    let text = format!("no answer within {} seconds", ESTABLISH_MAX.as_secs());
                    effects.push(SenderEffect::Disconnect);
                    self.address_failed(now, index, &text, effects);
                }
            }
            SenderTimer::Batch => self.proceed(now, effects),
            SenderTimer::BatchHeartbeat => self.batch_heartbeat_missed(now, effects),
            SenderTimer::Heartbeat => self.heartbeat(now, effects),
            SenderTimer::Silence => self.silence(now, effects),
        }
    }

    /// Asks whether the partner is there when nothing went, or nothing came, for `HBINT`.
    fn heartbeat(&mut self, now: Timestamp, effects: &mut Effects) {
        let interval = Duration::from_secs(self.heartbeat_interval().into());
        let mut quiet_since = self.last_sent.min(self.last_received);
        if now.since(quiet_since) >= interval {
            self.ask_for_heartbeat(now, effects);
            if self.fast_proof == FastProof::Sent {
                self.fast_proof = FastProof::HeartbeatSent;
            }
            quiet_since = now;
        }
        let at = quiet_since.saturating_add(interval);
        self.set_timer(SenderTimer::Heartbeat, at, effects);
    }

    /// `HBINT` in use, seconds; 0 is none.
    fn heartbeat_interval(&self) -> u32 {
        self.agreed.as_ref().map_or(0, |a| a.heartbeat_interval)
    }

    fn ask_for_heartbeat(&mut self, now: Timestamp, effects: &mut Effects) {
        self.heartbeat_sent = Some(now);
        self.send(now, SenderFrame::Heartbeat { answer: false }, effects);
    }

    fn last_heard(&self) -> Timestamp {
        self.last_received.max(self.last_activity)
    }

    fn silence(&mut self, now: Timestamp, effects: &mut Effects) {
        let Some(limit) = silence_limit(self.heartbeat_interval()) else {
            return;
        };
        let silent = now.since(self.last_heard());
        if silent >= limit {
            let seconds = silent.as_secs();
            self.report(Event::PartnerSilent { seconds }, effects);
            if self.phase == Phase::Ending(EndStep::Told) {
                self.ended(now, effects);
            } else {
                self.fail(now, None, effects);
            }
        } else {
            let at = self.last_heard().saturating_add(limit);
            self.set_timer(SenderTimer::Silence, at, effects);
        }
    }

    fn send(&mut self, now: Timestamp, frame: SenderFrame, effects: &mut Effects) {
        self.last_sent = now;
        effects.push(SenderEffect::Send(frame));
    }

    /// Asks the queue manager, together with what it was asked just before: one sync makes both durable. Frames that leave
    /// between them wait for neither.
    fn ask(
        &mut self,
        purpose: Purpose,
        request: impl Into<Request>,
        effects: &mut Effects,
    ) -> AskId {
        let request = request.into();
        let ask = AskId(self.next_ask);
        self.next_ask = self.next_ask.saturating_add(1);
        self.asks.insert(ask, (self.conversation, purpose));
        let mut before = effects.iter_mut().rev();
        match before.find(|effect| !matches!(effect, SenderEffect::Send(_))) {
            Some(SenderEffect::Ask(requests)) => requests.push((ask, request)),
            Some(_) | None => effects.push(SenderEffect::Ask(vec![(ask, request)])),
        }
        ask
    }

    /// A channel that has nothing open, or whose hold went to a newer instance, has nothing to close.
    fn close_refused(&mut self, failure: Failure, effects: &mut Effects) {
        let nothing_held = [ReasonCode::HOBJ_ERROR, ReasonCode::CHANNEL_SUPERSEDED];
        if !nothing_held.contains(&failure.reason) {
            self.report(
                Event::refused("close the transmission queue", failure),
                effects,
            );
        }
    }

    fn protocol_error(&mut self, now: Timestamp, text: &str, effects: &mut Effects) {
        self.report(Event::InvalidData(text.into()), effects);
        let close = Close::new(crate::CloseReason::ProtocolError, text);
        self.fail(now, Some(close), effects);
    }

    fn report(&mut self, event: Event, effects: &mut Effects) {
        undelivered::count(&event, &mut self.counters);
        if let Some(text) = event.as_last_error() {
            self.last_error = text;
        }
        // A connection that fails during a backout does not hide its cause.
        if let Some(fault) = ChannelFault::of(&event)
            && (self.backout.is_none() || fault.reason.is_some())
        {
            self.fault = Some(fault);
        }
        effects.push(SenderEffect::Report(event));
    }

    fn count_lost(&mut self, lost: usize, effects: &mut Effects) {
        if lost > 0 {
            let count = u64::try_from(lost).unwrap_or(u64::MAX);

            self.report(Event::FastLost { count }, effects);
        }
    }

    fn set_state(&mut self, state: ChannelState, effects: &mut Effects) {
        if self.state != state {
            self.state = state;
            effects.push(SenderEffect::StateChanged(state));
        }
    }

    fn set_timer(&mut self, timer: SenderTimer, at: Timestamp, effects: &mut Effects) {
        self.timers.insert(timer);
        effects.push(SenderEffect::SetTimer { timer, at });
    }

    fn cancel_timer(&mut self, timer: SenderTimer, effects: &mut Effects) {
        if self.timers.remove(&timer) {
            effects.push(SenderEffect::CancelTimer { timer });
        }
    }

    /// What displays show.
    #[must_use]
    pub fn status(&self) -> ChannelStatus {
        let channel = &self.config.channel;
        let agreed = self.agreed.as_ref();
        let record = self.record.as_ref().map(|r| &r.row);
        let current = self.window.oldest().or_else(|| {
            // Of an earlier conversation.
            let doubt = record?.in_doubt.first()?;
            Some((doubt.id, doubt.first_number, doubt.last_number))
        });
        let route = match self.phase {
            Phase::Connecting(index) | Phase::Binding(index) => self.routes.get(index),
            Phase::Settling | Phase::Running | Phase::Ending(_) => self.routes.first(),
            Phase::Resting | Phase::Opening => None,
        };
        // Of several addresses the definition is shown once there is a conversation.
        let route = route.filter(|r| r.is_call() || self.agreed.is_none());
        ChannelStatus {
            channel: channel.base.name.clone(),
            state: self.state,
            substate: self.substate(),
            stop_requested: self.stop.is_some(),
            connection_name: route
                .map_or_else(|| channel.connection_name.clone(), ToString::to_string),
            partner: agreed
                .map(|a| a.queue_manager.clone())
                .or_else(|| record.and_then(|r| r.partner.as_ref().map(|(name, _)| name.clone()))),
            partner_version: agreed.map_or(0, |a| a.product_version),
            transmission_queue: Some(channel.transmission_queue.clone()),
            peer: self.peer.clone(),
            in_doubt: self.window.in_doubt() > 0 || record.is_some_and(|r| !r.in_doubt.is_empty()),
            current_batch: current.map(|(id, ..)| id).unwrap_or_default(),
            current_messages: current
                .map(|(_, first, last)| last.saturating_sub(first).saturating_add(1))
                .unwrap_or_default(),
            current_number: current
                .map(|(.., last)| last)
                .or_else(|| record.map(|r| r.last_confirmed))
                .unwrap_or_default(),
            last_batch: record.map(|r| r.last_batch).unwrap_or_default(),
            last_number: record.map(|r| r.last_confirmed).unwrap_or_default(),
            generation: record.map(|r| r.generation).unwrap_or_default(),
            started: self.started,
            last_message: self.last_message,
            short_retries_left: self.short_retries_left,
            long_retries_left: self.long_retries_left,
            batch_size: agreed.map_or(channel.batch_size, |_| self.batch_size()),
            batch_window: agreed.map_or(channel.batch_window, |a| a.batch_window),
            message_length_max: agreed
                .map_or(self.config.message_length_max(), |a| a.message_length_max),
            heartbeat_interval: agreed
                .map_or(channel.base.heartbeat_interval, |a| a.heartbeat_interval),
            fast: agreed.is_some_and(|a| a.fast),
            message_compression: agreed.map(|a| a.message_compression).unwrap_or_default(),
            sequence_wrap: channel.sequence_wrap,
            last_error: self.last_error.clone(),
            counters: self.counters.clone(),
            measures: self.measures,
        }
    }

    /// `SUBSTATE`, in the words of IBM MQ.
    fn substate(&self) -> &'static str {
        match self.phase {
            Phase::Resting => "",
            Phase::Opening | Phase::Ending(_) => "MQOPEN_CLOSE",
            Phase::Connecting(_) => "NETCONNECT",
            Phase::Binding(_) => "NEGOTIATING",
            Phase::Settling => "RESYNCING",
            Phase::Running if self.window.in_doubt() > 0 && self.room() == 0 => "END_OF_BATCH",
            Phase::Running => "MQGET",
        }
    }
}
