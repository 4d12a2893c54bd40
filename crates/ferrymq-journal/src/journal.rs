//! The journal's owner: opens, appends, rotates, recycles.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};

use ferrymq_store::{
    Appended, LogUsage, Place, Record, RecordLog, Recovered, StoreError, crash_point,
};
use ferrymq_types::{Epoch, Position};

use crate::{
    disk::{Disk, DiskFile, OsDisk},
    guard::{self, Block, Named},
    inspect::{self, Live},
    meta::{self, Meta},
    pool::Pool,
    record::{HEADER_BYTES, Header, Kind, blocks_bytes},
    reserve,
    segment::{self, BLOCK, BLOCK_BYTES},
    shared::{JournalRead, JournalSync, Readable, Serial, Shared, State},
};

/// Bytes of the blocks of one part, at most. Default segments hold sixteen.
const PART_BLOCKS_BYTES: u64 = 4 * 1024 * 1024;

/// There while a journal is created.
const CREATING: &str = "creating";

/// Settings of a journal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct JournalOptions {
    /// Bytes of a segment; a record fits in one, and what is larger goes in parts. Default 64 MiB, at least 64 KiB, at most 1 GiB, in whole blocks. An existing
    /// journal keeps the size that it was created with.
    pub segment_bytes: u64,
    /// Segments that the journal may have: its size is limited (rule U19). Default 16, at least 3, at most 200.
    pub segments_max: u32,
    /// Bytes of the file that is given back when the disk is full (rule U18). It is smaller while the journal is small.
    /// Default 64 MiB; 0 is none.
    pub reserve_bytes: u64,
    /// How old the guard may become under load (rule U12). Default one second.
    pub guard_interval: Duration,
    /// Whether the next segment is written by a thread of its own while the last free one is filled. Default yes; a test that
    /// must be repeatable says no.
    pub prepare_in_background: bool,
}

impl JournalOptions {
    /// The defaults.
    pub const DEFAULTS: Self = Self {
        segment_bytes: 64 * 1024 * 1024,
        segments_max: 16,
        reserve_bytes: 64 * 1024 * 1024,
        guard_interval: Duration::from_secs(1),
        prepare_in_background: true,
    };

    pub(crate) fn checked(self) -> Self {
        let bytes = self.segment_bytes.clamp(64 * 1024, 1024 * 1024 * 1024);
        Self {
            segment_bytes: bytes.next_multiple_of(BLOCK_BYTES),
            segments_max: self.segments_max.clamp(3, guard::SEGMENTS_MAX),
            ..self
        }
    }
}

impl Default for JournalOptions {
    fn default() -> Self {
        Self::DEFAULTS
    }
}

/// The segment that is being filled.
#[derive(Debug)]
struct Active<F> {
    named: Named,
    file: Arc<F>,
    offset: u64,
    /// Its first record is durable once a later position than this is.
    begins_after: Position,
}

/// A journal in a directory. See the [crate's](crate) page; used through [`RecordLog`].
#[derive(Debug)]
pub struct Journal<D: Disk = OsDisk> {
    shared: Arc<Shared<D>>,
    /// Keeps other processes out.
    lock: D::Lock,
    options: JournalOptions,
    recovered: Recovered,
    started: bool,
    active: Option<Active<D::File>>,
    pool: Pool<D>,
    /// The size that the reserve was last given, or was to be given.
    reserve_bytes: u64,
    next_incarnation: u64,
    predecessor: u128,
    /// Reused for each record.
    buffer: Vec<u8>,
}

impl Journal<OsDisk> {
    /// Opens the journal in a directory, or creates it.
    ///
    /// # Errors
    /// As [`Journal::open`].
    pub fn open_directory(directory: &Path, options: JournalOptions) -> Result<Self, StoreError> {
        let disk = OsDisk::create(directory)
            .map_err(|e| StoreError::io("create", directory.display(), e))?;
        Self::open(disk, options)
    }
}

