//! Runs one sending channel: performs the effects of its machine, in their order, and adds nothing.

use std::collections::BTreeMap;
use std::future::{pending, ready};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use ferrymq_channel::{
    Address, BindAccepted, Caller, ChannelState, ReceiverFrame, SenderEffect, SenderFrame,
    SenderInput, SenderMca, SenderTimer,
};
use ferrymq_engine::ChannelHealth;
use ferrymq_proto::channel_v1 as pb;
use ferrymq_runtime::engine_thread::handle::Connection;
use ferrymq_types::{ChannelName, Timestamp};
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use tracing::error;

use super::dialer::{CONNECT_TIMEOUT, DialError, Dialer, client, server_status};
use super::fast_counts::warn_of_doubt;
use super::late_settlements::LateSettlements;
use super::locator::{Destination, Locator};
use super::partner_name::CurrentDirectory;
use super::unsent::Unsent;
use super::waits::{Asks, finished, next_timer, reached};
use super::{
    ChannelInitiator, ConnectionStatus, EPOCH_KEY, Shown, events, failure_history,
    internal_properties, is_idle, return_names, wire,
};

/// A conversation's stream.
pub struct Link {
    pub send: mpsc::Sender<pb::RunRequest>,
    pub receive: Streaming<pb::RunResponse>,
    /// Subject of the partner's certificate; empty without TLS.
    pub peer: String,
    pub status: ConnectionStatus,
    /// The connection, if it was made here.
    pub connection: Option<ferrymq_transport::Connection>,
}

/// A requester that calls, and its connection.
pub struct Call {
    pub caller: Caller,
    pub link: Link,
}

/// One sending channel.
pub(crate) struct SenderTask {
    pub(crate) machine: Arc<Shown<SenderMca>>,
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

/// The task, and what its machine waits for.
struct Running {
    task: SenderTask,
    name: ChannelName,
    connection: Connection,
    directory: CurrentDirectory,
    timers: BTreeMap<SenderTimer, Instant>,
    asks: Asks,
    settlements: LateSettlements,
    network: Network,
    /// The channel initiator takes no more calls for it: the definition is gone, or the node stops.
    released: bool,
}

/// The connections to the partner.
#[derive(Default)]
struct Network {
    dialing: Option<BoxFuture<'static, Result<Link, DialError>>>,
    link: Option<Link>,
    /// The receiver of the latest bind belongs to this cluster.
    is_inside: bool,
    /// Of the latest connection that was made here.
    locator: Option<Locator>,
    /// Ends when a replicated partner has failed over.
    takeover: Option<BoxFuture<'static, ()>>,
    /// The partner's successor is ready, so the next retry does not wait.
    retries_at_once: bool,
    /// What the connection has no room for. Until it has, answers of the queue manager wait, so that no more is taken from the
    /// transmission queue. The machine decides whether the partner is slow or dead.
    unsent: Unsent,
    /// The connection takes nothing any more: the partner's last frames are read until then.
    ends: Option<Instant>,
    /// Fast messages that were lost with a connection, and that the machine does not know of yet.
    lost: usize,
    /// Connections that are over here, whose last frames the partner is still reading.
    leaving: FuturesUnordered<BoxFuture<'static, ()>>,
    /// The connection of the requester that called last, until it is taken.
    called: Option<Link>,
}

impl SenderTask {
    /// Runs until it is released and at rest.
    pub(crate) async fn run(self) {
        let mut running = Running {
            name: self.machine.with(|m| m.config().channel.base.name.clone()),
            connection: self.dialer.handle.connect(),
            directory: CurrentDirectory::new(self.dialer.clone()),
            task: self,
            timers: BTreeMap::new(),
            asks: Asks::default(),
            settlements: LateSettlements::default(),
            network: Network::default(),
            released: false,
        };
        while let Some(input) = running.next().await {
            let Some((now, effects)) = running.handle(input).await else {
                break;
            };
            for effect in effects {
                if !may_precede_settlement(&effect) {
                    let requests = running.settlements.take();
                    running.asks.start(&running.connection, requests).await;
                }
                running.perform(effect, now).await;
            }
        }
        let unconfirmed = running.task.machine.with(|m| m.unconfirmed_fast());
        running.warn_of_unconfirmed(unconfirmed, "the partner has not confirmed them");
    }
}

impl Running {
    /// Hands an input to the machine. `None` if the sender was deleted while it was closed.
    async fn handle(&mut self, input: SenderInput) -> Option<(Timestamp, Vec<SenderEffect>)> {
        // Nobody can close the sender until the machine has handled the input.
        let open = self.task.is_closed.wait_for(|it| !it).await.ok()?;
        let (machine, now) = (&self.task.machine, self.task.dialer.handle.clock().now());
        if matches!(input, SenderInput::TimerFired(_)) {
            let at = machine.last_activity(now);
            machine.with(|m| m.note_activity(at));
        }
        let mut effects = Vec::new();
        let (fast_use_changed, perhaps_lost) = machine.with(|m| {
            let (carried, before) = (m.carries_fast(), m.fast_perhaps_lost());
            m.handle(now, input, &mut effects);
            (m.carries_fast() != carried, m.fast_perhaps_lost() - before)
        });
        drop(open);
        if fast_use_changed && let Some(initiator) = self.task.initiator.upgrade() {
            initiator.fast_use_changed();
        }
        self.warn_of_unconfirmed(perhaps_lost, "the partner restarted without its count");
        Some((now, effects))
    }

