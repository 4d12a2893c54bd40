//! A queue manager: its own attributes and the objects that it owns.

pub(crate) mod attributes;
pub(crate) mod backout_sources;
mod covering;
pub(crate) mod replicas;

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use ferrymq_types::{
    AttributeValue, ChannelName, ClusterName, MESSAGE_LENGTH_DEFAULT, ObjectName, ProcessName,
    QueueManagerId, QueueManagerName, QueueName, Timestamp, UNIT_OF_WORK_MESSAGES_DEFAULT,
};
use imbl::ordmap::DiffItem;

use self::backout_sources::Referrers;
use self::replicas::REPLICAS;
use crate::attribute::Attributes;
use crate::authority_record::{AuthorityChecks, AuthorityProfile, AuthorityRecords};
use crate::channel::{Channel, SenderChannel};
use crate::channel_rule::ChannelRule;
use crate::clusters::{ClusterMember, Clusters};
use crate::dead_letter_rule::DeadLetterRule;
use crate::events::{INTERVAL_DEFAULT, QueueManagerEvents};
use crate::kept::{KeptName, KeptObject};
use crate::kind::KeptKind;
use crate::last_change::{DefinitionKey, LastChange};
use crate::policy::RedeliveryPolicy;
use crate::policy::pattern::RedeliveryPattern;
use crate::process::Process;
use crate::queue::{LocalQueue, Queue, Usage};
use crate::table::codec::Enabled;
use crate::table::{Tabled, mqsc_date, mqsc_time};

pub(crate) use attributes::keys;

/// What `DISPLAY QMGR` shows and `ALTER QMGR` changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueManagerAttributes {
    /// `QMNAME`.
    pub name: QueueManagerName,
    /// `QMID` as bytes: made once, when the queue manager is created.
    pub id: QueueManagerId,
    /// `DESCR`, at most 64 characters.
    pub description: String,
    /// `DEADQ`: the dead-letter queue.
    pub dead_letter_queue_name: Option<QueueName>,
    /// `DEFXMITQ`: where messages for unknown queue managers go.
    pub default_transmission_queue: Option<QueueName>,
    /// `MAXMSGL`, bytes. Default 4194304.
    pub max_message_length: u32,
    /// `MAXPROPL`, bytes of the names and values of a message's properties; `None` is `NOLIMIT`, the default.
    pub max_properties_length: Option<u32>,
    /// `MAXUMSGS`, messages of one unit of work. Default 10000.
    pub max_uncommitted_messages: u32,
    /// `MAXHANDS`, handles of one connection. Default 4096; 256 if release 0.2.0 or an earlier one created it.
    pub max_handles: u32,
    /// `TRIGINT`, in milliseconds in MQSC: how long after a trigger message of `TRIGTYPE(FIRST)` another message triggers
    /// again. Default 999999999.
    pub trigger_interval: Duration,
    /// `MARKINT`, in milliseconds in MQSC: how long a message stays marked for co-operating browses; `None` is `NOLIMIT`. Default
    /// 5000.
    pub mark_interval: Option<Duration>,
    /// `CHLAUTH`: whether channel authentication records are looked at. Default `ENABLED`.
    pub channel_authentication: Enabled,
    /// `AUTHREC`: whether authority records decide what users may do. Default `AUTO`.
    pub authority_checks: AuthorityChecks,
    /// Clusters in which others are to avoid this queue manager: `SUSPEND QMGR`, `RESUME QMGR`.
    pub suspended: BTreeSet<ClusterName>,
    /// Which events are reported.
    pub events: QueueManagerEvents,
    /// The attributes without a field of their own, where they differ from the default.
    pub kept: Attributes,
    /// `CRDATE`, `CRTIME`.
    pub created: Timestamp,
    /// `ALTDATE`, `ALTTIME`.
    pub altered: Timestamp,
}

/// The keyword of the queue manager attribute that names its uniform cluster.
pub const UNICLUS: &str = "UNICLUS";

/// Default of `MAXHANDS`.
const HANDLES_DEFAULT: u32 = 256;

/// Default of `MARKINT`.
const MARK_INTERVAL_DEFAULT: Duration = Duration::from_secs(5);

impl QueueManagerAttributes {
    /// A queue manager with IBM MQ's defaults.
    #[must_use]
    pub const fn with_defaults(
        name: QueueManagerName,
        id: QueueManagerId,
        created: Timestamp,
    ) -> Self {
        Self {
            name,
            id,
            description: String::new(),
            dead_letter_queue_name: None,
            default_transmission_queue: None,
            max_message_length: MESSAGE_LENGTH_DEFAULT,
            max_properties_length: None,
            max_uncommitted_messages: UNIT_OF_WORK_MESSAGES_DEFAULT,
            max_handles: HANDLES_DEFAULT,
            trigger_interval: INTERVAL_DEFAULT,
            mark_interval: Some(MARK_INTERVAL_DEFAULT),
            channel_authentication: Enabled::Yes,
            authority_checks: AuthorityChecks::Automatic,
            suspended: BTreeSet::new(),
            events: QueueManagerEvents::DEFAULT,
            kept: Attributes::new(),
            created,
            altered: created,
        }
    }

