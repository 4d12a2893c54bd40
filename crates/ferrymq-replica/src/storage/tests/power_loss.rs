//! The store without its threads, on disks that lose power.

use std::sync::Arc;

use ferrymq_journal::{is_replica, sim::SimDisk};
use ferrymq_store::conformance::Factory;
use ferrymq_store::memory::{MemoryDisk, MemoryRows};
use ferrymq_store::{Recovered, StoreError};
use ferrymq_types::Epoch;

use super::*;
use crate::storage::applied_log::{AppliedLog, apply};
use crate::storage::directory::convert;
use crate::storage::raft_log::RaftLog;
use crate::storage::state_file::{self, DurableState, StateFile};
use crate::types::Vote;

type Store = QueueManagerStore<AppliedLog<SimDisk>, MemoryRows>;

#[derive(Debug, Default)]
struct Disks {
    journal: SimDisk,
    rows: MemoryDisk,
}

impl Disks {
    fn of_replica() -> Self {
        let disks = Self::default();
        Journal::open(disks.journal.clone(), OPTIONS.journal)
            .unwrap()
            .mark_as_replica()
            .unwrap();
        StateFile::create(&disks.journal, &DurableState::default()).unwrap();
        disks
    }

    /// Opens the store as a member of a larger group: the tail of its log is not applied.
    fn open(&self) -> Store {
        let log = AppliedLog::open(Arc::new(
            RaftLog::open(&self.journal, OPTIONS.journal).unwrap(),
        ))
        .unwrap();
        Store::open(log, |r| self.rows.open_rows(r), OPTIONS.store, &mut |_| {
            Ok(())
        })
        .unwrap()
        .0
    }
}

fn write(store: &Store, term: u64, commands: Vec<Command>) -> Result<Vec<Entry>, StoreError> {
    let log = store.log().raft_log();
    let entries = entries(term, log.index().next_index(), commands);
    entries
        .iter()
        .for_each(|entry| log.index().push(entry.clone()));
    // As if the entries had never arrived.
    log.write(&entries, &mut Err)
        .inspect_err(|_| log.index().truncate_from(entries[0].log_id.index))?;
    Ok(entries)
}

/// A group of one: every entry in its log is committed.
impl Factory for Disks {
    type Log = AppliedLog<SimDisk>;
    type Rows = MemoryRows;

    fn open_log(&mut self) -> Result<Self::Log, StoreError> {
        let log = RaftLog::open(&self.journal, OPTIONS.journal)?;
        log.commit(log.index().next_index());
        AppliedLog::open(Arc::new(log))
    }

    fn open_rows(&mut self, recovered: &Recovered) -> Result<MemoryRows, StoreError> {
        self.rows.open_rows(recovered)
    }

    fn append(store: &mut Store, sets: &[WriteSet]) -> Result<Position, StoreError> {
        let commands = Command::batch(
            sets,
            Epoch::ZERO,
            store.position(),
            None,
            store.write_set_bytes_max(),
        )?;
        for command in commands {
            let written = write(store, 1, vec![command])?;
            apply(store, &written[0])?;
        }
        Ok(store.position())
    }

    fn crash(&mut self, seed: u64) {
        self.journal.crash(seed);
        self.rows.crash(seed);
    }
}

ferrymq_store::conformance_suite!(Disks::of_replica);

fn put_command(number: u64, bytes: usize) -> Vec<Command> {
    Command::batch(
        &[put(number, bytes)],
        Epoch::ZERO,
        Position::new(number - 1),
        None,
        u64::MAX,
    )
    .unwrap()
}

#[test]
fn an_uncommitted_tail_is_not_applied_and_a_truncation_is_durable() {
    for seed in 0..8 {
        let mut disks = Disks::of_replica();
        let mut store = disks.open();
        Disks::append(&mut store, &[put(1, 800)]).unwrap();
        write(
            &store,
            1,
            [put_command(2, 40_000), put_command(3, 8)].concat(),
        )
        .unwrap();
        store.log().raft_log().syncer().sync().unwrap();
        disks.crash(seed);
        let store = disks.open();
        assert_eq!(
            (
                messages(&store.reader()),
                store.log().raft_log().index().next_index()
            ),
            (1, 3)
        );

        store.log().raft_log().truncate(1, &mut Err).unwrap();
        write(&store, 2, put_command(2, 8)).unwrap();
        disks.crash(seed);
        let last = disks.open().log().raft_log().index().last().unwrap();
        assert!([LogId::new_term_index(1, 0), LogId::new_term_index(2, 1)].contains(&last));
    }
}

