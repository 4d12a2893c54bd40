//! Dynamic queues: made by the open of a model queue, and known to this queue manager alone. No command made them, so that
//! they need no quorum; their definitions are here and, of permanent ones, in the rows of the queues.
//!
//! A definition that comes later under the name of a dynamic queue takes the name: the dynamic queue is kept and not served
//! until that definition is gone, and handles that are open on it fail with 2052. In a uniform cluster, a local queue instead
//! takes over the messages and handles of a permanent one, and any other definition has it renamed.
//!
//! Source: IBM MQ, "Dynamic and model queues", "MQCLOSE".

use std::sync::Arc;

use ferrymq_objects::{Attributes, LocalQueue, ModelQueue, Queue, Usage};
use ferrymq_types::{ChannelName, ObjectId, QueueName, ReasonCode, Subscriber, Timestamp};

use super::Catalog;
use crate::api::{ConnectionId, FALLBACK_QUEUE, Failure, HandleId, ObjectName};
use crate::limits::MANAGED_QUEUES_MAX;
use crate::work::Rest;

/// Ids of dynamic queues have this bit; those of definitions, which are counted from 1, never do.
pub(crate) const ID_BIT: u64 = 1 << 63;

/// Each change of the chosen names copies them.
const CHOSEN_NAMES_MAX: usize = 500;

/// A dynamic queue.
#[derive(Debug)]
pub(crate) struct Dynamic {
    pub(crate) definition: LocalQueue,
    /// The handle that made it, with which a temporary one ends.
    pub(crate) creator: Option<(ConnectionId, HandleId)>,
    /// An AMQP client made it.
    is_of_jms: bool,
    /// The user who made a temporary one.
    user: Option<Box<str>>,
}

impl Catalog {
    /// Gives a name to the definition of a command, or back to the dynamic queue that has it.
    pub(super) fn define(&mut self, name: &QueueName, defined: Option<&Queue>) {
        let mut served = defined.cloned();
        let from = self.dynamic_names.range((name.clone(), ObjectId::ZERO)..);
        for (_, id) in from.take_while(|(found, _)| found == name) {
            if defined.is_some() {
                self.shadowed.insert(*id);
            } else {
                self.shadowed.remove(id);
                served = self
                    .dynamic
                    .get(id)
                    .map(|it| Queue::Local(it.definition.clone()));
            }
        }
        self.set_queue(name, served);
    }

    /// Whether the name leads to this dynamic queue, and not to a definition that has taken it.
    fn is_served(&self, name: &QueueName, id: ObjectId) -> bool {
        (self.qmgr.queues.get(name)).is_some_and(|q| q.base().id == id)
    }

    /// The model queue that an open is of, if it is.
    pub(crate) fn model(&self, name: &ObjectName) -> Option<ModelQueue> {
        let me = &self.qmgr.attributes.name;
        if name.queue_manager.as_ref().is_some_and(|qmgr| qmgr != me) {
            return None;
        }
        match self.qmgr.queue(&name.queue) {
            Some(Queue::Model(model)) => Some(model.clone()),
            Some(Queue::Local(_) | Queue::Remote(_) | Queue::Alias(_)) | None => None,
        }
    }

    /// Whether a dynamic queue has the name, be it served or not.
    pub(crate) fn is_dynamic_name(&self, name: &QueueName) -> bool {
        let mut from = self.dynamic_names.range((name.clone(), ObjectId::ZERO)..);
        from.next().is_some_and(|(found, _)| found == name)
    }

    /// The defined queue that takes over the messages of this dynamic queue.
    pub(crate) fn heir_of(&self, id: ObjectId) -> Option<ObjectId> {
        let own = &self.dynamic.get(&id)?.definition;
        let Queue::Local(heir) = self.qmgr.queues.get(&own.base.name)? else {
            return None;
        };
        let inherits = heir.base.id != id
            && !own.definition_type.is_temporary()
            && !own.base.name.as_str().starts_with("SYSTEM.")
            && !own.base.name.collides_with(&heir.base.name)
            && heir.usage != Usage::Transmission
            && self.qmgr.attributes.uniform_cluster().is_some();
        inherits.then_some(heir.base.id)
    }

    /// The dynamic queues that have an heir, and their heirs.
    pub(crate) fn superseded(&self) -> impl Iterator<Item = (ObjectId, ObjectId)> {
        self.shadowed
            .iter()
            .filter_map(|id| Some((*id, self.heir_of(*id)?)))
    }

