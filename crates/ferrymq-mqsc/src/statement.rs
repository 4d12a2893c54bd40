//! What a command says, after it is understood.

use core::fmt;

use ferrymq_objects::status::{StopMode, StopStatus};
use ferrymq_objects::{
    Action, AttributeSpec, Attributes, AuthorityChange, AuthorityObject, AuthorityProfile,
    ChannelRuleType, DeleteKind, Entity, KeptKind, ObjectKind, RuleChange, word_enum,
};
use ferrymq_types::{
    ChannelName, ClusterName, QueueManagerName, QueueName, ReasonCode, UnitOfWorkId, mqrccf,
};

/// An MQSC command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Statement {
    /// `DEFINE`.
    Define {
        /// The kind of object.
        kind: ObjectKind,
        /// Its name.
        name: String,
        /// What is given.
        attributes: Attributes,
        /// `LIKE`.
        like: Option<String>,
        /// `REPLACE`.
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
        /// `FORCE`: even if handles are open that it affects.
        force: bool,
    },
    /// `ALTER QMGR`.
    AlterQueueManager {
        /// What changes.
        attributes: Attributes,
        /// `FORCE`.
        force: bool,
    },
    /// `DELETE`.
    Delete {
        /// What kind of object.
        kind: DeleteKind,
        /// Its name.
        name: String,
        /// `PURGE`: with the messages on it.
        purge: bool,
        /// `IGNSTATE(YES)`: that there is none is no failure.
        ignore_state: bool,
        /// `AUTHREC(NO)`: its authority records stay.
        keep_authorities: bool,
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
    /// `DISPLAY`.
    Display(Display),
    /// `DISPLAY AUTHREC`.
    DisplayAuthorities(AuthorityQuery),
    /// `DISPLAY ENTAUTH`.
    DisplayRights(RightsQuery),
    /// `START LISTENER`.
    StartListener {
        /// The listener.
        name: String,
    },
    /// `STOP LISTENER`.
    StopListener {
        /// The listener.
        name: String,
    },
    /// `START CHANNEL`.
    StartChannel {
        /// The channel.
        name: ChannelName,
        /// `IGNSTATE(YES)`: that it runs already is no failure.
        ignore_state: bool,
    },
    /// `STOP CHANNEL`.
    StopChannel {
        /// The channel.
        name: ChannelName,
        /// `MODE`.
        mode: StopMode,
        /// `STATUS`.
        status: StopStatus,
        /// `CONNAME`: only instances with this partner address.
        connection_name: Option<String>,
        /// `QMNAME`: only instances with this partner.
        queue_manager: Option<QueueManagerName>,
        /// `IGNSTATE(YES)`: that it is stopped already is no failure.
        ignore_state: bool,
    },
    /// `RESET CHANNEL`.
    ResetChannel {
        /// The channel.
        name: ChannelName,
        /// `SEQNUM`: the number of the next message, 1 to 999 999 999.
        number: u32,
    },
    /// `RESOLVE CHANNEL`.
    ResolveChannel {
        /// The channel.
        name: ChannelName,
        /// `ACTION`.
        action: ResolveAction,
        /// `LUWID`, with `ACTION(COMMIT)` alone: the last batch that the partner has, its `LSTLUWID`. Those behind it are sent
        /// again.
        last_batch: Option<UnitOfWorkId>,
    },
    /// `PING CHANNEL`.
    PingChannel {
        /// The channel.
        name: ChannelName,
        /// `DATALEN`: bytes of test data, 16 to 32 768.
        data_length: u32,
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
    /// `DISPLAY CHLAUTH` with `MATCH(RUNCHECK)`: the record that would decide of a partner.
    CheckChannel {
        /// The channel.
        channel: ChannelName,
        /// The partner.
        check: ChannelCheck,
    },
    /// `REFRESH SECURITY`.
    RefreshSecurity,
    /// `SUSPEND QMGR` and `RESUME QMGR`: whether others are to avoid the queue manager.
    Suspension {
        /// Whether they are.
        suspend: bool,
        /// Where.
        clusters: ClusterNames,
        /// `MODE(FORCE)`: what they send ends too.
        force: bool,
    },
    /// `REFRESH CLUSTER`.
    RefreshCluster,
    /// `RESET CLUSTER ACTION(FORCEREMOVE)`: a queue manager that does not leave a cluster itself is taken out of it.
    RemoveFromCluster {
        /// The cluster.
        cluster: ClusterName,
        /// The queue manager.
        member: MemberName,
        /// `QUEUES(YES)`: its queues are taken out too.
        queues: bool,
    },
    /// `MOVE QLOCAL`: all messages of a queue to another one of the queue manager.
    MoveQueue {
        /// The queue that they are on.
        from: QueueName,
        /// `TOQLOCAL`.
        to: QueueName,
        /// `TYPE(ADD)`: there may be messages on it already.
        add: bool,
    },
    /// `CLEAR QLOCAL`.
    ClearQueue {
        /// The queue.
        name: QueueName,
    },
    /// `CLEAR TOPICSTR`: its retained publication.
    ClearTopic {
        /// The topic string.
        topic: String,
    },
    /// `STOP CONN`: ends a session and backs out its open units of work.
    StopConnection {
        /// The connection id that `DISPLAY CONN` shows.
        id: u64,
    },
    /// `PING QMGR`.
    PingQueueManager,
    /// `END`, `QUIT`, `EXIT`: the script ends here.
    End,
    /// A command of IBM MQ that we do not have. Its form was checked, its attributes were not.
    NotSupported {
        /// Such as `SET CHLAUTH`, or `attribute CLUSTER of QLOCAL`.
        what: String,
    },
}

/// Which authority records `DISPLAY AUTHREC` shows, and what of them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AuthorityQuery {
    /// `PROFILE`: an object, or a pattern.
    pub profile: Option<String>,
    /// `MATCH(EXACT)`: only records of this very profile; otherwise those of every profile that covers the object.
    pub exact: bool,
    /// `OBJTYPE`.
    pub object: Option<AuthorityObject>,
    /// `PRINCIPAL` or `GROUP`.
    pub entity: Option<Entity>,
    /// What is shown besides the profile and the kind of object; empty is everything.
    pub requested: Vec<&'static str>,
}

