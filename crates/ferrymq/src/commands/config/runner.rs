//! Runs the commands of a plan or an import in order, many in one request where that is safe.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use ferrymq_client::ClientError;
use ferrymq_client::admin_wire::RunMqscResponse;
use ferrymq_mqsc::{ScriptGuard, Statement};
use ferrymq_objects::{Action, DefinitionKey};
use ferrymq_operations::{COMMANDS_TOGETHER_MAX, Operations as _};
use ferrymq_types::{ChannelName, ReasonCode};

use super::apply::client_for_plan;
use crate::commands::seen::Seen;
use crate::commands::sugar::{attribute, succeeded};
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation};

/// A batch is closed once it has this many bytes, well below the size limit of a request.
const BYTES_TOGETHER_MAX: usize = 1024 * 1024;

/// A batch goes on after a refusal, so it must not hold both a security record and a command that relies on it.
#[derive(PartialEq)]
enum Group {
    Objects,
    Channels,
    ExactAuthorities,
    /// A record with a pattern relies on the more specific ones.
    Alone(String),
}

impl Group {
    fn of(statement: &Statement) -> Self {
        match statement {
            Statement::ChangeAuthorities { profile, .. } if !profile.is_generic() => {
                Self::ExactAuthorities
            }
            Statement::ChangeAuthorities { .. } | Statement::SetChannelRule { .. } => {
                Self::Alone(statement.to_string())
            }
            Statement::Define { kind, .. } if kind.is_channel() => Self::Channels,
            _ => Self::Objects,
        }
    }
}

pub(super) struct Runner {
    connected: Connected,
    seen: Seen,
    pending: VecDeque<Statement>,
    /// Definitions that some command overwrites. Their commands go singly, because only a single command carries the version
    /// that protects other people's changes.
    overwritten: BTreeSet<DefinitionKey>,
    answers: VecDeque<RunMqscResponse>,
    guard: ScriptGuard,
}

impl Runner {
    /// `version` is that of the definitions on which the commands are based.
    pub(super) fn new(connected: Connected, version: u64, pending: VecDeque<Statement>) -> Self {
        let overwriting = pending
            .iter()
            .filter_map(Statement::action)
            .filter(Action::overwrites);
        let overwritten = overwriting.filter_map(|action| action.key()).collect();
        Self {
            connected,
            seen: Seen::all(version),
            pending,
            overwritten,
            answers: VecDeque::new(),
            guard: ScriptGuard::default(),
        }
    }

    /// The result of the next command: why it was refused, if it was.
    pub(super) async fn next_refusal(
        &mut self,
        invocation: &Invocation,
    ) -> Result<Option<(ReasonCode, String)>, Failure> {
        Ok(self.next_result(invocation).await?.err())
    }

    /// As [`Self::next_refusal`], with the lines of a successful answer.
    pub(super) async fn next_result(
        &mut self,
        invocation: &Invocation,
    ) -> Result<Result<Vec<String>, (ReasonCode, String)>, Failure> {
        let next = self.pending.front().filter(|_| self.answers.is_empty());
        if let Some(refusal) = next.and_then(|it| self.guard.refusal(&it.to_string())) {
            self.pending.pop_front();
            return Ok(Err((refusal.reason, refusal.lines.join(" "))));
        }
        let answer = self.next_answer(invocation).await?;
        Ok(if succeeded(&answer) {
            Ok(answer.lines)
        } else {
            Err(refusal(&answer))
        })
    }

    pub(super) const fn connected(&self) -> &Connected {
        &self.connected
    }

