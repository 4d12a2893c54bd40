//! `cargo xtask compare`: builds `ferrymq-compare` with optimisation and runs it. That program has the options.

use std::path::PathBuf;
use std::process::{Command, ExitCode};

use ferrymq_launcher::Result;

use crate::run::Workspace;

pub(crate) const PROGRAM: &str = "ferrymq-compare";

/// Whether the arguments leave FerryMQ itself to be built.
pub(crate) fn builds_ferrymq(arguments: &[String]) -> bool {
    let mut options = arguments.iter().filter_map(|word| word.split('=').next());
    !options.any(|option| matches!(option, "--binary" | "--help" | "-h"))
}

/// Builds the packages with optimisation, and returns the directory of their programs. One build compiles shared libraries once.
pub(crate) fn build(workspace: &Workspace, packages: &[&str]) -> Result<PathBuf> {
    if !packages.is_empty() {
        let mut build = workspace.cargo(&["build", "--locked", "--release"]);
        workspace.step(build.args(packages.iter().flat_map(|name| ["--package", name])))?;
    }
    Ok(workspace.target.join("release"))
}

/// The target directory stays locked meanwhile, so that no other clone replaces the binary.
pub(crate) fn run(workspace: &Workspace, arguments: &[String]) -> Result<ExitCode> {
    let mut packages = vec![PROGRAM];
    packages.extend(builds_ferrymq(arguments).then_some("ferrymq"));
    let release = build(workspace, &packages)?;
    let mut compare = Command::new(release.join(PROGRAM));
    (compare.arg("--directory")).arg(workspace.target.join("compare"));
    if builds_ferrymq(arguments) {
        compare.arg("--binary").arg(release.join("ferrymq"));
    }
    let status = compare.args(arguments).status();
    let code = status
        .map_err(|error| format!("run {PROGRAM}: {error}"))?
        .code();
    Ok(code
        .and_then(|code| u8::try_from(code).ok())
        .unwrap_or(1)
        .into())
}
