//! Examines what a node has on disk, while it does not run, and changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use ferrymq_engine::prepared_branch;
use ferrymq_journal::{Examination, Journal, JournalOptions};
use ferrymq_replica::{StoreKind, StoredReplica};
use ferrymq_store::memory::MemoryDisk;
use ferrymq_store::{Finding, QueueManagerStore, RecordLog, RecoveredRow, StoreError, Table};
use ferrymq_store_rocksdb::{RocksOptions, RocksRows};
use ferrymq_types::{BodyId, ObjectId, Timestamp};

use crate::encryption::{Keys, is_encrypted, key_id};
use crate::known_stores::KnownStores;
use crate::metadata_store;
use crate::store_files::journal_missing;

/// What was found in one store.
#[derive(Debug, Clone)]
pub struct StoreReport {
    /// Where it is.
    pub directory: PathBuf,
    /// Whose it is: the name of a queue manager as its directory has it, or `definitions`.
    pub name: String,
    /// The run that wrote last; `None` if the journal could not be read that far.
    pub epoch: Option<u64>,
    /// The last position in the journal.
    pub position: Option<u64>,
    /// Up to this position rows have moved from the journal to the row store.
    pub checkpoint: Option<u64>,
    /// Segments of the journal that hold records.
    pub segments: usize,
    /// Rows at the checkpoint by table, where there are any.
    pub rows: Vec<(&'static str, u64)>,
    /// Queues that hold messages or are dynamic, by name, as the next start would have them; of a queue manager that could not be
    /// read whole, and of definitions, none.
    pub queues: Vec<StoredQueue>,
    /// By id, the number of messages that need each key.
    pub keys: BTreeMap<String, u64>,
    /// What was never acknowledged and would be cut off at the next start: where it begins.
    pub torn_tail: Option<String>,
    /// What is wrong.
    pub findings: Vec<Finding>,
}

impl StoreReport {
    /// Whether the node would refuse to start with it.
    #[must_use]
    pub fn refuses_open(&self) -> bool {
        self.findings.iter().any(|f| f.refuses_open)
    }
}

/// A queue in a store. Non-persistent messages are in none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoredQueue {
    /// Its id, which is never used again.
    pub id: u64,
    /// Its name when it was made; `None` if no row says so.
    pub name: Option<String>,
    /// Whether the open of a model queue made it, so that no command knows it.
    pub dynamic: bool,
    /// Whether its deletion is under way.
    pub closed: bool,
    /// Messages on it.
    pub messages: u64,
    /// Bytes of their data.
    pub bytes: u64,
}

/// Why nothing could be examined.
#[derive(Debug, thiserror::Error)]
pub enum CheckError {
    /// There is no store.
    #[error("{} holds no store: name the data directory of a node (data_dir), or of one of its queue managers", .0.display())]
    NoStore(PathBuf),
    /// It is in use, or cannot be read.
    #[error("{}", crate::text::with_causes(.0))]
    Store(#[from] StoreError),
}

/// Examines every store of a node's data directory, or one store.
///
/// # Errors
/// [`CheckError`]. Damage is a finding, not an error.
pub fn check_stores(directory: &Path) -> Result<Vec<StoreReport>, CheckError> {
    if directory.join("journal").is_dir() || directory.join("rows").is_dir() {
        return Ok(vec![queue_manager(directory)?]);
    }
    let mut reports = Vec::new();
    let metadata = directory.join("metadata");
    // A node that has joined a cluster has neither before its first start.
    if metadata.join("log").is_dir() || metadata.join("state").is_dir() {
        reports.push(definitions(&metadata)?);
    }
    let queue_managers = directory.join("qmgrs");
    if queue_managers.is_dir() {
        for path in subdirectories(&queue_managers)? {
            reports.push(queue_manager(&path)?);
        }
    }
    let missing = KnownStores::read(directory)?.all_missing(&queue_managers);
    for (path, finding) in missing {
        // One that is there and empty is reported already.
        reports.retain(|report| report.directory != path);
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        reports.push(report_of(&path, &name, nothing_known(vec![finding])));
    }
    if let Some(finding) = crate::data_directory::incomplete(directory) {
        match reports
            .iter_mut()
            .find(|report| report.directory == metadata)
        {
            Some(report) => report.findings.push(finding),
            None => reports.insert(
                0,
                report_of(&metadata, "definitions", nothing_known(vec![finding])),
            ),
        }
    }
    if reports.is_empty() {
        return Err(CheckError::NoStore(directory.to_owned()));
    }
    if !queue_managers.is_dir() {
        // A node has at least one.
        let finding = damage(
            &queue_managers,
            "it is missing: no queue manager has data here".to_owned(),
        );
        if let Some(first) = reports.first_mut() {
            first.findings.push(finding);
        }
    }
    Ok(reports)
}

fn subdirectories(directory: &Path) -> Result<Vec<PathBuf>, StoreError> {
    let listed =
        std::fs::read_dir(directory).and_then(|all| all.map(|it| Ok(it?.path())).collect());
    let mut paths: Vec<PathBuf> =
        listed.map_err(|e| StoreError::io("read", directory.display(), e))?;
    paths.retain(|path| path.is_dir());
    paths.sort();
    Ok(paths)
}

fn damage(file: &Path, what: String) -> Finding {
    Finding {
        file: file.display().to_string(),
        offset: None,
        what,
        refuses_open: true,
    }
}

/// What is wrong with one store is a finding, so that the others are examined too; that it is in use is not.
fn found<T>(
    result: Result<T, StoreError>,
    file: &Path,
    findings: &mut Vec<Finding>,
) -> Result<Option<T>, StoreError> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error @ StoreError::InUse { .. }) => Err(error),
        Err(error) => {
            findings.push(damage(file, crate::text::with_causes(&error)));
            Ok(None)
        }
    }
}

