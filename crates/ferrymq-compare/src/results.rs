//! The figures of every run, and their statistics.

use std::collections::BTreeMap;

use ferrymq_launcher::median;
use serde::Serialize;

use crate::plan::{Name, Part};

/// Something that a run measures. Rates are per second, and CPU times per message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Figure {
    Rate,
    ServerUs,
    ClientUs,
    OtherCores,
    FillRate,
    FillServerUs,
    FullMemoryMib,
    DiskGib,
    RestartSeconds,
    RestartMemoryMib,
    DrainRate,
    /// With the clean-up, like the next two.
    DrainServerUs,
    /// For each GiB of bodies.
    DrainReadGib,
    DrainWrittenGib,
    RateBefore,
    RateAfter,
    RateLater,
}

pub(crate) type Figures = BTreeMap<Figure, f64>;

/// A server and what it ran.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Cell {
    pub(crate) part: Part,
    /// The key of a workload, or a depth.
    pub(crate) workload: String,
    pub(crate) server: Name,
}

impl Cell {
    pub(crate) fn new(part: Part, workload: &str, server: Name) -> Self {
        Self {
            part,
            workload: workload.to_owned(),
            server,
        }
    }
}

#[derive(Debug, Serialize)]
struct Run {
    #[serde(flatten)]
    cell: Cell,
    #[serde(flatten)]
    figures: Figures,
}

/// The content of `results.json`.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Results {
    runs: Vec<Run>,
    failures: Vec<String>,
    /// A cell has no more runs after a failure, so the runs of two cells pair up by their position.
    #[serde(skip)]
    failed: Vec<Cell>,
}

impl Results {
    /// Prints and keeps the outcome of a run.
    pub(crate) fn record(&mut self, cell: Cell, outcome: crate::Result<Figures>) {
        let (part, server) = (cell.part.title(), cell.server.title());
        let subject = format!("{part}, {}, {server}", cell.workload);
        match outcome {
            Ok(figures) => {
                let shown = figures
                    .iter()
                    .map(|(name, value)| format!("{name:?} {value:.2}"));
                println!("{subject:<42} {}", shown.collect::<Vec<_>>().join("  "));
                self.runs.push(Run { cell, figures });
            }
            Err(error) => {
                println!("{subject:<42} FAILED: {error}");
                self.failures.push(format!("{subject}: {error}"));
                self.failed.push(cell);
            }
        }
    }

    pub(crate) fn failures(&self) -> &[String] {
        &self.failures
    }

    pub(crate) fn has_failed(&self, cell: &Cell) -> bool {
        self.failed.contains(cell)
    }

    /// The cells of a part that have a result, in the order of their first runs.
    pub(crate) fn cells(&self, part: Part) -> Vec<&Cell> {
        let mut cells = Vec::new();
        for run in &self.runs {
            if run.cell.part == part && !cells.contains(&&run.cell) {
                cells.push(&run.cell);
            }
        }
        cells
    }

    pub(crate) fn series(&self, cell: &Cell, figure: Figure) -> Series {
        let runs = self.runs.iter().filter(|run| run.cell == *cell);
        Series((runs.filter_map(|run| run.figures.get(&figure).copied())).collect())
    }
}

/// One figure in successive runs.
#[derive(Debug)]
pub(crate) struct Series(Vec<f64>);

impl Series {
    pub(crate) fn median(&self) -> Option<f64> {
        (!self.0.is_empty()).then(|| median(self.0.clone()))
    }

    /// The lowest and the highest value.
    pub(crate) fn range(&self) -> Option<(f64, f64)> {
        let values = || self.0.iter().copied();
        values().reduce(f64::min).zip(values().reduce(f64::max))
    }

    /// The ratio within each round of turns, which cancels slow changes of the machine's speed.
    pub(crate) fn over(&self, other: &Self) -> Self {
        Self(self.0.iter().zip(&other.0).map(|(a, b)| a / b).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ratios_are_paired_by_run() {
        let ratios = Series(vec![1.0, 4.0, 6.0, 50.0]).over(&Series(vec![4.0, 1.0, 2.0]));
        assert_eq!(ratios.median(), Some(3.0));
        assert_eq!(ratios.range(), Some((0.25, 4.0)));
    }
}
