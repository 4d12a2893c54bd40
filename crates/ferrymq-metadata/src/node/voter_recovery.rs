//! Keeps a node that may have lost log entries or its vote from electing a leader that lacks acknowledged definitions.
//!
//! `ferrymq_raft::voter` has the rules. This module polls the peers, and tells the handlers which requests Raft may see.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use openraft::ServerState;
use openraft::raft::{VoteRequest, VoteResponse};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use ferrymq_proto::raft_v1 as wire;
use ferrymq_raft::voter::{Cause, LogPoint, Report, Step};
use ferrymq_store::StoreError;

use crate::config::Member;
use crate::node::Inner;
use crate::types::{Entry, TypeConfig, Voter};
use ferrymq_raft::consensus::{raise_term, refusal};
use ferrymq_raft::log_point;
use ferrymq_raft::{LogId, Vote, log_id_to_proto};
use ferrymq_store::with_cause;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How often the voter looks for a change of its file, as by `chown`.
const IDLE_SYNC_INTERVAL: Duration = Duration::from_secs(1);

/// The voter's record, and the progress of its recovery.
#[derive(Debug)]
pub(crate) struct VoterRecovery {
    voter: Arc<Voter>,
    /// What the recovery waits for; empty before the first poll.
    waiting: Mutex<String>,
    /// Notified when a recovery begins while the node runs.
    begun: Notify,
}

impl VoterRecovery {
    pub(crate) fn new(voter: Arc<Voter>) -> Self {
        Self {
            voter,
            waiting: Mutex::default(),
            begun: Notify::new(),
        }
    }

    fn problem(&self) -> Option<String> {
        let cause = self.voter.recovery()?;
        let waiting = self.waiting.lock();
        Some(format!(
            "its definitions are in recovery, because {cause}{waiting}"
        ))
    }

    /// Returns whether the text has changed.
    fn set_waiting(&self, text: String) -> bool {
        let mut waiting = self.waiting.lock();
        std::mem::replace(&mut *waiting, text) != *waiting
    }

    async fn write(
        &self,
        note: impl FnOnce(&Voter) -> Result<(), StoreError> + Send + 'static,
    ) -> Result<(), String> {
        let voter = Arc::clone(&self.voter);
        let written = spawn_blocking(move || note(&voter)).await;
        written
            .map_err(|e| e.to_string())?
            .map_err(|e| with_cause(&e))
    }
}

fn report_from_proto(report: wire::GetVoterReportResponse) -> Report {
    let last = report.last.map(|id| LogPoint::new(id.term, id.index));
    let voters = report.voters.into_iter().collect();
    Report::new(report.term, last, report.leads, voters)
}

impl Inner {
    /// Why this node does not count as a voter at present.
    pub(crate) fn voter_problem(&self) -> Option<String> {
        self.divergence
            .problem()
            .or_else(|| self.recovery.problem())
    }

    /// Checks that this node may follow any leader.
    pub(crate) fn check_may_follow(&self) -> Result<(), String> {
        if self.recovery.voter.may_follow() {
            self.divergence.problem().map_or(Ok(()), Err)
        } else {
            self.voter_problem().map_or(Ok(()), Err)
        }
    }

    /// Checks that Raft may be given a leader's entries, heartbeat or snapshot. `previous` is the entry before `entries`, or the last
    /// one of a snapshot.
    pub(crate) fn check_leader(
        &self,
        leader: Vote,
        previous: Option<LogId>,
        entries: &[Entry],
    ) -> Result<(), String> {
        self.check_may_follow()?;
        let applied = self.metrics().last_applied;
        let Some(at) = self
            .log_view
            .contradiction(leader, previous, entries, applied)
        else {
            return Ok(());
        };
        let problem = format!(
            "its definitions contradict the leader's log at entry {}; stop it, move its `metadata` directory aside, \
             and join it again with `ferrymq cluster token --replace {}` (\"Damaged definitions\" in docs/reference/nodes.md)",
            at.index, self.config.node
        );
        self.divergence.record(&problem);
        Err(problem)
    }

    /// The answer to a vote or pre-vote request that Raft must not see.
    pub(crate) fn vote_refusal(
        &self,
        request: &VoteRequest<TypeConfig>,
    ) -> Option<VoteResponse<TypeConfig>> {
        let last = request.last_log_id.map(log_point);
        let may_vote =
            self.recovery.voter.may_vote_for(last) && self.divergence.problem().is_none();
        (!may_vote).then(|| refusal(self))
    }

