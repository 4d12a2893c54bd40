//! The operator's commands for a channel.

use std::time::Duration;

use ferrymq_channel::{ChannelState, ReceiverInput, StopMode, StopStatus};
use ferrymq_engine::{Failure, Request, Resolution, request};
use ferrymq_objects::SenderChannel;
use ferrymq_types::{ChannelName, QueueManagerName, ReasonCode, mqrccf};

use super::ChannelInitiator;
use crate::channels::ping::PingFailure;
use crate::channels::{Status, events, ping};

/// How long a deletion waits for a stopped channel to finish its batch.
const STOP_WAIT: Duration = Duration::from_secs(2);

/// Why a channel command is refused.
#[derive(Debug, thiserror::Error)]
pub enum ChannelCommandError {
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
    pub fn reason(&self) -> ReasonCode {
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
pub struct Partner {
    /// As `DISPLAY CHSTATUS` shows it, with the port or without.
    pub connection_name: Option<String>,
    pub queue_manager: Option<QueueManagerName>,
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

    fn runs(&self, status: &dyn Status) -> bool {
        let running = status.get().mca;
        self.is_anybody()
            || (running.state != ChannelState::Inactive
                && self.is(&running.connection_name, running.partner.as_ref()))
    }
}

impl ChannelInitiator {
    /// `START CHANNEL`. A channel that is stopping starts when it has stopped.
    pub async fn start_channel(&self, name: &ChannelName) -> Result<(), ChannelCommandError> {
        if !self.handle.objects().has_channel(name) {
            return Err(ChannelCommandError::NotFound(name.clone()));
        }
        let _in_order = self.starting_or_stopping.lock().await;
        self.handle.instances().set_stopped(name, false);
        for request in self.decide(|it, effects| it.start(name, effects)) {
            self.ask(request).await?;
        }
        Ok(())
    }

    /// `STOP CHANNEL`. Applications are disconnected at once, whatever the mode: what they have not committed is backed out.
    pub async fn stop_channel(
        &self,
        name: &ChannelName,
        mode: StopMode,
        status: StopStatus,
        partner: &Partner,
    ) -> Result<(), ChannelCommandError> {
        if !self.handle.objects().has_channel(name) {
            return Err(ChannelCommandError::NotFound(name.clone()));
        }
        let _in_order = self.starting_or_stopping.lock().await;
        let is_meant = |address: std::net::SocketAddr| partner.is(&address.to_string(), None);
        let applications = || {
            let all = self.handle.instances().connections().into_iter();
            all.filter(|(channel, it)| channel == name && is_meant(it.who.peer.address))
        };
        if !self.runs_with(name, partner) && applications().next().is_none() {
            return Err(ChannelCommandError::NotActive(name.clone()));
        }
        if status == StopStatus::Stopped {
            self.handle.instances().set_stopped(name, true);
        }
        let request = self.decide(|it, effects| it.stop(name, mode, status, effects));
        for receiver in self.state().receivers.values() {
            if receiver.channel == *name && partner.runs(&*receiver.status) {
                let stop = ReceiverInput::StopRequested { mode, status };
                drop(receiver.inputs.send(stop));
            }
        }
        events::stopped_by_user(&self.handle, name);
        let recorded = self.ask(request).await;
        applications().for_each(|(_, connection)| connection.who.peer.disconnect());
        recorded
    }

    /// Waits briefly if the channel is still ending, because `STOP CHANNEL` returns before that.
    pub async fn wait_if_stopping(&self, name: &ChannelName) {
        let started = tokio::time::Instant::now();
        while self.is_stopped(name) && self.is_active(name) && started.elapsed() < STOP_WAIT {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Whether `partner` selects a message channel of this name.
    fn runs_with(&self, name: &ChannelName, partner: &Partner) -> bool {
        let state = self.state();
        let sender = state
            .senders
            .get(name)
            .map(|it| -> &dyn Status { &*it.status });
        let requester = state.requesters.get(name).map(|it| &*it.status);
        let receivers = state.receivers.values().filter(|it| it.channel == *name);
        let mut all = receivers
            .map(|it| &*it.status)
            .chain(sender)
            .chain(requester);
        partner.is_anybody() || all.any(|status| partner.runs(status))
    }

    /// `RESET CHANNEL`: of a sender both ends at the next start, of a receiver this one.
    pub async fn reset_channel(
        &self,
        name: &ChannelName,
        number: u32,
    ) -> Result<(), ChannelCommandError> {
        let channel = name.clone();
        let objects = self.handle.objects();
        let request = match objects.channels.get(name) {
            _ if objects.sender(name).is_some() => {
                Request::from(request::ResetSender { channel, number })
            }
            Some(c) if c.receiving().is_some() => {
                Request::from(request::ResetReceiver { channel, number })
            }
            Some(_) => return Err(ChannelCommandError::WrongType(channel)),
            None => return Err(ChannelCommandError::NotFound(channel)),
        };
        self.ask(request).await?;
        if objects.sender(name).is_some() {
            self.dialer.partners.release(name);
        }
        Ok(())
    }

    /// `RESOLVE CHANNEL`, of a sender.
    pub async fn resolve_channel(
        &self,
        name: &ChannelName,
        resolution: Resolution,
    ) -> Result<(), ChannelCommandError> {
        // The channel to a queue manager that has left the cluster is gone, but its batches in doubt are not.
        if self.handle.objects().has_channel(name) {
            self.sender_definition(name)?;
        }
        let request = request::ResolveSender {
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
    pub async fn ping_channel(
        &self,
        name: &ChannelName,
        data_length: u32,
    ) -> Result<(), ChannelCommandError> {
        let definition = self.sender_definition(name)?;
        let state = self.state().senders.get(name).map(|it| it.status.state());
        // A retrying channel passes through the other states at each attempt.
        if state == Some(ChannelState::Running) {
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

    async fn ask(&self, request: impl Into<Request>) -> Result<(), ChannelCommandError> {
        let answer = self.connection.ask(request.into()).await;
        answer.map(drop).map_err(ChannelCommandError::Engine)
    }
}
