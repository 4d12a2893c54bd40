//! The cost of every request of the engine at ten times each dimension. `cargo xtask bench --only growth` prints it, and the test
//! fails on growth that [`GROWING`] does not list.
#![allow(clippy::print_stdout, reason = "it prints its findings")]

mod rig;
mod script;

use std::collections::BTreeMap;

use rig::Dimension::{self, Connections, Consumers, Messages, Queues, Selectors, Subscriptions};
use rig::{Cost, Rig};

const DIMENSIONS: [Dimension; 6] = [
    Messages,
    Consumers,
    Selectors,
    Subscriptions,
    Queues,
    Connections,
];

/// The smaller size. It fills the pages of the requests that work in bounded steps.
const SIZE: u64 = 1_000;

/// The rows whose largest step still grows.
const GROWING: &[(&str, &[Dimension])] = &[
    // They list or total what the queue manager holds.
    (
        "ClientRequest::Uncommitted",
        &[Consumers, Selectors, Connections],
    ),
    ("DeadLetterRequest::Statistics", &[Subscriptions, Queues]),
    ("Request::DynamicQueues", &[Subscriptions, Queues]),
    (
        "Request::OpenQueues",
        &[Consumers, Selectors, Subscriptions, Queues, Connections],
    ),
    ("Request::TopicStatus", &[Subscriptions]),
    // They search all queues.
    ("DeadLetterRequest::AffectedBy", &[Subscriptions, Queues]),
    ("DeadLetterRequest::RetrySources", &[Subscriptions, Queues]),
    ("HandOverRequest::ProvideQueue", &[Subscriptions, Queues]),
    ("Request::DeadGroups", &[Subscriptions, Queues]),
    ("Request::Dump", &[Subscriptions, Queues, Connections]),
    ("Request::FindDead", &[Subscriptions, Queues, Connections]),
    // They check every consumer or queue after a change.
    ("ClientRequest::SetHomes", &[Consumers, Selectors]),
    (
        "Input::DefinitionsChanged",
        &[Consumers, Selectors, Subscriptions, Queues],
    ),
    (
        "Input::Ticked (member's review)",
        &[Consumers, Selectors, Subscriptions, Queues],
    ),
];

/// For each row and dimension, the cost at [`SIZE`] and at ten times that.
type Table = BTreeMap<String, [[Cost; 2]; DIMENSIONS.len()]>;

/// Keeps the most entries and the least time of the rounds.
fn measure(rounds: u32) -> Table {
    let mut table = Table::new();
    for (column, dimension) in DIMENSIONS.into_iter().enumerate() {
        for (side, size) in [SIZE, SIZE * 10].into_iter().enumerate() {
            let mut rig = Rig::filled(dimension, size);
            for round in 0..rounds {
                script::round(&mut rig);
                for (row, cost) in std::mem::take(&mut rig.costs) {
                    let kept = &mut table.entry(row).or_default()[column][side];
                    kept.entries = kept.entries.max(cost.entries);
                    if round == 0 || cost.time < kept.time {
                        kept.time = cost.time;
                    }
                }
            }
        }
    }
    table
}

fn work_ratio([small, large]: &[Cost; 2]) -> f64 {
    large.entries.max(1) as f64 / small.entries.max(1) as f64
}

/// The rows that do not grow as [`GROWING`] says, with the dimensions in which they do.
fn surprises(table: &Table) -> Vec<String> {
    let rows = table.iter().filter_map(|(row, costs)| {
        let grown = DIMENSIONS
            .into_iter()
            .zip(costs)
            .filter(|(_, costs)| work_ratio(costs) > 1.5);
        let grown: Vec<Dimension> = grown.map(|(dimension, _)| dimension).collect();
        let listed = GROWING
            .iter()
            .filter(|(name, _)| name == row)
            .flat_map(|(_, dimensions)| *dimensions);
        listed
            .ne(&grown)
            .then(|| format!("{row} grows with {grown:?}"))
    });
    rows.collect()
}

fn print(table: &Table) {
    println!(
        "Engine cost at {} against {SIZE}: ratio of entries in the largest step / ratio of time (target <=1.5)",
        SIZE * 10
    );
    let heading = DIMENSIONS.map(|it| format!("{:>14}", format!("{it:?}")));
    println!("{:40}{}{:>12}", "", heading.concat(), "slowest us");
    for (row, costs) in table {
        let cells = costs.map(|it| {
            format!(
                "{:8.1} /{:4.1}",
                work_ratio(&it),
                it[1].time.div_duration_f64(it[0].time)
            )
        });
        let slowest = costs.iter().map(|[_, large]| large.time).max();
        println!(
            "{row:40}{}{:12}",
            cells.concat(),
            slowest.unwrap_or_default().as_micros()
        );
    }
}

fn check(rounds: u32) {
    let table = measure(rounds);
    print(&table);
    let surprises = surprises(&table);
    assert!(surprises.is_empty(), "GROWING differs: {surprises:#?}");
}

fn main() {
    check(15);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_listed_requests_grow() {
        check(1);
    }

    #[test]
    fn every_request_has_a_row() {
        let mut rig = Rig::filled(Messages, 10);
        // The benchmark repeats the script.
        (0..15).for_each(|_| script::round(&mut rig));
        for (kind, source) in [
            ("Request", include_str!("../../src/api/request.rs")),
            ("ClientRequest", include_str!("../../src/api/client.rs")),
            ("HandOverRequest", include_str!("../../src/api/client.rs")),
            (
                "DeadLetterRequest",
                include_str!("../../src/api/dead_letters.rs"),
            ),
            (
                "TopicRequest",
                include_str!("../../src/api/cluster_topics.rs"),
            ),
        ] {
            let (_, rest) = source.split_once(&format!("pub enum {kind} {{")).unwrap();
            let lines = rest.lines().take_while(|line| *line != "}");
            let words =
                lines.filter_map(|line| line.strip_prefix("    ")?.split([' ', '(', ',']).next());
            for variant in words.filter(|word| word.starts_with(char::is_uppercase)) {
                let is_group = ["Client", "DeadLetters", "HandOver", "Topics"].contains(&variant);
                let row = format!("{kind}::{variant}");
                assert!(
                    is_group || rig.costs.contains_key(&row),
                    "script.rs must send {row}"
                );
            }
        }
    }
}
