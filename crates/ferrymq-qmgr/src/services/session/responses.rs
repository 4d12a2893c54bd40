//! Answers on their way to the client, in frames: as many as are there, up to a size. Data of large messages leaves in chunks
//! between other answers.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};

use bytes::{Bytes, BytesMut};
use ferrymq_engine::{BackoutAction, BackoutResult, ClientReply, Failure, Got, Reply};
use ferrymq_proto::status::CallError;
use ferrymq_proto::v1::{self, get_response, session_answer};
use ferrymq_types::{QueueName, ReasonCode};
use futures::Stream;
use prost::Message as _;
use tokio_util::sync::WaitForCancellationFutureOwned;
use tonic::Status;

use super::{Session, weight};
use crate::answers::{Answered, CallTag, Kind};
use crate::conversion::Reading;
use crate::services::messaging::unit_ids::with_client_id;
use crate::services::messaging::{Caller, put_response, unexpected};
use crate::services::{attributes, call_error, no_message, topics};

/// Bytes of a frame that are enough: what is left goes into the next one.
const FRAME_BYTES: usize = 128 * 1024;

/// Data of a message above this many bytes leaves in chunks of this size, for a client that takes chunks.
const CHUNK_BYTES: usize = 256 * 1024;

/// Roughly what an answer takes beside data, in bytes.
const ANSWER_BYTES: usize = 128;

/// What was asked for, of a queue or of the queue manager.
fn inquired(reply: Reply, names: &[String]) -> Result<v1::InquireAnswer, Failure> {
    match reply {
        Reply::Inquired(queue) => attributes::of_queue(queue, names),
        Reply::InquiredQueueManager(of) => attributes::of_queue_manager(&of, names),
        _ => Err(unexpected()),
    }
}

/// The answers of a session, as a stream of frames.
pub(super) struct Responses {
    session: Arc<Session>,
    ready: VecDeque<Answered>,
    taken: Vec<Answered>,
    /// Ready when the queue manager has ended, so that no more answers come.
    ended: Pin<Box<WaitForCancellationFutureOwned>>,
    /// Data that leaves in chunks, in turn.
    chunks: VecDeque<Chunks>,
    /// The parts of a frame that was too large for the client: each leaves in a frame of its own.
    parts: VecDeque<v1::SessionAnswer>,
}

/// What is left of the data of a message.
struct Chunks {
    call_id: u64,
    delivery: u64,
    data: Bytes,
}

/// A frame that is being filled.
#[derive(Default)]
struct Frame {
    answers: Vec<v1::SessionAnswer>,
    bytes: usize,
    /// Message ids of brief puts with consecutive call ids, the first of them, and the next.
    puts: Option<(u64, u64, BytesMut)>,
}

impl Frame {
    fn push(&mut self, call_id: u64, answer: session_answer::Answer, bytes: usize) {
        self.end_puts();
        self.bytes = self
            .bytes
            .saturating_add(bytes)
            .saturating_add(ANSWER_BYTES);
        self.answers.push(v1::SessionAnswer {
            call_id,
            answer: Some(answer),
        });
    }

    fn push_put(&mut self, call_id: u64, message_id: &[u8; 24]) {
        self.bytes = self.bytes.saturating_add(message_id.len());
        if let Some((_, next, ids)) = &mut self.puts
            && *next == call_id
        {
            *next = call_id.saturating_add(1);
            ids.extend_from_slice(message_id);
            return;
        }
        self.end_puts();
        let ids = BytesMut::from(&message_id[..]);
        self.puts = Some((call_id, call_id.saturating_add(1), ids));
    }

    fn end_puts(&mut self) {
        if let Some((first, _, ids)) = self.puts.take() {
            let message_ids = ids.freeze();
            self.answers.push(v1::SessionAnswer {
                call_id: first,
                answer: Some(session_answer::Answer::Puts(v1::PutsAnswer { message_ids })),
            });
        }
    }
}

impl Responses {
    pub(super) fn new(session: Arc<Session>) -> Self {
        let ended = session
            .caller
            .connection
            .queue_manager()
            .ended()
            .child_token();
        Self {
            ended: Box::pin(ended.cancelled_owned()),
            session,
            ready: VecDeque::new(),
            taken: Vec::new(),
            chunks: VecDeque::new(),
            parts: VecDeque::new(),
        }
    }

