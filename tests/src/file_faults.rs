//! A library for `LD_PRELOAD` that refuses hard links, or kills its process inside RocksDB's ingestion of a file. `file_faults.c` names
//! the variables that choose the fault. Linux only.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::command_line::check;

/// Compiles the library into `directory`, and returns its path.
///
/// # Panics
/// If there is no C compiler.
#[must_use]
pub fn build(directory: &Path) -> PathBuf {
    compile(directory, "file_faults", include_str!("file_faults.c"))
}

pub(crate) fn compile(directory: &Path, name: &str, code: &str) -> PathBuf {
    let [source, library] = ["c", "so"].map(|end| directory.join(name).with_extension(end));
    std::fs::write(&source, code).expect("write");
    let mut cc = Command::new("cc");
    cc.args(["-shared", "-fPIC", "-o"])
        .arg(&library)
        .arg(source);
    drop(check(&cc.output().expect("run cc"), 0));
    library
}
