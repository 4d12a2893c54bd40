//! The harness fails a test whose node logs a warning that the test has not declared.

use ferrymq_tests::cluster::{APPLICATION_CHANNEL, Nodes};
use ferrymq_tests::traffic::put_to;
use ferrymq_tests::wait::until;

async fn overfill_a_queue() -> Nodes {
    let nodes = Nodes::started(1, false).await;
    nodes.define(1, "DEFINE QLOCAL(Q) MAXDEPTH(0)").await;
    nodes.define(1, APPLICATION_CHANNEL).await;
    let put = nodes.client(1).await.put(put_to("Q", "one")).await;
    put.expect_err("the queue is full");
    // `wait_logged` would declare the line.
    until("a warning", async || nodes.logged(1).contains("FMQ9021W")).await;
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
