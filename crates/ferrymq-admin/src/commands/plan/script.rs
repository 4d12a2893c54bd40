//! Runs the definitions of a startup script as a plan. Unlike in other plans, the remaining commands may apply when one is refused.

use std::collections::BTreeMap;

use ferrymq_mqsc::{Answer, Statement, definitions, parse, without_secrets};
use ferrymq_objects::{Definitions, OperatorMessage};
use ferrymq_proto::status::CallError;
use ferrymq_runtime::error::call_error_with;
use ferrymq_types::{QueueManagerName, ReasonCode};
use tracing::warn;

use super::check::{self, Checked, Purpose};
use super::{Failure, PlanCall, Refusals, apply};
use crate::commands::stages::StageFailures;
use crate::commands::{EVERYTHING, Executor, note};

/// Members that start together run the same scripts, and each one that commits makes the others repeat.
const CONFLICTS_MAX: usize = 64;

impl Executor<'_> {
    /// Applies the commands that are not refused, or none if a refusal ends the stage. Returns the refusals, with those of withheld commands.
    pub(in crate::commands) async fn apply_accepted(
        &self,
        commands: &Subset,
        failures: &mut StageFailures<'_>,
    ) -> Result<Refusals, CallError> {
        if commands.is_empty() {
            return Ok(Vec::new());
        }
        let (mut excluded, mut conflicts) = (BTreeMap::new(), 0..CONFLICTS_MAX);
        loop {
            let refusals = match Box::pin(self.try_accepted(commands, &excluded, failures)).await {
                Ok(refusals) => return Ok(refusals),
                Err(Failure::Whole(error)) => return Err(error),
                Err(Failure::Refused(refusals)) => refusals,
            };
            // Each attempt that excludes no further command counts as a conflict.
            let conflict = refusals.iter().find(|(position, it)| {
                it.reason == ReasonCode::CHANGED_MEANWHILE || excluded.contains_key(position)
            });
            match conflict {
                None => excluded.extend(refusals),
                Some(_) if conflicts.next().is_some() => {}
                Some((_, it)) => return Err(call_error_with(it.reason, it.lines.join(" "))),
            }
        }
    }

    /// [`Failure::Refused`] asks for another attempt without those commands, because later ones were checked as if they had run.
    async fn try_accepted(
        &self,
        commands: &Subset,
        excluded: &BTreeMap<usize, Answer>,
        failures: &mut StageFailures<'_>,
    ) -> Result<Refusals, Failure> {
        // A node that has just started may be behind.
        let current = Box::pin(self.server.host().metadata().current()).await;

        let candidates = commands.without(excluded);
        let call = candidates.call(self);
        let (checked, mut refusals) = Box::pin(check::run(&call, Purpose::Script)).await?;
        refusals.extend(Box::pin(checked.late_refusals(&call)).await);
        let (late, early): (Refusals, Refusals) = refusals
            .into_iter()
            .partition(|(position, _)| checked.needs.positions.binary_search(position).is_ok());
        let mut refused = excluded.clone();
        refused.extend(candidates.renumber(early));
        // After a late refusal, the others may not be final.
        if late.is_empty() {
            let mut withheld = failures.note_plan(&refused).await;
            withheld.retain(|it, _| candidates.positions.binary_search(it).is_ok());
            Failure::unless_empty(Vec::from_iter(withheld))?;
        }
        let may_apply = late.is_empty() && !failures.has_ended();
        let accepted = commands.without(&refused);
        if let Err(error) = current {
            // After a power cut, the first node has no majority, and its unchanged scripts must still start their channels.
            if !(may_apply && accepted.call(self).skip_unchanged(&checked).await) {
                return Err(Failure::whole(error.reason(), error.to_string()));
            }
        } else if !late.is_empty() {
            return Err(Failure::Refused(candidates.renumber(late)));
        } else if may_apply {
            match Box::pin(accepted.call(self).commit(checked)).await {
                Err(Failure::Refused(late)) => {
                    return Err(Failure::Refused(accepted.renumber(late)));
                }
                other => other?,
            }
        }
        for (position, command) in commands.numbered() {
            if let Some(answer) = refused.get(&position) {
                let (shown, _) = without_secrets(command);
                note(self.local, self.who, &shown, answer.reason);
            }
        }
        Ok(Vec::from_iter(refused))
    }
}

impl PlanCall<'_> {
    async fn commit(&self, checked: Checked) -> Result<(), Failure> {
        if let Err(error) = &checked.entry {
            let is_skipped = self.skip_unchanged(&checked).await;
            return if is_skipped {
                Ok(())
            } else {
                Err(error.clone().into())
            };
        }
        drop(checked);
        self.log_warnings(&self.apply(&self.local.handle.ended()).await?);
        Ok(())
    }

    /// Returns whether the commands change no definition. They then only have their effects on messages.
    async fn skip_unchanged(&self, checked: &Checked) -> bool {
        if self.commands.iter().any(|it| deletes(it))
            || !is_unchanged(self.local.handle.name(), &checked.before, &checked.after)
        {
            return false;
        }
        self.log_warnings(&Box::pin(apply::follow_up(&self.executor(), &checked.needs)).await);
        true
    }

    fn log_warnings(&self, remarks: &[OperatorMessage]) {
        for remark in remarks.iter().filter(|it| it.id.ends_with('W')) {
            warn!(id = "FMQ9106W", qmgr = %self.local.handle.name(), "startup scripts: {remark}");
        }
    }
}

fn deletes(command: &str) -> bool {
    matches!(parse(command), Ok(Statement::Delete { .. }))
}

/// Whether the definitions of `me` end as they began.
pub(in crate::commands) fn is_unchanged(
    me: &QueueManagerName,
    before: &Definitions,
    after: &Definitions,
) -> bool {
    let own = |all: &Definitions| all.queue_managers.get(me).map(|it| definitions(it));
    own(before) == own(after)
}

/// Some commands of a script, and their positions in it.
#[derive(Default)]
pub(in crate::commands) struct Subset {
    positions: Vec<usize>,
    commands: Vec<String>,
}

impl Subset {
    pub(in crate::commands) fn push(&mut self, position: usize, command: &str) {
        self.positions.push(position);
        self.commands.push(command.to_owned());
    }

    pub(in crate::commands) const fn is_empty(&self) -> bool {
        self.positions.is_empty()
    }

    fn numbered(&self) -> impl Iterator<Item = (usize, &String)> {
        self.positions.iter().copied().zip(&self.commands)
    }

    fn without(&self, refused: &BTreeMap<usize, Answer>) -> Self {
        let mut rest = Self::default();
        for (position, command) in self.numbered().filter(|(it, _)| !refused.contains_key(it)) {
            rest.push(position, command);
        }
        rest
    }

    fn call<'a>(&'a self, executor: &Executor<'a>) -> PlanCall<'a> {
        PlanCall {
            server: executor.server,
            local: executor.local,
            commands: &self.commands,
            who: executor.who,
            asker: None,
            seen: EVERYTHING,
        }
    }

    /// Turns positions in the subset into positions in the script.
    fn renumber(&self, mut refusals: Refusals) -> Refusals {
        for (position, _) in &mut refusals {
            *position = self.positions.get(*position).copied().unwrap_or_default();
        }
        refusals
    }
}
