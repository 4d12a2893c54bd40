//! A get outside a session. Its message is removed before it is handed over, so it is put back if the caller has given up.

use ferrymq_engine::{Get, Got, Reply, Request, Source, request};
use ferrymq_objects::Authority;
use ferrymq_proto::status::CallError;
use ferrymq_runtime::engine_thread::handle::{Answering, QueueManagerHandle, stopping};
use ferrymq_types::{QueueName, ReasonCode};
use tokio_util::task::TaskTracker;
use tracing::error;

use super::{Caller, Found, ReadCall};

impl Caller {
    /// Gets a message from a named queue. It takes none, and returns `None`, once `is_late` says that an answer would miss the application.
    pub async fn get(
        &self,
        call: ReadCall<Get>,
        is_late: impl Fn() -> bool,
    ) -> Result<Option<Found>, CallError> {
        let fail = |failure| self.error(failure);
        let (get, reading) = self.get_request(call).map_err(fail)?;
        let Source::Queue(queue) = get.source.clone() else {
            return Err(fail(ReasonCode::HOBJ_ERROR.into()));
        };
        let waits = get.wait_until.is_some();
        let request = Request::Get(get);
        self.pass_gate(&request).await.map_err(fail)?;
        if is_late() {
            return Ok(None);
        }
        let (asked, answer) = self.connection.start(request).await.map_err(fail)?;
        let mut guard = RestoreOnDrop {
            tasks: self.replication.host().tasks(),
            handle: self.queue_manager(),
            queue: &queue,
            answer: None,
            got: None,
        };
        let reply = tokio::select! {
            biased;
            reply = guard.answer.insert(answer) => reply,
            why = self.until_refused(&queue, Authority::Get), if waits => return Err(fail(why)),
        };
        guard.answer = None;
        asked.answered();
        let reply = reply.unwrap_or_else(|_| Err(stopping()));
        if let Ok(Reply::Got(got)) = &reply {
            guard.got = Some(got.clone());
            // A listener may notice that its client has left only while the call is pending.
            tokio::task::yield_now().await;
            if is_late() {
                return Ok(None);
            }
            if waits {
                self.may_read(&queue, Authority::Get).map_err(fail)?;
            }
            guard.got = None;
        }
        self.found(reply, reading).map(Some)
    }

    /// Lets a running [`Self::get`] end without the answers of the other members of a uniform cluster.
    pub(crate) fn end_inquiries(&self) {
        self.connection.tell(request::EndInquiries);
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
    let request = request::Restore {
        queue: queue.clone(),
        got,
    };
    if let Err(failure) = handle.connect().ask(request).await {
        error!(
            id = "FMQ9201E", qmgr = %handle.name(), %queue, %message_id,
            "the message of a cancelled get could not be returned to its queue: {}", failure.reason
        );
    }
}
