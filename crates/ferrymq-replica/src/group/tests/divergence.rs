//! Replicas whose storage has gone back, or that differ from the others.

use std::fs;
use std::path::Path;
use std::process::Command;

use openraft::network::{NetVote as _, RPCOption};
use openraft::raft::VoteRequest;

use ferrymq_store::{Guard, Recovered, RowBatch, RowKey, RowStore as _, Table};
use ferrymq_store_rocksdb::{RocksOptions, RocksRows};
use ferrymq_types::{Epoch, ObjectId, Sequence};

use super::cluster::{Cluster, body, in_time};
use super::next_node;
use crate::group::network::Peer;
use crate::group::recovery::raise_term;
use crate::group::{ELECTION_TIMEOUT, Ended, Start};
use crate::storage::Checksum;
use crate::types::Vote;

fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-a").args([from, to]).status();
    assert!(copied.unwrap().success());
}

/// Commits message 4 on nodes 1 and 2 only, stops all, and puts back a copy of node 2 from before that message.
async fn with_an_older_copy_on_node_2() -> Cluster {
    let mut cluster = Cluster::of_three().await;
    cluster.put(1).await;
    cluster.converge().await;
    cluster.stop(3).await;
    cluster.stop(2).await;
    let (directory, older) = (cluster.directory(2), cluster.directory(9));
    copy(&directory, &older);
    cluster.start(2, Start::Join).await;
    cluster.put(1).await;
    let has_applied = |status: &crate::group::GroupStatus| {
        let copy = status.member(1).and_then(|member| member.copy);
        copy.is_some_and(|copy| copy.position == 4)
    };
    cluster.wait_status(1, has_applied).await;
    cluster.stop(2).await;
    cluster.stop(1).await;
    fs::remove_dir_all(&directory).unwrap();
    fs::rename(&older, &directory).unwrap();
    cluster
}

#[tokio::test]
async fn a_replica_that_went_back_elects_nobody_before_the_intact_one_returns() {
    let mut cluster = with_an_older_copy_on_node_2().await;
    for node in [2, 3] {
        cluster.start(node, Start::Join).await;
    }
    cluster
        .wait_status(3, |status| {
            let problem = status
                .member(2)
                .and_then(|member| member.problem.as_deref());
            problem.is_some_and(|problem| problem.ends_with("waits for #1"))
        })
        .await;
    let (doubtful, lagging) = (cluster.replica(2), cluster.replica(3));
    let last = doubtful
        .local()
        .store
        .last_entry()
        .max(lagging.local().store.last_entry());
    let request = VoteRequest::new(Vote::new(u64::MAX, lagging.id()), last);
    let mut network = Peer::new(lagging.local(), doubtful.id(), 2);
    let refused = network
        .vote(request, RPCOption::new(ELECTION_TIMEOUT))
        .await;
    assert!(refused.is_err(), "{refused:?}");

    cluster.start(1, Start::Join).await;
    assert_eq!(cluster.put(1).await.position, 5);
    cluster.converge().await;
}

async fn expect_divergence(cluster: &mut Cluster, node: u64, text: &str) {
    let ended = in_time(cluster.replica(node).ended()).await;
    assert!(
        matches!(&ended, Ended::Outdated(why) if why.contains(text)),
        "{ended}"
    );
    cluster.stop(node).await;
    cluster.isolate(&[node]);
    cluster.start(node, Start::Join).await;
    assert_eq!(in_time(cluster.replica(node).ended()).await, ended);
    cluster.isolate(&[]);
    cluster.restart_empty(node).await;
    cluster.put(1).await;
    cluster.converge().await;
}

#[tokio::test]
async fn a_replica_that_has_applied_what_its_leader_lacks_stops() {
    let mut cluster = with_an_older_copy_on_node_2().await;
    // Without its record the copy passes for intact, so the group loses message 4.
    let journal = cluster.directory(2).join("journal");
    fs::remove_file(journal.join(ferrymq_raft::voter::FILE_NAME)).unwrap();
    for node in [2, 3] {
        cluster.start(node, Start::Join).await;
    }
    // Beyond any term of node 1. In one of its terms, the group could write the very entries that it has lost.
    let term = cluster.replica(2).local().store.voted_term() + 1000;
    for node in [2, 3] {
        raise_term(cluster.replica(node), term).await;
    }
    cluster.acknowledged = 3;
    cluster.put(3).await;
    cluster.start(1, Start::Join).await;
    expect_divergence(&mut cluster, 1, "").await;
}

#[tokio::test]
async fn the_replica_whose_checksum_is_outvoted_stops_even_if_it_leads() {
    let mut cluster = Cluster::of_three().await;
    for is_leader in [false, true] {
        let leader = cluster.lead().await.node;
        let node = if is_leader { leader } else { next_node(leader) };
        {
            let mut checksums = cluster.replica(node).local().store.checksums();
            let latest = checksums.latest();
            let sum = latest.sum ^ 1;
            checksums.reset(latest.end, Some(Checksum { sum, ..latest }));
        }
        // A real difference begins at an entry that no comparison has confirmed yet.
        cluster.replica(node).local().agreement.retain(|_| false);
        expect_divergence(&mut cluster, node, "checksum").await;
    }
}

#[tokio::test]
async fn a_stored_row_that_differs_is_found_in_the_background() {
    let mut cluster = Cluster::of_three().await;
    cluster.replica(2).local().store.checkpoint().await.unwrap();
    cluster.stop(2).await;
    // Message 1 takes the row of message 2. All checksums and counts are right.
    let path = cluster.directory(2).join("rows");
    let state = RocksRows::for_reading(&path, RocksOptions::DEFAULTS)
        .unwrap()
        .unwrap()
        .state()
        .unwrap();
    let recovered = Recovered {
        guard: Guard {
            acknowledged: state.position,
            checkpoint: state.position,
            counts: state.counts.clone(),
        },
        last: state.position,
        epoch: Epoch::ZERO,
        cut: None,
    };
    let rows = RocksRows::open(&path, &recovered, RocksOptions::DEFAULTS).unwrap();
    let key = |sequence| RowKey::message(ObjectId::new(1), Sequence::new(sequence));
    let mut batch = RowBatch::default();
    batch.put(
        Table::Messages,
        key(1),
        rows.get(Table::Messages, &key(2)).unwrap().unwrap(),
    );
    rows.write(&batch, &state).unwrap();
    rows.flush().unwrap();
    drop(rows);
    cluster.start(2, Start::Join).await;
    expect_divergence(&mut cluster, 2, "of the table messages").await;
    let repaired = cluster
        .replica(2)
        .local()
        .store
        .reader()
        .fetch(ObjectId::new(1), Sequence::new(1));
    assert!(repaired.unwrap().unwrap().1 == body(1));
}

#[tokio::test]
async fn a_replica_in_recovery_does_not_wait_for_a_damaged_one() {
    let mut cluster = Cluster::of_three().await;
    for node in 1..=3 {
        cluster.stop(node).await;
    }
    let (directory, moved) = (cluster.directory(2), cluster.directory(9));
    fs::rename(&directory, &moved).unwrap();
    copy(&moved, &directory);
    cluster.nodes[&1].report_unusable("QM1");
    for node in [2, 3] {
        cluster.start(node, Start::Join).await;
    }
    assert_eq!(cluster.put(1).await.position, 3);
}
