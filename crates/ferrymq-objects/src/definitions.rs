//! The replicated machine: commands in, definitions out.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use ferrymq_types::{ChannelName, ObjectId, QueueManagerId, QueueManagerName, Timestamp};

use crate::attribute::{Attributes, shorten};
use crate::authority_record::change_authorities;
use crate::channel_rule::{RuleError, change_rules, is_channel_profile};
use crate::command::DeleteKind;
use crate::kept::kept_name;
use crate::object::{Object, channel_name, object_name, pattern, process_name, queue_name};
use crate::table::Tabled;
use crate::{
    Action, Applied, AuthorityChange, AuthorityChecks, AuthorityProfile, Channel, ChannelRule,
    Command, CommandError, DeadLetterRule, Entity, KeptObject, LocalQueue, ObjectClass, ObjectKind,
    Process, Queue, QueueManager, QueueManagerAttributes, RETAINED_QUEUE, RedeliveryPolicy,
    Remembered, RequestId, RuleChange,
};

/// How many answers are remembered for repeated requests.
pub const REQUESTS_REMEMBERED_MAX: usize = 1024;

/// Every definition of the cluster.
///
/// All fields are public so that a snapshot can hold them; only its methods change them otherwise.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Definitions {
    /// The queue managers by name. Whoever needs one takes a clone of the `Arc`: it does not change any more.
    pub queue_managers: BTreeMap<QueueManagerName, Arc<QueueManager>>,
    /// The id of the next object. Ids are unique in the cluster and never used again.
    pub next_object_id: ObjectId,
    /// The answers to the last requests, oldest first, at most [`REQUESTS_REMEMBERED_MAX`].
    pub remembered: VecDeque<Remembered>,
    /// The index of the last command applied or refused; 0 before the first.
    pub applied_index: u64,
    /// The newest version of commands that every node of the cluster understands, as the log says.
    pub command_version: u32,
}

impl Default for Definitions {
    fn default() -> Self {
        Self::new()
    }
}

