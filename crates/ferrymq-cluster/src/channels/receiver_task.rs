//! Runs one incoming conversation: performs the effects of its machine, in their order, and adds nothing.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ferrymq_authority::records_decide;
use ferrymq_channel::{
    AskId, Bind, ChannelState, Close, CloseReason, DeadLetterSetting, ReceiverConfig,
    ReceiverEffect, ReceiverFrame, ReceiverInput, ReceiverMca, ReceiverTimer, SenderFrame,
};
use ferrymq_engine::Request;
use ferrymq_objects::{QueueManager, ReceiverChannel};
use ferrymq_proto::channel_v1 as pb;
use ferrymq_runtime::authorities::ReceiverAuthority;
use ferrymq_runtime::engine_thread::handle::{Connection, QueueManagerHandle};
use ferrymq_types::Timestamp;
use futures::{FutureExt as _, StreamExt as _};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Status, Streaming};
use tracing::error;

use super::partner_name::CurrentDirectory;
use super::receiver_gate::ReceiverGate;
use super::return_names::Translator;
use super::waits::{Asks, Requests, next_timer};
use super::wire::{self, Assembler};
use super::{ChannelInitiator, ConnectionStatus, Shown, events};

/// Frames that are handed in together at most.
const GATHER_MAX: usize = 256;

/// Data bytes that are handed in together at most; one message may cross it.
const GATHER_BYTES_MAX: usize = 1024 * 1024;

/// How long a frame may wait for the sender to read.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);

/// How often a request that waits for memory is looked at.
const MEMORY_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long a message that could not be put waits for the latest definitions.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// After that wait has failed, as without a majority, the channel goes on without it for this long.
const CATCH_UP_PAUSE: Duration = Duration::from_secs(30);

/// A partner that has bound to a channel that it may use, and its stream.
pub struct Bound {
    pub bind: Bind,
    pub definition: ReceiverChannel,
    /// With whose authority messages are put.
    pub authority: ReceiverAuthority,
    /// Where the partner is, for displays.
    pub address: String,
    /// Subject of its certificate; empty without TLS.
    pub peer: String,
    pub status: ConnectionStatus,
    pub frames: Streaming<pb::RunRequest>,
    pub responses: mpsc::Sender<Result<pb::RunResponse, Status>>,
    /// The connection, if it was made here: it lasts as long as the conversation.
    pub connection: Option<ferrymq_transport::Connection>,
}

/// Runs the conversation of a partner that has bound, to its end.
pub async fn converse(initiator: &Arc<ChannelInitiator>, bound: Bound) {
    let (handle, dialer, bind) = (initiator.handle(), initiator.dialer(), bound.bind);
    let config = ReceiverConfig::new(
        bound.definition,
        &handle.objects(),
        bound.address,
        bound.peer,
    );
    let machine = ReceiverMca::new(config);
    let machine = Arc::new(Shown::new(machine, ChannelState::Inactive, bound.status));
    initiator.fast_counts().hand_to(&machine, &bind);
    let (stop, stops) = mpsc::unbounded_channel();
    let (channel, sender, id) = (&bind.channel, &bind.queue_manager, bind.queue_manager_id);
    let registration = initiator.register(channel.clone(), stop, machine.clone());
    let connection = handle.connect();
    connection.run_as(bound.authority.user());
    let authority = bound
        .authority
        .of_partner(dialer.is_partner_channel(channel));
    let is_member = dialer.check_partner_name(channel, sender, id);
    let conversation = Conversation {
        assembler: Assembler::new(machine.packing.clone()),
        machine,
        connection,
        authority: authority.reporting_to(is_member.then(|| sender.clone())),
        directory: CurrentDirectory::new(dialer.clone()),
        translator: Translator::new(channel.clone(), sender.clone(), id),
        frames: bound.frames,
        responses: bound.responses,
        stops,
        gate: initiator.receiver_gate(),
        timers: BTreeMap::new(),
        asks: Asks::default(),
        held: VecDeque::new(),
        initiator: Arc::clone(initiator),
        may_lag: false,
        next_catch_up: Instant::now(),
        has_open_batch: false,
        is_stopping: false,
        connected: true,
        ended: None,
    };
    let frames = Box::pin(conversation.run(bind)).await;
    drop(registration);
    if bound.connection.is_some() {
        wire::read_out(frames, bound.connection).await;
    }
}

