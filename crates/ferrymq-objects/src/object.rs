//! What the objects of all classes have in common: names, an identity, times, and checks against the others.

use core::str::FromStr;

use ferrymq_types::{ChannelName, ObjectId, ObjectName, ProcessName, QueueName, Timestamp};

use crate::attribute::shorten;
use crate::redelivery::check::{check_change, check_new_queue};
use crate::table::{Tabled, stored};
use crate::{
    AmqpChannel, AttributeError, AttributeProblem, AttributeValue, Attributes, Channel, Command,
    CommandError, DeadLetterRule, ObjectKind, ObjectMap, Process, Queue, QueueManager,
    RedeliveryPattern, RedeliveryPolicy, queue,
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

/// What objects of all classes have in common. `identity!` implements the items up to `identity_mut`.
pub(crate) trait Object: Tabled + Clone {
    type Name: Ord + Clone + AsRef<str>;

    /// The key of the name in a snapshot.
    const NAME_KEY: &str;

    fn objects(queue_manager: &QueueManager) -> &ObjectMap<Self::Name, Self>;
    fn objects_mut(queue_manager: &mut QueueManager) -> &mut ObjectMap<Self::Name, Self>;
    /// Its id, its name and the time of its last change.
    fn identity(&self) -> (ObjectId, &Self::Name, Timestamp);
    fn identity_mut(&mut self) -> (&mut ObjectId, &mut Self::Name, &mut Timestamp);

    /// The keys in a snapshot that are not in the attribute table.
    const FIXED_KEYS: &[&str] = &[Self::NAME_KEY, stored::ID, stored::ALTERED];

    /// The name `text`, in the name space of `name`.
    fn sibling(name: &Self::Name, text: &str) -> Result<Self::Name, CommandError>;
    fn built_in(kind: ObjectKind, name: Self::Name) -> Option<Self>;
    /// An object with the name and kind that a snapshot gives, and default attributes.
    fn blank(attributes: &Attributes) -> Result<Self, AttributeError>;

    /// How a snapshot gives a name.
    fn stored_name(name: &Self::Name) -> &str {
        name.as_ref()
    }

    /// Whether `given` finds it only because the two names have the same hash.
    fn collides_with(&self, _given: &Self::Name) -> bool {
        false
    }

    /// Its name after a command that calls it `given`.
    fn name_after<'a>(&'a self, given: &'a Self::Name) -> &'a Self::Name {
        given
    }

    /// How a snapshot gives its kind, if the class has several.
    fn stored_kind(&self) -> Option<(&'static str, AttributeValue)> {
        None
    }

    /// `None` if its kind records no time of creation.
    fn created(&self) -> Option<Timestamp> {
        None
    }

    fn created_mut(&mut self) -> Option<&mut Timestamp> {
        None
    }

    /// Takes over what remains true of the definition that it replaces, where all nodes understand commands up to `version`.
    fn succeed(&mut self, _before: Option<&Self>, _version: u32) {}

    /// Reads that from a snapshot.
    fn restore(&mut self, _stored: &Attributes) {}

    /// Whether it has the type that a command's attributes name, where the kind does not decide that.
    fn check_type(&self, _kind: ObjectKind, _: &Attributes) -> Result<(), AttributeError> {
        Ok(())
    }

    /// Whether it can be among the others, where all nodes understand commands up to `version`.
    fn check(&self, _: &QueueManager, _version: u32) -> Result<(), CommandError> {
        Ok(())
    }

    /// Whether it can come to the others, where it is new.
    fn check_new(&self, _: &QueueManager, _version: u32) -> Result<(), CommandError> {
        Ok(())
    }

    /// Whether the others can do without it.
    fn check_deletion(&self, _: &QueueManager, _version: u32) -> Result<(), CommandError> {
        Ok(())
    }

    fn kind_of(&self) -> ObjectKind {
        self.object_kind()
            .expect("only a queue manager has no kind")
    }

    fn id(&self) -> ObjectId {
        self.identity().0
    }

    fn set_identity(&mut self, id: ObjectId, name: Self::Name) {
        let (own_id, own_name, _) = self.identity_mut();
        (*own_id, *own_name) = (id, name);
    }

    /// Without `created`, the object is new.
    fn set_times(&mut self, created: Option<Timestamp>, altered: Timestamp) {
        *self.identity_mut().2 = altered;
        if let Some(own) = self.created_mut() {
            *own = created.unwrap_or(altered);
        }
    }
}

/// Names the map of the queue manager that holds a class, the field and type of its names, and their key in a snapshot. If the fields
/// `id`, `altered` and the name are in a part of the object, the two methods that return this part follow.
macro_rules! identity {
    ($map:ident, $name:ident: $type:ty as $key:path $(, $part:ident, $part_mut:ident)?) => {
        type Name = $type;

        const NAME_KEY: &str = $key;

        fn objects(queue_manager: &QueueManager) -> &$crate::ObjectMap<$type, Self> {
            &queue_manager.$map
        }

        fn objects_mut(queue_manager: &mut QueueManager) -> &mut $crate::ObjectMap<$type, Self> {
            &mut queue_manager.$map
        }

        fn identity(&self) -> (ObjectId, &$type, Timestamp) {
            let own = self$(.$part())?;
            (own.id, &own.$name, own.altered)
        }

        fn identity_mut(&mut self) -> (&mut ObjectId, &mut $type, &mut Timestamp) {
            let own = self$(.$part_mut())?;
            (&mut own.id, &mut own.$name, &mut own.altered)
        }
    };
}

pub(crate) use identity;

/// The kind of a queue or channel in a snapshot.
fn stored_type(kind: ObjectKind) -> (&'static str, AttributeValue) {
    (
        stored::TYPE,
        AttributeValue::Word(kind.type_word().to_owned()),
    )
}

/// [`Object::blank`] of a queue or channel.
fn blank_of_type<T: Object<Name: FromStr>>(attributes: &Attributes) -> Result<T, AttributeError> {
    let name = stored::name(attributes, T::NAME_KEY)?;
    let kind = stored::parsed(attributes, stored::TYPE, ObjectKind::from_type_word)?;
    T::built_in(kind, name)
        .ok_or_else(|| AttributeError::new(stored::TYPE, AttributeProblem::NotApplicable))
}

impl Object for Queue {
    identity!(queues, name: QueueName as stored::QUEUE, base, base_mut);

    const FIXED_KEYS: &[&str] = &stored::KEYS;

    fn sibling(_: &QueueName, text: &str) -> Result<QueueName, CommandError> {
        queue_name(text)
    }

    fn stored_name(name: &QueueName) -> &str {
        name.stored_name()
    }

    fn collides_with(&self, given: &QueueName) -> bool {
        given.collides_with(&self.base().name)
    }

    fn name_after<'a>(&'a self, given: &'a QueueName) -> &'a QueueName {
        let own = &self.base().name;
        if own.has_two_forms() { own } else { given }
    }

    fn built_in(kind: ObjectKind, name: QueueName) -> Option<Self> {
        Self::with_defaults(kind, name)
    }

    fn blank(attributes: &Attributes) -> Result<Self, AttributeError> {
        blank_of_type(attributes)
    }

    fn stored_kind(&self) -> Option<(&'static str, AttributeValue)> {
        Some(stored_type(self.kind()))
    }

    fn created(&self) -> Option<Timestamp> {
        queue::local(self).map(|q| q.created)
    }

    fn created_mut(&mut self) -> Option<&mut Timestamp> {
        queue::local_mut(self).map(|q| &mut q.created)
    }

    fn succeed(&mut self, before: Option<&Self>, version: u32) {
        let is_stored = version >= Command::VERSION_OF_SHARED_TIMES;
        let before =
            before.filter(|it| is_stored && queue::local(it).is_none() && self.has_same_route(it));
        self.set_redirected(before.map(Self::redirected));
    }

    fn restore(&mut self, attributes: &Attributes) {
        self.set_redirected(stored::time(attributes, stored::REDIRECTED).ok());
    }

    fn check(&self, queue_manager: &QueueManager, version: u32) -> Result<(), CommandError> {
        self.check_attributes()?;
        if version >= Command::VERSION_OF_CHECKS {
            self.check_clusters(queue_manager.queues.get(&self.base().name))?;
        }
        Ok(())
    }

    fn check_new(&self, queue_manager: &QueueManager, version: u32) -> Result<(), CommandError> {
        match self {
            Self::Local(queue) => check_new_queue(queue_manager, queue, version),
            Self::Remote(_) | Self::Alias(_) | Self::Model(_) => Ok(()),
        }
    }
}

impl Object for Channel {
    identity!(channels, name: ChannelName as stored::CHANNEL, base, base_mut);

    const FIXED_KEYS: &[&str] = &stored::KEYS;

    fn sibling(_: &ChannelName, text: &str) -> Result<ChannelName, CommandError> {
        channel_name(text)
    }

    fn built_in(kind: ObjectKind, name: ChannelName) -> Option<Self> {
        Self::with_defaults(kind, name)
    }

    fn blank(attributes: &Attributes) -> Result<Self, AttributeError> {
        blank_of_type(attributes)
    }

    fn stored_kind(&self) -> Option<(&'static str, AttributeValue)> {
        Some(stored_type(self.kind()))
    }

    fn check_type(&self, kind: ObjectKind, attributes: &Attributes) -> Result<(), AttributeError> {
        let (given, own) = (kind.type_word_of(attributes), self.type_word());
        if (given == AmqpChannel::TYPE) == (own == AmqpChannel::TYPE) {
            return Ok(());
        }
        let problem = AttributeProblem::Value {
            given: given.to_owned(),
            allowed: format!("{own}, the type of channel {}", self.base().name),
        };
        Err(AttributeError::new("CHLTYPE", problem))
    }

    fn check(&self, _: &QueueManager, version: u32) -> Result<(), CommandError> {
        if let Self::ServerConnection(channel) = self
            && let Some(amqp) = channel.amqp()
        {
            amqp.check()?;
        }
        // The node fills in its own address; a dry run does not know it.
        if matches!(self, Self::ClusterReceiver(_)) && version >= Command::VERSION_OF_IBM_DEFAULTS {
            return Ok(());
        }
        Ok(self.check_required()?)
    }
}

impl Object for Process {
    identity!(processes, name: ProcessName as stored::PROCESS);

    fn sibling(_: &ProcessName, text: &str) -> Result<ProcessName, CommandError> {
        process_name(text)
    }

    fn built_in(_: ObjectKind, name: ProcessName) -> Option<Self> {
        Some(Self::with_defaults(name))
    }

    fn blank(attributes: &Attributes) -> Result<Self, AttributeError> {
        stored::name(attributes, Self::NAME_KEY).map(Self::with_defaults)
    }
}

impl Object for RedeliveryPolicy {
    identity!(redelivery, pattern: RedeliveryPattern as stored::PATTERN);

    fn sibling(_: &RedeliveryPattern, text: &str) -> Result<RedeliveryPattern, CommandError> {
        pattern(text)
    }

    fn built_in(_: ObjectKind, name: RedeliveryPattern) -> Option<Self> {
        Some(Self::empty(name))
    }

    fn blank(attributes: &Attributes) -> Result<Self, AttributeError> {
        stored::parsed(attributes, Self::NAME_KEY, |text| pattern(text).ok()).map(Self::empty)
    }

    /// Whether it can be meant, and so can every other with it: it may be what they inherit from.
    fn check(&self, queue_manager: &QueueManager, version: u32) -> Result<(), CommandError> {
        check_change(queue_manager, &self.pattern, Some(self), version)
    }

    /// Whether the others can be meant without it.
    fn check_deletion(
        &self,
        queue_manager: &QueueManager,
        version: u32,
    ) -> Result<(), CommandError> {
        check_change(queue_manager, &self.pattern, None, version)
    }
}

impl Object for DeadLetterRule {
    identity!(dead_letter_rules, name: ObjectName as stored::NAME);

    fn sibling(_: &ObjectName, text: &str) -> Result<ObjectName, CommandError> {
        object_name(text)
    }

    fn built_in(_: ObjectKind, name: ObjectName) -> Option<Self> {
        Some(Self::with_defaults(name))
    }

    fn blank(attributes: &Attributes) -> Result<Self, AttributeError> {
        stored::name(attributes, Self::NAME_KEY).map(Self::with_defaults)
    }

    fn check(&self, _: &QueueManager, _: u32) -> Result<(), CommandError> {
        Ok(self.check_required()?)
    }
}
