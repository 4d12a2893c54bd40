//! Who changed a definition last. Whoever had not seen that change must not undo it.
//!
//! A command says up to which entry of the log its author had seen the definitions. If what it overwrites changed after that, it is refused:
//! of two administrators who change the same object the second is told of the first.

use crate::command::{Action, Applied, Author, Command};
use crate::error::CommandError;
use crate::last_change::{DefinitionKey, LastChange};
use crate::queue_manager::QueueManager;

impl QueueManager {
    /// Refuses a command whose author had not seen the last change of what it overwrites.
    pub(crate) fn check_seen(&self, action: &Action, author: &Author) -> Result<(), CommandError> {
        match self.unseen_change(action, author.seen) {
            Some((key, last)) if action.overwrites() => Err(CommandError::Changed {
                what: key.to_string(),
                last: last.clone(),
            }),
            Some(_) | None => Ok(()),
        }
    }

    /// The last change of what `action` is about, if it came after the index `seen` of the log.
    #[must_use]
    pub fn unseen_change(
        &self,
        action: &Action,
        seen: u64,
    ) -> Option<(DefinitionKey, &LastChange)> {
        let key = action.key()?;
        let last = self.changes.get(&key).filter(|last| last.index > seen)?;
        Some((key, last))
    }

    /// Notes who changed what. What is gone has no last change.
    pub(crate) fn note_change(&mut self, index: u64, command: &Command, applied: &Applied) {
        let (key, is_there) = match applied {
            Applied::QueueManagerCreated { .. } => return,
            Applied::QueueManagerAltered => (DefinitionKey::QueueManager, true),
            Applied::Created { kind, name, .. }
            | Applied::Replaced { kind, name, .. }
            | Applied::Altered { kind, name, .. } => {
                (DefinitionKey::object(kind.class(), name), true)
            }
            Applied::Deleted { kind, name, .. } => {
                for profile in applied.deleted_profiles() {
                    if !self.authorities.contains_key(&profile) {
                        self.changes.remove(&DefinitionKey::Authorities(profile));
                    }
                }
                (DefinitionKey::object(kind.class(), name), false)
            }
            Applied::ChannelRulesSet { profile } => {
                let is_there = self.channel_rules.contains_key(profile);
                (DefinitionKey::ChannelRules(profile.clone()), is_there)
            }
            Applied::AuthoritiesChanged { profile, .. } => {
                let is_there = self.authorities.contains_key(profile);
                (DefinitionKey::Authorities(profile.clone()), is_there)
            }
        };
        if is_there {
            let author = command.author.as_ref();
            let last = LastChange {
                index,
                time: command.time,
                author: author.map(|a| a.name.clone()).unwrap_or_default(),
            };
            self.changes.insert(key, last);
        } else {
            self.changes.remove(&key);
        }
    }
}
