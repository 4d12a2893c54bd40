//! Delivers one message by itself: puts it, repeats the put, and disposes of it if that fails.

use ferrymq_engine::{Failure, request};
use ferrymq_objects::SYSTEM_DEAD_LETTER_QUEUE;
use ferrymq_types::{AccountReason, MessageDescriptor, ReasonCode, Timestamp, UnitOfWorkId};

use super::batches::Together;
use super::{Effects, ReceiverMca, ReceiverTimer, send};
use crate::undelivered::{self, Disposal, Next, OF_QUEUE_MANAGER, RETRIED, Site};
use crate::{
    Answer, ChannelState, DeadLetterSetting, Event, MessageRefused, ReceiverFrame, RefusalCause,
    RoutedMessage, UndeliveredAction, report,
};

/// The work that is under way.
#[derive(Debug)]
pub(super) enum Current {
    /// Messages that are put together.
    Together(Together),
    /// A message by itself.
    Deliver(Box<Delivery>),
}

#[derive(Debug)]
pub(super) struct Delivery {
    step: Step,
    /// `None` for a fast message.
    number: Option<u64>,
    routed: RoutedMessage,
    retries_left: u32,
    /// Once its last put has failed.
    pub(super) disposal: Option<Disposal>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Begin,
    Put,
    RetryWait,
}

impl ReceiverMca {
    fn delivery(&self) -> Option<&Delivery> {
        match self.current.as_ref()? {
            Current::Deliver(delivery) => Some(delivery),
            Current::Together(_) => None,
        }
    }

    fn delivery_mut(&mut self) -> Option<&mut Delivery> {
        match self.current.as_mut()? {
            Current::Deliver(delivery) => Some(delivery),
            Current::Together(_) => None,
        }
    }

    /// Whether a fast message is being delivered.
    pub(super) fn in_fast(&self) -> bool {
        self.delivery().is_some_and(|d| d.number.is_none())
    }

    /// The number of the batch message that is being delivered.
    pub(super) fn current_number(&self) -> Option<u64> {
        self.delivery()?.number
    }

    pub(super) fn is_waiting_for_message_retry(&self) -> bool {
        self.delivery().is_some_and(|d| d.step == Step::RetryWait)
    }

    /// The unit of work of the message that is being delivered: its batch, or none for a fast one.
    fn syncpoint(&self) -> Option<UnitOfWorkId> {
        self.current_number()
            .and(self.batches.front())
            .map(|b| b.id)
    }

    /// Another queue manager does not know `DEADQ`, so it sends dead letters to the system's dead-letter queue.
    pub(super) fn readdress(&self, routed: &mut RoutedMessage) {
        if routed.remote_queue == SYSTEM_DEAD_LETTER_QUEUE
            && routed.message.descriptor.format == MessageDescriptor::FORMAT_DEAD_LETTER_HEADER
            && ["", self.config.queue_manager.as_str()]
                .contains(&routed.remote_queue_manager.trim_end_matches(' '))
            && let Some(name) = self.config.dead_letter.queue()
        {
            routed.remote_queue = name.to_string();
        }
    }

    pub(super) fn take_up(
        &mut self,
        now: Timestamp,
        number: Option<u64>,
        routed: RoutedMessage,
        effects: &mut Effects,
    ) {
        let batch = number.and(self.batches.front());
        let begin = batch.filter(|b| !b.begun).map(|b| b.id);
        let retries = self.config.channel.message_retry_count;
        self.current = Some(Current::Deliver(Box::new(Delivery {
            step: Step::Begin,
            number,
            routed,
            retries_left: if self.disconnected { 0 } else { retries },
            disposal: None,
        })));
        if begin.is_some() {
            let puts = Vec::new();
            self.ask(request::PutReceived { begin, puts }, effects);
        } else {
            self.put(now, effects);
        }
    }

    pub(super) fn put(&mut self, now: Timestamp, effects: &mut Effects) {
        let syncpoint = self.syncpoint();
        let Some(d) = self.delivery_mut() else { return };
        d.step = Step::Put;
        match report::delivery(&d.routed, syncpoint) {
            Ok(put) => self.ask(put, effects),
            Err(reason) => self.put_failed(now, reason, effects),
        }
    }

