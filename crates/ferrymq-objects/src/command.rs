//! What can be asked of the definitions, and what became of it.

use ferrymq_types::{
    AttributeValue, ObjectId, QueueManagerId, QueueManagerName, ReasonCode, Timestamp, mqrccf,
};

use crate::attribute::{AttributeError, AttributeProblem, Attributes};
use crate::channel::attributes::RECEIVER;
use crate::channel_rule::{CHECK_CLIENT, RULE_LIST_MAX, RULES_OF_PROFILE_MAX};
use crate::kind::declaration;
use crate::table::Declaration;
use crate::{
    AuthorityChange, AuthorityProblem, AuthorityProfile, ChannelRuleProblem, ChannelRuleType,
    ENTITIES_OF_PROFILE_MAX, Entity, LastChange, ObjectClass, ObjectKind, RuleChange, mqsc_date,
    mqsc_time,
};

/// Chosen at random by whoever proposes a command: a command that is proposed again, because its answer was lost, takes
/// effect once and has the same answer.
pub type RequestId = [u8; 16];

/// A replicated command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
    /// What the command means: [`Command::VERSION`].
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

impl Command {
    /// The newest version that this code writes. It understands every version up to this one.
    pub const VERSION: u32 = 14;

    /// The oldest version with which queue managers run. A cluster with older data enables it first.
    pub const VERSION_MIN: u32 = 13;

    /// The first version in which the default objects and the base topic of a new queue manager have `DEFPSIST(YES)`.
    pub(crate) const VERSION_OF_PERSISTENT_DEFAULTS: u32 = 14;

    /// The first version that writes revision 1 of a store: the undo state, refusal and transmission queue of a message, and shared
    /// bodies among saved messages.
    pub const VERSION_OF_STORE_REVISION_1: u32 = 13;

    /// The first version in which names have a home in a uniform cluster.
    pub const VERSION_OF_HOMES: u32 = 13;

    /// The first version with plans: several commands in one entry of the log.
    pub const VERSION_OF_PLANS: u32 = 13;

    /// The first version with `SUBDLQ`.
    pub(crate) const VERSION_OF_TOPIC_DEAD_LETTERS: u32 = 13;

    /// The first version with `ORDERKEY` and `ORDERACT`.
    pub const VERSION_OF_ORDER_KEYS: u32 = 13;

    /// The first version in which the default objects of message channels have `BATCHWND(32)`.
    pub(crate) const VERSION_OF_WIDE_WINDOWS: u32 = 13;

    /// New queue managers have `MAXHANDS(4096)`.
    pub(crate) const VERSION_OF_MANY_HANDLES: u32 = 13;

    /// From this version on, the copies of a shared queue in a uniform cluster get its creation and alteration times, and an alias
    /// or a remote queue keeps the time of its last redirection.
    pub(crate) const VERSION_OF_SHARED_TIMES: u32 = 13;

    /// The first version that stores queue names, patterns and selectors that IBM MQ would refuse.
    pub const VERSION_OF_FULL_NAMES: u32 = 13;

    /// The first version with uniform clusters, and with queue managers that are moved and deleted by commands.
    pub const VERSION_OF_UNIFORM_CLUSTERS: u32 = 12;

    /// The version that added `BOEXEMPT` of a redelivery policy.
    pub(crate) const VERSION_OF_EXEMPTIONS: u32 = 14;

    /// The first version with AMQP channels.
    pub const VERSION_OF_AMQP: u32 = 11;

    /// The first version with replicated queue managers.
    pub const VERSION_OF_REPLICAS: u32 = 10;

    /// The first version in which `ALTER` creates the queue of retained publications if it does not exist yet.
    pub const VERSION_OF_RETAINED_QUEUE: u32 = 10;

    /// The first version with all default objects of IBM MQ, unlimited subscription queues, and cluster receivers without `CONNAME`.
    pub const VERSION_OF_IBM_DEFAULTS: u32 = 9;

    /// The first version with replicated users.
    pub const VERSION_OF_USERS: u32 = 9;

    /// The newest version that releases write which do not ask whether all nodes understand it. Until the log says otherwise, no newer one
    /// is applied.
    pub const VERSION_AT_FIRST: u32 = 6;

