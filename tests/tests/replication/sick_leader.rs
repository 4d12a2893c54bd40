//! The disk of the active replica is full, slow or hung.

use std::time::Duration;

use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::{check, json, text};
use ferrymq_tests::slow_disk::HUNG;
use ferrymq_tests::small_disk::SmallDisk;
use ferrymq_tests::wait::eventually;
use ferrymq_tests::warnings::DISK_FULL;

use crate::replication::support::{Group, QUICK, numbered};

const HANDED_OVER: &str = "FMQ9862W";

/// Waits until `replica status` and `cluster health` on node `on` name the cause on node `sick`.
async fn wait_reported(group: &Group, on: usize, sick: usize, cause: &str) {
    for command in [["replica", "status"], ["cluster", "health"]] {
        eventually(async || {
            let output = group.nodes.run(on, &command);
            let output = text(&output.stdout) + &text(&output.stderr);
            let names_it =
                |line: &str| line.contains(&format!("QM1 on n{sick}")) && line.contains(cause);
            if output.lines().any(names_it) {
                Ok(())
            } else {
                Err(output)
            }
        })
        .await;
    }
}

/// Puts messages from number `first` on until node 1 has handed over. Returns the next number.
async fn put_until_handover(group: &Group, first: u32) -> u32 {
    let mut next = first;
    eventually(async || {
        let (active, client) = group.active().await;
        client
            .put(numbered("Q", next))
            .await
            .map_err(|e| e.to_string())?;
        next += 1;
        if active == 1 {
            Err("node 1 is active".to_owned())
        } else {
            Ok(next)
        }
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_a_leader_with_a_full_disk_hands_over_and_does_not_take_the_lead_back() {
    let nodes = Nodes::prepare(3, true).await;
    let Some(disk) = SmallDisk::mount(nodes.data(1), 160) else {
        return;
    };
    let group = Group::start_with(nodes, QUICK, Nodes::start).await;
    group.switch_to(1).await;
    group.declare_fault(1, DISK_FULL);
    let filler = disk.fill();
    let count = put_until_handover(&group, 0).await;
    wait_reported(&group, 2, 1, "MiB free").await;
    let refusal = group.try_run(2, "replica switch QM1 --to n1").unwrap_err();
    assert!(refusal.contains("MiB free"), "{refusal}");

    std::fs::remove_file(filler).unwrap();
    group.in_sync().await;
    assert_eq!(group.numbers("Q").await, Vec::from_iter(0..count));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_a_leader_with_a_slow_disk_hands_over_unless_all_are_slow() {
    let (group, disks) = Group::start_on_slow_disks("1500ms").await;
    let slow = |number| {
        let store = group.nodes.data(number).join("qmgrs");
        disks.delay(number, &store, Duration::from_millis(600));
    };
    group.switch_to(1).await;
    group.declare_fault(1, &[]);
    slow(1);
    let count = put_until_handover(&group, 0).await;
    wait_reported(&group, 2, 1, "slow").await;

    slow(2);
    slow(3);
    group.put_all("Q", count..count + 7).await;
    for sick in 2..=3 {
        wait_reported(&group, 2, sick, "slow").await;
        assert!(!group.nodes.logged(sick).contains(HANDED_OVER));
    }
    assert_eq!(group.numbers("Q").await, Vec::from_iter(0..count + 7));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_a_leader_with_a_hung_disk_hands_over_and_names_its_successor() {
    let (group, disks) = Group::start_on_slow_disks(QUICK).await;
    eventually(async || group.try_run(1, "cluster leader transfer n1")).await;
    group.switch_to(1).await;
    group.declare_fault(1, &[]);
    disks.delay(1, &group.nodes.data(1), HUNG);
    let count = put_until_handover(&group, 0).await;
    for on in [2, 1] {
        wait_reported(&group, on, 1, "hung").await;
    }
    let (health, _) = check(&group.nodes.run(2, &["cluster", "health", "-ojson"]), 1);
    assert_eq!(json(&health)["may_fail"], 0, "{health}");
    eventually(async || group.nodes.mqsc(1, 1, "DISPLAY QMSTATUS").await).await;
    // The node also led the definitions.
    group.mqsc_on(2, "DEFINE QLOCAL(LATER) REPLACE").await;
    assert_eq!(group.numbers("Q").await, Vec::from_iter(0..count));
}