impl Definitions {
    /// None.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            queue_managers: BTreeMap::new(),
            next_object_id: ObjectId::new(1),
            remembered: VecDeque::new(),
            applied_index: 0,
            command_version: Command::VERSION_AT_FIRST,
        }
    }

    /// Applies the command at `index` of the log. The same commands in the same order give the same definitions and the same
    /// answers everywhere. A request that is remembered gets its answer again and changes nothing.
    ///
    /// # Errors
    /// [`CommandError`]: nothing changed but the index and the memory of the request. After [`CommandError::Version`] not
    /// even those did, and the caller must stop applying.
    pub fn apply(&mut self, index: u64, command: &Command) -> Result<Applied, CommandError> {
        if !Command::understands(command.version) {
            return Err(CommandError::Version {
                version: command.version,
            });
        }
        self.applied_index = index;
        let earlier = |r: &&Remembered| r.request == command.request;
        if let Some(found) = self.remembered.iter().rev().find(earlier) {
            return found.outcome.clone();
        }
        let outcome = self.run(index, command);
        self.remember(index, command.request, outcome.clone());
        outcome
    }

    /// Applies a command that is no repetition.
    pub(crate) fn run(&mut self, index: u64, command: &Command) -> Result<Applied, CommandError> {
        let outcome = if command.version > self.command_version {
            let version = command.version;
            Err(CommandError::NotYet { version })
        } else if self.command_version < Command::VERSION_OF_FULL_NAMES
            && command.action.exceeds_mq_limits()
        {
            // An older release proposed it, and refuses it for that value.
            let version = Command::VERSION_OF_FULL_NAMES;
            Err(CommandError::NotYet { version })
        } else if self.concerns_uniform_cluster(command) {
            self.perform_in_uniform_cluster(index, command)
        } else {
            self.perform(command)
        };
        if let Ok(applied) = &outcome
            && self.command_version >= Command::VERSION_OF_AUTHORS
            && let Some(changed) = self.queue_managers.get_mut(&command.queue_manager)
        {
            Arc::make_mut(changed).note_change(index, command, applied);
        }
        outcome
    }

    pub(crate) fn remember(
        &mut self,
        index: u64,
        request: RequestId,
        outcome: Result<Applied, CommandError>,
    ) {
        if self.remembered.len() >= REQUESTS_REMEMBERED_MAX {
            self.remembered.pop_front();
        }
        self.remembered.push_back(Remembered {
            request,
            index,
            outcome,
        });
    }

    /// From here on commands up to `version` may come: every node understands them. Queue managers get the system objects that a new one has
    /// since then, which are returned.
    pub fn raise_version(&mut self, version: u32) -> Vec<(QueueManagerName, Applied)> {
        let mut added = Vec::new();
        if version <= self.command_version {
            return added;
        }
        let before = core::mem::replace(&mut self.command_version, version);
        for (name, queue_manager) in &mut self.queue_managers {
            let create = |version, next_id: &mut ObjectId| {
                let attributes = queue_manager.attributes.clone();
                QueueManager::create(attributes, queue_manager.node, next_id, version)
            };
            let old = create(before, &mut ObjectId::new(1));
            let new = create(version, &mut self.next_object_id);
            let queue_manager = Arc::make_mut(queue_manager);
            let mut all = add_new::<Queue>(queue_manager, &old, &new);
            if version >= Command::VERSION_OF_IBM_DEFAULTS {
                all.extend(update_model_depths(queue_manager, &new));
            }
            // A new cluster creates its queue managers before it enables a version. An upgraded one keeps its default objects.
            if before == Command::VERSION_AT_FIRST && version >= Command::VERSION_OF_WIDE_WINDOWS {
                all.extend(widen_default_windows(queue_manager));
            }
            let attributes = &mut queue_manager.attributes;
            if before == Command::VERSION_AT_FIRST
                && version >= Command::VERSION_OF_MANY_HANDLES
                && attributes.altered == attributes.created
            {
                attributes.max_handles = QueueManagerAttributes::MANY_HANDLES;
                all.push(Applied::QueueManagerAltered);
            }
            all.extend(add_new::<Channel>(queue_manager, &old, &new));
            all.extend(add_new::<Process>(queue_manager, &old, &new));
            all.extend(add_new::<KeptObject>(queue_manager, &old, &new));
            added.extend(all.into_iter().map(|applied| (name.clone(), applied)));
        }
        added
    }

    pub(crate) fn perform(&mut self, command: &Command) -> Result<Applied, CommandError> {
        let (name, now) = (&command.queue_manager, command.time);
        if let Action::CreateQueueManager { id, node } = &command.action {
            return self.create(name, *id, *node, now, command.version);
        }
        if let Action::Define { kind, name, .. } = &command.action
            && let Some(other) = self.in_the_way_of(&command.queue_manager, *kind, name)
        {
            return Err(CommandError::Name {
                name: shorten(name),
                why: format!(
                    "queue manager {other} has a channel of this name, and one of the two is a cluster receiver"
                ),
            });
        }
        let queue_manager = self.queue_managers.get_mut(name).ok_or_else(|| {
            CommandError::QueueManagerNotFound {
                name: name.to_string(),
            }
        })?;
        if let Some(author) = &command.author {
            queue_manager.check_seen(&command.action, author)?;
        }
        match &command.action {
            Action::CreateQueueManager { .. } => Err(CommandError::QueueManagerExists {
                name: name.to_string(),
            }),
            Action::AlterQueueManager { attributes } => {
                let mut altered = queue_manager.attributes.clone();
                altered.set_all(attributes)?;
                altered.check_replicas(&queue_manager.attributes)?;
                altered.altered = now;
                Arc::make_mut(queue_manager).attributes = altered;
                Ok(Applied::QueueManagerAltered)
            }
            Action::HostQueueManager { from, node } => {
                if queue_manager.node != *from {
                    return Err(CommandError::QueueManagerExists {
                        name: name.to_string(),
                    });
                }
                Arc::make_mut(queue_manager).node = *node;
                Ok(Applied::QueueManagerAltered)
            }
            Action::Define {
                kind,
                name,
                attributes,
                like,
                replace,
            } => {
                let definition = Define {
                    kind: *kind,
                    attributes,
                    like: like.as_deref(),
                    replace: *replace,
                    now,
                    version: self.command_version,
                };
                let mut id = self.next_object_id;
                let applied = match kind.class() {
                    ObjectClass::Queue => {
                        definition.perform::<Queue>(&queue_name(name)?, queue_manager, &mut id)?
                    }
                    ObjectClass::Channel => definition.perform::<Channel>(
                        &channel_name(name)?,
                        queue_manager,
                        &mut id,
                    )?,
                    ObjectClass::Process => definition.perform::<Process>(
                        &process_name(name)?,
                        queue_manager,
                        &mut id,
                    )?,
                    ObjectClass::Redelivery => definition.perform::<RedeliveryPolicy>(
                        &pattern(name)?,
                        queue_manager,
                        &mut id,
                    )?,
                    ObjectClass::DeadLetterRule => definition.perform::<DeadLetterRule>(
                        &object_name(name)?,
                        queue_manager,
                        &mut id,
                    )?,
                    ObjectClass::Kept(kind) => definition.perform::<KeptObject>(
                        &kept_name(kind, name)?,
                        queue_manager,
                        &mut id,
                    )?,
                };
                self.next_object_id = id;
                Ok(applied)
            }
            Action::Alter {
                kind,
                name,
                attributes,
            } => {
                let alteration = Alter {
                    kind: *kind,
                    attributes,
                    now,
                    version: self.command_version,
                };
                match kind.class() {
                    ObjectClass::Queue
                        if name == RETAINED_QUEUE
                            && alteration.version >= Command::VERSION_OF_RETAINED_QUEUE =>
                    {
                        alteration.of_retained_queue(queue_manager, &mut self.next_object_id)
                    }
                    ObjectClass::Queue => {
                        alteration.perform::<Queue>(&queue_name(name)?, queue_manager)
                    }
                    ObjectClass::Channel => {
                        alteration.perform::<Channel>(&channel_name(name)?, queue_manager)
                    }
                    ObjectClass::Process => {
                        alteration.perform::<Process>(&process_name(name)?, queue_manager)
                    }
                    ObjectClass::Redelivery => {
                        alteration.perform::<RedeliveryPolicy>(&pattern(name)?, queue_manager)
                    }
                    ObjectClass::DeadLetterRule => {
                        alteration.perform::<DeadLetterRule>(&object_name(name)?, queue_manager)
                    }
                    ObjectClass::Kept(of) => {
                        alteration.perform::<KeptObject>(&kept_name(of, name)?, queue_manager)
                    }
                }
            }
            Action::SetChannelRule {
                profile,
                rule_type,
                attributes,
                change,
            } => {
                let mut rule = ChannelRule::from_command(profile, *rule_type, attributes)?;
                rule.altered = now;
                set_channel_rule(queue_manager, rule, *change, attributes)
            }
            Action::ChangeAuthorities {
                profile,
                entities,
                change,
            } => {
                let applied = set_authorities(queue_manager, profile, entities, change)?;
                // From now on there is something that can decide.
                if matches!(change, AuthorityChange::Set { .. })
                    && command.version >= Command::VERSION_OF_AUTHORITIES
                    && queue_manager.attributes.authority_checks == AuthorityChecks::Automatic
                {
                    let attributes = &mut Arc::make_mut(queue_manager).attributes;
                    attributes.authority_checks = AuthorityChecks::Enabled;
                }
                Ok(applied)
            }
            Action::Delete { kind, name } => {
                let applied = delete_object(*kind, name, queue_manager, self.command_version)?;
                for profile in applied.deleted_profiles() {
                    Arc::make_mut(queue_manager).authorities.remove(&profile);
                }
                Ok(applied)
            }
            Action::DeleteAlone { kind, name } => {
                delete_object(*kind, name, queue_manager, self.command_version)
            }
        }
    }

    fn create(
        &mut self,
        name: &QueueManagerName,
        id: QueueManagerId,
        node: u64,
        now: Timestamp,
        version: u32,
    ) -> Result<Applied, CommandError> {
        if self.queue_managers.contains_key(name) {
            return Err(CommandError::QueueManagerExists {
                name: name.to_string(),
            });
        }
        // Since the log says what all nodes understand, it has all of that.
        let is_said = self.command_version > Command::VERSION_AT_FIRST;
        let version = if is_said {
            self.command_version
        } else {
            version
        };
        let mut attributes = QueueManagerAttributes::with_defaults(name.clone(), id, now);
        if self.command_version >= Command::VERSION_OF_MANY_HANDLES {
            attributes.max_handles = QueueManagerAttributes::MANY_HANDLES;
        }
        let created = QueueManager::create(attributes, node, &mut self.next_object_id, version);
        self.queue_managers.insert(name.clone(), Arc::new(created));
        Ok(Applied::QueueManagerCreated { id })
    }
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

