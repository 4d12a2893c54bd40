//! The events that an MCA logs. The runtime adds channel, partner and time.

use ferrymq_engine::Failure;
use ferrymq_types::{MessageId, ReasonCode};

use crate::{Close, CloseReason};

/// How much an event matters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Severity {
    /// A state changed.
    Information,
    /// The channel recovers by itself.
    Warning,
    /// An operator must act.
    Error,
}

/// An event of a channel. Its text never holds message data.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(
    missing_docs,
    reason = "the text of each event describes it and its fields"
)]
pub enum Event {
    #[error("the channel is starting")]
    Starting,
    #[error("the channel ended normally")]
    Ended,
    /// With the error of each address.
    #[error("the remote host is not available: {0}")]
    HostNotAvailable(String),
    #[error("protocol error by the partner: {0}")]
    InvalidData(String),
    #[error("nothing was received from the partner for {seconds} seconds")]
    PartnerSilent { seconds: u64 },
    #[error("the connection was closed: {0}")]
    ConnectionClosed(String),
    #[error("the channel could not be established: {0}")]
    NegotiationFailed(String),
    #[error("the remote queue manager did not accept the last batch: {0}")]
    BatchNotAccepted(String),
    #[error(
        "the queue manager refused to {what}: {reason}{}",
        .object.as_ref().map(|name| format!(", object {name}")).unwrap_or_default()
    )]
    QueueManagerRefused {
        what: &'static str,
        reason: ReasonCode,
        object: Option<String>,
    },
    #[error("the channel is already running")]
    InUse,
    #[error("the channel is not defined at the remote queue manager")]
    NotDefinedRemotely,
    /// `there` equals `here` if the partner has not reported its number.
    #[error(
        "message sequence number error: {here} here{}: {text}; compare the messages of both ends, then run RESOLVE CHANNEL if a batch is in doubt, RESET CHANNEL and START CHANNEL at the sender",
        partners_number(*.here, *.there)
    )]
    SequenceError { here: u64, there: u64, text: String },
    #[error("message {message_id} cannot be sent through the channel: {reason}")]
    CannotSend {
        message_id: MessageId,
        reason: ReasonCode,
    },
    #[error("the channel was closed on request (STOP CHANNEL, shutdown or hand-over)")]
    UserRequestedClosure,
    #[error("the partner ended the channel: {0}")]
    PartnerClosed(String),
    #[error(
        "1 message could not be put to the destination queue and went to a dead-letter queue of this queue manager, message {message_id}, {reason}"
    )]
    DeadLettered {
        message_id: MessageId,
        reason: ReasonCode,
    },
    #[error(
        "{count} {} could not be put to the destination queue and went to a dead-letter queue of the partner",
        if *.count == 1 { "message" } else { "messages" }
    )]
    DeadLetteredByPartner { count: u32 },
    #[error("the channel is closed because the disconnect interval expired")]
    DisconnectIntervalExpired,
    #[error("the channel has an incompatible type at the remote queue manager")]
    WrongRemoteType,
    #[error("the transmission queue is inhibited for get")]
    TransmissionQueueInhibited,
    #[error("the remote channel is not currently available: {0}")]
    RemoteNotAvailable(String),
    #[error("the partner did not authorise the channel; see the partner's log")]
    PartnerDidNotAuthorise,
    #[error("the partner is not the expected queue manager: {0}")]
    WrongQueueManager(String),
    /// The message log records it.
    #[error("message {message_id} was discarded: {reason}")]
    Discarded {
        message_id: MessageId,
        reason: ReasonCode,
    },
    /// The receiver waits and repeats the put (`MRRTY`).
    #[error("message {message_id} cannot be put to {queue} yet: {reason}")]
    MessageRetry {
        queue: String,
        message_id: MessageId,
        reason: ReasonCode,
    },
    /// It stays at the sender.
    #[error("message {message_id} cannot be put and was not consumed: {reason}")]
    NotConsumed {
        message_id: MessageId,
        reason: ReasonCode,
    },
    #[error(
        "the exception report about message {message_id} cannot be put and was dropped: {reason}"
    )]
    ReportDropped {
        message_id: MessageId,
        reason: ReasonCode,
    },
    /// Invariant N2.
    #[error(
        "{count} fast non-persistent {} lost with the connection",
        if *.count == 1 { "message was" } else { "messages were" }
    )]
    FastLost { count: u64 },
    #[error("the channel exhausted its retries and stopped; fix the cause, then run START CHANNEL")]
    RetriesUsedUp,
    #[error("the channel has no CONNAME; it starts when its requester connects")]
    WaitsForRequester,
    #[error("the channel retries later; {short_left} short and {long_left} long retries are left")]
    Retrying { short_left: u32, long_left: u32 },
}

