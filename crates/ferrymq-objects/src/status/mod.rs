//! The status of queues, topics and channels. The engine and the channel agents fill it in, and `DISPLAY` and the metrics show it.

mod channel;

use ferrymq_types::{CorrelationId, ObjectId, ReasonCode, Timestamp};

use crate::kept::KeptObject;
use crate::queue::Usage;

pub use channel::{
    Averages, ChannelState, ChannelStatus, Counters, Measures, StopMode, StopStatus,
    UndeliveredAction, microseconds, shown_number,
};

/// A connection: an application's session, or one end of a channel. Units of work belong to one; when it is gone they are
/// backed out (invariant A5). Never used twice in one run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ConnectionId(pub u64);

/// The unit of `MAXFSIZE` and `CURFSIZE`, in bytes.
pub const MEGABYTE: u64 = 1024 * 1024;

/// Statistics of a local queue.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct QueueStatistics {
    /// What it is for, the dead-letter queue of the queue manager included.
    pub usage: Usage,
    /// `MAXDEPTH`.
    pub max_depth: u32,
    /// `CURDEPTH`: committed and uncommitted messages.
    pub depth: u64,
    /// `CURFSIZE`, in bytes: their headers and bodies, and a fixed size for each.
    pub bytes: u64,
    /// The quotas towards which they count.
    pub quotas: Vec<ObjectId>,
    /// `UNCOM`: messages put or got in open units of work.
    pub uncommitted: u64,
    /// `IPPROCS`: waiting gets and sending channels.
    pub input_handles: u32,
    /// `OPPROCS`: units of work and channels that put.
    pub output_handles: u32,
    /// When the oldest message that is available was put.
    pub oldest: Option<Timestamp>,
    /// `LGETDATE`, `LGETTIME` of this run.
    pub last_get: Option<Timestamp>,
    /// `LPUTDATE`, `LPUTTIME` of this run.
    pub last_put: Option<Timestamp>,
    /// Messages that came here in this run, and that were got, those included that were backed out.
    pub puts: u64,
    /// See `puts`.
    pub gets: u64,
    /// Messages that failed and wait until they are delivered again.
    pub delayed: u64,
    /// Messages that are to leave and that no queue takes.
    pub held: u64,
    /// Dead messages, those of them that no service and no operator sees to, and when the first one died.
    pub dead: u64,
    /// See `dead`.
    pub unattended: u64,
    /// See `dead`.
    pub oldest_death: Option<Timestamp>,
    /// Dead messages that came here in this run, and that left.
    pub died: u64,
    /// See `died`.
    pub revived: u64,
    /// Messages of this run that stay here since they would go in circles, and how often another queue did not take what failed here.
    pub loops: u64,
    /// See `loops`.
    pub refusals: u64,
    /// A message stopped it: nobody gets anything from it.
    pub faulted: bool,
    /// `TRIGTYPE(DEPTH)` switched the trigger off that the definition switches on.
    pub trigger_used: bool,
    /// It or one of its quotas has reached its `MAXFSIZE`.
    pub lacks_space: bool,
    /// The copies that its `STREAMQ` did not take in this run.
    pub lost_copies: LostCopies,
}

/// The copies that were given up under `STRMQOS(BESTEF)`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LostCopies {
    /// How many.
    pub count: u64,
    /// When and why the last was lost; `None` once a later copy has been made.
    pub last: Option<(Timestamp, ReasonCode)>,
}

/// What one consumer has got from a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ConsumerStatus {
    /// Gets that were committed.
    pub committed: u64,
    /// `BACKOUTS`: deliveries that failed.
    pub backouts: u64,
    /// `GETRATE`: committed gets per minute, over the last 10 to 20 seconds of work.
    pub per_minute: u64,
    /// `UNSETTLED`: messages that it has locked, prefetched ones included.
    pub unsettled: u64,
    /// When it got the oldest of those.
    pub oldest: Option<Timestamp>,
    /// `LGETDATE`, `LGETTIME`.
    pub last_get: Option<Timestamp>,
}

/// A subscription, as `DISPLAY SUB` and `DISPLAY SBSTATUS` show it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubscriptionStatus {
    /// What it asks for; of an application's nobody else knows it.
    pub definition: KeptObject,
    /// `SUBTYPE(ADMIN)`: a command made it.
    pub is_administrative: bool,
    /// `DURABLE`.
    pub is_durable: bool,
    /// `SUBID`.
    pub id: CorrelationId,
    /// `TOPICSTR`: the whole.
    pub topic: String,
    /// `DEST`.
    pub destination: String,
    /// `ACTCONN`; of a shared subscription, the oldest connection that uses it.
    pub connection: Option<ConnectionId>,
    /// `NUMMSGS` since the queue manager started.
    pub messages: u64,
    /// `LMSGDATE`, `LMSGTIME`.
    pub last_message: Option<Timestamp>,
    /// `RESMDATE`, `RESMTIME`.
    pub resumed: Option<Timestamp>,
    /// `CRDATE`, `CRTIME`.
    pub created: Timestamp,
}

/// A topic that an application has open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublisherStatus {
    /// Its topic string.
    pub topic: String,
    /// `ACTCONN`.
    pub connection: ConnectionId,
    /// `NUMPUBS`.
    pub publications: u64,
    /// `LPUBDATE`, `LPUBTIME`.
    pub last: Option<Timestamp>,
}

/// Who publishes and subscribes to what.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TopicStatus {
    /// Subscriptions, by number.
    pub subscriptions: Vec<SubscriptionStatus>,
    /// Topics that are open.
    pub publishers: Vec<PublisherStatus>,
    /// Topics with a retained publication, in order.
    pub retained: Vec<String>,
}
