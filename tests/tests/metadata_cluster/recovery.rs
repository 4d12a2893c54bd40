//! Nodes whose definitions went back or differ, and forced recovery.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ferrymq_metadata::{ForcedRecovery, ForcedRecoveryError, RecoveryOptions, force_recovery};
use ferrymq_tests::command_line::assert_has;
use ferrymq_tests::warnings::MEMBERS_CHANGE;
use ferrymq_types::ReasonCode;

use crate::metadata_cluster::support::*;

/// Copies a stopped node's directory.
fn keep_copy(cluster: &Cluster, id: u64) -> PathBuf {
    let copy = cluster.directory(id).with_extension("copy");
    let mut cp = std::process::Command::new("cp");
    let status = cp.arg("-a").arg(cluster.directory(id)).arg(&copy).status();
    assert!(status.unwrap().success());
    copy
}

/// Without its voter's record the copy looks like the directory of an older release, so the node itself suspects nothing.
fn put_back(cluster: &Cluster, id: u64, copy: &Path, keeps_record: bool) {
    fs::remove_dir_all(cluster.directory(id)).unwrap();
    fs::rename(copy, cluster.directory(id)).unwrap();
    if !keeps_record {
        fs::remove_file(cluster.directory(id).join("voter.state")).unwrap();
    }
}