    /// A stop does not wait for a queue. A fast message cannot be sent again, so it gets one last try. The sender still has all others.
    pub(super) fn give_up_retries(&mut self, now: Timestamp, effects: &mut Effects) {
        match self.delivery_mut().filter(|d| d.number.is_none()) {
            Some(d) => {
                d.retries_left = 0;
                self.put(now, effects);
            }
            None => {
                self.drain(now, effects);
                self.advance(now, effects);
            }
        }
    }

    pub(super) fn delivery_answered(
        &mut self,
        now: Timestamp,
        result: Answer,
        effects: &mut Effects,
    ) {
        let Some(d) = self.delivery_mut() else { return };
        match (d.step, &mut d.disposal, result) {
            (Step::Begin, _, Ok(_)) => {
                if let Some(batch) = self.batches.front_mut() {
                    batch.begun = true;
                }
                self.put(now, effects);
            }
            (Step::Begin, _, Err(failure)) => {
                self.delivery_failed(now, "begin a unit of work", failure, effects)
            }
            (Step::Put, None, Ok(_)) => self.settled(now, effects),
            (Step::Put, Some(disposal), Ok(_)) => {
                let next = disposal.succeeded(now);
                self.dispose(now, next, effects);
            }
            (Step::Put, Some(it), Err(failure)) if it.step == undelivered::Step::Discard => {
                self.delivery_failed(now, "record a message in the message log", failure, effects);
            }
            (Step::Put, _, Err(failure)) => self.put_failed(now, failure.reason, effects),
            (Step::RetryWait, ..) => {}
        }
    }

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
            let state = self
                .stop
                .map_or(ChannelState::Running, |_| ChannelState::Stopping);
            self.set_state(state, effects);
        }
    }

    /// Whether a failed put says nothing about the message. A fast message never waits for room: it is lost first.
    fn is_queue_managers(&self, reason: ReasonCode) -> bool {
        match reason {
            // No smaller batch can help a message that exceeds a unit of work by itself.
            ReasonCode::SYNCPOINT_LIMIT_REACHED => self.follows_others(),
            ReasonCode::STORAGE_NOT_AVAILABLE => !self.in_fast(),
            // Only if neither the destination nor the dead-letter queue has space.
            ReasonCode::STORAGE_MEDIUM_FULL => {
                let disposal = self.delivery().and_then(|d| d.disposal.as_ref());
                !self.in_fast() && disposal.and_then(Disposal::dead_letter_reason) == Some(reason)
            }
            _ => OF_QUEUE_MANAGER.contains(&reason),
        }
    }

    /// The put of the message, its dead letter or its report has failed.
    fn put_failed(&mut self, now: Timestamp, reason: ReasonCode, effects: &mut Effects) {
        let is_queue_managers = self.is_queue_managers(reason);
        // All traffic between two members shares their channel, so it never waits for one queue.
        let must_not_wait = self.config.channel.base.is_automatic()
            && [ReasonCode::Q_FULL, ReasonCode::PUT_INHIBITED].contains(&reason);
        // Only a fast message fails for lack of memory, and it cannot be sent again.
        let is_retried = RETRIED.contains(&reason) || reason == ReasonCode::STORAGE_NOT_AVAILABLE;
        let site = self.site();
        let Some(d) = self.delivery_mut() else { return };
        if is_queue_managers {
            let failure = Failure::new(reason, Some(d.routed.remote_queue.clone()));
            self.delivery_failed(now, "put a message", failure, effects);
        } else if let Some(disposal) = &mut d.disposal {
            let next = disposal.put_failed(now, reason);
            self.dispose(now, next, effects);
        } else if !is_retried || must_not_wait || d.retries_left == 0 {
            let disposal =
                Disposal::new(site, d.routed.message.clone(), d.number.is_none(), reason);
            let next = d.disposal.insert(disposal).begin(now, false);
            self.resume(effects);
            self.dispose(now, next, effects);
        } else if self.stop.is_some() {
            self.give_up_retries(now, effects);
        } else {
            self.pause(now, reason, effects);
        }
    }

    fn site(&self) -> Site {
        Site {
            channel: self.name(),
            queue_manager: self.config.queue_manager.clone(),
            sender: self.bind.as_ref().map(|bind| bind.queue_manager.clone()),
            use_dead_letter_queue: self.config.channel.use_dead_letter_queue,
            dead_letter_queue: self.config.dead_letter.queue().cloned(),
            syncpoint: self.syncpoint(),
        }
    }

    /// Waits for the next try; everything behind waits too.
    fn pause(&mut self, now: Timestamp, reason: ReasonCode, effects: &mut Effects) {
        let retries = self.config.channel.message_retry_count;
        let Some(d) = self.delivery_mut() else { return };
        let (message_id, is_first) = (
            d.routed.message.descriptor.message_id,
            d.retries_left == retries,
        );
        let queue = d.routed.remote_queue.clone();
        d.retries_left = d.retries_left.saturating_sub(1);
        d.step = Step::RetryWait;
        self.counters
            .count_undelivered(UndeliveredAction::Retried, reason);
        if is_first {
            self.report(
                Event::MessageRetry {
                    queue,
                    message_id,
                    reason,
                },
                effects,
            );
        }
        self.set_state(ChannelState::Paused, effects);
        let at = now.saturating_add(self.config.channel.message_retry_interval);
        self.set_timer(ReceiverTimer::MessageRetry, at, effects);
    }

    /// Takes the next step of the disposal, in the unit of work of the message.
    fn dispose(&mut self, now: Timestamp, next: Next, effects: &mut Effects) {
        let (channel, syncpoint) = (self.name(), self.syncpoint());
        let Some(Current::Deliver(d)) = &mut self.current else {
            return;
        };
        let Some(disposal) = &mut d.disposal else {
            return;
        };
        let (reason, is_reporting) = (disposal.reason, disposal.is_reporting());
        let (is_dead_lettered, number, routed) =
            (disposal.is_dead_lettered, d.number, d.routed.clone());
        for event in core::mem::take(&mut disposal.events) {
            self.report(event, effects);
        }
        match next {
            Next::DeadLetter(queue) => {
                let manager = match routed.remote_queue_manager.as_str() {
                    "" => self.config.queue_manager.as_str(),
                    name => name,
                };
                let (message, to) = (&routed.message, (routed.remote_queue.as_str(), manager));
                let mut put =
                    report::dead_letter(message, &queue, reason, to, &channel, now, syncpoint);
                if matches!(self.config.dead_letter, DeadLetterSetting::Elsewhere(_)) {
                    put.descriptor.channel_hops = message.descriptor.channel_hops;
                }
                self.ask(put, effects);
            }
            Next::Report(put) => self.ask(*put, effects),
            Next::Discard => {
                let request = request::ReceiverDiscard {
                    channel,
                    message_id: routed.message.descriptor.message_id,
                    queue: ferrymq_engine::account_name(&routed.remote_queue),
                    reason: AccountReason::Discarded(reason),
                    syncpoint,
                };
                self.ask(request, effects);
            }
            Next::NotConsumed if is_reporting => {
                let text = "an exception report about a message cannot be put";
                self.refuse_batch(now, (RefusalCause::Undeliverable, reason), text, effects);
            }
            // The sender decides, and nothing later of this batch is looked at before it has.
            Next::NotConsumed => {
                let Some(number) = number else { return };
                let refused = MessageRefused { number, reason };
                send(ReceiverFrame::MessageRefused(refused), effects);
                self.refused = Some(number);
                self.settled(now, effects);
            }
            Next::Done => {
                if let Some(batch) = number.and(self.batches.front_mut()) {
                    batch.dead_lettered =
                        batch.dead_lettered.saturating_add(is_dead_lettered.into());
                }
                self.settled(now, effects);
            }
        }
    }
}
