//! The results as Markdown, in the form of `docs/reference/performance.md`.

mod chart;

use std::collections::BTreeSet;

use clap::ValueEnum as _;

use crate::plan::{Name, PUT_WITH_GET, Part, Workload};
use crate::results::{Cell, Figure, Results, Series};

pub(crate) use chart::chart;

pub(crate) fn all(results: &Results) -> String {
    let parts = Part::value_variants().iter();
    parts.map(|each| part(results, *each)).collect()
}

/// The section of a part, or nothing if it has no results.
pub(crate) fn part(results: &Results, part: Part) -> String {
    if results.cells(part).is_empty() {
        return String::new();
    }
    let tables = match part {
        Part::Recommended | Part::Single | Part::Channel | Part::Jms | Part::Amqp => {
            rates(results, part) + &details(results, part)
        }
        Part::Replicas => rates(results, part) + &details(results, part) + &replication(results),
        Part::Deep => deep(results) + &drain(results),
        Part::Purge => purge(results),
    };
    format!("## {}\n\n{tables}", part.title())
}

/// A table whose first `labels` columns are text, or nothing if it has no rows.
fn table(labels: usize, header: &[&str], rows: impl Iterator<Item = Vec<String>>) -> String {
    let rows: Vec<String> = rows.map(|row| format!("| {} |", row.join(" | "))).collect();
    if rows.is_empty() {
        return String::new();
    }
    let rule = "---|".repeat(labels) + &"--:|".repeat(header.len() - labels);
    let (header, rows) = (header.join(" | "), rows.join("\n"));
    format!("| {header} |\n|{rule}\n{rows}\n\n")
}

/// Digits in groups of three.
fn grouped(digits: &str) -> String {
    match digits.len() {
        0..=3 => digits.to_owned(),
        length => format!(
            "{},{}",
            grouped(&digits[..length - 3]),
            &digits[length - 3..]
        ),
    }
}

/// A whole number with three significant digits.
fn rounded(value: f64) -> String {
    let unit = 10_f64.powf((value.log10().floor() - 2.0).max(0.0));
    grouped(&format!("{:.0}", (value / unit).round() * unit))
}

fn tenths(value: f64) -> String {
    format!("{value:.1}")
}

fn hundredths(value: f64) -> String {
    format!("{value:.2}")
}

fn median(series: &Series, show: fn(f64) -> String, unit: &str) -> String {
    (series.median()).map_or_else(String::new, |value| show(value) + unit)
}

/// The median, with the lowest and the highest run.
fn spread(series: &Series, show: fn(f64) -> String) -> String {
    match series.median().zip(series.range()) {
        Some((median, (low, high))) => {
            format!("{} ({} to {})", show(median), show(low), show(high))
        }
        None => String::new(),
    }
}

fn rate(results: &Results, part: Part, workload: &str, name: Name) -> Series {
    results.series(&Cell::new(part, workload, name), Figure::Rate)
}

/// The other broker with the highest median rate, and FerryMQ's median ratio to it.
fn against_fastest(results: &Results, part: Part, workload: &Workload) -> Option<(Name, f64)> {
    let rate = |name| rate(results, part, workload.key, name);
    let brokers = workload.others.iter().filter(|name| **name != Name::Floor);
    let medians = brokers.filter_map(|name| Some((*name, rate(*name).median()?)));
    let (fastest, _) = medians.max_by(|a, b| a.1.total_cmp(&b.1))?;
    Some((fastest, rate(Name::FerryMq).over(&rate(fastest)).median()?))
}

/// The table of the documentation. The ratio is bold where FerryMQ loses.
fn rates(results: &Results, part: Part) -> String {
    let cells = results.cells(part);
    let names: BTreeSet<Name> = cells.iter().map(|cell| cell.server).collect();
    let mut header = vec!["Workload"];
    header.extend(names.iter().map(|name| match (part, name) {
        (Part::Channel, Name::FerryMq) => "FerryMQ channel",
        (Part::Channel, Name::RabbitMq) => "RabbitMQ shovel",
        _ => name.title(),
    }));
    header.push(match part {
        Part::Channel => "Ratio",
        _ => "Against the fastest broker",
    });
    let row = |workload: &Workload| {
        let mut row = vec![workload.title.to_owned()];
        row.extend(names.iter().map(
            |name| match rate(results, part, workload.key, *name).median() {
                _ if results.has_failed(&Cell::new(part, workload.key, *name)) => "failed".into(),
                Some(rate) => rounded(rate),
                None => "not run".into(),
            },
        ));
        row.push(match against_fastest(results, part, workload) {
            Some((_, ratio)) if ratio < 1.0 => format!("**{ratio:.2}**"),
            Some((_, ratio)) => hundredths(ratio),
            None => String::new(),
        });
        row
    };
    let is_shown =
        |w: &&Workload| w.others != [Name::Floor] && cells.iter().any(|c| c.workload == w.key);
    table(1, &header, part.workloads().filter(is_shown).map(row))
}

