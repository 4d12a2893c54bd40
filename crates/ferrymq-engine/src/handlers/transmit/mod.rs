//! Takes messages from a transmission queue for its channel, in order.

mod undeliverable;

use std::sync::Arc;

use ferrymq_types::{ChannelName, Message, Position, ReasonCode, Sequence};

use super::handler;
use crate::api::{
    Answer, ConnectionId, MatchIds, Reply, RequestId, State, Step, Transmission, request,
};
use crate::entry::Key;
use crate::handlers::messages::message_handler;
use crate::handlers::moves::move_handler;
use crate::handlers::sender::sender_handler;
use crate::handlers::traffic::traffic_handler;
use crate::queues::{Cause, ChannelCause, Wanted, Watched, Woken};
use crate::redistribution::transit;
use crate::requests::{Chosen, Pending, SenderGet};
use crate::work::BTreeSet;

handler! {
    TransmitHandler, transmit_handler! in transmit;
    reads { redistribution }
    writes { catalog, journal, bodies, queues, routes, connections, channels, topics, jobs, dead_letters, events, requests }
}

impl TransmitHandler<'_> {
    pub(crate) fn sender_get(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        connection: ConnectionId,
        request: request::SenderGet,
    ) {
        let channel = &request.channel;
        let queue = match self.channels.own_queue(connection, channel) {
            Ok(_) if self.channels.waiting(channel).is_some() => {
                return step.fail(id, Position::ZERO, ReasonCode::UOW_NOT_AVAILABLE);
            }
            Ok(_) if self.channels.only_settles(channel) => {
                return step.fail(id, Position::ZERO, ReasonCode::OBJECT_CHANGED);
            }
            Ok(queue) => queue,
            Err(failure) => return step.reply(id, Position::ZERO, Err(failure)),
        };
        if let Err(failure) = self.queues.sendable(queue) {
            return step.reply(id, Position::ZERO, Err(failure));
        }
        let p = SenderGet {
            connection,
            request,
            queue,
            chosen: Vec::new(),
            more: false,
        };
        self.run_sender_get(step, id, p);
    }

    /// Chooses messages in order and locks them; reads those that are not in memory.
    pub(crate) fn run_sender_get(&mut self, step: &mut Step<'_>, id: RequestId, mut p: SenderGet) {
        if p.chosen.is_empty() && !self.redistribution.holds_channel(p.queue) {
            self.choose(step, &mut p);
        }
        if p.chosen.is_empty() {
            let last_change = self
                .queues
                .get(p.queue)
                .map_or(Position::ZERO, |q| q.last_change());
            let Some(until) = p.request.wait_until.filter(|until| *until > step.now) else {
                self.channels.set_waiting(&p.request.channel, None);
                return step.fail(id, last_change, ReasonCode::NO_MSG_AVAILABLE);
            };
            self.channels.set_waiting(&p.request.channel, Some(id));
            return self.requests.wait_until(until, id, Pending::SenderGet(p));
        }
        let missing: Vec<Sequence> = p
            .chosen
            .iter()
            .filter(|c| c.message.is_none())
            .map(|c| c.sequence)
            .collect();
        if missing.is_empty() {
            return self.transmit(step, id, p);
        }
        for sequence in missing {
            self.requests.fetch(step, id, p.queue, sequence);
        }
        self.channels.set_waiting(&p.request.channel, Some(id));
        self.requests.wait(id, Pending::SenderGet(p));
    }

    fn choose(&mut self, step: &mut Step<'_>, p: &mut SenderGet) {
        let any = Wanted::new(MatchIds::default());
        let mut after: Option<Key> = None;
        let mut bytes: u64 = 0;
        p.more = false;
        loop {
            let Some(q) = self.queues.get(p.queue) else {
                return;
            };
            let Some(key) = q.find(&any, after, &BTreeSet::new()) else {
                return;
            };
            after = Some(key);
            let Some(entry) = q.available(key) else {
                return;
            };
            if entry.is_expired(step.now) && !q.keeps_expired() {
                move_handler!(self).expire(step, &[(p.queue, key.sequence)]);
                continue;
            }
            let enough = p.chosen.len() >= p.request.messages_max.max(1) as usize
                || bytes >= p.request.bytes_max;
            if enough && !p.chosen.is_empty() {
                p.more = true;
                return;
            }
            bytes = bytes.saturating_add(u64::from(entry.length));
            p.chosen.push(Chosen {
                sequence: key.sequence,
                message: self.bodies.get(key.sequence).cloned(),
                // A failing channel must not lose a message that was put to a local queue.
                fast: p.request.fast && !entry.is_persistent() && !transit::may_be_moving(&entry),
            });
            self.queues.hide(p.queue, key.sequence, State::Fetching);
        }
    }

    pub(crate) fn sender_fetched(
        &mut self,
        step: &mut Step<'_>,
        id: RequestId,
        mut p: SenderGet,
        sequence: Sequence,
        read: Option<Arc<Message>>,
    ) {
        match read {
            Some(message) => {
                for chosen in p.chosen.iter_mut().filter(|c| c.sequence == sequence) {
                    chosen.message = Some(Arc::clone(&message));
                }
            }
            // It is damaged and reported; the others go without it.
            None => p.chosen.retain(|c| c.sequence != sequence),
        }
        if p.chosen.is_empty() {
            self.run_sender_get(step, id, p);
        } else if p.chosen.iter().all(|c| c.message.is_some()) {
            self.transmit(step, id, p);
        } else {
            self.requests.wait(id, Pending::SenderGet(p));
        }
    }

    /// Answers with the messages: fast ones are gone from now on, the others are locked to their batch.
    fn transmit(&mut self, step: &mut Step<'_>, id: RequestId, p: SenderGet) {
        self.channels.set_waiting(&p.request.channel, None);
        let mut after = Position::ZERO;
        let mut transmissions = Vec::with_capacity(p.chosen.len());
        let mut fast = Vec::new();
        let mut locked = Vec::new();
        for chosen in p.chosen {
            let (Some(entry), Some(message)) =
                (self.queues.entry(p.queue, chosen.sequence), chosen.message)
            else {
                continue;
            };
            after = after.max(entry.position);
            if chosen.fast {
                let who = || format!("channel {}", p.request.channel);
                let note = traffic_handler!(self).got((p.queue, chosen.sequence), who);
                (self.journal).write_logged(step, Vec::new(), Vec::from_iter(note));
                message_handler!(self).remove(p.queue, chosen.sequence);
                self.queues.watch(self.catalog, p.queue, Watched::Left);
                fast.push((chosen.sequence, Arc::clone(&message)));
            } else {
                self.queues.hide(p.queue, chosen.sequence, State::Channel);
                locked.push(chosen.sequence);
            }
            transmissions.push(Transmission {
                sequence: chosen.sequence,
                message,
                fast: chosen.fast,
            });
        }
        self.queues.count_get(p.queue, step.now);
        self.queues.watch(self.catalog, p.queue, Watched::Got);
        self.channels.handed_out(&p.request.channel, locked, fast);
        let reply = Reply::Transmissions(transmissions, p.more);
        step.reply(id, after, Ok(reply));
    }

    /// A message became available on the queue of a channel that runs.
    pub(crate) fn serve_sender(&mut self, step: &mut Step<'_>, channel: &ChannelName) {
        let waiting = self.channels.waiting(channel);
        let Some(id) = waiting else {
            return;
        };
        // One that waits for the store has its messages already.
        if matches!(self.requests.get(id), Some(Pending::SenderGet(p)) if p.chosen.is_empty())
            && let Some(Pending::SenderGet(p)) = self.requests.resume(self.queues, id)
        {
            self.run_sender_get(step, id, p);
        }
    }

    pub(crate) fn close_sender(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        channel: &ChannelName,
    ) -> Answer {
        let queue = self.channels.own_queue(connection, channel)?;
        let waiting = self.channels.waiting(channel);
        if let Some(id) = waiting {
            sender_handler!(self).cancel_sender_get(id);
            step.fail(id, Position::ZERO, ReasonCode::HOBJ_ERROR);
        }
        sender_handler!(self).let_go(channel);
        move_handler!(self).reroute_all(step);
        // Messages that came while the channel was ending, and what it gives back, are a first message for a trigger.
        self.queues
            .trigger_channel(self.catalog, step, queue, ChannelCause::Check);
        self.queues.check_trigger(queue, Cause::Closed);
        Ok((Position::ZERO, Reply::Done))
    }

    /// A message became available: the channel that waits for it gets it, or the channel's trigger is due.
    pub(crate) fn serve_channel(&mut self, step: &mut Step<'_>, woken: Woken) {
        let Some(q) = self.queues.get(woken.queue) else {
            return;
        };
        match q.sender().cloned() {
            Some(channel) => self.serve_sender(step, &channel),
            None if woken.triggers => {
                let cause = ChannelCause::Arrival(woken);
                self.queues
                    .trigger_channel(self.catalog, step, woken.queue, cause);
            }
            None => {}
        }
    }
}
