//! One connection, from its protocol header to its close.

mod sessions;
mod timers;

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use fe2o3_amqp_types::performatives::{Close, Open, Performative};

use ferrymq_types::{ReasonCode, Timestamp};

use self::sessions::Sessions;
use self::timers::Timers;
use crate::error::FORCED;
use crate::sasl::Exchange;
use crate::session::Shared;
use crate::terminus::selector_length;
use crate::transactions::Transactions;
use crate::wire::{Frame, HEADER_LENGTH, Layer, Reader, Writer, decode};
use crate::{
    Command, CommandError, Credentials, Ending, Error, Event, Fault, Limits, LinkId, Mechanism,
    OpenRequest, TransactionId, Verdict, open,
};

/// Room for events that is kept while there are none.
const EVENTS_KEPT: usize = 4;

/// What a connection waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    FirstHeader,
    SaslFrame,
    /// The owner's verdict on a peer that began with this layer.
    Verdict(Layer),
    SecondHeader,
    PeerOpen,
    OwnerOpen,
    Open,
    OwnerClose,
    Closed,
}

/// The server side of one AMQP 1.0 connection.
///
/// Its owner repeats these steps:
///
/// 1. Wait for input if [`wants_input`](Self::wants_input), for the [`deadline`](Self::deadline), or for its own work.
/// 2. Call [`receive`](Self::receive), [`receive_end`](Self::receive_end), [`tick`](Self::tick) or [`command`](Self::command).
/// 3. Call [`poll_event`](Self::poll_event), and [`poll_output`](Self::poll_output) while the socket takes more,
///    until neither gives anything. Each can make work for the other.
///
/// Input is handled only within `poll_event`, so an owner that stops polling stops the peer.
/// Times are compared only with each other, and should come from a clock that does not step.
#[derive(Debug)]
pub struct Connection {
    phase: Phase,
    reader: Reader,
    has_input_ended: bool,
    sasl: Exchange,
    timers: Timers,
    sessions: Sessions,
    /// The peer seems to be built on Proton C, which names no product.
    is_proton: bool,
    shared: Shared,
    /// The body of the peer's `open`, until it is answered.
    peer_open: Bytes,
    /// For our `open`.
    properties: Vec<(&'static str, String)>,
}

impl Connection {
    /// A connection that was accepted at `now`. It offers `mechanisms`, at least one, in this order.
    #[must_use]
    pub fn new(limits: Limits, mechanisms: &[Mechanism], now: Timestamp) -> Self {
        Self {
            phase: Phase::FirstHeader,
            reader: Reader::default(),
            has_input_ended: false,
            sasl: Exchange::new(mechanisms),
            timers: Timers::new(&limits, now),
            sessions: Sessions::default(),
            peer_open: Bytes::new(),
            properties: Vec::new(),
            is_proton: false,
            shared: Shared {
                limits,
                writer: Writer::new(),
                events: VecDeque::new(),
                transactions: Transactions::default(),
                incomplete_bytes: 0,
                unanswered_bytes: 0,
                is_qpid_jms: false,
            },
        }
    }

    /// Whether to read from the socket. While this is heeded, input takes at most one frame and one read.
    #[must_use]
    pub fn wants_input(&self) -> bool {
        self.phase != Phase::Closed
            && !self.has_input_ended
            && self.reader.length() < self.frame_size_max() as usize
    }

    /// Takes a copy of input, so the owner needs no read buffer for each connection.
    pub fn receive(&mut self, now: Timestamp, bytes: &[u8]) {
        if self.phase != Phase::Closed && !bytes.is_empty() {
            self.timers.heard(now);
            self.reader.append(bytes);
        }
    }

    /// While [`Event::OpenRequested`] is unanswered: all input so far as a peer without SASL would have sent it, for another server.
    #[must_use]
    pub fn input_after_sasl(&self) -> Vec<u8> {
        let size = self.peer_open.len().saturating_add(HEADER_LENGTH);
        let size = u32::try_from(size).unwrap_or(u32::MAX).to_be_bytes();
        // The data offset in words, the type and the channel.
        let rest = [2, Layer::Amqp.frame_type(), 0, 0];
        [
            &Layer::Amqp.header()[..],
            &size,
            &rest,
            &self.peer_open,
            self.reader.unread(),
        ]
        .concat()
    }

