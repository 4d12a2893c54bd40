//! Dispatches new definitions, disconnects and the stop of the queue manager.

use std::fmt::Debug;
use std::sync::Arc;

use ferrymq_objects::{QueueManager, TopicTree};
use ferrymq_types::{QueueName, ReasonCode};

use super::Engine;
use crate::adoption::ENTRIES_PER_STEP;
use crate::api::{ConnectionId, RequestId, Step};
use crate::handlers::backout::backout_handler;
use crate::handlers::definitions::definition_handler;
use crate::handlers::delivery::delivery_handler;
use crate::handlers::events::event_handler;
use crate::handlers::parking::parking_handler;
use crate::handlers::queries::query_handler;
use crate::handlers::queue_admin::queue_admin_handler;
use crate::handlers::readers::reader_handler;
use crate::handlers::sender::sender_handler;
use crate::handlers::subscriptions::subscription_handler;
use crate::work::Page;

impl Engine {
    /// Whether some queues or subscriptions have yet to follow the last [`crate::Input::DefinitionsChanged`]. Each tick continues that.
    #[must_use]
    pub const fn is_adopting_definitions(&self) -> bool {
        self.adoption.is_running()
    }

    /// Spares the next [`crate::Input::DefinitionsChanged`] a pass over all topic objects. `tree` must be that of its definitions.
    pub fn prepare_topics(&mut self, tree: TopicTree) {
        self.topics.prepare_tree(tree);
    }

    /// Takes the large structures that new definitions have replaced, so that another thread can free them.
    pub fn take_obsolete(&mut self) -> Option<Box<dyn Debug + Send>> {
        match (
            self.topics.take_former_tree(),
            self.redistribution.take_former(),
        ) {
            (None, None) => None,
            both => Some(Box::new(both)),
        }
    }

    /// Whether the next tick refiles messages after a change of `MSGDLVSQ`, `ORDERKEY` or the use of their queue. Its gets may wait
    /// for that.
    #[must_use]
    pub fn is_refiling(&self) -> bool {
        self.queues.is_refiling()
    }

    /// Takes the next queue that has no `ORDERKEY` and has given a message with `JMSXGroupID` to one of several consumers. Each queue is
    /// returned once.
    pub fn next_unordered_queue(&mut self) -> Option<QueueName> {
        self.queues.next_unordered()
    }

    /// Follows new definitions, or with `None` the next page of the last ones.
    pub(super) fn adopt(&mut self, step: &mut Step<'_>, new: Option<&Arc<QueueManager>>) {
        let page = &mut Page::of(ENTRIES_PER_STEP);
        let superseded = match new {
            Some(qmgr) => definition_handler!(self).replace(step, qmgr, page),
            None => definition_handler!(self).continue_with_queues(step, page),
        };
        for (id, connection, get) in superseded {
            self.ask(step, id, connection, get.into());
        }
        definition_handler!(self).run_later_passes(step, page);
    }

    /// The queue manager is to stop: gets and browses that are under way and asked for it end.
    pub(super) fn quiesce(&mut self, step: &mut Step<'_>) {
        self.redistribution.review_soon(step.now);
        self.catalog.quiesce();
        reader_handler!(self).end_reads(step, |reader| {
            let ends = reader.fail_if_quiescing;
            ends.then(|| ReasonCode::Q_MGR_QUIESCING.into())
        });
    }

    /// The connection is gone: what it waited for ends, what it did not commit is backed out (invariant A5).
    pub(super) fn disconnect(&mut self, step: &mut Step<'_>, connection: ConnectionId) {
        query_handler!(self).cancel_queries(|_, asker| asker == connection);
        let requests: Vec<RequestId> = self.requests.of_connection(connection).collect();
        for id in requests {
            delivery_handler!(self).cancel(id);
        }
        if parking_handler!(self).ends_after_parked(connection) {
            return self.forwarding.note_end(connection);
        }
        self.forwarding.forget(connection);
        backout_handler!(self).back_out_all(step, connection);
        subscription_handler!(self).close_topics(step, connection);
        queue_admin_handler!(self).close_all(step, connection);
        sender_handler!(self).disconnect_channels(connection);
        self.redistribution.note_close(connection, step.now);
        self.redistribution.note_disconnect(connection, step.now);
        self.connections.forget(connection);
        self.transactions.forget(connection);
        self.journal.forget_operations(connection);
    }

    /// An orderly stop: returns the messages of sessions that have not ended yet, so that the next start does not take it for a crash.
    pub(super) fn stop(&mut self, step: &mut Step<'_>) {
        self.catalog.quiesce();
        // No waiting get may take what returns now.
        reader_handler!(self).end_reads(step, |_| Some(ReasonCode::STOPPING.into()));
        for connection in self.transactions.holders() {
            backout_handler!(self).back_out_all(step, connection);
        }
        event_handler!(self).report_stopping(step);
    }
}