    /// Applies all of `statements`, which are not among the pending ones, or returns the refusals by index. `None` if the cluster takes no plans.
    pub(super) async fn run_as_plan(
        &mut self,
        invocation: &Invocation,
        statements: &[&Statement],
    ) -> Result<Option<BTreeMap<usize, (ReasonCode, String)>>, Failure> {
        let commands = Vec::from_iter(statements.iter().map(ToString::to_string));
        if let Some(it) = commands.first().and_then(|it| self.guard.refusal(it)) {
            return Ok(Some(
                (0..commands.len())
                    .map(|index| (index, (it.reason, it.lines.join(" "))))
                    .collect(),
            ));
        }
        let client = client_for_plan(invocation, &self.connected, commands.len());
        let (admin, queue_manager) = (client.admin(), self.connected.queue_manager());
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
            let report = admin.check_plan(&queue_manager, some, Some(own)).await?;
            let refusals = report.into_iter().flat_map(|it| it.refusals);
            let conflicts =
                refusals.filter(|(_, it)| it.reason == ReasonCode::CHANGED_MEANWHILE.get());
            let conflicts = BTreeMap::from_iter(
                conflicts.filter_map(|(index, it)| Some((*indexes.get(index)?, refusal(&it)))),
            );
            if !conflicts.is_empty() {
                return Ok(Some(conflicts));
            }
        }
        let Some(report) = admin.apply_plan(&queue_manager, commands, seen).await? else {
            return Ok(None);
        };
        show_warnings(invocation, &report.remarks);
        if report.refusals.is_empty() && !self.pending.is_empty() {
            // Later commands may overwrite these, so they need the new version.
            let seen = admin
                .run_mqsc(&queue_manager, "DISPLAY QMGR DESCR")
                .await?
                .seen;
            for statement in statements {
                self.seen.note(
                    statement,
                    &RunMqscResponse {
                        seen,
                        ..RunMqscResponse::default()
                    },
                );
            }
        }
        Ok(Some(
            report
                .refusals
                .iter()
                .map(|(index, it)| (*index, refusal(it)))
                .collect(),
        ))
    }

    /// Also true if the caller may not display its status.
    pub(super) async fn is_stopped(
        &self,
        invocation: &Invocation,
        channel: &ChannelName,
    ) -> Result<bool, Failure> {
        let client = invocation.client_for_one(&self.connected);
        let command = format!("DISPLAY CHSTATUS('{channel}')");
        let answer = client
            .admin()
            .run_mqsc(&self.connected.queue_manager(), &command)
            .await?;
        Ok(answer.reason == ReasonCode::NOT_AUTHORIZED.get()
            || answer
                .objects
                .iter()
                .any(|it| attribute(it, "STATUS") == Some("STOPPED")))
    }

    /// Replaces the commands that have not been sent with some of them.
    pub(super) fn narrow_to(&mut self, pending: VecDeque<Statement>) {
        self.pending = pending;
    }

    /// Whether all further changes are refused.
    pub(super) const fn is_interrupted(&self) -> bool {
        self.guard.is_interrupted()
    }

    /// Whether the next command has already run, in one request with the previous one.
    pub(super) fn is_ahead(&self) -> bool {
        !self.answers.is_empty()
    }

    /// Takes a command of the script that is not sent, at its turn.
    pub(super) fn skip(&mut self, command: &str) {
        self.guard.note_skipped(command);
    }

    /// Replaces the commands that have not been sent. The new ones go singly, and may overwrite what the earlier ones changed.
    pub(super) fn continue_with(&mut self, pending: VecDeque<Statement>) {
        self.overwritten
            .extend(pending.iter().filter_map(|it| it.action()?.key()));
        self.pending = pending;
        self.guard = ScriptGuard::default();
    }

    pub(super) async fn next_answer(
        &mut self,
        invocation: &Invocation,
    ) -> Result<RunMqscResponse, Failure> {
        if self.answers.is_empty() {
            Box::pin(self.send(invocation)).await?;
        }
        let answer = self
            .answers
            .pop_front()
            .ok_or(ClientError::UnexpectedAnswer)?;
        show_warnings(invocation, &answer.lines);
        Ok(answer)
    }

    async fn send(&mut self, invocation: &Invocation) -> Result<(), Failure> {
        let client = invocation.client_for_one(&self.connected);
        let (admin, queue_manager) = (client.admin(), self.connected.queue_manager());
        let (statements, batch): (Vec<_>, Vec<_>) = self.take_batch().into_iter().unzip();
        if !batch.is_empty() {
            self.answers = admin.run_mqsc_commands(&queue_manager, batch).await?.into();
            for (statement, answer) in statements.iter().zip(&self.answers) {
                self.seen.note(statement, answer);
                self.guard.note(
                    &statement.to_string(),
                    ReasonCode::new(answer.reason),
                    &answer.lines,
                );
            }
        } else if let Some(statement) = self.pending.pop_front() {
            let (command, seen) = (statement.to_string(), self.seen.before(&statement));
            let answer = admin
                .run_mqsc_having_seen(&queue_manager, &command, seen)
                .await?;
            if succeeded(&answer) {
                self.seen.note(&statement, &answer);
            }
            self.guard
                .note(&command, ReasonCode::new(answer.reason), &answer.lines);
            self.answers.push_back(answer);
        }
        Ok(())
    }

    fn take_batch(&mut self) -> Vec<(Statement, String)> {
        let first = self.pending.front().map(Group::of);
        let only_adds = |statement: &mut Statement| {
            let key = statement.action().and_then(|action| action.key());
            key.is_some_and(|key| !self.overwritten.contains(&key))
                && Some(Group::of(statement)) == first
        };
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while batch.len() < COMMANDS_TOGETHER_MAX
            && bytes < BYTES_TOGETHER_MAX
            && let Some(statement) = self.pending.pop_front_if(only_adds)
        {
            let command = statement.to_string();
            bytes += command.len();
            batch.push((statement, command));
        }
        batch
    }
}

fn refusal(answer: &RunMqscResponse) -> (ReasonCode, String) {
    (ReasonCode::new(answer.reason), answer.lines.join(" "))
}

/// Those that are about messages.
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