/// Whose rights to which object `DISPLAY ENTAUTH` shows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RightsQuery {
    /// `OBJTYPE`.
    pub object: AuthorityObject,
    /// `OBJNAME`; blank for the queue manager.
    pub name: String,
    /// `PRINCIPAL`, `GROUP`: a user, and groups that it is in. IBM MQ takes one of them.
    pub entities: Vec<Entity>,
}

/// A partner that may ask for a channel one day.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ChannelCheck {
    /// `ADDRESS`: where it comes from.
    pub address: String,
    /// `CLNTUSER`: an application of this user; blank for a queue manager.
    pub client_user: String,
    /// `QMNAME`: this queue manager; blank for an application.
    pub queue_manager: String,
    /// `SSLPEER`: the subject of its certificate; blank for none.
    pub peer_name: String,
    /// `SSLCERTI`: the issuer of its certificate.
    pub issuer_name: String,
}

/// Some clusters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClusterNames {
    /// `CLUSTER`.
    One(ClusterName),
    /// `CLUSNL`: those of a name list.
    List(QueueName),
}

/// A queue manager of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberName {
    /// `QMNAME`.
    Name(QueueManagerName),
    /// `QMID`, as `DISPLAY CLUSQMGR` shows it.
    Id(String),
}

/// What becomes of batches in doubt. `ACTION`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ResolveAction {
    /// `COMMIT`: the partner has them, they leave the transmission queue.
    Commit,
    /// `BACKOUT`: the partner has them not, they are sent again.
    Backout,
}
word_enum!(pub ResolveAction: "COMMIT" = Commit, "BACKOUT" = Backout);

