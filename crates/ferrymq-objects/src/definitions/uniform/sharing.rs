//! Applies a command for one member of a uniform cluster to all members, or to none.

use std::sync::Arc;

use ferrymq_types::{ClusterName, QueueManagerName, QueueName};

use super::OWN_ATTRIBUTES;
use super::objects::Settings;
use crate::attribute::Attributes;
use crate::command::{Action, Applied, Command, DeleteKind};
use crate::definitions::Definitions;
use crate::error::CommandError;
use crate::last_change::DefinitionKey;
use crate::object::Object as _;
use crate::queue::Queue;
use crate::queue_manager::QueueManager;

/// The changes that one command makes to several queue managers.
pub(super) struct Sharing<'a> {
    pub(super) definitions: &'a mut Definitions,
    pub(super) command: &'a Command,
    pub(super) cluster: ClusterName,
    index: u64,
}

impl Definitions {
    /// Whether a command can change other queue managers than its own.
    #[must_use]
    pub fn concerns_uniform_cluster(&self, command: &Command) -> bool {
        let found = self.queue_managers.get(&command.queue_manager);
        found.is_some_and(|q| q.attributes.uniform_cluster().is_some())
            || command.action.sets_uniform_cluster()
    }

    /// As `perform`, with what follows for the other members.
    pub(crate) fn perform_in_uniform_cluster(
        &mut self,
        index: u64,
        command: &Command,
    ) -> Result<Applied, CommandError> {
        let (before, next_id) = (self.queue_managers.clone(), self.next_object_id);
        let outcome = self.perform(command).and_then(|applied| {
            if let Some(old) = before.get(&command.queue_manager) {
                self.share(index, command, old)?;
            }
            Ok(applied)
        });
        if outcome.is_err() {
            (self.queue_managers, self.next_object_id) = (before, next_id);
        }
        outcome
    }

    fn share(
        &mut self,
        index: u64,
        command: &Command,
        old: &QueueManager,
    ) -> Result<(), CommandError> {
        let new = self.member(&command.queue_manager)?;
        let clusters = [old, &new].map(|q| q.attributes.uniform_cluster());
        let mut sharing = |cluster| {
            Sharing {
                definitions: self,
                command,
                cluster,
                index,
            }
            .run(old, &new)
        };
        match clusters {
            [Some(from), Some(to)] if from != to => Err(CommandError::Uniform {
                cluster: to.to_string(),
                why: format!(
                    "{} is a member of {from}; leave that first with ALTER QMGR UNICLUS('')",
                    command.queue_manager
                ),
            }),
            [Some(cluster), _] | [_, Some(cluster)] => sharing(cluster),
            [None, None] => Ok(()),
        }
    }

    pub(super) fn member(
        &self,
        name: &QueueManagerName,
    ) -> Result<Arc<QueueManager>, CommandError> {
        let found = self.queue_managers.get(name).cloned();
        found.ok_or_else(|| CommandError::QueueManagerNotFound {
            name: name.to_string(),
        })
    }
}

