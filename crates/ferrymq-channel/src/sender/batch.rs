//! The main line of a running sender: get, send, prepare, ask for the confirmation, settle.

use core::time::Duration;

use ferrymq_engine::{Reply, Request, Transmission, request};
use ferrymq_objects::status::microseconds;
use ferrymq_types::{
    Message, MessageDescriptor, Persistence, ReasonCode, Timestamp, TransmissionHeader,
    UnitOfWorkId,
};

use super::bind::numbers_differ;
use super::conversion::converted;
use super::window::Batch;
use super::{Effects, EndStep, FastProof, Phase, Purpose, SenderEffect, SenderMca, SenderTimer};
use crate::mca::ACTIVITY_GAP_MAX;
use crate::{
    Answer, BatchConfirmed, BatchMessage, Close, CloseReason, Event, RoutedMessage, SenderFrame,
};

/// Bytes that one get asks for at most: what it brings is in memory at once.
const GET_BYTES_MAX: u64 = 8 * 1024 * 1024;
/// How long a batch that is not full stays open while others are on their way: without it a short link would be flooded with
/// batches of one message, and a long one would hold a message up for a round trip.
const GATHER_MAX: Duration = Duration::from_millis(1);
/// From this many unconfirmed batches on, the link or the partner is slow. A batch then gathers for [`GATHER_SLOW_MAX`], so that a
/// wide window does not fill with small batches.
const BATCHES_SLOW: usize = 4;
const GATHER_SLOW_MAX: Duration = Duration::from_millis(10);
/// Batches that one get asks for at most, so that a wide window makes no long steps of the engine.
const GET_BATCHES_MAX: u64 = 5;
/// How long a batch stays open because there were more messages on the transmission queue: somebody else may have got them.
const MORE_MAX: Duration = Duration::from_secs(1);

/// Takes the transmission header off, for one more channel. Persistence and expiry are those of the message on the transmission queue: they are what
/// the queue manager went by.
///
/// # Errors
/// 271 if there is no valid header.
pub(super) fn take_header_off(
    message: &Message,
    now: Timestamp,
) -> Result<RoutedMessage, ReasonCode> {
    let bad = ReasonCode::FEEDBACK_XMIT_Q_MSG_ERROR;
    if message.descriptor.format != MessageDescriptor::FORMAT_TRANSMISSION_HEADER {
        return Err(bad);
    }
    let in_body = message.header.is_empty();
    let bytes = if in_body {
        &message.body
    } else {
        &message.header
    };
    let (header, length) = TransmissionHeader::read(bytes, now).map_err(|_| bad)?;
    if length > bytes.len() {
        return Err(bad);
    }
    let rest = bytes.slice(length..);
    let mut descriptor = header.descriptor;
    descriptor.persistence = message.descriptor.persistence;
    descriptor.complete_reply_to(&message.descriptor.reply_to_queue);
    // The header in front has no place for them.
    descriptor.properties = message.descriptor.properties.clone();
    descriptor.expires_at = message.descriptor.expires_at.or(descriptor.expires_at);
    descriptor.channel_hops = message.descriptor.channel_hops;
    descriptor.add_hop();
    descriptor.put_queue_manager = message.descriptor.put_queue_manager.clone();
    if let Some(record) = &message.descriptor.failure {
        descriptor.failure = Some(record.clone());
        descriptor.record_expiry();
        if !is_moving(message) {
            descriptor.failure = descriptor.failure.and_then(|it| it.for_channel());
        }
    }
    if is_moving(message) {
        // The header rounds the put time.
        descriptor.put_time = message.descriptor.put_time;
    }
    let (header_left, body) = if in_body {
        (bytes::Bytes::new(), rest)
    } else {
        (rest, message.body.clone())
    };
    Ok(RoutedMessage {
        remote_queue: descriptor.properties.take_destination(header.remote_queue),
        remote_queue_manager: header.remote_queue_manager,
        message: Message {
            descriptor,
            header: header_left,
            body,
        },
    })
}

