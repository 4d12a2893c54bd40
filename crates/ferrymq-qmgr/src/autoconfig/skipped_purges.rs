//! Finds the messages that a startup script would expose, because it keeps them where it was written to purge them.

use std::collections::BTreeSet;

use ferrymq_engine::Failure;
use ferrymq_mqsc::{Rehearsal, Statement, opened_queue, parse, purged_queue};
use ferrymq_objects::QueueManager;
use ferrymq_types::QueueName;

use super::moves::is_drained;
use crate::engine_thread::handle::unexpected;
use crate::queue_managers::LocalQueueManager;

/// Why the commands must not run without the purges of the spared queues, if they would then expose messages.
pub(super) async fn exposure(
    objects: &QueueManager,
    local: Option<&LocalQueueManager>,
    commands: &[String],
    is_spared: impl Fn(&QueueName) -> bool,
) -> Result<Option<String>, Failure> {
    let (statements, mut kept) = (
        Vec::from_iter(commands.iter().flat_map(|it| parse(it))),
        Vec::new(),
    );
    for queue in BTreeSet::from_iter(statements.iter().filter_map(purged_queue)) {
        if is_spared(&queue) && !is_drained(local, queue.as_str()).await {
            kept.push(queue);
        }
    }
    if kept.is_empty() {
        return Ok(None);
    }
    let before = Rehearsal::of(objects);
    let opened = tokio::task::spawn_blocking(move || {
        let mut after = before.clone();
        let others = statements
            .iter()
            .filter(|it| purged_queue(it).is_none_or(|it| !kept.contains(&it)));
        for action in others.filter_map(Statement::action) {
            drop(after.apply(action));
        }
        opened_queue(before.queue_manager(), after.queue_manager(), kept)
    });
    Ok(opened.await.map_err(|_| unexpected())?.map(|queue| {
        format!("a MOVE or failover means that they cannot purge {queue} before it gets new readers. Check its messages, then empty it or remove the purge")
    }))
}