    /// The version from which on commands say who wrote them, and definitions who changed them.
    pub const VERSION_OF_AUTHORS: u32 = 7;

    /// The version from which on a new queue is refused whose dead-letter or expiry queue another one has for itself, and a transmission
    /// queue in a cluster.
    pub const VERSION_OF_CHECKS: u32 = 8;

    /// The version from which on commands know all of a dump of IBM MQ 9.4: client-connection channels, attributes about tracing, `CUSTOM` of
    /// channel authentication records, and models of transmission queues.
    pub const VERSION_OF_DUMPS: u32 = 8;

    /// The version from which on queue managers have a queue for statistics.
    pub const VERSION_OF_STATISTICS: u32 = 8;

    /// The version from which on commands know objects and attributes that are kept, and authority records.
    pub const VERSION_OF_KEPT: u32 = 2;

    /// The version from which on commands know the dead-letter service.
    pub const VERSION_OF_SERVICE: u32 = 3;

    /// The version from which on commands know server and requester channels.
    pub const VERSION_OF_SERVERS: u32 = 4;

    /// The version from which on an alias can stand for a topic, and a new queue manager has a base topic.
    pub const VERSION_OF_TOPICS: u32 = 5;

    /// The version from which on the first authority record makes records decide.
    pub const VERSION_OF_AUTHORITIES: u32 = 6;

    /// The version from which on commands know `COMPMSG(ZSTD)`.
    pub const VERSION_OF_ZSTD: u32 = 6;

    /// The version from which on a queue manager can go to another node.
    pub const VERSION_OF_HOSTS: u32 = 6;

    /// The version from which on commands know clusters of queue managers.
    pub const VERSION_OF_CLUSTERS: u32 = 6;

    /// A command of the lowest version that has all of it.
    #[must_use]
    pub fn new(
        queue_manager: QueueManagerName,
        time: Timestamp,
        request: RequestId,
        author: Option<Author>,
        action: Action,
    ) -> Self {
        let action = action.with_stored_names();
        let of_author = author.as_ref().map_or(1, |_| Self::VERSION_OF_AUTHORS);
        Self {
            version: action.version().max(of_author),
            queue_manager,
            time,
            request,
            author,
            action,
        }
    }

    /// Whether this code understands commands of `version`.
    #[must_use]
    pub const fn understands(version: u32) -> bool {
        1 <= version && version <= Self::VERSION
    }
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
    /// The lowest version of commands that has this action: a node that does not know it stops, and others go on.
    #[must_use]
    pub fn version(&self) -> u32 {
        let of_attributes = |kind, attributes: &Attributes| {
            let versions = attributes.iter().map(|(k, value)| since(kind, k, value));
            versions.max().unwrap_or(1)
        };
        let of_deleted = |kind: &DeleteKind| match kind {
            DeleteKind::Kind(kind) => kind.since(),
            DeleteKind::Channel => 1,
        };
        let version = match self {
            // It says which system objects there are.
            Self::CreateQueueManager { .. } => Command::VERSION_OF_CLUSTERS,
            Self::ChangeAuthorities { .. } => Command::VERSION_OF_AUTHORITIES,
            Self::HostQueueManager { .. } => Command::VERSION_OF_HOSTS,
            Self::Define {
                kind, attributes, ..
            }
            | Self::Alter {
                kind, attributes, ..
            } => kind.since().max(of_attributes(Some(*kind), attributes)),
            Self::AlterQueueManager { attributes } => of_attributes(None, attributes),
            Self::SetChannelRule { attributes, .. } => {
                if attributes.get("CUSTOM").is_some() {
                    Command::VERSION_OF_DUMPS
                } else if attributes.get(CHECK_CLIENT).is_some() {
                    Command::VERSION_OF_KEPT
                } else {
                    1
                }
            }
            Self::Delete { kind, .. } => of_deleted(kind),
            Self::DeleteAlone { kind, .. } => of_deleted(kind).max(Command::VERSION_OF_KEPT),
        };
        if self.exceeds_mq_limits() {
            version.max(Command::VERSION_OF_FULL_NAMES)
        } else {
            version
        }
    }

