//! Checks the startup scripts that give access to a queue before they empty it (ADR 31).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ferrymq_mqsc::{
    Remainder, Statement, early_grants, emptied_queue, ineffective_suspension, is_local, parse,
    purged_queue, queue_to_empty, resumes_access,
};
use ferrymq_types::{ChannelName, QueueManagerName};
use serde::{Deserialize, Serialize};

use super::moves::{filled_queues, is_drained};
use crate::commands::stages::has_messages_elsewhere;
use crate::commands::{CommandServer, has_other_members};
use crate::queue_managers::LocalQueueManager;

/// The queues that a single copy must empty before it serves. They are saved with the progress, because the next start cannot tell that the access is new.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct EarlyGrants(BTreeMap<String, Grant>);

#[derive(Serialize, Deserialize)]
struct Grant {
    access: String,
    /// Later messages are meant for its new readers.
    was_emptied: bool,
}

impl EarlyGrants {
    /// `commands` are those that will run in place of the `written` ones. The messages of the purges at the `spared` positions are meant to stay.
    ///
    /// # Errors
    /// Why the scripts must not run.
    pub(super) async fn find(
        server: &Arc<CommandServer>,
        name: &QueueManagerName,
        written: Vec<String>,
        commands: &[String],
        spared: BTreeSet<usize>,
    ) -> Result<Self, String> {
        let (host, local) = (server.host(), server.queue_managers().local(name));
        let (local, is_replicated, mut found) =
            (local.as_ref(), host.is_replicated(name), Self::default());
        let Some(objects) = host
            .metadata()
            .definitions()
            .queue_managers
            .get(name)
            .cloned()
        else {
            return Ok(found);
        };
        let mut named = BTreeSet::from_iter(written.iter().filter_map(|it| queue_to_empty(it)));
        let mut defined = named.clone();
        defined.retain(|it| is_local(&objects, it));
        let shared = objects
            .attributes
            .uniform_cluster()
            .map(|_| defined.clone())
            .unwrap_or_default();
        for statement in written.iter().flat_map(|it| parse(it)) {
            if let Statement::MoveQueue { to, .. } = statement {
                named.insert(to);
            }
        }
        let stopped = local.map(|it| it.channels.stopped());
        let filled = filled_queues(&objects, local, named).await;
        let is_uniform = has_other_members(server, &objects);
        let grants = tokio::task::spawn_blocking(move || {
            let is_spared = |it| !is_replicated && spared.contains(&it);
            let was_stopped =
                |it: &ChannelName| stopped.as_ref().is_none_or(|all| all.contains(it));
            let find = |queues, location, has_messages| {
                let mut grants = early_grants(&objects, &written, queues, location, is_spared);
                for (queue, it) in grants
                    .iter()
                    .filter(|_| has_messages && location == Remainder::Here)
                {
                    if let Some(cause) =
                        ineffective_suspension(&objects, &written, queue, is_replicated, is_uniform)
                    {
                        return Err(format!(
                            "{cause}, so before they take the messages off {queue}, {}. Give that access only after the queue is emptied",
                            it.access
                        ));
                    }
                }
                // A replica serves meanwhile, so a grant takes effect at once unless the scripts suspend access.
                grants.retain(|it, _| {
                    !is_replicated
                        || resumes_access(&objects, &written, it, has_messages, was_stopped)
                });
                Ok(grants)
            };
            let mut here = find(filled, Remainder::Here, true)?;
            if is_replicated {
                // An empty queue can fill while its readers are locked out.
                here.extend(find(defined, Remainder::Here, false)?);
            }
            find(shared, Remainder::Elsewhere, true).map(|it| [here, it])
        });
        let [here, elsewhere] = grants.await.map_err(|error| {
            format!("their commands could not be checked ({error}). Report this")
        })??;
        // Even DELETE PURGE leaves them if their member is down or has the queue open.
        for (queue, it) in elsewhere {
            if let Some(local) = local
                && has_messages_elsewhere(server, local, queue.clone()).await
            {
                return Err(format!(
                    "other members of the uniform cluster may have messages on {queue}, which would stay while {}. Start every member, and take the messages off that queue",
                    it.access
                ));
            }
        }
        for (queue, it) in here {
            if is_replicated {
                return Err(format!(
                    "a failure or failover could leave messages on {queue} while {}. Give that access only after the queue is emptied, or take these commands out of the scripts",
                    it.access
                ));
            }
            let mut rest = commands.iter().skip(it.position).flat_map(|it| parse(it));
            if !rest.any(|it| emptied_queue(&it).as_ref() == Some(&queue)) {
                return Err(format!(
                    "they cannot empty {queue}, and would leave its messages while {}. MOVE the messages to another queue first",
                    it.access
                ));
            }
            found.0.insert(
                queue.to_string(),
                Grant {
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
