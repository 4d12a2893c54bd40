//! Runs the commands of an import, without those that a failure makes unsafe.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use ferrymq_mqsc::{
    Rehearsal, Remainder, Restrictions, ScriptFailures, Statement, Suspensions, moves_to,
    queue_to_empty,
};
use ferrymq_operations::Operations as _;
use ferrymq_types::ReasonCode;

use super::stages::{NO_PLANS, Stage};
use crate::commands::config::Runner;
use crate::commands::remainders::{count_unprotected, left_on};
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation};

pub(super) struct Execution<'a> {
    runner: Runner,
    script: &'a [Option<Statement>],
    stages: VecDeque<Stage>,
    /// The commands that are in no stage, and are still to be answered by the runner.
    singles: BTreeMap<usize, &'a Statement>,
    /// With the commands that have succeeded.
    reached: Rehearsal,
    failures: ScriptFailures,
    suspensions: Suspensions,
    /// The invalid commands that `suspensions` does not have yet.
    invalid: VecDeque<(usize, String, ReasonCode)>,
    /// The positions of the commands that empty a queue.
    emptying: BTreeSet<usize>,
    has_new_failure: bool,
    /// The refusal, if any, of each command of the current stage, and of those that are withheld.
    results: BTreeMap<usize, Option<String>>,
}

impl<'a> Execution<'a> {
    /// `version` is that of `before`.
    pub(super) async fn new(
        invocation: &Invocation,
        (connected, version): (Connected, u64),
        before: &Rehearsal,
        script: &'a [Option<Statement>],
        written: &[String],
        stages: Vec<Stage>,
    ) -> Result<Self, Failure> {
        let mut singles = BTreeMap::from_iter(
            script
                .iter()
                .enumerate()
                .filter_map(|(position, it)| Some((position, it.as_ref()?))),
        );
        for position in stages.iter().flatten() {
            singles.remove(position);
        }
        let runner = Runner::new(
            connected,
            version,
            singles.values().copied().cloned().collect(),
        );
        let mut stopped = BTreeSet::new();
        for statement in singles.values() {
            if let Statement::StartChannel { name, .. } = statement
                && runner.is_stopped(invocation, name).await?
            {
                stopped.insert(name.clone());
            }
        }
        let texts = Vec::from_iter(
            script
                .iter()
                .map(|it| it.as_ref().map(ToString::to_string).unwrap_or_default()),
        );
        let mut suspensions = Suspensions::default();
        written.iter().for_each(|it| suspensions.read(it));
        Ok(Self {
            runner,
            script,
            stages: stages.into(),
            singles,
            reached: before.clone(),
            failures: ScriptFailures::new(
                Restrictions::new(before.queue_manager(), &texts),
                stopped,
            ),
            suspensions,
            invalid: VecDeque::new(),
            emptying: (0..)
                .zip(written)
                .filter_map(|(position, it)| queue_to_empty(it).map(|_| position))
                .collect(),
            has_new_failure: false,
            results: BTreeMap::new(),
        })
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
        Box::pin(self.withhold_from(invocation, position)).await?;
        if let Some(stage) = self.stages.pop_front_if(|it| it.first() == Some(&position)) {
            Box::pin(self.run_stage(invocation, position, stage)).await?;
        }
        let mut refusal = if self.singles.remove(&position).is_some() {
            let text = &statement.to_string();
            match Box::pin(self.runner.next_result(invocation)).await? {
                Ok(lines) => {
                    self.suspensions.note(text, ReasonCode::NONE);
                    self.note_remainder(position, text, Remainder::of_answer(&lines));
                    None
                }
                Err((reason, why)) => {
                    self.note_refusal(position, reason);
                    self.check_remainder(invocation, position, text).await?;
                    Some(why)
                }
            }
        } else {
            self.results
                .remove(&position)
                .flatten()
                .inspect(|_| self.runner.skip(&statement.to_string()))
        };
        if let Some((why, stop)) = refusal.as_mut().zip(self.failures.stop_instead(position)) {
            let connected = self.runner.connected();
            let answer = invocation
                .client_for_one(connected)
                .admin()
                .run_mqsc(&connected.queue_manager(), &stop)
                .await?;
            *why = format!("{why} {}", answer.lines.join(" "));
        }
        if let Some(action) = statement.action().filter(|_| refusal.is_none()) {
            drop(self.reached.apply(action));
        }
        Ok(refusal)
    }

