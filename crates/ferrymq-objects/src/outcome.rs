//! Answers that are remembered, as plain words that a snapshot can hold.

use ferrymq_types::{ObjectId, QueueManagerId, Timestamp};

use crate::attribute::{AttributeError, AttributeProblem};
use crate::authority_record::{AuthorityObject, AuthorityProblem, AuthorityProfile};
use crate::channel_rule::ChannelRuleProblem;
use crate::command::{Applied, RequestId};
use crate::error::CommandError;
use crate::kind::{ObjectClass, ObjectKind};
use crate::last_change::LastChange;

/// A command that was applied or refused, so that its repetition gets the same answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Remembered {
    /// The request.
    pub request: RequestId,
    /// The index in the log at which it was applied or refused.
    pub index: u64,
    /// Its answer.
    pub outcome: Result<Applied, CommandError>,
}

impl Remembered {
    /// The answer as words: [`Remembered::from_words`] reads it back.
    #[must_use]
    pub fn outcome_words(&self) -> Vec<String> {
        match &self.outcome {
            Ok(applied) => applied_words(applied),
            Err(error) => error_words(error),
        }
    }

    /// Reads what [`Remembered::outcome_words`] made; `None` for anything else.
    #[must_use]
    pub fn from_words(request: RequestId, index: u64, words: &[String]) -> Option<Self> {
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let outcome = match read_applied(&words) {
            Some(applied) => Ok(applied),
            None => Err(read_error(&words)?),
        };
        Some(Self {
            request,
            index,
            outcome,
        })
    }
}

/// The refusal of a uniform cluster is stored as that of a value of this keyword.
const UNIFORM_REFUSAL: &str = "UNIFORM CLUSTER";

fn words<const N: usize>(parts: [&str; N]) -> Vec<String> {
    parts.into_iter().map(str::to_owned).collect()
}

fn applied_words(applied: &Applied) -> Vec<String> {
    let object = |word: &str, kind: &ObjectKind, name: &str, id: &ObjectId| {
        words([word, kind.stored_word(), name, &id.to_string()])
    };
    match applied {
        Applied::QueueManagerCreated { id } => words(["QMGR_CREATED", &id.to_string()]),
        Applied::QueueManagerAltered => words(["QMGR_ALTERED"]),
        Applied::ChannelRulesSet { profile } => words(["CHLAUTH_SET", profile]),
        Applied::AuthoritiesChanged { profile, deleted } => words([
            if *deleted {
                "AUTHREC_DELETED"
            } else {
                "AUTHREC_SET"
            },
            profile.object().type_word(),
            profile.as_str(),
        ]),
        Applied::Created { kind, name, id } => object("CREATED", kind, name, id),
        Applied::Replaced { kind, name, id } => object("REPLACED", kind, name, id),
        Applied::Altered { kind, name, id } => object("ALTERED", kind, name, id),
        Applied::Deleted { kind, name, id } => object("DELETED", kind, name, id),
    }
}

fn read_applied(words: &[&str]) -> Option<Applied> {
    if let &["QMGR_CREATED", id] = words {
        let id = QueueManagerId::from_hex(id)?;
        return Some(Applied::QueueManagerCreated { id });
    }
    if let &["CHLAUTH_SET", profile] = words {
        let profile = profile.to_owned();
        return Some(Applied::ChannelRulesSet { profile });
    }
    if words == ["QMGR_ALTERED"] {
        return Some(Applied::QueueManagerAltered);
    }
    if let &[what @ ("AUTHREC_SET" | "AUTHREC_DELETED"), object, profile] = words {
        let object = AuthorityObject::from_type_word(object)?;
        return Some(Applied::AuthoritiesChanged {
            profile: AuthorityProfile::new(object, profile)?,
            deleted: what == "AUTHREC_DELETED",
        });
    }
    let &[what, kind, name, id] = words else {
        return None;
    };
    let kind = ObjectKind::from_type_word(kind)?;
    let (name, id) = (name.to_owned(), ObjectId::new(id.parse().ok()?));
    match what {
        "CREATED" => Some(Applied::Created { kind, name, id }),
        "REPLACED" => Some(Applied::Replaced { kind, name, id }),
        "ALTERED" => Some(Applied::Altered { kind, name, id }),
        "DELETED" => Some(Applied::Deleted { kind, name, id }),
        _ => None,
    }
}

