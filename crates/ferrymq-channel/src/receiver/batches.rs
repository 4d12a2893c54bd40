//! What comes in of batches: their bounds, their messages put together, their commits.

use std::collections::VecDeque;

use ferrymq_engine::{Put, Reply, request};
use ferrymq_types::{Persistence, ReasonCode, Timestamp};

use super::deliver::Current;
use super::{Batch, Effects, Phase, REFUSED_BYTES_MAX, ReceiverEffect, ReceiverMca, Work, send};
use crate::{
    Answer, AskId, BatchConfirmed, BatchEnd, BatchMessage, BindAccepted, Close, CloseReason,
    ReceiverFrame, RoutedMessage, report,
};

/// Messages of a batch that are put before its end is here: nobody sees them sooner, and asking the queue manager costs as much
/// for one as for many.
const TOGETHER_MIN: usize = 64;
/// Bytes for which the same is true.
const TOGETHER_BYTES_MIN: usize = 256 * 1024;
/// Messages that are put together at most.
const TOGETHER_MAX: usize = 256;
/// Bytes that are put together at most; one message may cross it.
const TOGETHER_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Batches that are committed together at most.
const COMMITS_MAX: usize = 8;
/// Their data at most. Larger batches gain little from sharing a sync.
const COMMITS_BYTES_MAX: usize = 256 * 1024;

/// Messages that the queue manager was asked to put, in order, up to the first that fails.
#[derive(Debug)]
pub(super) struct Together {
    work: VecDeque<Work>,
    /// The batch was backed out meanwhile: only fast messages are taken up again.
    pub(super) batch_is_over: bool,
}

impl Together {
    /// Keeps the messages behind the first `done`.
    pub(super) fn remove_done(&mut self, done: usize) {
        self.work.drain(..done.min(self.work.len()));
    }
}

/// A batch whose commit the queue manager was asked for.
#[derive(Debug)]
pub(super) struct Committing {
    ask: AskId,
    confirmed: BatchConfirmed,
    messages: u32,
}

/// Commits that wait for the puts of the next batch, which has arrived whole, so that one sync makes them all durable.
#[derive(Debug, Default)]
pub(super) struct Withheld {
    commits: Vec<ReceiverEffect>,
    bytes: usize,
}

impl Withheld {
    fn push(&mut self, commit: ReceiverEffect, batch: &Batch) {
        self.commits.push(commit);
        self.bytes = self.bytes.saturating_add(batch.bytes);
    }

    fn waits_for(&self, next: &Batch) -> bool {
        next.ended
            && self.commits.len() < COMMITS_MAX
            && self.bytes.saturating_add(next.bytes) <= COMMITS_BYTES_MAX
    }

    pub(super) fn release(&mut self, effects: &mut Effects) {
        effects.append(&mut self.commits);
        self.bytes = 0;
    }
}

impl ReceiverMca {
    pub(super) fn message_received(
        &mut self,
        now: Timestamp,
        mut message: Box<BatchMessage>,
        effects: &mut Effects,
    ) {
        if let Err(text) = self.check_message(&message) {
            return self.protocol_error(text, effects);
        }
        if self.refused.is_some() && self.pending.bytes >= REFUSED_BYTES_MAX {
            let text = "too much data followed a refused message";
            return self.close(Close::new(CloseReason::BatchRefused, text), effects);
        }
        self.received = message.number;
        let bytes = message.routed.message.data_length();
        match self.batches.back_mut() {
            Some(batch) if !batch.ended => {
                batch.messages = batch.messages.saturating_add(1);
                batch.bytes = batch.bytes.saturating_add(bytes);
            }
            Some(_) | None => self.batches.push_back(Batch {
                id: message.batch,
                first_number: message.number,
                messages: 1,
                bytes,
                ended: false,
                begun: false,
                dead_lettered: 0,
            }),
        }
        self.take_in(now, &mut message.routed);
        self.pending.push(Work::Message(message));
        self.advance(now, effects);
    }

    pub(super) fn fast_received(
        &mut self,
        now: Timestamp,
        mut routed: Box<RoutedMessage>,
        effects: &mut Effects,
    ) {
        if let Err(text) = self.check_fast(&routed) {
            self.protocol_error(text, effects);
        } else if self.tally_fast(now, effects) {
            self.counters.fast_messages = self.counters.fast_messages.saturating_add(1);
            self.counters.messages = self.counters.messages.saturating_add(1);
            self.take_in(now, &mut routed);
            self.pending.push(Work::Fast(routed));
            self.advance(now, effects);
        }
    }

    fn take_in(&mut self, now: Timestamp, routed: &mut RoutedMessage) {
        let bytes = u64::try_from(routed.message.data_length()).unwrap_or(u64::MAX);
        self.counters.bytes_received = self.counters.bytes_received.saturating_add(bytes);
        self.last_message = Some(now);
        self.readdress(routed);
    }