fn partners_number(here: u64, there: u64) -> String {
    if here == there {
        String::new()
    } else {
        format!(", {there} at the partner")
    }
}

/// Whether an event can hold a channel. One that only follows from such an event does not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Effect {
    Holds,
    Passes,
}

impl Event {
    /// The queue manager did not let the channel do `what`.
    pub(crate) fn refused(what: &'static str, failure: Failure) -> Self {
        let Failure { reason, object, .. } = failure;
        Self::QueueManagerRefused {
            what,
            reason,
            object,
        }
    }

    /// The event for a partner that ended the conversation, or did not begin one.
    pub(crate) fn closed(close: &Close) -> Self {
        let text = close.explained();
        match close.reason {
            CloseReason::ChannelUnknown => Self::NotDefinedRemotely,
            CloseReason::ChannelWrongType => Self::WrongRemoteType,
            CloseReason::ChannelStopped
            | CloseReason::QueueManagerStopping
            | CloseReason::InUse => Self::RemoteNotAvailable(text),
            CloseReason::NotAuthorized => Self::PartnerDidNotAuthorise,
            CloseReason::SequenceWrap => Self::NegotiationFailed(text),
            CloseReason::BatchRefused => Self::BatchNotAccepted(text),
            CloseReason::WrongQueueManager => Self::WrongQueueManager(text),
            CloseReason::Normal
            | CloseReason::SequenceError
            | CloseReason::Superseded
            | CloseReason::ProtocolError
            | CloseReason::CallsBack => Self::PartnerClosed(text),
        }
    }

    const fn class(&self) -> (&'static str, Severity, Effect) {
        use Effect::{Holds, Passes};
        use Severity::{Error, Information, Warning};
        match self {
            Self::Ended => ("AMQ9001", Information, Passes),
            Self::Starting => ("AMQ9002", Information, Passes),
            Self::HostNotAvailable(_) => ("AMQ9202", Warning, Holds),
            Self::InvalidData(_) => ("AMQ9207", Error, Holds),
            Self::PartnerSilent { .. } => ("AMQ9208", Warning, Holds),
            Self::ConnectionClosed(_) => ("AMQ9209", Information, Holds),
            Self::NegotiationFailed(_) => ("AMQ9503", Error, Holds),
            Self::BatchNotAccepted(_) => ("AMQ9506", Warning, Holds),
            Self::QueueManagerRefused { .. } => ("AMQ9509", Error, Holds),
            Self::InUse => ("AMQ9514", Information, Passes),
            Self::NotDefinedRemotely => ("AMQ9520", Error, Holds),
            Self::WrongQueueManager(_) => ("AMQ9524", Error, Holds),
            Self::SequenceError { .. } => ("AMQ9526", Error, Holds),
            Self::CannotSend { .. } => ("AMQ9527", Warning, Passes),
            Self::UserRequestedClosure => ("AMQ9528", Information, Passes),
            Self::PartnerClosed(_) => ("AMQ9535", Warning, Holds),
            Self::DeadLettered { .. } | Self::DeadLetteredByPartner { .. } => {
                ("AMQ9544", Warning, Passes)
            }
            Self::DisconnectIntervalExpired => ("AMQ9545", Information, Passes),
            Self::WrongRemoteType => ("AMQ9547", Error, Holds),
            Self::TransmissionQueueInhibited => ("AMQ9549", Warning, Holds),
            Self::PartnerDidNotAuthorise => ("AMQ9557", Error, Holds),
            Self::RemoteNotAvailable(_) => ("AMQ9558", Warning, Holds),
            Self::Discarded { .. } => ("FMQ9801", Warning, Passes),
            Self::MessageRetry { .. } => ("FMQ9802", Warning, Holds),
            Self::NotConsumed { .. } => ("FMQ9803", Error, Holds),
            Self::ReportDropped { .. } => ("FMQ9804", Error, Passes),
            Self::FastLost { .. } => ("FMQ9805", Warning, Passes),
            Self::RetriesUsedUp => ("FMQ9806", Error, Passes),
            Self::Retrying { .. } => ("FMQ9807", Information, Passes),
            Self::WaitsForRequester => ("FMQ9808", Information, Passes),
        }
    }

    /// Its message id, without the letter of the severity.
    #[must_use]
    pub const fn id(&self) -> &'static str {
        self.class().0
    }

    /// How much it matters.
    #[must_use]
    pub const fn severity(&self) -> Severity {
        self.class().1
    }

    pub(crate) fn can_hold(&self) -> bool {
        self.class().2 == Effect::Holds
    }

    /// The text that displays show as the last error; `None` for information.
    pub(crate) fn as_last_error(&self) -> Option<String> {
        (self.severity() != Severity::Information).then(|| format!("{}: {self}", self.id()))
    }
}