/// Whether a uniform cluster moves the message to another of its members, where it must arrive unchanged.
fn is_moving(message: &Message) -> bool {
    message.descriptor.placement() == ferrymq_types::Placement::Moving
}

/// Whether `effects` make a batch durable.
fn prepares(effects: &[SenderEffect]) -> bool {
    let is_prepare = |(_, request): &(_, Request)| matches!(request, Request::PrepareBatch(_));
    effects
        .iter()
        .any(|effect| matches!(effect, SenderEffect::Ask(asked) if asked.iter().any(is_prepare)))
}

impl SenderMca {
    /// Goes on with the main line as far as it can without an answer.
    pub(super) fn proceed(&mut self, now: Timestamp, effects: &mut Effects) {
        if !matches!(self.phase, Phase::Running | Phase::Ending(_)) {
            return;
        }
        while self.unsendable.is_none()
            && let Some(transmission) = self.next_to_send()
        {
            self.send_message(now, transmission, effects);
        }
        if self.unsendable.is_some() {
            return;
        }
        if self.phase == Phase::Running {
            self.next_step(now, effects);
        } else if self.phase == Phase::Ending(EndStep::Closed) && !self.awaits_messages() {
            self.end_now(now, effects);
        }
    }

    /// The next message in order; only fast ones while no other may join a batch. These need room in the window, and while a
    /// refused one is being settled no more are sent, since the partner has to keep what comes behind it.
    fn next_to_send(&mut self) -> Option<Transmission> {
        let may_join = self.phase == Phase::Running
            && self.refused.is_none()
            && !self.timers.contains(&SenderTimer::BatchHeartbeat)
            && self.room() > 0;
        self.ahead.next(may_join)
    }

    /// `BATCHSZ` in use.
    pub(super) fn batch_size(&self) -> u32 {
        let agreed = self.agreed.as_ref().map_or(1, |a| a.batch_size);
        agreed.min(self.batch_limit.get())
    }

    /// Whether the conversation ends once its batches are settled.
    const fn is_stopping(&self) -> bool {
        self.stop.is_some() || self.backout.is_some()
    }

    /// Messages that may join a batch now.
    pub(super) fn room(&self) -> u64 {
        self.window.room(self.batch_size(), self.batch_window())
    }

    /// Batches that may be unconfirmed at once.
    fn batch_window(&self) -> u32 {
        let agreed = self.agreed.as_ref().map_or(0, |a| a.batch_window);
        if self.is_probing {
            agreed.min(1)
        } else {
            agreed
        }
    }

    /// Whether a get is not answered, be it cancelled: fast messages may come with the answer.
    fn awaits_messages(&self) -> bool {
        let get = (self.conversation, Purpose::Get);
        self.asks.values().any(|asked| *asked == get)
    }

    fn next_step(&mut self, now: Timestamp, effects: &mut Effects) {
        if let Some(number) = self.refused_number() {
            if self.refused.is_none() && self.window.is_settled_before(number) {
                self.end(effects);
            }
            return;
        }
        let stopping = self.is_stopping();
        if let Some(started) = self.window.open_since() {
            let ends = self.batch_ends(started, prepares(effects));
            if stopping || ends <= now {
                self.complete(now, effects);
            } else if self.window.ends_at(ends) {
                self.set_timer(SenderTimer::Batch, ends, effects);
            }
        }
        if stopping {
            if self.window.is_empty() {
                self.end(effects);
            }
        } else if self.getting.is_none() {
            self.get(now, effects);
        }
    }

    /// When a batch that is not full ends: `BATCHINT` after its first message, once the transmission queue is empty. One that
    /// `shares_sync` with the batch before it gathers no more: it costs neither end a sync of its own.
    fn batch_ends(&self, started: Timestamp, shares_sync: bool) -> Timestamp {
        let least = if !self.drained {
            MORE_MAX
        } else if self.window.in_doubt() >= BATCHES_SLOW && !shares_sync {
            GATHER_SLOW_MAX
        } else if self.window.in_doubt() > 0 && !shares_sync {
            GATHER_MAX
        } else {
            Duration::ZERO
        };
        started.saturating_add(self.config.channel.batch_interval.max(least))
    }

