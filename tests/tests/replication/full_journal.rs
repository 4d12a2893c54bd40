//! Checkpoints fall behind the journal, on a single copy, on the standbys and on all replicas.

use ferrymq_client::Client;
use ferrymq_tests::amqp::{self, Endpoint, Library, StockClient};
use ferrymq_tests::cluster::{Nodes, PATIENCE};
use ferrymq_tests::slow_disk::{HUNG, SlowDisks};
use ferrymq_tests::traffic::{get_from, put_to};
use ferrymq_tests::wait::{eventually, until};
use futures::future::join_all;

use crate::replication::support::{Group, STEADY};

const STORAGE: &str = "max_message = '1MiB'\nsegment = '1MiB'\njournal = '8MiB'\n";

/// Their commits take more of the journal than the last large message leaves of its segment.
const GETS: usize = 40;

fn start(nodes: &mut Nodes, disks: &SlowDisks, number: usize) {
    nodes.set_storage(number, STORAGE);
    nodes.set_variable(number, "FERRYMQ_AWAIT_CHECKPOINTS", "1");
    disks.start(nodes, number);
}

/// More is put at once than the journal holds, while no checkpoint can end on the `slow` nodes. Node 1 is active.
/// `meanwhile` runs while the puts wait.
async fn outrun_checkpoints(
    nodes: &Nodes,
    disks: &SlowDisks,
    slow: &[usize],
    client: &Client,
    meanwhile: impl FnOnce(),
) {
    let (depth, warnings) = (nodes.depth(1, "Q").await, || {
        nodes.logs().matches("FMQ9012W").count()
    });
    nodes.define(1, "DEFINE QLOCAL(OTHER) REPLACE").await;
    for put in join_all((0..GETS).map(|_| client.put(put_to("OTHER", "small")))).await {
        put.expect("put");
    }
    // They share the connection with the single calls.
    let producer = client.session().await.expect("a session");
    let consumer = client.session().await.expect("a session");
    let earlier = warnings();
    for &number in slow {
        disks.delay(number, &nodes.data(number).join("qmgrs/QM1/rows"), HUNG);
    }
    let produce = async |number: u64| {
        let put = put_to("Q", vec![7; 1_000_000]);
        if number < 5 {
            client.put(put).await.expect("the put waits");
        } else {
            producer.put(put, None).await.expect("the put waits");
        }
    };
    let consume = async {
        eventually(async || {
            (warnings() > earlier)
                .then_some(())
                .ok_or("no journal is full".to_owned())
        })
        .await;
        tokio::task::block_in_place(meanwhile);
        for _ in 0..GETS / 2 {
            let get = tokio::time::timeout(PATIENCE, consumer.get(get_from("OTHER"), None));
            assert!(get.await.expect("sessions go on").expect("get").is_some());
            let get = tokio::time::timeout(PATIENCE, client.get(get_from("OTHER")));
            assert!(get.await.expect("gets go on").expect("get").is_some());
        }
        assert!(nodes.depth(1, "Q").await < depth + 10);
        slow.iter().for_each(|number| disks.heal(*number));
    };
    tokio::join!(join_all((0..10).map(produce)), consume);
    assert_eq!(nodes.depth(1, "Q").await, depth + 10);
    until("puts resume", async || {
        let log = nodes.logged(1);
        log.rfind("FMQ9011I") >= log.rfind("FMQ9012W")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn u19_only_puts_to_a_single_copy_wait_for_a_checkpoint() {
    let (mut nodes, disks) = (Nodes::prepare(1, false).await, SlowDisks::build());
    start(&mut nodes, &disks, 1);
    let group = Group::of(nodes, &[1], STEADY).with_objects().await;
    outrun_checkpoints(&group.nodes, &disks, &[1], &group.client(1).await, || ()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_only_the_acknowledgements_of_other_amqp_sessions_pass_a_waiting_send() {
    let Some(rhea) = StockClient::find(Library::Rhea) else {
        return;
    };
    let (mut nodes, disks) = (Nodes::prepare(1, false).await, SlowDisks::build());
    nodes.listen_amqp(1);
    start(&mut nodes, &disks, 1);
    let group = Group::of(nodes, &[1], STEADY).with_objects().await;
    for object in [
        "CHANNEL(APP.AMQP) CHLTYPE(AMQP)",
        "QLOCAL(FORWARD)",
        "QLOCAL(SENT)",
    ] {
        group.nodes.define(1, &format!("DEFINE {object}")).await;
    }
    group.put_all("FORWARD", 0..2).await;
    let client = group.client(1).await;
    let forward = || {
        let state = amqp::run(&mut rhea.program(&Endpoint::of(&group.nodes, 1), "forward.js"));
        assert_eq!(state, "send waits, acknowledgement waits");
    };
    outrun_checkpoints(&group.nodes, &disks, &[1], &client, forward).await;
    group.nodes.wait_depth(1, "FORWARD", 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn u19_only_puts_to_replicas_wait_for_a_checkpoint() {
    let (nodes, disks) = (Nodes::prepare(3, true).await, SlowDisks::build());
    let group = Group::start_with(nodes, STEADY, |nodes: &mut Nodes, number| {
        start(nodes, &disks, number)
    })
    .await;
    for slow in [&[2, 3][..], &[1, 2, 3]] {
        outrun_checkpoints(&group.nodes, &disks, slow, &group.client(1).await, || ()).await;
    }
}