    /// The permanent dynamic queues whose name a definition has taken without their messages.
    pub(crate) fn hidden_queues(&self) -> Vec<ObjectId> {
        let all = self
            .shadowed
            .iter()
            .filter_map(|id| Some(&self.dynamic.get(id)?.definition));
        let hidden = all.filter(|it| {
            !it.definition_type.is_temporary()
                && !it.base.name.as_str().starts_with("SYSTEM.")
                && self
                    .qmgr
                    .queues
                    .get(&it.base.name)
                    .is_some_and(|other| other.base().id != it.base.id)
                && self.heir_of(it.base.id).is_none()
        });
        hidden.map(|it| it.base.id).collect()
    }

    /// Returns the old name and the new definition. The old name's authority records no longer apply, so it becomes a system queue.
    pub(crate) fn rename_hidden(&mut self, id: ObjectId) -> Option<(QueueName, LocalQueue)> {
        let name = QueueName::new(&format!("SYSTEM.RENAMED.{}", id.get() & !ID_BIT)).ok();
        let name = name.filter(|it| !self.qmgr.queues.contains_key(it))?;
        let mut definition = self.remove_dynamic(id)?;
        let old = std::mem::replace(&mut definition.base.name, name);
        definition.base.description = format!("Was {}", old.mq_name());
        self.insert_dynamic(&definition, None);
        Some((old, definition))
    }

    /// Whether a queue is a dynamic one.
    pub(crate) fn is_dynamic(&self, id: ObjectId) -> bool {
        self.dynamic.contains_key(&id)
    }

    /// Records a dynamic queue. Returns whether it is served, which it is unless a definition has its name.
    pub(crate) fn insert_dynamic(
        &mut self,
        definition: &LocalQueue,
        creator: Option<(ConnectionId, HandleId)>,
    ) -> bool {
        let name = &definition.base.name;
        if name.stored_name() != name.mq_name() || name.mq_name().len() >= QueueName::LENGTH_MAX {
            Arc::make_mut(&mut self.long_names).insert(name.clone());
        }
        if !definition.definition_type.is_temporary()
            && self.chosen_names.len() < CHOSEN_NAMES_MAX
            && !["SYSTEM.", "AMQ."]
                .iter()
                .any(|it| name.as_str().starts_with(it))
        {
            Arc::make_mut(&mut self.chosen_names).insert(name.clone());
        }
        if name.as_str() == FALLBACK_QUEUE {
            self.owners.set_fallback(definition.base.id);
        }
        if self
            .dynamic_names
            .insert((name.clone(), definition.base.id))
            && Subscriber::is_queue_name(name.as_str())
        {
            self.managed = self.managed.saturating_add(1);
        }
        let is_served = !self.qmgr.queues.contains_key(name);
        if is_served {
            self.set_queue(name, Some(Queue::Local(definition.clone())));
        } else {
            self.shadowed.insert(definition.base.id);
        }
        if definition.usage == Usage::Transmission {
            self.transmitting.insert(definition.base.id);
        }
        let definition = definition.clone();
        self.dynamic.insert(
            definition.base.id,
            Dynamic {
                definition,
                creator,
                is_of_jms: false,
                user: None,
            },
        );
        is_served
    }

    /// Notes the user who made this dynamic queue.
    pub(crate) fn set_creating_user(&mut self, name: &QueueName, user: &str) {
        let queue = self.qmgr.queues.get(name);
        if let Some(dynamic) = queue.and_then(|it| self.dynamic.get_mut(&it.base().id)) {
            dynamic.user = Some(user.into());
        }
    }

    pub(crate) fn creating_user(&self, name: &QueueName) -> Option<&str> {
        let queue = self.qmgr.queues.get(name)?;
        self.dynamic.get(&queue.base().id)?.user.as_deref()
    }

    /// Notes that an AMQP client made this dynamic queue.
    pub(crate) fn mark_jms_queue(&mut self, name: &QueueName) {
        let queue = self.qmgr.queues.get(name);
        if let Some(dynamic) = queue.and_then(|it| self.dynamic.get_mut(&it.base().id)) {
            dynamic.is_of_jms = true;
        }
    }

    pub(crate) fn is_jms_queue(&self, id: ObjectId) -> bool {
        self.dynamic.get(&id).is_some_and(|it| it.is_of_jms)
    }

    /// Whether there are too many dynamic queues for another one with this name or pattern.
    pub(crate) fn is_dynamic_limit_reached(&self, name: &str) -> bool {
        self.dynamic_room(name) == 0
    }

