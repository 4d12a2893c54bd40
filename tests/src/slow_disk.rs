//! Slow and hung disks under an unchanged binary, through a preloaded library that delays syncs. Linux only.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tempfile::TempDir;

use crate::cluster::Nodes;
use crate::file_faults::compile;

/// Longer than any test.
pub const HUNG: Duration = Duration::from_secs(3600);

/// The disks of the nodes that it starts.
#[derive(Debug)]
pub struct SlowDisks(TempDir);

impl SlowDisks {
    /// Compiles the library.
    ///
    /// # Panics
    /// If there is no C compiler.
    #[must_use]
    pub fn build() -> Self {
        let directory = tempfile::tempdir().expect("a temporary directory");
        compile(directory.path(), "slow", include_str!("slow_disk.c"));
        Self(directory)
    }

    fn control(&self, number: usize) -> PathBuf {
        self.0.path().join(number.to_string())
    }

    /// Starts node `number`. Its disk is healthy until [`SlowDisks::delay`], which also applies after a restart.
    pub fn start(&self, nodes: &mut Nodes, number: usize) {
        nodes.set_variable(number, "LD_PRELOAD", self.0.path().join("slow.so"));
        nodes.set_variable(number, "SLOW_DISK", self.control(number));
        nodes.start(number);
    }

    /// Makes each sync of node `number` in `directory` take this much longer.
    ///
    /// # Panics
    /// If the directory does not exist.
    pub fn delay(&self, number: usize, directory: &Path, delay: Duration) {
        let directory = directory.canonicalize().expect("the directory exists");
        let line = format!("{} {}\n", delay.as_millis(), directory.display());
        fs::write(self.control(number), line).expect("write");
    }

    /// Ends the delay, also of syncs that have begun.
    ///
    /// # Panics
    /// If there is none.
    pub fn heal(&self, number: usize) {
        fs::remove_file(self.control(number)).expect("the disk is slow");
    }
}
