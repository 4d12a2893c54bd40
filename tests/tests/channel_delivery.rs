//! Refused messages and batches, and lost fast messages, with real processes.

use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::{assert_has, check};
use ferrymq_tests::traffic::{self, non_persistent, put_to};

const STATUS: &str = "DISPLAY CHSTATUS(QM1.TO.QM2) ALL";
const SENDER: &str = "ALTER CHANNEL(QM1.TO.QM2) CHLTYPE(SDR)";
const NOWHERE: &str = "DEFINE QREMOTE(NOWHERE) RNAME(MISSING) RQMNAME(QM2) XMITQ(QM2)";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_a_publication_beyond_the_receivers_unit_of_work_holds_up_nothing() {
    let nodes = Nodes::pair().await;
    nodes.expect_logged(&["AMQ9506W", "AMQ9509E", "AMQ9544W"]);
    for command in [
        "ALTER QMGR MAXUMSGS(3)",
        "DEFINE TOPIC(T) TOPICSTR('t')",
        "DEFINE QALIAS(NEWS) TARGTYPE(TOPIC) TARGET(T)",
    ] {
        nodes.define(2, command).await;
    }
    for n in 0..4 {
        nodes
            .define(2, &format!("DEFINE SUB(S{n}) TOPICSTR('t') DEST(IN)"))
            .await;
    }
    for command in [
        "DEFINE QREMOTE(NEWS) RNAME(NEWS) RQMNAME(QM2)",
        &format!("{SENDER} SHORTTMR(9999)"),
        "STOP CHANNEL(QM1.TO.QM2)",
    ] {
        nodes.define(1, command).await;
    }
    let client = nodes.client(1).await;
    for (queue, text) in [("OUT.2", "before"), ("NEWS", "news"), ("OUT.2", "behind")] {
        client.put(put_to(queue, text)).await.expect("put");
    }
    nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;

    nodes.wait_depth(1, "QM2", 0).await;
    assert_eq!(
        traffic::consume(nodes.application(2), "IN".into(), 2).await,
        ["before", "behind"]
    );
    assert_eq!(nodes.depth(2, "DLQ").await, 1);
    assert_eq!(
        nodes.attribute(1, STATUS, "BATCHWND").await.as_deref(),
        Some("32")
    );

    let (retried, _) = check(&nodes.run_line(2, "dlq retry --all"), 0);
    assert_eq!(
        retried, "Moved 1 of 1 matching message to NEWS (1 examined, 0 locked).\n",
        "no undo is offered"
    );
    assert_eq!(
        (nodes.depth(2, "IN").await, nodes.depth(2, "DLQ").await),
        (4, 0)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_a_remote_deadq_does_not_retry_a_partners_message_to_its_own_queue() {
    let nodes = Nodes::pair().await;
    nodes.link(2, 1).await;
    for command in [
        "DEFINE QREMOTE(CENTRAL) RNAME(DLQ) RQMNAME(QM2)",
        "ALTER QMGR DEADQ(CENTRAL)",
        "DEFINE QLOCAL(BANK) USAGE(XMITQ) BOTHRESH(1)",
        "DEFINE QREMOTE(OUT) RNAME(IN) RQMNAME(QM2) XMITQ(BANK)",
    ] {
        nodes.define(1, command).await;
    }
    let session = nodes.session(1).await;
    session
        .put(put_to("OUT", "payment"), None)
        .await
        .expect("put");
    let unit = session.begin(None).await.expect("begin");
    session
        .get(traffic::get_from("BANK"), Some(unit))
        .await
        .expect("get");
    session.back(unit).await.expect("back out");
    nodes.wait_depth(2, "DLQ", 1).await;
    // That depth counts a batch before its commit.
    nodes.wait_depth(1, "QM2", 0).await;

    let (refusal, _) = check(&nodes.run_line(2, "dlq retry --all"), 3);
    for part in ["IN@QM2", "another queue manager", "ferrymq dlq move"] {
        assert_has(&refusal, part);
    }
    nodes
        .define(2, "DEFINE QREMOTE(VIA.QM1) RNAME(OUT) RQMNAME(QM1)")
        .await;
    check(&nodes.run_line(2, "dlq move DLQ VIA.QM1 --all"), 0);
    nodes.wait_depth(1, "BANK", 1).await;
    assert_eq!(nodes.depth(2, "IN").await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_a_refused_message_leaves_no_doubt_and_costs_no_fast_message() {
    const FAST: u64 = 600;
    let nodes = Nodes::pair().await;
    nodes.expect_logged(&["FMQ9803E", "AMQ9544W"]);
    nodes.define(2, "ALTER QMGR DEADQ(' ')").await;
    for command in [
        NOWHERE,
        &format!("{SENDER} USEDLQ(NO) SHORTTMR(9999) BATCHSZ(1)"),
        "STOP CHANNEL(QM1.TO.QM2)",
    ] {
        nodes.define(1, command).await;
    }
    let session = nodes.session(1).await;
    session
        .put(put_to("NOWHERE", "refused"), None)
        .await
        .expect("put");
    for _ in 0..FAST {
        session
            .put(non_persistent("OUT.2", "fast"), None)
            .await
            .expect("put");
    }
    nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;

    nodes.wait_for(1, STATUS, "STATUS", "RETRYING").await;
    let in_doubt = nodes
        .attribute(1, "DISPLAY CHSTATUS(QM1.TO.QM2) SAVED ALL", "INDOUBT")
        .await;
    assert_eq!(in_doubt.as_deref(), Some("NO"));
    let unsent = nodes.depth(1, "QM2").await;
    nodes.wait_depth(2, "IN", FAST + 1 - unsent).await;
    nodes.define(1, "PING CHANNEL(QM1.TO.QM2)").await;

    nodes.define(2, "ALTER QMGR DEADQ(DLQ)").await;
    nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;
    nodes.wait_depth(2, "IN", FAST).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_fast_messages_follow_a_new_deadq_and_their_loss_is_reported_once() {
    let mut nodes = Nodes::pair().await;
    nodes.expect_logged(&["AMQ9544W"]);
    nodes.define(2, "ALTER QMGR DEADQ(' ')").await;
    nodes.define(1, NOWHERE).await;
    nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;
    nodes.wait_for(1, STATUS, "STATUS", "RUNNING").await;
    nodes.define(2, "ALTER QMGR DEADQ(DLQ)").await;
    let client = nodes.client(1).await;
    client
        .put(non_persistent("NOWHERE", "dead"))
        .await
        .expect("put");
    // Its confirmation carries the count of fast messages.
    client
        .put(put_to("OUT.2", "persistent"))
        .await
        .expect("put");
    nodes.wait_for(1, STATUS, "MSGS", "2").await;
    nodes.wait_depth(1, "QM2", 0).await;
    assert_eq!(nodes.depth(2, "DLQ").await, 1);

    nodes.pause(2);
    for _ in 0..7 {
        client
            .put(non_persistent("OUT.2", "lost"))
            .await
            .expect("put");
    }
    nodes.wait_for(1, STATUS, "MSGS", "9").await;
    nodes.kill(2);
    nodes.bring_up(2).await;
    nodes
        .wait_logged(1, "may be lost: the partner restarted without its count")
        .await;
    // The next bind compares the counts again.
    nodes.define(1, "STOP CHANNEL(QM1.TO.QM2)").await;
    nodes.wait_for(1, STATUS, "STATUS", "STOPPED").await;
    nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;
    client.put(put_to("OUT.2", "later")).await.expect("put");
    nodes.wait_depth(2, "IN", 2).await;
    assert_eq!(
        (nodes.logged(1) + &nodes.logged(2))
            .matches("FMQ9805W")
            .count(),
        1
    );

    nodes.wait_depth(1, "SYSTEM.CHANNEL.SYNCQ", 1).await;
    nodes.kill(1);
    nodes.bring_up(1).await;
    nodes.wait_logged(1, "an unknown number of fast").await;
}
