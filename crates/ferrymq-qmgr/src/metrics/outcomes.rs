//! The window in which a repeated put is recognised.

use ferrymq_engine::{ClientReply, ClientRequest, Failure, Reply, Request};

use super::measures::gauge;
use super::reading::{Labels, Metric, Reading};
use crate::engine_thread::handle::{Connection, unexpected};

const WINDOW: Metric = gauge(
    "outcome_window_seconds",
    "How long the put ids and unit-of-work outcomes of the busiest producer are kept",
);

pub(super) async fn add(
    connection: &Connection,
    labels: Labels,
    reading: &mut Reading,
) -> Result<(), Failure> {
    let request = Request::Client(ClientRequest::OutcomeWindow);
    let Reply::Client(ClientReply::OutcomeWindow(window)) = connection.ask(request).await? else {
        return Err(unexpected());
    };
    reading.add(WINDOW, labels, window.as_secs_f64());
    Ok(())
}
