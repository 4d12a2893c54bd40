//! Why a command was refused, and the line that an operator reads.

use ferrymq_types::{ReasonCode, mqrccf};

use crate::attribute::{AttributeError, AttributeProblem};
use crate::authority_record::{AuthorityProblem, ENTITIES_OF_PROFILE_MAX};
use crate::channel_rule::{ChannelRuleProblem, RULE_LIST_MAX, RULES_OF_PROFILE_MAX};
use crate::kind::{ObjectClass, ObjectKind};
use crate::last_change::LastChange;
use crate::table::{mqsc_date, mqsc_time};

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
    /// Another member of a uniform cluster cannot take the change.
    #[error("nothing was changed in uniform cluster {cluster}: {why}")]
    Uniform {
        /// The cluster.
        cluster: String,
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

impl OperatorMessage {
    /// A line with this id.
    #[must_use]
    pub fn new(id: &'static str, text: impl Into<String>) -> Self {
        let text = text.into();
        Self { id, text }
    }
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
            Self::Exists { kind, .. } if kind.is_channel() => mqrccf::CHANNEL_ALREADY_EXISTS,
            Self::Exists { .. } => mqrccf::OBJECT_ALREADY_EXISTS,
            Self::NotFound {
                class: ObjectClass::Channel,
                ..
            } => mqrccf::CHANNEL_NOT_FOUND,
            Self::NotFound { .. } => ReasonCode::UNKNOWN_OBJECT_NAME,
            Self::WrongType { found, .. } | Self::LikeWrongType { found, .. }
                if found.is_channel() =>
            {
                mqrccf::WRONG_CHANNEL_TYPE
            }
            Self::WrongType { .. } | Self::LikeWrongType { .. } => mqrccf::OBJECT_WRONG_TYPE,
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
            Self::Redelivery { .. } | Self::Uniform { .. } | Self::Attribute(_) => {
                mqrccf::ATTR_VALUE_ERROR
            }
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
            Self::Exists { kind, name } if kind.is_channel() => message("AMQ8226E", format!("FerryMQ channel {name} already exists.")),
            Self::Exists { name, .. } => message("AMQ8150E", format!("FerryMQ object {name} already exists.")),
            Self::NotFound { class: ObjectClass::Channel, name } => message("AMQ8227E", format!("Channel {name} not found.")),
            Self::NotFound { name, .. } => message("AMQ8147E", format!("FerryMQ object {name} not found.")),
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
            Self::Uniform { cluster, why } => message("FMQ9660E", format!("Nothing was changed in uniform cluster {cluster}: {why}.")),
            Self::Attribute(AttributeError { keyword, problem }) => {
                let lacks_address = keyword == "CONNAME" && *problem == AttributeProblem::Required;
                let id = if lacks_address { "AMQ8214E" } else { "AMQ8405E" };
                message(id, format!("Attribute {keyword} {problem}."))
            }
        }
    }
}
