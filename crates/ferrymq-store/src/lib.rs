//! How a queue manager remembers: traits of a record log and of a row store, the join of the two, an in-memory pair that can
//! crash, and the suite that every pair passes.
//!
//! A write set is appended to the log and is safe once the log is synced. Rows live in the log and in an overlay in memory until
//! a checkpoint moves the net effect of the log to the row store and recycles what it has moved. Start at [`QueueManagerStore`].
//!
//! **Invariant:** this crate knows no RocksDB, no file of its own, no thread and no clock: who calls decides when and where.

mod body;
mod body_index;
mod changes;
mod checkpoint;
pub mod conformance;
mod crash_point;
mod deletions;
mod digests;
mod error;
mod gate;
mod join;
mod log;
pub mod memory;
mod overlay;
mod reader;
mod recovery;
mod rows;
mod runs;
mod summaries;

pub use body::{ENVELOPE_BYTES, encode_payload, stored_body_bytes};
pub use checkpoint::{CheckpointDone, CheckpointJob};
pub use crash_point::{
    CRASH_POINTS, crash_point, crash_points, fault_point, register_crash_points,
};
pub use digests::RowDigests;
pub use error::{Finding, StoreError, with_cause};
pub use gate::ReplyGate;
pub use join::{Job, Opened, Pressure, QueueManagerStore, StoreOptions, body_bytes};
pub use log::{Appended, Guard, LogRead, LogSync, LogUsage, Place, Record, RecordLog, Recovered};
pub use overlay::CheckpointBacklog;
pub use reader::Reader;
pub use recovery::{IgnoreRows, RecoveredRow, RowVisitor, compare_with_guard};
pub use rows::{
    BodyRows, RowBatch, RowCounts, RowKey, RowRange, RowState, RowStore, RowView, Table, VisitRow,
};
pub use summaries::{SummaryFiles, SummaryOptions};

#[cfg(test)]
mod tests;
