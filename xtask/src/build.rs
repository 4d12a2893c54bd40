//! Builds the `ferrymq` executable.

use std::fs;
use std::path::PathBuf;

use crate::run::{Outcome, Workspace};

/// The selection of every development build. Cargo unites features over what is selected, so a step that selected less would build
/// many dependencies a second time.
pub(crate) const WORKSPACE: [&str; 2] = ["--workspace", CRASH_POINTS];

pub(crate) const CRASH_POINTS: &str = "--features=ferrymq/crash-points";

/// The binary of the demos and tests, which has crash points.
pub(crate) fn development(workspace: &Workspace) -> Result<PathBuf, Outcome> {
    // An example selects the features of the tests' dependencies.
    let mut build = workspace.cargo(&["build", "--bin=ferrymq", "--example=put"]);
    workspace.step(build.args(WORKSPACE))?;
    built(workspace, "debug")
}

/// The development binary, in the folder that the README puts on `PATH`. Only the next demo replaces it there.
pub(crate) fn demo(workspace: &Workspace) -> Result<PathBuf, Outcome> {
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
pub(crate) fn release(workspace: &Workspace) -> Result<PathBuf, Outcome> {
    // Without the tests' dependencies, whose features must not reach a released binary.
    let build = ["build", "--locked", "--release", "--package", "ferrymq"];
    workspace.step(&mut workspace.cargo(&build))?;
    built(workspace, "release")
}

/// Runs cargo in the mirror of the sources.
pub(crate) fn cargo(workspace: &Workspace, arguments: &[String]) -> Result<(), Outcome> {
    let mut cargo = workspace.cargo(&[]);
    match arguments.first().map_or("", String::as_str) {
        "test" => cargo.env("FERRYMQ_BIN", development(workspace)?),
        "build" | "check" | "doc" | "run" => &mut cargo,
        _ => {
            let usage = "cargo takes build, check, doc, run or test, because it runs in a copy of the sources";
            return Err(Outcome::Usage(usage.to_owned()));
        }
    };
    workspace.step(cargo.args(arguments))
}

fn built(workspace: &Workspace, profile: &str) -> Result<PathBuf, Outcome> {
    let binary = workspace.target.join(profile).join("ferrymq");
    if binary.is_file() {
        return Ok(binary);
    }
    Err(Outcome::Failed(format!(
        "{} was not built; is another build target configured?",
        binary.display()
    )))
}
