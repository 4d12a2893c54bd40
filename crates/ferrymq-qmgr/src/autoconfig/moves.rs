//! Keeps the messages of a startup script's `MOVE` when the script fails, is interrupted or is edited before it ends.

use std::collections::BTreeSet;

use ferrymq_mqsc::{Statement, parse, purged_queue};
use ferrymq_types::{QueueManagerName, QueueName, ReasonCode};
use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::commands::depth;
use crate::commands::stages::StageResult;
use crate::queue_managers::LocalQueueManager;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Moves {
    /// Source and target of those that have begun and not succeeded.
    unfinished: BTreeSet<(String, String)>,
    /// Of those that have begun since the scripts last ran to their end.
    targets: BTreeSet<String>,
}

impl Moves {
    pub(super) fn is_empty(&self) -> bool {
        self.unfinished.is_empty() && self.targets.is_empty()
    }

    /// Takes the first command of the next stage, and gives an unfinished `MOVE` its `TYPE(ADD)`. Returns whether it moves messages.
    pub(super) fn before(&mut self, command: &mut String) -> bool {
        let Ok(Statement::MoveQueue { from, to, add }) = parse(command) else {
            return false;
        };
        let queues = (from.to_string(), to.to_string());
        let add = add || self.unfinished.contains(&queues);
        if add {
            self.unfinished.insert(queues);
            self.targets.insert(to.to_string());
            *command = Statement::MoveQueue { from, to, add }.to_string();
        }
        add
    }

    pub(super) fn after(&mut self, command: &str, stage: &StageResult) {
        let Ok(Statement::MoveQueue { from, to, .. }) = parse(command) else {
            return;
        };
        let queues = (from.to_string(), to.to_string());
        if stage.length == 0 {
            self.unfinished.insert(queues);
        } else if stage.refusals.is_empty() {
            self.unfinished.remove(&queues);
        }
    }

    /// Once the scripts have run to their end, only a move whose source may still have messages is remembered.
    pub(super) async fn forget_finished(&mut self, local: Option<LocalQueueManager>) {
        self.targets.clear();
        let Some(local) = local else { return };
        for queues in self.unfinished.clone() {
            if let Ok(source) = QueueName::new(&queues.0)
                && let Ok(0) | Err(ReasonCode::UNKNOWN_OBJECT_NAME) =
                    depth(&local, &source).await.map_err(|it| it.reason)
            {
                self.unfinished.remove(&queues);
            }
        }
    }

    /// From position `next` on, drops `CLEAR` and `PURGE` for the remembered queues, and for a source after its `MOVE`. That may still
    /// have messages that were refused, locked, late or on another member.
    pub(super) fn spare_queues(
        &self,
        name: &QueueManagerName,
        commands: &mut [String],
        next: usize,
    ) {
        let remembered = self
            .unfinished
            .iter()
            .flat_map(|(from, to)| [from, to])
            .chain(&self.targets);
        let mut spared = BTreeSet::from_iter(remembered.flat_map(|it| QueueName::new(it)));
        for (position, command) in commands.iter_mut().enumerate() {
            let Ok(mut statement) = parse(command) else {
                continue;
            };
            if let Statement::MoveQueue { from, .. } = statement {
                spared.insert(from);
            } else if let Some(queue) =
                purged_queue(&statement).filter(|it| position >= next && spared.contains(it))
            {
                if let Statement::Delete { purge, .. } = &mut statement {
                    *purge = false;
                } else {
                    warn!(id = "FMQ9109W", qmgr = %name, %queue, "a startup script's CLEAR is skipped, because the queue may hold the messages of a MOVE");
                    // The other commands keep their positions.
                    statement = Statement::PingQueueManager;
                }
                *command = statement.to_string();
            }
        }
    }
}
