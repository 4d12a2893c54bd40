//! Commands on their way to the leader.

use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use openraft::errors::ClientWriteError;
use openraft::raft::{WriteOption, WriteResult};
use tokio::time::{Instant, timeout_at};

use ferrymq_objects::{Applied, Command};
use ferrymq_proto::raft_v1 as wire;
use ferrymq_proto::raft_v1::propose_response::Result as Answer;
use ferrymq_proto::storage_v1 as pb;
use ferrymq_store::with_cause;

use super::Inner;
use super::leader::{Attempt, Miss, leader_of};
use crate::codec::{self, Proposed};
use crate::config::{COMMAND_BYTES_MAX, PEER_MESSAGE_BYTES_MAX};
use crate::error::ProposeError;
use crate::peers::PeerClient;
use crate::preconditions::{self, Preconditions};
use crate::types::{Proposal, TypeConfig};

/// A command that was applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committed {
    /// The index in the log at which it was applied: who has applied it sees the change.
    pub index: u64,
    /// What it did.
    pub applied: Applied,
}

/// What became of one attempt to propose a command.
pub(crate) type Taken = Attempt<pb::DefinitionOutcome>;

pub(crate) fn behind_others() -> Miss {
    Miss::not_taken(None, "earlier changes were not applied in time")
}

fn taken_from_proto(node: u64, response: wire::ProposeResponse) -> Taken {
    match response.result {
        Some(Answer::Outcome(outcome)) => Ok(outcome),
        Some(Answer::Redirect(to)) => Err(Miss::redirected(node, to)),
        Some(Answer::InDoubt(to)) => {
            let why = format!("node {node} lost its leadership or its quorum");
            Err(Miss::in_doubt(leader_of(to), why))
        }
        None => Err(Miss::malformed(node)),
    }
}

pub(crate) fn read_outcome(
    command: &Command,
    outcome: &pb::DefinitionOutcome,
) -> Result<Committed, ProposeError> {
    let applied = codec::outcome_from_proto(command.request, outcome);
    let applied = applied.map_err(|e| ProposeError::Format(with_cause(&e)))?;
    Ok(Committed {
        index: outcome.index,
        applied: applied?,
    })
}

impl Inner {
    /// Proposes a command to this node's Raft.
    pub(crate) async fn propose_here(&self, proposal: Bytes, time: Duration) -> Taken {
        if let Some(preconditions) = Preconditions::of(&proposal) {
            return Box::pin(self.propose_here_if(proposal, &preconditions, time)).await;
        }
        let taken = self.propose_all_here(vec![proposal], time).await.pop();
        taken.expect("each proposal gets an answer")
    }

    /// Proposes commands to this node's Raft, one right behind the other: they share what they wait for. One that is not taken has none
    /// behind it that is.
    pub(crate) async fn propose_all_here(
        &self,
        proposals: Vec<Bytes>,
        time: Duration,
    ) -> Vec<Taken> {
        let deadline = Instant::now() + time;
        let count = proposals.len();
        if let Err(miss) = self.read_index_here(time).await {
            return vec![Err(miss); count];
        }
        let Ok(lock) = timeout_at(deadline, self.appending.read()).await else {
            return vec![Err(behind_others()); count];
        };
        let mut taken = Vec::with_capacity(count);
        let written = self
            .raft
            .client_write_many(proposals.into_iter().map(Proposal), WriteOption::default());
        let written = timeout_at(deadline, written).await;
        drop(lock);
        let why = match written {
            Ok(Ok(mut results)) => loop {
                match timeout_at(deadline, results.next()).await {
                    Ok(Some(Ok(result))) => taken.push(self.taken(result)),
                    Ok(Some(Err(error))) => break error.to_string(),
                    Ok(None) => break "Raft gave no answer".to_owned(),
                    Err(_) => break "no majority confirmed it in time".to_owned(),
                }
                if taken.len() == count {
                    return taken;
                }
            },
            Ok(Err(error)) => error.to_string(),
            Err(_) => "Raft did not accept it in time".to_owned(),
        };
        taken.resize(count, Err(Miss::in_doubt(None, why)));
        taken
    }

    pub(crate) fn taken(&self, result: WriteResult<TypeConfig>) -> Taken {
        match result {
            Ok(written) => (written.response.0).ok_or_else(|| {
                Miss::in_doubt(None, "it was applied, but its result is no longer stored")
            }),
            Err(ClientWriteError::ForwardToLeader(to)) => Err(self.not_leading(to.leader_id)),
            Err(ClientWriteError::LogEntryDiscarded(to)) => Err(Miss::in_doubt(
                to.leader_id,
                "the leader lost its leadership",
            )),
            Err(error) => Err(Miss::not_taken(None, error.to_string())),
        }
    }

