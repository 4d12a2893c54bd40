//! The kinds of objects that a queue manager owns.

use core::fmt;

/// Gives an enumeration `ALL` and `word`, for a keyword that is in no attribute table.
#[macro_export]
macro_rules! word_enum {
    ($visibility:vis $type:ident: $($word:literal = $variant:ident),+) => {
        impl $type {
            /// Every value.
            $visibility const ALL: [Self; [$($word),+].len()] = [$(Self::$variant),+];

            /// Its word.
            #[must_use]
            $visibility const fn word(self) -> &'static str {
                match self {
                    $(Self::$variant => $word),+
                }
            }
        }
    };
}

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
    /// `CHANNEL`, `CHLTYPE(SVRCONN)`.
    ServerConnectionChannel,
    /// `CHANNEL`, `CHLTYPE(AMQP)`.
    AmqpChannel,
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

/// A kind of object that is kept and shown. Each has a name space of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum KeptKind {
    /// `NAMELIST`.
    NameList,
    /// `LISTENER`.
    Listener,
    /// `SERVICE`.
    Service,
    /// `AUTHINFO`.
    AuthenticationInformation,
    /// `COMMINFO`.
    CommunicationInformation,
    /// `POLICY`.
    Policy,
    /// `TOPIC`.
    Topic,
    /// `SUB`.
    Subscription,
    /// `CHANNEL`, `CHLTYPE(CLNTCONN)`.
    ClientConnection,
    /// `QUOTA`.
    Quota,
}

word_enum!(pub KeptKind: "NAMELIST" = NameList, "LISTENER" = Listener, "SERVICE" = Service, "AUTHINFO" = AuthenticationInformation,
    "COMMINFO" = CommunicationInformation, "POLICY" = Policy, "TOPIC" = Topic, "SUB" = Subscription, "CLNTCONN" = ClientConnection,
    "QUOTA" = Quota);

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
    /// Every kind. A new queue manager numbers its default objects in this order.
    pub const ALL: [Self; 25] = [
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
        Self::AmqpChannel,
        Self::Kept(KeptKind::Quota),
    ];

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
            | Self::AmqpChannel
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
    pub const fn type_word(self) -> &'static str {
        match self {
            Self::LocalQueue => "QLOCAL",
            Self::RemoteQueue => "QREMOTE",
            Self::AliasQueue => "QALIAS",
            Self::SenderChannel => "SDR",
            Self::ReceiverChannel => "RCVR",
            Self::ServerConnectionChannel => "SVRCONN",
            Self::AmqpChannel => "AMQP",
            Self::ServerChannel => "SVR",
            Self::RequesterChannel => "RQSTR",
            Self::ClusterSenderChannel => "CLUSSDR",
            Self::ClusterReceiverChannel => "CLUSRCVR",
            Self::Process => "PROCESS",
            Self::ModelQueue => "QMODEL",
            Self::Redelivery => "REDELIVERY",
            Self::DeadLetterRule => "DLQRULE",
            Self::Kept(kind) => kind.word(),
        }
    }

    /// From the value of `TYPE` or `CHLTYPE`, in upper case.
    #[must_use]
    pub fn from_type_word(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|k| k.type_word() == word)
    }

    /// The object that new objects of this kind take their attributes from. Blank if there is none. `AUTHINFO` has one for each type.
    #[must_use]
    pub const fn default_object(self) -> &'static str {
        match self {
            Self::LocalQueue => "SYSTEM.DEFAULT.LOCAL.QUEUE",
            Self::RemoteQueue => "SYSTEM.DEFAULT.REMOTE.QUEUE",
            Self::AliasQueue => "SYSTEM.DEFAULT.ALIAS.QUEUE",
            Self::SenderChannel => "SYSTEM.DEF.SENDER",
            Self::ReceiverChannel => "SYSTEM.DEF.RECEIVER",
            Self::AmqpChannel => "SYSTEM.DEF.AMQP",
            Self::ServerConnectionChannel => "SYSTEM.DEF.SVRCONN",
            Self::ServerChannel => "SYSTEM.DEF.SERVER",
            Self::RequesterChannel => "SYSTEM.DEF.REQUESTER",
            Self::ClusterSenderChannel => "SYSTEM.DEF.CLUSSDR",
            Self::ClusterReceiverChannel => "SYSTEM.DEF.CLUSRCVR",
            Self::Process => "SYSTEM.DEFAULT.PROCESS",
            Self::ModelQueue => "SYSTEM.DEFAULT.MODEL.QUEUE",
            Self::Redelivery | Self::DeadLetterRule => "",
            Self::Kept(kind) => match kind {
                KeptKind::NameList => "SYSTEM.DEFAULT.NAMELIST",
                KeptKind::Listener => "SYSTEM.DEFAULT.LISTENER.TCP",
                KeptKind::Service => "SYSTEM.DEFAULT.SERVICE",
                KeptKind::CommunicationInformation => "SYSTEM.DEFAULT.COMMINFO.MULTICAST",
                KeptKind::Topic => "SYSTEM.DEFAULT.TOPIC",
                KeptKind::Subscription => "SYSTEM.DEFAULT.SUB",
                KeptKind::ClientConnection => "SYSTEM.DEF.CLNTCONN",
                KeptKind::AuthenticationInformation => "SYSTEM.DEFAULT.AUTHINFO.CRLLDAP",
                KeptKind::Policy | KeptKind::Quota => "",
            },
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
