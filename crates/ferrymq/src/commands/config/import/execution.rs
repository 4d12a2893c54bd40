//! Runs the commands of an import in order: many in one request where that is safe, and an unsafe stage as one plan.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use ferrymq_client::ClientError;
use ferrymq_client::admin_wire::RunMqscResponse;
use ferrymq_mqsc::Statement;
use ferrymq_objects::{Action, DefinitionKey};
use ferrymq_operations::{COMMANDS_TOGETHER_MAX, Operations as _};
use ferrymq_scripts::FailureRule;
use ferrymq_types::ReasonCode;

use super::stages::Stage;
use crate::commands::config::apply::run_plan;
use crate::commands::seen::Seen;
use crate::commands::sugar::succeeded;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation};

/// A batch is closed once it has this many bytes, well below the size limit of a request.
const BYTES_TOGETHER_MAX: usize = 1024 * 1024;

pub(super) struct Execution<'a> {
    connected: Connected,
    seen: Seen,
    /// `None` for a command that is not sent.
    script: &'a [Option<Statement>],
    stages: VecDeque<Stage>,
    /// Definitions that some command overwrites. Their commands go singly, because only a single command carries the version
    /// that protects other people's changes.
    overwritten: BTreeSet<DefinitionKey>,
    rule: FailureRule,
    /// The answers that have not had their turn, by position.
    answers: BTreeMap<usize, RunMqscResponse>,
}

impl<'a> Execution<'a> {
    /// `version` is that of the definitions on which the commands are based.
    pub(super) fn new(
        (connected, version): (Connected, u64),
        script: &'a [Option<Statement>],
        stages: Vec<Stage>,
    ) -> Self {
        let actions = script.iter().flatten().filter_map(Statement::action);
        let overwritten = actions.filter(Action::overwrites).filter_map(|it| it.key());
        Self {
            connected,
            seen: Seen::all(version),
            script,
            stages: stages.into(),
            overwritten: overwritten.collect(),
            rule: FailureRule::default(),
            answers: BTreeMap::new(),
        }
    }

    /// Takes each position in turn. Returns the answer to its command, unless that is not sent.
    pub(super) async fn answer(
        &mut self,
        invocation: &Invocation,
        position: usize,
    ) -> Result<Option<RunMqscResponse>, Failure> {
        let Some(Some(statement)) = self.script.get(position) else {
            return Ok(None);
        };
        if let Some(stage) = self.stages.pop_front_if(|it| it.first() == Some(&position)) {
            Box::pin(self.run_stage(invocation, &stage)).await?;
        } else if !(self.answers.contains_key(&position) || self.refuse(position, statement)) {
            Box::pin(self.send(invocation, position, statement)).await?;
        }
        let answer = self.answers.remove(&position);
        Ok(Some(answer.ok_or(ClientError::UnexpectedAnswer)?))
    }

    /// Returns whether the rule refuses a command.
    fn refuse(&mut self, position: usize, statement: &Statement) -> bool {
        let Some(refusal) = self.rule.refusal(&statement.to_string()) else {
            return false;
        };
        let answer = RunMqscResponse {
            reason: refusal.reason.get(),
            lines: refusal.lines,
            ..RunMqscResponse::default()
        };
        self.answers.insert(position, answer);
        true
    }

    fn note(&mut self, position: usize, statement: &Statement, answer: RunMqscResponse) {
        if succeeded(&answer) {
            self.seen.note(statement, &answer);
        }
        let later = self.script.iter().skip(position + 1).flatten();
        let (command, reason) = (statement.to_string(), ReasonCode::new(answer.reason));
        self.rule.note(
            &command,
            reason,
            &answer.lines,
            later.map(ToString::to_string),
        );
        self.answers.insert(position, answer);
    }

    async fn send(
        &mut self,
        invocation: &Invocation,
        position: usize,
        statement: &Statement,
    ) -> Result<(), Failure> {
        let client = invocation.client_for_one(&self.connected);
        let (admin, queue_manager) = (client.admin(), self.connected.queue_manager());
        let (mut sent, batch): (Vec<_>, Vec<_>) = self.batch_from(position).into_iter().unzip();
        let answers = if batch.is_empty() {
            sent.push((position, statement));
            let (command, seen) = (statement.to_string(), self.seen.before(statement));
            vec![
                admin
                    .run_mqsc_having_seen(&queue_manager, &command, seen)
                    .await?,
            ]
        } else {
            admin.run_mqsc_commands(&queue_manager, batch).await?
        };
        for ((position, statement), answer) in sent.into_iter().zip(answers) {
            show_warnings(invocation, &answer.lines);
            self.note(position, statement, answer);
        }
        Ok(())
    }