fn delete_object(
    kind: DeleteKind,
    name: &str,
    queue_manager: &mut Arc<QueueManager>,
    version: u32,
) -> Result<Applied, CommandError> {
    match kind.class() {
        ObjectClass::Queue => delete::<Queue>(kind, &queue_name(name)?, queue_manager, version),
        ObjectClass::Channel => {
            delete::<Channel>(kind, &channel_name(name)?, queue_manager, version)
        }
        ObjectClass::Process => {
            delete::<Process>(kind, &process_name(name)?, queue_manager, version)
        }
        ObjectClass::Redelivery => {
            delete::<RedeliveryPolicy>(kind, &pattern(name)?, queue_manager, version)
        }
        ObjectClass::DeadLetterRule => {
            delete::<DeadLetterRule>(kind, &object_name(name)?, queue_manager, version)
        }
        ObjectClass::Kept(of) => {
            delete::<KeptObject>(kind, &kept_name(of, name)?, queue_manager, version)
        }
    }
}

fn set_authorities(
    queue_manager: &mut Arc<QueueManager>,
    profile: &AuthorityProfile,
    entities: &[Entity],
    change: &AuthorityChange,
) -> Result<Applied, CommandError> {
    let mut records = queue_manager.authorities.get(profile).cloned();
    change_authorities(records.get_or_insert_default(), profile, entities, change)?;
    let all = &mut Arc::make_mut(queue_manager).authorities;
    match records.filter(|r| !r.is_empty()) {
        Some(records) => all.insert(profile.clone(), records),
        None => all.remove(profile),
    };
    Ok(Applied::AuthoritiesChanged {
        profile: profile.clone(),
        deleted: *change == AuthorityChange::Delete,
    })
}

