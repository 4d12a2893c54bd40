//! Decides whether a put can reach its home now, and keeps those that wait for it.

use std::time::Duration;

use bytes::Bytes;
use ferrymq_objects::Usage;
use ferrymq_types::{
    HomeKey, ObjectId, QueueManagerName, ReasonCode, Sequence, Timestamp, UnitOfWorkId,
};

use super::flushes::check_sendable;
use super::{Forwarding, way_to};
use crate::api::{ConnectionId, Failure, HandleId, Request, RequestId};
use crate::catalog::Catalog;
use crate::queues::{QueueState, Queues};
use crate::redistribution::Redistribution;
use crate::routes::Routes;
use crate::topics::is_managed;
use crate::transactions::{Transactions, UnitOfWork};
use crate::work::{BTreeMap, BTreeSet, VecDeque};

/// How long puts wait for a name that moves. Then they are refused until it has arrived.
const PAUSE_WAIT: Duration = Duration::from_secs(25);

/// How long puts wait for a home that cannot be reached, as in a failover. Then they are refused until it is back.
const ABSENCE_WAIT: Duration = Duration::from_secs(10);

/// Bytes of parked puts from which further ones fail with 2071.
const PARKED_BYTES_MAX: usize = 64 << 20;

/// The names that are moving.
#[derive(Debug)]
pub(super) struct Pause {
    since: Timestamp,
    /// The newest sequence number at that time.
    last: Sequence,
    /// The ordered queues, and whether their messages are being sent.
    queues: BTreeMap<ObjectId, bool>,
    /// One of the subscriptions. Only its home knows its topic, so it pauses every publication.
    subscription: Option<HomeKey>,
    is_sending: bool,
}

/// Where a put leads.
#[derive(Debug, Clone, Copy)]
pub(crate) enum PutTarget {
    Queue(ObjectId),
    Topic,
}

/// Something that a request uses, and on which it may not pass a parked one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Resource {
    Unit(UnitOfWorkId),
    Handle(HandleId),
    Queue(ObjectId),
    /// Topics, and queues of other queue managers.
    OtherDestinations,
    /// The acknowledgement of a message that the connection has got.
    Delivery(Sequence),
    Everything,
}

#[derive(Debug)]
pub(crate) enum Verdict {
    Proceed,
    Wait,
    Refuse(Failure),
}

#[derive(Debug, Default)]
pub(super) struct Parking {
    connections: BTreeMap<ConnectionId, Line>,
    /// Since when a put has found that a home cannot be reached.
    absent: BTreeMap<QueueManagerName, Timestamp>,
}

#[derive(Debug, Default)]
struct Line {
    requests: VecDeque<Parked>,
    /// Of all puts since it was last empty.
    bytes: usize,
    /// Of all requests since it was last empty.
    resources: BTreeSet<Resource>,
    has_ended: bool,
}

#[derive(Debug)]
pub(crate) struct Parked {
    pub(crate) id: RequestId,
    pub(crate) request: Request,
    /// A put for whose body there was no room. It fails when its turn comes.
    pub(crate) is_dropped: bool,
}

impl Pause {
    pub(super) fn new(earlier: Option<&Self>, last: Sequence, now: Timestamp) -> Self {
        let (since, last) = earlier.map_or((now, last), |it| (it.since, it.last));
        Self {
            since,
            last,
            queues: BTreeMap::new(),
            subscription: None,
            is_sending: false,
        }
    }

    pub(super) fn add(&mut self, key: HomeKey, queue: Option<ObjectId>, is_sending: bool) {
        self.is_sending |= is_sending;
        match queue {
            Some(queue) => self.queues.extend([(queue, is_sending)]),
            None => self.subscription = Some(key),
        }
    }