    fn is_empty(&self) -> bool {
        self.ready.is_empty() && self.chunks.is_empty()
    }

    fn frame(&mut self) -> v1::SessionResponse {
        let mut frame = Frame::default();
        if let Some(mut chunks) = self.chunks.pop_front() {
            let data = chunks.data.split_to(chunks.data.len().min(CHUNK_BYTES));
            let bytes = data.len();
            let chunk = v1::ChunkAnswer {
                data,
                delivery: chunks.delivery,
            };
            frame.push(chunks.call_id, session_answer::Answer::Chunk(chunk), bytes);
            if !chunks.data.is_empty() {
                self.chunks.push_back(chunks);
            }
        }
        let mut answered = 0;
        let mut weights: usize = 0;
        while frame.bytes < FRAME_BYTES
            && let Some((tag, reply)) = self.ready.pop_front()
        {
            if self.answer(&mut frame, tag, reply) {
                weights = weights.saturating_add(weight(tag.kind) as usize);
                answered += 1;
            }
        }
        frame.end_puts();
        if answered > 0 {
            let mut calls = self.session.calls();
            calls.under_way = calls.under_way.saturating_sub(answered);
            drop(calls);
            self.session.permits.add_permits(weights);
        }
        let response = v1::SessionResponse {
            answers: frame.answers,
        };
        let bytes = response.encoded_len();
        if let Some(traffic) = self.session.caller.client.traffic() {
            traffic.sent(bytes);
        }
        if self.session.caller.receive.accepts(bytes) {
            return response;
        }
        self.split(response);
        v1::SessionResponse::default()
    }

    fn split(&mut self, frame: v1::SessionResponse) {
        for v1::SessionAnswer { call_id, answer } in frame.answers {
            let Some(session_answer::Answer::Deliveries(all)) = answer else {
                self.parts.push_back(v1::SessionAnswer { call_id, answer });
                continue;
            };
            for delivery in all.deliveries {
                let one = v1::Deliveries {
                    deliveries: vec![delivery],
                };
                let answer = Some(session_answer::Answer::Deliveries(one));
                self.parts.push_back(v1::SessionAnswer { call_id, answer });
            }
        }
    }

    /// Notes that the client is about to hear of a failure.
    fn failed(&self, tag: CallTag, why: Failure) -> Failure {
        match (tag.kind, tag.unit) {
            (Kind::Begin(id), _) => self.session.calls().units.begin_failed(id, tag.call_id),
            (_, Some(unit)) => self.session.calls().units.error_sent(tag.call_id, unit),
            (_, None) => {}
        }
        with_client_id(why, tag.unit.map(|unit| unit.id))
    }

