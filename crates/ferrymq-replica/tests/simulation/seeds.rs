//! The tests: which seeds run which scenario, and what they must reach.

use std::collections::BTreeMap;
use std::ops::Range;

use futures::future::BoxFuture;
use libtest_mimic::{Failed, Trial};

use crate::cluster::Cluster;
use crate::platform::scheduler;
use crate::trace::{self, Trace};
use crate::{scenarios, sites};

/// With the number of nodes in a recovery site.
type Scenario = (for<'a> fn(&'a mut Cluster) -> BoxFuture<'a, ()>, u64);

const FAILURES: Scenario = (|cluster| Box::pin(scenarios::failures(cluster)), 0);
const FAILOVER: Scenario = (|cluster| Box::pin(scenarios::failover(cluster)), 0);
const SLOWNESS: Scenario = (|cluster| Box::pin(scenarios::slowness(cluster)), 0);
const STANDBY_PAUSE: Scenario = (|cluster| Box::pin(scenarios::standby_pause(cluster)), 0);
const INTERRUPTED_HANDOVER: Scenario = (
    |cluster| Box::pin(scenarios::interrupted_handover(cluster)),
    0,
);
const HUNG_LEADER: Scenario = (|cluster| Box::pin(scenarios::hung_leader(cluster)), 0);
const BAD_LINK: Scenario = (|cluster| Box::pin(sites::bad_link(cluster)), 3);
const PLANNED_SWITCH: Scenario = (|cluster| Box::pin(sites::planned_switch(cluster)), 3);
const FORCED_SWITCH: Scenario = (|cluster| Box::pin(sites::forced_switch(cluster)), 3);

const FIXED_SEEDS: Range<u64> = 0..32;
/// Fewer fresh seeds than this may miss a kind of event by chance.
const SEEDS_TO_REACH_ALL: u64 = 200;

pub fn tests() -> Vec<Trial> {
    vec![
        Trial::test("replicas_agree_and_recover_after_failures", || {
            let reached = [
                "election",
                "handover",
                "lost disk",
                "paused sync",
                "power cut",
                "proof",
                "snapshot",
            ];
            run_share(FAILURES, |seed| seed % 8 < 5, &reached)
        }),
        Trial::test("a_majority_elects_a_successor_even_on_slow_disks", || {
            run_share(FAILOVER, |seed| seed % 8 == 5, &["slow sync", "takeover"])
        }),
        Trial::test("slowness_moves_no_role", || {
            let reached = ["paused sync", "proof", "slow sync"];
            run_share(SLOWNESS, |seed| seed % 8 > 5, &reached)
        }),
        Trial::test(
            "regression_a_pause_of_the_standbys_only_delays_commits",
            || run_all(STANDBY_PAUSE, 0..1, &["paused sync"]),
        ),
        Trial::test("a_leader_whose_disk_alone_hangs_hands_over", || {
            run_all(HUNG_LEADER, 0..1, &["paused sync", "takeover"])
        }),
        Trial::test("an_interrupted_handover_ends_in_an_election", || {
            run_all(INTERRUPTED_HANDOVER, 0..1, &["takeover"])
        }),
        Trial::test("a_recovery_site_delays_no_commit", || {
            run_share(BAD_LINK, |seed| seed % 8 == 0, &["snapshot"])
        }),
        Trial::test("an_interrupted_switch_of_sites_loses_nothing", || {
            let reached = ["some nodes know", "voters change", "lead moves"];
            run_share(PLANNED_SWITCH, |seed| seed % 4 == 1, &reached)
        }),
        Trial::test("a_forced_switch_of_sites_keeps_a_prefix", || {
            run_share(
                FORCED_SWITCH,
                |seed| seed % 4 == 2,
                &["lost puts", "interrupted recovery"],
            )
        }),
        Trial::test("a_seed_repeats_its_trace", || {
            let traces = || Vec::from_iter(seeds().step_by(25).map(|seed| run(FAILURES, seed).1));
            let first = traces();
            assert!(first.windows(2).all(|pair| pair[0] != pair[1]));
            assert_eq!(first, traces());
            Ok(())
        }),
    ]
}

/// Those of `cargo xtask sim`, or else the fixed ones.
fn seeds() -> Range<u64> {
    let number = |name| Some(std::env::var(name).ok()?.parse::<u64>().expect(name));
    number("FERRYMQ_SIM_FIRST").map_or(FIXED_SEEDS, |first| {
        first..first + number("FERRYMQ_SIM_SEEDS").unwrap_or(1)
    })
}

fn run_share(scenario: Scenario, is_own: fn(&u64) -> bool, reached: &[&str]) -> Result<(), Failed> {
    let seeds = seeds();
    if seeds == FIXED_SEEDS {
        // Any change of timing changes what a seed does, so further seeds run until each event has occurred.
        let all = (0..SEEDS_TO_REACH_ALL * 2).filter(is_own);
        return run_until(scenario, all, FIXED_SEEDS.end, reached);
    }
    let are_enough = seeds.end - seeds.start >= SEEDS_TO_REACH_ALL;
    let reached = if are_enough { reached } else { &[] };
    run_all(scenario, seeds.filter(is_own), reached)
}

fn run_all(
    scenario: Scenario,
    seeds: impl Iterator<Item = u64>,
    reached: &[&str],
) -> Result<(), Failed> {
    run_until(scenario, seeds, u64::MAX, reached)
}

/// Prints the trace of the first seed that fails. Seeds from `spare` on run only while an event is missing.
fn run_until(
    scenario: Scenario,
    seeds: impl Iterator<Item = u64>,
    spare: u64,
    reached: &[&str],
) -> Result<(), Failed> {
    let (mut counts, mut failed) = (BTreeMap::<&str, u64>::new(), Vec::new());
    for seed in seeds {
        if seed >= spare && reached.iter().all(|kind| counts.contains_key(kind)) {
            break;
        }
        let (has_passed, trace) = run(scenario, seed);
        if !has_passed {
            if failed.is_empty() {
                eprintln!("{}", trace.lines.join("\n"));
            }
            eprintln!("seed {seed} failed: cargo xtask sim --first {seed} --seeds 1");
            failed.push(seed);
        }
        for (kind, count) in trace.counts {
            *counts.entry(kind).or_default() += count;
        }
    }
    eprintln!("{counts:?}");
    if !failed.is_empty() {
        return Err(format!("these seeds failed: {failed:?}").into());
    }
    match reached.iter().find(|kind| !counts.contains_key(**kind)) {
        Some(kind) => Err(format!("no seed reached this event: {kind}").into()),
        None => Ok(()),
    }
}

/// Returns whether the seed passed, and its trace.
fn run((scenario, remote): Scenario, seed: u64) -> (bool, Trace) {
    // The store really syncs the files of a snapshot, which is faster in memory.
    let directory = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
    let directory = directory.unwrap();
    let path = directory.path().to_owned();
    let has_passed = scheduler::run(seed, async move {
        let size = if seed % 11 == 10 { 5 } else { 3 };
        let mut cluster = Cluster::found(path, size, remote).await;
        scenario(&mut cluster).await;
        cluster.check_recovery().await;
    });
    (has_passed, trace::take())
}