/// A conversation, from its bind on.
struct Conversation {
    machine: Arc<Shown<ReceiverMca>>,
    connection: Connection,
    authority: ReceiverAuthority,
    directory: CurrentDirectory,
    translator: Translator,
    frames: Streaming<pb::RunRequest>,
    assembler: Assembler,
    responses: mpsc::Sender<Result<pb::RunResponse, Status>>,
    stops: mpsc::UnboundedReceiver<ReceiverInput>,
    gate: Arc<ReceiverGate>,
    timers: BTreeMap<ReceiverTimer, Instant>,
    asks: Asks,
    /// Requests in their order, the first of which waits for memory. No frames are read meanwhile, so the sender waits too.
    held: VecDeque<(AskId, Request)>,
    initiator: Arc<ChannelInitiator>,
    /// Messages have arrived since this node last caught up with the definitions.
    may_lag: bool,
    next_catch_up: Instant,
    /// A batch was begun, and its commit was not sent yet.
    has_open_batch: bool,
    /// A stop does not wait for memory.
    is_stopping: bool,
    connected: bool,
    /// How the connection ended, behind the frames that were handed in.
    ended: Option<ReceiverInput>,
}

/// What a stream gives: a frame, an error, or its end.
type Received = Option<Result<pb::RunRequest, Status>>;

/// As a function, so that no timer is made unless it is awaited.
async fn memory_poll() {
    sleep(MEMORY_POLL_INTERVAL).await;
}

fn begins_batch(request: &Request) -> bool {
    matches!(request, Request::PutReceived(it) if it.begin.is_some())
}

impl Conversation {
    fn handle(&self) -> &QueueManagerHandle {
        self.connection.queue_manager()
    }

    /// Runs to its end, and gives back the stream of what comes in.
    async fn run(mut self, bind: Bind) -> Streaming<pb::RunRequest> {
        let mut input = ReceiverInput::FrameReceived(SenderFrame::Bind(bind));
        let mut applied = Weak::<QueueManager>::new();
        loop {
            let (machine, now) = (&self.machine, self.handle().clock().now());
            if matches!(input, ReceiverInput::TimerFired(_)) {
                let at = machine.last_activity(now);
                machine.with(|m| m.note_activity(at));
            }
            let objects = self.handle().objects();
            if !std::ptr::eq(applied.as_ptr(), Arc::as_ptr(&objects)) {
                machine.with(|m| m.set_dead_letter(DeadLetterSetting::of(&objects)));
                applied = Arc::downgrade(&objects);
            }
            drop(objects);
            let mut effects = Vec::new();
            machine.with(|m| m.handle(now, input, &mut effects));
            for effect in effects {
                if !matches!(effect, ReceiverEffect::Ask { .. }) {
                    self.send_requests().await;
                }
                self.perform(effect).await;
            }
            self.send_requests().await;
            if self.machine.with(|m| m.is_closed()) {
                // Dropping the connection to the queue manager backs out what was not committed.
                return self.frames;
            }
            input = self.next().await;
        }
    }

    async fn next(&mut self) -> ReceiverInput {
        loop {
            if let Some(ended) = self.ended.take() {
                return ended;
            }
            let is_held = !self.held.is_empty();
            let reading = self.connected && !is_held && self.machine.with(|m| m.wants_frames());
            tokio::select! {
                Some(input) = self.stops.recv() => {
                    self.is_stopping = true;
                    self.send_requests().await;
                    return input;
                }
                () = memory_poll(), if is_held => self.send_requests().await,
                (ask, result) = self.asks.next() => return ReceiverInput::Answered { ask, result },
                frame = self.frames.next(), if reading => {
                    let frames = self.gather(frame).await;
                    if !frames.is_empty() {
                        return ReceiverInput::FramesReceived(frames);
                    }
                }
                timer = next_timer(&mut self.timers) => return ReceiverInput::TimerFired(timer),
            }
        }
    }

    /// This frame and those that are here already.
    async fn gather(&mut self, first: Received) -> Vec<SenderFrame> {
        let (mut frames, mut bytes, now) = (Vec::new(), 0, self.handle().clock().now());
        let mut next = Some(first);
        while let Some(received) = next.take() {
            match self.frame(received, now).await {
                Ok(Some(frame)) => {
                    bytes += frame.data_length();
                    frames.push(frame);
                }
                // More of it comes.
                Ok(None) => {}
                Err(text) => self.disconnect(text),
            }
            if self.connected && frames.len() < GATHER_MAX && bytes < GATHER_BYTES_MAX {
                next = self.frames.next().now_or_never();
            }
        }
        frames
    }

    fn disconnect(&mut self, text: String) {
        self.connected = false;
        self.ended = Some(ReceiverInput::Disconnected { text });
    }

