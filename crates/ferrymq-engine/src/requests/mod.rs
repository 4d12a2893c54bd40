//! Requests that wait for a message or for the store, and the reads that are under way.
//!
//! Invariants:
//! - A waiting request is stored once. `resume` takes it out, with its deadline and its place among the queue's waiters.
//! - A read has an id that is not used again in this run. The result of a cancelled read is ignored.
//! - Nothing here survives a restart.

mod browse_reads;
mod fetches;
mod pending;
mod selection;
mod sweeps;
mod walk;

use ferrymq_types::{ObjectId, Sequence, Timestamp};

use crate::api::{ConnectionId, FetchId, HandleId, RequestId};
use crate::queues::{Cause, Queues, SelectorIndex};
use crate::work::{BTreeMap, BTreeSet, Rest};
use fetches::Fetching;
use selection::{Parked, Walker};
use sweeps::Sweeps;

pub(crate) use fetches::{FetchedFor, LeavingRead, RowsFor};
pub(crate) use pending::{
    Chosen, Pending, PendingBrowse, PendingDeadLetter, PendingGet, PendingMove, PendingRetained,
    Reader, Recipient, SenderGet,
};
pub(crate) use walk::{Walk, Walked, report_walk};

#[derive(Debug, Default)]
pub(crate) struct Requests {
    pending: BTreeMap<RequestId, Pending>,
    pending_by_connection: BTreeSet<(ConnectionId, Option<HandleId>, RequestId)>,
    pending_by_queue: BTreeSet<(ObjectId, RequestId)>,
    fetches: BTreeMap<FetchId, Fetching>,
    waits: BTreeSet<(Timestamp, RequestId)>,
    /// Selector walks that are parked, or wait for the store or for their turn.
    walks: BTreeMap<ObjectId, SelectorIndex<Walker>>,
    /// Paused requests that continue in this round, and in the next.
    round: BTreeSet<RequestId>,
    paused: BTreeSet<RequestId>,
    /// Row reads of walks that the store has been asked for, and those that wait for their turn.
    started_reads: BTreeSet<FetchId>,
    queued_reads: BTreeMap<FetchId, (ObjectId, Vec<Sequence>)>,
    /// Messages that walks have passed in this step, and notes that they were given.
    walked: usize,
    noted: usize,
    /// Offers of a message to a waiting request in this step, beyond a few for each message.
    offered: usize,
    sweeps: Sweeps,
    /// Walks of consumers that have been given messages and have not asked again.
    parked: BTreeMap<(ObjectId, ConnectionId, HandleId), Parked>,
    row_reads: BTreeMap<FetchId, RowsFor>,
    last_fetch: u64,
    /// Numbers waiting requests in order of arrival.
    last_arrival: u64,
}

impl Requests {
    pub(crate) fn next_arrival(&mut self) -> u64 {
        self.last_arrival = self.last_arrival.saturating_add(1);
        self.last_arrival
    }

