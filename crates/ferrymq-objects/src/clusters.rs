//! Clusters of queue managers: who is in them, and which queues their members let each other know.
//!
//! A queue manager is in a cluster when it has a cluster-receiver channel for it. Every node has all definitions, so that there are no
//! repositories: what one queue manager knows of the others is computed from the definitions of all.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ferrymq_types::{
    AttributeValue, ChannelName, ClusterName, QueueManagerName, QueueName, Timestamp,
    topic_and_above,
};

use crate::attribute::{AttributeError, AttributeProblem};
use crate::queue::local;
use crate::topic::topics_named;
use crate::{
    Action, Attributes, Channel, Definitions, KeptKind, KeptName, ObjectKind, Queue, QueueManager,
    SenderChannel, Usage, changed_keys, channel, kept, queue, queue_manager,
};

/// How many clusters one command, one name list or one queue manager's `SUSPEND` names at most.
///
/// Source: IBM MQ, "DEFINE NAMELIST".
pub(crate) const CLUSTERS_MAX: usize = 256;

/// When the queue manager is chosen that a message for a cluster queue goes to. `DEFBIND`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum Binding {
    /// `OPEN`: once, when the queue is opened.
    #[default]
    Open,
    /// `NOTFIXED`: for each message, and again as long as it has not left.
    NotFixed,
    /// `GROUP`: once for each group of messages.
    Group,
}

/// A queue manager in a cluster, as its cluster-receiver channel says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterMember {
    /// The cluster.
    pub cluster: ClusterName,
    /// Its name.
    pub queue_manager: QueueManagerName,
    /// `QMID` as shown.
    pub id_text: String,
    /// Whether it is the queue manager itself that asks.
    pub is_local: bool,
    /// The channel that leads to it: what its receiver says, with a transmission queue of its own.
    pub channel: Arc<SenderChannel>,
    /// Whether a cluster sender of the channel's name is defined here too.
    pub is_defined: bool,
    /// `CLWLRANK`. Default 0.
    pub rank: u32,
    /// `CLWLPRTY`. Default 0.
    pub priority: u32,
    /// `CLWLWGHT`. Default 50.
    pub weight: u32,
    /// `NETPRTY`. Default 0.
    pub network_priority: u32,
    /// Whether the others are to avoid it.
    pub is_suspended: bool,
}

impl ClusterMember {
    /// Whether it was created in a later second than `time`.
    #[must_use]
    pub fn is_created_after(&self, time: Timestamp) -> bool {
        self.id_text > crate::QueueManagerAttributes::id_text_at(&self.queue_manager, time)
    }

    /// The name of the channel that leads to it. No other queue manager's receiver has it.
    #[must_use]
    pub fn channel_name(&self) -> &ChannelName {
        &self.channel.base.name
    }
}

/// A queue of a cluster at one of its members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterQueue {
    /// Where it is.
    pub member: Arc<ClusterMember>,
    /// What it is there.
    pub definition: Arc<Queue>,
    /// `CLWLRANK`. Default 0.
    pub rank: u32,
    /// `CLWLPRTY`. Default 0.
    pub priority: u32,
    /// Of the asking queue manager's own: whether its applications are served by it alone while it can be put to. `CLWLUSEQ`.
    pub is_preferred: bool,
}

/// What a queue manager knows of the clusters that it is in.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Clusters {
    /// Their members, itself included, by cluster and name. One with several receivers is there several times.
    pub members: Vec<Arc<ClusterMember>>,
    /// Their queues, with every place where one is.
    pub queues: BTreeMap<QueueName, Vec<ClusterQueue>>,
    /// The ways to each of the others.
    pub ways: BTreeMap<QueueManagerName, Vec<Arc<ClusterMember>>>,
    /// The cluster-sender channels that lead to the others.
    pub senders: BTreeMap<ChannelName, Arc<SenderChannel>>,
    /// `CLWLMRUC`: how many of several channels messages go through, those that were used last; `None`, the default, is all.
    pub channels_max: Option<usize>,
    /// The topic strings that TOPIC objects of any of them name, with the clusters whose members hear of what is published there and below.
    pub topics: BTreeMap<String, BTreeSet<ClusterName>>,
}

impl Clusters {
    /// With the name of a cluster-sender channel, it names that channel's transmission queue.
    ///
    /// Source: IBM MQ, "DEFCLXQ".
    pub const TRANSMISSION_QUEUE_PREFIX: &str = "SYSTEM.CLUSTER.TRANSMIT.";

    /// The member that a channel leads to.
    #[must_use]
    pub fn member(&self, channel: &ChannelName) -> Option<&ClusterMember> {
        let mut members = self.members.iter();
        members
            .find(|m| m.channel_name() == channel)
            .map(Arc::as_ref)
    }

