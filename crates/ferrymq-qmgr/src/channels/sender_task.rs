//! Runs one sending channel: performs the effects of its machine, in their order, and adds nothing.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ferrymq_authority::PeerPattern;
use ferrymq_channel::{
    Address, Answer, AskId, Caller, ChannelState, ReceiverDetails, ReceiverFrame, SenderEffect,
    SenderFrame, SenderInput, SenderMca, SenderTimer,
};
use ferrymq_objects::ChannelBase;
use ferrymq_proto::channel_v1 as pb;
use ferrymq_proto::channel_v1::channel_client::ChannelClient;
use ferrymq_tls::ServerRule;
use ferrymq_transport::{ConnectError, Target};
use ferrymq_types::{ChannelName, Timestamp};
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use tracing::error;

use crate::channel_tls;
use crate::channels::late_settlements::{LateSettlements, Requests};
use crate::channels::locator::{Destination, Locator};
use crate::channels::partner_name::{CurrentDirectory, Partners};
use crate::channels::return_names;
use crate::channels::unsent::Unsent;
use crate::channels::{
    ChannelInitiator, ConnectionStatus, EPOCH_KEY, Packing, Shown, Status as _, events,
    failure_history, health, report, wire, wire_details,
};
use crate::connections::Connections;
use crate::engine_thread::handle::{Asked, Connection, QueueManagerHandle, stopping};
use crate::host::Host;
use crate::text::with_causes;

/// How long connecting and the TLS handshake may take.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Frames between the machine and the wire.
pub(super) const FRAMES_MAX: usize = 64;

/// Opens connections to partners.
#[derive(Debug, Clone)]
pub(crate) struct Dialer {
    pub(crate) host: Arc<Host>,
    pub(crate) connections: Arc<Connections>,
    /// The queue manager whose channels it connects.
    pub(crate) handle: QueueManagerHandle,
    pub(crate) partners: Arc<Partners>,
}

/// A conversation's stream.
pub(crate) struct Link {
    pub(crate) send: mpsc::Sender<pb::RunRequest>,
    pub(crate) receive: Streaming<pb::RunResponse>,
    /// Subject of the partner's certificate; empty without TLS.
    pub(crate) peer: String,
    pub(crate) status: ConnectionStatus,
    /// The connection, if it was made here.
    pub(crate) connection: Option<ferrymq_transport::Connection>,
}

/// What comes in of a conversation, and over which connection, if that was made here.
type Incoming<'a> = (
    &'a mut Streaming<pb::RunResponse>,
    Option<&'a ferrymq_transport::Connection>,
);

impl Link {
    /// What goes out and what comes in, for who waits for both.
    fn halves(&mut self) -> (&mpsc::Sender<pb::RunRequest>, Incoming<'_>) {
        (&self.send, (&mut self.receive, self.connection.as_ref()))
    }
}

/// A requester at the door, and its connection.
pub(crate) struct Call {
    pub(crate) caller: Caller,
    pub(crate) link: Link,
}

/// Why there is no conversation.
pub(super) struct DialError {
    pub(super) text: String,
    pub(super) refused: bool,
}

impl DialError {
    pub(super) fn unreachable(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            refused: false,
        }
    }

    fn refused(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            refused: true,
        }
    }

    pub(super) fn from_connect(error: ConnectError) -> Self {
        let refused = match &error {
            ConnectError::PeerRefused { .. } | ConnectError::Tls { .. } => true,
            ConnectError::Unreachable { .. }
            | ConnectError::PlainText { .. }
            | ConnectError::Timeout { .. } => false,
        };
        Self {
            text: with_causes(&error),
            refused,
        }
    }
}

impl Dialer {
    /// Connects, with TLS where the channel asks for it.
    pub(super) async fn connect(
        &self,
        address: &Address,
        channel: &ChannelBase,
    ) -> Result<ferrymq_transport::Connection, DialError> {
        let tls = self.client_tls(channel)?;
        let target = Target {
            host: address.host.clone(),
            port: address.port,
        };
        self.connections
            .connect(target, tls.as_ref(), CONNECT_TIMEOUT)
            .await
            .map_err(DialError::from_connect)
    }

