//! Commands on their way to the leader, and reads that must be current.

use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use openraft::errors::{ClientWriteError, LinearizableReadError, RaftError};
use openraft::raft::WriteResult;
use openraft::{LinearizerOption, ReadPolicy};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use ferrymq_objects::{Applied, Command};
use ferrymq_proto::raft_v1 as wire;
use ferrymq_proto::storage_v1 as pb;
use ferrymq_types::ReasonCode;

use crate::codec::{self, Proposed};
use crate::config::{COMMAND_BYTES_MAX, PEER_MESSAGE_BYTES_MAX};
use crate::error::{ProposeError, ReadError};
use crate::handle::Inner;
use crate::network::{was_not_sent, was_refused};
use crate::preconditions::{self, Preconditions};
use crate::types::{Proposal, TypeConfig, with_cause};

/// How long to wait before asking again, when nobody says when it is worth it.
pub(crate) const PAUSE: Duration = Duration::from_millis(50);

/// A command that was applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committed {
    /// The index in the log at which it was applied: who has applied it sees the change.
    pub index: u64,
    /// What it did.
    pub applied: Applied,
}

/// What became of a command on this node.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Taken {
    Applied(pb::DefinitionOutcome),
    /// Surely not taken; perhaps by who leads.
    No {
        leader: Option<u64>,
        why: String,
    },
    /// It may or may not take effect.
    Unknown {
        leader: Option<u64>,
        why: String,
    },
    /// Raft has stopped here; surely not taken.
    Stopped(String),
}

/// Why this node cannot say what is current.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum NotLeading {
    Other { leader: Option<u64>, why: String },
    Stopped(String),
}

impl Taken {
    pub(crate) fn behind_others() -> Self {
        Self::No {
            leader: None,
            why: "earlier changes were not applied in time".to_owned(),
        }
    }
}

