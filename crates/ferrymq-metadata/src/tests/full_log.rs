//! A log in memory whose disk can be full, which makes the writes of the definitions wait.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ferrymq_store::memory::{MemoryDisk, MemoryLog, MemoryOptions};
use ferrymq_store::{Appended, LogUsage, Place, Record, RecordLog, Recovered, StoreError};
use ferrymq_types::{Epoch, Position};

#[derive(Debug, Clone, Default)]
pub(super) struct Disk(Arc<AtomicBool>);

impl Disk {
    pub(super) fn set_full(&self, is_full: bool) {
        self.0.store(is_full, Ordering::Relaxed);
    }

    pub(super) fn check_space(&self) -> Result<(), StoreError> {
        if self.0.load(Ordering::Relaxed) {
            return Err(StoreError::NoSpace {
                operation: "write",
                file: "the disk".to_owned(),
            });
        }
        Ok(())
    }

    pub(super) fn new_log(&self) -> Log {
        Log(
            MemoryDisk::new().open_log(MemoryOptions::default()),
            self.clone(),
        )
    }
}

pub(super) struct Log(MemoryLog, Disk);

impl RecordLog for Log {
    type Sync = <MemoryLog as RecordLog>::Sync;
    type Read = <MemoryLog as RecordLog>::Read;

    fn append(&mut self, span: u64, parts: &[&[u8]]) -> Result<Appended, StoreError> {
        self.1.check_space()?;
        self.0.append(span, parts)
    }

    fn recovered(&self) -> &Recovered {
        self.0.recovered()
    }

    fn replay(
        &self,
        after: Position,
        visit: &mut dyn FnMut(Record) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        self.0.replay(after, visit)
    }

    fn start(&mut self) -> Result<Epoch, StoreError> {
        self.0.start()
    }

    fn append_part(&mut self, parts: &[&[u8]]) -> Result<Place, StoreError> {
        self.0.append_part(parts)
    }

    fn has_room(&self, parts: u64) -> bool {
        self.0.has_room(parts)
    }

    fn last(&self) -> Position {
        self.0.last()
    }

    fn payload_bytes_max(&self) -> u64 {
        self.0.payload_bytes_max()
    }

    fn part_bytes_max(&self) -> u64 {
        self.0.part_bytes_max()
    }

    fn syncer(&self) -> Self::Sync {
        self.0.syncer()
    }

    fn reader(&self) -> Self::Read {
        self.0.reader()
    }

    fn recycle(&mut self, position: Position) -> Result<(), StoreError> {
        self.0.recycle(position)
    }

    fn usage(&self) -> LogUsage {
        self.0.usage()
    }

    fn release_reserve(&mut self) -> Result<(), StoreError> {
        self.0.release_reserve()
    }

    fn restore_reserve(&mut self) -> Result<bool, StoreError> {
        self.0.restore_reserve()
    }
}
