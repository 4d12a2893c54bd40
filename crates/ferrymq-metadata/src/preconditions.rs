//! Proposals that enter the log only if the definitions that their checks read are unchanged (ADR 9).
//!
//! The leader decides this, not the state machine, so it needs no command version.

use std::time::Duration;

use bytes::Bytes;
use openraft::impls::ProgressResponder;
use tokio::sync::RwLockWriteGuard;
use tokio::time::{Instant, timeout_at};

use ferrymq_objects::{Command, Definitions};
use ferrymq_proto::storage_v1 as pb;
use ferrymq_types::QueueManagerName;

use crate::codec::{self, Proposed};
use crate::dependency::Dependency;
use crate::error::ProposeError;
use crate::handle::{Inner, Metadata};
use crate::propose::{Committed, Taken, read_outcome};
use crate::types::{LogId, Proposal};

/// The first word of the outcome of a proposal that stayed out of the log. The kind and name of the dependency follow.
const UNMET: &str = "unmet precondition";

/// The dependencies of a proposal, as its checks found them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Preconditions(Vec<(Dependency, u64)>);

impl Preconditions {
    /// For a proposal to this queue manager. The checks must read no older definitions.
    #[must_use]
    pub fn new(
        definitions: &Definitions,
        queue_manager: &QueueManagerName,
        dependencies: impl IntoIterator<Item = Dependency>,
    ) -> Self {
        let with_digest = |it: Dependency| (it.clone(), it.digest(definitions, queue_manager));
        Self(dependencies.into_iter().map(with_digest).collect())
    }

    /// `None` if the encoded proposal has none.
    pub(crate) fn of(proposal: &[u8]) -> Option<Self> {
        let all = ferrymq_proto::preconditions::decode(proposal)
            .ok()?
            .into_iter();
        let known =
            all.filter_map(|(kind, name, digest)| Some((Dependency::read(&kind, name)?, digest)));
        Some(Self(known.collect())).filter(|it| !it.0.is_empty())
    }

    fn append_to(&self, proposal: &[u8]) -> Bytes {
        let all = self.0.iter().map(|(dependency, digest)| {
            let (kind, name) = dependency.kind_and_name();
            (kind.to_owned(), name.to_owned(), *digest)
        });
        ferrymq_proto::preconditions::append(proposal, all.collect())
    }

    /// A proposal that is repeated has none: it gets its earlier outcome.
    fn first_unmet(&self, proposal: &Bytes, now: &Definitions) -> Option<&Dependency> {
        self.0.first()?;
        let mut remembered = now.remembered.iter();
        let queue_manager = match codec::decode_proposal(proposal).ok()? {
            Proposed::Command(command) if remembered.all(|it| it.request != command.request) => {
                if let Some((refusing, _)) = self.0.iter().find(|(it, _)| it.refuses(now, &command))
                {
                    return Some(refusing);
                }
                command.queue_manager
            }
            Proposed::Plan(plan) if remembered.all(|it| plan.outcome(it).is_none()) => {
                plan.queue_manager()?
            }
            _ => return None,
        };
        let differs = |(it, digest): &&(Dependency, u64)| it.digest(now, &queue_manager) != *digest;
        self.0.iter().find(differs).map(|(it, _)| it)
    }
}

/// The dependency that kept a proposal out of the log.
pub(crate) fn unmet(outcome: &pb::DefinitionOutcome) -> Option<Dependency> {
    match outcome.words.as_slice() {
        [first, kind, name] if first == UNMET => Dependency::read(kind, name.clone()),
        _ => None,
    }
}

impl Inner {
    /// As [`Inner::propose_encoded`]. The inner error is the dependency that has changed.
    pub(crate) async fn propose_encoded_if(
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
        if let Err(not_leading) = self.read_index_here(time).await {
            return not_leading.into();
        }
        let Ok(Some((lock, last))) = timeout_at(deadline, self.lock_log()).await else {
            return Taken::behind_others();
        };
        let Ok(now) = self.wait_applied(last.index, deadline).await else {
            return Taken::behind_others();
        };
        if let Some(changed) = preconditions.first_unmet(&proposal, &now) {
            let (kind, name) = changed.kind_and_name();
            return Taken::Applied(pb::DefinitionOutcome {
                index: last.index,
                words: [UNMET, kind, name].map(str::to_owned).into(),
            });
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
            Ok(None) | Err(_) => Taken::Unknown {
                leader: None,
                why: "no majority confirmed it in time".to_owned(),
            },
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
        crate::versions::check_enabled(command, enabled)?;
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
}
