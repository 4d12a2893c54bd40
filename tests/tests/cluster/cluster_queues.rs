//! Four queue managers in a cluster, a queue on three of them: messages are spread by weight, also while one is down, and those that are
//! bound to it wait for it.

use std::collections::BTreeSet;

use ferrymq_client::wire;
use ferrymq_tests::cluster::{APPLICATION_CHANNEL, Nodes};
use ferrymq_tests::traffic::{get_from, get_waiting, open_output, put_to};
use ferrymq_tests::wait::{eventually, require, until};

/// `CLWLWGHT` of QM2, QM3 and QM4.
const WEIGHTS: [u64; 3] = [20, 30, 50];

async fn cluster() -> Nodes {
    let nodes = Nodes::started(4, true).await;
    for node in 1..=4 {
        nodes.define(node, APPLICATION_CHANNEL).await;
        let weight = WEIGHTS.get(node.wrapping_sub(2)).unwrap_or(&50);
        let receiver = format!(
            "DEFINE CHANNEL(TO.QM{node}) CHLTYPE(CLUSRCVR) CONNAME('{}') CLUSTER(HARBOUR) CLWLWGHT({weight}) \
             SSLCIPH(ANY_TLS12_OR_HIGHER) SSLPEER('CN=QM*,O=FerryMQ') SHORTTMR(1) SHORTRTY(100000)",
            nodes.connection_name(node)
        );
        nodes.define(node, &receiver).await;
    }
    for node in 2..=4 {
        nodes.define(node, "DEFINE QLOCAL(ORDERS) CLUSTER(HARBOUR) DEFBIND(NOTFIXED) DEFPSIST(YES) MAXDEPTH(1000000)").await;
    }
    catch_up(&nodes).await;
    nodes
}

/// Waits until QM1 has the definitions made on other nodes: its own change is applied after them.
async fn catch_up(nodes: &Nodes) {
    nodes.define(1, "ALTER QMGR DESCR('current')").await;
}

/// Waits until so many messages are on these queue managers together, and says how many each has.
async fn arrived(nodes: &Nodes, on: &[usize], count: u64) -> Vec<u64> {
    eventually(async || {
        let mut depths = Vec::new();
        for node in on {
            depths.push(nodes.depth(*node, "ORDERS").await);
        }
        let state = format!("{depths:?} of {count}");
        require(depths.iter().sum::<u64>() >= count, state).map(|()| depths)
    })
    .await
}

