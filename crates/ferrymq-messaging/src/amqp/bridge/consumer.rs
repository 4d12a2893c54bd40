//! A consumer or browser: fetches as many messages as its credit allows, sends them, and completes drains.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ferrymq_amqp::{AttachRequest, Command, CommandError, Error, LinkId};
use ferrymq_engine::{Browse, BrowseStep, Get, Got, HandleId, InputUse, PropertyOption, Source};
use ferrymq_proto::status::CallError;
use ferrymq_types::amqp::JmsView;
use ferrymq_types::{Priority, ReasonCode, Timestamp};

use super::Peer;
use super::calls::{Calls, Pending};
use super::jms_buffer::{JmsBuffer, Predecessor};
use super::presenter::Presenter;
use super::presettled::{Measured, too_long};
use super::settlement::{Decision, EXPIRY_MARGIN, Unsettled};
use crate::amqp::tell;
use crate::application::{Call, Caller, ConsumeCall, ReadCall, Wait, pauses_readers};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    Browses(HandleId),
    /// Messages are removed before they are sent.
    Presettled,
    Settles,
}

/// The one request for messages that is under way.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fetch {
    /// For this many.
    Waits(u32),
    Interrupted,
    /// For a drain, or for further messages of a batch.
    Looks,
    /// A look that began before the latest credit, and so perhaps before a put that the peer knows of.
    Outdated,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Supply {
    Open,
    /// Its connection is about to move.
    Withheld,
    /// Its source is served by another member now. It can still settle.
    Ended,
}

#[derive(Debug)]
pub(super) struct Consumer {
    link: LinkId,
    /// The call of the session's consumer, or of the latest browse.
    pub(super) call: u64,
    mode: Mode,
    presenter: Presenter,
    fetch: Option<Fetch>,
    /// Fetched, and held up by back pressure.
    unsent: VecDeque<Got>,
    /// What is left of the credit that the protocol reported last. Back pressure does not lower it.
    credit: u32,
    drains: bool,
    /// A look found nothing, and no credit has arrived since it began.
    is_empty: bool,
    /// Its last fetch met a passing condition. It asks again when it is resumed, or for a new drain.
    is_paused: bool,
    pub(super) unsettled: Unsettled,
    unsettled_max: u32,
    /// Without effect for other clients.
    pub(super) buffer: JmsBuffer,
    /// It has waited for a key that it holds, and has fetched nothing since.
    is_stalled: bool,
    /// Whether it may fetch.
    supply: Supply,
    measured: Option<Measured>,
}

impl Consumer {
    pub(super) fn start(
        request: &AttachRequest,
        handle: HandleId,
        presenter: Presenter,
        buffer: Option<JmsBuffer>,
        caller: &Caller,
        calls: &mut Calls,
    ) -> Self {
        let mode = match (request.terminus.is_browser, request.is_presettled) {
            (true, _) => Mode::Browses(handle),
            (false, true) => Mode::Presettled,
            (false, false) => Mode::Settles,
        };
        let (is_qpid_jms, buffer) = (buffer.is_some(), buffer.unwrap_or_default());
        let size_max = request
            .message_size_max
            .filter(|_| mode == Mode::Presettled);
        if !request.terminus.is_browser {
            let get = Get {
                properties: PropertyOption::InHandle,
                ..Get::of(Source::Handle(handle))
            };
            let consume = ConsumeCall {
                get: read_call(get, Wait::UntilCancelled),
                input: InputUse::AsQueueDefined,
                settles: mode == Mode::Settles || size_max.is_some(),
                // In a transaction Qpid JMS settles each message before the application gets it.
                tells_shown: is_qpid_jms && request.is_transacted,
                fetches: true,
                is_jms: is_qpid_jms,
                shares_keys_with: buffer.predecessor().map(|it| it.call),
                credit: 0,
            };
            calls.ask(Call::Consume(consume), Pending::Fetch(request.link));
        }
        Self {
            link: request.link,
            call: calls.last,
            mode,
            presenter,
            fetch: None,
            unsent: VecDeque::new(),
            credit: 0,
            drains: false,
            is_empty: false,
            is_paused: false,
            unsettled: Unsettled::new(is_qpid_jms, request.is_transacted),
            unsettled_max: caller.unsettled_max(),
            buffer,
            is_stalled: false,
            supply: Supply::Open,
            measured: size_max.map(Measured::new),
        }
    }