    /// The next commands that only add definitions. The node applies the rule for failures among them.
    fn batch_from(&self, first: usize) -> Vec<((usize, &'a Statement), String)> {
        let end = self.stages.front().and_then(|it| it.first().copied());
        let rest = self
            .script
            .iter()
            .enumerate()
            .take(end.unwrap_or(usize::MAX))
            .skip(first);
        let (mut batch, mut bytes) = (Vec::new(), 0);
        for (position, statement) in
            rest.filter_map(|(position, it)| Some((position, it.as_ref()?)))
        {
            let key = statement.action().and_then(|it| it.key());
            if key.is_none_or(|it| self.overwritten.contains(&it))
                || !self.rule.is_clear()
                || batch.len() >= COMMANDS_TOGETHER_MAX
                || bytes >= BYTES_TOGETHER_MAX
            {
                break;
            }
            let command = statement.to_string();
            bytes += command.len();
            batch.push(((position, statement), command));
        }
        batch
    }

    /// Repeats the plan without its refused commands. No part of it is known to be safe, so the rule covers its earlier commands too.
    async fn run_stage(&mut self, invocation: &Invocation, stage: &[usize]) -> Result<(), Failure> {
        let script = self.script;
        let mut rest = Vec::from_iter(
            stage
                .iter()
                .filter_map(|it| Some((*it, script.get(*it)?.as_ref()?))),
        );
        loop {
            rest.retain(|(position, it)| {
                !(self.answers.contains_key(position) || self.refuse(*position, it))
            });
            if rest.is_empty() {
                return Ok(());
            }
            let statements = Vec::from_iter(rest.iter().map(|(_, it)| *it));
            let refusals = self.apply_plan(invocation, &statements).await?;
            if refusals.is_empty() {
                // Later commands may overwrite these, so they need the new version.
                let client = invocation.client_for_one(&self.connected);
                let (admin, name) = (client.admin(), self.connected.queue_manager());
                let done = RunMqscResponse {
                    seen: admin.run_mqsc(&name, "DISPLAY QMGR DESCR").await?.seen,
                    ..RunMqscResponse::default()
                };
                for (position, statement) in rest {
                    self.note(position, statement, done.clone());
                }
                return Ok(());
            }
            for (index, answer) in refusals {
                let &(position, statement) =
                    rest.get(index).ok_or(ClientError::UnexpectedAnswer)?;
                self.note(position, statement, answer);
                // The node may have checked the later ones as if this one had run.
                if self.rule.has_failed() {
                    break;
                }
            }
        }
    }

    /// Applies all of `statements`, or returns the refusals by index.
    async fn apply_plan(
        &self,
        invocation: &Invocation,
        statements: &[&Statement],
    ) -> Result<Vec<(usize, RunMqscResponse)>, Failure> {
        let seen = statements
            .iter()
            .filter_map(|it| self.seen.before(it))
            .max();
        // A plan has one base version, so commands that are based on an earlier one are checked against theirs.
        let mut earlier: BTreeMap<u64, (Vec<usize>, Vec<String>)> = BTreeMap::new();
        for (index, statement) in statements.iter().enumerate() {
            if let Some(own) = self.seen.before(statement).filter(|it| Some(*it) < seen) {
                earlier
                    .entry(own)
                    .or_default()
                    .extend([(index, statement.to_string())]);
            }
        }
        for (own, (indexes, some)) in earlier {
            let report = run_plan(invocation, &self.connected, &some, Some(own), true).await?;
            let refusals = report.refusals.into_iter();
            let conflicts =
                refusals.filter(|(_, it)| it.reason == ReasonCode::CHANGED_MEANWHILE.get());
            let conflicts = Vec::from_iter(
                conflicts.filter_map(|(index, it)| Some((*indexes.get(index)?, it))),
            );
            if !conflicts.is_empty() {
                return Ok(conflicts);
            }
        }
        let report = run_plan(invocation, &self.connected, statements, seen, false).await?;
        show_warnings(invocation, &report.remarks);
        Ok(report.refusals)
    }
}

/// Prints the warnings that are about messages.
fn show_warnings(invocation: &Invocation, lines: &[String]) {
    for line in lines {
        if ["FMQ8304W", "FMQ8307W", "FMQ8314W", "FMQ8318W", "FMQ9760W"]
            .iter()
            .any(|id| line.starts_with(id))
        {
            invocation.output.remark(line);
        }
    }
}
