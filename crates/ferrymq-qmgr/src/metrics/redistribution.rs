//! Messages that moved to other members of a uniform cluster.

use ferrymq_engine::{Failure, request};

use super::measures::{counter, number};
use super::reading::{Labels, Metric, Reading};
use crate::engine_thread::handle::Connection;

const SENT: Metric = counter(
    "queue_redistributed",
    "Messages that left the queue for another member of the uniform cluster",
);
const RECALLED: Metric = counter(
    "queue_recalled",
    "Redistributed messages that came back unsent because the member could not be reached",
);

/// Only queues from which messages have moved have these metrics, and at most `queues_max` of them.
pub(super) async fn add(
    connection: &Connection,
    queues_max: usize,
    is_wanted: &impl Fn(&str) -> bool,
    labels: &impl Fn(Labels) -> Labels,
    reading: &mut Reading,
) -> Result<(), Failure> {
    let queues = connection.ask(request::MoveCounts).await?;
    let wanted = queues.iter().filter(|(name, _)| is_wanted(name.as_str()));
    for (name, counts) in wanted.take(queues_max) {
        for (metric, count) in [(SENT, counts.sent), (RECALLED, counts.recalled)] {
            let labels = labels(vec![("queue", name.to_string())]);
            reading.add(metric, labels, number(count));
        }
    }
    Ok(())
}