    pub(super) const fn is_browser(&self) -> bool {
        matches!(self.mode, Mode::Browses(_))
    }

    /// Whether it still asks for messages. One that closes has drained its credit first.
    pub(super) const fn has_credit(&self) -> bool {
        self.credit > 0 && !self.drains
    }

    /// Stops or resumes its fetches. Returns whether that is a change.
    pub(super) fn withhold(&mut self, withholds: bool) -> bool {
        let supply = if withholds {
            Supply::Withheld
        } else {
            Supply::Open
        };
        self.supply != Supply::Ended && std::mem::replace(&mut self.supply, supply) != supply
    }

    pub(super) const fn end_supply(&mut self) {
        self.supply = Supply::Ended;
        self.fetch = None;
    }

    /// The messages that it has not settled or sent. A fetch counts as one.
    pub(super) fn outstanding(&self) -> usize {
        let removes = self.measured.as_ref().is_some_and(Measured::awaits_removal);
        self.unsettled.count() as usize
            + self.unsent.len()
            + usize::from(removes || self.fetch.is_some())
    }

    /// Offers its keys to a new consumer of its session, unless the two would prefetch side by side from the start.
    pub(super) fn as_predecessor(&self) -> Option<Predecessor> {
        let unsettled = self.unsettled.count();
        let shares = if self.unsettled.is_transacted() {
            self.buffer.has_joined() || (self.credit == 0 && unsettled == 0)
        } else {
            self.buffer.is_closed(unsettled)
        };
        shares.then_some(Predecessor {
            link: self.link,
            call: self.call,
            is_batching: self.buffer.is_batching(),
        })
    }

    pub(super) const fn is_stale_at_declare(&self) -> bool {
        self.buffer.is_stale_at_declare(self.credit)
    }

    pub(super) fn note_declare(&mut self) {
        let had_transaction = self.unsettled.is_transacted();
        self.unsettled.set_transacted();
        self.buffer
            .note_declare(had_transaction, self.credit, self.unsettled.count());
    }

    pub(super) fn note_outcome(&mut self, tag: u64, joins: bool) {
        let is_oldest = !self.unsettled.has_any_before(tag);
        self.buffer.note_outcome(joins, is_oldest);
        self.is_paused &= !self.is_stalled;
    }

    /// It holds the key of its next message. A probe tells whether it waits for that message, or still works on an earlier one.
    pub(super) fn await_settlement(&mut self, may_probe: bool, now: Timestamp) {
        self.fetch = None;
        if !self.drains {
            let may_probe = may_probe && !self.buffer.defer_probe(now);
            // Without the pause it would spin on a message that must be delivered alone.
            self.is_paused = self.is_stalled || !may_probe;
            self.is_stalled = true;
            if may_probe {
                self.buffer.request_probe();
            }
        }
    }

    /// Whether [`Self::resume`] has work. The end of the back pressure that holds up a probe is not reported without credit.
    pub(super) fn needs_timer(&self) -> bool {
        self.buffer.delays_probe()
            || self.buffer.wants_probe(self.credit)
            || self.unsettled.has_deferred()
            || self.holds_without_fetching()
    }

    fn holds_without_fetching(&self) -> bool {
        self.has_message_as_probe() || (self.supply != Supply::Open && self.unsettled.count() > 0)
    }

    pub(super) fn probe_settled(&mut self, proves_batching: bool) {
        self.buffer
            .probe_settled(proves_batching, self.unsettled.last_tag());
        self.is_paused &= !proves_batching;
    }

