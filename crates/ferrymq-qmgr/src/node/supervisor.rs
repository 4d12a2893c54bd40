//! Starts a queue manager, and starts it again after a failure. Recovery then decides what was in doubt; the other queue managers
//! of the node go on meanwhile.

use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use ferrymq_engine::Request;
use ferrymq_types::{QueueManagerName, QueueName};
use tokio::sync::oneshot;
use tracing::{error, info, warn};

use super::{LocalQueueManager, Node};
use crate::channels::{ChannelInitiator, Dialer};
use crate::handle::QueueManagerHandle;
use crate::queue_manager::{self, Started};
use crate::run::RunError;
use crate::{events, statistics};

/// The pause before a restart doubles from the first to the second.
const RESTART_PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(30));

/// Resolves when the thread of a queue manager has ended.
pub(super) type End = oneshot::Receiver<Result<(), String>>;

/// Opens the store of a queue manager and lets it serve.
pub(super) async fn start(node: &Arc<Node>, name: &QueueManagerName) -> Result<End, RunError> {
    let definitions = node.metadata.definitions();
    let objects = definitions.known_by(name);
    let objects = objects
        .ok_or_else(|| RunError::Metadata(format!("queue manager {name} is not defined")))?;
    let (events, received) = queue_manager::events();
    let (config, clock) = (node.config.clone(), node.clock);
    let runtime = tokio::runtime::Handle::current();
    // Opening reads the whole journal: not on a thread of the runtime.
    let started = tokio::task::spawn_blocking(move || {
        queue_manager::start(
            objects,
            definitions.next_object_id,
            &config,
            clock,
            events,
            runtime,
        )
    });
    let Started {
        handle,
        condition,
        end,
        closed,
    } = started.await.map_err(|e| RunError::metadata(&e))??;
    reopen_queues(&handle, closed).await;
    let (triggers, triggered) = tokio::sync::mpsc::unbounded_channel();
    node.tasks
        .spawn(events::run(name.clone(), received, triggers));
    let dialer = Dialer {
        connections: node.connections.clone(),
        handle: handle.clone(),
    };
    let channels = ChannelInitiator::start(handle.clone(), dialer, node.tasks.clone())
        .await
        .map_err(|failure| RunError::Metadata(failure.reason.to_string()))?;
    node.tasks.spawn(channels.clone().follow(triggered));
    node.tasks
        .spawn(statistics::run(channels.clone(), handle.ended()));
    let mut local = node.local.write().unwrap_or_else(PoisonError::into_inner);
    // It catches up with what happened during its recovery, before a client can find it.
    handle.clock_stepped();
    if node.is_removed() {
        channels.stop_receiving();
        handle.drain();
    }
    local.insert(
        name.clone(),
        LocalQueueManager {
            handle,
            channels,
            condition,
        },
    );
    node.failed.send_modify(|failed| drop(failed.remove(name)));
    Ok(end)
}

/// The deletion of these queues was begun, and their definitions are still there: it was refused, or is not decided. If one is
/// deleted after all, what it holds by then is kept and reported.
async fn reopen_queues(handle: &QueueManagerHandle, closed: Vec<QueueName>) {
    let qmgr = handle.name();
    for queue in closed {
        let reopen = Request::ReopenQueue {
            queue: queue.clone(),
        };
        match handle.connect().ask(reopen).await {
            Ok(_) => {
                info!(id = "FMQ9045I", %qmgr, %queue, "a deletion that was interrupted left the queue in service")
            }
            Err(failure) => {
                warn!(id = "FMQ9046W", %qmgr, %queue, "the queue stays closed: {}", failure.reason)
            }
        }
    }
}

/// Keeps a queue manager running until the node ends.
pub(super) async fn supervise(
    node: Arc<Node>,
    name: QueueManagerName,
    mut started: Result<End, RunError>,
) {
    let (shortest, longest) = RESTART_PAUSES;
    let mut pause = shortest;
    loop {
        let since = Instant::now();
        let cause = match started {
            Ok(end) => match end.await {
                Ok(Ok(())) => return,
                Ok(Err(cause)) => cause,
                // The process aborts after a panic, unless it was built to unwind.
                Err(_) => "its thread panicked".to_owned(),
            },
            Err(error) => error.to_string(),
        };
        if since.elapsed() > longest {
            pause = shortest;
        }
        error!(id = "FMQ9505E", qmgr = %name, retry_s = pause.as_secs(), "the queue manager is down and will be restarted: {cause}");
        node.failed
            .send_modify(|failed| drop(failed.insert(name.clone(), cause)));
        let local = node
            .local
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .remove(&name);
        if let Some(local) = local {
            local.handle.ended().cancel();
            local.channels.quiesce();
            local.channels.break_off();
        }
        tokio::select! {
            () = node.cancelled() => return,
            () = tokio::time::sleep(pause) => pause = (pause * 2).min(longest),
        }
        let _one_at_a_time = node.restarting.lock().await;
        if node.shutdown.is_cancelled() {
            return;
        }
        started = start(&node, &name).await;
    }
}
