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
mod site;

use std::path::Path;
use std::process::ExitCode;

use cluster::Demo;

/// How a point of the demo ended.
type Shown = Result<String, String>;

/// A title, and what shows it.
type Point = (&'static str, fn(&mut Demo) -> Shown);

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
    /// A recovery site takes over, by plan and by force.
    Site,
}

/// Runs the demo with `binary`, the `ferrymq` executable; `keep` leaves the cluster running.
pub(crate) fn run(binary: &Path, story: Story, keep: bool) -> ExitCode {
    let (started, points) = match story {
        Story::Console => {
            let Err(error) = console::run(binary);
            println!("The demo did not start: {error}");
            return ExitCode::FAILURE;
        }
        Story::Cluster => (Demo::start(binary, "", "*ANY"), points::POINTS.as_slice()),
        Story::Scale => {
            let started = Demo::start(binary, "--replicas 3 --uniform", "*UNIFORM");
            (started, scale::POINTS.as_slice())
        }
        Story::Site => (
            Demo::start(binary, site::OPTIONS, "QM1"),
            site::POINTS.as_slice(),
        ),
        Story::DeadLetters => (Demo::start_dev(binary), dead_letters::POINTS.as_slice()),
    };
    let mut demo = match started {
        Ok(demo) => demo,
        Err(error) => {
            println!("\nThe cluster did not start: {error}");
            return ExitCode::FAILURE;
        }
    };
    let (mut summary, mut failed) = (String::new(), false);
    for (number, (title, show)) in (1..).zip(points) {
        println!("\n=== {number}. {title}\n");
        let shown = show(&mut demo);
        let (word, prefix, text) = match &shown {
            Ok(text) => ("ok    ", "", text),
            Err(text) => ("FAILED", "FAILED: ", text),
        };
        println!("--> {prefix}{text}");
        summary += &format!("{number}  {word}  {title}\n           {text}\n");
        failed |= shown.is_err();
    }
    print!("\n=== Summary\n\n{summary}");
    if keep {
        demo.keep();
    } else if let Err(error) = demo.stop(failed) {
        println!("\nThe nodes did not stop cleanly: {error}");
    }
    ExitCode::from(u8::from(failed))
}