    /// A frame of the machine, if this one of the wire completes one; or how the connection ended.
    async fn frame(
        &mut self,
        received: Received,
        now: Timestamp,
    ) -> Result<Option<SenderFrame>, String> {
        let received = received.ok_or("the partner closed the connection")?;
        let mut frame = received.map_err(|status| wire::explain(&status))?;
        self.machine.frames_received.fetch_add(1, Ordering::Relaxed);
        self.translator.read_names(&mut frame);
        let mut frame = self.assembler.receive(frame, now).await.map_err(|error| {
            error!(id = "AMQ9207E", "a partner sent a malformed frame: {error}");
            let close = Close::new(CloseReason::ProtocolError, error.to_string());
            let close = wire::receiver_to_wire(ReceiverFrame::Close(close), None);
            // A partner that does not read learns it from the end of the stream.
            drop(self.responses.try_send(Ok(close)));
            error.to_string()
        })?;
        if let Some(routed) = frame.as_mut().and_then(wire::message_of) {
            self.translator.receive(routed, &mut self.directory);
            (self.authority).record_putter(self.handle(), &mut routed.message.descriptor);
            self.may_lag = true;
        }
        Ok(frame)
    }

    fn waits_for_memory(&self, request: &Request) -> bool {
        let may_wait = self.connected && !self.is_stopping && !self.responses.is_closed();
        // The commit of the open batch waits for this small one.
        let is_awaited = self.has_open_batch && begins_batch(request);
        may_wait && !is_awaited && self.handle().room().holds_back(request)
    }

    /// Sends the held requests to the queue manager, up to the first that waits for memory. Commits in a row go together.
    async fn send_requests(&mut self) {
        let mut requests = Vec::new();
        while (self.held.front()).is_some_and(|(_, request)| !self.waits_for_memory(request))
            && let Some((ask, request)) = self.held.pop_front()
        {
            self.has_open_batch |= begins_batch(&request);
            self.has_open_batch &=
                !matches!(request, Request::CommitReceived(_) | Request::BackOut(_));
            // A message is put by itself only after it has failed with others. Its sender may know a grant that this node lacks.
            if matches!(request, Request::Put(_))
                && std::mem::take(&mut self.may_lag)
                && self.next_catch_up <= Instant::now()
                && records_decide(&self.handle().objects())
            {
                let caught_up = timeout(CATCH_UP_TIMEOUT, Box::pin(self.initiator.catch_up()));
                if caught_up.await.is_err() {
                    self.next_catch_up = Instant::now() + CATCH_UP_PAUSE;
                }
            }
            match self.authority.admit(self.handle(), request) {
                Ok(request) => requests.push((ask, request)),
                Err(failure) => self.asks.fail(ask, failure),
            }
            // Puts may be slowed, and what is before them must not wait for that.
            if !matches!(self.held.front(), Some((_, Request::CommitReceived(_)))) {
                self.start(std::mem::take(&mut requests)).await;
            }
        }
    }

    async fn start(&mut self, requests: Requests) {
        let changes_numbers = |(_, it): &(_, Request)| {
            matches!(it, Request::OpenReceiver(_) | Request::CommitReceived(_))
        };
        let _passage = if requests.iter().any(changes_numbers) {
            Some(self.gate.pass().await)
        } else {
            None
        };
        self.asks.start(&self.connection, requests).await;
    }

    async fn perform(&mut self, effect: ReceiverEffect) {
        let handle = self.connection.queue_manager();
        match effect {
            ReceiverEffect::Send(frame) => self.send(frame).await,
            ReceiverEffect::Disconnect => self.connected = false,
            ReceiverEffect::Ask { ask, request } => self.held.push_back((ask, request)),
            ReceiverEffect::SetTimer { timer, at } => {
                self.timers.insert(timer, handle.clock().instant(at));
            }
            ReceiverEffect::CancelTimer { timer } => drop(self.timers.remove(&timer)),
            ReceiverEffect::StateChanged(state) => events::follow(&self.machine, handle, state),
            ReceiverEffect::Report(event) => self.machine.report(handle, &event),
        }
    }

    async fn send(&mut self, frame: ReceiverFrame) {
        ferrymq_store::crash_point("channel.before_confirm");
        if let ReceiverFrame::BindAccepted(terms) = &frame {
            let packing = &self.machine.packing;
            packing.begin(terms.message_compression, terms.message_length_max);
        }
        let count = self.machine.with(|m| m.fast_count());
        let frame = wire::receiver_to_wire(frame, count.map(|it| it.received));
        // A connection that is gone shows as the end of the frames that come in.
        let sent = timeout(SEND_TIMEOUT, self.responses.send(Ok(frame))).await;
        if sent.is_err() {
            // What the sender was not told it learns when it binds again.
            self.responses = mpsc::channel(1).0;
            self.disconnect("the partner is not reading responses".to_owned());
        }
        self.machine.frames_sent.fetch_add(1, Ordering::Relaxed);
        ferrymq_store::crash_point("channel.after_confirm");
    }
}
