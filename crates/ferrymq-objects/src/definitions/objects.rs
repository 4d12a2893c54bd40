//! `DEFINE`, `ALTER` and `DELETE` of an object of any class.

use std::sync::Arc;

use ferrymq_types::{ObjectId, Timestamp};

use crate::attribute::{AttributeError, Attributes};
use crate::channel::Channel;
use crate::command::{Applied, DeleteKind};
use crate::dead_letter_rule::DeadLetterRule;
use crate::error::CommandError;
use crate::kept::KeptObject;
use crate::kind::{KeptKind, ObjectClass, ObjectKind};
use crate::migrate::Rules;
use crate::object::Object;
use crate::policy::RedeliveryPolicy;
use crate::process::Process;
use crate::queue::{LocalQueue, Queue};
use crate::queue_manager::QueueManager;
use crate::redelivery::check::{check_change, check_new_queue};

/// The checks of an object against the other definitions.
pub(super) trait Checked: Object {
    /// Completes and checks a new or changed definition, which takes the place of `before`.
    fn admit(
        &mut self,
        _before: Option<&Self>,
        _: &QueueManager,
        _: Rules,
    ) -> Result<(), CommandError> {
        Ok(())
    }

    fn check_deletion(&self, _: &QueueManager, _: Rules) -> Result<(), CommandError> {
        Ok(())
    }
}

impl Checked for Queue {
    fn admit(
        &mut self,
        before: Option<&Self>,
        queue_manager: &QueueManager,
        rules: Rules,
    ) -> Result<(), CommandError> {
        self.check_attributes()?;
        if rules.checks_queues {
            self.check_clusters(before)?;
            if let (Self::Local(queue), None) = (self, before) {
                check_new_queue(queue_manager, queue, rules.naming)?;
            }
        }
        Ok(())
    }
}

impl Checked for Channel {
    fn admit(
        &mut self,
        _: Option<&Self>,
        _: &QueueManager,
        rules: Rules,
    ) -> Result<(), CommandError> {
        if let Some(amqp) = self.amqp() {
            amqp.check()?;
        }
        // The node fills in its own address; a dry run does not know it.
        if matches!(self, Self::ClusterReceiver(_)) && rules.allows_blank_receivers {
            return Ok(());
        }
        Ok(self.check_required()?)
    }
}

impl Checked for Process {}

/// Other policies may inherit from it, so they are checked too.
impl Checked for RedeliveryPolicy {
    fn admit(
        &mut self,
        _: Option<&Self>,
        queue_manager: &QueueManager,
        rules: Rules,
    ) -> Result<(), CommandError> {
        check_change(queue_manager, &self.pattern, Some(self), rules.naming)
    }

    fn check_deletion(
        &self,
        queue_manager: &QueueManager,
        rules: Rules,
    ) -> Result<(), CommandError> {
        check_change(queue_manager, &self.pattern, None, rules.naming)
    }
}

impl Checked for DeadLetterRule {
    fn admit(&mut self, _: Option<&Self>, _: &QueueManager, _: Rules) -> Result<(), CommandError> {
        Ok(self.check_required()?)
    }
}

impl Checked for KeptObject {
    fn admit(
        &mut self,
        before: Option<&Self>,
        _: &QueueManager,
        _: Rules,
    ) -> Result<(), CommandError> {
        if self.name.kind() == KeptKind::Quota {
            self.check_patterns()?;
        }
        match (
            before.and_then(Self::of_type),
            self.of_type(),
            self.name.kind().type_attribute(),
        ) {
            (Some(before), Some(now), Some(spec)) if before != now => {
                let allowed = format!("{before}, because the type cannot be changed");
                Err(AttributeError::value(spec.keyword, now, allowed).into())
            }
            (_, _, _) => Ok(()),
        }
    }
}

/// What `DEFINE` and `ALTER` have in common.
#[derive(Clone, Copy)]
pub(super) struct Change<'a> {
    pub(super) kind: ObjectKind,
    pub(super) name: &'a str,
    pub(super) attributes: &'a Attributes,
    pub(super) now: Timestamp,
    pub(super) rules: Rules,
}

