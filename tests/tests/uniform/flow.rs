//! Work goes to idle consumers, puts and clients go where there is room, and the name of a dynamic queue means one queue.

use ferrymq_client::{Client, Put, wire};
use ferrymq_tests::amqp::{Endpoint, Library, StockClient};
use ferrymq_tests::cluster::{APPLICATION_CHANNEL, Nodes};
use ferrymq_tests::small_disk::SmallDisk;
use ferrymq_tests::traffic::{get_call, get_waiting, message_of, open_input, open_output, put_to};
use ferrymq_tests::wait::until;
use ferrymq_tests::warnings::DISK_FULL;
use ferrymq_types::ReasonCode;

use super::balancing::Site;
use super::jms_sends::Sender;

async fn start(mut nodes: Nodes) -> Site {
    nodes.start_all().await;
    for node in nodes.numbers() {
        nodes.define(node, "ALTER QMGR UNICLUS(G)").await;
    }
    for command in [APPLICATION_CHANNEL, "DEFINE QLOCAL(WORK) DEFPSIST(YES)"] {
        nodes.define(1, command).await;
    }
    let directory = tempfile::tempdir().expect("a directory");
    Site { nodes, directory }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_busy_consumers_and_full_or_dynamic_queues_strand_nothing() {
    let nodes = Nodes::prepare(2, true).await;
    nodes.listen_amqp(1);
    nodes.listen_amqp(2);
    let site = start(nodes).await;
    let nodes = &site.nodes;
    for command in [
        "DEFINE QLOCAL(REPLIES) MAXDEPTH(1)",
        "DEFINE QLOCAL(FAILS)",
        "DEFINE REDELIVERY('FAILS') MAXFAIL(1) DLQMODE(INDIVIDUAL)",
        "DEFINE QLOCAL(SMALL) MAXDEPTH(3)",
        "DEFINE QMODEL(AUTO) DEFTYPE(PERMDYN) SHARE DEFSOPT(SHARED) MAXDEPTH(77)",
        "DEFINE CHANNEL(AMQP) CHLTYPE(AMQP) AUTOQ(AUTO)",
    ] {
        nodes.define(1, command).await;
    }
    let first = nodes.client(1).await.with_timeout(None);
    let second = nodes.client(2).await.with_timeout(None);
    a_consumer_that_hangs_keeps_no_backlog(&first, &second).await;
    a_full_queue_holds_no_channel(nodes, &first).await;
    a_listener_gets_the_dead_letters_of_another_member(&first, &second).await;
    a_client_of_the_group_fills_every_instance(&site).await;
    a_permanent_dynamic_queue_is_not_hidden_or_split(nodes, &first, &second).await;
    if let Some(proton) = StockClient::find(Library::Proton) {
        let mut endpoint = Endpoint::of(nodes, 1);
        let second = Endpoint::of(nodes, 2).url.into();
        endpoint.environment.push(("QM2_AMQP_URL", second));
        proton.run_cases(&endpoint, &["test_shared_automatic.py"]);
    }
}

async fn a_consumer_that_hangs_keeps_no_backlog(first: &Client, second: &Client) {
    for _ in 0..10 {
        first.put(put_to("WORK", "job")).await.expect("put");
    }
    let session = first.session().await.expect("a session");
    let queue = session
        .open(open_input("WORK", wire::InputUse::Shared))
        .await
        .expect("opened");
    let got = queue.get(get_call(wire::GetRequest::default())).await;
    assert!(got.expect("got").is_some());
    for _ in 0..9 {
        assert!(
            second
                .get(get_waiting("WORK"))
                .await
                .expect("got")
                .is_some()
        );
    }
}

async fn a_listener_gets_the_dead_letters_of_another_member(first: &Client, second: &Client) {
    first.put(put_to("FAILS", "bad")).await.expect("put");
    let session = first.session().await.expect("a session");
    let unit = session.begin(None).await.expect("begun");
    session
        .get(get_waiting("FAILS"), Some(unit))
        .await
        .expect("got");
    session.back(unit).await.expect("backed out");
    let listener = second.session().await.expect("a session");
    let _queue = listener
        .open(open_input("DLQ.FAILS", wire::InputUse::Shared))
        .await
        .expect("opened");
    let dead = second.get(get_waiting("DLQ.FAILS")).await.expect("got");
    let descriptor = dead.expect("a dead letter").descriptor;
    assert!(descriptor.expect("a descriptor").failure.is_some());
}

async fn a_full_queue_holds_no_channel(nodes: &Nodes, first: &Client) {
    let reply = || wire::PutRequest {
        object_queue_manager: "QM2".into(),
        ..put_to("REPLIES", "reply")
    };
    let session = first.session().await.expect("a session");
    let unit = session.begin(None).await.expect("begun");
    for _ in 0..5 {
        session.put(reply(), Some(unit)).await.expect("put");
    }
    session.commit(unit).await.expect("committed");
    nodes.wait_depth(2, "REPLIES", 5).await;
    let is_refused = async || {
        first
            .put(reply())
            .await
            .is_err_and(|why| why.reason() == ReasonCode::Q_FULL)
    };
    until("QM1 refuses puts to the full queue", is_refused).await;
    nodes
        .wait_depth(1, "SYSTEM.CLUSTER.TRANSMIT.UC.QM2", 0)
        .await;
}

async fn a_client_of_the_group_fills_every_instance(site: &Site) {
    let connection = site.connect("producer").await;
    for _ in 0..6 {
        connection
            .put(Put::queue("SMALL").text("x"))
            .await
            .expect("put");
    }
    site.nodes.wait_depth(1, "SMALL", 3).await;
    site.nodes.wait_depth(2, "SMALL", 3).await;
}

async fn a_permanent_dynamic_queue_is_not_hidden_or_split(
    nodes: &Nodes,
    first: &Client,
    second: &Client,
) {
    let create = || wire::OpenCall {
        dynamic_queue: "MINE".into(),
        ..open_output("AUTO")
    };
    let session = first.session().await.expect("a session");
    let queue = session.open(create()).await.expect("created");
    queue.put(message_of("before"), None).await.expect("put");
    let refused = nodes.run(2, &["mqsc", "-e", "DEFINE QALIAS(MINE) TARGET(WORK)"]);
    assert!(
        String::from_utf8_lossy(&refused.stdout).contains("FMQ9731E"),
        "{refused:?}"
    );

    let other = second.session().await.expect("a session");
    let again = other
        .open(create())
        .await
        .map(drop)
        .map_err(|why| why.reason());
    assert_eq!(again, Err(ReasonCode::OBJECT_ALREADY_EXISTS));
    queue.put(message_of("after"), None).await.expect("put");
    for text in ["before", "after"] {
        let got = second.get(get_waiting("MINE")).await.expect("got");
        assert_eq!(got.expect("a message").data, text);
    }
    nodes
        .wait_for(2, "DISPLAY QLOCAL(MINE)", "MAXDEPTH", "77")
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_applications_leave_a_member_whose_disk_is_full() {
    let nodes = Nodes::prepare(2, true).await;
    let Some(disk) = SmallDisk::mount(nodes.data(1), 120) else {
        return;
    };
    nodes.numbers().for_each(|node| nodes.listen_amqp(node));
    let site = start(nodes).await;
    site.nodes.expect_logged(DISK_FULL);
    let mut senders = Vec::new();
    if let Some(jms) = StockClient::find(Library::Jms) {
        for command in [
            "DEFINE CHANNEL(AMQP) CHLTYPE(AMQP)",
            "DEFINE QLOCAL(Q)",
            "DEFINE SUB('tied:news') TOPICSTR('news') DESTCLAS(MANAGED)",
        ] {
            site.nodes.define(1, command).await;
        }
        let first = site.nodes.amqp_address(1).to_string();
        for group in ["*G&jms.clientID=free", "*G&jms.clientID=tied"] {
            senders.push(Sender::start(&jms, &site.nodes, &first, group).await);
        }
    }
    let producers = [
        site.connect("producer").await,
        site.connect("producer").await,
    ];
    site.wait_for_counts("producer", &[1, 1]).await;
    let bound = site.connect("bound").await;
    let live = wire::SubscribeCall {
        topic_string: "live".into(),
        create: true,
        ..Default::default()
    };
    let _live = bound.subscribe(live).await.unwrap();
    let filler = disk.fill();
    site.wait_for_counts("producer", &[0, 2]).await;
    // Its CCDT lists only the full member.
    let late = site.connect("late").await;
    for connection in producers.iter().chain([&late]) {
        connection.put(Put::queue("WORK").text("x")).await.unwrap();
    }
    site.nodes.wait_depth(2, "WORK", 3).await;
    let refusal = bound.put(Put::queue("WORK").text("x")).await.unwrap_err();
    assert!(refusal.to_string().contains("non-durable"), "{refusal}");
    if let [free, tied] = &mut senders[..] {
        site.nodes
            .wait_for(2, "DISPLAY APSTATUS('free') TYPE(HOME)", "QMNAME", "QM2")
            .await;
        assert_eq!(free.send().await, Ok(()));
        let refusal = tied.send().await.unwrap_err();
        assert!(
            refusal.contains("2192") && refusal.contains("client id has subscriptions"),
            "{refusal}"
        );
    }
    if let Some(jms) = StockClient::find(Library::Jms) {
        // The full member is part of the majority for a first send.
        let second = site.nodes.amqp_address(2).to_string();
        Sender::start(&jms, &site.nodes, &second, "*G").await;
    }
    std::fs::remove_file(filler).unwrap();
    site.wait_for_counts("producer", &[1, 1]).await;
}
