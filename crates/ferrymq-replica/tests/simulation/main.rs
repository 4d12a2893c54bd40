//! Runs the real replica group, with openraft, its store and snapshots, on a seeded clock, scheduler, network and disk.
//!
//! This program compiles the crate's sources again. Their paths `tokio::` and `crate::platform::` lead to [`platform`] here.
//! The workspace's `tests/README.md` lists the faults, the checks and what is not covered.

#![allow(
    dead_code,
    unreachable_pub,
    unused_imports,
    reason = "the library's sources are private here, and their unit tests are left out"
)]
#![allow(clippy::unwrap_used, reason = "a panic fails the seed")]

extern crate self as tokio;
extern crate tokio as real_tokio;

#[path = "../../src/command.rs"]
mod command;
#[path = "../../src/fence.rs"]
mod fence;
#[path = "../../src/group/mod.rs"]
mod group;
#[path = "../../src/storage/mod.rs"]
mod storage;
#[path = "../../src/transport.rs"]
mod transport;
#[path = "../../src/types.rs"]
mod types;

mod cluster;
mod engine;
mod ledger;
mod platform;
mod scenarios;
mod seeds;
mod sites;
mod trace;

// The root of the library.
use {command::*, fence::*, group::*, storage::*, transport::*};

// The root of `tokio`.
use platform::task::{self, runtime, select, spawn};
use platform::time;
use real_tokio::{join, pin, sync, test};

fn main() -> std::process::ExitCode {
    let mut arguments = libtest_mimic::Arguments::from_args();
    // The scheduler is global.
    arguments.test_threads = Some(1);
    trace::capture_logs();
    // Fixes the origin of the beat, which would otherwise depend on the first seed.
    let _origin = next_beat(ELECTION_TIMEOUT);
    libtest_mimic::run(&arguments, seeds::tests()).exit_code()
}
