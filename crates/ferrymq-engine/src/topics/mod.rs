//! Publish and subscribe: a publication is put to the queues of all subscriptions that want it, in one write set with the rest of its
//! unit of work.
//!
//! What commands say of topics is in `TopicTree` of `ferrymq-objects`; a durable subscription of an application has a row of its own, as
//! a dynamic queue has, since no command made it. The queues of subscriptions that name none are dynamic queues.
//!
//! Source: IBM MQ, "MQSUB", "Publishing options", "Subscription options", "DEFINE TOPIC".
//!
//! Invariants:
//! - A subscription is in the matcher from when it is added until it is removed, even after its end.
//! - A topic has at most one retained publication.

mod ended;
mod handles;
mod jms;
mod matching;
mod names;
mod promises;
mod retained;
mod subscription;

use std::sync::Arc;

use ferrymq_objects::{QueueManager, TopicAttributes, TopicTree};
use ferrymq_types::{
    Home, HomeKey, ObjectId, Position, Properties, QueueManagerName, QueueName, ReasonCode,
    Sequence, Subscriber, SubscriptionRow, Timestamp,
};

use crate::api::{ConnectionId, HandleId, PublisherStatus, SubscriptionStatus, TopicStatus};
use crate::catalog::Catalog;
use crate::queues::Queues;
use crate::work::{BTreeMap, BTreeSet, Bookmark, Page, reserve_listing, touch};
use matching::Matcher;
use promises::Promises;
use retained::Retained;

pub(crate) use ferrymq_authority::{PUBLICATIONS, TOPIC_PROPERTY};
pub(crate) use handles::TopicHandle;
pub(crate) use jms::JmsTerms;
pub use jms::jms_subscription_name;
pub(crate) use names::{
    DURABLE_QUEUES, NON_DURABLE_QUEUES, PublishedTo, is_managed, resolve_topic, topic_of_alias,
    topic_of_arrival,
};
pub use names::{TEMPORARY_TOPIC_PREFIX, is_temporary_topic};
pub(crate) use promises::{PromiseDraft, other_members};
pub use promises::{hears_cluster, lacks_receiver, spans_cluster};
pub(crate) use retained::{PERSISTENCE_PROPERTY, VERSION_PROPERTY, version_of};
pub(crate) use subscription::{Origin, Subscription, UNNAMED};

/// Most subscriptions that applications have. Beyond: 9004.
pub(crate) const SUBSCRIPTIONS_MAX: usize = 100_000;

/// Most subscriptions that one publication reaches. Beyond: 9004, and nobody gets it.
pub(crate) const PUBLICATION_REACH_MAX: usize = 10_000;

/// What the engine knows of topics.
#[derive(Debug)]
pub(crate) struct Topics {
    tree: TopicTree,
    /// The runtime builds the next tree and frees the former one, on another thread.
    next_tree: Option<TopicTree>,
    former_tree: Option<TopicTree>,
    subscriptions: BTreeMap<u64, Subscription>,
    by_name: BTreeMap<Box<str>, u64>,
    /// Those that a command defined, by their definitions.
    by_object: BTreeMap<ObjectId, u64>,
    matcher: Matcher,
    /// When subscriptions end.
    ending: BTreeSet<(Timestamp, u64)>,
    /// Those that have ended and still take late publications.
    ended: BTreeSet<u64>,
    /// Topics and subscriptions that are open.
    handles: BTreeMap<(ConnectionId, HandleId), TopicHandle>,
    retained: Retained,
    /// The members whose retained publications this run has got.
    exchanged: BTreeSet<QueueManagerName>,
    promises: Promises,
    /// Subscriptions that move to another member, by the connection that moves them.
    detached: BTreeMap<ConnectionId, u64>,
    /// Defined subscriptions whose managed queue could not be created.
    without_queue: BTreeSet<u64>,
    /// Their names and causes, until the runtime has taken them for its log.
    unreported: BTreeMap<String, ReasonCode>,
    /// Rows that are read before the definitions are looked at.
    remembered: Vec<SubscriptionRow>,
}

/// Where [`Topics::topic_status`] continues.
#[derive(Debug, Default)]
pub(crate) struct TopicBookmark {
    subscriptions: Bookmark<u64>,
    handles: Bookmark<(ConnectionId, HandleId)>,
    retained: Bookmark<Box<str>>,
}

impl Topics {
    pub(crate) fn new(qmgr: &QueueManager) -> Self {
        Self {
            tree: TopicTree::new(qmgr),
            next_tree: None,
            former_tree: None,
            subscriptions: BTreeMap::new(),
            by_name: BTreeMap::new(),
            by_object: BTreeMap::new(),
            matcher: Matcher::default(),
            ending: BTreeSet::new(),
            ended: BTreeSet::new(),
            handles: BTreeMap::new(),
            retained: Retained::default(),
            exchanged: BTreeSet::new(),
            promises: Promises::default(),
            detached: BTreeMap::new(),
            without_queue: BTreeSet::new(),
            unreported: BTreeMap::new(),
            remembered: Vec::new(),
        }
    }