impl From<NotLeading> for Taken {
    fn from(error: NotLeading) -> Self {
        match error {
            NotLeading::Other { leader, why } => Self::No { leader, why },
            NotLeading::Stopped(why) => Self::Stopped(why),
        }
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
    /// Proves that this node leads, by hearing from a majority now, and returns the index that a current read waits for.
    ///
    /// A leader that was paused, or that lost its majority, fails here: so it takes no command that it may not be able to commit
    /// (invariants R3, R5).
    pub(crate) async fn read_index_here(&self, time: Duration) -> Result<u64, NotLeading> {
        let option = LinearizerOption::from(ReadPolicy::ReadIndex)
            .with_wait_timeout(self.config.election_timeout);
        let proof = self.raft.get_read_linearizer(option);
        let other = |leader, why: String| Err(NotLeading::Other { leader, why });
        match timeout(time, proof).await {
            Ok(Ok(proof)) => Ok(proof.read_log_id().index()),
            Ok(Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(to)))) => {
                // Between its election and its first proof the leader names nobody, or itself.
                let leader = to.leader_id.filter(|id| *id != self.config.node);
                other(
                    leader,
                    format!("node {} is not the leader", self.config.node),
                )
            }
            Ok(Err(RaftError::APIError(error @ LinearizableReadError::QuorumNotEnough(_)))) => {
                other(None, error.to_string())
            }
            Ok(Err(RaftError::Fatal(error))) => Err(NotLeading::Stopped(error.to_string())),
            Err(_) => other(None, "no majority answers".to_owned()),
        }
    }

    /// Proposes a command to this node's Raft.
    pub(crate) async fn propose_here(&self, proposal: Bytes, time: Duration) -> Taken {
        if let Some(preconditions) = Preconditions::of(&proposal) {
            return Box::pin(self.propose_here_if(proposal, &preconditions, time)).await;
        }
        let taken = self.propose_all_here(vec![proposal], time).await;
        taken.into_iter().next().unwrap_or(Taken::No {
            leader: None,
            why: "it was not proposed".to_owned(),
        })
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
        if let Err(not_leading) = self.read_index_here(time).await {
            return vec![not_leading.into(); count];
        }
        let Ok(lock) = timeout_at(deadline, self.appending.read()).await else {
            return vec![Taken::behind_others(); count];
        };
        let unknown = |why: String| Taken::Unknown { leader: None, why };
        let mut taken = Vec::with_capacity(count);
        let written = self
            .raft
            .client_write_many(proposals.into_iter().map(Proposal));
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
        taken.resize(count, unknown(why));
        taken
    }

    pub(crate) fn taken(&self, result: WriteResult<TypeConfig>) -> Taken {
        match result {
            Ok(written) => match written.response.0 {
                Some(outcome) => Taken::Applied(outcome),
                None => Taken::Unknown {
                    leader: None,
                    why: "it was applied, but its result is no longer stored".to_owned(),
                },
            },
            Err(ClientWriteError::ForwardToLeader(to)) => Taken::No {
                leader: to.leader_id.filter(|id| *id != self.config.node),
                why: format!("node {} is not the leader", self.config.node),
            },
            Err(ClientWriteError::LogEntryDiscarded(to)) => Taken::Unknown {
                leader: to.leader_id,
                why: "the leader lost its leadership".to_owned(),
            },
            Err(
                error @ (ClientWriteError::ChangeMembershipError(_)
                | ClientWriteError::PreconditionFailed(_)),
            ) => Taken::No {
                leader: None,
                why: error.to_string(),
            },
        }
    }

    /// Proposes commands to the node that leads, by what this node knows. None if it does not take them all.
    async fn propose_all_there(
        &self,
        leader: u64,
        proposals: Vec<Bytes>,
        time: Duration,
    ) -> Option<Vec<pb::DefinitionOutcome>> {
        let member = self.member(leader)?;
        let mut client = timeout(time, self.peers.client(&member)).await.ok()?.ok()?;
        let mut request = tonic::Request::new(wire::ProposeAllRequest { proposals });
        request.set_timeout(time);
        let response = timeout(time, client.propose_all(request))
            .await
            .ok()?
            .ok()?;
        self.peers.check_answer(leader, response.metadata()).ok()?;
        let answers = response.into_inner().answers.into_iter();
        let outcomes = answers.map(|answer| match answer.result {
            Some(wire::propose_response::Result::Outcome(outcome)) => Some(outcome),
            Some(
                wire::propose_response::Result::Redirect(_)
                | wire::propose_response::Result::InDoubt(_),
            )
            | None => None,
        });
        outcomes.collect()
    }

    /// Proposes commands in their order, as [`Inner::propose`] does each, and waits for all of them together.
    pub(crate) async fn propose_all(
        &self,
        commands: &[Command],
    ) -> Vec<Result<Committed, ProposeError>> {
        let deadline = Instant::now() + self.config.propose_timeout;
        let proposals: Vec<Bytes> = commands.iter().map(codec::encode_command).collect();
        let is_sound = |p: &Bytes| p.len() <= COMMAND_BYTES_MAX && codec::decode_command(p).is_ok();
        let mut outcomes = None;
        let bytes: usize = proposals.iter().map(Bytes::len).sum();
        let is_one_message = bytes <= PEER_MESSAGE_BYTES_MAX / 2;
        let is_together = commands.len() > 1 && self.divergence.problem().is_none();
        if is_together && is_one_message && proposals.iter().all(is_sound) {
            let time = self.config.propose_timeout;
            outcomes = match self.metrics().current_leader {
                Some(id) if id == self.config.node => {
                    let taken = self.propose_all_here(proposals, time).await;
                    let applied = taken.into_iter().map(|taken| match taken {
                        Taken::Applied(outcome) => Some(outcome),
                        Taken::No { .. } | Taken::Unknown { .. } | Taken::Stopped(_) => None,
                    });
                    applied.collect()
                }
                Some(id) => self.propose_all_there(id, proposals, time).await,
                None => None,
            };
        }
        let mut answers = Vec::with_capacity(commands.len());
        match outcomes.filter(|outcomes: &Vec<_>| outcomes.len() == commands.len()) {
            Some(outcomes) => {
                let last = outcomes.iter().map(|outcome| outcome.index).max();
                // They are done, whether this node has them or not.
                drop(self.wait_applied(last.unwrap_or_default(), deadline).await);
                for (command, outcome) in commands.iter().zip(outcomes) {
                    answers.push(read_outcome(command, &outcome));
                }
            }
            // One by one, those that were done are answered as they were then.
            None => {
                for command in commands {
                    answers.push(self.propose(command).await);
                }
            }
        }
        answers
    }

    /// Proposes a command to the node that leads, by what this node knows.
    async fn propose_there(&self, leader: u64, proposal: Bytes, time: Duration) -> Taken {
        use wire::propose_response::Result as Answer;

        let no = |leader, why: String| Taken::No { leader, why };
        let Some(member) = self.member(leader) else {
            return no(None, format!("node {leader} is not known"));
        };
        let mut client = match timeout(time, self.peers.client(&member)).await {
            Ok(Ok(client)) => client,
            Ok(Err(why)) => return no(None, why),
            Err(_) => return no(None, format!("no connection to node {leader} in time")),
        };
        let mut request = tonic::Request::new(wire::ProposeRequest { proposal });
        request.set_timeout(time);
        let unknown = |why: String| Taken::Unknown { leader: None, why };
        let response = match timeout(time, client.propose(request)).await {
            Ok(Ok(response)) => response,
            Ok(Err(status)) => {
                let why = self.peers.failed(leader, &status);
                self.peers.note(leader, Some(&why));
                return if was_not_sent(&status) || was_refused(&status) {
                    no(None, why)
                } else {
                    unknown(why)
                };
            }
            Err(_) => {
                self.peers.note(leader, Some("no answer in time"));
                return unknown(format!("node {leader} did not answer in time"));
            }
        };
        if let Err(why) = self.peers.check_answer(leader, response.metadata()) {
            return unknown(why);
        }
        let known = |redirect: &wire::Redirect| Some(redirect.leader).filter(|id| *id != 0);
        match response.into_inner().result {
            Some(Answer::Outcome(outcome)) => Taken::Applied(outcome),
            Some(Answer::Redirect(redirect)) => no(
                known(&redirect),
                format!("node {leader} is not the leader or has no quorum"),
            ),
            Some(Answer::InDoubt(redirect)) => Taken::Unknown {
                leader: known(&redirect),
                why: format!("node {leader} lost its leadership or its quorum"),
            },
            None => unknown(format!("the response of node {leader} is malformed")),
        }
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
        let deadline = Instant::now() + time;
        let mut in_doubt = None;
        let mut asked = None;
        loop {
            let metrics = self.metrics();
            if let Err(error) = &metrics.running_state {
                return Err(stopped_or(in_doubt, error.to_string()));
            }
            if let Some(problem) = self.divergence.problem() {
                return Err(stopped_or(in_doubt, problem));
            }
            let target = asked.take().or(metrics.current_leader);
            let left = deadline.saturating_duration_since(Instant::now());
            let taken = match target {
                _ if left.is_zero() => Taken::No {
                    leader: None,
                    why: "no leader was found in time".to_owned(),
                },
                None => Taken::No {
                    leader: None,
                    why: "the cluster has no leader".to_owned(),
                },
                Some(id) if id == self.config.node => {
                    self.propose_here(proposal.clone(), left).await
                }
                Some(id) => self.propose_there(id, proposal.clone(), left).await,
            };
            let why = match taken {
                Taken::Applied(outcome) => {
                    // Let the caller see the change on this node too. It is done even if that takes too long.
                    drop(self.wait_applied(outcome.index, deadline).await);
                    // An unmet precondition is not remembered, so an earlier attempt that is still on its way may yet pass.
                    return match in_doubt.filter(|_| preconditions::unmet(&outcome).is_some()) {
                        Some(doubt) => Err(ProposeError::InDoubt(doubt)),
                        None => Ok(outcome),
                    };
                }
                Taken::No { leader, why } => {
                    asked = leader;
                    why
                }
                Taken::Unknown { leader, why } => {
                    asked = leader;
                    in_doubt = Some(why.clone());
                    why
                }
                Taken::Stopped(why) => return Err(stopped_or(in_doubt, why)),
            };
            let now = Instant::now();
            if now >= deadline {
                return Err(match in_doubt {
                    Some(doubt) => ProposeError::InDoubt(doubt),
                    None => ProposeError::NoQuorum(why),
                });
            }
            // A redirect is followed after a pause too: two nodes that each believe in the other would spin.
            sleep(PAUSE.min(deadline.saturating_duration_since(now))).await;
        }
    }

    /// The index that a current read waits for, from whoever leads.
    pub(crate) async fn read_index(&self, deadline: Instant) -> Result<u64, ReadError> {
        let mut asked = None;
        loop {
            let metrics = self.metrics();
            if let Err(error) = &metrics.running_state {
                return Err(ReadError::Stopped(error.to_string()));
            }
            if let Some(problem) = self.divergence.problem() {
                return Err(ReadError::Stopped(problem));
            }
            let target = asked.take().or(metrics.current_leader);
            let left = deadline.saturating_duration_since(Instant::now());
            let why = match target {
                None => "the cluster has no leader".to_owned(),
                Some(id) if id == self.config.node => match self.read_index_here(left).await {
                    Ok(index) => return Ok(index),
                    Err(NotLeading::Stopped(why)) => return Err(ReadError::Stopped(why)),
                    Err(NotLeading::Other { leader, why }) => {
                        asked = leader;
                        why
                    }
                },
                Some(id) => match self.read_index_there(id, left).await {
                    Ok(Ok(index)) => return Ok(index),
                    Ok(Err(leader)) => {
                        asked = leader;
                        format!("node {id} is not the leader or has no quorum")
                    }
                    Err(why) => why,
                },
            };
            let now = Instant::now();
            if now >= deadline {
                return Err(ReadError::NoQuorum(why));
            }
            sleep(PAUSE.min(deadline.saturating_duration_since(now))).await;
        }
    }

    /// `Ok(Err(leader))`: the node does not lead, that one may.
    async fn read_index_there(
        &self,
        leader: u64,
        time: Duration,
    ) -> Result<Result<u64, Option<u64>>, String> {
        use wire::read_index_response::Result as Answer;

        let member = self
            .member(leader)
            .ok_or_else(|| format!("node {leader} is not known"))?;
        let answered = timeout(time, async {
            let mut client = self.peers.client(&member).await?;
            let mut request = tonic::Request::new(wire::ReadIndexRequest {});
            request.set_timeout(time);
            client
                .read_index(request)
                .await
                .map_err(|status| self.peers.failed(leader, &status))
        });
        let response = answered
            .await
            .map_err(|_| format!("node {leader} did not answer in time"))??;
        self.peers.check_answer(leader, response.metadata())?;
        match response.into_inner().result {
            Some(Answer::Index(index)) => Ok(Ok(index)),
            Some(Answer::Redirect(to)) => Ok(Err(Some(to.leader).filter(|id| *id != 0))),
            None => Err(format!("the response of node {leader} is malformed")),
        }
    }
}

fn stopped_or(in_doubt: Option<String>, why: String) -> ProposeError {
    match in_doubt {
        Some(doubt) => ProposeError::InDoubt(doubt),
        None => ProposeError::Stopped(why),
    }
}

impl From<&ProposeError> for ReasonCode {
    fn from(error: &ProposeError) -> Self {
        error.reason()
    }
}
