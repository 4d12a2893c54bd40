//! Upkeep of a row store between checkpoints: disk usage and compaction.

use rocksdb::{BottommostLevelCompaction, CompactOptions, LiveFile};

use ferrymq_store::{RowStore as _, StoreError, Table};

use crate::RocksRows;
use crate::database::Mode;

/// Files that are compacted without a check for interruption.
const FILES_AT_ONCE: usize = 32;

/// The disk space that messages take in a row store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RowUsage {
    /// Bytes of the files of messages and bodies.
    pub bytes: u64,
    /// The estimated share of `bytes` that belongs to deleted rows.
    pub garbage_bytes: u64,
    /// Messages as of the last checkpoint.
    pub messages: u64,
}

impl RocksRows {
    pub(crate) fn files(&self, table: Table) -> Result<Vec<LiveFile>, StoreError> {
        let files = self.database.db()?.live_files();
        let mut files = files.map_err(|e| self.database.error("list", &e))?;
        files.retain(|file| file.column_family_name == table.name());
        Ok(files)
    }

    /// The disk space that messages take.
    ///
    /// # Errors
    /// What RocksDB says.
    pub fn usage(&self) -> Result<RowUsage, StoreError> {
        let counts = self.state()?.counts_now;
        let mut usage = RowUsage {
            messages: counts.get(Table::Messages),
            ..RowUsage::default()
        };
        for table in [Table::Messages, Table::Bodies] {
            let files = self.files(table)?;
            let bytes: u64 = files.iter().map(|f| f.size as u64).sum();
            let rows: u64 = files
                .iter()
                .map(|f| f.num_entries.saturating_sub(f.num_deletions))
                .sum();
            usage.bytes += bytes;
            usage.garbage_bytes += bytes / rows.max(1) * rows.saturating_sub(counts.get(table));
        }
        Ok(usage)
    }

    /// Returns the space of deleted rows to the file system. Not to be called during a checkpoint: it ends early
    /// once `interrupted` says that one is due.
    ///
    /// # Errors
    /// [`StoreError::NoSpace`] if the remaining rows of a file cannot be rewritten; [`StoreError::Corrupt`]. The store stays usable.
    pub fn reclaim(&self, interrupted: &dyn Fn() -> bool) -> Result<(), StoreError> {
        let mut result = Ok(());
        for table in Table::ALL {
            if let Err(error) = self.compact_deletions(table, interrupted) {
                // A failed compaction blocks later ones, and may block writes.
                self.reopen()?;
                result = Err(error);
            }
        }
        result
    }

    fn compact_deletions(
        &self,
        table: Table,
        interrupted: &dyn Fn() -> bool,
    ) -> Result<(), StoreError> {
        let files = self.files(table)?;
        let deleting = || files.iter().filter(|file| file.num_deletions > 0);
        let first = deleting().filter_map(|f| f.start_key.as_deref()).min();
        let last = deleting().filter_map(|f| f.end_key.as_deref()).max();
        let Some((mut from, last)) = first.zip(last) else {
            return Ok(());
        };
        let ends = files.iter().filter_map(|f| f.end_key.as_deref());
        let mut ends: Vec<&[u8]> = ends.filter(|end| from <= *end && *end <= last).collect();
        ends.sort_unstable();
        for to in ends
            .chunks(FILES_AT_ONCE)
            .filter_map(|some| some.last().copied())
        {
            if interrupted() {
                break;
            }
            self.compact(table, from, to, BottommostLevelCompaction::Skip)?;
            from = to;
        }
        // Deletions stay in the last level if they overlapped nothing on their way there, or if a view was open.
        for file in self.files(table)? {
            if let (1.., Some(from), Some(to)) = (file.num_deletions, file.start_key, file.end_key)
                && !interrupted()
            {
                self.compact(table, &from, &to, BottommostLevelCompaction::ForceOptimized)?;
            }
        }
        Ok(())
    }

    fn compact(
        &self,
        table: Table,
        from: &[u8],
        to: &[u8],
        last_level: BottommostLevelCompaction,
    ) -> Result<(), StoreError> {
        let db = self.database.db()?;
        let mut options = CompactOptions::default();
        options.set_bottommost_level_compaction(last_level);
        let family = self.database.family(&db, table.name())?;
        db.compact_range_cf_opt(family, Some(from), Some(to), &options);
        // That call has no result. Damage fails the next flush; a full disk is only counted.
        self.flush()?;
        match db.property_int_value("rocksdb.background-errors") {
            Ok(Some(1..)) => Err(StoreError::NoSpace {
                operation: "compact",
                file: self.name(),
            }),
            Ok(_) => Ok(()),
            Err(e) => Err(self.database.error("compact", &e)),
        }
    }

    /// Turns automatic compaction on again after an error. Not to be called during a checkpoint.
    ///
    /// # Errors
    /// What opening met.
    pub fn resume_compaction(&self) -> Result<(), StoreError> {
        if self.database.mode() == Some(Mode::Normal) {
            return Ok(());
        }
        self.database.reopen()
    }

    /// Whether a read or a compaction has met damage since the last [`rebuild`](Self::rebuild).
    #[must_use]
    pub fn is_damaged(&self) -> bool {
        self.database.is_damaged()
    }

    /// Closes it, lets `replace` exchange its directory, and opens it again. Reads wait meanwhile.
    ///
    /// # Errors
    /// What `replace` returned; [`StoreError::NoSpace`] if the disk is full or a read does not end: it may be tried again.
    pub fn replace(
        &self,
        replace: impl FnOnce() -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        self.database.reopen_as(Mode::Normal, replace)?;
        self.database.set_damaged(false);
        Ok(())
    }

    /// Closes it, although readers may still hold it, so that the directory can be opened again.
    pub fn close(&self) {
        self.database.close();
    }
}
