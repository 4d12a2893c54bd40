//! Keeps a single copy from serving until its scripts have emptied the queues that they open first.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ferrymq_mqsc::{
    Remainder, Statement, emptied_queue, is_local, opened_queues, parse, purged_queue,
    queue_to_empty,
};
use serde::{Deserialize, Serialize};

use super::moves::{filled_queues, is_drained};
use crate::commands::CommandServer;
use crate::commands::stages::has_messages_elsewhere;
use crate::queue_managers::LocalQueueManager;

/// Saved with the progress, because the next start cannot tell that the access is new.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct OpenedQueues(BTreeMap<String, Opened>);

#[derive(Serialize, Deserialize)]
struct Opened {
    access: String,
    /// Later messages are meant for its new readers.
    was_emptied: bool,
}

impl OpenedQueues {
    /// `commands` are those that will run in place of the `written` ones. The messages of the purges at the `spared` positions are meant to stay.
    ///
    /// # Errors
    /// Why the scripts must not run.
    pub(super) async fn find(
        server: &Arc<CommandServer>,
        local: &LocalQueueManager,
        written: Vec<String>,
        commands: &[String],
        spared: BTreeSet<usize>,
    ) -> Result<Self, String> {
        let (objects, mut found) = (local.handle.objects(), Self::default());
        let mut named = BTreeSet::from_iter(written.iter().filter_map(|it| queue_to_empty(it)));
        let mut shared = named.clone();
        shared
            .retain(|it| objects.attributes.uniform_cluster().is_some() && is_local(&objects, it));
        for statement in written.iter().flat_map(|it| parse(it)) {
            if let Statement::MoveQueue { to, .. } = statement {
                named.insert(to);
            }
        }
        let filled = filled_queues(&objects, Some(local), named).await;
        let opened = tokio::task::spawn_blocking(move || {
            [(filled, Remainder::Here), (shared, Remainder::Elsewhere)].map(|(queues, location)| {
                opened_queues(&objects, &written, queues, location, |it| {
                    spared.contains(&it)
                })
            })
        });
        let [here, elsewhere] = opened.await.map_err(|error| {
            format!("their commands could not be checked ({error}). Report this")
        })?;
        // Even DELETE PURGE leaves them if their member is down or has the queue open.
        for (queue, it) in elsewhere {
            if has_messages_elsewhere(server, local, queue.clone()).await {
                return Err(format!(
                    "other members of the uniform cluster may have messages on {queue}, which would stay while {}. Start every member, and take the messages off that queue",
                    it.access
                ));
            }
        }
        for (queue, it) in here {
            let mut rest = commands.iter().skip(it.position).flat_map(|it| parse(it));
            if !rest.any(|it| emptied_queue(&it).as_ref() == Some(&queue)) {
                return Err(format!(
                    "they cannot empty {queue}, and would leave its messages while {}. MOVE them to another queue first",
                    it.access
                ));
            }
            found.0.insert(
                queue.to_string(),
                Opened {
                    access: it.access,
                    was_emptied: false,
                },
            );
        }
        Ok(found)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn add(&mut self, others: Self) {
        self.0.extend(others.0);
    }

    /// Takes each command of a finished stage, as it is written.
    pub(super) async fn note(
        &mut self,
        local: Option<&LocalQueueManager>,
        command: &str,
        has_succeeded: bool,
    ) {
        if let Ok(statement) = parse(command)
            && let Some(queue) = emptied_queue(&statement)
            && let Some(it) = self.0.get_mut(queue.as_str())
        {
            // A successful MOVE can leave locked messages.
            it.was_emptied = (has_succeeded && purged_queue(&statement).is_some())
                || is_drained(local, queue.as_str()).await;
        }
    }

    /// Describes the first queue that still has its messages.
    pub(super) async fn exposure(&self, local: Option<&LocalQueueManager>) -> Option<String> {
        for (queue, it) in &self.0 {
            if !(it.was_emptied || is_drained(local, queue).await) {
                return Some(format!(
                    "they have left messages on {queue} while {}",
                    it.access
                ));
            }
        }
        None
    }
}
