//! Checkpoints fall behind the journal, on a single copy, on the standbys and on all replicas.

use ferrymq_client::Client;
use ferrymq_tests::cluster::{Nodes, PATIENCE};
use ferrymq_tests::slow_disk::{HUNG, SlowDisks};
use ferrymq_tests::traffic::{get_from, put_to};
use ferrymq_tests::wait::eventually;
use futures::future::join_all;

use crate::replication::support::{Group, STEADY};

const STORAGE: &str = "max_message = '1MiB'\nsegment = '1MiB'\njournal = '8MiB'\n";

/// Their commits take more of the journal than the last large message leaves of its segment.
const GETS: usize = 40;

/// More is put at once than the journal holds, while no checkpoint can end on the `slow` nodes. Node 1 is active.
async fn outrun_checkpoints(nodes: &Nodes, disks: &SlowDisks, slow: &[usize], client: &Client) {
    let (depth, warnings) = (nodes.depth(1, "Q").await, || {
        nodes.logs().matches("FMQ9012W").count()
    });
    nodes.define(1, "DEFINE QLOCAL(OTHER) REPLACE").await;
    for put in join_all((0..GETS).map(|_| client.put(put_to("OTHER", "small")))).await {
        put.expect("put");
    }
    let earlier = warnings();
    for &number in slow {
        disks.delay(number, &nodes.data(number).join("qmgrs/QM1/rows"), HUNG);
    }
    let produce = async |_| {
        let put = client.put(put_to("Q", vec![7; 1_000_000])).await;
        put.expect("the put waits");
    };
    let consume = async {
        eventually(async || {
            (warnings() > earlier)
                .then_some(())
                .ok_or("no journal is full".to_owned())
        })
        .await;
        for _ in 0..GETS {
            let get = tokio::time::timeout(PATIENCE, client.get(get_from("OTHER")));
            assert!(get.await.expect("gets go on").expect("get").is_some());
        }
        assert!(nodes.depth(1, "Q").await < depth + 10);
        slow.iter().for_each(|number| disks.heal(*number));
    };
    tokio::join!(join_all((0..10).map(produce)), consume);
    assert_eq!(nodes.depth(1, "Q").await, depth + 10);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn u19_only_puts_to_a_single_copy_wait_for_a_checkpoint() {
    let (mut nodes, disks) = (Nodes::prepare(1, false).await, SlowDisks::build());
    nodes.set_storage(1, STORAGE);
    disks.start(&mut nodes, 1);
    let group = Group::of(nodes, &[1], STEADY).with_objects().await;
    outrun_checkpoints(&group.nodes, &disks, &[1], &group.client(1).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn u19_only_puts_to_replicas_wait_for_a_checkpoint() {
    let (nodes, disks) = (Nodes::prepare(3, true).await, SlowDisks::build());
    let start = |nodes: &mut Nodes, number: usize| {
        nodes.set_storage(number, STORAGE);
        disks.start(nodes, number);
    };
    let group = Group::start_with(nodes, STEADY, start).await;
    for slow in [&[2, 3][..], &[1, 2, 3]] {
        outrun_checkpoints(&group.nodes, &disks, slow, &group.client(1).await).await;
    }
}
