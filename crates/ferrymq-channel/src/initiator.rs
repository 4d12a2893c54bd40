//! The channel initiator's decisions: which senders and requesters exist, and when each is started or retried early.
//!
//! The caller runs the machines, and reports what they do. These rules keep a channel from staying down unnoticed:
//!
//! - A trigger is dropped unless its sender is inactive. The queue manager therefore checks the trigger again whenever a sender
//!   becomes inactive, and whenever a definition changes on which the trigger depends.
//! - A started requester calls again after every conversation, until an operator stops it.
//! - A channel does not wait for its retry timer once its partner has started, or its cluster receiver has changed.

mod definitions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ferrymq_engine::{ChannelRecords, Request, request};
use ferrymq_objects::QueueManager;
use ferrymq_types::{ChannelName, QueueName};

use crate::{
    ChannelState, ChannelStatus, ConnectionNameError, RequesterInput, RequesterMca, SenderConfig,
    SenderInput, StopMode, StopStatus,
};

/// What is to be done for a channel.
#[derive(Debug)]
pub enum InitiatorEffect {
    /// Run a new [`crate::SenderMca`], and report its states to [`Initiator::state_changed`].
    AddSender {
        /// Its definition.
        config: Box<SenderConfig>,
        /// Whether it begins as `STOPPED`.
        is_stopped: bool,
    },
    /// Run this requester, and report its states to [`Initiator::state_changed`].
    AddRequester(Box<RequesterMca>),
    /// Drop the sender or requester once it is at rest.
    Remove,
    /// Hand this to the sender.
    Sender(SenderInput),
    /// Hand this to the requester.
    Requester(RequesterInput),
    /// Call [`RequesterMca::call_again`] with this status.
    CallAgain(Box<ChannelStatus>),
    /// Send this to the queue manager, and ignore the answer.
    Tell(Box<Request>),
    /// Report that the channel cannot run.
    Invalid(ConnectionNameError),
}

/// In order.
type Effects = Vec<(ChannelName, InitiatorEffect)>;

#[derive(Debug)]
enum Role {
    Sender(Box<SenderConfig>),
    Requester(Calling),
}

/// Whether a requester calls again after a conversation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Calling {
    No,
    Yes,
    /// Not until [`Initiator::resume_requesters`].
    Suspended,
}

/// A channel end that makes connections.
#[derive(Debug)]
struct End {
    role: Role,
    /// As it was reported last. The machine may be ahead of it.
    state: ChannelState,
    /// The present attempt or connection is outdated, so its failure is retried without a wait.
    retries_at_once: bool,
}

impl End {
    const fn start(&self) -> InitiatorEffect {
        match self.role {
            Role::Sender(_) => InitiatorEffect::Sender(SenderInput::StartRequested),
            Role::Requester(_) => InitiatorEffect::Requester(RequesterInput::StartRequested),
        }
    }

    fn stop(&mut self, mode: StopMode, status: StopStatus) -> InitiatorEffect {
        // No early retry may undo the stop before the machine has reported it.
        self.retries_at_once = false;
        self.state = ChannelState::Stopping;
        match &mut self.role {
            Role::Sender(_) => InitiatorEffect::Sender(SenderInput::StopRequested { mode, status }),
            Role::Requester(calling) => {
                *calling = Calling::No;
                InitiatorEffect::Requester(RequesterInput::StopRequested(status))
            }
        }
    }

    /// Retries now, or as soon as the present attempt fails.
    fn hurry(&mut self, channel: &ChannelName, effects: &mut Effects) {
        match self.state {
            ChannelState::Retrying => effects.push((channel.clone(), self.start())),
            ChannelState::Starting
            | ChannelState::Binding
            | ChannelState::Requesting
            | ChannelState::Running
            | ChannelState::Paused => self.retries_at_once = true,
            ChannelState::Inactive | ChannelState::Stopping | ChannelState::Stopped => {}
        }
    }
}

/// The channel initiator of one run of a queue manager.
#[derive(Debug)]
pub struct Initiator {
    objects: Arc<QueueManager>,
    ends: BTreeMap<ChannelName, End>,
    stopped: BTreeSet<ChannelName>,
    /// The number of receivers of each channel that has any.
    conversations: BTreeMap<ChannelName, usize>,
    is_quiescing: bool,
}

