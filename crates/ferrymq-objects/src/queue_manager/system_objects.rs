//! The objects that a new queue manager has.

use std::sync::Arc;

use ferrymq_types::{
    ATTRIBUTE_MAX, ChannelName, MESSAGE_LENGTH_MAX, ObjectId, Persistence, ProcessName, QueueName,
    Timestamp,
};

use crate::{
    AmqpChannel, Channel, ChannelRule, Command, KeptObject, LocalQueue, ModelQueue, ObjectClass,
    ObjectKind, ObjectMap, Process, Queue, QueueManager, QueueManagerAttributes,
    ServerConnectionChannel,
};

/// Where triggers for channels go; every new queue manager has it.
pub const CHANNEL_INITIATION_QUEUE: &str = "SYSTEM.CHANNEL.INITQ";

/// A queue for messages that cannot be delivered; every new queue manager has it, none uses it before `DEADQ` names it.
pub const SYSTEM_DEAD_LETTER_QUEUE: &str = "SYSTEM.DEAD.LETTER.QUEUE";

/// An initiation queue for whoever wants to use it; every new queue manager has it.
pub const DEFAULT_INITIATION_QUEUE: &str = "SYSTEM.DEFAULT.INITIATION.QUEUE";

/// Where the events of the queue manager go; every new queue manager has it.
pub const QUEUE_MANAGER_EVENT_QUEUE: &str = "SYSTEM.ADMIN.QMGR.EVENT";

/// Where the performance events of its queues go; every new queue manager has it.
pub const PERFORMANCE_EVENT_QUEUE: &str = "SYSTEM.ADMIN.PERFM.EVENT";

/// Where the events of its channels go; every new queue manager has it.
pub const CHANNEL_EVENT_QUEUE: &str = "SYSTEM.ADMIN.CHANNEL.EVENT";

/// Where statistics go; every new queue manager has it.
pub const STATISTICS_QUEUE: &str = "SYSTEM.ADMIN.STATISTICS.QUEUE";

/// Holds retained publications. Unless a command defines it, the first retained publication creates it as a dynamic queue.
pub const RETAINED_QUEUE: &str = "SYSTEM.RETAINED.PUB.QUEUE";

/// The system queues on which applications' messages wait, apart from the managed queues of subscriptions. `*` matches any characters.
pub const SYSTEM_QUEUES_OF_APPLICATIONS: &[&str] = &[
    "SYSTEM.CLUSTER.TRANSMIT.*",
    SYSTEM_DEAD_LETTER_QUEUE,
    "SYSTEM.DEFAULT.LOCAL.QUEUE",
    "SYSTEM.FALLBACK.DEAD.LETTERS",
    "SYSTEM.RENAMED.*",
    "SYSTEM.*;POISON",
];

impl LocalQueue {
    /// [`RETAINED_QUEUE`] with its default limits.
    #[must_use]
    pub fn for_retained_publications() -> Self {
        let name = QueueName::new(RETAINED_QUEUE).expect("a constant that is a name");
        Self {
            max_depth: 100_000,
            max_message_length: MESSAGE_LENGTH_MAX,
            ..Self::with_defaults(name)
        }
    }
}

