//! The queues of this node that are closed for a change of their definition.
//!
//! Several commands or plans can hold one queue closed. It reopens when the last has released it, so that no message reaches a queue
//! whose deletion is still on its way.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use ferrymq_engine::{Closing, Request};
use ferrymq_types::{ObjectId, QueueManagerName, QueueName, ReasonCode};
use tokio::sync::Mutex;
use tokio::time::sleep;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::fence::fence_queues;
use super::{QueueManagers, supervisor};
use crate::concurrency::run_together;
use crate::engine_thread::handle::{QueueManagerHandle, stopping};
use crate::ids;

/// A purge that takes longer is reported as 2055 and continues. The caller asks again, which also keeps the queue closed.
const PURGE_WAIT: Duration = Duration::from_secs(5);

/// A holder loses its queues so long after it has closed the last, in case its node has failed.
const CLOSED_MAX: Duration = Duration::from_secs(60);

/// The random number of a command or plan.
pub(crate) type Holder = u64;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Closed {
    Empty,
    Purging,
}

#[derive(Debug)]
struct Hold {
    /// With their ids, because a name can be deleted and defined again.
    queues: BTreeMap<QueueName, Option<ObjectId>>,
    /// A queue manager that starts again has a new holder for its closed queues.
    ended: CancellationToken,
    _timer: DropGuard,
}

#[derive(Debug, Default)]
pub(crate) struct ClosedQueues(std::sync::Mutex<BTreeMap<QueueManagerName, Arc<Mutex<Holds>>>>);

type Holds = BTreeMap<Holder, Hold>;

fn id_of(handle: &QueueManagerHandle, queue: &QueueName) -> Option<ObjectId> {
    let objects = handle.objects();
    objects.queues.get(queue).map(|it| it.base().id)
}

impl ClosedQueues {
    /// Each queue manager has its own lock, because that is held while its engine is busy.
    fn of(&self, handle: &QueueManagerHandle) -> Arc<Mutex<Holds>> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.entry(handle.name().clone()).or_default().clone()
    }

    async fn hold(
        &self,
        handle: &QueueManagerHandle,
        holder: Holder,
        queue: &QueueName,
        timer: DropGuard,
    ) {
        let mut holds = self.of(handle).lock_owned().await;
        let mut queues = holds
            .remove(&holder)
            .map(|it| it.queues)
            .unwrap_or_default();
        queues.insert(queue.clone(), id_of(handle, queue));
        let hold = Hold {
            queues,
            ended: handle.ended(),
            _timer: timer,
        };
        holds.insert(holder, hold);
    }

    /// Reopens the queue, unless another holder keeps it closed.
    pub(crate) async fn release(
        &self,
        handle: &QueueManagerHandle,
        holder: Holder,
        queue: &QueueName,
    ) -> Result<(), ReasonCode> {
        // The engine must have the request before that of a later holder.
        let mut holds = self.of(handle).lock_owned().await;
        holds.retain(|_, it| !it.queues.is_empty() && !it.ended.is_cancelled());
        let (id, connection) = (id_of(handle, queue), handle.connect());
        let keeps =
            |(other, it): (&Holder, &Hold)| *other != holder && it.queues.get(queue) == Some(&id);
        let mut started = None;
        if !holds.iter().any(keeps) {
            let queue = queue.clone();
            started = Some(connection.start(Request::ReopenQueue { queue }).await);
        }
        // Only now: if this call is cancelled earlier, the holder's timer reopens the queue.
        if let Some(own) = holds.get_mut(&holder) {
            own.queues.remove(queue);
        }
        drop(holds);
        let Some((asked, answer)) = started.transpose().map_err(|it| it.reason)? else {
            return Ok(());
        };
        let reply = answer.await.map_err(|_| stopping().reason);
        asked.answered();
        reply?.map(drop).map_err(|it| it.reason)
    }

    /// Forgets the holder's queues that are not to be kept, and returns the others.
    async fn retain(
        &self,
        handle: &QueueManagerHandle,
        holder: Holder,
        keeps: impl Fn(&QueueName, Option<ObjectId>) -> bool,
    ) -> Vec<QueueName> {
        let mut holds = self.of(handle).lock_owned().await;
        let Some(own) = holds.get_mut(&holder) else {
            return Vec::new();
        };
        own.queues.retain(|queue, id| keeps(queue, *id));
        let kept = Vec::from_iter(own.queues.keys().cloned());
        if kept.is_empty() {
            holds.remove(&holder);
        }
        kept
    }
}

