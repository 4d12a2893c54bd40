//! Presents each file of the pytest suites as one test, so that nextest schedules them together with the Rust tests.
#![cfg(test)]

use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, ExitCode};

use ferrymq_tests::amqp::run;
use libtest_mimic::{Arguments, Failed, Trial};

/// The name and folder of each suite.
const SUITES: [(&str, &str); 2] = [("client", "../clients/python"), ("console", "console")];

fn pytest(folder: &str) -> Command {
    let mut command = Command::new(std::env::var_os("FERRYMQ_PYTHON").expect("main checked it"));
    command.args([
        "-m",
        "pytest",
        "-q",
        "--rootdir=.",
        "-p",
        "no:cacheprovider",
    ]);
    command.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(folder));
    command
}

/// `python::SUITE::FILE` for each file in which `PYTEST_ADDOPTS` selects a test.
fn collect() -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for (suite, folder) in SUITES {
        let listing = run(pytest(folder).args(["--collect-only", "--disable-warnings"]));
        let tests = listing.lines().filter_map(|line| line.split_once(".py::"));
        let before = names.len();
        names.extend(tests.map(|(file, _)| format!("python::{suite}::{file}")));
        assert!(names.len() > before, "pytest listed no test: {listing}");
    }
    names
}

fn trial(name: &str) -> Option<Trial> {
    let (suite, file) = name.strip_prefix("python::")?.split_once("::")?;
    let (_, folder) = SUITES.iter().find(|(name, _)| *name == suite)?;
    let mut command = pytest(folder);
    command.arg(format!("{file}.py")).arg("--durations=5");
    Some(Trial::test(name, move || match command.status()? {
        status if status.success() => Ok(()),
        status => Err(Failed::from(format!("pytest: {status}"))),
    }))
}

fn main() -> ExitCode {
    if std::env::var_os("FERRYMQ_PYTHON").is_none() {
        let reason = "FERRYMQ_PYTHON is not set; `cargo xtask test` sets it";
        ferrymq_tests::skip::skipped_as("the pytest suites", reason);
        return ExitCode::SUCCESS;
    }
    let arguments = Arguments::from_args();
    // Collecting takes seconds, and nextest calls this program once for each test.
    let names = match &arguments.filter {
        _ if arguments.ignored => BTreeSet::new(),
        Some(name) if arguments.exact => BTreeSet::from([name.clone()]),
        _ => collect(),
    };
    let trials = names.iter().filter_map(|name| trial(name));
    libtest_mimic::run(&arguments, trials.collect()).exit_code()
}
