//! The stream of a session. Answers leave in frames: as many as are there, up to a size. Data of large messages leaves in chunks
//! between other answers.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ferrymq_engine::{Got, Reply};
use ferrymq_proto::v1::{self, get_response, session_answer::Answer as Wire};
use ferrymq_runtime::engine_thread::handle::unexpected;
use ferrymq_runtime::error::call_error_with;
use ferrymq_runtime::host::Host;
use ferrymq_transport::{PeerInfo, SHUTDOWN_GRACE};
use ferrymq_types::{ReasonCode, Timestamp};
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt as _};
use prost::Message as _;
use tonic::Status;

use super::receive_limit::ReceiveLimit;
use super::{calls, responses, routes, topics};
use crate::application::{Answer, AnswerSource, CallSink, Caller, End, Found};
use crate::grpc::attributes;

/// Bytes of a frame that are enough: what is left goes into the next one.
const FRAME_BYTES: usize = 128 * 1024;

/// Data of a message above this many bytes leaves in chunks of this size, for a client that takes chunks.
const CHUNK_BYTES: usize = 256 * 1024;

/// Roughly what an answer takes beside data, in bytes.
const ANSWER_BYTES: usize = 128;

/// The end of a stopping listener's grace period, in which a session only answers the calls that it has read.
const LAST_ANSWERS: Duration = Duration::from_secs(1);

type Frames = BoxStream<'static, Result<v1::SessionRequest, Status>>;

/// Runs a session until its stream ends.
pub(super) fn run(
    host: &Arc<Host>,
    peer: Option<PeerInfo>,
    (sink, answers): (CallSink, AnswerSource),
    requests: Frames,
    receive: ReceiveLimit,
) -> impl Stream<Item = Result<v1::SessionResponse, Status>> + Send + use<> {
    let read_error = Arc::new(OnceLock::new());
    let abandoned = sink.abandoned();
    let reading = read(
        sink,
        requests,
        receive,
        read_error.clone(),
        host.clone(),
        peer,
    );
    host.tasks()
        .spawn(abandoned.run_until_cancelled_owned(reading));
    let mut writer = Some(Writer {
        answers,
        frames: Framer {
            receive,
            frame: Frame::default(),
            chunks: VecDeque::new(),
            read_error: read_error.clone(),
        },
        parts: VecDeque::new(),
    });
    stream::poll_fn(move |cx| {
        let Some(open) = &mut writer else {
            return Poll::Ready(None);
        };
        let status = match ready!(open.poll_frame(cx)) {
            Ok(frame) => return Poll::Ready(Some(Ok(frame))),
            Err(End::Answered) => read_error.get().cloned(),
            Err(End::QueueManagerStopped) => {
                Some(Status::unavailable("the queue manager has stopped"))
            }
            Err(End::Stopped(error)) => Some(error.to_status()),
        };
        writer = None;
        Poll::Ready(status.map(Err))
    })
}

/// Reads calls until the stream ends or breaks, or this node or the one that relays the stream stops. `error` then says why.
///
/// After a stop it is 2161, which promises that no unanswered call has taken effect: the client need not wait for this node to ask.
async fn read(
    mut sink: CallSink,
    requests: Frames,
    receive: ReceiveLimit,
    error: Arc<OnceLock<Status>>,
    host: Arc<Host>,
    peer: Option<PeerInfo>,
) {
    let serving = sink.caller().queue_manager_name().clone();
    let stopped = async {
        host.cancelled().await;
        tokio::time::sleep(SHUTDOWN_GRACE.saturating_sub(LAST_ANSWERS)).await;
    };
    let stopped = async {
        tokio::select! {
            () = stopped => {}
            () = super::entry_stopped(peer.as_ref()) => {}
        }
    };
    let mut requests = requests.take_until(Box::pin(stopped));
    while let Some(frame) = requests.next().await {
        let frame = match frame {
            Ok(frame) => frame,
            Err(status) => {
                error.get_or_init(|| routes::describe(status));
                return;
            }
        };
        if let Some(traffic) = sink.caller().traffic() {
            traffic.received(frame.calls.len(), frame.encoded_len(), sink.caller().now());
        }
        let translate = |wire: v1::SessionCall| {
            (
                wire.call_id,
                calls::of_session(wire.call, &serving, receive),
            )
        };
        if sink
            .submit(frame.calls.into_iter().map(translate))
            .await
            .is_err()
        {
            return;
        }
    }
    if requests.take_result().is_some() {
        let text =
            format!("the node that serves this connection to {serving} is stopping; connect again");
        error.get_or_init(|| call_error_with(ReasonCode::Q_MGR_QUIESCING, text).to_status());
    } else {
        sink.close();
    }
}