    /// Bytes of the messages of which only some frames have arrived.
    #[must_use]
    pub const fn incomplete_bytes(&self) -> usize {
        self.shared.incomplete_bytes
    }

    /// Frees the incomplete messages. The rest of each is discarded, and it is then rejected with this error.
    pub fn refuse_incomplete(&mut self, error: &Error) {
        self.sessions.refuse_incomplete(error, &mut self.shared);
    }

    /// Takes back the credit of the peer's producers for good, so that a close loses no message that is on its way. Call it after
    /// each input until it returns true: all their messages have been reported then. Transactions can still end.
    pub fn drain_producers(&mut self) -> bool {
        let is_drained = self.sessions.drain_producers(&mut self.shared);
        self.check_overflow();
        is_drained && self.shared.events.is_empty()
    }

    /// Whether Qpid JMS has attached a coordinator, and has had no answer to its first declare.
    ///
    /// During a reconnect it waits for that answer for ever, even if the connection closes. A close therefore detaches such a
    /// coordinator first. That also fails an application's `createSession`, so the owner should answer before it closes.
    #[must_use]
    pub fn owes_first_declare(&self) -> bool {
        self.phase == Phase::Open && self.shared.is_qpid_jms && self.sessions.has_new_coordinator()
    }

    /// Replaces [`Limits::idle_timeout`]. Call it before [`Command::Open`], which tells the peer.
    pub fn set_idle_timeout(&mut self, timeout: Option<Duration>) {
        self.shared.limits.idle_timeout = timeout;
        self.timers.set_idle_timeout(timeout);
    }

    /// Adds a connection property. Call it before [`Command::Open`], which tells the peer.
    pub fn add_property(&mut self, name: &'static str, value: String) {
        self.properties.push((name, value));
    }

    /// Checks that a transaction is open, and that all its work so far has been reported and none refused.
    ///
    /// # Errors
    /// What its commit would be rejected with.
    pub fn check_transaction(&self, transaction: TransactionId) -> Result<(), Error> {
        self.shared.transactions.check(transaction)
    }

    /// The input has ended. Frames that were received before are still handled.
    pub const fn receive_end(&mut self) {
        self.has_input_ended = true;
    }

    /// When to call [`tick`](Self::tick).
    #[must_use]
    pub fn deadline(&self) -> Option<Timestamp> {
        self.timers.next().filter(|_| self.phase != Phase::Closed)
    }

    /// Sends a heartbeat or gives up the peer, if it is time.
    pub fn tick(&mut self, now: Timestamp) {
        if self.waits_for_owner() {
            // The peer cannot be blamed for silence while we do not listen.
            self.timers.heard(now);
        }
        match self.timers.check(now) {
            Ok(true) if self.phase != Phase::Closed => {
                self.timers.sent(now);
                if self.shared.writer.length() == 0 {
                    self.shared.writer.heartbeat();
                }
            }
            Ok(_) => {}
            Err(fault) => self.fail(fault),
        }
    }

    /// The next event, for which it handles as much input as it must.
    pub fn poll_event(&mut self) -> Option<Event> {
        while self.shared.events.is_empty() && !self.is_paused() {
            match self.step() {
                Ok(true) => self.check_overflow(),
                Ok(false) if self.has_input_ended => self.finish(Ending::Lost),
                Ok(false) => break,
                Err(fault) => self.fail(fault),
            }
        }
        let event = self.shared.events.pop_front();
        if event.is_none() {
            self.shared.events.shrink_to(EVENTS_KEPT);
        }
        event
    }

    /// The next bytes to write. Take them only when the socket has taken the last ones: that is the back pressure.
    pub fn poll_output(&mut self, now: Timestamp) -> Option<Bytes> {
        let was_full = self.shared.writer.length() >= self.shared.limits.output_bytes_max;
        let bytes = self.shared.writer.take()?;
        self.timers.sent(now);
        if was_full && self.phase == Phase::Open {
            self.sessions.resume(&mut self.shared);
        }
        Some(bytes)
    }