    /// Gives the leader all commands at once. `None` unless it applies them all.
    async fn propose_together(&self, commands: &[Command]) -> Option<Vec<pb::DefinitionOutcome>> {
        let proposals: Vec<Bytes> = commands.iter().map(codec::encode_command).collect();
        let is_sound = |p: &Bytes| p.len() <= COMMAND_BYTES_MAX && codec::decode_command(p).is_ok();
        if commands.len() < 2
            || self.divergence.problem().is_some()
            || proposals.iter().map(Bytes::len).sum::<usize>() > PEER_MESSAGE_BYTES_MAX / 2
            || !proposals.iter().all(is_sound)
        {
            return None;
        }
        let (leader, time) = (self.metrics().current_leader?, self.config.propose_timeout);
        let taken = if leader == self.config.node {
            self.propose_all_here(proposals, time).await
        } else {
            let message = wire::ProposeAllRequest { proposals };
            let ask =
                |mut client: PeerClient, request| async move { client.propose_all(request).await };
            let answers = self
                .call_leader(leader, time, message, ask)
                .await
                .ok()?
                .answers;
            Vec::from_iter(answers.into_iter().map(|it| taken_from_proto(leader, it)))
        };
        let outcomes: Vec<_> = taken.into_iter().map_while(Result::ok).collect();
        (outcomes.len() == commands.len()).then_some(outcomes)
    }

    /// Proposes commands in their order, as [`Inner::propose`] does each, and waits for all of them together.
    pub(crate) async fn propose_all(
        &self,
        commands: &[Command],
    ) -> Vec<Result<Committed, ProposeError>> {
        let deadline = Instant::now() + self.config.propose_timeout;
        if let Some(outcomes) = self.propose_together(commands).await {
            let last = outcomes.iter().map(|outcome| outcome.index).max();
            // They are done, whether this node has them or not.
            drop(self.wait_applied(last.unwrap_or_default(), deadline).await);
            let answers = commands.iter().zip(&outcomes);
            return Vec::from_iter(answers.map(|(command, it)| read_outcome(command, it)));
        }
        // One by one, those that were done are answered as they were then.
        let mut answers = Vec::with_capacity(commands.len());
        for command in commands {
            answers.push(self.propose(command).await);
        }
        answers
    }

    /// Proposes a command, wherever the leader is, until it is applied or time runs out.
    pub(crate) async fn propose(&self, command: &Command) -> Result<Committed, ProposeError> {
        let outcome = self.propose_encoded(codec::encode_command(command)).await?;
        read_outcome(command, &outcome)
    }

    /// Refuses a proposal that must stay out of the log. Returns how long it may take.
    pub(crate) async fn check_proposal(&self, proposal: &Bytes) -> Result<Duration, ProposeError> {
        let time = self.config.propose_timeout;
        match codec::decode_proposal(proposal) {
            Ok(Proposed::Plan(plan)) => {
                let time = time.saturating_add(plan.extra_time());
                let checked = tokio::task::spawn_blocking(move || plan.validate()).await;
                checked.map_err(|e| ProposeError::Stopped(e.to_string()))??;
                Ok(time)
            }
            _ if proposal.len() > COMMAND_BYTES_MAX => Err(ProposeError::TooLarge {
                bytes: proposal.len(),
                max: COMMAND_BYTES_MAX,
            }),
            Ok(_) => Ok(time),
            Err(e) => Err(ProposeError::Format(with_cause(&e))),
        }
    }

    /// As [`Inner::propose`], for a proposal that is safe to repeat.
    pub(crate) async fn propose_encoded(
        &self,
        proposal: Bytes,
    ) -> Result<pb::DefinitionOutcome, ProposeError> {
        let time = self.check_proposal(&proposal).await?;
        let (deadline, proposal) = (Instant::now() + time, &proposal);
        let attempt = |leader, time| async move {
            let proposal = proposal.clone();
            if leader == self.config.node {
                return self.propose_here(proposal, time).await;
            }
            let ask =
                |mut client: PeerClient, request| async move { client.propose(request).await };
            let response = self.call_leader(leader, time, wire::ProposeRequest { proposal }, ask);
            taken_from_proto(leader, response.await?)
        };
        let (outcome, doubt) =
            self.at_leader(deadline, attempt)
                .await
                .map_err(|miss| match miss {
                    Miss::NotTaken { why, .. } => ProposeError::NoQuorum(why),
                    Miss::InDoubt { why, .. } => ProposeError::InDoubt(why),
                    Miss::Stopped(why) => ProposeError::Stopped(why),
                })?;
        // Let the caller see the change on this node too. It is done even if that takes too long.
        drop(self.wait_applied(outcome.index, deadline).await);
        // An unmet precondition is not remembered, so an earlier attempt that is still on its way may yet pass.
        match doubt.filter(|_| preconditions::unmet(&outcome).is_some()) {
            Some(doubt) => Err(ProposeError::InDoubt(doubt)),
            None => Ok(outcome),
        }
    }
}