    async fn dial(self, address: Address, locator: Locator) -> Result<Link, DialError> {
        let connection = locator.connect(&address).await?;
        let (send, frames) = mpsc::channel(FRAMES_MAX);
        let mut client = ChannelClient::new(connection.channel())
            .max_decoding_message_size(wire::FRAME_BYTES_MAX)
            .max_encoding_message_size(wire::FRAME_BYTES_MAX);
        let mut request = tonic::Request::new(ReceiverStream::new(frames));
        request
            .metadata_mut()
            .insert(EPOCH_KEY, self.handle.epoch().into());
        let stream = tokio::time::timeout(CONNECT_TIMEOUT, client.run(request))
            .await
            .map_err(|_| DialError::unreachable(format!("{address}: no answer")))?
            .map_err(|status| match connection.failure() {
                // With TLS 1.3 the partner's refusal of our certificate comes with the first call.
                Some(error) => DialError::from_connect(error),
                None => DialError::unreachable(format!("{address}: {}", wire::explain(&status))),
            })?;
        let (peer, status) = server_status(&connection);
        Ok(Link {
            send,
            receive: stream.into_inner(),
            peer,
            status,
            connection: Some(connection),
        })
    }

    /// Whether a partner's CA is trusted for the channel. Such a partner may claim any name and id.
    pub(super) fn is_partner_channel(&self, channel: &ChannelName) -> bool {
        let tls = self.connections.tls();
        tls.is_some_and(|tls| tls.current().is_partner_channel(channel.as_str()))
    }

    /// SSLCIPH asks for TLS; SSLPEER says who the server must be.
    fn client_tls(
        &self,
        channel: &ChannelBase,
    ) -> Result<Option<ferrymq_tls::ClientTls>, DialError> {
        ferrymq_authority::check_channel_enforceable(&self.handle.objects(), channel)
            .map_err(|restriction| DialError::refused(restriction.to_string()))?;
        let pattern = PeerPattern::parse_attribute(&channel.ssl_peer_name)
            .map_err(|error| DialError::refused(format!("invalid SSLPEER: {error}")))?;
        if channel.ssl_cipher.is_empty() {
            return match pattern {
                None => Ok(None),
                Some(_) => Err(DialError::refused(
                    "SSLPEER needs TLS, but SSLCIPH is blank; set SSLCIPH or clear SSLPEER",
                )),
            };
        }
        let tls = self.connections.tls().ok_or_else(|| {
            DialError::refused("SSLCIPH requires TLS, but [tls] is not configured on this node")
        })?;
        let rule = match pattern {
            Some(pattern) => ServerRule::Name(pattern),
            None if channel.is_automatic() => ServerRule::HostName,
            None => ServerRule::AnyTrusted,
        };
        channel_tls::client(&tls.current(), &self.handle.objects(), channel, rule)
            .map(Some)
            .map_err(DialError::refused)
    }
}

/// Who was reached: the subject of its certificate, empty without TLS, and what displays show of the connection.
pub(super) fn server_status(
    connection: &ferrymq_transport::Connection,
) -> (String, ConnectionStatus) {
    let server = connection.server();
    let certificate = server.certificate.as_ref();
    let subject = certificate.map(|c| c.subject.to_string());
    let issuer = certificate.map(|c| c.issuer.to_string());
    let status = ConnectionStatus {
        local_address: server.local_address,
        cipher_suite: server.cipher_suite,
        issuer: issuer.unwrap_or_default(),
        user: String::new(),
        activity: connection.activity(),
    };
    (subject.unwrap_or_default(), status)
}

/// One sending channel.
pub(crate) struct SenderTask {
    pub(crate) machine: Arc<Shown<SenderMca>>,
    pub(crate) connection: Connection,
    pub(crate) dialer: Dialer,
    /// Weak: the initiator owns this task.
    pub(crate) initiator: Weak<ChannelInitiator>,
    /// From operators, triggers and definitions.
    pub(crate) inputs: mpsc::UnboundedReceiver<SenderInput>,
    /// From requesters. Without them the task ends when its machine is at rest.
    pub(crate) calls: mpsc::Receiver<Call>,
    /// While this is set, the machine gets no input. If it is dropped then, the task ends.
    pub(crate) is_closed: watch::Receiver<bool>,
}

