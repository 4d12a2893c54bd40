//! Authority records: what users and groups may do with the objects that a profile covers. `AUTHREC`.
//!
//! They decide where [`AuthorityChecks`] says so; what they say together is found by `ferrymq-authority`.
//!
//! Source: IBM MQ, "SET AUTHREC", "DELETE AUTHREC", "OAM generic profiles".

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_types::{AttributeValue, Glob, QueueName};

use crate::attribute::{AttributeError, AttributeProblem, Attributes};
use crate::kind::ObjectClass;
use crate::table::{Words, stored, words};

/// Whether authority records decide what users may do. `AUTHREC` of the queue manager, our own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum AuthorityChecks {
    /// `AUTO`: not yet; the first record that is set makes it `ENABLED`.
    #[default]
    Automatic,
    /// `ENABLED`: who is no administrator may do what records allow, and nothing else.
    Enabled,
    /// `DISABLED`: whoever was let in may do what applications do, whatever records say.
    Disabled,
}

words!(AuthorityChecks: "AUTO" = Automatic, "ENABLED" = Enabled, "DISABLED" = Disabled);

/// Longest profile, in characters: a name, or a pattern of names.
pub const AUTHORITY_PROFILE_LENGTH_MAX: usize = 48;

/// Longest name of a user or a group, in characters.
///
/// Source: IBM MQ, `MQ_ENTITY_NAME_LENGTH`.
pub const ENTITY_LENGTH_MAX: usize = 1024;

/// Users and groups of one profile; our own limit.
pub const ENTITIES_OF_PROFILE_MAX: usize = 4096;

/// The profile of the queue manager itself, and the name that it is looked up by.
pub const QUEUE_MANAGER_PROFILE: &str = "self";

/// What kind of object a profile is about. `OBJTYPE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AuthorityObject {
    /// `AUTHINFO`.
    AuthenticationInformation,
    /// `CHANNEL`.
    Channel,
    /// `CLNTCONN`.
    ClientConnection,
    /// `COMMINFO`.
    CommunicationInformation,
    /// `LISTENER`.
    Listener,
    /// `NAMELIST`.
    NameList,
    /// `PROCESS`.
    Process,
    /// `QMGR`.
    QueueManager,
    /// `QUEUE`.
    Queue,
    /// `RQMNAME`: other queue managers, by name.
    RemoteQueueManager,
    /// `SERVICE`.
    Service,
    /// `TOPIC`.
    Topic,
}

words!(AuthorityObject in "OBJTYPE": "AUTHINFO" = AuthenticationInformation, "CHANNEL" = Channel, "CLNTCONN" = ClientConnection,
    "COMMINFO" = CommunicationInformation, "LISTENER" = Listener, "NAMELIST" = NameList, "PROCESS" = Process,
    "QMGR" = QueueManager, "QUEUE" = Queue, "RQMNAME" = RemoteQueueManager, "SERVICE" = Service, "TOPIC" = Topic);

/// What may be done.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Authority {
    /// `ALTUSR`: act for another user.
    AlternateUser,
    /// `BROWSE`.
    Browse,
    /// `CHG`: alter.
    Change,
    /// `CLR`.
    Clear,
    /// `CONNECT`.
    Connect,
    /// `CRT`: define.
    Create,
    /// `CTRL`: start, stop, ping.
    Control,
    /// `CTRLX`: reset and resolve.
    ControlExtended,
    /// `DLT`.
    Delete,
    /// `DSP`.
    Display,
    /// `GET`.
    Get,
    /// `INQ`.
    Inquire,
    /// `PASSALL`: pass all context.
    PassAll,
    /// `PASSID`: pass the identity context.
    PassIdentity,
    /// `PUB`.
    Publish,
    /// `PUT`.
    Put,
    /// `RESUME`.
    Resume,
    /// `SET`.
    Set,
    /// `SETALL`: set all context.
    SetAll,
    /// `SETID`: set the identity context.
    SetIdentity,
    /// `SUB`.
    Subscribe,
    /// `SYSTEM`: what the queue manager's own programs do.
    System,
}

words!(Authority in "AUTHADD": "ALTUSR" = AlternateUser, "BROWSE" = Browse, "CHG" = Change, "CLR" = Clear, "CONNECT" = Connect, "CRT" = Create,
    "CTRL" = Control, "CTRLX" = ControlExtended, "DLT" = Delete, "DSP" = Display, "GET" = Get, "INQ" = Inquire,
    "PASSALL" = PassAll, "PASSID" = PassIdentity, "PUB" = Publish, "PUT" = Put, "RESUME" = Resume, "SET" = Set,
    "SETALL" = SetAll, "SETID" = SetIdentity, "SUB" = Subscribe, "SYSTEM" = System);

