//! `cargo xtask bench`: one table of how fast FerryMQ is, beside what wire and disk allow on this machine in the same run.

#![allow(clippy::print_stdout, reason = "the table is the answer")]

mod authority;
mod cluster_backup;
mod comparison;
mod conditions;
mod footprint;
mod growth;
mod java;
mod journal;
mod limits;
mod link;
mod nodes;
mod order;
mod replicas;
mod replication;
mod server;
mod sizing;
mod slow_disks;
mod tls;
mod uniform;

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::compare;
use crate::run::{Outcome, Workspace, stdout};
use Part::{Compared, Example, Own, WithClients};
use comparison::Comparison;
use server::{Sample, Server};

/// Options of the command.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Plan {
    /// Runs of each workload; medians are shown.
    pub(crate) runs: u64,
    /// Divides the number of messages, or the length of a run.
    pub(crate) shorter: u64,
    /// Messages of the deep queue.
    pub(crate) deep: u64,
    /// Failovers at depth 100,000.
    pub(crate) failovers: u64,
    /// Names from [`PARTS`]; all parts run if it is empty.
    pub(crate) parts: Vec<String>,
    /// A second binary for the parts in [`WITH_BASELINE`].
    pub(crate) baseline: Option<PathBuf>,
}

enum Part {
    /// Takes the binary and an empty directory, prints its results and returns them.
    Own(fn(&Path, &Path, &Plan) -> Result<Value, String>),
    Compared(Comparison),
    /// The example of this name in `ferrymq-engine`, which prints a table.
    Example,
    /// As `Own`, and installs the clients that it needs.
    WithClients(fn(&Workspace, &Path, &Path, &Plan) -> Result<Value, String>),
}

/// The parts of the benchmark, by their names in `--only` and `bench.json`.
const PARTS: &[(&str, Part)] = &[
    (
        "limits",
        Own(|_, directory, plan| limits::measure(directory, plan.runs)),
    ),
    ("workloads", Compared(Comparison::Workloads)),
    ("deep", Compared(Comparison::Deep)),
    ("growth", Example),
    ("growth-nodes", WithClients(growth::measure)),
    ("order", Own(order::measure)),
    ("java", WithClients(java::measure)),
    ("tls", Own(tls::measure)),
    ("channel", Compared(Comparison::Channel)),
    ("authority", Own(authority::measure)),
    ("replicated", Compared(Comparison::Replicated)),
    ("failover", Own(replication::failover)),
    ("follower", Own(replication::follower)),
    ("slow-syncs", Own(conditions::slow_syncs)),
    ("distance", Own(conditions::distance)),
    ("slow-rows", Own(conditions::slow_rows)),
    ("greedy", Own(conditions::greedy)),
    ("burst", Own(conditions::burst)),
    ("journal", Own(journal::measure)),
    ("uniform", Own(uniform::measure)),
    ("costs", Own(sizing::costs)),
    ("scale", Own(sizing::scale)),
];

const WITH_BASELINE: [&str; 5] = ["workloads", "deep", "channel", "replicated", "journal"];

/// Parses the value of `--only`.
pub(crate) fn parts(list: &str) -> Result<Vec<String>, String> {
    let known: Vec<&str> = PARTS.iter().map(|(name, _)| *name).collect();
    match list.split(',').find(|name| !known.contains(name)) {
        Some(name) => Err(format!(
            "--only: unknown part {name:?}; choose from {}",
            known.join(",")
        )),
        None => Ok(list.split(',').map(str::to_owned).collect()),
    }
}

fn selected(only: &[String]) -> impl Iterator<Item = &'static (&'static str, Part)> {
    // `growth` includes `growth-nodes`.
    let is_selected = move |name: &str| {
        let is_named =
            |part: &String| part == name || Some(part.as_str()) == name.strip_suffix("-nodes");
        only.is_empty() || only.iter().any(is_named)
    };
    PARTS.iter().filter(move |(name, _)| is_selected(name))
}

/// Whether one of the parts needs the comparison's load generator.
pub(crate) fn compares(only: &[String]) -> bool {
    selected(only).any(|(_, part)| matches!(part, Compared(_)))
}

fn example(workspace: &Workspace, name: &str) -> Result<Value, String> {
    let mut run = workspace.cargo(&["run", "--locked", "--release", "--package=ferrymq-engine"]);
    let table = stdout(run.args(["--example", name]))?;
    println!("{table}");
    Ok(table.lines().collect())
}

/// The middle one.
fn median(samples: &[Sample], of: impl Fn(&Sample) -> f64) -> f64 {
    middle(samples.iter().map(of).collect())
}

fn middle(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(0.0)
}

/// Measures `binary`, or a release build. The tables go to stdout, and as JSON to `bench.json` in the target directory.
pub(crate) fn run(
    workspace: &Workspace,
    binary: Option<&Path>,
    plan: &Plan,
) -> Result<(), Outcome> {
    let takes_baseline = selected(&plan.parts).any(|(name, _)| WITH_BASELINE.contains(name));
    if plan.baseline.is_some() && !takes_baseline {
        let parts = WITH_BASELINE.join(",");
        return Err(format!("--baseline needs one of these parts in --only: {parts}").into());
    }
    let mut packages = Vec::from_iter(compares(&plan.parts).then_some(compare::PROGRAM));
    packages.extend(binary.is_none().then_some("ferrymq"));
    let (release, target) = (compare::build(workspace, &packages)?, &workspace.target);
    let binary = binary.map_or_else(|| release.join("ferrymq"), Path::to_owned);

    let directory = target.join(format!("bench-{}", std::process::id()));
    let mut document = json!({});
    for (name, part) in selected(&plan.parts) {
        fs::create_dir_all(&directory).map_err(|e| format!("{}: {e}", directory.display()))?;
        let result = match part {
            Example => example(workspace, name),
            WithClients(measure) => measure(workspace, &binary, &directory, plan),
            Own(measure) => measure(&binary, &directory, plan),
            Compared(comparison) => comparison.measure(&release, &binary, target, plan),
        };
        // What is left is in a directory of its own, to be removed by hand.
        drop(fs::remove_dir_all(&directory));
        document[name] = result.map_err(|error| format!("{name}: {error}"))?;
    }
    let file = target.join("bench.json");
    fs::write(&file, format!("{document:#}\n")).map_err(|e| format!("{}: {e}", file.display()))?;
    println!("machine-readable results: {}", file.display());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_part_is_refused_with_the_choices() {
        assert_eq!(parts("deep,failover").unwrap(), ["deep", "failover"]);
        for list in ["", "deep,", "deep,fast"] {
            assert!(
                parts(list)
                    .unwrap_err()
                    .contains("choose from limits,workloads,")
            );
        }
    }

    #[test]
    fn the_middle_of_five_is_shown() {
        assert!((middle(vec![5.0, 1.0, 9.0, 2.0, 3.0]) - 3.0).abs() < f64::EPSILON);
    }

    #[test]
    fn what_is_compared_by_name_is_in_the_table() {
        let is_there = |name: &str| PARTS.iter().any(|(part, _)| *part == name);
        assert!(WITH_BASELINE.iter().all(|name| is_there(name)));
    }
}
