//! Once faults end, a channel gets every message through by itself, or shows why it cannot.

use ferrymq_sim::sim::progress::{Defect, Hold, Statistics, run};

use crate::sim::support::number;

const SEEDS: u64 = 200;

#[test]
fn every_message_arrives_or_its_channel_shows_why_not() {
    let first = number("FERRYMQ_SIM_FIRST").unwrap_or(1);
    let count = number("FERRYMQ_SIM_SEEDS").unwrap_or(SEEDS);
    let seeds = number("FERRYMQ_SEED").map_or(first..first + count, |seed| seed..seed + 1);
    let (mut runs, mut failed) = (Vec::new(), Vec::new());
    for seed in seeds {
        match run(seed, None) {
            Ok(statistics) => runs.push(statistics),
            Err(violation) => {
                // Only the first failure comes with its log.
                let lines = if failed.is_empty() { usize::MAX } else { 2 };
                for line in format!("seed {seed} violates {violation}")
                    .lines()
                    .take(lines)
                {
                    println!("{line}");
                }
                failed.push(seed);
            }
        }
    }
    assert!(
        failed.is_empty(),
        "seeds {failed:?} fail; repeat one with: FERRYMQ_SEED=n cargo xtask test sim::progress::every"
    );
    if runs.len() as u64 >= SEEDS {
        assert_eventful(&runs);
    }
}

/// Seeds in which nothing happened would pass any check.
fn assert_eventful(runs: &[Statistics]) {
    assert!(runs.iter().any(|run| run.delivered > 1));
    assert!(runs.iter().any(|run| run.dead_lettered > 0));
    assert!(runs.iter().any(|run| run.lost > 0));
    for hold in [
        Hold::SenderStopped,
        Hold::ReceiverStopped,
        Hold::RetriesExhausted,
        Hold::Undeliverable,
    ] {
        assert!(
            runs.iter().any(|run| run.holds.contains(&hold)),
            "no {hold:?}"
        );
    }
}

#[test]
fn the_progress_check_finds_each_planted_defect() {
    for defect in [
        Defect::LimitBlocksChannel,
        Defect::TriggerFiresOnce,
        Defect::RequesterCallsOnce,
    ] {
        let found = (1..=SEEDS).find_map(|seed| Some((seed, run(seed, Some(defect)).err()?)));
        let (seed, violation) = found.unwrap_or_else(|| panic!("{defect:?} goes unnoticed"));
        println!("seed {seed} finds {defect:?}");
        assert_eq!(violation.id, "progress", "{violation}");
        assert!(
            run(seed, None).is_ok(),
            "seed {seed} fails without {defect:?}"
        );
    }
}

#[test]
fn a_message_that_blocks_a_slow_link_is_named_and_can_be_released() {
    for seed in [540, 3746] {
        let statistics =
            run(seed, None).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
        assert!(
            statistics.holds.contains(&Hold::Undeliverable),
            "seed {seed}"
        );
    }
}