#[test]
fn power_loss_at_each_write_of_a_checkpoint_and_purge_loses_nothing() {
    for failing_write in 1.. {
        let mut disks = Disks::of_replica();
        let mut store = disks.open();
        for number in 1..=6 {
            Disks::append(&mut store, &[put(number, 30_000)]).unwrap();
        }
        let log = store.log().raft_log().clone();
        write(&store, 1, put_command(7, 8)).unwrap();
        log.syncer().sync().unwrap();
        disks.journal.fail_write_in(failing_write);
        let done = store.begin_checkpoint().unwrap().unwrap().run(&mut |_| {});
        let result = store.finish_checkpoint(done).and_then(|()| log.compact(0));
        disks.crash(failing_write);
        let store = disks.open();
        assert_eq!(
            (
                messages(&store.reader()),
                store.log().raft_log().index().next_index()
            ),
            (6, 7)
        );
        if let Ok(has_purged) = result {
            assert!(has_purged && failing_write > 6);
            break;
        }
    }
}

#[test]
fn power_loss_at_each_write_of_shrinking_loses_nothing() {
    for failing_write in 1..20_u64 {
        let mut disks = Disks::of_replica();
        let mut store = disks.open();
        for number in 1..=6 {
            Disks::append(&mut store, &[put(number, 30_000)]).unwrap();
        }
        let done = store.begin_checkpoint().unwrap().unwrap().run(&mut |_| {});
        store.finish_checkpoint(done).unwrap();
        let log = store.log().raft_log().clone();
        // An entry that is not committed must stay.
        let tail = failing_write % 2;
        if tail == 1 {
            write(&store, 1, put_command(7, 8)).unwrap();
            log.syncer().sync().unwrap();
        }
        assert!(log.is_oversized());
        disks.journal.fail_write_in(failing_write.div_ceil(2));
        log.request_shrink();
        let has_shrunk = log.shrink_if_requested().is_ok() && !log.is_oversized();
        assert!(has_shrunk || failing_write < 18, "{failing_write}");
        disks.crash(failing_write);
        let store = disks.open();
        assert_eq!(messages(&store.reader()), 6);
        assert_eq!(store.log().raft_log().index().next_index(), 6 + tail);
    }
}

#[test]
fn power_loss_at_each_write_of_a_conversion_loses_nothing() {
    for failing_write in 1.. {
        let mut disks = Disks::default();
        let journal = Journal::open(disks.journal.clone(), OPTIONS.journal).unwrap();
        let (mut single, _) = QueueManagerStore::open(
            journal,
            |r| disks.rows.open_rows(r),
            OPTIONS.store,
            &mut |_| Ok(()),
        )
        .unwrap();
        single.append(&[put(1, 800), put(2, 100_000)]).unwrap();
        single.syncer().sync().unwrap();
        drop(single);
        disks.journal.fail_write_in(failing_write);
        let result = convert(&disks.journal, |r| disks.rows.open_rows(r), &OPTIONS);
        disks.crash(failing_write);
        assert_eq!(is_replica(&disks.journal).unwrap(), result.is_ok());
        if result.is_err() {
            convert(&disks.journal, |r| disks.rows.open_rows(r), &OPTIONS).unwrap();
        }
        assert_eq!(messages(&disks.open().reader()), 2);
        if result.is_ok() {
            assert!(failing_write > 4);
            break;
        }
    }
}

#[test]
fn damage_to_the_state_file_never_brings_back_an_older_vote() {
    let disk = Disks::of_replica().journal;
    let vote = Some(Vote::new(4, 2));
    StateFile::open(&disk)
        .unwrap()
        .update(|state| state.vote = vote)
        .unwrap();
    let second_copy = disk.read(state_file::NAME).unwrap().len() / 2 * 8;
    let flip = |bit| disk.flip(state_file::NAME, bit).unwrap();
    for bit in 0..40 * 8 {
        flip(bit);
        assert_eq!(StateFile::open(&disk).unwrap().state().vote, vote);
        flip(second_copy + bit);
        assert!(matches!(
            StateFile::open(&disk),
            Err(StoreError::Corrupt { .. })
        ));
        flip(bit);
        assert_eq!(StateFile::open(&disk).unwrap().state().vote, vote);
        flip(second_copy + bit);
    }
}
