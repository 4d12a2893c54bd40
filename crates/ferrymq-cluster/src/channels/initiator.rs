//! The channel initiator of a queue manager: runs the tasks that [`Initiator`] asks for, and knows their status.

mod closing;
mod commands;
mod empty_member;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use ferrymq_channel::{
    ChannelState, Close, CloseReason, Initiator, InitiatorEffect, ReceiverInput, RequesterMca,
    SenderConfig, SenderInput, SenderMca, StopMode, StopStatus,
};
use ferrymq_engine::{Failure, request};
use ferrymq_objects::QueueManager;
use ferrymq_runtime::engine_thread::handle::{Connection, QueueManagerHandle};
use ferrymq_runtime::events::Triggered;
use ferrymq_runtime::host::Host;
use ferrymq_runtime::ids;
use ferrymq_types::{ChannelName, QueueManagerName};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use tracing::error;

use crate::channels::fast_counts::FastCounts;
use crate::channels::receiver_gate::ReceiverGate;
use crate::channels::requester_task::{RequesterJob, RequesterTask};
use crate::channels::saved_state::SavedState;
use crate::channels::sender_task::SenderTask;
use crate::channels::totals::Totals;
use crate::channels::{Call, ConnectionStatus, Dialer, Instance, Shown, Status, is_idle};
pub use commands::{ChannelCommandError, Partner};

type Effects = Vec<(ChannelName, InitiatorEffect)>;

/// A sending channel's task, as the initiator sees it.
#[derive(Debug)]
struct Sender {
    inputs: mpsc::UnboundedSender<SenderInput>,
    calls: mpsc::Sender<Call>,
    status: Arc<Shown<SenderMca>>,
    is_closed: watch::Sender<bool>,
    task: JoinHandle<()>,
}

/// A requester's task, while it has no conversation.
#[derive(Debug)]
struct Requester {
    inputs: mpsc::UnboundedSender<RequesterJob>,
    status: Arc<dyn Status>,
}

/// A conversation with a sender elsewhere.
#[derive(Debug)]
struct Receiver {
    channel: ChannelName,
    inputs: mpsc::UnboundedSender<ReceiverInput>,
    status: Arc<dyn Status>,
}

#[derive(Debug)]
struct State {
    decisions: Initiator,
    senders: BTreeMap<ChannelName, Sender>,
    requesters: BTreeMap<ChannelName, Requester>,
    /// Tasks of senders that are asked to end, and how to hurry them.
    ending: Vec<(mpsc::UnboundedSender<SenderInput>, JoinHandle<()>)>,
    /// By a number of their own, since a channel may have several for a moment: an old one and its successor.
    receivers: BTreeMap<u64, Receiver>,
    next_receiver: u64,
    /// Of conversations that are over.
    past: Totals,
}

impl State {
    fn tell_requester(&self, channel: &ChannelName, job: RequesterJob) {
        if let Some(requester) = self.requesters.get(channel) {
            drop(requester.inputs.send(job));
        }
    }

    fn stop_receivers(&self, mode: StopMode, status: StopStatus) {
        for receiver in self.receivers.values() {
            let stop = ReceiverInput::StopRequested { mode, status };
            drop(receiver.inputs.send(stop));
        }
    }
}

/// The channel initiator of one queue manager.
#[derive(Debug)]
pub struct ChannelInitiator {
    handle: QueueManagerHandle,
    /// Its own requests to the engine.
    connection: Connection,
    dialer: Dialer,
    state: Mutex<State>,
    saved: SavedState,
    /// For its tasks.
    this: Weak<Self>,
    /// Held until a start or stop is stored, so that they are stored in the order in which they took effect.
    starting_or_stopping: tokio::sync::Mutex<()>,
    receiver_gate: Arc<ReceiverGate>,
    /// The senders to other members that had no record and no messages when this run began.
    began_empty: BTreeSet<ChannelName>,
    /// The index of the last command that the queue manager has.
    served: watch::Receiver<u64>,
}

/// Takes the conversation out of the displays when it ends.
#[derive(Debug)]
pub(crate) struct Registration {
    initiator: Arc<ChannelInitiator>,
    number: u64,
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut state = self.initiator.state();
        if let Some(receiver) = state.receivers.remove(&self.number) {
            let (status, mut effects) = (receiver.status.get().mca, Vec::new());
            state.decisions.conversation_ended(&status, &mut effects);
            self.initiator.perform(&mut state, effects);
            state.past.add(status);
        }
    }
}

