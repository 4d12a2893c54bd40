//! Opens the store of a queue manager, rebuilds its engine from it, and starts its thread.

mod identity;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ferrymq_engine::{EngineBuilder, Limits};
use ferrymq_journal::JournalOptions;
use ferrymq_metadata::AppliedDefinitions;
use ferrymq_objects::QueueManager;
use ferrymq_replica::ReplicaOptions;
use ferrymq_store::{
    QueueManagerStore, RecordLog as _, RecoveredRow, RowVisitor, StoreError, StoreOptions,
    SummaryOptions,
};
use ferrymq_store_rocksdb::{RocksOptions, RocksRows};
use ferrymq_types::{
    DeliveryCount, Epoch, MessageRow, ObjectId, Position, QueueManagerName, QueueName, Sequence,
};
use tokio::sync::{mpsc, oneshot};
use tracing::info;

use crate::clock::Clock;
use crate::config::{NodeConfig, StorageConfig, WRITE_SETS_IN_JOURNAL};
use crate::descriptors;
use crate::encryption::Keys;
use crate::engine_thread::handle::{CopyStore, PinCopy, QueueManagerHandle, WriteCopy};
use crate::engine_thread::spill::Spill;
use crate::engine_thread::{
    self, Backing, Condition, EngineClock, Events, ExpiryShifts, GroupCommit, Note, Parts, Store,
    expiry_shifts, saved_messages,
};
use crate::error::StartError;
use crate::known_stores::KnownStores;
use crate::memory::{Memory, Room, Sizes};
use crate::small_file;
use crate::store_files::{directory, has_store, open_journal};

pub use identity::Identity;

/// Bytes of non-persistent messages that may be on their way to the disk: 64 MiB.
const SPILL_WINDOW: u64 = 64 * 1024 * 1024;

/// A queue manager that was started.
#[derive(Debug)]
pub struct Started {
    pub handle: QueueManagerHandle,
    pub condition: Arc<Condition>,
    /// Resolves when its thread has ended.
    pub end: oneshot::Receiver<Result<(), String>>,
    /// Queues whose deletion was begun and not finished before the last stop (rule U15).
    pub closed: Vec<QueueName>,
}

/// What an elected replica starts from.
#[derive(Debug)]
pub struct Takeover {
    pub group: Box<GroupCommit>,
    /// Of the previous active replica.
    pub note: Note,
    /// The time of the group's last forced recovery.
    pub forced_at: Option<ferrymq_types::Timestamp>,
}

/// An engine that is being rebuilt from stored rows.
struct Recovery {
    builder: EngineBuilder,
    identity: Identity,
    shifts: Arc<ExpiryShifts>,
    keys: Arc<Keys>,
    messages: u64,
    closed: Vec<(ObjectId, QueueName)>,
}

impl RowVisitor for Recovery {
    fn row(&mut self, mut row: RecoveredRow) -> Result<(), StoreError> {
        if let RecoveredRow::Message { sequence, row, .. } = &mut row {
            self.keys.open_row(row)?;
            self.messages = self.messages.saturating_add(1);
            self.shifts.apply(*sequence, row);
        }
        self.identity.check(&row)?;
        if let RecoveredRow::Queue { queue, row } = &row
            && row.closed
        {
            self.closed.push((*queue, row.name.clone()));
        }
        feed(&mut self.builder, row);
        Ok(())
    }

    fn needs_whole_rows(&self, queue: ObjectId) -> bool {
        self.builder.needs_whole_rows(queue) || self.identity.refuses_messages_of(queue)
    }

    fn abridged(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        row: &mut MessageRow,
        delivery: DeliveryCount,
    ) {
        self.messages = self.messages.saturating_add(1);
        self.shifts.apply(sequence, row);
        self.builder.message(queue, sequence, row, delivery);
    }
}

impl Recovery {
    /// Opens the store of a single copy.
    fn open(
        &mut self,
        name: &QueueManagerName,
        config: &NodeConfig,
    ) -> Result<(Backing, Epoch, Position), StartError> {
        let (data_dir, storage) = (&config.node.data_dir, &config.storage);
        let path = directory(data_dir, name);
        let store_error = |source| StartError::Store {
            name: name.clone(),
            source,
        };
        if let Some(finding) = KnownStores::read(data_dir)
            .map_err(store_error)?
            .missing(&path)
        {
            let refusal = StoreError::corrupt(finding.file, None, finding.what);
            return Err(store_error(refusal));
        }
        let is_new = !has_store(&path);
        ferrymq_journal::create_directory(&path).map_err(|source| StartError::Directory {
            path: path.clone(),
            source,
        })?;
        let journal = open_journal(
            &path.join("journal"),
            &path.join("rows"),
            journal_options(storage),
        )
        .map_err(store_error)?;
        self.builder.limits(limits(config, journal.usage().limit));
        let (store, opened) = QueueManagerStore::open_summarised(
            journal,
            |recovered| RocksRows::open(&path.join("rows"), recovered, rocks_options(config)),
            store_options(storage),
            Some(summary_options()),
            self,
        )
        .map_err(store_error)?;
        KnownStores::add(data_dir, &path).map_err(store_error)?;
        if is_new {
            info!(id = "FMQ9504I", qmgr = %name, directory = %path.display(), "created a new, empty message store");
        }
        if let Some(cut) = &opened.cut {
            info!(id = "FMQ9030I", qmgr = %name, "discarded a journal tail that was never acknowledged: {cut}");
        }
        let copy = copy_store(&store, path);
        let backing = Backing::Single(Box::new(store), copy);
        Ok((backing, opened.epoch, opened.position))
    }