impl Sharing<'_> {
    /// `old` and `new` are the command's queue manager before and after it.
    fn run(mut self, old: &QueueManager, new: &QueueManager) -> Result<(), CommandError> {
        if old.attributes.uniform_cluster().is_none() {
            return self.join(new);
        }
        if new.attributes.uniform_cluster().is_none() {
            return self.leave(new);
        }
        let action = &self.command.action;
        match (action, action.key()) {
            (Action::AlterQueueManager { attributes }, _) => {
                let mut attributes: Attributes = attributes.clone();
                attributes.retain(|keyword, _| !OWN_ATTRIBUTES.contains(&keyword));
                if attributes.is_empty() {
                    return Ok(());
                }
                self.perform_on_others(&Action::AlterQueueManager { attributes })
            }
            (_, Some(DefinitionKey::Object(class, name))) => {
                let [before, after] = [old, new].map(|q| Settings::find(q, class, &name));
                // Authority records are shared, so they outlive an object that was one member's own.
                if after.is_none() && before.as_ref().is_some_and(Settings::is_own) {
                    let members = &mut self.definitions.queue_managers;
                    if let Some(member) = members.get_mut(&new.attributes.name) {
                        Arc::make_mut(member).authorities = old.authorities.clone();
                    }
                }
                self.share_object(before.as_ref(), after.as_ref())
            }
            (_, Some(_)) => self.perform_on_others(action),
            (_, None) => Ok(()),
        }
    }

    fn share_object(
        &mut self,
        before: Option<&Settings>,
        after: Option<&Settings>,
    ) -> Result<(), CommandError> {
        let action = &self.command.action;
        let was_shared = before.is_some_and(|object| !object.is_own());
        match after {
            Some(_) if was_shared && matches!(action, Action::Alter { .. }) => {
                self.perform_on_others(action)
            }
            Some(object) if was_shared => self.perform_on_others(&object.definition()),
            Some(object) if !object.is_own() => self.begin_sharing(object),
            None if was_shared => self.perform_on_others(action),
            Some(_) | None => Ok(()),
        }
    }

    /// Gives the other members an object. One that has its own under that name must lose nothing by it.
    pub(super) fn begin_sharing(&mut self, object: &Settings) -> Result<(), CommandError> {
        for other in self.others() {
            let theirs = object.namesake(&other);
            if let Some(keyword) = theirs.as_ref().and_then(|it| it.difference(object)) {
                return Err(self.refused(format!(
                    "member {} has its own {}, which differs in {keyword}; delete that one, or make them equal",
                    other.attributes.name,
                    object.key()
                )));
            }
        }
        let owner = self.definitions.member(&self.command.queue_manager)?;
        let others = self.others();
        self.perform_on_others(&object.definition())?;
        for other in others {
            self.inherit_times(object, &owner, &other);
        }
        Ok(())
    }

    /// Gives a member's copy of a shared queue the times of `owner`'s, or those of the namesake that it had `before` if they are
    /// later. A retry compares them with the time of a message's failure, and dead letters move between members.
    pub(super) fn inherit_times(
        &mut self,
        object: &Settings,
        owner: &QueueManager,
        before: &QueueManager,
    ) {
        if self.definitions.rules().keeps_times
            && object.kind.is_queue()
            && let Ok(name) = QueueName::new(&object.name)
            && let Some(original) = owner.queues.get(&name)
            // An upgrade recognises an unaltered system model by its time.
            && !matches!(original, Queue::Model(_))
            && let Some(member) = self
                .definitions
                .queue_managers
                .get_mut(&before.attributes.name)
            && let Some(copy) = Arc::make_mut(member).queues.get_mut(&name)
        {
            let former = before.queues.get(&name).unwrap_or(original);
            copy.set_times(
                original.created().max(former.created()),
                original.base().altered.max(former.base().altered),
            );
        }
    }

    /// The automatic receiver goes, so that no member sends to it any more. The shared definitions stay as its own.
    fn leave(&mut self, member: &QueueManager) -> Result<(), CommandError> {
        let Some(receiver) = member.automatic_receiver() else {
            return Ok(());
        };
        let delete = Action::Delete {
            kind: DeleteKind::Channel,
            name: receiver.to_string(),
        };
        self.perform(&member.attributes.name, delete)
    }

    pub(super) fn others(&self) -> Vec<Arc<QueueManager>> {
        let members = self.definitions.uniform_members(&self.cluster);
        let others = members.filter(|q| q.attributes.name != self.command.queue_manager);
        others.cloned().collect()
    }

    fn perform_on_others(&mut self, action: &Action) -> Result<(), CommandError> {
        for other in self.others() {
            self.perform(&other.attributes.name, action.clone())?;
        }
        Ok(())
    }

    /// The author has seen the member that they addressed, so nothing is checked against what they saw.
    pub(super) fn perform(
        &mut self,
        member: &QueueManagerName,
        action: Action,
    ) -> Result<(), CommandError> {
        let command = Command {
            queue_manager: member.clone(),
            author: None,
            action,
            ..*self.command
        };
        match self.definitions.perform(&command) {
            Ok(applied) => {
                self.change(member, &applied, |_| ());
                Ok(())
            }
            Err(error) => Err(self.refused(format!(
                "member {member} cannot accept the change. {}",
                error.message().text.trim_end_matches('.')
            ))),
        }
    }

    /// Changes a member directly, and records the command's author for what `applied` names.
    pub(super) fn change(
        &mut self,
        member: &QueueManagerName,
        applied: &Applied,
        change: impl FnOnce(&mut QueueManager),
    ) {
        if let Some(found) = self.definitions.queue_managers.get_mut(member) {
            let found = Arc::make_mut(found);
            change(found);
            found.note_change(self.index, self.command, applied);
        }
    }

    pub(super) fn refused(&self, why: String) -> CommandError {
        let cluster = self.cluster.to_string();
        CommandError::Uniform { cluster, why }
    }
}
