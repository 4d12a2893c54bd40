//! The clock, threads, disk and network that a replica uses, apart from Tokio.
//!
//! `tests/simulation` compiles this crate with its own version of this module and of `tokio`. Code that bypasses both makes its
//! seeds unrepeatable.

pub(crate) use std::sync::mpsc;
pub(crate) use std::thread;
pub(crate) use std::time::Instant;

pub(crate) use getrandom::u64 as random_id;
pub(crate) use openraft::impls::TokioRuntime as RaftRuntime;
pub(crate) use tonic::transport::Channel;

pub(crate) use ferrymq_journal::OsDisk;
pub(crate) use ferrymq_raft::voter::OsHost;
pub(crate) use ferrymq_store_rocksdb::{ManagedStore, RocksRows};
pub(crate) use ferrymq_transport::Activity;

use crate::transport::Connecting;

use crate::transport::Transport;

pub(crate) fn connect(transport: &dyn Transport, node: u64) -> Connecting {
    transport.connect(node)
}

pub(crate) fn unix_seconds() -> u64 {
    let since_epoch = std::time::UNIX_EPOCH.elapsed();
    since_epoch.unwrap_or_default().as_secs()
}

/// Declares tests that need real files, threads or sockets.
#[cfg(test)]
macro_rules! unless_simulated {
    ($tests:item) => {
        $tests
    };
}

#[cfg(test)]
pub(crate) use unless_simulated;
