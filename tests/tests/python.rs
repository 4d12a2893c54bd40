//! Presents each file of the pytest suites, and each guide of the manual, as one test, so that nextest schedules them together with the Rust tests.
#![cfg(test)]

use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, ExitCode};

use ferrymq_tests::amqp::run;
use ferrymq_tests::skip::skipped_as;
use libtest_mimic::{Arguments, Failed, Trial};

/// The name and folder of each suite.
const SUITES: [(&str, &str); 3] = [
    ("client", "../clients/python"),
    ("console", "console"),
    ("manual", "manual"),
];

/// The exit status of a program in `manual` that cannot set itself up.
const CANNOT_SET_UP: i32 = 77;

fn python(folder: &str) -> Command {
    let mut command = Command::new(std::env::var_os("FERRYMQ_PYTHON").expect("main checked it"));
    command.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(folder));
    command
}

fn guide_runner(argument: &str) -> Command {
    let mut command = python("..");
    command.args(["tests/manual/run_guide.py", argument]);
    command
}

fn pytest(folder: &str) -> Command {
    let mut command = python(folder);
    command.args([
        "-m",
        "pytest",
        "-q",
        "--rootdir=.",
        "-p",
        "no:cacheprovider",
    ]);
    command
}

/// `python::SUITE::FILE` for each file in which `PYTEST_ADDOPTS` selects a test, and `python::guide::PAGE` for each guide.
fn collect() -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for (suite, folder) in SUITES {
        let listing = run(pytest(folder).args(["--collect-only", "--disable-warnings"]));
        let tests = listing.lines().filter_map(|line| line.split_once(".py::"));
        let before = names.len();
        names.extend(tests.map(|(file, _)| format!("python::{suite}::{file}")));
        assert!(names.len() > before, "pytest listed no test: {listing}");
    }
    let guides = run(&mut guide_runner("--list"));
    assert!(guides.contains("README.md"), "no guide is listed: {guides}");
    names.extend(guides.lines().map(|page| format!("python::guide::{page}")));
    names
}

fn trial(name: &str) -> Option<Trial> {
    let (suite, file) = name.strip_prefix("python::")?.split_once("::")?;
    let mut command = if suite == "guide" {
        guide_runner(file)
    } else {
        let (_, folder) = SUITES.iter().find(|(name, _)| *name == suite)?;
        let mut command = pytest(folder);
        command.arg(format!("{file}.py")).arg("--durations=5");
        command
    };
    let test = name.to_owned();
    Some(Trial::test(name, move || match command.status()? {
        status if status.success() => Ok(()),
        status if status.code() == Some(CANNOT_SET_UP) => {
            skipped_as(&test, "it needs namespaces, iproute2 or another tool");
            Ok(())
        }
        status => Err(Failed::from(format!("Python: {status}"))),
    }))
}

fn main() -> ExitCode {
    if std::env::var_os("FERRYMQ_PYTHON").is_none() {
        let reason = "FERRYMQ_PYTHON is not set; `cargo xtask test` sets it";
        skipped_as("the pytest suites", reason);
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
