//! Listings and searches over all queues, handles, subscriptions or units of work. Each step reads one page, so applications are served
//! in between. An entry that exists throughout is listed once.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included};
use std::sync::Arc;

use ferrymq_objects::{LocalQueue, QueueManager};
use ferrymq_types::{
    MessageId, ObjectId, Position, QueueManagerName, QueueName, ReasonCode, Sequence, Subscriber,
    Timestamp, UnitOfWorkId,
};

use super::Engine;
use crate::api::{
    ClientReply, ConnectionId, DeadGroup, DeadGroupPlace, DeadLetterReply, DeadQueueStatistics,
    DumpItem, HandleId, MoveCounts, OpenOptions, QueueStatistics, RaisedAlert, Reply, RequestId,
    Step, TopicReply, TopicStatus,
};
use crate::handlers::status::status_handler;
use crate::queues::MessageBookmark;
use crate::topics::{PromiseDraft, TopicBookmark};
use crate::work::{self, BTreeSet, Bookmark, VecDeque};

/// Where a query continues, and what it has found.
#[derive(Debug, Default)]
pub(super) struct Pass<M, F> {
    mark: M,
    found: F,
}

type OpenQueue = (ConnectionId, QueueName, OpenOptions);
type Depths = Vec<(QueueName, u64)>;

#[derive(Debug)]
pub(super) enum Query {
    Statistics(
        String,
        Pass<Bookmark<QueueName>, BTreeMap<QueueName, QueueStatistics>>,
    ),
    DynamicQueues(Pass<Bookmark<ObjectId>, BTreeMap<QueueName, LocalQueue>>),
    OpenQueues(Pass<Bookmark<(ConnectionId, HandleId)>, Vec<OpenQueue>>),
    Uncommitted(Pass<Bookmark<UnitOfWorkId>, work::BTreeMap<ConnectionId, (u64, u64)>>),
    Topics(Pass<TopicBookmark, Box<TopicStatus>>),
    Dump(usize, Pass<MessageBookmark, Vec<DumpItem>>),
    FindDead(MessageId, Pass<MessageBookmark, Option<DumpItem>>),
    DeadGroups(usize, Pass<Bookmark<ObjectId, Option<u32>>, Vec<DeadGroup>>),
    DeadTotals(Pass<Bookmark<ObjectId>, BTreeMap<QueueName, DeadQueueStatistics>>),
    RetrySources(Pass<Bookmark<ObjectId>, Vec<QueueName>>),
    AffectedBy(Arc<QueueManager>, Pass<Bookmark<ObjectId>, [Depths; 2]>),
    Alerts(Pass<Bookmark<ObjectId>, Vec<RaisedAlert>>),
    MoveCounts(Pass<Bookmark<ObjectId>, work::BTreeMap<QueueName, MoveCounts>>),
    DurableQueues(Pass<Bookmark<u64>, BTreeMap<QueueName, Subscriber>>),
    Strays(Pass<Bookmark<u64>, Vec<String>>),
    Promise(QueueManagerName, PromiseDraft),
}

impl Query {
    pub(super) fn dump(after: Option<(ObjectId, Sequence)>, limit: u32) -> Self {
        let mut pass = Pass::default();
        if let Some((queue, last)) = after {
            pass.mark = Bookmark::new(Included(queue), Bookmark::new(Excluded(last), ()));
        }
        Self::Dump(limit as usize, pass)
    }

    pub(super) fn dead_groups(after: Option<DeadGroupPlace>, limit: u32) -> Self {
        let mut pass = Pass::default();
        if let Some((queue, last)) = after {
            pass.mark = Bookmark::new(Included(queue), Some(last));
        }
        Self::DeadGroups(limit as usize, pass)
    }
}

#[derive(Debug)]
struct Running {
    id: RequestId,
    connection: ConnectionId,
    query: Query,
    /// The last write set that its answer depends on.
    position: Position,
    /// The queues that have ceased to be empty since its first page.
    refilled: BTreeSet<ObjectId>,
}

/// The queries that need further pages. The oldest goes first, so only one holds a large result.
#[derive(Debug, Default)]
pub(super) struct Queries(VecDeque<Running>);

impl Queries {
    pub(super) fn are_running(&self) -> bool {
        !self.0.is_empty()
    }
}

impl Engine {
    pub(super) fn query(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        connection: ConnectionId,
        query: Query,
    ) {
        self.note_refilled();
        let running = Running {
            id,
            connection,
            query,
            position: Position::ZERO,
            refilled: BTreeSet::new(),
        };
        if let Some(running) = self.run_query(step, running) {
            self.queries.0.push_back(running);
        }
        self.note_refilled();
    }

    pub(super) fn continue_queries(&mut self, step: &mut Step<'_>) {
        self.note_refilled();
        if let Some(running) = self.queries.0.pop_front()
            && let Some(running) = self.run_query(step, running)
        {
            self.queries.0.push_front(running);
        }
        self.note_refilled();
    }

    /// Ends queries without an answer.
    pub(super) fn cancel_queries(&mut self, ends: impl Fn(RequestId, ConnectionId) -> bool) {
        self.queries.0.retain(|it| !ends(it.id, it.connection));
        self.note_refilled();
    }

