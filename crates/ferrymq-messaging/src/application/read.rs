//! The rules of gets and browses: authority, waits and lengths.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use ferrymq_engine::{
    Browse, BrowseStep, Browsed, Failure, Get, Got, ObjectName, Reply, Request, Source,
};
use ferrymq_objects::Authority;
use ferrymq_proto::status::CallError;
use ferrymq_runtime::conversion::Reading;
use ferrymq_runtime::engine_thread::handle::unexpected;
use ferrymq_types::{QueueName, ReasonCode, Sequence, Timestamp};

use super::{Caller, Found, ReadCall, Shown, Wait, failed, message_token, selector};

const WAIT_MAX: Duration = Duration::from_secs(12 * 3600);

impl Caller {
    pub(super) fn get_request(&self, call: ReadCall<Get>) -> Result<(Get, Reading), Failure> {
        let named = match &call.request.source {
            Source::Queue(name) => Some(name),
            Source::Handle(_) | Source::UnderCursor(_) => None,
        };
        let sequence = self.check_read(named, Authority::Get, &call.token)?;
        let asked = &call.request;
        let reading = self.reading(&call, asked.length_max, asked.accept_truncated);
        let mut get = call.request;
        get.matching.sequence = sequence;
        get.selector = selector(&call.selector)?;
        get.wait_until = self.wait_until(call.wait);
        get.length_max = self.length_max(get.length_max);
        get.syncpoint = get.syncpoint.map(|id| self.unit_ids.engine_id(id));
        Ok((get, reading))
    }

    pub(super) fn browse_request(
        &self,
        call: ReadCall<Browse>,
    ) -> Result<(Browse, Reading), Failure> {
        let named = browsed_queue(&call.request.step);
        let sequence = self.check_read(named, Authority::Browse, &call.token)?;
        let asked = &call.request;
        let reading = self.reading(&call, asked.length_max, asked.accept_truncated);
        let mut browse = call.request;
        browse.matching.sequence = sequence;
        browse.selector = selector(&call.selector)?;
        browse.wait_until = self.wait_until(call.wait);
        browse.length_max = reading.length_max;
        browse.accept_truncated = reading.accept_truncated;
        Ok((browse, reading))
    }

    /// Browses a queue outside a session. The wait applies to each message.
    pub fn into_browser(self, call: ReadCall<Browse>) -> Result<Browser, CallError> {
        let wait = call.wait;
        let (next, reading) = self.browse_request(call).map_err(|why| self.error(why))?;
        Ok(Browser {
            caller: self,
            next,
            reading,
            wait,
            page: VecDeque::new(),
            wanted: usize::MAX,
        })
    }

    /// Checks the authority for a queue that is read by name, and returns the place of the token's message: 2331 if it is no token.
    fn check_read(
        &self,
        named: Option<&QueueName>,
        authority: Authority,
        token: &[u8],
    ) -> Result<Option<Sequence>, Failure> {
        if let Some(name) = named {
            self.may_read(name, authority)?;
            self.identify_reader(name);
        }
        if token.is_empty() {
            return Ok(None);
        }
        let id = self.queue_manager().objects().attributes.id;
        message_token::place_of(&id, token).map_err(|reason| failed(reason, named))
    }

    pub(super) fn may_read(&self, queue: &QueueName, authority: Authority) -> Result<(), Failure> {
        self.may_open(&ObjectName::local(queue.clone()), &[authority])
    }

    /// Waits until a change of definitions takes away the authority of a read outside a session.
    pub(super) async fn until_refused(&self, queue: &QueueName, authority: Authority) -> Failure {
        let mut objects = self.queue_manager().watch_objects();
        loop {
            objects.mark_unchanged();
            if let Err(why) = self.may_read(queue, authority) {
                return why;
            }
            if objects.changed().await.is_err() {
                // The queue manager has stopped, and answers the read.
                return std::future::pending().await;
            }
        }
    }

    /// Bytes of data that the caller takes: no more than its channel does.
    fn length_max(&self, wanted: Option<u32>) -> Option<u32> {
        wanted
            .into_iter()
            .chain(self.client.message_length_max)
            .min()
    }

    fn reading<R>(&self, call: &ReadCall<R>, wanted: Option<u32>, may_cut: bool) -> Reading {
        let asked = self.length_max(wanted);
        let length_max = asked.into_iter().chain(call.data_max).min();
        Reading {
            target: call.convert,
            length_max,
            // Data is never cut to a length that the caller did not choose.
            accept_truncated: may_cut && length_max == asked,
        }
    }

