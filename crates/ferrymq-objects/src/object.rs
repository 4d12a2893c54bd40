//! What the objects of all classes have in common: names, an identity, times, and checks against the others.

use ferrymq_types::{ChannelName, ObjectId, ObjectName, ProcessName, QueueName, Timestamp};

use crate::attribute::shorten;
use crate::redelivery::check::{check_change, check_new_queue};
use crate::table::Tabled;
use crate::{
    Channel, Command, CommandError, ObjectClass, ObjectKind, ObjectMap, Process, Queue,
    QueueManager, RedeliveryPattern, RedeliveryPolicy,
};

pub(crate) fn not_a_name(text: &str, why: &ferrymq_types::NameError) -> CommandError {
    CommandError::Name {
        name: shorten(text),
        why: why.to_string(),
    }
}

pub(crate) fn queue_name(text: &str) -> Result<QueueName, CommandError> {
    let name = QueueName::new(text).map_err(|e| not_a_name(text, &e))?;
    if name.is_poison_queue() {
        return Err(CommandError::Name {
            name: shorten(text),
            why: "poison queues are created automatically and cannot be defined".to_owned(),
        });
    }
    Ok(name)
}

pub(crate) fn channel_name(text: &str) -> Result<ChannelName, CommandError> {
    ChannelName::new(text).map_err(|e| not_a_name(text, &e))
}

pub(crate) fn process_name(text: &str) -> Result<ProcessName, CommandError> {
    ProcessName::new(text).map_err(|e| not_a_name(text, &e))
}

pub(crate) fn object_name(text: &str) -> Result<ObjectName, CommandError> {
    ObjectName::new(text).map_err(|e| not_a_name(text, &e))
}

pub(crate) fn pattern(text: &str) -> Result<RedeliveryPattern, CommandError> {
    RedeliveryPattern::new(text).map_err(|e| CommandError::Name {
        name: shorten(text),
        why: e.to_string(),
    })
}

/// What objects of all classes have in common.
pub(crate) trait Object: Tabled + Clone {
    type Name: Ord + Clone + AsRef<str>;

    fn class(name: &Self::Name) -> ObjectClass;

    fn objects(queue_manager: &QueueManager) -> &ObjectMap<Self::Name, Self>;
    fn objects_mut(queue_manager: &mut QueueManager) -> &mut ObjectMap<Self::Name, Self>;
    /// The name `text`, in the name space of `name`.
    fn sibling(name: &Self::Name, text: &str) -> Result<Self::Name, CommandError>;
    fn built_in(kind: ObjectKind, name: Self::Name) -> Option<Self>;
    fn kind_of(&self) -> ObjectKind;
    fn id(&self) -> ObjectId;
    fn set_identity(&mut self, id: ObjectId, name: Self::Name);
    fn created(&self) -> Timestamp;
    fn set_times(&mut self, created: Timestamp, altered: Timestamp);
    /// Whether it can be among the others, where all nodes understand commands up to `version`.
    fn check(&self, queue_manager: &QueueManager, version: u32) -> Result<(), CommandError>;
    /// Whether it can come to the others, where it is new.
    fn check_new(&self, _: &QueueManager) -> Result<(), CommandError> {
        Ok(())
    }
    /// Whether the others can do without it.
    fn check_deletion(&self, _: &QueueManager) -> Result<(), CommandError> {
        Ok(())
    }
}

impl Object for Queue {
    type Name = QueueName;

    fn class(_: &QueueName) -> ObjectClass {
        ObjectClass::Queue
    }

    fn objects(queue_manager: &QueueManager) -> &ObjectMap<QueueName, Self> {
        &queue_manager.queues
    }

    fn objects_mut(queue_manager: &mut QueueManager) -> &mut ObjectMap<QueueName, Self> {
        &mut queue_manager.queues
    }

    fn sibling(_: &QueueName, text: &str) -> Result<QueueName, CommandError> {
        queue_name(text)
    }

    fn built_in(kind: ObjectKind, name: QueueName) -> Option<Self> {
        Self::with_defaults(kind, name)
    }

    fn kind_of(&self) -> ObjectKind {
        self.kind()
    }

    fn id(&self) -> ObjectId {
        self.base().id
    }

    fn set_identity(&mut self, id: ObjectId, name: QueueName) {
        let base = self.base_mut();
        base.id = id;
        base.name = name;
    }

    fn created(&self) -> Timestamp {
        match self {
            Self::Local(q) => q.created,
            Self::Remote(q) => q.base.altered,
            Self::Alias(q) => q.base.altered,
            Self::Model(q) => q.template.created,
        }
    }

    fn set_times(&mut self, created: Timestamp, altered: Timestamp) {
        self.base_mut().altered = altered;
        match self {
            Self::Local(q) => q.created = created,
            Self::Model(q) => q.template.created = created,
            Self::Remote(_) | Self::Alias(_) => {}
        }
    }