impl ChannelInitiator {
    /// Reads which channels are stopped, and starts those that ran when the queue manager ended, or have batches in doubt.
    pub async fn start(
        host: Arc<Host>,
        handle: QueueManagerHandle,
        served: watch::Receiver<u64>,
    ) -> Result<Arc<Self>, Failure> {
        let dialer = Dialer {
            host,
            handle: handle.clone(),
            partners: Arc::default(),
        };
        let connection = handle.connect();
        let saved = Box::pin(SavedState::load(handle.connect())).await;
        let (rows, mut effects) = (connection.ask(request::ChannelRows).await?, Vec::new());
        dialer.partners.recover(&rows);
        let began_empty = Box::pin(empty_member::unused_senders(&connection, &rows)).await?;
        let decisions = Initiator::recover(handle.objects(), rows, &mut effects);
        for channel in decisions.stopped() {
            handle.instances().set_stopped(channel, true);
        }
        let state = State {
            decisions,
            senders: BTreeMap::new(),
            requesters: BTreeMap::new(),
            ending: Vec::new(),
            receivers: BTreeMap::new(),
            next_receiver: 0,
            past: Totals::default(),
        };
        let this = Arc::new_cyclic(|this| Self {
            handle,
            connection,
            dialer,
            state: Mutex::new(state),
            saved,
            this: this.clone(),
            starting_or_stopping: tokio::sync::Mutex::default(),
            receiver_gate: Arc::default(),
            began_empty,
            served,
        });
        this.perform(&mut this.state(), effects);
        Ok(this)
    }

    /// Waits until the queue manager has every change of the definitions that was acknowledged before this call. Without a majority
    /// of the nodes, it keeps those that it has.
    pub(super) async fn catch_up(&self) {
        let host = &self.dialer.host;
        if host.metadata().current().await.is_ok() {
            let (mut served, index) = (self.served.clone(), host.applied());
            drop(served.wait_for(|at| *at >= index).await);
        }
    }

