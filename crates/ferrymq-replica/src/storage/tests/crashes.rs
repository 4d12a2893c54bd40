//! A process that aborts at each step of a creation, a conversion, a purge and a snapshot install.

use std::os::unix::process::ExitStatusExt as _;
use std::process;

use openraft::storage::{RaftLogReader as _, RaftLogStorage as _};
use tempfile::{TempDir, tempdir};

use super::*;
use crate::storage::{StoreKind, inspect};
use crate::types::Vote;

const DIRECTORY: &str = "FERRYMQ_TEST_REPLICA_DIRECTORY";
const SIGABRT: i32 = 6;

/// Also the child process of the other tests.
#[tokio::test]
async fn lifecycle() {
    let directory = match std::env::var_os(DIRECTORY) {
        Some(given) => (given.into(), None),
        None => tempdir()
            .map(|own| (own.path().to_owned(), Some(own)))
            .unwrap(),
    };
    extend_single_copy(&directory.0.join("leader"), 5);
    let (leader, follower) = (
        open(&directory.0.join("leader")),
        open(&directory.0.join("follower")),
    );
    follower.log().save_vote(&Vote::new(1, 7)).await.unwrap();
    commit_puts(&follower, 2, 800).await;
    follower.checkpoint().await.unwrap();
    commit_puts(&leader, 3, 800).await;
    install_snapshot(&leader, &follower).await;
    leader
        .log()
        .purge(LogId::new_term_index(1, 1))
        .await
        .unwrap();
    assert_eq!(messages(&follower.reader()), 8);
}

fn crash_at(point: &str) -> TempDir {
    let directory = tempdir().unwrap();
    let child = process::Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "storage::tests::crashes::lifecycle"])
        .current_dir(directory.path())
        .env(DIRECTORY, directory.path())
        .env("FERRYMQ_CRASH_AT", point)
        .output()
        .unwrap();
    assert_eq!(child.status.signal(), Some(SIGABRT), "{point}: {child:?}");
    directory
}

#[tokio::test]
async fn a_crash_in_a_creation_conversion_or_purge_leaves_a_whole_store() {
    for (point, store, kind, count) in [
        ("store.after_flush", "leader", StoreKind::Single, 5),
        ("replica.before_mark", "leader", StoreKind::Single, 5),
        ("replica.after_mark", "leader", StoreKind::Replica, 5),
        ("replica.before_mark:2", "follower", StoreKind::Empty, 0),
        ("replica.after_mark:2", "follower", StoreKind::Empty, 0),
        ("replica.after_purge", "leader", StoreKind::Replica, 8),
    ] {
        let directory = crash_at(point);
        let path = directory.path().join(store);
        assert_eq!(inspect(&path).unwrap(), kind, "{point}");
        let store = open(&path);
        commit_puts(&store, 1, 800).await;
        assert_eq!(messages(&store.reader()), count + 1, "{point}");
    }
}

#[tokio::test]
async fn a_crash_in_a_checkpoint_or_install_leaves_the_old_or_the_new_state() {
    for (point, count, applied) in [
        ("store.after_flush:2", 2, 1),
        ("replica.install_staged", 2, 1),
        ("replica.install_committed", 8, 2),
        ("replica.install_rows_removed", 8, 2),
        ("replica.install_swapped", 8, 2),
    ] {
        let directory = crash_at(point);
        let store = open(&directory.path().join("follower"));
        assert_eq!(
            store
                .machine()
                .applied_state()
                .await
                .unwrap()
                .0
                .unwrap()
                .index,
            applied,
            "{point}"
        );
        assert_eq!(
            store.log().read_vote().await.unwrap(),
            Some(Vote::new(1, 7))
        );
        assert!(!directory.path().join("follower/rows.install-1").exists());
        commit_puts(&store, 1, 800).await;
        assert_eq!(messages(&store.reader()), count + 1, "{point}");
    }
}
