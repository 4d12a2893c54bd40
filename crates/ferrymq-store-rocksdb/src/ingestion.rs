//! Writes new bodies straight to table files and hands those to RocksDB, which takes less than half the CPU time of a memtable
//! and its flush.
//!
//! RocksDB cannot ingest a file and write the row count in one step. An [`Intent`] is therefore flushed first, and the next batch
//! removes it. In between, the count depends on whether the first of the new rows is there (rule U13).

use std::fs::{self, File};
use std::io;
use std::iter::Peekable;
use std::path::{Path, PathBuf};

use bytes::{Buf as _, BufMut as _};
use rocksdb::{IngestExternalFileOptions, SstFileWriter, WriteBatch};

use ferrymq_store::{BodyRows, RowKey, RowState, RowStore as _, StoreError, Table, crash_point};

use crate::database::table_options;
use crate::file_copy::is_link_failure;
use crate::rows::STATE_FAMILY;
use crate::{RocksOptions, RocksRows, codec};

pub(crate) const INTENT_KEY: &[u8] = b"ingestion";

/// The file that is being written. RocksDB ignores this name, so copies of the row store do not have it.
pub(crate) const TEMPORARY: &str = "ingest.tmp";

/// An ingestion that may have happened.
#[derive(Debug)]
struct Intent {
    /// The state that it follows. An earlier release changes the state without removing the intent.
    position: u64,
    rows_before: u64,
    rows_added: u64,
    first: RowKey,
}

impl Intent {
    fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        for number in [self.position, self.rows_before, self.rows_added] {
            out.put_u64_le(number);
        }
        out.put_slice(self.first.as_bytes());
        codec::encode(STATE_FAMILY, INTENT_KEY, &out)
    }

    fn decode(mut bytes: &[u8]) -> Option<Self> {
        Some(Self {
            position: bytes.try_get_u64_le().ok()?,
            rows_before: bytes.try_get_u64_le().ok()?,
            rows_added: bytes.try_get_u64_le().ok()?,
            first: RowKey::new(bytes)?,
        })
    }
}

/// Cleans up after an interrupted ingestion, while the row store is closed.
///
/// If the sync of its manifest fails, RocksDB deletes the new table file although the manifest may name it. The temporary file
/// then takes its place.
pub(crate) fn finish_interrupted(
    directory: &Path,
    options: RocksOptions,
) -> Result<(), StoreError> {
    let temporary = directory.join(TEMPORARY);
    if !temporary.exists() {
        return Ok(());
    }
    if let Some(missing) = missing_table(directory, options)? {
        let rename = |from: &Path, to: &Path| {
            fs::rename(from, to)
                .and_then(|()| File::open(directory)?.sync_all())
                .map_err(|e| StoreError::io("rename", from.display(), e))
        };
        rename(&temporary, &missing)?;
        // RocksDB compares a file's size and id with the manifest. Another file was lost if they differ.
        if let Err(StoreError::Corrupt { .. }) = RocksRows::for_reading(directory, options) {
            return rename(&missing, &temporary);
        }
    }
    remove(&temporary)
}

/// A table file that the manifest names and the directory lacks. RocksDB opens only some of the files at first.
fn missing_table(directory: &Path, options: RocksOptions) -> Result<Option<PathBuf>, StoreError> {
    let text = match RocksRows::for_reading(directory, options) {
        Ok(None) => return Ok(None),
        Ok(Some(rows)) => {
            let files = rows.files(Table::Bodies)?.into_iter();
            files.map(|file| file.name + " ").collect()
        }
        Err(StoreError::Corrupt { what, .. }) => what,
        Err(error) => return Err(error),
    };
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '.');
    let mut paths = words.map(|word| directory.join(word));
    Ok(paths.find(|path| path.extension().is_some_and(|end| end == "sst") && !path.exists()))
}

