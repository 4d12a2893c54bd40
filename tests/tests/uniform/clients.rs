//! Clients of the group reach a name at its home, whichever member they connect to.

use ferrymq_client::{Connection, ConnectionOptions, Get, Put, ReplyQueue, Route, wire};
use ferrymq_tests::amqp::{Endpoint, Library, StockClient};
use ferrymq_tests::cluster::{Nodes, PATIENCE};
use ferrymq_tests::command_line::check;
use ferrymq_types::ReasonCode;

/// A client of the group that knows only one node. Each has its own application name, so that none is balanced.
async fn connect(nodes: &Nodes, number: usize, name: &str, application: &str) -> Connection {
    let direct = nodes.application(number);
    let mut options = ConnectionOptions::new(Route::Url(direct.server));
    options.queue_manager = name.parse().unwrap();
    options.channel = Some("APP.SVRCONN".parse().unwrap());
    options.application = Some(application.to_owned());
    options.tls = direct.tls;
    options.connect_timeout = PATIENCE;
    options.heartbeat_timeout = Some(PATIENCE);
    Box::pin(Connection::connect(options)).await.unwrap()
}

fn subscription(name: &str) -> wire::SubscribeCall {
    wire::SubscribeCall {
        name: name.to_owned(),
        topic_string: "news".to_owned(),
        durable: !name.is_empty(),
        create: true,
        resume: !name.is_empty(),
        ..Default::default()
    }
}

async fn subscribers_follow_unless_that_loses_something(nodes: &Nodes) {
    let first = connect(nodes, 1, "QM1", "first").await;
    drop(first.subscribe(subscription("audit")).await.unwrap());
    first
        .put(Put::topic("news").text("one").persistent())
        .await
        .unwrap();
    first.close().await;

    let tied = connect(nodes, 2, "*UNIFORM", "tied").await;
    let _live = tied.subscribe(subscription("")).await.unwrap();
    let refusal = tied.subscribe(subscription("audit")).await.unwrap_err();
    assert_eq!(refusal.reason(), ReasonCode::HOME_ELSEWHERE);
    assert!(refusal.to_string().contains("non-durable"), "{refusal}");
    let _new = tied.subscribe(subscription("new")).await.unwrap();
    assert_eq!(tied.queue_manager().as_deref(), Some("QM2"));

    let free = connect(nodes, 3, "*UNIFORM", "free").await;
    let requester = free.requester(ReplyQueue::default()).await.unwrap();
    let audit = free.subscribe(subscription("audit")).await.unwrap();
    let got = audit.queue().get(Get::default().wait(PATIENCE)).await;
    assert_eq!(got.unwrap().unwrap().data, "one");
    assert_eq!(free.queue_manager().as_deref(), Some("QM1"));
    requester.close().await.unwrap();
    let refusal = free.subscribe(subscription("new")).await.unwrap_err();
    assert_eq!(refusal.reason(), ReasonCode::HOME_ELSEWHERE);
}

async fn readers_follow_an_ordered_queue(nodes: &Nodes) {
    nodes
        .define(1, "DEFINE QLOCAL(KEYED) ORDERKEY('key')")
        .await;
    let producer = connect(nodes, 1, "QM1", "producer").await;
    for text in ["a", "b"] {
        producer
            .put(Put::queue("KEYED").text(text).persistent())
            .await
            .unwrap();
    }
    let browse = "browse KEYED --lines -m *UNIFORM --channel APP.SVRCONN --cert certs/app.crt --key certs/app.key";
    let browsed = tokio::task::block_in_place(|| nodes.run_line(2, browse));
    assert_eq!(check(&browsed, 0).0, "a\nb\n");

    let getter = connect(nodes, 2, "*UNIFORM", "getter").await;
    let mut busy = getter.transaction();
    busy.put(Put::queue("ORDERS").text("x")).await.unwrap();
    let refusal = busy.get(Get::queue("KEYED")).await.unwrap_err();
    assert!(
        refusal.to_string().contains("a transaction is open"),
        "{refusal}"
    );
    busy.commit().await.unwrap();
    assert_eq!(
        getter.get(Get::queue("KEYED")).await.unwrap().unwrap().data,
        "a"
    );
    nodes
        .wait_for(
            1,
            "DISPLAY APSTATUS('getter') TYPE(LOCAL)",
            "IMMREASN",
            "BOUND",
        )
        .await;

    let consumer = connect(nodes, 3, "*UNIFORM", "consumer").await;
    let mut consumer = consumer.consume(Get::queue("KEYED"), 5);
    let (message, transaction) = consumer.next().await.unwrap();
    assert_eq!(message.data, "b");
    transaction.commit().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn regression_rust_the_command_line_and_jms_see_one_queue_manager() {
    let mut nodes = Nodes::init(&["--uniform"]).await.with_elections();
    nodes.expect_logged(&["client id billing", "FMQ9020W", "FMQ9001E", "AMQ8077W"]);
    nodes.start_each(Nodes::start).await;
    for number in nodes.numbers() {
        nodes.wait_logged(number, "FMQ9043I").await;
    }
    Box::pin(subscribers_follow_unless_that_loses_something(&nodes)).await;
    Box::pin(readers_follow_an_ordered_queue(&nodes)).await;
    if let Some(jms) = StockClient::find(Library::Jms) {
        let mut endpoint = Endpoint::of(&nodes, 1);
        let exported = nodes.run_line(1, "ccdt export --jms -m *UNIFORM");
        endpoint.url = check(&exported, 0).0.trim().to_owned();
        jms.run_cases(&endpoint, &["UniformCluster"]);
        Box::pin(super::jms_sends::a_repeated_send_is_stored_once_or_refused(
            &jms, &mut nodes,
        ))
        .await;
        jms.run_cases(&endpoint, &["HandOver"]);
    }
}