fn error_words(error: &CommandError) -> Vec<String> {
    match error {
        CommandError::Version { version } => words(["VERSION", &version.to_string()]),
        CommandError::NotYet { version } => words(["NOT_YET", &version.to_string()]),
        CommandError::Changed { what, last } => words([
            "CHANGED",
            what,
            &last.author,
            &last.time.as_millis().to_string(),
            &last.index.to_string(),
        ]),
        CommandError::QueueManagerExists { name } => words(["QMGR_EXISTS", name]),
        CommandError::QueueManagerNotFound { name } => words(["QMGR_NOT_FOUND", name]),
        CommandError::Exists { kind, name } => words(["EXISTS", kind.stored_word(), name]),
        CommandError::NotFound { class, name } => match class {
            ObjectClass::Queue => words(["QUEUE_NOT_FOUND", name]),
            ObjectClass::Channel => words(["CHANNEL_NOT_FOUND", name]),
            ObjectClass::Process => words(["PROCESS_NOT_FOUND", name]),
            ObjectClass::Redelivery => words(["REDELIVERY_NOT_FOUND", name]),
            ObjectClass::DeadLetterRule => words(["DLQRULE_NOT_FOUND", name]),
            ObjectClass::Kept(kind) => words(["NOT_FOUND", kind.word(), name]),
        },
        CommandError::WrongType { name, found } => words(["WRONG_TYPE", found.stored_word(), name]),
        CommandError::LikeWrongType { name, found } => {
            words(["LIKE_WRONG_TYPE", found.stored_word(), name])
        }
        CommandError::Name { name, why } => words(["NAME", name, why]),
        CommandError::ChannelRule { profile, problem } => words([
            match problem {
                ChannelRuleProblem::Exists => "CHLAUTH_EXISTS",
                ChannelRuleProblem::NotFound => "CHLAUTH_NOT_FOUND",
                ChannelRuleProblem::TooMany => "CHLAUTH_TOO_MANY",
            },
            profile,
        ]),
        CommandError::Authority { profile, problem } => words([
            match problem {
                AuthorityProblem::NotFound => "AUTHREC_NOT_FOUND",
                AuthorityProblem::TooMany => "AUTHREC_TOO_MANY",
            },
            profile,
        ]),
        CommandError::Redelivery { pattern, why } => words(["REDELIVERY_REFUSED", pattern, why]),
        CommandError::Uniform { cluster, why } => words(["VALUE", UNIFORM_REFUSAL, cluster, why]),
        CommandError::Attribute(AttributeError { keyword, problem }) => match problem {
            AttributeProblem::Unknown => words(["UNKNOWN", keyword]),
            AttributeProblem::NotSupported => words(["NOT_SUPPORTED", keyword]),
            AttributeProblem::NotApplicable => words(["NOT_APPLICABLE", keyword]),
            AttributeProblem::ReadOnly => words(["READ_ONLY", keyword]),
            AttributeProblem::Required => words(["REQUIRED", keyword]),
            AttributeProblem::Repeated => words(["REPEATED", keyword]),
            AttributeProblem::Value { given, allowed } => words(["VALUE", keyword, given, allowed]),
        },
    }
}