    async fn next(&mut self) -> Option<SenderInput> {
        loop {
            if let fast @ 1.. = std::mem::take(&mut self.network.lost) {
                return Some(SenderInput::Unsent { fast });
            }
            if self.released && self.is_at_rest() {
                return None;
            }
            let network = &mut self.network;
            let waits = !network.unsent.is_empty();
            let link = network.link.as_mut();
            let (send, incoming) = link
                .map(|it| (&it.send, (&mut it.receive, it.connection.as_ref())))
                .unzip();
            tokio::select! {
                Some(input) = self.task.inputs.recv() => return Some(input),
                call = self.task.calls.recv(), if !self.released => match call {
                    Some(call) => {
                        network.called = Some(call.link);
                        return Some(SenderInput::Called(call.caller));
                    }
                    None => self.released = true,
                },
                (ask, result) = self.asks.next(), if !waits => {
                    return Some(SenderInput::Answered { ask, result });
                }
                dialed = finished(&mut network.dialing) => return Some(self.dialed(dialed)),
                () = finished(&mut network.takeover) => return Some(self.partner_moved()),
                Some(()) = network.leaving.next() => {}
                has_room = room(send), if waits && network.ends.is_none() => {
                    if has_room {
                        self.hand_on();
                    } else {
                        network.ends = Some(Instant::now() + wire::LAST_WORDS_MAX);
                    }
                }
                () = reached(self.settlements.due()) => {
                    let requests = self.settlements.expire(Instant::now());
                    self.asks.start(&self.connection, requests).await;
                }
                () = reached(network.ends) => {
                    return Some(self.received(Err("the connection no longer accepts data".into())));
                }
                frame = receive(incoming) => return Some(self.received(frame)),
                timer = next_timer(&mut self.timers) => return Some(SenderInput::TimerFired(timer)),
            }
        }
    }

    fn is_at_rest(&self) -> bool {
        let state = self.task.machine.with(|m| m.state());
        (is_idle(state) || state == ChannelState::Retrying)
            && self.network.leaving.is_empty()
            && self.asks.is_empty()
            && self.task.inputs.is_empty()
    }

    fn dialed(&mut self, result: Result<Link, DialError>) -> SenderInput {
        match result {
            Ok(link) => {
                let peer = link.peer.clone();
                self.task.machine.connected(link.status.clone());
                self.network.watch_partner(link.connection.clone());
                self.network.link = Some(link);
                SenderInput::Connected { peer }
            }
            Err(DialError { text, refused }) => SenderInput::ConnectFailed { text, refused },
        }
    }

