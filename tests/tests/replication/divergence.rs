//! A disk that loses an acknowledged message, while another replica lags and the third is down.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use ferrymq_tests::command_line::{assert_has, text};
use ferrymq_tests::wait::eventually;
use ferrymq_tests::warnings::REPLICA_REBUILT;

use crate::replication::support::Group;

const BLOCK: usize = 4096;

fn store(group: &Group, number: usize) -> PathBuf {
    group.nodes.data(number).join("qmgrs/QM1")
}

/// Calls `damage` with the segment that holds a message, and the message's offset.
fn with_message(store: &Path, number: u32, damage: impl Fn(&fs::File, usize)) {
    let body = format!("message {number}");
    let mut found = 0;
    for entry in fs::read_dir(store.join("journal")).expect("list the journal") {
        let path = entry.expect("list the journal").path();
        let bytes = fs::read(&path).expect("read a file of the journal");
        if let Some(at) = bytes.windows(body.len()).position(|b| b == body.as_bytes()) {
            damage(
                &fs::File::options()
                    .write(true)
                    .open(path)
                    .expect("open the segment"),
                at,
            );
            found += 1;
        }
    }
    assert_eq!(found, 1);
}

/// Node 3 misses the messages `numbers`, and nodes 1 and 2 are killed right after the last.
async fn put_without_node_3(group: &mut Group, numbers: std::ops::Range<u32>) {
    group.kill(3);
    group.put_all("Q", numbers).await;
    group.kill(2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_a_message_that_one_disk_has_lost_is_delivered_from_the_other() {
    let mut group = Group::start_for_elections().await;
    group.declare_fault(0, REPLICA_REBUILT);
    let flip = |file: &fs::File, at: usize| file.write_all_at(b"l", at as u64).unwrap();
    // The lost write takes any later record with it, so nothing in the journal shows that it was there.
    let zero = |file: &fs::File, at: usize| {
        let start = at - at % BLOCK;
        file.write_all_at(&[0; 8 * BLOCK], start as u64).unwrap();
    };
    let damages: [fn(&fs::File, usize); 2] = [flip, zero];
    for (number, damage) in (0..).zip(damages) {
        group.switch_to(1).await;
        group.in_sync().await;
        put_without_node_3(&mut group, number..number + 1).await;
        group.kill(1);
        with_message(&store(&group, 2), number, damage);
        let known = group.nodes.logged(2).len();
        group.restart(2);
        group.restart(3);
        // If the machine stalled for a second before the kill, the journal itself proves the damage.
        eventually(async || {
            let log = group.nodes.logged(2).split_off(known);
            let is_noticed = log.contains("FMQ9831W") || log.contains("FMQ9852E");
            is_noticed.then_some(()).ok_or(log)
        })
        .await;
        if group.nodes.logged(2).split_off(known).contains("FMQ9831W") {
            eventually(async || {
                let status = text(&group.nodes.run(3, &["replica", "status"]).stderr);
                let names_it = status.contains("on n2: it may have lost entries")
                    && status.contains("waits for n1");
                names_it.then_some(()).ok_or(status)
            })
            .await;
        }
        group.restart(1);
        assert_eq!(group.numbers("Q").await, Vec::from_iter(0..=number));
    }
    group.in_sync().await;
    group.switch_to(2).await;
    assert_eq!(group.numbers("Q").await, [0, 1]);

    // Undamaged disks need no more than a majority.
    for number in 1..=3 {
        group.kill(number);
    }
    group.restart(2);
    group.restart(3);
    assert_eq!(group.numbers("Q").await, [0, 1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_a_replica_that_contradicts_its_leader_is_rebuilt_and_drops_nothing() {
    let mut group = Group::start_for_elections().await;
    group.put_all("Q", 0..1).await;
    group.switch_to(1).await;
    group.in_sync().await;
    group.terminate(2);
    let older = group.nodes.data(2).with_extension("older");
    let copied = Command::new("cp")
        .arg("-a")
        .args([&store(&group, 2), &older])
        .status();
    assert!(copied.unwrap().success());
    group.restart(2);
    group.in_sync().await;
    put_without_node_3(&mut group, 1..2).await;
    group.terminate(1);

    group.declare_fault(1, REPLICA_REBUILT);
    group.nodes.expect_logged(&["FMQ9830E", "FMQ9834E"]);
    // Without the voter's record, nothing shows that the copy is old: the others go on without message 1.
    fs::remove_dir_all(store(&group, 2)).unwrap();
    fs::rename(&older, store(&group, 2)).unwrap();
    drop(fs::remove_file(
        store(&group, 2).join("journal/voter.state"),
    ));
    group.restart(2);
    group.restart(3);
    group.put_all("Q", 2..5).await;
    group.restart(1);
    group.in_sync().await;
    group.put_all("Q", 5..10).await;
    group.switch_to(1).await;
    assert_eq!(group.numbers("Q").await, [0, 2, 3, 4, 5, 6, 7, 8, 9]);
    let log = group.nodes.logged(1);
    assert_has(&log, "FMQ9834E");
    assert_has(&log, "FMQ9853W");
}
