//! Clusters of queue managers: who is in them, and which queues their members let each other know.
//!
//! A queue manager is in a cluster when it has a cluster-receiver channel for it. Every node has all definitions, so that there are no
//! repositories: what one queue manager knows of the others is computed from the definitions of all.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ferrymq_types::{
    ChannelName, ClusterName, QueueManagerName, QueueName, Timestamp, topic_and_above,
};

use crate::attribute::AttributeError;
use crate::channel::SenderChannel;
use crate::queue::{Queue, Usage, keys, local};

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
    /// When it was created.
    pub created: Timestamp,
    /// Whether it is in the cluster, but not in the asking queue manager's uniform cluster.
    pub is_outsider: bool,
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
        self.created.as_millis() / 1000 > time.as_millis() / 1000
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

impl Queue {
    /// `DEFBIND`.
    #[must_use]
    pub fn default_binding(&self) -> Binding {
        match keys::DEFBIND
            .get(&self.base().kept)
            .and_then(|v| v.as_str())
        {
            Some("NOTFIXED") => Binding::NotFixed,
            Some("GROUP") => Binding::Group,
            Some(_) | None => Binding::Open,
        }
    }

    /// Refuses a transmission queue in a cluster, unless it was there `before`: once nobody minded.
    pub(crate) fn check_clusters(&self, before: Option<&Self>) -> Result<(), AttributeError> {
        let in_cluster = |queue: &Self| {
            let q = local(queue).filter(|q| q.usage == Usage::Transmission)?;
            let mut clusters = [keys::CLUSTER, keys::CLUSNL].into_iter();
            clusters.find_map(|key| key.get(&q.base.kept).map(|_| key.keyword))
        };
        match in_cluster(self) {
            Some(keyword) if before.and_then(in_cluster).is_none() => Err(AttributeError::value(
                "USAGE",
                "XMITQ",
                format!("another usage, because {keyword} puts the queue in a cluster"),
            )),
            Some(_) | None => Ok(()),
        }
    }
}