    /// Whether the move waits for this unit of work, which therefore must not wait for the move.
    fn awaits(&self, queues: &Queues, unit: &UnitOfWork) -> bool {
        let may_be_publication = |queue: &QueueState| {
            is_managed(queue.name())
                || queue
                    .definition()
                    .is_some_and(|it| it.usage == Usage::Transmission)
        };
        let mut earlier = unit.puts.iter().take_while(|(_, at)| *at <= self.last);
        earlier.any(|(queue, _)| {
            self.queues.contains_key(queue) || queues.get(*queue).is_some_and(may_be_publication)
        }) || unit
            .gets
            .values()
            .any(|it| self.queues.contains_key(&it.queue))
    }
}

impl Parking {
    pub(super) fn is_empty(&self) -> bool {
        self.connections.is_empty()
    }

    pub(super) fn cancel(&mut self, id: RequestId) {
        for line in self.connections.values_mut() {
            line.requests.retain(|it| it.id != id);
        }
    }

    pub(super) fn forget(&mut self, connection: ConnectionId) {
        self.connections.remove(&connection);
    }
}

impl Forwarding {
    pub(crate) const fn is_paused(&self) -> bool {
        self.pause.is_some()
    }

    /// Whether a put must wait for a name that moves.
    pub(crate) fn check_pause(
        &self,
        (catalog, queues, transactions): (&Catalog, &Queues, &Transactions),
        (connection, unit): (ConnectionId, Option<UnitOfWorkId>),
        target: PutTarget,
        now: Timestamp,
    ) -> Verdict {
        let Some(pause) = &self.pause else {
            return Verdict::Proceed;
        };
        let key = match target {
            PutTarget::Queue(id) if !pause.queues.contains_key(&id) => return Verdict::Proceed,
            PutTarget::Queue(id) => queues.get(id).map(|it| HomeKey::Queue(it.name().clone())),
            // An ordered queue may be the destination of a subscription, so it pauses publications for a while too.
            PutTarget::Topic => pause.subscription.clone(),
        };
        // A put outside a unit of work may be what one of the connection's units needs to end.
        let units = unit.map_or_else(|| transactions.units_of(connection), |id| vec![id]);
        let is_awaited = |id| {
            transactions
                .get(id)
                .is_some_and(|unit| pause.awaits(queues, unit))
        };
        if !pause.is_sending && units.into_iter().any(is_awaited) {
            Verdict::Proceed
        } else if pause.since <= now && now.since(pause.since) < PAUSE_WAIT {
            Verdict::Wait
        } else {
            let refusal = key.and_then(|key| catalog.check_home(&key).err());
            refusal.map_or(Verdict::Proceed, Verdict::Refuse)
        }
    }

    /// Whether the home of `queue` can take a message now, if that is another member.
    pub(crate) fn check_reach(
        &mut self,
        (catalog, routes, redistribution): (&Catalog, &Routes, &Redistribution),
        queue: &QueueState,
        now: Timestamp,
    ) -> Verdict {
        let Some(home) = self.outboxes.get(&queue.id()) else {
            return Verdict::Proceed;
        };
        if let Err(failure) = check_sendable(catalog, queue) {
            return Verdict::Refuse(failure);
        }
        let name = queue.name();
        if redistribution.is_present(home) && way_to(catalog, routes, home).is_some_and(|it| it.1) {
            self.parking.absent.remove(home);
            return redistribution.refusal_at(home, name).map_or(Verdict::Proceed, |reason| {
                let text = format!("member {home}, the home of this ordered queue, has no room for the message; get messages there or make room");
                Verdict::Refuse(Failure::of(reason, name).explained(&text))
            });
        }
        let since = *self.parking.absent.entry(home.clone()).or_insert(now);
        if since <= now && now.since(since) < ABSENCE_WAIT {
            return Verdict::Wait;
        }
        let me = &catalog.qmgr().attributes.name;
        let text = format!(
            "member {home}, the home of ordered queue {name}, is down or its channel from {me} does not run; put again when it is back"
        );
        Verdict::Refuse(Failure::of(ReasonCode::HOME_NOT_AVAILABLE, name).explained(&text))
    }

