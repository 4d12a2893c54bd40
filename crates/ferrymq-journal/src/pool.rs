//! The segment files of a journal and the disk space that they hold.
//!
//! Every segment has its nominal length, but only its start may be *filled*: written at least once. The rest is a hole. A new or
//! idle journal has two small segments, so it holds little space. Under load the active one is filled in small steps, and the
//! following ones are filled whole by a background thread.
//!
//! **Invariant:** a record is written to filled blocks only. A write that the disk refused half-way could otherwise be completed by
//! the zeros of the hole, and come back as a valid record.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::thread::JoinHandle;

use ferrymq_store::StoreError;

use crate::disk::{Disk, DiskFile as _};
use crate::journal::JournalOptions;
use crate::segment::{self, BLOCK_BYTES, ZEROS_BYTES};

/// Filled bytes of a small segment.
const SMALL_BYTES: u64 = 2 * 1024 * 1024;

/// Segments up to this size are always filled whole.
const ALWAYS_WHOLE_BYTES: u64 = 4 * 1024 * 1024;

pub(crate) type Segment<F> = (u32, Arc<F>);

/// A segment that a thread is creating.
#[derive(Debug)]
struct Spare<F> {
    number: u32,
    thread: JoinHandle<Result<Arc<F>, StoreError>>,
}

#[derive(Debug)]
pub(crate) struct Pool<D: Disk> {
    disk: D,
    segment_bytes: u64,
    small_bytes: u64,
    segments_max: u32,
    in_background: bool,
    may_grow: bool,
    /// Filled bytes of each file, the spare included.
    filled: BTreeMap<u32, u64>,
    free: VecDeque<Segment<D::File>>,
    spare: Option<Spare<D::File>>,
    next_number: u32,
}

impl<D: Disk> Pool<D> {
    pub(crate) fn new(disk: D, segment_bytes: u64, options: JournalOptions) -> Self {
        Self {
            disk,
            segment_bytes,
            small_bytes: if segment_bytes <= ALWAYS_WHOLE_BYTES {
                segment_bytes
            } else {
                SMALL_BYTES
            },
            segments_max: options.segments_max,
            in_background: options.prepare_in_background,
            may_grow: true,
            filled: BTreeMap::new(),
            free: VecDeque::new(),
            spare: None,
            next_number: 1,
        }
    }

    #[cfg(test)]
    pub(crate) fn set_small_bytes(&mut self, bytes: u64) {
        self.small_bytes = bytes;
    }

    /// Opens an existing segment whose records end at `end`.
    pub(crate) fn open(&mut self, number: u32, end: u64) -> Result<Arc<D::File>, StoreError> {
        let name = segment::name(number);
        let error = |e| StoreError::io("open", self.disk.path(&name), e);
        let file = self.disk.open(&name).map_err(error)?;
        let hole = file.first_hole().map_err(error)?;
        // A copy tool may have turned zeros within records into holes.
        let filled = (hole - hole % BLOCK_BYTES).max(end);
        self.filled.insert(number, filled);
        self.next_number = self.next_number.max(number.saturating_add(1));
        Ok(Arc::new(file))
    }

    pub(crate) fn allow_growth(&mut self, allowed: bool) {
        self.may_grow = allowed;
        self.collect_spare();
    }

    fn filled(&self, number: u32) -> u64 {
        self.filled.get(&number).copied().unwrap_or(0)
    }

    fn held_bytes(&self) -> u64 {
        self.filled.values().sum()
    }

    /// Bytes that are missing to two whole segments.
    pub(crate) fn unclaimed_bytes(&self) -> u64 {
        if self.small_bytes == self.segment_bytes {
            return 0;
        }
        (2 * self.segment_bytes).saturating_sub(self.held_bytes())
    }

    /// Whether it holds clearly more than two small segments.
    pub(crate) fn is_oversized(&self) -> bool {
        self.held_bytes() > self.small_bytes * 5 / 2
    }

    pub(crate) fn is_small(&self, number: u32) -> bool {
        self.filled(number) <= self.small_bytes
    }

    /// How much of a reserve of `bytes_max` suits the journal's present size.
    pub(crate) fn reserve_bytes(&self, bytes_max: u64) -> u64 {
        if self.unclaimed_bytes() >= self.segment_bytes {
            bytes_max.min(self.small_bytes)
        } else {
            bytes_max
        }
    }

    /// Disk space that a journal under load is about to take.
    pub(crate) fn pending_bytes(&self) -> u64 {
        if self.unclaimed_bytes() >= self.segment_bytes {
            return 0;
        }
        self.unclaimed_bytes() + self.spare.as_ref().map_or(0, |s| self.filled(s.number))
    }

    fn segments_to_create(&self) -> u64 {
        if !self.may_grow {
            return 0;
        }
        u64::from(self.segments_max).saturating_sub(self.filled.len() as u64)
    }

    /// Segments that are free, being created, or may still be created.
    pub(crate) fn segments_left(&self) -> u64 {
        self.free.len() as u64 + u64::from(self.spare.is_some()) + self.segments_to_create()
    }

    /// Whether a free segment takes `bytes` without growing.
    pub(crate) fn has_free(&self, bytes: u64) -> bool {
        self.free.iter().any(|(n, _)| self.filled(*n) >= bytes)
    }

    pub(crate) fn give_back(&mut self, segment: Segment<D::File>) {
        self.free.push_back(segment);
    }