impl Change<'_> {
    /// Refuses an object of another kind, with `error` unless one of the two is an AMQP channel: a stored kind could not name that.
    fn check_kind<T: Object>(
        &self,
        object: &T,
        error: impl FnOnce(ObjectKind) -> CommandError,
    ) -> Result<(), CommandError> {
        let found = object.kind_of();
        if found == self.kind {
            Ok(())
        } else if [found, self.kind].contains(&ObjectKind::AmqpChannel) {
            let allowed = format!(
                "{}, the type of channel {}",
                found.type_word(),
                object.identity().1.as_ref()
            );
            Err(AttributeError::value("CHLTYPE", self.kind.type_word(), allowed).into())
        } else {
            Err(error(found))
        }
    }

    /// Gives `object` the attributes, and puts it in the place of the one called `name`, or else adds it with `new_id`.
    /// Returns its name and its id.
    fn store<T: Checked>(
        &self,
        mut object: T,
        name: &T::Name,
        new_id: ObjectId,
        queue_manager: &mut Arc<QueueManager>,
    ) -> Result<(String, ObjectId), CommandError> {
        let before = T::objects(queue_manager).get(name);
        let id = before.map_or(new_id, T::id);
        let name = before.map_or(name, |it| it.name_after(name)).clone();
        object.set_identity(id, name.clone());
        object.set_times(before.and_then(T::created), self.now);
        object.set_all(self.attributes)?;
        object.admit(before, queue_manager, self.rules)?;
        let text = name.as_ref().to_owned();
        T::objects_mut(Arc::make_mut(queue_manager)).insert(name, object);
        Ok((text, id))
    }

    /// Where attributes that are not given come from: the object named by `LIKE`, the default object of the kind, or, if an
    /// operator deleted that, what it was at first.
    fn source<T: Object>(
        &self,
        like: Option<&str>,
        name: &T::Name,
        queue_manager: &QueueManager,
    ) -> Result<T, CommandError> {
        let class = self.kind.class();
        if let Some(like) = like {
            let source = find::<T>(queue_manager, class, &T::name(class, like)?)?;
            let name = like.to_owned();
            self.check_kind(source, |found| CommandError::LikeWrongType { name, found })?;
            return Ok(source.clone());
        }
        let default = if let ObjectKind::Kept(kind) = self.kind {
            T::name(class, &kind.default_object(self.attributes))
        } else {
            T::name(class, self.kind.default_object())
        };
        let default = default
            .ok()
            .and_then(|name| T::objects(queue_manager).get(&name));
        let default = default.filter(|it| it.kind_of() == self.kind).cloned();
        default
            .or_else(|| T::built_in(self.kind, name.clone()))
            .ok_or_else(|| not_found(class, name))
    }
}

fn not_found(class: ObjectClass, name: &impl AsRef<str>) -> CommandError {
    let name = name.as_ref().to_owned();
    CommandError::NotFound { class, name }
}

fn wrong_type(name: &impl AsRef<str>, found: ObjectKind) -> CommandError {
    let name = name.as_ref().to_owned();
    CommandError::WrongType { name, found }
}

fn find<'a, T: Object>(
    queue_manager: &'a QueueManager,
    class: ObjectClass,
    name: &T::Name,
) -> Result<&'a T, CommandError> {
    let found = T::objects(queue_manager).get(name);
    found
        .filter(|it| !it.collides_with(name))
        .ok_or_else(|| not_found(class, name))
}

/// A new object takes `next_id`, which moves on.
pub(super) fn define<T: Checked>(
    change: Change<'_>,
    like: Option<&str>,
    replace: bool,
    queue_manager: &mut Arc<QueueManager>,
    next_id: &mut ObjectId,
) -> Result<Applied, CommandError> {
    let (kind, name) = (change.kind, T::name(change.kind.class(), change.name)?);
    let existing = T::objects(queue_manager).get(&name);
    if let Some(found) = existing {
        if !replace || found.collides_with(&name) {
            let name = found.name_after(&name).as_ref().to_owned();
            return Err(CommandError::Exists { kind, name });
        }
        change.check_kind(found, |found| wrong_type(&name, found))?;
    }
    let is_new = existing.is_none();
    let source = change.source::<T>(like, &name, queue_manager)?;
    let (name, id) = change.store(source, &name, *next_id, queue_manager)?;
    if !is_new {
        return Ok(Applied::Replaced { kind, name, id });
    }
    *next_id = next_id.next();
    Ok(Applied::Created { kind, name, id })
}

pub(super) fn alter<T: Checked>(
    change: Change<'_>,
    queue_manager: &mut Arc<QueueManager>,
) -> Result<Applied, CommandError> {
    let (kind, name) = (change.kind, T::name(change.kind.class(), change.name)?);
    let found = find::<T>(queue_manager, kind.class(), &name)?;
    change.check_kind(found, |found| wrong_type(&name, found))?;
    let (name, id) = change.store(found.clone(), &name, found.id(), queue_manager)?;
    Ok(Applied::Altered { kind, name, id })
}

/// In IBM MQ this queue always exists, so scripts alter it without defining it.
pub(super) fn alter_retained_queue(
    change: Change<'_>,
    queue_manager: &mut Arc<QueueManager>,
    next_id: &mut ObjectId,
) -> Result<Applied, CommandError> {
    let mut queue = LocalQueue::for_retained_publications();
    let name = queue.base.name.clone();
    if queue_manager.queues.contains_key(&name) {
        return alter::<Queue>(change, queue_manager);
    }
    (queue.base.id, queue.created) = (*next_id, change.now);
    let mut with_queue = Arc::clone(queue_manager);
    Arc::make_mut(&mut with_queue)
        .queues
        .insert(name, Queue::Local(queue));
    let applied = alter::<Queue>(change, &mut with_queue)?;
    (*queue_manager, *next_id) = (with_queue, next_id.next());
    Ok(applied)
}

pub(super) fn delete<T: Checked>(
    kind: DeleteKind,
    name: &str,
    queue_manager: &mut Arc<QueueManager>,
    rules: Rules,
) -> Result<Applied, CommandError> {
    let key = T::name(kind.class(), name)?;
    let object = find::<T>(queue_manager, kind.class(), &key)?;
    let (id, found, name) = (
        object.id(),
        object.kind_of(),
        object.name_after(&key).as_ref().to_owned(),
    );
    if !kind.matches(found) {
        return Err(CommandError::WrongType { name, found });
    }
    object.check_deletion(queue_manager, rules)?;
    T::objects_mut(Arc::make_mut(queue_manager)).remove(&key);
    Ok(Applied::Deleted {
        kind: found,
        name,
        id,
    })
}
