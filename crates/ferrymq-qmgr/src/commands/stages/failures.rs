//! Decides what the refused commands of a stage mean for the rest of the scripts.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrymq_mqsc::{Answer, Remainder, Restrictions, ScriptFailures, is_interruption};
use ferrymq_objects::QueueManager;

use super::{History, Rules, describe_missed, quoted};
use crate::queue_managers::LocalQueueManager;

/// Positions count from the first command of the stage.
pub(in crate::commands) struct StageFailures<'a> {
    commands: &'a [String],
    rules: Rules,
    before: Arc<QueueManager>,
    /// `None` once no further command may run.
    script: Option<Box<ScriptFailures>>,
    /// The position of the stage in `script`.
    start: usize,
    missed: Option<String>,
}

impl<'a> StageFailures<'a> {
    /// Without the `earlier` failures, it compares with the current definitions.
    pub(super) fn new(
        local: &LocalQueueManager,
        commands: &'a [String],
        rules: Rules,
        history: &History,
        earlier: Option<Box<ScriptFailures>>,
    ) -> Self {
        let before = local.handle.objects();
        let mut stopped = local.channels.stopped();
        stopped.retain(|it| !history.stopped.contains(&it.to_string()));
        let script = earlier.unwrap_or_else(|| {
            let restrictions = Restrictions::after(&before, commands, &history.earlier);
            Box::new(ScriptFailures::at_startup(restrictions, stopped))
        });
        Self {
            commands,
            rules,
            before,
            start: script.position_of_rest(commands.len()),
            script: Some(script),
            missed: None,
        }
    }

    pub(in crate::commands) fn note(&mut self, position: usize, refusal: &Answer) {
        let (rules, command, reason) = (self.rules, self.commands.get(position), refusal.reason);
        if is_interruption(reason) || (rules.is_fatal(reason) && rules.is_failure(command, reason))
        {
            self.script = None;
        } else if let Some(script) = self.script.as_mut().filter(|_| !rules.is_strict) {
            let is_missed = script.note(&self.before, self.start.saturating_add(position), reason);
            if is_missed && rules.must_finish {
                self.missed = command.map(|it| describe_missed(it, refusal));
                self.script = None;
            }
        }
    }

    pub(super) fn note_remainder(&mut self, position: usize, written: &str, remainder: Remainder) {
        if let Some(script) = &mut self.script {
            script.note_remainder(self.start.saturating_add(position), written, remainder);
        }
    }

    pub(super) fn stop_instead(&self, position: usize) -> Option<String> {
        self.script
            .as_ref()?
            .stop_instead(self.start.saturating_add(position))
    }

    pub(in crate::commands) const fn has_ended(&self) -> bool {
        self.script.is_none()
    }

    /// The description of a restriction that has ended the stage, and the failures for the next stage.
    pub(super) fn finish(self) -> (Option<String>, Option<Box<ScriptFailures>>) {
        (self.missed, self.script)
    }

    /// The answers to give in place of running commands. The definitions before `next` have taken effect.
    pub(in crate::commands) async fn withheld(&mut self, next: usize) -> BTreeMap<usize, Answer> {
        if let Some(mut script) = self.script.take() {
            let next = self.start.saturating_add(next);
            let update = tokio::task::spawn_blocking(move || {
                script.update(next);
                script
            });
            match update.await {
                // The withheld commands may include the restriction that has to apply.
                Ok(script) => match script
                    .refusal_for_leftovers()
                    .filter(|_| self.rules.must_finish && !self.rules.is_strict)
                {
                    Some((command, cause)) => {
                        self.missed = Some(format!(
                            "{} is refused: {cause}. Remove that command until the queue is empty",
                            quoted(command)
                        ))
                    }
                    None => self.script = Some(script),
                },
                Err(error) => {
                    self.missed = Some(format!(
                        "their commands could not be checked ({error}). Report this"
                    ))
                }
            }
        }
        let withheld = self
            .script
            .iter()
            .flat_map(|it| it.withheld().range(self.start..));
        withheld
            .map(|(position, it)| (position.saturating_sub(self.start), it.clone()))
            .collect()
    }
}