    /// Passes the refilled queues to the running queries, and has queues watched as long as there are some.
    fn note_refilled(&mut self) {
        let refilled = self.queues.take_refilled(self.queries.are_running());
        for running in &mut self.queries.0 {
            if matches!(running.query, Query::Statistics(..)) {
                running.refilled.extend(&refilled);
            }
        }
    }

    /// Returns the query if it needs another page.
    fn run_query(&mut self, step: &mut Step<'_>, mut running: Running) -> Option<Running> {
        if !self.read_page(step, &mut running) {
            return Some(running);
        }
        let reply = self.reply_to(running.query, step.now);
        step.reply(running.id, running.position, reply.map_err(Into::into));
        None
    }

    /// Returns whether it was the last.
    fn read_page(&mut self, step: &mut Step<'_>, running: &mut Running) -> bool {
        let (catalog, bodies, queues) = (&self.catalog, &self.bodies, &self.queues);
        let (status, position) = (status_handler!(self), &mut running.position);
        match &mut running.query {
            Query::Alerts(Pass { mark, found }) => self
                .dead_letters
                .list_alerts(catalog, queues, step, mark, found),
            Query::MoveCounts(Pass { mark, found }) => {
                self.redistribution.counts(queues, mark, found)
            }
            Query::DurableQueues(Pass { mark, found }) => self.topics.durable_queues(mark, found),
            Query::Strays(Pass { mark, found }) => self.topics.strays(catalog, mark, found),
            Query::Promise(_, draft) => {
                // Only a subscription whose end is durable may be left out.
                *position = self.journal.position();
                self.topics.draft_promise(draft)
            }
            Query::Statistics(beginning, Pass { mark, found }) => {
                status.statistics_by_prefix(beginning, &running.refilled, mark, found, position)
            }
            Query::DynamicQueues(Pass { mark, found }) => {
                status.dynamic_queues(mark, found, position)
            }
            Query::OpenQueues(Pass { mark, found }) => {
                self.connections.open_queues(queues, mark, found)
            }
            Query::Uncommitted(Pass { mark, found }) => self.transactions.uncommitted(mark, found),
            Query::Topics(Pass { mark, found }) => {
                self.topics.topic_status(queues, mark, found, position)
            }
            Query::Dump(limit, Pass { mark, found }) => {
                queues.dump(bodies, *limit, mark, found, position)
            }
            Query::FindDead(id, Pass { mark, found }) => {
                queues.find_dead(bodies, *id, mark, found, position)
            }
            Query::DeadGroups(limit, Pass { mark, found }) => {
                queues.dead_groups(*limit, mark, found, position)
            }
            Query::DeadTotals(Pass { mark, found }) => queues.dead_totals(mark, found),
            Query::RetrySources(Pass { mark, found }) => queues.retry_sources(catalog, mark, found),
            Query::AffectedBy(proposed, Pass { mark, found }) => {
                queues.affected_by(catalog, proposed, mark, found)
            }
        }
    }

    fn reply_to(&mut self, query: Query, now: Timestamp) -> Result<Reply, ReasonCode> {
        Ok(match query {
            Query::Alerts(pass) => Reply::Alerts(pass.found),
            Query::MoveCounts(pass) => {
                Reply::Client(ClientReply::MoveCounts(pass.found.into_inner()))
            }
            Query::DurableQueues(pass) => Reply::Client(ClientReply::DurableQueues(pass.found)),
            Query::Strays(pass) => {
                Reply::Client(ClientReply::Topics(TopicReply::Names(pass.found)))
            }
            // A subscription may be about to get another topic.
            Query::Promise(..) if self.is_adopting_definitions() => {
                return Err(ReasonCode::CALL_IN_PROGRESS);
            }
            Query::Promise(to, draft) => {
                let wanted = self.topics.promise(&self.catalog, to, draft, now)?;
                Reply::Client(ClientReply::Topics(TopicReply::Hashes(wanted)))
            }
            Query::Statistics(_, pass) => Reply::Queues(pass.found),
            Query::DynamicQueues(pass) => Reply::DynamicQueues(pass.found),
            Query::OpenQueues(pass) => Reply::OpenQueues(pass.found),
            Query::Uncommitted(pass) => {
                Reply::Client(ClientReply::Uncommitted(pass.found.into_inner()))
            }
            Query::Topics(pass) => Reply::Topics(pass.found),
            Query::Dump(_, pass) => Reply::Dump(pass.found),
            Query::FindDead(_, pass) => Reply::Dump(Vec::from_iter(pass.found)),
            Query::DeadGroups(_, pass) => Reply::DeadGroups(pass.found),
            Query::DeadTotals(pass) => DeadLetterReply::Statistics(
                self.journal.statistics(self.message_count(), pass.found),
            )
            .into(),
            Query::RetrySources(pass) => DeadLetterReply::Queues(pass.found).into(),
            Query::AffectedBy(_, pass) => {
                let [mut with_dead, others] = pass.found;
                with_dead.extend(others);
                DeadLetterReply::Depths(with_dead).into()
            }
        })
    }
}
