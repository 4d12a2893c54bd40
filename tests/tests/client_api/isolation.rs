//! Consumers that prefetch: restarts and departures move no innocent message to the backout queue, B.

use ferrymq_proto::v1::{self, session_call::Call};
use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::traffic::get_from;

use crate::client_api::support::*;

async fn hundred_messages(threshold: u32) -> (Nodes, Stub) {
    let (nodes, mut stub) =
        node(&[&format!("ALTER QLOCAL(A) BOTHRESH({threshold}) BOQNAME(B)")]).await;
    assert_eq!(
        Session::open(&mut stub)
            .await
            .reasons(vec![put("A", 0); 100])
            .await,
        [0; 100]
    );
    (nodes, stub)
}

fn shown(messages: u64) -> Call {
    Call::Credit(v1::CreditCall {
        consumer: 1,
        credit: 0,
        shown: messages,
    })
}

/// A consumer that has shown its first message and settled none.
async fn busy_consumer(stub: &mut Stub) -> Session {
    let mut session = Session::open(stub).await;
    session.send(vec![consume("A", true)]);
    session.delivery().await;
    session.send(vec![shown(1)]);
    // Calls are read in order, so the report has arrived when this one is answered.
    session
        .call(Call::Inquire(v1::InquireCall::default()))
        .await;
    session
}

async fn commit_five(stub: &mut Stub, tells_shown: bool) -> Session {
    let mut session = Session::open(stub).await;
    session.send(vec![consume("A", tells_shown)]);
    for n in 1..=5 {
        let delivery = session.delivery().await.delivery;
        session.send(vec![shown(n)]);
        session.settle(delivery, v1::Settlement::Commit).await;
    }
    session
}

async fn settled_depths(nodes: &Nodes) -> [u64; 2] {
    nodes
        .wait_for(1, "DISPLAY QSTATUS(A) IPPROCS", "IPPROCS", "0")
        .await;
    [nodes.depth(1, "A").await, nodes.depth(1, "B").await]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_an_orderly_restart_moves_no_message() {
    let (mut nodes, mut stub) = hundred_messages(1).await;
    let _consumer = busy_consumer(&mut stub).await;
    nodes.terminate(1);
    start(&mut nodes).await;
    assert_eq!(settled_depths(&nodes).await, [100, 0]);
}

#[tokio::test]
async fn regression_crashes_of_the_node_move_only_the_message_that_was_delivered_alone() {
    let (mut nodes, mut stub) = hundred_messages(3).await;
    for _ in 0..3 {
        let _consumer = busy_consumer(&mut stub).await;
        nodes.kill(1);
        stub = start(&mut nodes).await;
    }
    nodes.wait_depth(1, "B", 1).await;
    assert_eq!(settled_depths(&nodes).await, [99, 1]);
    // A message that has used up its attempts may stay until a get reaches it.
    for _ in 0..99 {
        let got = stub.get(get_from("A")).await.unwrap().into_inner();
        assert_eq!(data(got).unwrap(), "x");
    }
    assert_eq!(settled_depths(&nodes).await, [0, 1]);
}

#[tokio::test]
async fn regression_an_orderly_close_counts_nothing_that_was_not_shown() {
    let (nodes, mut stub) = hundred_messages(3).await;
    commit_five(&mut stub, true).await.close().await.unwrap();
    assert_eq!(settled_depths(&nodes).await, [95, 0]);
    let sixth = stub.get(get_from("A")).await.unwrap().into_inner().result;
    let Some(v1::get_response::Result::Message(sixth)) = sixth else {
        panic!("no message")
    };
    assert_eq!(sixth.descriptor.unwrap().backout_count, 0);
}

#[tokio::test]
async fn regression_consumers_that_do_not_report_shown_messages_can_come_and_go() {
    let (nodes, mut stub) = hundred_messages(3).await;
    for instance in 1..=6 {
        let mut session = commit_five(&mut stub, false).await;
        session.send(vec![Call::Cancel(v1::CancelCall { call_id: 1 })]);
        session.close().await.unwrap();
        assert_eq!(settled_depths(&nodes).await, [100 - 5 * instance, 0]);
    }
}