    /// Messages that a consumer may be sent now. Back pressure can make it 0 after any [`Command::Send`].
    #[must_use]
    pub fn credit(&self, link: LinkId) -> u32 {
        if self.phase == Phase::Open {
            self.sessions.credit(link, &self.shared)
        } else {
            0
        }
    }

    /// The deliveries that a consumer had not received when it last stated its credit, and those sent since.
    #[must_use]
    pub fn in_flight(&self, link: LinkId) -> u32 {
        if self.phase == Phase::Open {
            self.sessions.in_flight(link)
        } else {
            0
        }
    }

    /// Carries out a decision of the owner.
    ///
    /// # Errors
    /// [`CommandError`] if it had no effect.
    pub fn command(&mut self, command: Command) -> Result<(), CommandError> {
        let (sessions, shared) = (&mut self.sessions, &mut self.shared);
        match (command, self.phase) {
            (_, Phase::Closed) => return Err(CommandError::Unexpected),
            (Command::Close(error), _) => self.close(error, Ending::Closed),
            (Command::Authenticate(verdict), Phase::Verdict(layer)) => self.judge(verdict, layer),
            (
                Command::Open {
                    container_id,
                    failover,
                },
                Phase::OwnerOpen,
            ) => {
                self.peer_open = Bytes::new();
                let properties = std::mem::take(&mut self.properties);
                let open = open::acceptance(container_id, &failover, properties, &shared.limits);
                shared.writer.frame(0, &open);
                if !shared.writer.has_overflowed() {
                    self.timers.opened();
                    self.phase = Phase::Open;
                }
            }
            (
                Command::Attach {
                    link,
                    terminus,
                    message_size_max,
                },
                _,
            ) => {
                sessions
                    .of(link)?
                    .accept(link, terminus, message_size_max, shared)?;
            }
            (Command::Send { link, tag, payload }, Phase::Open) => {
                sessions.of(link)?.send(link, tag, payload, shared)?;
            }
            (Command::Probe { link, tag, payload }, Phase::Open) => {
                sessions.of(link)?.probe(link, tag, payload, shared)?
            }
            (Command::Drained(link), _) => sessions.of(link)?.drained(link, shared)?,
            (Command::Settle { receipt, outcome }, _) => sessions.settle(&receipt, outcome, shared),
            (Command::Detach { link, error }, _) => {
                sessions.of(link)?.detach(link, error, shared)?
            }
            (
                Command::Authenticate(_)
                | Command::Open { .. }
                | Command::Send { .. }
                | Command::Probe { .. },
                _,
            ) => {
                return Err(CommandError::Unexpected);
            }
        }
        self.check_overflow();
        Ok(())
    }

    fn frame_size_max(&self) -> u32 {
        match self.phase {
            Phase::Open => self.shared.limits.frame_size_max,
            Phase::FirstHeader
            | Phase::SaslFrame
            | Phase::Verdict(_)
            | Phase::SecondHeader
            | Phase::PeerOpen
            | Phase::OwnerOpen
            | Phase::OwnerClose
            | Phase::Closed => self.shared.limits.control_size_max,
        }
    }

    fn waits_for_owner(&self) -> bool {
        matches!(
            self.phase,
            Phase::Verdict(_) | Phase::OwnerOpen | Phase::OwnerClose
        ) || self.shared.unanswered_bytes >= self.shared.limits.unanswered_bytes_max
    }

    /// Transfers alone never fill the output this far, so a peer that writes before it reads cannot deadlock on them.
    fn is_paused(&self) -> bool {
        let limits = &self.shared.limits;
        let output_max = limits.output_bytes_max.saturating_mul(2);
        self.phase == Phase::Closed
            || self.waits_for_owner()
            || self.shared.writer.length()
                >= output_max.saturating_add(limits.frame_size_max as usize)
    }