    pub(crate) fn own_report(&self) -> wire::GetVoterReportResponse {
        let metrics = self.metrics();
        let (vote, last) = self.log_view.position();
        wire::GetVoterReportResponse {
            term: vote.map_or(0, |vote| vote.leader_id.term),
            last: last.as_ref().map(log_id_to_proto),
            problem: self.voter_problem().unwrap_or_default(),
            leads: metrics.state == ServerState::Leader && vote == Some(metrics.vote),
            voters: metrics.membership_config.voter_ids().collect(),
        }
    }

    /// Why another node does not count as a voter at present, if it answers.
    pub(crate) async fn voter_problem_of(&self, member: &Member) -> Option<String> {
        let report = self.peers.voter_report(member).await.ok()?;
        Some(report.problem).filter(|problem| !problem.is_empty())
    }

    /// Records a snapshot that was installed, before it is acknowledged.
    pub(crate) async fn note_snapshot(&self, last: Option<LogId>) -> Result<(), String> {
        match last.max(self.log_view.position().1).map(log_point) {
            Some(last) => {
                self.recovery
                    .write(move |voter| voter.note_last(last))
                    .await
            }
            None => Ok(()),
        }
    }

    /// Begins a recovery, because a leader has missed an entry that this node had acknowledged.
    pub(crate) async fn note_lost_entry(&self, acknowledged: LogId) -> Result<(), String> {
        if self.log_view.position().1 >= Some(acknowledged) {
            return Ok(());
        }
        // Any stronger cause explains the loss. Otherwise the voter's record has gone back with the log, and so may its vote have.
        if self.recovery.voter.recovery() <= Some(Cause::PowerCut) {
            let doubted = self.recovery.write(Voter::distrust).await;
            self.recovery.begun.notify_one();
            doubted?;
        }
        Ok(())
    }

    /// Takes this node through each recovery, for as long as Raft runs.
    pub(crate) async fn recover_voter(self: Arc<Self>) {
        loop {
            if self.recovery.voter.recovery().is_some() {
                self.finish_recovery().await;
            }
            while timeout(IDLE_SYNC_INTERVAL, self.recovery.begun.notified())
                .await
                .is_err()
            {
                // The log's writer reports a failed disk, and the next round tries again.
                drop(self.recovery.write(Voter::sync).await);
            }
        }
    }

    async fn finish_recovery(&self) {
        let mut reviewed = Instant::now();
        loop {
            let peers = self.poll_peers().await;
            let mut own = report_from_proto(self.own_report());
            if own.voters.is_empty() {
                own.voters = self.nodes().into_keys().collect();
            }
            let elapsed = std::mem::replace(&mut reviewed, Instant::now()).elapsed();
            let waiting = match self.recovery.voter.review(
                (self.config.node, &own),
                &peers,
                elapsed,
            ) {
                Step::Done => break,
                Step::StoppedWaiting(absent) => {
                    tracing::warn!(
                        id = "FMQ9513W",
                        "the definitions continue without {} after a power cut; this node found no damage",
                        self.names(&absent).await
                    );
                    break;
                }
                Step::RaiseTerm(term) => {
                    raise_term(self, term).await;
                    None
                }
                Step::Waiting(absent) => Some(format!(
                    "; it waits for {} to compare logs",
                    self.names(&absent).await
                )),
                _ => Some("; it waits for a leader to send the missing entries".to_owned()),
            };
            if waiting.is_some_and(|waiting| self.recovery.set_waiting(waiting))
                && let Some(problem) = self.recovery.problem()
            {
                tracing::warn!(
                    id = "FMQ9511W",
                    "this node does not stand for election: {problem}"
                );
            }
            sleep(POLL_INTERVAL).await;
        }
        if let Err(error) = self.recovery.write(Voter::sync).await {
            tracing::warn!(error, "cannot record the end of the recovery");
        }
        if self.recovery.set_waiting(String::new()) {
            tracing::info!(
                id = "FMQ9512I",
                "the definitions have recovered, and this node votes again"
            );
        }
    }

    async fn poll_peers(&self) -> BTreeMap<u64, Report> {
        let mut others = self.nodes();
        others.retain(|id, node| *id != self.config.node && !node.is_excluded());
        let polls = others.iter().map(|(id, node)| async move {
            let report = self.peers.voter_report(&node.member(*id)).await.ok()?;
            Some((*id, report_from_proto(report)))
        });
        join_all(polls).await.into_iter().flatten().collect()
    }

    /// The names of nodes. Those that joined after this node's log ends are asked for, so that the next poll reaches them.
    async fn names(&self, ids: &BTreeSet<u64>) -> String {
        if ids.iter().any(|id| self.member(*id).is_none()) {
            self.ask_for_members().await;
        }
        let name = |id: &u64| {
            self.member(*id)
                .map_or_else(|| format!("node {id}"), |m| m.name)
        };
        ids.iter().map(name).collect::<Vec<_>>().join(", ")
    }
}