impl<D: Disk> Journal<D> {
    /// Opens a journal, or creates it where there is none. Reads all of it and changes nothing that is there.
    ///
    /// # Errors
    /// [`StoreError::InUse`]; [`StoreError::NewerFormat`]; [`StoreError::Corrupt`] for damage to anything that was acknowledged,
    /// naming the file; what the disk says.
    pub fn open(disk: D, options: JournalOptions) -> Result<Self, StoreError> {
        Self::open_format(disk, options, meta::FORMAT)
    }

    pub(crate) fn open_format(
        disk: D,
        options: JournalOptions,
        supported: u32,
    ) -> Result<Self, StoreError> {
        let options = options.checked();
        let directory = disk.path("");
        let lock = disk
            .lock()
            .map_err(|e| StoreError::io("lock", &directory, e))?
            .ok_or(StoreError::InUse { directory })?;
        disk.drop_cache()
            .map_err(|e| StoreError::io("sync", disk.path(""), e))?;
        let meta = Self::meta(&disk, options, supported)?;
        let found = inspect::inspect(&disk, &meta)?;
        if let Some(refusal) = found.refusal() {
            return Err(refusal);
        }
        for finding in &found.findings {
            tracing::warn!(
                file = finding.file,
                offset = finding.offset,
                "{}",
                finding.what
            );
        }
        let mut pool = Pool::new(disk.clone(), meta.segment_bytes, options);
        let mut segments = BTreeMap::new();
        let mut active = None;
        for live in &found.live {
            let number = live.named.segment;
            let file = pool.open(number, live.end)?;
            active = Some(Active {
                named: live.named,
                file: Arc::clone(&file),
                offset: live.end,
                begins_after: found.last,
            });
            let incarnation = Some(live.named.incarnation);
            segments.insert(number, Readable { file, incarnation });
        }
        for number in &found.free {
            let file = pool.open(*number, 0)?;
            pool.give_back((*number, Arc::clone(&file)));
            segments.insert(
                *number,
                Readable {
                    file,
                    incarnation: None,
                },
            );
        }
        let serial = Serial {
            file: disk
                .open(guard::NAME)
                .map_err(|e| StoreError::io("open", disk.path(guard::NAME), e))?,
            generation: found.block.generation,
            written: Instant::now(),
        };
        Ok(Self {
            next_incarnation: found.incarnation,
            predecessor: found.predecessor,
            recovered: found.recovered(),
            shared: Arc::new(Shared {
                disk,
                secret: meta.secret,
                segment_bytes: meta.segment_bytes,
                guard_interval: options.guard_interval,
                state: Mutex::new(State {
                    appended: found.last,
                    sync_times: crate::Latencies::default(),
                    durable: found.block.guard.acknowledged,
                    dirty: Vec::new(),
                    failed: None,
                    epoch: found.epoch,
                    checkpoint: found.block.guard.checkpoint,
                    counts: found.block.guard.counts,
                    live: found.live,
                    copies: 0,
                }),
                serial: Mutex::new(serial),
                segments: RwLock::new(segments),
            }),
            lock,
            options,
            started: false,
            active,
            pool,
            reserve_bytes: 0,
            buffer: Vec::new(),
        })
    }

    /// Reads what stays the same, or creates the journal. The files of a creation that did not end were never used.
    fn meta(disk: &D, options: JournalOptions, supported: u32) -> Result<Meta, StoreError> {
        let names = disk
            .list()
            .map_err(|e| StoreError::io("list", disk.path(""), e))?;
        let has = |name: &str| names.iter().any(|n| n == name);
        if has(meta::NAME) {
            let unfinished = |n: &&String| n.ends_with(".new") || *n == CREATING;
            for unfinished in names.iter().filter(unfinished) {
                disk.remove(unfinished)
                    .map_err(|e| StoreError::io("remove", disk.path(unfinished), e))?;
            }
            return Meta::read(disk, supported);
        }
        let segments = names.iter().any(|n| segment::number(n).is_some());
        if segments || (has(guard::NAME) && !has(CREATING)) {
            let what = "it is missing, and the journal cannot be read without it";
            return Err(StoreError::corrupt(disk.path(meta::NAME), None, what));
        }
        // The marker says that the guard belongs to a creation under way; the name of the meta file ends that.
        disk.create(CREATING)
            .and_then(|file| file.sync())
            .and_then(|()| disk.sync_directory())
            .map_err(|e| StoreError::io("create", disk.path(CREATING), e))?;
        let meta = Meta::new(options.segment_bytes)?;
        let first = Block {
            generation: 1,
            ..Block::default()
        };
        guard::create(disk, meta.secret, &first)?;
        meta.create(disk)?;
        disk.remove(CREATING)
            .map_err(|e| StoreError::io("remove", disk.path(CREATING), e))?;
        Ok(meta)
    }

