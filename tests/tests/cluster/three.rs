//! Three nodes with one set of definitions.

use ferrymq_client::{Client, wire};
use ferrymq_operations::Operations as _;
use ferrymq_tests::cluster::{APPLICATION_CHANNEL, Nodes};
use ferrymq_tests::traffic::{get_within, message_of};
use ferrymq_tests::wait::eventually;

async fn leader(nodes: &Nodes, ask: usize) -> Option<usize> {
    let client = Client::connect(&nodes.administrator(ask)).await.ok()?;
    let members = client.admin().members().await.ok()?;
    let leader = members.members.into_iter().find(|m| m.role == "leader")?;
    usize::try_from(leader.id).ok()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn inv_r1_a_definition_survives_the_loss_of_the_leader() {
    let mut nodes = Nodes::started_for_elections(3).await;
    // Said to a node that does not host the queue manager, and perhaps does not lead.
    let report = nodes
        .mqsc(3, 1, "DEFINE QLOCAL(A) MAXDEPTH(7)")
        .await
        .expect("defined");
    assert!(report.contains("AMQ8006I"), "{report}");
    let leading = eventually(async || leader(&nodes, 1).await.ok_or("no leader".into())).await;
    nodes.kill(leading);
    let rest: Vec<usize> = (1..=3).filter(|n| *n != leading).collect();
    // The rest elects a leader and takes definitions; the first answer may take an election.
    let host = rest[0];
    eventually(async || nodes.mqsc(host, host, "DEFINE QLOCAL(B) REPLACE").await).await;
    nodes.bring_up(leading).await;
    for number in 1..=3 {
        let shown = nodes
            .mqsc(number, 1, "DISPLAY QLOCAL(A) MAXDEPTH")
            .await
            .expect("displayed");
        assert!(shown.contains("MAXDEPTH(7)"), "node {number}: {shown}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn inv_r3_without_a_majority_definitions_are_refused_and_messages_flow() {
    let mut nodes = Nodes::started_for_elections(3).await;
    nodes.define(1, "DEFINE QLOCAL(A)").await;
    nodes.define(1, APPLICATION_CHANNEL).await;
    nodes.kill(2);
    nodes.kill(3);
    let refused = nodes
        .mqsc(1, 1, "DEFINE QLOCAL(B)")
        .await
        .expect_err("no majority");
    assert!(
        refused.contains("9001") || refused.contains("9002"),
        "{refused}"
    );
    let client = nodes.client(1).await;
    let message = message_of("x");
    let put = wire::PutRequest {
        queue: "A".into(),
        message: Some(message),
        ..wire::PutRequest::default()
    };
    client.put(put).await.expect("put without a majority");
    let get = get_within("A", 1000);
    let got = client.get(get).await.expect("get").expect("the message");
    assert_eq!(&got.data[..], b"x");
    // Once a majority has settled the log, the node surely refuses at once or takes the change again.
    nodes.bring_up(2).await;
    eventually(async || nodes.mqsc(1, 1, "DEFINE QLOCAL(C) REPLACE").await).await;
}
