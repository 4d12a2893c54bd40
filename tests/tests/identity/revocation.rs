//! A revocation acts on what is open or waiting. `Teams.java` has the same cases over AMQP.

use ferrymq_client::{Client, ClientError, ConsumeMode, wire};
use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::traffic::{
    browse_of, get_call, get_from, get_waiting, message_of, open_browse, open_input, open_output,
    put_to, subscribe_to,
};

async fn set(nodes: &Nodes, object: &str, change: &str) {
    let command = format!("SET AUTHREC {object} PRINCIPAL('app') {change}");
    nodes.define(1, &command).await;
}

const IN: &str = "PROFILE(IN) OBJTYPE(QUEUE)";
const NEWS: &str = "PROFILE(NEWS) OBJTYPE(TOPIC)";

async fn start() -> (Nodes, Client) {
    let (nodes, client) = Nodes::single(&[
        "DEFINE QLOCAL(IN)",
        "DEFINE QLOCAL(KEPT)",
        "DEFINE TOPIC(NEWS) TOPICSTR('news')",
    ])
    .await;
    nodes.expect_logged(&["AMQ8077W"]);
    set(&nodes, "OBJTYPE(QMGR)", "AUTHADD(CONNECT)").await;
    set(&nodes, "PROFILE('*') OBJTYPE(QUEUE)", "AUTHADD(PUT,GET)").await;
    set(&nodes, IN, "AUTHADD(PUT,GET,BROWSE)").await;
    set(&nodes, NEWS, "AUTHADD(PUB,SUB,RESUME)").await;
    (nodes, client)
}

#[track_caller]
fn assert_refused<T>(result: Result<T, ClientError>) {
    assert_eq!(result.err().map(|it| it.reason().get()), Some(2035));
}

async fn wait_readers(nodes: &Nodes, count: &str) {
    let display = "DISPLAY QSTATUS(IN) IPPROCS";
    nodes.wait_for(1, display, "IPPROCS", count).await;
}

#[tokio::test]
async fn regression_a_revocation_ends_the_readers_of_a_session_and_no_others() {
    let (nodes, client) = start().await;
    let session = client.session().await.unwrap();
    let mode = ConsumeMode::NoSyncpoint;
    let mut consumer = session.consume(get_from("IN"), mode, 10).await.unwrap();
    let mut other = session.consume(get_from("KEPT"), mode, 10).await.unwrap();
    let waiting = session.send_get(get_waiting("IN"), None).await.unwrap();
    let input = open_input("IN", wire::InputUse::Shared);
    let input = session.open(input).await.unwrap();
    let browser = session.open(open_browse("IN")).await.unwrap();

    set(&nodes, IN, "AUTHRMV(GET,BROWSE)").await;
    client.put(put_to("IN", "secret")).await.unwrap();
    assert_refused(consumer.next().await);
    assert_refused(waiting.wait().await);
    assert_refused(input.get(get_call(get_from(""))).await);
    assert_refused(browser.browse(wire::BrowseStep::First, false).await);
    assert_eq!(nodes.depth(1, "IN").await, 1);
    wait_readers(&nodes, "0").await;
    input.close().await.unwrap();

    client.put(put_to("KEPT", "x")).await.unwrap();
    other.next().await.unwrap();
}

#[tokio::test]
async fn regression_a_revocation_ends_a_get_and_a_browse_that_wait_outside_a_session() {
    let (nodes, client) = start().await;
    let revoke = async {
        wait_readers(&nodes, "1").await;
        set(&nodes, IN, "AUTHRMV(GET)").await;
    };
    assert_refused(tokio::join!(client.get(get_waiting("IN")), revoke).0);

    client.put(put_to("IN", "first")).await.unwrap();
    let request = wire::BrowseRequest {
        wait_ms: 60_000,
        ..browse_of("IN")
    };
    let mut browse = client.browse(request).await.unwrap();
    assert!(browse.next().await.unwrap().is_some());
    set(&nodes, IN, "AUTHRMV(BROWSE)").await;
    assert_refused(browse.next().await);
}

#[tokio::test]
async fn a_handle_puts_only_while_its_user_may() {
    let (nodes, client) = start().await;
    let session = client.session().await.unwrap();
    let output = session.open(open_output("IN")).await.unwrap();
    output.put(message_of("1"), None).await.unwrap();
    set(&nodes, IN, "AUTHRMV(PUT)").await;
    assert_refused(output.put(message_of("2"), None).await);
    set(&nodes, IN, "AUTHADD(PUT)").await;
    output.put(message_of("3"), None).await.unwrap();
    assert_eq!(nodes.depth(1, "IN").await, 2);
}

#[tokio::test]
async fn regression_a_revocation_ends_a_subscription_and_releases_a_durable_one() {
    let (nodes, client) = start().await;
    let session = client.session().await.unwrap();
    let passing = session.subscribe(subscribe_to("", "news")).await.unwrap();
    let durable = session.subscribe(subscribe_to("d", "news")).await.unwrap();
    let queue = passing.messages.as_ref().unwrap();
    let mode = ConsumeMode::NoSyncpoint;
    let mut consumer = queue.consume(get_from(""), mode, 10).await.unwrap();
    let publication = || wire::PutRequest {
        topic_string: "news".into(),
        ..put_to("", "x")
    };
    client.put(publication()).await.unwrap();
    consumer.next().await.unwrap();

    set(&nodes, NEWS, "AUTHRMV(SUB,RESUME)").await;
    client.put(publication()).await.unwrap();
    assert_refused(consumer.next().await);
    let kept = durable.messages.as_ref().unwrap();
    assert_refused(kept.get(get_call(get_from(""))).await);
    let display = "DISPLAY TPSTATUS('news') SUBCOUNT";
    nodes.wait_for(1, display, "SUBCOUNT", "1").await;
    passing.close().await.unwrap();

    set(&nodes, NEWS, "AUTHADD(SUB,RESUME)").await;
    let by_name = wire::SubscribeCall {
        create: false,
        ..subscribe_to("d", "")
    };
    assert!(session.subscribe(by_name.clone()).await.unwrap().resumed);
    set(&nodes, NEWS, "AUTHRMV(RESUME)").await;
    assert_refused(session.subscribe(by_name).await);
}

#[tokio::test]
async fn a_dynamic_queue_within_a_quota_needs_authority_for_its_name() {
    let (nodes, client) = start().await;
    let model = "SYSTEM.DEFAULT.MODEL.QUEUE";
    let profile = format!("PROFILE({model}) OBJTYPE(QUEUE)");
    set(&nodes, &profile, "AUTHADD(GET,DSP)").await;
    nodes.define(1, "DEFINE QUOTA(PAY) MATCH('PAY.>')").await;
    let session = client.session().await.unwrap();
    let create = |name: &str| {
        session.open(wire::OpenCall {
            dynamic_queue: name.into(),
            ..open_input(model, wire::InputUse::AsQueueDefined)
        })
    };
    assert_refused(create("PAY.MINE").await);
    assert_refused(create("PAY.*").await);
    create("REPLY.*").await.unwrap();
    set(&nodes, "PROFILE(PAY.**) OBJTYPE(QUEUE)", "AUTHADD(PUT)").await;
    create("PAY.*").await.unwrap();
}
