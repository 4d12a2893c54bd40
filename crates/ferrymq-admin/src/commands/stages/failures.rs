//! Applies the rule for failures to the commands from a stage on. Positions count from the first command of the stage.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrymq_cluster::queue_managers::LocalQueueManager;
use ferrymq_mqsc::Answer;
use ferrymq_objects::QueueManager;
use ferrymq_scripts::{FailureRule, is_interruption, may_end_at};

use super::{Rules, describe_missed, is_failure};

pub(in crate::commands) struct StageFailures<'a> {
    commands: &'a [String],
    rules: Rules,
    before: Arc<QueueManager>,
    rule: FailureRule,
    /// The position of the command whose failure has set off the rule.
    failed: Option<usize>,
    /// The earlier commands of the plan are unsafe without the later ones, so the rule covers them too.
    covers_plan: bool,
    /// No further command may run.
    has_ended: bool,
    missed: Option<String>,
}

impl<'a> StageFailures<'a> {
    pub(super) fn new(local: &LocalQueueManager, commands: &'a [String], rules: Rules) -> Self {
        Self {
            commands,
            rules,
            before: local.handle.objects(),
            rule: FailureRule::default(),
            failed: None,
            covers_plan: false,
            has_ended: false,
            missed: None,
        }
    }

    /// Takes an answer. A plan finds its refusals in any order, and the first by position counts.
    pub(super) fn note(&mut self, position: usize, answer: &Answer) {
        let Some([command, later @ ..]) = self.commands.get(position..) else {
            return;
        };
        let (rules, reason) = (self.rules, answer.reason);
        self.has_ended |= is_interruption(reason)
            || (rules.is_strict && is_failure(rules, Some(command), reason));
        if self.covers_plan || self.failed.is_some_and(|it| it <= position) {
            return;
        }
        let mut rule = FailureRule::default();
        rule.note(command, reason, &answer.lines, later);
        if rule.has_failed() {
            (self.rule, self.failed) = (rule, Some(position));
            if rules.must_finish && !self.has_ended {
                (self.missed, self.has_ended) = (Some(describe_missed(command, answer)), true);
            }
        }
    }

    /// Takes the commands that a plan would refuse. If one sets off the rule, returns it and those that the rule refuses.
    pub(in crate::commands) async fn note_plan(
        &mut self,
        refused: &BTreeMap<usize, Answer>,
    ) -> BTreeMap<usize, Answer> {
        let earlier = self.failed;
        for (position, answer) in refused {
            self.note(*position, answer);
        }
        let Some(failed) = self.failed.filter(|_| !self.has_ended) else {
            return BTreeMap::new();
        };
        if self.failed != earlier {
            let (before, commands) = (self.before.clone(), self.commands.to_vec());
            let is_safe =
                tokio::task::spawn_blocking(move || may_end_at(&before, &commands, failed));
            self.covers_plan = !is_safe.await.unwrap_or(false);
        }
        let mut withheld = self.withheld();
        withheld.extend(refused.get(&failed).map(|it| (failed, it.clone())));
        withheld
    }

    /// The answer to give in place of running a command.
    pub(super) fn refusal(&self, position: usize) -> Option<Answer> {
        let failed = self.failed?;
        let is_covered = position > failed || (position < failed && self.covers_plan);
        self.rule
            .refusal(self.commands.get(position).filter(|_| is_covered)?)
    }

    /// The answers to give in place of running commands, in this stage and all later ones.
    pub(super) fn withheld(&self) -> BTreeMap<usize, Answer> {
        let positions = 0..self.commands.len();
        positions
            .filter_map(|it| Some((it, self.refusal(it)?)))
            .collect()
    }

    pub(in crate::commands) const fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Describes the failure that has ended scripts which must finish.
    pub(super) fn into_missed(self) -> Option<String> {
        self.missed
    }
}
