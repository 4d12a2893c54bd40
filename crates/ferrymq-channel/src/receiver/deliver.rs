//! A message by itself: put, try again, dead-letter, report, discard or refuse.

use core::time::Duration;

use ferrymq_engine::{Failure, ObjectName, Reply, request};
use ferrymq_objects::SYSTEM_DEAD_LETTER_QUEUE;
use ferrymq_types::{
    AccountReason, Message, MessageDescriptor, Persistence, QueueManagerName, ReasonCode,
    Timestamp, UnitOfWorkId,
};

use super::batches::Together;
use super::refusal::close_for;
use super::{Effects, Phase, ReceiverEffect, ReceiverMca, ReceiverTimer, Work};
use crate::undelivered::{
    DeadLetterQueue, MessageKind, ReceiverDecision, ReceiverFailure, ReceiverPlace,
    is_queue_managers, receiving,
};
use crate::{
    Answer, ChannelState, CloseReason, DeadLetterLocation, DeadLetterSetting, Event, FastMessage,
    MessageRefused, ReceiverFrame, RefusalCause, UndeliveredAction, report,
};

/// What the receiver is at.
#[derive(Debug)]
pub(super) enum Current {
    /// Messages that are put together.
    Together(Together),
    /// A message by itself.
    Deliver(Box<Delivery>),
}

/// A message on its way.
#[derive(Debug)]
pub(super) struct Delivery {
    pub(super) step: Step,
    /// `None` for a fast message.
    number: Option<u64>,
    kind: MessageKind,
    remote_queue: String,
    remote_queue_manager: String,
    message: Message,
    retries_left: u32,
    /// Why the put where it is going failed.
    reason: ReasonCode,
    /// Why the put of its exception report failed.
    report_reason: ReasonCode,
    /// Whether it is discarded once its exception report is put; else it is dead-lettered already.
    discard_after_report: bool,
}

impl Delivery {
    pub(super) const fn is_dead_lettered(&self) -> bool {
        matches!(self.step, Step::Report | Step::ReportDeadLetter) && !self.discard_after_report
    }
}

/// The request that is under way, or the wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Begin,
    Put,
    RetryWait,
    DeadLetter { report: bool },
    Report,
    ReportDeadLetter,
    Discard,
}

impl ReceiverMca {
    /// Whether a fast message is at its turn.
    pub(super) fn in_fast(&self) -> bool {
        matches!(&self.current, Some(Current::Deliver(d)) if d.number.is_none())
    }

    /// The number of the batch message that is at its turn.
    pub(super) fn current_number(&self) -> Option<u64> {
        match &self.current {
            Some(Current::Deliver(d)) => d.number,
            Some(Current::Together(_)) | None => None,
        }
    }

    pub(super) fn is_waiting_for_message_retry(&self) -> bool {
        matches!(&self.current, Some(Current::Deliver(d)) if d.step == Step::RetryWait)
    }

    /// What another queue manager sends to the dead-letter queue here comes under the name of the one that every queue manager is made
    /// with, since nobody elsewhere knows which one `DEADQ` names.
    pub(super) fn readdress(&self, message: &Message, queue: &mut String, queue_manager: &str) {
        let here = &self.config.queue_manager;
        let is_here = or_name(queue_manager.trim_end_matches(' '), here) == here.as_str();
        let is_dead = message.descriptor.format == MessageDescriptor::FORMAT_DEAD_LETTER_HEADER;
        if is_here
            && is_dead
            && queue == SYSTEM_DEAD_LETTER_QUEUE
            && let Some(name) = self.config.dead_letter.queue()
        {
            *queue = name.to_string();
        }
    }

