//! The kinds of objects that a queue manager owns.

use core::fmt;

use crate::channel::amqp;
use crate::table::{Declaration, find, find_spec, specs};
use crate::{
    AmqpChannel, AttributeProblem, AttributeSpec, AttributeValue, Attributes, Channel, Command,
    DeadLetterRule, KeptKind, KeptObject, NoEffect, Process, Queue, QueueManagerAttributes,
    RedeliveryPolicy,
};

/// A kind of object. Queues of all kinds share one name space, and so do channels of all types; processes, redelivery policies
/// and rules of the dead-letter service have their own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ObjectKind {
    /// `QLOCAL`.
    LocalQueue,
    /// `QREMOTE`.
    RemoteQueue,
    /// `QALIAS`.
    AliasQueue,
    /// `CHANNEL`, `CHLTYPE(SDR)`.
    SenderChannel,
    /// `CHANNEL`, `CHLTYPE(RCVR)`.
    ReceiverChannel,
    /// `CHANNEL`, `CHLTYPE(SVRCONN)`; also `CHLTYPE(AMQP)`, see [`AmqpChannel`].
    ServerConnectionChannel,
    /// `CHANNEL`, `CHLTYPE(SVR)`.
    ServerChannel,
    /// `CHANNEL`, `CHLTYPE(RQSTR)`.
    RequesterChannel,
    /// `PROCESS`.
    Process,
    /// `QMODEL`.
    ModelQueue,
    /// `REDELIVERY`.
    Redelivery,
    /// `DLQRULE`.
    DeadLetterRule,
    /// A kind whose attributes are all stored by keyword.
    Kept(KeptKind),
    /// `CHANNEL`, `CHLTYPE(CLUSSDR)`.
    ClusterSenderChannel,
    /// `CHANNEL`, `CHLTYPE(CLUSRCVR)`.
    ClusterReceiverChannel,
}

/// What shares one name space and one set of attributes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ObjectClass {
    /// Queues of all kinds.
    Queue,
    /// Channels of all types.
    Channel,
    /// Processes.
    Process,
    /// Redelivery policies, by pattern.
    Redelivery,
    /// Rules of the dead-letter service.
    DeadLetterRule,
    /// Objects of a kind that is kept and shown.
    Kept(KeptKind),
}

impl ObjectKind {
    /// Every kind.
    pub const ALL: [Self; 23] = [
        Self::LocalQueue,
        Self::RemoteQueue,
        Self::AliasQueue,
        Self::SenderChannel,
        Self::ReceiverChannel,
        Self::ServerConnectionChannel,
        Self::ServerChannel,
        Self::RequesterChannel,
        Self::Process,
        Self::ModelQueue,
        Self::Redelivery,
        Self::DeadLetterRule,
        Self::Kept(KeptKind::NameList),
        Self::Kept(KeptKind::Listener),
        Self::Kept(KeptKind::Service),
        Self::Kept(KeptKind::AuthenticationInformation),
        Self::Kept(KeptKind::CommunicationInformation),
        Self::Kept(KeptKind::Policy),
        Self::Kept(KeptKind::Topic),
        Self::Kept(KeptKind::Subscription),
        Self::Kept(KeptKind::ClientConnection),
        Self::ClusterSenderChannel,
        Self::ClusterReceiverChannel,
    ];

    /// The lowest version of commands that knows it.
    #[must_use]
    pub const fn since(self) -> u32 {
        match self {
            Self::LocalQueue
            | Self::RemoteQueue
            | Self::AliasQueue
            | Self::SenderChannel
            | Self::ReceiverChannel
            | Self::ServerConnectionChannel
            | Self::Process
            | Self::ModelQueue
            | Self::Redelivery => 1,
            Self::Kept(KeptKind::ClientConnection) => Command::VERSION_OF_DUMPS,
            Self::Kept(_) => Command::VERSION_OF_KEPT,
            Self::DeadLetterRule => Command::VERSION_OF_SERVICE,
            Self::ServerChannel | Self::RequesterChannel => Command::VERSION_OF_SERVERS,
            Self::ClusterSenderChannel | Self::ClusterReceiverChannel => {
                Command::VERSION_OF_CLUSTERS
            }
        }
    }

