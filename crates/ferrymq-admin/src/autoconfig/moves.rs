//! Keeps a startup script from discarding messages after an unfinished `MOVE`.

use std::collections::BTreeSet;

use ferrymq_cluster::queue_managers::LocalQueueManager;
use ferrymq_mqsc::{Statement, parse};
use ferrymq_objects::{DeleteKind, QueueManager};
use ferrymq_runtime::host::Host;
use ferrymq_scripts::{Rehearsal, is_local, purged_queue};
use ferrymq_types::{QueueManagerName, QueueName, ReasonCode};
use serde::{Deserialize, Serialize};
use tracing::{info, warn};

use crate::commands::stages::StageResult;
use crate::commands::{SUBSCRIPTION, depth};

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Moves {
    /// Source and target of those that have begun and not succeeded.
    unfinished: BTreeSet<(String, String)>,
    /// Of those that have begun since the scripts last ran to their end.
    targets: BTreeSet<String>,
    /// Those of these targets that were no local queue. Their route may have changed since, so their messages can be on any queue.
    #[serde(default)]
    indirect: BTreeSet<String>,
}

impl Moves {
    pub(super) fn is_empty(&self) -> bool {
        self.unfinished.is_empty() && self.targets.is_empty()
    }

    /// The command, with `TYPE(ADD)` if it is an unfinished `MOVE`.
    pub(super) fn continued(&self, command: &str) -> String {
        if let Ok(Statement::MoveQueue { from, to, .. }) = parse(command)
            && self
                .unfinished
                .contains(&(from.to_string(), to.to_string()))
        {
            return Statement::MoveQueue {
                from,
                to,
                add: true,
            }
            .to_string();
        }
        command.to_owned()
    }

    /// Takes the first command of the next stage, and gives an unfinished `MOVE` its `TYPE(ADD)`. Returns the source if it moves messages.
    pub(super) fn before(
        &mut self,
        host: &Host,
        name: &QueueManagerName,
        command: &mut String,
    ) -> Option<String> {
        *command = self.continued(command);
        let Ok(Statement::MoveQueue { from, to, add }) = parse(command) else {
            return None;
        };
        let queues = (from.to_string(), to.to_string());
        add.then(|| {
            let definitions = host.metadata().definitions();
            if !definitions
                .queue_managers
                .get(name)
                .is_some_and(|it| is_local(it, &to))
            {
                self.indirect.insert(to.to_string());
            }
            self.unfinished.insert(queues.clone());
            self.targets.insert(queues.1);
            queues.0
        })
    }

    pub(super) fn after(&mut self, command: &str, stage: &StageResult) {
        let Ok(Statement::MoveQueue { from, to, .. }) = parse(command) else {
            return;
        };
        let queues = (from.to_string(), to.to_string());
        if stage.length == 0 {
            self.unfinished.insert(queues);
        } else if !stage.refusals.contains_key(&0) {
            self.unfinished.remove(&queues);
        }
    }

    /// Once the scripts have run to their end, only a move whose source may still have messages is remembered.
    pub(super) async fn forget_finished(&mut self, local: Option<LocalQueueManager>) {
        self.targets.clear();
        for queues in self.unfinished.clone() {
            if is_drained(local.as_ref(), &queues.0).await {
                self.unfinished.remove(&queues);
            }
        }
        self.indirect
            .retain(|it| self.unfinished.iter().any(|(_, to)| to == it));
    }

    /// The positions of the purges that are `written`, but not among the `commands`, and whose messages no begun `MOVE` of these scripts accounts for.
    pub(super) fn spared_on_suspicion(
        &self,
        written: &[String],
        commands: &[String],
        next: usize,
    ) -> BTreeSet<usize> {
        let (remembered, mut accounted) = (self.remembered(), BTreeSet::new());
        for (position, command) in written.iter().enumerate() {
            let Ok(Statement::MoveQueue { from, to, .. }) = parse(command) else {
                continue;
            };
            if position < next || self.unfinished.iter().any(|(it, _)| it == from.as_str()) {
                accounted.insert(from);
            }
            accounted.extend(remembered.contains(&to).then_some(to));
        }
        let pairs = written.iter().zip(commands).enumerate();
        let spared = pairs.filter(|(_, (old, new))| {
            old != new
                && parse(old)
                    .ok()
                    .and_then(|it| purged_queue(&it))
                    .is_some_and(|it| !accounted.contains(&it))
        });
        spared.map(|(position, _)| position).collect()
    }

    fn remembered(&self) -> BTreeSet<QueueName> {
        let names = self
            .unfinished
            .iter()
            .flat_map(|(from, to)| [from, to])
            .chain(&self.targets);
        names.flat_map(|it| QueueName::new(it)).collect()
    }