struct Writer {
    answers: AnswerSource,
    frames: Framer,
    /// The parts of a frame that was too large for the client: each leaves in a frame of its own.
    parts: VecDeque<v1::SessionAnswer>,
}

impl Writer {
    fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<Result<v1::SessionResponse, End>> {
        loop {
            if (self.parts.is_empty() && self.frames.chunks.is_empty()) || self.answers.is_stopped()
            {
                ready!(self.answers.poll_ready(cx))?;
            }
            if let Some(part) = self.parts.pop_front() {
                let answers = vec![part];
                return Poll::Ready(Ok(v1::SessionResponse { answers }));
            }
            let response = self.frames.fill(&mut self.answers);
            let bytes = response.encoded_len();
            if let Some(traffic) = self.answers.caller().traffic() {
                traffic.sent(bytes);
            }
            if !self.frames.receive.accepts(bytes) {
                self.split(response);
            } else if !response.answers.is_empty() {
                return Poll::Ready(Ok(response));
            }
        }
    }

    fn split(&mut self, frame: v1::SessionResponse) {
        for v1::SessionAnswer { call_id, answer } in frame.answers {
            let Some(Wire::Deliveries(all)) = answer else {
                self.parts.push_back(v1::SessionAnswer { call_id, answer });
                continue;
            };
            for delivery in all.deliveries {
                let one = v1::Deliveries {
                    deliveries: vec![delivery],
                };
                let answer = Some(Wire::Deliveries(one));
                self.parts.push_back(v1::SessionAnswer { call_id, answer });
            }
        }
    }
}

fn is_no_message(answer: &Answer) -> bool {
    matches!(answer, Answer::Found(Found::Nothing { .. }))
        || matches!(answer, Answer::Failed(it) if it.reason == ReasonCode::NO_MSG_AVAILABLE)
}

/// Makes frames of answers.
struct Framer {
    receive: ReceiveLimit,
    frame: Frame,
    /// Data that leaves in chunks, in turn.
    chunks: VecDeque<Chunks>,
    read_error: Arc<OnceLock<Status>>,
}

impl Framer {
    fn fill(&mut self, answers: &mut AnswerSource) -> v1::SessionResponse {
        if let Some(mut chunks) = self.chunks.pop_front() {
            let data = chunks.data.split_to(chunks.data.len().min(CHUNK_BYTES));
            let (bytes, delivery) = (data.len(), chunks.delivery);
            let chunk = Wire::Chunk(v1::ChunkAnswer { data, delivery });
            self.frame.push(chunks.call_id, chunk, bytes);
            if !chunks.data.is_empty() {
                self.chunks.push_back(chunks);
            }
        }
        if self.frame.bytes < FRAME_BYTES {
            answers.take(|caller, call_id, answer| {
                self.add(caller, call_id, answer);
                self.frame.bytes < FRAME_BYTES
            });
        }
        self.frame.end_puts();
        v1::SessionResponse {
            answers: std::mem::take(&mut self.frame).answers,
        }
    }

