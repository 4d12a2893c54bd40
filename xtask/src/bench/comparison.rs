//! The parts that `ferrymq-compare` measures, without the other brokers.

use ferrymq_launcher::{Result, float};
use serde_json::Value;

use super::Bench;
use crate::compare::PROGRAM;

pub(super) fn workloads(bench: &Bench<'_>) -> Result<Value> {
    compare(bench, "ferrymq,floor", "single")
}

pub(super) fn deep(bench: &Bench<'_>) -> Result<Value> {
    let deep = bench.plan.deep;
    // A queue of the first depth fits in the cache.
    let depths = match (deep / 10).min(100_000) {
        ..100 => deep.to_string(),
        shallow => format!("{shallow},{deep}"),
    };
    compare(bench, "ferrymq", &format!("deep --depths {depths}"))
}

pub(super) fn channel(bench: &Bench<'_>) -> Result<Value> {
    compare(bench, "ferrymq", "channel")
}

pub(super) fn replicated(bench: &Bench<'_>) -> Result<Value> {
    let only = "single,replicas --workloads put-1,put-64,put-1024,put-get";
    compare(bench, "ferrymq", only)
}

/// Runs the program, which prints the tables, and returns its results. The logs of a failure stay in the target directory.
fn compare(bench: &Bench<'_>, brokers: &str, only: &str) -> Result<Value> {
    let (plan, target) = (bench.plan, &bench.workspace.target);
    let directory = target.join("bench-compare");
    let brokers = plan
        .baseline
        .as_ref()
        .map_or(brokers, |_| "ferrymq,baseline");
    let (runs, seconds) = (plan.runs, (1.0 / float(plan.shorter)).max(0.01));
    let options = format!("--only {only} --brokers {brokers} --runs {runs} --seconds {seconds}");
    let mut command = bench
        .workspace
        .command(target.join("release").join(PROGRAM));
    command.args(options.split(' '));
    command.arg("--binary").arg(bench.binary);
    command.arg("--directory").arg(&directory);
    if let Some(baseline) = &plan.baseline {
        command.arg("--baseline").arg(baseline);
    }
    bench.workspace.step(&mut command)?;
    let file = directory.join("results.json");
    let results = std::fs::read(&file).and_then(|json| Ok(serde_json::from_slice(&json)?));
    results.map_err(|e| format!("{}: {e}", file.display()))
}
