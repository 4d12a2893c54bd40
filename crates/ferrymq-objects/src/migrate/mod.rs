//! Command versions and stored forms. The log may hold commands of any earlier version, and every node must make the same of them.
//! See `docs/adr/0005-versions-of-commands.md`.

pub(crate) mod placeholders;
mod queue_names;
mod system_objects;

use ferrymq_types::{AttributeValue, QueueManagerName, Timestamp};

use crate::attribute::Attributes;
use crate::command::{Action, Author, Command, RequestId};
use crate::kind::{KeptKind, ObjectClass, ObjectKind};
use crate::lookup::declaration;
use crate::redelivery::naming::Naming;

pub(crate) use queue_names::{store_names, stored_name};
pub(crate) use system_objects::{defaults_of, new_queue_manager, upgrade};

/// The base topic and the models of subscriptions.
const TOPICS: u32 = 5;
/// The last version that was used without an entry in the log. With it, the first authority record makes records decide.
const AT_FIRST: u32 = 6;
/// Definitions record who changed them.
const AUTHORS: u32 = 7;
/// Client-connection channels, the statistics queue, and checks of dead-letter queues and of transmission queues in clusters.
const DUMPS: u32 = 8;
/// All default objects of IBM MQ, unlimited subscription queues, and cluster receivers without `CONNAME`.
const IBM_DEFAULTS: u32 = 9;
/// `ALTER` creates the queue of retained publications.
const RETAINED: u32 = 10;
/// AMQP channels.
const AMQP: u32 = 11;
/// Queue names that IBM MQ would refuse, shared times of queues, `BATCHWND(32)` and `MAXHANDS(4096)`.
const FULL_NAMES: u32 = 13;
/// The default objects and the base topic have `DEFPSIST(YES)`.
const PERSISTENT_DEFAULTS: u32 = 14;
/// `PUTAUT(PUTTER)`, which the default receivers have.
const PUTTER_CHECKS: u32 = 14;

/// How commands are applied under the enabled command version. All but `allows_sites` are true from [`Command::VERSION_MIN`] on.
#[derive(Clone, Copy)]
pub(crate) struct Rules {
    pub(crate) records_authors: bool,
    /// A new queue cannot have another's dead-letter queue, or be a transmission queue in a cluster.
    pub(crate) checks_queues: bool,
    /// A cluster receiver needs no `CONNAME`.
    pub(crate) allows_blank_receivers: bool,
    pub(crate) creates_retained_queue: bool,
    /// Copies of a shared queue get its times.
    pub(crate) keeps_times: bool,
    pub(crate) naming: Naming,
    /// `REPLICAS` may list the nodes of two sites.
    pub(crate) allows_sites: bool,
}

impl Rules {
    pub(crate) const fn of(version: u32) -> Self {
        Self {
            records_authors: version >= AUTHORS,
            allows_sites: version >= Command::VERSION_OF_SITES,
            checks_queues: version >= DUMPS,
            allows_blank_receivers: version >= IBM_DEFAULTS,
            creates_retained_queue: version >= RETAINED,
            keeps_times: version >= FULL_NAMES,
            naming: if version >= FULL_NAMES {
                Naming::Full
            } else {
                Naming::Mq
            },
        }
    }
}

impl Command {
    /// The newest version that this code writes. It understands every version up to this one.
    pub const VERSION: u32 = 14;

    /// The oldest version with which queue managers run. A cluster with older data enables it first.
    pub const VERSION_MIN: u32 = 13;

    /// The version of a cluster whose log has enabled none yet.
    pub const VERSION_AT_FIRST: u32 = AT_FIRST;

    /// The first version that writes revision 1 of a store: the undo state, refusal and transmission queue of a message, and shared
    /// bodies among saved messages.
    pub const VERSION_OF_STORE_REVISION_1: u32 = 13;

    /// The first version that writes revision 2 of a store: puts, gets and causes in the message log.
    pub const VERSION_OF_STORE_REVISION_2: u32 = 14;

    /// The first version with a second site.
    pub const VERSION_OF_SITES: u32 = 14;

    /// The first version with encrypted messages. They belong to revision 2 of a store.
    pub const VERSION_OF_ENCRYPTION: u32 = 14;

    /// The first version in which `STREAMQ` copies messages.
    pub const VERSION_OF_STREAMING: u32 = 14;

    /// The first version in which names have a home in a uniform cluster.
    pub const VERSION_OF_HOMES: u32 = 13;

    /// The first version with plans: several commands in one entry of the log.
    pub const VERSION_OF_PLANS: u32 = 13;

