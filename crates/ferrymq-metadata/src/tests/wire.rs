use std::sync::Arc;
use std::time::Instant;

use ferrymq_proto::raft_v1 as wire;
use openraft::network::{NetStreamAppend as _, RPCOption, RaftNetworkFactory as _};
use openraft::raft::AppendEntriesRequest;

use super::{LONG, NoNetwork, blank, config, define, entry, log_id};
use crate::identity::Identity;
use crate::network::{APPEND_RETRY_DELAY, Network, append_to_proto};
use crate::peers::Peers;
use crate::service::append_from_proto;
use crate::types::{Entry, LogId, PeerNode, TypeConfig, vote_from_proto};
use ferrymq_proto::storage_v1 as pb;

fn request(previous: Option<LogId>, entries: Vec<Entry>) -> AppendEntriesRequest<TypeConfig> {
    AppendEntriesRequest {
        vote: vote_from_proto(&pb::RaftVote {
            term: 3,
            node_id: 2,
            committed: true,
        }),
        prev_log_id: previous,
        entries,
        leader_commit: Some(log_id(2, 4)),
    }
}

#[test]
fn entries_arrive_as_they_were_sent() {
    for (previous, entries) in [
        (None, vec![]),
        (None, vec![blank(1, 0), entry(3, 1, &define(1, "A"))]),
        (Some(log_id(2, 5)), vec![blank(2, 6), blank(3, 7)]),
    ] {
        let sent = request(previous, entries);
        let received = append_from_proto(append_to_proto(&sent)).unwrap();
        assert_eq!(received.vote, sent.vote);
        assert_eq!(received.prev_log_id, sent.prev_log_id);
        assert_eq!(received.entries, sent.entries);
        assert_eq!(received.leader_commit, sent.leader_commit);
    }
}

#[test]
fn entries_that_raft_would_stumble_over_are_refused() {
    for (previous, entries) in [
        // A hole, a repetition, a step back, an end of all indices.
        (Some(log_id(2, 5)), vec![blank(2, 7)]),
        (Some(log_id(2, 5)), vec![blank(2, 6), blank(2, 8)]),
        (Some(log_id(2, 5)), vec![blank(2, 5)]),
        (None, vec![blank(1, 1)]),
        (Some(log_id(2, u64::MAX)), vec![blank(2, 0)]),
        // A term that goes back, one after the leader's own.
        (Some(log_id(2, 5)), vec![blank(1, 6)]),
        (Some(log_id(2, 5)), vec![blank(4, 6)]),
    ] {
        let sent = append_to_proto(&request(previous, entries));
        assert!(append_from_proto(sent.clone()).is_err(), "{sent:?}");
    }
    assert!(append_from_proto(wire::StreamAppendRequest::default()).is_err());
}

#[tokio::test]
async fn an_unreachable_node_is_not_retried_in_a_busy_loop() {
    let directory = tempfile::tempdir().unwrap();
    let identity = Identity::open(&config(directory.path()), true).unwrap();
    let mut network = Network::new(
        Arc::new(Peers::new(identity, Arc::new(NoNetwork))),
        std::time::Duration::from_secs(1),
    );
    let mut connection = network.new_client(2, &PeerNode::default()).await;
    let start = Instant::now();
    let opened = connection.stream_append(futures::stream::empty(), RPCOption::new(LONG));
    assert!(opened.await.is_err());
    assert!(start.elapsed() >= APPEND_RETRY_DELAY);
}
