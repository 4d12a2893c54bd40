//! Consumers: messages are pushed as they come, as long as the client has given credit.

use std::sync::Arc;

use ferrymq_engine::{
    CloseOption, Failure, Get, HandleId, InputUse, Many, ObjectName, OpenOptions, Reply, Request,
    RequestId, Settlement, Source, request,
};
use ferrymq_runtime::answers::{CallTag, Kind};
use ferrymq_runtime::conversion::Reading;
use ferrymq_runtime::engine_thread::handle::{AnswerTo, Asking};
use ferrymq_runtime::ids;
use ferrymq_selector::Selector;
use ferrymq_types::{QueueName, ReasonCode, UnitOfWorkId};

use super::claims::basis_of;
use super::{Calls, Session};
use crate::application::{ConsumeCall, SettleCall, Wait};

/// Consumers of one session. Beyond: 9004.
const CONSUMERS_MAX: usize = 1024;

/// Messages that are asked for at once.
const MESSAGES_AT_ONCE_MAX: u32 = 256;

/// Bytes of messages that are asked for at once: what a client that stops reading makes us hold.
const BYTES_AT_ONCE_MAX: u64 = 1024 * 1024;

/// A consumer.
#[derive(Debug)]
pub(super) struct Consumer {
    get: Get,
    reading: Reading,
    /// Open as long as the consumer is there, whether it asks or waits for credit: that the queue is read counts for triggers.
    handle: HandleId,
    /// Whether the handle is the application's, and stays open.
    handle_stays: bool,
    /// The unit of work that has locked what is not settled; `None`: messages are removed before they are sent.
    unit: Option<UnitOfWorkId>,
    /// Messages that were sent, and how many of them the engine knows that the application was given, if the client says that.
    sent: u64,
    shown: Option<u64>,
    credit: u32,
    /// Outside syncpoint nothing is settled, so only this bounds what a client that stops reading takes from its queue.
    credit_max: u32,
    /// Messages that `unit` holds. Credit beyond their limit is kept until some are settled.
    unsettled: u32,
    unsettled_max: u32,
    /// It has no credit, and fetches its messages.
    fetches: bool,
    /// The request that waits for messages.
    asking: Option<RequestId>,
    state: State,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Running,
    /// Cancelled: when nothing is being asked any more it is gone.
    Ending,
    /// The queue manager ended it; what is unsettled can be settled.
    Ended,
}

impl Consumer {
    /// The calls ended and nobody ended the consumer: what is not settled is backed out as the connection ends, which is a failure of its
    /// own kind.
    pub(super) fn lost(&mut self) {
        if self.state != State::Ending {
            self.unit = None;
        }
    }
}

impl Session {
    /// The application was given so many of the messages of a consumer. The engine is told, at most once for each: it has to know when
    /// something fails.
    pub(super) fn shown(&self, call_id: u64, messages: u64) {
        let mut calls = self.calls();
        let Some(consumer) = calls.consumers.get_mut(&call_id) else {
            return;
        };
        let messages = messages.min(consumer.sent);
        if let (Some(unit), Some(shown)) = (consumer.unit, &mut consumer.shown)
            && messages > *shown
        {
            *shown = messages;
            self.caller.connection.shown(unit, messages);
        }
    }

