//! The leader's pipelined stream of entries to one follower.

use std::pin::Pin;
use std::time::Duration;

use futures::StreamExt as _;
use futures::channel::mpsc;
use futures::stream::BoxStream;
use tokio::sync::watch;
use tokio::time::{Instant, Sleep, sleep_until};
use tonic::Streaming;

use ferrymq_proto::replica_v1 as pb;
use ferrymq_raft::consensus::Window;

use super::link::call;
use super::network::Peer;
use super::wire::{Append, Appended, append_to_proto, appended_from_proto};

/// How long a new commit index waits for entries to travel with.
const COMMIT_NOTICE_DELAY: Duration = Duration::from_millis(5);

/// The shortest time between two requests with entries to a spare follower. It is also the longest that a commit waits for that
/// follower when another one stalls.
const SPARE_INTERVAL: Duration = Duration::from_millis(10);

/// Pauses `requests` after the last entry of the log, until there is another or the delay is over. openraft makes a request when it is
/// polled, and would follow each commit with an empty one, which doubles the traffic. Proofs of leadership use heartbeats instead.
fn paced(
    requests: BoxStream<'static, Append>,
    appended: watch::Receiver<Option<u64>>,
) -> BoxStream<'static, Append> {
    let state = (requests, appended, None);
    let requests = futures::stream::unfold(
        state,
        |(mut requests, mut appended, sent): (_, _, Option<u64>)| async move {
            if sent.is_some() {
                let more = appended.wait_for(|last| *last > sent);
                drop(tokio::time::timeout(COMMIT_NOTICE_DELAY, more).await);
            }
            let request = requests.next().await?;
            let sent = request.entries.last().map(|entry| entry.log_id.index);
            Some((request, (requests, appended, sent)))
        },
    );
    requests.boxed()
}

/// Gives a *spare* follower fewer and larger requests, which saves it and the leader most of their syncs and system calls.
///
/// A follower is spare while its acknowledgements arrive after the commit. Those whose acknowledgements made the last commit are
/// therefore never spare.
#[derive(Debug, Default)]
struct Rest {
    is_spare: bool,
    /// When the last request was sent, if it had entries and reached the end of the log.
    caught_up_at: Option<Instant>,
}

impl Rest {
    fn sent(&mut self, last_entry: Option<u64>, log_end: Option<u64>, now: Instant) {
        self.caught_up_at = (last_entry.is_some() && last_entry >= log_end).then_some(now);
    }

    /// Entries below `committed_end` were committed when the follower acknowledged `index`.
    fn acknowledged(&mut self, index: u64, committed_end: u64) {
        self.is_spare = index < committed_end;
    }

    /// Until when the next request waits, if it does.
    fn until(&self, now: Instant) -> Option<Instant> {
        let until = self.caught_up_at? + SPARE_INTERVAL;
        (self.is_spare && now < until).then_some(until)
    }
}

/// Polls openraft's requests itself instead of giving them to the HTTP/2 task, which could go on taking them after a failure.
pub(super) struct AppendStream<'a> {
    peer: &'a Peer,
    input: BoxStream<'static, Append>,
    requests: mpsc::UnboundedSender<pb::AppendRequest>,
    responses: Streaming<pb::AppendResponse>,
    window: Window,
    rest: Rest,
    term: u64,
    appended: watch::Receiver<Option<u64>>,
    purged: watch::Receiver<Option<u64>>,
    stalled: Pin<Box<Sleep>>,
}

impl<'a> AppendStream<'a> {
    pub(super) async fn open(
        peer: &'a Peer,
        input: BoxStream<'static, Append>,
    ) -> Result<Self, String> {
        let timeout = peer.local.config.stall_max();
        let (requests, body) = mpsc::unbounded();
        let call = call!(peer.bulk, append(body), timeout);
        let responses = call.await?;
        Ok(Self {
            peer,
            input: paced(input, peer.local.store.watch_appended()),
            requests,
            responses,
            window: Window::default(),
            rest: Rest::default(),
            term: 0,
            appended: peer.local.store.watch_appended(),
            purged: peer.local.store.watch_purged(),
            stalled: Box::pin(tokio::time::sleep(timeout)),
        })
    }

