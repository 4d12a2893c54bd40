//! The channel initiator of a queue manager: which channels there are, which run, and who may start and stop them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ferrymq_channel::{
    CallAnswer, ChannelState, Close, CloseReason, ReceiverInput, RequesterConfig, RequesterInput,
    RequesterMca, SenderConfig, SenderInput, SenderMca, StopMode, StopStatus,
};
use ferrymq_engine::{Failure, Reply, Request, Resolution};
use ferrymq_objects::{Channel, QueueManager, RequesterChannel, SenderChannel};
use ferrymq_types::{ChannelName, QueueManagerName, ReasonCode, mqrccf};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_util::task::TaskTracker;
use tracing::{error, warn};

use crate::channels::ping::PingFailure;
use crate::channels::requester_task::RequesterTask;
use crate::channels::sender_task::SenderTask;
use crate::channels::totals::Totals;
use crate::channels::{Call, ConnectionStatus, Dialer, Instance, Shown, Status, events, ping};
use crate::engine_thread::handle::{Connection, QueueManagerHandle, unexpected};
use crate::events::Triggered;
use crate::ids;

/// Why a channel command is refused.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ChannelCommandError {
    #[error("channel {0} not found")]
    NotFound(ChannelName),
    #[error("channel {0} is ending")]
    InUse(ChannelName),
    #[error("channel {0} is not running with this partner")]
    NotActive(ChannelName),
    #[error("channel {0} has the wrong type for this command")]
    WrongType(ChannelName),
    #[error("several batches are in doubt; specify LUWID(...) with the partner's LSTLUWID")]
    SeveralInDoubt,
    #[error("the LUWID matches neither an in-doubt batch nor the last confirmed batch")]
    OtherBatch,
    #[error("{0}")]
    Ping(PingFailure),
    #[error("the queue manager refused: {}", .0.reason)]
    Engine(Failure),
}

impl ChannelCommandError {
    /// `MQRCCF_*` or `MQRC_*`.
    pub(crate) fn reason(&self) -> ReasonCode {
        match self {
            Self::NotFound(_) => mqrccf::CHANNEL_NOT_FOUND,
            Self::InUse(_) => mqrccf::CHANNEL_IN_USE,
            Self::NotActive(_) => mqrccf::CHANNEL_NOT_ACTIVE,
            Self::WrongType(_) => mqrccf::WRONG_CHANNEL_TYPE,
            Self::SeveralInDoubt => ReasonCode::CHANNEL_INDOUBT,
            Self::OtherBatch => ReasonCode::CHANNEL_SEQUENCE_ERROR,
            Self::Ping(failure) => failure.reason,
            Self::Engine(failure) => failure.reason,
        }
    }
}

/// Which instances of a channel are meant: all, or those with one partner. `CONNAME` and `QMNAME` of `STOP CHANNEL`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Partner {
    /// As `DISPLAY CHSTATUS` shows it, with the port or without.
    pub(crate) connection_name: Option<String>,
    pub(crate) queue_manager: Option<QueueManagerName>,
}

impl Partner {
    fn is_anybody(&self) -> bool {
        self.connection_name.is_none() && self.queue_manager.is_none()
    }

    fn is(&self, connection_name: &str, queue_manager: Option<&QueueManagerName>) -> bool {
        let is_at = |wanted: &String| {
            let rest = connection_name.strip_prefix(wanted.as_str());
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with([':', '(']))
        };
        let is_named = |wanted: &QueueManagerName| queue_manager == Some(wanted);
        self.connection_name.as_ref().is_none_or(is_at)
            && self.queue_manager.as_ref().is_none_or(is_named)
    }

    fn runs(&self, status: &Arc<dyn Status>) -> bool {
        let running = status.get().mca;
        self.is_anybody()
            || (running.state != ChannelState::Inactive
                && self.is(&running.connection_name, running.partner.as_ref()))
    }
}

/// A sending channel's task, as the initiator sees it.
#[derive(Debug)]
struct Sender {
    inputs: mpsc::UnboundedSender<SenderInput>,
    calls: mpsc::Sender<Call>,
    status: Arc<dyn Status>,
    task: JoinHandle<()>,
}