    fn received(&mut self, received: Result<(ReceiverFrame, Option<u64>), String>) -> SenderInput {
        let (frame, fast_received) = match received {
            Ok(received) => received,
            Err(text) => {
                self.network.hang_up();
                return SenderInput::Disconnected { text };
            }
        };
        if let ReceiverFrame::BindAccepted(accepted) = &frame {
            self.accepted(accepted);
        }
        let machine = &self.task.machine;
        machine.frames_received.fetch_add(1, Ordering::Relaxed);
        machine.with(|m| m.confirm_fast(fast_received));
        SenderInput::FrameReceived(frame)
    }

    fn accepted(&mut self, terms: &BindAccepted) {
        let (dialer, packing) = (&self.task.dialer, &self.task.machine.packing);
        packing.begin(terms.message_compression, terms.message_length_max);
        let (partner, id) = (&terms.queue_manager, terms.queue_manager_id);
        self.network.is_inside = dialer.check_partner_name(&self.name, partner, id)
            && !dialer.is_partner_channel(&self.name);
    }

    fn warn_of_unconfirmed(&self, count: u64, cause: &str) {
        if count > 0 {
            let qmgr = self.task.dialer.handle.name();
            warn_of_doubt(qmgr, &self.name, Some(count), cause);
        }
    }

    /// Leaves the former active replica, or ends the wait for the next retry.
    fn partner_moved(&mut self) -> SenderInput {
        if self.network.hang_up().is_some() {
            self.network.retries_at_once = true;
            let text = "another replica of the partner has taken over".to_owned();
            return SenderInput::Disconnected { text };
        }
        self.timers.remove(&SenderTimer::Retry);
        SenderInput::TimerFired(SenderTimer::Retry)
    }

    async fn perform(&mut self, effect: SenderEffect, now: Timestamp) {
        let (network, machine, handle) = (
            &mut self.network,
            &self.task.machine,
            &self.task.dialer.handle,
        );
        match effect {
            SenderEffect::Connect { address } => {
                let destination = machine.with(|m| Destination {
                    channel: m.config().channel.base.clone(),
                    addresses: m.config().addresses.clone(),
                    partner: m.required_partner().cloned(),
                    is_requester: false,
                });
                network.leave();
                network.retries_at_once = false;
                let (dialer, previous) = (self.task.dialer.clone(), network.locator.take());
                let locator = Locator::new(dialer, destination, previous);
                network.dialing = Some(dial(address, locator.clone(), handle.epoch()).boxed());
                network.locator = Some(locator);
            }
            SenderEffect::TakeCall => {
                network.leave();
                network.locator = None;
                let call = network.called.take();
                let call = call.ok_or_else(|| DialError::unreachable("the requester disconnected"));
                network.dialing = Some(ready(call).boxed());
            }
            SenderEffect::EndCall(close) => {
                if let Some(link) = network.called.take() {
                    // It is the first frame. A failure means that the requester is gone.
                    drop(link.send.try_send(wire::senders_close(close)));
                }
            }
            SenderEffect::Send(frame) => self.send(frame, now).await,
            SenderEffect::Disconnect => {
                network.dialing = None;
                network.leave();
            }
            SenderEffect::Ask(requests) => {
                let requests = self.settlements.pass(requests, Instant::now());
                self.asks.start(&self.connection, requests).await;
            }
            SenderEffect::Cancel { ask } => self.asks.cancel(ask),
            SenderEffect::SetTimer { timer, at } => {
                let is_due =
                    timer == SenderTimer::Retry && std::mem::take(&mut network.retries_at_once);
                let at = ferrymq_runtime::clock::timer(now, if is_due { now } else { at });
                self.timers.insert(timer, at);
            }
            SenderEffect::CancelTimer { timer } => drop(self.timers.remove(&timer)),
            SenderEffect::StateChanged(state) => {
                if state == ChannelState::Retrying {
                    network.watch_partner(None);
                } else if network.link.is_none() {
                    network.takeover = None;
                }
                events::follow(machine, handle, state);
                if let Some(initiator) = self.task.initiator.upgrade() {
                    initiator.state_changed(&self.name, state);
                }
                if let Some(health) = health(state) {
                    handle.channel_changed(self.name.clone(), health);
                }
            }
            SenderEffect::Report(event) => machine.report(handle, &event),
        }
    }

