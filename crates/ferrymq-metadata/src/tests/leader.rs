//! What we rely on in openraft's leader. It runs on our storage, and each test plays its only follower.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use futures::{FutureExt as _, Stream, StreamExt as _};
use openraft::async_runtime::WatchReceiver as _;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{AppendError, AppendResult, SnapshotResponse, VoteRequest, VoteResponse};
use openraft::type_config::alias::SnapshotOf;
use openraft::{EntryPayload, LinearizerOption, Membership, Raft, RaftMetrics, ReadPolicy};
use tokio::time::timeout;

use ferrymq_raft::{LogId, Vote};

use super::full_log::Disk;
use super::{LONG, MemoryState, blank, config, create, log_id};
use crate::append_stream::Append;
use crate::codec::encode_command;
use crate::log::LogThread;
use crate::node::raft_config;
use crate::state::{SnapshotFile, StateMachine};
use crate::storage::open_storage;
use crate::types::{Entry, PeerNode, Proposal, TypeConfig};

type RpcError = RPCError<TypeConfig>;
type Answer = Result<AppendResult<TypeConfig>, RpcError>;

/// How long a test watches for something that must not happen.
const WATCH: Duration = Duration::from_millis(200);

/// The follower's end of a stream.
struct Call {
    requests: BoxStream<'static, Append>,
    answers: UnboundedSender<Answer>,
}

impl Call {
    fn answer(&self, answer: Answer) {
        // The leader may have given the stream up.
        drop(self.answers.unbounded_send(answer));
    }

    fn accept(&self, request: &Append) {
        let last = request.entries.last().map(|entry| entry.log_id);
        self.answer(Ok(Ok(last.or(request.prev_log_id))));
    }
}

/// Grants every vote, and passes each stream to the test.
#[derive(Clone)]
struct Connection(UnboundedSender<Call>);

impl RaftNetworkV2<TypeConfig> for Connection {
    type SnapshotData = SnapshotFile;

    async fn append_entries(&mut self, _: Append, _: RPCOption) -> Answer {
        pending().await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Answer>, RpcError>>
    where
        S: Stream<Item = Append> + Send + Unpin + 'static,
    {
        let (requests, (answers, received)) = (input.boxed(), unbounded());
        drop(self.0.unbounded_send(Call { requests, answers }));
        async { Ok(received.boxed()) }.boxed()
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        Ok(VoteResponse::new(request.vote, None, true))
    }

    async fn full_snapshot(
        &mut self,
        _: Vote,
        _: SnapshotOf<TypeConfig, SnapshotFile>,
        _: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        pending().await
    }
}

struct Network {
    entries: Connection,
    heartbeats: Connection,
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Connection;

    async fn new_client(&mut self, _: u64, _: &PeerNode) -> Connection {
        self.entries.clone()
    }

    async fn new_heartbeat_client(&mut self, _: u64, _: &PeerNode) -> Connection {
        self.heartbeats.clone()
    }
}

/// Node 1 as the leader of term 2, in a group with node 2.
struct Leader {
    raft: Raft<TypeConfig, StateMachine>,
    /// The current stream of entries.
    call: Call,
    calls: UnboundedReceiver<Call>,
    heartbeats: UnboundedReceiver<Call>,
    _storage: (LogThread, tempfile::TempDir),
}

async fn next<T>(items: &mut (impl Stream<Item = T> + Unpin)) -> Option<T> {
    timeout(LONG, items.next()).await.unwrap()
}

impl Leader {
    /// Entry 0, from term 1, is committed and has the members. The leader's first entry is not committed.
    async fn elected() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let (log, rows) = (Disk::default().new_log(), Arc::new(MemoryState::default()));
        let storage = open_storage(directory.path(), "test", log, rows).unwrap();
        let ((entries, mut calls), (beats, heartbeats)) = (unbounded(), unbounded());
        let network = Network {
            entries: Connection(entries),
            heartbeats: Connection(beats),
        };
        let config = Arc::new(raft_config(&config(directory.path())).unwrap());
        let raft = Raft::new(1, config, network, storage.log, storage.machine);
        let raft = Box::pin(raft).await.unwrap();
        let nodes = BTreeMap::from([1, 2].map(|id| (id, PeerNode::default())));
        let members = Membership::new(vec![BTreeSet::from([1, 2])], nodes).unwrap();
        let entry = Entry {
            payload: EntryPayload::Membership(members),
            ..blank(1, 0)
        };
        commit_from_node_2(&raft, None, entry).await;
        raft.trigger().elect(false).await.unwrap();
        Self {
            raft,
            call: next(&mut calls).await.unwrap(),
            calls,
            heartbeats,
            _storage: (storage.thread, directory),
        }
    }

    /// The follower has accepted the leader's first entry, and knows that it is committed.
    async fn established() -> Self {
        let mut leader = Box::pin(Self::elected()).await;
        loop {
            let request = leader.request().await;
            leader.call.accept(&request);
            if request.leader_commit == Some(log_id(2, 1)) {
                return leader;
            }
        }
    }