    /// Follows triggers, and keeps the saved state current, until the engine has stopped.
    pub async fn follow(self: Arc<Self>, mut triggers: mpsc::UnboundedReceiver<Triggered>) {
        let following = async {
            while let Some(Triggered { queue, channel }) = triggers.recv().await {
                self.decide(|it, effects| it.triggered(&queue, channel, effects));
            }
        };
        tokio::select! {
            () = following => {}
            () = self.saved.keep_current() => {}
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Makes a decision, and performs its effects before the next one is made.
    fn decide<T>(&self, decide: impl FnOnce(&mut Initiator, &mut Effects) -> T) -> T {
        let (mut state, mut effects) = (self.state(), Vec::new());
        let result = decide(&mut state.decisions, &mut effects);
        self.perform(&mut state, effects);
        result
    }

    /// An input that cannot be sent is dropped: its task has ended, so the node is stopping.
    fn perform(&self, state: &mut State, effects: Effects) {
        for (channel, effect) in effects {
            match effect {
                InitiatorEffect::AddSender { config, is_stopped } => {
                    match self.spawn_sender(*config, is_stopped) {
                        Ok(sender) => drop(state.senders.insert(channel, sender)),
                        Err(failure) => self.report_unusable(&channel, &failure.reason),
                    }
                }
                InitiatorEffect::AddRequester(machine) => {
                    state
                        .requesters
                        .insert(channel, self.spawn_requester(*machine));
                }
                InitiatorEffect::Remove => {
                    // A requester ends without its inputs, and a sender without its calls once it is at rest.
                    state.requesters.remove(&channel);
                    if !self.handle.objects().has_channel(&channel) {
                        self.dialer.partners.release(&channel);
                    }
                    self.saved.note_change();
                    state.ending.retain(|(_, task)| !task.is_finished());
                    let sender = state.senders.remove(&channel);
                    state.ending.extend(sender.map(|it| (it.inputs, it.task)));
                }
                InitiatorEffect::Sender(input) => {
                    if let Some(sender) = state.senders.get(&channel) {
                        drop(sender.inputs.send(input));
                    }
                }
                InitiatorEffect::Requester(input) => {
                    state.tell_requester(&channel, RequesterJob::Input(input));
                }
                InitiatorEffect::CallAgain(ended) => {
                    state.tell_requester(&channel, RequesterJob::CallAgain(ended));
                }
                InitiatorEffect::Tell(request) => self.connection.tell(*request),
                InitiatorEffect::Invalid(error) => self.report_unusable(&channel, &error),
            }
        }
    }

    /// Makes a task for each new channel that can connect, tells the others what changed, ends those that are gone.
    pub(crate) fn definitions_changed(&self, objects: &Arc<QueueManager>) {
        self.state()
            .past
            .0
            .retain(|name, _| objects.has_channel(name));
        self.decide(|it, effects| {
            let stopped = it.stopped().clone();
            it.definitions_changed(objects.clone(), effects);
            for deleted in stopped.difference(it.stopped()) {
                self.handle.instances().set_stopped(deleted, false);
            }
        });
    }

    /// A sender or requester is in a new state.
    pub(super) fn state_changed(&self, channel: &ChannelName, state: ChannelState) {
        self.decide(|it, effects| it.state_changed(channel, state, effects));
        self.saved.note_change();
        if state == ChannelState::Stopped {
            self.reset_for_empty_member(channel);
        }
    }

    pub(crate) fn receiver_gate(&self) -> Arc<ReceiverGate> {
        self.receiver_gate.clone()
    }

    /// A sender has begun to carry fast messages, or has none left from an earlier run.
    pub(super) fn fast_use_changed(&self) {
        self.saved.note_change();
    }

    /// The last step of a clean stop. It waits for the engine at most for `limit`.
    pub(crate) async fn save_state(&self, limit: Duration) {
        self.saved.shut_down(limit).await;
    }

    fn report_unusable(&self, channel: &ChannelName, why: &dyn std::fmt::Display) {
        error!(
            id = "AMQ9999E", qmgr = %self.handle.name(), channel = %channel,
            "the channel cannot be started: {why}"
        );
    }

    fn spawn_requester(&self, machine: RequesterMca) -> Requester {
        let state = machine.state();
        let machine = Arc::new(Shown::new(machine, state, ConnectionStatus::default()));
        let status = Arc::clone(&machine);
        let (inputs, receiver) = mpsc::unbounded_channel();
        let task = RequesterTask {
            machine,
            dialer: self.dialer.clone(),
            initiator: self.this.clone(),
            inputs: receiver,
        };
        self.dialer.host.tasks().spawn(task.run());
        Requester { inputs, status }
    }

    fn spawn_sender(&self, config: SenderConfig, stopped: bool) -> Result<Sender, Failure> {
        let seed = ids::seed()?;
        let base = &config.channel.base;
        let is_closed = watch::Sender::new(self.saved.has_closed(&base.name, base.id));
        let machine = if stopped {
            SenderMca::new_stopped(config, seed)
        } else {
            SenderMca::new(config, seed)
        };
        let state = machine.state();
        let machine = Arc::new(Shown::new(machine, state, ConnectionStatus::default()));
        let status = Arc::clone(&machine);
        let (inputs, receiver) = mpsc::unbounded_channel();
        self.saved.adopt(&machine);
        let (calls, called) = mpsc::channel(1);
        let task = SenderTask {
            machine,
            dialer: self.dialer.clone(),
            initiator: self.this.clone(),
            inputs: receiver,
            calls: called,
            is_closed: is_closed.subscribe(),
        };
        let task = self.dialer.host.tasks().spawn(task.run());
        Ok(Sender {
            inputs,
            calls,
            status,
            is_closed,
            task,
        })
    }

    /// A requester calls one of the channels that send, and may.
    pub fn call(&self, channel: &ChannelName, call: Call) -> Result<(), Close> {
        let state = self.state();
        let sender = state.senders.get(channel);
        if sender.is_some_and(|sender| sender.calls.try_send(call).is_ok()) {
            return Ok(());
        }
        let text = "the channel is not accepting requesters now";
        Err(Close::new(CloseReason::QueueManagerStopping, text))
    }

    /// Whether an operator stopped it.
    pub fn is_stopped(&self, channel: &ChannelName) -> bool {
        self.state().decisions.stopped().contains(channel)
    }

    pub fn stopped(&self) -> BTreeSet<ChannelName> {
        self.state().decisions.stopped().clone()
    }

    /// Whether it runs, so that it cannot be deleted.
    pub fn is_active(&self, channel: &ChannelName) -> bool {
        let state = self.state();
        let sender = state.senders.get(channel).map(|s| s.status.state());
        let requester = state.requesters.get(channel).map(|r| r.status.state());
        let mut calling = sender.into_iter().chain(requester);
        calling.any(|it| !is_idle(it)) || state.decisions.converses(channel)
    }

    /// Whether any channel runs.
    pub(crate) fn any_active(&self) -> bool {
        let state = self.state();
        !state.receivers.is_empty() || state.ending.iter().any(|(_, t)| !t.is_finished())
    }

    /// Adds a conversation to the displays, until the registration is dropped.
    pub(crate) fn register(
        self: &Arc<Self>,
        channel: ChannelName,
        inputs: mpsc::UnboundedSender<ReceiverInput>,
        status: Arc<dyn Status>,
    ) -> Registration {
        let (mut state, mut effects) = (self.state(), Vec::new());
        state.decisions.conversation_began(&channel, &mut effects);
        self.perform(&mut state, effects);
        // The channel may have been stopped since the partner was admitted.
        if state.decisions.stopped().contains(&channel) {
            let (mode, status) = (StopMode::Force, StopStatus::Stopped);
            drop(inputs.send(ReceiverInput::StopRequested { mode, status }));
        } else if self.saved.is_shutting_down() {
            let (mode, status) = (StopMode::Force, StopStatus::Inactive);
            drop(inputs.send(ReceiverInput::StopRequested { mode, status }));
        }
        let number = state.next_receiver;
        state.next_receiver = number.saturating_add(1);
        let receiver = Receiver {
            channel,
            inputs,
            status,
        };
        state.receivers.insert(number, receiver);
        let initiator = self.clone();
        Registration { initiator, number }
    }

    /// The status of every channel that has one.
    pub fn statuses(&self) -> Vec<Instance> {
        let state = self.state();
        let senders = state.senders.values().map(|s| s.status.get());
        let requesters = state.requesters.iter();
        let requesters = requesters.filter(|(name, _)| !state.decisions.converses(name));
        let requesters = requesters.map(|(_, r)| r.status.get());
        let receivers = state.receivers.values().map(|r| r.status.get());
        let mut all: Vec<_> = senders
            .chain(requesters)
            .filter(|s| s.mca.state != ChannelState::Inactive)
            .chain(receivers)
            .collect();
        all.sort_by(|a, b| a.mca.channel.cmp(&b.mca.channel));
        all
    }

    /// The status of every sender, including the inactive ones.
    pub(super) fn senders(&self) -> BTreeMap<ChannelName, Instance> {
        let state = self.state();
        let senders = state.senders.iter();
        senders
            .map(|(name, s)| (name.clone(), s.status.get()))
            .collect()
    }

    /// What every channel has done since the queue manager started.
    pub fn totals(&self) -> Totals {
        let state = self.state();
        let mut totals = state.past.clone();
        let senders = state.senders.values().map(|s| s.status.get());
        let receivers = state.receivers.values().map(|r| r.status.get());
        for instance in senders.chain(receivers) {
            totals.add(instance.mca);
        }
        for (channel, total) in &mut totals.0 {
            total.fast_unconfirmed = self.saved.fast_perhaps_lost(channel);
        }
        totals
    }

    /// Ends all channels in good order: the current batches are finished.
    pub fn quiesce(&self) {
        self.decide(Initiator::quiesce);
        self.state()
            .stop_receivers(StopMode::Quiesce, StopStatus::Inactive);
    }

    /// Ends at once what has not ended since [`ChannelInitiator::quiesce`]: fast messages that are lost with it are counted.
    pub(crate) fn break_off(&self) {
        let state = self.state();
        let (mode, status) = (StopMode::Force, StopStatus::Inactive);
        for (inputs, _) in &state.ending {
            // A failure means that the task has ended.
            drop(inputs.send(SenderInput::StopRequested { mode, status }));
        }
        state.stop_receivers(mode, status);
    }

    /// Ends the receiving channels; senders go on.
    pub fn stop_receiving(&self) {
        self.decide(Initiator::suspend_requesters);
        self.state()
            .stop_receivers(StopMode::Force, StopStatus::Inactive);
    }

    /// Lets the requesters call again after [`ChannelInitiator::stop_receiving`].
    pub fn resume_receiving(&self) {
        self.decide(Initiator::resume_requesters);
    }

    /// Retries the channels to a queue manager that has just started, without their wait.
    pub(crate) fn partner_started(&self, partner: &QueueManager) {
        self.decide(|it, effects| it.partner_started(partner, effects));
    }

    /// Ends the retry wait of the channels to a queue manager.
    pub(crate) fn retry_towards(&self, partner: &QueueManager) {
        self.decide(|it, effects| it.retry_towards(partner, effects));
    }

    pub(super) const fn fast_counts(&self) -> &FastCounts {
        self.saved.receivers()
    }

    /// How it connects.
    pub(crate) fn dialer(&self) -> &Dialer {
        &self.dialer
    }

    /// The queue manager's handle.
    pub fn handle(&self) -> &QueueManagerHandle {
        &self.handle
    }

    /// The queue manager.
    pub fn queue_manager(&self) -> &QueueManagerName {
        self.handle.name()
    }
}
