//! The queues and senders of this node that are closed for a change of their definition.
//!
//! Several commands or plans can hold one object closed. It reopens when the last has released it, so that no message reaches an object
//! whose deletion is still on its way.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_engine::{Closing, request};
use ferrymq_runtime::concurrency::run_together;
use ferrymq_runtime::engine_thread::handle::{QueueManagerHandle, stopping};
use ferrymq_runtime::ids;
use ferrymq_types::{ChannelName, ObjectId, QueueManagerName, QueueName, ReasonCode};
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::time::sleep;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::fence::fence_objects;
use super::{Closable, LocalQueueManager, QueueManagers, supervisor};

/// A purge that takes longer is reported as 2055 and continues. The caller asks again, which also keeps the queue closed.
const PURGE_WAIT: Duration = Duration::from_secs(5);

/// A holder loses its objects so long after it has closed the last, in case its node has failed.
const CLOSED_MAX: Duration = Duration::from_secs(60);

/// The random number of a command or plan.
pub type Holder = u64;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Closed {
    Empty,
    Purging,
}

#[derive(Debug)]
struct Hold {
    /// With their ids, because a name can be deleted and defined again.
    objects: BTreeMap<Closable, Option<ObjectId>>,
    /// A queue manager that starts again has a new holder for its closed objects.
    ended: CancellationToken,
    _timer: DropGuard,
}

#[derive(Debug, Default)]
pub struct ClosedObjects(parking_lot::Mutex<BTreeMap<QueueManagerName, Arc<Mutex<Holds>>>>);

type Holds = BTreeMap<Holder, Hold>;

impl ClosedObjects {
    /// Each queue manager has its own lock, because that is held while its engine is busy.
    fn of(&self, handle: &QueueManagerHandle) -> Arc<Mutex<Holds>> {
        let mut all = self.0.lock();
        all.entry(handle.name().clone()).or_default().clone()
    }

    /// Reopens the object, unless another holder keeps it closed.
    pub async fn release(
        &self,
        local: &LocalQueueManager,
        holder: Holder,
        object: &Closable,
    ) -> Result<(), ReasonCode> {
        let handle = &local.handle;
        // The engine must have the request before that of a later holder.
        let mut holds = self.of(handle).lock_owned().await;
        holds.retain(|_, it| !it.objects.is_empty() && !it.ended.is_cancelled());
        let (id, connection) = (object.id(&handle.objects()), handle.connect());
        let keeps =
            |(other, it): (&Holder, &Hold)| *other != holder && it.objects.get(object) == Some(&id);
        let mut started = None;
        if !holds.iter().any(keeps) {
            match object.clone() {
                Closable::Queue(queue) => {
                    started = Some(connection.start(request::ReopenQueue { queue }).await);
                }
                Closable::Sender(channel) => local.channels.reopen_sender(&channel),
            }
        }
        // Only now: if this call is cancelled earlier, the holder's timer reopens the object.
        if let Some(own) = holds.get_mut(&holder) {
            own.objects.remove(object);
        }
        drop(holds);
        let Some((asked, answer)) = started.transpose().map_err(|it| it.reason)? else {
            return Ok(());
        };
        let reply = answer.await.map_err(|_| stopping().reason);
        asked.answered();
        reply?.map(drop).map_err(|it| it.reason)
    }

    /// Forgets the holder's objects that no longer exist, and returns the others.
    async fn remaining(&self, handle: &QueueManagerHandle, holder: Holder) -> Vec<Closable> {
        let mut holds = self.of(handle).lock_owned().await;
        holds.retain(|_, it| !it.ended.is_cancelled());
        // The holder may have closed others in a later run of the queue manager.
        let Some(own) = holds
            .get_mut(&holder)
            .filter(|_| !handle.ended().is_cancelled())
        else {
            return Vec::new();
        };
        let objects = handle.objects();
        own.objects.retain(|object, id| object.id(&objects) == *id);
        let kept = Vec::from_iter(own.objects.keys().cloned());
        if kept.is_empty() {
            holds.remove(&holder);
        }
        kept
    }
}

