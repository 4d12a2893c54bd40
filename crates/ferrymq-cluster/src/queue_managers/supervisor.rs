//! Starts a queue manager, and starts it again after a failure. Recovery then decides what was in doubt; the other queue managers
//! of the node go on meanwhile.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ferrymq_engine::request;
use ferrymq_runtime::engine_thread::handle::QueueManagerHandle;
use ferrymq_runtime::error::RunError;
use ferrymq_runtime::events;
use ferrymq_runtime::queue_manager::{self, Started, Takeover};
use ferrymq_types::{QueueManagerId, QueueManagerName, QueueName, ReasonCode};
use tokio::sync::oneshot;
use tracing::{error, info, warn};

use super::{Closable, LocalQueueManager, QueueManagers, closed_objects};
use crate::channels::ChannelInitiator;
use crate::presence;
use crate::statistics;

/// The pause before a restart doubles from the first to the second.
const RESTART_PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(30));

/// Resolves when the thread of a queue manager has ended.
pub type End = oneshot::Receiver<Result<(), String>>;

/// Recovers a single copy, or a replica that takes over, and lets it serve.
pub(crate) async fn start(
    queue_managers: &Arc<QueueManagers>,
    name: &QueueManagerName,
    takeover: Option<Takeover>,
) -> Result<End, RunError> {
    let (host, tasks) = (queue_managers.host(), queue_managers.host().tasks());
    let applied = host.metadata().watch().borrow().clone();
    let objects = applied.definitions.known_by(name);
    let objects = objects
        .ok_or_else(|| RunError::Metadata(format!("queue manager {name} is not defined")))?;
    let (events, received) = queue_manager::events();
    let (config, memory, clock) = (host.config().clone(), host.memory().clone(), host.clock());
    let runtime = tokio::runtime::Handle::current();
    let (at_start, node, qmgr) = (applied.clone(), host.clone(), name.clone());
    // Opening reads the whole journal: not on a thread of the runtime.
    let started = tokio::task::spawn_blocking(move || {
        let keys = node.refresh_keys();
        if let Some(why) = keys.missing() {
            return Err(RunError::Config(format!(
                "{qmgr} cannot start, because {why}"
            )));
        }
        let of_node = (&config, memory, keys.clone());
        Ok(queue_manager::start(
            objects, &applied, takeover, of_node, clock, events, runtime,
        )?)
    });
    let Started {
        handle,
        condition,
        end,
        mut closed,
    } = started.await.map_err(|e| RunError::metadata(&e))??;
    queue_managers.serve_homes(&handle, &at_start);
    super::serve_others(&handle, &at_start.definitions);
    let definitions = host.metadata().watch();
    handle.authorities().follow(definitions);
    // Unless the only node is starting, a command or plan that deletes them may still be on its way.
    let is_alone = host.metadata().nodes().len() <= 1;
    let has_failed = queue_managers.failed.borrow().contains_key(name);
    if is_alone && !has_failed && !handle.is_replicated() {
        reopen_queues(&handle, std::mem::take(&mut closed)).await;
    }
    let (triggers, triggered) = tokio::sync::mpsc::unbounded_channel();
    tasks.spawn(events::run(name.clone(), received, triggers));
    let served = queue_managers.served.subscribe();
    let channels = ChannelInitiator::start(host.clone(), handle.clone(), served)
        .await
        .map_err(|failure| RunError::Metadata(failure.reason.to_string()))?;
    tasks.spawn(channels.clone().follow(triggered));
    tasks.spawn(statistics::run(channels.clone(), handle.ended()));
    let gossip = host.gossip().clone();
    tasks.spawn(presence::exchange(gossip, handle.clone()));
    let started = LocalQueueManager {
        handle: handle.clone(),
        channels,
        condition,
    };
    let holder = closed_objects::adopt(queue_managers, &started, closed).await;
    let mut local = queue_managers.local.write();
    // It catches up with what happened during its recovery, before a client can find it.
    handle.clock_stepped();
    if host.is_removed() {
        started.channels.stop_receiving();
        handle.drain();
    }
    let (all, fenced) = (queue_managers.clone(), started.clone());
    tasks.spawn(async move {
        Box::pin(closed_objects::fence_and_release(&all, &fenced, holder)).await;
    });
    host.set_running(name, true);
    local.insert(name.clone(), started);
    queue_managers
        .failed
        .send_modify(|failed| drop(failed.remove(name)));
    Ok(end)
}

/// Starts a single copy while the node runs, unless the node is stopping.
pub async fn start_single(
    queue_managers: &Arc<QueueManagers>,
    name: &QueueManagerName,
) -> Result<End, RunError> {
    let _one_at_a_time = queue_managers.restarting.lock().await;
    if queue_managers.host().is_stopping() {
        return Err(RunError::Cancelled);
    }
    start(queue_managers, name, None).await
}

