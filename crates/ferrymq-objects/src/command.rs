//! What can be asked of the definitions, and what became of it.

use ferrymq_types::{
    AttributeValue, ObjectId, QueueManagerId, QueueManagerName, QueueName, Timestamp,
};

use crate::attribute::Attributes;
use crate::authority_record::{AuthorityChange, AuthorityObject, AuthorityProfile, Entity};
use crate::channel_rule::{ChannelRuleType, RuleChange};
use crate::kind::{KeptKind, ObjectClass, ObjectKind};
use crate::last_change::DefinitionKey;
use crate::queue_manager::UNICLUS;
use crate::queue_manager::replicas::REPLICAS;
use crate::table::uniform::has_mark;

/// Chosen at random by whoever proposes a command: a command that is proposed again, because its answer was lost, takes
/// effect once and has the same answer.
pub type RequestId = [u8; 16];

/// A replicated command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
    /// The command version that a cluster must have enabled for it.
    pub version: u32,
    /// The queue manager that it is about.
    pub queue_manager: QueueManagerName,
    /// When it was proposed, by the proposer's clock.
    pub time: Timestamp,
    /// Tells a repetition from a new command.
    pub request: RequestId,
    /// Who wrote it. `None`: a program, whose change does not depend on what was there; or a node of an earlier release.
    pub author: Option<Author>,
    /// What to do.
    pub action: Action,
}

/// Who wrote a command, and what they knew then.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Author {
    /// A user, or the subject of a certificate.
    pub name: String,
    /// The index of the log up to which they had seen the definitions: nothing is overwritten that changed after it.
    pub seen: u64,
}

/// What a command does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Makes a queue manager with its system objects.
    CreateQueueManager {
        /// Its id, chosen at random.
        id: QueueManagerId,
        /// The node that hosts it.
        node: u64,
    },
    /// Another node hosts the queue manager from now on, as the one that did is no longer part of the cluster.
    HostQueueManager {
        /// The node that hosted it until now: who proposes knows no newer definitions if it is another.
        from: u64,
        /// The node that hosts it.
        node: u64,
    },
    /// `DEFINE`.
    Define {
        /// The kind of object.
        kind: ObjectKind,
        /// Its name.
        name: String,
        /// What is given; the rest is as in `like`.
        attributes: Attributes,
        /// `LIKE`: an object of the same kind. Without it, the default object of the kind.
        like: Option<String>,
        /// `REPLACE`: an object of this name and kind may be there; it keeps its id and its messages.
        replace: bool,
    },
    /// `ALTER` of an object.
    Alter {
        /// The kind of object.
        kind: ObjectKind,
        /// Its name.
        name: String,
        /// What changes.
        attributes: Attributes,
    },
    /// `ALTER QMGR`.
    AlterQueueManager {
        /// What changes.
        attributes: Attributes,
    },
    /// `SET CHLAUTH`.
    SetChannelRule {
        /// The channels: a name, or a pattern with `*`.
        profile: String,
        /// `TYPE`.
        rule_type: ChannelRuleType,
        /// What is given.
        attributes: Attributes,
        /// `ACTION`.
        change: RuleChange,
    },
    /// `SET AUTHREC` and `DELETE AUTHREC`.
    ChangeAuthorities {
        /// The objects.
        profile: AuthorityProfile,
        /// The users or groups.
        entities: Vec<Entity>,
        /// What becomes of their records.
        change: AuthorityChange,
    },
    /// `DELETE`, with the authority records of this one object. Whether messages or handles stand against it is known to the queue
    /// manager, which asks before it proposes.
    Delete {
        /// The kind of object; of a channel any, as `DELETE CHANNEL` has no `CHLTYPE`.
        kind: DeleteKind,
        /// Its name.
        name: String,
    },
    /// `DELETE ... AUTHREC(NO)`: its authority records stay, for an object that is defined under its name later.
    DeleteAlone {
        /// As in `Delete`.
        kind: DeleteKind,
        /// Its name.
        name: String,
    },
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

    /// The node names, if this is an `ALTER QMGR` that gives `REPLICAS`.
    #[must_use]
    pub fn replicas(&self) -> Option<&[String]> {
        let Self::AlterQueueManager { attributes } = self else {
            return None;
        };
        attributes.get(REPLICAS)?.as_list()
    }

    /// Whether this is an `ALTER QMGR` that gives `UNICLUS`.
    #[must_use]
    pub fn sets_uniform_cluster(&self) -> bool {
        matches!(self, Self::AlterQueueManager { attributes } if attributes.get(UNICLUS).is_some())
    }

    /// Whether this is a `DEFINE` that by its own words is for one member only.
    #[must_use]
    pub fn defines_own_object(&self) -> bool {
        matches!(self, Self::Define { kind, attributes, .. } if is_own(*kind, attributes))
    }

    /// The kind, the name and the given attributes of a `DEFINE` or an `ALTER` of an object.
    #[must_use]
    pub fn object(&self) -> Option<(ObjectKind, &str, &Attributes)> {
        if let Self::Define {
            kind,
            name,
            attributes,
            ..
        }
        | Self::Alter {
            kind,
            name,
            attributes,
        } = self
        {
            return Some((*kind, name, attributes));
        }
        None
    }

    /// The attributes of a `DEFINE` or an `ALTER`, with the kind of their object; `None` is the queue manager.
    #[must_use]
    pub fn attributes(&self) -> Option<(Option<ObjectKind>, &Attributes)> {
        if let Self::AlterQueueManager { attributes } = self {
            return Some((None, attributes));
        }
        self.object()
            .map(|(kind, _, attributes)| (Some(kind), attributes))
    }

    pub(crate) fn attributes_mut(&mut self) -> Option<(Option<ObjectKind>, &mut Attributes)> {
        if let Self::Define {
            kind, attributes, ..
        }
        | Self::Alter {
            kind, attributes, ..
        } = self
        {
            Some((Some(*kind), attributes))
        } else if let Self::AlterQueueManager { attributes } = self {
            Some((None, attributes))
        } else {
            None
        }
    }

    /// What a `DELETE` of an object names.
    #[must_use]
    pub fn deleted(&self) -> Option<(DeleteKind, &str)> {
        if let Self::Delete { kind, name } | Self::DeleteAlone { kind, name } = self {
            return Some((*kind, name));
        }
        None
    }
}

