//! Decides whether startup scripts may run, and whether the queue manager may serve after them.

use ferrymq_mqsc::{ScriptGuard, emptied_queue, parse};

use super::{Ending, Runner, Scripts, Skip};
use crate::autoconfig::early_grants::EarlyGrants;
use crate::autoconfig::skipped_purges::exposure;
use crate::commands::stages::{Rules, StageResult};
use crate::error::RunError;

impl Runner<'_> {
    /// Decides whether the stages may run.
    pub(super) async fn rehearse(
        &mut self,
        unread: Option<String>,
    ) -> Result<Option<Ending>, RunError> {
        let was_unsafe = self.unfinished.exists();
        let last_resort = format!(
            "or delete {} to serve as it is",
            self.unfinished.path().display()
        );
        if self.commands.is_empty() {
            // Their volume may not be mounted.
            let empty = || format!("they are now empty. Restore them, {last_resort}");
            return Ok(was_unsafe.then(|| Ending::Cancelled(unread.unwrap_or_else(empty))));
        }
        if let Some(ending) = self.check_spared_queues().await {
            return Ok(Some(ending));
        }
        if self.is_resumed && unread.is_none() {
            return Ok(None);
        }
        let replaced = self.unfinished.replaced_by(&self.written);
        let rules = Rules {
            is_rehearsal: true,
            is_new: self.unfinished.commands().is_some_and(|it| it.is_empty()),
            has_unread: unread.is_some(),
            ..self.rules
        };
        let mut result = StageResult::default();
        if self.scripts == Scripts::EachStart || !replaced.is_empty() {
            result = match self.run_patiently(rules, &replaced).await? {
                Ok(result) => result,
                Err(cause) => return Ok(Some(Ending::Interrupted(cause.reason))),
            };
        }
        let left_open = result.forecast.left_open.map(|it| {
            format!("an unfinished run has left access that this run would not revoke: {it}. Revoke it in the scripts (in a uniform cluster, on another member), {last_resort}")
        });
        // A first start serves nobody until it has succeeded, and its stages report their own refusals.
        if self.scripts == Scripts::FirstStart {
            return match left_open {
                Some(cause) => Ok(Some(Ending::Cancelled(cause))),
                None => self.unfinished.save(&self.written).map(|()| None),
            };
        }
        self.progress.add_refusals(result.refusals);
        if self.rules.is_strict && result.missed.is_some() {
            return Ok(Some(Ending::Refused));
        }
        // Scripts that open nothing must run, because they may revoke access.
        let missed = unread
            .or(result.missed)
            .filter(|_| was_unsafe || result.forecast.opens);
        if let Some(cause) = missed.or(result.forecast.exposure).or(left_open) {
            return Ok(Some(Ending::Cancelled(cause)));
        }
        Ok(match Box::pin(self.find_early_grants()).await {
            Ok(grants) => Box::pin(self.mark_if_unsafe(result.forecast.must_finish, grants))
                .await
                .err(),
            Err(cause) => Some(Ending::Cancelled(cause)),
        })
    }

    /// The error says why the scripts must not run.
    async fn find_early_grants(&self) -> Result<EarlyGrants, String> {
        let spared = (0..self.written.len())
            .filter(|it| self.skip(*it, &ScriptGuard::default()) == Some(Skip::Precaution));
        let written = self
            .written
            .iter()
            .map(|it| self.progress.moves.continued(it));
        EarlyGrants::find(
            self.server,
            self.name,
            written.collect(),
            &self.commands,
            spared.collect(),
        )
        .await
    }

    /// Keeps a single copy from serving before the end of its scripts, if they pass through an unsafe state or have an early grant.
    async fn mark_if_unsafe(
        &mut self,
        must_finish: bool,
        grants: EarlyGrants,
    ) -> Result<(), Ending> {
        let unsaved = |cause| {
            Ending::Cancelled(format!(
                "they grant access before they restrict it or empty its queue, and their progress cannot be saved ({cause}). Check the disk and its free space"
            ))
        };
        self.progress.is_otherwise_safe = !(must_finish || self.must_finish());
        if !grants.is_empty() {
            // Without a majority, it serves with its earlier definitions instead of waiting.
            if !self.unfinished.exists() {
                self.server
                    .host()
                    .metadata()
                    .current()
                    .await
                    .map_err(|it| Ending::Interrupted(it.reason()))?;
            }
            self.progress.early_grants.add(grants);
            self.unfinished.save(&self.written).map_err(unsaved)?;
            self.file.save(&self.progress).map_err(unsaved)?;
        } else if must_finish {
            self.unfinished.save(&self.written).map_err(unsaved)?;
        }
        Ok(())
    }

    pub(super) async fn check_early_grants(&self) -> Option<Ending> {
        let local = self.server.queue_managers().local(self.name);
        let exposure = self.progress.early_grants.exposure(local.as_ref()).await?;
        let failed = self.progress.refusals.iter().find(|(position, _)| {
            self.written
                .get(**position)
                .is_some_and(|it| parse(it).is_ok_and(|it| emptied_queue(&it).is_some()))
        });
        let failure = failed
            .map(|(_, it)| format!(" ({})", it.lines.join(" ")))
            .unwrap_or_default();
        Some(Ending::Cancelled(format!(
            "{exposure}{failure}. Edit the scripts to MOVE the messages to a queue with room, or to revoke that access and then delete {}",
            self.unfinished.path().display()
        )))
    }

    async fn check_spared_queues(&self) -> Option<Ending> {
        let next = self.progress.next;
        let spared = self
            .progress
            .moves
            .spared_on_suspicion(&self.written, &self.commands, next);
        let definitions = self.server.host().metadata().definitions();
        let objects = definitions.queue_managers.get(self.name)?;
        let local = self.server.queue_managers().local(self.name);
        let rest = self.written.get(next..)?.iter();
        let rest = Vec::from_iter(rest.map(|it| self.progress.moves.continued(it)));
        match exposure(objects, local.as_ref(), &rest, |it| {
            spared.contains(&next.saturating_add(it))
        })
        .await
        {
            Ok(cause) => cause.map(Ending::Cancelled),
            Err(cause) => Some(Ending::Interrupted(cause.reason)),
        }
    }
}