    /// Writes one record behind the last. On an error nothing of it counts: its blocks hold no acknowledged bytes and are written
    /// again.
    fn write(&mut self, kind: Kind, span: u64, parts: &[&[u8]]) -> Result<Appended, StoreError> {
        let payload = parts
            .iter()
            .map(|p| p.len() as u64)
            .fold(0, u64::saturating_add);
        let max = self.payload_bytes_max();
        let length = u32::try_from(payload)
            .ok()
            .filter(|_| payload <= max)
            .ok_or(StoreError::TooLarge {
                bytes: payload,
                max,
            })?;
        let bytes = blocks_bytes(payload);
        self.make_room(bytes)?;
        let Some(active) = &mut self.active else {
            return Err(StoreError::Failed {
                cause: "no segment is in use".to_owned(),
            });
        };
        let (epoch, appended, durable) = {
            let state = self.shared.state.lock();
            state.check()?;
            (state.epoch, state.appended, state.durable)
        };
        let header = Header {
            kind,
            epoch,
            segment: active.named.segment,
            incarnation: active.named.incarnation,
            offset: active.offset,
            first: appended.next(),
            last: Position::new(appended.get().saturating_add(span)),
            predecessor: self.predecessor,
            durable,
            length,
        };
        let checksum = header.write(self.shared.secret, parts, &mut self.buffer);
        crash_point("journal.before_write");
        active
            .file
            .write_at(&self.buffer, active.offset)
            .map_err(|e| {
                let name = segment::name(active.named.segment);
                StoreError::io("write", self.shared.disk.path(&name), e)
            })?;
        crash_point("journal.after_write");
        let place = Place {
            segment: active.named.segment,
            incarnation: active.named.incarnation,
            offset: active.offset.saturating_add(HEADER_BYTES as u64),
            length,
        };
        active.offset = active.offset.saturating_add(bytes);
        self.predecessor = checksum;
        let mut state = self.shared.state.lock();
        state.appended = header.last;
        if kind != Kind::Part {
            inspect::close_parts(&mut state.live, header.last);
        }
        if let Some(live) = state.live.last_mut() {
            live.end = active.offset;
            live.last = header.last;
            live.open_parts = kind == Kind::Part;
        }
        if !state.dirty.iter().any(|f| Arc::ptr_eq(f, &active.file)) {
            state.dirty.push(Arc::clone(&active.file));
        }
        drop(state);
        // A record of a rare size should not hold its memory for ever.
        if self.buffer.capacity() > 8 * 1024 * 1024 {
            self.buffer = Vec::new();
        }
        Ok(Appended {
            first: header.first,
            last: header.last,
            place,
        })
    }

    /// Sees to it that the active segment has `bytes` of filled blocks behind its last record.
    fn make_room(&mut self, bytes: u64) -> Result<(), StoreError> {
        let segment_bytes = self.shared.segment_bytes;
        let fits = |a: &&Active<D::File>| a.offset.saturating_add(bytes) <= segment_bytes;
        let Some(active) = self.active.as_ref().filter(fits) else {
            return self.rotate(bytes);
        };
        let (number, start) = (active.named.segment, active.offset);
        let refusal = match self.pool.fill(number, &active.file, start + bytes) {
            Ok(true) => {
                if (start..start + bytes).contains(&(segment_bytes / 2)) {
                    self.prepare(number);
                }
                return Ok(());
            }
            Ok(false) => self.full(),
            Err(error) if error.is_no_space() => error,
            Err(error) => return Err(error),
        };
        // The segment ends early. It must not stay empty: recovery takes an empty segment for the end of the chain.
        self.pool.wait_for_spare();
        if start > 0 && self.pool.has_free(bytes) {
            return self.rotate(bytes);
        }
        Err(refusal)
    }

