//! A RocksDB directory: options, opening, closing and opening again, errors.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rocksdb::{
    BlockBasedOptions, Cache, ColumnFamily, ColumnFamilyDescriptor, DB, DBCompressionType,
    DBRawIteratorWithThreadMode, Error, ErrorKind, FlushOptions, LogLevel, Options, ReadOptions,
    WriteBatch, WriteOptions, checkpoint::Checkpoint,
};

use ferrymq_store::{StoreError, Table};
use parking_lot::RwLock;

use crate::{codec, file_copy};

/// What a scan calls for each key and value.
pub type Visit<'a> = dyn FnMut(&[u8], &[u8]) -> Result<(), StoreError> + 'a;

/// Settings of a RocksDB directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RocksOptions {
    /// Bytes of memory for rows that are not flushed yet, for all tables together. Default 64 MiB.
    pub write_buffer_bytes: usize,
    /// Bytes of memory for blocks that were read. Default 32 MiB.
    pub cache_bytes: usize,
    /// Files that may be open at once. Default 256.
    pub open_files_max: u16,
}

impl RocksOptions {
    /// The defaults.
    pub const DEFAULTS: Self = Self {
        write_buffer_bytes: 64 * 1024 * 1024,
        cache_bytes: 32 * 1024 * 1024,
        open_files_max: 256,
    };
}

impl Default for RocksOptions {
    fn default() -> Self {
        Self::DEFAULTS
    }
}

/// Target size of the input of one compaction, in bytes.
const COMPACTION_BYTES: u64 = 64 * 1024 * 1024;

/// Uncompacted files of a table at which writes stop.
const LEVEL_ZERO_FILES_MAX: i32 = 100_000;

/// How long closing waits for reads that are under way.
const CLOSE_TRIES: u32 = 400;
const CLOSE_WAIT: Duration = Duration::from_millis(5);

/// How a database is open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Normal,
    /// Without automatic compactions, which fail all writes when they meet a damaged block or fill the disk.
    ManualCompaction,
    /// Opening for writing needs disk space; this does not.
    ReadOnly,
}

enum Slot {
    Open(Arc<DB>, Mode),
    /// Opening failed and may be tried again.
    Empty,
    /// Closed for good.
    Closed,
}

pub(crate) struct Database {
    directory: PathBuf,
    families: Vec<String>,
    options: RocksOptions,
    db: RwLock<Slot>,
    /// A checksum has failed.
    is_damaged: AtomicBool,
}

impl core::fmt::Debug for Database {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Database")
            .field("directory", &self.directory)
            .finish_non_exhaustive()
    }
}

impl Database {
    /// Opens for writing; creates what is not there. On a full disk it opens for reading, and writes fail until it is reopened.
    pub(crate) fn open(
        directory: &Path,
        families: &[&str],
        options: RocksOptions,
    ) -> Result<Self, StoreError> {
        let database = Self {
            directory: directory.to_owned(),
            families: families.iter().map(|f| (*f).to_owned()).collect(),
            options,
            db: RwLock::new(Slot::Empty),
            is_damaged: AtomicBool::new(false),
        };
        let slot = match database.open_as(Mode::Normal, true) {
            Err(error) if error.is_no_space() => {
                database.open_as(Mode::ReadOnly, false).map_err(|_| error)?
            }
            opened => opened?,
        };
        Ok(Self {
            db: RwLock::new(slot),
            ..database
        })
    }

    /// Opens an existing directory for reading, which changes nothing in it. Of `families` those that `may_miss` says need not be
    /// there.
    pub(crate) fn open_read_only(
        directory: &Path,
        families: &[&str],
        may_miss: impl Fn(&str) -> bool,
        options: RocksOptions,
    ) -> Result<Self, StoreError> {
        let mut general = general(options);
        general.create_if_missing(false);
        // If they cannot be listed, the opening below says why.
        let there = DB::list_cf(&general, directory).unwrap_or_default();
        let is_there = |family: &&str| !may_miss(family) || there.iter().any(|t| t == family);
        let families: Vec<&str> = families.iter().copied().filter(is_there).collect();
        let families_with_options = descriptors(families.iter().copied(), options, Mode::ReadOnly);
        let db =
            DB::open_cf_descriptors_read_only(&general, directory, families_with_options, false)
                .map_err(|e| error("open", directory, &e))?;
        Ok(Self {
            directory: directory.to_owned(),
            families: families.iter().map(|f| (*f).to_owned()).collect(),
            options,
            db: RwLock::new(Slot::Open(Arc::new(db), Mode::ReadOnly)),
            is_damaged: AtomicBool::new(false),
        })
    }

