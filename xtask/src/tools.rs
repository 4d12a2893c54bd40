//! Programs and libraries that are installed in the target directory, without root.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use ferrymq_launcher::Result;

use crate::run::{Workspace, on_path};

/// The prefix of a conda-forge package, given as `NAME` or `NAME=VERSION`. `None` if it cannot be installed.
pub(crate) fn conda(workspace: &Workspace, package: &str) -> Option<PathBuf> {
    let prefix = workspace
        .target
        .join("tools")
        .join(package.replace('=', "-"));
    let complete = prefix.join("installed");
    if !complete.is_file() {
        let conda = ["micromamba", "mamba", "conda"]
            .into_iter()
            .find_map(on_path)?;
        if prefix.exists() {
            fs::remove_dir_all(&prefix).ok()?;
        }
        let mut create = Command::new(conda);
        create.args(["create", "-qy", "--override-channels", "-c", "conda-forge"]);
        if workspace
            .step(create.args([package, "-p"]).arg(&prefix))
            .is_err()
        {
            eprintln!("xtask: continuing without conda-forge's {package}");
            return None;
        }
        fs::write(complete, "").ok()?;
    }
    Some(prefix)
}

/// The path of a Rust program: conda-forge's build, or else one that is compiled here once.
pub(crate) fn rust_program(workspace: &Workspace, name: &str, version: &str) -> Result<PathBuf> {
    if let Some(prefix) = conda(workspace, &format!("{name}={version}")) {
        return Ok(prefix.join("bin").join(name));
    }
    let root = workspace
        .target
        .join(format!("tools/compiled/{name}-{version}"));
    let program = root.join("bin").join(name);
    if !program.is_file() {
        // An interrupted build resumes from this folder.
        let build = root.join("build");
        let mut install = workspace.cargo(&["install", "--locked", name, "--version", version]);
        // Optimising it would take longer than it saves.
        for setting in ["opt-level=0", "lto=false", "codegen-units=16"] {
            install.arg(format!("--config=profile.release.{setting}"));
        }
        install
            .env("CARGO_TARGET_DIR", &build)
            .env("CARGO_BUILD_BUILD_DIR", &build);
        workspace.step(install.arg("--root").arg(&root))?;
        fs::remove_dir_all(&build).map_err(|e| format!("remove {}: {e}", build.display()))?;
    }
    Ok(program)
}