    /// What it shares its name space with.
    #[must_use]
    pub const fn class(self) -> ObjectClass {
        match self {
            Self::LocalQueue | Self::RemoteQueue | Self::AliasQueue | Self::ModelQueue => {
                ObjectClass::Queue
            }
            Self::SenderChannel
            | Self::ReceiverChannel
            | Self::ServerConnectionChannel
            | Self::ServerChannel
            | Self::RequesterChannel
            | Self::ClusterSenderChannel
            | Self::ClusterReceiverChannel => ObjectClass::Channel,
            Self::Process => ObjectClass::Process,
            Self::Redelivery => ObjectClass::Redelivery,
            Self::DeadLetterRule => ObjectClass::DeadLetterRule,
            Self::Kept(kind) => ObjectClass::Kept(kind),
        }
    }

    /// Whether it is a kind of queue.
    #[must_use]
    pub const fn is_queue(self) -> bool {
        matches!(self.class(), ObjectClass::Queue)
    }

    /// Whether it is a type of channel.
    #[must_use]
    pub const fn is_channel(self) -> bool {
        matches!(self.class(), ObjectClass::Channel)
    }

    /// The noun of its commands: `QLOCAL`, `CHANNEL`, `PROCESS`, `NAMELIST` and so on.
    #[must_use]
    pub fn noun(self) -> &'static str {
        if self.is_channel() || self == Self::Kept(KeptKind::ClientConnection) {
            "CHANNEL"
        } else {
            self.type_word()
        }
    }

    /// The value of `CHLTYPE`, of what commands call a channel.
    #[must_use]
    pub fn channel_type(self) -> Option<&'static str> {
        (self.noun() == "CHANNEL").then(|| self.type_word())
    }

    /// The value of `TYPE` of a queue and of `CHLTYPE` of a channel; the noun of all others.
    #[must_use]
    pub fn type_word(self) -> &'static str {
        match self {
            Self::LocalQueue => "QLOCAL",
            Self::RemoteQueue => "QREMOTE",
            Self::AliasQueue => "QALIAS",
            Self::SenderChannel => "SDR",
            Self::ReceiverChannel => "RCVR",
            Self::ServerConnectionChannel => "SVRCONN",
            Self::ServerChannel => "SVR",
            Self::RequesterChannel => "RQSTR",
            Self::ClusterSenderChannel => "CLUSSDR",
            Self::ClusterReceiverChannel => "CLUSRCVR",
            Self::Process => "PROCESS",
            Self::ModelQueue => "QMODEL",
            Self::Redelivery => "REDELIVERY",
            Self::DeadLetterRule => "DLQRULE",
            Self::Kept(kind) => kind.noun(),
        }
    }

    /// As [`Self::type_word`], for a command or a definition with these attributes: `AMQP` if they say so.
    #[must_use]
    pub fn type_word_of(self, attributes: &Attributes) -> &'static str {
        if AmqpChannel::is_named_in(attributes) {
            AmqpChannel::TYPE
        } else {
            self.type_word()
        }
    }

    /// From the value of `TYPE` or `CHLTYPE`, in upper case.
    #[must_use]
    pub fn from_type_word(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|k| k.type_word() == word)
    }

    /// The object that new objects of this kind take their attributes from. Blank: there is none, and a new object gives
    /// only what the command gives.
    #[must_use]
    pub fn default_object(self) -> &'static str {
        self.default_object_of(&Attributes::new())
    }

    /// The same for an object with these attributes: a kind may have types.
    pub(crate) fn default_object_of(self, attributes: &Attributes) -> &'static str {
        match self {
            Self::LocalQueue => "SYSTEM.DEFAULT.LOCAL.QUEUE",
            Self::RemoteQueue => "SYSTEM.DEFAULT.REMOTE.QUEUE",
            Self::AliasQueue => "SYSTEM.DEFAULT.ALIAS.QUEUE",
            Self::SenderChannel => "SYSTEM.DEF.SENDER",
            Self::ReceiverChannel => "SYSTEM.DEF.RECEIVER",
            Self::ServerConnectionChannel if AmqpChannel::is_named_in(attributes) => {
                AmqpChannel::DEFAULT_OBJECT
            }
            Self::ServerConnectionChannel => "SYSTEM.DEF.SVRCONN",
            Self::ServerChannel => "SYSTEM.DEF.SERVER",
            Self::RequesterChannel => "SYSTEM.DEF.REQUESTER",
            Self::ClusterSenderChannel => "SYSTEM.DEF.CLUSSDR",
            Self::ClusterReceiverChannel => "SYSTEM.DEF.CLUSRCVR",
            Self::Process => "SYSTEM.DEFAULT.PROCESS",
            Self::ModelQueue => "SYSTEM.DEFAULT.MODEL.QUEUE",
            Self::Redelivery | Self::DeadLetterRule => "",
            Self::Kept(kind) => kind.default_object(attributes),
        }
    }
}

