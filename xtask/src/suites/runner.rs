//! Runs test programs side by side. `cargo test` runs one at a time, although many mostly wait for elections and timers.

use std::io::{self, Seek as _};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::time::Instant;
use std::{fs, thread};

use serde_json::Value;

use crate::run::{Outcome, Workspace};

/// Programs that run at once. Each also runs its own tests in parallel.
const LANES: usize = 2;

/// A test program and its name.
pub(crate) type Suite = (String, Command);

/// Builds the Rust tests and returns a command for each test program.
pub(crate) fn rust_suites(workspace: &Workspace) -> Result<Vec<Suite>, Outcome> {
    const BUILD: &[&str] = &["test", "--workspace", "--no-run"];
    workspace.step(&mut workspace.cargo(BUILD))?;
    let listed = workspace.cargo(BUILD).arg("--message-format=json").output();
    let listed = listed.map_err(|error| format!("list the test programs: {error}"))?;
    let suite = |line: &str| {
        let artifact = line
            .parse::<Value>()
            .ok()
            .filter(|artifact| artifact["profile"]["test"] == true)?;
        let mut command = workspace.command(artifact["executable"].as_str()?);
        command.current_dir(Path::new(artifact["manifest_path"].as_str()?).parent()?);
        let source = Path::new(artifact["target"]["src_path"].as_str()?);
        Some((
            source
                .strip_prefix(&workspace.root)
                .unwrap_or(source)
                .display()
                .to_string(),
            command,
        ))
    };
    let mut suites: Vec<Suite> = String::from_utf8_lossy(&listed.stdout)
        .lines()
        .filter_map(suite)
        .collect();
    if !listed.status.success() || suites.is_empty() {
        return Err(Outcome::Failed("cargo listed no test programs".to_owned()));
    }
    // Process tests first: they take longest.
    suites.sort_by_key(|(name, _)| (!name.starts_with("tests/"), name.clone()));
    Ok(suites)
}

/// Runs every suite, and prints the output of each when it ends.
pub(crate) fn run(workspace: &Workspace, suites: Vec<Suite>) -> Result<(), Outcome> {
    eprintln!("xtask: running {} suites, {LANES} at a time", suites.len());
    let waiting = Mutex::new(suites.into_iter());
    let next = || waiting.lock().ok()?.next();
    let lane = |number: usize| {
        let log = workspace.target.join(format!("test-lane-{number}.log"));
        let failure = |(name, command): Suite| {
            Some(format!("{name} ({})", run_one(&name, command, &log).err()?))
        };
        std::iter::from_fn(next)
            .filter_map(failure)
            .collect::<Vec<_>>()
    };
    let failures: Vec<String> = thread::scope(|scope| {
        let lanes: Vec<_> = (0..LANES)
            .map(|number| scope.spawn(move || lane(number)))
            .collect();
        lanes
            .into_iter()
            .flat_map(|lane| lane.join().expect("a lane does not panic"))
            .collect()
    });
    if failures.is_empty() {
        return Ok(());
    }
    Err(Outcome::Failed(format!("failed: {}", failures.join(", "))))
}

/// Output goes to a file: a pipe would stay open as long as any process that a test left behind.
fn run_one(name: &str, mut command: Command, log: &Path) -> io::Result<()> {
    let mut log = fs::File::options()
        .read(true)
        .write(true)
        .create(true)
        .truncate(true)
        .open(log)?;
    let start = Instant::now();
    let status = command
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log.try_clone()?)
        .status()?;
    let mut stdout = io::stdout().lock();
    eprintln!(
        "xtask: {name}: {status} after {} s",
        start.elapsed().as_secs()
    );
    log.rewind()?;
    io::copy(&mut log, &mut stdout)?;
    if status.success() {
        Ok(())
    } else {
        Err(io::Error::other(status.to_string()))
    }
}
