//! The four ways to start a message channel, with real processes: who connects says nothing about who sends.

use std::time::Duration;

use ferrymq_tests::cluster::{Nodes, PATIENCE};
use ferrymq_tests::command_line::assert_has;
use ferrymq_tests::traffic;
use ferrymq_tests::wait::until;
use ferrymq_tests::warnings::REFUSALS;

const CHANNEL: &str = "QM1.TO.QM2";
const TLS: &str = "SSLCIPH(ANY_TLS12_OR_HIGHER)";

/// Two nodes whose channel from QM1 to QM2 has these types; `connects` names the ends that have a `CONNAME`.
async fn two(from: &str, to: &str, connects: &[usize]) -> Nodes {
    let nodes = Nodes::pair().await;
    for (number, partner, of_type, own) in [
        (1, 2, from, "XMITQ(QM2)"),
        (2, 1, to, "MRRTY(3) MRTMR(100)"),
    ] {
        nodes
            .define(number, &format!("DELETE CHANNEL({CHANNEL})"))
            .await;
        let address = if connects.contains(&number) {
            format!("CONNAME('{}')", nodes.connection_name(partner))
        } else {
            String::new()
        };
        let retries = if number == 1 {
            "SHORTTMR(1) SHORTRTY(100000)"
        } else {
            ""
        };
        let define = format!(
            "DEFINE CHANNEL({CHANNEL}) CHLTYPE({of_type}) {own} {address} {retries} {TLS} SSLPEER('CN=QM{partner},O=FerryMQ')"
        );
        nodes.define(number, &define).await;
    }
    nodes
}

async fn wait_status(nodes: &Nodes, number: usize, state: &str) {
    let display = format!("DISPLAY CHSTATUS({CHANNEL}) ALL");
    nodes.wait_for(number, &display, "STATUS", state).await;
}

async fn wait_running(nodes: &Nodes) {
    for number in [1, 2] {
        wait_status(nodes, number, "RUNNING").await;
    }
}

/// Starts the channel at one end, and waits until both show it as running.
async fn run(nodes: &Nodes, starter: usize) {
    nodes
        .define(starter, &format!("START CHANNEL({CHANNEL})"))
        .await;
    wait_running(nodes).await;
}

async fn put(nodes: &Nodes, queue: &str) {
    let client = nodes.client(1).await;
    client.put(traffic::put_to(queue, "x")).await.expect("put");
}

