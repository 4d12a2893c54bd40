//! Groups of replicas in one process. On a busy machine an election can happen at any time.

mod cluster;
mod divergence;

use std::process::Command;

use openraft::LogIdOptionExt as _;

use ferrymq_types::BodyId;

use crate::group::{Ended, Event, ReplicaError, Start, Survey};
use cluster::{Cluster, body, in_time};

fn next_node(node: u64) -> u64 {
    node % 3 + 1
}

#[tokio::test]
async fn commits_survive_the_loss_of_the_leader_and_a_restart_of_all() {
    let mut cluster = Cluster::of_three().await;
    let first = cluster.put(10).await;
    cluster.stop(first.node).await;
    assert!(cluster.put(10).await.epoch > first.epoch);
    cluster.start(first.node, Start::Join).await;
    cluster.converge().await;
    for node in 1..=3 {
        cluster.stop(node).await;
    }
    for node in 1..=3 {
        cluster.start(node, Start::Found).await;
    }
    assert_eq!(cluster.put(1).await.position, 23);
    cluster.converge().await;
}

#[tokio::test]
async fn five_replicas_commit_without_two_but_not_without_three() {
    let mut cluster = Cluster::of(5).await;
    let leader = cluster.put(2).await.node;
    let lost = [leader, leader % 5 + 1];
    for node in lost {
        cluster.stop(node).await;
    }
    let mut active = cluster.put(2).await;
    assert_eq!(cluster.acknowledged, 6);

    let mut followers = (1..=5).filter(|node| *node != active.node && !lost.contains(node));
    let (third, remaining) = (followers.next().unwrap(), followers.next().unwrap());
    cluster.stop(third).await;
    active.submit();
    active.proposer.prove();
    let event = active.event().await;
    assert!(matches!(event, Event::Deposed(_)), "{event:?}");
    for node in [active.node, remaining] {
        cluster.wait_status(node, |status| !status.quorum).await;
    }

    // A replica that missed commits completes the majority. The unacknowledged message may have survived.
    cluster.start(leader, Start::Join).await;
    assert!(matches!(cluster.put(1).await.position, 7 | 8));
}

#[tokio::test]
async fn an_isolated_leader_neither_commits_nor_proves() {
    let mut cluster = Cluster::of_three().await;
    let mut old = in_time(async {
        loop {
            let mut active = cluster.lead().await;
            let ticket = active.proposer.prove();
            if active.event().await == Event::Proved(ticket) {
                return active;
            }
        }
    })
    .await;
    cluster.isolate(&[old.node]);
    old.submit();
    old.proposer.prove();
    let event = old.event().await;
    assert!(matches!(event, Event::Deposed(_)), "{event:?}");
    cluster.wait_status(old.node, |status| !status.quorum).await;
    assert_eq!(cluster.lead().await.position, 2);
    cluster.put(3).await;
    cluster.isolate(&[]);
    cluster.converge().await;
}

#[tokio::test]
async fn a_transfer_deposes_the_leader_and_skips_a_replica_that_is_stopping() {
    let cluster = Cluster::of_three().await;
    in_time(async {
        loop {
            let mut old = cluster.lead().await;
            let stopping = next_node(old.node);
            cluster.replica(stopping).set_electable(false);
            let refused = cluster.replica(old.node).transfer(Some(stopping)).await;
            assert!(matches!(
                refused,
                Err(ReplicaError::NoSuccessor | ReplicaError::NotLeader)
            ));
            if cluster.replica(old.node).transfer(None).await == Ok(next_node(stopping)) {
                assert!(matches!(old.event().await, Event::Deposed(_)));
                return;
            }
            cluster.replica(stopping).set_electable(true);
        }
    })
    .await;
    assert_eq!(cluster.lead().await.position, 2);
}

#[tokio::test]
async fn a_leader_whose_handover_fails_stands_again() {
    let mut cluster = Cluster::of_three().await;
    let mut old = cluster.lead().await;
    for node in 1..=3 {
        cluster.replica(node).set_electable(node == old.node);
    }
    let nobody = 0;
    let trigger = cluster.replica(old.node).raft().trigger();
    trigger.transfer_leader(nobody).await.unwrap();
    assert!(matches!(old.event().await, Event::Deposed(_)));
    assert!(cluster.put(1).await.epoch > old.epoch);
}

#[tokio::test]
async fn a_stalled_follower_does_not_hold_the_log_and_catches_up_under_load() {
    let mut cluster = Cluster::of_three().await;
    let stalled = next_node(cluster.lead().await.node);
    cluster.isolate(&[stalled]);
    // More than the journal holds.
    let leader = cluster.put(450).await.node;
    let last = cluster.replica(stalled).metrics().last_log_index;
    assert!(
        *cluster
            .replica(leader)
            .local()
            .store
            .watch_purged()
            .borrow()
            > last
    );
    cluster.isolate(&[]);
    in_time(async {
        while cluster.replica(stalled).metrics().last_applied.index() < Some(450) {
            cluster.put(10).await;
        }
    })
    .await;
    cluster.converge().await;
}

#[tokio::test]
async fn an_empty_store_does_not_vote_in_place_of_the_lost_one() {
    let mut cluster = Cluster::of_three().await;
    let lost = cluster.replica(1).id();
    cluster.stop(2).await;
    cluster.stop(3).await;
    cluster.restart_empty(1).await;
    cluster.start(3, Start::Join).await;
    let mut network = super::network::Peer::new(cluster.replica(3).local(), lost, 1);
    let vote = crate::types::Vote::new(u64::MAX, cluster.replica(3).id());
    let request = openraft::raft::VoteRequest::new(vote, None);
    let option = openraft::network::RPCOption::new(crate::group::ELECTION_TIMEOUT);
    let refused = openraft::network::NetVote::vote(&mut network, request, option).await;
    assert!(refused.is_err(), "{refused:?}");
    cluster.start(2, Start::Join).await;
    cluster.converge().await;
    assert_ne!(cluster.replica(1).id(), lost);
}