fn set_channel_rule(
    queue_manager: &mut Arc<QueueManager>,
    rule: ChannelRule,
    change: RuleChange,
    attributes: &Attributes,
) -> Result<Applied, CommandError> {
    let profile = rule.profile.clone();
    if !is_channel_profile(&profile) {
        return Err(CommandError::Name {
            name: shorten(&profile),
            why: "a profile is a channel name or a pattern with *, at most 20 characters"
                .to_owned(),
        });
    }
    let found = queue_manager.channel_rules.get(&profile);
    let mut rules = found.cloned().unwrap_or_default();
    let describes = attributes.get("DESCR").is_some();
    change_rules(&mut rules, rule, change, describes).map_err(|error| match error {
        RuleError::Attribute(error) => error.into(),
        RuleError::Problem(problem) => CommandError::ChannelRule {
            profile: profile.clone(),
            problem,
        },
    })?;
    let all = &mut Arc::make_mut(queue_manager).channel_rules;
    if rules.is_empty() {
        all.remove(&profile);
    } else {
        all.insert(profile.clone(), rules);
    }
    Ok(Applied::ChannelRulesSet { profile })
}

fn find<'a, T: Object>(
    queue_manager: &'a QueueManager,
    class: ObjectClass,
    name: &T::Name,
) -> Result<&'a T, CommandError> {
    T::objects(queue_manager)
        .get(name)
        .filter(|found| !found.collides_with(name))
        .ok_or_else(|| CommandError::NotFound {
            class,
            name: name.as_ref().to_owned(),
        })
}

struct Define<'a> {
    kind: ObjectKind,
    attributes: &'a Attributes,
    like: Option<&'a str>,
    replace: bool,
    now: Timestamp,
    /// The newest version of commands that all nodes understand.
    version: u32,
}

