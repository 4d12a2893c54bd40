//! Queue definitions, attribute by attribute.

mod attributes;
mod defaults;
mod order;

use core::time::Duration;

use ferrymq_types::{
    AttributeValue, ObjectId, Persistence, Priority, ProcessName, QueueManagerName, QueueName,
    Timestamp,
};

use crate::attribute::{AttributeError, Attributes};
use crate::events::QueueEvents;
use crate::kind::ObjectKind;
use crate::table::codec::Enabled;
use crate::table::uniform::has_mark;
use crate::table::{Tabled, words};

pub(crate) use attributes::keys;

/// What a local queue is for. `USAGE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum Usage {
    /// `NORMAL`: for applications.
    #[default]
    Normal,
    /// `XMITQ`: messages wait for a channel.
    Transmission,
    /// `BACKOUT`: messages that an application could not process, for that application.
    Backout,
    /// `DLQ`: dead letters. They do not expire here, and stay however often somebody backs them out.
    DeadLetter,
    /// `EXPIRY`: messages that expired elsewhere. They do not expire here, and stay however often somebody backs them out.
    Expiry,
    /// `POISON`: messages that nobody could process in any cycle. As `DLQ`.
    Poison,
}
words!(Usage: "NORMAL" = Normal, "XMITQ" = Transmission, "BACKOUT" = Backout, "DLQ" = DeadLetter, "EXPIRY" = Expiry, "POISON" = Poison);

impl Usage {
    /// Whether it is for messages that failed or expired elsewhere: they do not expire again.
    #[must_use]
    pub const fn keeps_failed(self) -> bool {
        match self {
            Self::Normal | Self::Transmission => false,
            Self::Backout | Self::DeadLetter | Self::Expiry | Self::Poison => true,
        }
    }

    /// Whether messages stay however often they are backed out: nothing is dead-lettered again.
    #[must_use]
    pub const fn is_last(self) -> bool {
        match self {
            Self::Normal | Self::Transmission | Self::Backout => false,
            Self::DeadLetter | Self::Expiry | Self::Poison => true,
        }
    }
}

/// In what order messages are delivered. `MSGDLVSQ`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum DeliverySequence {
    /// `PRIORITY`: highest priority first, first in first out within one.
    #[default]
    Priority,
    /// `FIFO`: priority does not count.
    Fifo,
}
words!(DeliverySequence: "PRIORITY" = Priority, "FIFO" = Fifo);

/// What becomes of non-persistent messages over a restart. `NPMCLASS`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum NonPersistentClass {
    /// `NORMAL`: they are gone after every restart.
    #[default]
    Normal,
    /// `HIGH`: kept over an orderly stop.
    High,
}
words!(NonPersistentClass: "NORMAL" = Normal, "HIGH" = High);

/// How a local queue came to be, or what a model makes. `DEFTYPE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum DefinitionType {
    /// `PREDEFINED`: by a command.
    #[default]
    Predefined,
    /// `PERMDYN`: by the open of a model queue; it stays until it is deleted.
    PermanentDynamic,
    /// `TEMPDYN`: by the open of a model queue; it goes with the handle that made it, and holds no persistent messages.
    TemporaryDynamic,
}
words!(DefinitionType: "PREDEFINED" = Predefined, "PERMDYN" = PermanentDynamic, "TEMPDYN" = TemporaryDynamic);

impl DefinitionType {
    /// Whether it ends with the handle that made it.
    #[must_use]
    pub const fn is_temporary(self) -> bool {
        match self {
            Self::Predefined | Self::PermanentDynamic => false,
            Self::TemporaryDynamic => true,
        }
    }

    /// Whether the open of a model queue made it.
    #[must_use]
    pub const fn is_dynamic(self) -> bool {
        match self {
            Self::Predefined => false,
            Self::PermanentDynamic | Self::TemporaryDynamic => true,
        }
    }
}

/// What input as the queue defines is. `DEFSOPT`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum DefaultInputUse {
    /// `SHARED`.
    #[default]
    Shared,
    /// `EXCL`.
    Exclusive,
}
words!(DefaultInputUse: "SHARED" = Shared, "EXCL" = Exclusive);

/// How a getter has the properties of a message that does not say how it wants them. `PROPCTL`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum PropertyControl {
    /// `COMPAT`: in a header in front of the data, if any is of a kind that programs expect there.
    #[default]
    Compatibility,
    /// `NONE`: not at all.
    None,
    /// `ALL`: in a header in front of the data.
    All,
    /// `FORCE`: in a header in front of the data, whatever the getter can do.
    Force,
    /// `V6COMPAT`: in a header in front of the data. It has the folders that were put; blanks and order may be others.
    Version6,
}
words!(PropertyControl: "COMPAT" = Compatibility, "NONE" = None, "ALL" = All, "FORCE" = Force, "V6COMPAT" = Version6);