impl Initiator {
    /// Starts the channels that ran when the queue manager ended, or have batches in doubt. `None` unless `rows` is the reply to
    /// [`request::ChannelRows`].
    pub fn recover(
        objects: Arc<QueueManager>,
        rows: ChannelRecords,
        effects: &mut Effects,
    ) -> Self {
        let ChannelRecords {
            senders,
            stopped,
            started,
            ..
        } = rows;
        let mut this = Self {
            objects,
            ends: BTreeMap::new(),
            stopped: stopped.into_iter().collect(),
            conversations: BTreeMap::new(),
            is_quiescing: false,
        };
        // The engine's recovery has checked all triggers.
        this.adopt_channels(effects);
        let in_doubt = senders.into_iter().filter(|row| !row.in_doubt.is_empty());
        for channel in in_doubt.map(|row| row.channel) {
            this.trigger(channel, effects);
        }
        for channel in started {
            this.start_requester(&channel, effects);
            this.trigger(channel, effects);
        }
        this
    }

    /// The channels that were stopped by a command, or before this run.
    #[must_use]
    pub const fn stopped(&self) -> &BTreeSet<ChannelName> {
        &self.stopped
    }

    /// Whether a partner is bound to the channel.
    #[must_use]
    pub fn converses(&self, channel: &ChannelName) -> bool {
        self.conversations.contains_key(channel)
    }

    /// The trigger of a transmission queue has fired. Without `TRIGDATA` it starts the first channel that uses the queue.
    pub fn triggered(
        &self,
        queue: &QueueName,
        channel: Option<ChannelName>,
        effects: &mut Effects,
    ) {
        let first = || {
            let mut senders = self.objects.senders();
            let found = senders.find(|sender| sender.transmission_queue == *queue);
            found.map(|sender| sender.base.name.clone())
        };
        if let Some(channel) = channel.or_else(first) {
            self.trigger(channel, effects);
        }
    }

    fn trigger(&self, channel: ChannelName, effects: &mut Effects) {
        if self.is_sender(&channel) && !self.stopped.contains(&channel) {
            effects.push((channel, InitiatorEffect::Sender(SenderInput::Triggered)));
        }
    }

    fn is_sender(&self, channel: &ChannelName) -> bool {
        let role = self.ends.get(channel).map(|end| &end.role);
        matches!(role, Some(Role::Sender(_)))
    }

    /// A sender or requester has performed its effect `StateChanged`.
    pub fn state_changed(
        &mut self,
        channel: &ChannelName,
        state: ChannelState,
        effects: &mut Effects,
    ) {
        let Some(end) = self.ends.get_mut(channel) else {
            return;
        };
        end.state = state;
        // `BINDING` continues an attempt.
        let is_hurried =
            state != ChannelState::Binding && core::mem::take(&mut end.retries_at_once);
        if state == ChannelState::Retrying && is_hurried {
            effects.push((channel.clone(), end.start()));
        } else if state == ChannelState::Inactive && self.is_sender(channel) {
            check_trigger(channel, effects);
        }
    }

    /// `START CHANNEL`. Returns the requests that must succeed, in order, before the command is answered.
    #[must_use]
    pub fn start(&mut self, channel: &ChannelName, effects: &mut Effects) -> Vec<Request> {
        self.stopped.remove(channel);
        if self.is_sender(channel) {
            let start = InitiatorEffect::Sender(SenderInput::StartRequested);
            effects.push((channel.clone(), start));
        }
        self.start_requester(channel, effects);
        let mut requests = vec![Request::from(request::SetChannelStopped {
            channel: channel.clone(),
            stopped: false,
        })];
        if let Some(end) = self.ends.get_mut(channel) {
            // An attempt that began before the operator's repair ignores the start, and may still fail.
            end.retries_at_once |=
                matches!(end.state, ChannelState::Starting | ChannelState::Binding);
            let (channel, started) = (channel.clone(), true);
            requests.push(request::SetChannelStarted { channel, started }.into());
        }
        requests
    }

    fn start_requester(&mut self, channel: &ChannelName, effects: &mut Effects) {
        if let Some(Role::Requester(calling)) = self.ends.get_mut(channel).map(|end| &mut end.role)
        {
            *calling = Calling::Yes;
            // A conversation, even one that is being stopped, is followed by a call when it ends.
            if !self.converses(channel) {
                let start = InitiatorEffect::Requester(RequesterInput::StartRequested);
                effects.push((channel.clone(), start));
            }
        }
    }

