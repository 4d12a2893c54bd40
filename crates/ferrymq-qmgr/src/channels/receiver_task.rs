//! Runs one incoming conversation: performs the effects of its machine, in their order, and adds nothing.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ferrymq_channel::{
    Answer, AskId, Bind, ChannelState, Close, CloseReason, DeadLetterSetting, ReceiverConfig,
    ReceiverEffect, ReceiverFrame, ReceiverInput, ReceiverMca, ReceiverTimer, SenderFrame,
};
use ferrymq_engine::{Failure, Request, request};
use ferrymq_objects::{QueueManager, ReceiverChannel};
use ferrymq_proto::channel_v1 as pb;
use ferrymq_types::Timestamp;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use tokio::sync::mpsc;
use tonic::{Status, Streaming};
use tracing::error;

use crate::authorities::ReceiverAuthority;
use crate::channels::partner_name::CurrentDirectory;
use crate::channels::receiver_gate::ReceiverGate;
use crate::channels::return_names::Translator;
use crate::channels::wire::{self, Assembler};
use crate::channels::{
    ChannelInitiator, ConnectionStatus, Shown, Status as _, events, report, wire_details,
};
use crate::engine_thread::handle::{Asked, Connection, stopping};

/// Frames that are handed in together at most.
const GATHER_MAX: usize = 256;

/// Data bytes that are handed in together at most; one message may cross it.
const GATHER_BYTES_MAX: usize = 1024 * 1024;

/// How long a frame may wait for the sender to read.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);

/// How often a request that waits for memory is looked at.
const MEMORY_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A partner that has bound to a channel that it may use, and its stream.
pub(crate) struct Bound {
    pub(crate) bind: Bind,
    pub(crate) definition: ReceiverChannel,
    /// With whose authority messages are put.
    pub(crate) authority: ReceiverAuthority,
    /// Where the partner is, for displays.
    pub(crate) address: String,
    /// Subject of its certificate; empty without TLS.
    pub(crate) peer: String,
    pub(crate) status: ConnectionStatus,
    pub(crate) frames: Streaming<pb::RunRequest>,
    pub(crate) assembler: Assembler,
    pub(crate) responses: mpsc::Sender<Result<pb::RunResponse, Status>>,
    /// The connection, if it was made here: it lasts as long as the conversation.
    pub(crate) connection: Option<ferrymq_transport::Connection>,
}