    /// Starts a consumer.
    pub(super) async fn consume(&self, call_id: u64, mut call: ConsumeCall) -> Result<(), Failure> {
        let unit = call.settles.then(ids::random_unit_of_work).transpose()?;
        call.get.wait = Wait::UntilCancelled;
        let round = self.round();
        let (mut get, reading) = self.caller.get_request(call.get)?;
        let (handle, handle_stays) = match get.source.clone() {
            Source::Handle(handle) => {
                if let Some(need) = self.need_of_handle(handle) {
                    self.caller.meet(&need).await?;
                }
                (handle, true)
            }
            Source::Queue(queue) => {
                let opened = self.open_for_consumer(queue, call.input, get.selector.take(), round);
                (opened.await?, false)
            }
            Source::UnderCursor(_) => return Err(ReasonCode::OPTIONS_ERROR.into()),
        };
        let unsettled_max = self.caller.unsettled_max();
        let credit_max = unit.map_or(unsettled_max, |_| u32::MAX);
        let consumer = Consumer {
            handle,
            handle_stays,
            reading,
            get: Get {
                source: Source::Handle(handle),
                syncpoint: unit,
                ..get
            },
            unit,
            sent: 0,
            shown: call.tells_shown.then_some(0),
            credit: call.credit.min(credit_max),
            credit_max,
            unsettled: 0,
            unsettled_max,
            fetches: call.fetches,
            asking: None,
            state: State::Running,
        };
        let mut calls = self.calls();
        let refusal = if calls.consumers.contains_key(&call_id) {
            Some(ReasonCode::OPTIONS_ERROR)
        } else if calls.consumers.len() >= CONSUMERS_MAX {
            Some(ReasonCode::LIMIT_EXCEEDED)
        } else {
            None
        };
        if let Some(reason) = refusal {
            if !handle_stays {
                self.close_silently(&mut calls, call_id, handle);
            }
            return Err(reason.into());
        }
        calls.under_way = calls.under_way.saturating_add(1);
        if let Some(id) = unit {
            let begin = if call.is_jms {
                let earlier = call
                    .shares_keys_with
                    .and_then(|it| calls.consumers.get(&it));
                request::BeginJmsPrefetch {
                    id,
                    is_transacted: call.tells_shown,
                    shares_keys_with: earlier.and_then(|it| it.unit),
                }
                .into()
            } else if call.fetches {
                Request::from(request::BeginPrefetch { id })
            } else {
                Request::from(request::Begin { id })
            };
            self.ask_silently(&mut calls, call_id, begin)?;
            if call.tells_shown {
                self.caller.connection.shown(id, 0);
            }
        }
        let consumer = calls.consumers.entry(call_id).or_insert(consumer);
        consumer.asking = self.ask_for_more(call_id, consumer)?;
        Ok(())
    }

    /// Asks for the next messages, if there is credit and nothing is asked.
    fn ask_for_more(
        &self,
        call_id: u64,
        consumer: &Consumer,
    ) -> Result<Option<RequestId>, Failure> {
        let room = consumer.unsettled_max.saturating_sub(consumer.unsettled);
        let wanted = consumer.credit.min(room);
        if consumer.asking.is_some() || wanted == 0 || consumer.state != State::Running {
            return Ok(consumer.asking);
        }
        self.ask_for(call_id, consumer, wanted, true).map(Some)
    }

    fn ask_for(
        &self,
        call_id: u64,
        consumer: &Consumer,
        messages: u32,
        waits: bool,
    ) -> Result<RequestId, Failure> {
        let many = Many {
            messages_max: messages.min(MESSAGES_AT_ONCE_MAX),
            bytes_max: BYTES_AT_ONCE_MAX,
        };
        let get = Get {
            many: Some(many),
            wait_until: consumer.get.wait_until.filter(|_| waits),
            ..consumer.get.clone()
        };
        self.send_one(call_id, Kind::Consume(consumer.reading), Request::Get(get))
    }

    pub(super) fn fetch(&self, call_id: u64, messages: u32, waits: bool) -> Result<(), Failure> {
        if let Some(consumer) = self.calls().consumers.get_mut(&call_id)
            && consumer.state == State::Running
            && consumer.asking.is_none()
        {
            consumer.asking = Some(self.ask_for(call_id, consumer, messages, waits)?);
        }
        Ok(())
    }

    pub(super) fn interrupt(&self, call_id: u64) {
        if let Some(id) = self
            .calls()
            .consumers
            .get(&call_id)
            .and_then(|it| it.asking)
        {
            self.caller.connection.cancel(id);
        }
    }