    /// A member is back. Puts wait anew, because its channel has yet to start.
    pub(crate) fn note_return(&mut self, member: &QueueManagerName) {
        self.parking.absent.remove(member);
    }

    /// Whether all work on the paused names has ended, and their outboxes are empty.
    pub(super) fn is_at_rest(
        &self,
        catalog: &Catalog,
        queues: &Queues,
        transactions: &Transactions,
    ) -> Result<bool, Failure> {
        let Some(pause) = &self.pause else {
            return Ok(true);
        };
        let paused = pause.queues.iter().filter(|(_, is_sending)| !**is_sending);
        for queue in paused.filter_map(|(id, _)| queues.get(*id)) {
            check_sendable(catalog, queue)?;
            if queue.is_held() || (queue.depth() > 0 && self.outboxes.contains_key(&queue.id())) {
                return Ok(false);
            }
        }
        // The users of a subscription are disconnected before it moves, but that unlocks nothing of an XA branch.
        let mut prepared = transactions
            .branches()
            .units()
            .flat_map(|unit| unit.gets.values());
        if pause.subscription.is_some()
            && prepared.any(|it| queues.get(it.queue).is_some_and(|q| is_managed(q.name())))
        {
            return Ok(false);
        }
        Ok(!transactions
            .unfinished()
            .any(|unit| pause.awaits(queues, unit)))
    }

    pub(crate) fn is_parked(&self, connection: ConnectionId) -> bool {
        self.parking.connections.contains_key(&connection)
    }

    /// Whether a request that uses `resources` must wait behind the parked ones.
    pub(crate) fn is_blocked(&self, connection: ConnectionId, resources: &[Resource]) -> bool {
        self.parking
            .connections
            .get(&connection)
            .is_some_and(|line| {
                resources.contains(&Resource::Everything)
                    || line.resources.contains(&Resource::Everything)
                    || resources.iter().any(|it| line.resources.contains(it))
            })
    }

    pub(crate) fn parked_connections(&self) -> Vec<ConnectionId> {
        self.parking.connections.keys().copied().collect()
    }

    pub(crate) fn park(
        &mut self,
        connection: ConnectionId,
        id: RequestId,
        mut request: Request,
        resources: Vec<Resource>,
    ) {
        let bytes: usize = self.parking.connections.values().map(|it| it.bytes).sum();
        let line = self.parking.connections.entry(connection).or_default();
        line.resources.extend(resources);
        let mut is_dropped = false;
        if let Request::Put(put) = &mut request {
            is_dropped = bytes >= PARKED_BYTES_MAX;
            if is_dropped {
                put.body = Bytes::new();
            }
            line.bytes = line.bytes.saturating_add(put.body.len());
        }
        line.requests.push_back(Parked {
            id,
            request,
            is_dropped,
        });
    }

    pub(crate) fn next_parked(&mut self, connection: ConnectionId) -> Option<Parked> {
        self.parking
            .connections
            .get_mut(&connection)?
            .requests
            .pop_front()
    }

    /// The result of [`Self::next_parked`] must wait longer.
    pub(crate) fn park_again(&mut self, connection: ConnectionId, first: Parked) {
        let line = self.parking.connections.entry(connection).or_default();
        line.requests.push_front(first);
    }

    /// A parked connection has ended. Its puts still count, because a client need not wait for their answers.
    pub(crate) fn note_end(&mut self, connection: ConnectionId) {
        if let Some(line) = self.parking.connections.get_mut(&connection) {
            line.has_ended = true;
            line.requests
                .retain(|it| !matches!(it.request, Request::Get(_)));
        }
    }

    /// All requests of a connection have had their turn. Returns whether it has ended meanwhile.
    pub(crate) fn unpark(&mut self, connection: ConnectionId) -> bool {
        let line = self.parking.connections.remove(&connection);
        line.is_some_and(|line| line.has_ended)
    }
}
