//! The journal: records in pre-written segment files, one sync per batch; the log of queue managers and of Raft groups.
//!
//! A directory holds
//!
//! | file | content |
//! |---|---|
//! | `LOCK` | locked while a process has the journal open |
//! | `journal.meta` | format version, size of segments, the secret that keys all checksums |
//! | `guard.bin` | two blocks written in turn: what was acknowledged, the checkpoint, the segments in use (rule U12) |
//! | `segment-00000001.journal` ... | records, each on blocks of its own; all files have one length, and blocks are filled with zeros before they are used |
//! | `reserve.bin` | space that is given back when the disk is full (rule U18) |
//!
//! A record's checksum is keyed with the secret and covers epoch, incarnation and place of the segment, positions and the
//! checksum of the record before (rule U11). Recovery follows this chain; where it ends, what is known to have been
//! acknowledged decides between a torn tail, which is cut, and damage, which is refused (rule U3).
//!
//! **Invariant:** only this crate syncs a file on the way of a message.

mod check;
mod copy;
mod disk;
mod guard;
mod inspect;
mod journal;
mod latencies;
mod meta;
mod pool;
mod record;
mod replace;
mod replica;
mod reserve;
mod revision;
mod segment;
mod shared;
pub mod sim;

pub use check::{Examination, check, check_on};
pub use copy::JournalCopy;
pub use disk::{Disk, DiskFile, OsDisk, OsFile, create_directory};
pub use guard::SEGMENTS_MAX;
pub use journal::{Journal, JournalOptions};
pub use latencies::Latencies;
pub use record::HEADER_BYTES;
pub use replace::{UNFINISHED, Writers, replace_file, sync_parent};
pub use replica::{create_at_checkpoint, is_replica};
pub use reserve::RESERVE_FILE;
pub use segment::BLOCK_BYTES;
pub use shared::{JournalRead, JournalSync};

#[cfg(test)]
mod tests;
