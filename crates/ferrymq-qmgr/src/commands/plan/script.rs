//! Runs the definitions of a startup script as a plan. Unlike in other plans, the remaining commands may apply when one is refused.

use std::collections::BTreeMap;

use ferrymq_metadata::{PROPOSED_TOGETHER_MAX, ProposeError};
use ferrymq_mqsc::{Answer, ScriptGuard, Statement, definitions, parse, without_secrets};
use ferrymq_objects::{Command, Definitions, OperatorMessage};
use ferrymq_proto::status::CallError;
use ferrymq_types::{QueueManagerName, ReasonCode, mqrccf};
use tracing::warn;

use super::check::{self, Checked, Purpose};
use super::{Failure, PlanCall, Refusals, apply};
use crate::commands::stages::StageFailures;
use crate::commands::{EVERYTHING, Executor, note, run_all};
use crate::error::call_error_with;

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
            for (position, answer) in &refused {
                failures.note(*position, answer);
            }
            let mut withheld = failures.withheld(0).await;
            withheld.retain(|it, _| candidates.positions.binary_search(it).is_ok());
            Failure::unless_empty(Vec::from_iter(withheld))?;
        }
        let may_apply = late.is_empty() && !failures.has_ended();
        // A deletion that runs singly may yet fail, and later commands then find its object and records.
        if may_apply
            && obstacle(&checked).is_some()
            && let Some((deletion, _)) = commands
                .numbered()
                .find(|(position, it)| deletes(it) && !refused.contains_key(position))
        {
            refused.retain(|position, it| {
                *position < deletion
                    || ![ReasonCode::UNKNOWN_OBJECT_NAME, mqrccf::CHANNEL_NOT_FOUND]
                        .contains(&it.reason)
            });
        }
        let accepted = commands.without(&refused);
        if let Err(error) = current {
            // After a power cut, the first node has no majority, and its unchanged scripts must still start their channels.
            if !(may_apply && accepted.call(self).skip_unchanged(&checked).await) {
                return Err(Failure::whole(error.reason(), error.to_string()));
            }
        } else if !late.is_empty() {
            return Err(Failure::Refused(candidates.renumber(late)));
        } else if may_apply {
            let failed = match Box::pin(accepted.call(self).commit(
                checked,
                &accepted.positions,
                failures,
            ))
            .await
            {
                Err(Failure::Refused(late)) => Err(Failure::Refused(accepted.renumber(late))),
                other => other,
            };
            refused.extend(failed?);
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
    /// Returns the commands that failed although others were applied, by their `positions` in the script.
    async fn commit(
        &self,
        checked: Checked,
        positions: &[usize],
        failures: &mut StageFailures<'_>,
    ) -> Result<Refusals, Failure> {
        let Some(obstacle) = obstacle(&checked) else {
            drop(checked);
            self.log_warnings(&self.apply(&self.local.handle.ended()).await?);
            return Ok(Vec::new());
        };
        // Even a script that ends where it began may pass through states that expose messages.
        if self.skip_unchanged(&checked).await {
            return Ok(Vec::new());
        }
        drop(checked);
        let cluster = self.local.handle.objects().attributes.uniform_cluster();
        if self.commands.len() > 1 && (cluster.is_some() || self.local.handle.is_replicated()) {
            warn!(id = "FMQ9104W", qmgr = %self.local.handle.name(), "the definitions of the startup scripts take effect one by one, because {obstacle}");
        }
        Box::pin(self.run_one_by_one(positions, failures)).await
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

    async fn run_one_by_one(
        &self,
        positions: &[usize],
        failures: &mut StageFailures<'_>,
    ) -> Result<Refusals, Failure> {
        let (mut guard, mut refusals) = (ScriptGuard::default(), Vec::new());
        let numbered = Vec::from_iter(positions.iter().copied().zip(self.commands.iter().cloned()));
        // An application can make a deletion fail after its check.
        let parts = numbered.split_inclusive(|(_, it)| deletes(it));
        for some in Vec::from_iter(parts.flat_map(|it| it.chunks(PROPOSED_TOGETHER_MAX))) {
            let mut withheld = failures.withheld(some.first().map_or(0, |it| it.0)).await;
            if failures.has_ended() {
                break;
            }
            let wanted = some.iter().filter(|(it, _)| !withheld.contains_key(it));
            let wanted = Vec::from_iter(wanted.map(|(_, it)| it.clone()));
            let batch = run_all(self.server, self.local, &wanted, self.who, None, self.seen);
            let mut batch = Box::pin(batch).await.into_iter();
            for (position, command) in some {
                let Some(answer) = withheld.remove(position).or_else(|| batch.next()) else {
                    break;
                };
                guard.note(command, answer.reason, &answer.lines);
                if guard.is_interrupted() {
                    return Err(Failure::whole(answer.reason, answer.lines.join(" ")));
                }
                if !answer.is_done() {
                    failures.note(*position, &answer);
                    refusals.push((*position, answer));
                }
            }
        }
        Ok(refusals)
    }

    fn log_warnings(&self, remarks: &[OperatorMessage]) {
        for remark in remarks.iter().filter(|it| it.id.ends_with('W')) {
            warn!(id = "FMQ9106W", qmgr = %self.local.handle.name(), "startup scripts: {remark}");
        }
    }
}

/// Why the commands cannot be one plan.
const fn obstacle(checked: &Checked) -> Option<&'static str> {
    if checked.after.command_version < Command::VERSION_OF_PLANS {
        Some("the upgrade is not confirmed")
    } else if matches!(checked.entry, Err(ProposeError::TooLarge { .. })) {
        Some("they exceed the size of a plan")
    } else {
        None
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
