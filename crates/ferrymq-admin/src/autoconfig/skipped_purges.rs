//! Finds the messages that a startup script would expose, because it keeps them where it was written to purge them.

use std::collections::BTreeSet;

use ferrymq_cluster::queue_managers::LocalQueueManager;
use ferrymq_engine::Failure;
use ferrymq_mqsc::{Statement, parse};
use ferrymq_objects::QueueManager;
use ferrymq_runtime::engine_thread::handle::unexpected;
use ferrymq_scripts::{needed_purge, purged_queue};

use super::moves::filled_queues;

/// Why the commands must not run without the purges at the skipped positions, if they would then expose messages.
pub(super) async fn exposure(
    objects: &QueueManager,
    local: Option<&LocalQueueManager>,
    commands: &[String],
    is_skipped: impl Fn(usize) -> bool,
) -> Result<Option<String>, Failure> {
    let numbered = commands.iter().enumerate();
    let script = Vec::from_iter(
        numbered.filter_map(|(position, it)| Some((parse(it).ok()?, is_skipped(position)))),
    );
    if !script
        .iter()
        .any(|(it, is_skipped)| *is_skipped && purged_queue(it).is_some())
    {
        return Ok(None);
    }
    let mut named = BTreeSet::from_iter(script.iter().filter_map(|(it, _)| purged_queue(it)));
    for (statement, _) in &script {
        if let Statement::MoveQueue { from, to, .. } = statement {
            named.insert(from.clone());
            // A target of unknown depth must not make its MOVE seem to fail.
            named.extend(local.map(|_| to.clone()));
        }
    }
    let filled = filled_queues(objects, local, named).await;
    let before = objects.clone();
    let needed = tokio::task::spawn_blocking(move || needed_purge(&before, &script, filled));
    Ok(needed.await.map_err(|_| unexpected())?.map(|queue| {
        format!("a MOVE or failover means that they cannot purge {queue}, and messages could then reach unintended readers. Check its messages, then empty it or remove the purge")
    }))
}