impl QueueManager {
    /// A new queue manager with the system objects that a command of `version` gives it, their ids counted from `next_id`, which
    /// moves on.
    pub(crate) fn create(
        attributes: QueueManagerAttributes,
        node: u64,
        next_id: &mut ObjectId,
        version: u32,
    ) -> Self {
        let created = attributes.created;
        let mut take_id = || {
            let id = *next_id;
            *next_id = id.next();
            id
        };
        let queue_name = |t| QueueName::new(t).expect("a constant that is a name");
        let persistence = if version >= Command::VERSION_OF_PERSISTENT_DEFAULTS {
            Persistence::Persistent
        } else {
            Persistence::NonPersistent
        };
        let mut queues = ObjectMap::new();
        let mut channels = ObjectMap::new();
        let mut processes = ObjectMap::new();
        for kind in ObjectKind::ALL.into_iter().filter(|k| k.since() <= version) {
            let default = kind.default_object();
            match kind.class() {
                ObjectClass::Queue => {
                    if let Some(mut queue) = Queue::with_defaults(kind, queue_name(default)) {
                        queue.base_mut().id = take_id();
                        queue.base_mut().default_persistence = persistence;
                        add_queue(&mut queues, queue, created);
                    }
                }
                ObjectClass::Channel => {
                    let name = ChannelName::new(default).expect("a constant name");
                    if let Some(mut channel) = Channel::with_defaults(kind, name) {
                        channel.base_mut().id = take_id();
                        channel.base_mut().altered = created;
                        if version >= Command::VERSION_OF_WIDE_WINDOWS {
                            channel.widen_window();
                        }
                        channels.insert(channel.base().name.clone(), channel);
                    }
                }
                ObjectClass::Process => {
                    let name = ProcessName::new(default).expect("a constant name");
                    let mut process = Process::with_defaults(name);
                    process.id = take_id();
                    process.altered = created;
                    processes.insert(process.name.clone(), process);
                }
                // What no policy says is built in: there is no default object. What is kept comes below.
                ObjectClass::Redelivery | ObjectClass::DeadLetterRule | ObjectClass::Kept(_) => {}
            }
        }
        for name in [
            CHANNEL_INITIATION_QUEUE,
            DEFAULT_INITIATION_QUEUE,
            QUEUE_MANAGER_EVENT_QUEUE,
            PERFORMANCE_EVENT_QUEUE,
            CHANNEL_EVENT_QUEUE,
        ] {
            let mut queue = LocalQueue::with_defaults(queue_name(name));
            queue.base.id = take_id();
            add_queue(&mut queues, Queue::Local(queue), created);
        }
        // Our own rule: what cannot be delivered must fit, whatever its size.
        let mut dead_letters = LocalQueue::with_defaults(queue_name(SYSTEM_DEAD_LETTER_QUEUE));
        dead_letters.base.id = take_id();
        dead_letters.base.default_persistence = persistence;
        dead_letters.max_depth = ATTRIBUTE_MAX;
        dead_letters.max_message_length = MESSAGE_LENGTH_MAX;
        add_queue(&mut queues, Queue::Local(dead_letters), created);
        let mut kept = ObjectMap::new();
        for mut object in KeptObject::built_in(created, version) {
            object.id = take_id();
            kept.insert(object.name.clone(), object);
        }
        if version >= Command::VERSION_OF_TOPICS {
            let mut base = KeptObject::base_topic(created, persistence);
            base.id = take_id();
            kept.insert(base.name.clone(), base);
            for durable in [true, false] {
                let mut model = ModelQueue::for_subscriptions(durable);
                if version < Command::VERSION_OF_IBM_DEFAULTS {
                    model.template.max_depth = 5000;
                }
                model.template.base.id = take_id();
                model.template.created = created;
                add_queue(&mut queues, Queue::Model(model), created);
            }
        }
        if version >= Command::VERSION_OF_STATISTICS {
            let mut statistics = LocalQueue::with_defaults(queue_name(STATISTICS_QUEUE));
            statistics.base.id = take_id();
            add_queue(&mut queues, Queue::Local(statistics), created);
        }
        let mut channel_rules: ObjectMap<String, Vec<ChannelRule>> = ObjectMap::new();
        for rule in ChannelRule::built_in(created) {
            let rules = channel_rules.entry(rule.profile.clone()).or_default();
            rules.push(rule);
        }
        let mut new = Self {
            attributes,
            queues,
            channels,
            processes,
            channel_rules,
            redelivery: ObjectMap::new(),
            dead_letter_rules: ObjectMap::new(),
            kept,
            authorities: ObjectMap::new(),
            changes: ObjectMap::new(),
            clusters: Arc::default(),
            node,
        };
        if version >= Command::VERSION_OF_IBM_DEFAULTS {
            crate::placeholders::add_all(&mut new, &mut take_id);
        }
        if version >= Command::VERSION_OF_AMQP {
            let name = ChannelName::new(AmqpChannel::DEFAULT_OBJECT).expect("a constant name");
            let mut channel = ServerConnectionChannel::with_defaults(name.clone());
            channel.base.make_amqp();
            (channel.base.id, channel.base.altered) = (take_id(), created);
            new.channels
                .insert(name, Channel::ServerConnection(channel));
        }
        new
    }
}

fn add_queue(queues: &mut ObjectMap<QueueName, Queue>, mut queue: Queue, created: Timestamp) {
    queue.base_mut().altered = created;
    if let Queue::Local(q) = &mut queue {
        q.created = created;
    }
    queues.insert(queue.base().name.clone(), queue);
}