    /// The other queue managers that hear of what is published on a topic.
    #[must_use]
    pub fn hear_of(&self, topic: &str) -> BTreeSet<&QueueManagerName> {
        if self.topics.is_empty() {
            return BTreeSet::new();
        }
        let above = topic_and_above(topic).chain([""]);
        let clusters = above.filter_map(|t| self.topics.get(t)).flatten();
        let clusters: BTreeSet<&ClusterName> = clusters.collect();
        let others = self.members.iter().filter(|m| !m.is_local);
        let others = others.filter(|m| clusters.contains(&m.cluster));
        others.map(|m| &m.queue_manager).collect()
    }
}

impl Definitions {
    /// A queue manager's definitions with what it knows of others in its clusters; `None` if there is no such queue manager. One that is
    /// in no cluster is the same as it is here.
    #[must_use]
    pub fn known_by(&self, name: &QueueManagerName) -> Option<Arc<QueueManager>> {
        let found = self.queue_managers.get(name)?;
        Some(found.knowing(self.clusters_of(found)))
    }

    /// The queue manager that has a channel of the name of a new one, if it cannot have both: the name of a cluster receiver is that of
    /// the channels that lead to it, in every queue manager of its cluster.
    pub(crate) fn in_the_way_of(
        &self,
        definer: &QueueManagerName,
        kind: ObjectKind,
        name: &str,
    ) -> Option<&QueueManagerName> {
        if !kind.is_channel() || kind == ObjectKind::ClusterSenderChannel {
            return None;
        }
        let name = ChannelName::new(name).ok()?;
        let mut others = self.queue_managers.iter().filter(|(n, _)| *n != definer);
        let found = others.find(|(_, other)| {
            let channel = other.channels.get(&name).filter(|c| !c.is_template());
            let is_receiver = |kind| kind == ObjectKind::ClusterReceiverChannel;
            let other = channel.map(Channel::kind);
            let other = other.filter(|other| *other != ObjectKind::ClusterSenderChannel);
            other.is_some_and(|other| is_receiver(other) || is_receiver(kind))
        });
        found.map(|(name, _)| name)
    }

    /// Whether [`Self::clusters_of`] is sure to give each queue manager the same as in `before`. It reads only what has changed.
    #[must_use]
    pub fn has_same_clusters(&self, before: &Self) -> bool {
        let (old, new) = (&before.queue_managers, &self.queue_managers);
        old.len() == new.len()
            && old
                .values()
                .zip(new.values())
                .all(|(old, new)| Arc::ptr_eq(old, new) || advertises_the_same(old, new))
    }

    /// What a queue manager knows of the clusters that it is in.
    #[must_use]
    pub fn clusters_of(&self, me: &QueueManager) -> Clusters {
        let mut clusters = Clusters::default();
        let mine: Vec<ClusterName> = memberships(me).map(|(_, cluster)| cluster).collect();
        if mine.is_empty() {
            return clusters;
        }
        let channels_max = queue_manager::keys::CLWLMRUC.get(&me.attributes.kept);
        clusters.channels_max = channels_max.and_then(|n| usize::try_from(n.as_u32()?).ok());
        let uniform = me.attributes.uniform_cluster();
        for other in self.queue_managers.values() {
            let members: Vec<Arc<ClusterMember>> = memberships(other)
                .filter(|(_, cluster)| mine.contains(cluster))
                // An automatic receiver admits only the members of its uniform cluster.
                .filter(|(it, cluster)| {
                    !it.base().is_automatic() || uniform.as_ref() == Some(cluster)
                })
                .map(|(channel, cluster)| Arc::new(member(me, other, channel, cluster)))
                .collect();
            if members.is_empty() {
                continue;
            }
            for queue in other.queues.values() {
                add_queue(&mut clusters.queues, other, queue, &members);
            }
            for (topic, object) in topics_named(other) {
                let cluster = kept::topic::keys::CLUSTER.text(&object.kept);
                let advertised = ClusterName::new(cluster).into_iter();
                let mut shared = advertised
                    .filter(|cluster| members.iter().any(|m| m.cluster == *cluster))
                    .peekable();
                if shared.peek().is_some() {
                    let known = clusters.topics.entry(topic.to_owned()).or_default();
                    known.extend(shared);
                }
            }
            clusters.members.extend(members);
        }
        clusters
            .members
            .sort_by(|a, b| (&a.cluster, &a.queue_manager).cmp(&(&b.cluster, &b.queue_manager)));
        for member in clusters.members.iter().filter(|m| !m.is_local) {
            let (name, channel) = (member.channel_name().clone(), member.channel.clone());
            let ways = clusters.ways.entry(member.queue_manager.clone());
            add_once(ways.or_default(), member.clone(), Arc::as_ref);
            clusters.senders.insert(name, channel);
        }
        clusters
    }
}