/// Waits until node `at` reports a problem of node `of` that has this text, or none if the text is `None`.
async fn reports(cluster: &Cluster, at: u64, of: u64, text: Option<&str>) {
    let mut problem = None;
    let reported = tokio::time::timeout(LONG, async {
        loop {
            let mut members = cluster.node(at).members().await.members.into_iter();
            problem = members.find(|m| m.member.id == of).unwrap().problem;
            match (&problem, text) {
                (None, None) => return,
                (Some(problem), Some(text)) if problem.contains(text) => return,
                _ => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        }
    });
    assert!(reported.await.is_ok(), "{problem:?}");
}

/// Three nodes, of which node 3 is stopped and lacks all later changes.
async fn without_third() -> Cluster {
    let mut cluster = Cluster::start(3, impatient).await;
    cluster.expect_logged(&["FMQ9511W"]);
    let done = taken(cluster.node(1), &create()).await;
    cluster.agreed(done.index).await;
    cluster.stop(3).await;
    cluster
}

/// Nodes 1 and 2 acknowledge Q1 and stop. Returns a copy of node 2 from before that.
async fn acknowledged_by_two() -> (Cluster, PathBuf) {
    let mut cluster = without_third().await;
    cluster.stop(2).await;
    let copy = keep_copy(&cluster, 2);
    cluster.restart(2).await;
    taken(cluster.node(1), &define(1)).await;
    cluster.stop(1).await;
    cluster.stop(2).await;
    (cluster, copy)
}

/// Nodes 2 and 3 must wait for node 1, which alone has Q1.
async fn waits_for_the_intact_copy(mut cluster: Cluster, cause: &str) {
    cluster.restart(2).await;
    cluster.restart(3).await;
    let refused = surely_refused(cluster.node(3), &define(2)).await;
    assert_eq!(refused.reason(), ReasonCode::NO_QUORUM);
    reports(&cluster, 3, 2, Some(cause)).await;
    reports(&cluster, 2, 2, Some("waits for node1")).await;
    cluster.restart(1).await;
    let done = taken(cluster.node(3), &define(3)).await;
    assert!(has(&*cluster.agreed(done.index).await, 1));
    reports(&cluster, 3, 2, None).await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn regression_an_older_copy_elects_no_leader_that_lacks_a_definition() {
    let (cluster, copy) = acknowledged_by_two().await;
    put_back(&cluster, 2, &copy, true);
    waits_for_the_intact_copy(cluster, "its files were copied").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn regression_a_flipped_bit_in_the_newest_record_loses_no_definition() {
    let (cluster, copy) = acknowledged_by_two().await;
    // As after a kill right behind the acknowledgement: the journal's guard and the rows do not know the record yet.
    let directory = cluster.directory(2);
    fs::copy(copy.join("log/guard.bin"), directory.join("log/guard.bin")).unwrap();
    fs::remove_dir_all(directory.join("state")).unwrap();
    fs::rename(copy.join("state"), directory.join("state")).unwrap();
    let flipped = fs::read_dir(directory.join("log")).unwrap().any(|file| {
        let path = file.unwrap().path();
        let mut bytes = fs::read(&path).unwrap();
        let found = bytes.windows(7).position(|text| text == b"queue 1");
        found.is_some_and(|at| {
            bytes[at] ^= 1;
            bytes[(at / 4096 + 1) * 4096..].fill(0);
            fs::write(&path, bytes).unwrap();
            true
        })
    });
    assert!(flipped);
    waits_for_the_intact_copy(cluster, "in recovery").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn regression_the_leader_repairs_a_node_whose_definitions_went_back() {
    let mut cluster = without_third().await;
    for (number, keeps_record) in [(1, true), (3, false)] {
        let copy = keep_copy(&cluster, 3);
        cluster.restart(3).await;
        cluster.lead_by(1).await;
        let done = taken(cluster.node(1), &define(number)).await;
        cluster.agreed(done.index).await;
        cluster.stop(3).await;
        put_back(&cluster, 3, &copy, keeps_record);
        cluster.restart(3).await;
        let done = taken(cluster.node(1), &define(number + 1)).await;
        assert!(has(&*cluster.agreed(done.index).await, number));
        reports(&cluster, 1, 3, None).await;
        cluster.stop(3).await;
    }
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn regression_a_node_that_contradicts_the_leader_never_counts() {
    let (mut cluster, copy) = acknowledged_by_two().await;
    cluster.expect_logged(&["FMQ9514E"]);
    put_back(&cluster, 2, &copy, false);
    cluster.restart(2).await;
    cluster.restart(3).await;
    // The first election may repeat the term in which node 1 applied Q1.
    cluster.lead_by(2).await;
    cluster.lead_by(3).await;
    taken(cluster.node(3), &define(2)).await;
    cluster.restart(1).await;
    reports(&cluster, 3, 1, Some("contradict the leader's log")).await;

    cluster.stop(2).await;
    cluster.stop(1).await;
    cluster.restart(1).await;
    let stopped = cluster.node(1).status().stopped.unwrap();
    assert!(stopped.contains("cluster token --replace 1"), "{stopped}");
    assert!(cluster.node(1).current().await.is_err());
    let refused = surely_refused(cluster.node(3), &define(3)).await;
    assert_eq!(refused.reason(), ReasonCode::NO_QUORUM);

    cluster.restart(2).await;
    taken(cluster.node(3), &define(4)).await;
    cluster.stop(1).await;
    cluster.join(4, "node1", 3, Some(1)).await;
    let done = taken(cluster.node(3), &define(5)).await;
    assert!(has(&*cluster.agreed(done.index).await, 2));
    cluster.end().await;
}

async fn recover(
    cluster: &Cluster,
    id: u64,
    discards_later_data: bool,
) -> Result<ForcedRecovery, ForcedRecoveryError> {
    let network = Arc::new(TlsNetwork {
        node: id,
        tls: cluster.site.tls(&name(id)),
        cut: Cut::default(),
        callers: Mutex::default(),
    });
    let mut options = RecoveryOptions::default();
    (options.is_confirmed, options.discards_later_data) = (true, discards_later_data);
    let (log, state) = open_stores(&cluster.directory(id));
    force_recovery(cluster.config(id), log, state, network, options).await
}

#[tokio::test(flavor = "multi_thread")]
async fn forced_recovery_is_refused_beside_a_majority_or_later_definitions() {
    let mut cluster = Cluster::start(5, impatient).await;
    cluster.expect_logged(MEMBERS_CHANGE);
    let done = taken(cluster.node(1), &create()).await;
    cluster.agreed(done.index).await;
    cluster.stop(1).await;
    let done = taken(cluster.node(2), &define(1)).await;
    cluster.agreed(done.index).await;
    cluster.stop(5).await;
    cluster.stop(4).await;
    let refused = recover(&cluster, 1, true).await.unwrap_err().to_string();
    assert_has(&refused, "available (node1, node2, node3)");
    cluster.stop(3).await;
    let refused = recover(&cluster, 1, false).await.unwrap_err().to_string();
    assert!(refused.contains("node2 has later definitions"), "{refused}");

    let recovered = recover(&cluster, 1, true).await.unwrap();
    let later: Vec<bool> = recovered.others.iter().map(|o| o.is_later).collect();
    assert_eq!(later, [true, false, false, false]);
    cluster.restart(1).await;
    taken(cluster.node(1), &define(2)).await;
    assert!(!has(&cluster.node(1).definitions(), 1));
    assert!(cluster.node(2).members().await.removed);
    assert!(!has(&cluster.node(2).definitions(), 2));
    cluster.end().await;
}