    /// Whether a message that was sent as a probe awaits its outcome.
    pub(super) fn has_message_as_probe(&self) -> bool {
        self.buffer
            .probe()
            .is_some_and(|tag| self.unsettled.contains(tag))
    }

    /// Nothing is sent behind a probe for a batch: its outcome must prove that the buffer is empty.
    fn awaits_probe(&self) -> bool {
        self.unsettled.is_jms_without_transaction() && self.buffer.probe().is_some() && !self.drains
    }

    /// Whether the `receive` that drains has its message. A further one of the same key would stay in the buffer, and overtake a
    /// message that the application releases.
    fn drain_has_message(&self, peer: &Peer<'_>) -> bool {
        self.drains
            && self.mode == Mode::Settles
            && self.unsettled.is_jms_without_transaction()
            && self.buffer.has_message(
                peer.connection.in_flight(self.link),
                self.unsettled.last_tag(),
            )
    }

    fn is_drain_answered(&self, has_message: bool) -> bool {
        if has_message {
            return !self.buffer.is_probe_deferred();
        }
        // The client may be about to skip that message. If it has not by its next drain, the application has received it.
        self.has_message_as_probe() && !self.buffer.has_probe_met_drain()
    }

    pub(super) const fn removed(&mut self) {
        if let Some(measured) = &mut self.measured {
            measured.removed();
        }
    }

    pub(super) fn set_credit(&mut self, credit: u32, drains: bool) {
        self.buffer.note_credit(credit, drains);
        (self.credit, self.drains, self.is_empty) = (credit, drains, false);
        self.is_paused &= !drains;
        if self.fetch == Some(Fetch::Looks) {
            self.fetch = Some(Fetch::Outdated);
        }
    }

    pub(super) fn fetched(&mut self, mut messages: Vec<Got>, now: Timestamp) {
        self.is_empty = self.fetch.take() == Some(Fetch::Looks) && messages.is_empty();
        self.is_stalled &= messages.is_empty();
        if self.buffer.is_batching() && !messages.is_empty() {
            self.buffer.request_probe();
        }
        for got in &mut messages {
            // Its queue keeps expired messages, as a backout queue does. A client would drop it. A dead letter is sent without its expiry.
            let expires_at = got.message.descriptor.expires_at;
            if expires_at.is_some_and(|at| at.saturating_add(EXPIRY_MARGIN) <= now)
                && got.message.dead_letter().is_none()
            {
                Arc::make_mut(&mut got.message).descriptor.expires_at = None;
            }
        }
        self.unsent.extend(messages);
    }

    /// Whether a failed browse leaves it paused. A drain of a disabled queue fails, because its end would claim an empty queue.
    pub(super) fn survives(&self, error: &CallError) -> bool {
        self.is_browser()
            && pauses_readers(error.reason, error.object.as_deref())
            && !(self.drains && error.reason == ReasonCode::GET_INHIBITED)
    }

    pub(super) fn pause(&mut self, reason: ReasonCode) {
        let has_looked = self.fetch.take() == Some(Fetch::Looks);
        // A busy queue manager may have a message for it in a moment, so a drain waits for that.
        self.is_empty = has_looked && reason != ReasonCode::LIMIT_EXCEEDED;
        self.is_paused = has_looked || !self.drains;
    }

    pub(super) fn resume(&mut self, calls: &mut Calls) {
        for sequence in self.unsettled.take_deferred() {
            calls.settle((self.link, self.call), sequence, Decision::UNSEEN, None);
        }
        if self.holds_without_fetching() {
            // No fetch is under way that could report the idle timeout. This call returns no message, and fails after it.
            calls.ask(
                Decision::UNSEEN.into_call(self.call, Vec::new(), None),
                Pending::Settle(self.link, Vec::new()),
            );
        }
        self.is_paused = false;
        self.buffer.note_pause();
    }

    pub(super) fn leave(&self, calls: &mut Calls, perhaps_shown: bool) {
        match (self.mode, self.fetch) {
            (Mode::Browses(_), None) => {}
            (Mode::Browses(_), Some(_)) => calls.tell(Call::Cancel(self.call)),
            _ => calls.tell(Call::Leave {
                consumer: self.call,
                perhaps_shown,
            }),
        }
    }