/// The words that stand for several authorities, or for none.
const COLLECTIONS: [&str; 4] = ["ALL", "ALLADM", "ALLMQI", "NONE"];

impl AuthorityObject {
    /// The kind whose records go with an object of `class`.
    #[must_use]
    pub fn of_class(class: ObjectClass) -> Option<Self> {
        match class {
            ObjectClass::Queue => Some(Self::Queue),
            ObjectClass::Channel => Some(Self::Channel),
            ObjectClass::Process => Some(Self::Process),
            ObjectClass::Redelivery | ObjectClass::DeadLetterRule => None,
            ObjectClass::Kept(kind) => Self::from_type_word(kind.word()),
        }
    }

    /// What programs may do with such an object.
    const fn of_programs(self) -> &'static [Authority] {
        use Authority::{
            AlternateUser, Browse, Connect, Get, Inquire, PassAll, PassIdentity, Publish, Put,
            Resume, Set, SetAll, SetIdentity, Subscribe,
        };
        match self {
            Self::Queue => &[
                Browse,
                Get,
                Inquire,
                PassAll,
                PassIdentity,
                Put,
                Set,
                SetAll,
                SetIdentity,
            ],
            Self::QueueManager => &[AlternateUser, Connect, Inquire, Set, SetAll, SetIdentity],
            Self::Topic => &[
                PassAll,
                PassIdentity,
                Publish,
                Resume,
                SetAll,
                SetIdentity,
                Subscribe,
            ],
            Self::AuthenticationInformation | Self::NameList => &[Inquire],
            Self::Process => &[Inquire, Set],
            Self::RemoteQueueManager => &[Put],
            Self::Channel
            | Self::ClientConnection
            | Self::CommunicationInformation
            | Self::Listener
            | Self::Service => &[],
        }
    }

    /// What administrators may do with such an object once it is there.
    const fn of_administrators(self) -> &'static [Authority] {
        use Authority::{Change, Clear, Control, ControlExtended, Delete, Display};
        match self {
            Self::Queue => &[Change, Clear, Delete, Display],
            Self::Topic => &[Change, Clear, Control, Delete, Display],
            Self::Channel => &[Change, Control, ControlExtended, Delete, Display],
            Self::QueueManager | Self::Listener | Self::Service => {
                &[Change, Control, Delete, Display]
            }
            Self::AuthenticationInformation
            | Self::ClientConnection
            | Self::CommunicationInformation
            | Self::NameList
            | Self::Process => &[Change, Delete, Display],
            Self::RemoteQueueManager => &[],
        }
    }

    /// What a word of `AUTHADD` or `AUTHRMV`, in upper case, means for such an object; `None` if it is no such word.
    ///
    /// Source: IBM MQ, "SET AUTHREC": `ALL` is `ALLADM`, `ALLMQI` and `SYSTEM` together.
    #[must_use]
    pub fn authorities(self, word: &str) -> Option<Vec<Authority>> {
        let (programs, administrators) = (self.of_programs(), self.of_administrators());
        Some(match word {
            "ALL" => {
                let system = (self == Self::QueueManager).then_some(Authority::System);
                let both = programs.iter().chain(administrators).copied();
                both.chain(system).collect()
            }
            "ALLADM" => administrators.to_vec(),
            "ALLMQI" => programs.to_vec(),
            "NONE" => Vec::new(),
            one => vec![Authority::from_word(one)?],
        })
    }
}

impl Authority {
    /// Every word that `AUTHADD` and `AUTHRMV` take.
    pub fn words() -> impl Iterator<Item = &'static str> {
        Self::WORDS.iter().chain(&COLLECTIONS).copied()
    }
}

/// Who a record is about.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Entity {
    /// `GROUP`: everybody in it.
    Group(String),
    /// `PRINCIPAL`: one user.
    Principal(String),
}

impl Entity {
    /// Its name.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Group(name) | Self::Principal(name) => name,
        }
    }

    /// `GROUP` or `PRINCIPAL`.
    #[must_use]
    pub const fn type_word(&self) -> &'static str {
        match self {
            Self::Group(_) => "GROUP",
            Self::Principal(_) => "PRINCIPAL",
        }
    }

    /// From its type and its name, which has at most [`ENTITY_LENGTH_MAX`] characters, none of them a control character.
    #[must_use]
    pub fn new(type_word: &str, name: &str) -> Option<Self> {
        let good = !name.is_empty()
            && name.chars().count() <= ENTITY_LENGTH_MAX
            && !name.chars().any(char::is_control);
        match type_word {
            "GROUP" if good => Some(Self::Group(name.to_owned())),
            "PRINCIPAL" if good => Some(Self::Principal(name.to_owned())),
            _ => None,
        }
    }
}

