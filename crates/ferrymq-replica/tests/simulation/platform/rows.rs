//! Stands in for RocksDB, whose threads cannot be seeded. Rows are in memory, and a flush writes them all to one real file, so
//! that the product's code exports, sends and installs snapshots.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use parking_lot::Mutex;

use ferrymq_store::memory::{MemoryDisk, MemoryOptions, MemoryRows};
use ferrymq_store::{
    Finding, RecordLog as _, Recovered, RowBatch, RowCounts, RowKey, RowState, RowStore, RowView,
    StoreError, Table, compare_with_guard,
};
use ferrymq_store_rocksdb::RocksOptions;
use ferrymq_types::Position;

use super::disk::Device;
use super::thread::{self, Turn};

const FILE: &str = "ROWS";

#[derive(Debug)]
pub struct Rows {
    directory: PathBuf,
    memory: Mutex<Arc<MemoryRows>>,
}

impl Rows {
    pub fn open(path: &Path, recovered: &Recovered, _: RocksOptions) -> Result<Self, StoreError> {
        let rows = Self::at(path)?;
        compare_with_guard(FILE, &rows.state()?, recovered)?;
        Ok(rows)
    }

    pub fn for_reading(path: &Path, _: RocksOptions) -> Result<Option<Self>, StoreError> {
        Self::at(path).map(Some)
    }

    pub fn check(
        path: &Path,
        _: Option<&Recovered>,
        _: RocksOptions,
    ) -> Result<Vec<Finding>, StoreError> {
        load(path).map(|_| Vec::new())
    }

    pub fn is_damaged(&self) -> bool {
        false
    }

    pub fn replace(&self, swap: impl FnOnce() -> Result<(), StoreError>) -> Result<(), StoreError> {
        swap()?;
        self.reopen()
    }

    /// Writes the state, and then each row as table, two lengths, key and value.
    pub fn copy(&self, directory: &Path) -> Result<(), StoreError> {
        let state = self.state()?;
        let mut bytes = state.position.get().to_be_bytes().to_vec();
        for count in [state.counts.as_slice(), state.counts_now.as_slice()].concat() {
            bytes.extend_from_slice(&count.to_be_bytes());
        }
        self.view(&mut |view| {
            Table::ALL.into_iter().try_for_each(|table| {
                view.scan(table, &RowKey::EMPTY, None, &mut |key, value| {
                    for number in [table.index(), key.as_bytes().len(), value.len()] {
                        bytes.extend_from_slice(&(number as u64).to_be_bytes());
                    }
                    bytes.extend_from_slice(key.as_bytes());
                    bytes.extend_from_slice(value);
                    Ok(())
                })
            })
        })?;
        fs::create_dir_all(directory)
            .and_then(|()| fs::write(directory.join(FILE), bytes))
            .map_err(|e| StoreError::io("write", directory.display(), e))
    }

    fn at(directory: &Path) -> Result<Self, StoreError> {
        Ok(Self {
            directory: directory.to_owned(),
            memory: Mutex::new(load(directory)?),
        })
    }

    fn memory(&self) -> Arc<MemoryRows> {
        self.memory.lock().clone()
    }
}

fn load(directory: &Path) -> Result<Arc<MemoryRows>, StoreError> {
    let disk = MemoryDisk::new();
    let rows = disk.open_rows(disk.open_log(MemoryOptions::default()).recovered())?;
    if directory.exists() {
        let mut bytes = Bytes::from(fs::read(directory.join(FILE)).unwrap());
        let position = Position::new(bytes.get_u64());
        let mut counts = || RowCounts::from_slice(&Table::ALL.map(|_| bytes.get_u64())).unwrap();
        let state = RowState {
            position,
            counts: counts(),
            counts_now: counts(),
        };
        let mut batch = RowBatch::default();
        while !bytes.is_empty() {
            let [table, key, value] = [(); 3].map(|()| usize::try_from(bytes.get_u64()).unwrap());
            let key = RowKey::new(&bytes.split_to(key)).unwrap();
            batch.put(Table::ALL[table], key, bytes.split_to(value));
        }
        rows.write(&batch, &state)?;
    }
    Ok(Arc::new(rows))
}

impl RowStore for Rows {
    fn name(&self) -> String {
        FILE.to_owned()
    }

    fn state(&self) -> Result<RowState, StoreError> {
        self.memory().state()
    }

    fn get(&self, table: Table, key: &RowKey) -> Result<Option<Bytes>, StoreError> {
        self.memory().get(table, key)
    }

    fn view(
        &self,
        read: &mut dyn FnMut(&dyn RowView) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        self.memory().view(read)
    }

    fn write(&self, batch: &RowBatch, state: &RowState) -> Result<(), StoreError> {
        self.memory().write(batch, state)
    }

    fn flush(&self) -> Result<(), StoreError> {
        thread::wait(Turn::Release, Device::current().sync());
        self.copy(&self.directory)
    }

    fn reopen(&self) -> Result<(), StoreError> {
        *self.memory.lock() = load(&self.directory)?;
        Ok(())
    }
}
