//! A consumer or browser: fetches as many messages as its credit allows, sends them, and completes drains.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ferrymq_amqp::{AttachRequest, Command, CommandError, Error, LinkId};
use ferrymq_engine::{Browse, BrowseStep, Get, Got, HandleId, InputUse, PropertyOption, Source};
use ferrymq_proto::status::CallError;
use ferrymq_types::{ReasonCode, Timestamp};

use super::Peer;
use super::calls::{Calls, Pending};
use super::presenter::Presenter;
use super::settlement::{Decision, EXPIRY_MARGIN, Unsettled};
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
    /// For a drain.
    Looks,
}

#[derive(Debug)]
pub(super) struct Consumer {
    link: LinkId,
    /// The call of the session's consumer, or of the latest browse.
    call: u64,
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
    unsettled: Unsettled,
    unsettled_max: u32,
}

impl Consumer {
    pub(super) fn start(
        request: &AttachRequest,
        handle: HandleId,
        presenter: Presenter,
        is_qpid_jms: bool,
        caller: &Caller,
        calls: &mut Calls,
    ) -> Self {
        let mode = match (request.terminus.is_browser, request.is_presettled) {
            (true, _) => Mode::Browses(handle),
            (false, true) => Mode::Presettled,
            (false, false) => Mode::Settles,
        };
        if !request.terminus.is_browser {
            let get = Get {
                properties: PropertyOption::InHandle,
                ..Get::of(Source::Handle(handle))
            };
            let consume = ConsumeCall {
                get: read_call(get, Wait::UntilCancelled),
                input: InputUse::AsQueueDefined,
                settles: mode == Mode::Settles,
                // In a transaction Qpid JMS settles each message before the application gets it.
                tells_shown: is_qpid_jms && request.is_transacted,
                is_jms: is_qpid_jms,
                credit: 0,
            };
            calls.ask(Call::Prefetch(consume), Pending::Fetch(request.link));
        }
        Self {
            link: request.link,
            call: calls.last(),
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
        }
    }

    pub(super) const fn is_browser(&self) -> bool {
        matches!(self.mode, Mode::Browses(_))
    }

    pub(super) const fn call(&self) -> u64 {
        self.call
    }

    pub(super) const fn unsettled(&mut self) -> &mut Unsettled {
        &mut self.unsettled
    }

    pub(super) fn set_credit(&mut self, credit: u32, drains: bool) {
        (self.credit, self.drains, self.is_empty) = (credit, drains, false);
        self.is_paused &= !drains;
        if self.fetch == Some(Fetch::Looks) {
            // It may have begun before a put that the peer knows of.
            self.fetch = Some(Fetch::Interrupted);
        }
    }

    pub(super) fn fetched(&mut self, mut messages: Vec<Got>, now: Timestamp) {
        self.is_empty = self.fetch.take() == Some(Fetch::Looks) && messages.is_empty();
        messages.retain(|got| !self.unsettled.withholds(got));
        for got in &mut messages {
            // Its queue keeps expired messages, as a backout queue does. A client would drop it.
            let expires_at = got.message.descriptor.expires_at;
            if expires_at.is_some_and(|at| at.saturating_add(EXPIRY_MARGIN) <= now) {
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

    pub(super) const fn resume(&mut self) {
        self.is_paused = false;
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
        self.send(peer)?;
        if self.credit == 0 && self.mode == Mode::Settles {
            for got in self.unsent.drain(..) {
                calls.settle((self.link, self.call), got.sequence, Decision::UNSEEN, None);
            }
        }
        let room = self.unsettled_max.saturating_sub(self.unsettled.count());
        let wanted = peer.connection.credit(self.link).min(room);
        match self.fetch {
            Some(Fetch::Waits(asked)) if self.drains || asked > self.credit => {
                self.fetch = Some(Fetch::Interrupted);
                calls.tell(match self.mode {
                    Mode::Browses(_) => Call::Cancel(self.call),
                    Mode::Presettled | Mode::Settles => Call::Interrupt(self.call),
                });
            }
            Some(_) => {}
            None if self.drains && (self.is_empty || wanted == 0) => {
                // Under back pressure this fails, and the drain is reported again.
                let drained = peer.connection.command(Command::Drained(self.link));
                if drained.is_ok() {
                    self.set_credit(0, false);
                }
            }
            None if wanted > 0 && self.unsent.is_empty() && !self.is_paused => {
                self.ask_for(wanted, calls)
            }
            None => {}
        }
        Ok(())
    }

    fn send(&mut self, peer: &mut Peer<'_>) -> Result<(), Error> {
        while peer.connection.credit(self.link) > 0
            && let Some(mut got) = self.unsent.pop_front()
        {
            let tag = self.unsettled.next_tag();
            let payload = self.presenter.payload(&mut got, peer.caller);
            let (link, size) = (self.link, payload.size());
            match peer
                .connection
                .command(Command::Send { link, tag, payload })
            {
                Ok(()) => self.credit = self.credit.saturating_sub(1),
                Err(CommandError::MessageTooLong) => {
                    let text = format!(
                        "the next message has {size} bytes; raise the consumer's max-message-size"
                    );
                    return Err(Error::from_reason(
                        ReasonCode::MSG_TOO_BIG_FOR_CHANNEL,
                        &text,
                    ));
                }
                Err(_) => {
                    self.unsent.push_front(got);
                    break;
                }
            }
            if self.mode == Mode::Settles {
                self.unsettled.insert(tag, &got);
            }
        }
        Ok(())
    }

    fn ask_for(&mut self, messages: u32, calls: &mut Calls) {
        let waits = !self.drains;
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
            (Fetch::Waits(1), Wait::UntilCancelled)
        } else {
            (Fetch::Looks, Wait::For(Duration::ZERO))
        };
        calls.ask(
            Call::Browse(read_call(browse, wait)),
            Pending::Fetch(self.link),
        );
        (self.call, self.fetch) = (calls.last(), Some(fetch));
    }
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