    /// Fills a segment up to `end` at least. Returns false if that needs growth and none is allowed.
    ///
    /// The next sync writes the zeros. Steps of 64 KiB add less to it than a segment that is filled in the background does (measured).
    pub(crate) fn fill(
        &mut self,
        number: u32,
        file: &D::File,
        end: u64,
    ) -> Result<bool, StoreError> {
        let filled = self.filled.entry(number).or_default();
        while *filled < end {
            if !self.may_grow {
                return Ok(false);
            }
            let step_end = (*filled + 1)
                .next_multiple_of(ZEROS_BYTES)
                .min(self.segment_bytes);
            segment::write_zeros(file, *filled..step_end)
                .map_err(|e| StoreError::io("grow", self.disk.path(&segment::name(number)), e))?;
            *filled = step_end;
        }
        Ok(true)
    }

    /// Takes the free segment that is filled furthest, or a new one, with at least `bytes` filled. `None` at the journal's limit.
    pub(crate) fn take(&mut self, bytes: u64) -> Result<Option<Segment<D::File>>, StoreError> {
        self.collect_spare();
        if !self.has_free(bytes) {
            self.wait_for_spare();
        }
        if self.free.is_empty() && self.segments_to_create() > 0 {
            self.create_small()?;
        }
        let indexes = (0..self.free.len()).rev();
        let Some(index) = indexes.max_by_key(|index| self.filled(self.free[*index].0)) else {
            return Ok(None);
        };
        let (number, file) = self.free[index].clone();
        let has_room = self.fill(number, &file, bytes)?;
        Ok(has_room.then(|| self.free.remove(index)).flatten())
    }

    fn create_small(&mut self) -> Result<(), StoreError> {
        let number = self.next_number;
        let file = segment::create(&self.disk, number, self.small_bytes, self.segment_bytes)?;
        self.add(self.small_bytes);
        self.free.push_back((number, file));
        Ok(())
    }

    fn add(&mut self, filled: u64) {
        self.filled.insert(self.next_number, filled);
        self.next_number = self.next_number.saturating_add(1);
    }

    /// Starts to create the successor of the segment `active`: a whole one if that is filled beyond its half, else a small one.
    pub(crate) fn prepare_after(&mut self, active: u32) {
        if self.filled(active) > self.segment_bytes / 2 {
            self.prepare(self.segment_bytes);
        } else {
            self.prepare_small();
        }
    }

    pub(crate) fn prepare_small(&mut self) {
        self.prepare(self.small_bytes);
    }

    fn prepare(&mut self, filled: u64) {
        self.collect_spare();
        if !self.in_background
            || self.segments_to_create() == 0
            || self.has_free(filled)
            || self.spare.is_some()
        {
            return;
        }
        let (disk, number, length) = (self.disk.clone(), self.next_number, self.segment_bytes);
        match spawn(move || segment::create(&disk, number, filled, length)) {
            Ok(thread) => {
                self.spare = Some(Spare { number, thread });
                self.add(filled);
            }
            // Then it is written when it is needed.
            Err(error) => tracing::debug!(%error, "start a thread that prepares a segment"),
        }
    }

    fn collect_spare(&mut self) {
        if self.spare.as_ref().is_some_and(|s| s.thread.is_finished()) {
            self.wait_for_spare();
        }
    }

    pub(crate) fn wait_for_spare(&mut self) {
        let Some(Spare { number, thread }) = self.spare.take() else {
            return;
        };
        match thread.join() {
            Ok(Ok(file)) => self.free.push_back((number, file)),
            // The segment is created again when it is needed, and that reports the error.
            failed => {
                tracing::debug!(?failed, "prepare a segment");
                self.filled.remove(&number);
            }
        }
    }

    /// Replaces the free segments by one small one, and reports each file to `deleted`. Neither block of the guard may
    /// name a free segment.
    pub(crate) fn trim(&mut self, deleted: &mut dyn FnMut(u32)) -> Result<(), StoreError> {
        self.wait_for_spare();
        self.delete_all_but_one(deleted)?;
        if self.small_free().is_none() && (self.filled.len() as u64) < u64::from(self.segments_max)
        {
            // Before the last one is deleted: a disk that fills up meanwhile must not leave the journal without a free segment.
            self.create_small()?;
            self.delete_all_but_one(deleted)?;
        }
        Ok(())
    }

    fn small_free(&self) -> Option<usize> {
        let mut numbers = self.free.iter().map(|(number, _)| *number);
        numbers.position(|number| self.filled(number) == self.small_bytes)
    }

    fn delete_all_but_one(&mut self, deleted: &mut dyn FnMut(u32)) -> Result<(), StoreError> {
        if self.free.len() < 2 {
            return Ok(());
        }
        let kept = self.small_free().unwrap_or(0);
        self.free.swap(0, kept);
        let mut files = Vec::new();
        while let Some((number, _)) = self.free.get(1).cloned() {
            let name = segment::name(number);
            self.disk
                .remove(&name)
                .map_err(|e| StoreError::io("remove", self.disk.path(&name), e))?;
            files.extend(self.free.remove(1));
            self.filled.remove(&number);
            deleted(number);
        }
        if self.in_background {
            // Closing frees the blocks, which may take long. Without a thread it happens here.
            drop(spawn(move || drop(files)));
        }
        self.disk
            .sync_directory()
            .map_err(|e| StoreError::io("sync the directory", self.disk.path(""), e))
    }
}

fn spawn<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> std::io::Result<JoinHandle<T>> {
    std::thread::Builder::new()
        .name("journal-segment".to_owned())
        .spawn(work)
}