/// Whether an object with these attributes stays on the member that defines it.
pub(crate) fn is_own(kind: ObjectKind, attributes: &Attributes) -> bool {
    // A subscription on every member would deliver a cluster's publication once for each.
    let own_kinds = [
        ObjectKind::ClusterReceiverChannel,
        ObjectKind::ClusterSenderChannel,
        ObjectKind::Kept(KeptKind::Subscription),
        ObjectKind::Kept(KeptKind::Listener),
    ];
    let address = attributes.get("CONNAME").and_then(AttributeValue::as_str);
    own_kinds.contains(&kind)
        || has_mark(attributes, "NO")
        || (kind == ObjectKind::Kept(KeptKind::ClientConnection)
            && address.is_some_and(|address| !address.trim().is_empty()))
}

/// What a `DELETE` is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DeleteKind {
    /// A queue of this kind, a channel of this type, or an object of any other kind.
    Kind(ObjectKind),
    /// A channel of any type.
    Channel,
}

impl DeleteKind {
    /// What it shares its name space with.
    #[must_use]
    pub const fn class(self) -> ObjectClass {
        match self {
            Self::Kind(kind) => kind.class(),
            Self::Channel => ObjectClass::Channel,
        }
    }

    /// Whether an object of `kind` is what it is about.
    #[must_use]
    pub fn matches(self, kind: ObjectKind) -> bool {
        match self {
            Self::Kind(k) => k == kind,
            Self::Channel => kind.is_channel(),
        }
    }
}

/// What a command did.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Applied {
    /// A queue manager was created.
    QueueManagerCreated {
        /// Its id.
        id: QueueManagerId,
    },
    /// The queue manager's attributes changed.
    QueueManagerAltered,
    /// An object was defined.
    Created {
        /// Its kind.
        kind: ObjectKind,
        /// Its name.
        name: String,
        /// Its id.
        id: ObjectId,
    },
    /// An object was defined anew with `REPLACE`.
    Replaced {
        /// Its kind.
        kind: ObjectKind,
        /// Its name.
        name: String,
        /// Its id, as before.
        id: ObjectId,
    },
    /// An object changed.
    Altered {
        /// Its kind.
        kind: ObjectKind,
        /// Its name.
        name: String,
        /// Its id.
        id: ObjectId,
    },
    /// The channel authentication records of a profile changed.
    ChannelRulesSet {
        /// The profile.
        profile: String,
    },
    /// The authority records of a profile changed.
    AuthoritiesChanged {
        /// The profile.
        profile: AuthorityProfile,
        /// Whether records were deleted.
        deleted: bool,
    },
    /// An object is gone.
    Deleted {
        /// Its kind.
        kind: ObjectKind,
        /// Its name.
        name: String,
        /// Its id, never used again.
        id: ObjectId,
    },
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