    /// `UNICLUS`, unless it is blank.
    #[must_use]
    pub fn uniform_cluster(&self) -> Option<ClusterName> {
        ClusterName::new(keys::UNICLUS.get(&self.kept)?.as_str()?).ok()
    }

    /// `CERTLABL`, unless it is blank.
    #[must_use]
    pub fn certificate_label(&self) -> Option<&str> {
        keys::CERTLABL.get(&self.kept)?.as_str()
    }

    /// `SUBDLQ(TOPIC)`: the individual dead-letter and expiry queues of a subscription are named after its topic string alone.
    #[must_use]
    pub fn names_dead_letters_by_topic(&self) -> bool {
        keys::SUBDLQ.text(&self.kept) == "TOPIC"
    }

    /// `CHLEV`: whether a channel event is reported. `EXCEPTION` reports only those with `is_exception`.
    #[must_use]
    pub fn reports_channel_event(&self, is_exception: bool) -> bool {
        match keys::CHLEV.text(&self.kept) {
            "ENABLED" => true,
            "EXCEPTION" => is_exception,
            _ => false,
        }
    }

    /// `QMID` as shown: the name, and date and time of the creation.
    #[must_use]
    pub fn id_text(&self) -> String {
        format!(
            "{}_{}_{}",
            self.name,
            mqsc_date(self.created),
            mqsc_time(self.created)
        )
    }

    /// What commands can set, with its values.
    #[must_use]
    pub fn settings(&self) -> Attributes {
        // Without a blank `REPLICAS` or `UNICLUS`, its export also applies to a replicated queue manager or a member.
        self.settable()
            .filter(|(keyword, _)| *keyword != UNICLUS || self.uniform_cluster().is_some())
            .filter(|(keyword, _)| *keyword != REPLICAS || self.is_replicated())
            .collect()
    }

    /// What `DISPLAY QMGR` shows besides the name, alphabetically.
    #[must_use]
    pub fn displayed(&self) -> Vec<(&'static str, AttributeValue)> {
        self.all()
    }
}

/// Objects by name. A copy shares what did not change since, and costs next to nothing.
pub type ObjectMap<K, V> = imbl::OrdMap<K, V>;

/// The keys whose values differ between two versions of a map. The parts that they share are skipped.
pub fn changed_keys<'a, K: Ord, V: PartialEq>(
    before: &'a ObjectMap<K, V>,
    after: &'a ObjectMap<K, V>,
) -> impl Iterator<Item = &'a K> {
    before.diff(after).map(|item| match item {
        DiffItem::Add(key, _)
        | DiffItem::Remove(key, _)
        | DiffItem::Update { new: (key, _), .. } => key,
    })
}

/// A queue manager and its objects, as of one applied command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueManager {
    /// Its attributes.
    pub attributes: QueueManagerAttributes,
    /// Its queues of all kinds.
    pub queues: ObjectMap<QueueName, Queue>,
    /// Its channels of all types.
    pub channels: ObjectMap<ChannelName, Channel>,
    /// Its processes.
    pub processes: ObjectMap<ProcessName, Process>,
    /// Its channel authentication records, by profile. No profile has none.
    pub channel_rules: ObjectMap<String, Vec<ChannelRule>>,
    /// Its redelivery policies.
    pub redelivery: ObjectMap<RedeliveryPattern, RedeliveryPolicy>,
    /// Its rules for dead messages.
    pub dead_letter_rules: ObjectMap<ObjectName, DeadLetterRule>,
    /// Its topics, subscriptions, namelists and other objects of a [`crate::KeptKind`].
    pub kept: ObjectMap<KeptName, KeptObject>,
    /// Its authority records. No profile has none.
    pub authorities: ObjectMap<AuthorityProfile, AuthorityRecords>,
    /// Who changed each definition last, since the cluster notes it.
    pub changes: ObjectMap<DefinitionKey, LastChange>,
    /// What it knows of others in its clusters. It is in no definition: [`crate::Definitions::known_by`] makes it from all of them.
    pub clusters: Arc<Clusters>,
    /// The node that hosts it.
    pub node: u64,
    /// The index of [`Self::backout_sources`].
    pub referrers: Referrers,
}

