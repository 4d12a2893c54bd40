//! Which members of a uniform cluster need no copy of a publication.
//!
//! A publication goes to every member, except those that have promised to have no subscriber for it. A promise lists the topics
//! that its member does want, and lapses after [`TERM`]. A member withdraws its promises, or waits for them to lapse, before it
//! adds a subscription. So nothing is stored, and a member that is down or cut off gets every publication.

use std::time::Duration;

use ferrymq_objects::{
    DefinitionType, KeptKind, Queue, QueueManager, SubscriptionTerms, TopicPattern,
};
use ferrymq_types::{
    AttributeValue, Position, QueueManagerName, ReasonCode, Timestamp, topic_and_above,
};
use xxhash_rust::xxh3::xxh3_64;

use super::Topics;
use crate::api::{ConnectionId, Reply, RequestId, Step};
use crate::catalog::Catalog;
use crate::work::{BTreeMap, BTreeSet, Bookmark, Page};

/// How long a promise binds its member, from when it is made.
const TERM: Duration = Duration::from_secs(3);

/// How long a promise is relied on, from before it was asked for. The rest of the term allows for clock drift.
const RELIED_ON: Duration = Duration::from_millis(2_500);

/// A member with more subscriptions promises nothing, which bounds the size and the cost of a promise.
const LISTED_MAX: usize = 10_000;

/// In a promise, beside the hashes of topics: the member wants every retained publication.
const ALL_RETAINED: u64 = 0;

#[derive(Debug, Default)]
pub(super) struct Promises {
    /// Until when each member's promise holds, and what that member wants.
    received: BTreeMap<QueueManagerName, (Timestamp, BTreeSet<u64>)>,
    /// When a promise that is on its way was asked for.
    asked: BTreeMap<QueueManagerName, Timestamp>,
    /// Until when this member is bound to each other one.
    made: BTreeMap<QueueManagerName, Timestamp>,
    /// Until then it may be bound to any, as by an earlier run.
    made_to_any: Option<Timestamp>,
    /// Connections that are about to add a subscription.
    expecting: BTreeSet<ConnectionId>,
    /// Something was published to the cluster since the last promises were asked for.
    are_wanted: bool,
    watcher: Option<RequestId>,
    /// The highest number that a subscription has had, and how often one was added that did not raise it.
    newest: u64,
    refiled: u64,
}

impl Promises {
    pub(super) const fn note_subscription(&mut self, number: u64) {
        if number > self.newest {
            self.newest = number;
        } else {
            self.refiled = self.refiled.wrapping_add(1);
        }
    }
}

/// The topics of a promise, as far as they have been listed.
#[derive(Debug, Default)]
pub(crate) struct PromiseDraft {
    next: Bookmark<u64>,
    wanted: Vec<u64>,
    /// The same, to find repeats.
    listed: BTreeSet<u64>,
    /// As at its first page. A subscription that is added behind the bookmark would be missing.
    refiled: Option<u64>,
}

/// The other members of the uniform cluster; none until every node knows homes.
pub(crate) fn other_members(catalog: &Catalog) -> BTreeSet<&QueueManagerName> {
    if catalog.homes().is_none() {
        return BTreeSet::new();
    }
    let peers = catalog.qmgr().uniform_peers();
    peers.map(|peer| &peer.queue_manager).collect()
}

/// Whether a subscription delivers to a queue that the other members of the uniform cluster do not have.
fn has_own_destination(qmgr: &QueueManager, terms: &SubscriptionTerms) -> bool {
    let Some((queue, named)) = &terms.destination else {
        return false;
    };
    let is_own = |queue: &Queue| {
        !queue.base().is_shared()
            || matches!(queue, Queue::Local(q) if q.definition_type != DefinitionType::Predefined)
    };
    named.as_ref().is_none_or(|it| *it == qmgr.attributes.name)
        && qmgr.queues.get(queue).is_some_and(is_own)
}

/// Whether a second subscription with these terms, on another member, would repeat publications to the same readers.
#[must_use]
pub fn spans_cluster(qmgr: &QueueManager, terms: &SubscriptionTerms) -> bool {
    hears_cluster(qmgr, terms) && !has_own_destination(qmgr, terms)
}

/// Whether a member of a uniform cluster has cluster topics, but not yet the receiver without which it reaches no other member.
#[must_use]
pub fn lacks_receiver(qmgr: &QueueManager) -> bool {
    let Some(cluster) = qmgr.attributes.uniform_cluster() else {
        return false;
    };
    let mut topics = qmgr
        .kept
        .values()
        .filter(|it| it.name.kind() == KeptKind::Topic);
    !qmgr
        .clusters
        .members
        .iter()
        .any(|it| it.is_local && it.cluster == cluster)
        && topics.any(|it| {
            it.settings()
                .get("CLUSTER")
                .and_then(AttributeValue::as_str)
                == Some(cluster.as_str())
        })
}

/// Whether a subscription with these terms can get publications of other queue managers.
#[must_use]
pub fn hears_cluster(qmgr: &QueueManager, terms: &SubscriptionTerms) -> bool {
    let pattern = TopicPattern::new(terms.topic.as_str(), terms.schema);
    let root = pattern.as_ref().map_or("", TopicPattern::root);
    let is_under = |topic: &str, above: &str| {
        above.is_empty() || topic_and_above(topic).any(|level| level == above)
    };
    let mut clustered = qmgr.clusters.topics.keys();
    terms.hears_others && clustered.any(|topic| is_under(topic, root) || is_under(root, topic))
}

