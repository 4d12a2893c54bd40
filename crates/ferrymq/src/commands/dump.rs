//! `ferrymq dump --all`: every message, for a machine to read.

use ferrymq_operations::{Message, Operations as _};

use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};
use crate::message::{Decoding, Place, document};
use crate::output::plural;

pub(crate) async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    let mut messages = connected.admin().dump(&connected.queue_manager()).await?;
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
