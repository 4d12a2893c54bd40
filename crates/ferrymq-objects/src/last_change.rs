//! Who changed a definition last. Whoever had not seen that change must not undo it.
//!
//! A command says up to which entry of the log its author had seen the definitions. If what it overwrites changed after that, it is refused:
//! of two administrators who change the same object the second is told of the first.

use core::fmt;

use ferrymq_types::{QueueName, Timestamp};

use crate::{
    Action, Applied, Author, AuthorityChange, AuthorityObject, AuthorityProfile, Command,
    CommandError, ObjectClass, ObjectKind, QueueManager, RuleChange,
};

/// What is changed as one: an object, or all records of a profile.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DefinitionKey {
    /// The attributes of the queue manager.
    QueueManager,
    /// An object, by its name.
    Object(ObjectClass, String),
    /// The channel authentication records of a profile.
    ChannelRules(String),
    /// The authority records of a profile.
    Authorities(AuthorityProfile),
}

impl DefinitionKey {
    /// The key of an object. That of a queue has its MQ name, whichever form `name` has.
    #[must_use]
    pub fn object(class: ObjectClass, name: &str) -> Self {
        if class == ObjectClass::Queue {
            Self::Object(class, QueueName::mq_form(name).into_owned())
        } else {
            Self::Object(class, name.to_owned())
        }
    }
}

impl Applied {
    /// The authority profiles that name only the object that was deleted.
    #[must_use]
    pub fn deleted_profiles(&self) -> Vec<AuthorityProfile> {
        let Self::Deleted { kind, name, .. } = self else {
            return Vec::new();
        };
        let mut names = vec![name.into(), QueueName::mq_form(name)];
        names.dedup();
        let object = AuthorityObject::of_class(kind.class());
        names
            .iter()
            .filter_map(|name| AuthorityProfile::new(object?, name))
            .collect()
    }
}

impl fmt::Display for DefinitionKey {
    /// As a command names it: `QUEUE(ORDERS)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::QueueManager => f.write_str("QMGR"),
            Self::Object(class, name) => {
                let noun = match class {
                    ObjectClass::Queue => "QUEUE",
                    ObjectClass::Channel => "CHANNEL",
                    ObjectClass::Process => "PROCESS",
                    ObjectClass::Redelivery => "REDELIVERY",
                    ObjectClass::DeadLetterRule => "DLQRULE",
                    ObjectClass::Kept(kind) => ObjectKind::Kept(*kind).noun(),
                };
                match QueueName::new(name) {
                    Ok(queue) if *class == ObjectClass::Queue => write!(f, "{noun}({queue})"),
                    Ok(_) | Err(_) => write!(f, "{noun}({name})"),
                }
            }
            Self::ChannelRules(profile) => write!(f, "CHLAUTH({profile})"),
            Self::Authorities(profile) => write!(
                f,
                "AUTHREC PROFILE({}) OBJTYPE({})",
                profile.as_str(),
                profile.object().type_word()
            ),
        }
    }
}

/// The last change of a definition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastChange {
    /// The index of its command in the log.
    pub index: u64,
    /// When it was proposed, by the proposer's clock.
    pub time: Timestamp,
    /// Who made it; empty if the command did not say.
    pub author: String,
}

impl Action {
    /// What it changes. `None`: a queue manager as a whole.
    #[must_use]
    pub fn key(&self) -> Option<DefinitionKey> {
        Some(match self {
            Self::CreateQueueManager { .. } | Self::HostQueueManager { .. } => return None,
            Self::Define { kind, name, .. } | Self::Alter { kind, name, .. } => {
                DefinitionKey::object(kind.class(), name)
            }
            Self::AlterQueueManager { .. } => DefinitionKey::QueueManager,
            Self::SetChannelRule { profile, .. } => DefinitionKey::ChannelRules(profile.clone()),
            Self::ChangeAuthorities { profile, .. } => DefinitionKey::Authorities(profile.clone()),
            Self::Delete { kind, name } | Self::DeleteAlone { kind, name } => {
                DefinitionKey::object(kind.class(), name)
            }
        })
    }

    /// Whether it can undo what somebody else did. What only adds cannot.
    #[must_use]
    pub fn overwrites(&self) -> bool {
        match self {
            Self::CreateQueueManager { .. } | Self::HostQueueManager { .. } => false,
            Self::Define { replace, .. } => *replace,
            Self::SetChannelRule { change, .. } => *change != RuleChange::Add,
            Self::ChangeAuthorities { change, .. } => *change == AuthorityChange::Delete,
            Self::Alter { .. }
            | Self::AlterQueueManager { .. }
            | Self::Delete { .. }
            | Self::DeleteAlone { .. } => true,
        }
    }
}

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
