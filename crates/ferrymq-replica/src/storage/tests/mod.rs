//! Tests of a replica's store, without a Raft runtime.

mod crashes;
mod power_loss;
mod running;

use std::path::Path;
use std::time::Duration;

use futures::StreamExt as _;
use openraft::EntryPayload;
use openraft::storage::{RaftLogReader as _, RaftLogStorageExt as _, RaftStateMachine as _};

use ferrymq_journal::{Journal, JournalOptions};
use ferrymq_store::conformance::message;
use ferrymq_store::{
    LogRead, LogSync as _, QueueManagerStore, Reader, RecoveredRow, RowStore, StoreOptions,
};
use ferrymq_store_rocksdb::{RocksOptions, RocksRows};
use ferrymq_types::{Position, QueueManagerName, WriteSet};

use super::{ReplicaOptions, ReplicaStore, SnapshotData};
use crate::command::Command;
use crate::types::{Entry, LogId};

const OPTIONS: ReplicaOptions = ReplicaOptions::new(
    JournalOptions {
        segment_bytes: 64 * 1024,
        segments_max: 8,
        reserve_bytes: 0,
        guard_interval: Duration::from_secs(3600),
        prepare_in_background: false,
    },
    RocksOptions::DEFAULTS,
    StoreOptions::DEFAULTS,
);

fn open_with(directory: &Path, options: ReplicaOptions) -> ReplicaStore {
    ReplicaStore::open(directory, QueueManagerName::new("QM1").unwrap(), options).unwrap()
}

fn open(directory: &Path) -> ReplicaStore {
    open_with(directory, OPTIONS)
}

fn body(number: u64, bytes: usize) -> Vec<u8> {
    number.to_le_bytes().repeat(bytes / 8)
}

/// The write set at position `number`, which puts message `number`.
fn put(number: u64, bytes: usize) -> WriteSet {
    WriteSet {
        position: Position::new(number),
        changes: message(1, number, body(number, bytes)),
    }
}

fn entries(term: u64, first: u64, commands: Vec<Command>) -> Vec<Entry> {
    let entry = |(index, command)| Entry {
        log_id: LogId::new_term_index(term, index),
        payload: EntryPayload::Normal(command),
    };
    (first..).zip(commands).map(entry).collect()
}

/// Appends and applies commands, as a group of one does.
async fn commit(store: &ReplicaStore, commands: Vec<Command>) {
    let entries = entries(1, store.shared.log.index().next_index(), commands);
    let (first, mut log) = (store.shared.log.index().next_index(), store.log());
    log.blocking_append(entries).await.unwrap();
    let committed: Vec<_> = log.entries_stream(first..).await.collect().await;
    let committed = committed.into_iter().map(|entry| Ok((entry?, None)));
    store
        .machine()
        .apply(futures::stream::iter(committed))
        .await
        .unwrap();
}

fn next_put(store: &ReplicaStore, bytes: usize) -> Vec<Command> {
    let state = store.state();
    Command::batch(
        &[put(state.position.get() + 1, bytes)],
        state.epoch,
        state.position,
        Some(b"note"),
        u64::MAX,
    )
    .unwrap()
}

async fn commit_puts(store: &ReplicaStore, count: u64, bytes: usize) {
    for _ in 0..count {
        commit(store, next_put(store, bytes)).await;
    }
}

/// Checks that the messages are numbered from 1 and have their bodies, and returns their count.
fn messages(reader: &Reader<impl LogRead, impl RowStore>) -> u64 {
    let mut count = 0;
    let position = reader.dump(&mut |row| {
        if let RecoveredRow::Message { sequence, row, .. } = row {
            count += 1;
            assert_eq!(sequence.get(), count);
            assert!(reader.fetch_body(row.body)?.unwrap() == body(count, row.body_length as usize));
        }
        Ok(())
    });
    assert_eq!(position.unwrap().get(), count);
    count
}

/// Opens a single copy, adds `count` messages, and returns how many it has.
fn extend_single_copy(directory: &Path, count: u64) -> u64 {
    let journal = Journal::open_directory(&directory.join("journal"), OPTIONS.journal).unwrap();
    let rows = directory.join("rows");
    let (mut store, _) = QueueManagerStore::open(
        journal,
        |r| RocksRows::open(&rows, r, OPTIONS.rocks),
        OPTIONS.store,
        &mut |_| Ok(()),
    )
    .unwrap();
    for _ in 0..count {
        store
            .append(&[put(store.position().get() + 1, 800)])
            .unwrap();
    }
    store.syncer().sync().unwrap();
    messages(&store.reader())
}

async fn send_snapshot(from: &ReplicaStore, to: &ReplicaStore) {
    let files = SnapshotData::Local(from.machine()).files().await.unwrap();
    super::directory::remove(&to.incoming_dir()).unwrap();
    std::fs::create_dir(to.incoming_dir()).unwrap();
    for file in std::fs::read_dir(files.directory())
        .unwrap()
        .map(Result::unwrap)
    {
        std::fs::copy(file.path(), to.incoming_dir().join(file.file_name())).unwrap();
    }
}

async fn install_snapshot(from: &ReplicaStore, to: &ReplicaStore) {
    send_snapshot(from, to).await;
    let received = to.received_snapshot().await.unwrap();
    to.machine()
        .install_snapshot(&received.meta, received.snapshot)
        .await
        .unwrap();
}