impl Sender {
    fn stop(&self, mode: StopMode, status: StopStatus) {
        // A failure means that the task has ended: the node stops.
        drop(
            self.inputs
                .send(SenderInput::StopRequested { mode, status }),
        );
    }
}

/// A requester's task, while it has no conversation.
#[derive(Debug)]
struct Requester {
    inputs: mpsc::UnboundedSender<RequesterInput>,
    status: Arc<dyn Status>,
}

/// A conversation with a sender elsewhere.
#[derive(Debug)]
struct Receiver {
    channel: ChannelName,
    inputs: mpsc::UnboundedSender<ReceiverInput>,
    status: Arc<dyn Status>,
}

#[derive(Debug, Default)]
struct State {
    senders: BTreeMap<ChannelName, Sender>,
    requesters: BTreeMap<ChannelName, Requester>,
    /// Tasks of senders that are asked to end, and how to hurry them.
    ending: Vec<(mpsc::UnboundedSender<SenderInput>, JoinHandle<()>)>,
    /// By a number of their own, since a channel may have several for a moment: an old one and its successor.
    receivers: BTreeMap<u64, Receiver>,
    next_receiver: u64,
    /// Of conversations that are over.
    past: Totals,
    /// Stopped by an operator.
    stopped: std::collections::BTreeSet<ChannelName>,
}

impl State {
    /// Whether a sender elsewhere is bound to the channel.
    fn converses(&self, channel: &ChannelName) -> bool {
        self.receivers.values().any(|r| r.channel == *channel)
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
pub(crate) struct ChannelInitiator {
    handle: QueueManagerHandle,
    /// Its own requests to the engine.
    connection: Connection,
    dialer: Dialer,
    tasks: TaskTracker,
    state: Mutex<State>,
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
            state.past.add(receiver.status.get().mca);
        }
    }
}

impl ChannelInitiator {
    /// Reads which channels are stopped, and starts those that ran when the queue manager ended, or have batches in doubt.
    pub(crate) async fn start(
        handle: QueueManagerHandle,
        dialer: Dialer,
        tasks: TaskTracker,
    ) -> Result<Arc<Self>, Failure> {
        let connection = handle.connect();
        let Reply::Channels {
            senders,
            stopped,
            started,
            ..
        } = connection.ask(Request::ChannelRows).await?
        else {
            return Err(unexpected());
        };
        for channel in &stopped {
            handle.instances().set_stopped(channel, true);
        }
        let state = State {
            stopped: stopped.into_iter().collect(),
            ..State::default()
        };
        let objects = handle.objects();
        let this = Arc::new(Self {
            handle,
            connection,
            dialer,
            tasks,
            state: Mutex::new(state),
        });
        this.definitions_changed(&objects);
        let in_doubt = senders.into_iter().filter(|row| !row.in_doubt.is_empty());
        let in_doubt = in_doubt.map(|row| row.channel);
        for channel in started.into_iter().chain(in_doubt) {
            this.trigger_channel(&channel);
            if let Some(requester) = this.state().requesters.get(&channel) {
                drop(requester.inputs.send(RequesterInput::StartRequested));
            }
        }
        Ok(this)
    }

