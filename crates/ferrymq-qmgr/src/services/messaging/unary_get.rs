//! The unary `Get`. Its message is removed before the response leaves, so the response must not miss the caller.

use std::time::{Duration, Instant};

use ferrymq_engine::{ClientRequest, Got, Reply, Request, Source};
use ferrymq_proto::v1;
use ferrymq_types::QueueName;
use tokio_util::task::TaskTracker;
use tonic::Status;
use tonic::metadata::MetadataMap;
use tracing::error;

use super::{Caller, queue_name, validation};
use crate::engine_thread::handle::{Answering, QueueManagerHandle, stopping};
use crate::services::status;

/// With a shorter deadline no message is taken.
const DEADLINE_MIN: Duration = Duration::from_millis(20);

/// The end of a deadline that is kept for the network in both directions, unless that is more than half of it.
const TRANSIT_RESERVE: Duration = Duration::from_millis(250);

/// The time before that which is kept for the disk, unless that is more than half of the rest.
const SYNC_RESERVE: Duration = Duration::from_millis(100);

/// The deadline of a call. The caller's clock started before the request arrived.
#[derive(Debug, Clone, Copy)]
pub(super) struct Deadline {
    arrived: Instant,
    timeout: Duration,
}

impl Deadline {
    /// Reads `grpc-timeout`.
    pub(super) fn of(metadata: &MetadataMap) -> Option<Self> {
        let text = metadata.get("grpc-timeout")?.to_str().ok()?;
        let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
        let n: u64 = digits.parse().ok()?;
        let timeout = match unit {
            "H" => Duration::from_secs(n.checked_mul(3600)?),
            "M" => Duration::from_secs(n.checked_mul(60)?),
            "S" => Duration::from_secs(n),
            "m" => Duration::from_millis(n),
            "u" => Duration::from_micros(n),
            "n" => Duration::from_nanos(n),
            _ => return None,
        };

        Some(Self {
            arrived: Instant::now(),
            timeout,
        })
    }

    /// The time after arrival within which a response still reaches the caller.
    fn respond_within(self) -> Duration {
        self.timeout - TRANSIT_RESERVE.min(self.timeout / 2)
    }

    fn wait_max(self) -> Duration {
        self.respond_within() - SYNC_RESERVE.min(self.respond_within() / 2)
    }

    fn is_too_close(self) -> bool {
        self.timeout < DEADLINE_MIN || self.arrived.elapsed() > self.respond_within()
    }
}

fn too_late(queue: &QueueName) -> Status {
    Status::deadline_exceeded(format!(
        "the deadline leaves too little time to deliver a message; {queue} keeps its messages"
    ))
}

pub(super) async fn get(
    tasks: &TaskTracker,
    caller: &Caller,
    request: &v1::GetRequest,
    deadline: Option<Deadline>,
) -> Result<v1::GetResponse, Status> {
    let handle = caller.connection.queue_manager();
    let fail = |failure| *status(failure, handle.name());
    validation::get(request, handle.name()).map_err(|e| e.to_status())?;
    let queue = queue_name(&request.queue).map_err(fail)?;
    let wait_max = deadline.map(|d| d.wait_max().saturating_sub(d.arrived.elapsed()));
    let get = caller
        .get(request, Source::Queue(queue.clone()), None, wait_max)
        .map_err(fail)?;
    if deadline.is_some_and(Deadline::is_too_close) {
        return Err(too_late(&queue));
    }
    let (asked, answer) = caller
        .connection
        .start(Request::Get(get))
        .await
        .map_err(fail)?;
    let mut guard = RestoreOnDrop {
        tasks,
        handle,
        queue: &queue,
        answer: None,
        got: None,
    };
    let reply = guard
        .answer
        .insert(answer)
        .await
        .unwrap_or_else(|_| Err(stopping()));
    guard.answer = None;
    asked.answered();
    let reply = match reply {
        Ok(Reply::Got(got)) => Ok(Reply::Got(guard.unless_reset(got).await)),
        other => other,
    };
    match reply {
        Ok(Reply::Got(got)) if deadline.is_some_and(Deadline::is_too_close) => {
            tasks.spawn(restore(handle.clone(), queue.clone(), got));
            Err(too_late(&queue))
        }
        reply => {
            let reading = caller.reading(request.convert, request.length_max, false);
            caller.got(reply, reading).map_err(|e| e.to_status())
        }
    }
}

/// Returns the message to its queue if the call is dropped while the removal is being synced.
struct RestoreOnDrop<'a> {
    tasks: &'a TaskTracker,
    handle: &'a QueueManagerHandle,
    queue: &'a QueueName,
    answer: Option<Answering>,
    got: Option<Got>,
}

impl RestoreOnDrop<'_> {
    /// hyper looks for a stream reset only while the handler is pending, so yield once before the message is handed over.
    async fn unless_reset(&mut self, got: Got) -> Got {
        self.got = Some(got);
        tokio::task::yield_now().await;
        self.got.take().expect("it was stored above")
    }
}

impl Drop for RestoreOnDrop<'_> {
    fn drop(&mut self) {
        if let Some(got) = self.got.take() {
            self.tasks
                .spawn(restore(self.handle.clone(), self.queue.clone(), got));
        }
        let Some(answer) = self.answer.take() else {
            return;
        };
        let (handle, queue) = (self.handle.clone(), self.queue.clone());
        // A get that still waits is cancelled with the call, which answers it too.
        self.tasks.spawn(async move {
            if let Ok(Ok(Reply::Got(got))) = answer.await {
                restore(handle, queue, got).await;
            }
        });
    }
}

async fn restore(handle: QueueManagerHandle, queue: QueueName, got: Got) {
    let message_id = got.message.descriptor.message_id;
    let request = ClientRequest::Restore {
        queue: queue.clone(),
        got,
    };
    if let Err(failure) = handle.connect().ask(Request::Client(request)).await {
        error!(
            id = "FMQ9201E", qmgr = %handle.name(), %queue, %message_id,
            "the message of a cancelled get could not be returned to its queue: {}", failure.reason
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_ends_well_before_a_deadline_of_any_unit() {
        for (text, expected) in [
            ("1S", Some(650)),
            ("1M", Some(59_650)),
            ("48m", Some(12)),
            ("0n", Some(0)),
            ("x", None),
            ("99999999999999999999S", None),
            ("9999999999999999999H", None),
        ] {
            let mut metadata = MetadataMap::new();
            metadata.insert("grpc-timeout", text.parse().unwrap());
            let wait = Deadline::of(&metadata).map(|d| d.wait_max().as_millis());
            assert_eq!(wait, expected, "{text}");
        }
    }
}