fn remove(path: &Path) -> Result<(), StoreError> {
    match fs::remove_file(path) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => {
            Err(StoreError::io("remove", path.display(), e))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

impl RocksRows {
    /// A file is as large as that of a full memtable.
    fn file_bytes(&self) -> u64 {
        self.database.options().write_buffer_bytes as u64 / 2
    }

    pub(crate) fn ingest_if_large(
        &self,
        bytes: u64,
        bodies: &mut BodyRows<'_>,
        state: &RowState,
    ) -> Result<u64, StoreError> {
        // Less is not worth the additional syncs.
        if bytes < self.file_bytes() / 8 {
            return Ok(0);
        }
        let path = self.database.directory().join(TEMPORARY);
        let (mut bodies, mut state, mut added) = (bodies.peekable(), state.clone(), 0);
        while bodies.peek().is_some() {
            // A leftover may be a link to a live file, so it must not be overwritten.
            remove(&path)?;
            // After an error the file stays until the store is opened again.
            let (first, rows) = self.write_file(&path, &mut bodies)?;
            crash_point("store.after_body_file");
            self.ingest(&path, first, rows, &state)?;
            state.counts_now.add(Table::Bodies, rows);
            added += rows;
        }
        remove(&path)?;
        Ok(added)
    }

    /// Writes at least one of `bodies`, and returns the first key and the number of rows.
    fn write_file(
        &self,
        path: &Path,
        bodies: &mut Peekable<&mut BodyRows<'_>>,
    ) -> Result<(RowKey, u64), StoreError> {
        let failed = |e: rocksdb::Error| self.database.error("write", &e);
        let options = table_options(None);
        let mut file = SstFileWriter::create(&options);
        file.open(path).map_err(failed)?;
        let (mut first, mut rows, mut bytes, mut stored) = (RowKey::EMPTY, 0, 0, Vec::new());
        for row in bodies {
            let (key, value) = row?;
            if rows == 0 {
                first = key;
            }
            stored.clear();
            codec::encode_to(Table::Bodies.name(), key.as_bytes(), &value, &mut stored);
            file.put(key.as_bytes(), &stored).map_err(failed)?;
            rows += 1;
            bytes += stored.len() as u64;
            if bytes >= self.file_bytes() {
                break;
            }
        }
        file.finish().map_err(failed)?;
        Ok((first, rows))
    }

    fn ingest(
        &self,
        path: &Path,
        first: RowKey,
        rows_added: u64,
        state: &RowState,
    ) -> Result<(), StoreError> {
        let db = self.database.db()?;
        let intent = Intent {
            position: state.position.get(),
            rows_before: state.counts_now.get(Table::Bodies),
            rows_added,
            first,
        };
        self.write_with_state(&db, WriteBatch::default(), state, Some(intent.encode()))?;
        self.flush()?;
        crash_point("store.before_ingestion");
        let family = self.database.family(&db, Table::Bodies.name())?;
        // RocksDB links or copies the file, syncs it and the directory, and then adds it to the manifest.
        let ingest = |links: bool| {
            let mut options = IngestExternalFileOptions::default();
            options.set_move_files(links);
            db.ingest_external_file_cf_opts(family, &options, vec![path])
        };
        let ingested = match ingest(true) {
            // RocksDB falls back to a copy for only some of the errors of file systems without hard links.
            Err(e) if is_link_failure(&e) => ingest(false),
            ingested => ingested,
        };
        ingested.map_err(|e| self.database.error("add a file to", &e))?;
        crash_point("store.after_ingestion");
        Ok(())
    }

    /// Adds the rows of an ingestion that happened after `state` was written.
    pub(crate) fn with_ingested(&self, mut state: RowState) -> Result<RowState, StoreError> {
        let Some(bytes) = self.database.get(STATE_FAMILY, INTENT_KEY)? else {
            return Ok(state);
        };
        let intent = Intent::decode(&bytes)
            .ok_or_else(|| self.database.damaged(STATE_FAMILY, INTENT_KEY))?;
        if intent.position == state.position.get()
            && intent.rows_before == state.counts_now.get(Table::Bodies)
            && self.contains(Table::Bodies, &intent.first)?
        {
            state.counts_now.add(Table::Bodies, intent.rows_added);
        }
        Ok(state)
    }
}