    /// A request of a consumer brought no message. Says whether that was a fetch, after which the consumer goes on.
    pub(super) fn fetched_nothing(&self, call_id: u64) -> bool {
        let mut calls = self.calls();
        let consumer = calls.consumers.get_mut(&call_id);
        let consumer = consumer.filter(|it| it.fetches && it.state == State::Running);
        consumer.map(|it| it.asking = None).is_some()
    }

    pub(super) fn leave(&self, call_id: u64, perhaps_shown: bool) -> Result<(), Failure> {
        let mut calls = self.calls();
        let unit = calls
            .consumers
            .get_mut(&call_id)
            .and_then(|it| it.unit.take());
        self.end_consumer(&mut calls, call_id);
        let Some(id) = unit else {
            return Ok(());
        };
        let return_all = request::ReturnDeliveries {
            of: id,
            messages: None,
            perhaps_shown,
        };
        self.ask_silently(&mut calls, call_id, return_all)?;
        let end = request::BackOut { id, cause: None };
        self.ask_silently(&mut calls, call_id, end)
    }

    pub(super) fn send_one(
        &self,
        call_id: u64,
        kind: Kind,
        request: impl Into<Request>,
    ) -> Result<RequestId, Failure> {
        let connection = &self.caller.connection;
        let id = connection.request_ids(1);
        let request = request.into();
        let tag = CallTag {
            basis: basis_of(&request),
            ..CallTag::new(call_id, kind)
        };
        let asking = Asking {
            id,
            request,
            answer: AnswerTo::Session(self.answers.clone(), tag),
            page: None,
        };
        connection.send(vec![asking], None)?;
        Ok(id)
    }

    /// Asks something whose answer goes to nobody.
    pub(super) fn ask_silently(
        &self,
        calls: &mut Calls,
        call_id: u64,
        request: impl Into<Request>,
    ) -> Result<(), Failure> {
        self.send_one(call_id, Kind::Silent, request)?;
        calls.under_way = calls.under_way.saturating_add(1);
        Ok(())
    }

    /// Lets a consumer have more messages.
    pub(super) fn add_credit(&self, call_id: u64, credit: u32, settled: u32) {
        let mut calls = self.calls();
        if let Some(consumer) = calls.consumers.get_mut(&call_id) {
            consumer.credit = consumer
                .credit
                .saturating_add(credit)
                .min(consumer.credit_max);
            consumer.unsettled = consumer.unsettled.saturating_sub(settled);
            // A failure means that the queue manager stops: then the session ends.
            consumer.asking = self.ask_for_more(call_id, consumer).unwrap_or(None);
        }
    }

    /// Messages leave for a consumer: more are asked for.
    pub(super) fn delivered(&self, call_id: u64, count: usize) {
        let mut calls = self.calls();
        let Some(consumer) = calls.consumers.get_mut(&call_id) else {
            return;
        };
        consumer.asking = None;
        consumer.sent = consumer.sent.saturating_add(count as u64);
        if consumer.state == State::Ending {
            // What was asked brought messages, since the cancellation came too late for it, and so did not end it.
            return self.tell_end(call_id);
        }
        let count = u32::try_from(count).unwrap_or(u32::MAX);
        consumer.credit = consumer.credit.saturating_sub(count);
        if consumer.unit.is_some() && !consumer.fetches {
            consumer.unsettled = consumer.unsettled.saturating_add(count);
        }
        // A failure means that the queue manager stops: then the session ends.
        consumer.asking = self.ask_for_more(call_id, consumer).unwrap_or(None);
    }

    /// A consumer gets no more. Says whether that is to be told now.
    pub(super) fn consumer_ended(&self, call_id: u64) -> bool {
        let mut calls = self.calls();
        let Some(consumer) = calls.consumers.get_mut(&call_id) else {
            return false;
        };
        consumer.asking = None;
        match consumer.state {
            State::Running => consumer.state = State::Ended,
            State::Ended => {}
            State::Ending => self.drop_consumer(&mut calls, call_id),
        }
        true
    }