    /// As nodes take it that understand commands up to `version`: without attributes that came later, where they say the default. Nobody can
    /// have given them another value yet, and what was exported names them all.
    #[must_use]
    pub fn suited_to(mut self, version: u32) -> Self {
        let (kind, attributes) = match &mut self {
            Self::Define {
                kind, attributes, ..
            }
            | Self::Alter {
                kind, attributes, ..
            } => (Some(*kind), attributes),
            Self::AlterQueueManager { attributes } => (None, attributes),
            Self::SetChannelRule { attributes, .. } => {
                let says_nothing = attributes.get("CUSTOM").and_then(|v| v.as_str()) == Some("");
                if says_nothing && version < Command::VERSION_OF_DUMPS {
                    attributes.put("CUSTOM", None);
                }
                return self;
            }
            Self::CreateQueueManager { .. }
            | Self::HostQueueManager { .. }
            | Self::ChangeAuthorities { .. }
            | Self::Delete { .. }
            | Self::DeleteAlone { .. } => return self,
        };
        attributes.retain(|keyword, value| {
            since(kind, keyword, value) <= version
                || declaration(kind, keyword)
                    .and_then(Declaration::default_value)
                    .as_ref()
                    != Some(value)
        });
        self
    }
}

/// The lowest version of commands that knows an attribute with this value; without a kind, of the queue manager.
fn since(kind: Option<ObjectKind>, keyword: &str, value: &AttributeValue) -> u32 {
    let receives = kind.is_some_and(|kind| RECEIVER.contains(&kind));
    let says = |word| value.as_str() == Some(word);
    // Some values and uses are newer than their attribute.
    match keyword {
        "USAGE" if kind == Some(ObjectKind::ModelQueue) && says("XMITQ") => {
            Command::VERSION_OF_DUMPS
        }
        "TARGTYPE" if says("TOPIC") => Command::VERSION_OF_TOPICS,
        "COMPMSG" if value.as_str().is_some_and(|v| v.contains("ZSTD")) => Command::VERSION_OF_ZSTD,
        "MCAUSER" if receives => Command::VERSION_OF_KEPT,
        _ => declaration(kind, keyword).map_or(1, |attribute| attribute.since),
    }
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

/// Why a command was refused. A refused command changed nothing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// The command was written by a newer version. A state machine that sees it must stop: skipping it would make nodes differ.
    #[error("command version {version} is not understood by this version of FerryMQ")]
    Version {
        /// Its version.
        version: u32,
    },
    /// Some node of the cluster may not understand the command yet.
    #[error("not every node of the cluster understands command version {version} yet")]
    NotYet {
        /// Its version.
        version: u32,
    },
    /// What it overwrites has changed since its author looked at it.
    #[error("{what} was changed by {} meanwhile", last.author)]
    Changed {
        /// The definition.
        what: String,
        /// Who changed it, and when.
        last: LastChange,
    },
    /// The queue manager exists.
    #[error("queue manager {name} already exists")]
    QueueManagerExists {
        /// Its name.
        name: String,
    },
    /// The queue manager does not exist.
    #[error("queue manager {name} does not exist")]
    QueueManagerNotFound {
        /// Its name.
        name: String,
    },
    /// An object of that name exists.
    #[error("object {name} already exists")]
    Exists {
        /// The kind asked for.
        kind: ObjectKind,
        /// The name.
        name: String,
    },
    /// No object of that name exists.
    #[error("object {name} not found")]
    NotFound {
        /// What was looked for.
        class: ObjectClass,
        /// The name.
        name: String,
    },
    /// The object is of another kind.
    #[error("object {name} is of type {found}")]
    WrongType {
        /// The name.
        name: String,
        /// The kind that it is of.
        found: ObjectKind,
    },
    /// The object named by `LIKE` is of another kind.
    #[error("source object {name} is of type {found}")]
    LikeWrongType {
        /// The name.
        name: String,
        /// The kind that it is of.
        found: ObjectKind,
    },
    /// The name is not one.
    #[error("'{name}' is not a valid name: {why}")]
    Name {
        /// What was given, shortened.
        name: String,
        /// What is wrong with it.
        why: String,
    },
    /// A channel authentication record is there, or is not.
    #[error("channel authentication record of {profile}: {problem:?}")]
    ChannelRule {
        /// The profile.
        profile: String,
        /// What is wrong.
        problem: ChannelRuleProblem,
    },
    /// An authority record is not there, or there are too many.
    #[error("authority record of {profile}: {problem:?}")]
    Authority {
        /// The profile.
        profile: String,
        /// What is wrong.
        problem: AuthorityProblem,
    },
    /// A redelivery policy that cannot be meant.
    #[error("redelivery policy {pattern}: {why}")]
    Redelivery {
        /// Its pattern.
        pattern: String,
        /// What is wrong, and what to do.
        why: String,
    },
    /// An attribute is not known, not allowed, or missing.
    #[error(transparent)]
    Attribute(#[from] AttributeError),
}

/// A message line for an operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OperatorMessage {
    /// Such as `AMQ8147E`.
    pub id: &'static str,
    /// The text, with a full stop.
    pub text: String,
}