#[tokio::test]
async fn the_leader_is_replaced_by_another_node() {
    let mut cluster = Cluster::of_three().await;
    let old = cluster.put(3).await.node;
    cluster.set_wanted(&[next_node(old), next_node(next_node(old)), 4]);
    cluster.start(4, Start::Join).await;
    assert_eq!(in_time(cluster.replica(old).ended()).await, Ended::Removed);
    cluster.put(1).await;
    cluster.converge().await;
    let replica = cluster.replica(4);
    assert!(replica.fetch_body(BodyId::new(3)).await == Some(body(3)));
    assert_eq!(replica.fetch_body(BodyId::new(99)).await, None);
}

#[tokio::test]
async fn regression_a_proof_ends_when_the_leader_becomes_the_only_voter() {
    let mut cluster = Cluster::of_three().await;
    let mut active = cluster.put(1).await;
    cluster.set_wanted(&[active.node]);
    let mut is_alone = false;
    while !is_alone {
        let membership = cluster.replica(active.node).metrics().membership_config;
        is_alone = membership.voter_ids().count() == 1;
        let ticket = active.proposer.prove();
        if active.event().await != Event::Proved(ticket) {
            active = cluster.lead().await;
        }
    }
}

#[tokio::test]
async fn every_replica_learns_of_damage_on_a_follower() {
    let cluster = Cluster::of_three().await;
    let damaged = next_node(cluster.lead().await.node);
    cluster
        .replica(damaged)
        .local()
        .store
        .report_damage("a flipped bit".to_owned());
    for node in 1..=3 {
        cluster
            .wait_status(node, |status| {
                status
                    .member(damaged)
                    .and_then(|member| member.problem.as_deref())
                    == Some("a flipped bit")
            })
            .await;
    }
}

#[tokio::test]
async fn an_older_copy_of_a_store_is_detected() {
    let mut cluster = Cluster::of_three().await;
    in_time(async {
        loop {
            let leader = cluster.lead().await.node;
            let node = next_node(leader);
            let (directory, copy) = (cluster.directory(node), cluster.directory(9));
            cluster.stop(node).await;
            let copied = Command::new("cp")
                .arg("-a")
                .args([&directory, &copy])
                .status();
            assert!(copied.unwrap().success());
            cluster.start(node, Start::Join).await;
            let mut active = cluster.put(1).await;
            cluster.converge().await;
            cluster.stop(node).await;
            std::fs::remove_dir_all(&directory).unwrap();
            std::fs::rename(&copy, &directory).unwrap();
            cluster.start(node, Start::Join).await;
            tokio::select! {
                ended = cluster.replica(node).ended() => {
                    assert!(matches!(ended, Ended::Outdated(_)), "{ended}");
                    return cluster.restart_empty(node).await;
                }
                // Only the leader that received the acknowledgement can tell.
                _ = active.event() => {}
            }
            cluster.restart_empty(node).await;
            cluster.converge().await;
        }
    })
    .await;
    cluster.converge().await;
}

#[tokio::test]
async fn a_forced_recovery_supersedes_the_old_replicas() {
    let mut cluster = Cluster::of_three().await;
    for node in 1..=3 {
        cluster.stop(node).await;
    }
    cluster.start(2, Start::Force).await;
    assert!(cluster.put(3).await.epoch > 1_000_000);
    for node in [1, 3] {
        cluster.start(node, Start::Join).await;
        let ended = in_time(cluster.replica(node).ended()).await;
        assert!(matches!(ended, Ended::Outdated(_)), "{ended}");
        cluster.restart_empty(node).await;
    }
    cluster.converge().await;
}

#[tokio::test]
async fn a_survey_reports_no_group_only_if_all_nodes_answer() {
    async fn answer(cluster: &Cluster, nodes: &[u64]) -> Survey {
        loop {
            match cluster.nodes[&1].survey("QM1", nodes).await {
                Survey::Unknown(_) => {}
                known => return known,
            }
        }
    }

    let mut cluster = Cluster::new();
    cluster.start(2, Start::Join).await;
    let survey = cluster.nodes[&1].survey("QM1", &[1, 2, 3]).await;
    assert!(matches!(survey, Survey::Unknown(_)), "{survey:?}");
    assert_eq!(in_time(answer(&cluster, &[1, 2])).await, Survey::NoGroup);
    cluster.start(3, Start::Found).await;
    assert_eq!(
        in_time(answer(&cluster, &[1, 2, 3, 4])).await,
        Survey::Exists
    );
}

#[tokio::test]
async fn a_follower_receives_an_entry_that_takes_longer_than_the_stall_limit() {
    let mut cluster = Cluster::of_three().await;
    let leader = cluster.put(1).await.node;
    cluster.converge().await;
    cluster.slow.send_replace(Some(next_node(leader)));
    cluster.put(1).await;
    cluster.converge().await;
}

#[tokio::test]
async fn regression_a_node_without_a_replica_reaches_a_restarted_node_at_once() {
    // Node 4 takes no batches.
    for node in [2, 4] {
        let mut cluster = Cluster::new();
        cluster.start(node, Start::Found).await;
        for round in 0..3 {
            let status = cluster.nodes[&5].status_of("QM1", &[node]).await;
            assert!(status.is_some(), "node {node}, round {round}");
            cluster.drop_connections().await;
        }
    }
}