    /// `BATCHLIM` in bytes.
    fn batch_bytes_max(&self) -> u64 {
        match self.config.channel.batch_data_limit {
            0 => u64::MAX,
            kilobytes => u64::from(kilobytes).saturating_mul(1024),
        }
    }

    /// When `DISCINT` is over, which begins with the end of the last batch; 0 is never.
    fn disconnect_deadline(&self, now: Timestamp) -> Timestamp {
        let interval = self.config.channel.disconnect_interval;
        if interval.is_zero() {
            Timestamp::from_millis(u64::MAX)
        } else if self.window.is_empty() {
            self.idle_since.saturating_add(interval)
        } else {
            now.saturating_add(interval)
        }
    }

    /// Asks for as many messages as may be on their way still, ahead of the batches that they join, and for one batch more: when
    /// the window moves it is recorded with the settlement of the one that was confirmed.
    fn get(&mut self, now: Timestamp, effects: &mut Effects) {
        let Some(agreed) = &self.agreed else { return };
        let batches = self.batch_window().saturating_add(1);
        let room = self.window.room(self.batch_size(), batches);
        let room = room.saturating_sub(self.ahead.len());
        let room = room.min(GET_BATCHES_MAX.saturating_mul(agreed.batch_size.into()));
        let bytes = self.window.bytes_left().min(GET_BYTES_MAX);
        let bytes = bytes.saturating_sub(self.ahead.bytes());
        if room == 0 || bytes == 0 {
            return;
        }
        let request = request::SenderGet {
            channel: self.name(),
            messages_max: u32::try_from(room).unwrap_or(u32::MAX),
            bytes_max: bytes,
            fast: agreed.fast,
            wait_until: Some(self.disconnect_deadline(now)),
        };
        self.getting = Some(self.ask(Purpose::Get, request, effects));
    }

    pub(super) fn got(&mut self, now: Timestamp, result: Answer, effects: &mut Effects) {
        match result {
            Ok(Reply::Transmissions(messages, more)) => {
                self.drained = !more;
                // While it ends, what was locked is released again by the close; fast ones are gone from the queue already.
                let ends = self.is_stopping() || matches!(self.phase, Phase::Ending(_));
                for message in messages.into_iter().filter(|m| m.fast || !ends) {
                    self.ahead.push(message);
                }
                self.proceed(now, effects);
            }
            Ok(_) => self.unexpected_answer(now, "get messages", effects),
            Err(_) if matches!(self.phase, Phase::Ending(_)) => self.proceed(now, effects),
            Err(failure) if failure.reason == ReasonCode::NO_MSG_AVAILABLE => {
                self.nothing_came(now, effects);
            }
            Err(failure) => {
                if failure.reason == ReasonCode::GET_INHIBITED {
                    self.report(Event::TransmissionQueueInhibited, effects);
                } else {
                    self.report(Event::refused("get messages", failure), effects);
                }
                let close = Close::new(
                    CloseReason::Normal,
                    "the transmission queue is not readable",
                );
                self.fail(now, Some(close), effects);
            }
        }
    }

    fn nothing_came(&mut self, now: Timestamp, effects: &mut Effects) {
        self.drained = true;
        let is_idle = self.window.is_empty() && self.unsendable.is_none() && !self.is_stopping();
        if is_idle && now >= self.disconnect_deadline(now) {
            self.report(Event::DisconnectIntervalExpired, effects);
            // The next message starts it, not the queue manager.
            let request = request::SetChannelStarted {
                channel: self.name(),
                started: false,
            };
            let purpose = Purpose::Unwaited("record that the channel ended");
            self.ask(purpose, request, effects);
            self.end(effects);
            return;
        }
        self.proceed(now, effects);
    }

