//! What a move asks of the other members.

use std::time::Duration;

use ferrymq_engine::{Failure, request};
use ferrymq_objects::Usage;
use ferrymq_types::QueueName;

use crate::engine_thread::handle::{QueueManagerHandle, unexpected};
use crate::replication::MemberCall;

/// The uses of the queues that a member creates for failed messages, by their numbers on the wire.
const USAGES: [(u32, Usage); 4] = [
    (1, Usage::Backout),
    (2, Usage::DeadLetter),
    (3, Usage::Expiry),
    (4, Usage::Poison),
];

/// Ends the work on the paused names, and delivers what is on its way to other members.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Flush {}

impl MemberCall for Flush {
    const KIND: &'static str = "flush";
    /// Puts wait meanwhile.
    const TIMEOUT: Duration = Duration::from_secs(5);
    type Reply = ();
}

impl Flush {
    pub(crate) async fn answer(self, handle: &QueueManagerHandle) -> Result<(), Failure> {
        handle.connect().ask(request::FlushPaused).await
    }
}

/// Makes a member ready to receive messages, and creates the queue for failed ones if one is named.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Prepare {
    #[prost(string, tag = "1")]
    queue: String,
    #[prost(uint32, tag = "2")]
    usage: u32,
}

impl MemberCall for Prepare {
    const KIND: &'static str = "prepare-move";
    type Reply = ();
}

impl Prepare {
    /// `None` unless the queue is for failed messages.
    pub(crate) fn of_queue(name: &QueueName, usage: Usage) -> Option<Self> {
        let (usage, _) = USAGES.into_iter().find(|it| it.1 == usage)?;
        Some(Self {
            queue: name.to_string(),
            usage,
        })
    }

    pub(crate) async fn answer(self, handle: &QueueManagerHandle) -> Result<(), Failure> {
        let Some((_, usage)) = USAGES.into_iter().find(|it| it.0 == self.usage) else {
            return Ok(());
        };
        let name = QueueName::new(&self.queue).map_err(|_| unexpected())?;
        let request = request::ProvideQueue(name, usage);
        handle.connect().ask(request).await
    }
}