impl fmt::Display for ObjectKind {
    /// `QLOCAL`, or `CHANNEL CHLTYPE(SDR)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.channel_type() {
            None => f.write_str(self.noun()),
            Some(of_type) => write!(f, "{} CHLTYPE({of_type})", self.noun()),
        }
    }
}

impl ObjectKind {
    /// The attribute of this kind of object that `word`, in upper case, means: a keyword or a synonym, without `NO`.
    ///
    /// # Errors
    /// [`AttributeProblem`]: not known, not supported, or of another kind of object.
    pub fn attribute(self, word: &str) -> Result<&'static AttributeSpec, AttributeProblem> {
        Ok(&self.declaration(word)?.spec)
    }

    fn declaration(self, word: &str) -> Result<&'static Declaration, AttributeProblem> {
        match self.class() {
            ObjectClass::Queue => find::<Queue>(Some(self), word),
            ObjectClass::Channel => find::<Channel>(Some(self), word),
            ObjectClass::Process => find::<Process>(Some(self), word),
            ObjectClass::Redelivery => find::<RedeliveryPolicy>(Some(self), word),
            ObjectClass::DeadLetterRule => find::<DeadLetterRule>(Some(self), word),
            ObjectClass::Kept(_) => find::<KeptObject>(Some(self), word),
        }
    }

    /// The attributes of this kind of object, alphabetically.
    #[must_use]
    pub fn attributes(self) -> Vec<&'static AttributeSpec> {
        match self.class() {
            ObjectClass::Queue => specs::<Queue>(Some(self)).collect(),
            ObjectClass::Channel => specs::<Channel>(Some(self)).collect(),
            ObjectClass::Process => specs::<Process>(Some(self)).collect(),
            ObjectClass::Redelivery => specs::<RedeliveryPolicy>(Some(self)).collect(),
            ObjectClass::DeadLetterRule => specs::<DeadLetterRule>(Some(self)).collect(),
            ObjectClass::Kept(_) => specs::<KeptObject>(Some(self)).collect(),
        }
    }

    /// Why the attribute `keyword` of this kind of object has no effect with this value, or with any. `None` if it has one, if the
    /// value is the default and asks for nothing, or if there is no such attribute.
    #[must_use]
    pub fn no_effect(self, keyword: &str, value: Option<&AttributeValue>) -> Option<NoEffect> {
        declaration(Some(self), keyword)?.no_effect(value)
    }

    /// Whether an attribute is newer than a command version, and `value` is its default. Without a kind, it is the queue manager's.
    #[must_use]
    pub fn is_default_newer_than(
        kind: Option<Self>,
        keyword: &str,
        value: &AttributeValue,
        version: u32,
    ) -> bool {
        declaration(kind, keyword)
            .is_some_and(|it| it.since > version && it.default_value().as_ref() == Some(value))
    }
}

/// An attribute of `kind`; without a kind, of the queue manager.
pub(crate) fn declaration(kind: Option<ObjectKind>, keyword: &str) -> Option<&'static Declaration> {
    match kind {
        Some(kind @ ObjectKind::ServerConnectionChannel) => kind
            .declaration(keyword)
            .ok()
            .or_else(|| amqp::declaration(keyword)),
        Some(kind) => kind.declaration(keyword).ok(),
        None => find::<QueueManagerAttributes>(None, keyword).ok(),
    }
}

/// The attribute that `word`, in upper case, means on a queue of any kind.
///
/// # Errors
/// [`AttributeProblem`]: not known or not supported.
pub fn any_queue_attribute(word: &str) -> Result<&'static AttributeSpec, AttributeProblem> {
    find_spec::<Queue>(None, word)
}

/// The attribute that `word`, in upper case, means on a channel of any type.
///
/// # Errors
/// [`AttributeProblem`]: not known or not supported.
pub fn any_channel_attribute(word: &str) -> Result<&'static AttributeSpec, AttributeProblem> {
    let of_amqp = |problem| amqp::declaration(word).map(|d| &d.spec).ok_or(problem);
    find_spec::<Channel>(None, word).or_else(of_amqp)
}
