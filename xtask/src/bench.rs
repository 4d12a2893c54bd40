//! `cargo xtask bench`: one table of how fast FerryMQ is, beside what wire and disk allow on this machine in the same run.

#![allow(clippy::print_stdout, reason = "the table is the answer")]

mod authority;
mod cluster_backup;
mod comparison;
mod conditions;
mod encryption;
mod footprint;
mod growth;
mod java;
mod journal;
mod limits;
mod load;
mod order;
mod replication;
mod site;
mod sizing;
mod slow_disks;
mod tls;
mod uniform;

use std::fs;
use std::path::{Path, PathBuf};

use ferrymq_launcher::{Builder, Cluster, Launcher, Layout, Result, median, stdout};
use serde_json::{Value, json};

use crate::compare;
use crate::run::Workspace;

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

impl Default for Plan {
    fn default() -> Self {
        Self {
            runs: 5,
            shorter: 1,
            deep: 1_000_000,
            failovers: 50,
            parts: Vec::new(),
            baseline: None,
        }
    }
}

/// What a part measures, and where.
struct Bench<'a> {
    workspace: &'a Workspace,
    binary: &'a Path,
    /// It is empty at the start of each part.
    directory: &'a Path,
    plan: &'a Plan,
}

impl Bench<'_> {
    /// A cluster in a folder of its own.
    fn cluster(&self, folder: &str, layout: Layout) -> Result<Builder> {
        let launcher = Launcher::new(self.binary, &self.directory.join(folder))?;
        Ok(Cluster::builder(&launcher, layout))
    }

    /// The results of `--runs` rounds.
    fn repeat<T>(&self, mut round: impl FnMut() -> Result<T>) -> Result<Vec<T>> {
        (0..self.plan.runs).map(|_| round()).collect()
    }

    /// The median of each figure of `--runs` rounds.
    fn medians<const N: usize>(&self, round: impl FnMut() -> Result<[f64; N]>) -> Result<[f64; N]> {
        Ok(medians(&self.repeat(round)?))
    }

    /// A number of messages, divided by `--shorter`.
    fn messages(&self, count: u64) -> u64 {
        (count / self.plan.shorter).max(10)
    }
}

fn medians<const N: usize>(rounds: &[[f64; N]]) -> [f64; N] {
    std::array::from_fn(|column| median(rounds.iter().map(|round| round[column])))
}

fn highest(values: &[f64]) -> f64 {
    values.iter().copied().fold(0.0, f64::max)
}

/// Prints its results and returns them.
type Part = fn(&Bench<'_>) -> Result<Value>;

/// The parts of the benchmark, by their names in `--only` and `bench.json`.
const PARTS: &[(&str, Part)] = &[
    ("limits", limits::measure),
    ("workloads", comparison::workloads),
    ("deep", comparison::deep),
    ("growth", engine_growth),
    ("growth-nodes", growth::measure),
    ("order", order::measure),
    ("java", java::measure),
    ("tls", tls::measure),
    ("channel", comparison::channel),
    ("authority", authority::measure),
    ("replicated", comparison::replicated),
    ("failover", replication::failover),
    ("follower", replication::follower),
    ("slow-syncs", conditions::slow_syncs),
    ("distance", conditions::distance),
    ("slow-rows", conditions::slow_rows),
    ("greedy", conditions::greedy),
    ("burst", conditions::burst),
    ("site", site::measure),
    ("encryption", encryption::measure),
    ("journal", journal::measure),
    ("uniform", uniform::measure),
    ("costs", sizing::costs),
    ("scale", sizing::scale),
];

/// The parts that `ferrymq-compare` measures.
const COMPARED: [&str; 4] = ["workloads", "deep", "channel", "replicated"];

const WITH_BASELINE: [&str; 5] = ["workloads", "deep", "channel", "replicated", "journal"];

/// Parses the value of `--only`.
pub(crate) fn parts(list: &str) -> Result<Vec<String>> {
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
    selected(only).any(|(name, _)| COMPARED.contains(name))
}

fn engine_growth(bench: &Bench<'_>) -> Result<Value> {
    let mut run =
        bench
            .workspace
            .cargo(&["run", "--locked", "--release", "--package=ferrymq-engine"]);
    let table = stdout(run.arg("--example=growth"))?;
    println!("{table}");
    Ok(table.lines().collect())
}

/// Measures `binary`, or a release build. The tables go to stdout, and as JSON to `bench.json` in the target directory.
pub(crate) fn run(workspace: &Workspace, binary: Option<&Path>, plan: &Plan) -> Result<()> {
    let takes_baseline = selected(&plan.parts).any(|(name, _)| WITH_BASELINE.contains(name));
    if plan.baseline.is_some() && !takes_baseline {
        let parts = WITH_BASELINE.join(",");
        return Err(format!(
            "--baseline needs one of these parts in --only: {parts}"
        ));
    }
    let mut packages = Vec::from_iter(compares(&plan.parts).then_some(compare::PROGRAM));
    packages.extend(binary.is_none().then_some("ferrymq"));
    let (release, target) = (compare::build(workspace, &packages)?, &workspace.target);
    let binary = binary.map_or_else(|| release.join("ferrymq"), Path::to_owned);

    let directory = target.join(format!("bench-{}", std::process::id()));
    let bench = Bench {
        workspace,
        binary: &binary,
        directory: &directory,
        plan,
    };
    let mut document = json!({});
    for (name, measure) in selected(&plan.parts) {
        fs::create_dir_all(&directory).map_err(|e| format!("{}: {e}", directory.display()))?;
        let result = measure(&bench);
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
    fn what_is_compared_by_name_is_in_the_table() {
        let is_there = |name: &str| PARTS.iter().any(|(part, _)| *part == name);
        assert!(
            WITH_BASELINE
                .iter()
                .chain(&COMPARED)
                .all(|name| is_there(name))
        );
    }
}
