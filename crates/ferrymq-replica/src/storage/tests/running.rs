//! A store with its threads, on real files.

use std::fs;

use openraft::StorageError;
use openraft::storage::{RaftLogReader as _, RaftLogStorage as _};
use openraft::testing::log::{StoreBuilder, Suite};
use tempfile::{TempDir, tempdir};

use ferrymq_store::{RecordLog as _, RowKey, StoreError};

use super::*;
use crate::storage::index::{CACHE_BYTES, Source};
use crate::storage::{LogStorage, StateMachine, scrub};
use crate::storage::{StoreKind, StoredReplica, inspect};
use crate::types::{TypeConfig, Vote};

const LARGE: ReplicaOptions = ReplicaOptions {
    journal: JournalOptions {
        segment_bytes: 2 << 20,
        segments_max: 32,
        ..OPTIONS.journal
    },
    ..OPTIONS
};

struct Builder;

impl StoreBuilder<TypeConfig, LogStorage, StateMachine, (ReplicaStore, TempDir)> for Builder {
    async fn build(
        &self,
    ) -> Result<((ReplicaStore, TempDir), LogStorage, StateMachine), StorageError<TypeConfig>> {
        let directory = tempdir().unwrap();
        let store = open(directory.path());
        Ok(((store.clone(), directory), store.log(), store.machine()))
    }
}

#[tokio::test]
async fn openraft_storage_suite() {
    Box::pin(Suite::test_all(Builder)).await.unwrap();
}

#[tokio::test]
async fn a_converted_store_keeps_its_messages_and_is_no_single_copy() {
    let directory = tempdir().unwrap();
    let path = directory.path();
    assert_eq!(inspect(path).unwrap(), StoreKind::Empty);
    extend_single_copy(path, 5);
    assert_eq!(inspect(path).unwrap(), StoreKind::Single);
    let store = open(path);
    assert!(store.state().epoch.get() >= 1);
    commit_puts(&store, 2, 800).await;
    store.close();

    assert_eq!(inspect(path).unwrap(), StoreKind::Replica);
    let refusal = Journal::open_directory(&path.join("journal"), OPTIONS.journal).unwrap_err();
    assert!(matches!(refusal, StoreError::NewerFormat { found: 2, .. }));
    assert_eq!(StoredReplica::open(path).unwrap().log().last().get(), 7);
    let reopened = open(path);
    assert_eq!(
        (reopened.replica_id(), reopened.state()),
        (store.replica_id(), store.state())
    );
    assert_eq!(messages(&reopened.reader()), 7);
}

#[tokio::test]
async fn the_log_is_purged_without_raft_and_the_vote_stays() {
    let directory = tempdir().unwrap();
    let store = open(directory.path());
    store.log().save_vote(&Vote::new(3, 9)).await.unwrap();
    // Each of the two loads is larger than the journal.
    commit_puts(&store, 40, 30_000).await;
    let state = store.state();
    for _ in 0..40 {
        commit(
            &store,
            Command::batch(
                &[],
                state.epoch,
                state.position,
                Some(&[1; 30_000]),
                u64::MAX,
            )
            .unwrap(),
        )
        .await;
    }
    assert!(*store.watch_purged().borrow() > Some(40));
    assert!(
        store
            .log()
            .limited_get_log_entries(0, 80)
            .await
            .unwrap()
            .is_empty()
    );
    store.close();
    let store = open(directory.path());
    assert_eq!(messages(&store.reader()), 40);
    assert_eq!(store.state().note.len(), 30_000);
    assert_eq!(
        store.log().read_vote().await.unwrap(),
        Some(Vote::new(3, 9))
    );
}

#[tokio::test]
async fn an_idle_replica_purges_its_log_and_shrinks_its_journal() {
    let directory = tempdir().unwrap();
    let options = ReplicaOptions {
        journal: JournalOptions::DEFAULTS,
        ..OPTIONS
    };
    let store = open_with(directory.path(), options);
    commit_puts(&store, 20, 400_000).await;
    // An entry without a write set is the last.
    commit(&store, vec![Command::takeover(1)]).await;
    assert!(store.shared.log.is_oversized());
    let set_idle = store.shared.with_store(|store| {
        store.set_idle_after(Duration::ZERO);
        Ok(())
    });
    set_idle.unwrap();
    let mut purged = store.watch_purged();
    purged.wait_for(|index| *index == Some(20)).await.unwrap();
    assert!(!store.shared.log.is_oversized());
    assert_eq!(store.pressure(0).used, 0);
    commit_puts(&store, 1, 800).await;
    store.close();
    let store = open_with(directory.path(), options);
    assert_eq!(messages(&store.reader()), 21);
}