    /// The next request, on this stream or a later one.
    async fn request(&mut self) -> Append {
        loop {
            if let Some(request) = next(&mut self.call.requests).await {
                return request;
            }
            self.call.answers.close_channel();
            self.call = next(&mut self.calls).await.unwrap();
        }
    }

    /// Proposes a command, and returns the request that carries it.
    async fn write(&mut self, number: u8) -> Append {
        let proposal = Proposal(encode_command(&create(number)));
        self.raft.write(proposal).await.unwrap();
        loop {
            let request = self.request().await;
            if !request.entries.is_empty() {
                return request;
            }
            self.call.accept(&request);
        }
    }

    async fn reaches(
        &self,
        time: Duration,
        state: impl Fn(&RaftMetrics<TypeConfig>) -> bool + Send,
    ) -> bool {
        let wait = self.raft.wait(Some(time));
        wait.metrics(state, "the test waits").await.is_ok()
    }
}

/// Node 2 leads in the term of `entry`, and has committed it.
async fn commit_from_node_2(
    raft: &Raft<TypeConfig, StateMachine>,
    prev_log_id: Option<LogId>,
    entry: Entry,
) {
    let request = Append {
        vote: Vote::new_committed(entry.log_id.leader_id.term, 2),
        prev_log_id,
        leader_commit: Some(entry.log_id),
        entries: vec![entry],
    };
    raft.append_entries(request).await.unwrap().unwrap();
}

#[tokio::test]
async fn an_unreachable_node_is_not_retried_in_a_busy_loop() {
    let mut leader = Leader::elected().await;
    let start = Instant::now();
    let unreachable = Unreachable::from_string("it is off");
    leader.call.answer(Err(RPCError::Unreachable(unreachable)));
    assert!(next(&mut leader.calls).await.is_some());
    assert!(start.elapsed() >= Duration::from_millis(100));
}

#[tokio::test]
async fn a_commit_of_an_earlier_term_allows_no_change_of_members() {
    let leader = Leader::elected().await;
    let change = leader.raft.change_membership(BTreeSet::from([1]), true);
    assert!(!matches!(timeout(WATCH, change).await, Ok(Ok(_))));
    let metrics = leader.raft.metrics().borrow_watched().clone();
    assert_eq!(metrics.local_committed, Some(log_id(1, 0)));
    assert_eq!(metrics.membership_config.log_id(), &Some(log_id(1, 0)));
}

#[tokio::test]
async fn a_stream_does_not_send_the_commit_index_of_a_later_term() {
    let mut leader = Leader::established().await;
    leader.write(1).await;
    assert!(leader.call.requests.next().now_or_never().is_none());
    commit_from_node_2(&leader.raft, Some(log_id(2, 1)), blank(3, 2)).await;
    let has_committed = |it: &RaftMetrics<_>| it.local_committed == Some(log_id(3, 2));
    assert!(leader.reaches(LONG, has_committed).await);
    let sent = next(&mut leader.call.requests).await;
    assert_eq!(sent.map(|request| request.leader_commit), None);
}

#[tokio::test]
async fn a_late_answer_does_not_confirm_the_leader_for_a_later_request() {
    let mut leader = Leader::established().await;
    let (first, second) = (leader.write(1).await, leader.write(2).await);
    let raft = leader.raft.clone();
    let option = LinearizerOption::from(ReadPolicy::ReadIndex).with_wait_timeout(LONG);
    let mut read = Box::pin(raft.get_read_linearizer(option));
    assert!(timeout(WATCH, &mut read).await.is_err());

    leader.call.accept(&first);
    let commit_notice = leader.request().await;
    assert_eq!(commit_notice.prev_log_id, Some(second.entries[0].log_id));
    leader.call.accept(&second);
    assert!(timeout(WATCH, &mut read).await.is_err());
    leader.call.accept(&commit_notice);
    let third = leader.write(3).await;
    leader.call.accept(&third);
    assert!(timeout(LONG, read).await.unwrap().is_ok());
}

#[tokio::test]
async fn an_answer_from_before_a_loss_of_entries_does_not_count() {
    let mut leader = Leader::established().await;
    let write = leader.write(1).await;
    let confirmed = log_id(2, 1);
    loop {
        leader.raft.trigger().heartbeat().await.unwrap();
        let mut beat = next(&mut leader.heartbeats).await.unwrap();
        let request = next(&mut beat.requests).await.unwrap();
        if request.prev_log_id == Some(confirmed) {
            let (log_id, hint) = (confirmed, None);
            beat.answer(Ok(Err(AppendError::Conflict { log_id, hint })));
            break;
        }
        beat.accept(&request);
    }
    let knows_of_loss = |it: &RaftMetrics<TypeConfig>| {
        (it.replication.as_ref()).is_some_and(|matched| matched[&2].is_none())
    };
    assert!(leader.reaches(LONG, knows_of_loss).await);

    leader.call.accept(&write);
    let commits_more = |it: &RaftMetrics<_>| it.local_committed > Some(confirmed);
    assert!(!leader.reaches(WATCH, commits_more).await);
}