    /// Handles one header or frame. Returns whether there was one.
    fn step(&mut self) -> Result<bool, Fault> {
        if matches!(self.phase, Phase::FirstHeader | Phase::SecondHeader) {
            let Some(layer) = self.reader.header()? else {
                return Ok(false);
            };
            self.on_header(layer)?;
            return Ok(true);
        }
        let layer = if self.phase == Phase::SaslFrame {
            Layer::Sasl
        } else {
            Layer::Amqp
        };
        let size_max = self.frame_size_max();
        let Some(frame) = self.reader.frame(layer, size_max)? else {
            return Ok(false);
        };
        if layer == Layer::Sasl {
            let writer = &mut self.shared.writer;
            if let Some(credentials) = self.sasl.step(&frame.body, size_max, writer)? {
                self.ask(
                    Phase::Verdict(layer),
                    Event::AuthenticationRequested(credentials),
                );
            }
        } else {
            self.check_channel(frame.channel)?;
            if !frame.body.is_empty() {
                self.on_frame(&frame)?;
            }
        }
        Ok(true)
    }

    /// Until `open` has set the limit, there is only channel 0 (2.4.1).
    fn check_channel(&self, channel: u16) -> Result<(), Fault> {
        let max = if self.phase == Phase::PeerOpen {
            0
        } else {
            self.shared.limits.sessions_max.saturating_sub(1)
        };
        if channel > max {
            return Err(Fault::Framing(format!(
                "it is on channel {channel} and the highest is {max}"
            )));
        }
        Ok(())
    }

    fn on_header(&mut self, layer: Layer) -> Result<(), Fault> {
        match (layer, self.phase == Phase::FirstHeader) {
            (Layer::Sasl, false) => return Err(Fault::Violation("SASL began a second time")),
            (Layer::Sasl, true) => self.phase = Phase::SaslFrame,
            (Layer::Amqp, false) => self.phase = Phase::PeerOpen,
            (Layer::Amqp, true) => {
                self.ask(
                    Phase::Verdict(layer),
                    Event::AuthenticationRequested(Credentials::Absent),
                );
            }
        }
        self.shared.writer.header(layer);
        if layer == Layer::Sasl {
            self.sasl.offer(&mut self.shared.writer);
        }
        Ok(())
    }

    fn on_frame(&mut self, frame: &Frame) -> Result<(), Fault> {
        let (sessions, shared, channel) = (&mut self.sessions, &mut self.shared, frame.channel);
        let (performative, payload) = decode(&frame.body, u32::MAX)?;
        let size = frame.body.len().saturating_sub(payload.len());
        // The owner limits selectors, and refuses only their link.
        let selector = if let Performative::Attach(attach) = &performative {
            selector_length(attach)
        } else {
            0
        };
        if size.saturating_sub(selector) > shared.limits.control_size_max as usize {
            return Err(Fault::Limit("the size of a performative"));
        }
        if matches!(performative, Performative::Open(_)) != (self.phase == Phase::PeerOpen) {
            return Err(Fault::Violation(
                "open must be the first frame, and only that",
            ));
        }
        if !sessions.admit(channel, &performative, shared)? {
            return Ok(());
        }
        match performative {
            Performative::Open(open) => {
                self.peer_open = frame.body.clone();
                self.on_open(open)?;
            }
            Performative::Begin(begin) => sessions.begin(channel, &begin, shared)?,
            Performative::Attach(attach) => sessions.attach(channel, attach, size, shared)?,
            Performative::Flow(flow) => sessions.on_channel(channel)?.on_flow(&flow, shared)?,
            Performative::Transfer(transfer) => {
                let session = sessions.on_channel(channel)?;
                if let Some((control, receipt)) = session.on_transfer(&transfer, payload, shared)? {
                    sessions.coordinate(&control, receipt, shared);
                }
            }
            Performative::Disposition(it) => {
                sessions.on_channel(channel)?.on_disposition(it, shared)
            }
            Performative::Detach(it) => sessions.on_channel(channel)?.on_detach(it, shared)?,
            Performative::End(_) => sessions.end(channel, shared)?,
            Performative::Close(close) => {
                let error = close.error.map(Error::from_wire);
                self.ask(Phase::OwnerClose, Event::CloseRequested(error));
            }
        }
        Ok(())
    }

