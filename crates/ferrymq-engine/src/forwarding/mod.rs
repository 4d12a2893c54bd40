//! Order across the members of a uniform cluster. Away from its home, an ordered queue is an *outbox*: whatever comes to it is sent
//! on in sequence. `handlers::forward` sends it.
//!
//! Invariants:
//! - A put or commit to an outbox is answered once the home has its messages, so a later put on any member follows them.
//! - While a name moves, no member accepts a put for it. Units of work that began to use it before may finish first.
//! - Requests of one connection that share a [`Resource`] keep their order. Others pass a parked put.
//! - Nothing here survives a restart.

mod answers;
mod flushes;
mod parking;

use std::time::Duration;

use ferrymq_objects::Queue;
use ferrymq_types::{
    Home, HomeKey, HomeState, ObjectId, QueueManagerName, QueueName, Sequence, Timestamp,
};

use crate::api::{ChannelHealth, ConnectionId, RequestId};
use crate::catalog::Catalog;
use crate::queues::Queues;
use crate::routes::Routes;
use crate::work::{BTreeMap, BTreeSet, counted};
use answers::Answers;
use flushes::Flush;
use parking::{Parking, Pause};

pub(crate) use parking::{Parked, PutTarget, Resource, Verdict};

/// How often waits are checked for their limits.
const REVIEW_INTERVAL: Duration = Duration::from_millis(250);

/// A message on a queue.
pub(crate) type Place = (ObjectId, Sequence);

#[derive(Debug, Default)]
pub(crate) struct Forwarding {
    /// The home of each outbox.
    outboxes: BTreeMap<ObjectId, QueueManagerName>,
    /// The outboxes, and the queues of a hand-over, that may hold messages.
    busy: BTreeMap<ObjectId, Progress>,
    answers: Answers,
    flushes: BTreeMap<RequestId, Flush>,
    /// The names that have a successor.
    moving: BTreeSet<HomeKey>,
    pause: Option<Pause>,
    parking: Parking,
    reviewed: Timestamp,
}

/// What the sending of a queue waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Progress {
    #[default]
    Ready,
    Reading,
    /// The confirmation of the last message of a full page.
    Sent(Place),
}

/// The transmission queue to a member, and whether its channel works.
pub(crate) fn way_to(
    catalog: &Catalog,
    routes: &Routes,
    member: &QueueManagerName,
) -> Option<(ObjectId, bool)> {
    let mut peers = catalog.qmgr().uniform_peers();
    let peer = peers.find(|peer| peer.queue_manager == *member)?;
    let queue = catalog.local(&peer.channel.transmission_queue).ok()?;
    Some((
        queue,
        routes.health(peer.channel_name()) == ChannelHealth::Ready,
    ))
}

impl Forwarding {
    /// Whether a request may have to wait, or its answer.
    pub(crate) fn concerns_requests(&self) -> bool {
        !self.outboxes.is_empty() || self.pause.is_some() || self.has_waits()
    }

    fn has_waits(&self) -> bool {
        !self.answers.is_empty() || !self.parking.is_empty()
    }

    /// Whether there may be something to do at the end of a step.
    pub(crate) fn has_work(&self) -> bool {
        !self.busy.is_empty() || !self.flushes.is_empty() || self.has_waits()
    }

    pub(crate) fn next_tick(&self) -> Option<Timestamp> {
        self.has_waits()
            .then(|| self.reviewed.saturating_add(REVIEW_INTERVAL))
    }

    /// The definitions of these queues have changed. [`Self::adopt`] must follow.
    pub(crate) fn forget_outboxes(&mut self, queues: &BTreeSet<ObjectId>) {
        for queue in queues {
            self.outboxes.remove(queue);
        }
    }

    /// Follows the homes and the definitions of some names. `last` is the newest sequence number.
    pub(crate) fn adopt(
        &mut self,
        catalog: &Catalog,
        queues: &Queues,
        changed: &[HomeKey],
        last: Sequence,
        now: Timestamp,
    ) {
        let earlier = self.pause.take();
        let (qmgr, Some(homes)) = (catalog.qmgr(), catalog.homes()) else {
            self.moving.clear();
            return self.outboxes.clear();
        };
        let ordered = |key: &HomeKey| {
            if let HomeKey::Queue(name) = key
                && let Some(Queue::Local(local)) = qmgr.queue(name)
                && qmgr.is_ordered_in_cluster(local)
            {
                Some(local.base.id)
            } else {
                None
            }
        };
        let is_sending = |home: &Home| matches!(home.state(), HomeState::Moving(_));
        for key in counted(changed) {
            let home = homes.get(key);
            self.moving.remove(key);
            if home.is_some_and(|it| it.successor().is_some()) {
                self.moving.insert(key.clone());
            }
            let Some(queue) = ordered(key) else {
                continue;
            };
            self.outboxes.remove(&queue);
            if let Some(home) =
                home.filter(|it| !is_sending(it) && *it.member() != qmgr.attributes.name)
            {
                self.outboxes.insert(queue, home.member().clone());
                self.busy.entry(queue).or_default();
            }
        }
        for key in &self.moving {
            let queue = ordered(key);
            if queue.is_some() || matches!(key, HomeKey::Subscription(_)) {
                self.pause
                    .get_or_insert_with(|| Pause::new(earlier.as_ref(), last, now))
                    .add(key.clone(), queue, homes.get(key).is_some_and(is_sending));
            }
        }
        self.await_recovered(catalog, queues, now);
    }

    /// A message has become available on `queue`.
    pub(crate) fn note_available(&mut self, queue: ObjectId) {
        if self.outboxes.contains_key(&queue) {
            self.busy.entry(queue).or_default();
        }
    }

    /// The queues whose next messages can be sent.
    pub(crate) fn ready(&mut self, queues: &Queues) -> BTreeSet<ObjectId> {
        let mut ready = BTreeSet::new();
        for (id, progress) in std::mem::take(&mut self.busy) {
            let Some(queue) = queues.get(id).filter(|it| it.depth() > 0) else {
                continue;
            };
            if self.destination(queues, id).is_none() {
                continue;
            }
            let waits = match progress {
                Progress::Ready => false,
                Progress::Reading => true,
                Progress::Sent((way, sequence)) => queues.entry(way, sequence).is_some(),
            };
            if !waits && queue.depth() > queue.uncommitted() {
                ready.insert(id);
            }
            self.busy.insert(id, progress);
        }
        ready
    }

    pub(crate) fn set_progress(&mut self, queue: ObjectId, progress: Progress) {
        self.busy.insert(queue, progress);
    }

    /// Where the messages of a queue go.
    pub(crate) fn destination(
        &self,
        queues: &Queues,
        queue: ObjectId,
    ) -> Option<(QueueName, QueueManagerName)> {
        match self.outboxes.get(&queue) {
            Some(home) => Some((queues.get(queue)?.name().clone(), home.clone())),
            None => self.flushes.values().find_map(|it| it.destination(queue)),
        }
    }

    /// Whether somebody waits for the messages of a queue to leave. They then go to a full queue too.
    pub(crate) fn is_awaited(&self, queue: ObjectId) -> bool {
        !self.outboxes.contains_key(&queue) || self.pause.is_some() || self.answers.waits_for(queue)
    }

    /// The request ends without an answer.
    pub(crate) fn cancel(&mut self, id: RequestId) {
        self.flushes.remove(&id);
        self.parking.cancel(id);
    }

    /// A connection has ended.
    pub(crate) fn forget(&mut self, connection: ConnectionId) {
        self.flushes.retain(|_, flush| !flush.is_of(connection));
        self.parking.forget(connection);
    }
}