fn examine(journal: &Path, rows: &Path) -> Result<Examination, StoreError> {
    let mut findings = Vec::new();
    if let Some(missing) = journal_missing(journal, rows) {
        findings.push(missing);
        return Ok(nothing_known(findings));
    }
    let examined = found(ferrymq_journal::check(journal), journal, &mut findings)?;
    Ok(examined.unwrap_or_else(|| nothing_known(findings)))
}

const fn nothing_known(findings: Vec<Finding>) -> Examination {
    Examination {
        findings,
        recovered: None,
        segments: (0, 0),
    }
}

fn definitions(directory: &Path) -> Result<StoreReport, StoreError> {
    let examined = examine(&directory.join("log"), &directory.join("state"))?;
    let mut report = report_of(directory, "definitions", examined);
    let state = metadata_store::check_state(directory);
    found(state, &directory.join("state"), &mut report.findings)?;
    Ok(report)
}

fn report_of(directory: &Path, name: &str, examined: Examination) -> StoreReport {
    let known = examined.recovered.as_ref();
    let counts = known.map(|r| &r.guard.counts);
    StoreReport {
        directory: directory.to_owned(),
        name: name.to_owned(),
        epoch: known.map(|r| r.epoch.get()),
        position: known.map(|r| r.last.get()),
        checkpoint: known.map(|r| r.guard.checkpoint.get()),
        segments: examined.segments.0,
        rows: counts
            .into_iter()
            .flat_map(|counts| Table::ALL.map(|table| (table.name(), counts.get(table))))
            .filter(|(_, rows)| *rows > 0)
            .collect(),
        queues: Vec::new(),
        keys: BTreeMap::new(),
        torn_tail: known.and_then(|r| r.cut.clone()),
        findings: examined.findings,
    }
}

fn queue_manager(directory: &Path) -> Result<StoreReport, StoreError> {
    let name = directory.file_name().unwrap_or_default().to_string_lossy();
    let (journal, rows) = (directory.join("journal"), directory.join("rows"));
    let mut examined = examine(&journal, &rows)?;
    let replica = replica(directory, &mut examined)?;
    let rows = replica.as_ref().map_or(rows, |r| r.rows().to_owned());
    let recovered = examined.recovered.clone();
    let mut report = report_of(directory, &name, examined);
    // Looked at even where the journal is damaged: both are to be known.
    let checked = RocksRows::check(&rows, recovered.as_ref(), RocksOptions::default());
    if let Some(more) = found(checked, &rows, &mut report.findings)? {
        report.findings.extend(more);
    }
    if recovered.is_some() && !report.refuses_open() {
        let read = match &replica {
            Some(replica) => queues(replica.log(), &rows),
            None => Journal::open_directory(&journal, JournalOptions::default())
                .and_then(|log| queues(&log, &rows)),
        };
        (report.queues, report.keys) =
            found(read, directory, &mut report.findings)?.unwrap_or_default();
    }
    Ok(report)
}

