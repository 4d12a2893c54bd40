//! Members that are away, lose their disk, or leave.

use std::fs;

use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::check;
use ferrymq_tests::traffic::{drain, put_to};
use ferrymq_tests::wait::until;
use ferrymq_tests::warnings::MEMBERS_CHANGE;
use ferrymq_types::ReasonCode;

use crate::machine::support::{http, put_all};

/// Three nodes, and a channel from `QM1` to `QM3`.
async fn three() -> Nodes {
    let mut nodes = Nodes::prepare(3, true).await.with_elections();
    for number in 1..=3 {
        nodes.configure(number, "listen", "metrics = '127.0.0.1:0'");
    }
    nodes.start_all().await;
    nodes.link(1, 3).await;
    nodes
}

fn monitor(nodes: &Nodes, number: usize, path: &str) -> (u16, String) {
    let log = nodes.logged(number);
    let address = log
        .lines()
        .rev()
        .find_map(|line| line.strip_prefix("metrics are on "));
    http(address.expect("an address"), path)
}

/// Runs a command line that must succeed; returns stdout and stderr.
#[track_caller]
fn run(nodes: &Nodes, on: usize, line: &str) -> String {
    let (out, err) = check(&nodes.run_line(on, line), 0);
    out + &err
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_new_cluster_accepts_the_newest_commands_before_its_last_node_has_started() {
    let newest = "SET CHLAUTH(X) TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS) CUSTOM('a(b)')";
    let mut nodes = Nodes::prepare(3, true).await.with_elections();
    nodes.start(2);
    nodes.bring_up(1).await;
    nodes.wait_up(2).await;
    nodes.mqsc(1, 1, newest).await.unwrap();
    // Nobody knows how much of the log the third node has.
    let members = run(&nodes, 2, "cluster members");
    let third = members.lines().find(|row| row.starts_with("3\t"));
    let matched = third.and_then(|row| row.split('\t').nth(4));
    assert_eq!(matched, Some("-"), "{members}");

    nodes.bring_up(3).await;
    nodes.mqsc(3, 3, newest).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_missing_member_is_a_metric_and_its_return_ends_the_retry_wait() {
    let mut nodes = three().await;
    nodes
        .define(1, "ALTER CHANNEL(QM1.TO.QM3) CHLTYPE(SDR) SHORTTMR(1200)")
        .await;
    let sender = nodes.client(1).await;
    put_all(&sender, "OUT.3", 0..1, 10).await;
    nodes.wait_depth(1, "QM3", 0).await;
    nodes.terminate(3);
    put_all(&sender, "OUT.3", 1..2, 10).await;
    nodes
        .wait_for(1, "DISPLAY CHSTATUS(QM1.TO.QM3)", "STATUS", "RETRYING")
        .await;
    let is_cut = |line: &str| line.contains("QM1.TO.QM3") && line.contains("close_notify");
    assert!(
        !nodes.logged(1).lines().any(is_cut),
        "a clean stop closes channels in order"
    );
    for number in [1, 2] {
        until("n3 is missing", async || {
            monitor(&nodes, number, "/metrics?family=cluster_member_up")
                .1
                .contains("member=\"n3\"} 0")
        })
        .await;
    }
    nodes.bring_up(3).await;
    nodes.wait_depth(3, "IN", 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_lost_disk_is_replaced_from_a_backup() {
    let mut nodes = three().await;
    nodes.expect_logged(MEMBERS_CHANGE);
    put_all(&nodes.client(3).await, "IN", 0..3, 10).await;
    run(&nodes, 3, "backup create backup");
    let (join, restore) = (
        "cluster join --config n3.toml --token-file n3.token",
        "backup restore backup data3",
    );
    nodes.kill(3);
    fs::remove_dir_all(nodes.data(3)).unwrap();
    nodes.start(3);
    assert!(!nodes.wait_ended(3).success());
    assert!(nodes.logged(3).contains("cluster token --replace 3"));
    // A node that is slow to answer counts as missing too.
    until("only n3 is missing", async || {
        let (health, _) = check(&nodes.run(1, &["cluster", "health"]), 1);
        health.contains("2 of 3 voting nodes")
    })
    .await;
    for steps in [[join, restore], [restore, join]] {
        nodes.lose_disk(3);
        run(&nodes, 1, "cluster token --replace n3 --out n3.token");
        for step in steps {
            run(&nodes, 1, step);
        }
        fs::remove_file(nodes.data(3).with_file_name("n3.token")).unwrap();
        nodes.bring_up(3).await;
        assert_eq!(drain(&nodes.client(3).await, "IN").await, [0, 1, 2]);
        nodes.kill(3);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_whole_cluster_is_restored_with_its_definitions() {
    let mut nodes = three().await;
    nodes.expect_logged(MEMBERS_CHANGE);
    put_all(&nodes.client(3).await, "IN", 0..3, 10).await;
    for n in 1..=3 {
        run(&nodes, n, &format!("backup create backup{n}"));
    }
    for n in 1..=3 {
        nodes.kill(n);
        fs::remove_dir_all(nodes.data(n)).unwrap();
        run(
            &nodes,
            n,
            &format!("backup restore backup{n} data{n} --definitions"),
        );
    }
    nodes.start_all().await;
    nodes.define(2, "DEFINE QLOCAL(NEW)").await;
    assert_eq!(drain(&nodes.client(3).await, "IN").await, [0, 1, 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_removed_node_refuses_new_messages_and_can_be_drained() {
    let mut nodes = three().await;
    nodes.expect_logged(MEMBERS_CHANGE);
    let sender = nodes.client(1).await;
    put_all(&sender, "OUT.3", 0..3, 10).await;
    nodes.wait_depth(1, "QM3", 0).await;
    let said = run(&nodes, 1, "cluster leave n3 --yes");
    assert!(said.contains("QM3 holds messages: 3 on IN"), "{said}");
    until("n3 knows", async || {
        nodes.data(3).join("metadata/removed").exists()
    })
    .await;
    assert_eq!(monitor(&nodes, 3, "/readyz").0, 503);
    put_all(&sender, "OUT.3", 3..4, 10).await;
    nodes
        .wait_for(1, "DISPLAY CHSTATUS(QM1.TO.QM3)", "STATUS", "RETRYING")
        .await;
    // First with the cluster there to tell it, then alone.
    for killed in [&[3][..], &[1, 2, 3]] {
        killed.iter().for_each(|n| nodes.kill(*n));
        nodes.bring_up(3).await;
        let refused = nodes
            .client(3)
            .await
            .put(put_to("IN", "new"))
            .await
            .unwrap_err();
        assert_eq!(refused.reason(), ReasonCode::PUT_INHIBITED);
    }
    assert_eq!(drain(&nodes.client(3).await, "IN").await, [0, 1, 2]);
}
