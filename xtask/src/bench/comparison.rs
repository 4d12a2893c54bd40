//! The parts that `ferrymq-compare` measures, without the other brokers.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::Plan;
use super::footprint::real;
use crate::compare::PROGRAM;

#[derive(Clone, Copy)]
pub(super) enum Comparison {
    Workloads,
    Deep,
    Channel,
    Replicated,
}

impl Comparison {
    /// The options of `ferrymq-compare` other than paths, separated by spaces.
    fn options(self, plan: &Plan) -> String {
        // A queue of this depth fits in the cache.
        let shallow = (plan.deep / 10).min(100_000);
        let only = match self {
            Self::Workloads => "single",
            Self::Deep if shallow < 100 => &format!("deep --depths {}", plan.deep),
            Self::Deep => &format!("deep --depths {shallow},{}", plan.deep),
            Self::Channel => "channel",
            Self::Replicated => "single,replicas --workloads put-1,put-64,put-1024,put-get",
        };
        let brokers = match (self, &plan.baseline) {
            (_, Some(_)) => "ferrymq,baseline",
            (Self::Workloads, None) => "ferrymq,floor",
            (_, None) => "ferrymq",
        };
        let (runs, seconds) = (plan.runs, (1.0 / real(plan.shorter)).max(0.01));
        format!("--only {only} --brokers {brokers} --runs {runs} --seconds {seconds}")
    }

    /// Runs the program in `release`, which prints the tables, and returns its results. The logs of a failure stay under `target`.
    pub(super) fn measure(
        self,
        release: &Path,
        binary: &Path,
        target: &Path,
        plan: &Plan,
    ) -> Result<Value, String> {
        let directory = target.join("bench-compare");
        let mut command = Command::new(release.join(PROGRAM));
        command.args(self.options(plan).split(' '));
        command.arg("--binary").arg(binary);
        command.arg("--directory").arg(&directory);
        if let Some(baseline) = &plan.baseline {
            command.arg("--baseline").arg(baseline);
        }
        let status = command.status().map_err(|e| format!("{command:?}: {e}"))?;
        if !status.success() {
            return Err(format!("{command:?}: {status}"));
        }
        let file = directory.join("results.json");
        let results = std::fs::read(&file).and_then(|json| Ok(serde_json::from_slice(&json)?));
        results.map_err(|e| format!("{}: {e}", file.display()))
    }
}