type Answering = BoxFuture<'static, (AskId, Answer)>;

/// What the machine waits for.
struct Running {
    task: SenderTask,
    timers: BTreeMap<SenderTimer, Instant>,
    answers: FuturesUnordered<Answering>,
    asked: BTreeMap<AskId, Asked>,
    settlements: LateSettlements,
    dialing: Option<BoxFuture<'static, Result<Link, DialError>>>,
    link: Option<Link>,
    /// The receiver of the latest bind is outside this cluster.
    is_outside: bool,
    /// Of the latest connection that was made here.
    locator: Option<Locator>,
    /// Ends when a replicated partner has failed over.
    takeover: Option<BoxFuture<'static, ()>>,
    /// The partner's successor is ready, so the next retry does not wait.
    retries_at_once: bool,
    /// What the connection has no room for. Until it has, answers of the queue manager wait, so that no more is taken from the
    /// transmission queue; the partner, who is slow or dead, is the machine's to judge.
    unsent: Unsent,
    directory: CurrentDirectory,
    /// The connection takes nothing any more: what the partner said last comes until then.
    ends: Option<Instant>,
    /// Fast messages that were lost with a connection, and that the machine does not know of yet.
    lost: usize,
    /// Connections that are over here: what was sent last is still being read.
    leaving: FuturesUnordered<BoxFuture<'static, ()>>,
    /// The connection of the requester that called last, until it is taken.
    called: Option<Link>,
    /// The channel initiator takes no more calls for it: the definition is gone, or the node stops.
    released: bool,
}

impl SenderTask {
    /// Runs until it is released and at rest.
    pub(crate) async fn run(self) {
        let mut running = Running {
            directory: CurrentDirectory::new(self.dialer.clone()),
            task: self,
            timers: BTreeMap::new(),
            answers: FuturesUnordered::new(),
            asked: BTreeMap::new(),
            settlements: LateSettlements::default(),
            dialing: None,
            link: None,
            is_outside: true,
            locator: None,
            takeover: None,
            retries_at_once: false,
            unsent: Unsent::default(),
            ends: None,
            lost: 0,
            leaving: FuturesUnordered::new(),
            called: None,
            released: false,
        };
        while let Some(input) = running.next().await {
            let mut effects = Vec::new();
            let (now, (fast_use_changed, perhaps_lost)) = {
                // Nobody can close the sender until the machine has handled the input.
                let Ok(_open) = running.task.is_closed.wait_for(|it| !it).await else {
                    break;
                };
                let now = running.task.connection.queue_manager().clock().now();
                let machine = &running.task.machine;
                if matches!(input, SenderInput::TimerFired(_)) {
                    let at = machine.last_activity(now);
                    machine.with(|m| m.note_activity(at));
                }
                let changes = machine.with(|m| {
                    let (carried, before) = (m.carries_fast(), m.fast_perhaps_lost());
                    m.handle(now, input, &mut effects);
                    (m.carries_fast() != carried, m.fast_perhaps_lost() - before)
                });
                (now, changes)
            };
            if fast_use_changed && let Some(initiator) = running.task.initiator.upgrade() {
                initiator.fast_use_changed();
            }
            running.warn_of_unconfirmed(perhaps_lost, "the partner restarted without its count");
            for effect in effects {
                if !may_precede_settlement(&effect) {
                    let requests = running.settlements.take();
                    running.ask(requests).await;
                }
                running.perform(effect, now).await;
            }
        }
        let unconfirmed = running.task.machine.with(|m| m.unconfirmed_fast());
        running.warn_of_unconfirmed(unconfirmed, "the partner has not confirmed them");
    }
}

