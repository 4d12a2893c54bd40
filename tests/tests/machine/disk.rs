//! Full and failing disks.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use ferrymq_client::Client;
use ferrymq_tests::command_line::assert_has;
use ferrymq_tests::skip::skipped;
use ferrymq_tests::small_disk::SmallDisk;
use ferrymq_tests::traffic::{drain, get_from, put_to};
use ferrymq_tests::wait::until;
use ferrymq_types::ReasonCode;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::machine::support::{Node, body, http, put_all};

fn on_small_disk(mebibytes: u32) -> Option<(Node, SmallDisk)> {
    let mut node = Node::new();
    let disk = SmallDisk::mount(node.path("data"), mebibytes)?;
    node.start();
    node.mqsc("DEFINE QLOCAL(Q) MAXDEPTH(100000)");
    Some((node, disk))
}

/// Puts until the node says that its disk is full; returns the count.
async fn fill(node: &Node, client: &Client) -> u32 {
    let mut count = 0;
    loop {
        match client.put(put_to("Q", body(count, 50_000))).await {
            Ok(_) => count += 1,
            Err(error) => {
                assert_eq!(error.reason(), ReasonCode::STORAGE_MEDIUM_FULL);
                let (status, why) = http(&node.monitoring, "/readyz");
                if status == 503 && why.contains("MiB free") {
                    return count;
                }
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn u18_a_backlog_that_fills_the_disk_is_drained_and_its_space_returns() {
    let Some((mut node, _disk)) = on_small_disk(120) else {
        return;
    };
    let count = fill(&node, &node.client().await).await;
    assert!(count > 800, "{count}");
    assert_eq!(http(&node.monitoring, "/readyz?exclude=storage").0, 200);
    node.kill();
    node.start();
    let client = node.client().await;
    for _ in 0..count / 2 {
        client.get(get_from("Q")).await.unwrap().unwrap();
    }
    node.wait_problem("storage", None).await;
    assert_eq!(drain(&client, "Q").await, Vec::from_iter(count / 2..count));
    until("the table files shrink", async || {
        node.table_bytes() < 2_000_000
    })
    .await;
    node.wait_problem("storage", None).await;
    put_all(&client, "Q", 0..10, 50_000).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn u18_a_node_starts_and_drains_on_a_disk_that_another_program_filled() {
    let Some((mut node, disk)) = on_small_disk(120) else {
        return;
    };
    // The gets need more journal than there is.
    put_all(&node.client().await, "Q", 0..2200, 3000).await;
    node.kill();
    let filler = disk.fill();
    node.start();
    let client = node.client().await;
    let refused = client.put(put_to("Q", "more")).await.unwrap_err();
    assert_eq!(refused.reason(), ReasonCode::STORAGE_MEDIUM_FULL);
    assert_eq!(node.problem("storage"), Some(503));
    assert_eq!(drain(&client, "Q").await, Vec::from_iter(0..2200));
    assert_eq!(node.log().matches("FMQ9014E").count(), 1);
    fs::remove_file(filler).unwrap();
    node.wait_problem("storage", None).await;
    node.mqsc("DEFINE QLOCAL(R)");
    put_all(&client, "R", 0..1, 10).await;
}

#[test]
fn regression_a_failed_backup_names_the_disk_that_is_full() {
    let Some((node, disk)) = on_small_disk(120) else {
        return;
    };
    let target = SmallDisk::mount(node.path("target"), 1).unwrap();
    let _filler = target.fill();
    let error = node.run(&["backup", "create", "target/backup"], 1);
    assert_has(&error, &format!("{}/", node.path("target").display()));
    drop(target);
    node.mqsc("DEFINE QLOCAL(NOT.FLUSHED)");
    let _filler = disk.fill();
    let error = node.run(&["backup", "create", "backup"], 1);
    assert_has(&error, "flush data/");
    assert_has(&error, "no space");
}

/// Default storage settings, with which the journal starts small.
fn with_small_journal(mebibytes: u32, storage: &str) -> Option<(Node, SmallDisk)> {
    let mut node = Node::new();
    node.configure(
        "max_message = '1MiB'\nsegment = '1MiB'\njournal = '8MiB'",
        storage,
    );
    let disk = SmallDisk::mount(node.path("data"), mebibytes)?;
    node.start();
    node.mqsc("DEFINE QLOCAL(Q) MAXDEPTH(100000)");
    Some((node, disk))
}

/// The disk space of `QM1`, rounded up.
fn store_mebibytes(node: &Node) -> u32 {
    let du = Command::new("du")
        .arg("-sm")
        .arg(node.path("data/qmgrs/QM1"))
        .output();
    let text = String::from_utf8(du.expect("run du").stdout).expect("text");
    let size = text.split_whitespace().next().expect("a size");
    size.parse().expect("a number")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_idle_queue_manager_takes_16_mib_before_and_after_a_load() {
    let Some((mut node, _disk)) = with_small_journal(500, "") else {
        return;
    };
    assert!(store_mebibytes(&node) <= 16);
    let client = node.client().await;
    put_all(&client, "Q", 0..70, 1_000_000).await;
    assert!(store_mebibytes(&node) > 128);
    assert_eq!(drain(&client, "Q").await, Vec::from_iter(0..70));
    put_all(&client, "Q", 70..72, 10).await;
    until("the store shrinks", async || store_mebibytes(&node) <= 16).await;
    node.kill();
    node.start();
    assert_eq!(drain(&node.client().await, "Q").await, [70, 71]);
    assert!(store_mebibytes(&node) <= 16);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn u18_a_small_journal_drains_on_a_disk_that_another_program_filled() {
    let Some((mut node, disk)) = with_small_journal(300, "") else {
        return;
    };
    let put = "bench put --queue Q --messages 3000 --size 100 --syncpoint 100";
    node.run(&Vec::from_iter(put.split(' ')), 0);
    node.kill();
    let _filler = disk.fill();
    node.start();
    let client = node.client().await;
    let refused = client.put(put_to("Q", "more")).await.unwrap_err();
    assert_eq!(refused.reason(), ReasonCode::STORAGE_MEDIUM_FULL);
    // The gets take three times the space that the journal holds.
    assert_eq!(drain(&client, "Q").await.len(), 3000);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn u18_a_small_journal_has_room_for_each_large_message_that_is_accepted() {
    let Some((node, _disk)) = with_small_journal(200, "max_message = '60MiB'") else {
        return;
    };
    node.mqsc("ALTER QMGR MAXMSGL(62914560)");
    node.mqsc("ALTER QLOCAL(Q) MAXMSGL(62914560)");
    let client = node.client().await;
    put_all(&client, "Q", 0..1, 50_000_000).await;
    node.wait_problem("storage", Some(503)).await;
    assert_eq!(drain(&client, "Q").await, [0]);
    node.wait_problem("storage", None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn u18_definitions_wait_out_a_full_disk() {
    let Some((node, disk)) = on_small_disk(100) else {
        return;
    };
    let filler = disk.fill();
    assert!(!node.output(&["cluster", "snapshot"]).status.success());
    assert!(node.problem("definition changes").is_some());
    fs::remove_file(filler).unwrap();
    node.wait_problem("definition changes", None).await;
    node.mqsc("DEFINE QLOCAL(R)");
    node.run(&["cluster", "snapshot"], 0);
    assert_eq!(node.problem("definitions"), None);
}

/// Fails every sync of one file with `EIO` until it is dropped.
struct FailingSyncs(Child);

impl FailingSyncs {
    async fn of(node: &Node, file: &Path) -> Option<Self> {
        let strace = Command::new("strace")
            .args(["-f", "-e", "trace=fsync,fdatasync"])
            .args(["-e", "inject=fsync,fdatasync:error=EIO"])
            .args(["-p", &node.pid().to_string(), "-P"])
            .arg(file)
            .stderr(fs::File::create(node.path("trace")).expect("create"))
            .spawn();
        let strace = strace.map_err(|error| skipped(format!("cannot run strace: {error}")));
        let mut failing = Self(strace.ok()?);
        let is_attached = || trace(node).contains(" attached");
        until("strace attaches or exits", async || {
            is_attached() || failing.0.try_wait().expect("wait").is_some()
        })
        .await;
        if !is_attached() {
            skipped(format!("strace cannot attach: {}", trace(node)));
            return None;
        }
        Some(failing)
    }
}

impl Drop for FailingSyncs {
    fn drop(&mut self) {
        // SIGTERM lets it detach. An error means that it has exited.
        if kill(Pid::from_raw(self.0.id().cast_signed()), Signal::SIGTERM).is_ok() {
            drop(self.0.wait());
        }
    }
}

fn trace(node: &Node) -> String {
    fs::read_to_string(node.path("trace")).expect("read the trace")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn inv_s2_definitions_recover_from_failed_syncs_without_a_restart() {
    let mut node = Node::started();
    let segment = node.path("data/metadata/log/segment-00000001.journal");
    let Some(failing) = FailingSyncs::of(&node, &segment).await else {
        return;
    };
    let in_doubt = node.output(&["mqsc", "-e", "DEFINE QLOCAL(DURING)"]);
    assert!(!in_doubt.status.success());
    assert!(node.problem("definition changes").is_some());
    put_all(&node.client().await, "Q", 0..3, 10).await;
    drop(failing);
    node.wait_problem("definition changes", None).await;
    node.mqsc("DEFINE QLOCAL(AFTER.LOG)");

    let write_ahead_log = fs::read_dir(node.path("data/metadata/state"))
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|end| end == "log"))
        .max();
    let failing = FailingSyncs::of(&node, &write_ahead_log.unwrap()).await;
    // In doubt if the rows take long to reopen; applied in either case.
    node.output(&["mqsc", "-e", "DEFINE QLOCAL(DURING.ROWS)"]);
    until("a sync fails", async || trace(&node).contains("INJECTED")).await;
    drop(failing);
    node.mqsc("DEFINE QLOCAL(AFTER.ROWS)");
    node.run(&["backup", "create", "backup"], 0);
    node.kill();
    node.start();
    for queue in ["DURING", "AFTER.LOG", "DURING.ROWS", "AFTER.ROWS"] {
        node.mqsc(&format!("DISPLAY QLOCAL({queue})"));
    }
    assert_eq!(drain(&node.client().await, "Q").await, [0, 1, 2]);
}

/// Runs a script in the node's directory.
fn shell(node: &Node, script: &str) -> Result<(), String> {
    let output = Command::new("sh")
        .args(["-ec", script])
        .current_dir(node.path(""))
        .output()
        .expect("run sh");
    output
        .status
        .success()
        .then_some(())
        .ok_or_else(|| String::from_utf8_lossy(&output.stderr).into_owned())
}

struct Unmount(PathBuf);

impl Drop for Unmount {
    fn drop(&mut self) {
        // It may never have been mounted.
        drop(Command::new("umount").arg("-l").arg(&self.0).output());
    }
}

/// ext4 on a thin volume: write-back fails where the image has a hole and its pool is full.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn u10_recovery_after_a_failed_write_back_reads_the_disk_and_not_the_cache() {
    let mut node = Node::new();
    let Some(pool) = SmallDisk::mount(node.path("pool"), 160) else {
        return;
    };
    let _mounted = Unmount(node.path("data"));
    let mount = "mount -o loop pool/image data";
    let create =
        "mkdir data; fallocate -l 150M pool/image; mkfs.ext4 -q -b 4096 -E nodiscard pool/image";
    if let Err(why) = shell(
        &node,
        &format!("{create}; {mount}; fallocate -l 150M pool/image"),
    ) {
        return skipped(format!("cannot mount ext4 on a loop device: {why}"));
    }
    node.start();
    node.mqsc("DEFINE QLOCAL(Q)");
    let client = node.client().await;
    client
        .put(put_to("Q", "\0\0\0\0THE-LAST-RECORD"))
        .await
        .unwrap();
    let punch = "at=$(grep -abom1 THE-LAST-RECORD pool/image | cut -d: -f1); \
                 fallocate -p -o $((at / 4096 * 4096 + 4096)) -l 65536 pool/image";
    shell(&node, punch).unwrap();
    let filler = pool.fill();
    let session = client.session().await.unwrap();
    let failed = client.put(put_to("Q", body(999, 9000))).await.unwrap_err();
    assert_eq!(failed.reason(), ReasonCode::IN_DOUBT);
    node.wait_problem("queue managers", Some(503)).await;
    let ended = tokio::time::timeout(
        ferrymq_tests::cluster::PATIENCE / 2,
        session.get(get_from("Q"), None),
    );
    assert!(ended.await.expect("the session ends").is_err());
    fs::remove_file(filler).unwrap();
    node.wait_problem("queue managers", None).await;
    node.wait_problem("storage", None).await;
    put_all(&client, "Q", 1..20, 10).await;
    drop(session);
    node.stop();
    shell(&node, &format!("umount data; {mount}")).unwrap();
    node.start();
    assert_eq!(
        drain(&node.client().await, "Q").await,
        Vec::from_iter(0..20)
    );
}