/// Reads the log of a replica, if the store is one. Its positions replace those of the journal, which count Raft records.
fn replica(
    directory: &Path,
    examined: &mut Examination,
) -> Result<Option<StoredReplica>, StoreError> {
    if examined.recovered.is_none() || ferrymq_replica::inspect(directory)? != StoreKind::Replica {
        return Ok(None);
    }
    let replica = if examined.findings.iter().any(|f| f.refuses_open) {
        None
    } else {
        found(
            StoredReplica::open(directory),
            directory,
            &mut examined.findings,
        )?
    };
    examined.recovered = replica.as_ref().map(|r| r.log().recovered().clone());
    Ok(replica)
}

/// The end of a stopped replica's copy.
#[derive(Debug, Clone, Default)]
pub struct LastWrite {
    /// Its last write set, whether or not it is known to be committed.
    pub position: u64,
    /// The latest time of a stored message or commit.
    pub newest: Option<Timestamp>,
    /// The ids of its XA branches in doubt.
    pub prepared: Vec<String>,
}

/// Reads the store of a stopped replica.
///
/// # Errors
/// It is damaged or in use, or a key is missing.
pub fn last_write(directory: &Path, keys: &Keys) -> Result<LastWrite, StoreError> {
    let replica = StoredReplica::open(directory)?;
    let mut last = LastWrite {
        position: replica.log().recovered().last.get(),
        ..LastWrite::default()
    };
    read(replica.log(), replica.rows(), |row, _| {
        if let RecoveredRow::Message { queue, mut row, .. } = row {
            keys.open_row(&mut row)?;
            let branch = prepared_branch(queue, &row);
            let time = branch
                .as_ref()
                .map_or(row.descriptor.put_time, |it| it.prepared);
            last.newest = last.newest.max(Some(time));
            last.prepared.extend(branch.map(|it| it.id.xid.to_string()));
        } else if let RecoveredRow::UnitOfWork(outcome) = row {
            last.newest = last.newest.max(Some(outcome.time));
        }
        Ok(())
    })?;
    Ok(last)
}

fn read(
    log: &impl RecordLog,
    rows: &Path,
    visit: impl FnMut(RecoveredRow, &dyn Fn(BodyId) -> Option<Bytes>) -> Result<(), StoreError>,
) -> Result<(), StoreError> {
    let rows = match RocksRows::for_reading(rows, RocksOptions::default()) {
        Err(StoreError::Corrupt { .. }) if log.recovered().guard.checkpoint.get() == 0 => None,
        opened => opened?,
    };
    match rows {
        Some(rows) => QueueManagerStore::read(log, &rows, visit),
        // There was no checkpoint yet: everything is in the journal.
        None => QueueManagerStore::read(log, &MemoryDisk::new().open_rows(log.recovered())?, visit),
    }
}

/// The queues of a store that is sound, by name, and the number of messages under each key.
fn queues(
    log: &impl RecordLog,
    rows: &Path,
) -> Result<(Vec<StoredQueue>, BTreeMap<String, u64>), StoreError> {
    let (mut queues, mut keys) = (BTreeMap::new(), BTreeMap::<String, u64>::new());
    read(log, rows, |mut row, body| {
        if let RecoveredRow::Message { row, .. } = &mut row
            && is_encrypted(row)
        {
            // A moved message has a new row, and may have its body under an older key.
            let body = body(row.body).filter(|body| body.len() > row.body_length as usize);
            let envelopes = body.into_iter().chain([std::mem::take(&mut row.header)]);
            for id in BTreeSet::from_iter(envelopes.map(|it| key_id(&it))) {
                *keys.entry(id).or_default() += 1;
            }
        }
        count(&mut queues, row);
        Ok(())
    })?;
    let mut queues: Vec<StoredQueue> = queues.into_values().collect();
    queues.retain(|q| q.messages > 0 || q.dynamic || q.closed);
    queues.sort_by(|a, b| (&a.name, a.id).cmp(&(&b.name, b.id)));
    Ok((queues, keys))
}

fn count(queues: &mut BTreeMap<ObjectId, StoredQueue>, row: RecoveredRow) {
    let none = |id: ObjectId| StoredQueue {
        id: id.get(),
        ..StoredQueue::default()
    };
    match row {
        RecoveredRow::Queue { queue: id, row } => {
            let queue = queues.entry(id).or_insert_with(|| none(id));
            queue.name = Some(row.name.to_string());
            queue.dynamic = row.definition.is_some();
            queue.closed = row.closed;
        }
        RecoveredRow::Message { queue: id, row, .. } => {
            let queue = queues.entry(id).or_insert_with(|| none(id));
            queue.messages = queue.messages.saturating_add(1);
            let bytes = (row.header.len() as u64).saturating_add(u64::from(row.body_length));
            queue.bytes = queue.bytes.saturating_add(bytes);
        }
        _ => {}
    }
}
