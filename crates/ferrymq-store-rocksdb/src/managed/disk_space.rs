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

/// The reserve of an idle store whose messages take less than a mebibyte.
const IDLE_RESERVE: u64 = 4 * MIB;

/// How much space there is, from least to most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Level {
    /// Persistent puts are refused.
    Full,
    /// The journal must not grow beyond the space that it counts on.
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
    /// Bytes that a small journal counts on and does not hold yet.
    unclaimed: u64,
    is_idle: bool,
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
            unclaimed: 0,
            is_idle: false,
        }
    }

    pub(super) fn level(&self) -> Level {
        self.level
    }

    pub(super) fn available(&self) -> u64 {
        self.available
    }

    /// Whether the journal may take more space.
    pub(super) fn allows_growth(&self) -> bool {
        self.level > Level::Tight || (self.level == Level::Tight && self.unclaimed > 0)
    }

    /// Tells the next measurements about the journal.
    pub(super) fn set_journal(&mut self, unclaimed: u64, is_idle: bool) {
        (self.unclaimed, self.is_idle) = (unclaimed, is_idle);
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
        let messages = stored + backlog;
        let headroom = HEADROOM_MIN + (messages / 4).min(HEADROOM_GROWTH_MAX);
        // A large message that was accepted must fit in the journal, or the gets behind it would wait too.
        let least = backlog + headroom + self.unclaimed;
        self.needed = least + STEP;
        let to_grow = self.needed + STEP + self.segment_bytes;
        self.level = match self.available {
            bytes if bytes < least => Level::Full,
            bytes if bytes < self.needed && self.level == Level::Full => Level::Full,
            bytes if bytes < to_grow => Level::Tight,
            bytes if bytes < to_grow + backlog => Level::Low,
            _ => Level::Ample,
        };
        // The more there is to drain, the more of the journal's unclaimed space is held against other programs.
        let to_hold = backlog + messages.min(self.unclaimed);
        let wanted = if messages < MIB && (self.is_idle || held <= IDLE_RESERVE) {
            IDLE_RESERVE
        } else {
            (to_hold + STEP / 2).next_multiple_of(STEP)
        };
        if is_writing && self.available < least + wanted.max(held) {
            self.reserve.resize(0);
        } else if held < wanted {
            // The last megabytes are left to the definitions.
            self.reserve.resize(
                wanted
                    .min(self.available.saturating_sub(STEP / 2))
                    .max(held),
            );
        } else if held > 2 * wanted || self.is_idle {
            self.reserve.resize(wanted);
        }
    }
}