impl Running {
    async fn next(&mut self) -> Option<SenderInput> {
        loop {
            if self.lost > 0 {
                let fast = std::mem::take(&mut self.lost);
                return Some(SenderInput::Unsent { fast });
            }
            let is_idle =
                self.leaving.is_empty() && self.answers.is_empty() && self.task.inputs.is_empty();
            if self.released && self.at_rest() && is_idle {
                return None;
            }
            let timer = self
                .timers
                .iter()
                .min_by_key(|(_, at)| **at)
                .map(|(t, at)| (*t, *at));
            let at = timer.map(|(_, at)| at);
            let waits = !self.unsent.is_empty();
            let (send, incoming) = self.link.as_mut().map(Link::halves).unzip();
            tokio::select! {
                Some(input) = self.task.inputs.recv() => return Some(input),
                call = self.task.calls.recv(), if !self.released => match call {
                    Some(call) => {
                        self.called = Some(call.link);
                        return Some(SenderInput::Called(call.caller));
                    }
                    None => self.released = true,
                },
                Some((ask, result)) = self.answers.next(), if !waits && !self.answers.is_empty() => {
                    if let Some(asked) = self.asked.remove(&ask) {
                        asked.answered();
                    }
                    return Some(SenderInput::Answered { ask, result });
                }
                dialed = maybe(&mut self.dialing) => {
                    self.dialing = None;
                    return Some(match dialed {
                        Ok(link) => {
                            let peer = link.peer.clone();
                            self.task.machine.connected(link.status.clone());
                            self.watch_partner(link.connection.clone());
                            self.link = Some(link);
                            SenderInput::Connected { peer }
                        }
                        Err(DialError { text, refused }) => {
                            SenderInput::ConnectFailed { text, refused }
                        }
                    });
                }
                () = maybe(&mut self.takeover) => return Some(self.partner_moved()),
                Some(()) = self.leaving.next(), if !self.leaving.is_empty() => {}
                has_room = room(send), if waits && self.ends.is_none() => {
                    if has_room {
                        self.hand_on();
                    } else {
                        self.ends = Some(Instant::now() + wire::LAST_WORDS_MAX);
                    }
                }
                () = reached(self.settlements.due()) => {
                    let requests = self.settlements.expire(Instant::now());
                    self.ask(requests).await;
                }
                () = reached(self.ends) => {
                    self.hang_up();
                    let text = "the connection no longer accepts data".to_owned();
                    return Some(SenderInput::Disconnected { text });
                }
                frame = receive(incoming) => {
                    let counter = &self.task.machine.frames_received;
                    counter.fetch_add(1, Ordering::Relaxed);
                    if let Ok((ReceiverFrame::BindAccepted(accepted), _)) = &frame {
                        let length_max = accepted.message_length_max;
                        let packing = self.task.machine.packing();
                        packing.begin(accepted.message_compression, length_max);
                        let channel = self.task.machine.get().mca.channel;
                        let (name, id) = (&accepted.queue_manager, accepted.queue_manager_id);
                        let dialer = &self.task.dialer;
                        self.is_outside = !dialer.check_partner_name(&channel, name, id)
                            || dialer.is_partner_channel(&channel);
                    }
                    return Some(match frame {
                        Ok((frame, details)) => {
                            self.task.machine.with(|m| m.note_details(details));
                            SenderInput::FrameReceived(frame)
                        }
                        Err(text) => {
                            self.hang_up();
                            SenderInput::Disconnected { text }
                        }
                    });
                }
                () = reached(at) => {
                    if let Some((timer, _)) = timer {
                        self.timers.remove(&timer);
                        return Some(SenderInput::TimerFired(timer));
                    }
                }
            }
        }
    }

    fn warn_of_unconfirmed(&self, count: u64, cause: &str) {
        if count > 0 {
            let channel = self.task.machine.get().mca.channel;
            let qmgr = self.task.connection.queue_manager().name();
            super::fast_counts::warn_of_doubt(qmgr, &channel, Some(count), cause);
        }
    }

    fn dial(&mut self, address: Address) {
        let destination = self.task.machine.with(|m| Destination {
            channel: m.config().channel.base.clone(),
            addresses: m.config().addresses.clone(),
            partner: m.required_partner().cloned(),
            is_requester: false,
        });
        let dialer = self.task.dialer.clone();
        let locator = Locator::new(dialer.clone(), destination, self.locator.take());
        self.dialing = Some(dialer.dial(address, locator.clone()).boxed());
        self.locator = Some(locator);
    }