impl Define<'_> {
    /// Defines `name`; takes `next_id` for a new object, and moves it on.
    fn perform<T: Object>(
        &self,
        name: &T::Name,
        queue_manager: &mut Arc<QueueManager>,
        next_id: &mut ObjectId,
    ) -> Result<Applied, CommandError> {
        let existing = T::objects(queue_manager).get(name);
        if let Some(found) = existing {
            let (kind, text) = (found.kind_of(), name.as_ref().to_owned());
            if !self.replace || found.collides_with(name) {
                return Err(CommandError::Exists {
                    kind: self.kind,
                    name: found.name_after(name).as_ref().to_owned(),
                });
            }
            found.check_type(self.kind, self.attributes)?;
            if kind != self.kind {
                return Err(CommandError::WrongType {
                    name: text,
                    found: kind,
                });
            }
        }
        let (id, created) =
            existing.map_or((*next_id, None), |found| (found.id(), found.created()));
        let replaced = existing.is_some();
        let name = &existing
            .map_or(name, |found| found.name_after(name))
            .clone();

        let mut object = self.source::<T>(queue_manager, name)?;
        object.set_identity(id, name.clone());
        object.set_times(created, self.now);
        object.set_all(self.attributes)?;
        object.succeed(existing, self.version);
        object.check(queue_manager, self.version)?;
        if !replaced && self.version >= Command::VERSION_OF_CHECKS {
            object.check_new(queue_manager, self.version)?;
        }

        T::objects_mut(Arc::make_mut(queue_manager)).insert(name.clone(), object);
        let (kind, name) = (self.kind, name.as_ref().to_owned());
        Ok(if replaced {
            Applied::Replaced { kind, name, id }
        } else {
            *next_id = next_id.next();
            Applied::Created { kind, name, id }
        })
    }

    /// Where attributes that are not given come from: the object named by `LIKE`, the default object of the kind, or, if an
    /// operator deleted that, what it was at first.
    fn source<T: Object>(
        &self,
        queue_manager: &QueueManager,
        name: &T::Name,
    ) -> Result<T, CommandError> {
        let class = self.kind.class();
        if let Some(like) = self.like {
            let source = find::<T>(queue_manager, class, &T::sibling(name, like)?)?;
            source.check_type(self.kind, self.attributes)?;
            let found = source.kind_of();
            return if found == self.kind {
                Ok(source.clone())
            } else {
                Err(CommandError::LikeWrongType {
                    name: like.to_owned(),
                    found,
                })
            };
        }
        let default_name = self.kind.default_object_of(self.attributes);
        if default_name.is_empty() {
            return T::built_in(self.kind, name.clone()).ok_or_else(|| CommandError::NotFound {
                class,
                name: name.as_ref().to_owned(),
            });
        }
        let default = T::sibling(name, default_name)?;
        T::objects(queue_manager)
            .get(&default)
            .filter(|d| {
                d.kind_of() == self.kind && d.check_type(self.kind, self.attributes).is_ok()
            })
            .cloned()
            .or_else(|| T::built_in(self.kind, name.clone()))
            .ok_or_else(|| CommandError::NotFound {
                class,
                name: default_name.to_owned(),
            })
    }
}

struct Alter<'a> {
    kind: ObjectKind,
    attributes: &'a Attributes,
    now: Timestamp,
    /// The newest version of commands that all nodes understand.
    version: u32,
}

impl Alter<'_> {
    /// In IBM MQ this queue always exists, so scripts alter it without defining it.
    fn of_retained_queue(
        &self,
        queue_manager: &mut Arc<QueueManager>,
        next_id: &mut ObjectId,
    ) -> Result<Applied, CommandError> {
        let mut queue = LocalQueue::for_retained_publications();
        let name = queue.base.name.clone();
        if queue_manager.queues.contains_key(&name) {
            return self.perform::<Queue>(&name, queue_manager);
        }
        (queue.base.id, queue.created) = (*next_id, self.now);
        let mut with_queue = Arc::clone(queue_manager);
        Arc::make_mut(&mut with_queue)
            .queues
            .insert(name.clone(), Queue::Local(queue));
        let applied = self.perform::<Queue>(&name, &mut with_queue)?;
        (*queue_manager, *next_id) = (with_queue, next_id.next());
        Ok(applied)
    }

    fn perform<T: Object>(
        &self,
        name: &T::Name,
        queue_manager: &mut Arc<QueueManager>,
    ) -> Result<Applied, CommandError> {
        let found = find::<T>(queue_manager, self.kind.class(), name)?;
        found.check_type(self.kind, self.attributes)?;
        if found.kind_of() != self.kind {
            return Err(CommandError::WrongType {
                name: name.as_ref().to_owned(),
                found: found.kind_of(),
            });
        }
        let name = &found.name_after(name).clone();
        let mut altered = found.clone();
        altered.set_identity(found.id(), name.clone());
        altered.set_all(self.attributes)?;
        altered.set_times(found.created(), self.now);
        altered.succeed(Some(found), self.version);
        altered.check(queue_manager, self.version)?;
        let id = altered.id();
        T::objects_mut(Arc::make_mut(queue_manager)).insert(name.clone(), altered);
        Ok(Applied::Altered {
            kind: self.kind,
            name: name.as_ref().to_owned(),
            id,
        })
    }
}

fn delete<T: Object>(
    kind: DeleteKind,
    name: &T::Name,
    queue_manager: &mut Arc<QueueManager>,
    version: u32,
) -> Result<Applied, CommandError> {
    let found = find::<T>(queue_manager, kind.class(), name)?;
    let (id, object, found) = (found.id(), found, found.kind_of());
    let text = object.name_after(name).as_ref().to_owned();
    if !kind.matches(found) {
        return Err(CommandError::WrongType { name: text, found });
    }
    object.check_deletion(queue_manager, version)?;
    T::objects_mut(Arc::make_mut(queue_manager)).remove(name);
    Ok(Applied::Deleted {
        kind: found,
        name: text,
        id,
    })
}
