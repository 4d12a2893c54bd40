//! Channel definitions, attribute by attribute.

pub(crate) mod amqp;
pub(crate) mod attributes;
mod defaults;

use core::time::Duration;
use std::borrow::Cow;

use ferrymq_types::{AttributeValue, ChannelName, ObjectId, QueueName, Timestamp};

use self::defaults::TRANSMISSION_QUEUE_BLANK;
use crate::attribute::{AttributeError, AttributeProblem, Attributes};
use crate::kind::ObjectKind;
use crate::table::uniform::has_mark;
use crate::table::{Tabled, words};

pub use amqp::AmqpChannel;
pub(crate) use attributes::keys;

/// How non-persistent messages travel. `NPMSPEED`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum MessageSpeed {
    /// `FAST`: outside the batch; may be lost with the link.
    #[default]
    Fast,
    /// `NORMAL`: in the batch, as persistent ones do.
    Normal,
}
words!(MessageSpeed: "FAST" = Fast, "NORMAL" = Normal);

/// Whether an undeliverable message may go to the dead-letter queue. `USEDLQ`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum UseDlq {
    /// `YES`.
    #[default]
    Yes,
    /// `NO`.
    No,
}
words!(UseDlq: "YES" = Yes, "NO" = No);

/// Whether the end that accepts a conversation demands a certificate. `SSLCAUTH`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum SslClientAuthentication {
    /// `REQUIRED`.
    #[default]
    Required,
    /// `OPTIONAL`.
    Optional,
}
words!(SslClientAuthentication: "REQUIRED" = Required, "OPTIONAL" = Optional);

/// How the data of messages is compressed on its way. An entry of `COMPMSG`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum MessageCompression {
    /// `NONE`.
    #[default]
    None,
    /// `RLE`: runs of the same byte.
    RunLength,
    /// `ZLIBFAST`.
    ZlibFast,
    /// `ZLIBHIGH`: smaller, for more time.
    ZlibHigh,
    /// `LZ4FAST`.
    Lz4Fast,
    /// `LZ4HIGH`: smaller, for more time.
    Lz4High,
    /// `ZSTD`: ours; about as small as `ZLIBHIGH`, about as fast as `ZLIBFAST` or faster.
    Zstd,
    /// `ANY`: whatever the partner wants; of a sender, every other.
    Any,
}
words!(MessageCompression: "NONE" = None, "RLE" = RunLength, "ZLIBFAST" = ZlibFast, "ZLIBHIGH" = ZlibHigh, "LZ4FAST" = Lz4Fast, "LZ4HIGH" = Lz4High, "ZSTD" = Zstd, "ANY" = Any);

impl MessageCompression {
    /// All but `ANY`, what costs least time first.
    pub const ALL: [Self; 7] = [
        Self::None,
        Self::Lz4Fast,
        Self::Zstd,
        Self::ZlibFast,
        Self::Lz4High,
        Self::ZlibHigh,
        Self::RunLength,
    ];

    /// Its word in MQSC.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        crate::table::Words::word(self)
    }
}

/// What every channel has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChannelBase {
    /// Never used again.
    pub id: ObjectId,
    /// The name, the same at both ends.
    pub name: ChannelName,
    /// `DESCR`, at most 64 characters.
    pub description: String,
    /// `SSLCIPH`; empty is no TLS. Any value of IBM's list is taken to mean TLS 1.2 or higher by rustls's choice of suites.
    pub ssl_cipher: String,
    /// `SSLPEER`: the pattern that the partner's distinguished name must match; empty is any.
    pub ssl_peer_name: String,
    /// `MAXMSGL`, bytes. Default 4194304.
    pub max_message_length: u32,
    /// `HBINT`, seconds; 0 is none. Default 300.
    pub heartbeat_interval: u32,
    /// The attributes without a field of their own, where they differ from the default.
    pub kept: Attributes,
    /// `ALTDATE`, `ALTTIME`.
    pub altered: Timestamp,
}

