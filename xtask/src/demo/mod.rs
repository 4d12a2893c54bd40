//! The demo: three queue managers on this machine, and what they promise, shown one promise after another.

#![allow(clippy::print_stdout, reason = "what the demo shows is its output")]

mod cluster;
mod console;
mod dead_letters;
mod failover;
mod load;
mod points;
mod replication;
mod scale;

use std::path::Path;
use std::process::ExitCode;

use cluster::Cluster;

/// How a point of the demo ended.
type Shown = Result<String, String>;

/// A title, and what shows it.
type Point = (&'static str, fn(&mut Cluster) -> Shown);

/// Which story is told.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Story {
    /// Three queue managers and what they promise.
    #[default]
    Cluster,
    /// What becomes of messages that fail.
    DeadLetters,
    /// A cluster with traffic and failures, to explore in the console.
    Console,
    /// A uniform cluster that grows and shrinks under load.
    Scale,
}

/// Runs the demo with `binary`, the `ferrymq` executable; `keep` leaves the cluster running.
pub(crate) fn run(binary: &Path, story: Story, keep: bool) -> ExitCode {
    let (started, points) = match story {
        Story::Console => {
            let Err(error) = console::run(binary);
            println!("The demo did not start: {error}");
            return ExitCode::FAILURE;
        }
        Story::Cluster => (Cluster::start(binary), points::POINTS.as_slice()),
        Story::Scale => (Cluster::start_uniform(binary), scale::POINTS.as_slice()),
        Story::DeadLetters => (Cluster::start_one(binary), dead_letters::POINTS.as_slice()),
    };
    let mut cluster = match started {
        Ok(cluster) => cluster,
        Err(error) => {
            println!("\nThe cluster did not start: {error}");
            return ExitCode::FAILURE;
        }
    };
    let mut table = Vec::new();
    for (number, (title, show)) in points.iter().enumerate() {
        println!("\n=== {}. {title}\n", number.saturating_add(1));
        let shown = show(&mut cluster);
        match &shown {
            Ok(what) => println!("--> {what}"),
            Err(why) => println!("--> FAILED: {why}"),
        }
        table.push((title, shown));
    }
    println!("\n=== Summary\n");
    for (number, (title, shown)) in table.iter().enumerate() {
        let (word, text) = match shown {
            Ok(text) => ("ok    ", text),
            Err(text) => ("FAILED", text),
        };
        println!(
            "{}  {word}  {title}\n           {text}",
            number.saturating_add(1)
        );
    }
    let failed = table.iter().any(|(_, shown)| shown.is_err());
    if keep {
        cluster.keep();
    } else {
        match cluster.stop(failed) {
            Ok(()) => {}
            Err(error) => println!("\nThe nodes did not stop cleanly: {error}"),
        }
    }
    if failed {
        ExitCode::FAILURE
    } else {
        ExitCode::SUCCESS
    }
}
