//! Homes: in a uniform cluster, a name that carries a promise is served by exactly one member.

use core::fmt;

use crate::{QueueManagerName, QueueName};

/// A name that has a home.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum HomeKey {
    /// Where the new names of group connections go.
    Default,
    /// A queue with `NOSHARE`, `ORDER(STRICT)` or `ORDERKEY`.
    Queue(QueueName),
    /// Input from any other shared queue. Only its home may read it, so an exclusive open there holds for the cluster.
    Input(QueueName),
    /// A subscription, by the name that `DISPLAY SUB` shows.
    Subscription(String),
    /// A JMS client id.
    ClientId(String),
    /// A new member, until every other one has confirmed that it sends publications there.
    Joining(QueueManagerName),
}

impl HomeKey {
    /// The name without its kind.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Default => "",
            Self::Queue(name) | Self::Input(name) => name.as_str(),
            Self::Subscription(name) | Self::ClientId(name) => name,
            Self::Joining(name) => name.as_str(),
        }
    }

    /// The word for its kind, as it is stored and shown.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Default => "DEFAULT",
            Self::Queue(_) => "QUEUE",
            Self::Input(_) => "INPUT",
            Self::Subscription(_) => "SUB",
            Self::ClientId(_) => "CLIENTID",
            Self::Joining(_) => "JOIN",
        }
    }

    /// The reverse of [`Self::kind`] and [`Self::name`].
    #[must_use]
    pub fn from_parts(kind: &str, name: &str) -> Option<Self> {
        Some(match kind {
            "DEFAULT" => Self::Default,
            "QUEUE" => Self::Queue(QueueName::new(name).ok()?),
            "INPUT" => Self::Input(QueueName::new(name).ok()?),
            "SUB" => Self::Subscription(name.to_owned()),
            "CLIENTID" => Self::ClientId(name.to_owned()),
            "JOIN" => Self::Joining(QueueManagerName::new(name).ok()?),
            _ => return None,
        })
    }
}

impl fmt::Display for HomeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("the default home"),
            Self::Queue(name) => write!(f, "ordered queue {name}"),
            Self::Input(name) => write!(f, "input from queue {name}"),
            Self::Subscription(name) => write!(f, "subscription {name}"),
            Self::ClientId(name) => write!(f, "client id {name}"),
            Self::Joining(name) => write!(f, "the join of member {name}"),
        }
    }
}

/// Whether a home serves its name. Only an active one admits a new use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HomeState {
    /// It does.
    Active,
    /// The other members have yet to confirm that nobody reads the queue there.
    Claiming,
    /// It has yet to confirm that it holds nothing for the name.
    Releasing,
    /// Puts and publications wait until those under way have arrived. Then the name moves to this member.
    Paused(QueueManagerName),
    /// Its messages are being sent to this member.
    Moving(QueueManagerName),
}

impl HomeState {
    /// The word for it, as it is stored and shown.
    #[must_use]
    pub const fn word(&self) -> &'static str {
        match self {
            Self::Active => "ACTIVE",
            Self::Claiming => "CLAIMING",
            Self::Releasing => "RELEASING",
            Self::Paused(_) => "PAUSED",
            Self::Moving(_) => "MOVING",
        }
    }

    /// The reverse of [`Self::word`] and [`Home::successor`].
    #[must_use]
    pub fn from_parts(word: &str, successor: &str) -> Option<Self> {
        Some(match word {
            "ACTIVE" => Self::Active,
            "CLAIMING" => Self::Claiming,
            "RELEASING" => Self::Releasing,
            "PAUSED" => Self::Paused(QueueManagerName::new(successor).ok()?),
            "MOVING" => Self::Moving(QueueManagerName::new(successor).ok()?),
            _ => return None,
        })
    }
}

/// The member that serves a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Home {
    member: QueueManagerName,
    state: HomeState,
    revision: u64,
}

impl Home {
    /// The home that the entry `revision` of the definitions' log has set.
    #[must_use]
    pub const fn new(member: QueueManagerName, state: HomeState, revision: u64) -> Self {
        Self {
            member,
            state,
            revision,
        }
    }

    /// Its queue manager.
    #[must_use]
    pub const fn member(&self) -> &QueueManagerName {
        &self.member
    }

    /// Whether it serves the name.
    #[must_use]
    pub const fn state(&self) -> &HomeState {
        &self.state
    }

    /// The index of its last change in the definitions' log.
    #[must_use]
    pub const fn revision(&self) -> u64 {
        self.revision
    }

    /// Whether `member` may admit a new use of the name.
    #[must_use]
    pub fn is_active_on(&self, member: &QueueManagerName) -> bool {
        self.state == HomeState::Active && self.member == *member
    }

    /// The member to which the name is moving.
    #[must_use]
    pub const fn successor(&self) -> Option<&QueueManagerName> {
        match &self.state {
            HomeState::Paused(to) | HomeState::Moving(to) => Some(to),
            HomeState::Active | HomeState::Claiming | HomeState::Releasing => None,
        }
    }
}

/// A compare-and-set of one home.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HomeChange {
    key: HomeKey,
    expected: u64,
    new: Option<(QueueManagerName, HomeState)>,
}

impl HomeChange {
    /// Sets or removes the home if it has the revision `expected`; 0 stands for no home.
    #[must_use]
    pub const fn new(
        key: HomeKey,
        expected: u64,
        new: Option<(QueueManagerName, HomeState)>,
    ) -> Self {
        Self { key, expected, new }
    }

    /// Sets the home if it is still the one that was `seen`.
    #[must_use]
    pub fn set(
        key: HomeKey,
        seen: Option<&Home>,
        member: QueueManagerName,
        state: HomeState,
    ) -> Self {
        Self::new(key, seen.map_or(0, Home::revision), Some((member, state)))
    }

    /// Removes the home if it is still the one that was `seen`.
    #[must_use]
    pub const fn remove(key: HomeKey, seen: &Home) -> Self {
        Self::new(key, seen.revision, None)
    }

    /// The name.
    #[must_use]
    pub const fn key(&self) -> &HomeKey {
        &self.key
    }

    /// The revision that the home must have.
    #[must_use]
    pub const fn expected(&self) -> u64 {
        self.expected
    }

    /// The home afterwards, if the change is applied at this index of the log.
    #[must_use]
    pub fn result(&self, index: u64) -> Option<Home> {
        let (member, state) = self.new.clone()?;
        Some(Home::new(member, state, index))
    }
}
