//! The cost of every request of the engine, and of every periodic task of the runtime, at ten times each dimension.
//! `cargo xtask bench --only growth` prints it, and the test fails on a step that grows.
#![allow(clippy::print_stdout, reason = "it prints its findings")]

mod groups;
mod presence;
mod rig;
mod script;
mod tasks;

use std::collections::BTreeMap;
use std::time::Duration;

use rig::Dimension::{self, Connections, Consumers, Messages, Queues, Selectors, Subscriptions};
use rig::{Cost, Rig};

/// As in a node.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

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

/// For each row and dimension, the cost at [`SIZE`] and at ten times that.
type Table = BTreeMap<String, [[Cost; 2]; DIMENSIONS.len()]>;

/// Keeps the most entries and steps, and the least time, of the rounds. The sizes take turns, because the speed of a machine varies.
fn measure(rounds: u32) -> Table {
    let mut table = Table::new();
    for (column, dimension) in DIMENSIONS.into_iter().enumerate() {
        let mut rigs = [SIZE, SIZE * 10].map(|size| Rig::filled(dimension, size));
        for _ in 0..rounds {
            for (side, rig) in rigs.iter_mut().enumerate() {
                script::round(rig, rounds > 1);
                for (row, cost) in std::mem::take(&mut rig.costs) {
                    let kept = &mut table.entry(row).or_default()[column][side];
                    kept.entries = kept.entries.max(cost.entries);
                    kept.steps = kept.steps.max(cost.steps);
                    if kept.time.is_zero() || cost.time < kept.time {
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

fn time_ratio([small, large]: &[Cost; 2]) -> f64 {
    large.time.as_nanos().max(1) as f64 / small.time.as_nanos().max(1) as f64
}

/// Whether the total work grows, and is divided into more steps.
fn is_paged([small, large]: &[Cost; 2]) -> bool {
    2 * large.steps > 3 * small.steps
}

fn is_slow(costs: &[Cost; 2]) -> bool {
    time_ratio(costs) > if is_paged(costs) { 2.0 } else { 1.5 }
}

fn slowest<'a>(costs: impl IntoIterator<Item = &'a [Cost; 2]>) -> Duration {
    let times = costs.into_iter().map(|[_, large]| large.time);
    times.max().unwrap_or_default()
}

fn violations(table: &Table, violates: fn(&str, &[Cost; 2]) -> bool) -> Vec<String> {
    let mut found = Vec::new();
    for (row, costs) in table {
        for (dimension, costs) in DIMENSIONS.into_iter().zip(costs) {
            if violates(row, costs) {
                found.push(format!("{row} grows with {dimension:?}: {costs:?}"));
            }
        }
    }
    found
}

fn print(table: &Table) {
    let heading = DIMENSIONS.map(|it| format!("{:>14}", format!("{it:?}")));
    println!("{:48}{}{:>12}", "", heading.concat(), "slowest us");
    for (row, costs) in table {
        let cells = costs.map(|it| {
            let mark = if is_paged(&it) { '*' } else { ' ' };
            format!("{:7.1} /{:4.1}{mark}", work_ratio(&it), time_ratio(&it))
        });
        println!(
            "{row:48}{}{:12}",
            cells.concat(),
            slowest(costs).as_micros()
        );
    }
}

fn check(rounds: u32) -> Table {
    let table = measure(rounds);
    println!(
        "The engine's largest step at {} against {SIZE}: ratio of entries / ratio of time (target <=1.5; * paged work, time <=2)",
        SIZE * 10
    );
    print(&table);
    println!("\nThe same for the requests of the runtime's periodic tasks");
    print(&tasks::rows(&table));
    tasks::print_own_work();
    let violations = violations(&table, |row, costs| {
        work_ratio(costs) > 1.5 || (is_paged(costs) && !groups::may_be_paged(row))
    });
    assert!(violations.is_empty(), "{violations:#?}");
    table
}

fn main() {
    let table = check(15);
    groups::print(&table);
    let slow = violations(&table, |_, costs| is_slow(costs));
    println!("\nRatios of time above the target: {}", slow.len());
    slow.iter().for_each(|line| println!("{line}"));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_step_grows() {
        check(1);
    }

    #[test]
    fn every_request_has_a_row() {
        let mut rig = Rig::filled(Messages, 10);
        // The benchmark repeats the script.
        (0..15).for_each(|_| script::round(&mut rig, true));
        for name in ferrymq_engine::Request::NAMES {
            let row = format!("Request::{name}");
            assert!(rig.costs.contains_key(&row), "script.rs must send {row}");
        }
    }
}
