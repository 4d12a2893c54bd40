//! Creates queues and applies definitions to them.

use std::sync::Arc;

use ferrymq_authority::is_own_queue_name;
use ferrymq_objects::{Attributes, DefinitionType, LocalQueue, ModelQueue, Queue, Usage};
use ferrymq_types::{
    ATTRIBUTE_MAX, AttributeValue, Change, MESSAGE_LENGTH_MAX, ObjectId, Persistence, Position,
    QueueName, ReasonCode, Sequence, Timestamp,
};

use super::handler;
use crate::api::{ConnectionId, FALLBACK_QUEUE, Failure, HandleId, Step};
use crate::catalog::{ID_BIT, NameFormat};
use crate::events::Events;
use crate::queues::Cause;

handler! {
    ProvisioningHandler, provisioning_handler! in provisioning;
    reads {}
    writes { catalog, journal, queues, dead_letters }
}

/// Most characters in front of the `*` of a name, so that there is room for the characters that are generated.
///
/// Source: IBM MQ, "DynamicQName".
const PREFIX_LENGTH_MAX: usize = 32;

/// The name of a dynamic queue for which no other was asked.
///
/// Source: IBM MQ, `MQOD_DEFAULT`.
const DEFAULT_NAME: &str = "AMQ.*";

impl ProvisioningHandler<'_> {
    /// Makes a queue from a model for a handle, and says what it is called. 2011 for what cannot be a name, 2100 for one that
    /// is taken, 2102 where there are too many, 2192 where a permanent one cannot be stored.
    pub(crate) fn create_dynamic(
        &mut self,
        events: &mut Events,
        step: &mut Step<'_>,
        model: &ModelQueue,
        asked: &str,
        format: NameFormat<'_>,
        creator: (ConnectionId, HandleId),
    ) -> Result<QueueName, Failure> {
        // Ours: the queue of a channel is defined, not made by an open.
        if model.template.usage == Usage::Transmission {
            return Err(ReasonCode::OBJECT_TYPE_ERROR.into());
        }
        let is_temporary = model.template.definition_type == DefinitionType::TemporaryDynamic;
        if self.catalog.is_dynamic_limit_reached(asked) {
            return Err(ReasonCode::RESOURCE_PROBLEM.into());
        }
        if !is_temporary && !self.catalog.puts_allowed() {
            return Err(ReasonCode::STORAGE_MEDIUM_FULL.into());
        }
        let (name, number) = self.dynamic_name(asked, format)?;
        if is_own_queue_name(self.catalog.qmgr(), &name) {
            return Err(Failure::of(ReasonCode::DYNAMIC_Q_NAME_ERROR, &name));
        }
        let id = ObjectId::new(ID_BIT | number.get());
        let definition = model.queue(id, self.catalog.storable(&name), step.now);
        self.catalog
            .insert_dynamic(&definition, is_temporary.then_some(creator));
        if self.adopt(&definition, step.now) {
            self.queues.check_trigger(id, Cause::Changed);
        }
        events.note_initiation(&definition);
        let position = if !is_temporary {
            self.queues.write_queue_row(self.journal, step, id)
        } else if self.journal.is_beyond_reserved() {
            // Its number is never used again, also after a crash: a late reply finds nobody else's queue.
            self.journal.write(step, Vec::new())
        } else {
            Position::ZERO
        };
        self.queues.changed(id, position);
        Ok(name)
    }

    /// Makes a permanent dynamic queue of this definition that no application asked for. It is durable with the change, which belongs
    /// into the write set of what comes to it first.
    pub(crate) fn add_dynamic(
        &mut self,
        mut definition: LocalQueue,
        now: Timestamp,
    ) -> Result<(LocalQueue, Change), ReasonCode> {
        let name = definition.base.name.as_str();
        if name != FALLBACK_QUEUE && self.catalog.is_dynamic_limit_reached(name) {
            return Err(ReasonCode::RESOURCE_PROBLEM);
        }
        // Messages also fail on a full disk, and their listener reads no other queue.
        let takes_failures = matches!(definition.usage, Usage::DeadLetter | Usage::Expiry);
        if !takes_failures && !self.catalog.puts_allowed() {
            return Err(ReasonCode::STORAGE_MEDIUM_FULL);
        }
        if self.catalog.is_dynamic_name(&definition.base.name) {
            return Err(ReasonCode::OBJECT_ALREADY_EXISTS);
        }
        let id = ObjectId::new(ID_BIT | self.journal.next_sequence().get());
        definition.base.id = id;
        definition.base.name = self.catalog.storable(&definition.base.name);
        self.catalog.insert_dynamic(&definition, None);
        self.adopt(&definition, now);
        let q = self
            .queues
            .get_mut(id)
            .ok_or(ReasonCode::UNEXPECTED_ERROR)?;
        let change = q.row_change();
        Ok((definition, change))
    }

    /// Makes a dead-letter, an expiry or a poison queue: a permanent dynamic one, which takes whatever comes.
    pub(crate) fn add_off_queue(
        &mut self,
        name: QueueName,
        usage: Usage,
        now: Timestamp,
    ) -> Result<(LocalQueue, Change), ReasonCode> {
        let mut definition = LocalQueue::with_defaults(name);
        definition.base.default_persistence = Persistence::Persistent;
        definition.usage = usage;
        definition.max_depth = ATTRIBUTE_MAX;
        definition.max_message_length = MESSAGE_LENGTH_MAX;
        definition.definition_type = DefinitionType::PermanentDynamic;
        definition.base.altered = now;
        definition.created = now;
        self.add_dynamic(definition, now)
    }

    /// Creates `name` for a reader that comes before the first dead letter of an existing queue or subscription.
    pub(crate) fn provide_target(
        &mut self,
        step: &mut Step<'_>,
        name: &QueueName,
    ) -> Result<(), Failure> {
        let qmgr = self.catalog.qmgr();
        let is_poison = name.is_poison_queue() && !qmgr.dead_letter_rules.is_empty();
        let is_missing = (is_poison || !qmgr.redelivery.is_empty())
            && !qmgr.queues.contains_key(name)
            && (is_poison || is_own_queue_name(qmgr, name));
        if is_missing && let Some(usage) = self.queues.usage_of_target(self.catalog, name) {
            self.create_target(step, name, usage)?;
        }
        Ok(())
    }

    /// Creates and stores an empty queue for failed messages, unless the name leads to a queue already.
    pub(crate) fn create_target(
        &mut self,
        step: &mut Step<'_>,
        name: &QueueName,
        usage: Usage,
    ) -> Result<(), Failure> {
        let qmgr = self.catalog.qmgr();
        if qmgr.queues.contains_key(name) || qmgr.former_target(name).is_some() {
            return Ok(());
        }
        if let Some(used) = self.queues.hashed_target(qmgr, name) {
            let text = format!("the subscription keeps its queue {used}; use that name");
            return Err(Failure::of(ReasonCode::UNKNOWN_OBJECT_NAME, name).explained(&text));
        }
        let (definition, change) = self
            .add_off_queue(name.clone(), usage, step.now)
            .map_err(|reason| Failure::of(reason, name))?;
        let position = self.journal.write(step, vec![change]);
        self.queues.changed(definition.base.id, position);
        Ok(())
    }

    /// Stores the application's name for a dynamic queue that was created under its adapted name.
    pub(crate) fn complete_name(&mut self, step: &mut Step<'_>, name: &QueueName) {
        if let Some(definition) = self.catalog.complete_name(name) {
            self.adopt(&definition, step.now);
            self.queues
                .write_queue_row(self.journal, step, definition.base.id);
        }
    }

    /// The name of a new dynamic queue, and a number that no other has.
    pub(crate) fn dynamic_name(
        &mut self,
        asked: &str,
        format: NameFormat<'_>,
    ) -> Result<(QueueName, Sequence), Failure> {
        let asked = if asked.is_empty() {
            DEFAULT_NAME
        } else {
            asked.trim_end_matches(' ')
        };
        let error = || Failure::from(ReasonCode::DYNAMIC_Q_NAME_ERROR);
        let Some(prefix) = asked.strip_suffix('*') else {
            let name = QueueName::new(asked).map_err(|_| error())?;
            if name.is_poison_queue() {
                return Err(error());
            }
            if self.catalog.qmgr().queues.contains_key(&name) || self.catalog.is_dynamic_name(&name)
            {
                return Err(Failure::of(ReasonCode::OBJECT_ALREADY_EXISTS, &name));
            }
            return Ok((name, self.journal.next_sequence()));
        };
        if prefix.len() > PREFIX_LENGTH_MAX {
            return Err(error());
        }
        loop {
            let number = self.journal.next_sequence();
            let name = format!(
                "{prefix}{}",
                self.catalog.name_ending(format, number.get())?
            );
            let name = QueueName::new(&name).map_err(|_| error())?;
            if !self.catalog.qmgr().queues.contains_key(&name) {
                return Ok((name, number));
            }
        }
    }

    /// A permanent dynamic queue that the store has. What cannot be read is kept as a queue that no definition knows.
    pub(crate) fn recover_dynamic(
        &mut self,
        events: &mut Events,
        id: ObjectId,
        definition: Vec<(String, AttributeValue)>,
        now: Timestamp,
    ) {
        let attributes: Attributes = definition.into_iter().collect();
        let Ok(Queue::Local(mut definition)) = Queue::from_attributes(&attributes) else {
            return;
        };
        definition.base.id = id;
        definition.definition_type = DefinitionType::PermanentDynamic;
        if self.catalog.insert_dynamic(&definition, None) {
            self.adopt(&definition, now);
            events.note_initiation(&definition);
        }
    }

    /// Creates the defined queues of a new engine.
    pub(crate) fn adopt_definitions(&mut self, events: &mut Events, now: Timestamp) {
        let qmgr = Arc::clone(self.catalog.qmgr());
        events.reindex(self.catalog);
        self.dead_letters.adopt_rules(&qmgr);
        for queue in qmgr.queues.values() {
            if let Queue::Local(definition) = queue {
                self.adopt(definition, now);
            }
        }
    }

    /// Follows a change to the `BOQNAME` of a dynamic queue.
    pub(crate) fn adopt_backout_queues(&mut self, now: Timestamp) {
        while let Some(name) = self.catalog.next_reclassified() {
            if let Some(Queue::Local(definition)) = self.catalog.qmgr().queues.get(&name).cloned() {
                self.adopt(&definition, now);
            }
        }
    }

    /// Applies the current policies and rules to a queue. Its delayed messages keep their times.
    pub(crate) fn adopt_policy(&mut self, id: ObjectId) {
        let Some(definition) = self.queues.definition(id) else {
            return;
        };
        let attended = self.dead_letters.attends(self.catalog.qmgr(), definition);
        self.queues.adopt_policy(self.catalog, id, attended);
        if self.queues.get(id).is_some_and(|q| q.dead().is_some()) {
            self.dead_letters.rescan(id);
        }
    }

    /// Gives a local queue its definition, and keeps the orders that depend on it. Says whether its trigger may have become
    /// due by the change.
    pub(crate) fn adopt(&mut self, definition: &LocalQueue, now: Timestamp) -> bool {
        let id = definition.base.id;
        let attended = || self.dead_letters.attends(self.catalog.qmgr(), definition);
        let adopted = self.queues.adopt(self.catalog, definition, attended, now);
        if adopted.attendance_changed {
            self.dead_letters.rescan(id);
        }
        adopted.could_trigger
    }
}
