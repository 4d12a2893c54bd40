//! Decides whether startup scripts may run.

use ferrymq_runtime::error::RunError;

use super::{Ending, Runner, Scripts};
use crate::autoconfig::skipped_purges::exposure;
use crate::commands::stages::{Rules, StageResult};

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
        let forecast = result.forecast.unwrap_or_default();
        let left_open = forecast.left_open.map(|it| {
            format!("an unfinished run has left access that this run would not revoke: {it}. Revoke it in the scripts (in a uniform cluster, on another member), {last_resort}")
        });
        // A first start serves nobody until it has succeeded, and its stages report their own refusals.
        if self.scripts == Scripts::FirstStart {
            return match left_open {
                Some(cause) => Ok(Some(Ending::Cancelled(cause))),
                None => self.unfinished.save(&self.written).map(|()| None),
            };
        }
        if self.rules.is_strict && result.missed.is_some() {
            self.progress.add_refusals(result.refusals);
            return Ok(Some(Ending::Refused));
        }
        // Scripts that open nothing must run, because they may revoke access.
        let missed = unread
            .or(result.missed)
            .filter(|_| was_unsafe || forecast.opens);
        if let Some(cause) = missed.or(forecast.exposure).or(left_open) {
            self.progress.add_refusals(result.refusals);
            return Ok(Some(Ending::Cancelled(cause)));
        }
        // The file keeps a single copy from serving before the end of its scripts.
        if forecast.must_finish
            && let Err(cause) = self.unfinished.save(&self.written)
        {
            return Ok(Some(Ending::Cancelled(format!(
                "they grant access before they restrict it or empty its queue, and their progress cannot be saved ({cause}). Check the disk and its free space"
            ))));
        }
        Ok(None)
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
