//! Keeps the messages of a startup script's `MOVE` when the script fails, is interrupted or is edited before it ends.

use std::collections::BTreeSet;

use ferrymq_mqsc::{Statement, parse, purged_queue};
use ferrymq_types::{QueueManagerName, QueueName};
use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::commands::stages::StageResult;

/// The moves that have begun since the scripts last ran to their end.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Moves {
    /// Source and target of those that found their target empty, and have not finished.
    unfinished: BTreeSet<(String, String)>,
    targets: BTreeSet<String>,
}

impl Moves {
    pub(super) fn is_empty(&self) -> bool {
        self.targets.is_empty()
    }

    /// Takes the first command of the next stage, and gives an unfinished `MOVE` its `TYPE(ADD)`.
    pub(super) fn before(&mut self, command: &mut String) {
        if let Ok(Statement::MoveQueue { from, to, add }) = parse(command)
            && (add
                || self
                    .unfinished
                    .contains(&(from.to_string(), to.to_string())))
        {
            self.targets.insert(to.to_string());
            let add = true;
            *command = Statement::MoveQueue { from, to, add }.to_string();
        }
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

    /// Drops `CLEAR` and `PURGE` for the targets of an earlier run, and for a source after its `MOVE`. That may still have messages that
    /// were refused, locked, late or on another member.
    pub(super) fn spare_queues(&self, name: &QueueManagerName, commands: &mut [String]) {
        let mut spared = BTreeSet::from_iter(self.targets.iter().flat_map(|it| QueueName::new(it)));
        for command in commands {
            let Ok(mut statement) = parse(command) else {
                continue;
            };
            if let Statement::MoveQueue { from, .. } = statement {
                spared.insert(from);
            } else if let Some(queue) = purged_queue(&statement).filter(|it| spared.contains(it)) {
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
