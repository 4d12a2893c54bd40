//! The metric of transmission queues whose messages no channel is sending.

use ferrymq_mqsc::Diagnosis;

use super::measures::gauge;
use super::reading::{Labels, Metric, Reading};

const HELD: Metric = gauge(
    "transmission_held",
    "1 while no channel is sending the messages of a transmission queue",
);

pub(super) fn add(
    diagnosis: &Diagnosis,
    is_wanted: &impl Fn(&str) -> bool,
    labels: &impl Fn(Labels) -> Labels,
    reading: &mut Reading,
) {
    for (queue, hold) in &diagnosis.queues {
        let channel = hold.channel.as_ref().map(ToString::to_string);
        // A configured filter often excludes `SYSTEM.*`, and with it the transmission queues of all cluster senders.
        let shows_queue = is_wanted(queue.as_str())
            || (channel.is_some() && queue.as_str().starts_with("SYSTEM."));
        if shows_queue && channel.as_deref().is_none_or(is_wanted) {
            let message_id = hold.message_id.map(|id| id.to_string());
            let of = vec![
                ("queue", queue.to_string()),
                ("channel", channel.unwrap_or_default()),
                ("cause", hold.cause.word().to_owned()),
                ("message_id", message_id.unwrap_or_default()),
            ];
            reading.add(HELD, labels(of), 1.0);
        }
    }
}
