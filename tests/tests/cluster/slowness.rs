//! The leader of the definitions stays while disks or processors are slow.

use std::time::Duration;

use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::{check, json};
use ferrymq_tests::slow_disk::{HUNG, SlowDisks};
use ferrymq_tests::wait::eventually;
use nix::sys::signal::Signal;
use tokio::time::sleep;

/// Longer than the two election timeouts after which an election has begun.
const PAUSE: Duration = Duration::from_secs(5);

fn term(nodes: &Nodes) -> u64 {
    let (members, _) = check(&nodes.run_line(1, "cluster members -ojson"), 0);
    json(&members)["term"].as_u64().expect("a term")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_a_pause_of_the_followers_disks_or_of_all_nodes_causes_no_election() {
    let mut nodes = Nodes::prepare(3, true).await.with_elections();
    let disks = SlowDisks::build();
    nodes.start_each(|nodes, n| disks.start(nodes, n)).await;
    for number in nodes.numbers() {
        nodes.wait_up(number).await;
    }
    check(&nodes.run_line(1, "cluster leader transfer n1"), 0);
    let define = async |queue: &str| {
        let command = format!("DEFINE QLOCAL({queue}) REPLACE");
        nodes.mqsc(1, 1, &command).await
    };
    define("BEFORE").await.unwrap();
    let before = term(&nodes);

    for follower in [2, 3] {
        disks.delay(follower, &nodes.data(follower).join("metadata"), HUNG);
    }
    let heal = async {
        sleep(PAUSE).await;
        [2, 3].into_iter().for_each(|follower| disks.heal(follower));
    };
    // The command's own time limit may end first.
    tokio::join!(eventually(async || define("DURING").await), heal);
    assert_eq!(term(&nodes), before, "after the pause of the disks");

    nodes.numbers().for_each(|number| nodes.pause(number));
    sleep(PAUSE).await;
    for number in nodes.numbers().rev() {
        nodes.signal(number, Signal::SIGCONT);
    }
    define("AFTER").await.unwrap();
    assert_eq!(term(&nodes), before, "after the pause of the nodes");
}
