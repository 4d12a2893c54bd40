//! A journal that starts small, grows under load, and shrinks again.

use std::collections::BTreeMap;

use ferrymq_store::memory::Random;
use ferrymq_store::{LogSync as _, RecordLog as _, RowCounts, StoreError};

use super::*;
use crate::{Disk as _, RESERVE_FILE, guard};

const SEGMENT: usize = 256 * 1024;
const SMALL: usize = 32 * 1024;

/// Two small segments, a small reserve, the guard and `journal.meta`.
const IDLE_BYTES: usize = 3 * SMALL + 3 * 4096;

fn open_small(disk: &SimDisk) -> Result<Journal<SimDisk>, StoreError> {
    let options = JournalOptions {
        segment_bytes: SEGMENT as u64,
        reserve_bytes: SEGMENT as u64,
        ..options()
    };
    let mut journal = Journal::open(disk.clone(), options)?;
    journal.set_small_bytes(SMALL as u64);
    Ok(journal)
}

fn started_small(disk: &SimDisk) -> Journal<SimDisk> {
    let mut journal = open_small(disk).unwrap();
    journal.start().unwrap();
    journal
}

/// Three segments were used, and all their records are checkpointed.
fn grown(disk: &SimDisk) -> Journal<SimDisk> {
    let mut journal = started_small(disk);
    for _ in 0..16 {
        append_blocks(&mut journal, 10).unwrap();
    }
    let last = journal.last();
    checkpoint(&mut journal, last);
    journal
}

#[test]
fn a_journal_grows_under_load_and_gives_the_space_back() {
    let disk = SimDisk::new();
    let mut journal = grown(&disk);
    assert!(journal.is_oversized() && disk.used_bytes() > 3 * SEGMENT);
    assert_eq!(journal.unclaimed_bytes(), 0);
    journal.shrink().unwrap();
    assert!(!journal.is_oversized());
    assert_eq!(disk.used_bytes(), IDLE_BYTES);
    assert_eq!(journal.unclaimed_bytes(), 2 * (SEGMENT - SMALL) as u64);
    append(&mut journal, "a");
    journal.syncer().sync().unwrap();
    disk.crash(1);
    let journal = started_small(&disk);
    assert_eq!(texts(&journal), ["a"]);
    assert_eq!(disk.used_bytes(), IDLE_BYTES);
}

#[test]
fn u1_shrinking_keeps_records_behind_the_checkpoint_and_those_of_a_backup() {
    let disk = SimDisk::new();
    let mut journal = grown(&disk);
    let copy = journal.syncer().begin_copy().unwrap();
    let before = records(&journal);
    journal.shrink().unwrap();
    assert_eq!(records(&journal), before);
    drop(copy);
    append(&mut journal, "a");
    journal.shrink().unwrap();
    assert_eq!(records(&journal).last().unwrap().1, b"a");
}

#[test]
fn u12_either_block_of_the_guard_opens_a_journal_at_each_step_of_shrinking() {
    for (operations, block) in (0..).flat_map(|n| [(n, 0), (n, 1)]) {
        let disk = SimDisk::new();
        let mut journal = grown(&disk);
        let last = journal.last();
        journal.syncer().sync_guard().unwrap();
        disk.stop_after(operations);
        let is_done = journal.shrink().is_ok();
        disk.crash(operations);
        disk.flip(guard::NAME, block * 4096 * 8 + 200).unwrap();
        assert_eq!(started_small(&disk).last(), last, "{operations}");
        if is_done && block == 1 {
            assert!(operations > 15);
            break;
        }
    }
}

#[test]
fn u18_two_small_segments_take_turns_on_a_full_disk() {
    let disk = SimDisk::new();
    let mut journal = started_small(&disk);
    journal.shrink().unwrap();
    let mut checkpoints = 0;
    for seed in 0..200 {
        disk.set_room(Some(0));
        if let Err(error) = append_blocks(&mut journal, 1) {
            assert!(error.is_no_space(), "{error}");
            let last = journal.last();
            checkpoint(&mut journal, last);
            checkpoints += 1;
            append_blocks(&mut journal, 1).unwrap();
        }
        let last = journal.syncer().sync().unwrap();
        if seed % 7 == 0 {
            disk.crash(seed);
            disk.set_room(Some(0));
            journal = started_small(&disk);
            assert_eq!(journal.last(), last);
        }
    }
    assert!(checkpoints > 10, "{checkpoints}");
    assert_eq!(disk.used_bytes(), IDLE_BYTES);
}

#[test]
fn u18_a_journal_that_may_not_grow_takes_no_space() {
    let disk = SimDisk::new();
    let mut journal = started_small(&disk);
    let before = disk.used_bytes();
    journal.allow_growth(false);
    let error = append_blocks(&mut journal, 20).unwrap_err();
    assert!(matches!(error, StoreError::LogFull { .. }), "{error}");
    assert_eq!(disk.used_bytes(), before);
    journal.allow_growth(true);
    append_blocks(&mut journal, 20).unwrap();
}

/// What a journal was told, by position.
#[derive(Default)]
struct Model {
    payloads: BTreeMap<u64, Vec<u8>>,
    durable: u64,
    shrinks: u32,
    refusals: u32,
}

