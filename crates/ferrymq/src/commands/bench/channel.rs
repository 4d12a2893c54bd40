//! `ferrymq bench channel`: what channels do, beside what is wanted of them.

use std::collections::BTreeMap;

use clap::ValueEnum as _;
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

impl Wanted {
    const fn of(row: ChannelRow) -> Self {
        match row {
            ChannelRow::Persistent => Self::AtLeast(0.40),
            ChannelRow::Cpu => Self::AtMost(6.0),
            ChannelRow::Distance => Self::AtLeast(0.80),
            ChannelRow::Fast => Self::AtLeast(1.5),
            ChannelRow::Quiet => Self::AtMost(5.0),
            ChannelRow::Reconnect => Self::AtMost(RETRY_SECONDS + 1.0),
            ChannelRow::Single => Self::AtLeast(0.35),
            ChannelRow::Wan => Self::AtLeast(0.5),
            ChannelRow::Slow => Self::AtMost(1.2),
        }
    }

    fn is_reached(self, value: f64) -> bool {
        match self {
            Self::AtLeast(least) => value >= least,
            Self::AtMost(most) => value <= most,
        }
    }
}

const fn what(row: ChannelRow) -> &'static str {
    match row {
        ChannelRow::Persistent => "one channel, relative to local put and get",
        ChannelRow::Cpu => "CPU of both MCAs, us per message",
        ChannelRow::Distance => "200 ms round trip, relative to no delay",
        ChannelRow::Fast => "fast non-persistent, relative to persistent",
        ChannelRow::Quiet => "100 channels at 1 message/s each, % of a core",
        ChannelRow::Reconnect => "first message after a link recovers, s",
        ChannelRow::Single => "BATCHSZ(1) BATCHWND(1), relative to sequential puts",
        ChannelRow::Wan => "50 ms round trip with defaults, relative to no delay",
        ChannelRow::Slow => "1 MB over 128 kbit/s, relative to the link's time",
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

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or_default()
}

impl Line {
    fn new(row: ChannelRow, samples: &[Sample]) -> Self {
        let reached = median(samples.iter().map(|s| s.reached).collect());
        let mut of: BTreeMap<_, Vec<f64>> = BTreeMap::new();
        for (name, value) in samples.iter().flat_map(|s| s.of.iter().copied()) {
            of.entry(name).or_default().push(value);
        }
        let wanted = Wanted::of(row);
        Self {
            row: name(row),
            what: what(row),
            wanted,
            reached,
            is_reached: wanted.is_reached(reached),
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
    let bench = Bench::start(invocation, &args, &rows).await?;
    for run in 1..=args.runs {
        for row in &rows {
            let remark = format!("run {run} of {}: {}", args.runs, name(*row));
            invocation.output.remark(&remark);
            let sample = bench.measure(invocation, *row).await?;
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
