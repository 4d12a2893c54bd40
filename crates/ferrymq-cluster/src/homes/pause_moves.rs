//! A member's part in pausing redistribution while a move runs on the whole cluster.

use std::time::Duration;

use ferrymq_engine::{Failure, request};
use ferrymq_proto::member_v1::pause_call::Step;
use ferrymq_proto::member_v1::{Names, PauseCall};
use ferrymq_runtime::engine_thread::handle::{Connection, unexpected};
use ferrymq_types::{QueueName, Sequence};
use tokio::time::{Instant, timeout_at};

use super::{Answer, Homes};
use crate::replication::MemberCall;

/// A blocked channel must not prevent a purge, which may be its remedy.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

impl MemberCall for PauseCall {
    const KIND: &'static str = "pause-moves";
    type Reply = Names;
}

impl Answer for PauseCall {
    async fn answer(self, homes: &Homes) -> Result<Names, Failure> {
        let handle = homes.handle();
        let connection = handle.connect();
        let queues = Vec::from_iter(self.queues.iter().filter_map(|it| QueueName::new(it).ok()));
        let found = match self.step.ok_or_else(unexpected)? {
            Step::RetrySources(_) => connection.ask(request::RetrySources).await?,
            Step::UndoSources(id) => connection.ask(request::UndoSources(Some(id))).await?,
            Step::Flush(_) => return Ok(flush(&connection).await),
            Step::Pause(id) => connection.ask(request::PauseMoves(id, queues)).await?,
            Step::ArrivedAfter(last) => {
                connection
                    .ask(request::ArrivedAfter(Sequence::new(last), queues))
                    .await?
            }
        };
        Ok(names_of(&found))
    }
}

fn names_of(queues: &[QueueName]) -> Names {
    let names = queues.iter().map(ToString::to_string).collect();
    Names { names }
}

async fn flush(connection: &Connection) -> Names {
    let objects = connection.queue_manager().objects();
    let deadline = Instant::now() + FLUSH_TIMEOUT;
    let (mut members, mut flushes) = (Vec::new(), Vec::new());
    for peer in objects.uniform_peers() {
        let request = request::Flush(peer.queue_manager.clone());
        members.push(peer.queue_manager.to_string());
        flushes.push(timeout_at(deadline, connection.ask(request)));
    }
    let mut results = futures::future::join_all(flushes).await.into_iter();
    members.retain(|_| matches!(results.next(), Some(Err(_) | Ok(Err(_)))));
    Names { names: members }
}