    /// Reads the store of a replica that has taken over.
    fn read(
        &mut self,
        group: Box<GroupCommit>,
        config: &NodeConfig,
    ) -> Result<(Backing, Epoch, Position), StoreError> {
        let (store, epoch) = (group.store(), group.epoch());
        self.builder.limits(limits(config, store.pressure(0).limit));
        let position = store.reader().recover(self).inspect_err(|error| {
            if matches!(error, StoreError::Corrupt { .. }) {
                store.report_damage(error.to_string());
            }
        })?;
        if position != group.committed {
            let cause = "another replica has taken over".to_owned();
            return Err(StoreError::Failed { cause });
        }
        Ok((Backing::Group(group), epoch, position))
    }
}

/// Rebuilds and starts a queue manager: a single copy, or a replica that takes over. `objects` are its part of `applied`.
pub fn start(
    objects: Arc<QueueManager>,
    applied: &AppliedDefinitions,
    takeover: Option<Takeover>,
    (config, memory, keys): (&NodeConfig, Arc<Memory>, Arc<Keys>),
    clock: Clock,
    events: Events,
    runtime: tokio::runtime::Handle,
) -> Result<Started, StartError> {
    let name = objects.attributes.name.clone();
    let path = directory(&config.node.data_dir, &name);
    let store_error = |source| StartError::Store {
        name: name.clone(),
        source,
    };
    let forced_at = takeover.as_ref().and_then(|t| t.forced_at);
    let (group, previous) = takeover.map(|t| (t.group, t.note)).unzip();
    let previous = previous.unwrap_or_default();
    let note = Note {
        definitions: applied.index,
        first_message_number: previous.next_message_number(first_message_number()),
        clock_steps: None,
    };
    let shifts = Arc::new(ExpiryShifts::read(&path, previous.clock_steps).map_err(store_error)?);
    let clock = EngineClock::new(clock, shifts.clone());
    let mut recovery = Recovery {
        builder: EngineBuilder::new(objects.clone(), Epoch::ZERO, Position::ZERO, clock.now()),
        identity: Identity::read(&path, &objects, applied.definitions.next_object_id)
            .map_err(store_error)?,
        shifts,
        keys: keys.clone(),
        messages: 0,
        closed: Vec::new(),
    };
    let (backing, epoch, position) = match group {
        Some(group) => recovery.read(group, config).map_err(store_error)?,
        None => recovery.open(&name, config)?,
    };
    recovery.identity.record().map_err(store_error)?;
    recovery.shifts.prune();
    let mut builder = recovery.builder;
    let spill = Spill::open(&path.join("spill"), config.storage.spill.0).map_err(store_error)?;
    let spill = spill.with_keys(keys.clone());
    let saved =
        saved_messages::restore(&path, position, &mut builder, &spill).map_err(store_error)?;
    builder.resume(epoch, position);
    builder.message_ids_from(note.first_message_number);
    if let Some(time) = forced_at {
        builder.outcomes_lost_until(time);
    }
    let mut effects = Vec::new();
    let mut engine = builder.finish(&mut effects);
    for (queue, sequence, message) in saved {
        engine.restore_data(queue, sequence, message);
    }
    info!(id = "AMQ8003I", qmgr = %name, messages = recovery.messages, %position, %epoch, "queue manager started");
    // The name of a deleted queue may be another's by now.
    let is_served = |(id, name): &(ObjectId, QueueName)| engine.queue_id(name) == Some(*id);
    let closed = recovery.closed.into_iter().filter(is_served);
    let closed = closed.map(|(_, name)| name).collect();
    let condition = Arc::<Condition>::default();
    let parts = Parts {
        name: name.clone(),
        engine,
        directory: path,
        condition: condition.clone(),
        objects,
        command_version: applied.definitions.command_version,
        effects,
        clock,
        events,
        note,
        spill: Arc::new(spill),
        keys,
        room: Room::new(memory),
    };
    let (handle, end) = engine_thread::start(parts, backing, runtime)
        .map_err(|source| StartError::Thread { name, source })?;
    Ok(Started {
        handle,
        condition,
        end,
        closed,
    })
}

fn limits(config: &NodeConfig, journal_bytes: u64) -> Limits {
    let (idle, storage) = (config.sessions.unit_of_work_idle.0, &config.storage);
    Limits {
        unit_of_work_idle_max: (!idle.is_zero()).then_some(idle),
        // It fits in the journal beside what a checkpoint has not taken away yet.
        write_set_bytes_max: journal_bytes / WRITE_SETS_IN_JOURNAL,
        non_persistent_bytes_max: storage.non_persistent_memory.0,
        account_entries_max: storage.message_log_entries,
        spill_window_bytes: if storage.spill.0 > 0 { SPILL_WINDOW } else { 0 },
        ..Limits::default()
    }
}