    /// Whether a directory holds a database, or the remains of one.
    pub(crate) fn exists(directory: &Path) -> Result<bool, StoreError> {
        let mut entries = match std::fs::read_dir(directory) {
            Ok(entries) => entries,
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(false),
            Err(e) => return Err(StoreError::io("list", directory.display(), e)),
        };
        Ok(entries.next().is_some())
    }

    pub(crate) fn name(&self) -> String {
        self.directory.display().to_string()
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    pub(crate) fn options(&self) -> RocksOptions {
        self.options
    }

    pub(crate) fn is_damaged(&self) -> bool {
        self.is_damaged.load(Ordering::Relaxed)
    }

    pub(crate) fn set_damaged(&self, is_damaged: bool) {
        self.is_damaged.store(is_damaged, Ordering::Relaxed);
    }

    fn open_as(&self, mode: Mode, create: bool) -> Result<Slot, StoreError> {
        // Preallocation takes tens of megabytes for a log of a few kilobytes.
        let general = general(self.options).get_options_from_string("allow_fallocate=false");
        let mut general = general.map_err(|e| self.error("open", &e))?;
        let families = descriptors(self.families.iter().map(String::as_str), self.options, mode);
        let opened = if mode == Mode::ReadOnly {
            DB::open_cf_descriptors_read_only(&general, &self.directory, families, false)
        } else {
            general.create_if_missing(create);
            general.create_missing_column_families(true);
            std::fs::create_dir_all(&self.directory)
                .map_err(|e| StoreError::io("create", self.directory.display(), e))?;
            DB::open_cf_descriptors(&general, &self.directory, families)
        };
        let db = opened.map_err(|e| self.error("open", &e))?;
        Ok(Slot::Open(Arc::new(db), mode))
    }

    /// Closes, and opens again.
    pub(crate) fn reopen(&self) -> Result<(), StoreError> {
        self.reopen_as(Mode::Normal, || Ok(()))
    }

    /// Closes, calls `while_closed`, and opens again; new reads wait meanwhile. Without disk space it fails, and reads go on.
    pub(crate) fn reopen_as(
        &self,
        mode: Mode,
        while_closed: impl FnOnce() -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let mut slot = self.db.write();
        match &*slot {
            Slot::Closed => return Err(self.failure("open", "it is closed")),
            Slot::Open(db, _) if !wait_for_readers(db) => {
                return Err(self.unavailable("wait for the readers of"));
            }
            Slot::Open(..) | Slot::Empty => *slot = Slot::Empty,
        }
        while_closed()?;
        match self.open_as(mode, false) {
            Ok(opened) => *slot = opened,
            Err(error) => {
                if error.is_no_space() {
                    *slot = self.open_as(Mode::ReadOnly, false).unwrap_or(Slot::Empty);
                }
                return Err(error);
            }
        }
        Ok(())
    }

    /// Closes for good and cancels compactions. The directory is unlocked when the last read has ended.
    pub(crate) fn close(&self) {
        let mut slot = self.db.write();
        if let Slot::Open(db, _) = std::mem::replace(&mut *slot, Slot::Closed) {
            db.cancel_all_background_work(false);
        }
    }

    /// `None` if it is not open.
    pub(crate) fn mode(&self) -> Option<Mode> {
        match &*self.db.read() {
            Slot::Open(_, mode) => Some(*mode),
            Slot::Empty | Slot::Closed => None,
        }
    }

    pub(crate) fn db(&self) -> Result<Arc<DB>, StoreError> {
        match &*self.db.read() {
            Slot::Open(db, _) => Ok(Arc::clone(db)),
            Slot::Empty => Err(self.unavailable("reopen")),
            Slot::Closed => Err(self.failure("use", "it is closed")),
        }
    }

    fn writable(&self) -> Result<Arc<DB>, StoreError> {
        if self.mode() == Some(Mode::ReadOnly) {
            return Err(self.unavailable("write"));
        }
        self.db()
    }

    /// The error of an operation that may succeed after a reopen.
    fn unavailable(&self, operation: &'static str) -> StoreError {
        StoreError::NoSpace {
            operation,
            file: self.name(),
        }
    }

    pub(crate) fn family<'a>(
        &self,
        db: &'a DB,
        name: &str,
    ) -> Result<&'a ColumnFamily, StoreError> {
        db.cf_handle(name).ok_or_else(|| {
            StoreError::corrupt(self.name(), None, format!("table {name} is missing"))
        })
    }

    pub(crate) fn get(&self, family: &str, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let db = self.db()?;
        let stored = db
            .get_pinned_cf(self.family(&db, family)?, key)
            .map_err(|e| self.error("read", &e))?;
        match stored {
            None => Ok(None),
            Some(stored) => codec::decode(family, key, &stored)
                .map(|value| Some(value.to_vec()))
                .ok_or_else(|| self.damaged(family, key)),
        }
    }

    pub(crate) fn damaged(&self, family: &str, key: &[u8]) -> StoreError {
        self.set_damaged(true);
        let key: String = key.iter().map(|b| format!("{b:02x}")).collect();
        StoreError::corrupt(
            format!("{} (table {family})", self.name()),
            None,
            format!("row {key} does not pass its checksum"),
        )
    }

    pub(crate) fn write(
        &self,
        batch: WriteBatch,
        options: &WriteOptions,
    ) -> Result<(), StoreError> {
        self.writable()?
            .write_opt(batch, options)
            .map_err(|e| self.error("write", &e))
    }

    /// Flushes all tables in one step.
    pub(crate) fn flush(&self) -> Result<(), StoreError> {
        let db = self.writable()?;
        let families = self
            .families
            .iter()
            .map(|name| self.family(&db, name))
            .collect::<Result<Vec<_>, _>>()?;
        let families: Vec<&&ColumnFamily> = families.iter().collect();
        let mut options = FlushOptions::default();
        options.set_wait(true);
        db.flush_cfs_opt(&families, &options)
            .map_err(|e| self.error("flush", &e))
    }

    /// Gives the rows that an iterator finds. An error of the iterator is an error of the scan (invariant S6).
    pub(crate) fn scan(
        &self,
        mut iterator: DBRawIteratorWithThreadMode<'_, DB>,
        family: &str,
        visit: &mut Visit<'_>,
    ) -> Result<(), StoreError> {
        iterator.seek_to_first();
        while let Some((key, stored)) = iterator.item() {
            let value =
                codec::decode(family, key, stored).ok_or_else(|| self.damaged(family, key))?;
            visit(key, value)?;
            iterator.next();
        }
        iterator.status().map_err(|e| self.error("scan", &e))
    }

    /// Makes a copy in a directory that does not exist yet, as of one moment, mostly by links.
    pub(crate) fn copy(&self, directory: &Path) -> Result<(), StoreError> {
        let db = self.db()?;
        match Checkpoint::new(&db).and_then(|checkpoint| checkpoint.create_checkpoint(directory)) {
            // The attempt has flushed the tables.
            Err(e) if file_copy::is_link_failure(&e) => file_copy::copy(self, directory),
            // A checkpoint writes to the store too, and RocksDB names the file that failed.
            Err(e)
                if e.to_string()
                    .contains(&format!(": {}/", self.directory.display())) =>
            {
                Err(error("flush", &self.directory, &e))
            }
            linked => linked.map_err(|e| error("copy to", directory, &e)),
        }
    }

    pub(crate) fn error(&self, operation: &'static str, e: &Error) -> StoreError {
        if e.kind() == ErrorKind::Corruption {
            self.set_damaged(true);
        }
        error(operation, &self.directory, e)
    }

    fn failure(&self, operation: &'static str, message: &str) -> StoreError {
        StoreError::Rows {
            operation,
            file: self.name(),
            message: message.to_owned(),
        }
    }
}

