//! Messaging with default client settings, on nodes without TLS.

use ferrymq_tests::amqp::{Endpoint, Library, StockClient};
use ferrymq_tests::cluster::Nodes;

/// `count` running nodes with AMQP listeners, and these lines in `[sessions]`.
async fn start(count: usize, sessions: &str) -> Nodes {
    let mut nodes = Nodes::prepare_plain(count).await;
    // Some cases fill a queue, or use a client id twice.
    nodes.expect_logged(&["FMQ9021W", "has the client id"]);
    for number in nodes.numbers() {
        nodes.listen_amqp(number);
        nodes.configure(number, "sessions", sessions);
    }
    nodes.start_all().await;
    nodes
}

/// Runs cases on QM1, which has a channel to QM2 and one back. `OUT` leads to `IN` on QM2, and `ROUND.TRIP` through QM2 to `BACK`.
async fn run_with_channels(library: Library, cases: &[&str]) -> Option<Nodes> {
    let client = StockClient::find(library)?;
    let nodes = start(2, "").await;
    for (from, to) in [(1, 2), (2, 1)] {
        let channel = format!("CHANNEL(QM{from}.TO.QM{to})");
        let address = nodes.connection_name(to);
        let receiver = format!("DEFINE {channel} CHLTYPE(RCVR)");
        nodes.define(to, &receiver).await;
        for command in [
            format!("DEFINE QLOCAL(QM{to}) USAGE(XMITQ)"),
            format!("DEFINE {channel} CHLTYPE(SDR) CONNAME('{address}') XMITQ(QM{to})"),
            format!("START {channel}"),
        ] {
            nodes.define(from, &command).await;
        }
    }
    for (number, queue) in [
        (1, "QREMOTE(OUT) RNAME(IN) RQMNAME(QM2)"),
        (2, "QLOCAL(IN)"),
        (1, "QREMOTE(ROUND.TRIP) RNAME(TURN) RQMNAME(QM2)"),
        (2, "QREMOTE(TURN) RNAME(BACK) RQMNAME(QM1)"),
        (1, "QLOCAL(BACK)"),
    ] {
        nodes.define(number, &format!("DEFINE {queue}")).await;
    }
    let mut endpoint = Endpoint::of(&nodes, 1);
    let second = Endpoint::of(&nodes, 2).url.into();
    endpoint.environment.push(("QM2_AMQP_URL", second));
    client.run_cases(&endpoint, cases);
    Some(nodes)
}

/// Runs cases on one node.
async fn run(library: Library, cases: &[&str]) {
    if let Some(client) = StockClient::find(library) {
        let nodes = start(1, "").await;
        client.run_cases(&Endpoint::of(&nodes, 1), cases);
    }
}

#[tokio::test]
async fn jms_uses_queues_topics_and_temporary_destinations() {
    let cases = ["Queues", "Topics", "Connections", "LastingLinks"];
    run(Library::Jms, &cases).await;
}

#[tokio::test]
async fn the_queue_manager_decides_on_redelivery_to_jms() {
    let cases = [
        "Transactions",
        "Acknowledgements",
        "Redelivery",
        "DeadLetterListeners",
        "Groups",
        "Reconnects",
    ];
    run(Library::Jms, &cases).await;
}

#[tokio::test]
async fn a_jms_message_is_the_same_everywhere() {
    let cases = [
        "Messages",
        "DeadLetterFacts",
        "NativeInterfaces",
        "OtherBrokers",
        "RemoteQueues",
    ];
    if let Some(nodes) = run_with_channels(Library::Jms, &cases).await {
        nodes.expect_logged(&["FMQ9447W"]);
        for warning in [
            "_AMQ_LVQ_NAME",
            "this is one topic",
            "only another broker sets",
        ] {
            nodes.wait_logged(1, warning).await;
        }
    }
}

#[tokio::test]
async fn javax_jms_uses_transactions_and_temporary_destinations() {
    run(Library::JavaxJms, &["Transactions", "Connections"]).await;
}

#[tokio::test]
async fn regression_a_jms_connection_may_be_used_long_after_it_was_created() {
    if let Some(jms) = StockClient::find(Library::Jms) {
        let nodes = start(1, "").await;
        nodes.expect_logged(&["the handshake was not completed in time"]);
        jms.run_cases(&Endpoint::of(&nodes, 1), &["LateFirstUse"]);
    }
}

#[tokio::test]
async fn proton_settles_deliveries_and_gets_every_section_back() {
    let cases = [
        "test_jms_drains.py",
        "test_links.py",
        "test_outcomes.py",
        "test_protocol.py",
        "test_sections.py",
    ];
    if let Some(nodes) = run_with_channels(Library::Proton, &cases).await {
        nodes.expect_logged(&["FMQ9448W"]);
        nodes.wait_logged(1, "FMQ9448W").await;
    }
}

#[tokio::test]
async fn automatic_queues_do_not_escape_profiles_by_their_adapted_names() {
    if let Some(proton) = StockClient::find(Library::Proton) {
        let nodes = start(1, "").await;
        nodes.expect_logged(&["AMQ8077W"]);
        proton.run_cases(&Endpoint::of(&nodes, 1), &["test_automatic_names.py"]);
        nodes.wait_logged(1, "only the adapted name is known").await;
        nodes
            .wait_logged(
                1,
                "1D5100EAFFC7695A') OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(",
            )
            .await;
    }
}

#[tokio::test]
async fn a_link_that_holds_messages_too_long_is_detached() {
    if let Some(proton) = StockClient::find(Library::Proton) {
        let nodes = start(1, "unit_of_work_idle = \"2s\"").await;
        nodes.expect_logged(&["FMQ9033W"]);
        proton.run_cases(&Endpoint::of(&nodes, 1), &["test_idle_timeout.py"]);
    }
}

#[tokio::test]
async fn rhea_sends_receives_and_settles() {
    run(Library::Rhea, &["messaging.test.js"]).await;
}
