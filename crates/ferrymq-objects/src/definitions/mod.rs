//! The replicated machine: commands in, definitions out.

mod clusters;
mod last_changes;
mod objects;
mod records;
mod uniform;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use ferrymq_types::{ObjectId, QueueManagerId, QueueManagerName};

use self::objects::{Change, alter, alter_retained_queue, define, delete};
use self::records::{set_authorities, set_channel_rule};
use crate::attribute::shorten;
use crate::authority_record::{AuthorityChange, AuthorityChecks};
use crate::channel_rule::ChannelRule;
use crate::command::{Action, Applied, Command, RequestId};
use crate::error::CommandError;
use crate::lookup::of_class;
use crate::migrate;
use crate::migrate::Rules;

use crate::outcome::Remembered;
use crate::queue_manager::{QueueManager, QueueManagerAttributes};
use crate::system_objects::RETAINED_QUEUE;
use crate::table::Tabled;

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

    /// Applies all commands at `index`, or none if one is refused. They may overwrite each other, but nothing that their author had
    /// not seen before.
    ///
    /// Only the command that decides is remembered: the refused one, or else the last. The caller must look for it before it
    /// repeats a plan, and must pass only commands that this release [understands](Command::understands).
    pub fn apply_plan(&mut self, index: u64, commands: impl IntoIterator<Item = Command>) {
        let (before, next_id) = (self.queue_managers.clone(), self.next_object_id);
        self.applied_index = index;
        let mut last = None;
        for mut command in commands {
            let mut is_seen = Ok(());
            if let Some(author) = &mut command.author {
                if let Some(old) = before.get(&command.queue_manager) {
                    is_seen = old.check_seen(&command.action, author);
                }
                author.seen = index;
            }
            let outcome = is_seen.and_then(|()| self.run(index, &command));
            let is_refused = outcome.is_err();
            last = Some((command.request, outcome));
            if is_refused {
                (self.queue_managers, self.next_object_id) = (before, next_id);
                break;
            }
        }
        if let Some((request, outcome)) = last {
            self.remember(index, request, outcome);
        }
    }

    const fn rules(&self) -> Rules {
        Rules::of(self.command_version)
    }

    /// Applies a command that is no repetition.
    fn run(&mut self, index: u64, command: &Command) -> Result<Applied, CommandError> {
        let outcome = if let Some(version) = command.awaited_version(self.command_version) {
            Err(CommandError::NotYet { version })
        } else if self.concerns_uniform_cluster(command) {
            self.perform_in_uniform_cluster(index, command)
        } else {
            self.perform(command)
        };
        if let Ok(applied) = &outcome
            && self.rules().records_authors
            && let Some(changed) = self.queue_managers.get_mut(&command.queue_manager)
        {
            Arc::make_mut(changed).note_change(index, command, applied);
        }
        outcome
    }

    fn remember(&mut self, index: u64, request: RequestId, outcome: Result<Applied, CommandError>) {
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
            let all = migrate::upgrade(
                Arc::make_mut(queue_manager),
                &mut self.next_object_id,
                before,
                version,
            );
            added.extend(all.into_iter().map(|applied| (name.clone(), applied)));
        }
        added
    }

    fn perform(&mut self, command: &Command) -> Result<Applied, CommandError> {
        let (name, now, rules) = (&command.queue_manager, command.time, self.rules());
        if let Action::CreateQueueManager { id, node } = &command.action {
            return self.create(command, *id, *node);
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
                altered.check_replicas(&queue_manager.attributes, rules.allows_sites)?;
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
                let change = Change {
                    kind: *kind,
                    name,
                    attributes,
                    now,
                    rules,
                };
                let (like, next_id) = (like.as_deref(), &mut self.next_object_id);
                of_class!(
                    kind.class(),
                    define(change, like, *replace, queue_manager, next_id)
                )
            }
            Action::Alter {
                kind,
                name,
                attributes,
            } => {
                let change = Change {
                    kind: *kind,
                    name,
                    attributes,
                    now,
                    rules,
                };
                if kind.is_queue() && name == RETAINED_QUEUE && rules.creates_retained_queue {
                    return alter_retained_queue(change, queue_manager, &mut self.next_object_id);
                }
                of_class!(kind.class(), alter(change, queue_manager))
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
                    && command.enables_authority_checks()
                    && queue_manager.attributes.authority_checks == AuthorityChecks::Automatic
                {
                    let attributes = &mut Arc::make_mut(queue_manager).attributes;
                    attributes.authority_checks = AuthorityChecks::Enabled;
                }
                Ok(applied)
            }
            Action::Delete { kind, name } => {
                let applied = of_class!(kind.class(), delete(*kind, name, queue_manager, rules))?;
                for profile in applied.deleted_profiles() {
                    Arc::make_mut(queue_manager).authorities.remove(&profile);
                }
                Ok(applied)
            }
            Action::DeleteAlone { kind, name } => {
                of_class!(kind.class(), delete(*kind, name, queue_manager, rules))
            }
        }
    }

    fn create(
        &mut self,
        command: &Command,
        id: QueueManagerId,
        node: u64,
    ) -> Result<Applied, CommandError> {
        let name = &command.queue_manager;
        if self.queue_managers.contains_key(name) {
            return Err(CommandError::QueueManagerExists {
                name: name.to_string(),
            });
        }
        let attributes = QueueManagerAttributes::with_defaults(name.clone(), id, command.time);
        let version = command.version_of_objects(self.command_version);
        let created =
            migrate::new_queue_manager(attributes, node, &mut self.next_object_id, version);
        self.queue_managers.insert(name.clone(), Arc::new(created));
        Ok(Applied::QueueManagerCreated { id })
    }
}
