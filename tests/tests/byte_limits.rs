//! `MAXFSIZE` of a queue and of a quota.

use ferrymq_client::{Client, wire};
use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::assert_has;
use ferrymq_tests::traffic::{get_from, put_to, subscribe_to};

const MEGABYTE: usize = 1024 * 1024;

fn megabyte(queue: &str) -> wire::PutRequest {
    put_to(queue, vec![0; MEGABYTE])
}

/// The text with which a put is refused for its bytes.
async fn refusal(client: &Client, queue: &str) -> String {
    let error = client.put(put_to(queue, "x")).await.unwrap_err();
    assert_eq!(error.reason().get(), 2056, "{error}");
    error.to_string()
}

async fn size(nodes: &Nodes, object: &str) -> String {
    let display = format!("DISPLAY {object} CURFSIZE");
    nodes.attribute(1, &display, "CURFSIZE").await.unwrap()
}

#[tokio::test]
async fn a_queue_refuses_puts_from_its_limit_on_until_messages_leave() {
    let (nodes, client) = Nodes::single(&["DEFINE QLOCAL(BIG) MAXFSIZE(20)"]).await;
    assert_eq!(size(&nodes, "QSTATUS(BIG)").await, "0");
    for _ in 0..20 {
        client.put(megabyte("BIG")).await.unwrap();
    }
    assert_eq!(size(&nodes, "QSTATUS(BIG)").await, "21");
    assert_has(&refusal(&client, "BIG").await, "its limit of 20 MB");
    client.get(get_from("BIG")).await.unwrap().unwrap();
    client.put(megabyte("BIG")).await.unwrap();
    refusal(&client, "BIG").await;
    nodes.define(1, "ALTER QLOCAL(BIG) MAXFSIZE(DEFAULT)").await;
    client.put(megabyte("BIG")).await.unwrap();
}

#[tokio::test]
async fn a_quota_stops_only_puts_to_its_queues_and_survives_a_restart() {
    let (mut nodes, client) = Nodes::single(&[
        "DEFINE QLOCAL(PAY.A)",
        "DEFINE QLOCAL(PAY.B)",
        "DEFINE QLOCAL(RISK.A)",
        "DEFINE QLOCAL(PAY) USAGE(XMITQ)",
        "DEFINE QREMOTE(ELSEWHERE) RNAME(IN) RQMNAME(PAY)",
        "DEFINE REDELIVERY('PAY.>') MAXFAIL(1) DLQMODE(INDIVIDUAL)",
    ])
    .await;
    nodes.expect_logged(&["FMQ9029W"]);
    client.put(megabyte("PAY.A")).await.unwrap();
    let wrong = nodes.mqsc(1, 1, "DEFINE QUOTA(PAY) MATCH('PAY*')").await;
    assert_has(&wrong.unwrap_err(), "a wildcard must be a whole word");
    let quota = "DEFINE QUOTA(PAY) MATCH('PAY.>','DLQ.PAY.#','SYSTEM.TOPIC.pay.>') MAXFSIZE(3)";
    nodes.define(1, quota).await;
    assert_eq!(size(&nodes, "QUOTA(PAY)").await, "2");

    let session = client.session().await.unwrap();
    let subscription = session.subscribe(subscribe_to("all", "pay/#")).await;
    subscription.unwrap().close().await.unwrap();
    let publication = || wire::PutRequest {
        topic_string: "pay/events".into(),
        ..megabyte("")
    };
    client.put(publication()).await.unwrap();
    client.put(megabyte("PAY.B")).await.unwrap();
    assert_has(&refusal(&client, "PAY.A").await, "QUOTA('PAY')");
    let error = client.put(publication()).await.unwrap_err();
    assert_has(&error.to_string(), "2056");
    client.put(megabyte("RISK.A")).await.unwrap();
    client.put(megabyte("ELSEWHERE")).await.unwrap();

    // A failure and a retry move a message within the full quota.
    let unit = session.begin(None).await.unwrap();
    let got = session.get(get_from("PAY.A"), Some(unit)).await;
    assert!(got.unwrap().is_some());
    session.back(unit).await.unwrap();
    nodes.wait_depth(1, "DLQ.PAY.A", 1).await;
    session.close().await.unwrap();
    nodes.restart(1).await;
    let client = nodes.client(1).await;
    assert_eq!(size(&nodes, "QUOTA(PAY)").await, "4");
    refusal(&client, "PAY.B").await;
    let retried = nodes.run_line(1, "dlq retry DLQ.PAY.A --all --yes");
    assert!(retried.status.success(), "{retried:?}");
    nodes.wait_depth(1, "PAY.A", 1).await;

    nodes.define(1, "DELETE QLOCAL(PAY.B) PURGE").await;
    nodes
        .wait_for(1, "DISPLAY QUOTA(PAY) CURFSIZE", "CURFSIZE", "3")
        .await;
    client.put(megabyte("PAY.A")).await.unwrap();
    refusal(&client, "PAY.A").await;
    nodes.define(1, "ALTER QUOTA(PAY) MAXFSIZE(4)").await;
    client.put(megabyte("PAY.A")).await.unwrap();
    refusal(&client, "PAY.A").await;
    nodes.define(1, "DELETE QUOTA(PAY)").await;
    client.put(megabyte("PAY.A")).await.unwrap();
}
