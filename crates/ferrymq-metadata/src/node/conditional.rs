//! Proposals with preconditions.

use std::time::Duration;

use bytes::Bytes;
use openraft::impls::ProgressResponder;
use tokio::sync::RwLockWriteGuard;
use tokio::time::{Instant, timeout_at};

use ferrymq_objects::{Command, CommandError};
use ferrymq_proto::storage_v1 as pb;
use ferrymq_raft::LogId;

use super::leader::Miss;
use super::propose::{Committed, Taken, behind_others, read_outcome};
use super::versions::check_enabled;
use super::{Inner, Metadata};
use crate::codec;
use crate::codec::plan::{Plan, PlanOutcome};
use crate::dependency::Dependency;
use crate::error::ProposeError;
use crate::preconditions::{Preconditions, unmet, unmet_outcome};
use crate::types::Proposal;

impl Inner {
    /// As [`Inner::propose_encoded`]. The inner error is the dependency that has changed.
    async fn propose_encoded_if(
        &self,
        proposal: &Bytes,
        preconditions: &Preconditions,
    ) -> Result<Result<pb::DefinitionOutcome, Dependency>, ProposeError> {
        // The leader checks them again.
        let known = self.applied.borrow().definitions.clone();
        if let Some(changed) = preconditions.first_unmet(proposal, &known) {
            return Ok(Err(changed.clone()));
        }
        drop(known);
        let outcome = self
            .propose_encoded(preconditions.append_to(proposal))
            .await?;
        Ok(unmet(&outcome).map_or(Ok(outcome), Err))
    }

    /// Keeps other proposals out of the log, and returns its last entry. Raft handles requests in order, so no earlier one is missed.
    async fn lock_log(&self) -> Option<(RwLockWriteGuard<'_, ()>, LogId)> {
        let lock = self.appending.write().await;
        let last = self.raft.with_raft_state(|it| it.log_ids.last().copied());
        Some((lock, last.await.ok()??))
    }

    /// Applies the whole log, checks the preconditions, and appends the proposal as the next one.
    pub(crate) async fn propose_here_if(
        &self,
        proposal: Bytes,
        preconditions: &Preconditions,
        time: Duration,
    ) -> Taken {
        let deadline = Instant::now() + time;
        self.read_index_here(time).await?;
        let locked = timeout_at(deadline, self.lock_log()).await;
        let (lock, last) = locked.ok().flatten().ok_or_else(behind_others)?;
        let now = self.wait_applied(last.index, deadline).await;
        let now = now.map_err(|_| behind_others())?;
        if let Some(changed) = preconditions.first_unmet(&proposal, &now) {
            return Ok(unmet_outcome(last.index, changed));
        }
        let written = async move {
            let (responder, result) = ProgressResponder::complete_only();
            // In a later term, the log may have entries of another leader.
            let write = self
                .raft
                .write(Proposal(proposal))
                .with_leader(last.leader_id);
            write.responder(responder).await.ok()?;
            drop((lock, now));
            result.await.ok()
        };
        match timeout_at(deadline, written).await {
            Ok(Some(result)) => self.taken(result.map(Into::into)),
            Ok(None) | Err(_) => Err(Miss::in_doubt(None, "no majority confirmed it in time")),
        }
    }
}

impl Metadata {
    /// As [`Self::propose`], if the preconditions hold. Otherwise nothing changes, and the inner error is a dependency that differs.
    ///
    /// # Errors
    /// As [`Self::propose`].
    pub async fn propose_if(
        &self,
        command: &Command,
        preconditions: &Preconditions,
    ) -> Result<Result<Committed, Dependency>, ProposeError> {
        let enabled = self.wait_enabled(std::slice::from_ref(command)).await;
        check_enabled(command, enabled)?;
        let proposal = codec::encode_command(command);
        match self
            .inner
            .propose_encoded_if(&proposal, preconditions)
            .await?
        {
            Ok(outcome) => read_outcome(command, &outcome).map(Ok),
            Err(changed) => Ok(Err(changed)),
        }
    }

    /// Proposes a plan, as [`Self::propose_if`] does a command.
    ///
    /// # Errors
    /// As [`Self::propose`]; 9015 until plans are enabled. The refusal of one of its commands is an outcome.
    pub async fn propose_plan(
        &self,
        plan: &Plan,
        preconditions: &Preconditions,
    ) -> Result<Result<PlanOutcome, Dependency>, ProposeError> {
        let version = plan.version();
        if self.inner.command_version() < version {
            return Err(CommandError::NotYet { version }.into());
        }
        let outcome = match self
            .inner
            .propose_encoded_if(&plan.encode(), preconditions)
            .await?
        {
            Ok(outcome) => outcome,
            Err(changed) => return Ok(Err(changed)),
        };
        let unreadable = || format!("the outcome {:?} is unreadable", outcome.words);
        PlanOutcome::read(&outcome)
            .map(Ok)
            .ok_or_else(|| ProposeError::InDoubt(unreadable()))
    }
}