    async fn send(&mut self, mut frame: SenderFrame, now: Timestamp) {
        if let (SenderFrame::Bind(bind), Some(locator)) = (&mut frame, &self.network.locator) {
            bind.partner = bind.partner.take().or_else(|| locator.partner());
        }
        if !self.network.is_inside
            && let Some(routed) = wire::message_of(&mut frame)
        {
            failure_history::withhold(&mut routed.message.descriptor);
            internal_properties::withhold(&mut routed.message.descriptor);
        }
        ferrymq_store::crash_point("channel.before_send");
        if self.network.link.is_some() {
            let packing = &self.task.machine.packing;
            let names = return_names::to_wire(&frame, &mut self.directory);
            self.network.unsent.push(frame, names, now, packing).await;
            self.hand_on();
        }
        ferrymq_store::crash_point("channel.after_send");
    }

    /// Gives the connection what it has room for.
    fn hand_on(&mut self) {
        if let Some(link) = &self.network.link {
            let count = self.network.unsent.hand_on(&link.send);
            let counter = &self.task.machine.frames_sent;
            counter.fetch_add(count, Ordering::Relaxed);
        }
    }
}

impl Network {
    fn watch_partner(&mut self, current: Option<ferrymq_transport::Connection>) {
        self.takeover = self.locator.clone().map(|it| it.takeover(current).boxed());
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
            drop(link.send);
            let read = wire::read_out(link.receive, link.connection);
            self.leaving.push(read.boxed());
        }
    }
}

async fn dial(address: Address, locator: Locator, epoch: u64) -> Result<Link, DialError> {
    let connection = locator.connect(&address).await?;
    let (send, frames) = mpsc::channel(wire::FRAMES_MAX);
    let mut request = tonic::Request::new(ReceiverStream::new(frames));
    request.metadata_mut().insert(EPOCH_KEY, epoch.into());
    let stream = timeout(CONNECT_TIMEOUT, client(&connection).run(request))
        .await
        .map_err(|_| DialError::unreachable("no answer"))?
        .map_err(|status| DialError::of_call(&connection, &status))?;
    let (peer, status) = server_status(&connection);
    Ok(Link {
        send,
        receive: stream.into_inner(),
        peer,
        status,
        connection: Some(connection),
    })
}

/// What a new state of a sender says of it to those who choose between channels. One that starts is as it was before.
const fn health(state: ChannelState) -> Option<ChannelHealth> {
    match state {
        ChannelState::Inactive | ChannelState::Running => Some(ChannelHealth::Ready),
        ChannelState::Retrying => Some(ChannelHealth::Retrying),
        ChannelState::Stopped => Some(ChannelHealth::Stopped),
        _ => None,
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

/// Waits until the connection takes another frame; `false` if it never will.
async fn room(send: Option<&mpsc::Sender<pb::RunRequest>>) -> bool {
    match send {
        Some(send) => send.reserve().await.is_ok(),
        None => pending().await,
    }
}

/// The frames of a conversation, and their connection if that was made here.
type Incoming<'a> = (
    &'a mut Streaming<pb::RunResponse>,
    Option<&'a ferrymq_transport::Connection>,
);

/// The next frame of the partner with its count of fast messages, or how the connection ended.
async fn receive(incoming: Option<Incoming<'_>>) -> Result<(ReceiverFrame, Option<u64>), String> {
    let Some((frames, connection)) = incoming else {
        return pending().await;
    };
    match (frames.next().await, connection) {
        (Some(Ok(frame)), _) => wire::receiver_from_wire(frame).map_err(|error| {
            error!(id = "AMQ9207E", "a partner sent a malformed frame: {error}");
            error.to_string()
        }),
        (Some(Err(status)), Some(it)) => Err(DialError::of_call(it, &status).text),
        (Some(Err(status)), None) => Err(wire::explain(&status)),
        (None, _) => Err("the partner closed the connection".to_owned()),
    }
}
