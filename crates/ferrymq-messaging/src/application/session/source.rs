//! The answers of a session, and its end.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};

use ferrymq_engine::{Failure, Reply, request};
use ferrymq_proto::status::CallError;
use ferrymq_runtime::answers::{Answered, CallTag, Kind};
use ferrymq_runtime::engine_thread::handle::unexpected;
use ferrymq_runtime::sessions::Entry;
use ferrymq_types::{QueueName, ReasonCode};
use tokio_util::sync::WaitForCancellationFutureOwned;

use super::{Session, weight};
use crate::application::read::as_got;
use crate::application::unit_ids::with_client_id;
use crate::application::{Answer, Caller, pauses_readers};

/// `MQRC_CONNECTION_STOPPING`. Clients do not reconnect after it.
const CONNECTION_STOPPING: ReasonCode = ReasonCode::new(2203);

/// Why a session has no more answers.
#[derive(Debug)]
pub enum End {
    /// The calls have ended, and all are answered.
    Answered,
    QueueManagerStopped,
    /// `STOP CONN`. The listener sends this error in place of whatever it has not sent yet.
    Stopped(CallError),
}

/// Gives the answers of a session. An error counts as known to the application once it is taken.
#[derive(Debug)]
pub struct AnswerSource {
    session: Arc<Session>,
    ready: VecDeque<Answered>,
    taken: Vec<Answered>,
    ended: Pin<Box<WaitForCancellationFutureOwned>>,
    stopped: Pin<Box<WaitForCancellationFutureOwned>>,
}

impl AnswerSource {
    pub(super) fn new(session: Arc<Session>) -> Self {
        let ended = session.caller.queue_manager().ended().child_token();
        Self {
            ended: Box::pin(ended.cancelled_owned()),
            stopped: Box::pin(session.listed.stop.clone().cancelled_owned()),
            session,
            ready: VecDeque::new(),
            taken: Vec::new(),
        }
    }

    pub fn caller(&self) -> &Caller {
        &self.session.caller
    }

    /// The session's entry in the queue manager's list.
    pub(crate) fn entry(&self) -> &Entry {
        &self.session.listed
    }

    pub fn is_stopped(&self) -> bool {
        self.session.listed.stop.is_cancelled()
    }

    /// Ready when there is something to [`AnswerSource::take`]. After an [`End`] the source must be dropped.
    pub fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), End>> {
        if self.stopped.as_mut().poll(cx).is_ready() {
            let mut error = CallError::new(CONNECTION_STOPPING, None, None);
            error.text = "an administrator ended this connection with STOP CONN; its open units of work are backed out".to_owned();
            return Poll::Ready(Err(End::Stopped(error)));
        }
        let has_ended = self.ended.as_mut().poll(cx).is_ready();
        let session = &self.session;
        if self.ready.is_empty() {
            session.answers.take(&mut self.taken, cx.waker());
            self.ready.extend(self.taken.drain(..));
        }
        if !self.ready.is_empty() {
            Poll::Ready(Ok(()))
        } else if session.read_to_end.load(Ordering::Acquire) && session.calls().under_way == 0 {
            if session.is_closing.load(Ordering::Acquire) {
                // A failure means that the queue manager has stopped.
                drop(session.send_one(0, Kind::Silent, request::OrderlyClose));
            }
            Poll::Ready(Err(End::Answered))
        } else if has_ended {
            Poll::Ready(Err(End::QueueManagerStopped))
        } else {
            Poll::Pending
        }
    }

    /// Passes the answers that are ready to `each`, with their calls' numbers, for as long as it returns true. There may be none.
    pub fn take(&mut self, mut each: impl FnMut(&Caller, u64, Answer) -> bool) {
        let session = &self.session;
        let (mut answered, mut weights) = (0, 0);
        while let Some((tag, reply)) = self.ready.pop_front() {
            let (answer, is_last) = session.answer_to(tag, reply);
            if is_last {
                answered += 1;
                weights += weight(tag.kind) as usize;
            }
            if answer.is_some_and(|answer| !each(&session.caller, tag.call_id, answer)) {
                break;
            }
        }
        if answered > 0 {
            let mut calls = session.calls();
            calls.under_way = calls.under_way.saturating_sub(answered);
            drop(calls);
            session.permits.add_permits(weights);
        }
    }
}

impl Drop for AnswerSource {
    fn drop(&mut self) {
        self.session.gone.cancel();
    }
}