    pub(super) fn fast_received(
        &mut self,
        now: Timestamp,
        mut message: Box<FastMessage>,
        effects: &mut Effects,
    ) {
        let Some(agreed) = &self.agreed else {
            self.protocol_error("a message arrived before the bind", effects);
            return;
        };
        let length_max = usize::try_from(agreed.message_length_max).unwrap_or(usize::MAX);
        if !agreed.fast {
            self.protocol_error(
                "a fast message arrived on an NPMSPEED(NORMAL) channel",
                effects,
            );
        } else if message.message.descriptor.persistence == Persistence::Persistent {
            self.protocol_error("a persistent message was sent as a fast message", effects);
        } else if message.message.data_length() > length_max {
            self.protocol_error("a message exceeds the negotiated maximum length", effects);
        } else if self.tally_fast(now, effects) {
            self.counters.fast_messages = self.counters.fast_messages.saturating_add(1);
            self.count_received(now, &message.message);
            let m = &mut *message;
            self.readdress(&m.message, &mut m.remote_queue, &m.remote_queue_manager);
            self.pending.push(Work::Fast(message));
            self.advance(now, effects);
        }
    }

    pub(super) fn count_received(&mut self, now: Timestamp, message: &Message) {
        let bytes = u64::try_from(message.data_length()).unwrap_or(u64::MAX);
        self.counters.messages = self.counters.messages.saturating_add(1);
        self.counters.bytes_received = self.counters.bytes_received.saturating_add(bytes);
        self.last_message = Some(now);
    }

    pub(super) fn take_up(
        &mut self,
        now: Timestamp,
        number: Option<u64>,
        kind: MessageKind,
        (remote_queue, remote_queue_manager): (String, String),
        message: Message,
        effects: &mut Effects,
    ) {
        let begin = self.batches.front().filter(|_| number.is_some());
        let begin = begin.filter(|b| !b.begun).map(|b| b.id);
        let delivery = Delivery {
            step: if begin.is_some() {
                Step::Begin
            } else {
                Step::Put
            },
            number,
            kind,
            remote_queue,
            remote_queue_manager,
            message,
            retries_left: if self.disconnected {
                0
            } else {
                self.config.channel.message_retry_count
            },
            reason: ReasonCode::NONE,
            report_reason: ReasonCode::NONE,
            discard_after_report: false,
        };
        self.current = Some(Current::Deliver(Box::new(delivery)));
        match begin {
            Some(_) => {
                let puts = Vec::new();
                self.ask(request::PutReceived { begin, puts }, effects);
            }
            None => self.put(now, effects),
        }
    }

    fn delivery(&mut self) -> Option<&mut Delivery> {
        match &mut self.current {
            Some(Current::Deliver(delivery)) => Some(delivery),
            Some(Current::Together(_)) | None => None,
        }
    }

    /// The unit of work of the message at its turn: its batch; none for a fast one.
    fn syncpoint(&self) -> Option<UnitOfWorkId> {
        if self.in_fast() {
            return None;
        }
        self.batches.front().map(|b| b.id)
    }

    fn put(&mut self, now: Timestamp, effects: &mut Effects) {
        let syncpoint = self.syncpoint();
        let Some(d) = self.delivery() else { return };
        d.step = Step::Put;
        match report::destination(&d.remote_queue, &d.remote_queue_manager) {
            Err(reason) => self.put_failed(now, reason, effects),
            Ok(name) => {
                let put = report::pass_on(&d.message, name, syncpoint);
                self.ask(put, effects);
            }
        }
    }

    /// The time for the next try has come.
    pub(super) fn retry_message(&mut self, now: Timestamp, effects: &mut Effects) {
        if self.is_waiting_for_message_retry() {
            self.put(now, effects);
        }
    }

    /// A stop does not wait for a queue. A fast message cannot be sent again: one more try, and then what must become of it. The
    /// sender has all others still.
    pub(super) fn give_up_retries(&mut self, now: Timestamp, effects: &mut Effects) {
        if !self.in_fast() {
            self.drain(now, effects);
            self.advance(now, effects);
            return;
        }
        if let Some(d) = self.delivery() {
            d.retries_left = 0;
        }
        self.put(now, effects);
    }

