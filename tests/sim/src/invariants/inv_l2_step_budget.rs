//! L2: no step of the engine is long enough to delay other applications. The measure is the number of entries that it touches.

use super::{Check, violated};

/// About three times the largest step of the simulated workloads, which is in the uniform cluster.
const STEP_BUDGET: usize = 20_000;

pub(crate) fn check(entries: usize) -> Check {
    if entries > STEP_BUDGET {
        let what = format!("a step touched {entries} entries; the budget is {STEP_BUDGET}");
        return violated("inv_l2_step_budget", what);
    }
    Ok(())
}
