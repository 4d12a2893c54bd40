//! The end that receives: one machine for one incoming conversation.
//!
//! It binds, puts what comes in, commits a batch together with its last number in one write set, and confirms it when that is
//! durable. A batch that is not committed leaves nothing behind (rules U5, U6, invariants H1, H3).
//!
//! Messages are put together, as many as have come, but only up to the first that cannot be put: that one is delivered by
//! itself, and what is behind it waits, since it would overtake. The next batch is begun while the last one becomes durable.

mod batches;
mod bind;
mod deliver;
mod ending;
mod fast;
mod io;
mod refusal;

use std::collections::{BTreeSet, VecDeque};

use ferrymq_engine::Request;
use ferrymq_types::{ChannelName, Timestamp, UnitOfWorkId};

use crate::mca::ACTIVITY_GAP_MAX;
use crate::{
    AskId, BatchEnd, BatchMessage, Bind, BindAccepted, ChannelFault, ChannelState, ChannelStatus,
    Close, CloseReason, Counters, DeadLetterSetting, Event, Measures, ReceiverConfig,
    ReceiverFrame, RoutedMessage, SenderFrame, StopStatus, silence_limit, undelivered,
};

use batches::{Committing, Withheld};
use deliver::Current;
use fast::Tally;
pub use io::{ReceiverEffect, ReceiverInput, ReceiverTimer};

/// Frames that may wait here before [`ReceiverMca::wants_frames`] says no.
const PENDING_MAX: usize = 256;
/// Bytes that may wait here before [`ReceiverMca::wants_frames`] says no; one message may cross it.
const PENDING_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Bytes that may wait behind a refused message. A sender sends no more once it knows of the refusal; what is under way until
/// then is far less.
const REFUSED_BYTES_MAX: usize = 512 * 1024 * 1024;
/// How long a partner has to end a conversation that is being stopped here.
const DRAIN_MAX: core::time::Duration = core::time::Duration::from_secs(10);

/// Where the conversation is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Nothing came yet.
    Unbound,
    /// The queue manager was asked for the channel's record.
    Binding,
    /// Messages come.
    Running,
    /// Closed by this end in good order: fast messages that are under way are still taken, nothing else.
    Draining,
    /// Over, except for the answer that says whether the last fast messages were put.
    Closing,
    /// Over.
    Closed,
}

/// A batch that is not committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Batch {
    id: UnitOfWorkId,
    first_number: u64,
    messages: u32,
    /// Their data.
    bytes: usize,
    /// Whether its end was received.
    ended: bool,
    /// Whether its unit of work is open in the queue manager.
    begun: bool,
    dead_lettered: u32,
}

/// What waits for its turn.
#[derive(Debug)]
enum Work {
    Message(Box<BatchMessage>),
    Fast(Box<RoutedMessage>),
    End(BatchEnd),
}

impl Work {
    fn bytes(&self) -> usize {
        let message = match self {
            Self::Message(m) => &m.routed.message,
            Self::Fast(m) => &m.message,
            Self::End(_) => return 0,
        };
        message
            .data_length()
            .saturating_add(message.descriptor.failure_length())
    }
}

/// What waits for its turn, counted.
#[derive(Debug, Default)]
struct Pending {
    work: VecDeque<Work>,
    bytes: usize,
    fast: usize,
    fast_bytes: usize,
}

impl Pending {
    fn push(&mut self, work: Work) {
        self.bytes = self.bytes.saturating_add(work.bytes());
        if matches!(work, Work::Fast(_)) {
            self.fast = self.fast.saturating_add(1);
            self.fast_bytes = self.fast_bytes.saturating_add(work.bytes());
        }
        self.work.push_back(work);
    }

    fn place_of_next(&self, fast_only: bool) -> Option<usize> {
        if !fast_only {
            return (!self.work.is_empty()).then_some(0);
        }
        if self.fast == 0 {
            return None;
        }
        self.work.iter().position(|w| matches!(w, Work::Fast(_)))
    }

    /// The next one; only fast messages while no batch may go on.
    fn next(&self, fast_only: bool) -> Option<&Work> {
        self.work.get(self.place_of_next(fast_only)?)
    }