/// Covers everything that [`Definitions::clusters_of`] reads.
fn advertises_the_same(old: &QueueManager, new: &QueueManager) -> bool {
    let is_private = |queue: Option<&Queue>| queue.is_none_or(|it| queue_clusters(it) == ["", ""]);
    old.attributes == new.attributes
        && changed_keys(&old.channels, &new.channels).next().is_none()
        && changed_keys(&old.kept, &new.kept)
            .all(|name| !matches!(name.kind(), KeptKind::NameList | KeptKind::Topic))
        && new
            .queues_changed_since(old)
            .all(|(_, old, new)| is_private(old) && is_private(new))
}

/// `CLUSTER` and `CLUSNL` of a queue.
fn queue_clusters(queue: &Queue) -> [&str; 2] {
    [queue::keys::CLUSTER, queue::keys::CLUSNL].map(|key| key.text(&queue.base().kept))
}

/// `CLUSTER` and `CLUSNL` of a channel.
fn channel_clusters(channel: &Channel) -> [&str; 2] {
    [channel::keys::CLUSTER, channel::keys::CLUSNL].map(|key| key.text(&channel.base().kept))
}

/// The clusters that `CLUSTER` and `CLUSNL` of an object name.
fn clusters_named(owner: &QueueManager, [cluster, list]: [&str; 2]) -> Vec<ClusterName> {
    let name = |text: &str| ClusterName::new(text).ok();
    let mut named: Vec<ClusterName> = name(cluster).into_iter().collect();
    for cluster in owner.name_list(list).into_iter().flatten() {
        named.extend(name(cluster).filter(|c| !named.contains(c)));
    }
    named
}

/// The cluster-receiver channels of a queue manager, with each cluster that they are for.
pub(crate) fn memberships(of: &QueueManager) -> impl Iterator<Item = (&Channel, ClusterName)> {
    let receivers = of.channels.values().filter(|c| {
        // Without a connection name it is the default object.
        let is_receiver = c.kind() == ObjectKind::ClusterReceiverChannel;
        is_receiver && c.connection_name().is_some_and(|name| !name.is_empty())
    });
    receivers.flat_map(|c| {
        let clusters = clusters_named(of, channel_clusters(c));
        clusters.into_iter().map(move |cluster| (c, cluster))
    })
}

fn member(
    me: &QueueManager,
    other: &QueueManager,
    receiver: &Channel,
    cluster: ClusterName,
) -> ClusterMember {
    let kept = &receiver.base().kept;
    let defined = me.channels.get(&receiver.base().name);
    let mut sender = sender_to(receiver);
    let [mine, theirs] = [me, other].map(|it| it.attributes.uniform_cluster());
    if mine.is_some() && mine != theirs {
        crate::uniform::mark_outsider(&mut sender.base);
    }
    ClusterMember {
        queue_manager: other.attributes.name.clone(),
        id_text: other.attributes.id_text(),
        is_local: me.attributes.name == other.attributes.name,
        channel: Arc::new(sender),
        is_defined: matches!(defined, Some(Channel::ClusterSender(_))),
        rank: channel::keys::CLWLRANK.number(kept),
        priority: channel::keys::CLWLPRTY.number(kept),
        weight: channel::keys::CLWLWGHT.number(kept),
        network_priority: channel::keys::NETPRTY.number(kept),
        is_suspended: other.attributes.suspended.contains(&cluster),
        cluster,
    }
}

/// The cluster sender that a cluster receiver makes others have.
fn sender_to(receiver: &Channel) -> SenderChannel {
    let name = &receiver.base().name;
    let queue = QueueName::new(&format!("{}{name}", Clusters::TRANSMISSION_QUEUE_PREFIX))
        .expect("24 characters and those of a channel's name are a name of at most 44");
    let mut sender = SenderChannel::with_defaults(name.clone(), queue);
    if let Channel::ClusterReceiver(c) = receiver {
        sender = SenderChannel {
            transmission_queue: sender.transmission_queue,
            ..c.sender.clone()
        };
    }
    sender
}

/// Adds a queue at each of the `members`, which are one queue manager, that it is advertised by.
fn add_queue(
    queues: &mut BTreeMap<QueueName, Vec<ClusterQueue>>,
    owner: &QueueManager,
    queue: &Queue,
    members: &[Arc<ClusterMember>],
) {
    let kept = &queue.base().kept;
    let is_transmission_queue = match queue {
        Queue::Local(q) => q.usage == Usage::Transmission,
        Queue::Remote(_) | Queue::Alias(_) | Queue::Model(_) => false,
    };
    // Most queues are in no cluster, and transmission queues cannot be.
    if kept.is_empty() || is_transmission_queue {
        return;
    }
    let advertised = clusters_named(owner, queue_clusters(queue));
    let mut definition = None;
    for member in members.iter().filter(|m| advertised.contains(&m.cluster)) {
        let definition = definition.get_or_insert_with(|| Arc::new(queue.clone()));
        let found = ClusterQueue {
            member: Arc::clone(member),
            definition: Arc::clone(definition),
            rank: queue::keys::CLWLRANK.number(kept),
            priority: queue::keys::CLWLPRTY.number(kept),
            is_preferred: member.is_local && prefers_local(owner, kept),
        };
        let name = queue.base().name.clone();
        add_once(queues.entry(name).or_default(), found, |q| &q.member);
    }
}