    /// Puts an answer into a frame. Says whether its call is over.
    fn answer(&mut self, frame: &mut Frame, tag: CallTag, reply: Result<Reply, Failure>) -> bool {
        let call_id = tag.call_id;
        let reply = reply.map_err(|why| self.failed(tag, why));
        match (tag.kind, reply) {
            (Kind::Silent, _) => return true,
            (Kind::BriefPut, Ok(Reply::Put(done))) if done.warning == ReasonCode::NONE => {
                frame.push_put(call_id, done.message_id.as_bytes());
                return true;
            }
            (Kind::Consume(reading), Ok(Reply::GotMany(got))) => {
                self.session.delivered(call_id, got.len());
                self.deliveries(frame, call_id, got, reading);
                return false;
            }
            (Kind::Consume(_), reply) => {
                if !self.session.consumer_ended(call_id) {
                    return false;
                }
                let name = self.session.caller.connection.queue_manager().name();
                refuse(frame, call_id, no_message(reply, name));
                return true;
            }
            (Kind::Get(reading) | Kind::Browse(reading), reply) => {
                self.session.calls().reads.remove(&call_id);
                self.got(frame, call_id, reply, reading);
                return true;
            }
            (Kind::Inquire, reply) => {
                let names = self.session.calls().inquiries.remove(&call_id);
                match reply.and_then(|reply| inquired(reply, &names.unwrap_or_default())) {
                    Ok(answer) => {
                        let bytes = answer.attributes.len().saturating_mul(ANSWER_BYTES);
                        frame.push(call_id, session_answer::Answer::Inquire(answer), bytes);
                    }
                    Err(why) => self.refuse(frame, call_id, why),
                }
            }
            (_, Err(why)) => self.refuse(frame, call_id, why),
            (Kind::Begin(id), Ok(_)) => {
                let unit_of_work_id = Bytes::copy_from_slice(id.as_bytes());
                let begin = v1::BeginAnswer { unit_of_work_id };
                frame.push(call_id, session_answer::Answer::Begin(begin), 0);
            }
            (Kind::Put | Kind::BriefPut, Ok(reply)) => match put_response(reply) {
                Ok(put) => frame.push(call_id, session_answer::Answer::Put(put), ANSWER_BYTES),
                Err(why) => self.refuse(frame, call_id, why),
            },
            (Kind::Done, Ok(Reply::Closed { warning })) => {
                let reason = warning.get();
                let done = v1::DoneAnswer {
                    reason,
                    backouts: Vec::new(),
                };
                frame.push(call_id, session_answer::Answer::Done(done), 0);
            }
            (Kind::Done, Ok(Reply::Done)) => {
                let done = v1::DoneAnswer::default();
                frame.push(call_id, session_answer::Answer::Done(done), 0);
            }
            (Kind::Done, Ok(Reply::Client(ClientReply::BackedOut(results)))) => {
                let bytes = results.len().saturating_mul(ANSWER_BYTES);
                let backouts = results.into_iter().map(backout_result).collect();
                let done = v1::DoneAnswer {
                    reason: 0,
                    backouts,
                };
                frame.push(call_id, session_answer::Answer::Done(done), bytes);
            }
            (Kind::Open, Ok(Reply::Opened(opened))) => {
                if self.session.calls().making.remove(&call_id)
                    && let Ok(name) = QueueName::new(&opened.resolved_queue)
                {
                    let caller = &self.session.caller;
                    let authorities = caller.connection.queue_manager().authorities();
                    authorities.made(name, &caller.client.asker.user);
                }
                let open = v1::OpenAnswer {
                    handle: opened.handle.0,
                    resolved_queue: opened.resolved_queue,
                    resolved_queue_manager: opened.resolved_queue_manager,
                };
                frame.push(call_id, session_answer::Answer::Open(open), ANSWER_BYTES);
            }
            (Kind::Subscribe, Ok(Reply::Subscribed(subscribed))) => {
                let answer = session_answer::Answer::Subscribe(topics::subscribed(*subscribed));
                frame.push(call_id, answer, ANSWER_BYTES);
            }
            (Kind::Publications, Ok(Reply::PublicationsGiven(publications))) => {
                let answer = v1::PublicationsAnswer { publications };
                frame.push(call_id, session_answer::Answer::Publications(answer), 0);
            }
            (Kind::Done | Kind::Open | Kind::Subscribe | Kind::Publications, Ok(_)) => {
                self.refuse(frame, call_id, unexpected());
            }
        }
        true
    }

    fn refuse(&self, frame: &mut Frame, call_id: u64, why: Failure) {
        let name = self.session.caller.connection.queue_manager().name();
        let invalid = self.session.calls().invalid.remove(&call_id);
        refuse(
            frame,
            call_id,
            invalid.unwrap_or_else(|| call_error(why, name)),
        );
    }

    fn got(
        &mut self,
        frame: &mut Frame,
        call_id: u64,
        reply: Result<Reply, Failure>,
        reading: Reading,
    ) {
        let mut response = match self.session.caller.got(reply, reading) {
            Ok(response) => response,
            Err(why) => return refuse(frame, call_id, why),
        };
        let mut bytes = 0;
        if let Some(get_response::Result::Message(message)) = &mut response.result {
            let properties = ferrymq_proto::properties_frame_bytes(message);
            bytes = message.data.len().saturating_add(properties);
            if let Some((length, data)) = large(message, &self.session.caller) {
                response.data_length = length;
                bytes = properties;
                self.chunks.push_back(Chunks {
                    call_id,
                    delivery: 0,
                    data,
                });
            }
        }
        frame.push(call_id, session_answer::Answer::Get(response), bytes);
    }