    fn check(&self, queue_manager: &QueueManager, version: u32) -> Result<(), CommandError> {
        self.check_attributes()?;
        if version >= Command::VERSION_OF_CHECKS {
            self.check_clusters(queue_manager.queues.get(&self.base().name))?;
        }
        Ok(())
    }

    fn check_new(&self, queue_manager: &QueueManager) -> Result<(), CommandError> {
        match self {
            Self::Local(queue) => check_new_queue(queue_manager, queue),
            Self::Remote(_) | Self::Alias(_) | Self::Model(_) => Ok(()),
        }
    }
}

impl Object for Channel {
    type Name = ChannelName;

    fn class(_: &ChannelName) -> ObjectClass {
        ObjectClass::Channel
    }

    fn objects(queue_manager: &QueueManager) -> &ObjectMap<ChannelName, Self> {
        &queue_manager.channels
    }

    fn objects_mut(queue_manager: &mut QueueManager) -> &mut ObjectMap<ChannelName, Self> {
        &mut queue_manager.channels
    }

    fn sibling(_: &ChannelName, text: &str) -> Result<ChannelName, CommandError> {
        channel_name(text)
    }

    fn built_in(kind: ObjectKind, name: ChannelName) -> Option<Self> {
        Self::with_defaults(kind, name)
    }

    fn kind_of(&self) -> ObjectKind {
        self.kind()
    }

    fn id(&self) -> ObjectId {
        self.base().id
    }

    fn set_identity(&mut self, id: ObjectId, name: ChannelName) {
        let base = self.base_mut();
        base.id = id;
        base.name = name;
    }

    fn created(&self) -> Timestamp {
        self.base().altered
    }

    fn set_times(&mut self, _: Timestamp, altered: Timestamp) {
        self.base_mut().altered = altered;
    }

    fn check(&self, _: &QueueManager, version: u32) -> Result<(), CommandError> {
        // The node fills in its own address; a dry run does not know it.
        if matches!(self, Self::ClusterReceiver(_)) && version >= Command::VERSION_OF_IBM_DEFAULTS {
            return Ok(());
        }
        Ok(self.check_required()?)
    }
}

impl Object for Process {
    type Name = ProcessName;

    fn class(_: &ProcessName) -> ObjectClass {
        ObjectClass::Process
    }

    fn objects(queue_manager: &QueueManager) -> &ObjectMap<ProcessName, Self> {
        &queue_manager.processes
    }

    fn objects_mut(queue_manager: &mut QueueManager) -> &mut ObjectMap<ProcessName, Self> {
        &mut queue_manager.processes
    }

    fn sibling(_: &ProcessName, text: &str) -> Result<ProcessName, CommandError> {
        process_name(text)
    }

    fn built_in(_: ObjectKind, name: ProcessName) -> Option<Self> {
        Some(Self::with_defaults(name))
    }

    fn kind_of(&self) -> ObjectKind {
        ObjectKind::Process
    }

    fn id(&self) -> ObjectId {
        self.id
    }

    fn set_identity(&mut self, id: ObjectId, name: ProcessName) {
        self.id = id;
        self.name = name;
    }

    fn created(&self) -> Timestamp {
        self.altered
    }

    fn set_times(&mut self, _: Timestamp, altered: Timestamp) {
        self.altered = altered;
    }

    fn check(&self, _: &QueueManager, _: u32) -> Result<(), CommandError> {
        Ok(())
    }
}

impl Object for RedeliveryPolicy {
    type Name = RedeliveryPattern;

    fn class(_: &RedeliveryPattern) -> ObjectClass {
        ObjectClass::Redelivery
    }

    fn objects(queue_manager: &QueueManager) -> &ObjectMap<RedeliveryPattern, Self> {
        &queue_manager.redelivery
    }

    fn objects_mut(queue_manager: &mut QueueManager) -> &mut ObjectMap<RedeliveryPattern, Self> {
        &mut queue_manager.redelivery
    }

    fn sibling(_: &RedeliveryPattern, text: &str) -> Result<RedeliveryPattern, CommandError> {
        pattern(text)
    }

    fn built_in(_: ObjectKind, name: RedeliveryPattern) -> Option<Self> {
        Some(Self::empty(name))
    }

    fn kind_of(&self) -> ObjectKind {
        ObjectKind::Redelivery
    }

    fn id(&self) -> ObjectId {
        self.id
    }

    fn set_identity(&mut self, id: ObjectId, name: RedeliveryPattern) {
        self.id = id;
        self.pattern = name;
    }

    fn created(&self) -> Timestamp {
        self.altered
    }

    fn set_times(&mut self, _: Timestamp, altered: Timestamp) {
        self.altered = altered;
    }

    /// Whether it can be meant, and so can every other with it: it may be what they inherit from.
    fn check(&self, queue_manager: &QueueManager, _: u32) -> Result<(), CommandError> {
        check_change(queue_manager, &self.pattern, Some(self))
    }

    /// Whether the others can be meant without it.
    fn check_deletion(&self, queue_manager: &QueueManager) -> Result<(), CommandError> {
        check_change(queue_manager, &self.pattern, None)
    }
}
