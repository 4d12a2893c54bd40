//! The disks of a majority are slow or pause. The delays are multiples of [`QUICK`], as 700 ms and 1.8 s are of the default timeout.

use std::time::Duration;

use ferrymq_tests::slow_disk::HUNG;
use ferrymq_tests::traffic::non_persistent;
use futures::future::try_join_all;
use tokio::time::{sleep, timeout};

use crate::replication::support::{Group, QUICK, numbered};

const SLOW_SYNC: Duration = Duration::from_millis(1750);
const PAUSE: Duration = Duration::from_millis(4500);

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_a_pause_of_the_standbys_disks_only_delays_commits() {
    let (group, disks) = Group::start_on_slow_disks(QUICK).await;
    let (active, client) = group.active().await;
    for number in 0..10 {
        let put = non_persistent("Q", format!("message {number}"));
        client.put(put).await.unwrap();
    }
    let standbys = group.others(active);
    for &standby in &standbys {
        disks.delay(standby, &group.nodes.data(standby), HUNG);
    }
    let mut put = Box::pin(client.put(numbered("Q", 10)));
    let early = timeout(PAUSE, &mut put).await;
    early.expect_err("the put waits for a second disk");
    standbys.into_iter().for_each(|standby| disks.heal(standby));
    put.await.unwrap();
    assert_eq!(group.numbers("Q").await, Vec::from_iter(0..=10));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_replicas_serve_and_elect_while_every_disk_is_slow() {
    let (mut group, disks) = Group::start_on_slow_disks(QUICK).await;
    let (active, client) = group.active().await;
    // A takeover would lose it.
    client.put(non_persistent("Q", "message 0")).await.unwrap();
    for number in group.nodes.numbers() {
        disks.delay(number, &group.nodes.data(number), SLOW_SYNC);
    }
    // Each arrives during a sync, and there are enough for every disk to be judged slow.
    let put = async |number: u32| {
        sleep(SLOW_SYNC / 4 * number).await;
        client.put(numbered("Q", number)).await
    };
    try_join_all((1..=16).map(put)).await.unwrap();
    let before = group.numbers("Q").await;
    assert_eq!((before[0], before.len()), (0, 17));

    // Storing a vote takes longer than the election timeout.
    group.kill(active);
    assert_eq!(group.numbers("Q").await, before[1..]);
}
