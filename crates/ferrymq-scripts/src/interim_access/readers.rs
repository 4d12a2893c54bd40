//! Finds who can read a local queue, through its own name or an alias.

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_authority::{EVERYBODY, ObjectName, records_decide};
use ferrymq_objects::{
    Authority, AuthorityObject, DefinitionKey, Entity, ObjectClass, Queue, QueueManager,
};
use ferrymq_types::{ChannelName, QueueName};

use super::arrivals::Origin;
use super::{InterimAccess, allowed, reads};
use crate::routes::{Place, is_local, sent_queue};

/// The aliases and sending channels that each queue has in any state.
#[derive(Debug, Clone, Default)]
pub(super) struct Outlets(BTreeMap<QueueName, BTreeSet<DefinitionKey>>);

impl Outlets {
    pub(super) fn new(states: [&QueueManager; 2]) -> Self {
        let mut outlets = Self::default();
        for state in states {
            let queues = state
                .queues
                .keys()
                .map(|it| (ObjectClass::Queue, it.as_str()));
            let channels = state
                .channels
                .keys()
                .map(|it| (ObjectClass::Channel, it.as_str()));
            for (class, name) in queues.chain(channels) {
                outlets.note(state, &DefinitionKey::object(class, name));
            }
        }
        outlets
    }

    pub(super) fn note(&mut self, state: &QueueManager, key: &DefinitionKey) {
        let queue = if let DefinitionKey::Object(ObjectClass::Channel, name) = key {
            ChannelName::new(name)
                .ok()
                .and_then(|it| sent_queue(state, &it))
        } else if let Some(Queue::Alias(alias)) =
            queue_name(key).and_then(|it| state.queues.get(&it))
        {
            alias.target.clone()
        } else {
            None
        };
        if let Some(queue) = queue {
            self.0.entry(queue).or_default().insert(key.clone());
        }
    }

    pub(super) fn of(&self, queue: &QueueName) -> impl Iterator<Item = &DefinitionKey> + use<'_> {
        self.0.get(queue).into_iter().flatten()
    }
}

impl InterimAccess<'_> {
    /// Whether `entity` has the effect of `right` on a place, through any name.
    pub(super) fn can_read(
        &self,
        objects: &QueueManager,
        entity: &Entity,
        right: Authority,
        place: &Place,
    ) -> bool {
        let Place::Queue(queue) = place else {
            return false;
        };
        self.names_for_reading(objects, queue).any(|name| {
            let object = (AuthorityObject::Queue, name.to_string());
            covers(
                &allowed(&self.with_records_of(objects, &object), entity, &object),
                right,
            )
        })
    }

    /// The names through which a get reaches `queue`, as they are stored.
    fn names_for_reading(
        &self,
        objects: &QueueManager,
        queue: &QueueName,
    ) -> impl Iterator<Item = QueueName> {
        let names = self
            .outlets
            .of(queue)
            .filter_map(queue_name)
            .chain([queue.clone()]);
        names
            .filter(|it| Place::read_through(objects, it) == Some(Place::Queue(queue.clone())))
            .map(|name| {
                objects
                    .queues
                    .get(&name)
                    .map_or(name, |it| it.base().name.clone())
            })
    }

    /// Whether `right` on `object` reaches messages that `entity` could not read before, when it had the `earlier` rights on that name.
    pub(super) fn is_new_access(
        &self,
        state: &QueueManager,
        object: &ObjectName,
        (entity, right): (&Entity, Authority),
        earlier: &BTreeSet<Authority>,
    ) -> bool {
        let (had_name, place) = (covers(earlier, right), place(state, object));
        let could_read = |place: &Place| self.can_read(self.before, entity, right, place);
        let origins = place
            .as_ref()
            .and_then(|it| self.arrivals.at(it))
            .filter(|it| !it.is_empty());
        let had_origin = |routes: &Origin| {
            !records_decide(self.before) || routes.iter().any(|ends| ends.iter().all(could_read))
        };
        let had_place = match &place {
            Some(own @ Place::Queue(queue)) if is_local(self.before, queue) => {
                (had_name && self::place(self.before, object) == place) || could_read(own)
            }
            // A new queue is judged by the messages that it takes over.
            Some(Place::Queue(queue)) if is_local(state, queue) || is_local(self.after, queue) => {
                had_name || origins.is_some()
            }
            // It may be a dynamic queue.
            Some(own @ Place::Queue(queue)) if queue.as_str() != object.1 => could_read(own),
            Some(_) | None => had_name,
        };
        !(had_place && origins.into_iter().flatten().all(had_origin))
    }
}

/// The users and groups that have a record, and the group of all users.
pub(super) fn entities(objects: &QueueManager) -> BTreeSet<Entity> {
    let recorded = BTreeSet::from_iter(objects.authorities.values().flat_map(|it| it.keys()));
    recorded
        .into_iter()
        .cloned()
        .chain([Entity::Group(EVERYBODY.to_owned())])
        .collect()
}

/// What an authority to read `object` reaches.
pub(super) fn place(objects: &QueueManager, (kind, name): &ObjectName) -> Option<Place> {
    if *kind == AuthorityObject::Queue {
        Place::read_through(objects, &QueueName::new(name).ok()?)
    } else {
        (*kind == AuthorityObject::Topic).then_some(Place::Topics)
    }
}

/// Each way of reading shows the messages, but only `GET` removes them.
fn covers(rights: &BTreeSet<Authority>, right: Authority) -> bool {
    rights.contains(&right)
        || (reads(right) && right != Authority::Get && rights.iter().copied().any(reads))
}

pub(super) fn queue_name(key: &DefinitionKey) -> Option<QueueName> {
    let DefinitionKey::Object(ObjectClass::Queue, name) = key else {
        return None;
    };
    QueueName::new(name).ok()
}