    fn watch_partner(&mut self, current: Option<ferrymq_transport::Connection>) {
        self.takeover = self
            .locator
            .clone()
            .map(|locator| locator.takeover(current).boxed());
    }

    /// Leaves the former active replica, or ends the wait for the next retry.
    fn partner_moved(&mut self) -> SenderInput {
        if self.hang_up().is_some() {
            self.retries_at_once = true;
            let text = "another replica of the partner has taken over".to_owned();
            return SenderInput::Disconnected { text };
        }
        self.timers.remove(&SenderTimer::Retry);
        SenderInput::TimerFired(SenderTimer::Retry)
    }

    fn at_rest(&self) -> bool {
        match self.task.machine.with(|m| m.state()) {
            ChannelState::Inactive | ChannelState::Stopped | ChannelState::Retrying => true,
            ChannelState::Starting
            | ChannelState::Binding
            | ChannelState::Requesting
            | ChannelState::Running
            | ChannelState::Paused
            | ChannelState::Stopping => false,
        }
    }

    async fn perform(&mut self, effect: SenderEffect, now: Timestamp) {
        match effect {
            SenderEffect::Connect { address } => {
                self.leave();
                self.retries_at_once = false;
                self.dial(address);
            }
            SenderEffect::TakeCall => {
                self.leave();
                self.locator = None;
                let call = self.called.take();
                let call = call.ok_or_else(|| DialError::unreachable("the requester disconnected"));
                self.dialing = Some(std::future::ready(call).boxed());
            }
            SenderEffect::EndCall(close) => {
                if let Some(link) = self.called.take() {
                    for frame in
                        wire::sender_to_wire(SenderFrame::Close(close), now, &Packing::default())
                    {
                        // It is the first one. A failure means that the requester is gone.
                        drop(link.send.try_send(frame));
                    }
                }
            }
            SenderEffect::Send(mut frame) => {
                if let (SenderFrame::Bind(bind), Some(locator)) = (&mut frame, &self.locator) {
                    bind.partner = bind.partner.take().or_else(|| locator.partner());
                }
                if self.is_outside
                    && let Some((_, message)) = wire::message_of(&mut frame)
                {
                    failure_history::withhold(&mut message.descriptor);
                    super::internal_properties::withhold(&mut message.descriptor);
                }
                ferrymq_store::crash_point("channel.before_send");
                if self.link.is_some() {
                    if let SenderFrame::Bind(bind) = frame {
                        let count = self.task.machine.with(|m| m.fast_count());
                        self.unsent.push_bind(bind, count);
                    } else {
                        let packing = self.task.machine.packing();
                        let names = return_names::to_wire(&frame, &mut self.directory);
                        self.unsent.push(frame, names, now, packing).await;
                    }
                    self.hand_on();
                }
                ferrymq_store::crash_point("channel.after_send");
            }
            SenderEffect::Disconnect => {
                self.dialing = None;
                self.leave();
            }
            SenderEffect::Ask(requests) => {
                let requests = self.settlements.pass(requests, Instant::now());
                self.ask(requests).await;
            }
            // Dropping it cancels; an answer that is under way still comes.
            SenderEffect::Cancel { ask } => drop(self.asked.remove(&ask)),
            SenderEffect::SetTimer { timer, at } => {
                let is_due =
                    timer == SenderTimer::Retry && std::mem::take(&mut self.retries_at_once);
                let at = if is_due { now } else { at };
                self.timers.insert(timer, crate::clock::timer(now, at));
            }
            SenderEffect::CancelTimer { timer } => {
                self.timers.remove(&timer);
            }
            SenderEffect::StateChanged(state) => {
                if state == ChannelState::Retrying {
                    self.watch_partner(None);
                } else if self.link.is_none() {
                    self.takeover = None;
                }
                events::follow(
                    &self.task.machine,
                    self.task.connection.queue_manager(),
                    state,
                );
                let name = self
                    .task
                    .machine
                    .with(|m| m.config().channel.base.name.clone());
                if let Some(initiator) = self.task.initiator.upgrade() {
                    initiator.state_changed(&name, state);
                }
                if let Some(health) = health(state) {
                    let queue_manager = self.task.connection.queue_manager();
                    queue_manager.channel_changed(name, health);
                }
            }
            SenderEffect::Report(event) => {
                self.task.machine.note(&event);
                let status = self.task.machine.get().mca;
                let queue_manager = self.task.connection.queue_manager();
                events::not_converted(queue_manager, &status, &event);
                report(
                    queue_manager.name(),
                    &status.channel,
                    &status.connection_name,
                    &event,
                );
            }
        }
    }

