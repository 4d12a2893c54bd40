//! The system objects of each command version. Their order decides their ids, so it must not change.

use ferrymq_types::{
    ATTRIBUTE_MAX, ChannelName, MESSAGE_LENGTH_MAX, ObjectId, Persistence, QueueName, Timestamp,
};

use super::TOPICS;
use super::placeholders::{PLACEHOLDERS, Settings};
use super::{AMQP, AT_FIRST, DUMPS, FULL_NAMES, IBM_DEFAULTS, PERSISTENT_DEFAULTS, PUTTER_CHECKS};
use crate::channel::Channel;
use crate::channel_rule::ChannelRule;
use crate::command::Applied;
use crate::kept::KeptObject;
use crate::kind::{KeptKind, ObjectClass, ObjectKind};
use crate::lookup::of_class;
use crate::object::Object;
use crate::process::Process;
use crate::queue::{LocalQueue, ModelQueue, Queue};
use crate::queue_manager::{QueueManager, QueueManagerAttributes};
use crate::system_objects::{
    CHANNEL_EVENT_QUEUE, CHANNEL_INITIATION_QUEUE, DEFAULT_INITIATION_QUEUE,
    PERFORMANCE_EVENT_QUEUE, QUEUE_MANAGER_EVENT_QUEUE, STATISTICS_QUEUE, SYSTEM_DEAD_LETTER_QUEUE,
};

/// `MAXHANDS` of new queue managers. JMS frameworks cache a producer for each destination, and a subscriber takes two handles.
const MANY_HANDLES: u32 = 4096;

const RECEIVERS: [ObjectKind; 3] = [
    ObjectKind::ReceiverChannel,
    ObjectKind::RequesterChannel,
    ObjectKind::ClusterReceiverChannel,
];

/// The first command version whose queue managers have the default object of a kind.
const fn since(kind: ObjectKind) -> u32 {
    match kind {
        ObjectKind::AmqpChannel => AMQP,
        ObjectKind::Kept(KeptKind::ClientConnection) => DUMPS,
        ObjectKind::ClusterSenderChannel | ObjectKind::ClusterReceiverChannel => 6,
        ObjectKind::ServerChannel | ObjectKind::RequesterChannel => 4,
        ObjectKind::Kept(_) => 2,
        ObjectKind::LocalQueue
        | ObjectKind::RemoteQueue
        | ObjectKind::AliasQueue
        | ObjectKind::ModelQueue
        | ObjectKind::SenderChannel
        | ObjectKind::ReceiverChannel
        | ObjectKind::ServerConnectionChannel
        | ObjectKind::Process
        | ObjectKind::Redelivery
        | ObjectKind::DeadLetterRule => 1,
    }
}

/// A queue manager that is getting its system objects.
struct Builder<'a> {
    new: QueueManager,
    next_id: &'a mut ObjectId,
}

impl Builder<'_> {
    fn add<T: Object>(&mut self, mut object: T) {
        let name = object.identity().1.clone();
        object.set_identity(*self.next_id, name.clone());
        object.set_times(None, self.new.attributes.created);
        *self.next_id = self.next_id.next();
        T::objects_mut(&mut self.new).insert(name, object);
    }

    /// Adds an object that has its built-in attributes, apart from `settings`.
    fn define(&mut self, kind: ObjectKind, name: &str, settings: Settings) {
        fn define<T: Object>(
            to: &mut Builder<'_>,
            kind: ObjectKind,
            name: &str,
            settings: Settings,
        ) -> Option<()> {
            let mut object = T::built_in(kind, T::name(kind.class(), name).ok()?)?;
            for (keyword, text) in settings {
                let value = kind.attribute(keyword).ok()?.form.read(text).ok()?;
                object.set(keyword, &value).ok()?;
            }
            to.add(object);
            Some(())
        }
        of_class!(kind.class(), define(self, kind, name, settings))
            .expect("constant names and values");
    }
}