impl QueueManager {
    /// A queue manager without objects.
    pub(crate) fn empty(attributes: QueueManagerAttributes, node: u64) -> Self {
        Self {
            attributes,
            queues: ObjectMap::new(),
            channels: ObjectMap::new(),
            processes: ObjectMap::new(),
            channel_rules: ObjectMap::new(),
            redelivery: ObjectMap::new(),
            dead_letter_rules: ObjectMap::new(),
            kept: ObjectMap::new(),
            authorities: ObjectMap::new(),
            changes: ObjectMap::new(),
            clusters: Arc::default(),
            node,
            referrers: Referrers::default(),
        }
    }

    /// What a local queue is for, as it is treated: one that `DEADQ` names is a dead-letter queue while it is named, whatever its
    /// `USAGE` says.
    #[must_use]
    pub fn usage_of(&self, queue: &LocalQueue) -> Usage {
        if self.attributes.dead_letter_queue_name.as_ref() == Some(&queue.base.name)
            && !queue.usage.is_last()
        {
            Usage::DeadLetter
        } else {
            queue.usage
        }
    }

    /// The name as the queue's definition has it, if that knows the application's form.
    #[must_use]
    pub fn full_name<'a>(&'a self, name: &'a QueueName) -> &'a QueueName {
        let defined = self.queues.get(name).map(|queue| &queue.base().name);
        defined
            .filter(|defined| defined.has_two_forms())
            .unwrap_or(name)
    }

    /// The queue that has this name, and not another name with the same hash.
    #[must_use]
    pub fn queue(&self, name: &QueueName) -> Option<&Queue> {
        let found = self.queues.get(name)?;
        (!name.collides_with(&found.base().name)).then_some(found)
    }

    /// The queues whose definitions are not what they were, with both versions. Costs what changed, not what there is.
    pub fn queues_changed_since<'a>(
        &'a self,
        before: &'a Self,
    ) -> impl Iterator<Item = (&'a QueueName, Option<&'a Queue>, Option<&'a Queue>)> {
        before.queues.diff(&self.queues).map(|item| match item {
            DiffItem::Add(name, new) => (name, None, Some(new)),
            DiffItem::Update {
                old: (_, old),
                new: (name, new),
            } => (name, Some(old), Some(new)),
            DiffItem::Remove(name, old) => (name, Some(old), None),
        })
    }

    /// The redelivery policies in an order in which they can be defined one after the other.
    #[must_use]
    pub fn redelivery_in_order(&self) -> Vec<&RedeliveryPolicy> {
        let mut policies: Vec<_> = self.redelivery.values().collect();
        policies.sort_by(|a, b| a.pattern.definition_order(&b.pattern));
        policies
    }

    /// Its definitions with what it knows of others in its clusters. One that knows of none is the same.
    #[must_use]
    pub fn knowing(self: &Arc<Self>, clusters: Clusters) -> Arc<Self> {
        let mut knowing = Arc::clone(self);
        if *self.clusters != clusters {
            Arc::make_mut(&mut knowing).clusters = Arc::new(clusters);
        }
        knowing
    }

    /// The names of a name list; `None` if there is none of this name.
    #[must_use]
    pub fn name_list(&self, list: &str) -> Option<&[String]> {
        let list = KeptName::new(KeptKind::NameList, list).ok()?;
        Some(self.kept.get(&list)?.names())
    }

    /// Whether a channel of this name is defined, or leads to another queue manager of a cluster.
    #[must_use]
    pub fn has_channel(&self, name: &ChannelName) -> bool {
        self.channels.contains_key(name) || self.clusters.senders.contains_key(name)
    }

    /// Every channel that sends: those that are defined, and those that lead to others of its clusters. A definition of a cluster sender
    /// runs as what the receiver says.
    pub fn senders(&self) -> impl Iterator<Item = &SenderChannel> {
        let defined = self.channels.values().filter_map(Channel::sending);
        defined.chain(self.clusters.senders.values().map(Arc::as_ref))
    }

    /// The channel of this name that sends, as [`QueueManager::senders`] has it.
    #[must_use]
    pub fn sender(&self, name: &ChannelName) -> Option<&SenderChannel> {
        let defined = self.channels.get(name).and_then(Channel::sending);
        defined.or_else(|| self.clusters.senders.get(name).map(Arc::as_ref))
    }

    /// The other members of its uniform cluster that have a cluster receiver, by name.
    pub fn uniform_peers(&self) -> impl Iterator<Item = &Arc<ClusterMember>> {
        let cluster = self.attributes.uniform_cluster();
        self.clusters.members.iter().filter(move |member| {
            !member.is_local && Some(&member.cluster) == cluster.as_ref() && !member.is_outsider
        })
    }

    /// Whether `name` is one of the [`Self::uniform_peers`].
    #[must_use]
    pub fn is_uniform_peer(&self, name: &QueueManagerName) -> bool {
        self.uniform_peers().any(|it| it.queue_manager == *name)
    }
}
