use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use ferrymq_proto::raft_v1 as wire;
use futures::{FutureExt as _, StreamExt as _, stream};
use openraft::EntryPayload;
use openraft::network::{NetStreamAppend as _, RPCOption, RaftNetworkFactory as _};
use openraft::raft::AppendEntriesRequest;

use super::{LONG, NoNetwork, blank, config, define, entry, log_id};
use crate::append_stream::{AppendStream, Failure, append_to_proto};
use crate::config::{Connecting, Member, PeerNetwork};
use crate::identity::Identity;
use crate::network::Network;
use crate::node::service::append_from_proto;
use crate::peers::Peers;
use crate::types::{Entry, PeerNode, Proposal, TypeConfig};
use ferrymq_proto::storage_v1 as pb;
use ferrymq_raft::appended_to_proto;
use ferrymq_raft::{LogId, vote_from_proto};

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

fn matched(index: u64) -> wire::StreamAppendResponse {
    appended_to_proto::<TypeConfig>(Ok(Some(log_id(3, index))))
}

#[tokio::test]
async fn a_large_request_is_allowed_its_transfer_time() {
    let large = Entry {
        payload: EntryPayload::Normal(Proposal(vec![0; 1 << 20].into())),
        ..blank(3, 0)
    };
    let small = request(Some(log_id(3, 0)), vec![blank(3, 1)]);
    let requests = stream::iter([request(None, vec![large]), small]);
    let (mut appends, _body) = AppendStream::new(requests.boxed(), Duration::ZERO);
    let late = stream::once(tokio::time::sleep(Duration::from_millis(100)));
    let mut answers = late
        .map(|()| Ok(matched(0)))
        .chain(stream::pending())
        .boxed();
    assert!(matches!(appends.next(&mut answers).await, Some(Ok(_))));
    let unanswered = appends.next(&mut answers).await;
    assert!(matches!(unanswered, Some(Err(Failure::TimedOut))));
}

/// Counts the connections that are asked for. None opens.
#[derive(Debug, Default)]
struct CountingNetwork(AtomicUsize);

impl PeerNetwork for CountingNetwork {
    fn connect(&self, _: &Member) -> Connecting {
        self.0.fetch_add(1, Ordering::Relaxed);
        Box::pin(std::future::pending())
    }

    fn admit(&self, member: &Member, extensions: &tonic::Extensions) -> Result<(), String> {
        NoNetwork.admit(member, extensions)
    }

    fn identify(&self, extensions: &tonic::Extensions) -> Result<String, String> {
        NoNetwork.identify(extensions)
    }
}

#[tokio::test]
async fn only_the_heartbeats_to_a_voter_have_a_connection_of_their_own() {
    let directory = tempfile::tempdir().unwrap();
    let (config, counted) = (config(directory.path()), Arc::<CountingNetwork>::default());
    let peers = Peers::new(Identity::open(&config, true).unwrap(), counted.clone());
    peers.set_learners([3].into());
    let (mut network, node) = (Network::new(Arc::new(peers), &config), PeerNode::default());
    for (id, expected) in [(2, 2), (3, 1)] {
        let entries = network.new_client(id, &node).await;
        for mut client in [entries, network.new_heartbeat_client(id, &node).await] {
            let opening =
                client.stream_append(stream::iter([request(None, vec![])]), RPCOption::new(LONG));
            assert!(opening.now_or_never().is_none());
        }
        tokio::task::yield_now().await;
        assert_eq!(counted.0.swap(0, Ordering::Relaxed), expected);
    }
}