/// The end that sends. `CHLTYPE(SDR)`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SenderChannel {
    /// What every channel has.
    pub base: ChannelBase,
    /// `CONNAME`: `host(port)`, tried in the order given.
    pub connection_name: String,
    /// `XMITQ`.
    pub transmission_queue: QueueName,
    /// `BATCHSZ`, messages. Default 50. The lower of the ends.
    pub batch_size: u32,
    /// `BATCHWND`, batches that are on their way at once. 32 in the default objects; 1 is how IBM MQ does it. The lower of the ends.
    pub batch_window: u32,
    /// `BATCHINT`, milliseconds. Default 0.
    pub batch_interval: Duration,
    /// `BATCHHB`, milliseconds; 0 is off. Default 0. Before a batch is in doubt the partner must have said something for so long.
    pub batch_heartbeat_interval: Duration,
    /// `BATCHLIM`, kilobytes; 0 is no limit. Default 5000.
    pub batch_data_limit: u32,
    /// `DISCINT`, seconds; 0 is never. Default 6000.
    pub disconnect_interval: Duration,
    /// `SHORTRTY`. Default 10.
    pub short_retry_count: u32,
    /// `SHORTTMR`, seconds. Default 60.
    pub short_retry_interval: Duration,
    /// `LONGRTY`. Default 999999999.
    pub long_retry_count: u32,
    /// `LONGTMR`, seconds. Default 1200.
    pub long_retry_interval: Duration,
    /// `NPMSPEED`. Default `FAST`; both ends must be.
    pub non_persistent_message_speed: MessageSpeed,
    /// `USEDLQ`. Default `YES`; each end its own.
    pub use_dead_letter_queue: UseDlq,
    /// `SEQWRAP`. Default 999999999; both ends must have the same.
    pub sequence_wrap: u32,
    /// `COMPMSG`. Default `NONE`; the first of the sender's that the receiver has.
    pub message_compression: Vec<MessageCompression>,
}

impl SenderChannel {
    /// `CONVERT(YES)`: messages leave as the partner's queue manager writes text and numbers. Default `NO`: whoever gets them converts.
    #[must_use]
    pub fn converts(&self) -> bool {
        keys::CONVERT.text(&self.base.kept) == "YES"
    }
}

/// The end that receives. `CHLTYPE(RCVR)`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReceiverChannel {
    /// What every channel has.
    pub base: ChannelBase,
    /// `MCAUSER`: the user with whose authority messages are put; empty is the queue manager, which may do everything.
    pub mca_user: String,
    /// `PUTAUT`. `PUTTER` in the default objects; `DEF` is how IBM MQ does it.
    pub put_authority: PutAuthority,
    /// `BATCHSZ`, messages. Default 50. The lower of the ends.
    pub batch_size: u32,
    /// `BATCHWND`, batches that are on their way at once. 32 in the default objects; 1 is how IBM MQ does it. The lower of the ends.
    pub batch_window: u32,
    /// `MRRTY`: attempts after the first. Default 10.
    pub message_retry_count: u32,
    /// `MRTMR`, milliseconds. Default 1000.
    pub message_retry_interval: Duration,
    /// `NPMSPEED`. Default `FAST`; both ends must be.
    pub non_persistent_message_speed: MessageSpeed,
    /// `USEDLQ`. Default `YES`; each end its own.
    pub use_dead_letter_queue: UseDlq,
    /// `SEQWRAP`. Default 999999999; both ends must have the same.
    pub sequence_wrap: u32,
    /// `COMPMSG`. Default `NONE`; the first of the sender's that the receiver has.
    pub message_compression: Vec<MessageCompression>,
    /// `SSLCAUTH`. Default `REQUIRED`.
    pub ssl_client_authentication: SslClientAuthentication,
}

/// The end that sends and that a requester can start. `CHLTYPE(SVR)`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerChannel {
    /// As a sender has it. `CONNAME` may be blank: then nobody but its requester starts it.
    pub sender: SenderChannel,
    /// `SSLCAUTH`, of a requester that calls. Default `REQUIRED`.
    pub ssl_client_authentication: SslClientAuthentication,
}

/// The end that receives and that can start the other. `CHLTYPE(RQSTR)`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequesterChannel {
    /// As a receiver has it.
    pub receiver: ReceiverChannel,
    /// `CONNAME`: `host(port)`, tried in the order given.
    pub connection_name: String,
}

/// Whose authority a receiver puts with. `PUTAUT`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum PutAuthority {
    /// `DEF`: that of the channel's user.
    #[default]
    Default,
    /// `CTX`: that of the user whom the message names too.
    Context,
    /// `PUTTER`: that of the user who put the message too, if it comes from a queue manager of this cluster.
    Putter,
}
words!(PutAuthority: "DEF" = Default, "CTX" = Context, "PUTTER" = Putter);

