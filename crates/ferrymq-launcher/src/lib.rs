//! Runs `ferrymq` nodes on this machine, for demos, benchmarks and tests. This is not a supported API.
//!
//! Start at [`Cluster::builder`].
//!
//! **Invariant:** it knows FerryMQ only as an executable, so it can run any release.
#![allow(
    clippy::missing_errors_doc,
    reason = "every error is a sentence about a file or process that failed"
)]

mod cluster;
mod command;
mod launcher;
mod link;
mod measure;
mod node;
mod process;

pub use cluster::{Builder, CHANNEL, Cluster, FOUNDERS, Layout, free_port};
pub use command::{command_line, quote, run, stdout};
pub use launcher::Launcher;
pub use link::Link;
pub use measure::{MIB, cpu_seconds, disk_bytes, float, median};
pub use node::Node;
pub use process::{PATIENCE, Process, in_parallel, retry};

/// A result whose error is a sentence for the user.
pub type Result<T, E = String> = std::result::Result<T, E>;
