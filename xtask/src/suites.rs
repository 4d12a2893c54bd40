//! Building and testing.
//!
//! Every build in the dev profile selects the whole workspace with its tests' dependencies. Cargo unites features over what is
//! selected, so a step that selected less (`-p ferrymq`) would build many dependencies a second time.

mod runner;

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::python::{self, Python};
use crate::run::{Outcome, Workspace, on_path};
use crate::tidy::documents;

/// Simulation seeds of `cargo xtask test` unless `FERRYMQ_SIM_SEEDS` says otherwise.
const SIMULATION_SEEDS: &str = "200";

/// Selects the binary alone, with the features of the whole workspace and its tests (`--examples` asks for the
/// tests' dependencies and builds next to nothing).
const BUILD_BINARY: &[&str] = &[
    "build",
    "--workspace",
    "--bin",
    "ferrymq",
    "--examples",
    "--features=ferrymq/crash-points",
];

/// Builds `ferrymq` and answers where it is.
pub(crate) fn build_binary(workspace: &Workspace) -> Result<PathBuf, Outcome> {
    workspace.step(&mut workspace.cargo(BUILD_BINARY))?;
    built(workspace)
}

/// Builds `ferrymq` in the least time and answers where it is.
pub(crate) fn build_demo_binary(workspace: &Workspace) -> Result<PathBuf, Outcome> {
    workspace.step(&mut workspace.cargo(&["build", "--profile=demo", "--package", "ferrymq"]))?;
    built_as(workspace, "demo")
}

/// Builds `ferrymq` as it is released and answers where it is.
pub(crate) fn build_release_binary(workspace: &Workspace) -> Result<PathBuf, Outcome> {
    // Without the tests' dependencies, whose features must not reach a released binary.
    let build = ["build", "--locked", "--release", "--package", "ferrymq"];
    workspace.step(&mut workspace.cargo(&build))?;
    built_as(workspace, "release")
}

fn built(workspace: &Workspace) -> Result<PathBuf, Outcome> {
    built_as(workspace, "debug")
}

fn built_as(workspace: &Workspace, profile: &str) -> Result<PathBuf, Outcome> {
    let binary = workspace.target.join(profile).join("ferrymq");
    if binary.is_file() {
        return Ok(binary);
    }
    Err(Outcome::Failed(format!(
        "{} was not built; is another build target configured?",
        binary.display()
    )))
}

/// Unit, conformance, simulation and cluster suites.
pub(crate) fn test(workspace: &Workspace) -> Result<(), Outcome> {
    let binary = build_binary(workspace)?;
    documented_commands_answer(workspace, &binary)?;
    let python = Python::prepare(workspace)?;
    let amqp_clients = crate::amqp_clients::install(workspace, &python);
    let pytest = |suite: &&str| ((*suite).to_owned(), python.module(suite, &["pytest", "-q"]));
    let mut suites: Vec<_> = python::SUITES.iter().map(pytest).collect();
    suites.extend(runner::rust_suites(workspace)?);
    suites.push((
        "doc tests".to_owned(),
        workspace.cargo(&["test", "--workspace", "--doc"]),
    ));
    // A test that cannot set itself up fails with CI=true. Elsewhere it adds a line to this file.
    let skipped = workspace.target.join("skipped-tests.txt");
    let failed = |error| format!("{}: {error}", skipped.display());
    fs::write(&skipped, "").map_err(failed)?;
    for (_, command) in &mut suites {
        if env::var_os("FERRYMQ_SIM_SEEDS").is_none() {
            command.env("FERRYMQ_SIM_SEEDS", SIMULATION_SEEDS);
        }
        command.env("FERRYMQ_BIN", &binary);
        command.env("FERRYMQ_PYTHON", python.interpreter());
        command.env("FERRYMQ_AMQP_CLIENTS", &amqp_clients);
        command.env("FERRYMQ_SKIPPED", &skipped);
    }
    let result = runner::run(workspace, suites);
    for line in fs::read_to_string(&skipped).map_err(failed)?.lines() {
        eprintln!("xtask: skipped {line}");
    }
    result
}

/// The simulator alone, over `seeds` seeds from `first` on.
pub(crate) fn simulate(
    workspace: &Workspace,
    seeds: Option<u64>,
    first: Option<u64>,
    release: bool,
    only_storage: bool,
) -> Result<(), Outcome> {
    let mut command = workspace.cargo(&["test", "--workspace", "--test", "sim"]);
    command.args(only_storage.then_some("storage::"));
    if release {
        command.arg("--release");
    }
    match seeds {
        Some(seeds) => command.env("FERRYMQ_SIM_SEEDS", seeds.to_string()),
        None => command.env("FERRYMQ_SIM_SEEDS", SIMULATION_SEEDS),
    };
    if let Some(first) = first {
        command.env("FERRYMQ_SIM_FIRST", first.to_string());
    }
    workspace.step(command.args(["--", "--nocapture"]))
}

/// Formatting, lints, documentation, dependencies. Edits nothing.
pub(crate) fn static_checks(workspace: &Workspace) -> Result<(), Outcome> {
    crate::lint::run(workspace)?;
    docs(workspace)?;
    if on_path("cargo-deny").is_some() {
        workspace.step(&mut workspace.cargo(&["deny", "check"]))?;
    } else {
        eprintln!("xtask: cargo-deny is not installed; deny.toml is not checked here");
    }
    Ok(())
}

/// Documentation of the workspace; a warning is an error.
pub(crate) fn docs(workspace: &Workspace) -> Result<(), Outcome> {
    let mut command = workspace.cargo(&["doc", "--workspace", "--no-deps"]);
    workspace.step(command.env("RUSTDOCFLAGS", "-D warnings"))
}

/// Every `ferrymq` command that the README shows is one that the binary explains.
fn documented_commands_answer(workspace: &Workspace, binary: &Path) -> Result<(), Outcome> {
    let path = workspace.root.join("README.md");
    let text = fs::read_to_string(&path).map_err(|e| format!("read {}: {e}", path.display()))?;
    for words in documents::binary_commands(&text) {
        let mut command = Command::new(binary);
        command.args(&words).arg("--help");
        command.stdin(Stdio::null()).stdout(Stdio::null());
        let status = command
            .status()
            .map_err(|error| format!("run {}: {error}", binary.display()))?;
        if !status.success() {
            return Err(Outcome::Failed(format!(
                "README.md shows `ferrymq {}`, which the binary does not know",
                words.join(" ")
            )));
        }
    }
    Ok(())
}