    fn deliveries(&mut self, frame: &mut Frame, call_id: u64, got: Vec<Got>, reading: Reading) {
        let mut bytes: usize = 0;
        let mut deliveries = Vec::with_capacity(got.len());
        for got in got {
            let delivery = got.sequence.get();
            let (mut message, warning, _) = self.session.caller.message(&got, reading);
            let mut data_length = 0;
            if let Some((length, data)) = large(&mut message, &self.session.caller) {
                data_length = length;
                self.chunks.push_back(Chunks {
                    call_id,
                    delivery,
                    data,
                });
            }
            bytes = bytes
                .saturating_add(message.data.len())
                .saturating_add(ferrymq_proto::properties_frame_bytes(&message))
                .saturating_add(ANSWER_BYTES);
            deliveries.push(v1::Delivery {
                delivery,
                message: Some(message),
                data_length,
                examined: got.examined,
                reason: warning.get(),
            });
        }
        let deliveries = v1::Deliveries { deliveries };
        frame.push(
            call_id,
            session_answer::Answer::Deliveries(deliveries),
            bytes,
        );
    }
}

fn backout_result(result: BackoutResult) -> v1::BackoutResult {
    let mut wire = v1::BackoutResult {
        message_id: Bytes::copy_from_slice(result.message_id.as_bytes()),
        delivery: result.sequence.get(),
        attempt: result.attempt,
        attempts_max: result.attempts_max.unwrap_or(0),
        text: result.to_string(),
        ..v1::BackoutResult::default()
    };
    let action = match result.action {
        BackoutAction::Redeliver(delay) => {
            wire.delay_ms = u64::try_from(delay.as_millis()).unwrap_or(u64::MAX);
            v1::BackoutAction::Redeliver
        }
        BackoutAction::Moved(queue) => {
            wire.moved_to = queue;
            v1::BackoutAction::Moved
        }
        BackoutAction::Released => v1::BackoutAction::Released,
        BackoutAction::Isolated => v1::BackoutAction::Isolated,
        BackoutAction::Discarded => v1::BackoutAction::Discarded,
        BackoutAction::Held => v1::BackoutAction::Held,
    };
    wire.set_action(action);
    wire
}

/// Takes the data out of a message that is to leave in chunks.
fn large(message: &mut v1::Message, caller: &Caller) -> Option<(u32, Bytes)> {
    if message.data.len() <= CHUNK_BYTES || !caller.receive.wants_chunks(message) {
        return None;
    }
    let length = u32::try_from(message.data.len()).ok()?;
    Some((length, std::mem::take(&mut message.data)))
}

fn refuse(frame: &mut Frame, call_id: u64, why: CallError) {
    let error = error(why);
    let bytes = error.message.len();
    frame.push(call_id, session_answer::Answer::Error(error), bytes);
}

fn error(e: CallError) -> v1::Error {
    v1::Error {
        completion_code: 2,
        reason: e.reason.get(),
        reason_name: e.reason.name().unwrap_or_default().to_owned(),
        object: e.object.unwrap_or_default(),
        queue_manager: e.queue_manager.unwrap_or_default(),
        message: e.text,
        message_length: e.message_length.unwrap_or_default(),
    }
}

impl Stream for Responses {
    type Item = Result<v1::SessionResponse, Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let has_ended = self.ended.as_mut().poll(cx).is_ready();
        loop {
            if let Some(part) = self.parts.pop_front() {
                return Poll::Ready(Some(Ok(v1::SessionResponse {
                    answers: vec![part],
                })));
            }
            if self.is_empty() {
                let this = &mut *self;
                this.session.answers.take(&mut this.taken, cx.waker());
                this.ready.extend(this.taken.drain(..));
            }
            if self.is_empty() {
                let over = self.session.read_to_end.load(Ordering::Acquire)
                    && self.session.calls().under_way == 0;
                return if over {
                    Poll::Ready(self.session.finish().map(Err))
                } else if has_ended {
                    Poll::Ready(Some(Err(Status::unavailable(
                        "the queue manager has stopped",
                    ))))
                } else {
                    Poll::Pending
                };
            }
            let frame = self.frame();
            // What went to nobody is no frame.
            if !frame.answers.is_empty() {
                return Poll::Ready(Some(Ok(frame)));
            }
        }
    }
}

impl Drop for Responses {
    fn drop(&mut self) {
        self.session.gone.cancel();
    }
}
