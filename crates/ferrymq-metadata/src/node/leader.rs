//! Work that only the leader can do: finds the leader, calls it, and tries again through elections.

use std::time::Duration;

use openraft::errors::{LinearizableReadError, RaftError};
use openraft::{LinearizerOption, ReadPolicy};
use tokio::time::{Instant, sleep, timeout};
use tonic::{Request, Response, Status};

use ferrymq_proto::raft_v1 as wire;

use super::Inner;
use crate::error::ReadError;
use crate::peers::{CallFailure, Lane, PeerClient};

/// The pause between two attempts. It also follows a redirect: two nodes that each name the other would spin.
pub(crate) const PAUSE: Duration = Duration::from_millis(50);

/// Why an attempt has no result. `leader` is the node to ask next.
#[derive(Debug, Clone)]
pub(crate) enum Miss {
    /// It had no effect.
    NotTaken { leader: Option<u64>, why: String },
    /// It may or may not take effect.
    InDoubt { leader: Option<u64>, why: String },
    /// Raft has stopped on this node, and it had no effect.
    Stopped(String),
}

pub(crate) type Attempt<T> = Result<T, Miss>;

impl Miss {
    pub(crate) fn not_taken(leader: Option<u64>, why: impl Into<String>) -> Self {
        let why = why.into();
        Self::NotTaken { leader, why }
    }

    pub(crate) fn in_doubt(leader: Option<u64>, why: impl Into<String>) -> Self {
        let why = why.into();
        Self::InDoubt { leader, why }
    }

    /// Reads the answer of a node that did nothing.
    pub(crate) fn redirected(node: u64, to: wire::Redirect) -> Self {
        let why = format!("node {node} is not the leader or has no quorum");
        Self::not_taken(leader_of(to), why)
    }

    pub(crate) fn malformed(node: u64) -> Self {
        Self::in_doubt(None, format!("the response of node {node} is malformed"))
    }

    pub(crate) fn why(self) -> String {
        match self {
            Self::NotTaken { why, .. } | Self::InDoubt { why, .. } | Self::Stopped(why) => why,
        }
    }
}

pub(crate) fn leader_of(redirect: wire::Redirect) -> Option<u64> {
    Some(redirect.leader).filter(|id| *id != 0)
}

pub(crate) fn redirect(leader: Option<u64>) -> wire::Redirect {
    let leader = leader.unwrap_or(0);
    wire::Redirect { leader }
}

impl Inner {
    /// Repeats `attempt`, which gets the presumed leader and the time that is left, until it has a result or the deadline passes.
    /// A result comes with the doubt about an earlier attempt, if there is one. Such a doubt also replaces the last error.
    pub(crate) async fn at_leader<T, F: Future<Output = Attempt<T>>>(
        &self,
        deadline: Instant,
        attempt: impl Fn(u64, Duration) -> F,
    ) -> Attempt<(T, Option<String>)> {
        let (mut doubt, mut named) = (None, None);
        let miss = loop {
            let metrics = self.metrics();
            let stopped = metrics.running_state.err().map(|error| error.to_string());
            if let Some(why) = stopped.or_else(|| self.divergence.problem()) {
                break Miss::Stopped(why);
            }
            let left = deadline.saturating_duration_since(Instant::now());
            let attempted = match named.take().or(metrics.current_leader) {
                Some(leader) => Box::pin(attempt(leader, left)).await,
                None => Err(Miss::not_taken(None, "the cluster has no leader")),
            };
            let miss = match attempted {
                Ok(result) => return Ok((result, doubt)),
                Err(miss) => miss,
            };
            match &miss {
                Miss::NotTaken { leader, .. } => named = *leader,
                Miss::InDoubt { leader, why } => (named, doubt) = (*leader, Some(why.clone())),
                Miss::Stopped(_) => break miss,
            }
            sleep(PAUSE.min(deadline.saturating_duration_since(Instant::now()))).await;
            if Instant::now() >= deadline {
                break miss;
            }
        };
        Err(doubt.map_or(miss, |why| Miss::in_doubt(None, why)))
    }

    /// Makes one call to the node that leads, by what this node knows.
    pub(crate) async fn call_leader<M, R, F: Future<Output = Result<Response<R>, Status>>>(
        &self,
        leader: u64,
        time: Duration,
        message: M,
        method: impl FnOnce(PeerClient, Request<M>) -> F,
    ) -> Attempt<R> {
        let unknown = || Miss::not_taken(None, format!("node {leader} is not known"));
        let member = self.member(leader).ok_or_else(unknown)?;
        let mut request = Request::new(message);
        request.set_timeout(time);
        let call = (self.peers).call((&member, Lane::Shared), time, |it| method(it, request));
        call.await.map_err(|CallFailure { may_have_run, why }| {
            let why = format!("node {leader}: {why}");
            if may_have_run {
                Miss::in_doubt(None, why)
            } else {
                Miss::not_taken(None, why)
            }
        })
    }

    /// Raft's refusal of a node that does not lead. Between its election and its first proof, a leader names nobody or itself.
    pub(crate) fn not_leading(&self, named: Option<u64>) -> Miss {
        let own = self.config.node;
        let why = format!("node {own} is not the leader");
        Miss::not_taken(named.filter(|id| *id != own), why)
    }

    /// Proves that this node leads, by hearing from a majority now, and returns the index that a current read waits for.
    ///
    /// A leader that was paused, or that lost its majority, fails here: so it takes no command that it may not be able to commit
    /// (invariants R3, R5).
    pub(crate) async fn read_index_here(&self, time: Duration) -> Attempt<u64> {
        let option = LinearizerOption::from(ReadPolicy::ReadIndex)
            .with_wait_timeout(self.config.election_timeout);
        Err(
            match timeout(time, self.raft.get_read_linearizer(option)).await {
                Ok(Ok(proof)) => return Ok(proof.read_log_id().index()),
                Ok(Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(to)))) => {
                    self.not_leading(to.leader_id)
                }
                Ok(Err(RaftError::APIError(error))) => Miss::not_taken(None, error.to_string()),
                Ok(Err(RaftError::Fatal(error))) => Miss::Stopped(error.to_string()),
                Err(_) => Miss::not_taken(None, "no majority answers"),
            },
        )
    }

    /// The index that a current read waits for, from whoever leads.
    pub(crate) async fn read_index(&self, deadline: Instant) -> Result<u64, ReadError> {
        use wire::read_index_response::Result as Answer;

        let attempt = |leader, time| async move {
            if leader == self.config.node {
                return self.read_index_here(time).await;
            }
            let ask =
                |mut client: PeerClient, request| async move { client.read_index(request).await };
            match self
                .call_leader(leader, time, wire::ReadIndexRequest {}, ask)
                .await?
                .result
            {
                Some(Answer::Index(index)) => Ok(index),
                Some(Answer::Redirect(to)) => Err(Miss::redirected(leader, to)),
                None => Err(Miss::malformed(leader)),
            }
        };
        match self.at_leader(deadline, attempt).await {
            Ok((index, _)) => Ok(index),
            Err(Miss::Stopped(why)) => Err(ReadError::Stopped(why)),
            Err(miss) => Err(ReadError::NoQuorum(miss.why())),
        }
    }
}
