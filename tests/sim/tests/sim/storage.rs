//! Both Raft groups survive storage faults on a minority. See `ferrymq_sim::sim::storage`.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use ferrymq_raft::voter::Cause;
use ferrymq_sim::sim::storage::{
    Counts, Damage, Event, GroupKind, NO_LOSS, Planted, SAME_CONTENTS, run,
};

use crate::sim::support::number;

/// How many seeds run if nothing else is asked for. They are enough for every event to happen.
const SEEDS: u64 = 200;

const GROUPS: [GroupKind; 2] = [GroupKind::Replicas, GroupKind::Definitions];

/// Prints all that happens with a seed, and fails if it violates an invariant.
fn show(seed: u64) {
    let outcome = run(seed, None, true);
    println!("{}", outcome.trace.join("\n"));
    if let Some(violation) = outcome.violation {
        panic!(
            "seed {seed} violates {violation}\nrepeat with: FERRYMQ_SEED={seed} cargo xtask test sim::storage"
        );
    }
}

/// Runs seeds on all cores, and returns their events and those that failed.
fn run_seeds(first: u64, count: u64) -> (Counts, Vec<u64>) {
    const FAILURES_MAX: usize = 10;
    let next = AtomicU64::new(first);
    let found: Mutex<(Counts, Vec<u64>)> = Mutex::default();
    let work = || {
        let seeds = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        for seed in seeds.take_while(|seed| seed - first < count) {
            let outcome = run(seed, None, false);
            let (counts, failed) = &mut *found.lock().expect("no thread panics with it");
            for (event, count) in outcome.counts {
                *counts.entry(event).or_default() += count;
            }
            if let Some(violation) = outcome.violation {
                println!("seed {seed}: {violation}");
                failed.push(seed);
            }
            if failed.len() >= FAILURES_MAX {
                return;
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(work);
        }
    });
    found.into_inner().expect("no thread panics with it")
}

#[test]
fn inv_r8_r9_r10_hold_with_storage_faults_on_a_minority() {
    if let Some(seed) = number("FERRYMQ_SEED") {
        return show(seed);
    }
    let first = number("FERRYMQ_SIM_FIRST").unwrap_or(1);
    let count = number("FERRYMQ_SIM_SEEDS").unwrap_or(SEEDS);
    let (counts, failed) = run_seeds(first, count);
    println!("{count} seeds with storage faults from {first}: {counts:?}");
    if let Some(seed) = failed.into_iter().min() {
        show(seed);
        panic!("seed {seed} fails only without a trace");
    }
    let mut events = vec![
        Event::Acknowledged,
        Event::Truncated,
        Event::OnlyCopiesAbsent,
        Event::RaisedTerm,
        Event::StoppedWaiting,
        Event::Replaced,
        Event::Interrupted,
        Event::PowerCutOnAll,
        Event::ServedAfterKills,
    ];
    events.extend(Damage::ALL.map(Event::Damaged));
    events.extend(Damage::ALL.map(Event::Forgot));
    let causes = [
        Cause::PowerCut,
        Cause::DiscardedTail,
        Cause::MissingEntries,
        Cause::Copied,
    ];
    events.extend(causes.map(Event::Recovering));
    for group in GROUPS {
        for &event in &events {
            let happened = counts.get(&(group, event)).copied().unwrap_or(0);
            assert!(
                count < SEEDS || happened > count / 1_000,
                "{group:?}: only {happened} of {event:?} in {count} seeds"
            );
        }
    }
}

#[test]
fn without_voter_recovery_storage_faults_lose_entries_and_split_the_contents() {
    for group in GROUPS {
        let mut wanted = vec![NO_LOSS, SAME_CONTENTS];
        for seed in (1..=1_000).filter(|seed| GroupKind::of(*seed) == group) {
            let found = run(seed, Some(Planted::NoVoterRecoveryOrLeaderCheck), false).violation;
            if let Some(violation) = found.filter(|violation| wanted.contains(&violation.id)) {
                println!("{group:?}: seed {seed} finds {violation}");
                // The check of the leader alone saves no entry, but it keeps the contents equal.
                let checked = run(seed, Some(Planted::NoVoterRecovery), false);
                assert_ne!(checked.violation.unwrap().id, SAME_CONTENTS);
                let has_diverged = checked.counts.contains_key(&(group, Event::Diverged));
                assert!(has_diverged || violation.id == NO_LOSS);
                wanted.retain(|id| *id != violation.id);
            }
            if wanted.is_empty() {
                break;
            }
        }
        assert!(wanted.is_empty(), "{group:?}: no seed violates {wanted:?}");
    }
}

#[test]
fn a_seed_with_storage_faults_is_the_same_run_every_time() {
    for seed in 1..=4 {
        assert_eq!(run(seed, None, true).trace, run(seed, None, true).trace);
    }
}
