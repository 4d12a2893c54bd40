//! Who changed a definition last.

use core::fmt;

use ferrymq_types::{QueueName, Timestamp};

use crate::authority_record::AuthorityProfile;
use crate::kind::{ObjectClass, ObjectKind};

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
