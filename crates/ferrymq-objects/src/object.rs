//! What the objects of all classes have in common: a name, an identity and times.

use ferrymq_types::{ChannelName, ObjectId, ObjectName, ProcessName, QueueName, Timestamp};

use crate::attribute::shorten;
use crate::channel::Channel;
use crate::dead_letter_rule::DeadLetterRule;
use crate::error::CommandError;
use crate::kept::{KeptName, KeptObject};
use crate::kind::{ObjectClass, ObjectKind};
use crate::lookup::of_class;
use crate::policy::RedeliveryPolicy;
use crate::policy::pattern::RedeliveryPattern;
use crate::process::Process;
use crate::queue::{Queue, local, local_mut};
use crate::queue_manager::{ObjectMap, QueueManager};
use crate::table::Tabled;

fn named<N>(text: &str, name: Result<N, impl ToString>) -> Result<N, CommandError> {
    name.map_err(|why| CommandError::Name {
        name: shorten(text),
        why: why.to_string(),
    })
}

/// What objects of all classes have in common. `identity!` implements the items up to `identity_mut`.
pub(crate) trait Object: Tabled + Clone {
    type Name: Ord + Clone + AsRef<str>;

    fn objects(queue_manager: &QueueManager) -> &ObjectMap<Self::Name, Self>;
    fn objects_mut(queue_manager: &mut QueueManager) -> &mut ObjectMap<Self::Name, Self>;
    /// Its id, its name and the time of its last change.
    fn identity(&self) -> (ObjectId, &Self::Name, Timestamp);
    fn identity_mut(&mut self) -> (&mut ObjectId, &mut Self::Name, &mut Timestamp);

    /// Checks the name of an object of `class`.
    fn name(class: ObjectClass, text: &str) -> Result<Self::Name, CommandError>;
    /// An object of `kind` with the attributes that it has without a default object.
    fn built_in(kind: ObjectKind, name: Self::Name) -> Option<Self>;
    /// Whether `given` finds it only because the two names have the same hash.
    fn collides_with(&self, _given: &Self::Name) -> bool {
        false
    }

    /// Its name after a command that calls it `given`.
    fn name_after<'a>(&'a self, given: &'a Self::Name) -> &'a Self::Name {
        given
    }

    /// `None` if its kind records no time of creation.
    fn created(&self) -> Option<Timestamp> {
        None
    }

    fn created_mut(&mut self) -> Option<&mut Timestamp> {
        None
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

/// Names the map of the queue manager that holds a class, and the field and type of its names. If the fields `id`, `altered` and the
/// name are in a part of the object, the two methods that return this part follow.
macro_rules! identity {
    ($map:ident, $name:ident: $type:ty  $(, $part:ident, $part_mut:ident)?) => {
        type Name = $type;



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

impl Object for Queue {
    identity!(queues, name: QueueName, base, base_mut);

    fn name(_: ObjectClass, text: &str) -> Result<QueueName, CommandError> {
        let name = named(text, QueueName::new(text))?;
        if name.is_poison_queue() {
            let why = "poison queues are created automatically and cannot be defined";
            return named(text, Err(why));
        }
        Ok(name)
    }

    fn built_in(kind: ObjectKind, name: QueueName) -> Option<Self> {
        Self::with_defaults(kind, name)
    }

    fn collides_with(&self, given: &QueueName) -> bool {
        given.collides_with(&self.base().name)
    }

    fn name_after<'a>(&'a self, given: &'a QueueName) -> &'a QueueName {
        let own = &self.base().name;
        if own.has_two_forms() { own } else { given }
    }

    fn created(&self) -> Option<Timestamp> {
        local(self).map(|q| q.created)
    }

    fn created_mut(&mut self) -> Option<&mut Timestamp> {
        local_mut(self).map(|q| &mut q.created)
    }
}

impl Object for Channel {
    identity!(channels, name: ChannelName, base, base_mut);

    fn name(_: ObjectClass, text: &str) -> Result<ChannelName, CommandError> {
        named(text, ChannelName::new(text))
    }

    fn built_in(kind: ObjectKind, name: ChannelName) -> Option<Self> {
        Self::with_defaults(kind, name)
    }
}

impl Object for Process {
    identity!(processes, name: ProcessName);

    fn name(_: ObjectClass, text: &str) -> Result<ProcessName, CommandError> {
        named(text, ProcessName::new(text))
    }

    fn built_in(_: ObjectKind, name: ProcessName) -> Option<Self> {
        Some(Self::with_defaults(name))
    }
}

impl Object for RedeliveryPolicy {
    identity!(redelivery, pattern: RedeliveryPattern);

    fn name(_: ObjectClass, text: &str) -> Result<RedeliveryPattern, CommandError> {
        named(text, RedeliveryPattern::new(text))
    }

    fn built_in(_: ObjectKind, name: RedeliveryPattern) -> Option<Self> {
        Some(Self::empty(name))
    }
}

impl Object for DeadLetterRule {
    identity!(dead_letter_rules, name: ObjectName);

    fn name(_: ObjectClass, text: &str) -> Result<ObjectName, CommandError> {
        named(text, ObjectName::new(text))
    }

    fn built_in(_: ObjectKind, name: ObjectName) -> Option<Self> {
        Some(Self::with_defaults(name))
    }
}

impl Object for KeptObject {
    identity!(kept, name: KeptName);

    fn name(class: ObjectClass, text: &str) -> Result<KeptName, CommandError> {
        let ObjectClass::Kept(kind) = class else {
            return named(text, Err("it names another kind of object"));
        };
        named(text, KeptName::new(kind, text))
    }

    fn built_in(_: ObjectKind, name: KeptName) -> Option<Self> {
        Some(Self::with_defaults(name))
    }
}

impl QueueManager {
    /// Whether it has an object of this class and name.
    #[must_use]
    pub fn has_object(&self, class: ObjectClass, name: &str) -> bool {
        fn has<T: Object>(owner: &QueueManager, class: ObjectClass, name: &str) -> bool {
            T::name(class, name).is_ok_and(|name| T::objects(owner).contains_key(&name))
        }
        of_class!(class, has(self, class, name))
    }
}
