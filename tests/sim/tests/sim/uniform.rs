//! A uniform cluster loses, duplicates, strands and circulates nothing.
//!
//! `FERRYMQ_SEED=n` runs one seed; `FERRYMQ_UNIFORM_SEEDS` says how many run otherwise.

use ferrymq_sim::sim::Violation;
use ferrymq_sim::sim::uniform::{Statistics, run, run_jobs};

use crate::sim::support::number;

/// Runs the seeds from `FERRYMQ_SIM_FIRST` or 1 on, and returns the statistics of each.
fn run_seeds(count: u64, run: impl Fn(u64) -> Result<Statistics, Violation>) -> Vec<Statistics> {
    let count = number("FERRYMQ_UNIFORM_SEEDS").unwrap_or(count);
    let first = number("FERRYMQ_SIM_FIRST").unwrap_or(1);
    let seeds = number("FERRYMQ_SEED").map_or(first..=first + count - 1, |seed| seed..=seed);
    let checked = seeds.map(|seed| {
        let statistics = run(seed).unwrap_or_else(|violation| {
            panic!(
                "seed {seed} violates {violation}\n\
                 repeat with: FERRYMQ_SEED={seed} cargo xtask test --all sim::uniform"
            )
        });
        println!("seed {seed}: {statistics:?}");
        statistics
    });
    checked.collect()
}

fn is_chosen() -> bool {
    number("FERRYMQ_SEED").is_some() || number("FERRYMQ_SIM_FIRST") > Some(1)
}

/// Seeds in which nothing happened would hold anything.
fn assert_eventful(runs: &[Statistics]) {
    let total = |of: fn(&Statistics) -> u64| runs.iter().map(of).sum::<u64>();
    for (what, count) in [
        ("moves", total(|s| s.moves)),
        ("recalls", total(|s| s.recalls)),
        ("moves after a backout", total(|s| s.moved_after_backout)),
        (
            "moves before the due time",
            total(|s| s.moved_while_delayed),
        ),
        ("crashes", total(|s| s.crashes)),
        ("cuts", total(|s| s.cuts)),
    ] {
        assert!(count > 0 || is_chosen(), "no {what}");
    }
}

#[test]
fn a_hundred_members_hold() {
    assert_eventful(&run_seeds(1, |seed| run(seed, 100)));
}

#[test]
fn four_members_hold() {
    let runs = run_seeds(4, |seed| run(seed, 4));
    assert_eventful(&runs);
    assert!(is_chosen() || runs.iter().any(|run| run.recovered_branches > 0));
}

#[test]
fn jobs_that_stop_reading_early_get_their_message() {
    let runs = run_seeds(100, run_jobs);
    assert!(is_chosen() || runs.iter().any(|run| run.moves > 3));
}
