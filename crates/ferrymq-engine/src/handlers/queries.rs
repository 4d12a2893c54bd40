//! Listings and searches over all queues, handles, subscriptions or units of work. Each step reads one page, so applications are served
//! in between. An entry that exists throughout is listed once.

use ferrymq_types::{Position, ReasonCode, Timestamp};

use super::handler;
use crate::api::{ConnectionId, Reply, RequestId, Step};
use crate::handlers::status::status_handler;
use crate::queries::{Pass, Query, Running};
use crate::work::BTreeSet;

handler! {
    QueryHandler, query_handler! in queries;
    reads { catalog, journal, bodies, connections, transactions, redistribution, adoption }
    writes { queues, topics, dead_letters, queries }
}

impl QueryHandler<'_> {
    pub(crate) fn start(
        &mut self,
        step: &mut Step<'_>,
        (id, connection): (RequestId, ConnectionId),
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

    pub(crate) fn continue_queries(&mut self, step: &mut Step<'_>) {
        self.note_refilled();
        if let Some(running) = self.queries.0.pop_front()
            && let Some(running) = self.run_query(step, running)
        {
            self.queries.0.push_front(running);
        }
        self.note_refilled();
    }

    /// Ends queries without an answer.
    pub(crate) fn cancel_queries(&mut self, ends: impl Fn(RequestId, ConnectionId) -> bool) {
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
        let (catalog, bodies, queues) = (self.catalog, self.bodies, &*self.queues);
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
            Query::Handles(Pass { mark, found }) => status.handles(step.now, mark, found),
            Query::IdsEnding(wanted, Pass { mark, found }) => {
                *position = self.journal.position();
                queues.ids_ending(wanted, mark, found)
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
            Query::MoveCounts(pass) => Reply::MoveCounts(pass.found.into_inner()),
            Query::DurableQueues(pass) => Reply::DurableQueues(pass.found),
            Query::Strays(pass) => Reply::SubscriptionNames(pass.found),
            // A subscription may be about to get another topic.
            Query::Promise(..) if self.adoption.is_running() => {
                return Err(ReasonCode::CALL_IN_PROGRESS);
            }
            Query::Promise(to, draft) => {
                let wanted = self.topics.promise(self.catalog, to, draft, now)?;
                Reply::Hashes(wanted)
            }
            Query::Statistics(_, pass) => Reply::Queues(pass.found),
            Query::DynamicQueues(pass) => Reply::DynamicQueues(pass.found),
            Query::OpenQueues(pass) => Reply::OpenQueues(pass.found),
            Query::Handles(pass) => Reply::Handles(pass.found),
            Query::IdsEnding(_, pass) => Reply::MessageIds(pass.found),
            Query::Uncommitted(pass) => Reply::Uncommitted(pass.found.into_inner()),
            Query::Topics(pass) => Reply::Topics(pass.found),
            Query::Dump(_, pass) => Reply::Dump(pass.found),
            Query::FindDead(_, pass) => Reply::Dump(Vec::from_iter(pass.found)),
            Query::DeadGroups(_, pass) => Reply::DeadGroups(pass.found),
            Query::DeadTotals(pass) => Reply::DeadLetterStatistics(Box::new(
                self.journal
                    .statistics(self.queues.message_count(), pass.found),
            )),
            Query::RetrySources(pass) => Reply::QueueNames(pass.found),
            Query::AffectedBy(_, pass) => {
                let [mut with_dead, others] = pass.found;
                with_dead.extend(others);
                Reply::Depths(with_dead)
            }
        })
    }
}
