//! Slow and hung disks under an unchanged binary, through a preloaded library that delays syncs. Linux only.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;

use crate::cluster::{Nodes, binary};
use crate::command_line::check;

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
        fs::write(directory.path().join("slow.c"), include_str!("slow_disk.c")).expect("write");
        let compiled = Command::new("cc")
            .args(["-shared", "-fPIC", "-o", "slow.so", "slow.c"])
            .current_dir(&directory)
            .output();
        drop(check(&compiled.expect("run cc"), 0));
        Self(directory)
    }

    fn control(&self, number: usize) -> PathBuf {
        self.0.path().join(number.to_string())
    }

    /// Starts node `number`. Its disk is healthy until [`SlowDisks::delay`].
    pub fn start(&self, nodes: &mut Nodes, number: usize) {
        let (library, control) = (self.0.path().join("slow.so"), self.control(number));
        let environment = [
            ("LD_PRELOAD", &*library.to_string_lossy()),
            ("SLOW_DISK", &*control.to_string_lossy()),
        ];
        nodes.start_with(number, &binary(), &environment);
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
