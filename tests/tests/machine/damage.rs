//! Damaged files.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use ferrymq_tests::file_faults;
use ferrymq_tests::traffic::drain;
use ferrymq_tests::wait::until;

use crate::machine::support::{Node, body, put_all};

/// Flips a bit in the body of a message, if the file has it.
fn flip(file: &Path, number: u32) -> bool {
    let (bytes, needle) = (fs::read(file).expect("read"), body(number, 200));
    let Some(at) = bytes
        .windows(16)
        .position(|window| window == &needle[100..116])
    else {
        return false;
    };
    let file = fs::File::options().write(true).open(file).expect("open");
    file.write_all_at(&[bytes[at] ^ 1], at as u64)
        .expect("write");
    true
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn u9_a_flipped_bit_costs_one_message_and_spares_the_backup() {
    let mut node = Node::started();
    node.mqsc("DEFINE QLOCAL(R)");
    let client = node.client().await;
    for n in 0..25 {
        put_all(&client, "Q", n..n + 1, 100_000).await;
        put_all(&client, "R", n + 100..n + 101, 100_000).await;
    }
    until("a checkpoint", async || !node.tables().is_empty()).await;
    node.run(&["backup", "create", "backup"], 0);
    node.stop();
    assert!(node.tables().iter().any(|file| flip(file, 3)));
    node.run(&["backup", "verify", "backup"], 0);
    node.start();
    let client = node.client().await;
    // Only compaction reads the damaged block.
    until("the row store is rebuilt", async || {
        assert_eq!(drain(&client, "R").await, Vec::from_iter(100..125));
        put_all(&client, "R", 100..125, 100_000).await;
        node.log().contains("FMQ9502W")
    })
    .await;
    assert!(!node.log().contains("FMQ9010S"));
    assert_eq!(
        drain(&client, "Q").await,
        Vec::from_iter((0..25).filter(|n| *n != 3))
    );
    node.wait_problem("integrity", Some(200)).await;
    node.mqsc("CLEAR QLOCAL(Q)");
    node.wait_problem("integrity", None).await;
    node.kill();
    node.run(&["store", "check", "data"], 0);
    node.start();
    assert_eq!(
        drain(&node.client().await, "R").await,
        Vec::from_iter(100..125)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_a_store_without_hard_links_is_backed_up_and_rebuilt() {
    let mut node = Node::new();
    let library = file_faults::build(&node.path(""));
    let no_links = format!("export NO_HARD_LINKS=1 LD_PRELOAD='{}'", library.display());
    assert!(node.start_after(&no_links, node.log_file()));
    node.mqsc("DEFINE QLOCAL(Q)");
    put_all(&node.client().await, "Q", 0..50, 100_000).await;
    until("a checkpoint", async || !node.tables().is_empty()).await;
    node.run(&["backup", "create", "backup"], 0);
    node.run(&["backup", "verify", "backup"], 0);
    node.stop();

    assert!(node.tables().iter().any(|file| flip(file, 3)));
    assert!(node.start_after(&no_links, node.log_file()));
    let client = node.client().await;
    until("the row store is rebuilt", async || {
        drain(&client, "Q").await;
        put_all(&client, "Q", 100..125, 100_000).await;
        node.log().contains("FMQ9502W")
    })
    .await;
    node.kill();
    let kept = fs::read_dir(node.path("data/qmgrs/QM1/rows.damaged"));
    assert_ne!(kept.unwrap().count(), 0);

    fs::remove_dir_all(node.path("data")).unwrap();
    node.run(&["backup", "restore", "backup", "data"], 0);
    node.start();
    assert_eq!(
        drain(&node.client().await, "Q").await,
        Vec::from_iter(0..50)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn u9_a_flipped_bit_in_the_journal_does_not_fail_the_checkpoint() {
    let node = Node::started();
    let client = node.client().await;
    put_all(&client, "Q", 0..2, 1000).await;
    assert!(flip(
        &node.path("data/qmgrs/QM1/journal/segment-00000001.journal"),
        1
    ));
    put_all(&client, "Q", 2..50, 100_000).await;
    until("a checkpoint", async || !node.tables().is_empty()).await;
    assert!(!node.log().contains("FMQ9010S"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_manifest_lost_before_the_first_checkpoint_loses_nothing() {
    let mut node = Node::started();
    put_all(&node.client().await, "Q", 0..3, 10).await;
    node.kill();
    let rows = node.path("data/qmgrs/QM1/rows");
    fs::remove_file(rows.join(fs::read_to_string(rows.join("CURRENT")).unwrap().trim())).unwrap();
    node.run(&["store", "check", "data"], 0);
    node.start();
    assert_eq!(drain(&node.client().await, "Q").await, [0, 1, 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_queue_manager_that_cannot_start_leaves_the_other_running_and_returns() {
    let mut node = Node::new();
    node.configure("['QM1']", "['QM1', 'QM2']");
    node.start();
    for name in ["QM1", "QM2"] {
        node.run(&["mqsc", "-m", name, "-e", "DEFINE QLOCAL(Q)"], 0);
    }
    node.stop();
    let store = node.path("data/qmgrs/QM1");
    fs::rename(&store, node.path("away")).unwrap();
    node.start();
    assert_eq!(node.problem("queue managers"), Some(503));
    node.run(&["put", "-m", "QM2", "Q", "x"], 0);
    // Without a name, QM2 is not taken for the only one.
    assert!(!node.output(&["put", "Q", "x"]).status.success());
    assert!(
        !node
            .output(&["backup", "create", "partial"])
            .status
            .success()
    );
    fs::rename(node.path("away"), &store).unwrap();
    node.wait_problem("queue managers", None).await;
    node.run(&["mqsc", "-m", "QM1", "-e", "DEFINE QLOCAL(R)"], 0);
    node.run(&["put", "-m", "QM1", "R", "x"], 0);
}