    /// # Errors
    /// The link must be detached.
    pub(super) fn serve(&mut self, peer: &mut Peer<'_>, calls: &mut Calls) -> Result<(), Error> {
        let last_tag = self.unsettled.last_tag();
        let sent = if self.measured.is_some() {
            self.send_measured(peer, calls)
        } else {
            self.send(peer)
        };
        let locks = self.mode == Mode::Settles || self.measured.is_some();
        if locks && (self.credit == 0 || sent.is_err()) {
            for got in self.unsent.drain(..) {
                calls.settle((self.link, self.call), got.sequence, Decision::UNSEEN, None);
            }
        }
        sent?;
        let has_sent = self.unsettled.last_tag() != last_tag;
        // The message of a drain has the first claim on its credit.
        let must_wait = self.drains && self.buffer.is_batching() && !has_sent;
        if self.buffer.wants_probe(self.credit) && !must_wait {
            self.send_probe(peer, has_sent);
        }
        if self.measured.as_ref().is_some_and(Measured::awaits_removal) {
            return Ok(());
        }
        let unsettled_max = self.unsettled_max.min(self.buffer.unsettled_max());
        let room = unsettled_max.saturating_sub(self.unsettled.count());
        let is_open = self.supply == Supply::Open;
        let wanted = peer
            .connection
            .credit(self.link)
            .min(if is_open { room } else { 0 });
        let has_message = self.drain_has_message(peer);
        match self.fetch {
            Some(fetch) if self.is_unwanted(fetch) => {
                self.fetch = Some(Fetch::Interrupted);
                calls.tell(match self.mode {
                    Mode::Browses(_) => Call::Cancel(self.call),
                    Mode::Presettled | Mode::Settles => Call::Interrupt(self.call),
                });
            }
            Some(_) => {}
            None if self.drains
                && (self.is_empty || wanted == 0 || self.is_drain_answered(has_message)) =>
            {
                // Under back pressure this fails, and the drain is reported again.
                let drained = peer.connection.command(Command::Drained(self.link));
                if drained.is_ok() {
                    self.set_credit(0, false);
                    self.buffer.note_drained(has_message, peer.caller.now());
                }
            }
            None if wanted > 0
                && self.unsent.is_empty()
                && !self.is_paused
                && !self.awaits_probe() =>
            {
                self.ask_for(wanted, has_message, calls)
            }
            None => {}
        }
        Ok(())
    }

    fn is_unwanted(&self, fetch: Fetch) -> bool {
        let is_stopped = self.supply != Supply::Open;
        match fetch {
            Fetch::Waits(asked) => self.drains || asked > self.credit || is_stopped,
            // A uniform cluster may hold the get for the other members' messages.
            Fetch::Looks | Fetch::Outdated => {
                !self.is_browser() && (self.credit == 0 || is_stopped)
            }
            Fetch::Interrupted => false,
        }
    }

    fn send_probe(&mut self, peer: &mut Peer<'_>, follows_message: bool) {
        let (link, tag) = (self.link, self.unsettled.next_tag());
        let lowest = Some(Priority::default());
        let copy = self.buffer.copy_for_probe();
        let payload = copy.map(|mut got| self.presenter.payload(&mut got, lowest, peer.caller));
        if peer
            .connection
            .command(Command::Probe { link, tag, payload })
            .is_ok()
        {
            self.credit = self.credit.saturating_sub(1);
            self.buffer.probe_sent(tag, follows_message);
        }
    }