impl core::fmt::Display for OperatorMessage {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "{}: {}", self.id, self.text)
    }
}

impl CommandError {
    /// The `MQRCCF` or `MQRC` number.
    #[must_use]
    pub const fn reason(&self) -> ReasonCode {
        match self {
            Self::Version { .. } => ReasonCode::UNEXPECTED_ERROR,
            Self::NotYet { .. } => ReasonCode::NODES_TOO_OLD,
            Self::Changed { .. } => ReasonCode::CHANGED_MEANWHILE,
            Self::QueueManagerExists { .. } => mqrccf::OBJECT_ALREADY_EXISTS,
            Self::QueueManagerNotFound { .. } => mqrccf::UNKNOWN_Q_MGR,
            Self::Exists { kind, .. } => match kind.class() {
                ObjectClass::Queue
                | ObjectClass::Process
                | ObjectClass::Redelivery
                | ObjectClass::DeadLetterRule
                | ObjectClass::Kept(_) => mqrccf::OBJECT_ALREADY_EXISTS,
                ObjectClass::Channel => mqrccf::CHANNEL_ALREADY_EXISTS,
            },
            Self::NotFound { class, .. } => match class {
                ObjectClass::Queue
                | ObjectClass::Process
                | ObjectClass::Redelivery
                | ObjectClass::DeadLetterRule
                | ObjectClass::Kept(_) => ReasonCode::UNKNOWN_OBJECT_NAME,
                ObjectClass::Channel => mqrccf::CHANNEL_NOT_FOUND,
            },
            Self::WrongType { found, .. } | Self::LikeWrongType { found, .. } => {
                match found.class() {
                    ObjectClass::Queue
                    | ObjectClass::Process
                    | ObjectClass::Redelivery
                    | ObjectClass::DeadLetterRule
                    | ObjectClass::Kept(_) => mqrccf::OBJECT_WRONG_TYPE,
                    ObjectClass::Channel => mqrccf::WRONG_CHANNEL_TYPE,
                }
            }
            Self::Name { .. } => ReasonCode::new(2152),
            Self::ChannelRule { problem, .. } => match problem {
                ChannelRuleProblem::Exists => mqrccf::CHLAUTH_ALREADY_EXISTS,
                ChannelRuleProblem::NotFound => mqrccf::CHLAUTH_NOT_FOUND,
                ChannelRuleProblem::TooMany => mqrccf::CHLAUTH_MAX_EXCEEDED,
            },
            Self::Authority { problem, .. } => match problem {
                AuthorityProblem::NotFound => ReasonCode::UNKNOWN_OBJECT_NAME,
                AuthorityProblem::TooMany => mqrccf::ATTR_VALUE_ERROR,
            },
            Self::Redelivery { .. } | Self::Attribute(_) => mqrccf::ATTR_VALUE_ERROR,
        }
    }

