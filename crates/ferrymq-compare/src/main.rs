//! Compares FerryMQ's speed with other brokers on this machine. `docs/internals/benchmarks.md` describes the method.
//!
//! [`plan`] lists the workloads, [`measure`] runs them, [`servers`] starts the brokers and [`clients`] speaks their protocols.
//!
//! **Invariant:** it connects only to servers that it started, and none of them outlives it.

#![allow(clippy::print_stdout, reason = "the tables are the answer")]

mod clients;
mod jms;
mod load;
mod measure;
mod plan;
mod report;
mod results;
mod servers;
mod system;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::{CommandFactory as _, Parser};

use plan::{Options, Part};
use results::Results;
use servers::Site;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// How long a server may take to answer a request.
const PATIENCE: Duration = Duration::from_secs(30);

/// Compare FerryMQ's speed with other brokers on this machine
#[derive(Debug, Parser)]
#[command(name = "compare", bin_name = "cargo xtask compare")]
#[command(args_override_self = true)]
struct Arguments {
    #[command(flatten)]
    options: Options,
    /// Directory for the other brokers, the data and the results; its disk is the one measured
    /// [default: compare in the target directory]
    #[arg(long, value_name = "DIR")]
    directory: Option<PathBuf>,
    /// Where to write the chart [default: performance.svg in that directory]
    #[arg(long, value_name = "FILE")]
    chart: Option<PathBuf>,
}

fn main() -> ExitCode {
    match compare(&Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("compare: {error}");
            ExitCode::FAILURE
        }
    }
}

fn compare(arguments: &Arguments) -> Result<()> {
    let options = &arguments.options;
    let usage = |text: &str| Arguments::command().error(clap::error::ErrorKind::InvalidValue, text);
    let (Some(binary), Some(directory)) = (&options.binary, &arguments.directory) else {
        usage("give --binary and --directory, or run this as `cargo xtask compare`").exit();
    };
    if let Err(problem) = options.check() {
        usage(&problem).exit();
    }
    if cfg!(debug_assertions) {
        eprintln!("compare: this load generator is not optimised, so the figures are too low");
    }
    let site = Site::new(directory, binary, options.baseline.as_deref())?;
    let parts = options.parts();
    let names = parts.iter().flat_map(|part| options.servers(*part));
    site.install(&names.collect())?;
    if parts.contains(&Part::Jms) || parts.contains(&Part::Recommended) {
        site.install_jms_client()?;
    }

    let mut results = Results::default();
    for part in parts {
        let start = Instant::now();
        measure::part(&site, options, part, &mut results);
        // After each part, so that an interruption loses only the current one.
        save(arguments, directory, &results)?;
        let seconds = start.elapsed().as_secs();
        println!("\n{}(took {seconds} s)\n", report::part(&results, part));
        site.tidy(results.failures().is_empty())?;
    }
    println!("The tables and every run are in {}.", directory.display());
    match results.failures() {
        [] => Ok(()),
        failures => Err(format!(
            "{} failed; the servers' logs are in {}\n{}",
            failures.len(),
            site.data().display(),
            failures.join("\n")
        )
        .into()),
    }
}

fn save(arguments: &Arguments, directory: &Path, results: &Results) -> Result<()> {
    let write = |path: &Path, text: String| {
        fs::write(path, text).map_err(|error| format!("write {}: {error}", path.display()))
    };
    let json = serde_json::to_string_pretty(results)?;
    write(&directory.join("results.json"), json)?;
    write(&directory.join("results.md"), report::all(results))?;
    let default = directory.join("performance.svg");
    let chart = arguments.chart.as_ref().unwrap_or(&default);
    Ok(report::chart(results).map_or(Ok(()), |image| write(chart, image))?)
}