/// The channel is started once, at `starter`. Messages flow while each end is killed.
async fn every_message_arrives_once(nodes: &mut Nodes, starter: usize) {
    const COUNT: usize = 600;
    run(nodes, starter).await;
    let produced = traffic::produce(nodes.application(1), "OUT.2".into(), COUNT as u64);
    let producer = tokio::spawn(produced);
    let consumed = traffic::consume(nodes.application(2), "IN".into(), COUNT);
    let consumer = tokio::spawn(consumed);
    for number in [1, 2] {
        // The moment of the kill is anybody's.
        tokio::time::sleep(Duration::from_millis(150)).await;
        nodes.restart(number).await;
        wait_running(nodes).await;
    }
    producer.await.expect("the producer");
    let got = tokio::time::timeout(PATIENCE, consumer).await;
    let got = got
        .expect("every message arrives in time")
        .expect("the consumer");
    let expected: Vec<String> = (0..COUNT).map(|n| n.to_string()).collect();
    assert_eq!(got, expected);
    nodes.wait_depth(1, "QM2", 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requester_server_the_requester_starts_and_the_server_sends() {
    let mut nodes = two("SVR", "RQSTR", &[2]).await;
    every_message_arrives_once(&mut nodes, 2).await;
    let display = format!("DISPLAY CHSTATUS({CHANNEL}) ALL");
    for (number, of_type, partner) in [(1, "SVR", "QM2"), (2, "RQSTR", "QM1")] {
        let shown = nodes.define(number, &display).await;
        assert!(shown.contains(&format!("CHLTYPE({of_type})")), "{shown}");
        assert!(shown.contains(&format!("RQMNAME({partner})")), "{shown}");
        assert_has(&shown, &format!("SSLPEER(CN={partner},O=FerryMQ)"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requester_sender_the_sender_calls_back() {
    let mut nodes = two("SDR", "RQSTR", &[1, 2]).await;
    every_message_arrives_once(&mut nodes, 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_receiver_the_server_starts_itself() {
    let mut nodes = two("SVR", "RCVR", &[1]).await;
    every_message_arrives_once(&mut nodes, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sender_receiver_and_sender_requester_the_sender_starts() {
    for (to, connects) in [("RCVR", &[1][..]), ("RQSTR", &[1, 2])] {
        let mut nodes = two("SDR", to, connects).await;
        every_message_arrives_once(&mut nodes, 1).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_a_requester_calls_again_after_either_node_has_shut_down() {
    let mut nodes = two("SVR", "RQSTR", &[2]).await;
    run(&nodes, 2).await;
    tokio::task::block_in_place(|| nodes.terminate(1));
    wait_status(&nodes, 2, "RETRYING").await;
    tokio::task::block_in_place(|| nodes.terminate(2));
    nodes.bring_up(2).await;
    wait_status(&nodes, 2, "RETRYING").await;
    nodes.bring_up(1).await;
    put(&nodes, "OUT.2").await;
    nodes.wait_depth(2, "IN", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_a_backlog_starts_a_sender_that_has_become_inactive() {
    let nodes = Nodes::pair().await;
    nodes
        .define(1, "ALTER CHANNEL(QM1.TO.QM2) CHLTYPE(SDR) SHORTTMR(6000)")
        .await;
    nodes.define(2, "STOP CHANNEL(QM1.TO.QM2)").await;
    put(&nodes, "OUT.2").await;
    wait_status(&nodes, 1, "RETRYING").await;
    nodes.define(2, "START CHANNEL(QM1.TO.QM2)").await;
    nodes
        .define(1, "STOP CHANNEL(QM1.TO.QM2) STATUS(INACTIVE)")
        .await;
    nodes.wait_depth(2, "IN", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_start_channel_is_accepted_while_the_sender_stops() {
    let mut nodes = Nodes::pair().await;
    run(&nodes, 1).await;
    // The stop waits for the partner.
    nodes.pause(2);
    nodes.define(1, "STOP CHANNEL(QM1.TO.QM2)").await;
    wait_status(&nodes, 1, "STOPPING").await;
    nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;
    nodes.restart(2).await;
    wait_running(&nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_a_cluster_sender_follows_a_new_conname_and_a_restart_without_its_timer() {
    let mut nodes = Nodes::started(2, true).await;
    nodes.expect_logged(&["AMQ9524E"]);
    // Both receivers have the address of QM1.
    for (number, name) in [(1, "TO.QM1"), (2, CHANNEL)] {
        let address = nodes.connection_name(1);
        let define = format!(
            "DEFINE CHANNEL({name}) CHLTYPE(CLUSRCVR) CLUSTER(C) CONNAME('{address}') SHORTTMR(6000) {TLS}"
        );
        nodes.define(number, &define).await;
    }
    let start = async || nodes.mqsc(1, 1, "START CHANNEL(QM1.TO.QM2)").await.is_ok();
    until("QM1 has the cluster sender", start).await;
    wait_status(&nodes, 1, "RETRYING").await;
    let address = nodes.connection_name(2);
    nodes
        .define(
            2,
            &format!("ALTER CHANNEL({CHANNEL}) CHLTYPE(CLUSRCVR) CONNAME('{address}')"),
        )
        .await;
    wait_running(&nodes).await;
    nodes.restart(2).await;
    wait_running(&nodes).await;
}

/// Waits until a node has written a line with both texts to its log.
async fn wait_logged(nodes: &Nodes, number: usize, texts: [&str; 2]) {
    let has_both = |line: &str| texts.iter().all(|t| line.contains(t));
    let is_logged = async || nodes.logged(number).lines().any(has_both);
    until(&texts.join(", "), is_logged).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_requester_is_checked_as_others_are_and_told_why_there_is_no_channel() {
    let nodes = two("SVR", "RQSTR", &[2]).await;
    nodes.expect_logged(REFUSALS);
    let start = format!("START CHANNEL({CHANNEL})");
    for (on, change, undo, said) in [
        (
            1,
            format!("ALTER CHANNEL({CHANNEL}) CHLTYPE(SVR) SSLPEER('CN=QM3')"),
            format!("ALTER CHANNEL({CHANNEL}) CHLTYPE(SVR) SSLPEER('CN=QM2')"),
            [
                (1, ["AMQ9636E", "a requester was refused"]),
                (2, ["AMQ9557E", CHANNEL]),
            ],
        ),
        (
            1,
            "SET CHLAUTH('QM1.*') TYPE(QMGRMAP) QMNAME('QM2') USERSRC(NOACCESS)".into(),
            "SET CHLAUTH('QM1.*') TYPE(QMGRMAP) QMNAME('QM2') ACTION(REMOVE)".into(),
            [(1, ["AMQ9777E", "QMGRMAP"]), (2, ["AMQ9557E", CHANNEL])],
        ),
        (
            2,
            format!("ALTER CHANNEL({CHANNEL}) CHLTYPE(RQSTR) SSLPEER('CN=QM3')"),
            format!("ALTER CHANNEL({CHANNEL}) CHLTYPE(RQSTR) SSLPEER('CN=QM1')"),
            [(2, ["AMQ9503E", CHANNEL]), (2, ["AMQ9202W", CHANNEL])],
        ),
        // The last word of the end that called reaches the other.
        (
            2,
            format!("ALTER CHANNEL({CHANNEL}) CHLTYPE(RQSTR) SEQWRAP(100)"),
            format!("ALTER CHANNEL({CHANNEL}) CHLTYPE(RQSTR) SEQWRAP(999999999)"),
            [(2, ["AMQ9503E", "SEQWRAP"]), (1, ["AMQ9503E", "SEQWRAP"])],
        ),
        (
            1,
            format!("STOP CHANNEL({CHANNEL})"),
            start.clone(),
            [(2, ["AMQ9558W", "stopped"]), (2, ["AMQ9202W", "stopped"])],
        ),
    ] {
        nodes.define(on, &change).await;
        nodes.define(2, &start).await;
        for (number, texts) in said {
            wait_logged(&nodes, number, texts).await;
        }
        // It would call again, and run before the next change.
        nodes.define(2, &format!("STOP CHANNEL({CHANNEL})")).await;
        wait_status(&nodes, 2, "STOPPED").await;
        nodes.define(on, &undo).await;
    }
    // Only the requester can begin, and both ends know their commands.
    let refused = nodes.mqsc(1, 1, &format!("PING CHANNEL({CHANNEL})")).await;
    assert!(refused.expect_err("no CONNAME").contains("AMQ8214E"));
    let refused = nodes
        .mqsc(2, 2, &format!("RESOLVE CHANNEL({CHANNEL}) ACTION(COMMIT)"))
        .await;
    assert!(refused.expect_err("it sends nothing").contains("FMQ8001E"));
    nodes
        .define(1, &format!("RESOLVE CHANNEL({CHANNEL}) ACTION(BACKOUT)"))
        .await;
    nodes
        .define(1, &format!("RESET CHANNEL({CHANNEL}) SEQNUM(7)"))
        .await;
    run(&nodes, 2).await;
    nodes
        .define(2, &format!("STOP CHANNEL({CHANNEL}) STATUS(INACTIVE)"))
        .await;
    run(&nodes, 2).await;
}
