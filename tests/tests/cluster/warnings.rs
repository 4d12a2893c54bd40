//! The harness fails a test whose node logs a warning that the test has not declared.

use ferrymq_client::Client;
use ferrymq_tests::cluster::{Nodes, PATIENCE};
use ferrymq_tests::traffic::put_to;

async fn overfill_a_queue() -> Nodes {
    let mut nodes = Nodes::prepare(1, false).await;
    nodes.start(1);
    nodes.wait_up(1).await;
    nodes.define(1, "DEFINE QLOCAL(Q) MAXDEPTH(0)").await;
    nodes.define(1, "DEFINE CHANNEL(APP.SVRCONN) CHLTYPE(SVRCONN) REPLACE SSLCIPH(ANY_TLS12_OR_HIGHER) SSLPEER('OU=Applications,O=FerryMQ')").await;
    let client = Client::connect(&nodes.application(1)).await;
    let put = client.expect("connect").put(put_to("Q", "one")).await;
    put.expect_err("the queue is full");
    // `wait_logged` would declare the line.
    let is_logged = || std::fs::read_to_string(nodes.log(1)).is_ok_and(|l| l.contains("FMQ9021W"));
    let logged = async {
        while !is_logged() {
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    };
    let logged = tokio::time::timeout(PATIENCE, logged).await;
    logged.expect("the node logs it");
    nodes
}

#[tokio::test]
#[should_panic(expected = r#""id":"FMQ9021W""#)]
async fn an_undeclared_warning_fails_the_test() {
    overfill_a_queue().await;
}

#[tokio::test]
async fn a_declared_warning_does_not() {
    overfill_a_queue().await.expect_logged(&["FMQ9021W"]);
}