impl Model {
    /// One random call. An error ends the run of the journal.
    fn step(
        &mut self,
        disk: &SimDisk,
        journal: &mut Journal<SimDisk>,
        random: &mut Random,
    ) -> Result<(), StoreError> {
        let result = match random.below(16) {
            0 => {
                journal.allow_growth(random.below(3) > 0);
                Ok(())
            }
            1 => {
                let room = random.below(100_000);
                disk.set_room((random.below(3) == 0).then_some(room));
                Ok(())
            }
            2 | 3 => self.sync(journal),
            4 | 5 => self.checkpoint(journal, random),
            6 => journal.shrink(),
            _ => self.append(journal, random),
        };
        match result {
            Err(error) if error.is_no_space() => {
                self.refusals += 1;
                Ok(())
            }
            other => other,
        }
    }

    fn append(
        &mut self,
        journal: &mut Journal<SimDisk>,
        random: &mut Random,
    ) -> Result<(), StoreError> {
        let limit = [100, 20_000, 150_000][usize::try_from(random.below(3)).unwrap()];
        // Mostly zeros, which a hole has too.
        let mut payload = vec![0; 8 + usize::try_from(random.below(limit)).unwrap()];
        payload[..8].copy_from_slice(&random.number().to_le_bytes());
        let appended = journal.append(1, &[&payload])?;
        self.payloads.insert(appended.last.get(), payload);
        Ok(())
    }

    fn sync(&mut self, journal: &Journal<SimDisk>) -> Result<(), StoreError> {
        self.durable = journal.syncer().sync()?.get();
        Ok(())
    }

    fn checkpoint(
        &mut self,
        journal: &mut Journal<SimDisk>,
        random: &mut Random,
    ) -> Result<(), StoreError> {
        self.sync(journal)?;
        let last = journal.last();
        journal.syncer().checkpoint(last, &RowCounts::default())?;
        journal.recycle(last)?;
        if journal.is_oversized() && random.below(2) == 0 {
            journal.shrink()?;
            assert!(!journal.is_oversized());
            self.shrinks += 1;
        }
        Ok(())
    }

    /// Everything durable is back, and nothing that was not appended.
    fn check(&mut self, journal: &Journal<SimDisk>) {
        let (checkpoint, last) = (journal.recovered().guard.checkpoint, journal.last().get());
        assert!(last >= self.durable);
        self.payloads.retain(|position, _| *position <= last);
        let mut found = records(journal);
        found.retain(|(position, _)| *position > checkpoint.get());
        let positions = checkpoint.get() + 1..=last;
        let expected = positions.map(|position| (position, self.payloads[&position].clone()));
        assert!(found.into_iter().eq(expected));
    }
}

#[test]
#[allow(clippy::print_stdout, reason = "a failure shows its seed")]
fn inv_s1_no_crash_or_full_disk_while_growing_or_shrinking_loses_a_record() {
    let (mut shrinks, mut refusals) = (0, 0);
    for seed in 0..150 {
        println!("seed {seed}");
        let (disk, mut random, mut model) = (SimDisk::new(), Random::new(seed), Model::default());
        for _ in 0..10 {
            let mut journal = open_small(&disk).unwrap();
            model.check(&journal);
            disk.stop_after(random.below(120));
            if journal.start().is_ok() {
                while model.step(&disk, &mut journal, &mut random).is_ok() {}
            }
            if random.below(4) == 0 {
                disk.kill();
                disk.set_room(None);
            } else {
                disk.crash(random.number());
            }
            assert!(segment_files(&disk).len() <= 4);
        }
        shrinks += model.shrinks;
        refusals += model.refusals;
    }
    assert!(shrinks > 200 && refusals > 200, "{shrinks} {refusals}");
}

/// The releases refuse a segment of another length.
#[test]
fn real_segments_have_their_full_length_and_take_little_space() {
    use std::os::unix::fs::MetadataExt as _;

    let directory = tempfile::tempdir().unwrap();
    let options = JournalOptions {
        segment_bytes: 16 << 20,
        reserve_bytes: 16 << 20,
        ..JournalOptions::DEFAULTS
    };
    let mebibytes = || {
        let names = crate::OsDisk::existing(directory.path()).list().unwrap();
        let blocks = names.iter().map(|name| {
            let file = std::fs::metadata(directory.path().join(name)).unwrap();
            assert!(segment::number(name).is_none() || file.len() == options.segment_bytes);
            file.blocks()
        });
        blocks.sum::<u64>() / 2048
    };
    let reopen = |journal: Option<Journal>| {
        drop(journal);
        let mut journal = Journal::open_directory(directory.path(), options).unwrap();
        journal.start().unwrap();
        journal
    };
    let mut journal = reopen(Some(reopen(None)));
    assert_eq!(mebibytes(), 6);
    for _ in 0..20 {
        journal.append(1, &[&vec![1; 1 << 20]]).unwrap();
    }
    let reserve = std::fs::metadata(directory.path().join(RESERVE_FILE)).unwrap();
    assert_eq!(reserve.len(), options.reserve_bytes);
    let mut journal = reopen(Some(journal));
    let last = journal.last();
    let sync = journal.syncer();
    sync.checkpoint(last, &RowCounts::default()).unwrap();
    journal.shrink().unwrap();
    assert_eq!(mebibytes(), 6);
    assert_eq!(reopen(Some(journal)).last(), last);
}
