//! Checkpoints fall behind the journal, on a single copy and on all replicas.

use std::time::Duration;

use ferrymq_client::Client;
use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::slow_disk::{HUNG, SlowDisks};
use ferrymq_tests::traffic::put_to;
use ferrymq_tests::wait::eventually;
use futures::future::join_all;

use crate::replication::support::{Group, STEADY};

const STORAGE: &str = "max_message = '1MiB'\nsegment = '1MiB'\njournal = '8MiB'\n";

/// Four applications put more than the journal holds, while no checkpoint can end until a node reports that it is full.
async fn outrun_checkpoints(nodes: &Nodes, disks: &SlowDisks, client: &Client) {
    for number in nodes.numbers() {
        disks.delay(number, &nodes.data(number).join("qmgrs/QM1/rows"), HUNG);
    }
    let produce = async |_| {
        for _ in 0..20 {
            let put = client.put(put_to("Q", vec![7; 128 << 10])).await;
            put.expect("the put waits");
        }
    };
    let heal = async {
        eventually(async || {
            nodes
                .logs()
                .find("FMQ9012W")
                .ok_or("no journal is full".to_owned())
        })
        .await;
        // The fault outlasts the slowing of the next puts.
        tokio::time::sleep(Duration::from_millis(200)).await;
        nodes.numbers().for_each(|number| disks.heal(number));
    };
    tokio::join!(join_all((0..4).map(produce)), heal);
    assert_eq!(nodes.depth(1, "Q").await, 80);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn u19_puts_to_a_single_copy_wait_for_a_checkpoint() {
    let (mut nodes, disks) = (Nodes::prepare(1, false).await, SlowDisks::build());
    nodes.set_storage(1, STORAGE);
    disks.start(&mut nodes, 1);
    let group = Group::of(nodes, &[1], STEADY).with_objects().await;
    outrun_checkpoints(&group.nodes, &disks, &group.client(1).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn u19_puts_to_replicas_wait_for_a_checkpoint() {
    let (nodes, disks) = (Nodes::prepare(3, true).await, SlowDisks::build());
    let start = |nodes: &mut Nodes, number: usize| {
        nodes.set_storage(number, STORAGE);
        disks.start(nodes, number);
    };
    let group = Group::start_with(nodes, STEADY, start).await;
    outrun_checkpoints(&group.nodes, &disks, &group.client(1).await).await;
}
