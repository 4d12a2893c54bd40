//! Runs the commands of an import, and cancels the rest if a restriction fails.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use ferrymq_mqsc::{Rehearsal, Restrictions, Statement};
use ferrymq_types::{ChannelName, ReasonCode};

use super::stages::{NO_PLANS, Stage};
use crate::commands::config::Runner;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation};

const NOT_RUN: &str = "Not run, because the import is cancelled.";

pub(super) struct Execution<'a> {
    runner: Runner,
    script: &'a [Option<Statement>],
    restrictions: &'a Restrictions<'a>,
    stages: VecDeque<Stage>,
    /// With the commands that have succeeded.
    reached: Rehearsal,
    /// The refusal, if any, of each command of the current stage, and of those that are withheld.
    results: BTreeMap<usize, Option<String>>,
    /// The channels that the import has stopped.
    stopped: BTreeSet<ChannelName>,
    is_cancelled: bool,
}

impl<'a> Execution<'a> {
    /// `version` is that of `before`.
    pub(super) fn new(
        (connected, version): (Connected, u64),
        before: &Rehearsal,
        script: &'a [Option<Statement>],
        restrictions: &'a Restrictions<'a>,
        stages: Vec<Stage>,
    ) -> Self {
        let planned = BTreeSet::from_iter(stages.iter().flatten());
        let others = script
            .iter()
            .enumerate()
            .filter(|(position, _)| !planned.contains(position));
        Self {
            runner: Runner::new(
                connected,
                version,
                others.filter_map(|(_, it)| it.clone()).collect(),
            ),
            script,
            restrictions,
            stages: stages.into(),
            reached: before.clone(),
            results: BTreeMap::new(),
            stopped: BTreeSet::new(),
            is_cancelled: false,
        }
    }

    pub(super) const fn is_cancelled(&self) -> bool {
        self.is_cancelled
    }

    /// Takes each command in turn. Returns why it was refused, if it is valid and was.
    pub(super) async fn run(
        &mut self,
        invocation: &Invocation,
        position: usize,
        text: &str,
    ) -> Result<Option<String>, Failure> {
        let Some(Some(statement)) = self.script.get(position) else {
            self.runner.skip(text);
            return Ok(None);
        };
        if !self.is_cancelled
            && let Some(stage) = self.stages.pop_front_if(|it| it.first() == Some(&position))
        {
            Box::pin(self.run_stage(invocation, stage)).await?;
        }
        let refusal = match self.results.remove(&position) {
            Some(result) => result,
            None => Box::pin(self.run_single(invocation, statement)).await?,
        };
        if let Some(action) = statement.action().filter(|_| refusal.is_none()) {
            drop(self.reached.apply(action));
        }
        Ok(refusal)
    }

    async fn run_single(
        &mut self,
        invocation: &Invocation,
        statement: &Statement,
    ) -> Result<Option<String>, Failure> {
        let restarts =
            matches!(statement, Statement::StartChannel { name, .. } if self.stopped.remove(name));
        if self.is_cancelled && !self.runner.is_ahead() {
            if !restarts {
                return Ok(Some(NOT_RUN.to_owned()));
            }
            self.runner.continue_with([statement.clone()].into());
        }
        if let Statement::StopChannel { name, .. } = statement
            && !self.runner.is_stopped(invocation, name).await?
        {
            self.stopped.insert(name.clone());
        }
        let (reason, why) = self.runner.next_refusal(invocation).await?.unzip();
        if let Some(reason) = reason {
            self.note_refusal(statement, reason);
        }
        Ok(why)
    }

    /// Repeats the plan without its refused commands, unless one is a restriction.
    async fn run_stage(&mut self, invocation: &Invocation, stage: Stage) -> Result<(), Failure> {
        let script = self.script;
        while !self.is_cancelled {
            let open = stage.iter().filter(|it| !self.results.contains_key(it));
            let rest =
                Vec::from_iter(open.filter_map(|it| Some((*it, script.get(*it)?.as_ref()?))));
            let Some(&(first, _)) = rest.first() else {
                break;
            };
            let statements = Vec::from_iter(rest.iter().map(|(_, it)| *it));
            let Some(mut refusals) = self.runner.run_as_plan(invocation, &statements).await? else {
                self.results.insert(first, Some(NO_PLANS.to_owned()));
                self.is_cancelled = true;
                break;
            };
            if refusals.is_empty() {
                self.results
                    .extend(rest.iter().map(|(position, _)| (*position, None)));
                break;
            }
            let mut has_failed_deletion = false;
            for (index, (position, statement)) in rest.into_iter().enumerate() {
                if let Some((reason, why)) = refusals.remove(&index) {
                    // The node may have checked it as if that deletion had run, so the next round checks it again.
                    // That would not help a busy queue.
                    if has_failed_deletion
                        && ![ReasonCode::Q_NOT_EMPTY, ReasonCode::OBJECT_IN_USE].contains(&reason)
                    {
                        continue;
                    }
                    has_failed_deletion |= matches!(statement, Statement::Delete { .. });
                    self.note_refusal(statement, reason);
                    self.results.insert(position, Some(why));
                }
            }
        }
        Ok(())
    }

    fn note_refusal(&mut self, statement: &Statement, reason: ReasonCode) {
        let (objects, command) = (self.reached.queue_manager(), statement.to_string());
        self.is_cancelled |= self.restrictions.is_missed(objects, &command, reason);
        for (position, answer) in self.restrictions.withheld(objects, &command, reason) {
            if let Some(Some(removal)) = self.script.get(position) {
                self.runner.withdraw(removal);
                self.results.insert(position, Some(answer.lines.join(" ")));
            }
        }
    }
}
