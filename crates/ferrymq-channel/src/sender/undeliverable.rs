//! A message that this end cannot send, or that the partner refused: dead-letter it here, discard it, or back the batch out.

use ferrymq_engine::{Put, Request, Transmission, request};
use ferrymq_types::{ReasonCode, ReportOptions, RequestedReport, Timestamp};

use super::batch::take_header_off;
use super::{Effects, Purpose, SenderMca};
use crate::generator::repeatable_id;
use crate::undelivered::{Disposal, Next, OF_QUEUE_MANAGER, Site, Step};
use crate::{Answer, Event, MessageRefused, SenderFrame, Withdraw};

/// Two may be under way: one that cannot be sent, which holds up the main line, and one that was refused, which does not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Slot {
    Unsendable,
    Refused,
}

/// What the answer to a request says of its message if the conversation is over by then.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Late {
    /// The event for a success that has settled the message.
    settled: Option<Event>,
    is_fast: bool,
}

/// A message that is being disposed of.
#[derive(Debug)]
pub(super) struct Undeliverable {
    disposal: Disposal,
    pub(super) transmission: Transmission,
    /// Of a refused message.
    pub(super) number: Option<u64>,
}

fn wants_report(options: ReportOptions) -> bool {
    options.exception() != RequestedReport::No
}

impl SenderMca {
    /// The receiver consumed nothing and waits.
    pub(super) fn message_refused(
        &mut self,
        now: Timestamp,
        refused: MessageRefused,
        effects: &mut Effects,
    ) {
        let is_expected = self.refused.is_none() && self.refused_number().is_none();
        match self
            .window
            .message(refused.number)
            .filter(|_| is_expected)
            .cloned()
        {
            Some(sent) => self.dispose(now, sent, Some(refused.number), refused.reason, effects),
            None => self.protocol_error(now, "a message was refused that was not sent", effects),
        }
    }

    /// Begins to dispose of a message. One that the receiver has refused has a `number`.
    pub(super) fn dispose(
        &mut self,
        now: Timestamp,
        transmission: Transmission,
        number: Option<u64>,
        reason: ReasonCode,
        effects: &mut Effects,
    ) {
        let message = match take_header_off(&transmission.message, now) {
            Ok(routed) => routed.message,
            Err(_) => (*transmission.message).clone(),
        };
        let slot = number.map_or(Slot::Unsendable, |_| Slot::Refused);
        if slot == Slot::Unsendable {
            let message_id = message.descriptor.message_id;
            self.report(Event::CannotSend { message_id, reason }, effects);
        }
        let site = Site {
            channel: self.name(),
            queue_manager: self.config.queue_manager.clone(),
            sender: None,
            use_dead_letter_queue: self.config.channel.use_dead_letter_queue,
            dead_letter_queue: self.config.dead_letter.queue().cloned(),
            syncpoint: None,
        };
        let mut disposal = Disposal::new(site, message, transmission.fast, reason);
        let next = disposal.begin(now, slot == Slot::Refused);
        let it = Undeliverable {
            disposal,
            transmission,
            number,
        };
        self.take_step(now, slot, it, next, effects);
    }

    const fn slot(&mut self, slot: Slot) -> &mut Option<Undeliverable> {
        match slot {
            Slot::Unsendable => &mut self.unsendable,
            Slot::Refused => &mut self.refused,
        }
    }

    /// Asks the queue manager for the next step of a disposal and keeps it in its slot, or ends it.
    fn take_step(
        &mut self,
        now: Timestamp,
        slot: Slot,
        mut it: Undeliverable,
        next: Next,
        effects: &mut Effects,
    ) {
        for event in core::mem::take(&mut it.disposal.events) {
            self.report(event, effects);
        }
        let (channel, sequence, reason) =
            (self.name(), it.transmission.sequence, it.disposal.reason);
        let request: Request = match next {
            // The queue manager still knows a fast message that it handed out last.
            Next::DeadLetter(_) => {
                let report = wants_report(it.disposal.message.descriptor.report);
                request::SenderDeadLetter {
                    channel,
                    sequence,
                    reason,
                    report,
                }
                .into()
            }
            Next::Report(put) => Request::Put(self.with_token(put, &it)),
            Next::Discard => request::SenderDiscard {
                channel,
                sequence,
                reason,
            }
            .into(),
            Next::NotConsumed => return self.leave_on_queue(now, &it, effects),
            Next::Done => return self.disposed(now, it.number, effects),
        };
        let late = Late {
            settled: it
                .disposal
                .success()
                .filter(|_| !it.disposal.is_reporting()),
            is_fast: it.transmission.fast,
        };
        *self.slot(slot) = Some(it);
        self.ask(Purpose::Dispose(slot, Box::new(late)), request, effects);
    }

    /// The report about a message has a token, so that a crash before the message is discarded cannot repeat it.
    fn with_token(&self, mut put: Box<Put>, it: &Undeliverable) -> Box<Put> {
        let is_dead = it.disposal.step == Step::ReportDeadLetter;
        if !it.transmission.fast {
            put.token = Some(repeatable_id(&[
                if is_dead { b"dead report" } else { b"report" },
                self.config.queue_manager_id.as_bytes(),
                self.name().as_str().as_bytes(),
                &it.transmission.sequence.get().to_be_bytes(),
                it.disposal.message.descriptor.message_id.as_bytes(),
            ]));
        }
        put
    }

    pub(super) fn disposal_answered(
        &mut self,
        now: Timestamp,
        slot: Slot,
        result: Answer,
        effects: &mut Effects,
    ) {
        let Some(it) = self.slot(slot) else { return };
        let next = match result {
            Ok(_) => it.disposal.succeeded(now),
            Err(failure) if it.disposal.step == Step::Discard => {
                return self.back_out(now, "record a message in the message log", failure, effects);
            }
            Err(failure) if OF_QUEUE_MANAGER.contains(&failure.reason) => {
                return self.back_out(now, "dispose of a message", failure, effects);
            }
            Err(failure) => it.disposal.put_failed(now, failure.reason),
        };
        if let Some(it) = self.slot(slot).take() {
            self.take_step(now, slot, it, next, effects);
        }
    }

    /// The conversation was over when the queue manager answered. What it did is reported all the same; a fast message that it did
    /// nothing with is on no queue any more.
    pub(super) fn disposal_answered_late(
        &mut self,
        late: Late,
        result: &Answer,
        effects: &mut Effects,
    ) {
        match late.settled.filter(|_| result.is_ok()) {
            Some(event) => self.report(event, effects),
            None => self.count_lost(usize::from(late.is_fast), effects),
        }
    }

    /// The message stays on the transmission queue and blocks the channel.
    fn leave_on_queue(&mut self, now: Timestamp, it: &Undeliverable, effects: &mut Effects) {
        if let Some(fault) = &mut self.fault {
            let message_id = it.transmission.message.descriptor.message_id;
            fault.queued = Some((it.transmission.sequence, message_id));
        }
        self.begin_backout(it.number, false, effects);
        self.proceed(now, effects);
    }

    /// It is gone from the transmission queue: the main line goes on, or the receiver forgets it and the batch goes on.
    fn disposed(&mut self, now: Timestamp, refused: Option<u64>, effects: &mut Effects) {
        if let Some(number) = refused {
            self.window.withdraw(number);
            if self.refused_number().is_some() {
                // The receiver has backed its batch out.
                self.begin_backout(None, true, effects);
            } else {
                self.send(now, SenderFrame::Withdraw(Withdraw { number }), effects);
            }
        }
        self.proceed(now, effects);
    }
}