/// Where applications connect. `CHLTYPE(SVRCONN)` or `CHLTYPE(AMQP)`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerConnectionChannel {
    /// What every channel has.
    pub base: ChannelBase,
    /// `SSLCAUTH`. Default `REQUIRED`.
    pub ssl_client_authentication: SslClientAuthentication,
    /// `MCAUSER`: the user that applications of this channel run as; empty is the connection's own.
    pub mca_user: String,
    /// `MAXINST`: conversations in total. Default 999999999; 0 refuses all.
    pub max_instances: u32,
    /// `MAXINSTC`: conversations of one address. Default 999999999; 0 refuses all.
    pub max_instances_per_client: u32,
}

/// How the others of a cluster reach this queue manager, and the end that receives from them. `CHLTYPE(CLUSRCVR)`.
///
/// Which clusters, and how much work it takes, is among what is kept: `CLUSTER`, `CLUSNL`, `CLWLRANK`, `CLWLPRTY`, `CLWLWGHT`, `NETPRTY`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterReceiverChannel {
    /// What the others make their cluster-sender channels from. What both ends have is here.
    pub sender: SenderChannel,
    /// What only an end that receives has.
    pub receiver: ReceiverChannel,
}

impl ClusterReceiverChannel {
    /// The end that receives.
    fn receiving(&self) -> ReceiverChannel {
        let sender = &self.sender;
        ReceiverChannel {
            base: sender.base.clone(),
            batch_size: sender.batch_size,
            batch_window: sender.batch_window,
            non_persistent_message_speed: sender.non_persistent_message_speed,
            use_dead_letter_queue: sender.use_dead_letter_queue,
            sequence_wrap: sender.sequence_wrap,
            message_compression: sender.message_compression.clone(),
            ..self.receiver.clone()
        }
    }
}

/// A channel definition of any type. All types share one name space.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(
    clippy::large_enum_variant,
    reason = "there are few channels, and constant functions look into them"
)]
pub enum Channel {
    /// `SDR`.
    Sender(SenderChannel),
    /// `RCVR`.
    Receiver(ReceiverChannel),
    /// `SVRCONN`.
    ServerConnection(ServerConnectionChannel),
    /// `AMQP`. [`Channel::amqp`] reads the attributes that only this type has.
    Amqp(ServerConnectionChannel),
    /// `SVR`.
    Server(ServerChannel),
    /// `RQSTR`.
    Requester(RequesterChannel),
    /// `CLUSSDR`. It is kept and shown: the channel that runs under its name is made from the receiver's definition.
    ClusterSender(SenderChannel),
    /// `CLUSRCVR`.
    ClusterReceiver(ClusterReceiverChannel),
}

impl Channel {
    /// What every channel has.
    #[must_use]
    pub const fn base(&self) -> &ChannelBase {
        match self {
            Self::Sender(c) => &c.base,
            Self::Receiver(c) => &c.base,
            Self::ServerConnection(c) | Self::Amqp(c) => &c.base,
            Self::Server(c) => &c.sender.base,
            Self::Requester(c) => &c.receiver.base,
            Self::ClusterSender(c) => &c.base,
            Self::ClusterReceiver(c) => &c.sender.base,
        }
    }

    /// What the end that sends messages is, if it is one.
    #[must_use]
    pub const fn sending(&self) -> Option<&SenderChannel> {
        match self {
            Self::Sender(c) => Some(c),
            Self::Server(c) => Some(&c.sender),
            Self::Receiver(_)
            | Self::Requester(_)
            | Self::ServerConnection(_)
            | Self::Amqp(_)
            | Self::ClusterSender(_)
            | Self::ClusterReceiver(_) => None,
        }
    }

    /// What the end that receives messages is, if it is one.
    #[must_use]
    pub fn receiving(&self) -> Option<Cow<'_, ReceiverChannel>> {
        match self {
            Self::Receiver(c) => Some(Cow::Borrowed(c)),
            Self::Requester(c) => Some(Cow::Borrowed(&c.receiver)),
            Self::ClusterReceiver(c) => Some(Cow::Owned(c.receiving())),
            Self::Sender(_)
            | Self::Server(_)
            | Self::ServerConnection(_)
            | Self::Amqp(_)
            | Self::ClusterSender(_) => None,
        }
    }
}

impl ChannelBase {
    /// `CERTLABL`, unless it is blank.
    #[must_use]
    pub fn certificate_label(&self) -> Option<&str> {
        keys::CERTLABL.get(&self.kept)?.as_str()
    }

