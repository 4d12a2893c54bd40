//! The net holds: every fault that is planted in the driver is found by the invariants that it breaks.

use ferrymq_sim::sim::Fault;

use crate::sim::support::run_seeds;

/// In so many seeds each must be found. Another invariant may be first in some of them.
const SEEDS: u64 = 1_000;

#[test]
fn planted_faults_are_found() {
    let mut missed = Vec::new();
    for fault in Fault::ALL {
        let mut wanted = fault.breaks().to_vec();
        let mut first = 1;
        while !wanted.is_empty() {
            let (_, found) = run_seeds(first, SEEDS + 1 - first, Some(fault));
            let Some((seed, violation)) = found.and_then(|o| Some((o.seed, o.violation?))) else {
                missed.push((fault, wanted));
                break;
            };
            if wanted.contains(&violation.id) {
                println!("{fault:?} is found by seed {seed}: {violation}");
                wanted.retain(|id| *id != violation.id);
            }
            first = seed + 1;
        }
    }
    assert!(missed.is_empty(), "not found in {SEEDS} seeds: {missed:?}");
}