    /// The first version with uniform clusters, and with queue managers that are moved and deleted by commands.
    pub const VERSION_OF_UNIFORM_CLUSTERS: u32 = 12;

    /// The first version with quotas, and in which `MAXFSIZE` limits a queue.
    pub const VERSION_OF_BYTE_LIMITS: u32 = 14;

    /// The first version with replicated users.
    pub const VERSION_OF_USERS: u32 = 9;

    /// A command with the version of its newest attribute. An operator's needs [`Self::VERSION_MIN`]; a node creates and restores
    /// queue managers before that is enabled.
    #[must_use]
    pub fn new(
        queue_manager: QueueManagerName,
        time: Timestamp,
        request: RequestId,
        author: Option<Author>,
        action: Action,
    ) -> Self {
        let action = action.with_stored_names();
        let class = action.object().map(|(kind, ..)| kind.class());
        let class = class.or_else(|| Some(action.deleted()?.0.class()));
        let lowest = if class == Some(ObjectClass::Kept(KeptKind::Quota)) {
            Self::VERSION_OF_BYTE_LIMITS
        } else {
            author.as_ref().map_or(AT_FIRST, |_| Self::VERSION_MIN)
        };
        let attributes = action.attributes().into_iter();
        let versions = attributes.flat_map(|(kind, all)| {
            all.iter()
                .filter_map(move |(keyword, value)| match (keyword, value.as_str()) {
                    ("PUTAUT", Some("PUTTER")) => Some(PUTTER_CHECKS),
                    _ => Some(declaration(kind, keyword)?.since),
                })
        });
        Self {
            version: versions.fold(lowest, u32::max),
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

    /// The version that it waits for, if `enabled` is too old.
    pub(crate) fn awaited_version(&self, enabled: u32) -> Option<u32> {
        if self.version > enabled {
            return Some(self.version);
        }
        // Release 0.2.0 logged such commands, and then refused them.
        (enabled < FULL_NAMES && self.action.exceeds_mq_limits()).then_some(FULL_NAMES)
    }

    /// The version whose system objects a queue manager gets from this command.
    pub(crate) const fn version_of_objects(&self, enabled: u32) -> u32 {
        if enabled > AT_FIRST {
            enabled
        } else {
            self.version
        }
    }

    /// Whether the authority record that it sets ends `AUTHREC(AUTO)`.
    pub(crate) const fn enables_authority_checks(&self) -> bool {
        self.version >= AT_FIRST
    }
}

impl Action {
    /// Without the attributes that are newer than `version` and have their default, because an export names them all.
    #[must_use]
    pub fn suited_to(mut self, version: u32) -> Self {
        if let Some((kind, attributes)) = self.attributes_mut() {
            attributes.retain(|keyword, value| {
                !ObjectKind::is_default_newer_than(kind, keyword, value, version)
            });
        }
        self
    }

    /// The version whose rules accept a command of an export. A definition may be older than a rule that refuses it now.
    #[must_use]
    pub fn version_of_export(&self) -> u32 {
        if self.exceeds_mq_limits() {
            FULL_NAMES
        } else {
            AT_FIRST
        }
    }
}

impl ObjectKind {
    /// Whether an attribute is newer than a command version, and `value` is its default. Without a kind, it is the queue manager's.
    #[must_use]
    pub fn is_default_newer_than(
        kind: Option<Self>,
        keyword: &str,
        value: &AttributeValue,
        version: u32,
    ) -> bool {
        declaration(kind, keyword)
            .is_some_and(|it| it.since > version && it.default_value().as_ref() == Some(value))
    }

    /// Its word in the log and in snapshots, where an AMQP channel is a server connection with `CHLTYPE(AMQP)`.
    pub(crate) const fn stored_word(self) -> &'static str {
        if let Self::AmqpChannel = self {
            return Self::ServerConnectionChannel.type_word();
        }
        self.type_word()
    }

    /// Gives the attributes of a command or an object their stored form, and returns the word that is stored with them.
    pub fn store(self, attributes: &mut Attributes) -> &'static str {
        if self == Self::AmqpChannel {
            attributes.put(
                "CHLTYPE",
                Some(AttributeValue::Word(self.type_word().to_owned())),
            );
        }
        self.stored_word()
    }

    /// Reverses [`Self::store`].
    pub fn from_stored(word: &str, attributes: &mut Attributes) -> Option<Self> {
        let kind = Self::from_type_word(word)?;
        if kind == Self::ServerConnectionChannel && attributes.get("CHLTYPE").is_some() {
            attributes.put("CHLTYPE", None);
            return Some(Self::AmqpChannel);
        }
        Some(kind)
    }
}