    fn full(&self) -> StoreError {
        let LogUsage { used, limit } = self.usage();
        StoreError::LogFull { used, limit }
    }

    /// Takes the next segment into use, for a record of `bytes`. The guard names it before a record is in it (rule U12).
    fn rotate(&mut self, bytes: u64) -> Result<(), StoreError> {
        crash_point("journal.before_rotate");
        if self.pool.segments_left() == 0 {
            // A copy may have kept what a checkpoint has given up.
            let checkpoint = self.shared.state.lock().checkpoint;
            self.recycle(checkpoint)?;
        }
        // Once its predecessors are recycled, the chain begins in the active segment. If a power cut left it empty and kept records
        // in the next one, recovery would report lost records.
        let durable = self.shared.state.lock().durable;
        if self
            .active
            .as_ref()
            .is_some_and(|a| durable <= a.begins_after)
        {
            self.shared.sync(&mut self.shared.serial.lock())?;
        }
        let (number, file) = self.pool.take(bytes)?.ok_or_else(|| self.full())?;
        let named = Named {
            segment: number,
            incarnation: self.next_incarnation,
        };
        self.next_incarnation = self.next_incarnation.saturating_add(1);
        {
            let mut state = self.shared.state.lock();
            let last = state.appended;
            let open_parts = state.live.last().is_some_and(|l| l.open_parts);
            state.live.push(Live {
                named,
                end: 0,
                last,
                open_parts,
            });
        }
        self.shared.write_guard(&mut self.shared.serial.lock())?;
        self.shared.segments.write().insert(
            number,
            Readable {
                file: Arc::clone(&file),
                incarnation: Some(named.incarnation),
            },
        );
        self.active = Some(Active {
            named,
            file,
            offset: 0,
            begins_after: self.last(),
        });
        crash_point("journal.after_rotate");
        self.prepare(number);
        Ok(())
    }

    /// Lets the segment that follows `active` be written while that is in use. The reserve grows with the journal.
    fn prepare(&mut self, active: u32) {
        self.pool.prepare_after(active);
        if self.pool.reserve_bytes(self.options.reserve_bytes) > self.reserve_bytes
            && let Err(error) = self.restore_reserve()
        {
            tracing::debug!(%error, "grow the reserve");
        }
    }

    fn shrink_reserve(&mut self) -> Result<(), StoreError> {
        self.reserve_bytes = self.pool.reserve_bytes(self.options.reserve_bytes);
        reserve::shrink(&self.shared.disk, self.reserve_bytes)
    }

    /// Replaces the free segments by one small one.
    fn trim(&mut self) -> Result<(), StoreError> {
        // Recovery refuses a guard that names a missing file, and may have to use either block (rule U12).
        for _ in 0..2 {
            self.shared.write_guard(&mut self.shared.serial.lock())?;
        }
        let segments = &self.shared.segments;
        self.pool.trim(&mut |number| {
            let mut segments = segments.write();
            segments.remove(&number);
        })
    }

    /// Makes short segments start small too, with `bytes` filled.
    #[cfg(test)]
    pub(crate) fn set_small_bytes(&mut self, bytes: u64) {
        self.pool.set_small_bytes(bytes);
    }
}

impl<D: Disk> Drop for Journal<D> {
    fn drop(&mut self) {
        // Handles outlive the lock of the directory: none may write the guard of the journal's next owner.
        {
            let _serial = self.shared.serial.lock();
            self.shared
                .state
                .lock()
                .failed
                .get_or_insert_with(|| "the journal is closed".to_owned());
        }
        // The directory is not unlocked while a thread still writes in it.
        self.pool.wait_for_spare();
        self.shared.disk.unlock(&self.lock);
    }
}

impl<D: Disk> RecordLog for Journal<D> {
    type Sync = JournalSync<D>;
    type Read = JournalRead<D>;

    fn recovered(&self) -> &Recovered {
        &self.recovered
    }