    /// How many more dynamic queues with this name or pattern there may be.
    pub(crate) fn dynamic_room(&self, name: &str) -> usize {
        let max = self.limits.dynamic_queues_max;
        if Subscriber::is_queue_name(name) {
            self.managed_max.saturating_sub(self.managed)
        } else {
            max.saturating_sub(self.dynamic.len().saturating_sub(self.managed))
        }
    }

    pub(crate) fn limit_managed_queues(&mut self, max: usize) {
        self.managed_max = max.min(MANAGED_QUEUES_MAX);
    }

    /// Forgets a dynamic queue and frees its name.
    pub(crate) fn remove_dynamic(&mut self, id: ObjectId) -> Option<LocalQueue> {
        let dynamic = self.dynamic.remove(&id)?;
        self.owners.remove(id);
        self.shadowed.remove(&id);
        self.transmitting.remove(&id);
        let name = &dynamic.definition.base.name;
        if self.dynamic_names.remove(&(name.clone(), id))
            && Subscriber::is_queue_name(name.as_str())
        {
            self.managed = self.managed.saturating_sub(1);
        }
        if self.chosen_names.contains(name) {
            Arc::make_mut(&mut self.chosen_names).remove(name);
        }
        if self.long_names.contains(name) {
            Arc::make_mut(&mut self.long_names).remove(name);
        }
        if self.is_served(name, id) {
            self.set_queue(name, None);
        }
        Some(dynamic.definition)
    }

    /// Gives a dynamic queue that has only an adapted name the application's name, and returns its new definition.
    pub(crate) fn complete_name(&mut self, name: &QueueName) -> Option<LocalQueue> {
        if !name.has_two_forms() {
            return None;
        }
        let known = self.qmgr.queues.get(name)?.base();
        if known.name.has_two_forms() || !self.puts_allowed {
            return None;
        }
        let definition = &mut self.dynamic.get_mut(&known.id)?.definition;
        definition.base.name = name.clone();
        Arc::make_mut(&mut self.long_names).replace(name.clone());
        if self.chosen_names.contains(name) {
            Arc::make_mut(&mut self.chosen_names).replace(name.clone());
        }
        let definition = definition.clone();
        self.set_queue(name, Some(Queue::Local(definition.clone())));
        Some(definition)
    }

    /// Changes the definition of a dynamic queue and returns it.
    pub(crate) fn alter_dynamic(
        &mut self,
        id: ObjectId,
        attributes: &Attributes,
        now: Timestamp,
    ) -> Result<LocalQueue, Failure> {
        if self.is_fallback(id) {
            return Err(Failure::of(ReasonCode::OBJECT_TYPE_ERROR, &FALLBACK_QUEUE));
        }
        let Some(dynamic) = self.dynamic.get_mut(&id) else {
            return Err(ReasonCode::UNKNOWN_OBJECT_NAME.into());
        };
        let name = dynamic.definition.base.name.clone();
        let altered = Queue::Local(dynamic.definition.clone()).altered(attributes, now);
        let Ok(Queue::Local(altered)) = altered else {
            return Err(Failure::of(ReasonCode::SELECTOR_ERROR, &name));
        };
        dynamic.definition = altered.clone();
        if altered.usage == Usage::Transmission {
            self.transmitting.insert(id);
        }
        if !self.is_served(&name, id) {
            return Err(Failure::of(ReasonCode::OBJECT_CHANGED, &name));
        }
        self.set_queue(&name, Some(Queue::Local(altered.clone())));
        Ok(altered)
    }

    /// Transmission queues of cluster senders that are gone.
    pub(crate) fn queues_without_channel(&self) -> Vec<ObjectId> {
        let senders = &self.qmgr.clusters.senders;
        let is_ours = |q: &&LocalQueue| {
            q.usage == Usage::Transmission
                && ChannelName::new(&q.trigger_data).is_ok_and(|c| !senders.contains_key(&c))
        };
        let all =
            (self.transmitting.iter()).filter_map(|id| Some(&self.dynamic.get(id)?.definition));
        let served = all.filter(|q| self.is_served(&q.base.name, q.base.id));
        served.filter(is_ours).map(|q| q.base.id).collect()
    }

    pub(crate) fn dynamic(&self, id: ObjectId) -> Option<&Dynamic> {
        self.dynamic.get(&id)
    }

    pub(crate) fn dynamic_in(
        &self,
        ids: Rest<ObjectId>,
    ) -> impl Iterator<Item = (&ObjectId, &Dynamic)> {
        self.dynamic.range(ids)
    }
}