    /// Follows triggers until the engine has stopped.
    pub(crate) async fn follow(self: Arc<Self>, mut triggers: mpsc::UnboundedReceiver<Triggered>) {
        while let Some(Triggered { queue, channel }) = triggers.recv().await {
            let channel = channel.or_else(|| {
                // TRIGDATA is blank: the first channel with that transmission queue.
                let objects = self.handle.objects();
                let mut senders = objects.senders();
                let found = senders.find(|s| s.transmission_queue == queue);
                found.map(|s| s.base.name.clone())
            });
            if let Some(channel) = channel {
                self.trigger_channel(&channel);
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn trigger_channel(&self, channel: &ChannelName) {
        let state = self.state();
        if state.stopped.contains(channel) {
            return;
        }
        if let Some(sender) = state.senders.get(channel) {
            // A failure means that the task has ended: the node stops.
            drop(sender.inputs.send(SenderInput::Triggered));
        }
    }

    /// Makes a task for each new channel that can connect, tells the others what changed, ends those that are gone.
    pub(crate) fn definitions_changed(self: &Arc<Self>, objects: &Arc<QueueManager>) {
        let mut state = self.state();
        state.senders.retain(|name, sender| {
            let kept = objects.sender(name).is_some();
            if !kept {
                sender.stop(StopMode::Force, StopStatus::Inactive);
            }
            kept
        });
        state.past.0.retain(|name, _| objects.has_channel(name));
        // Without its inputs the task of a requester ends.
        state.requesters.retain(|name, _| {
            let channel = objects.channels.get(name);
            matches!(channel, Some(Channel::Requester(_)))
        });
        for channel in objects.channels.values().filter(|c| !c.is_template()) {
            let followed = match channel {
                Channel::Sender(sender) => {
                    self.follow_sender(&mut state, sender, CallAnswer::CallBack, objects)
                }
                Channel::Server(server) => {
                    self.follow_sender(&mut state, &server.sender, CallAnswer::Send, objects)
                }
                Channel::Requester(requester) => {
                    self.follow_requester(&mut state, requester, objects)
                }
                Channel::Receiver(_)
                | Channel::ServerConnection(_)
                | Channel::ClusterSender(_)
                | Channel::ClusterReceiver(_) => Ok(()),
            };
            self.report_followed(&channel.base().name, followed);
        }
        // Those that lead to others of the clusters have no definition here.
        for sender in objects.clusters.senders.values() {
            let followed = self.follow_sender(&mut state, sender, CallAnswer::default(), objects);
            self.report_followed(&sender.base.name, followed);
        }
    }

    fn report_followed(&self, channel: &ChannelName, followed: Result<(), String>) {
        if let Err(why) = followed {
            error!(
                id = "AMQ9999E", qmgr = %self.handle.name(), channel = %channel,
                "the channel cannot be started: {why}"
            );
        }
    }

    fn follow_sender(
        &self,
        state: &mut State,
        definition: &SenderChannel,
        call_answer: CallAnswer,
        objects: &QueueManager,
    ) -> Result<(), String> {
        let name = &definition.base.name;
        let config = SenderConfig::new(definition.clone(), objects);
        let config = SenderConfig {
            call_answer,
            ..config.map_err(|error| error.to_string())?
        };
        if let Some(sender) = state.senders.get(name) {
            let changed = SenderInput::DefinitionChanged(Box::new(config));
            drop(sender.inputs.send(changed));
            return Ok(());
        }
        let sender = self.spawn_sender(config, state.stopped.contains(name));
        let sender = sender.map_err(|failure| failure.reason.to_string())?;
        state.senders.insert(name.clone(), sender);
        Ok(())
    }

    fn follow_requester(
        self: &Arc<Self>,
        state: &mut State,
        definition: &RequesterChannel,
        objects: &QueueManager,
    ) -> Result<(), String> {
        let name = &definition.receiver.base.name;
        let config =
            RequesterConfig::new(definition, objects).map_err(|error| error.to_string())?;
        if let Some(requester) = state.requesters.get(name) {
            let changed = RequesterInput::DefinitionChanged(Box::new(config));
            drop(requester.inputs.send(changed));
            return Ok(());
        }
        let at_rest = if state.stopped.contains(name) {
            ChannelState::Stopped
        } else {
            ChannelState::Inactive
        };
        let machine = RequesterMca::new(config, at_rest);
        let machine = Arc::new(Shown::new(machine, at_rest, ConnectionStatus::default()));
        let status = Arc::clone(&machine);
        let (inputs, receiver) = mpsc::unbounded_channel();
        let task = RequesterTask {
            machine,
            initiator: Arc::downgrade(self),
            inputs: receiver,
        };
        self.tasks.spawn(task.run());
        let requester = Requester { inputs, status };
        state.requesters.insert(name.clone(), requester);
        Ok(())
    }

    fn spawn_sender(&self, config: SenderConfig, stopped: bool) -> Result<Sender, Failure> {
        let seed = ids::seed()?;
        let machine = if stopped {
            SenderMca::new_stopped(config, seed)
        } else {
            SenderMca::new(config, seed)
        };
        let state = machine.state();
        let machine = Arc::new(Shown::new(machine, state, ConnectionStatus::default()));
        let status = Arc::clone(&machine);
        let (inputs, receiver) = mpsc::unbounded_channel();
        let (calls, called) = mpsc::channel(1);
        let task = SenderTask {
            machine,
            connection: self.handle.connect(),
            dialer: self.dialer.clone(),
            inputs: receiver,
            calls: called,
        };
        let task = self.tasks.spawn(task.run());
        Ok(Sender {
            inputs,
            calls,
            status,
            task,
        })
    }

    /// A requester calls one of the channels that send, and may.
    pub(crate) fn call(&self, channel: &ChannelName, call: Call) -> Result<(), Close> {
        let state = self.state();
        let sender = state.senders.get(channel);
        if sender.is_some_and(|sender| sender.calls.try_send(call).is_ok()) {
            return Ok(());
        }
        let text = "the channel is not accepting requesters now";
        Err(Close::new(CloseReason::QueueManagerStopping, text))
    }

    /// `START CHANNEL`.
    pub(crate) async fn start_channel(
        &self,
        name: &ChannelName,
    ) -> Result<(), ChannelCommandError> {
        if !self.handle.objects().has_channel(name) {
            return Err(ChannelCommandError::NotFound(name.clone()));
        }
        let stopping = |state: &State| {
            let sender = state.senders.get(name);
            sender.is_some_and(|s| s.status.state() == ChannelState::Stopping)
        };
        if stopping(&self.state()) {
            return Err(ChannelCommandError::InUse(name.clone()));
        }
        self.set_stopped(name, false).await?;
        self.set_started(name, true).await?;
        let state = self.state();
        if let Some(sender) = state.senders.get(name) {
            drop(sender.inputs.send(SenderInput::StartRequested));
        }
        // One that has its conversation needs no other.
        if let Some(requester) = state.requesters.get(name)
            && !state.converses(name)
        {
            drop(requester.inputs.send(RequesterInput::StartRequested));
        }
        Ok(())
    }

    /// `STOP CHANNEL`. Applications are disconnected at once, whatever the mode: what they have not committed is backed out.
    pub(crate) async fn stop_channel(
        &self,
        name: &ChannelName,
        mode: StopMode,
        status: StopStatus,
        partner: &Partner,
    ) -> Result<(), ChannelCommandError> {
        if !self.handle.objects().has_channel(name) {
            return Err(ChannelCommandError::NotFound(name.clone()));
        }
        if status == StopStatus::Stopped {
            self.set_stopped(name, true).await?;
        }
        let mut found = self.stop_instances(name, mode, status, partner);
        for (channel, connection) in self.handle.instances().connections() {
            let peer = &connection.who.peer;
            if channel == *name && partner.is(&peer.address.to_string(), None) {
                found = true;
                peer.disconnect();
            }
        }
        if found {
            events::stopped_by_user(&self.handle, name);
            self.set_started(name, false).await
        } else {
            Err(ChannelCommandError::NotActive(name.clone()))
        }
    }

    /// Stops the message channels of that name that are meant; whether any is.
    fn stop_instances(
        &self,
        name: &ChannelName,
        mode: StopMode,
        status: StopStatus,
        partner: &Partner,
    ) -> bool {
        let mut found = partner.is_anybody();
        let state = self.state();
        if let Some(sender) = state.senders.get(name)
            && partner.runs(&sender.status)
        {
            found = true;
            sender.stop(mode, status);
        }
        if let Some(requester) = state.requesters.get(name)
            && partner.runs(&requester.status)
        {
            found = true;
            drop(requester.inputs.send(RequesterInput::StopRequested(status)));
        }
        let receivers = state.receivers.values().filter(|r| r.channel == *name);
        for receiver in receivers.filter(|r| partner.runs(&r.status)) {
            found = true;
            let stop = ReceiverInput::StopRequested { mode, status };
            drop(receiver.inputs.send(stop));
        }
        found
    }

    /// `RESET CHANNEL`: of a sender both ends at the next start, of a receiver this one.
    pub(crate) async fn reset_channel(
        &self,
        name: &ChannelName,
        number: u32,
    ) -> Result<(), ChannelCommandError> {
        let channel = name.clone();
        let objects = self.handle.objects();
        let request = match objects.channels.get(name) {
            _ if objects.sender(name).is_some() => Request::ResetSender { channel, number },
            Some(c) if c.receiving().is_some() => Request::ResetReceiver { channel, number },
            Some(_) => return Err(ChannelCommandError::WrongType(channel)),
            None => return Err(ChannelCommandError::NotFound(channel)),
        };
        self.ask(request).await
    }

    /// `RESOLVE CHANNEL`, of a sender.
    pub(crate) async fn resolve_channel(
        &self,
        name: &ChannelName,
        resolution: Resolution,
    ) -> Result<(), ChannelCommandError> {
        // The channel to a queue manager that has left the cluster is gone, but its batches in doubt are not.
        if self.handle.objects().has_channel(name) {
            self.sender_definition(name)?;
        }
        let request = Request::ResolveSender {
            channel: name.clone(),
            resolution,
        };
        self.ask(request)
            .await
            .map_err(|error| match error.reason() {
                ReasonCode::CHANNEL_INDOUBT => ChannelCommandError::SeveralInDoubt,
                ReasonCode::CHANNEL_SEQUENCE_ERROR => ChannelCommandError::OtherBatch,
                ReasonCode::UNKNOWN_OBJECT_NAME => ChannelCommandError::NotFound(name.clone()),
                _ => error,
            })
    }

    /// `PING CHANNEL`: test data to the partner and back, while the channel does not run.
    pub(crate) async fn ping_channel(
        &self,
        name: &ChannelName,
        data_length: u32,
    ) -> Result<(), ChannelCommandError> {
        let definition = self.sender_definition(name)?;
        if self.is_active(name) {
            return Err(ChannelCommandError::InUse(name.clone()));
        }
        let data: Vec<u8> = (0..=u8::MAX).cycle().take(data_length as usize).collect();
        ping::ping(
            &self.dialer,
            definition,
            &self.handle.objects(),
            data.into(),
        )
        .await
        .map_err(ChannelCommandError::Ping)
    }

    fn sender_definition(&self, name: &ChannelName) -> Result<SenderChannel, ChannelCommandError> {
        let objects = self.handle.objects();
        match objects.sender(name) {
            Some(definition) => Ok(definition.clone()),
            None if objects.has_channel(name) => Err(ChannelCommandError::WrongType(name.clone())),
            None => Err(ChannelCommandError::NotFound(name.clone())),
        }
    }

    async fn ask(&self, request: Request) -> Result<(), ChannelCommandError> {
        let answer = self.connection.ask(request).await;
        answer.map(drop).map_err(ChannelCommandError::Engine)
    }

    async fn set_stopped(
        &self,
        channel: &ChannelName,
        stopped: bool,
    ) -> Result<(), ChannelCommandError> {
        let request = Request::SetChannelStopped {
            channel: channel.clone(),
            stopped,
        };
        self.ask(request).await?;
        self.handle.instances().set_stopped(channel, stopped);
        let mut state = self.state();
        if stopped {
            state.stopped.insert(channel.clone());
        } else {
            state.stopped.remove(channel);
        }
        Ok(())
    }

    /// Remembers whether a channel that connects is to run again when the queue manager starts.
    async fn set_started(
        &self,
        channel: &ChannelName,
        started: bool,
    ) -> Result<(), ChannelCommandError> {
        let connects = {
            let state = self.state();
            state.senders.contains_key(channel) || state.requesters.contains_key(channel)
        };
        if !connects {
            return Ok(());
        }
        let request = Request::SetChannelStarted {
            channel: channel.clone(),
            started,
        };
        self.ask(request).await
    }

    /// A partner ended its conversation in good order: a requester does not call again by itself.
    pub(crate) async fn partner_ended(&self, channel: &ChannelName) {
        let is_requester = self.state().requesters.contains_key(channel);
        if is_requester && let Err(error) = self.set_started(channel, false).await {
            let qmgr = self.handle.name();
            warn!(id = "AMQ9999W", qmgr = %qmgr, channel = %channel, "the channel will start with the queue manager: {error}");
        }
    }

    /// Whether an operator stopped it.
    pub(crate) fn is_stopped(&self, channel: &ChannelName) -> bool {
        self.state().stopped.contains(channel)
    }

    /// Whether it runs, so that it cannot be deleted.
    pub(crate) fn is_active(&self, channel: &ChannelName) -> bool {
        let state = self.state();
        let idle = |state| matches!(state, ChannelState::Inactive | ChannelState::Stopped);
        let sender = state.senders.get(channel).map(|s| &s.status);
        let requester = state.requesters.get(channel).map(|r| &r.status);
        let mut calling = sender.into_iter().chain(requester);
        calling.any(|status| !idle(status.state())) || state.converses(channel)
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
        let mut state = self.state();
        if let Some(requester) = state.requesters.get(&channel) {
            // Whatever it waits for is there.
            drop(requester.inputs.send(RequesterInput::Begun));
        }
        let number = state.next_receiver;
        state.next_receiver = number.saturating_add(1);
        state.receivers.insert(
            number,
            Receiver {
                channel,
                inputs,
                status,
            },
        );
        drop(state);
        Registration {
            initiator: self.clone(),
            number,
        }
    }

    /// The status of every channel that has one.
    pub(crate) fn statuses(&self) -> Vec<Instance> {
        let state = self.state();
        let senders = state.senders.values().map(|s| s.status.get());
        let requesters = state.requesters.iter();
        let requesters = requesters.filter(|(name, _)| !state.converses(name));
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

    /// What every channel has done since the queue manager started.
    pub(crate) fn totals(&self) -> Totals {
        let state = self.state();
        let mut totals = state.past.clone();
        let senders = state.senders.values().map(|s| s.status.get());
        let receivers = state.receivers.values().map(|r| r.status.get());
        for instance in senders.chain(receivers) {
            totals.add(instance.mca);
        }
        totals
    }

    /// Ends all channels in good order: the current batches are finished.
    pub(crate) fn quiesce(&self) {
        let mut state = self.state();
        let (mode, status) = (StopMode::Quiesce, StopStatus::Inactive);
        for sender in state.senders.values() {
            sender.stop(mode, status);
        }
        state.requesters.clear();
        state.stop_receivers(mode, status);
        // Without calls the tasks end when the machines are at rest.
        let senders = std::mem::take(&mut state.senders);
        let ending = senders.into_values().map(|s| (s.inputs, s.task));
        state.ending.extend(ending);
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
    pub(crate) fn stop_receiving(&self) {
        let mut state = self.state();
        state.requesters.clear();
        state.stop_receivers(StopMode::Force, StopStatus::Inactive);
    }

    /// Ends the retry wait of the chosen channels.
    pub(crate) fn retry_now(&self, is_chosen: impl Fn(&ChannelName) -> bool) {
        let state = self.state();
        let is_due = |name: &ChannelName, status: &Arc<dyn Status>| {
            status.state() == ChannelState::Retrying
                && !state.stopped.contains(name)
                && is_chosen(name)
        };
        for (_, sender) in state.senders.iter().filter(|(n, s)| is_due(n, &s.status)) {
            drop(sender.inputs.send(SenderInput::StartRequested));
        }
        for (_, requester) in state
            .requesters
            .iter()
            .filter(|(n, r)| is_due(n, &r.status))
        {
            drop(requester.inputs.send(RequesterInput::StartRequested));
        }
    }

    /// How it connects.
    pub(crate) fn dialer(&self) -> &Dialer {
        &self.dialer
    }

    /// Where its tasks run.
    pub(crate) fn tasks(&self) -> &TaskTracker {
        &self.tasks
    }

    /// The queue manager's handle.
    pub(crate) fn handle(&self) -> &QueueManagerHandle {
        &self.handle
    }

    /// The queue manager.
    pub(crate) fn queue_manager(&self) -> &QueueManagerName {
        self.handle.name()
    }
}
