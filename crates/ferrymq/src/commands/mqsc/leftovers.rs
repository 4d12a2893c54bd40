//! Keeps a script from exposing the messages that its `MOVE`, `CLEAR` or `DELETE` has left.

use std::collections::{BTreeSet, VecDeque};

use ferrymq_mqsc::{
    Answer, Remainder, RunningScript, Statement, UncheckedScript, definitions, parse,
    queue_to_empty,
};
use ferrymq_types::{ChannelName, ReasonCode};

use super::CommandDocument;
use crate::commands::config::{exported, parse_export};
use crate::commands::remainders::left_on;
use crate::commands::sugar::{attribute, queue_manager_name};
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation};

#[derive(Default)]
pub(super) struct LeftoverGuard {
    /// An export, and the number of commands before it.
    before: Option<(Vec<String>, usize)>,
    has_tried_export: bool,
    /// The channels that were stopped at that time.
    stopped: Option<BTreeSet<ChannelName>>,
    script: Option<Box<RunningScript>>,
    /// In place of `script`, if the caller may not export.
    unchecked: Option<UncheckedScript>,
    /// The number of commands whose results it has seen.
    noted: usize,
}

impl LeftoverGuard {
    /// Exports the definitions early, so that the script may restore access which it suspends for a `MOVE`.
    pub(super) async fn look_ahead(
        &mut self,
        connected: &Connected,
        done: usize,
        upcoming: &VecDeque<String>,
        more_may_follow: bool,
    ) {
        let mut rest = upcoming.iter();
        if !self.has_tried_export
            && self.script.is_none()
            && rest.any(|it| {
                parse(it).is_ok_and(|it| {
                    it.action().is_some() || matches!(it, Statement::StopChannel { .. })
                })
            })
            && (more_may_follow || rest.any(|it| queue_to_empty(it).is_some()))
        {
            self.has_tried_export = true;
            self.stopped = stopped_channels(connected).await.ok();
            self.before = exported(connected)
                .await
                .ok()
                .map(|(lines, _)| (lines, done));
        }
    }

    /// Takes all commands that have had their turn, before the next one runs.
    pub(super) async fn note(
        &mut self,
        invocation: &Invocation,
        connected: &Connected,
        done: &[CommandDocument],
    ) -> Result<(), Failure> {
        let first = core::mem::replace(&mut self.noted, done.len());
        for (position, it) in results(done, first) {
            let (reason, mut remainder) =
                (ReasonCode::new(it.mqrc), Remainder::of_answer(&it.lines));
            if reason != ReasonCode::NONE
                && let Some(queue) = queue_to_empty(&it.command)
            {
                remainder = Box::pin(left_on(invocation, connected, &queue)).await?;
            }
            if !self.is_active() && remainder != Remainder::Nothing {
                match Box::pin(self.start(connected, done.split_at(position).0)).await {
                    Ok(script) => self.script = Some(script),
                    Err(failure) if failure.reason() == Some(ReasonCode::NOT_AUTHORIZED) => {
                        self.unchecked.get_or_insert_default();
                    }
                    Err(failure) => return Err(failure),
                }
            }
            if let Some(script) = &mut self.script {
                script.note(&it.command, reason, remainder);
            } else if let Some(script) = &mut self.unchecked {
                script.note(&it.command, remainder);
            }
        }
        Ok(())
    }

    async fn start(
        &mut self,
        connected: &Connected,
        done: &[CommandDocument],
    ) -> Result<Box<RunningScript>, Failure> {
        let (mut before, mut first) = (parse_export(&exported(connected).await?.0)?, done.len());
        if let Some((lines, position)) = self.before.take() {
            let early = parse_export(&lines)?;
            let mut replayed = early.clone();
            for (_, it) in results(done, position).filter(|(_, it)| it.mqrc == 0) {
                drop(
                    parse(&it.command)
                        .ok()
                        .and_then(|it| it.action())
                        .map(|it| replayed.apply(it)),
                );
            }
            // Otherwise somebody else has changed them since.
            if definitions(replayed.queue_manager()) == definitions(before.queue_manager()) {
                (before, first) = (early, position);
            }
        }
        let mut objects = before.queue_manager().clone();
        if let Ok(name) = Box::pin(queue_manager_name(connected)).await?.parse() {
            objects.attributes.name = name;
        }
        let earlier = Vec::from_iter(done.iter().take(first).map(|it| it.command.clone()));
        let stopped = match self.stopped.take() {
            Some(stopped) => stopped,
            None => stopped_channels(connected).await?,
        };
        let mut script = Box::new(RunningScript::new(&objects, &earlier, stopped));
        for (_, it) in results(done, first) {
            script.note(&it.command, ReasonCode::new(it.mqrc), Remainder::Nothing);
        }
        Ok(script)
    }

    /// Whether commands must go singly.
    pub(super) const fn is_active(&self) -> bool {
        self.script.is_some() || self.unchecked.is_some()
    }

    pub(super) fn refusal<'a>(
        &mut self,
        mut rest: impl Iterator<Item = &'a String>,
    ) -> Option<Answer> {
        match &mut self.script {
            Some(script) => script.refusal(rest),
            None => self.unchecked.as_mut()?.refusal(rest.next()?),
        }
    }
}

async fn stopped_channels(connected: &Connected) -> Result<BTreeSet<ChannelName>, Failure> {
    let query = "DISPLAY CHSTATUS(*) WHERE(STATUS EQ STOPPED)";
    let answer = connected
        .client
        .admin()
        .run_mqsc(&connected.queue_manager(), query)
        .await?;
    Ok(answer
        .objects
        .iter()
        .filter_map(|it| ChannelName::new(attribute(it, "CHANNEL")?).ok())
        .collect())
}

/// Without the lines that could not be joined to a command.
fn results(
    done: &[CommandDocument],
    first: usize,
) -> impl Iterator<Item = (usize, &CommandDocument)> {
    done.iter()
        .enumerate()
        .skip(first)
        .filter(|(_, it)| !it.command.is_empty())
}
