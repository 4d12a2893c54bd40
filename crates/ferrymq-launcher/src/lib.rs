//! Runs `ferrymq` nodes on this machine, for demos, benchmarks and tests. This is not a supported API.
//!
//! Start at [`Launcher`].
//!
//! **Invariant:** it knows FerryMQ only as an executable, so it can run any release.
#![allow(
    clippy::missing_errors_doc,
    reason = "every error is a sentence about a file or process that failed"
)]

mod launcher;
mod process;
mod server;

pub use launcher::Launcher;
pub use process::{Process, cpu_seconds, quote, retry, run};
pub use server::{CHANNEL, PATIENCE, Server, client_options, tls_config, tls_options};
