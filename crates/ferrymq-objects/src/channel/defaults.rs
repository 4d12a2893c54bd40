//! What channels are before a command says otherwise.

use core::time::Duration;

use ferrymq_types::{
    ATTRIBUTE_MAX, ChannelName, MESSAGE_LENGTH_DEFAULT, ObjectId, QueueName, Timestamp,
};

use super::{
    Channel, ChannelBase, ClusterReceiverChannel, MessageCompression, MessageSpeed, PutAuthority,
    ReceiverChannel, RequesterChannel, SenderChannel, ServerChannel, ServerConnectionChannel,
    SslClientAuthentication, UseDlq,
};
use crate::attribute::Attributes;
use crate::kind::ObjectKind;

/// Stands for a blank `XMITQ`: only the default sender has one, and a new sender must name its own.
pub(crate) const TRANSMISSION_QUEUE_BLANK: &str = "SYSTEM.XMITQ.NOT.SET";

/// `BATCHWND` without a default object. Old commands are replayed with it, so it cannot change.
const BATCH_WINDOW_DEFAULT: u32 = 4;

/// `BATCHWND` of the default objects: 1,600 messages for each round trip.
const BATCH_WINDOW_WIDE: u32 = 32;

pub(crate) fn transmission_queue_blank() -> QueueName {
    QueueName::new(TRANSMISSION_QUEUE_BLANK).expect("a constant that is a name")
}

fn base(name: ChannelName) -> ChannelBase {
    ChannelBase {
        id: ObjectId::ZERO,
        name,
        description: String::new(),
        ssl_cipher: String::new(),
        ssl_peer_name: String::new(),
        max_message_length: MESSAGE_LENGTH_DEFAULT,
        heartbeat_interval: 300,
        kept: Attributes::new(),
        altered: Timestamp::ZERO,
    }
}

impl SenderChannel {
    /// A channel with IBM MQ's defaults, id and times zero. A usable one has a connection name too.
    #[must_use]
    pub fn with_defaults(name: ChannelName, transmission_queue: QueueName) -> Self {
        Self {
            base: base(name),
            connection_name: String::new(),
            transmission_queue,
            batch_size: 50,
            batch_window: BATCH_WINDOW_DEFAULT,
            batch_heartbeat_interval: Duration::ZERO,
            batch_interval: Duration::ZERO,
            batch_data_limit: 5000,
            disconnect_interval: Duration::from_secs(6000),
            short_retry_count: 10,
            short_retry_interval: Duration::from_secs(60),
            long_retry_count: ATTRIBUTE_MAX,
            long_retry_interval: Duration::from_secs(1200),
            non_persistent_message_speed: MessageSpeed::Fast,
            use_dead_letter_queue: UseDlq::Yes,
            sequence_wrap: ATTRIBUTE_MAX,
            message_compression: vec![MessageCompression::None],
        }
    }
}

impl ReceiverChannel {
    /// A channel with IBM MQ's defaults, id and times zero.
    #[must_use]
    pub fn with_defaults(name: ChannelName) -> Self {
        Self {
            base: base(name),
            mca_user: String::new(),
            put_authority: PutAuthority::Default,
            batch_size: 50,
            batch_window: BATCH_WINDOW_DEFAULT,
            message_retry_count: 10,
            message_retry_interval: Duration::from_millis(1000),
            non_persistent_message_speed: MessageSpeed::Fast,
            use_dead_letter_queue: UseDlq::Yes,
            sequence_wrap: ATTRIBUTE_MAX,
            message_compression: vec![MessageCompression::None],
            ssl_client_authentication: SslClientAuthentication::Required,
        }
    }
}

impl ServerConnectionChannel {
    /// A channel with IBM MQ's defaults, id and times zero.
    #[must_use]
    pub fn with_defaults(name: ChannelName) -> Self {
        Self {
            base: base(name),
            ssl_client_authentication: SslClientAuthentication::Required,
            mca_user: String::new(),
            max_instances: ATTRIBUTE_MAX,
            max_instances_per_client: ATTRIBUTE_MAX,
        }
    }
}

impl Channel {
    /// Gives a default object the `BATCHWND` of a new queue manager. Returns whether that changed it.
    pub(crate) fn widen_window(&mut self) -> bool {
        let window = match self {
            Self::Sender(c) | Self::ClusterSender(c) => &mut c.batch_window,
            Self::Server(c) => &mut c.sender.batch_window,
            Self::ClusterReceiver(c) => &mut c.sender.batch_window,
            Self::Receiver(c) => &mut c.batch_window,
            Self::Requester(c) => &mut c.receiver.batch_window,
            Self::ServerConnection(_) | Self::Amqp(_) => return false,
        };
        core::mem::replace(window, BATCH_WINDOW_WIDE) != BATCH_WINDOW_WIDE
    }

    /// A channel of `kind` with IBM MQ's defaults; `None` if it is no kind of channel.
    pub(crate) fn with_defaults(kind: ObjectKind, name: ChannelName) -> Option<Self> {
        let sender = || SenderChannel::with_defaults(name.clone(), transmission_queue_blank());
        let receiver = || ReceiverChannel::with_defaults(name.clone());
        let connection = || ServerConnectionChannel::with_defaults(name.clone());
        let all = [
            Self::Sender(sender()),
            Self::Receiver(receiver()),
            Self::ServerConnection(connection()),
            Self::Amqp(connection()),
            Self::Server(ServerChannel {
                sender: sender(),
                ssl_client_authentication: SslClientAuthentication::Required,
            }),
            Self::Requester(RequesterChannel {
                receiver: receiver(),
                connection_name: String::new(),
            }),
            Self::ClusterSender(sender()),
            Self::ClusterReceiver(ClusterReceiverChannel {
                sender: sender(),
                receiver: receiver(),
            }),
        ];
        all.into_iter().find(|it| it.kind() == kind)
    }
}