/// Without random bytes a command is refused later, for lack of a request id.
pub(crate) fn new_holder() -> Holder {
    ids::random().map_or(0, Holder::from_be_bytes)
}

/// Gives a holder to the queues that were closed when a queue manager last ran.
pub(super) async fn adopt(
    queue_managers: &Arc<QueueManagers>,
    handle: &QueueManagerHandle,
    queues: &[QueueName],
) -> Holder {
    let (all, holder) = (queue_managers.closed_queues(), new_holder());
    for queue in queues {
        let timer = start_timer(queue_managers, handle, holder);
        all.hold(handle, holder, queue, timer).await;
    }
    holder
}

/// Closes a queue for a holder, and waits for its purge up to [`PURGE_WAIT`].
pub(crate) async fn close(
    queue_managers: &Arc<QueueManagers>,
    handle: &QueueManagerHandle,
    holder: Holder,
    (queue, closing): (&QueueName, Closing),
    who: String,
) -> Result<Closed, ReasonCode> {
    // First, because the caller may be gone before the engine answers.
    let (all, timer) = (
        queue_managers.closed_queues(),
        start_timer(queue_managers, handle, holder),
    );
    all.hold(handle, holder, queue, timer).await;
    let closed = close_in_engine(handle, queue.clone(), closing, who).await;
    if closed.is_err() {
        // An earlier holder may have left meanwhile. The first failure is the one to report.
        all.release(handle, holder, queue).await.unwrap_or_default();
    }
    closed
}

async fn close_in_engine(
    handle: &QueueManagerHandle,
    queue: QueueName,
    closing: Closing,
    who: String,
) -> Result<Closed, ReasonCode> {
    let close = Request::CloseQueue {
        queue,
        closing,
        who,
    };
    let connection = handle.connect();
    let (asked, mut answer) = connection.start(close).await.map_err(|it| it.reason)?;
    let purges = matches!(closing, Closing::Deletion { purge: true });
    let long_purge = async {
        sleep(PURGE_WAIT).await;
        // A slow engine may yet refuse, and then no other member may purge.
        handle.await_earlier_jobs().await
    };
    let reply = tokio::select! {
        biased;
        reply = &mut answer => reply,
        true = long_purge, if purges => match answer.try_recv() {
            Ok(reply) => Ok(reply),
            Err(_) => return Ok(Closed::Purging),
        },
    };
    asked.answered();
    let reply = reply.map_err(|_| stopping().reason)?;
    reply.map(|_| Closed::Empty).map_err(|it| it.reason)
}

fn start_timer(
    queue_managers: &Arc<QueueManagers>,
    handle: &QueueManagerHandle,
    holder: Holder,
) -> DropGuard {
    let timer = queue_managers.host().shutdown().child_token();
    let (owner, handle, running) = (queue_managers.clone(), handle.clone(), timer.clone());
    queue_managers.host().tasks().spawn(async move {
        if running
            .run_until_cancelled(sleep(CLOSED_MAX))
            .await
            .is_some()
        {
            Box::pin(fence_and_release(&owner, &handle, holder)).await;
        }
    });
    timer.drop_guard()
}

/// Releases all queues of a holder once its command is applied or can no longer be. Returns those that still exist.
pub(crate) async fn fence_and_release(
    queue_managers: &QueueManagers,
    handle: &QueueManagerHandle,
    holder: Holder,
) -> Vec<QueueName> {
    let all = queue_managers.closed_queues();
    let exists = |queue: &_, id| !handle.ended().is_cancelled() && id_of(handle, queue) == id;
    let closed = all.retain(handle, holder, exists).await;
    let fenced = fence_queues(queue_managers, handle, closed).await;
    let steps = fenced.iter().map(|queue| async move {
        supervisor::log_reopening(handle, queue, all.release(handle, holder, queue).await);
    });
    run_together(steps.collect()).await;
    all.retain(handle, holder, exists).await;
    fenced
}