    fn replay(
        &self,
        after: Position,
        visit: &mut dyn FnMut(Record) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let live = self.shared.state.lock().live.clone();
        for live in live.iter().filter(|l| l.last > after) {
            let number = live.named.segment;
            let path = || self.shared.disk.path(&segment::name(number));
            let file = {
                let segments = self.shared.segments.read();
                segments.get(&number).map(|s| Arc::clone(&s.file))
            };
            let bytes: Bytes = file
                .ok_or_else(|| StoreError::corrupt(path(), None, "it is not open"))
                .and_then(|f| {
                    segment::read_all(&*f).map_err(|e| StoreError::io("read", path(), e))
                })?
                .into();
            let mut offset = 0;
            while (offset as u64) < live.end {
                // It was unharmed when the journal was opened.
                let (_, header) = Header::check(&bytes, offset, number, self.shared.secret)
                    .ok_or_else(|| {
                        StoreError::corrupt(
                            path(),
                            Some(offset as u64),
                            "it changed while it was read",
                        )
                    })?;
                let start = offset.saturating_add(HEADER_BYTES);
                let end = start.saturating_add(header.length as usize);
                if header.kind == Kind::Data && header.last > after {
                    visit(Record {
                        first: header.first,
                        last: header.last,
                        payload: bytes.slice(start..end),
                        place: Place {
                            segment: number,
                            incarnation: header.incarnation,
                            offset: start as u64,
                            length: header.length,
                        },
                    })?;
                }
                offset = end.next_multiple_of(BLOCK);
            }
        }
        Ok(())
    }

    fn start(&mut self) -> Result<Epoch, StoreError> {
        if self.started {
            return Err(StoreError::Failed {
                cause: "the journal is already started".to_owned(),
            });
        }
        // What was read may be in the page cache only.
        let live = self.shared.state.lock().live.clone();
        let files: Vec<_> = {
            let segments = self.shared.segments.write();
            live.iter()
                .filter_map(|l| segments.get(&l.named.segment))
                .map(|s| Arc::clone(&s.file))
                .collect()
        };
        for file in files {
            file.sync()
                .map_err(|e| StoreError::io("sync a segment of", self.shared.disk.path(""), e))?;
        }
        self.shared
            .disk
            .sync_directory()
            .map_err(|e| StoreError::io("sync the directory", self.shared.disk.path(""), e))?;
        let epoch = {
            let mut state = self.shared.state.lock();
            state.durable = state.appended;
            state.epoch = state.epoch.next();
            state.epoch
        };
        self.started = true;
        let segment_bytes = self.shared.segment_bytes;
        let is_full = self
            .active
            .as_ref()
            .is_some_and(|a| a.offset >= segment_bytes);
        // A full journal has no tail to cut, and the guard records the epoch. It must start, or nothing could drain it.
        if !is_full || self.pool.has_free(BLOCK_BYTES) {
            match self.write(Kind::Epoch, 0, &[]) {
                // The same holds on a full disk. Records behind the hole cannot continue the chain of the new epoch.
                Err(error) if error.is_no_space() && self.active.is_some() => {}
                written => drop(written?),
            }
        }
        {
            let mut serial = self.shared.serial.lock();
            self.shared.sync(&mut serial)?;
            self.shared.write_guard(&mut serial)?;
        }
        let checkpoint = self.shared.state.lock().checkpoint;
        self.recycle(checkpoint)?;
        self.pool.prepare_small();
        // A crash may have interrupted shrinking.
        if let Err(error) = self.shrink_reserve() {
            tracing::debug!(%error, "shrink the reserve");
        }
        if !self.restore_reserve()? {
            tracing::warn!(
                directory = self.shared.disk.path(""),
                "no space for the reserve file"
            );
        }
        Ok(epoch)
    }

    fn append(&mut self, span: u64, parts: &[&[u8]]) -> Result<Appended, StoreError> {
        if !self.started {
            return Err(StoreError::Failed {
                cause: "the journal was not started".to_owned(),
            });
        }
        self.shared.state.lock().check()?;
        self.write(Kind::Data, span.max(1), parts)
    }

    fn append_part(&mut self, parts: &[&[u8]]) -> Result<Place, StoreError> {
        if !self.started {
            return Err(StoreError::Failed {
                cause: "the journal was not started".to_owned(),
            });
        }
        self.shared.state.lock().check()?;
        Ok(self.write(Kind::Part, 0, parts)?.place)
    }