    /// Sends requests until there is a result for openraft. `None` once the input has ended and all of it is acknowledged.
    pub(super) async fn next(&mut self) -> Result<Option<Appended>, String> {
        loop {
            let input_ended = self.requests.is_closed();
            let now = Instant::now();
            let rest = self.rest.until(now);
            tokio::select! {
                biased;
                response = self.responses.message() => match response {
                    Ok(Some(response)) => {
                        self.restart_timer();
                        let result = self.peer.check(self.term, appended_from_proto(response.response)?)?;
                        if let Ok(Some(matched)) = &result {
                            self.rest.acknowledged(matched.index, self.peer.local.store.committed_end());
                        }
                        self.window.acknowledge();
                        return Ok(Some(result));
                    }
                    Ok(None) if input_ended && self.window.is_empty() => return Ok(None),
                    Ok(None) => return Err("the replica closed the stream".to_owned()),
                    Err(status) => return Err(self.peer.bulk.failed(&status)),
                },
                () = sleep_until(rest.unwrap_or(now)), if rest.is_some() => {}
                request = self.input.next(), if !input_ended && rest.is_none() && self.window.has_room() => {
                    if self.window.is_empty() {
                        self.restart_timer();
                    }
                    match request {
                        Some(request) => self.send(&request)?,
                        None => self.requests.close_channel(),
                    }
                }
                () = &mut self.stalled, if input_ended || !self.window.is_empty() => {
                    let limit = self.peer.local.config.stall_max();
                    match self.peer.bulk.last_progress() {
                        Some(at) if at.elapsed() < limit => self.stalled.as_mut().reset(at + limit),
                        _ => return Err(self.peer.bulk.timed_out(limit)),
                    }
                }
            }
        }
    }

    fn restart_timer(&mut self) {
        let deadline = Instant::now() + self.peer.local.config.stall_max();
        self.stalled.as_mut().reset(deadline);
    }

    fn send(&mut self, request: &Append) -> Result<(), String> {
        let last = request.entries.last().map(|entry| entry.log_id);
        // The store purges without waiting for followers, but openraft turns to a snapshot only after the stream has failed.
        if last.is_none() && request.prev_log_id.map(|id| id.index) < *self.purged.borrow() {
            return Err("it is catching up from a snapshot".to_owned());
        }
        self.term = request.vote.leader_id.term;
        let log_end = *self.appended.borrow();
        self.rest
            .sent(last.map(|id| id.index), log_end, Instant::now());
        let message = append_to_proto(request);
        let bytes = message.entries.iter().map(|entry| entry.len()).sum();
        self.window.push(bytes);
        let sent = self.requests.unbounded_send(message);
        sent.map_err(|_| "the replica closed the stream".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_rests_only_while_it_is_caught_up_and_commits_do_not_need_it() {
        let (mut rest, now) = (Rest::default(), Instant::now());
        rest.sent(Some(7), Some(7), now);
        assert_eq!(rest.until(now), None, "it has not answered yet");
        rest.acknowledged(7, 8);
        assert_eq!(rest.until(now), Some(now + SPARE_INTERVAL));
        assert_eq!(rest.until(now + SPARE_INTERVAL), None);
        rest.sent(Some(8), Some(9), now);
        assert_eq!(rest.until(now), None, "it is catching up");
        rest.sent(None, Some(9), now);
        assert_eq!(rest.until(now), None, "a commit notice delays no entries");
        rest.sent(Some(9), Some(9), now);
        assert!(rest.until(now).is_some());
        rest.acknowledged(9, 9);
        assert_eq!(rest.until(now), None, "the commit waited for it");
    }
}
