//! What the members of a uniform cluster tell each other about their consumers. It is never stored.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ferrymq_selector::{QueuedFields, Selector};
use ferrymq_types::{
    ClusterName, CorrelationId, MessageDescriptor, MessageId, QueueManagerName, QueueName,
};

use super::reading::MatchIds;

/// The consumers of one member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Presence {
    /// Its uniform cluster.
    pub cluster: ClusterName,
    /// The queues that accept messages from other members.
    pub offers: BTreeMap<QueueName, Offer>,
    /// The queues that it needs to empty, because it is suspended. The other members offer them, even without a consumer.
    pub draining: BTreeSet<QueueName>,
    /// The queues that are at their `MAXDEPTH`. The other members refuse puts to them.
    pub full: BTreeSet<QueueName>,
    /// Its disk has no room for persistent messages.
    pub lacks_space: bool,
    /// The queues that may have messages for the gets of other members.
    pub backlogs: Backlogs,
}

impl Presence {
    /// A member without consumers.
    #[must_use]
    pub fn new(cluster: ClusterName) -> Self {
        Self {
            cluster,
            offers: BTreeMap::new(),
            draining: BTreeSet::new(),
            full: BTreeSet::new(),
            lacks_space: false,
            backlogs: Backlogs::default(),
        }
    }
}

/// The queues for which a get on another member should ask before it ends without a message.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Backlogs {
    /// The defined queues that have available messages, or had some lately. Dynamic queues are never listed.
    pub queues: BTreeSet<QueueName>,
    /// There are too many to list, so any queue may have messages.
    pub is_truncated: bool,
    /// The last [`Offer::inquiry`] that has been answered, by queue and asking member.
    pub answers: BTreeMap<(QueueName, QueueManagerName), u64>,
}

/// A queue that accepts messages from other members.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Offer {
    /// Messages that each member may send before `grant` changes.
    pub room: u32,
    /// Changes whenever `room` is granted anew.
    pub grant: u64,
    /// The messages that its consumers ask for.
    pub consumers: BTreeMap<ConsumerFilter, Readiness>,
    /// Those of `consumers` that lack work: whether their gets wait or poll, and how many consumers have the filter.
    pub idle: BTreeMap<ConsumerFilter, (Readiness, u32)>,
    /// Those of `consumers` that get new work last, because their member is suspended.
    pub standby: BTreeSet<ConsumerFilter>,
    /// A get is held until the members with a backlog have answered with this number or a higher one.
    pub inquiry: Option<u64>,
}

/// How soon a consumer would take a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Readiness {
    /// A get found nothing a moment ago, and may be repeated.
    Polling,
    /// A get waits, or an open handle reads the queue.
    Waiting,
}

/// The messages that a consumer asks for. The default is all.
#[derive(Debug, Clone, Default)]
pub struct ConsumerFilter {
    correlation_id: Option<CorrelationId>,
    message_id: Option<MessageId>,
    group_id: Option<CorrelationId>,
    /// With its text, by which filters are compared.
    selector: Option<(Arc<str>, Arc<Selector>)>,
}

impl ConsumerFilter {
    /// Of `ids`, only the message id, the correlation id and the group id count.
    #[must_use]
    pub fn new(ids: MatchIds, selector: Option<Arc<Selector>>) -> Self {
        Self {
            correlation_id: ids.correlation_id,
            message_id: ids.message_id,
            group_id: ids.group_id,
            selector: selector.map(|selector| (selector.to_string().into(), selector)),
        }
    }

    /// The ids that a message must have.
    #[must_use]
    pub fn ids(&self) -> MatchIds {
        MatchIds {
            message_id: self.message_id,
            correlation_id: self.correlation_id,
            group_id: self.group_id,
            ..MatchIds::default()
        }
    }

    /// The text of its selector.
    #[must_use]
    pub fn selector(&self) -> Option<&str> {
        self.selector.as_ref().map(|(text, _)| &**text)
    }

    pub(crate) fn parsed_selector(&self) -> Option<&Selector> {
        self.selector.as_ref().map(|(_, selector)| &**selector)
    }

    pub(crate) const fn has_ids(&self) -> bool {
        self.correlation_id.is_some() || self.message_id.is_some() || self.group_id.is_some()
    }

    pub(crate) const fn is_any(&self) -> bool {
        !self.has_ids() && self.selector.is_none()
    }

    /// Its first id alone. The filters that share it follow the result without a gap.
    pub(crate) fn leading_id(&self) -> Self {
        let lacks_correlation = self.correlation_id.is_none();
        Self {
            correlation_id: self.correlation_id,
            message_id: self.message_id.filter(|_| lacks_correlation),
            group_id: self
                .group_id
                .filter(|_| lacks_correlation && self.message_id.is_none()),
            selector: None,
        }
    }

    /// The values of [`Self::leading_id`] with which a filter by id can match a message.
    pub(crate) fn leading_ids(descriptor: &MessageDescriptor) -> [Self; 3] {
        let mut all = <[Self; 3]>::default();
        all[0].correlation_id = Some(descriptor.correlation_id);
        all[1].message_id = Some(descriptor.message_id);
        all[2].group_id = Some(descriptor.group_id);
        all
    }

    pub(crate) fn matches(&self, message: &QueuedFields<'_>) -> bool {
        let (descriptor, selector) = (message.descriptor(), self.selector.as_ref());
        (self.message_id).is_none_or(|id| id == descriptor.message_id)
            && (self.correlation_id).is_none_or(|id| id == descriptor.correlation_id)
            && (self.group_id).is_none_or(|id| id == descriptor.group_id)
            && selector.is_none_or(|(_, selector)| selector.matches(message))
    }

    fn key(&self) -> impl Ord {
        (
            self.correlation_id,
            self.message_id,
            self.group_id,
            self.selector(),
        )
    }
}

impl Ord for ConsumerFilter {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key().cmp(&other.key())
    }
}

impl PartialOrd for ConsumerFilter {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for ConsumerFilter {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for ConsumerFilter {}

/// Messages that left a queue for other members since the queue manager started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct MoveCounts {
    /// They went to the transmission queue of a member.
    pub sent: u64,
    /// Of those, they came back because the member could not be reached.
    pub recalled: u64,
}
