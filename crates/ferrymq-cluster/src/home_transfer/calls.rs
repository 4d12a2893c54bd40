//! What a move asks of the other members.

use std::time::Duration;

use ferrymq_engine::{Failure, request};
use ferrymq_objects::Usage;
use ferrymq_proto::member_v1::{Flush, Prepare};
use ferrymq_runtime::engine_thread::handle::unexpected;
use ferrymq_types::QueueName;

use crate::homes::{Answer, Homes};
use crate::replication::MemberCall;

/// The uses of the queues that a member creates for failed messages, by their numbers on the wire.
const USAGES: [(u32, Usage); 4] = [
    (1, Usage::Backout),
    (2, Usage::DeadLetter),
    (3, Usage::Expiry),
    (4, Usage::Poison),
];

impl MemberCall for Flush {
    const KIND: &'static str = "flush";
    /// Puts wait meanwhile.
    const TIMEOUT: Duration = Duration::from_secs(5);
    type Reply = ();
}

impl Answer for Flush {
    async fn answer(self, homes: &Homes) -> Result<(), Failure> {
        homes.handle().connect().ask(request::FlushPaused).await
    }
}

impl MemberCall for Prepare {
    const KIND: &'static str = "prepare-move";
    type Reply = ();
}

/// `None` unless the queue is for failed messages.
pub fn prepare_queue(name: &QueueName, usage: Usage) -> Option<Prepare> {
    let (usage, _) = USAGES.into_iter().find(|it| it.1 == usage)?;
    Some(Prepare {
        queue: name.to_string(),
        usage,
    })
}

impl Answer for Prepare {
    async fn answer(self, homes: &Homes) -> Result<(), Failure> {
        let handle = homes.handle();
        let Some((_, usage)) = USAGES.into_iter().find(|it| it.0 == self.usage) else {
            return Ok(());
        };
        let name = QueueName::new(&self.queue).map_err(|_| unexpected())?;
        let request = request::ProvideQueue(name, usage);
        handle.connect().ask(request).await
    }
}