    fn on_open(&mut self, open: Open) -> Result<(), Fault> {
        let limits = &mut self.shared.limits;
        // Each session is answered on the peer's channel, so both limits apply.
        limits.sessions_max = limits
            .sessions_max
            .min(open.channel_max.0.saturating_add(1));
        if let Some(ms @ 1..) = open.idle_time_out {
            let timeout = Duration::from_millis(ms.into());
            if timeout < limits.peer_idle_timeout_min {
                return Err(Fault::Limit("the peer's idle timeout is too short"));
            }
            self.timers.set_peer_idle_timeout(timeout);
        }
        let frame_size_max = open.max_frame_size.0.min(limits.frame_size_max);
        self.shared.writer.set_frame_size_max(frame_size_max);
        let channel_max = open.channel_max.0;
        let request = Box::new(OpenRequest::from_wire(open));
        // Qpid JMS has the same limit.
        self.is_proton = channel_max == open::PROTON_CHANNEL_MAX && !request.is_qpid_jms();
        self.shared.is_qpid_jms = request.is_qpid_jms();
        self.ask(Phase::OwnerOpen, Event::OpenRequested(request));
        Ok(())
    }

    fn ask(&mut self, phase: Phase, event: Event) {
        self.phase = phase;
        self.shared.events.push_back(event);
    }

    fn judge(&mut self, verdict: Verdict, layer: Layer) {
        if layer == Layer::Sasl {
            verdict.write(&mut self.shared.writer);
        }
        match (verdict, layer) {
            (Verdict::Accepted, Layer::Sasl) => {
                self.timers
                    .authenticated(self.shared.limits.first_use_timeout);
                self.phase = Phase::SecondHeader;
            }
            (Verdict::Accepted, Layer::Amqp) => self.phase = Phase::PeerOpen,
            (Verdict::Refused | Verdict::Unavailable, Layer::Sasl) => {
                self.finish(Ending::NotAuthenticated);
            }
            (Verdict::Refused, Layer::Amqp) => {
                let error =
                    Error::from_reason(ReasonCode::NOT_AUTHORIZED, "credentials are required");
                self.close(Some(error), Ending::NotAuthenticated);
            }
            (Verdict::Unavailable, Layer::Amqp) => {
                let error = Error::new("amqp:connection:forced", "try again later");
                self.close(Some(error), Ending::NotAuthenticated);
            }
        }
    }

    fn check_overflow(&mut self) {
        if self.shared.writer.has_overflowed() {
            self.fail(Fault::Limit(
                "an answer does not fit the peer's max-frame-size",
            ));
        }
    }

    fn fail(&mut self, fault: Fault) {
        if self.phase == Phase::SaslFrame && fault != Fault::HandshakeTimeout {
            Verdict::Refused.write(&mut self.shared.writer);
        }
        self.close(Some(fault.to_error()), Ending::Fault(fault));
    }

    /// Ends the connection, and says so as far as the protocol allows at this point.
    fn close(&mut self, error: Option<Error>, ending: Ending) {
        if self.owes_first_declare() {
            let closing = Error::new("amqp:link:detach-forced", "the connection is closing");
            let cause = error.as_ref().unwrap_or(&closing);
            self.sessions
                .detach_new_coordinators(cause, &mut self.shared);
        }
        let writer = &mut self.shared.writer;
        let asks_to_retry = error.as_ref().is_some_and(|it| it.condition() == FORCED);
        let close = Close {
            error: error.map(Error::into_wire),
        };
        match self.phase {
            Phase::Closed => return,
            Phase::FirstHeader => writer.header(Layer::Sasl),
            Phase::SecondHeader => writer.header(Layer::Amqp),
            Phase::SaslFrame => {}
            Phase::Verdict(Layer::Sasl) => Verdict::Unavailable.write(writer),
            // After any `open`, Proton for Python returns to its first address without a pause, and would never reach the next.
            Phase::OwnerOpen if self.is_proton && asks_to_retry => writer.frame(0, &close),
            Phase::Verdict(Layer::Amqp) | Phase::PeerOpen | Phase::OwnerOpen => {
                writer.frame(0, &open::refusal(&self.shared.limits));
                writer.frame(0, &close);
            }
            Phase::Open | Phase::OwnerClose => writer.frame(0, &close),
        }
        self.finish(ending);
    }

    fn finish(&mut self, ending: Ending) {
        self.reader = Reader::default();
        self.sessions = Sessions::default();
        self.ask(Phase::Closed, Event::Closed(ending));
    }
}