/// The deletion of these queues was begun, and their definitions are still there: it was refused, or is not decided. If one is
/// deleted after all, what it holds by then is kept and reported.
async fn reopen_queues(handle: &QueueManagerHandle, closed: Vec<QueueName>) {
    for queue in closed {
        let reopen = request::ReopenQueue {
            queue: queue.clone(),
        };
        let result = handle.connect().ask(reopen).await;
        log_reopening(
            handle,
            &Closable::Queue(queue),
            result.map(drop).map_err(|it| it.reason),
        );
    }
}

pub(super) fn log_reopening(
    handle: &QueueManagerHandle,
    object: &Closable,
    result: Result<(), ReasonCode>,
) {
    let qmgr = handle.name();
    match (object, result) {
        (Closable::Queue(queue), Ok(())) => {
            info!(id = "FMQ9045I", %qmgr, %queue, "a deletion that was interrupted left the queue in service");
        }
        // The next start reopens it.
        (Closable::Queue(_), Err(ReasonCode::STOPPING)) => {}
        (Closable::Queue(queue), Err(reason)) => {
            warn!(id = "FMQ9046W", %qmgr, %queue, "the queue stays closed: {reason}");
        }
        (Closable::Sender(channel), _) => {
            info!(id = "FMQ9045I", %qmgr, %channel, "a deletion that was interrupted left the channel in service");
        }
    }
}

/// From now on callers do not find the queue manager here.
pub(crate) fn withdraw(
    queue_managers: &QueueManagers,
    name: &QueueManagerName,
) -> Option<LocalQueueManager> {
    let local = queue_managers.local.write().remove(name);
    queue_managers.host().set_running(name, false);
    queue_managers.failed.send_modify(|_| {});
    local
}

/// How long a deleted queue manager waits for its channels to break off.
const CHANNELS_END_MAX: Duration = Duration::from_secs(5);

/// Stops a deleted queue manager if it still runs, and forgets its failure.
pub async fn stop_deleted(queue_managers: &QueueManagers, name: &QueueManagerName) {
    if let Some(local) = withdraw(queue_managers, name) {
        local.handle.quiesce();
        local.channels.quiesce();
        local.channels.break_off();
        // Otherwise the engine's end fails their requests, which they log as errors.
        let ended = queue_managers.wait_channels(std::slice::from_ref(&local));
        drop(tokio::time::timeout(CHANNELS_END_MAX, ended).await);
        local.handle.stop();
        local.handle.stopped().await;
    }
    queue_managers
        .failed
        .send_if_modified(|failed| failed.remove(name).is_some());
}

/// Keeps a single copy running until the node ends, or the queue manager gets `REPLICAS` or is deleted. Then it returns the engine,
/// if that runs.
pub(crate) async fn supervise(
    queue_managers: Arc<QueueManagers>,
    name: QueueManagerName,
    id: Option<QueueManagerId>,
    mut started: Result<End, RunError>,
) -> Option<End> {
    let host = queue_managers.host();
    let (shortest, longest) = RESTART_PAUSES;
    let mut pause = shortest;
    loop {
        let since = Instant::now();
        let cause = match started {
            Ok(mut end) => {
                let replicated =
                    host.wait_for_queue_manager(&name, |q| q.attributes.is_replicated());
                let ended = tokio::select! {
                    ended = &mut end => ended,
                    Ok(_) = replicated => return Some(end),
                    () = host.deleted(id) => return Some(end),
                };
                match ended {
                    Ok(Ok(())) => return None,
                    Ok(Err(cause)) => cause,
                    // The process aborts after a panic, unless it was built to unwind.
                    Err(_) => "its thread panicked".to_owned(),
                }
            }
            Err(RunError::Cancelled) => return None,
            Err(error) => error.to_string(),
        };
        if since.elapsed() > longest {
            pause = shortest;
        }
        error!(id = "FMQ9505E", qmgr = %name, retry_s = pause.as_secs(), "the queue manager is down and will be restarted: {cause}");
        queue_managers
            .failed
            .send_modify(|failed| drop(failed.insert(name.clone(), cause)));
        if let Some(local) = withdraw(&queue_managers, &name) {
            local.handle.ended().cancel();
            local.channels.quiesce();
            local.channels.break_off();
        }
        tokio::select! {
            () = host.cancelled() => return None,
            () = host.deleted(id) => return None,
            () = tokio::time::sleep(pause) => pause = (pause * 2).min(longest),
        }
        let _one_at_a_time = queue_managers.restarting.lock().await;
        if host.is_stopping() {
            return None;
        }
        if host.is_replicated(&name) {
            queue_managers
                .failed
                .send_modify(|failed| drop(failed.remove(&name)));
            return None;
        }
        started = start(&queue_managers, &name, None).await;
    }
}