    /// From position `next` on, drops `CLEAR` and `PURGE` for the remembered queues, and for a source after its `MOVE`. That may still
    /// have messages that were refused, locked, late or on another member.
    pub(super) fn spare_queues(
        &self,
        host: &Host,
        name: &QueueManagerName,
        commands: &mut [String],
        next: usize,
    ) {
        let mut spared = self.remembered();
        let mut spares_all = !self.indirect.is_empty();
        // Another node may have begun any of the moves.
        if host.is_replicated(name) {
            let definitions = host.metadata().definitions();
            match definitions
                .queue_managers
                .get(name)
                .and_then(|it| queues_of_moves(it, commands))
            {
                Some(queues) => spared.extend(queues),
                None => spares_all = true,
            }
        }
        for (position, command) in commands.iter_mut().enumerate() {
            match parse(command) {
                Ok(Statement::MoveQueue { from, .. }) => spared.extend([from]),
                Ok(it)
                    if position >= next
                        && purged_queue(&it)
                            .is_some_and(|it| spares_all || spared.contains(&it)) =>
                {
                    keep_messages(name, command, "the queue may hold the messages of a MOVE");
                }
                Ok(_) | Err(_) => {}
            }
        }
    }
}

/// The source and target of each `MOVE`. `None` if one may reach other queues.
fn queues_of_moves(objects: &QueueManager, commands: &[String]) -> Option<BTreeSet<QueueName>> {
    let (mut state, mut pending, mut found) = (Rehearsal::of(objects), Vec::new(), BTreeSet::new());
    for statement in commands.iter().flat_map(|it| parse(it)) {
        pending.extend(statement.action());
        if let Statement::MoveQueue { from, to, add } = statement {
            for action in pending.drain(..) {
                drop(state.apply(action));
            }
            if add && !is_local(state.queue_manager(), &to) {
                return None;
            }
            found.extend([from, to]);
        }
    }
    Some(found)
}

/// Those of the `named` queues that may have messages.
pub(super) async fn filled_queues(
    objects: &QueueManager,
    local: Option<&LocalQueueManager>,
    named: BTreeSet<QueueName>,
) -> BTreeSet<QueueName> {
    let mut filled = BTreeSet::new();
    for queue in named {
        let may_be_dynamic = local.is_some() && !objects.queues.contains_key(&queue);
        if (is_local(objects, &queue) || may_be_dynamic) && !is_drained(local, queue.as_str()).await
        {
            filled.insert(queue);
        }
    }
    filled
}

/// Whether a queue is known to be empty or gone.
pub(super) async fn is_drained(local: Option<&LocalQueueManager>, queue: &str) -> bool {
    let (Some(local), Ok(queue)) = (local, QueueName::new(queue)) else {
        return false;
    };
    matches!(
        depth(local, &queue).await.map_err(|it| it.reason),
        Ok(0) | Err(ReasonCode::UNKNOWN_OBJECT_NAME)
    )
}

/// Takes `PURGE` from a `DELETE`, and skips any other command that can discard or repeat messages.
pub(super) fn keep_messages(name: &QueueManagerName, command: &mut String, cause: &str) {
    let Ok(mut statement) = parse(command) else {
        return;
    };
    match &mut statement {
        Statement::Delete { purge, .. } if *purge => {
            *purge = false;
            *command = statement.to_string();
            info!(id = "FMQ9110I", qmgr = %name, "a startup script's {command} runs without PURGE, because {cause}");
        }
        Statement::Delete {
            kind: DeleteKind::Kind(SUBSCRIPTION),
            ..
        }
        | Statement::ClearQueue { .. }
        | Statement::ClearTopic { .. }
        | Statement::ResetChannel { .. }
        | Statement::ResolveChannel { .. } => skip(name, command, cause),
        _ => {}
    }
}

pub(super) fn skip(name: &QueueManagerName, command: &mut String, cause: &str) {
    warn!(id = "FMQ9109W", qmgr = %name, "a startup script's {command} is skipped, because {cause}");
    omit(command);
}

/// The other commands keep their positions.
pub(super) fn omit(command: &mut String) {
    *command = Statement::PingQueueManager.to_string();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn regression_a_move_may_reach_any_queue_unless_its_target_is_local() {
        for (first, expected) in [
            (
                "DEFINE QLOCAL(B)",
                Some(["A", "B"].map(|it| it.parse().unwrap()).into()),
            ),
            ("DEFINE QALIAS(B) TARGET(C)", None),
            ("DEFINE QREMOTE(B) RNAME(C) RQMNAME(QM9)", None),
            ("PING QMGR", None),
        ] {
            let script = [
                first,
                "MOVE QLOCAL(A) TOQLOCAL(B) TYPE(ADD)",
                "DELETE QLOCAL(B)",
            ]
            .map(str::to_owned);
            assert_eq!(
                queues_of_moves(Rehearsal::new().queue_manager(), &script),
                expected,
                "{first}"
            );
        }
    }
}