    pub(super) fn wait_until(&self, wait: Wait) -> Option<Timestamp> {
        match wait {
            Wait::For(Duration::ZERO) => None,
            Wait::For(wait) => Some(self.now().saturating_add(wait.min(WAIT_MAX))),
            Wait::UntilCancelled => Some(Timestamp::from_millis(u64::MAX)),
        }
    }

    /// The result of a get or a browse, both of which may find nothing.
    pub(super) fn found(
        &self,
        reply: Result<Reply, Failure>,
        reading: Reading,
    ) -> Result<Found, CallError> {
        let (mut got, token) = match reply {
            Ok(Reply::Got(got)) => (got, Bytes::new()),
            Ok(Reply::Browsed(browsed)) => {
                let id = self.queue_manager().objects().attributes.id;
                let got = as_got(browsed);
                let token = message_token::message_token(&id, got.sequence);
                (got, token)
            }
            Ok(Reply::NothingSelected { examined }) => return Ok(Found::Nothing { examined }),
            Err(why) if why.reason == ReasonCode::NO_MSG_AVAILABLE => {
                return Ok(Found::Nothing { examined: 0 });
            }
            other => return Err(self.no_message(other)),
        };
        let whole_length = reading.apply(&mut got);
        Ok(Found::Message(Shown {
            got,
            whole_length,
            token,
        }))
    }

    /// Why a reply has no message.
    pub(super) fn no_message(&self, reply: Result<Reply, Failure>) -> CallError {
        match reply {
            Ok(Reply::TooLong { queue, length }) => CallError {
                message_length: Some(length),
                text: format!(
                    "the message has {length} bytes and stays on its queue: it exceeds the channel's MAXMSGL, or {}",
                    self.option_names.length_limit
                ),
                ..self.error(failed(ReasonCode::TRUNCATED_MSG_FAILED, Some(&queue)))
            },
            other => self.error(other.err().unwrap_or_else(unexpected)),
        }
    }
}

pub(super) fn as_got(browsed: Browsed) -> Got {
    Got {
        message: browsed.message,
        backout_count: browsed.backout_count,
        sequence: browsed.cursor.sequence,
        warning: ReasonCode::NONE,
        examined: browsed.examined,
        presentation: browsed.presentation,
    }
}

pub(super) const fn browsed_queue(step: &BrowseStep) -> Option<&QueueName> {
    match step {
        BrowseStep::First(queue) | BrowseStep::After(queue, _) => Some(queue),
        BrowseStep::FirstOf(_) | BrowseStep::Next(_) | BrowseStep::UnderCursor(_) => None,
    }
}

/// Walks a queue that was named, not opened.
#[derive(Debug)]
pub struct Browser {
    caller: Caller,
    next: Browse,
    reading: Reading,
    wait: Wait,
    page: VecDeque<Browsed>,
    /// Messages that the caller may still ask for, beyond `page`.
    wanted: usize,
}

impl Browser {
    pub const fn caller(&self) -> &Caller {
        &self.caller
    }

    /// Reads ahead no further than so many messages.
    pub(crate) fn with_limit(self, wanted: usize) -> Self {
        Self { wanted, ..self }
    }

    pub async fn next(&mut self) -> Result<Found, CallError> {
        let Some(queue) = browsed_queue(&self.next.step).cloned() else {
            return Err(self.caller.error(ReasonCode::HOBJ_ERROR.into()));
        };
        loop {
            let allowed = self.caller.may_read(&queue, Authority::Browse);
            allowed.map_err(|why| self.caller.error(why))?;
            if let Some(browsed) = self.page.pop_front() {
                self.next.step = BrowseStep::After(queue, browsed.cursor);
                return self.caller.found(Ok(Reply::Browsed(browsed)), self.reading);
            }
            self.next.wait_until = self.caller.wait_until(self.wait);
            let request = Request::Browse(self.next.clone());
            let passed = self.caller.pass_gate(&request).await;
            passed.map_err(|why| self.caller.error(why))?;
            let wanted = u32::try_from(self.wanted).unwrap_or(u32::MAX);
            let reply = tokio::select! {
                biased;
                reply = self.caller.connection.ask_page(request, wanted) => reply,
                why = self.caller.until_refused(&queue, Authority::Browse) => Err(why),
            };
            match reply {
                Ok(Reply::BrowsePage(page)) => self.page = page.into(),
                other => return self.caller.found(other, self.reading),
            }
            self.wanted = self.wanted.saturating_sub(self.page.len());
        }
    }
}