    /// Ends a consumer: what it has not settled is backed out.
    pub(super) fn end_consumer(&self, calls: &mut Calls, call_id: u64) {
        let Some(consumer) = calls.consumers.get_mut(&call_id) else {
            return;
        };
        let was = std::mem::replace(&mut consumer.state, State::Ending);
        match (was, consumer.asking) {
            (State::Ending, _) => {}
            // The answer to what is asked ends it.
            (State::Running, Some(id)) => self.caller.connection.cancel(id),
            (State::Running, None) => self.tell_end(call_id),
            // Its end was told before.
            (State::Ended, _) => self.drop_consumer(calls, call_id),
        }
    }

    /// Nothing is asked whose answer could end a consumer: it is told its end so.
    fn tell_end(&self, call_id: u64) {
        let tag = CallTag::new(call_id, Kind::Consume(Reading::default()));
        let none = ReasonCode::NO_MSG_AVAILABLE.into();
        self.answers.push(tag, Err(none));
        self.answers.wake();
    }

    fn drop_consumer(&self, calls: &mut Calls, call_id: u64) {
        let Some(consumer) = calls.consumers.remove(&call_id) else {
            return;
        };
        if let Some(id) = consumer.unit {
            let back = request::BackOut { id, cause: None };
            // A failure means that the queue manager stops: its units of work are gone with it.
            drop(self.ask_silently(calls, call_id, back));
        }
        if !consumer.handle_stays {
            self.close_silently(calls, call_id, consumer.handle);
        }
    }

    async fn open_for_consumer(
        &self,
        queue: QueueName,
        input: InputUse,
        selector: Option<Arc<Selector>>,
        round: u64,
    ) -> Result<HandleId, Failure> {
        let open = request::Open {
            selector,
            name: ObjectName::local(queue),
            options: OpenOptions {
                input: Some(input),
                ..OpenOptions::default()
            },
            dynamic_name: None,
        };
        let request = open.clone().into();
        let claim = self.claim_of(&request, round);
        let _hold = self.caller.pass_gate(&request).await?;
        let opened = self.caller.connection.ask(open).await?;
        let handle = opened.handle;
        if let Some(claim) = claim {
            self.keep_claim(*claim, &Reply::Opened(opened));
        }
        Ok(handle)
    }

    fn close_silently(&self, calls: &mut Calls, call_id: u64, handle: HandleId) {
        let option = CloseOption::None;
        let close = request::Close { handle, option };
        // A failure means that the queue manager stops: its handles are gone with it.
        drop(self.ask_silently(calls, call_id, close));
    }

    /// The unit of work that holds what a consumer has not settled.
    pub(super) fn unit_of(&self, consumer: u64) -> Result<UnitOfWorkId, Failure> {
        let unit = self.calls().consumers.get(&consumer).map(|it| it.unit);
        unit.ok_or(ReasonCode::HOBJ_ERROR)?.ok_or_else(|| {
            let mode = self.caller.option_names.settle_mode;
            let text = format!("only a consumer with {mode} has deliveries to settle");
            Failure::from(ReasonCode::OPTIONS_ERROR).explained(&text)
        })
    }

    /// The request of a settlement.
    pub(super) fn settle(&self, call: SettleCall) -> Result<Request, Failure> {
        let scoped = |id| self.caller.unit_ids.engine_id(id);
        let settlement = match call.settlement {
            Settlement::Commit(id) => Settlement::Commit(id.map(scoped)),
            Settlement::BackOut(id) => Settlement::BackOut(id.map(scoped)),
            Settlement::Join(id) => Settlement::Join(scoped(id)),
        };
        let of = self.unit_of(call.consumer)?;
        let (messages, cause) = (call.deliveries, call.cause);
        Ok(request::Settle {
            of,
            messages,
            settlement,
            cause,
        }
        .into())
    }
}