/// `DISPLAY`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Display {
    /// What is displayed.
    pub noun: DisplayNoun,
    /// Which of them; `*` where the noun takes no name.
    pub name: Pattern,
    /// `WHERE`.
    pub filter: Option<Filter>,
    /// Which attributes.
    pub requested: Requested,
    /// `CONNAME(...)` of `DISPLAY CHSTATUS`: instances of this partner address only.
    pub connection_name: Option<String>,
    /// `XMITQ(...)` of `DISPLAY CHSTATUS`: instances of this transmission queue only.
    pub transmission_queue: Option<String>,
    /// Attributes of IBM MQ that were asked for and are not here; the answer says so.
    pub missing: Vec<String>,
}

impl Display {
    /// Shows all attributes of what `name` matches.
    pub(crate) const fn all_of(noun: DisplayNoun, name: Pattern) -> Self {
        Self {
            noun,
            name,
            filter: None,
            requested: Requested::All,
            connection_name: None,
            transmission_queue: None,
            missing: Vec::new(),
        }
    }
}

/// What `DISPLAY` is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DisplayNoun {
    /// `QUEUE`, `QLOCAL`, `QREMOTE`, `QALIAS`: of one kind, or of any.
    Queue {
        /// The noun or `TYPE`.
        kind: Option<ObjectKind>,
    },
    /// `QCLUSTER`, or `QUEUE` with `CLUSINFO`: the queues of clusters.
    ClusterQueue {
        /// `CLUSINFO`: those of the queue manager too.
        own: bool,
    },
    /// `CLUSQMGR`.
    ClusterQueueManager,
    /// `CHANNEL`.
    Channel {
        /// `CHLTYPE`.
        kind: Option<ObjectKind>,
    },
    /// `PROCESS`.
    Process,
    /// `REDELIVERY`.
    Redelivery {
        /// `EFFECTIVE`: what all policies together say of one queue; its name is what is displayed.
        effective: bool,
    },
    /// `DLQRULE`.
    DeadLetterRule,
    /// `QMGR`.
    QueueManager,
    /// `CHLAUTH`.
    ChannelRule {
        /// `TYPE`.
        rule_type: Option<ChannelRuleType>,
    },
    /// A kind of object that is kept and shown.
    Kept {
        /// The noun.
        kind: KeptKind,
        /// Those of this type only, such as `AUTHTYPE(IDPWOS)`.
        of_type: Option<&'static str>,
    },
    /// `QSTATUS`.
    QueueStatus,
    /// `QSTATUS` with `TYPE(HANDLE)`: who has the queue open.
    QueueHandles,
    /// `CHSTATUS`.
    ChannelStatus {
        /// Which form.
        view: StatusView,
    },
    /// `QMSTATUS`.
    QueueManagerStatus,
    /// `CONN`: the name is the id of a connection.
    Connection,
    /// `CONN` with `TYPE(HANDLE)`: what the connection has open.
    ConnectionHandles,
    /// `LSSTATUS`.
    ListenerStatus,
    /// `TPSTATUS`: the name is a topic string, perhaps with wildcards.
    TopicStatus {
        /// `TYPE`.
        view: TopicView,
    },
    /// `SBSTATUS`.
    SubscriptionStatus,
    /// `APSTATUS`: an asterisk anywhere in the name stands for any characters.
    ApplicationStatus {
        /// `TYPE`.
        view: ApplicationView,
    },
}

/// What `DISPLAY APSTATUS` shows. `TYPE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ApplicationView {
    /// `APPL`: each application in the whole uniform cluster.
    Application,
    /// `QMGR`: each application on each member.
    QueueManager,
    /// `LOCAL`: each session with this queue manager.
    Local,
    /// `HOME`: the names that one member serves. IBM MQ has no such type.
    Home,
}
word_enum!(pub ApplicationView: "APPL" = Application, "QMGR" = QueueManager, "LOCAL" = Local, "HOME" = Home);

