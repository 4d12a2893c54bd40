//! Applications spread over the members of a uniform cluster, and notice nothing of it.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ferrymq_client::{
    CcdtSource, Connection, ConnectionOptions, Event, Get, Put, ReplyQueue, Route, wire,
};
use ferrymq_tests::cluster::{Nodes, PATIENCE};
use ferrymq_tests::traffic::{open_browse, open_input, subscribe_to};
use futures::future::join_all;
use serde_json::json;
use tempfile::TempDir;

/// The members of the uniform cluster `G`. Clients have a CCDT that lists only `QM1`.
pub(super) struct Site {
    pub(super) nodes: Nodes,
    pub(super) directory: TempDir,
}

impl Site {
    /// All members but `QM1` are suspended.
    async fn start(count: usize) -> Self {
        let nodes = Nodes::started_for_elections(count).await;
        for number in 1..=count {
            nodes.define(number, "ALTER QMGR UNICLUS(G)").await;
        }
        for command in [
            "DEFINE CHANNEL(APP.SVRCONN) CHLTYPE(SVRCONN) SSLCIPH(ANY_TLS12_OR_HIGHER)",
            "DEFINE QLOCAL(WORK) DEFPSIST(YES)",
            "DEFINE QLOCAL(AHEAD) DEFPSIST(YES)",
            "DEFINE QLOCAL(REPLIES)",
            "DEFINE QLOCAL(SINGLE) NOSHARE",
        ] {
            nodes.define(1, command).await;
        }
        let directory = tempfile::tempdir().unwrap();
        let site = Self { nodes, directory };
        for number in 2..=count {
            site.suspend(number).await;
        }
        site
    }

    async fn suspend(&self, number: usize) {
        self.nodes.define(number, "SUSPEND QMGR CLUSTER(G)").await;
    }

    async fn resume(&self, number: usize) {
        self.nodes.define(number, "RESUME QMGR CLUSTER(G)").await;
    }

    fn options(&self, application: &str, group: &str, peer_name: &str) -> ConnectionOptions {
        let direct = self.nodes.application(1);
        let target = &direct.server.targets()[0];
        let entry = json!({
            "name": "APP.SVRCONN",
            "type": "clientConnection",
            "clientConnection": {
                "queueManager": group.trim_start_matches('*'),
                "connection": [{"host": target.host, "port": target.port}],
            },
            "transmissionSecurity": {
                "cipherSpecification": "ANY_TLS12_OR_HIGHER",
                "certificatePeerName": peer_name,
            },
        });
        let table = self.directory.path().join(application);
        std::fs::write(&table, json!({"channel": [entry]}).to_string()).unwrap();
        let mut options = ConnectionOptions::new(Route::Ccdt(CcdtSource::file(table)));
        options.queue_manager = group.parse().unwrap();
        options.application = Some(application.to_owned());
        options.tls = direct.tls;
        options.connect_timeout = PATIENCE;
        options.heartbeat_timeout = Some(PATIENCE);
        options
    }

    pub(super) async fn connect(&self, application: &str) -> Connection {
        let options = self.options(application, "*G", "O=FerryMQ");
        Connection::connect(options).await.unwrap()
    }

    pub(super) async fn wait_for_counts(&self, application: &str, counts: &[usize]) {
        for (number, count) in (1..).zip(counts) {
            let display =
                format!("DISPLAY APSTATUS('{application}') TYPE(QMGR) WHERE(QMNAME EQ QM{number})");
            let count = count.to_string();
            self.nodes.wait_for(number, &display, "COUNT", &count).await;
        }
    }

    async fn wait_for_reason(&self, application: &str, reason: &str) {
        let display = format!("DISPLAY APSTATUS('{application}') TYPE(LOCAL)");
        self.nodes.wait_for(1, &display, "IMMREASN", reason).await;
    }
}

/// A put that names `QM1`.
fn bound_to_first(queue: &str) -> wire::PutRequest {
    wire::PutRequest {
        object_queue_manager: "QM1".into(),
        ..Put::queue(queue).persistent().into()
    }
}

/// Takes messages from `WORK` for ever, in one of three ways, and reports each after its commit.
async fn work(connection: Connection, style: usize, report: impl Fn(wire::Message)) {
    let shared = open_input("WORK", wire::InputUse::Shared);
    let queue = connection.open(shared).await.unwrap();
    let mut consumer = queue.consume(Get::default(), 20);
    let wait = || Get::queue("WORK").wait(Duration::MAX);
    loop {
        let (message, transaction) = match style % 3 {
            0 => consumer.next().await.unwrap(),
            1 => {
                let mut transaction = connection.transaction();
                let message = transaction.get_from(&queue, wait()).await.unwrap();
                (message.unwrap(), transaction)
            }
            _ => {
                let message = connection.get(wait()).await.unwrap();
                (message.unwrap(), connection.transaction())
            }
        };
        transaction.commit().await.unwrap();
        report(message);
    }
}