/// Adds a place. A channel for several clusters leads to it once, through one in which it is not suspended if there is one.
fn add_once<T>(places: &mut Vec<T>, new: T, member: impl Fn(&T) -> &ClusterMember) {
    let mut known = places.iter_mut();
    match known.find(|p| member(p).channel_name() == member(&new).channel_name()) {
        None => places.push(new),
        Some(known) if member(known).is_suspended => *known = new,
        Some(_) => {}
    }
}

/// `CLWLUSEQ` of a queue, or that of the queue manager.
fn prefers_local(owner: &QueueManager, kept: &Attributes) -> bool {
    let said = queue::keys::CLWLUSEQ.get(kept);
    let said = said.or_else(|| queue_manager::keys::CLWLUSEQ.get(&owner.attributes.kept));
    said.and_then(|v| v.as_str()) != Some("ANY")
}

impl Queue {
    /// `DEFBIND`.
    #[must_use]
    pub fn default_binding(&self) -> Binding {
        match queue::keys::DEFBIND
            .get(&self.base().kept)
            .and_then(|v| v.as_str())
        {
            Some("NOTFIXED") => Binding::NotFixed,
            Some("GROUP") => Binding::Group,
            Some(_) | None => Binding::Open,
        }
    }
}

impl Queue {
    /// Refuses a transmission queue in a cluster, unless it was there `before`: once nobody minded.
    pub(crate) fn check_clusters(&self, before: Option<&Self>) -> Result<(), AttributeError> {
        let in_cluster = |queue: &Self| {
            let q = local(queue).filter(|q| q.usage == Usage::Transmission)?;
            let mut clusters = [queue::keys::CLUSTER, queue::keys::CLUSNL].into_iter();
            clusters.find_map(|key| key.get(&q.base.kept).map(|_| key.keyword))
        };
        match in_cluster(self) {
            Some(keyword) if before.and_then(in_cluster).is_none() => {
                let problem = AttributeProblem::Value {
                    given: "XMITQ".to_owned(),
                    allowed: format!(
                        "another usage, because {keyword} puts the queue in a cluster"
                    ),
                };
                Err(AttributeError::new("USAGE", problem))
            }
            Some(_) | None => Ok(()),
        }
    }
}

impl QueueManager {
    /// Its definitions with what it knows of others in its clusters. One that knows of none is the same.
    #[must_use]
    pub fn knowing(self: &Arc<Self>, clusters: Clusters) -> Arc<Self> {
        let mut knowing = Arc::clone(self);
        if *self.clusters != clusters {
            Arc::make_mut(&mut knowing).clusters = Arc::new(clusters);
        }
        knowing
    }

    /// What takes it out of a cluster: its cluster receivers name the cluster no more, and with `queues` its queues neither. Nothing if it is
    /// not in it.
    ///
    /// # Errors
    /// The name list through which one of them names the cluster: it may stand for other clusters, and for other objects.
    pub fn leaving(&self, cluster: &ClusterName, queues: bool) -> Result<Vec<Action>, String> {
        if self.attributes.uniform_cluster().as_ref() == Some(cluster) {
            let attributes = [(crate::UNICLUS, AttributeValue::text(""))];
            let attributes = attributes.into_iter().collect();
            return Ok(vec![Action::AlterQueueManager { attributes }]);
        }
        let alter = |kind, name: &str, [direct, list]: [&str; 2]| match clusters_named(
            self,
            [direct, list],
        )
        .contains(cluster)
        {
            false => Ok(None),
            true if direct != cluster.as_str() => Err(list.to_owned()),
            true => Ok(Some(Action::Alter {
                kind,
                name: name.to_owned(),
                attributes: [("CLUSTER", AttributeValue::text(""))]
                    .into_iter()
                    .collect(),
            })),
        };
        let receivers = self
            .channels
            .values()
            .filter(|c| c.kind() == ObjectKind::ClusterReceiverChannel)
            .map(|c| alter(c.kind(), c.base().name.as_str(), channel_clusters(c)));
        let queues = self
            .queues
            .values()
            .filter(|_| queues)
            .map(|q| alter(q.kind(), q.base().name.as_str(), queue_clusters(q)));
        receivers
            .chain(queues)
            .filter_map(Result::transpose)
            .collect()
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
}