/// Each server's spread and CPU time, and the ratios to it.
fn details(results: &Results, part: Part) -> String {
    let cells = results.cells(part);
    let mut header = vec![
        "Workload",
        "Server",
        "Rate",
        "Server CPU",
        "Client CPU",
        "Other cores",
        "FerryMQ against it",
    ];
    let mut compared = vec![Name::FerryMq];
    if cells.iter().any(|cell| cell.server == Name::Baseline) {
        header.push("Baseline against it");
        compared.push(Name::Baseline);
    }
    let mut rows = Vec::new();
    for workload in part.workloads() {
        for name in Name::value_variants() {
            let cell = Cell::new(part, workload.key, *name);
            let series = |figure| results.series(&cell, figure);
            let mut row = vec![
                workload.title.to_owned(),
                name.title().to_owned(),
                spread(&series(Figure::Rate), rounded),
                median(&series(Figure::ServerUs), tenths, " µs"),
                median(&series(Figure::ClientUs), tenths, " µs"),
                median(&series(Figure::OtherCores), tenths, ""),
            ];
            row.extend(compared.iter().map(|ours| {
                let ratios = rate(results, part, workload.key, *ours).over(&series(Figure::Rate));
                if ours == name {
                    String::new()
                } else {
                    spread(&ratios, hundredths)
                }
            }));
            rows.extend(cells.contains(&&cell).then_some(row));
        }
    }
    table(2, &header, rows.into_iter())
}

/// These rates come from different parts, so their runs are not paired.
fn replication(results: &Results) -> String {
    let row = |name: Name| {
        let rate = |part| rate(results, part, PUT_WITH_GET, name).median();
        let (one, three) = (rate(Part::Single)?, rate(Part::Replicas)?);
        let ratio = hundredths(three / one);
        Some(vec![
            name.title().to_owned(),
            rounded(one),
            rounded(three),
            ratio,
        ])
    };
    let header = ["Put with get", "Single copy", "Three replicas", "Ratio"];
    table(
        1,
        &header,
        [Name::FerryMq, Name::Baseline].into_iter().filter_map(row),
    )
}

/// The depth of a cell, and its server if that is the baseline.
fn depth(cell: &Cell) -> String {
    let server = if cell.server == Name::Baseline {
        ", baseline"
    } else {
        ""
    };
    grouped(&cell.workload) + server
}

fn deep(results: &Results) -> String {
    let row = |cell: &Cell| {
        let series = |figure| results.series(cell, figure);
        vec![
            depth(cell),
            median(&series(Figure::FillRate), rounded, ""),
            median(&series(Figure::DrainRate), rounded, ""),
            median(&series(Figure::FullMemoryMib), rounded, " MiB"),
            median(&series(Figure::DiskGib), tenths, " GiB"),
            median(&series(Figure::RestartSeconds), tenths, " s"),
            median(&series(Figure::RestartMemoryMib), rounded, " MiB"),
        ]
    };
    let header = [
        "Depth",
        "Fill",
        "Drain",
        "Memory when full",
        "Disk",
        "Restart after `kill -9`",
        "Memory after restart",
    ];
    table(0, &header, results.cells(Part::Deep).into_iter().map(row))
}

/// The cost of the deepest queue.
fn drain(results: &Results) -> String {
    let cells = results.cells(Part::Deep);
    let row = |cell: &&Cell| {
        let series = |figure| results.series(cell, figure);
        series(Figure::DrainReadGib).median()?;
        let first = cells.iter().find(|other| other.server == cell.server)?;
        let ratios = series(Figure::DrainRate).over(&results.series(first, Figure::DrainRate));
        Some(vec![
            depth(cell),
            spread(&ratios, hundredths),
            median(&series(Figure::DrainReadGib), hundredths, " GiB"),
            median(&series(Figure::DrainWrittenGib), hundredths, " GiB"),
            median(&series(Figure::FillServerUs), tenths, " µs"),
            median(&series(Figure::DrainServerUs), tenths, " µs"),
        ])
    };
    let header = [
        "Depth",
        "Drain against the first depth",
        "Read per GiB drained",
        "Written per GiB drained",
        "Server CPU to fill",
        "Server CPU to drain",
    ];
    table(0, &header, cells.iter().filter_map(row))
}

fn purge(results: &Results) -> String {
    let row = |cell: &Cell| {
        let before = results.series(cell, Figure::RateBefore);
        let against_before =
            |figure| spread(&results.series(cell, figure).over(&before), hundredths);
        vec![
            depth(cell),
            median(&before, rounded, ""),
            against_before(Figure::RateAfter),
            against_before(Figure::RateLater),
        ]
    };
    let header = [
        "Messages purged",
        "Request/reply before",
        "First 2 s after, against before",
        "Next 2 s",
    ];
    table(0, &header, results.cells(Part::Purge).into_iter().map(row))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::Figures;

    #[test]
    fn rates_have_three_significant_digits() {
        let shown = [0.0, 66.6, 662.4, 1214.0, 99_960.0, 1_506_000.0].map(rounded);
        assert_eq!(shown, ["0", "67", "662", "1,210", "100,000", "1,510,000"]);
    }

    #[test]
    fn a_lost_row_is_bold_and_the_floor_is_no_rival() {
        let mut results = Results::default();
        for (workload, name, rate) in [
            ("commit-100", Name::FerryMq, 1500.0),
            ("commit-100", Name::RabbitMq, 500.0),
            ("commit-100", Name::Redis, 2000.0),
            ("put-1024", Name::FerryMq, 3000.0),
            ("put-1024", Name::Redis, 1000.0),
            ("put-1024", Name::Floor, 9000.0),
        ] {
            let figures = Figures::from([(Figure::Rate, rate)]);
            results.record(Cell::new(Part::Single, workload, name), Ok(figures));
        }
        assert_eq!(
            rates(&results, Part::Single),
            "| Workload | FerryMQ | RabbitMQ | Redis | Floor | Against the fastest broker |\n\
             |---|--:|--:|--:|--:|--:|\n\
             | Put, window 1024 | 3,000 | not run | 1,000 | 9,000 | 3.00 |\n\
             | 100 puts per commit | 1,500 | 500 | 2,000 | not run | **0.75** |\n\n"
        );
        let chart = chart(&results).unwrap();
        assert!(chart.contains(">3.00 × Redis<") && chart.contains(">0.75 × Redis<"));
    }
}
