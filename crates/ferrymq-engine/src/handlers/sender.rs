//! Starts and ends the run of a sender channel, and applies settled batches to its transmission queue.

use ferrymq_objects::{Channel, QueueManager};
use ferrymq_types::{ChannelName, ObjectId, Position, QueueName, ReasonCode};

use super::handler;
use crate::api::request::SettleSender;
use crate::api::{Answer, ConnectionId, Failure, Reply, RequestId, Resolution, State, Step};
use crate::channels::Settled;
use crate::handlers::availability::availability_handler;
use crate::handlers::messages::message_handler;
use crate::handlers::traffic::traffic_handler;
use crate::queues::{Cause, ChannelCause, Watched};
use crate::requests::{Pending, SenderGet};
use crate::work::BTreeSet;

handler! {
    SenderHandler, sender_handler! in sender;
    reads { catalog }
    writes { journal, bodies, queues, routes, channels, jobs, dead_letters, requests }
}

impl SenderHandler<'_> {
    pub(crate) fn open_sender(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        channel: ChannelName,
        transmission_queue: &QueueName,
    ) -> Answer {
        let queue = self.catalog.transmission_queue(transmission_queue)?;
        if let Some(q) = self.queues.get(queue) {
            if q.is_closed() {
                return Err(Failure::of(ReasonCode::Q_DELETED, transmission_queue));
            }
            // Two channels on one transmission queue would share its order.
            if q.sender().is_some_and(|other| *other != channel) {
                return Err(Failure::of(ReasonCode::OBJECT_IN_USE, transmission_queue));
            }
        }
        self.supersede(step, &channel);
        let state = self.channels.open_sender(
            self.catalog,
            self.journal,
            self.routes,
            step,
            (connection, &channel),
            queue,
        )?;
        if let Some(q) = self.queues.get_mut(queue)
            && !self.channels.only_settles(&channel)
        {
            q.set_sender(Some(channel));
        }
        Ok(state)
    }

    /// A running instance of the channel loses its hold (invariant H5).
    fn supersede(&mut self, step: &mut Step<'_>, channel: &ChannelName) {
        let waiting = self.channels.waiting(channel);
        if let Some(id) = waiting {
            self.cancel_sender_get(id);
            step.fail(id, Position::ZERO, ReasonCode::CHANNEL_SUPERSEDED);
        }
        self.let_go(channel);
    }

    /// The channel runs no more: what it locked and did not prepare is available again.
    pub(crate) fn let_go(&mut self, channel: &ChannelName) {
        let Some((queue, open)) = self.channels.close_sender(channel) else {
            return;
        };
        if let Some(q) = self.queues.get_mut(queue)
            && q.sender() == Some(channel)
        {
            q.set_sender(None);
        }
        if let Some(id) = open.waiting {
            self.cancel_sender_get(id);
        }
        for sequence in open.locked {
            availability_handler!(self).show_again(queue, sequence, Position::ZERO);
        }
    }

    /// Fires the trigger of a channel's transmission queue if its conditions hold, whether or not it has fired before.
    pub(crate) fn check_channel_trigger(&mut self, step: &mut Step<'_>, channel: &ChannelName) {
        let definition = self.catalog.qmgr().sender(channel);
        let Some(Ok(queue)) = definition.map(|it| self.catalog.local(&it.transmission_queue))
        else {
            return;
        };
        let cause = match self.channels.sender(channel) {
            Some(sender) if !sender.row.in_doubt.is_empty() => ChannelCause::InDoubt,
            Some(_) | None => ChannelCause::Check,
        };
        self.queues
            .trigger_channel(self.catalog, step, queue, cause);
    }

    /// Gives back what was chosen and not answered.
    pub(crate) fn give_back(&mut self, p: &SenderGet) {
        self.channels.set_waiting(&p.request.channel, None);
        for chosen in &p.chosen {
            if self
                .queues
                .entry(p.queue, chosen.sequence)
                .is_some_and(|e| e.state == State::Fetching)
            {
                availability_handler!(self).show_again(p.queue, chosen.sequence, Position::ZERO);
            }
        }
        self.requests.cancel_fetches(p);
    }

    /// Ends the waits of channels whose transmission queue may no longer be got from.
    pub(crate) fn end_inhibited_senders(&mut self, step: &mut Step<'_>) {
        let waiting: Vec<(RequestId, ObjectId)> = self.channels.all_waiting();
        for (id, queue) in waiting {
            if let Err(failure) = self.queues.sendable(queue) {
                self.cancel_sender_get(id);
                step.reply(id, Position::ZERO, Err(failure));
            }
        }
    }

    pub(crate) fn settle_sender(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        channel: &ChannelName,
        s: SettleSender,
    ) -> Answer {
        let settled = self.channels.settle(connection, channel, s)?;
        self.leave(step, channel, settled);
        self.channels.sender_state(channel)
    }

    /// Messages of batches that are settled leave the transmission queue in one write set with the sender's row, if that
    /// `changed`; others are available on it again.
    fn leave(&mut self, step: &mut Step<'_>, channel: &ChannelName, settled: Settled) -> Position {
        let Settled {
            queue,
            gone,
            freed,
            changed,
        } = settled;
        let mut changes = Vec::new();
        for sequence in &gone {
            if let Some(entry) = self.queues.entry(queue, *sequence) {
                self.bodies
                    .changes_of_removal(queue, *sequence, &entry, &mut changes);
            }
        }
        let (traffic, who) = (traffic_handler!(self), || format!("channel {channel}"));
        let notes = gone.iter().filter_map(|at| traffic.got((queue, *at), who));
        let notes = notes.collect();
        let entries = self.journal.account_entries(step.now, notes, &mut changes);
        let position = if changed {
            self.channels
                .write_sender(self.journal, step, channel, changes)
        } else {
            Position::ZERO
        };
        self.journal.account_written(step, entries, position);
        for sequence in gone {
            message_handler!(self).remove(queue, sequence);
            self.queues.watch(self.catalog, queue, Watched::Left);
        }
        self.queues.changed(queue, position);
        for sequence in freed {
            availability_handler!(self).show_again(queue, sequence, position);
        }
        position
    }

    /// A connection is gone: the channels that it had open are closed.
    pub(crate) fn disconnect_channels(&mut self, connection: ConnectionId) {
        let open: Vec<ChannelName> = self.channels.senders_of(connection);
        for channel in open {
            self.let_go(&channel);
        }
        self.channels.unbind(connection);
    }

    /// Source: IBM MQ, "RESOLVE CHANNEL". A wrong choice shows at the next bind, where the numbers do not fit (rule U6).
    pub(crate) fn resolve_sender(
        &mut self,
        step: &mut Step<'_>,
        channel: &ChannelName,
        resolution: Resolution,
    ) -> Answer {
        let Some(settled) = self.channels.resolve(self.catalog, channel, resolution)? else {
            let position = self
                .channels
                .sender(channel)
                .map_or(Position::ZERO, |sender| sender.position);
            return Ok((position, Reply::Done));
        };
        let queue = settled.queue;
        let position = self.leave(step, channel, settled);
        self.queues
            .trigger_channel(self.catalog, step, queue, ChannelCause::Check);
        self.queues.check_trigger(queue, Cause::Closed);
        Ok((position, Reply::Done))
    }

    /// Channels whose definitions are gone, or are others under the old names: what is remembered of them goes too. A sender
    /// with a batch in doubt keeps its messages locked until it is settled.
    pub(crate) fn drop_channels(&mut self, step: &mut Step<'_>, before: &QueueManager) {
        let mut gone: BTreeSet<ChannelName> = BTreeSet::new();
        // What runs under the name of a cluster sender is not made from it.
        let is_made = |c: &Channel| matches!(c, Channel::ClusterSender(_));
        for (name, channel) in before.channels.iter().filter(|(_, c)| !is_made(c)) {
            let same = self
                .catalog
                .qmgr()
                .channels
                .get(name)
                .is_some_and(|now| now.base().id == channel.base().id);
            if !same {
                gone.insert(name.clone());
            }
        }
        for channel in gone {
            let in_doubt = self
                .channels
                .sender(&channel)
                .is_some_and(|s| !s.row.in_doubt.is_empty());
            if in_doubt {
                continue;
            }
            self.let_go(&channel);
            self.channels
                .delete(self.journal, self.routes, step, channel);
        }
    }

    /// Ends a channel's request for messages without an answer.
    pub(crate) fn cancel_sender_get(&mut self, id: RequestId) {
        if let Some(Pending::SenderGet(p)) = self.requests.resume(self.queues, id) {
            self.give_back(&p);
        }
    }
}
