//! `ferrymq dump`: every message, for a machine to read.

use ferrymq_mqsc::Command;
use ferrymq_operations::{Message, Operations as _};
use ferrymq_types::QueueName;

use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};
use crate::message::{Decoding, Place, document};
use crate::output::plural;

pub(crate) async fn run(
    invocation: &mut Invocation,
    queue: Option<&QueueName>,
) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    let queue = queue.map_or("", QueueName::as_str);
    if !queue.is_empty() {
        // A misspelt name must not look like an empty queue.
        super::sugar::display(
            &connected,
            queue,
            Command::new("DISPLAY", "QLOCAL", queue),
            0,
        )
        .await?;
    }
    let mut messages = connected
        .admin()
        .dump(&connected.queue_manager(), queue)
        .await?;
    let mut written: u64 = 0;
    while let Some(found) = messages.next().await? {
        let message = Message::new(found.message.unwrap_or_default());
        let place = Place {
            queue: &found.queue,
            queue_manager: connected.queue_manager_if_said(),
            position: Some(found.position),
            held: Some(found.held),
        };
        let document = document(place, &message, Decoding::Exact);
        invocation.output.record(&document)?;
        written = written.saturating_add(1);
        invocation.done = Some(format!("{} written", plural(written, "message")));
    }
    Ok(())
}
