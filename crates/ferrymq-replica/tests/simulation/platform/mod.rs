//! Simulated versions of `src/platform.rs` and of Tokio's tasks and timers.

pub mod disk;
mod managed_store;
pub mod mpsc;
pub mod network;
mod raft_runtime;
mod rows;
pub mod scheduler;
pub mod task;
pub mod thread;
pub mod time;

use parking_lot::{Mutex, MutexGuard};

pub use disk::{JournalDirectory as OsDisk, JournalDirectory as OsHost};
pub use managed_store::ManagedStore;
pub use network::{Activity, Channel, connect};
pub use raft_runtime::RaftRuntime;
pub use rows::Rows as RocksRows;
pub use time::Instant;

pub fn random_id() -> std::io::Result<u64> {
    Ok(scheduler::random(1..u64::MAX))
}

pub fn unix_seconds() -> u64 {
    scheduler::now().as_secs()
}

macro_rules! unless_simulated {
    ($tests:item) => {};
}

pub(crate) use unless_simulated;