    /// Takes the next one out.
    fn pop(&mut self, fast_only: bool) -> Option<Work> {
        let work = self.work.remove(self.place_of_next(fast_only)?)?;
        self.bytes = self.bytes.saturating_sub(work.bytes());
        if matches!(work, Work::Fast(_)) {
            self.fast = self.fast.saturating_sub(1);
            self.fast_bytes = self.fast_bytes.saturating_sub(work.bytes());
        }
        Some(work)
    }

    /// Puts one back that was taken out.
    fn push_front(&mut self, work: Work) {
        self.push(work);
        self.work.rotate_right(1);
    }

    /// Drops what belongs to a batch.
    fn drop_batch(&mut self) {
        self.work.retain(|w| matches!(w, Work::Fast(_)));
        self.bytes = self.fast_bytes;
    }
}

/// A receiving MCA.
#[derive(Debug)]
pub struct ReceiverMca {
    config: ReceiverConfig,
    phase: Phase,
    state: ChannelState,
    stop: Option<StopStatus>,
    /// The batch that is finished before a stop that was asked for.
    finishing: Option<UnitOfWorkId>,
    bind: Option<Bind>,
    /// The answer to the bind.
    agreed: Option<BindAccepted>,
    /// The number of the last message that was taken in, in this conversation or before it.
    received: u64,
    last_committed: u64,
    last_batch: UnitOfWorkId,
    /// Batches that are not committed: messages of the first one are being put, the last one may not be whole yet.
    batches: VecDeque<Batch>,
    /// Batches whose commit the queue manager was asked for.
    committing: VecDeque<Committing>,
    withheld: Withheld,
    pending: Pending,
    current: Option<Current>,
    /// The next message could not be put with others.
    alone: bool,
    /// More frames are being taken in: nothing is taken up before.
    gathering: bool,
    /// The message that was refused and not withdrawn yet.
    refused: Option<u64>,
    next_ask: u64,
    waiting: Option<AskId>,
    timers: BTreeSet<ReceiverTimer>,
    /// Nothing comes in any more and nothing goes out.
    partner_gone: bool,
    /// The connection is gone: what it brought last waits for no queue.
    disconnected: bool,
    /// The sender's count of fast messages, if it keeps one.
    tally: Option<Tally>,
    /// A refusal that waits for the confirmations of earlier batches.
    refusing: Option<Close>,
    fault: Option<ChannelFault>,
    last_received: Timestamp,
    /// When bytes last moved on the connection.
    last_activity: Timestamp,
    started: Option<Timestamp>,
    last_message: Option<Timestamp>,
    last_error: String,
    counters: Counters,
    measures: Measures,
}

type Effects = Vec<ReceiverEffect>;

fn send(frame: ReceiverFrame, effects: &mut Effects) {
    effects.push(ReceiverEffect::Send(frame));
}

impl ReceiverMca {
    /// A machine for one conversation, made when the partner's first frame is there and it is known that the partner may use
    /// the channel (certificate, `SSLPEER`, `CHLAUTH`) and that the channel is not stopped.
    #[must_use]
    pub fn new(config: ReceiverConfig) -> Self {
        Self {
            config,
            phase: Phase::Unbound,
            state: ChannelState::Inactive,
            stop: None,
            finishing: None,
            bind: None,
            agreed: None,
            received: 0,
            last_committed: 0,
            last_batch: UnitOfWorkId::NONE,
            batches: VecDeque::new(),
            committing: VecDeque::new(),
            withheld: Withheld::default(),
            pending: Pending::default(),
            current: None,
            alone: false,
            gathering: false,
            refused: None,
            next_ask: 1,
            waiting: None,
            timers: BTreeSet::new(),
            partner_gone: false,
            disconnected: false,
            tally: None,
            refusing: None,

            fault: None,
            last_received: Timestamp::ZERO,
            last_activity: Timestamp::ZERO,
            started: None,
            last_message: None,
            last_error: String::new(),
            counters: Counters::default(),
            measures: Measures::default(),
        }
    }