    pub(crate) fn next_tick(&self) -> Option<Timestamp> {
        [
            self.waits.first().map(|(until, _)| *until),
            self.has_paused().then_some(Timestamp::ZERO),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    pub(crate) fn get(&self, id: RequestId) -> Option<&Pending> {
        self.pending.get(&id)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&RequestId, &Pending)> {
        self.pending.iter()
    }

    pub(crate) fn range(
        &self,
        ids: Rest<RequestId>,
    ) -> impl Iterator<Item = (&RequestId, &Pending)> {
        self.pending.range(ids)
    }

    pub(crate) fn count(&self) -> usize {
        self.pending.len()
    }

    /// Files a request that waits for a message until a deadline.
    pub(crate) fn wait_until(&mut self, until: Timestamp, id: RequestId, pending: Pending) {
        self.waits.insert((until, id));
        self.wait(id, pending);
    }

    /// Makes a get overdue, if it waits for a message now.
    pub(crate) fn end_wait(&mut self, id: RequestId, now: Timestamp) {
        if let Some(Pending::Get(get)) = self.pending.get_mut(&id)
            && let Some((until, _)) = &mut get.waiting
            && self.waits.remove(&(*until, id))
        {
            *until = now;
            self.waits.insert((now, id));
        }
    }

    pub(crate) fn of_connection(
        &self,
        connection: ConnectionId,
    ) -> impl Iterator<Item = RequestId> {
        let last = (connection, Some(HandleId(u64::MAX)), RequestId(u64::MAX));
        let all = (connection, None, RequestId(0))..=last;
        self.pending_by_connection.range(all).map(|(.., id)| *id)
    }

    /// The gets and browses through a handle.
    pub(crate) fn of_handle(&self, connection: ConnectionId, handle: HandleId) -> Vec<RequestId> {
        let at = |id| (connection, Some(handle), RequestId(id));
        let all = self.pending_by_connection.range(at(0)..=at(u64::MAX));
        all.map(|(.., id)| *id).collect()
    }

    /// The gets and browses of a queue.
    pub(crate) fn of_queue(&self, queue: ObjectId) -> Vec<RequestId> {
        self.of_queue_from(queue, RequestId(0)).collect()
    }

    pub(crate) fn of_queue_from(
        &self,
        queue: ObjectId,
        first: RequestId,
    ) -> impl Iterator<Item = RequestId> {
        let rest = (queue, first)..=(queue, RequestId(u64::MAX));
        self.pending_by_queue.range(rest).map(|(_, id)| *id)
    }

    pub(crate) fn shift_waits(&mut self, shift: impl Fn(Timestamp) -> Timestamp + Copy) {
        self.waits = self
            .waits
            .iter()
            .map(|(until, id)| (shift(*until), *id))
            .collect();
        for pending in self.pending.values_mut() {
            let (asked, filed) = match pending {
                Pending::Get(p) => {
                    p.first_miss = p.first_miss.map(shift);
                    (&mut p.get.wait_until, p.waiting.as_mut())
                }
                Pending::Browse(p) => (&mut p.browse.wait_until, p.waiting.as_mut()),
                Pending::SenderGet(p) => (&mut p.request.wait_until, None),
                Pending::DeadLetter(_) | Pending::Move(_) | Pending::Retained(_) => continue,
            };
            *asked = asked.map(shift);
            if let Some((until, _)) = filed {
                *until = shift(*until);
            }
        }
    }

    pub(crate) fn wait(&mut self, id: RequestId, pending: Pending) {
        self.pending_by_connection
            .insert((pending.connection(), pending.handle(), id));
        self.pending_by_queue.insert((pending.queue(), id));
        self.pending.insert(id, pending);
    }

    /// Takes a request up again; it is filed nowhere after this.
    pub(crate) fn resume(&mut self, queues: &mut Queues, id: RequestId) -> Option<Pending> {
        self.inform(id);
        let mut pending = self.pending.remove(&id)?;
        self.wake_walk(id, &mut pending);
        self.pending_by_connection
            .remove(&(pending.connection(), pending.handle(), id));
        self.pending_by_queue.remove(&(pending.queue(), id));
        match &pending {
            Pending::Get(p) => {
                if let Some((until, arrival)) = p.waiting {
                    self.waits.remove(&(until, id));
                    if let Some(q) = queues.get_mut(p.queue) {
                        let equality = p.walk.as_deref().and_then(Walk::equality);
                        q.waiters_mut().remove(&p.wanted, equality, arrival, id);
                        queues.check_trigger(p.queue, Cause::Closed);
                    }
                }
            }
            Pending::SenderGet(p) => {
                if let Some(until) = p.request.wait_until {
                    self.waits.remove(&(until, id));
                }
            }
            Pending::Browse(p) => {
                if let Some((until, arrival)) = p.waiting {
                    self.waits.remove(&(until, id));
                    if let Some(q) = queues.get_mut(p.queue) {
                        let equality = p.walk.as_deref().and_then(Walk::equality);
                        q.browsers_mut().remove(&p.wanted, equality, arrival, id);
                    }
                }
            }
            Pending::DeadLetter(_) | Pending::Move(_) | Pending::Retained(_) => {}
        }
        Some(pending)
    }

    /// The requests whose wait is over.
    pub(crate) fn overdue(&self, now: Timestamp) -> Vec<RequestId> {
        self.waits
            .iter()
            .take_while(|(until, _)| *until <= now)
            .map(|(_, id)| *id)
            .collect()
    }
}