    /// `STOP CHANNEL`; the caller stops the receivers. Returns the request that must succeed before the command is answered.
    #[must_use]
    pub fn stop(
        &mut self,
        channel: &ChannelName,
        mode: StopMode,
        status: StopStatus,
        effects: &mut Effects,
    ) -> Request {
        if let Some(end) = self.ends.get_mut(channel) {
            effects.push((channel.clone(), end.stop(mode, status)));
        }
        let channel = channel.clone();
        match status {
            StopStatus::Stopped => {
                self.stopped.insert(channel.clone());
                Request::from(request::SetChannelStopped {
                    channel,
                    stopped: true,
                })
            }
            StopStatus::Inactive => Request::from(request::SetChannelStarted {
                channel,
                started: false,
            }),
        }
    }

    /// A partner has bound to a receiving channel.
    pub fn conversation_began(&mut self, channel: &ChannelName, effects: &mut Effects) {
        let count = self.conversations.entry(channel.clone()).or_default();
        *count = count.saturating_add(1);
        if self.calling(channel).is_some() {
            let begun = InitiatorEffect::Requester(RequesterInput::Begun);
            effects.push((channel.clone(), begun));
        }
    }

    /// A receiver has ended with this status.
    pub fn conversation_ended(&mut self, status: &ChannelStatus, effects: &mut Effects) {
        let channel = &status.channel;
        if let Some(count) = self
            .conversations
            .get_mut(channel)
            .filter(|count| **count > 1)
        {
            *count = count.saturating_sub(1);
            return;
        }
        self.conversations.remove(channel);
        if self.calling(channel) == Some(Calling::Yes) {
            let call = InitiatorEffect::CallAgain(Box::new(status.clone()));
            effects.push((channel.clone(), call));
        }
    }

    fn calling(&self, channel: &ChannelName) -> Option<Calling> {
        match self.ends.get(channel)?.role {
            Role::Requester(calling) => Some(calling),
            Role::Sender(_) => None,
        }
    }

    /// `partner` has just begun to accept channels, so earlier attempts and connections to it are outdated.
    pub fn partner_started(&mut self, partner: &QueueManager, effects: &mut Effects) {
        for (channel, end) in self.ends_towards(partner) {
            end.hurry(channel, effects);
        }
    }

    /// `partner` may be reachable again: the channels to it that are `RETRYING` try now.
    pub fn retry_towards(&mut self, partner: &QueueManager, effects: &mut Effects) {
        for (channel, end) in self.ends_towards(partner) {
            if end.state == ChannelState::Retrying {
                end.hurry(channel, effects);
            }
        }
    }

    /// The ends that are not stopped, and whose other end `partner` defines.
    fn ends_towards(
        &mut self,
        partner: &QueueManager,
    ) -> impl Iterator<Item = (&ChannelName, &mut End)> {
        let stopped = &self.stopped;
        self.ends.iter_mut().filter(move |(channel, end)| {
            let fits = partner
                .channels
                .get(*channel)
                .is_some_and(|other| match end.role {
                    Role::Sender(_) => other.receiving().is_some(),
                    Role::Requester(_) => other.sending().is_some(),
                });
            fits && !stopped.contains(*channel)
        })
    }

    /// Ends the calls of all started requesters, because the queue manager is to receive nothing.
    pub fn suspend_requesters(&mut self, effects: &mut Effects) {
        for (channel, end) in &mut self.ends {
            if matches!(end.role, Role::Requester(Calling::Yes)) {
                let stop = end.stop(StopMode::Force, StopStatus::Inactive);
                effects.push((channel.clone(), stop));
                end.role = Role::Requester(Calling::Suspended);
            }
        }
    }

    /// Undoes [`Initiator::suspend_requesters`].
    pub fn resume_requesters(&mut self, effects: &mut Effects) {
        let is_suspended =
            |channel: &&ChannelName| self.calling(channel) == Some(Calling::Suspended);
        for channel in Vec::from_iter(self.ends.keys().filter(is_suspended).cloned()) {
            self.start_requester(&channel, effects);
        }
    }

    /// The queue manager ends. Senders finish their batches, and nothing starts until its next run.
    pub fn quiesce(&mut self, effects: &mut Effects) {
        self.is_quiescing = true;
        for (channel, mut end) in core::mem::take(&mut self.ends) {
            let stop = end.stop(StopMode::Quiesce, StopStatus::Inactive);
            effects.push((channel.clone(), stop));
            effects.push((channel, InitiatorEffect::Remove));
        }
    }
}

fn check_trigger(channel: &ChannelName, effects: &mut Effects) {
    let request = request::CheckChannelTrigger(channel.clone());
    let tell = InitiatorEffect::Tell(Box::new(request.into()));
    effects.push((channel.clone(), tell));
}