    /// Whether the next frame may be handed in. While it is `false` the caller leaves frames in the connection, whose flow
    /// control then slows the sender: this is what bounds the memory of a paused channel.
    #[must_use]
    pub fn wants_frames(&self) -> bool {
        let (count, bytes) = if self.refused.is_some() {
            // The withdrawal is behind what was sent already.
            (self.pending.fast, self.pending.fast_bytes)
        } else {
            (self.pending.work.len(), self.pending.bytes)
        };
        count < PENDING_MAX && bytes < PENDING_BYTES_MAX
    }

    /// Whether the conversation is over.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.phase == Phase::Closed
    }

    /// Its state.
    #[must_use]
    pub const fn state(&self) -> ChannelState {
        self.state
    }

    fn name(&self) -> ChannelName {
        self.config.channel.base.name.clone()
    }

    /// Why it is paused, or why the conversation failed.
    #[must_use]
    pub const fn fault(&self) -> Option<&ChannelFault> {
        self.fault.as_ref()
    }

    /// Follows a change of the queue manager's `DEADQ`.
    pub fn set_dead_letter(&mut self, setting: DeadLetterSetting) {
        self.config.dead_letter = setting;
    }

    /// Bytes moved on the connection at this time, perhaps as part of a long message. Timeouts count from it.
    pub fn note_activity(&mut self, at: Timestamp) {
        self.last_activity = at;
    }

    /// Takes `input` in; appends what is to be done, in order.
    pub fn handle(&mut self, now: Timestamp, input: ReceiverInput, effects: &mut Effects) {
        if self.phase == Phase::Closed {
            return; // Rule U5: everything is dropped until the sender binds again.
        }
        if self.phase == Phase::Closing {
            return self.handle_while_closing(input, effects);
        }
        match input {
            ReceiverInput::FrameReceived(frame) => {
                self.last_received = now;
                self.frame_received(now, frame, effects);
            }
            ReceiverInput::FramesReceived(frames) => {
                self.last_received = now;
                self.gathering = true;
                for frame in frames {
                    self.frame_received(now, frame, effects);
                }
                self.gathering = false;
                self.advance(now, effects);
            }
            ReceiverInput::Answered { ask, result } => {
                if self.waiting.take_if(|it| *it == ask).is_none() {
                    self.commit_answered(now, ask, result, effects);
                } else if self.phase == Phase::Binding {
                    self.opened(now, result, effects);
                } else if matches!(self.current, Some(Current::Together(_))) {
                    self.put_together_answered(now, result, effects);
                } else {
                    self.delivery_answered(now, result, effects);
                }
            }
            ReceiverInput::TimerFired(timer) => {
                if self.timers.remove(&timer) {
                    self.timer_fired(now, timer, effects);
                }
            }
            ReceiverInput::Disconnected { text } => {
                if self.phase != Phase::Draining {
                    self.report(Event::ConnectionClosed(text), effects);
                }
                self.disconnected = true;
                self.partner_left(now, effects);
            }
            ReceiverInput::StopRequested { mode, status } => {
                self.stop_requested(now, mode, status, effects);
            }
        }
    }

    fn frame_received(&mut self, now: Timestamp, frame: SenderFrame, effects: &mut Effects) {
        match (self.phase, frame) {
            (Phase::Closing | Phase::Closed, _) => {}
            (_, SenderFrame::Close(close)) => self.partner_closed(now, &close, effects),
            (_, SenderFrame::Heartbeat { answer: true }) => {}
            (_, SenderFrame::Heartbeat { answer: false }) => {
                send(ReceiverFrame::Heartbeat { answer: true }, effects);
            }
            (Phase::Unbound, SenderFrame::Bind(bind)) => self.bind_received(bind, effects),
            (Phase::Running, SenderFrame::Message(message)) => {
                self.message_received(now, message, effects);
            }
            (Phase::Running, SenderFrame::BatchEnd(end)) => {
                self.batch_end_received(now, end, effects);
            }
            (Phase::Running, SenderFrame::Withdraw(withdraw)) => {
                if self.refused == Some(withdraw.number) {
                    self.fault = None;
                    self.refused = None;
                    self.advance(now, effects);
                } else {
                    self.protocol_error("a message was withdrawn that was not refused", effects);
                }
            }
            (Phase::Running | Phase::Draining, SenderFrame::Fast(message)) => {
                self.fast_received(now, message, effects);
            }
            // The sender did not know yet; it will not be confirmed and sends it again.
            (
                Phase::Draining,
                SenderFrame::Message(_) | SenderFrame::BatchEnd(_) | SenderFrame::Withdraw(_),
            ) => {}
            (
                Phase::Unbound | Phase::Binding,
                SenderFrame::Message(_)
                | SenderFrame::BatchEnd(_)
                | SenderFrame::Withdraw(_)
                | SenderFrame::Fast(_),
            ) => self.protocol_error("a message arrived before the bind", effects),
            (Phase::Binding | Phase::Running | Phase::Draining, SenderFrame::Bind(_)) => {
                self.protocol_error("a second bind", effects);
            }
        }
    }

    fn partner_closed(&mut self, now: Timestamp, close: &Close, effects: &mut Effects) {
        if self.phase == Phase::Draining {
            return self.drain_ends(now, effects);
        }
        let event = if close.reason == CloseReason::Normal {
            Event::Ended
        } else {
            Event::PartnerClosed(format!("{:?}: {}", close.reason, close.text))
        };
        self.report(event, effects);
        self.partner_left(now, effects);
    }

    /// The fast messages that have arrived are put, whatever the reason.
    fn partner_left(&mut self, now: Timestamp, effects: &mut Effects) {
        self.back_out(effects);
        self.phase = Phase::Draining;
        self.drain_ends(now, effects);
    }

    fn timer_fired(&mut self, now: Timestamp, timer: ReceiverTimer, effects: &mut Effects) {
        match timer {
            ReceiverTimer::MessageRetry if self.is_waiting_for_message_retry() => {
                self.put(now, effects)
            }
            ReceiverTimer::MessageRetry => {}
            ReceiverTimer::Heartbeat => {
                // The sender's own heartbeat may be waiting behind a long message.
                let is_arriving = self.last_activity > self.last_received
                    && now.since(self.last_activity) < ACTIVITY_GAP_MAX;
                if self.take_unreported() || self.is_busy() || is_arriving {
                    send(ReceiverFrame::Heartbeat { answer: true }, effects);
                }
                self.arm_heartbeat(now, effects);
            }
            ReceiverTimer::Silence => self.silence(now, effects),
            ReceiverTimer::Drain => {
                let since = if self.is_busy() {
                    now
                } else {
                    self.last_heard()
                };
                match since.saturating_add(DRAIN_MAX) {
                    at if at > now => self.set_timer(ReceiverTimer::Drain, at, effects),
                    _ => self.finish(effects),
                }
            }
        }
    }

    /// Whether something is under way here, so that frames may lie unread. What waits behind a refused message waits for the
    /// partner.
    fn is_busy(&self) -> bool {
        self.current.is_some()
            || !self.committing.is_empty()
            || (self.refused.is_none() && !self.pending.work.is_empty() && !self.waits_for_more())
    }

    fn last_heard(&self) -> Timestamp {
        self.last_received.max(self.last_activity)
    }

    fn silence(&mut self, now: Timestamp, effects: &mut Effects) {
        let Some(limit) = silence_limit(self.heartbeat_interval()) else {
            return;
        };
        let silent = now.since(self.last_heard());
        if self.is_busy() {
            self.set_timer(ReceiverTimer::Silence, now.saturating_add(limit), effects);
        } else if silent >= limit {
            let seconds = silent.as_secs();
            self.report(Event::PartnerSilent { seconds }, effects);
            self.finish(effects);
        } else {
            let at = self.last_heard().saturating_add(limit);
            self.set_timer(ReceiverTimer::Silence, at, effects);
        }
    }

    /// `HBINT` in use, seconds; 0 is none.
    fn heartbeat_interval(&self) -> u32 {
        self.agreed.as_ref().map_or(0, |a| a.heartbeat_interval)
    }

    fn arm_heartbeat(&mut self, now: Timestamp, effects: &mut Effects) {
        let seconds = self.heartbeat_interval();
        if seconds > 0 {
            let at = now.saturating_add(core::time::Duration::from_secs(seconds.into()));
            self.set_timer(ReceiverTimer::Heartbeat, at, effects);
        }
    }

    fn next_ask(&mut self) -> AskId {
        let ask = AskId(self.next_ask);
        self.next_ask = self.next_ask.saturating_add(1);
        ask
    }

    fn ask(&mut self, request: impl Into<Request>, effects: &mut Effects) {
        let request = request.into();
        let ask = self.next_ask();
        self.waiting = Some(ask);
        effects.push(ReceiverEffect::Ask { ask, request });
    }

    fn report(&mut self, event: Event, effects: &mut Effects) {
        undelivered::count(&event, &mut self.counters);
        if let Some(text) = event.as_last_error() {
            self.last_error = text;
        }
        // A sender that closes after a refusal adds nothing to its cause.
        if self.refused.is_none()
            && let Some(fault) = ChannelFault::of(&event)
        {
            self.fault = Some(fault);
        }
        effects.push(ReceiverEffect::Report(event));
    }

    fn set_state(&mut self, state: ChannelState, effects: &mut Effects) {
        if self.state != state {
            self.state = state;
            effects.push(ReceiverEffect::StateChanged(state));
        }
    }

    fn set_timer(&mut self, timer: ReceiverTimer, at: Timestamp, effects: &mut Effects) {
        self.timers.insert(timer);
        effects.push(ReceiverEffect::SetTimer { timer, at });
    }

    fn cancel_timer(&mut self, timer: ReceiverTimer, effects: &mut Effects) {
        if self.timers.remove(&timer) {
            effects.push(ReceiverEffect::CancelTimer { timer });
        }
    }

    /// What displays show.
    #[must_use]
    pub fn status(&self) -> ChannelStatus {
        let agreed = self.agreed.as_ref();
        let (bind, batch) = (agreed.and(self.bind.as_ref()), self.batches.front());
        ChannelStatus {
            channel: self.config.channel.base.name.clone(),
            state: self.state,
            substate: self.substate(),
            stop_requested: self.stop.is_some() && self.phase != Phase::Closed,
            connection_name: self.config.connection_name.clone(),
            partner: bind.map(|b| b.queue_manager.clone()),
            partner_version: bind.map_or(0, |b| b.product_version),
            transmission_queue: None,
            peer: self.config.peer.clone(),
            in_doubt: false,
            current_batch: batch.map_or(UnitOfWorkId::NONE, |b| b.id),
            current_messages: batch.map_or(0, |b| b.messages.into()),
            current_number: batch.map_or(self.received, |b| {
                b.first_number
                    .saturating_add(b.messages.into())
                    .saturating_sub(1)
            }),
            last_batch: self.last_batch,
            last_number: self.last_committed,
            generation: bind.map_or(0, |b| b.generation),
            started: self.started,
            last_message: self.last_message,
            short_retries_left: 0,
            long_retries_left: 0,
            batch_size: agreed.map_or(self.config.channel.batch_size, |a| a.batch_size),
            batch_window: agreed.map_or(self.config.channel.batch_window, |a| a.batch_window),
            message_length_max: agreed
                .map_or(self.config.message_length_max(), |a| a.message_length_max),
            heartbeat_interval: agreed.map_or(self.config.channel.base.heartbeat_interval, |a| {
                a.heartbeat_interval
            }),
            fast: agreed.is_some_and(|a| a.fast),
            message_compression: agreed.map(|a| a.message_compression).unwrap_or_default(),
            sequence_wrap: self.config.channel.sequence_wrap,
            last_error: self.last_error.clone(),
            counters: self.counters.clone(),
            measures: self.measures,
        }
    }

    /// `SUBSTATE`, in the words of IBM MQ.
    fn substate(&self) -> &'static str {
        match self.phase {
            Phase::Unbound | Phase::Binding => "NEGOTIATING",
            Phase::Closing | Phase::Closed => "",
            _ if self.is_waiting_for_message_retry() => "MESSAGE_RETRY",
            _ if self.current.is_some() => "MQPUT",
            Phase::Running | Phase::Draining if self.committing.is_empty() => "RECEIVE",
            Phase::Running | Phase::Draining => "END_OF_BATCH",
        }
    }
}
