//! Recovery from summaries gives what recovery from rows does.

use std::collections::BTreeSet;

use bytes::Bytes;

use ferrymq_types::{
    BodyId, Change, CorrelationId, DeliveryCount, MessageRow, ObjectId, Priority, ReportOptions,
    Sequence, Timestamp, WriteSet,
};

use crate::conformance::{Model, row_of};
use crate::memory::{MemoryDisk, MemoryLog, MemoryOptions, MemoryRows, Random};
use crate::{
    LogSync as _, QueueManagerStore, RecoveredRow, RowVisitor, StoreError, StoreOptions,
    SummaryFiles as _, SummaryOptions,
};

type Store = QueueManagerStore<MemoryLog, MemoryRows>;

/// The queue whose whole rows are needed.
const KEYED: u64 = 3;

#[derive(Default)]
struct Seen {
    rows: Vec<RecoveredRow>,
    abridged: usize,
}

impl RowVisitor for Seen {
    fn row(&mut self, row: RecoveredRow) -> Result<(), StoreError> {
        self.rows.push(row);
        Ok(())
    }

    fn needs_whole_rows(&self, queue: ObjectId) -> bool {
        queue.get() == KEYED
    }

    fn abridged(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        row: &mut MessageRow,
        delivery: DeliveryCount,
    ) {
        assert_ne!(queue.get(), KEYED);
        self.abridged += 1;
        let row = Box::new(row.clone());
        self.rows.push(RecoveredRow::Message {
            queue,
            sequence,
            row,
            delivery,
        });
    }
}

struct Rig {
    disk: MemoryDisk,
    store: Store,
    model: Model,
    random: Random,
}

/// Without a rule, it acts like a release that has no summaries.
fn open(disk: &MemoryDisk, rule: Option<u32>) -> (Store, Seen) {
    let summaries = rule.map(|rule| SummaryOptions::new(|row| row.header.is_empty(), rule).tiny(4));
    let options = StoreOptions {
        checkpoint_batch_bytes: 400,
        ..StoreOptions::DEFAULTS
    };
    let (log, mut seen) = (disk.open_log(MemoryOptions::default()), Seen::default());
    let opened =
        Store::open_summarised(log, |it| disk.open_rows(it), options, summaries, &mut seen);
    (opened.unwrap().0, seen)
}

impl Rig {
    fn new(seed: u64) -> Self {
        let disk = MemoryDisk::new();
        Self {
            store: open(&disk, Some(1)).0,
            disk,
            model: Model::default(),
            random: Random::new(seed),
        }
    }

    fn deep() -> Self {
        let mut rig = Self::new(0);
        (1..=400).for_each(|n| rig.put(1, n * 2, 0));
        rig.checkpoint();
        rig
    }

    fn append(&mut self, change: Change) {
        let set = WriteSet {
            position: self.store.position().next(),
            changes: vec![change],
        };
        self.model.apply(&set);
        self.store.append(&[set]).unwrap();
        self.store.syncer().sync().unwrap();
    }

    /// Without a header, the row has only fields that an abridged one keeps.
    fn put(&mut self, queue: u64, sequence: u64, header_bytes: usize) {
        let [a, b, c, d, ..] = self.random.number().to_le_bytes();
        let mut row = Box::new(row_of(
            BodyId::new(self.random.number() >> (a % 64)),
            &Bytes::new(),
        ));
        row.header = vec![1; header_bytes].into();
        row.body_length = b.into();
        row.descriptor.correlation_id = CorrelationId::from_slice(&[a, b, c].repeat(8)).unwrap();
        row.descriptor.priority = Priority::new(c % 10).unwrap();
        row.descriptor.report = ReportOptions::from_bits(u32::from(d) << 21);
        row.descriptor.expires_at = d.checked_sub(128).map(|n| Timestamp::from_millis(n.into()));
        let (queue, sequence) = (ObjectId::new(queue), Sequence::new(sequence));
        self.append(Change::SetMessage {
            queue,
            sequence,
            row,
        });
    }

    fn checkpoint(&mut self) {
        self.checkpoint_alone();
        self.store.reader().summarise().unwrap();
    }

    fn checkpoint_alone(&mut self) {
        if let Some(job) = self.store.begin_checkpoint().unwrap() {
            self.store.finish_checkpoint(job.run(&mut |_| {})).unwrap();
        }
    }

    /// Lets `fail` strike after one of the checkpoint's first batches.
    fn failing_checkpoint(&mut self, fail: impl Fn(&MemoryDisk)) {
        let mut batches = 0..self.random.below(4);
        if let Some(job) = self.store.begin_checkpoint().unwrap() {
            let done = job.run(&mut |_| {
                if batches.next().is_none() {
                    fail(&self.disk);
                }
            });
            drop(self.store.finish_checkpoint(done));
        }
    }