    fn add(&mut self, caller: &Caller, call_id: u64, answer: Answer) {
        let done = |reason, backouts| Wire::Done(v1::DoneAnswer { reason, backouts });
        let (wire, bytes) = match answer {
            // The end of the calls has cut this wait short. The client repeats it after its reconnect.
            _ if self.read_error.get().is_some() && is_no_message(&answer) => return,
            Answer::BriefPut(id) => return self.frame.push_put(call_id, id.as_bytes()),
            Answer::Put(put) => (Wire::Put(responses::put(put)), ANSWER_BYTES),
            Answer::Found(found) => {
                let mut response = responses::get(found, caller.now());
                let mut bytes = 0;
                if let Some(get_response::Result::Message(message)) = &mut response.result {
                    response.data_length = self.send_in_chunks(message, call_id, 0);
                    bytes = frame_bytes(message);
                }
                (Wire::Get(response), bytes)
            }
            Answer::Deliveries(all) => self.deliveries(call_id, &all, caller.now()),
            Answer::Opened(opened) => {
                let open = v1::OpenAnswer {
                    handle: opened.handle.0,
                    resolved_queue: opened.resolved_queue,
                    resolved_queue_manager: opened.resolved_queue_manager,
                };
                (Wire::Open(open), ANSWER_BYTES)
            }
            Answer::Subscribed(subscribed) => (
                Wire::Subscribe(topics::subscribed(*subscribed)),
                ANSWER_BYTES,
            ),
            // No call of this listener asks for one.
            Answer::Subscription(_)
            | Answer::BrowsePage(_)
            | Answer::Paused(_)
            | Answer::AwaitsSettlement => {
                return self.add(caller, call_id, Answer::Failed(caller.error(unexpected())));
            }
            Answer::Publications(publications) => (
                Wire::Publications(v1::PublicationsAnswer { publications }),
                0,
            ),
            Answer::Inquired(reply, names) => {
                let inquired = match reply {
                    Reply::Inquired(queue) => attributes::of_queue(queue, &names),
                    Reply::InquiredQueueManager(of) => attributes::of_queue_manager(&of, &names),
                    _ => Err(unexpected()),
                };
                let answer = match inquired {
                    Ok(answer) => answer,
                    Err(why) => {
                        return self.add(caller, call_id, Answer::Failed(caller.error(why)));
                    }
                };
                let bytes = answer.attributes.len().saturating_mul(ANSWER_BYTES);
                (Wire::Inquire(answer), bytes)
            }
            Answer::Begun(id) => {
                let unit_of_work_id = Bytes::copy_from_slice(id.as_bytes());
                (Wire::Begin(v1::BeginAnswer { unit_of_work_id }), 0)
            }
            Answer::BackedOut(results) => {
                let bytes = results.len().saturating_mul(ANSWER_BYTES);
                let backouts = results.into_iter().map(responses::backout_result);
                (done(0, backouts.collect()), bytes)
            }
            Answer::Done(warning) => (done(warning.get(), Vec::new()), 0),
            Answer::Failed(error) => {
                let bytes = error.text.len();
                (Wire::Error(responses::error(error)), bytes)
            }
        };
        self.frame.push(call_id, wire, bytes);
    }

    fn deliveries(&mut self, call_id: u64, all: &[Got], now: Timestamp) -> (Wire, usize) {
        let mut bytes: usize = 0;
        let mut deliveries = Vec::with_capacity(all.len());
        for got in all {
            let (delivery, mut message) = (got.sequence.get(), responses::message(got, now));
            let data_length = self.send_in_chunks(&mut message, call_id, delivery);
            bytes = bytes.saturating_add(frame_bytes(&message) + ANSWER_BYTES);
            deliveries.push(v1::Delivery {
                delivery,
                message: Some(message),
                data_length,
                examined: got.examined,
                reason: got.warning.get(),
            });
        }
        (Wire::Deliveries(v1::Deliveries { deliveries }), bytes)
    }

    /// Takes the data out of a message that is to leave in chunks, and returns its length; 0 for any other message.
    fn send_in_chunks(&mut self, message: &mut v1::Message, call_id: u64, delivery: u64) -> u32 {
        let is_large = message.data.len() > CHUNK_BYTES && self.receive.wants_chunks(message);
        let Some(length) = u32::try_from(message.data.len()).ok().filter(|_| is_large) else {
            return 0;
        };
        self.chunks.push_back(Chunks {
            call_id,
            delivery,
            data: std::mem::take(&mut message.data),
        });
        length
    }
}

fn frame_bytes(message: &v1::Message) -> usize {
    let properties = ferrymq_proto::properties_frame_bytes(message);
    message.data.len().saturating_add(properties)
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
    fn push(&mut self, call_id: u64, answer: Wire, bytes: usize) {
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
                answer: Some(Wire::Puts(v1::PutsAnswer { message_ids })),
            });
        }
    }
}