    fn has_room(&self, parts: u64) -> bool {
        let bytes = blocks_bytes(self.part_bytes_max());
        let in_segment = self.shared.segment_bytes / bytes;
        let here = self.active.as_ref().map_or(0, |a| {
            self.shared.segment_bytes.saturating_sub(a.offset) / bytes
        });
        let segments = self.pool.segments_left();
        here.saturating_add(segments.saturating_mul(in_segment)) > parts
    }

    fn part_bytes_max(&self) -> u64 {
        // At least four in a segment, with their headers.
        (self.shared.segment_bytes / 4)
            .min(PART_BLOCKS_BYTES)
            .saturating_sub(HEADER_BYTES as u64)
    }

    fn last(&self) -> Position {
        self.shared.state.lock().appended
    }

    fn payload_bytes_max(&self) -> u64 {
        let bytes = self
            .shared
            .segment_bytes
            .saturating_sub(HEADER_BYTES as u64);
        bytes.min(u64::from(u32::MAX))
    }

    fn syncer(&self) -> JournalSync<D> {
        JournalSync(Arc::clone(&self.shared))
    }

    fn reader(&self) -> JournalRead<D> {
        JournalRead(Arc::clone(&self.shared))
    }

    fn recycle(&mut self, position: Position) -> Result<(), StoreError> {
        crash_point("journal.before_recycle");
        let recycled: Vec<Live> = {
            let mut state = self.shared.state.lock();
            state.check()?;
            if position > state.checkpoint {
                return Err(StoreError::Failed {
                    cause: format!(
                        "cannot recycle up to {position} before the guard file records it"
                    ),
                });
            }
            if state.copies > 0 {
                return Ok(());
            }
            // The newest stays: records go on behind its last.
            let newest = state.live.last().map(|l| l.named);
            let keep = |l: &Live| l.last > position || Some(l.named) == newest;
            let gone = state.live.iter().copied().filter(|l| !keep(l)).collect();
            state.live.retain(keep);
            gone
        };
        for live in recycled {
            let mut segments = self.shared.segments.write();
            if let Some(segment) = segments.get_mut(&live.named.segment) {
                segment.incarnation = None;
                let file = Arc::clone(&segment.file);
                drop(segments);
                self.pool.give_back((live.named.segment, file));
            }
        }
        crash_point("journal.after_recycle");
        Ok(())
    }

    fn usage(&self) -> LogUsage {
        let full = (self.shared.state.lock().live.len() as u64).saturating_sub(1);
        let offset = self.active.as_ref().map_or(0, |a| a.offset);
        let bytes = self.shared.segment_bytes;
        LogUsage {
            used: full.saturating_mul(bytes).saturating_add(offset),
            limit: u64::from(self.options.segments_max).saturating_mul(bytes),
        }
    }

    fn allow_growth(&mut self, allowed: bool) {
        self.pool.allow_growth(allowed);
    }

    fn unclaimed_bytes(&self) -> u64 {
        self.pool.unclaimed_bytes()
    }

    fn is_oversized(&self) -> bool {
        self.pool.is_oversized()
    }

    fn shrink(&mut self) -> Result<(), StoreError> {
        let Some(active) = self.active.as_ref().filter(|_| self.started) else {
            return Ok(());
        };
        let is_small = self.pool.is_small(active.named.segment);
        let checkpoint = self.shared.state.lock().checkpoint;
        self.recycle(checkpoint)?;
        self.trim()?;
        let is_obsolete = {
            let state = self.shared.state.lock();
            state.copies == 0 && state.appended == checkpoint
        };
        if is_obsolete && !is_small {
            self.rotate(BLOCK_BYTES)?;
            self.recycle(checkpoint)?;
            self.trim()?;
        }
        self.shrink_reserve()
    }

    fn release_reserve(&mut self) -> Result<(), StoreError> {
        reserve::release(&self.shared.disk)
    }

    fn restore_reserve(&mut self) -> Result<bool, StoreError> {
        self.reserve_bytes = self.pool.reserve_bytes(self.options.reserve_bytes);
        let pending = self.pool.pending_bytes();
        reserve::restore(&self.shared.disk, self.reserve_bytes, pending)
    }
}
