//! Decides what the refused commands of a stage mean for the rest of the scripts.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrymq_mqsc::{Answer, Restrictions, ScriptFailures, is_interruption};
use ferrymq_objects::QueueManager;

use super::{History, Rules, describe_missed};
use crate::queue_managers::LocalQueueManager;

/// Positions count from the first command of the stage.
pub(in crate::commands) struct StageFailures<'a> {
    commands: &'a [String],
    rules: Rules,
    before: Arc<QueueManager>,
    /// `None` once no further command may run.
    script: Option<Box<ScriptFailures>>,
    missed: Option<String>,
}

impl<'a> StageFailures<'a> {
    pub(super) fn new(
        local: &LocalQueueManager,
        commands: &'a [String],
        rules: Rules,
        history: &History,
    ) -> Self {
        let before = local.handle.objects();
        let stopped = before.channels.keys().filter(|it| {
            local.channels.is_stopped(it) && !history.stopped.contains(&it.to_string())
        });
        let script = ScriptFailures::new(
            Restrictions::after_moves(&before, commands, &history.moves),
            stopped.cloned().collect(),
        );
        Self {
            commands,
            rules,
            before,
            script: Some(Box::new(script)),
            missed: None,
        }
    }

    pub(in crate::commands) fn note(&mut self, position: usize, refusal: &Answer) {
        let (rules, command, reason) = (self.rules, self.commands.get(position), refusal.reason);
        if is_interruption(reason) || (rules.is_fatal(reason) && rules.is_failure(command, reason))
        {
            self.script = None;
        } else if let Some(script) = self.script.as_mut().filter(|_| !rules.is_strict) {
            let is_missed = script.note(&self.before, position, reason);
            if is_missed && rules.must_finish {
                self.missed = command.map(|it| describe_missed(it, refusal));
                self.script = None;
            }
        }
    }

    pub(in crate::commands) const fn has_ended(&self) -> bool {
        self.script.is_none()
    }

    /// Describes the restriction that has ended the stage.
    pub(super) fn missed(self) -> Option<String> {
        self.missed
    }

    /// The answers to give in place of running commands. The definitions before `next` have taken effect.
    pub(in crate::commands) async fn withheld(&mut self, next: usize) -> BTreeMap<usize, Answer> {
        if let Some(mut script) = self.script.take() {
            let update = tokio::task::spawn_blocking(move || {
                script.update(next);
                script
            });
            match update.await {
                Ok(script) => self.script = Some(script),
                Err(error) => {
                    self.missed = Some(format!(
                        "their commands could not be checked ({error}). Report this"
                    ))
                }
            }
        }
        self.script
            .as_ref()
            .map(|it| it.withheld().clone())
            .unwrap_or_default()
    }
}
