use std::ops::Range;

use ferrymq_journal::{Journal, JournalOptions};
use ferrymq_store::conformance::row_of;
use ferrymq_store::{QueueManagerStore, RecordLog, StoreOptions};
use ferrymq_types::{BodyId, Change, QueueManagerName, WriteSet};

use super::*;
use crate::ManagedStore;

/// Appends the changes, and returns whether a checkpoint has followed.
fn checkpoints(store: &mut ManagedStore<impl RecordLog>, changes: Vec<Change>) -> bool {
    let position = store.store().position().next();
    store.append_now(&[WriteSet { position, changes }]).unwrap();
    store.review(0).unwrap();
    store.upkeep_done().unwrap();
    store.store().rows().state().unwrap().position == position
}

#[test]
fn many_deletions_start_a_checkpoint_unless_they_are_deferred() {
    let directory = tempfile::tempdir().unwrap();
    let options = JournalOptions {
        segment_bytes: 8 * 1024 * 1024,
        reserve_bytes: 0,
        ..JournalOptions::DEFAULTS
    };
    let (store, _) = QueueManagerStore::open(
        Journal::open_directory(&directory.path().join("journal"), options).unwrap(),
        |recovered| RocksRows::open(&directory.path().join("rows"), recovered, OPTIONS),
        StoreOptions::DEFAULTS,
        &mut |_| Ok(()),
    )
    .unwrap();
    let name = QueueManagerName::new("QM1").unwrap();
    let mut store = ManagedStore::new(name, store, directory.path(), |task| task());
    let queue = ObjectId::new(1);
    let delete = |numbers: Range<u64>| -> Vec<Change> {
        let sequences = numbers.map(Sequence::new);
        sequences
            .map(|sequence| Change::DeleteMessage { queue, sequence })
            .collect()
    };
    // Any lower number may be stored too, so its deletion waits for a checkpoint.
    let last = Change::SetMessage {
        queue,
        sequence: Sequence::new(1_000_000),
        row: Box::new(row_of(BodyId::new(1), &Bytes::new())),
    };
    store.request_checkpoint();
    assert!(checkpoints(&mut store, vec![last]));

    assert!(!checkpoints(&mut store, delete(1..100_000)));
    store.defer_deletions(true);
    assert!(!checkpoints(&mut store, delete(100_000..100_010)));
    store.defer_deletions(false);
    assert!(checkpoints(&mut store, delete(100_010..100_011)));
}
