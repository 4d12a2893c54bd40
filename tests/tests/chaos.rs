//! Real nodes on hosts of their own, in a network that fails.
#![allow(clippy::print_stdout, reason = "what a run is and how to repeat it")]

use std::time::Duration;

use ferrymq_tests::chaos::replicated::{self, Cases};
use ferrymq_tests::chaos::report::Report;
use ferrymq_tests::chaos::{Plan, run};
use ferrymq_tests::cluster::crash_points_binary;
use ferrymq_tests::skip::skipped;

pub(crate) fn number(name: &str, default: u64) -> u64 {
    std::env::var(name)
        .ok()
        .map_or(default, |text| text.parse().expect("a number"))
}

fn plan(default_seconds: u64) -> Plan {
    let seed = number("FERRYMQ_SEED", 1);
    println!(
        "faults are chosen by the seed; run longer with cargo xtask chaos [--replicated] --minutes N --seed {seed}"
    );
    Plan {
        seed,
        time: Duration::from_secs(number("FERRYMQ_CHAOS_SECONDS", default_seconds)),
        crash_points: crash_points_binary(),
    }
}

fn judge(run: std::io::Result<Report>) {
    match run {
        Ok(report) => {
            println!("{report}");
            assert!(report.violations.is_empty(), "{report}");
        }
        Err(why) => skipped(format!("no network namespaces: {why}")),
    }
}

#[test]
fn inv_c1_c4_a2_o1_hold_through_faults_of_processes_and_of_the_network() {
    judge(run(&plan(20)));
}

#[test]
fn inv_c1_c4_f1_hold_for_replicated_queue_managers() {
    let cases = std::env::var("FERRYMQ_CHAOS_CASES").map_or(Cases::Short, Cases::Matching);
    let messages = number("FERRYMQ_CHAOS_MESSAGES", 0).try_into().unwrap();
    let nodes = number("FERRYMQ_CHAOS_REPLICAS", 3).try_into().unwrap();
    judge(replicated::run(&plan(0), nodes, cases, messages));
}
