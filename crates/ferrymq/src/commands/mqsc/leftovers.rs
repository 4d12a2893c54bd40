//! Keeps a script from exposing the messages that its `MOVE`, `CLEAR` or `DELETE` has left, or has yet to take.

use std::collections::{BTreeSet, VecDeque};

use ferrymq_mqsc::{
    Answer, Remainder, RunningScript, Statement, Suspensions, UncheckedScript, definitions, parse,
    queue_to_empty, treated_as_stopped,
};
use ferrymq_operations::Operations as _;
use ferrymq_types::{ChannelName, ReasonCode};

use super::CommandDocument;
use crate::commands::config::{exported, parse_export};
use crate::commands::remainders::{count_unprotected, left_on};
use crate::commands::sugar::{attribute, queue_manager_name};
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation};

/// The queue manager before the command at `position`.
struct Snapshot {
    export: Vec<String>,
    stopped: BTreeSet<ChannelName>,
    position: usize,
}

impl Snapshot {
    async fn take(connected: &Connected, position: usize) -> Result<Self, Failure> {
        Ok(Self {
            export: exported(connected).await?.0,
            stopped: stopped_channels(connected).await?,
            position,
        })
    }
}

enum Script {
    Checked(Box<RunningScript>),
    /// The caller may not export.
    Unchecked(UncheckedScript),
}

#[derive(Default)]
pub(super) struct LeftoverGuard {
    early: Option<Snapshot>,
    has_tried_export: bool,
    suspensions: Suspensions,
    /// `None` until messages need protection.
    script: Option<Script>,
    /// The number of commands whose results it has seen.
    noted: usize,
}

impl LeftoverGuard {
    /// Takes each command once, as it is read. Exports the definitions early, so that the script may restore access which it suspends for a `MOVE`.
    pub(super) async fn look_ahead(
        &mut self,
        connected: &Connected,
        done: usize,
        upcoming: &VecDeque<String>,
        more_may_follow: bool,
    ) {
        upcoming.iter().for_each(|it| self.suspensions.read(it));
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
            self.early = Snapshot::take(connected, done).await.ok();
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
            if remainder != Remainder::Nothing {
                self.activate(connected, done.split_at(position).0).await?;
            }
            self.suspensions.note(&it.command, reason);
            match &mut self.script {
                Some(Script::Checked(script)) => script.note(&it.command, reason, remainder),
                Some(Script::Unchecked(script)) => script.note(&it.command, reason, remainder),
                None => {}
            }
        }
        Box::pin(count_unprotected(
            invocation,
            connected,
            &mut self.suspensions,
        ))
        .await?;
        if !self.suspensions.unprotected().is_empty() {
            self.activate(connected, done).await?;
        }
        Ok(())
    }

    async fn activate(
        &mut self,
        connected: &Connected,
        done: &[CommandDocument],
    ) -> Result<(), Failure> {
        if !self.is_active() {
            self.script = Some(match Box::pin(self.start(connected, done)).await {
                Err(failure) if failure.reason() == Some(ReasonCode::NOT_AUTHORIZED) => {
                    let mut script = UncheckedScript::default();
                    for (_, it) in results(done, 0) {
                        script.note(&it.command, ReasonCode::new(it.mqrc), Remainder::Nothing);
                    }
                    Script::Unchecked(script)
                }
                result => Script::Checked(result?),
            });
        }
        Ok(())
    }

    async fn start(
        &mut self,
        connected: &Connected,
        done: &[CommandDocument],
    ) -> Result<Box<RunningScript>, Failure> {
        let mut first = Snapshot::take(connected, done.len()).await?;
        let mut before = parse_export(&first.export)?;
        if let Some(snapshot) = self.early.take() {
            let early = parse_export(&snapshot.export)?;
            let mut replayed = early.clone();
            let succeeded = results(done, snapshot.position).filter(|(_, it)| it.mqrc == 0);
            let mut has_moved = false;
            for statement in succeeded.flat_map(|(_, it)| parse(&it.command)) {
                has_moved |= matches!(statement, Statement::MoveQueue { .. });
                drop(statement.action().map(|it| replayed.apply(it)));
            }
            let expected = definitions(replayed.queue_manager());
            if expected == definitions(before.queue_manager()) {
                (before, first) = (early, snapshot);
            } else if !has_moved && expected == definitions(early.queue_manager()) {
                // Only others have changed them, so the new export hides no grant of this script.
                first = snapshot;
            } else {
                first.stopped = treated_as_stopped(
                    (early.queue_manager(), &snapshot.stopped),
                    (before.queue_manager(), &first.stopped),
                );
            }
        }
        let mut objects = before.queue_manager().clone();
        if let Ok(name) = Box::pin(queue_manager_name(connected)).await?.parse() {
            objects.attributes.name = name;
        }
        let earlier = Vec::from_iter(
            done.iter()
                .take(first.position)
                .map(|it| it.command.clone()),
        );
        let mut script = Box::new(RunningScript::new(&objects, &earlier, first.stopped));
        for (_, it) in results(done, first.position) {
            script.note(&it.command, ReasonCode::new(it.mqrc), Remainder::Nothing);
        }
        Ok(script)
    }

    /// Whether commands must go singly.
    pub(super) const fn is_active(&self) -> bool {
        self.script.is_some()
    }

    /// Whether later commands must not go in one request with this one.
    pub(super) fn needs_result(&self, command: &str) -> bool {
        self.suspensions.needs_result(command)
    }

    /// The answer to give in place of running the first of the `rest`. A sender that must not start is stopped.
    pub(super) async fn refuse<'a>(
        &mut self,
        invocation: &Invocation,
        connected: &Connected,
        mut rest: impl Iterator<Item = &'a String>,
    ) -> Result<Option<Answer>, Failure> {
        let (mut answer, stop) = match &mut self.script {
            Some(Script::Checked(script)) => (
                script.refusal(rest, &self.suspensions),
                script.stop_instead(),
            ),
            Some(Script::Unchecked(script)) => rest
                .next()
                .map(|it| {
                    (
                        script.refusal(it, &self.suspensions),
                        script.stop_instead(it),
                    )
                })
                .unwrap_or_default(),
            None => (None, None),
        };
        if let Some((answer, stop)) = answer.as_mut().zip(stop) {
            let client = invocation.client_for_one(connected);
            answer.lines.extend(
                client
                    .admin()
                    .run_mqsc(&connected.queue_manager(), &stop)
                    .await?
                    .lines,
            );
        }
        Ok(answer)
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