    /// The queue manager answered the request that is under way.
    pub(super) fn answered(&mut self, now: Timestamp, result: Answer, effects: &mut Effects) {
        if let Phase::Binding(bind) = &self.phase {
            let bind = bind.clone();
            self.opened(now, &bind, result, effects);
            return;
        }
        let step = match &self.current {
            Some(Current::Deliver(d)) => d.step,
            Some(Current::Together(_)) => return self.put_together_answered(now, result, effects),
            None => return,
        };
        match (step, result) {
            (Step::Begin, Ok(Reply::PutsDone(_))) => {
                if let Some(batch) = self.batches.front_mut() {
                    batch.begun = true;
                }
                self.put(now, effects);
            }
            (Step::Begin, Err(failure)) => {
                self.delivery_failed(now, "begin a unit of work", failure, effects);
            }
            (Step::Put, Ok(Reply::Put(_))) => self.settled(now, effects),
            (Step::Put, Err(failure)) => self.put_failed(now, failure.reason, effects),
            (Step::DeadLetter { report }, Ok(Reply::Put(_))) => {
                self.dead_lettered(now, report, effects);
            }
            (Step::DeadLetter { .. }, Err(failure)) => {
                let queue = DeadLetterQueue::Failed(failure.reason);
                self.decide(now, ReceiverPlace::Destination, queue, effects);
            }
            (Step::Report, Ok(Reply::Put(_))) => self.report_done(now, effects),
            (Step::Report, Err(failure)) => self.report_failed(now, failure.reason, effects),
            (Step::ReportDeadLetter, Ok(Reply::Put(_))) => {
                self.report_dead_lettered(now, effects);
            }
            (Step::ReportDeadLetter, Err(failure)) => {
                let queue = DeadLetterQueue::Failed(failure.reason);
                self.decide(now, ReceiverPlace::Report, queue, effects);
            }
            (Step::Discard, Ok(Reply::Done)) => self.discarded(now, effects),
            (Step::Discard, Err(failure)) => {
                self.delivery_failed(now, "record a message in the message log", failure, effects);
            }
            (Step::RetryWait, _) => {}
            (
                Step::Begin
                | Step::Put
                | Step::DeadLetter { .. }
                | Step::Report
                | Step::ReportDeadLetter
                | Step::Discard,
                Ok(_),
            ) => self.unexpected_answer("deliver a message", effects),
        }
    }

    /// The message at its turn is where it must be.
    fn settled(&mut self, now: Timestamp, effects: &mut Effects) {
        self.resume(effects);
        self.current = None;
        self.advance(now, effects);
    }

    /// Ends `PAUSED`.
    fn resume(&mut self, effects: &mut Effects) {
        if self.state == ChannelState::Paused {
            self.fault
                .take_if(|fault| matches!(fault.event, Event::MessageRetry { .. }));
            let state = if self.stop.is_some() {
                ChannelState::Stopping
            } else {
                ChannelState::Running
            };
            self.set_state(state, effects);
        }
    }

    fn put_failed(&mut self, now: Timestamp, reason: ReasonCode, effects: &mut Effects) {
        if let Some(d) = self.delivery() {
            d.reason = reason;
        }
        let queue = self.config.dead_letter.untried();
        self.decide(now, ReceiverPlace::Destination, queue, effects);
    }

    fn report_failed(&mut self, now: Timestamp, reason: ReasonCode, effects: &mut Effects) {
        if let Some(d) = self.delivery() {
            d.report_reason = reason;
        }
        let queue = self.config.dead_letter.untried();
        self.decide(now, ReceiverPlace::Report, queue, effects);
    }

