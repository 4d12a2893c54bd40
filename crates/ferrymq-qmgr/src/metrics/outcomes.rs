//! The window in which a repeated put is recognised.

use ferrymq_engine::{Failure, request};

use super::measures::gauge;
use super::reading::{Labels, Metric, Reading};
use crate::engine_thread::handle::Connection;

const WINDOW: Metric = gauge(
    "outcome_window_seconds",
    "How long the put ids and unit-of-work outcomes of the busiest producer are kept",
);

pub(super) async fn add(
    connection: &Connection,
    labels: Labels,
    reading: &mut Reading,
) -> Result<(), Failure> {
    let window = connection.ask(request::OutcomeWindow).await?;
    reading.add(WINDOW, labels, window.as_secs_f64());
    Ok(())
}
