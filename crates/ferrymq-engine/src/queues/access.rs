//! Whether a queue may be read, sent from, cleared, or used as a target.

use ferrymq_objects::{DefaultInputUse, DefinitionType, Enabled, LocalQueue, Usage};
use ferrymq_types::{HomeKey, ObjectId, QueueName, ReasonCode};

use super::Queues;
use super::queue::QueueState;
use crate::api::{Failure, InputUse, ObjectName};
use crate::catalog::Catalog;

impl QueueState {
    /// Whether only its home in the uniform cluster serves it.
    pub(crate) fn needs_home(&self, catalog: &Catalog) -> bool {
        let is_one = |it| catalog.qmgr().is_one_in_cluster(it);
        ((self.is_keyed() && self.order_key().is_some())
            || self.is_strict()
            || self.definition().is_some_and(|it| !it.share))
            && catalog.homes().is_some()
            && self.definition().is_some_and(is_one)
    }

    /// 9022 for an ordered queue whose home is another member, 9023 while it moves.
    pub(crate) fn check_home(&self, catalog: &Catalog) -> Result<(), Failure> {
        if self.needs_home(catalog) {
            catalog.check_home(&HomeKey::Queue(self.name.clone()))?;
        }
        Ok(())
    }
}

impl Queues {
    /// Only local queues can be read, whatever they are called. An inhibited one can be opened; each get says 2016.
    pub(crate) fn resolve_input(
        &self,
        catalog: &Catalog,
        name: &ObjectName,
    ) -> Result<ObjectId, Failure> {
        let (name, queue_manager) = (&name.queue, name.queue_manager.as_ref());
        if queue_manager.is_some_and(|qmgr| *qmgr != catalog.qmgr().attributes.name) {
            return Err(Failure::of(ReasonCode::OPTION_NOT_VALID_FOR_TYPE, name));
        }
        let (local, _) = catalog
            .qmgr()
            .resolve_for_input(name)
            .map_err(|reason| Failure::of(reason, name))?;
        if self.by_id.get(&local.base.id).is_none_or(|q| q.closed) {
            return Err(Failure::of(ReasonCode::Q_DELETED, &local.base.name));
        }
        Ok(local.base.id)
    }

    /// `NOSHARE` and exclusive use: one input handle at a time, and nobody who waits without one.
    pub(crate) fn check_sharing(
        &self,
        queue: ObjectId,
        input: Option<InputUse>,
    ) -> Result<(), Failure> {
        let (Some(input), Some(q)) = (input, self.by_id.get(&queue)) else {
            return Ok(());
        };
        let taken = match self.actual_use(Some(queue), input) {
            InputUse::Exclusive => q.inputs() > 0 || !q.waiters.is_empty() || q.sender.is_some(),
            InputUse::Shared | InputUse::AsQueueDefined => q.exclusive(),
        };
        if taken {
            return Err(Failure::of(ReasonCode::OBJECT_IN_USE, &q.name));
        }
        Ok(())
    }

    /// A queue with `NOSHARE` is used by one at a time, whatever was asked for; `DEFSOPT` says what the default is.
    pub(crate) fn actual_use(&self, queue: Option<ObjectId>, input: InputUse) -> InputUse {
        let definition = queue.and_then(|id| self.definition(id));
        let shared = definition.is_none_or(|d| d.share);
        let default = definition.map_or(DefaultInputUse::Shared, |d| d.default_input_use);
        let is_exclusive = match input {
            InputUse::Exclusive => true,
            InputUse::Shared => false,
            InputUse::AsQueueDefined => default == DefaultInputUse::Exclusive,
        };
        if shared && !is_exclusive {
            InputUse::Shared
        } else {
            InputUse::Exclusive
        }
    }

    /// 2042 if somebody uses the queue: waits on it, sends from it, or holds a message of it.
    pub(crate) fn check_unused(&self, queue: ObjectId) -> Result<(), Failure> {
        let Some(q) = self.by_id.get(&queue) else {
            return Ok(());
        };
        let open = q.inputs() > 0 || q.outputs() > 0;
        if q.is_held() || open || !q.waiters.is_empty() || q.sender.is_some() {
            return Err(Failure::of(ReasonCode::OBJECT_IN_USE, &q.name));
        }
        Ok(())
    }