    pub(crate) fn topic_status(
        &self,
        queues: &Queues,
        mark: &mut TopicBookmark,
        status: &mut TopicStatus,
        position: &mut Position,
    ) -> bool {
        reserve_listing(&mut status.subscriptions, self.subscriptions.len());
        reserve_listing(&mut status.publishers, self.handles.len());
        let add_subscription = |_: &u64, s: &Subscription| {
            if s.has_ended() {
                return;
            }
            *position = s.position.max(*position);
            status.subscriptions.push(SubscriptionStatus {
                definition: s.definition.clone(),
                is_administrative: match s.origin {
                    Origin::Command(_) => true,
                    Origin::Durable | Origin::NonDurable => false,
                },
                is_durable: s.is_durable(),
                id: s.id,
                topic: s.terms.topic.to_string(),
                destination: s.destination().queue.to_string(),
                connection: s.users.first().map(|(connection, _)| *connection),
                messages: s.messages,
                last_message: s.last_message,
                resumed: s.resumed,
                created: s.created,
            });
        };
        let add_publisher = |(connection, _): &(ConnectionId, HandleId), handle: &TopicHandle| {
            if let TopicHandle::Publisher(publisher) = handle {
                status.publishers.push(PublisherStatus {
                    topic: publisher.to.topic.to_string(),
                    connection: *connection,
                    publications: publisher.publications,
                    last: publisher.last,
                });
            }
        };
        let mut page = Page::new();
        page.visit(
            &mut mark.subscriptions,
            |rest| self.subscriptions.range(rest),
            add_subscription,
        ) && page.visit(
            &mut mark.handles,
            |rest| self.handles.range(rest),
            add_publisher,
        ) && self.list_retained_topics(queues, &mut page, &mut mark.retained, &mut status.retained)
    }

    /// Lists the managed queues of durable subscriptions.
    pub(crate) fn durable_queues(
        &self,
        mark: &mut Bookmark<u64>,
        found: &mut std::collections::BTreeMap<QueueName, Subscriber>,
    ) -> bool {
        const TEXT_BYTES_MAX: usize = 256;
        let cut = |text: &str| {
            text.split_at(text.floor_char_boundary(TEXT_BYTES_MAX))
                .0
                .to_owned()
        };
        let add = |_: &u64, s: &Subscription| {
            if s.is_durable() && !s.has_ended() && is_managed(&s.destination().queue) {
                let subscriber = Subscriber::new(cut(s.terms.topic.as_str()), cut(s.name()), true);
                found
                    .entry(s.destination().queue.clone())
                    .or_insert(subscriber);
            }
        };
        Page::new().visit(mark, |rest| self.subscriptions.range(rest), add)
    }

    /// Lists the subscriptions that need a home on this member and lack one.
    pub(crate) fn strays(
        &self,
        catalog: &Catalog,
        mark: &mut Bookmark<u64>,
        found: &mut Vec<String>,
    ) -> bool {
        let (Some(homes), qmgr) = (catalog.homes(), catalog.qmgr()) else {
            return true;
        };
        let is_elsewhere =
            |home: &Home| *home.member() != qmgr.attributes.name && home.successor().is_none();
        let is_stray = |s: &Subscription| {
            let key = HomeKey::Subscription(s.name().to_owned());
            let client = s
                .client_id()
                .and_then(|id| homes.get(&HomeKey::ClientId(id.to_owned())));
            !s.has_ended()
                && (s.is_durable() || s.jms.as_ref().is_some_and(|jms| jms.shared))
                && (homes.get(&key).is_none_or(is_elsewhere) || client.is_some_and(is_elsewhere))
                && spans_cluster(qmgr, &s.terms)
        };
        Page::new().visit(
            mark,
            |rest| self.subscriptions.range(rest),
            |_, s| found.extend(is_stray(s).then(|| s.name().to_owned())),
        )
    }

    /// The attributes that a topic has or inherits.
    pub(crate) fn attributes(&self, topic: &str) -> &Arc<TopicAttributes> {
        self.tree.attributes(topic)
    }

    /// The levels of a topic that a subscription must name before its first wildcard.
    fn levels_blocked(&self, topic: &str) -> usize {
        if is_temporary_topic(topic) {
            usize::MAX
        } else {
            self.tree.levels_blocked(topic)
        }
    }

    pub(crate) fn subscription_count(&self) -> usize {
        self.subscriptions.len()
    }

    pub(crate) fn recover_subscription(&mut self, row: SubscriptionRow) {
        self.remembered.push(row);
    }

    pub(crate) fn recover_message(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        properties: &Properties,
    ) {
        self.retained.recover(queue, sequence, properties);
    }

    pub(crate) const fn tree(&self) -> &TopicTree {
        &self.tree
    }

    pub(crate) fn prepare_tree(&mut self, tree: TopicTree) {
        self.next_tree = Some(tree);
    }

    /// Installs the prepared tree. Without one, it builds a tree if the topic objects `have_changed`.
    pub(crate) fn adopt_tree(&mut self, catalog: &Catalog, have_changed: bool) {
        let build = || {
            let tree = TopicTree::new(catalog.qmgr());
            touch(tree.topics().count());
            tree
        };
        if let Some(tree) = self.next_tree.take().or_else(|| have_changed.then(build)) {
            self.former_tree = Some(std::mem::replace(&mut self.tree, tree));
        }
    }

    pub(crate) const fn take_former_tree(&mut self) -> Option<TopicTree> {
        self.former_tree.take()
    }

    /// All rows have been read. Returns those of the subscriptions, which are yet to be made.
    pub(crate) fn recovered(&mut self, queues: &Queues) -> Vec<SubscriptionRow> {
        self.retained.recovered(queues);
        std::mem::take(&mut self.remembered)
    }
}