    /// The message as it leaves, or why it cannot be sent.
    fn outgoing(&self, queued: &Message, now: Timestamp) -> Result<RoutedMessage, ReasonCode> {
        let mut outgoing = take_header_off(queued, now)?;
        if self.config.channel.converts() && !is_moving(queued) {
            outgoing = converted(outgoing)?;
        }
        let length_max = self.agreed.as_ref().map_or(0, |a| a.message_length_max);
        if outgoing.message.data_length() > length_max as usize {
            return Err(ReasonCode::MSG_TOO_BIG_FOR_CHANNEL);
        }
        Ok(outgoing)
    }

    fn send_message(&mut self, now: Timestamp, transmission: Transmission, effects: &mut Effects) {
        let mut routed = match self.outgoing(&transmission.message, now) {
            Ok(routed) => routed,
            Err(reason) => return self.dispose(now, transmission, None, reason, effects),
        };
        let length = u64::try_from(routed.message.data_length()).unwrap_or(u64::MAX);
        self.counters.bytes_sent = self.counters.bytes_sent.saturating_add(length);
        self.last_message = Some(now);
        let from = &transmission.message.descriptor;
        if from.hops() == 0 {
            let waited = microseconds(now.since(from.put_time));
            self.measures.queue_time.add(waited);
        }
        if transmission.fast {
            self.count_fast(now);
            routed.message.descriptor.persistence = Persistence::NonPersistent;
            return self.send(now, SenderFrame::Fast(Box::new(routed)), effects);
        }
        let (window, generator) = (&mut self.window, &mut self.generator);
        let (batch, number) = window.join(now, || generator.next_id(), length, transmission);
        window.push(SenderFrame::Message(Box::new(BatchMessage {
            batch,
            number,
            routed,
        })));
        self.send_held(now, effects);
        if self
            .window
            .is_full(self.batch_size(), self.batch_bytes_max())
        {
            self.complete(now, effects);
        }
    }

    fn count_fast(&mut self, now: Timestamp) {
        self.counters.messages = self.counters.messages.saturating_add(1);
        self.counters.fast_messages = self.counters.fast_messages.saturating_add(1);
        self.fast_proof = FastProof::Sent;
        self.fast.sent();
        if self.window.is_empty() {
            self.idle_since = now;
        }
    }

    /// Sends what need not wait for a batch to be durable.
    fn send_held(&mut self, now: Timestamp, effects: &mut Effects) {
        while let Some(frame) = self.window.next_frame() {
            self.send(now, frame, effects);
        }
    }

    /// The open batch is complete. With `BATCHHB` the partner must have said something lately, or must do so now: what is not
    /// prepared is not in doubt.
    ///
    /// Source: IBM MQ, "Batch heartbeat interval".
    fn complete(&mut self, now: Timestamp, effects: &mut Effects) {
        let interval = self.config.channel.batch_heartbeat_interval;
        if interval.is_zero() || now.since(self.last_received) < interval {
            self.prepare(effects);
        } else if !self.timers.contains(&SenderTimer::BatchHeartbeat) {
            self.ask_for_heartbeat(now, effects);
            let at = now.saturating_add(interval);
            self.set_timer(SenderTimer::BatchHeartbeat, at, effects);
        }
    }

    /// Something came in: a batch that waited for that goes on.
    pub(super) fn partner_lives(&mut self, now: Timestamp, effects: &mut Effects) {
        if self.timers.contains(&SenderTimer::BatchHeartbeat) {
            self.cancel_timer(SenderTimer::BatchHeartbeat, effects);
            self.prepare(effects);
            self.proceed(now, effects);
        }
    }

    pub(super) fn batch_heartbeat_missed(&mut self, now: Timestamp, effects: &mut Effects) {
        // The heartbeat is behind the batch, which may still be moving.
        let mut limit = self.config.channel.batch_heartbeat_interval;
        if self
            .heartbeat_sent
            .is_some_and(|sent| self.last_activity >= sent)
        {
            limit = limit.max(ACTIVITY_GAP_MAX);
        }
        let at = self.last_heard().saturating_add(limit);
        if at > now {
            return self.set_timer(SenderTimer::BatchHeartbeat, at, effects);
        }
        let seconds = now.since(self.last_received).as_secs();
        self.report(Event::PartnerSilent { seconds }, effects);
        self.fail(now, None, effects);
    }

