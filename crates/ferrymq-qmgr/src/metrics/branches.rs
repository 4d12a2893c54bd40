//! XA branches that wait for their transaction manager.

use ferrymq_engine::{Failure, request};
use ferrymq_types::Timestamp;

use super::measures::{age, gauge, number};
use super::reading::{Labels, Metric, Reading};
use crate::engine_thread::handle::Connection;

const BRANCHES: Metric = gauge(
    "xa_branches",
    "XA branches that are prepared, or that an operator has ended",
);
const AGE: Metric = gauge(
    "xa_oldest_branch_age_seconds",
    "Time since the oldest XA branch in doubt was prepared",
);

pub(super) async fn add(
    connection: &Connection,
    now: Timestamp,
    labels: &impl Fn(Labels) -> Labels,
    reading: &mut Reading,
) -> Result<(), Failure> {
    let counts = connection.ask(request::BranchCounts).await?;
    for (state, count) in [("prepared", counts.prepared), ("heuristic", counts.forced)] {
        reading.add(
            BRANCHES,
            labels(vec![("state", state.to_owned())]),
            number(count),
        );
    }
    reading.add(AGE, labels(Vec::new()), age(counts.oldest, now));
    Ok(())
}
