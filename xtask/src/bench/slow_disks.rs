//! Delays the syncs of nodes, through the library that the tests preload.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use ferrymq_launcher::{Node, Result, run};

const SOURCE: &str = include_str!("../../../tests/src/slow_disk.c");

/// Compiles the library, and preloads it at the node's next start.
pub(super) fn preload(node: &mut Node) -> Result<()> {
    let library = node.data().with_extension("so");
    let mut compile = Command::new("cc");
    compile.args(["-shared", "-fPIC", "-xc", "-", "-o"]);
    run(compile.arg(&library), SOURCE)?;
    let server = node.server.clone().with_variable("LD_PRELOAD", library);
    node.server = server.with_variable("SLOW_DISK", control_file(node));
    Ok(())
}

fn control_file(node: &Node) -> PathBuf {
    node.data().with_extension("delay")
}

/// The syncs of one node are slow until this is dropped.
pub(super) struct Delay(PathBuf);

impl Delay {
    /// Delays each sync in `folder` of the data directory, which must exist.
    pub(super) fn begin(node: &Node, folder: &str, delay: Duration) -> Result<Self> {
        let failed = |error| format!("delay the syncs of {} in {folder:?}: {error}", node.name);
        let directory = node.data().join(folder).canonicalize().map_err(failed)?;
        let line = format!("{} {}\n", delay.as_millis(), directory.display());
        fs::write(control_file(node), line).map_err(failed)?;
        Ok(Self(control_file(node)))
    }
}

impl Drop for Delay {
    fn drop(&mut self) {
        // It fails only if the nodes' directory is gone.
        drop(fs::remove_file(&self.0));
    }
}