/// What `DISPLAY TPSTATUS` shows of topics. `TYPE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TopicView {
    /// `TOPIC`: what holds there.
    Topic,
    /// `SUB`: who subscribes.
    Subscriptions,
    /// `PUB`: who has it open to publish.
    Publishers,
}
word_enum!(pub TopicView: "TOPIC" = Topic, "SUB" = Subscriptions, "PUB" = Publishers);

/// The forms of `DISPLAY CHSTATUS`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum StatusView {
    /// `CURRENT`: what runs.
    Current,
    /// `SAVED`: what is stored.
    Saved,
    /// `SHORT`: the state of what runs, and no more.
    Short,
}
word_enum!(pub StatusView: "CURRENT" = Current, "SAVED" = Saved, "SHORT" = Short);

/// Which attributes `DISPLAY` shows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Requested {
    /// None was named: all for one object by its full name, the key ones for several.
    Unsaid,
    /// `ALL`.
    All,
    /// These keywords, in their order.
    These(Vec<String>),
}

/// A name, or the beginning of names: `ABC*`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Pattern {
    /// This name.
    Exact(String),
    /// Names that begin so; an empty beginning is every name.
    Prefix(String),
}

impl Pattern {
    /// Reads a name or a generic name.
    #[must_use]
    pub fn new(text: &str) -> Self {
        let text = text.trim_end_matches(' ');
        match text.strip_suffix('*') {
            Some(prefix) => Self::Prefix(prefix.to_owned()),
            None => Self::Exact(text.to_owned()),
        }
    }

    /// Whether `text` is meant.
    #[must_use]
    pub fn matches(&self, text: &str) -> bool {
        match self {
            Self::Exact(name) => QueueName::are_same(text, name),
            Self::Prefix(prefix) => text.starts_with(prefix.as_str()),
        }
    }

    /// Whether it may mean more than one.
    #[must_use]
    pub const fn is_generic(&self) -> bool {
        match self {
            Self::Exact(_) => false,
            Self::Prefix(_) => true,
        }
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exact(name) => f.write_str(name),
            Self::Prefix(prefix) => write!(f, "{prefix}*"),
        }
    }
}

/// `WHERE(keyword operator value)`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Filter {
    /// The attribute.
    pub keyword: String,
    /// How it is compared.
    pub operator: Operator,
    /// With what.
    pub value: FilterValue,
}

/// How an attribute is compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Operator {
    /// `LT`.
    Less,
    /// `GT`.
    Greater,
    /// `LE`.
    LessOrEqual,
    /// `GE`.
    GreaterOrEqual,
    /// `EQ`.
    Equal,
    /// `NE`.
    NotEqual,
    /// `LK`: like a generic value.
    Like,
    /// `NL`: not like a generic value.
    NotLike,
    /// `CT`: a list contains the value.
    Contains,
    /// `EX`: a list does not contain the value.
    Excludes,
    /// `CTG`: a list contains an item like the generic value.
    ContainsLike,
    /// `EXG`: a list contains no item like the generic value.
    ExcludesLike,
}
word_enum!(pub Operator: "LT" = Less, "GT" = Greater, "LE" = LessOrEqual, "GE" = GreaterOrEqual, "EQ" = Equal, "NE" = NotEqual,
    "LK" = Like, "NL" = NotLike, "CT" = Contains, "EX" = Excludes, "CTG" = ContainsLike, "EXG" = ExcludesLike);

/// What an attribute is compared with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FilterValue {
    /// A number.
    Number(u64),
    /// Text, or the beginning of texts for `LK` and `NL`.
    Text(String),
}

