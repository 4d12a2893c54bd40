//! Builds the `ferrymq` executable.

use std::fs;
use std::path::{Path, PathBuf};

use ferrymq_launcher::Result;

use crate::release::LAST;
use crate::run::{Workspace, emptied};

/// The selection of every development build. Cargo unites features over what is selected, so a step that selected less would build
/// many dependencies a second time.
pub(crate) const WORKSPACE: [&str; 2] = ["--workspace", CRASH_POINTS];

pub(crate) const CRASH_POINTS: &str = "--features=ferrymq/crash-points";

/// The example selects the features of the tests' dependencies.
const BINARY: [&str; 3] = ["build", "--bin=ferrymq", "--example=put"];

/// The binary of the demos and tests, which has crash points.
pub(crate) fn development(workspace: &Workspace) -> Result<PathBuf> {
    workspace.step(workspace.cargo(&BINARY).args(WORKSPACE))?;
    built(workspace, "debug")
}

/// The binary that an option names, or else the development binary.
pub(crate) fn given_or_development(workspace: &Workspace, given: Option<&Path>) -> Result<PathBuf> {
    given.map_or_else(|| development(workspace), |path| Ok(path.to_owned()))
}

/// The development binary, in the folder that the README puts on `PATH`. Only the next demo replaces it there.
pub(crate) fn demo(workspace: &Workspace) -> Result<PathBuf> {
    let (binary, folder) = (development(workspace)?, workspace.target.join("demo"));
    let (partial, copy) = (folder.join("ferrymq.partial"), folder.join("ferrymq"));
    // Renamed into place, because a running binary cannot be overwritten.
    fs::create_dir_all(&folder)
        .and_then(|()| fs::copy(binary, &partial))
        .and_then(|_| fs::rename(&partial, &copy))
        .map_err(|error| format!("write {}: {error}", copy.display()))?;
    Ok(copy)
}

/// The binary as it is released.
pub(crate) fn release(workspace: &Workspace) -> Result<PathBuf> {
    // Without the tests' dependencies, whose features must not reach a released binary.
    let build = ["build", "--locked", "--release", "--package", "ferrymq"];
    workspace.step(&mut workspace.cargo(&build))?;
    built(workspace, "release")
}

/// The binary of the last release in the profile `dev`. It is built from the git history once, and kept in the target directory.
pub(crate) fn last_release(workspace: &Workspace) -> Result<PathBuf> {
    let releases = workspace.target.join("releases");
    let binary = releases.join(format!("ferrymq-{LAST}"));
    if binary.is_file() {
        return Ok(binary);
    }
    let (source, archive) = (
        emptied(releases.join("source"))?,
        releases.join("source/source.tar"),
    );
    let mut export = workspace.command("git");
    let exported = workspace.step(export.args(["archive", LAST, "--output"]).arg(&archive));
    exported.map_err(|error| format!("{error}; fetch the whole history, or give --from"))?;
    let mut unpack = workspace.command("tar");
    workspace.step(unpack.current_dir(&source).arg("-xf").arg(&archive))?;

    let mut build = workspace.cargo(&BINARY);
    build.args(["--workspace", "--locked"]).current_dir(&source);
    // The build directory stays the same, so dependencies of the same version are compiled once. Cargo would also mistake the
    // release's crates for ours, which have the same names and paths, but it keeps the output of a wrapped compiler apart.
    build.env("RUSTC_WORKSPACE_WRAPPER", "env");
    build.env("CARGO_INCREMENTAL", "0");
    workspace.step(build.env("CARGO_TARGET_DIR", source.join("target")))?;
    fs::rename(source.join("target/debug/ferrymq"), &binary)
        .and_then(|()| fs::remove_dir_all(&source))
        .map_err(|error| format!("write {}: {error}", binary.display()))?;
    Ok(binary)
}

/// Runs cargo in the mirror of the sources.
pub(crate) fn cargo(workspace: &Workspace, arguments: &[String]) -> Result<()> {
    let mut cargo = workspace.cargo(&[]);
    if arguments.first().is_some_and(|command| command == "test") {
        cargo.env("FERRYMQ_BIN", development(workspace)?);
    }
    workspace.step(cargo.args(arguments))
}

fn built(workspace: &Workspace, profile: &str) -> Result<PathBuf> {
    let binary = workspace.target.join(profile).join("ferrymq");
    if binary.is_file() {
        return Ok(binary);
    }
    let binary = binary.display();
    Err(format!(
        "{binary} was not built; is another build target configured?"
    ))
}