fn read_error(words: &[&str]) -> Option<CommandError> {
    let attribute = |keyword: &str, problem| {
        CommandError::Attribute(AttributeError {
            keyword: keyword.to_owned(),
            problem,
        })
    };
    let rule = |profile: &str, problem| CommandError::ChannelRule {
        profile: profile.to_owned(),
        problem,
    };
    Some(match *words {
        ["VERSION", version] => CommandError::Version {
            version: version.parse().ok()?,
        },
        ["NOT_YET", version] => CommandError::NotYet {
            version: version.parse().ok()?,
        },
        ["CHANGED", what, author, time, index] => CommandError::Changed {
            what: what.into(),
            last: LastChange {
                index: index.parse().ok()?,
                time: Timestamp::from_millis(time.parse().ok()?),
                author: author.into(),
            },
        },
        ["QMGR_EXISTS", name] => CommandError::QueueManagerExists { name: name.into() },
        ["QMGR_NOT_FOUND", name] => CommandError::QueueManagerNotFound { name: name.into() },
        ["EXISTS", kind, name] => CommandError::Exists {
            kind: ObjectKind::from_type_word(kind)?,
            name: name.into(),
        },
        ["QUEUE_NOT_FOUND", name] => CommandError::NotFound {
            class: ObjectClass::Queue,
            name: name.into(),
        },
        ["CHANNEL_NOT_FOUND", name] => CommandError::NotFound {
            class: ObjectClass::Channel,
            name: name.into(),
        },
        ["PROCESS_NOT_FOUND", name] => CommandError::NotFound {
            class: ObjectClass::Process,
            name: name.into(),
        },
        ["NOT_FOUND", kind, name] => CommandError::NotFound {
            class: ObjectKind::from_type_word(kind)?.class(),
            name: name.into(),
        },
        ["AUTHREC_NOT_FOUND", profile] => CommandError::Authority {
            profile: profile.into(),
            problem: AuthorityProblem::NotFound,
        },
        ["AUTHREC_TOO_MANY", profile] => CommandError::Authority {
            profile: profile.into(),
            problem: AuthorityProblem::TooMany,
        },
        ["WRONG_TYPE", found, name] => CommandError::WrongType {
            name: name.into(),
            found: ObjectKind::from_type_word(found)?,
        },
        ["LIKE_WRONG_TYPE", found, name] => CommandError::LikeWrongType {
            name: name.into(),
            found: ObjectKind::from_type_word(found)?,
        },
        ["REDELIVERY_NOT_FOUND", name] => CommandError::NotFound {
            class: ObjectClass::Redelivery,
            name: name.into(),
        },
        ["DLQRULE_NOT_FOUND", name] => CommandError::NotFound {
            class: ObjectClass::DeadLetterRule,
            name: name.into(),
        },
        ["REDELIVERY_REFUSED", pattern, why] => CommandError::Redelivery {
            pattern: pattern.into(),
            why: why.into(),
        },
        ["CHLAUTH_EXISTS", profile] => rule(profile, ChannelRuleProblem::Exists),
        ["CHLAUTH_NOT_FOUND", profile] => rule(profile, ChannelRuleProblem::NotFound),
        ["CHLAUTH_TOO_MANY", profile] => rule(profile, ChannelRuleProblem::TooMany),
        ["NAME", name, why] => CommandError::Name {
            name: name.into(),
            why: why.into(),
        },
        ["UNKNOWN", keyword] => attribute(keyword, AttributeProblem::Unknown),
        ["NOT_SUPPORTED", keyword] => attribute(keyword, AttributeProblem::NotSupported),
        ["NOT_APPLICABLE", keyword] => attribute(keyword, AttributeProblem::NotApplicable),
        ["READ_ONLY", keyword] => attribute(keyword, AttributeProblem::ReadOnly),
        ["REQUIRED", keyword] => attribute(keyword, AttributeProblem::Required),
        ["REPEATED", keyword] => attribute(keyword, AttributeProblem::Repeated),
        ["VALUE", UNIFORM_REFUSAL, cluster, why] => CommandError::Uniform {
            cluster: cluster.into(),
            why: why.into(),
        },
        ["VALUE", keyword, given, allowed] => attribute(
            keyword,
            AttributeProblem::Value {
                given: given.into(),
                allowed: allowed.into(),
            },
        ),
        _ => return None,
    })
}