/// Whether all reads ended in time. RocksDB gives its lock back only then.
fn wait_for_readers(db: &Arc<DB>) -> bool {
    for _ in 0..CLOSE_TRIES {
        if Arc::strong_count(db) == 1 {
            return true;
        }
        std::thread::sleep(CLOSE_WAIT);
    }
    false
}

/// Bounds of a scan, and no room in the cache for what is read once.
pub(crate) fn scan_options(from: &[u8], to: Option<&[u8]>) -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_iterate_lower_bound(from);
    if let Some(to) = to {
        options.set_iterate_upper_bound(to);
    }
    options.fill_cache(false);
    options.set_readahead_size(2 * 1024 * 1024);
    options
}

fn error(operation: &'static str, directory: &Path, e: &Error) -> StoreError {
    let file = directory.display().to_string();
    let message = e.to_string();
    // RocksDB tells these apart in its text only.
    if message.contains("No space left on device") || message.contains("Disk quota exceeded") {
        return StoreError::NoSpace { operation, file };
    }
    if message.contains("lock") && message.contains("LOCK") && !message.contains("open files") {
        return StoreError::InUse { directory: file };
    }
    // What is named and not there was there once.
    let gone = message.contains("No such file or directory") || message.contains("Column famil");
    if e.kind() == ErrorKind::Corruption || gone {
        return StoreError::corrupt(file, None, message);
    }
    StoreError::Rows {
        operation,
        file,
        message,
    }
}