    /// All invalid commands must come before the run, because a request can span them.
    pub(super) async fn note_invalid(
        &mut self,
        invocation: &Invocation,
        position: usize,
        text: &str,
        reason: ReasonCode,
    ) -> Result<(), Failure> {
        self.invalid.push_back((position, text.to_owned(), reason));
        self.failures.note_omitted(position, text);
        self.check_remainder(invocation, position, text).await
    }

    /// Takes a command that has failed, or is invalid.
    async fn check_remainder(
        &mut self,
        invocation: &Invocation,
        position: usize,
        text: &str,
    ) -> Result<(), Failure> {
        let Some(queue) = queue_to_empty(text).filter(|_| !self.runner.is_interrupted()) else {
            return Ok(());
        };
        // Only the moves before an invalid command are still to run.
        let earlier = self.script.iter().take(position).flatten();
        let found = if matches!(self.script.get(position), Some(None))
            && moves_to(self.reached.clone(), earlier, &queue)
        {
            Remainder::Here
        } else {
            Box::pin(left_on(invocation, self.runner.connected(), &queue)).await?
        };
        self.note_remainder(position, text, found);
        Ok(())
    }

    fn note_remainder(&mut self, position: usize, text: &str, remainder: Remainder) {
        self.failures.note_remainder(position, text, remainder);
        self.has_new_failure |= remainder != Remainder::Nothing;
    }

    /// Takes back the commands from `next` on that depend on the failures so far.
    async fn withhold_from(&mut self, invocation: &Invocation, next: usize) -> Result<(), Failure> {
        if self.runner.is_ahead() || self.runner.is_interrupted() {
            return Ok(());
        }
        // One request can span an invalid suspension and the grant after it.
        let end = self
            .emptying
            .range(next..)
            .next()
            .copied()
            .unwrap_or_default();
        while let Some((_, text, reason)) = self.invalid.pop_front_if(|(it, ..)| *it < end) {
            self.suspensions.note_failure(&text, reason);
        }
        count_unprotected(invocation, self.runner.connected(), &mut self.suspensions).await?;
        self.failures.note_suspensions(&self.suspensions);
        if !std::mem::take(&mut self.has_new_failure) && self.suspensions.unprotected().is_empty() {
            return Ok(());
        }
        self.failures.update(next);
        let count = self.singles.len();
        for (position, answer) in self.failures.withheld().range(next..) {
            self.singles.remove(position);
            self.results
                .entry(*position)
                .or_insert_with(|| Some(answer.lines.join(" ")));
        }
        if self.singles.len() < count {
            self.runner
                .narrow_to(self.singles.values().copied().cloned().collect());
        }
        Ok(())
    }

    /// Repeats the plan without its refused commands, and without those that depend on them.
    async fn run_stage(
        &mut self,
        invocation: &Invocation,
        first: usize,
        stage: Stage,
    ) -> Result<(), Failure> {
        let script = self.script;
        loop {
            Box::pin(self.withhold_from(invocation, first)).await?;
            let open = stage.iter().filter(|it| !self.results.contains_key(it));
            let rest =
                Vec::from_iter(open.filter_map(|it| Some((*it, script.get(*it)?.as_ref()?))));
            if rest.is_empty() {
                break;
            }
            let statements = Vec::from_iter(rest.iter().map(|(_, it)| *it));
            let Some(mut refusals) = self.runner.run_as_plan(invocation, &statements).await? else {
                return Err(Failure::Usage(NO_PLANS.to_owned())
                    .after(format!("{first} commands processed")));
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
                    self.note_refusal(position, reason);
                    self.results.insert(position, Some(why));
                }
            }
        }
        Ok(())
    }

    fn note_refusal(&mut self, position: usize, reason: ReasonCode) {
        if let Some(Some(statement)) = self.script.get(position) {
            self.suspensions.note(&statement.to_string(), reason);
        }
        self.failures
            .note(self.reached.queue_manager(), position, reason);
        self.has_new_failure = true;
    }
}
