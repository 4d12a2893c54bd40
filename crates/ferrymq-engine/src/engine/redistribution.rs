//! Drives the moves between the members of a uniform cluster.

use ferrymq_types::{ChannelName, HomeKey, Position, QueueName, Sequence, Timestamp};

use super::Engine;
use crate::api::{ClientReply, ConnectionId, Get, Reply, Request, RequestId, Step};
use crate::catalog::ChangedQueues;
use crate::handlers::provisioning::provisioning_handler;
use crate::handlers::readers::reader_handler;
use crate::handlers::redistribute::redistribute_handler;
use crate::handlers::transmit::transmit_handler;
use crate::requests::Pending;

impl Engine {
    /// Moves messages after the consumers here have been served, and then serves the channels.
    pub(super) fn redistribute(&mut self, step: &mut Step<'_>) {
        if self.redistribution.is_due(step.now) {
            let released = redistribute_handler!(self).redistribute(step);
            for queue in released {
                if let Some(channel) = self.queues.get(queue).and_then(|q| q.sender().cloned()) {
                    transmit_handler!(self).serve_sender(step, &channel);
                }
            }
            self.serve(step);
        }
    }

    /// Follows the definitions of some queues.
    pub(super) fn adopt_uniform_cluster(
        &mut self,
        now: Timestamp,
        changed: &ChangedQueues,
        channels_changed: bool,
    ) {
        let ids = &changed.ids;
        self.forwarding.forget_outboxes(ids);
        let keys = Vec::from_iter(changed.names.iter().cloned().map(HomeKey::Queue));
        self.adopt_outboxes(&keys, now);
        self.redistribution
            .adopt(&self.catalog, &self.queues, ids, now);
        self.redistribution.note_max_depths(&self.queues, ids);
        if channels_changed {
            self.redistribution.adopt_orphans(&self.catalog, now);
        }
    }

    /// Takes out the gets of dynamic queues that a definition has just superseded. [`Self::pass_to_heirs`] must follow.
    pub(super) fn take_superseded_gets(&mut self) -> Vec<(RequestId, ConnectionId, Get)> {
        let reads = self
            .catalog
            .superseded()
            .flat_map(|(queue, _)| self.requests.of_queue(queue));
        let ids = Vec::from_iter(
            reads.filter(|id| matches!(self.requests.get(*id), Some(Pending::Get(_)))),
        );
        let mut gets = Vec::new();
        for id in ids {
            if let Some(Pending::Get(p)) = self.requests.resume(&mut self.queues, id) {
                reader_handler!(self).abandon_get(&p);
                gets.push((id, p.connection, p.get));
            }
        }
        gets
    }

    /// Lets the handles and gets of superseded dynamic queues go on with the defined queues.
    pub(super) fn pass_to_heirs(
        &mut self,
        step: &mut Step<'_>,
        gets: Vec<(RequestId, ConnectionId, Get)>,
    ) {
        for (queue, heir) in self.catalog.superseded() {
            self.connections.rebind(&mut self.queues, queue, heir);
        }
        for (id, connection, get) in gets {
            self.ask(step, id, connection, Request::Get(get));
        }
    }

    pub(super) fn rename_hidden_queues(&mut self, step: &mut Step<'_>) -> (Position, Reply) {
        let mut renamed = Vec::new();
        for id in self.catalog.hidden_queues() {
            if self.queues.get(id).is_some_and(|it| it.depth() > 0)
                && let Some((old, definition)) = self.catalog.rename_hidden(id)
            {
                provisioning_handler!(self).adopt(&definition, step.now);
                provisioning_handler!(self).adopt_backout_queues(step.now);
                self.queues.write_queue_row(&mut self.journal, step, id);
                renamed.push((old, definition.base.name));
            }
        }
        (
            self.journal.position(),
            Reply::Client(ClientReply::Renamed(renamed)),
        )
    }

    pub(super) fn pause_moves(
        &mut self,
        operation: u64,
        mut names: Vec<QueueName>,
        now: Timestamp,
    ) -> (Position, Reply) {
        names.retain(|name| self.catalog.local(name).is_ok());
        let queues = names
            .iter()
            .filter_map(|name| self.catalog.local(name).ok());
        self.redistribution.pause(operation, queues.collect(), now);
        (Position::ZERO, Reply::Client(ClientReply::Queues(names)))
    }

    pub(super) fn arrived_after(
        &self,
        position: Sequence,
        mut names: Vec<QueueName>,
    ) -> (Position, Reply) {
        names.retain(|name| {
            let queue = self
                .catalog
                .local(name)
                .ok()
                .and_then(|id| self.queues.get(id));
            queue.is_some_and(|queue| self.redistribution.has_arrivals(queue, position))
        });
        (Position::ZERO, Reply::Client(ClientReply::Queues(names)))
    }

    pub(super) fn note_settlement(&mut self, channel: &ChannelName) {
        let sender = self.channels.sender(channel);
        if let Some(queue) = sender.and_then(|s| self.queues.get(s.row.transmission_queue)) {
            self.redistribution.note_progress(queue);
        }
    }
}
