//! Messages move to the members that have consumers for them.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use ferrymq_client::{Client, ConsumeMode, wire};
use ferrymq_tests::amqp::{Endpoint, Library, StockClient};
use ferrymq_tests::cluster::{APPLICATION_CHANNEL, Nodes, PATIENCE, private_address};
use ferrymq_tests::command_line::http_get;
use ferrymq_tests::traffic::{
    described, get_from, get_waiting, open_output, put_to, text_property,
};
use ferrymq_tests::wait::until;

/// Three members, and the address of the first one's metrics.
async fn cluster(definitions: &[&str]) -> (Nodes, SocketAddr) {
    let mut nodes = Nodes::prepare(3, true).await.with_elections();
    let metrics = private_address();
    nodes.configure(1, "listen", &format!("metrics = \"{metrics}\""));
    nodes.listen_amqp(1);
    nodes.listen_amqp(2);
    nodes.start_all().await;
    for node in nodes.numbers() {
        let tls = "SSLCIPH(ANY_TLS12_OR_HIGHER) SSLPEER";

        let receiver = format!(
            "DEFINE CHANNEL(TO.QM{node}) CHLTYPE(CLUSRCVR) CLUSTER(G) CONNAME('{}') {tls}('CN=QM*,O=FerryMQ')",
            nodes.connection_name(node)
        );
        for command in [APPLICATION_CHANNEL, &receiver].iter().chain(definitions) {
            nodes.define(node, command).await;
        }
    }
    for node in nodes.numbers() {
        nodes.define(node, "ALTER QMGR UNICLUS(G)").await;
    }
    (nodes, metrics)
}

async fn connect(nodes: &Nodes, node: usize) -> Client {
    nodes.client(node).await.with_timeout(None)
}

fn text(message: &wire::Message) -> String {
    String::from_utf8(message.data.to_vec()).expect("text")
}