impl Session {
    /// What the application is told of a reply, and whether its call is over.
    fn answer_to(&self, tag: CallTag, mut reply: Result<Reply, Failure>) -> (Option<Answer>, bool) {
        let (caller, call_id) = (&self.caller, tag.call_id);
        if let Some(basis) = tag.basis {
            self.follow_reply(basis, &mut reply);
        }
        let reply = reply.map_err(|why| self.failed(tag, why));
        if matches!(tag.kind, Kind::Open { .. }) {
            self.calls()
                .exclusive
                .open_answered(call_id, reply.as_ref().ok());
        }
        let answer = match (tag.kind, reply) {
            (Kind::Silent, _) => return (None, true),
            (Kind::Consume(reading), Ok(Reply::GotMany(mut all))) => {
                self.delivered(call_id, all.len());
                for got in &mut all {
                    reading.apply(got);
                }
                return (Some(Answer::Deliveries(all)), false);
            }
            (Kind::Consume(_), reply) if is_nothing(&reply) && self.fetched_nothing(call_id) => {
                return (Some(Answer::Deliveries(Vec::new())), false);
            }
            (Kind::Consume(_), Err(why))
                if pauses_readers(why.reason, why.object.as_deref())
                    && self.fetched_nothing(call_id) =>
            {
                return (Some(Answer::Paused(why.reason)), false);
            }
            (Kind::Consume(_), Ok(Reply::AwaitsSettlement)) if self.fetched_nothing(call_id) => {
                return (Some(Answer::AwaitsSettlement), false);
            }
            (Kind::Consume(_), _) if !self.consumer_ended(call_id) => return (None, false),
            (Kind::Consume(_), reply) => Answer::Failed(caller.no_message(reply)),
            (Kind::Browse(reading), Ok(Reply::BrowsePage(page))) => {
                self.calls().reads.remove(&call_id);
                let mut all: Vec<_> = page.into_iter().map(as_got).collect();
                for got in &mut all {
                    reading.apply(got);
                }
                Answer::BrowsePage(all)
            }
            (Kind::Get(reading) | Kind::Browse(reading), reply) => {
                self.calls().reads.remove(&call_id);
                let found = caller.found(reply, reading);
                found.map_or_else(Answer::Failed, Answer::Found)
            }
            (Kind::Inquire, reply) => {
                let names = self.calls().inquiries.remove(&call_id);
                match reply {
                    Ok(reply) => Answer::Inquired(reply, names.unwrap_or_default()),
                    Err(why) => Answer::Failed(caller.error(why)),
                }
            }
            (Kind::Done | Kind::BriefPut, Err(why)) if self.lacks_space(&why) => {
                let mut error = caller.error(why);
                error.object = caller.member_with_space().or(error.object);
                Answer::Failed(error)
            }
            (_, Err(why)) => Answer::Failed(caller.error(why)),
            (Kind::Begin(id), Ok(_)) => Answer::Begun(id),
            (Kind::BriefPut, Ok(Reply::Put(done))) if done.warning == ReasonCode::NONE => {
                Answer::BriefPut(done.message_id)
            }
            (_, Ok(Reply::Put(done))) => Answer::Put(done),
            (kind, Ok(Reply::Opened(opened))) => {
                if kind == (Kind::Open { makes_queue: true })
                    && let Ok(name) = QueueName::new(&opened.resolved_queue)
                {
                    let authorities = caller.queue_manager().authorities();
                    authorities.made(name, &caller.client.asker.user);
                }
                Answer::Opened(opened)
            }
            (_, Ok(Reply::Subscribed(subscribed))) => Answer::Subscribed(subscribed),
            (_, Ok(Reply::Subscription(found))) => Answer::Subscription(found),
            (_, Ok(Reply::PublicationsGiven(count))) => Answer::Publications(count),
            (_, Ok(Reply::BackedOut(results))) => Answer::BackedOut(results),
            (_, Ok(Reply::Closed(warning))) => Answer::Done(warning),
            (_, Ok(Reply::Done)) => Answer::Done(ReasonCode::NONE),
            (_, Ok(_)) => Answer::Failed(caller.error(unexpected())),
        };
        (Some(answer), true)
    }

    /// Whether a client that can move was refused because of this member's own disk.
    fn lacks_space(&self, why: &Failure) -> bool {
        let gossip = self.caller.replication.host().gossip();
        why.reason == ReasonCode::STORAGE_MEDIUM_FULL
            && self.listed.mobility().movable().is_some()
            && ferrymq_cluster::presence::lacks_space(gossip, self.caller.queue_manager_name())
    }

    /// Notes that the application is about to hear of a failure.
    fn failed(&self, tag: CallTag, why: Failure) -> Failure {
        match (tag.kind, tag.unit) {
            (Kind::Begin(id), _) => self.calls().units.begin_failed(id, tag.call_id),
            (_, Some(unit)) => self.calls().units.error_sent(tag.call_id, unit),
            (_, None) => {}
        }
        with_client_id(why, tag.unit.map(|unit| unit.id))
    }
}

pub(super) fn is_nothing(reply: &Result<Reply, Failure>) -> bool {
    match reply {
        Ok(reply) => matches!(reply, Reply::NothingSelected { .. }),
        Err(why) => why.reason == ReasonCode::NO_MSG_AVAILABLE,
    }
}