    /// A put failed: what now.
    fn decide(
        &mut self,
        now: Timestamp,
        place: ReceiverPlace,
        dead_letter_queue: DeadLetterQueue,
        effects: &mut Effects,
    ) {
        let use_dead_letter_queue = self.config.channel.use_dead_letter_queue;
        let follows_others = self.follows_others();
        let is_automatic = self.config.channel.base.is_automatic();
        let Some(d) = self.delivery() else { return };
        let reason = match place {
            ReceiverPlace::Destination => d.reason,
            ReceiverPlace::Report => d.report_reason,
        };
        // All traffic between two members shares this channel, so it never waits for one queue.
        if is_automatic && [ReasonCode::Q_FULL, ReasonCode::PUT_INHIBITED].contains(&reason) {
            d.retries_left = 0;
        }
        let failure = ReceiverFailure {
            place,
            reason,
            kind: d.kind,
            retries_left: d.retries_left,
            use_dead_letter_queue,
            dead_letter_queue,
            report: d.message.descriptor.report,
        };
        if let Some(reason) = queue_managers_reason(&failure, follows_others) {
            let object = Some(d.remote_queue.clone());
            let failure = Failure::new(reason, object);
            self.delivery_failed(now, "put a message", failure, effects);
            return;
        }
        // Only a fast message gets here for lack of memory, and it cannot be sent again.
        let waits_for_memory = place == ReceiverPlace::Destination
            && reason == ReasonCode::STORAGE_NOT_AVAILABLE
            && failure.retries_left > 0;
        let decision = if waits_for_memory {
            ReceiverDecision::RetryLater
        } else {
            receiving(&failure)
        };
        match (place, decision) {
            (_, ReceiverDecision::RetryLater) if self.stop.is_some() => {
                self.give_up_retries(now, effects);
            }
            (_, ReceiverDecision::RetryLater) => self.pause(now, effects),
            (ReceiverPlace::Destination, ReceiverDecision::DeadLetter { report }) => {
                self.resume(effects);
                self.dead_letter(now, report, effects);
            }
            (ReceiverPlace::Destination, ReceiverDecision::Discard { report }) => {
                self.resume(effects);
                if let Some(d) = self.delivery() {
                    d.discard_after_report = true;
                }
                if report {
                    self.report_to_putter(now, effects);
                } else {
                    self.discard(effects);
                }
            }
            (ReceiverPlace::Destination, ReceiverDecision::NotConsumed) => {
                self.resume(effects);
                self.refuse(now, effects);
            }
            (ReceiverPlace::Report, ReceiverDecision::DeadLetter { .. }) => {
                self.dead_letter_report(now, effects);
            }
            (ReceiverPlace::Report, ReceiverDecision::Discard { .. }) => {
                let message_id = d_message_id(self);
                self.report(Event::ReportDropped { message_id, reason }, effects);
                self.report_done(now, effects);
            }
            (ReceiverPlace::Report, ReceiverDecision::NotConsumed) => {
                let message_id = d_message_id(self);
                self.counters
                    .count_undelivered(UndeliveredAction::Stopped, reason);
                self.report(Event::NotConsumed { message_id, reason }, effects);
                let text = "an exception report about a message cannot be put";
                let reason = self.delivery().map_or(reason, |d| d.reason);
                self.refuse_batch(now, (RefusalCause::Undeliverable, reason), text, effects);
            }
        }
    }

    /// Waits for the next try; everything behind waits too.
    fn pause(&mut self, now: Timestamp, effects: &mut Effects) {
        let full = self.config.channel.message_retry_count;
        let interval: Duration = self.config.channel.message_retry_interval;
        let Some(d) = self.delivery() else { return };
        let first = d.retries_left == full;
        d.retries_left = d.retries_left.saturating_sub(1);
        d.step = Step::RetryWait;
        let (message_id, reason) = (d.message.descriptor.message_id, d.reason);
        self.counters
            .count_undelivered(UndeliveredAction::Retried, reason);
        if first {
            self.report(Event::MessageRetry { message_id, reason }, effects);
        }
        self.set_state(ChannelState::Paused, effects);
        let at = now.saturating_add(interval);
        self.set_timer(ReceiverTimer::MessageRetry, at, effects);
    }

    fn dead_letter(&mut self, now: Timestamp, report: bool, effects: &mut Effects) {
        let syncpoint = self.syncpoint();
        let queue = self.config.dead_letter.queue().cloned();
        let here = self.config.queue_manager.clone();
        let goes_on = matches!(self.config.dead_letter, DeadLetterSetting::Elsewhere(_));
        let channel = self.config.channel.base.name.clone();
        let (Some(queue), Some(d)) = (queue, self.delivery()) else {
            self.decide(
                now,
                ReceiverPlace::Destination,
                DeadLetterQueue::Blank,
                effects,
            );
            return;
        };
        d.step = Step::DeadLetter { report };
        let mut put = report::dead_letter(
            &d.message,
            &queue,
            d.reason,
            &d.remote_queue,
            or_name(&d.remote_queue_manager, &here),
            &channel,
            now,
            syncpoint,
        );
        if goes_on {
            put.descriptor.channel_hops = d.message.descriptor.channel_hops;
        }
        self.ask(put, effects);
    }