    /// Sends the messages that have been removed, and removes the next ones that fit.
    fn send_measured(&mut self, peer: &mut Peer<'_>, calls: &mut Calls) -> Result<(), Error> {
        let Some(measured) = self.measured.as_mut().filter(|it| !it.awaits_removal()) else {
            return Ok(());
        };
        let link = self.link;
        while peer.connection.credit(link) > 0
            && let Some(payload) = measured.pop()
        {
            let tag = self.unsettled.next_tag();
            tell(peer.connection, Command::Send { link, tag, payload });
            self.credit = self.credit.saturating_sub(1);
        }
        let mut fitting = Vec::new();
        for got in self
            .unsent
            .iter_mut()
            .take(peer.connection.credit(link) as usize)
        {
            match measured.push(self.presenter.payload(got, None, peer.caller)) {
                Ok(()) => fitting.push(got.sequence),
                Err(error) if fitting.is_empty() => return Err(error),
                Err(_) => break,
            }
        }
        if !fitting.is_empty() {
            self.unsent.drain(..fitting.len());
            calls.ask(
                Decision::Consume.into_call(self.call, fitting, None),
                Pending::Remove(link),
            );
        }
        Ok(())
    }

    fn send(&mut self, peer: &mut Peer<'_>) -> Result<(), Error> {
        while peer.connection.credit(self.link) > 0
            && let Some(mut got) = self.unsent.pop_front()
        {
            let tag = self.unsettled.next_tag();
            let expires_at = told_expiry(&got, peer.caller);
            let is_probe =
                self.buffer.is_fetching_probe() && (!self.drains || self.drain_has_message(peer));
            // A client that orders its buffer by priority must reach the probe last.
            let own = got.message.descriptor.priority;
            let priority = is_probe.then(|| self.unsettled.lowest_priority().unwrap_or(own));
            let payload = self.presenter.payload(&mut got, priority, peer.caller);
            let (link, size) = (self.link, payload.size());
            match peer
                .connection
                .command(Command::Send { link, tag, payload })
            {
                Ok(()) => self.credit = self.credit.saturating_sub(1),
                Err(CommandError::MessageTooLong) => {
                    self.unsent.push_front(got);
                    return Err(too_long(size));
                }
                Err(_) => {
                    self.unsent.push_front(got);
                    break;
                }
            }
            if self.mode == Mode::Settles {
                if is_probe {
                    self.unsettled.insert_probe(tag, &got);
                    self.buffer.probe_sent(tag, false);
                } else {
                    self.unsettled.insert(tag, &got, expires_at);
                }
                self.buffer
                    .note_delivery(got, self.unsettled.is_jms_without_transaction());
            }
        }
        Ok(())
    }

    fn ask_for(&mut self, messages: u32, drain_has_message: bool, calls: &mut Calls) {
        let waits = !self.buffer.begin_fetch(self.drains, drain_has_message);
        let messages = if self.buffer.is_fetching_probe() {
            1
        } else {
            messages
        };
        let Mode::Browses(handle) = self.mode else {
            self.fetch = Some(if waits {
                Fetch::Waits(messages)
            } else {
                Fetch::Looks
            });
            return calls.tell(Call::Fetch {
                consumer: self.call,
                messages,
                waits,
            });
        };
        let browse = Browse {
            properties: PropertyOption::InHandle,
            ..Browse::of(BrowseStep::Next(handle))
        };
        let (fetch, wait) = if waits {
            (Fetch::Waits(messages), Wait::UntilCancelled)
        } else {
            (Fetch::Looks, Wait::For(Duration::ZERO))
        };
        calls.ask(
            Call::BrowsePage(read_call(browse, wait), messages),
            Pending::Fetch(self.link),
        );
        (self.call, self.fetch) = (calls.last, Some(fetch));
    }
}

/// When the client will take this message for expired.
fn told_expiry(got: &Got, caller: &Caller) -> Option<Timestamp> {
    let message = &got.message;
    message.descriptor.expires_at?;
    JmsView::new(&message.descriptor).expiration(message.dead_letter().as_ref(), caller.now())
}

const fn read_call<R>(request: R, wait: Wait) -> ReadCall<R> {
    ReadCall {
        request,
        selector: String::new(),
        wait,
        token: Bytes::new(),
        convert: None,
        data_max: None,
    }
}