    /// Whether it is the automatic cluster receiver of a member of a uniform cluster, or a sender to one. Only nodes may use it.
    #[must_use]
    pub fn is_automatic(&self) -> bool {
        has_mark(&self.kept, "YES")
    }
}

impl Channel {
    /// Its kind.
    #[must_use]
    pub const fn kind(&self) -> ObjectKind {
        match self {
            Self::Sender(_) => ObjectKind::SenderChannel,
            Self::Receiver(_) => ObjectKind::ReceiverChannel,
            Self::ServerConnection(_) => ObjectKind::ServerConnectionChannel,
            Self::Amqp(_) => ObjectKind::AmqpChannel,
            Self::Server(_) => ObjectKind::ServerChannel,
            Self::Requester(_) => ObjectKind::RequesterChannel,
            Self::ClusterSender(_) => ObjectKind::ClusterSenderChannel,
            Self::ClusterReceiver(_) => ObjectKind::ClusterReceiverChannel,
        }
    }

    pub(crate) const fn base_mut(&mut self) -> &mut ChannelBase {
        match self {
            Self::Sender(c) => &mut c.base,
            Self::Receiver(c) => &mut c.base,
            Self::ServerConnection(c) | Self::Amqp(c) => &mut c.base,
            Self::Server(c) => &mut c.sender.base,
            Self::Requester(c) => &mut c.receiver.base,
            Self::ClusterSender(c) => &mut c.base,
            Self::ClusterReceiver(c) => &mut c.sender.base,
        }
    }

    /// `CONNAME`, of an end that connects; blank is nowhere.
    #[must_use]
    pub fn connection_name(&self) -> Option<&str> {
        if let Self::Requester(c) = self {
            return Some(&c.connection_name);
        }
        (attributes::SDR.get)(self).map(|c| c.connection_name.as_str())
    }

    /// The value of `CHLTYPE`.
    #[must_use]
    pub const fn type_word(&self) -> &'static str {
        self.kind().type_word()
    }

    /// `SSLCAUTH`, of an end that somebody connects to.
    #[must_use]
    pub const fn client_authentication(&self) -> Option<SslClientAuthentication> {
        match self {
            Self::Receiver(c) => Some(c.ssl_client_authentication),
            Self::Requester(c) => Some(c.receiver.ssl_client_authentication),
            Self::Server(c) => Some(c.ssl_client_authentication),
            Self::ServerConnection(c) | Self::Amqp(c) => Some(c.ssl_client_authentication),
            Self::ClusterReceiver(c) => Some(c.receiver.ssl_client_authentication),
            Self::Sender(_) | Self::ClusterSender(_) => None,
        }
    }

    /// Whether it is the default object of its type: what others take their attributes from, and no channel.
    #[must_use]
    pub fn is_template(&self) -> bool {
        self.base().name.as_str() == self.kind().default_object()
    }

    /// That whoever sends names its transmission queue, and whoever must connect its partner. Templates need not.
    ///
    /// Source: IBM MQ, "DEFINE CHANNEL": of a server `CONNAME` is optional.
    pub(crate) fn check_required(&self) -> Result<(), AttributeError> {
        let required = |k| Err(AttributeError::new(k, AttributeProblem::Required));
        let blank = |c: &SenderChannel| c.transmission_queue.as_str() == TRANSMISSION_QUEUE_BLANK;
        let is_server = matches!(self, Self::Server(_));
        if self.is_template() {
            Ok(())
        } else if self.sending().is_some_and(blank) {
            required("XMITQ")
        } else if !is_server && self.connection_name() == Some("") {
            required("CONNAME")
        } else {
            Ok(())
        }
    }

    /// `MCAUSER`; `None` if it is an end that sends.
    #[must_use]
    pub fn mca_user(&self) -> Option<&str> {
        match self {
            Self::Receiver(c) => Some(&c.mca_user),
            Self::Requester(c) => Some(&c.receiver.mca_user),
            Self::ServerConnection(c) | Self::Amqp(c) => Some(&c.mca_user),
            Self::ClusterReceiver(c) => Some(&c.receiver.mca_user),
            Self::Sender(_) | Self::Server(_) | Self::ClusterSender(_) => None,
        }
    }

    /// One of the [`Self::settings`].
    #[must_use]
    pub fn setting(&self, keyword: &str) -> Option<AttributeValue> {
        self.value_of(keyword)
    }
}