/// A queue manager with the system objects of a command version. Their ids count from `next_id`, which moves on.
pub(crate) fn new_queue_manager(
    mut attributes: QueueManagerAttributes,
    node: u64,
    next_id: &mut ObjectId,
    version: u32,
) -> QueueManager {
    if version >= FULL_NAMES {
        attributes.max_handles = MANY_HANDLES;
    }
    let created = attributes.created;
    let mut to = Builder {
        new: QueueManager::empty(attributes, node),
        next_id,
    };
    let (persistence, defaults): (_, Settings) = if version >= PERSISTENT_DEFAULTS {
        (Persistence::Persistent, &[("DEFPSIST", "YES")])
    } else {
        (Persistence::NonPersistent, &[])
    };
    let kinds = || {
        ObjectKind::ALL
            .into_iter()
            .filter(|it| since(*it) <= version)
    };
    for kind in kinds().filter(|it| *it != ObjectKind::AmqpChannel) {
        match kind.class() {
            ObjectClass::Queue => to.define(kind, kind.default_object(), defaults),
            ObjectClass::Channel if version >= PUTTER_CHECKS && RECEIVERS.contains(&kind) => {
                to.define(kind, kind.default_object(), &[("PUTAUT", "PUTTER")]);
            }
            ObjectClass::Channel | ObjectClass::Process => {
                to.define(kind, kind.default_object(), &[])
            }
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
        to.define(ObjectKind::LocalQueue, name, &[]);
    }
    // Our own rule: what cannot be delivered must fit, whatever its size.
    let mut dead_letters = LocalQueue::with_defaults(
        QueueName::new(SYSTEM_DEAD_LETTER_QUEUE).expect("a constant that is a name"),
    );
    dead_letters.base.default_persistence = persistence;
    dead_letters.max_depth = ATTRIBUTE_MAX;
    dead_letters.max_message_length = MESSAGE_LENGTH_MAX;
    to.add(Queue::Local(dead_letters));
    for kind in kinds() {
        if let ObjectKind::Kept(kind) = kind {
            KeptObject::default_objects(kind)
                .into_iter()
                .for_each(|it| to.add(it));
        }
    }
    if version >= TOPICS {
        to.add(KeptObject::base_topic(persistence));
        for durable in [true, false] {
            let mut model = ModelQueue::for_subscriptions(durable);
            if version < IBM_DEFAULTS {
                model.template.max_depth = 5000;
            }
            to.add(Queue::Model(model));
        }
    }
    if version >= DUMPS {
        to.define(ObjectKind::LocalQueue, STATISTICS_QUEUE, &[]);
    }
    if version >= IBM_DEFAULTS {
        for &(kind, settings, names) in PLACEHOLDERS {
            names
                .iter()
                .for_each(|name| to.define(kind, name, settings));
        }
    }
    if version >= AMQP {
        let kind = ObjectKind::AmqpChannel;
        to.define(kind, kind.default_object(), &[]);
    }
    let mut new = to.new;
    if let Ok(name) = QueueName::new(ObjectKind::ModelQueue.default_object())
        && let Some(Queue::Model(model)) = new.queues.get_mut(&name)
    {
        // The released code leaves it so, and all nodes must agree.
        model.template.created = Timestamp::ZERO;
    }
    if version >= FULL_NAMES {
        widen_default_windows(&mut new);
    }
    for rule in ChannelRule::built_in(created) {
        new.channel_rules
            .entry(rule.profile.clone())
            .or_default()
            .push(rule);
    }
    new
}

/// Gives a queue manager the system objects that came after version `before`, up to `version`. Returns what it changed.
pub(crate) fn upgrade(
    queue_manager: &mut QueueManager,
    next_id: &mut ObjectId,
    before: u32,
    version: u32,
) -> Vec<Applied> {
    let (attributes, node) = (&queue_manager.attributes, queue_manager.node);
    let old = new_queue_manager(attributes.clone(), node, &mut ObjectId::new(1), before);
    let new = new_queue_manager(attributes.clone(), node, next_id, version);
    let mut all = add_new::<Queue>(queue_manager, &old, &new);
    if version >= IBM_DEFAULTS {
        all.extend(update_model_depths(queue_manager, &new));
    }
    // A new cluster creates its queue managers before it enables a version. An upgraded one keeps its defaults.
    if before == AT_FIRST && version >= FULL_NAMES {
        all.extend(widen_default_windows(queue_manager));
        let attributes = &mut queue_manager.attributes;
        if attributes.altered == attributes.created {
            attributes.max_handles = MANY_HANDLES;
            all.push(Applied::QueueManagerAltered);
        }
    }
    all.extend(add_new::<Channel>(queue_manager, &old, &new));
    all.extend(add_new::<Process>(queue_manager, &old, &new));
    all.extend(add_new::<KeptObject>(queue_manager, &old, &new));
    all
}

/// What a queue manager would have if nobody had changed it. The unaltered system objects of an earlier release count as defaults.
pub(crate) fn defaults_of(existing: &QueueManager, version: u32) -> QueueManager {
    fn adopt<T: Object>(
        new: &mut QueueManager,
        existing: &QueueManager,
        counts: impl Fn(&QueueManager, &T) -> bool,
    ) {
        for (name, object) in T::objects(existing) {
            if object.identity().2 == existing.attributes.created && counts(new, object) {
                T::objects_mut(new).insert(name.clone(), object.clone());
            }
        }
    }
    let own = &existing.attributes;
    let attributes = QueueManagerAttributes::with_defaults(own.name.clone(), own.id, own.created);
    let mut new = new_queue_manager(
        attributes.clone(),
        existing.node,
        &mut ObjectId::new(1),
        version,
    );
    if own.max_handles != MANY_HANDLES {
        new.attributes = attributes;
    }
    if version >= FULL_NAMES {
        adopt(&mut new, existing, |_, it: &Channel| it.is_template());
    }
    if version >= PERSISTENT_DEFAULTS {
        adopt(&mut new, existing, |new, it: &Queue| {
            new.queues.contains_key(&it.base().name)
        });
        adopt(&mut new, existing, |new, it: &KeptObject| {
            new.kept.contains_key(&it.name)
        });
    }
    new
}

/// Gives system model queues that nobody has altered the `MAXDEPTH` that they have in `new`.
fn update_model_depths(queue_manager: &mut QueueManager, new: &QueueManager) -> Vec<Applied> {
    let created = queue_manager.attributes.created;
    let mut updated = Vec::new();
    for (name, wanted) in &new.queues {
        if let (Queue::Model(wanted), Some(Queue::Model(model))) =
            (wanted, queue_manager.queues.get_mut(name))
            && model.template.base.altered == created
            && model.template.max_depth != wanted.template.max_depth
        {
            model.template.max_depth = wanted.template.max_depth;
            updated.push(Applied::Altered {
                kind: ObjectKind::ModelQueue,
                name: name.to_string(),
                id: model.template.base.id,
            });
        }
    }
    updated
}

/// Gives default channel objects that nobody has altered the `BATCHWND` that they have in a new queue manager.
fn widen_default_windows(queue_manager: &mut QueueManager) -> Vec<Applied> {
    let created = queue_manager.attributes.created;
    let mut updated = Vec::new();
    for kind in ObjectKind::ALL {
        if let Ok(name) = ChannelName::new(kind.default_object())
            && let Some(channel) = queue_manager.channels.get_mut(&name)
            && channel.base().altered == created
            && channel.widen_window()
        {
            updated.push(Applied::Altered {
                kind,
                name: name.to_string(),
                id: channel.base().id,
            });
        }
    }
    updated
}

/// Adds the objects that only `new` has, unless something has their name.
fn add_new<T: Object>(
    to: &mut QueueManager,
    old: &QueueManager,
    new: &QueueManager,
) -> Vec<Applied> {
    let mut added = Vec::new();
    for (name, object) in T::objects(new) {
        if !T::objects(old).contains_key(name) && !T::objects(to).contains_key(name) {
            T::objects_mut(to).insert(name.clone(), object.clone());
            added.push(Applied::Created {
                kind: object.kind_of(),
                name: name.as_ref().to_owned(),
                id: object.id(),
            });
        }
    }
    added
}
