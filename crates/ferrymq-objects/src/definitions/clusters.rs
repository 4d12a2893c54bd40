//! Derives from all definitions what one queue manager knows of its clusters, and what takes it out of one.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrymq_types::{AttributeValue, ChannelName, ClusterName, QueueManagerName, QueueName};

use super::Definitions;
use crate::attribute::Attributes;
use crate::channel;
use crate::channel::{Channel, SenderChannel};
use crate::clusters::{ClusterMember, ClusterQueue, Clusters};
use crate::command::Action;
use crate::kept;
use crate::kind::{KeptKind, ObjectKind};
use crate::queue;
use crate::queue::{Queue, Usage, as_local};
use crate::queue_manager;
use crate::queue_manager::{QueueManager, UNICLUS, changed_keys};
use crate::topic::topics_named;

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
pub(super) fn memberships(of: &QueueManager) -> impl Iterator<Item = (&Channel, ClusterName)> {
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

    let [mine, theirs] = [me, other].map(|it| it.attributes.uniform_cluster());
    ClusterMember {
        queue_manager: other.attributes.name.clone(),
        id_text: other.attributes.id_text(),
        created: other.attributes.created,
        is_outsider: mine.is_some() && mine != theirs,
        is_local: me.attributes.name == other.attributes.name,
        channel: Arc::new(sender_to(receiver)),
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
    let is_transmission_queue = as_local(queue).is_some_and(|q| q.usage == Usage::Transmission);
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

impl QueueManager {
    /// What takes it out of a cluster: its cluster receivers name the cluster no more, and with `queues` its queues neither. Nothing if it is
    /// not in it.
    ///
    /// # Errors
    /// The name list through which one of them names the cluster: it may stand for other clusters, and for other objects.
    pub fn leaving(&self, cluster: &ClusterName, queues: bool) -> Result<Vec<Action>, String> {
        if self.attributes.uniform_cluster().as_ref() == Some(cluster) {
            let attributes = [(UNICLUS, AttributeValue::text(""))];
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
}
