//! The receiving end that calls, so that its partner sends: one machine for one definition, for as long as its queue manager runs.
//!
//! It knows no messages. A server binds over the connection that was made; a sender ends the call and connects itself, which is
//! waited for. Either way the conversation is a [`ReceiverMca`]'s, and this machine is at rest again. Unlike in IBM MQ, a call that fails
//! is repeated until the channel is stopped, because a server without `CONNAME` has no other way to start.
//!
//! Source: IBM MQ, "Channel control function": requester-server and requester-sender channels.

use core::time::Duration;

use ferrymq_types::Timestamp;

use crate::{
    Address, ChannelState, ChannelStatus, Close, CloseReason, Event, ReceiverMca, RequesterConfig,
    StopStatus,
};

/// How long a sender has to call back.
const CALL_BACK_MAX: Duration = Duration::from_secs(60);

/// The first wait before a call is repeated. It doubles each time, up to [`RETRY_WAIT_MAX`].
const RETRY_WAIT_MIN: Duration = Duration::from_secs(1);

const RETRY_WAIT_MAX: Duration = Duration::from_secs(60);

/// A conversation that transfers nothing counts as a failed call, unless it lasts this long without an error.
const SOUND_CONVERSATION: Duration = Duration::from_secs(10);

/// What happened.
#[derive(Debug)]
pub enum RequesterInput {
    /// An operator wants it to run, and there is no conversation.
    StartRequested,
    /// An operator, or the end of the queue manager, wants it to stop.
    StopRequested(StopStatus),
    /// The definition changed; the next start uses this one.
    DefinitionChanged(Box<RequesterConfig>),
    /// The partner could not be reached, or ended the call without a word.
    CallFailed {
        /// Why, for the operator.
        text: String,
        /// Whether it is the partner's refusal (TLS, names) rather than a host that cannot be reached.
        refused: bool,
    },
    /// The partner answered the call, but not with a bind.
    CallClosed(Close),
    /// The partner has bound, over the call or over a connection of its own: a receiver runs the conversation.
    Begun,
    /// The time that was set has come.
    TimerFired,
}

/// What is to be done, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequesterEffect {
    /// Call the partner at this address, and come back with what it says.
    Call {
        /// The address.
        address: Address,
    },
    /// End the call that is under way. Nothing of it comes in afterwards.
    HangUp,
    /// Come back with `TimerFired` at this time. There is one timer.
    SetTimer {
        /// When.
        at: Timestamp,
    },
    /// The timer is no longer wanted.
    CancelTimer,
    /// The channel is in another state.
    StateChanged(ChannelState),
    /// Tell operators.
    Report(Event),
}

type Effects = Vec<RequesterEffect>;

/// A requester that has no conversation.
#[derive(Debug)]
pub struct RequesterMca {
    config: RequesterConfig,
    state: ChannelState,
    /// The address that is called.
    calling: Option<usize>,
    errors: Vec<String>,
    last_error: String,
    /// The wait after the next failure.
    retry_wait: Duration,
}

impl RequesterMca {
    /// A machine at rest: `INACTIVE`, or `STOPPED` if an operator stopped it before the queue manager was started.
    #[must_use]
    pub const fn new(config: RequesterConfig, state: ChannelState) -> Self {
        Self {
            config,
            state,
            calling: None,
            errors: Vec::new(),
            last_error: String::new(),
            retry_wait: RETRY_WAIT_MIN,
        }
    }

    /// Its state.
    #[must_use]
    pub const fn state(&self) -> ChannelState {
        self.state
    }

    /// The definition and the queue manager that it runs with.
    #[must_use]
    pub const fn config(&self) -> &RequesterConfig {
        &self.config
    }

    /// Takes `input` in; appends what is to be done, in order.
    pub fn handle(&mut self, now: Timestamp, input: RequesterInput, effects: &mut Effects) {
        match input {
            RequesterInput::StartRequested => match self.state {
                ChannelState::Inactive | ChannelState::Stopped | ChannelState::Retrying => {
                    self.cancel_timer(effects);
                    self.last_error.clear();
                    self.retry_wait = RETRY_WAIT_MIN;
                    self.begin_try(now, effects);
                }
                ChannelState::Starting
                | ChannelState::Binding
                | ChannelState::Requesting
                | ChannelState::Running
                | ChannelState::Paused
                | ChannelState::Stopping => self.report(Event::InUse, effects),
            },
            RequesterInput::StopRequested(status) => {
                let state = match status {
                    StopStatus::Stopped => ChannelState::Stopped,
                    StopStatus::Inactive if self.state == ChannelState::Stopped => self.state,
                    StopStatus::Inactive => ChannelState::Inactive,
                };
                self.retry_wait = RETRY_WAIT_MIN;
                self.rest(state, effects);
            }
            RequesterInput::DefinitionChanged(config) => self.config = *config,
            RequesterInput::CallFailed { text, refused } => {
                if refused {
                    self.report(Event::NegotiationFailed(text.clone()), effects);
                }
                self.call_failed(now, &text, effects);
            }
            RequesterInput::CallClosed(close) => self.call_closed(now, &close, effects),
            RequesterInput::Begun => {
                if self.state != ChannelState::Stopped {
                    self.rest(ChannelState::Inactive, effects);
                }
            }
            RequesterInput::TimerFired => {
                if self.state == ChannelState::Requesting {
                    let text = "the sender did not call back".into();
                    self.report(Event::RemoteNotAvailable(text), effects);
                    self.retry_later(now, effects);
                } else if self.state == ChannelState::Retrying {
                    self.begin_try(now, effects);
                }
            }
        }
    }