/// Everything on the queue of QM`node`.
async fn take_all(nodes: &Nodes, node: usize) -> Vec<String> {
    let client = nodes.client(node).await;
    let mut all = Vec::new();
    while let Some(message) = client.get(get_from("ORDERS")).await.expect("got") {
        all.push(String::from_utf8(message.data.to_vec()).expect("text"));
    }
    all
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_queue_spreads_by_weight_and_survives_the_loss_of_a_place() {
    let mut nodes = cluster().await;
    let client = nodes.client(1).await.with_timeout(None);
    let mut sent = 0_u64;
    let mut put = async |count: u64| {
        for _ in 0..count {
            client
                .put(put_to("ORDERS", format!("free {sent}")))
                .await
                .expect("put");
            sent += 1;
        }
    };
    put(200).await;
    assert_eq!(arrived(&nodes, &[2, 3, 4], 200).await, [40, 60, 100]);

    // A session whose messages are all for QM4.
    let session = client.session().await.expect("a session");
    let bound = loop {
        let open = wire::OpenCall {
            binding: wire::Binding::OnOpen.into(),
            ..open_output("ORDERS")
        };
        let queue = session.open(open).await.expect("opened");
        if queue.resolved_queue_manager == "QM4" {
            break queue;
        }
        queue.close().await.expect("closed");
    };

    // While messages flow, one is killed: the others take what it would have had.
    nodes.kill(4);
    put(100).await;
    for number in 0..10 {
        let message = put_to("", format!("bound {number}"))
            .message
            .expect("a message");
        let done = bound.put(message, None).await.expect("put");
        assert_eq!(done.resolved_queue_manager, "QM4");
    }
    nodes
        .wait_for(1, "DISPLAY CLUSQMGR(QM4) STATUS", "STATUS", "RETRYING")
        .await;
    put(100).await;
    // What was on its way when it died may be there already: that waits for it, and no more than a few batches.
    let waiting = "DISPLAY QLOCAL(SYSTEM.CLUSTER.TRANSMIT.TO.QM4) CURDEPTH";
    let depth_of = |d: &str| d.parse::<u64>().unwrap_or(0);
    arrived(&nodes, &[2, 3], 200).await;
    until("ten messages wait", async || {
        let depth = nodes.attribute(1, waiting, "CURDEPTH").await;
        depth.is_some_and(|d| depth_of(&d) >= 10)
    })
    .await;

    // It comes back: what was bound to it arrives, and it has its share again.
    nodes.bring_up(4).await;
    nodes
        .wait_for(1, "DISPLAY CLUSQMGR(QM4) STATUS", "STATUS", "RUNNING")
        .await;
    let before = arrived(&nodes, &[2, 3, 4], 410).await;
    put(100).await;
    let now = arrived(&nodes, &[2, 3, 4], 510).await;
    let share: Vec<u64> = now
        .iter()
        .zip(before)
        .map(|(now, before)| now - before)
        .collect();
    assert!((48..=52).contains(&share[2]), "{share:?}");

    // Depths include uncommitted batches. An empty transmission queue means that they are committed.
    for node in 2..=4 {
        let queue = format!("DISPLAY QLOCAL(SYSTEM.CLUSTER.TRANSMIT.TO.QM{node}) CURDEPTH");
        nodes.wait_for(1, &queue, "CURDEPTH", "0").await;
    }

    // Nothing is lost, nothing is there twice, and what was bound is where it belongs.
    let mut all = Vec::new();
    for node in 2..=4 {
        let taken = take_all(&nodes, node).await;
        let bound = taken
            .iter()
            .filter(|text| text.starts_with("bound"))
            .count();
        assert_eq!(bound, if node == 4 { 10 } else { 0 });
        all.extend(taken);
    }
    let different: BTreeSet<&String> = all.iter().collect();
    assert_eq!((all.len(), different.len()), (510, 510));

    // A machine that is gone for good is taken out of the cluster by another.
    nodes.kill(4);
    let remove = "RESET CLUSTER(HARBOUR) ACTION(FORCEREMOVE) QMNAME(QM4) QUEUES(YES)";
    let done = nodes.define(1, remove).await;
    assert!(done.contains("AMQ8559I"), "{done}");
    let gone = nodes.mqsc(1, 1, "DISPLAY CLUSQMGR(QM4)").await;
    assert!(gone.is_err(), "{gone:?}");
    put(10).await;
    arrived(&nodes, &[2, 3], 10).await;
    let twice = nodes.mqsc(1, 1, remove).await;
    assert!(twice.expect_err("it is out").contains("AMQ8147E"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_publication_reaches_subscriptions_at_other_queue_managers_once() {
    let nodes = cluster().await;
    let topic = "DEFINE TOPIC(FERRY) TOPICSTR('ferry') CLUSTER(HARBOUR)";
    nodes.define(2, topic).await;
    nodes.define(3, "DEFINE QLOCAL(NEWS)").await;
    let subscription = "DEFINE SUB(NEWS) TOPICSTR('ferry/#') DEST(NEWS)";
    nodes.define(3, subscription).await;
    catch_up(&nodes).await;
    let client = nodes.client(1).await;
    let session = client.session().await.expect("a session");
    let connected = "DISPLAY CONN(*) WHERE(APPLTAG EQ 'test') ALL";
    let shown = nodes.define(1, connected).await;
    assert!(shown.contains("CHANNEL(APP.SVRCONN)"), "{shown}");
    for (topic, body) in [
        ("ferry/dover", "late"),
        ("harbour", "quiet"),
        ("ferry", "all on time"),
    ] {
        let mut put = put_to("", body);
        put.topic_string = topic.to_owned();
        session.put(put, None).await.expect("published");
    }
    nodes.wait_depth(3, "NEWS", 2).await;
    let reader = nodes.client(3).await;
    for body in ["late", "all on time"] {
        let get = get_waiting("NEWS");
        let message = reader.get(get).await.expect("got");
        assert_eq!(message.expect("a message").data, body);
    }
}
