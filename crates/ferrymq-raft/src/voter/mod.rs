//! Keeps a Raft voter whose storage has gone back from electing a leader that lacks acknowledged entries.
//!
//! Raft assumes that a voter remembers its vote and every entry that it acknowledged. A [`Voter`] checks that at each start, against
//! a record that it keeps beside the log. If it cannot be sure, it is *in recovery*: it votes as if it still had everything that it
//! may have lost, until it has caught up. Both Raft groups use it. The design is in `docs/adr/0012-replicated-queue-managers.md`.
//!
//! **Invariant:** this module knows no network and no Raft library. The caller polls the peers and enforces the answers.

mod host;
mod marker;
mod record;
mod recovery;
mod state;
#[cfg(test)]
mod tests;

pub use host::{FileStamp, Host, OsHost};
pub use record::FILE_NAME;
pub use recovery::{Cause, LogPoint, POWER_CUT_WAIT, Report, Step};
pub use state::{Found, SYNC_INTERVAL, Voter};