impl Statement {
    /// Whether it is a `DELETE` whose `IGNSTATE(YES)` makes this reason a success.
    #[must_use]
    pub const fn ignores(&self, reason: ReasonCode) -> bool {
        matches!(
            self,
            Self::Delete {
                ignore_state: true,
                ..
            }
        ) && matches!(
            reason,
            ReasonCode::UNKNOWN_OBJECT_NAME | mqrccf::CHANNEL_NOT_FOUND
        )
    }

    /// The attributes of a `DEFINE` or an `ALTER`, with the kind of their object; `None` is the queue manager.
    #[must_use]
    pub const fn attributes(&self) -> Option<(Option<ObjectKind>, &Attributes)> {
        if let Self::Define {
            kind, attributes, ..
        }
        | Self::Alter {
            kind, attributes, ..
        } = self
        {
            Some((Some(*kind), attributes))
        } else if let Self::AlterQueueManager { attributes, .. } = self {
            Some((None, attributes))
        } else {
            None
        }
    }

    /// The change of the definitions that it asks for; `None` if it asks for none.
    #[must_use]
    pub fn action(&self) -> Option<Action> {
        match self.clone() {
            Self::Define {
                kind,
                name,
                attributes,
                like,
                replace,
            } => Some(Action::Define {
                kind,
                name,
                attributes,
                like,
                replace,
            }),
            Self::Alter {
                kind,
                name,
                attributes,
                force: _,
            } => Some(Action::Alter {
                kind,
                name,
                attributes,
            }),
            Self::AlterQueueManager {
                attributes,
                force: _,
            } => Some(Action::AlterQueueManager { attributes }),
            Self::Delete {
                kind,
                name,
                purge: _,
                ignore_state: _,
                keep_authorities,
            } => Some(if keep_authorities {
                Action::DeleteAlone { kind, name }
            } else {
                Action::Delete { kind, name }
            }),
            Self::ChangeAuthorities {
                profile,
                entities,
                change,
            } => Some(Action::ChangeAuthorities {
                profile,
                entities,
                change,
            }),
            Self::SetChannelRule {
                profile,
                rule_type,
                attributes,
                change,
            } => Some(Action::SetChannelRule {
                profile,
                rule_type,
                attributes,
                change,
            }),
            Self::Display(_)
            | Self::DisplayAuthorities(_)
            | Self::DisplayRights(_)
            | Self::StartListener { .. }
            | Self::StopListener { .. }
            | Self::CheckChannel { .. }
            | Self::RefreshSecurity
            | Self::Suspension { .. }
            | Self::RefreshCluster
            | Self::RemoveFromCluster { .. }
            | Self::StartChannel { .. }
            | Self::StopChannel { .. }
            | Self::ResetChannel { .. }
            | Self::ResolveChannel { .. }
            | Self::PingChannel { .. }
            | Self::ClearQueue { .. }
            | Self::MoveQueue { .. }
            | Self::ClearTopic { .. }
            | Self::StopConnection { .. }
            | Self::PingQueueManager
            | Self::End
            | Self::NotSupported { .. } => None,
        }
    }
}

/// The words by which commands may set attributes: keywords, synonyms, and the opposites of flags.
pub(crate) fn settable_words<'a>(
    specs: impl IntoIterator<Item = &'a AttributeSpec>,
) -> Vec<&'static str> {
    specs
        .into_iter()
        .filter(|s| s.settable)
        .flat_map(|s| core::iter::once(s.keyword).chain(s.synonyms.iter().copied()))
        .collect()
}

impl DisplayNoun {
    /// Whether it shows the sessions of applications.
    #[must_use]
    pub const fn is_of_connections(self) -> bool {
        matches!(
            self,
            Self::Connection | Self::ConnectionHandles | Self::ApplicationStatus { .. }
        )
    }

    /// Whether there is one of it, which has no name in the command.
    #[must_use]
    pub const fn is_nameless(self) -> bool {
        matches!(self, Self::QueueManager | Self::QueueManagerStatus)
    }
}