fn general(options: RocksOptions) -> Options {
    let mut general = Options::default();
    general.set_paranoid_checks(true);
    // Bodies must not reach the disk without the rows that name them (rule U13).
    general.set_atomic_flush(true);
    general.set_db_write_buffer_size(options.write_buffer_bytes);
    general.set_max_background_jobs(2);
    general.set_max_open_files(i32::from(options.open_files_max));
    // Ingested files start outside the page cache, and queues are read in order: let the kernel read ahead.
    general.set_advise_random_on_open(false);
    general.set_keep_log_file_num(2);
    general.set_log_level(LogLevel::Warn);
    general
}

/// The layout of table files.
pub(crate) fn table_options(cache: Option<&Cache>) -> Options {
    let mut table = BlockBasedOptions::default();
    match cache {
        Some(cache) => table.set_block_cache(cache),
        None => table.disable_cache(),
    }
    // Most questions are whether a row exists that does not.
    table.set_bloom_filter(10.0, false);
    let mut options = Options::default();
    options.set_block_based_table_factory(&table);
    options.set_compression_type(DBCompressionType::Lz4);
    options
}

fn descriptors<'a>(
    names: impl Iterator<Item = &'a str>,
    options: RocksOptions,
    mode: Mode,
) -> Vec<ColumnFamilyDescriptor> {
    let cache = Cache::new_lru_cache(options.cache_bytes);
    names
        .map(|name| {
            let mut family = table_options(Some(&cache));
            if name == Table::Messages.name() || name == Table::Bodies.name() {
                // Otherwise the end of any view makes RocksDB rewrite every file of the last level, only to clear sequence numbers.
                family = family
                    .get_options_from_string("bottommost_file_compaction_delay=4294967295")
                    .expect("RocksDB 11 has this option");
            }
            family.set_write_buffer_size(options.write_buffer_bytes / 2);
            family.set_max_write_buffer_number(4);
            family.set_disable_auto_compactions(mode != Mode::Normal);
            // Small compactions fit on a nearly full disk.
            family.set_target_file_size_base(COMPACTION_BYTES / 4);
            family.set_max_bytes_for_level_base(COMPACTION_BYTES);
            family.set_max_compaction_bytes(COMPACTION_BYTES);
            // A flush must not wait for a compaction that has no disk space.
            family.set_level_zero_slowdown_writes_trigger(LEVEL_ZERO_FILES_MAX);
            family.set_level_zero_stop_writes_trigger(LEVEL_ZERO_FILES_MAX);
            ColumnFamilyDescriptor::new(name, family)
        })
        .collect()
}
