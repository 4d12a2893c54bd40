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
use ferrymq_raft::consensus::Window;
use ferrymq_raft::{entry_to_proto, log_id_to_proto, vote_to_proto};

use crate::types::TypeConfig;

pub(crate) type Append = AppendEntriesRequest<TypeConfig>;

/// How long `bytes` may take on a slow link, at 32 kbit/s. The connection is shared, so its activity says nothing about one call.
/// Keepalive ends a dead connection sooner.
pub(crate) const fn transfer_time(bytes: u64) -> Duration {
    Duration::from_secs(bytes / 4_000)
}

pub(crate) fn append_to_proto(request: &Append) -> wire::StreamAppendRequest {
    wire::StreamAppendRequest {
        vote: Some(vote_to_proto(&request.vote)),
        previous: request.prev_log_id.as_ref().map(log_id_to_proto),
        entries: request.entries.iter().map(entry_to_proto).collect(),
        leader_commit: request.leader_commit.as_ref().map(log_id_to_proto),
    }
}

#[derive(Debug)]
pub(crate) enum Failure {
    Call(Status),
    TimedOut,
}

/// Gives each request a time limit. A stream that waited for ever would keep the leader from purging its log.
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

    fn send(&mut self, request: Option<Append>) {
        let Some(request) = request else {
            return self.requests.close_channel();
        };
        if self.window.is_empty() {
            self.since = Instant::now();
        }
        let message = append_to_proto(&request);
        self.window.push(message.encoded_len());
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
                    self.since = Instant::now();
                    self.window.acknowledge();
                    return Some(answer?.map_err(Failure::Call));
                }
                request = self.input.next(), if may_send => self.send(request),
                () = sleep_until(self.since + limit), if !self.window.is_empty() => {
                    return Some(Err(Failure::TimedOut));
                }
            }
        }
    }
}
