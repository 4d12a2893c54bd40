//! What the Raft group of the definitions and those of the replicas share on top of openraft.
//!
//! The root has the log ids, votes and messages with their protobuf encoding. [`consensus`] times elections and heartbeats, and
//! [`voter`] protects a group from a member whose storage has gone back.
//!
//! **Invariant:** this crate opens no connection and stores no log entry.

#![allow(
    missing_docs,
    clippy::missing_errors_doc,
    reason = "items are public only for the two crates that run Raft groups"
)]

pub mod consensus;
mod log;
pub mod sim;
mod types;
pub mod voter;

pub use log::{half_open, is_new_vote, purge};
pub use types::*;