/// Consumes `count` different messages on one member.
async fn consume(client: &Client, get: wire::GetRequest, count: usize) -> BTreeSet<String> {
    let session = client.session().await.expect("a session");
    let consumer = session.consume(get, ConsumeMode::NoSyncpoint, 64).await;
    let mut consumer = consumer.expect("a consumer");
    let mut all = BTreeSet::new();
    while all.len() < count {
        let next = tokio::time::timeout(PATIENCE, consumer.next()).await;
        let next = next.unwrap_or_else(|_| panic!("only {} of {count} messages", all.len()));
        let text = text(&next.expect("a message").message);
        assert!(all.insert(text.clone()), "{text} came twice");
    }
    assert!(consumer.stop().await.expect("stopped").is_empty());
    all
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_consumer_on_one_member_gets_the_messages_of_all() {
    let definitions = [
        "DEFINE QLOCAL(ORDERS) MAXDEPTH(120)",
        "DEFINE QLOCAL(COLOURS)",
        "DEFINE QLOCAL(REPLIES)",
        "DEFINE CHANNEL(AMQP) CHLTYPE(AMQP)",
        "DEFINE QLOCAL(CANARY)",
        "DEFINE REDELIVERY('CANARY') MAXFAIL(1) DLQMODE(INDIVIDUAL)",
        "DEFINE QLOCAL(RETRIED)",
        "DEFINE REDELIVERY('RETRIED') MAXFAIL(3) DLQMODE(INDIVIDUAL)",
    ];
    let (nodes, metrics) = cluster(&definitions).await;
    let clients = [
        connect(&nodes, 1).await,
        connect(&nodes, 2).await,
        connect(&nodes, 3).await,
    ];
    backlogs_move_and_bound_messages_stay(&nodes, &clients).await;
    a_selector_finds_its_messages(&nodes, &clients).await;
    a_reply_finds_its_requester(&clients).await;
    if let Some(proton) = StockClient::find(Library::Proton) {
        let mut endpoint = Endpoint::of(&nodes, 1);
        let second = Endpoint::of(&nodes, 2).url.into();
        endpoint.environment.push(("QM2_AMQP_URL", second));
        proton.run_cases(&endpoint, &["test_members.py"]);
    }
    a_message_keeps_its_descriptor_and_history(&nodes, &clients).await;
    a_canary_job_stops_when_its_batch_has_moved(&nodes, &clients).await;

    let (_, answer) = http_get(metrics, "/metrics");
    let count = |metric: &str| {
        let line = answer.lines().find(|line| {
            line.starts_with(metric) && line.contains("qmgr=\"QM1\",queue=\"ORDERS\"")
        });
        let value = line.and_then(|line| line.rsplit(' ').next()?.strip_suffix(".0"));
        value.expect(metric).parse::<u32>().expect("a count")
    };
    let sent = count("ferrymq_queue_redistributed_total");
    assert_eq!(sent - count("ferrymq_queue_recalled_total"), 100);
}

/// More messages than the target queue holds, half of them non-persistent, and puts are disabled meanwhile.
async fn backlogs_move_and_bound_messages_stay(nodes: &Nodes, clients: &[Client; 3]) {
    let mut expected = BTreeSet::new();
    for (client, member) in clients.iter().zip(1..) {
        for number in 0..100 {
            let name = format!("{member}-{number}");
            let put = described(put_to("ORDERS", name.clone()), |d| {
                if number % 2 == 0 {
                    d.persistence = wire::Persistence::NonPersistent.into();
                }
            });
            client.put(put).await.expect("put");
            expected.insert(name);
        }
    }
    let named = wire::PutRequest {
        object_queue_manager: "QM1".into(),
        ..put_to("ORDERS", "named")
    };
    clients[2].put(named).await.expect("put");
    let session = clients[0].session().await.expect("a session");
    let open = wire::OpenCall {
        binding: wire::Binding::OnOpen.into(),
        ..open_output("ORDERS")
    };
    let bound = put_to("ORDERS", "bound").message.expect("a message");
    let queue = session.open(open).await.expect("opened");
    queue.put(bound, None).await.expect("put");
    nodes.wait_depth(1, "ORDERS", 102).await;
    nodes.define(2, "ALTER QLOCAL(ORDERS) PUT(DISABLED)").await;

    assert_eq!(
        consume(&clients[1], get_from("ORDERS"), 300).await,
        expected
    );
    for (node, depth) in [(1, 2), (2, 0), (3, 0)] {
        nodes.wait_depth(node, "ORDERS", depth).await;
    }
}

/// The member with the messages has a consumer too, which wants others.
async fn a_selector_finds_its_messages(nodes: &Nodes, clients: &[Client; 3]) {
    for colour in ["red", "green", "blue"] {
        let put = described(put_to("COLOURS", colour), |d| {
            d.properties.push(text_property("colour", colour));
        });
        clients[0].put(put).await.expect("put");
    }
    let only = |colour| wire::GetRequest {
        selector: format!("colour = '{colour}'"),
        ..get_from("COLOURS")
    };
    let session = clients[0].session().await.expect("a session");
    let reds = session
        .consume(only("red"), ConsumeMode::NoSyncpoint, 8)
        .await;
    let mut reds = reds.expect("a consumer");
    assert_eq!(text(&reds.next().await.expect("a message").message), "red");
    let blues = consume(&clients[2], only("blue"), 1).await;
    assert_eq!(blues, BTreeSet::from(["blue".to_owned()]));
    nodes.wait_depth(1, "COLOURS", 1).await;
}

/// The replies name QM1, but their requester has reconnected to QM2.
async fn a_reply_finds_its_requester(clients: &[Client; 3]) {
    for (id, data) in [(1, "another's"), (2, "mine")] {
        let reply = wire::PutRequest {
            object_queue_manager: "QM1".into(),
            ..described(put_to("REPLIES", data), |d| {
                d.correlation_id = vec![id; 24].into();
            })
        };
        clients[2].put(reply).await.expect("put");
    }
    let get = wire::GetRequest {
        correlation_id: vec![2; 24].into(),
        ..get_waiting("REPLIES")
    };
    let reply = clients[1].get(get).await.expect("got");
    assert_eq!(text(&reply.expect("a reply")), "mine");
    let other = clients[0].get(get_from("REPLIES")).await.expect("got");
    assert_eq!(text(&other.expect("a reply that stayed")), "another's");
}

async fn a_canary_job_stops_when_its_batch_has_moved(nodes: &Nodes, clients: &[Client; 3]) {
    let session = clients[0].session().await.expect("a session");
    for data in ["first", "second"] {
        clients[0].put(put_to("CANARY", data)).await.expect("put");
        let unit = session.begin(None).await.expect("begun");
        let got = session.get(get_from("CANARY"), Some(unit)).await;
        assert!(got.expect("got").is_some());
        session.back(unit).await.expect("backed out");
    }
    nodes.wait_depth(1, "DLQ.CANARY", 2).await;
    nodes.expect_logged(&["FMQ9028W"]);
    let jobs = |arguments: &[&str]| {
        let all = [&["dlq", "jobs"], arguments, &["--qmgr", "QM1", "--yes"]].concat();
        let output = nodes.run(1, &all);
        String::from_utf8([output.stdout, output.stderr].concat()).expect("text")
    };
    let planned = jobs(&["plan", "DLQ.CANARY", "--canary", "1", "--why", "test"]);
    let started = jobs(&["start", "1"]);
    let first = clients[1].get(get_waiting("CANARY")).await.expect("got");
    assert!(first.is_some(), "{planned}{started}");
    let is_stopped = async || jobs(&["show", "1"]).contains("stopped");
    until("the job stops", is_stopped).await;
    nodes.wait_depth(1, "DLQ.CANARY", 1).await;
}

/// It is dead-lettered and retried on QM1, fails there twice more, and uses its last attempt on QM2.
async fn a_message_keeps_its_descriptor_and_history(nodes: &Nodes, clients: &[Client; 3]) {
    let put = described(put_to("RETRIED", "poison"), |d| {
        (d.priority, d.expiry) = (Some(7), Some(6_000));
    });
    clients[0].put(put).await.expect("put");
    let fail = async |client: &Client| {
        let session = client.session().await.expect("a session");
        let unit = session.begin(None).await.expect("begun");
        let got = session.get(get_waiting("RETRIED"), Some(unit)).await;
        session.back(unit).await.expect("backed out");
        let message = got.expect("got").expect("a message");
        message.descriptor.expect("a descriptor")
    };
    for _ in 0..3 {
        fail(&clients[0]).await;
    }
    nodes.wait_depth(1, "DLQ.RETRIED", 1).await;
    let retried = nodes.run(
        1,
        &[
            "dlq",
            "retry",
            "DLQ.RETRIED",
            "--all",
            "--yes",
            "--qmgr",
            "QM1",
        ],
    );
    assert!(retried.status.success(), "{retried:?}");
    fail(&clients[0]).await;
    let before = fail(&clients[0]).await;

    let after = fail(&clients[1]).await;
    assert_eq!(after.failure.as_ref().map(|f| f.redrive_count), Some(1));
    assert_eq!(after.expiry.is_some(), before.expiry.is_some());
    let expected = wire::MessageDescriptor {
        backout_count: 2,
        expiry: after.expiry,
        ..before
    };
    assert_eq!(after, expected);
    nodes.wait_depth(2, "DLQ.RETRIED", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_suspended_member_is_drained_although_another_one_is_down() {
    let (mut nodes, _) = cluster(&["DEFINE QLOCAL(ORDERS)"]).await;
    let client = connect(&nodes, 1).await;
    for number in 0..50 {
        let put = put_to("ORDERS", number.to_string());
        client.put(put).await.expect("put");
    }
    let delayed = wire::PutRequest {
        delivery_delay_ms: 3_600_000,
        ..put_to("ORDERS", "tomorrow")
    };
    client.put(delayed).await.expect("put");
    nodes.kill(3);
    nodes.define(1, "SUSPEND QMGR CLUSTER(G)").await;
    nodes.wait_depth(2, "ORDERS", 51).await;
    nodes.wait_depth(1, "ORDERS", 0).await;

    // The delay has survived the move, and a restart after it.
    nodes.kill(2);
    nodes.start(2);
    nodes.start(3);
    nodes.wait_up(2).await;
    nodes.wait_up(3).await;
    let all = consume(&connect(&nodes, 3).await, get_from("ORDERS"), 50).await;
    assert!(!all.contains("tomorrow"));
    nodes.wait_depth(2, "ORDERS", 1).await;
}