    fn dead_lettered(&mut self, now: Timestamp, report: bool, effects: &mut Effects) {
        let Some(d) = self.delivery() else { return };
        let (message_id, reason, fast) = (
            d.message.descriptor.message_id,
            d.reason,
            d.number.is_none(),
        );
        if let (false, Some(batch)) = (fast, self.batches.front_mut()) {
            batch.dead_lettered = batch.dead_lettered.saturating_add(1);
        }
        self.counters
            .count_undelivered(UndeliveredAction::DeadLettered, reason);
        let event = Event::DeadLettered {
            location: DeadLetterLocation::Local,
            message_id: Some(message_id),
            reason: Some(reason),
            count: 1,
        };
        self.report(event, effects);
        if report {
            self.report_to_putter(now, effects);
        } else {
            self.settled(now, effects);
        }
    }

    /// Puts the exception report, in the unit of work of the disposition.
    fn report_to_putter(&mut self, now: Timestamp, effects: &mut Effects) {
        let syncpoint = self.syncpoint();
        let channel = self.config.channel.base.name.clone();
        let partner = self.agreed.as_ref().map(|a| a.partner.clone());
        let Some(d) = self.delivery() else { return };
        let Some(message) = report::exception_report(&d.message, d.reason, &channel, now) else {
            self.report_done(now, effects);
            return;
        };
        d.step = Step::Report;
        match reply_to(&d.message, partner.as_ref()) {
            Err(reason) => self.report_failed(now, reason, effects),
            Ok(name) => {
                let put = report::pass_on(&message, name, syncpoint);
                self.ask(put, effects);
            }
        }
    }

    fn dead_letter_report(&mut self, now: Timestamp, effects: &mut Effects) {
        let syncpoint = self.syncpoint();
        let queue = self.config.dead_letter.queue().cloned();
        let partner = self.agreed.as_ref().map(|a| &a.partner);
        let sender = partner.unwrap_or(&self.config.queue_manager).clone();
        let channel = self.config.channel.base.name.clone();
        let (Some(queue), Some(d)) = (queue, self.delivery()) else {
            self.decide(now, ReceiverPlace::Report, DeadLetterQueue::Blank, effects);
            return;
        };
        let Some(message) = report::exception_report(&d.message, d.reason, &channel, now) else {
            self.report_done(now, effects);
            return;
        };
        d.step = Step::ReportDeadLetter;
        let to = &d.message.descriptor;
        let put = report::dead_letter(
            &message,
            &queue,
            d.report_reason,
            &to.reply_to_queue,
            or_name(&to.reply_to_queue_manager, &sender),
            &channel,
            now,
            syncpoint,
        );
        self.ask(put, effects);
    }

    fn report_dead_lettered(&mut self, now: Timestamp, effects: &mut Effects) {
        let Some(d) = self.delivery() else { return };
        let event = Event::DeadLettered {
            location: DeadLetterLocation::Local,
            message_id: Some(d.message.descriptor.message_id),
            reason: Some(d.report_reason),
            count: 1,
        };
        self.report(event, effects);
        self.report_done(now, effects);
    }

    /// The report is put, or cannot be: the message goes on as was decided.
    fn report_done(&mut self, now: Timestamp, effects: &mut Effects) {
        if self.delivery().is_some_and(|d| d.discard_after_report) {
            self.discard(effects);
        } else {
            self.settled(now, effects);
        }
    }

    fn discard(&mut self, effects: &mut Effects) {
        let syncpoint = self.syncpoint();
        let channel = self.config.channel.base.name.clone();
        let Some(d) = self.delivery() else { return };
        d.step = Step::Discard;
        let request = request::ReceiverDiscard {
            channel,
            message_id: d.message.descriptor.message_id,
            queue: ferrymq_engine::account_name(&d.remote_queue),
            reason: AccountReason::Discarded(d.reason),
            syncpoint,
        };
        self.ask(request, effects);
    }