    /// The line that `runmqsc` would print for it.
    ///
    /// Source: IBM MQ, AMQ8nnn messages; AMQ8405 stands for every attribute that is not right, with our own text that says
    /// what is allowed.
    #[must_use]
    pub fn message(&self) -> OperatorMessage {
        let message = |id, text| OperatorMessage { id, text };
        match self {
            Self::Version { .. } => message("AMQ8101S", format!("Unexpected error: {self}.")),
            Self::NotYet { .. } => message(
                "FMQ8050E",
                "This command needs every node of the cluster to run this release of FerryMQ. Start the stopped nodes, upgrade the older ones, and confirm an upgrade with `ferrymq cluster upgrade --confirm`."
                    .to_owned(),
            ),
            Self::Changed { what, last } => {
                let by = match last.author.as_str() {
                    "" => "a program",
                    author => author,
                };
                let (date, time) = (mqsc_date(last.time), mqsc_time(last.time));
                message(
                    "FMQ8051E",
                    format!(
                        "{what} was changed by {by} on {date} at {time} UTC, after you last read it. Display it, then repeat the command if it still applies."
                    ),
                )
            }
            Self::QueueManagerExists { name } => message(
                "AMQ8110E",
                format!("FerryMQ queue manager {name} already exists."),
            ),
            Self::QueueManagerNotFound { name } => message(
                "AMQ8118E",
                format!("FerryMQ queue manager {name} does not exist."),
            ),
            Self::Exists { kind, name } => {
                if !kind.is_channel() {
                    message("AMQ8150E", format!("FerryMQ object {name} already exists."))
                } else {
                    message(
                        "AMQ8226E",
                        format!("FerryMQ channel {name} already exists."),
                    )
                }
            }
            Self::NotFound { class, name } => match class {
                ObjectClass::Queue
                | ObjectClass::Process
                | ObjectClass::Redelivery
                | ObjectClass::DeadLetterRule
                | ObjectClass::Kept(_) => {
                    message("AMQ8147E", format!("FerryMQ object {name} not found."))
                }
                ObjectClass::Channel => message("AMQ8227E", format!("Channel {name} not found.")),
            },
            Self::WrongType { name, found } => message(
                "AMQ8151E",
                format!("FerryMQ object {name} has a different type: {found}."),
            ),
            Self::LikeWrongType { name, found } => message(
                "AMQ8152E",
                format!("Source FerryMQ object {name} has a different type: {found}."),
            ),
            Self::Name { name, why } => message(
                "AMQ8424E",
                format!("Error detected in a name keyword: '{name}': {why}."),
            ),
            Self::ChannelRule { profile, problem } => match problem {
                ChannelRuleProblem::Exists => message(
                    "AMQ8871E",
                    format!("FerryMQ channel authentication record of {profile} already exists."),
                ),
                ChannelRuleProblem::NotFound => message(
                    "AMQ8884E",
                    format!("FerryMQ channel authentication record of {profile} not found."),
                ),
                ChannelRuleProblem::TooMany => message(
                    "FMQ8002E",
                    format!(
                        "Profile {profile} would have more than {RULES_OF_PROFILE_MAX} channel authentication records, or one of them more than {RULE_LIST_MAX} entries."
                    ),
                ),
            },
            Self::Authority { profile, problem } => match problem {
                AuthorityProblem::NotFound => message(
                    "AMQ8147E",
                    format!("FerryMQ authority record of {profile} not found."),
                ),
                AuthorityProblem::TooMany => message(
                    "FMQ8027E",
                    format!(
                        "Profile {profile} would have more than {ENTITIES_OF_PROFILE_MAX} authority records."
                    ),
                ),
            },
            Self::Redelivery { pattern, why } => message(
                "FMQ8004E",
                format!("Redelivery policy {pattern} is refused: {why}."),
            ),
            Self::Attribute(AttributeError {
                keyword,
                problem: AttributeProblem::Value { given, allowed },
            }) if keyword == crate::uniform::REFUSAL => message(
                "FMQ9660E",
                format!("Nothing was changed in uniform cluster {given}: {allowed}."),
            ),
            Self::Attribute(error) => {
                let id = match (&error.problem, error.keyword.as_str()) {
                    (AttributeProblem::Required, "CONNAME") => "AMQ8214E",
                    (
                        AttributeProblem::Required
                        | AttributeProblem::Unknown
                        | AttributeProblem::NotSupported
                        | AttributeProblem::NotApplicable
                        | AttributeProblem::ReadOnly
                        | AttributeProblem::Repeated
                        | AttributeProblem::Value { .. },
                        _,
                    ) => "AMQ8405E",
                };
                let text = error.to_string();
                let rest = text.strip_prefix("attribute ").unwrap_or(&text);
                message(id, format!("Attribute {rest}."))
            }
        }
    }
}