/// Puts to `WORK` with a transaction open nearly all the time, and returns what it has committed.
async fn produce(
    connection: Connection,
    name: String,
    pace_ms: u64,
    stop: Arc<AtomicBool>,
) -> Vec<String> {
    let mut sent = Vec::new();
    let mut pace = tokio::time::interval(Duration::from_millis(pace_ms));
    while !stop.load(Ordering::Relaxed) {
        let text = format!("{name}-{}", sent.len());
        let mut transaction = connection.transaction();
        let put = Put::queue("WORK").text(&text);
        transaction.put(put).await.unwrap();
        pace.tick().await;
        transaction.commit().await.unwrap();
        sent.push(text);
    }
    sent
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn busy_applications_spread_and_drain_without_an_error_loss_duplicate_or_backout() {
    let site = Site::start(3).await;
    let (got, mut received) = tokio::sync::mpsc::unbounded_channel();
    let mut workers = Vec::new();
    for style in 0..6 {
        let got = got.clone();
        let report = move |message| got.send(message).unwrap();
        let connection = site.connect("worker").await;
        workers.push(tokio::spawn(work(connection, style, report)));
    }
    let stop = Arc::new(AtomicBool::new(false));
    let mut producers = Vec::new();
    for producer in 0..3 {
        let connection = site.connect("producer").await;
        // The transactions of one connection overlap.
        for pace_ms in [30, 47] {
            let name = format!("{producer}-{pace_ms}");
            let producing = produce(connection.clone(), name, pace_ms, stop.clone());
            producers.push(tokio::spawn(producing));
        }
    }
    site.wait_for_counts("worker", &[6]).await;

    site.resume(2).await;
    site.resume(3).await;
    site.wait_for_counts("worker", &[2, 2, 2]).await;
    site.wait_for_counts("producer", &[1, 1, 1]).await;
    let summary = "DISPLAY APSTATUS('*ork*')";
    site.nodes.wait_for(3, summary, "BALANCED", "YES").await;
    site.nodes.wait_for(3, summary, "MOVCOUNT", "6").await;

    site.suspend(1).await;
    site.wait_for_counts("worker", &[0, 3, 3]).await;
    site.wait_for_counts("producer", &[0]).await;
    stop.store(true, Ordering::Relaxed);
    let sent = join_all(producers).await.into_iter();
    let mut missing: BTreeSet<String> = sent.flat_map(Result::unwrap).collect();

    // With consumers on every member again, every message is consumed wherever it is.
    site.resume(1).await;
    site.wait_for_counts("worker", &[2, 2, 2]).await;
    while !missing.is_empty() {
        let next = tokio::time::timeout(PATIENCE, received.recv()).await;
        let message = next.unwrap_or_else(|_| panic!("{missing:?}")).unwrap();
        let text = String::from_utf8(message.data.to_vec()).unwrap();
        assert!(missing.remove(&text), "{text} arrived twice");
        assert_eq!(message.descriptor.unwrap().backout_count, 0, "{text}");
    }
    for worker in workers {
        worker.abort();
        assert!(worker.await.unwrap_err().is_cancelled());
    }
    assert!(received.try_recv().is_err());
}

#[tokio::test]
async fn an_instance_stays_with_its_reason_until_nothing_ties_it_to_its_member() {
    let site = Site::start(2).await;
    let plain = site.nodes.client(1).await;
    let _session = plain.session().await.unwrap();
    let named = Connection::connect(site.options("named", "QM1", "O=FerryMQ"));
    let _named = named.await.unwrap();

    let tied = ["temporary", "subscriber", "browser", "exclusive"];
    let connections = join_all(tied.map(|name| site.connect(name))).await;
    let requester = connections[0].requester(ReplyQueue::default()).await;
    let subscribe = subscribe_to("", "news");
    let subscription = connections[1].subscribe(subscribe).await;
    let browse = open_browse("WORK");
    let cursor = connections[2].open(browse).await;
    let single = open_input("SINGLE", wire::InputUse::AsQueueDefined);
    let single = connections[3].open(single).await;
    let handles = (
        requester.unwrap(),
        subscription.unwrap(),
        cursor.unwrap(),
        single.unwrap(),
    );

    let writer = site.connect("writer").await;
    let mut transaction = writer.transaction();
    transaction.put(Put::queue("WORK")).await.unwrap();
    let asker = site.connect("asker").await;
    let mut request = wire::PutRequest::from(Put::queue("WORK").expiry(10 * PATIENCE));
    let descriptor = request.message.as_mut().unwrap().descriptor.as_mut();
    descriptor.unwrap().reply_to_queue = "REPLIES".into();
    let request_id = asker.put(request).await.unwrap().response.message_id;
    let grouper = site.connect("grouper").await;
    let part = |flags| {
        let mut put = wire::PutRequest::from(Put::queue("WORK").persistent());
        let descriptor = put.message.as_mut().unwrap().descriptor.as_mut().unwrap();
        descriptor.group_id = vec![7; 24].into();
        descriptor.message_flags = flags;
        descriptor.message_sequence_number = flags / 8;
        put
    };
    grouper.put(part(8)).await.unwrap();
    let free = site.connect("free").await;
    for _ in 0..4 {
        free.put(bound_to_first("AHEAD")).await.unwrap();
    }
    let mut consumer = free.consume(Get::queue("AHEAD"), 10);
    consumer.next().await.unwrap().1.commit().await.unwrap();

    site.resume(2).await;
    site.suspend(1).await;
    site.wait_for_counts("free", &[0, 1]).await;
    for _prefetched in 0..3 {
        let message = plain.get(Get::queue("AHEAD").wait(PATIENCE).into()).await;
        let descriptor = message.unwrap().unwrap().descriptor.unwrap();
        assert_eq!(descriptor.backout_count, 0);
    }
    for (application, reason) in [
        ("test", "NOREDIRECT"),
        ("named", "NOTRECONN"),
        ("temporary", "DYNAMICQ"),
        ("subscriber", "SUBSCRIBED"),
        ("browser", "BROWSING"),
        ("exclusive", "EXCLUSIVE"),
        ("writer", "INTRANS"),
        ("asker", "REPLY"),
        ("grouper", "INGROUP"),
    ] {
        site.wait_for_reason(application, reason).await;
    }

    drop(handles);
    transaction.commit().await.unwrap();
    grouper.put(part(16)).await.unwrap();
    let mut reply = bound_to_first("REPLIES");
    let descriptor = reply.message.as_mut().unwrap().descriptor.as_mut();
    descriptor.unwrap().correlation_id = request_id;
    plain.put(reply).await.unwrap();
    // The drain takes a later message, but not the reply.
    plain.put(Put::queue("AHEAD").into()).await.unwrap();
    site.nodes.wait_depth(2, "AHEAD", 1).await;
    asker.get(Get::queue("REPLIES")).await.unwrap().unwrap();
    for application in tied.into_iter().chain(["writer", "asker", "grouper"]) {
        site.wait_for_counts(application, &[0, 1]).await;
    }
    site.wait_for_counts("named", &[1, 0]).await;
}

#[tokio::test]
async fn a_client_keeps_its_peer_name_and_its_group_and_reconnects_beyond_its_table() {
    let mut site = Site::start(2).await;
    let failures = Arc::new(Mutex::new(Vec::new()));
    let connect = |application, group, peer_name| {
        let failures = failures.clone();
        let options = site.options(application, group, peer_name);
        Connection::connect(options.on_event(move |event| {
            if let Event::MoveFailed { cause, .. } = event {
                failures.lock().unwrap().push(cause.reason().get());
            }
        }))
    };
    let strict = connect("strict", "*G", "CN=QM1").await.unwrap();
    let east = connect("east", "*EAST", "O=FerryMQ").await.unwrap();
    let free = site.connect("free").await;
    site.nodes.expect_logged(&["FMQ9420W"]);
    site.resume(2).await;
    site.suspend(1).await;
    site.wait_for_counts("free", &[0, 1]).await;
    for (application, connection) in [("strict", strict), ("east", east)] {
        site.wait_for_reason(application, "NOTARGET").await;
        let receipt = connection.put(Put::queue("WORK")).await.unwrap();
        assert_eq!(receipt.queue_manager, "QM1");
        connection.close().await;
    }
    let failures: BTreeSet<u32> = failures.lock().unwrap().iter().copied().collect();
    assert_eq!(failures, BTreeSet::from([2058, 2398]));

    // The only member in the table refuses applications, and the one that the client has learned restarts.
    site.nodes.define(1, "STOP CHANNEL(APP.SVRCONN)").await;
    site.nodes.expect_logged(&["AMQ9558E"]);
    site.nodes.restart(2).await;
    let receipt = free.put(Put::queue("WORK")).await.unwrap();
    assert_eq!(receipt.queue_manager, "QM2");

    site.nodes.define(1, "START CHANNEL(APP.SVRCONN)").await;
    site.nodes.kill(2);
    site.wait_for_counts("free", &[1]).await;
}

#[tokio::test]
async fn regression_a_transaction_on_a_suspended_member_gets_the_messages_that_it_waits_for() {
    let site = Site::start(2).await;
    let (batcher, producer) = (site.connect("batcher").await, site.nodes.client(2).await);
    let wait = || Get::queue("WORK").wait(PATIENCE);
    batcher.put(Put::queue("WORK")).await.unwrap();
    let mut transaction = batcher.transaction();
    transaction.get(wait()).await.unwrap().unwrap();
    site.resume(2).await;
    site.suspend(1).await;
    site.wait_for_reason("batcher", "INTRANS").await;

    let mut ids = Vec::new();
    for _ in 0..50 {
        ids.push(
            producer
                .put(Put::queue("WORK").into())
                .await
                .unwrap()
                .message_id,
        );
    }
    for id in &ids[..40] {
        let message = transaction.get(wait()).await.unwrap().unwrap();
        assert_eq!(message.descriptor.unwrap().message_id, id);
    }
    transaction.commit().await.unwrap();
    site.wait_for_counts("batcher", &[0, 1]).await;
    site.nodes.wait_depth(1, "WORK", 0).await;
    site.nodes.wait_depth(2, "WORK", 10).await;
}
