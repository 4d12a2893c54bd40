//! The metadata of a whole cluster in one process: real TLS, real journals, real RocksDB, real sockets on this machine.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    reason = "a test stops where it fails"
)]

#[path = "metadata_cluster/log.rs"]
mod log;
#[path = "metadata_cluster/members.rs"]
mod members;
#[path = "metadata_cluster/recovery.rs"]
mod recovery;
#[path = "metadata_cluster/sites.rs"]
mod sites;
#[path = "metadata_cluster/slow_link.rs"]
mod slow_link;
#[path = "metadata_cluster/support.rs"]
mod support;

use ferrymq_metadata::conformance::{Empty, raft_storage};
use ferrymq_metadata::{InitializeError, MetadataConfig, ProposeError, Role};
use ferrymq_objects::Command;
use ferrymq_tests::command_line::assert_has;
use ferrymq_tests::warnings::MEMBERS_CHANGE;
use ferrymq_types::ReasonCode;

use support::*;

#[tokio::test(flavor = "multi_thread")]
async fn openraft_finds_its_storage_right_on_journal_and_rocksdb() {
    let run = raft_storage(|| {
        let guard = tempfile::tempdir().unwrap();
        let (log, state) = open_stores(guard.path());
        Empty {
            log,
            state,
            directory: guard.path().to_owned(),
            guard,
        }
    });
    run.await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn inv_r1_a_definition_made_anywhere_is_seen_everywhere_and_survives_the_leader() {
    let mut cluster = Cluster::start(3, as_configured).await;
    let leader = cluster.has_leader(1).await;
    let follower = (1..=3).find(|id| *id != leader).unwrap();
    cluster.node(follower).propose(&create()).await.unwrap();
    for id in 1..=3 {
        let done = cluster
            .node(id)
            .propose(&define(u32::try_from(id).unwrap()))
            .await
            .unwrap();
        // Who proposed sees it at once, and so does a current read anywhere.
        assert!(has(
            &cluster.node(id).definitions(),
            u32::try_from(id).unwrap()
        ));
        for other in 1..=3 {
            let current = cluster.node(other).current().await.unwrap();
            assert!(current.applied_index >= done.index);
        }
    }

    cluster.stop(leader).await;
    let left: Vec<u64> = cluster.nodes.keys().copied().collect();
    let fourth = cluster.node(follower).propose(&define(4)).await.unwrap();
    let next = cluster.leader_of(&left).await;
    assert_ne!(next, leader);
    cluster.agreed(fourth.index).await;

    cluster.restart(leader).await;
    let fifth = cluster.node(follower).propose(&define(5)).await.unwrap();
    let agreed = cluster.agreed(fifth.index).await;
    assert!((1..=5).all(|n| has(&agreed, n)));
    cluster.end().await;
}

/// A script of definitions is one wait, and means what its commands mean one by one.
#[tokio::test(flavor = "multi_thread")]
async fn inv_i2_commands_proposed_together_are_applied_in_their_order_and_once() {
    let cluster = Cluster::start(3, as_configured).await;
    let leader = cluster.has_leader(1).await;
    let follower = (1..=3).find(|id| *id != leader).unwrap();
    cluster.node(leader).propose(&create()).await.unwrap();
    for (node, first) in [(leader, 10), (follower, 20)] {
        let node = cluster.node(node);
        let mut commands: Vec<Command> = (first..first + 5).map(define).collect();
        // The same queue again, under a request of its own: it is there by then.
        commands.push(Command {
            request: [u8::try_from(first).unwrap(); 16],
            ..define(first)
        });
        let answers = node.propose_all(&commands).await;
        let indexes: Vec<u64> = answers.iter().flatten().map(|c| c.index).collect();
        assert_eq!(indexes.len(), 5, "{answers:?}");
        assert!(indexes.is_sorted(), "{answers:?}");
        let last = answers.last().unwrap();
        assert!(matches!(last, Err(ProposeError::Refused(_))), "{answers:?}");
        assert!((first..first + 5).all(|number| has(&node.definitions(), number)));
        assert_eq!(node.propose_all(&commands).await, answers, "once");
    }
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn inv_i2_the_same_request_from_three_nodes_takes_effect_once() {
    let cluster = Cluster::start(3, as_configured).await;
    cluster.node(1).propose(&create()).await.unwrap();
    let command = define(1);
    let (one, two, three) = tokio::join!(
        cluster.node(1).propose(&command),
        cluster.node(2).propose(&command),
        cluster.node(3).propose(&command),
    );
    let one = one.unwrap();
    assert_eq!(two.unwrap(), one);
    assert_eq!(three.unwrap(), one);
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_enables_the_newest_commands_while_a_node_is_down() {
    let Cold {
        mut cluster,
        listeners,
    } = Cluster::cold(3, as_configured);
    let mut listeners = listeners.into_iter();
    for id in [1, 2] {
        cluster.run(id, listeners.next().unwrap()).await;
    }
    assert_eq!(cluster.node(1).bootstrap().await, Ok(true));
    cluster.is_upgraded(2).await;
    cluster.run(3, listeners.next().unwrap()).await;
    cluster.is_upgraded(3).await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn inv_r3_without_a_majority_changes_are_refused_with_9001_and_reads_go_on() {
    let mut cluster = Cluster::start(3, impatient).await;
    taken(cluster.node(1), &create()).await;
    let index = taken(cluster.node(1), &define(1)).await.index;
    let before = cluster.agreed(index).await;
    let leader = cluster.has_leader(1).await;
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    // Once the leader is left alone, once a follower.
    for alone in [leader, others[0]] {
        for id in (1..=3).filter(|id| *id != alone) {
            cluster.stop(id).await;
        }
        let node = cluster.node(alone);
        let refused = surely_refused(node, &define(2)).await;
        assert_eq!(refused.reason(), ReasonCode::NO_QUORUM, "{refused}");
        assert!(has(&node.definitions(), 1));
        assert_eq!(
            node.current().await.unwrap_err().reason(),
            ReasonCode::NO_QUORUM
        );
        let status = node.members().await;
        assert!(!status.has_quorum);
        assert_eq!(status.members.iter().filter(|m| m.reachable).count(), 1);
        for id in (1..=3).filter(|id| *id != alone) {
            cluster.restart(id).await;
        }
        cluster.leader_of(&[1, 2, 3]).await;
        // Back again by itself.
        let number = 2 + u32::try_from(alone).unwrap();
        let again = taken(cluster.node(alone), &define(number)).await;
        assert!(has(&*cluster.agreed(again.index).await, 1));
    }
    assert!(has(&before, 1));
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn inv_r5_a_leader_that_was_cut_off_serves_nothing_as_leader_and_follows_when_it_is_back() {
    let cluster = Cluster::start(3, impatient).await;
    taken(cluster.node(1), &create()).await;
    let old = cluster.has_leader(1).await;
    let rest: Vec<u64> = (1..=3).filter(|id| *id != old).collect();
    cluster.isolate(old, true);
    cluster.leader_of(&rest).await;
    let new = taken(cluster.node(rest[0]), &define(1)).await;

    assert!(cluster.node(old).current().await.is_err());
    let refused = cluster.node(old).propose(&define(2)).await.unwrap_err();
    assert!(
        matches!(
            refused,
            ProposeError::NoQuorum(_) | ProposeError::InDoubt(_)
        ),
        "{refused}"
    );
    assert!(!has(&cluster.node(old).definitions(), 1));

    cluster.isolate(old, false);
    let agreed = cluster.agreed(new.index).await;
    assert!(has(&agreed, 1));
    cluster
        .node(old)
        .wait_status(LONG, |s| s.role == Role::Follower)
        .await
        .unwrap();
    cluster.end().await;
}

fn small_log(config: &mut MetadataConfig) {
    config.snapshot_every = 20;
    config.entries_kept = 2;
}

#[tokio::test(flavor = "multi_thread")]
async fn inv_r6_a_node_that_lags_behind_the_log_gets_a_snapshot() {
    let mut cluster = Cluster::start(3, small_log).await;
    cluster.node(1).propose(&create()).await.unwrap();
    let leader = cluster.has_leader(1).await;
    let late = (1..=3).find(|id| *id != leader).unwrap();
    let had = cluster.node(late).status().last_index.unwrap();
    cluster.stop(late).await;
    let mut last = 0;
    for number in 1..=100 {
        last = cluster
            .node(leader)
            .propose(&define(number))
            .await
            .unwrap()
            .index;
    }
    let purged = |s: &ferrymq_metadata::ClusterStatus| s.purged_index > Some(had + 1);
    cluster
        .node(leader)
        .wait_status(LONG, purged)
        .await
        .unwrap();

    cluster.restart(late).await;
    let agreed = cluster.agreed(last).await;
    assert!((1..=100).all(|n| has(&agreed, n)));
    // It has no entry from where it stopped: those came as a snapshot.
    let status = cluster.node(late).wait_status(LONG, purged).await.unwrap();
    assert!(status.snapshot_index > Some(had + 1));

    // Everything is there after a restart of all, and goes on.
    for id in 1..=3 {
        cluster.stop(id).await;
    }
    for id in 1..=3 {
        cluster.restart(id).await;
        assert_eq!(cluster.node(id).definitions().applied_index, last);
    }
    cluster.leader_of(&[1, 2, 3]).await;
    let more = cluster.node(late).propose(&define(101)).await.unwrap();
    assert!(has(&*cluster.agreed(more.index).await, 101));
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn inv_r4_an_emptied_data_directory_under_an_old_id_is_refused() {
    let mut cluster = Cluster::start(3, impatient).await;
    cluster.expect_logged(MEMBERS_CHANGE);
    let done = taken(cluster.node(1), &create()).await;
    cluster.agreed(done.index).await;
    cluster.stop(1).await;
    std::fs::remove_dir_all(cluster.directory(1)).unwrap();
    cluster.leader_of(&[2, 3]).await;

    // Node 1 is the one that would make a cluster.
    cluster.restart(1).await;
    let refused = cluster.node(1).bootstrap().await.unwrap_err();
    let InitializeError::DirectoryLost { node: 1, .. } = refused else {
        panic!("{refused}");
    };
    assert!(refused.to_string().contains("never used"), "{refused}");

    // It neither confirms nor votes: with one of the others gone there is no majority.
    let leader = cluster.leader_of(&[2, 3]).await;
    cluster.stop(5 - leader).await;
    let refused = surely_refused(cluster.node(leader), &define(1)).await;
    assert_eq!(refused.reason(), ReasonCode::NO_QUORUM);
    assert_eq!(cluster.node(1).definitions().applied_index, 0);
    let status = cluster.node(leader).members().await;
    let first = status.members.iter().find(|m| m.member.id == 1).unwrap();
    let problem = first.problem.as_deref().unwrap();
    assert_has(&problem, "has changed; restore the original");
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_of_another_cluster_or_with_anothers_certificate_is_refused() {
    let Cold {
        mut cluster,
        listeners,
    } = Cluster::cold(3, impatient);
    cluster.expect_logged(MEMBERS_CHANGE);
    cluster.expect_logged(&["FMQ9420W"]);
    let mut listeners = listeners.into_iter();
    cluster.run(1, listeners.next().unwrap()).await;
    cluster.run(2, listeners.next().unwrap()).await;
    let mut stranger = cluster.config(3);
    stranger.cluster = "reef".to_owned();
    cluster
        .run_as(3, listeners.next().unwrap(), stranger, "node3")
        .await;
    assert_eq!(cluster.node(1).bootstrap().await, Ok(true));
    cluster.leader_of(&[1, 2]).await;
    taken(cluster.node(2), &create()).await;
    let problem = problem_of_third(&cluster).await;
    assert!(problem.contains("not authorised"), "{problem}");
    assert_eq!(cluster.node(3).status().last_index, None);
    let answer = cluster.node(3).bootstrap().await;
    assert_eq!(answer, Ok(false));

    // The right cluster, but node 2's certificate.
    cluster.stop(3).await;
    std::fs::remove_dir_all(cluster.directory(3)).unwrap();
    let (listener, config) = (cluster.rebind(3, "node2"), cluster.config(3));
    cluster.run_as(3, listener, config, "node2").await;
    let problem = problem_of_third(&cluster).await;
    assert!(problem.contains("CN"), "{problem}");
    assert_eq!(cluster.node(3).status().last_index, None);
    cluster.stop(3).await;

    // As it should be.
    cluster.restart(3).await;
    let done = taken(cluster.node(1), &define(1)).await;
    assert!(has(&*cluster.agreed(done.index).await, 1));
    cluster.end().await;
}

/// A follower sends no heartbeats, so it still has its connection to the node's last run.
#[tokio::test(flavor = "multi_thread")]
async fn regression_a_follower_reaches_a_restarted_node_at_the_first_attempt() {
    let mut cluster = Cluster::start(3, impatient).await;
    let leader = cluster.leader_of(&[1, 2, 3]).await;
    let (asking, restarted) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    for _ in 0..3 {
        let members = cluster.node(asking).members().await.members;
        assert!(members.iter().all(|it| it.reachable), "{members:#?}");
        cluster.stop(restarted).await;
        cluster.restart(restarted).await;
    }
    cluster.end().await;
}

async fn problem_of_third(cluster: &Cluster) -> String {
    let status = cluster.node(1).members().await;
    let third = status
        .members
        .into_iter()
        .find(|m| m.member.id == 3)
        .unwrap();
    assert!(!third.reachable);
    third.problem.unwrap()
}
