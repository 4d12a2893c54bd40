//! What a running queue manager tells DISPLAY: plain data, made by whoever runs it.

use core::net::SocketAddr;
use std::collections::BTreeMap;

use ferrymq_objects::status::{
    Averages, ChannelState, ChannelStatus, ConsumerStatus, QueueStatistics, TopicStatus,
};
use ferrymq_objects::{MessageCompression, ObjectKind};
use ferrymq_types::{ChannelName, QueueManagerName, QueueName, Timestamp};

use crate::application_display::ApplicationStatus;
use crate::holds::Diagnosis;

/// What runs at the moment of a DISPLAY.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RuntimeStatus {
    /// Local queues; one that is missing here is shown as empty and not open.
    pub queues: BTreeMap<QueueName, QueueStatistics>,
    /// The time of the display, for `MSGAGE`.
    pub now: Timestamp,
    /// Channel instances, current and saved. Rows in state `INACTIVE` are shown by `SAVED` only.
    pub channels: Vec<ChannelInstance>,
    /// `RESETSEQ` of channels that are to be reset at their next start.
    pub resets: BTreeMap<ChannelName, u32>,
    /// The queue manager itself; needed for `CONN`, `LSSTATUS` and `QMSTATUS` alone.
    pub queue_manager: QueueManagerStatus,
    /// Who publishes and subscribes; needed for `SUB`, `SBSTATUS` and `TPSTATUS` alone.
    pub topics: TopicStatus,
    /// Why channels do not send; needed for `CHSTATUS` and `QSTATUS` alone.
    pub diagnosis: Diagnosis,
    /// For `VERSION` of `CLUSQMGR`: the release that runs each queue manager, such as `0.3.0`.
    pub releases: BTreeMap<QueueManagerName, String>,
    /// For `APSTATUS`.
    pub applications: ApplicationStatus,
}

/// A queue manager at run time.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct QueueManagerStatus {
    /// `STARTDA`, `STARTTI`.
    pub started: Option<Timestamp>,
    /// Where its node listens for applications and channels.
    pub listens_on: Option<SocketAddr>,
    /// The sessions of applications.
    pub connections: Vec<ConnectionStatus>,
    /// What they have open; needed for `TYPE(HANDLE)` alone.
    pub open: Vec<OpenObject>,
    /// Its replicas, if it is replicated.
    pub replicas: Option<ReplicaSummary>,
}

/// The replicas of a queue manager, as the active one sees them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ReplicaSummary {
    /// `INSTANCE`: the node of the active replica.
    pub active_node: String,
    /// The first number of `QUORUM`: voting replicas that are in sync.
    pub in_sync: usize,
    /// The second number of `QUORUM`: all replicas.
    pub total: usize,
    /// The largest lag of a replica. `BACKLOG` shows it in KiB.
    pub lag_bytes: u64,
}

/// A queue that a session has open, or gets from by name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenObject {
    /// [`ConnectionStatus::id`] of the session.
    pub connection: u64,
    /// `OBJNAME`.
    pub name: String,
    /// `INPUT`: `NO`, `SHARED` or `EXCL`.
    pub input: &'static str,
    /// `BROWSE`.
    pub browse: bool,
    /// `OUTPUT`.
    pub output: bool,
    /// `INQUIRE`.
    pub inquire: bool,
    /// `SET`.
    pub set: bool,
    /// What it has got, if it is a consumer.
    pub consumer: Option<ConsumerStatus>,
    /// The user and the application, in case the connection is a single call and no session.
    pub owner: Option<(String, String)>,
}

/// A session of an application.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ConnectionStatus {
    /// `CONN`.
    pub id: u64,
    /// `APPLTAG`: what the application calls itself.
    pub application: String,
    /// `APPLDESC`: what the application calls its machine or pod, if it says that.
    pub host: Option<String>,
    /// `USERID`.
    pub user: String,
    /// `CHANNEL`; `None` for one on loopback without TLS, which needs none.
    pub channel: Option<ChannelName>,
    /// `CONNAME`: where it comes from.
    pub address: String,
}

/// An instance of a channel, with what its agent does not know.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChannelInstance {
    /// `CHLTYPE`.
    pub channel_type: ObjectKind,
    /// What its agent reports, or else what is stored or counted.
    pub status: ChannelStatus,
    /// Whether it has an agent. Only then does `status` have negotiated values and averages.
    pub has_agent: bool,
    /// Empty without a connection.
    pub link: Link,
    /// `KAINT`, as it is defined; `None` is `AUTO`.
    pub keep_alive: Option<u64>,
}

impl ChannelInstance {
    /// An instance without an agent or a connection.
    #[must_use]
    pub fn new(channel: ChannelName, channel_type: ObjectKind, state: ChannelState) -> Self {
        let status = ChannelStatus::new(channel, state);
        Self {
            channel_type,
            status,
            has_agent: false,
            link: Link::default(),
            keep_alive: None,
        }
    }

    /// Whether its task runs. `MCASTAT`.
    #[must_use]
    pub const fn is_running(&self) -> bool {
        !matches!(
            self.status.state,
            ChannelState::Inactive | ChannelState::Stopped | ChannelState::Retrying
        )
    }
}

/// The connection of a channel instance.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Link {
    /// `JOBNAME`: the process that it runs in.
    pub job: String,
    /// `MCAUSER`: with whose authority it acts; empty is the queue manager.
    pub user: String,
    /// `RAPPLTAG` and `CURSHCNV` of an application: its name, and the sessions and calls that share the connection.
    pub application: Option<(String, u64)>,
    /// `LOCLADDR`: the address at this end.
    pub local_address: Option<SocketAddr>,
    /// `SSLCIPH`: the name of the cipher suite.
    pub cipher_suite: Option<&'static str>,
    /// `SSLCERTI`: the issuer of the partner's certificate.
    pub issuer: String,
    /// `BUFSSENT`.
    pub frames_sent: u64,
    /// `BUFSRCVD`.
    pub frames_received: u64,
    /// The second value of `COMPMSG`: how the last message travelled.
    pub last_compression: MessageCompression,
    /// `COMPRATE`: percent that messages were made smaller by.
    pub compression_rate: Averages,
    /// `COMPTIME`: microseconds that compressing or unfolding a message took.
    pub compression_time: Averages,
}