/// The objects that records are about: their kind, and a name or a pattern of names.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AuthorityProfile {
    object: AuthorityObject,
    profile: String,
}

impl AuthorityProfile {
    /// Checks `profile`: at most 48 characters of a name (255 for queues) and the wildcards `?` (one character), `*` (within what dots separate) and `**`
    /// (any number of such parts), or `@class`, for the right to define such objects. There is one profile of the queue manager.
    #[must_use]
    pub fn new(object: AuthorityObject, profile: &str) -> Option<Self> {
        let profile = profile.trim_end_matches(' ');
        let named = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '/' | '_' | '%');
        let is_queue = object == AuthorityObject::Queue;
        let good =
            |c: char| named(c) || (is_queue && QueueName::allows(c)) || matches!(c, '?' | '*');
        let profile = if object == AuthorityObject::QueueManager {
            QUEUE_MANAGER_PROFILE
        } else if profile.eq_ignore_ascii_case("@class") {
            "@class"
        } else {
            profile
        };
        let length_max = if is_queue {
            QueueName::FULL_LENGTH_MAX
        } else {
            AUTHORITY_PROFILE_LENGTH_MAX
        };
        let fits = !profile.is_empty() && profile.len() <= length_max;
        (fits && (profile == "@class" || profile.chars().all(good))).then(|| Self {
            object,
            profile: profile.to_owned(),
        })
    }

    /// A bound of a range of profiles. Its text need not be valid.
    pub(crate) const fn bound(object: AuthorityObject, profile: String) -> Self {
        Self { object, profile }
    }

    /// The kind of objects.
    #[must_use]
    pub const fn object(&self) -> AuthorityObject {
        self.object
    }

    /// The name or the pattern.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.profile
    }

    /// Whether it covers an object of this name. `PAY.**` covers `PAY`, though its records only restrict access to it.
    #[must_use]
    pub fn covers(&self, name: &str) -> bool {
        self.profile == name || Glob::OptionalQualifiers.matches(&self.profile, name)
    }

    /// Whether it covers `name` with a qualifier for each `**`. Otherwise it grants nothing: earlier releases did not apply `PAY.**` to
    /// `PAY`, and an upgrade must not open a queue.
    #[must_use]
    pub fn can_open(&self, name: &str) -> bool {
        Glob::Qualifiers.matches(&self.profile, name)
    }

    /// Whether it has a wildcard.
    #[must_use]
    pub fn is_generic(&self) -> bool {
        self.profile.contains(['*', '?'])
    }
}

/// What users and groups may do with the objects of one profile.
pub type AuthorityRecords = BTreeMap<Entity, BTreeSet<Authority>>;

/// What `SET AUTHREC` and `DELETE AUTHREC` do with the records of some users or groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AuthorityChange {
    /// `SET AUTHREC`: some authorities more, some less; a record that is not there is made.
    Set {
        /// `AUTHADD`.
        add: BTreeSet<Authority>,
        /// `AUTHRMV`.
        remove: BTreeSet<Authority>,
    },
    /// `DELETE AUTHREC`.
    Delete,
}

/// Why an authority record cannot be set or deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AuthorityProblem {
    /// There is none of this profile and this user or group.
    NotFound,
    /// The profile has as many as it may have.
    TooMany,
}

/// One record as attributes, for a snapshot.
#[must_use]
pub fn authority_to_attributes(entity: &Entity, record: &BTreeSet<Authority>) -> Attributes {
    let words = record.iter().map(|a| a.type_word().to_owned()).collect();
    [
        (stored::TYPE, AttributeValue::text(entity.type_word())),
        (stored::NAME, AttributeValue::text(entity.name())),
        (AUTHORITIES, AttributeValue::List(words)),
    ]
    .into_iter()
    .collect()
}

const AUTHORITIES: &str = "AUTHLIST";

/// Reads what [`authority_to_attributes`] made.
///
/// # Errors
/// [`AttributeError`] for what is not known or missing.
pub fn authority_from_attributes(
    attributes: &Attributes,
) -> Result<(Entity, BTreeSet<Authority>), AttributeError> {
    let type_word = stored::required(attributes, stored::TYPE, AttributeValue::as_str)?;
    let entity = stored::required(attributes, stored::NAME, |v| {
        Entity::new(type_word, v.as_str()?)
    })?;
    let record = stored::required(attributes, AUTHORITIES, |v| {
        v.as_list()?
            .iter()
            .map(|w| Authority::from_word(w))
            .collect()
    })?;
    let known = [stored::TYPE, stored::NAME, AUTHORITIES];
    match attributes.iter().find(|(k, _)| !known.contains(k)) {
        Some((unknown, _)) => Err(AttributeError::new(unknown, AttributeProblem::Unknown)),
        None => Ok((entity, record)),
    }
}