    fn discarded(&mut self, now: Timestamp, effects: &mut Effects) {
        let Some(d) = self.delivery() else { return };
        let (message_id, reason) = (d.message.descriptor.message_id, d.reason);
        self.counters
            .count_undelivered(UndeliveredAction::Discarded, reason);
        self.report(Event::Discarded { message_id, reason }, effects);
        self.settled(now, effects);
    }

    /// Nothing was consumed: the sender decides, and nothing later of this batch is looked at before it has.
    fn refuse(&mut self, now: Timestamp, effects: &mut Effects) {
        let Some(d) = self.delivery() else { return };
        let (message_id, reason) = (d.message.descriptor.message_id, d.reason);
        let Some(number) = d.number else { return };
        self.counters
            .count_undelivered(UndeliveredAction::Stopped, reason);
        self.report(Event::NotConsumed { message_id, reason }, effects);
        effects.push(ReceiverEffect::Send(ReceiverFrame::MessageRefused(
            MessageRefused { number, reason },
        )));
        self.refused = Some(number);
        self.current = None;
        self.advance(now, effects);
    }

    /// The queue manager did not do what was asked, for a reason that is not the message's: the conversation ends.
    pub(super) fn queue_manager_refused(
        &mut self,
        what: &'static str,
        failure: Failure,
        effects: &mut Effects,
    ) {
        let reason = failure.reason;
        let binding = matches!(self.phase, Phase::Binding(_));
        let close = close_for(reason, binding);
        let event = Event::QueueManagerRefused {
            what,
            reason,
            object: failure.object,
        };
        self.report(event, effects);
        if close.reason == CloseReason::SequenceError {
            self.details.last_committed = Some(self.last_committed);
            let event = Event::SequenceError {
                here: self.last_committed,
                there: self.received,
                text: close.text.clone(),
            };
            self.report(event, effects);
        }
        self.close(close.reason, close.text, effects);
    }

    pub(super) fn unexpected_answer(&mut self, what: &'static str, effects: &mut Effects) {
        let failure = Failure::from(ReasonCode::UNEXPECTED_ERROR);
        self.queue_manager_refused(what, failure, effects);
    }
}

/// The reason why it is not the message's fault, if it is not. A fast message never waits for room: it is lost first.
fn queue_managers_reason(failure: &ReceiverFailure, follows_others: bool) -> Option<ReasonCode> {
    let ends_batch = |reason, queue| match reason {
        // No smaller batch can help a message that exceeds a unit of work by itself.
        ReasonCode::SYNCPOINT_LIMIT_REACHED => follows_others,
        ReasonCode::STORAGE_NOT_AVAILABLE | ReasonCode::STORAGE_MEDIUM_FULL
            if failure.kind == MessageKind::NonPersistentFast =>
        {
            false
        }
        _ => is_queue_managers(reason, queue),
    };
    if ends_batch(failure.reason, failure.dead_letter_queue) {
        return Some(failure.reason);
    }
    match failure.dead_letter_queue {
        DeadLetterQueue::Failed(reason) => {
            ends_batch(reason, DeadLetterQueue::Untried).then_some(reason)
        }
        DeadLetterQueue::Untried | DeadLetterQueue::Blank => None,
    }
}

/// Where the exception report goes. A blank queue manager is the putter's, and the message came from there.
fn reply_to(
    message: &Message,
    partner: Option<&QueueManagerName>,
) -> Result<ObjectName, ReasonCode> {
    let d = &message.descriptor;
    if d.reply_to_queue.trim_end_matches(' ').is_empty() {
        return Err(ReasonCode::MISSING_REPLY_TO_Q);
    }
    let mut name = report::destination(&d.reply_to_queue, &d.reply_to_queue_manager)?;
    name.queue_manager = name.queue_manager.or_else(|| partner.cloned());
    Ok(name)
}

fn or_name<'a>(text: &'a str, name: &'a QueueManagerName) -> &'a str {
    if text.is_empty() { name.as_str() } else { text }
}

fn d_message_id(mca: &mut ReceiverMca) -> ferrymq_types::MessageId {
    mca.delivery().map_or(ferrymq_types::MessageId::NONE, |d| {
        d.message.descriptor.message_id
    })
}