/// Adds an object to those of a holder, and restarts its timer. Nothing is released until the result is dropped.
async fn hold(
    queue_managers: &Arc<QueueManagers>,
    local: &LocalQueueManager,
    holder: Holder,
    object: &Closable,
) -> OwnedMutexGuard<Holds> {
    let handle = &local.handle;
    let mut holds = queue_managers
        .closed_objects()
        .of(handle)
        .lock_owned()
        .await;
    let mut objects = holds
        .remove(&holder)
        .map(|it| it.objects)
        .unwrap_or_default();
    objects.insert(object.clone(), object.id(&handle.objects()));
    let hold = Hold {
        objects,
        ended: handle.ended(),
        _timer: start_timer(queue_managers, local, holder),
    };
    holds.insert(holder, hold);
    holds
}

/// Without random bytes a command is refused later, for lack of a request id.
pub fn new_holder() -> Holder {
    ids::random().map_or(0, Holder::from_be_bytes)
}

/// Gives a holder to the senders, and to these queues, that were closed when a queue manager last ran.
pub(super) async fn adopt(
    queue_managers: &Arc<QueueManagers>,
    local: &LocalQueueManager,
    queues: Vec<QueueName>,
) -> Holder {
    let mut closed = Vec::from_iter(queues.into_iter().map(Closable::Queue));
    closed.extend(
        local
            .channels
            .closed_senders()
            .into_iter()
            .map(Closable::Sender),
    );
    let holder = new_holder();
    for object in &closed {
        drop(hold(queue_managers, local, holder, object).await);
    }
    holder
}

/// Closes an idle sender for a holder. 2102 means that it would not stay closed through a restart.
pub async fn close_sender(
    queue_managers: &Arc<QueueManagers>,
    local: &LocalQueueManager,
    holder: Holder,
    channel: &ChannelName,
) -> Result<(), ReasonCode> {
    local.channels.wait_if_stopping(channel).await;
    let object = Closable::Sender(channel.clone());
    let holds = hold(queue_managers, local, holder, &object).await;
    let mut closed = local.channels.close_sender(channel);
    drop(holds);
    if closed.is_ok() {
        closed = Box::pin(local.channels.save_closed(channel)).await;
    }
    if closed.is_err() {
        queue_managers
            .closed_objects()
            .release(local, holder, &object)
            .await?;
    }
    closed
}

/// Closes a queue for a holder, and waits for its purge up to [`PURGE_WAIT`].
pub async fn close_queue(
    queue_managers: &Arc<QueueManagers>,
    local: &LocalQueueManager,
    holder: Holder,
    (queue, closing): (&QueueName, Closing),
    who: String,
) -> Result<Closed, ReasonCode> {
    let (all, object) = (
        queue_managers.closed_objects(),
        Closable::Queue(queue.clone()),
    );
    // First, because the caller may be gone before the engine answers.
    drop(hold(queue_managers, local, holder, &object).await);
    let closed = close_in_engine(&local.handle, queue.clone(), closing, who).await;
    if closed.is_err() {
        // An earlier holder may have left meanwhile. The first failure is the one to report.
        all.release(local, holder, &object)
            .await
            .unwrap_or_default();
    }
    closed
}

async fn close_in_engine(
    handle: &QueueManagerHandle,
    queue: QueueName,
    closing: Closing,
    who: String,
) -> Result<Closed, ReasonCode> {
    let close = request::CloseQueue {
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
    local: &LocalQueueManager,
    holder: Holder,
) -> DropGuard {
    let timer = queue_managers.host().shutdown().child_token();
    let (owner, local, running) = (queue_managers.clone(), local.clone(), timer.clone());
    queue_managers.host().tasks().spawn(async move {
        let ended = local.handle.ended();
        let due = ended.run_until_cancelled(sleep(CLOSED_MAX));
        if running.run_until_cancelled(due).await.is_some() {
            Box::pin(fence_and_release(&owner, &local, holder)).await;
        }
    });
    timer.drop_guard()
}

/// Releases all objects of a holder once its command is applied or can no longer be. Returns those that still exist.
pub async fn fence_and_release(
    queue_managers: &QueueManagers,
    local: &LocalQueueManager,
    holder: Holder,
) -> Vec<Closable> {
    let (all, handle) = (queue_managers.closed_objects(), &local.handle);
    let closed = all.remaining(handle, holder).await;
    let fenced = fence_objects(queue_managers, handle, closed).await;
    let steps = fenced.iter().map(|object| async move {
        supervisor::log_reopening(handle, object, all.release(local, holder, object).await);
    });
    run_together(steps.collect()).await;
    all.remaining(handle, holder).await;
    fenced
}
