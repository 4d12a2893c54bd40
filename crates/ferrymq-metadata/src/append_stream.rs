//! The leader's pipelined stream of entries to one node.

use std::time::Duration;

use futures::channel::mpsc;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt as _};
use openraft::raft::AppendEntriesRequest;
use prost::Message as _;
use tokio::time::{Instant, sleep_until};
use tonic::Status;

use ferrymq_proto::raft_v1 as wire;
use ferrymq_proto::raft_v1::stream_append_response::Result as Appended;

use crate::consensus::Window;
use crate::network::{append_to_proto, transfer_time};
use crate::types::TypeConfig;

type Append = AppendEntriesRequest<TypeConfig>;

#[derive(Debug)]
pub(crate) enum Failure {
    Call(Status),
    TimedOut(Duration),
}

/// Polls openraft's requests itself instead of giving them to the HTTP/2 task, so that none is made between the check of an answer
/// and its delivery.
pub(crate) struct AppendStream {
    input: BoxStream<'static, Append>,
    requests: mpsc::UnboundedSender<wire::StreamAppendRequest>,
    window: Window,
    /// How long the oldest request may take beyond its transfer time, and since when it is the oldest.
    patience: Duration,
    since: Instant,
}

impl AppendStream {
    /// Also returns the body of the call.
    pub(crate) fn new(
        input: BoxStream<'static, Append>,
        patience: Duration,
    ) -> (Self, mpsc::UnboundedReceiver<wire::StreamAppendRequest>) {
        let (requests, body) = mpsc::unbounded();
        let stream = Self {
            input,
            requests,
            window: Window::default(),
            patience,
            since: Instant::now(),
        };
        (stream, body)
    }

    /// Queues the whole input, so that a heartbeat travels with the start of its call.
    pub(crate) async fn send_all(&mut self) {
        while !self.requests.is_closed() {
            let request = self.input.next().await;
            self.send(request);
        }
    }

    fn send(&mut self, request: Option<Append>) {
        let Some(request) = request else {
            return self.requests.close_channel();
        };
        if self.window.is_empty() {
            self.since = Instant::now();
        }
        let last = request.entries.last().map(|entry| entry.log_id);
        let message = append_to_proto(&request);
        self.window
            .push(last.or(request.prev_log_id), message.encoded_len());
        // The answers show that the call has ended.
        drop(self.requests.unbounded_send(message));
    }

    /// Sends requests until there is an answer for openraft. `None` at the end of the call.
    pub(crate) async fn next(
        &mut self,
        answers: &mut (impl Stream<Item = Result<wire::StreamAppendResponse, Status>> + Unpin),
    ) -> Option<Result<wire::StreamAppendResponse, Failure>> {
        loop {
            let limit = self.patience + transfer_time(self.window.oldest_bytes() as u64);
            let may_send = !self.requests.is_closed() && self.window.has_room();
            tokio::select! {
                biased;
                answer = answers.next() => {
                    let answer = answer?.map_err(Failure::Call);
                    self.since = Instant::now();
                    let is_success = answer.as_ref().is_ok_and(|it| matches!(it.result, Some(Appended::Matched(_))));
                    if !is_success || self.window.acknowledge() {
                        return Some(answer);
                    }
                }
                request = self.input.next(), if may_send => self.send(request),
                () = sleep_until(self.since + limit), if !self.window.is_empty() => {
                    return Some(Err(Failure::TimedOut(limit)));
                }
            }
        }
    }
}