/// Where the message ids of a run begin: the time in nanoseconds, which no earlier run has counted up to. A number from the store
/// would repeat after a restore, or on an empty directory. A machine that does not know the date begins at random.
fn first_message_number() -> u64 {
    /// 2025-01-01.
    const PLAUSIBLE_FROM: u64 = 1_735_689_600_000_000_000;
    let since = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    match u64::try_from(since.as_nanos()) {
        Ok(nanos) if nanos >= PLAUSIBLE_FROM => nanos,
        _ => getrandom::u64().unwrap_or(since.subsec_nanos().into()) | 1 << 63,
    }
}

/// How the store is copied: first the rows, then the journal, which then reaches at least as far as they do.
fn copy_store(store: &Store, source: PathBuf) -> CopyStore {
    let (journal, rows) = (store.syncer(), store.reader());
    CopyStore(Arc::new(move |directory| {
        let copy = journal.begin_copy()?;
        std::fs::create_dir_all(directory)
            .map_err(|e| StoreError::io("create", directory.display(), e))?;
        rows.rows().copy(&directory.join("rows"))?;
        let (source, directory) = (source.clone(), directory.to_owned());
        let pin: PinCopy = Box::new(move || {
            let write_journal = copy.pin()?;
            let write: WriteCopy = Box::new(move |pace| {
                let position = write_journal(&directory.join("journal"), pace)?;
                copy_small_files(&source, &directory, None)?;
                Ok(position)
            });
            Ok(write)
        });
        Ok(pin)
    }))
}

/// Copies the files beside a store. `clock_steps` of a group's note take the place of their file.
pub fn copy_small_files(
    source: &Path,
    target: &Path,
    clock_steps: Option<String>,
) -> Result<(), StoreError> {
    for (name, noted) in [(identity::FILE, None), (expiry_shifts::FILE, clock_steps)] {
        if let Some(text) = noted.or(small_file::read(&source.join(name))?) {
            small_file::write(&target.join(name), &text)?;
        }
    }
    Ok(())
}

fn feed(builder: &mut EngineBuilder, row: RecoveredRow) {
    match row {
        RecoveredRow::Counters { sequence, body } => builder.counters(sequence, body),
        RecoveredRow::Queue { queue, row } => builder.queue(queue, row),
        RecoveredRow::Message {
            queue,
            sequence,
            row,
            delivery,
        } => {
            builder.message(queue, sequence, &row, delivery);
        }
        RecoveredRow::Sender(row) => builder.sender(*row),
        RecoveredRow::Receiver(row) => builder.receiver(*row),
        RecoveredRow::Standing(row) => builder.standing(row),
        RecoveredRow::UnitOfWork(row) => builder.unit_of_work(row),
        RecoveredRow::Account(entry) => builder.account(*entry),
        RecoveredRow::Job(row) => builder.job(*row),
        RecoveredRow::Subscription(row) => builder.subscription(*row),
    }
}

pub fn replica_options(config: &NodeConfig) -> ReplicaOptions {
    ReplicaOptions::new(
        journal_options(&config.storage),
        rocks_options(config),
        store_options(&config.storage),
    )
    .with_summaries(summary_options())
}

fn summary_options() -> SummaryOptions {
    SummaryOptions::new(EngineBuilder::can_abridge, EngineBuilder::ABRIDGING_RULE)
}

fn rocks_options(config: &NodeConfig) -> RocksOptions {
    RocksOptions {
        open_files_max: descriptors::row_store_files(config),
        ..Sizes::of(config).row_store()
    }
}

fn journal_options(storage: &StorageConfig) -> JournalOptions {
    JournalOptions {
        segment_bytes: storage.segment.0,
        segments_max: u32::try_from(storage.journal.0 / storage.segment.0).unwrap_or(u32::MAX),
        reserve_bytes: storage.segment.0,
        ..JournalOptions::DEFAULTS
    }
}

fn store_options(storage: &StorageConfig) -> StoreOptions {
    StoreOptions {
        checkpoint_bytes: storage.journal.0 / 2,
        ..StoreOptions::DEFAULTS
    }
}

/// Events of a queue manager, for its channel initiator and its log.
pub fn events() -> (Events, mpsc::UnboundedReceiver<ferrymq_engine::Event>) {
    mpsc::unbounded_channel()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sec_z8_no_queue_manager_name_leaves_the_data_directory() {
        let check = |name: &str, expected: &str| {
            let name = QueueManagerName::new(name).unwrap();
            assert_eq!(
                directory(Path::new("d"), &name),
                Path::new("d/qmgrs").join(expected)
            );
        };
        check("QM1", "QM1");
        check("..", "%2E.");
        check("../../x", "%2E.%2F..%2Fx");
        check("A%2FB", "A%252FB");
        check("a.b", "a.b");
    }
}
