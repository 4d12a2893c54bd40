//! Free disk space as a queue manager sees it. Puts are refused while there is still enough to drain every queue: the next
//! checkpoint, and headroom for the compactions that return the space of consumed messages (rules U18, U19).

use std::path::Path;

use ferrymq_journal::{Disk as _, OsDisk};

use super::reserve::Reserve;

pub(super) const MIB: u64 = 1024 * 1024;

/// Headroom is this, plus a quarter of the stored messages up to [`HEADROOM_GROWTH_MAX`].
const HEADROOM_MIN: u64 = 32 * MIB;
const HEADROOM_GROWTH_MAX: u64 = 256 * MIB;

/// Puts resume with this much more space than they were refused at, and the reserve grows in steps of it.
const STEP: u64 = 8 * MIB;

/// How much space there is, from least to most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Level {
    /// Persistent puts are refused.
    Full,
    /// The journal must not grow.
    Tight,
    /// Checkpoints come early, so that they stay small.
    Low,
    Ample,
}

#[derive(Debug)]
pub(super) struct DiskSpace {
    disk: OsDisk,
    reserve: Reserve,
    segment_bytes: u64,
    level: Level,
    /// Free bytes, the reserve included, and the bytes at which puts resume.
    available: u64,
    needed: u64,
}

impl DiskSpace {
    pub(super) fn new(directory: &Path, segment_bytes: u64) -> Self {
        Self {
            disk: OsDisk::existing(directory),
            reserve: Reserve::open(directory),
            segment_bytes,
            level: Level::Ample,
            available: 0,
            needed: 0,
        }
    }

    pub(super) fn level(&self) -> Level {
        self.level
    }

    pub(super) fn available(&self) -> u64 {
        self.available
    }

    /// Why puts are refused, if they are.
    pub(super) fn shortage(&self) -> Option<String> {
        (self.level == Level::Full).then(|| {
            format!(
                "the disk of {} has {} MiB free and needs {} MiB",
                self.disk.path(""),
                self.available / MIB,
                self.needed.div_ceil(MIB)
            )
        })
    }

    /// Measures free space and sizes the reserve. `backlog` is the bytes that checkpoints have yet to write, `stored` those in the
    /// row store. While `is_writing`, the row store gets the reserve if it may need it.
    pub(super) fn measure(&mut self, backlog: u64, stored: u64, is_writing: bool) {
        let held = self.reserve.bytes();
        let free = self.disk.free_bytes().unwrap_or(u64::MAX);
        self.available = free.saturating_add(held);
        let least = backlog + HEADROOM_MIN + ((stored + backlog) / 4).min(HEADROOM_GROWTH_MAX);
        self.needed = least + STEP;
        let to_grow = self.needed + STEP + self.segment_bytes;
        self.level = match self.available {
            bytes if bytes < least => Level::Full,
            bytes if bytes < self.needed && self.level == Level::Full => Level::Full,
            bytes if bytes < to_grow => Level::Tight,
            bytes if bytes < to_grow + backlog => Level::Low,
            _ => Level::Ample,
        };
        let wanted = (backlog + STEP / 2).next_multiple_of(STEP);
        if is_writing && self.available < least + wanted.max(held) {
            self.reserve.resize(0);
        } else if held < wanted {
            // The last megabytes are left to the definitions.
            self.reserve.resize(
                wanted
                    .min(self.available.saturating_sub(STEP / 2))
                    .max(held),
            );
        } else if held > 2 * wanted {
            self.reserve.resize(wanted);
        }
    }
}