    /// Which messages the batch holds under which numbers becomes durable before its confirmation is asked for.
    fn prepare(&mut self, effects: &mut Effects) {
        let Some(batch) = self.window.complete() else {
            return;
        };
        self.cancel_timer(SenderTimer::Batch, effects);
        let request = request::PrepareBatch {
            channel: self.name(),
            batch: batch.id,
            messages: batch.messages,
            first_number: batch.first_number,
            last_number: batch.last_number,
        };
        self.ask(Purpose::Prepare(batch.id), request, effects);
    }

    pub(super) fn prepared(
        &mut self,
        now: Timestamp,
        batch: UnitOfWorkId,
        result: Answer,
        effects: &mut Effects,
    ) {
        match result {
            Ok(Reply::Done) => {
                self.window.is_durable(batch);
                self.send_held(now, effects);
            }
            Err(failure) => self.back_out(now, "make the batch durable", failure, effects),
            Ok(_) => self.unexpected_answer(now, "make the batch durable", effects),
        }
    }

    pub(super) fn confirmed(
        &mut self,
        now: Timestamp,
        confirmed: BatchConfirmed,
        effects: &mut Effects,
    ) {
        let refused = self.refused.as_ref().and_then(|it| it.number);
        if !self
            .window
            .confirm(&confirmed, refused.or(self.refused_number()))
        {
            return self.protocol_error(now, "a batch was confirmed that was not sent", effects);
        }
        self.settle(
            Purpose::SettleBatch,
            (confirmed.batch, confirmed.last_number),
            effects,
        );
        // The next batch need not wait: its record comes behind the settlement in the journal.
        self.proceed(now, effects);
    }

    /// Deletes the messages up to the last one that the partner has committed. Unless that is the confirmation of one batch, it
    /// releases those behind it.
    pub(super) fn settle(
        &mut self,
        purpose: Purpose,
        (last_batch, last_committed): (UnitOfWorkId, u64),
        effects: &mut Effects,
    ) {
        let (Some(record), Some(agreed)) = (&self.record, &self.agreed) else {
            return;
        };
        let request = request::SettleSender {
            channel: self.name(),
            generation: record.row.generation,
            last_committed,
            last_batch,
            partner: (agreed.queue_manager.clone(), agreed.queue_manager_id),
            release: purpose != Purpose::SettleBatch,
        };
        self.ask(purpose, request, effects);
    }

    pub(super) fn batch_settled(&mut self, now: Timestamp, result: Answer, effects: &mut Effects) {
        match result {
            Ok(Reply::Sender(mut state)) => {
                // What is on its way is the window's to tell.
                state.row.in_doubt.clear();
                let known = self.record.as_ref().map_or(0, |r| r.row.last_confirmed);
                if state.row.last_confirmed >= known {
                    self.record = Some(state);
                }
                if let Some(batch) = self.window.settled() {
                    self.batch_done(&batch, effects);
                }
                self.reset_retries();
                self.idle_since = now;
                self.proceed(now, effects);
            }
            Ok(_) => self.unexpected_answer(now, "settle a batch", effects),
            Err(failure) => {
                if failure.reason == ReasonCode::CHANNEL_SEQUENCE_ERROR {
                    let text = "the confirmed sequence number matches no batch in doubt";
                    self.sequence_error(None, text, effects);
                }
                self.report(Event::refused("settle a batch", failure), effects);
                self.fail(now, Some(numbers_differ()), effects);
            }
        }
    }

    fn batch_done(&mut self, batch: &Batch, effects: &mut Effects) {
        self.counters.messages = self.counters.messages.saturating_add(batch.messages());
        self.counters.batches = self.counters.batches.saturating_add(1);
        self.measures.batch_size.add(batch.messages());
        if self.backout.is_none() {
            self.batch_limit.batch_confirmed();
            self.is_probing = false;
        }
        if let count @ 1.. = batch.dead_lettered {
            self.report(Event::DeadLetteredByPartner { count }, effects);
        }
    }
}