impl Topics {
    /// Removes the members that have promised not to need a publication.
    pub(crate) fn keep_interested(
        &self,
        members: &mut std::collections::BTreeSet<&QueueManagerName>,
        topic: &str,
        is_retained: bool,
        now: Timestamp,
    ) {
        if self.promises.received.is_empty() {
            return;
        }
        let roots = topic_and_above(topic).chain([""]);
        let mut hashes: Vec<u64> = roots.map(|root| xxh3_64(root.as_bytes())).collect();
        hashes.extend(is_retained.then_some(ALL_RETAINED));
        members.retain(|member| {
            self.promises
                .received
                .get(*member)
                .is_none_or(|(until, wanted)| {
                    *until <= now || hashes.iter().any(|hash| wanted.contains(hash))
                })
        });
    }

    /// Lists a page of topics. Returns whether [`Self::promise`] is to follow, in the same step.
    pub(crate) fn draft_promise(&self, draft: &mut PromiseDraft) -> bool {
        draft.refiled.get_or_insert(self.promises.refiled);
        self.subscriptions.len() > LISTED_MAX
            || Page::new().visit(
                &mut draft.next,
                |rest| self.subscriptions.range(rest),
                |_, s| {
                    let hash = xxh3_64(s.pattern.root().as_bytes());
                    if draft.listed.insert(hash) {
                        draft.wanted.push(hash);
                    }
                },
            )
    }

    pub(crate) fn promise(
        &mut self,
        catalog: &Catalog,
        to: QueueManagerName,
        draft: PromiseDraft,
        now: Timestamp,
    ) -> Result<Vec<u64>, ReasonCode> {
        if !self.promises.expecting.is_empty()
            || draft.refiled != Some(self.promises.refiled)
            || self.subscriptions.len() > LISTED_MAX
            || !other_members(catalog).contains(&to)
        {
            return Err(ReasonCode::CALL_IN_PROGRESS);
        }
        let mut wanted = draft.wanted;
        let own = &catalog.qmgr().attributes;
        if own
            .uniform_cluster()
            .is_some_and(|it| own.suspended.contains(&it))
        {
            // Its channels must run dry for a hand-over. It catches up before its next subscription.
            self.exchanged.clear();
        } else {
            wanted.push(ALL_RETAINED);
        }
        self.promises.made.retain(|_, until| *until > now);
        self.promises.made.insert(to, now.saturating_add(TERM));
        Ok(wanted)
    }

    pub(crate) fn trust(&mut self, member: QueueManagerName, wanted: Vec<u64>) {
        if let Some(asked) = self.promises.asked.remove(&member) {
            let promise = (
                asked.saturating_add(RELIED_ON),
                wanted.into_iter().collect(),
            );
            self.promises.received.insert(member, promise);
        }
    }

    pub(crate) fn withdraw(&mut self, member: &QueueManagerName) {
        self.promises.asked.remove(member);
        self.promises.received.remove(member);
    }

    /// The members or the topic objects changed, and with those the subscriptions that name one.
    pub(crate) fn distrust_all(&mut self, catalog: &Catalog) {
        self.promises.asked.clear();
        self.promises.received.clear();
        let members = other_members(catalog);
        self.exchanged.retain(|member| members.contains(member));
    }

    /// After a start or a step of the clock, the times of earlier promises are unknown.
    pub(crate) fn restart_promises(&mut self, catalog: &Catalog, now: Timestamp) {
        self.distrust_all(catalog);
        self.promises.made.clear();
        self.promises.made_to_any = Some(now.saturating_add(TERM));
    }

    /// Stops making promises, and returns how long each member may rely on an earlier one.
    pub(crate) fn expect_subscription(
        &mut self,
        catalog: &Catalog,
        connection: ConnectionId,
        now: Timestamp,
    ) -> Vec<(QueueManagerName, Duration)> {
        let promises = &mut self.promises;
        promises.expecting.insert(connection);
        let left = |member: &QueueManagerName| {
            let until = promises.made.get(member).copied().max(promises.made_to_any);
            (member.clone(), until.unwrap_or(now).since(now))
        };
        other_members(catalog).into_iter().map(left).collect()
    }

    pub(crate) fn forget_connection(&mut self, connection: ConnectionId) {
        self.promises.expecting.remove(&connection);
        self.detached.remove(&connection);
    }

    pub(crate) fn watch(&mut self, catalog: &Catalog, step: &mut Step<'_>, id: RequestId) {
        if let Some(older) = self.promises.watcher.replace(id) {
            step.fail(older, Position::ZERO, ReasonCode::CALL_IN_PROGRESS);
        }
        self.wake_watcher(catalog, step);
    }

    pub(crate) fn cancel_watch(&mut self, id: RequestId) {
        self.promises.watcher.take_if(|watcher| *watcher == id);
    }

    pub(crate) fn want_promises(&mut self, catalog: &Catalog, step: &mut Step<'_>) {
        self.promises.are_wanted = catalog.homes().is_some();
        self.wake_watcher(catalog, step);
    }

    pub(super) fn wake_watcher(&mut self, catalog: &Catalog, step: &mut Step<'_>) {
        let has_news = self.promises.are_wanted || !self.unreported.is_empty();
        let Some(id) = self.promises.watcher.take_if(|_| has_news) else {
            return;
        };
        self.promises.are_wanted = false;
        let members: Vec<_> = other_members(catalog).into_iter().cloned().collect();
        self.promises.asked = members.iter().map(|it| (it.clone(), step.now)).collect();
        let unreported = std::mem::take(&mut self.unreported).into_iter().collect();
        step.reply(id, Position::ZERO, Ok(Reply::Watched(members, unreported)));
    }
}
