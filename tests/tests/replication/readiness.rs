//! The readiness probe of a rollout waits for a restarted node's replicas. The plain probe fails while none is active.

use std::process::Command;

use ferrymq_tests::cluster::{Nodes, private_address};
use ferrymq_tests::command_line::{assert_has, text};
use ferrymq_tests::wait::eventually;

use crate::replication::support::{Group, QUICK};

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_node_is_ready_for_a_rollout_once_its_replicas_have_been_in_sync() {
    let (nodes, metrics) = (Nodes::prepare(3, true).await, private_address());
    nodes.configure(3, "listen", &format!("metrics = '{metrics}'"));
    let mut group = Group::start_with(nodes, QUICK, Nodes::start).await;
    let probe = |query: &str| {
        let mut curl = Command::new("curl");
        curl.args(["-s", "--noproxy", "*", "-w", " %{http_code}"]);
        curl.args(["--max-time", "60"]);
        let output = curl.arg(format!("http://{metrics}/readyz{query}")).output();
        text(&output.unwrap().stdout)
    };
    let wait_for = async |query: &str, parts: &[&str]| {
        eventually(async || match probe(query) {
            answer if parts.iter().all(|part| answer.contains(part)) => Ok(()),
            answer => Err(answer),
        })
        .await;
    };
    for number in 1..=3 {
        group.kill(number);
    }
    group.restart(3);
    wait_for("?exclude=service", &["no majority", "] 200"]).await;
    wait_for("", &["no replica of QM1 is active", "] 503"]).await;
    let alone = probe("?require=replicas");
    assert_has(&alone, "not in sync since the node started: QM1");
    assert!(alone.ends_with("] 503"), "{alone}");

    group.restart(1);
    wait_for("?require=replicas", &["] 200"]).await;
    wait_for("", &["] 200"]).await;
    group.kill(1);
    wait_for("", &["no replica of QM1 is active", "] 503"]).await;
    wait_for("?require=replicas", &["no majority", "] 200"]).await;
}
