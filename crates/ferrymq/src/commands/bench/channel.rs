//! `ferrymq bench channel`: what channels do, beside what is wanted of them.

use std::collections::BTreeMap;

use clap::ValueEnum as _;
use ferrymq_launcher::median;
use serde::Serialize;

use super::rows::{Bench, RETRY_SECONDS, Sample, name};
use crate::cli::{ChannelBenchArgs, ChannelRow};
use crate::failure::Failure;
use crate::invocation::Invocation;

/// What is wanted of a row.
#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case")]
enum Wanted {
    AtLeast(f64),
    AtMost(f64),
}

/// What a row measures, and its target.
const fn describe(row: ChannelRow) -> (&'static str, Wanted) {
    use Wanted::{AtLeast, AtMost};
    match row {
        ChannelRow::Persistent => ("one channel, relative to local put and get", AtLeast(0.40)),
        ChannelRow::Cpu => ("CPU of both MCAs, us per message", AtMost(6.0)),
        ChannelRow::Distance => ("200 ms round trip, relative to no delay", AtLeast(0.80)),
        ChannelRow::Fast => ("fast non-persistent, relative to persistent", AtLeast(1.5)),
        ChannelRow::Quiet => ("100 channels at 1 message/s each, % of a core", AtMost(5.0)),
        ChannelRow::Reconnect => (
            "first message after a link recovers, s",
            AtMost(RETRY_SECONDS + 1.0),
        ),
        ChannelRow::Single => (
            "BATCHSZ(1) BATCHWND(1), relative to sequential puts",
            AtLeast(0.35),
        ),
        ChannelRow::Wan => (
            "50 ms round trip with defaults, relative to no delay",
            AtLeast(0.5),
        ),
        ChannelRow::Slow => (
            "1 MB over 128 kbit/s, relative to the link's time",
            AtMost(1.2),
        ),
    }
}

/// A row of the table: medians.
#[derive(Debug, Serialize)]
struct Line {
    row: String,
    what: &'static str,
    wanted: Wanted,
    reached: f64,
    is_reached: bool,
    /// What it comes from: messages a second, microseconds of CPU a message.
    of: BTreeMap<&'static str, f64>,
}

#[derive(Debug, Serialize)]
struct ChannelReport {
    runs: u32,
    messages: u64,
    size: usize,
    rows: Vec<Line>,
}

impl Line {
    fn new(row: ChannelRow, samples: &[Sample]) -> Self {
        let reached = median(samples.iter().map(|s| s.reached));
        let mut of: BTreeMap<_, Vec<f64>> = BTreeMap::new();
        for (name, value) in samples.iter().flat_map(|s| s.of.iter().copied()) {
            of.entry(name).or_default().push(value);
        }
        let (what, wanted) = describe(row);
        Self {
            row: name(row),
            what,
            wanted,
            reached,
            is_reached: match wanted {
                Wanted::AtLeast(least) => reached >= least,
                Wanted::AtMost(most) => reached <= most,
            },
            of: of.into_iter().map(|(n, v)| (n, median(v))).collect(),
        }
    }

    fn cells(&self) -> Vec<String> {
        let (sign, wanted) = match self.wanted {
            Wanted::AtLeast(least) => (">=", least),
            Wanted::AtMost(most) => ("<=", most),
        };
        let of = self.of.iter().map(|(name, value)| {
            let digits = if *value < 100.0 { 1 } else { 0 };
            format!("{name} {value:.digits$}")
        });
        vec![
            self.row.clone(),
            self.what.to_owned(),
            format!("{sign}{wanted:.2}"),
            format!("{:.2}", self.reached),
            if self.is_reached { "yes" } else { "NO" }.to_owned(),
            of.collect::<Vec<_>>().join(", "),
        ]
    }
}

pub(super) async fn run(
    invocation: &mut Invocation,
    args: ChannelBenchArgs,
) -> Result<(), Failure> {
    let mut rows = args.rows.clone();
    if rows.is_empty() {
        rows.extend(ChannelRow::value_variants());
    }
    rows.sort_unstable();
    rows.dedup();
    let mut samples: BTreeMap<ChannelRow, Vec<Sample>> = BTreeMap::new();
    let bench = Bench::start(&args, &rows).await?;
    for run in 1..=args.runs {
        for row in &rows {
            let remark = format!("run {run} of {}: {}", args.runs, name(*row));
            invocation.output.remark(&remark);
            let sample = Box::pin(bench.measure(*row)).await?;
            samples.entry(*row).or_default().push(sample);
        }
    }
    drop(bench);
    let report = ChannelReport {
        runs: args.runs,
        messages: args.messages,
        size: args.size,
        rows: samples.iter().map(|(row, s)| Line::new(*row, s)).collect(),
    };
    let output = &mut invocation.output;
    if !output.is_text() {
        return output.document(&report);
    }
    let heading = ["ROW", "MEASUREMENT", "TARGET", "RESULT", "MET", "DETAILS"];
    let cells: Vec<Vec<String>> = report.rows.iter().map(Line::cells).collect();
    output.table(&heading, &cells)
}