    /// 2016 if the transmission queue is inhibited for get, 2052 if it is closed or gone.
    pub(crate) fn sendable(&self, queue: ObjectId) -> Result<(), Failure> {
        let q = self.by_id.get(&queue).ok_or(ReasonCode::Q_DELETED)?;
        match &q.definition {
            Some(definition) if !q.closed => match definition.get {
                Enabled::Yes => Ok(()),
                Enabled::No => Err(Failure::of(ReasonCode::GET_INHIBITED, &q.name)),
            },
            Some(_) | None => Err(Failure::of(ReasonCode::Q_DELETED, &q.name)),
        }
    }

    /// The dead-letter queue of the queue manager, if it is here and can take a message of this many bytes from `from`.
    pub(crate) fn dead_letter_target(
        &self,
        catalog: &Catalog,
        from: ObjectId,
        length: u64,
    ) -> Result<LocalQueue, ReasonCode> {
        let name = catalog.dead_letter_queue();
        let local = catalog.local_queue(name.ok_or(ReasonCode::UNKNOWN_OBJECT_NAME)?)?;
        if local.base.put == Enabled::No {
            return Err(ReasonCode::PUT_INHIBITED);
        }
        self.check_target(from, local, length)?;
        Ok(local.clone())
    }

    /// No queue leads into itself (invariant D5), none that ends with a handle is to keep what could not be delivered, and what
    /// is moved must fit.
    pub(crate) fn check_target(
        &self,
        from: ObjectId,
        target: &LocalQueue,
        length: u64,
    ) -> Result<(), ReasonCode> {
        if target.base.id == from {
            return Err(ReasonCode::OBJECT_IN_USE);
        }
        if target.definition_type == DefinitionType::TemporaryDynamic {
            return Err(ReasonCode::PERSISTENT_NOT_ALLOWED);
        }
        self.check_room(target, length)
    }

    /// The local queue that a get or a browse reads, if it may: 2016, 2052, and those of name resolution.
    pub(crate) fn input_queue(
        &self,
        catalog: &Catalog,
        name: &QueueName,
    ) -> Result<ObjectId, Failure> {
        let (local, alias) = catalog
            .qmgr()
            .resolve_for_input(name)
            .map_err(|reason| Failure::of(reason, name))?;
        let id = local.base.id;
        if self.by_id.get(&id).is_none_or(|q| q.closed) {
            return Err(Failure::of(ReasonCode::Q_DELETED, &local.base.name));
        }
        if let Some(alias) = alias
            && alias.get == Enabled::No
        {
            return Err(Failure::of(ReasonCode::GET_INHIBITED, &alias.base.name));
        }
        let queue = self.by_id.get(&id);
        if local.get == Enabled::No || queue.is_some_and(QueueState::is_faulted) {
            return Err(Failure::of(ReasonCode::GET_INHIBITED, &local.base.name));
        }
        queue.map_or(Ok(()), |q| q.check_home(catalog))?;
        Ok(id)
    }

    /// What is on a poison queue is for its service and for operators: it is browsed, and not got.
    pub(crate) fn check_gets(&self, queue: ObjectId, name: &QueueName) -> Result<(), Failure> {
        let definition = self.definition(queue);
        if definition.is_some_and(|d| d.usage == Usage::Poison) {
            return Err(Failure::of(ReasonCode::GET_INHIBITED, name));
        }
        // Further failures would take the space that the gets of permanent queues need.
        if self.spent_reserve >= crate::limits::RESERVED_BYTES_MAX
            && definition.is_some_and(|d| d.definition_type.is_temporary())
        {
            let text = "the disk has no room for further failed messages of temporary queues; free some space";
            return Err(Failure::of(ReasonCode::GET_INHIBITED, name).explained(text));
        }
        Ok(())
    }
}