/// Runs the conversation of a partner that has bound, to its end.
pub(crate) async fn converse(initiator: &Arc<ChannelInitiator>, bound: Bound) {
    let handle = initiator.handle();
    let objects = handle.objects();
    let config = ReceiverConfig::new(bound.definition, &objects, bound.address, bound.peer);
    let machine = ReceiverMca::new(config);
    let machine = Arc::new(Shown::new(machine, ChannelState::Inactive, bound.status));
    let mut assembler = bound.assembler;
    assembler.packing = Arc::clone(machine.packing());
    if let Some(count) = assembler.fast_count {
        initiator
            .fast_counts()
            .hand_to(&machine, &bound.bind, count);
    }
    let (inputs, receiver) = mpsc::unbounded_channel();
    let channel = bound.bind.channel.clone();
    let registration = initiator.register(channel.clone(), inputs, machine.clone());
    let connection = handle.connect();
    connection.run_as(bound.authority.user());
    let is_partner = initiator.dialer().is_partner_channel(&channel);
    let (sender, id) = (&bound.bind.queue_manager, bound.bind.queue_manager_id);
    let is_member = initiator.dialer().check_partner_name(&channel, sender, id);
    let translator = Translator::new(channel.clone(), sender.clone(), id);
    let sender = is_member.then(|| sender.clone());
    let conversation = Conversation {
        machine,
        connection,
        authority: bound.authority.of_partner(is_partner).reporting_to(sender),
        directory: CurrentDirectory::new(initiator.dialer().clone()),
        translator,
        frames: bound.frames,
        assembler,
        responses: bound.responses,
        inputs: receiver,
        gate: initiator.receiver_gate(),
    };
    let first = SenderFrame::Bind(bound.bind);
    let frames = Box::pin(run(conversation, ReceiverInput::FrameReceived(first))).await;
    drop(registration);
    if let Some(connection) = bound.connection {
        wire::read_out(frames).await;
        drop(connection);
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
    /// Stop requests.
    inputs: mpsc::UnboundedReceiver<ReceiverInput>,
    gate: Arc<ReceiverGate>,
}

/// What a stream gives: a frame, an error, or its end.
type Received = Option<Result<pb::RunRequest, Status>>;

type Answering = BoxFuture<'static, (AskId, Answer)>;

struct Running {
    conversation: Conversation,
    timers: BTreeMap<ReceiverTimer, tokio::time::Instant>,
    answers: FuturesUnordered<Answering>,
    asked: BTreeMap<AskId, Asked>,
    /// Requests in their order, the first of which waits for memory. No frames are read meanwhile, so the sender waits too.
    held: VecDeque<(AskId, Request)>,
    /// A batch was begun, and its commit was not sent yet.
    has_open_batch: bool,
    /// A stop does not wait for memory.
    is_stopping: bool,
    connected: bool,
    /// How the connection ended, behind the frames that were handed in.
    ended: Option<ReceiverInput>,
}

/// Runs a conversation to its end, and gives back the stream of what comes in. `first` is the bind.
async fn run(conversation: Conversation, first: ReceiverInput) -> Streaming<pb::RunRequest> {
    let mut running = Running {
        conversation,
        timers: BTreeMap::new(),
        answers: FuturesUnordered::new(),
        asked: BTreeMap::new(),
        held: VecDeque::new(),
        has_open_batch: false,
        is_stopping: false,
        connected: true,
        ended: None,
    };
    let (mut input, mut applied) = (first, Weak::<QueueManager>::new());
    loop {
        let mut effects = Vec::new();
        let now = running
            .conversation
            .connection
            .queue_manager()
            .clock()
            .now();
        let machine = &running.conversation.machine;
        if matches!(input, ReceiverInput::TimerFired(_)) {
            let at = machine.last_activity(now);
            machine.with(|m| m.note_activity(at));
        }
        let objects = running.conversation.connection.queue_manager().objects();
        if !std::ptr::eq(applied.as_ptr(), Arc::as_ptr(&objects)) {
            machine.with(|m| m.set_dead_letter(DeadLetterSetting::of(&objects)));
            applied = Arc::downgrade(&objects);
        }
        drop(objects);
        machine.with(|m| m.handle(now, input, &mut effects));
        for effect in effects {
            if !matches!(effect, ReceiverEffect::Ask { .. }) {
                running.send_requests().await;
            }
            running.perform(effect).await;
        }
        running.send_requests().await;
        if running.conversation.machine.with(|m| m.is_closed()) {
            // Dropping the connection to the queue manager backs out what was not committed.
            return running.conversation.frames;
        }
        input = running.next().await;
    }
}

fn failed(ask: AskId, failure: Failure) -> Answering {
    std::future::ready((ask, Err(failure))).boxed()
}

/// As a function, so that no timer is made unless it is awaited.
async fn memory_poll() {
    tokio::time::sleep(MEMORY_POLL_INTERVAL).await;
}

impl Running {
    async fn next(&mut self) -> ReceiverInput {
        if let Some(ended) = self.ended.take() {
            return ended;
        }
        loop {
            let clock = self.conversation.connection.queue_manager().clock();
            let timer = self
                .timers
                .iter()
                .min_by_key(|(_, at)| **at)
                .map(|(t, at)| (*t, *at));
            let at = timer.map(|(_, at)| at);
            let wakeup = async {
                match at {
                    Some(at) => tokio::time::sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            let machine = &self.conversation.machine;
            let is_held = !self.held.is_empty();
            let reading = self.connected && !is_held && machine.with(|m| m.wants_frames());
            tokio::select! {
                Some(input) = self.conversation.inputs.recv() => {
                    self.is_stopping = true;
                    self.send_requests().await;
                    return input;
                }
                () = memory_poll(), if is_held => self.send_requests().await,
                Some((ask, result)) = self.answers.next(), if !self.answers.is_empty() => {
                    if let Some(asked) = self.asked.remove(&ask) {
                        asked.answered();
                    }
                    return ReceiverInput::Answered { ask, result };
                }
                frame = self.conversation.frames.next(), if reading => {
                    if let Some(input) = self.gather(frame, clock.now()).await {
                        return input;
                    }
                }
                () = wakeup => {
                    if let Some((timer, _)) = timer {
                        self.timers.remove(&timer);
                        return ReceiverInput::TimerFired(timer);
                    }
                }
            }
        }
    }

    /// This frame and those that are here already.
    async fn gather(&mut self, first: Received, now: Timestamp) -> Option<ReceiverInput> {
        let (mut frames, mut bytes) = (Vec::new(), 0);
        let mut next = Some(first);
        while let Some(received) = next {
            match self.frame(received, now).await {
                Ok(Some(frame)) => {
                    bytes += frame.data_length();
                    frames.push(frame);
                }
                // More of it comes.
                Ok(None) => {}
                Err(text) => {
                    self.connected = false;
                    self.ended = Some(ReceiverInput::Disconnected { text });
                    break;
                }
            }
            let enough = frames.len() >= GATHER_MAX || bytes >= GATHER_BYTES_MAX;
            next = if enough {
                None
            } else {
                self.conversation.frames.next().now_or_never()
            };
        }
        if frames.is_empty() {
            return self.ended.take();
        }
        Some(ReceiverInput::FramesReceived(frames))
    }

    /// A frame of the machine, if this one of the wire completes one; or how the connection ended.
    async fn frame(
        &mut self,
        received: Received,
        now: Timestamp,
    ) -> Result<Option<SenderFrame>, String> {
        match received {
            Some(Ok(mut frame)) => {
                let counter = &self.conversation.machine.frames_received;
                counter.fetch_add(1, Ordering::Relaxed);
                self.conversation.translator.read_names(&mut frame);
                let mut frame = self.conversation.assembler.receive(frame, now).await;
                if let Ok(Some(frame)) = &mut frame {
                    let directory = &mut self.conversation.directory;
                    self.conversation.translator.receive(frame, directory);
                    if let Some((destination, message)) = wire::message_of(frame) {
                        let handle = self.conversation.connection.queue_manager();
                        let authority = &self.conversation.authority;
                        authority.record_putter(handle, destination, &mut message.descriptor, now);
                    }
                }
                frame.map_err(|error| {
                    let text = error.to_string();
                    error!(id = "AMQ9207E", "a partner sent a malformed frame: {text}");
                    let close = Close::new(CloseReason::ProtocolError, text.clone());
                    let close = wire::receiver_to_wire(ReceiverFrame::Close(close));
                    // Who does not read learns it from the end of the stream.
                    drop(self.conversation.responses.try_send(Ok(close)));
                    text
                })
            }
            Some(Err(status)) => Err(wire::explain(&status)),
            None => Err("the partner closed the connection".to_owned()),
        }
    }

    fn waits_for_memory(&self, request: &Request) -> bool {
        let may_wait =
            self.connected && !self.is_stopping && !self.conversation.responses.is_closed();
        let room = self.conversation.connection.queue_manager().room();
        // The commit of the open batch waits for this small one.
        let is_awaited = self.has_open_batch
            && matches!(
                request,
                Request::PutReceived(request::PutReceived { begin: Some(_), .. })
            );
        may_wait && !is_awaited && room.holds_back(request)
    }

    /// Sends the held requests to the queue manager, up to the first that waits for memory. Commits in a row go together.
    async fn send_requests(&mut self) {
        let (mut asks, mut requests) = (Vec::new(), Vec::new());
        while (self.held.front()).is_some_and(|(_, request)| !self.waits_for_memory(request))
            && let Some((ask, request)) = self.held.pop_front()
        {
            match request {
                Request::Begin(_)
                | Request::PutReceived(request::PutReceived { begin: Some(_), .. }) => {
                    self.has_open_batch = true;
                }
                Request::CommitReceived(_) | Request::BackOut(_) => {
                    self.has_open_batch = false;
                }
                _ => {}
            }
            let queue_manager = self.conversation.connection.queue_manager();
            match self.conversation.authority.admit(queue_manager, request) {
                Ok(request) => {
                    asks.push(ask);
                    requests.push(request);
                }
                Err(failure) => self.answers.push(failed(ask, failure)),
            }
            // Puts may be slowed, and what is before them must not wait for that.
            let is_commit = |(_, next): &(_, Request)| matches!(next, Request::CommitReceived(_));
            if !self.held.front().is_some_and(is_commit) {
                self.start(std::mem::take(&mut asks), std::mem::take(&mut requests))
                    .await;
            }
        }
    }

    async fn start(&mut self, asks: Vec<AskId>, requests: Vec<Request>) {
        if requests.is_empty() {
            return;
        }
        let changes_numbers = requests.iter().any(|request| {
            matches!(
                request,
                Request::OpenReceiver(_) | Request::CommitReceived(_)
            )
        });
        let _passage = if changes_numbers {
            Some(self.conversation.gate.pass().await)
        } else {
            None
        };
        match self.conversation.connection.start_together(requests).await {
            Ok(started) => {
                for (ask, (asked, answer)) in asks.into_iter().zip(started) {
                    self.asked.insert(ask, asked);
                    let answer = async move { (ask, answer.await.unwrap_or(Err(stopping()))) };
                    self.answers.push(answer.boxed());
                }
            }
            Err(failure) => {
                for ask in asks {
                    self.answers.push(failed(ask, failure.clone()));
                }
            }
        }
    }

    async fn perform(&mut self, effect: ReceiverEffect) {
        match effect {
            ReceiverEffect::Send(frame) => {
                ferrymq_store::crash_point("channel.before_confirm");
                if let ReceiverFrame::BindAccepted(accepted) = &frame {
                    let packing = self.conversation.machine.packing();
                    packing.begin(accepted.message_compression, accepted.message_length_max);
                }
                let details = self.conversation.machine.with(|m| m.details());
                let frame = Ok(pb::RunResponse {
                    details: Some(wire_details::to_wire(details)),
                    ..wire::receiver_to_wire(frame)
                });
                let responses = &self.conversation.responses;
                let sent = tokio::time::timeout(SEND_TIMEOUT, responses.send(frame));
                // A connection that is gone shows as the end of the frames that come in.
                if sent.await.is_err() {
                    // What the sender was not told it learns when it binds again.
                    self.conversation.responses = mpsc::channel(1).0;
                    let text = "the partner is not reading responses".to_owned();
                    self.ended = Some(ReceiverInput::Disconnected { text });
                    self.connected = false;
                }
                let counter = &self.conversation.machine.frames_sent;
                counter.fetch_add(1, Ordering::Relaxed);
                ferrymq_store::crash_point("channel.after_confirm");
            }
            ReceiverEffect::Disconnect => self.connected = false,
            ReceiverEffect::Ask { ask, request } => self.held.push_back((ask, request)),
            ReceiverEffect::SetTimer { timer, at } => {
                let clock = self.conversation.connection.queue_manager().clock();
                self.timers.insert(timer, clock.instant(at));
            }
            ReceiverEffect::CancelTimer { timer } => {
                self.timers.remove(&timer);
            }
            ReceiverEffect::StateChanged(state) => events::follow(
                &self.conversation.machine,
                self.conversation.connection.queue_manager(),
                state,
            ),
            ReceiverEffect::Report(event) => {
                self.conversation.machine.note(&event);
                let status = self.conversation.machine.get().mca;
                report(
                    self.conversation.connection.queue_manager().name(),
                    &status.channel,
                    &status.connection_name,
                    &event,
                );
            }
        }
    }
}