    /// The last conversation of a started channel has ended with the status `ended`. It is `RETRYING` until its next call.
    pub fn call_again(&mut self, now: Timestamp, ended: &ChannelStatus, effects: &mut Effects) {
        if !matches!(self.state, ChannelState::Inactive | ChannelState::Stopped) {
            return;
        }
        let has_lasted = |started| now.since(started) >= SOUND_CONVERSATION;
        if ended.counters.batches > 0
            || ended.counters.fast_messages > 0
            || (ended.last_error.is_empty() && ended.started.is_some_and(has_lasted))
        {
            self.retry_wait = RETRY_WAIT_MIN;
        }
        self.last_error.clone_from(&ended.last_error);
        self.retry_later(now, effects);
    }

    fn begin_try(&mut self, now: Timestamp, effects: &mut Effects) {
        self.errors.clear();
        self.report(Event::Starting, effects);
        self.call(now, 0, effects);
    }

    fn retry_later(&mut self, now: Timestamp, effects: &mut Effects) {
        self.set_state(ChannelState::Retrying, effects);
        let at = now.saturating_add(self.retry_wait);
        effects.push(RequesterEffect::SetTimer { at });
        self.retry_wait = self.retry_wait.saturating_mul(2).min(RETRY_WAIT_MAX);
    }

    /// Calls the address with this index; after the last one the try is over.
    fn call(&mut self, now: Timestamp, index: usize, effects: &mut Effects) {
        match self.config.addresses.get(index).cloned() {
            Some(address) => {
                self.calling = Some(index);
                self.set_state(ChannelState::Binding, effects);
                effects.push(RequesterEffect::Call { address });
            }
            None => {
                let text = self.errors.join("; ");
                self.report(Event::HostNotAvailable(text), effects);
                self.retry_later(now, effects);
            }
        }
    }

    fn call_failed(&mut self, now: Timestamp, text: &str, effects: &mut Effects) {
        // None: the end of a call that is over.
        let Some(index) = self.calling.take() else {
            return;
        };
        if let Some(address) = self.config.addresses.get(index) {
            self.errors.push(format!("{address}: {text}"));
        }
        self.call(now, index.saturating_add(1), effects);
    }

    fn call_closed(&mut self, now: Timestamp, close: &Close, effects: &mut Effects) {
        if self.calling.is_none() {
            return;
        }
        if close.reason == CloseReason::CallsBack {
            self.calling = None;
            self.set_state(ChannelState::Requesting, effects);
            let at = now.saturating_add(CALL_BACK_MAX);
            effects.push(RequesterEffect::SetTimer { at });
        } else {
            self.report(Event::closed(close), effects);
            self.call_failed(now, &close.explained(), effects);
        }
    }

    fn rest(&mut self, state: ChannelState, effects: &mut Effects) {
        if self.calling.take().is_some() {
            // Of a call that became the conversation nothing is left to end.
            effects.push(RequesterEffect::HangUp);
        }
        self.cancel_timer(effects);
        self.set_state(state, effects);
    }

    fn cancel_timer(&self, effects: &mut Effects) {
        if matches!(
            self.state,
            ChannelState::Requesting | ChannelState::Retrying
        ) {
            effects.push(RequesterEffect::CancelTimer);
        }
    }

    fn set_state(&mut self, state: ChannelState, effects: &mut Effects) {
        if self.state != state {
            self.state = state;
            effects.push(RequesterEffect::StateChanged(state));
        }
    }

    fn report(&mut self, event: Event, effects: &mut Effects) {
        if let Some(text) = event.as_last_error() {
            self.last_error = text;
        }
        effects.push(RequesterEffect::Report(event));
    }

    /// What displays show: a receiver to which nothing has come.
    #[must_use]
    pub fn status(&self) -> ChannelStatus {
        let address = self.calling.and_then(|i| self.config.addresses.get(i));
        let idle = ReceiverMca::new(self.config.receiver.clone()).status();
        ChannelStatus {
            state: self.state,
            substate: if self.calling.is_some() {
                "NETCONNECT"
            } else {
                ""
            },
            connection_name: address.map_or(idle.connection_name, ToString::to_string),
            last_error: self.last_error.clone(),
            ..idle
        }
    }
}
