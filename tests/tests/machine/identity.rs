//! Missing, partial and mismatched state.

use std::fs;

use ferrymq_tests::traffic::{drain, put_to};

use crate::machine::support::{Node, put_all};

/// "Lost definitions" in docs/reference/backup.md.
fn redefine(node: &mut Node, queues: &[&str]) {
    fs::rename(node.path("data"), node.path("old")).expect("move");
    node.start();
    for queue in queues {
        node.mqsc(&format!("DEFINE QLOCAL({queue})"));
    }
    node.stop();
    fs::remove_dir_all(node.path("data/qmgrs")).expect("remove");
    fs::rename(node.path("old/qmgrs"), node.path("data/qmgrs")).expect("move");
    fs::remove_dir_all(node.path("old")).expect("remove");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn u15_a_store_opens_only_with_definitions_that_match_it() {
    let mut node = Node::started();
    put_all(&node.client().await, "Q", 0..3, 10).await;
    node.stop();
    fs::remove_dir_all(node.path("data/metadata")).unwrap();
    assert!(
        node.run(&["store", "check", "data"], 1)
            .contains("definitions are missing")
    );
    node.refuses_to_start("definitions are missing");
    redefine(&mut node, &["NEWS", "Q"]);
    node.refuses_to_start("its queue manager has id");
    fs::remove_file(node.path("data/qmgrs/QM1/qmid")).unwrap();
    node.refuses_to_start("which the definitions assign to NEWS");
    redefine(&mut node, &[]);
    node.refuses_to_start("is newer than the definitions");
    redefine(&mut node, &["Q"]);
    node.start();
    assert_eq!(drain(&node.client().await, "Q").await, [0, 1, 2]);
}

#[test]
fn a_new_store_is_announced_and_can_be_forbidden() {
    let mut node = Node::started();
    assert!(node.log().contains("FMQ9504I"));
    node.stop();
    node.configure("[storage]", "[storage]\nrequire_existing = true");
    node.start();
    assert!(!node.log().contains("FMQ9504I"));
    node.stop();
    fs::remove_dir_all(node.path("data")).unwrap();
    node.refuses_to_start("storage.require_existing");
    assert!(!node.path("data/metadata").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn message_ids_do_not_repeat_after_a_restore_or_on_an_empty_directory() {
    let mut node = Node::started();
    node.run(&["backup", "create", "backup"], 0);
    let mut ids = std::collections::BTreeSet::new();
    for restores in [true, true, false, false] {
        node.kill();
        fs::remove_dir_all(node.path("data")).unwrap();
        if restores {
            node.run(&["backup", "restore", "backup", "data"], 0);
        }
        node.start();
        node.mqsc("DEFINE QLOCAL(Q) REPLACE");
        let put = node.client().await.put(put_to("Q", "x")).await.unwrap();
        assert!(ids.insert(put.message_id));
    }
}

#[test]
fn an_interrupted_restore_does_not_start_and_can_be_repeated() {
    let mut node = Node::started();
    node.run(&["backup", "create", "backup"], 0);
    node.kill();
    let data = node.path("data");
    fs::remove_dir_all(&data).unwrap();
    let Some(disk) = ferrymq_tests::small_disk::SmallDisk::mount(data, 40) else {
        return;
    };
    let filler = disk.fill();
    // Hidden from the check for an empty directory, and leaving room for a part of the backup.
    let held = fs::File::options().write(true).open(&filler).unwrap();
    fs::remove_file(filler).unwrap();
    held.set_len(37 << 20).unwrap();
    node.run(&["backup", "restore", "backup", "data"], 1);
    node.refuses_to_start("a restore was interrupted");
    drop(held);
    let marker = node.path("data/restore-in-progress");
    for listed in fs::read_to_string(&marker).unwrap().lines() {
        // The restore may not have reached it.
        drop(fs::remove_dir_all(node.path("data").join(listed)));
    }
    fs::remove_file(marker).unwrap();
    node.run(&["backup", "restore", "backup", "data"], 0);
    node.start();
    node.mqsc("DISPLAY QLOCAL(Q)");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn lost_definitions_are_replaced_from_a_backup_and_newer_messages_stay() {
    let mut node = Node::started();
    node.run(&["backup", "create", "backup"], 0);
    put_all(&node.client().await, "Q", 0..3, 10).await;
    node.kill();
    fs::remove_dir_all(node.path("data/metadata")).unwrap();
    fs::rename(node.path("backup/metadata"), node.path("data/metadata")).unwrap();
    node.start();
    assert_eq!(drain(&node.client().await, "Q").await, [0, 1, 2]);
}
