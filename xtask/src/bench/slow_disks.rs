//! Delays the syncs of nodes, through the library that the tests preload.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use ferrymq_launcher::{Launcher, run};

const SOURCE: &str = include_str!("../../../tests/src/slow_disk.c");

/// Compiles the library for the node whose data will be in `data`, and preloads it.
pub(super) fn preload(launcher: Launcher, data: &Path) -> Result<Launcher, String> {
    let library = data.with_extension("so");
    let mut compile = Command::new("cc");
    compile.args(["-shared", "-fPIC", "-xc", "-", "-o"]);
    run(compile.arg(&library), SOURCE)?;
    Ok(launcher
        .with_variable("LD_PRELOAD", library)
        .with_variable("SLOW_DISK", control_file(data)))
}

fn control_file(data: &Path) -> PathBuf {
    data.with_extension("delay")
}

/// The syncs of one node are slow until this is dropped.
pub(super) struct Delay(PathBuf);

impl Delay {
    /// Delays each sync in `folder` of the data directory, which must exist.
    pub(super) fn begin(data: &Path, folder: &str, delay: Duration) -> Result<Self, String> {
        let failed = |error| format!("delay the syncs in {}/{folder}: {error}", data.display());
        let directory = data.join(folder).canonicalize().map_err(failed)?;
        let line = format!("{} {}\n", delay.as_millis(), directory.display());
        fs::write(control_file(data), line).map_err(failed)?;
        Ok(Self(control_file(data)))
    }
}

impl Drop for Delay {
    fn drop(&mut self) {
        // It fails only if the nodes' directory is gone.
        drop(fs::remove_file(&self.0));
    }
}