/// When a trigger is due. `TRIGTYPE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum TriggerType {
    /// `FIRST`: the first message of an empty queue.
    #[default]
    First,
    /// `EVERY`.
    Every,
    /// `DEPTH`.
    Depth,
    /// `NONE`.
    None,
}
words!(TriggerType: "FIRST" = First, "EVERY" = Every, "DEPTH" = Depth, "NONE" = None);

/// What every kind of queue has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueBase {
    /// Never used again, so that a queue that is defined anew inherits nothing.
    pub id: ObjectId,
    /// The name.
    pub name: QueueName,
    /// `DESCR`, at most 64 characters.
    pub description: String,
    /// `PUT`. Default `ENABLED`.
    pub put: Enabled,
    /// `DEFPRTY`. Default 0.
    pub default_priority: Priority,
    /// `DEFPSIST`. The default objects have `YES`, or `NO` if an earlier release created them. The first definition on the path counts.
    pub default_persistence: Persistence,
    /// `CAPEXPRY`, in tenths of a second in MQSC: how long a message that is put through it lasts at most; `None` is `NOLIMIT`, the
    /// default. The lowest on the path counts.
    pub cap_expiry: Option<Duration>,
    /// The attributes without a field of their own, where they differ from the default.
    pub kept: Attributes,
    /// `ALTDATE`, `ALTTIME`.
    pub altered: Timestamp,
}

/// A queue that holds messages. `QLOCAL`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalQueue {
    /// What every kind has.
    pub base: QueueBase,
    /// `GET`. Default `ENABLED`.
    pub get: Enabled,
    /// `MAXDEPTH`, messages, uncommitted ones included. Default 5000.
    pub max_depth: u32,
    /// `MAXMSGL`, bytes. Default 4194304.
    pub max_message_length: u32,
    /// `MSGDLVSQ`. Default `PRIORITY`.
    pub delivery_sequence: DeliverySequence,
    /// `USAGE`. Default `NORMAL`.
    pub usage: Usage,
    /// `DLQSVC`: whether the dead-letter service sees to the messages of a backout queue too. Default `NO`.
    pub dead_letter_service: bool,
    /// `TRIGGER`, `NOTRIGGER`. Default `NOTRIGGER`.
    pub trigger: bool,
    /// `TRIGTYPE`. Default `FIRST`.
    pub trigger_type: TriggerType,
    /// `TRIGDATA`: on a transmission queue the channel to start. At most 64 characters.
    pub trigger_data: String,
    /// `TRIGDPTH`, messages, for `TRIGTYPE(DEPTH)`. Default 1.
    pub trigger_depth: u32,
    /// `TRIGMPRI`: messages of lower priority do not count for triggers. Default 0.
    pub trigger_message_priority: Priority,
    /// `PROCESS`: what a trigger starts; a transmission queue needs none.
    pub process_name: Option<ProcessName>,
    /// `INITQ`: the initiation queue. `SYSTEM.CHANNEL.INITQ` for channels.
    pub initiation_queue: Option<QueueName>,
    /// `BOTHRESH`, backouts. Default 0: poison handling off.
    pub backout_threshold: u32,
    /// `BOQNAME`: where a message goes when its backout count reaches the threshold.
    pub backout_requeue_name: Option<QueueName>,
    /// `NPMCLASS`. Default `NORMAL`.
    pub non_persistent_class: NonPersistentClass,
    /// `PROPCTL`. Default `COMPAT`.
    pub property_control: PropertyControl,
    /// `SHARE`, `NOSHARE`. Default `SHARE`; of a model `NOSHARE`.
    pub share: bool,
    /// `DEFSOPT`. Default `SHARED`; of a model `EXCL`.
    pub default_input_use: DefaultInputUse,
    /// `DEFTYPE`. Default `PREDEFINED`; of a model `TEMPDYN`.
    pub definition_type: DefinitionType,
    /// Performance events.
    pub events: QueueEvents,
    /// `CRDATE`, `CRTIME`.
    pub created: Timestamp,
}

/// Local knowledge of a queue elsewhere, or of a queue manager. `QREMOTE`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteQueue {
    /// What every kind has.
    pub base: QueueBase,
    /// `RNAME`; `None` makes it a queue-manager alias (or a reply-to alias when used so).
    pub remote_name: Option<QueueName>,
    /// `RQMNAME`.
    pub remote_queue_manager: Option<QueueManagerName>,
    /// `XMITQ`.
    pub transmission_queue: Option<QueueName>,
}