#[tokio::test]
async fn a_checkpoint_and_a_restart_between_two_parts_lose_nothing() {
    let directory = tempdir().unwrap();
    let store = open_with(directory.path(), LARGE);
    commit_puts(&store, 1, 8).await;
    let mut parts = next_put(&store, 2 << 20);
    let last = parts.split_off(2);
    commit(&store, parts).await;
    assert_eq!(store.checkpoint().await.unwrap().unwrap().index, 0);
    store.close();
    let store = open_with(directory.path(), LARGE);
    assert_eq!(messages(&store.reader()), 1);
    commit(&store, last).await;
    assert_eq!(messages(&store.reader()), 2);
}

#[tokio::test]
async fn old_entries_leave_memory_and_are_verified_when_read() {
    let directory = tempdir().unwrap();
    let store = open_with(directory.path(), LARGE);
    let first = entries(1, 0, next_put(&store, 400_000));
    commit_puts(&store, 30, 400_000).await;
    store.wait_for_room().await;
    let sources = store.shared.log.index().sources(0..30, u64::MAX);
    let on_disk = sources
        .iter()
        .filter(|source| matches!(source, Source::Journal(_)))
        .count() as u64;
    assert!(store.bytes_after(Some(on_disk - 1)) <= CACHE_BYTES);
    let read = store.log().limited_get_log_entries(0, 30).await.unwrap();
    assert_eq!((read.len(), &read[0]), (5, &first[0]));

    flip_middle_byte(&directory.path().join("journal/segment-00000001.journal"));
    store.checkpoint().await.unwrap();
    assert!(matches!(
        scrub::verify_from(&store.reader(), &RowKey::EMPTY),
        Err(StoreError::Corrupt { .. })
    ));
    store
        .log()
        .limited_get_log_entries(0, 30)
        .await
        .unwrap_err();
    assert!(store.health().damage.unwrap().contains("segment 1 of"));
}

fn flip_middle_byte(file: &Path) {
    let mut bytes = fs::read(file).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(file, bytes).unwrap();
}

#[tokio::test]
async fn snapshots_replace_the_rows_and_a_damaged_one_is_refused() {
    let directory = tempdir().unwrap();
    let (leader, follower) = (
        open(&directory.path().join("a")),
        open(&directory.path().join("b")),
    );
    commit_puts(&follower, 2, 800).await;
    for count in [5, 10] {
        commit_puts(&leader, 5, 800).await;
        install_snapshot(&leader, &follower).await;
        assert_eq!(
            (messages(&follower.reader()), follower.state()),
            (count, leader.state())
        );
    }
    send_snapshot(&leader, &follower).await;
    let files = fs::read_dir(follower.incoming_dir())
        .unwrap()
        .map(|file| file.unwrap().path());
    files
        .filter(|file| file.extension().is_some_and(|e| e == "sst"))
        .for_each(|file| flip_middle_byte(&file));
    assert!(matches!(
        follower.received_snapshot().await,
        Err(StoreError::Corrupt { .. })
    ));
    assert_eq!(follower.health().damage, None);
    commit_puts(&follower, 1, 800).await;
    follower.close();
    assert_eq!(messages(&open(&directory.path().join("b")).reader()), 11);
}

#[tokio::test]
async fn a_backup_is_a_single_copy_store() {
    let (directory, backup) = (tempdir().unwrap(), tempdir().unwrap());
    let store = open(directory.path());
    commit(&store, vec![Command::takeover(50)]).await;
    commit_puts(&store, 3, 800).await;
    let to = backup.path().to_owned();
    let position = tokio::task::spawn_blocking(move || store.copy(&to, &mut |_| {})).await;
    assert_eq!(position.unwrap().unwrap().get(), 3);
    assert_eq!(extend_single_copy(backup.path(), 1), 4);
    let restored = open(backup.path());
    assert_eq!(messages(&restored.reader()), 4);
    assert!(restored.state().epoch.get() > 50);
}

#[tokio::test]
async fn regression_a_start_is_repeated_only_after_a_purge() {
    let directory = tempdir().unwrap();
    let store = open(directory.path());
    commit_puts(&store, 4, 800).await;
    let read_first = || async {
        let purged = store
            .log()
            .get_log_state()
            .await
            .unwrap()
            .last_purged_log_id;
        let first = purged.map_or(0, |id| id.index + 1);
        store
            .shared
            .log
            .index()
            .purge(Some(LogId::new_term_index(1, 1)));
        let entries = store
            .log()
            .try_get_log_entries(first..=first)
            .await
            .unwrap();
        entries.first().map(|entry| entry.log_id.index).ok_or(first)
    };
    assert_eq!(store.start_despite_purges(read_first).await, Ok(2));
    let fail = || async { Err::<(), _>("damaged") };
    assert_eq!(store.start_despite_purges(fail).await, Err("damaged"));
}