    /// The checks for every message. Returns the terms of the conversation.
    fn check_routed(&self, routed: &RoutedMessage) -> Result<&BindAccepted, &'static str> {
        let agreed = self
            .agreed
            .as_ref()
            .ok_or("a message arrived before the bind")?;
        if routed.message.data_length() > agreed.message_length_max as usize {
            return Err("a message exceeds the negotiated maximum length");
        }
        Ok(agreed)
    }

    fn check_fast(&self, routed: &RoutedMessage) -> Result<(), &'static str> {
        if !self.check_routed(routed)?.fast {
            Err("a fast message arrived on an NPMSPEED(NORMAL) channel")
        } else if routed.message.descriptor.persistence == Persistence::Persistent {
            Err("a persistent message was sent as a fast message")
        } else {
            Ok(())
        }
    }

    fn check_message(&self, message: &BatchMessage) -> Result<(), &'static str> {
        let agreed = self.check_routed(&message.routed)?;
        if Some(message.number) != self.received.checked_add(1) {
            return Err("a message is out of sequence");
        }
        if message.batch.is_none() {
            return Err("a message has no batch id");
        }
        let unconfirmed = self.batches.len().saturating_add(self.committing.len());
        match self.batches.back().filter(|batch| !batch.ended) {
            Some(open) if open.id != message.batch => Err("a batch began before the last ended"),
            Some(open) if open.messages >= agreed.batch_size => {
                Err("a batch exceeds the negotiated batch size")
            }
            None if unconfirmed >= agreed.batch_window as usize => {
                Err("unconfirmed batches exceed the negotiated window")
            }
            Some(_) | None => Ok(()),
        }
    }

    pub(super) fn batch_end_received(
        &mut self,
        now: Timestamp,
        end: BatchEnd,
        effects: &mut Effects,
    ) {
        let received = self.received;
        match self.batches.back_mut() {
            Some(batch)
                if !batch.ended
                    && batch.id == end.batch
                    && batch.first_number == end.first_number
                    && received == end.last_number =>
            {
                batch.ended = true;
                self.pending.push(Work::End(end));
                self.advance(now, effects);
            }
            Some(_) | None => {
                self.protocol_error("the end-of-batch frame does not match the batch", effects);
            }
        }
    }

    /// Takes up what waits, if nothing is under way.
    pub(super) fn advance(&mut self, now: Timestamp, effects: &mut Effects) {
        while self.current.is_none()
            && !self.gathering
            && !matches!(self.phase, Phase::Closing | Phase::Closed)
        {
            let fast_only = self.refused.is_some() || self.ends_here();
            if !fast_only && self.waits_for_more() {
                return;
            }
            if !self.alone && self.put_together(fast_only, effects) {
                return;
            }
            self.alone = false;
            let next = self.pending.pop(fast_only);
            if !matches!(next, Some(Work::End(_))) {
                // A message that is put alone may wait, or be refused.
                self.withheld.release(effects);
            }
            match next {
                None => return self.idle(now, effects),
                Some(Work::End(end)) => self.commit(end, effects),
                Some(Work::Message(m)) => self.take_up(now, Some(m.number), m.routed, effects),
                Some(Work::Fast(routed)) => self.take_up(now, None, *routed, effects),
            }
        }
    }

    /// Whether all that is here are a few messages of a batch that goes on. A full one is put while its sender makes it
    /// durable.
    pub(super) fn waits_for_more(&self) -> bool {
        let pending = &self.pending;
        let size = self.agreed.as_ref().map_or(0, |a| a.batch_size);
        let goes_on = |b: &Batch| !b.ended && b.messages < size;
        self.batches.len() == 1
            && self.batches.back().is_some_and(goes_on)
            && !self.alone
            && pending.fast == 0
            && (1..TOGETHER_MIN).contains(&pending.work.len())
            && pending.bytes < TOGETHER_BYTES_MIN
    }

    /// A stop was asked for and the batch that was coming in then is committed: no other one is begun.
    fn ends_here(&self) -> bool {
        let batch = self.batches.front().map(|b| b.id);
        self.stop.is_some() && (batch.is_none() || batch != self.finishing)
    }

    /// Nothing can be done: an end that was asked for comes now, if no batch is open.
    fn idle(&mut self, now: Timestamp, effects: &mut Effects) {
        if self.phase == Phase::Running && self.ends_here() && self.committing.is_empty() {
            self.drain(now, effects);
        } else if self.phase == Phase::Draining && self.partner_gone {
            self.finish(effects);
        }
    }

    /// Asks for the puts of all messages that wait, up to the end of the batch; whether there were any.
    fn put_together(&mut self, fast_only: bool, effects: &mut Effects) -> bool {
        let (mut puts, mut work) = (Vec::new(), VecDeque::new());
        let (mut begin, mut bytes) = (None, 0_usize);
        while puts.len() < TOGETHER_MAX
            && bytes < TOGETHER_BYTES_MAX
            && let Some(put) = self.pending.next(fast_only).and_then(put_of)
            && let Some(next) = self.pending.pop(fast_only)
        {
            if let (Work::Message(_), Some(batch)) = (&next, self.batches.front_mut())
                && !batch.begun
            {
                batch.begun = true;
                begin = Some(batch.id);
            }
            bytes = bytes.saturating_add(next.bytes());
            puts.push(put);
            work.push_back(next);
        }
        if puts.is_empty() {
            return false;
        }
        self.current = Some(Current::Together(Together {
            work,
            batch_is_over: false,
        }));
        self.ask(request::PutReceived { begin, puts }, effects);
        true
    }

    pub(super) fn put_together_answered(
        &mut self,
        now: Timestamp,
        result: Answer,
        effects: &mut Effects,
    ) {
        let Some(Current::Together(mut together)) = self.current.take() else {
            return;
        };
        let mut failure = None;
        match result {
            Ok(Reply::PutsDone(done)) => together.remove_done(done),
            // The unit of work could not begin.
            Err(cause) => failure = (!together.batch_is_over).then_some(cause),
            Ok(_) => {
                let failure = ReasonCode::UNEXPECTED_ERROR.into();
                return self.queue_manager_refused("put messages", failure, effects);
            }
        }
        let failed = together.work;
        // The first of them is to be delivered by itself, the others behind it.
        self.alone = !failed.is_empty();
        for work in failed.into_iter().rev() {
            if !together.batch_is_over || matches!(work, Work::Fast(_)) {
                self.pending.push_front(work);
            }
        }
        match failure.filter(|_| self.refused.is_none() && !self.batches.is_empty()) {
            Some(failure) => self.delivery_failed(now, "begin a unit of work", failure, effects),
            None => self.advance(now, effects),
        }
    }

    /// Fast messages that are being put.
    pub(super) fn fast_in_hand(&self) -> usize {
        match &self.current {
            Some(Current::Together(together)) => {
                let fast = together.work.iter().filter(|w| matches!(w, Work::Fast(_)));
                fast.count()
            }
            Some(Current::Deliver(d)) => {
                let is_saved = d.disposal.as_ref().is_some_and(|it| it.is_dead_lettered);
                usize::from(self.in_fast() && !is_saved)
            }
            None => 0,
        }
    }

    /// Commits the batch and its last number in one write set. Nothing waits for the answer but its confirmation.
    fn commit(&mut self, end: BatchEnd, effects: &mut Effects) {
        let (Some(bind), Some(batch)) = (&self.bind, self.batches.pop_front()) else {
            return;
        };
        let request = request::CommitReceived {
            channel: self.name(),
            sender: bind.queue_manager_id,
            batch: end.batch,
            first_number: end.first_number,
            last_number: end.last_number,
        };
        let (ask, request) = (self.next_ask(), request.into());
        self.committing.push_back(Committing {
            ask,
            confirmed: BatchConfirmed {
                batch: end.batch,
                last_number: end.last_number,
                dead_lettered: batch.dead_lettered,
            },
            messages: batch.messages,
        });
        let commit = ReceiverEffect::Ask { ask, request };
        self.withheld.push(commit, &batch);
        let next = self.batches.front();
        let goes_on = self.stop.is_none() && self.pending.fast == 0;
        if !(goes_on && next.is_some_and(|next| self.withheld.waits_for(next))) {
            self.withheld.release(effects);
        }
    }

    /// A batch is committed, and with it those before it; they are confirmed in their order.
    pub(super) fn commit_answered(
        &mut self,
        now: Timestamp,
        ask: AskId,
        result: Answer,
        effects: &mut Effects,
    ) {
        let Some(place) = self.committing.iter().position(|c| c.ask == ask) else {
            return;
        };
        if let Err(failure) = result {
            return self.queue_manager_refused("commit a batch", failure, effects);
        }
        for done in self.committing.drain(..=place) {
            self.measures.batch_size.add(done.messages.into());
            self.last_committed = done.confirmed.last_number;
            self.last_batch = done.confirmed.batch;
            self.counters.batches = self.counters.batches.saturating_add(1);
            self.counters.messages = self.counters.messages.saturating_add(done.messages.into());
            send(ReceiverFrame::BatchConfirmed(done.confirmed), effects);
        }
        self.send_refusal(now, effects);
        self.advance(now, effects);
    }
}

/// The put of a message, if its destination is a name.
fn put_of(work: &Work) -> Option<Put> {
    match work {
        Work::Message(m) => report::delivery(&m.routed, Some(m.batch)).ok(),
        Work::Fast(routed) => report::delivery(routed, None).ok(),
        Work::End(_) => None,
    }
}