    /// As [`Self::restart`], while the store stays open.
    fn take_over(&self) -> (usize, usize) {
        let mut seen = Seen::default();
        self.store.reader().recover(&mut seen).unwrap();
        assert_eq!(seen.rows, self.model.rows());
        (seen.rows.len() - seen.abridged, seen.abridged)
    }

    /// Returns the number of rows that were read whole, and of the others.
    fn restart(&mut self, rule: Option<u32>) -> (usize, usize) {
        self.disk.crash(self.random.number());
        let (store, seen) = open(&self.disk, rule);
        self.store = store;
        assert_eq!(seen.rows, self.model.rows());
        (seen.rows.len() - seen.abridged, seen.abridged)
    }
}

#[test]
fn random_changes_crashes_and_older_releases_agree_with_the_model() {
    let mut abridged = 0;
    for seed in 0..50 {
        let mut rig = Rig::new(seed);
        for step in 1..500 {
            let (queue, old) = (1 + rig.random.below(KEYED), rig.random.below(step));
            match rig.random.below(40) {
                0..=17 => rig.put(queue, step, 0),
                18 => rig.put(queue, step, 300),
                19..=20 => rig.put(queue, old, 1),
                21..=31 => rig.append(Change::DeleteMessage {
                    queue: ObjectId::new(queue),
                    sequence: Sequence::new(old),
                }),
                32..=34 => rig.checkpoint(),
                35 => {
                    rig.failing_checkpoint(|disk| disk.set_full(true));
                    rig.disk.set_full(false);
                    rig.store.reader().summarise().unwrap();
                }
                36 => {
                    rig.failing_checkpoint(|disk| disk.crash(old));
                    abridged += rig.restart(Some(1)).1;
                }
                37 => rig.disk.damage_summary(old),
                38 => abridged += rig.take_over().1,
                _ => abridged += rig.restart((old % 8 > 0).then_some(1)).1,
            }
        }
    }
    assert!(abridged > 5_000, "{abridged}");
}

#[test]
fn a_restart_reads_only_the_rows_of_changed_spans() {
    let mut rig = Rig::deep();
    assert_eq!(rig.restart(Some(1)), (0, 400));
    rig.put(1, 200, 0);
    assert_eq!(rig.restart(Some(1)), (4, 396));
    rig.checkpoint();
    assert_eq!(rig.restart(Some(1)), (0, 400));
    rig.disk.damage_summary(1);
    assert_eq!(rig.restart(Some(1)), (4, 396));
    assert_eq!(rig.restart(Some(2)), (400, 0));
}

#[test]
fn a_takeover_reads_only_the_rows_of_changed_spans() {
    let mut rig = Rig::deep();
    assert_eq!(rig.take_over(), (0, 400));
    rig.put(1, 200, 0);
    assert_eq!(rig.take_over(), (4, 396));
    rig.checkpoint();
    rig.store.reload().unwrap();
    assert_eq!(rig.take_over(), (400, 0));
    rig.put(2, 1, 0);
    rig.checkpoint();
    assert!(rig.take_over().1 > 0, "sweeps go on after a snapshot");
}

#[test]
fn a_checkpoint_of_an_older_release_outdates_all_summaries() {
    let mut rig = Rig::deep();
    rig.restart(None);
    rig.put(1, 200, 0);
    rig.checkpoint();
    assert_eq!(rig.restart(Some(1)), (400, 0));
}

#[test]
fn lost_summaries_are_made_again_in_bounded_steps() {
    let mut rig = Rig::deep();
    rig.store.rows().retain(&BTreeSet::new());
    for round in 0..=100 {
        assert_eq!(rig.restart(Some(1)).1, round * 4);
        rig.put(2, 1, 0);
        rig.checkpoint();
    }
}

#[test]
fn a_checkpoint_ends_before_its_rows_are_summarised() {
    let mut rig = Rig::new(0);
    (1..=400).for_each(|n| rig.put(1, n, 0));
    rig.checkpoint_alone();
    assert!(rig.store.reader().wants_summaries());
    assert_eq!(rig.restart(Some(1)), (400, 0));
}

#[test]
fn a_message_that_is_got_before_the_sweep_stays_gone() {
    for has_next_checkpoint in [false, true] {
        let mut rig = Rig::new(0);
        (1..=400).for_each(|n| rig.put(1, n, 0));
        rig.checkpoint_alone();
        rig.append(Change::DeleteMessage {
            queue: ObjectId::new(1),
            sequence: Sequence::new(7),
        });
        rig.store.reader().summarise().unwrap();
        if has_next_checkpoint {
            rig.checkpoint_alone();
        }
        assert_eq!(rig.restart(Some(1)), (3, 396));
    }
}