    async fn ask(&mut self, requests: Requests) {
        if requests.is_empty() {
            return;
        }
        let (asks, requests): (Vec<_>, Vec<_>) = requests.into_iter().unzip();
        match self.task.connection.start_together(requests).await {
            Ok(started) => {
                for (ask, (asked, answer)) in asks.into_iter().zip(started) {
                    self.asked.insert(ask, asked);
                    let answer = answer.map(move |a| (ask, a.unwrap_or(Err(stopping()))));
                    self.answers.push(answer.boxed());
                }
            }
            Err(failure) => {
                for ask in asks {
                    let failed = std::future::ready((ask, Err(failure.clone())));
                    self.answers.push(failed.boxed());
                }
            }
        }
    }

    /// Gives the connection what it has room for.
    fn hand_on(&mut self) {
        if let Some(link) = &self.link {
            let count = self.unsent.hand_on(&link.send);
            let counter = &self.task.machine.frames_sent;
            counter.fetch_add(count, Ordering::Relaxed);
        }
    }

    /// The connection is over.
    fn hang_up(&mut self) -> Option<Link> {
        self.ends = None;
        self.takeover = None;
        self.lost = self.lost.saturating_add(self.unsent.give_up());
        self.link.take()
    }

    /// Ends the connection behind what it took.
    fn leave(&mut self) {
        if let Some(link) = self.hang_up() {
            let Link {
                send,
                receive,
                connection,
                ..
            } = link;
            drop(send);
            let read = wire::read_out(receive);
            let left = read.map(move |()| drop(connection));
            self.leaving.push(left.boxed());
        }
    }
}

/// Whether an effect belongs to the steady flow of batches. A late settlement is made before any other.
const fn may_precede_settlement(effect: &SenderEffect) -> bool {
    matches!(
        effect,
        SenderEffect::Ask(_)
            | SenderEffect::Send(
                SenderFrame::Message(_) | SenderFrame::Fast(_) | SenderFrame::BatchEnd(_)
            )
            | SenderEffect::SetTimer { .. }
            | SenderEffect::CancelTimer { .. }
    )
}

/// Waits until a time that may be set.
async fn reached(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at).await,
        None => std::future::pending().await,
    }
}

/// Waits until the connection takes another frame; `false` if it never will.
async fn room(send: Option<&mpsc::Sender<pb::RunRequest>>) -> bool {
    match send {
        Some(send) => send.reserve().await.is_ok(),
        None => std::future::pending().await,
    }
}

/// What a future that may be there gives; without one nothing, for ever.
pub(super) async fn maybe<T>(future: &mut Option<BoxFuture<'static, T>>) -> T {
    match future {
        Some(future) => future.await,
        None => std::future::pending().await,
    }
}

/// The next frame of the partner, or how the connection ended.
async fn receive(
    incoming: Option<Incoming<'_>>,
) -> Result<(ReceiverFrame, ReceiverDetails), String> {
    let Some((frames, connection)) = incoming else {
        return std::future::pending().await;
    };
    match frames.next().await {
        Some(Ok(frame)) => {
            let details = wire_details::from_wire(frame.details.unwrap_or_default());
            let frame = wire::receiver_from_wire(frame).map_err(|error| {
                error!(id = "AMQ9207E", "a partner sent a malformed frame: {error}");
                error.to_string()
            })?;
            Ok((frame, details))
        }
        Some(Err(status)) => Err(match connection.and_then(|c| c.failure()) {
            Some(error) => with_causes(&error),
            None => wire::explain(&status),
        }),
        None => Err("the partner closed the connection".to_owned()),
    }
}