/// Another name for a queue. `QALIAS`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AliasQueue {
    /// What every kind has.
    pub base: QueueBase,
    /// `GET`. Default `ENABLED`.
    pub get: Enabled,
    /// `PROPCTL`. Default `COMPAT`. What the queue behind it says does not count then.
    pub property_control: PropertyControl,
    /// `TARGET` (`TARGQ`).
    pub target: Option<QueueName>,
    /// `TARGTYPE`: what `target` is the name of. Default `QUEUE`.
    pub target_type: TargetType,
}

/// What an alias stands for. `TARGTYPE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum TargetType {
    /// `QUEUE`.
    #[default]
    Queue,
    /// `TOPIC`: what is put is published.
    Topic,
}
words!(TargetType: "QUEUE" = Queue, "TOPIC" = Topic);

/// What the open of it makes a dynamic queue from. `QMODEL`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ModelQueue {
    /// The queue that is made, but for name, id and times.
    pub template: LocalQueue,
}

/// A queue definition of any kind. All kinds share one name space.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Queue {
    /// `QLOCAL`.
    Local(LocalQueue),
    /// `QREMOTE`.
    Remote(RemoteQueue),
    /// `QALIAS`.
    Alias(AliasQueue),
    /// `QMODEL`.
    Model(ModelQueue),
}

impl Queue {
    /// What every kind has.
    #[must_use]
    pub const fn base(&self) -> &QueueBase {
        match self {
            Self::Local(q) => &q.base,
            Self::Remote(q) => &q.base,
            Self::Alias(q) => &q.base,
            Self::Model(q) => &q.template.base,
        }
    }
}

/// The queue, if it is a `QLOCAL`.
pub(crate) const fn as_local(queue: &Queue) -> Option<&LocalQueue> {
    match queue {
        Queue::Local(q) => Some(q),
        Queue::Remote(_) | Queue::Alias(_) | Queue::Model(_) => None,
    }
}

/// Of a model: the queue that it makes.
pub(crate) const fn local(queue: &Queue) -> Option<&LocalQueue> {
    match queue {
        Queue::Local(q) => Some(q),
        Queue::Model(q) => Some(&q.template),
        Queue::Remote(_) | Queue::Alias(_) => None,
    }
}

pub(crate) const fn local_mut(queue: &mut Queue) -> Option<&mut LocalQueue> {
    match queue {
        Queue::Local(q) => Some(q),
        Queue::Model(q) => Some(&mut q.template),
        Queue::Remote(_) | Queue::Alias(_) => None,
    }
}

impl Queue {
    /// Its kind.
    #[must_use]
    pub const fn kind(&self) -> ObjectKind {
        match self {
            Self::Local(_) => ObjectKind::LocalQueue,
            Self::Remote(_) => ObjectKind::RemoteQueue,
            Self::Alias(_) => ObjectKind::AliasQueue,
            Self::Model(_) => ObjectKind::ModelQueue,
        }
    }

    pub(crate) const fn base_mut(&mut self) -> &mut QueueBase {
        match self {
            Self::Local(q) => &mut q.base,
            Self::Remote(q) => &mut q.base,
            Self::Alias(q) => &mut q.base,
            Self::Model(q) => &mut q.template.base,
        }
    }

    /// Whether the attributes agree with each other: `QDEPTHLO` is not above `QDEPTHHI`, and `ORDERKEY` can apply.
    pub(crate) fn check_attributes(&self) -> Result<(), AttributeError> {
        let Some(q) = local(self) else {
            return Ok(());
        };
        let (low, high) = (q.events.depth_low_percent, q.events.depth_high_percent);
        if low > high {
            return Err(AttributeError::value(
                "QDEPTHLO",
                low.to_string(),
                format!("a number not above QDEPTHHI, which is {high}"),
            ));
        }
        q.check_order_key()
    }

    /// The queue as `ALTER` makes it.
    ///
    /// # Errors
    /// [`AttributeError`]: an attribute that it has not, a value that is not allowed, or values that do not go together.
    pub fn altered(&self, attributes: &Attributes, now: Timestamp) -> Result<Self, AttributeError> {
        let mut altered = self.clone();
        altered.set_all(attributes)?;
        altered.base_mut().altered = now;
        altered.check_attributes()?;
        Ok(altered)
    }

    /// One of the [`Self::settings`].
    #[must_use]
    pub fn setting(&self, keyword: &str) -> Option<AttributeValue> {
        self.value_of(keyword)
    }
}

impl QueueBase {
    /// Whether every member of its queue manager's uniform cluster has it, if there is one. `UNIFORM`.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        !has_mark(&self.kept, "NO")
    }
}
