//! Enforces the rules of `ferrymq_raft::voter` for a replica that may have forgotten entries, and stops one that contradicts its leader.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use tonic::Status;
use tracing::{info, warn};

use ferrymq_raft::consensus;
use ferrymq_raft::voter::{Cause, LogPoint, Report, Step};

use super::Metrics;
use super::answer::Answer;
use super::elections::Member;
use super::replica::Replica;
use super::view::Polled;
use super::wire::UNUSABLE;
use crate::types::{LogId, Vote, log_point};

/// No replica has this id.
const NOBODY: u64 = 0;

impl Replica {
    /// Refuses a leader's call that Raft must not see. `entries` are ids from the leader's log.
    pub(super) fn check_leader(
        &self,
        vote: &Vote,
        entries: impl IntoIterator<Item = LogId>,
    ) -> Result<(), Status> {
        let store = &self.local().store;
        // A replica that forgot its term cannot tell a deposed leader from the current one.
        if !store.voter().may_follow() {
            return Err(in_recovery());
        }
        let (term, committed) = {
            let metrics = self.raft().metrics();
            let metrics = metrics.borrow_watched();
            let committed = metrics.local_committed.max(metrics.last_applied);
            (metrics.current_term, committed)
        };
        // openraft takes every entry up to its commit index to match the leader's.
        if let Some(own) = committed.filter(|_| vote.leader_id.term >= term)
            && let Some(other) = entries
                .into_iter()
                .find(|id| log_point(*id).contradicts(log_point(own)))
        {
            self.diverge(format!(
                "it has applied log entry {own}, but the active replica has {other}"
            ));
        }
        self.check_peer(vote)
    }

    /// Refuses a vote request that Raft must not see.
    pub(super) fn check_candidate(&self, vote: &Vote, last: Option<LogId>) -> Result<(), Status> {
        self.check_peer(vote)?;
        if !self.local().store.voter().may_vote_for(last.map(log_point)) {
            return Err(in_recovery());
        }
        Ok(())
    }

    fn check_peer(&self, vote: &Vote) -> Result<(), Status> {
        if let Some(cause) = self.local().store.divergence() {
            return Err(Status::failed_precondition(cause));
        }
        if self.local().agreement.differs(vote.leader_id.voted_for) {
            return Err(Status::failed_precondition(DIFFERENT));
        }
        Ok(())
    }

    /// Whether a recovery or a divergence keeps it from leading.
    pub(super) fn is_barred(&self) -> bool {
        let store = &self.local().store;
        store.voter().recovery().is_some() || store.divergence().is_some()
    }
}

pub(super) const DIFFERENT: &str =
    "it differs from the active replica; once a majority can be compared, the wrong one is rebuilt";

fn in_recovery() -> Status {
    Status::unavailable("it may have lost entries, and waits to hear from all other replicas")
}

/// The voters' nodes by replica id, and the answer as the voter's rules need it.
fn report(answer: &Answer) -> (BTreeMap<u64, u64>, Report) {
    let state = &answer.state;
    let voters: BTreeMap<u64, u64> = state.voters.clone().into_iter().collect();
    let last = state.last.map(|id| LogPoint::new(id.term, id.index));
    let ids = voters.keys().copied().collect();
    let report = Report::new(answer.description.term, last, state.leads, ids);
    (voters, report)
}

/// Follows the recovery of one replica.
#[derive(Debug, Default)]
pub(super) struct Recovery {
    /// The cause that has been logged.
    logged: Option<Cause>,
}

impl Recovery {
    /// Advances it by what the other nodes have answered. Returns a term to pass to [`raise_term`].
    pub(super) fn review(
        &mut self,
        replica: &Replica,
        (metrics, polled): (&Metrics, &Polled),
        elapsed: Duration,
    ) -> Option<u64> {
        let local = replica.local();
        let (qmgr, voter) = (&local.config.qmgr, local.store.voter());
        let Some(cause) = voter.recovery() else {
            if self.logged.take().is_some() {
                info!(
                    id = "FMQ9832I",
                    qmgr,
                    "this replica has everything that it may have acknowledged, and votes again"
                );
            }
            return None;
        };
        if self.logged.replace(cause).is_none() {
            warn!(
                id = "FMQ9831W",
                qmgr,
                "this replica may have lost log entries, because {cause}; it helps to elect no replica that may lack them"
            );
        }
        let members = metrics.membership_config.membership();
        let mut nodes: BTreeMap<u64, u64> =
            members.nodes().map(|(id, on)| (*id, on.node)).collect();
        let mut voters: BTreeSet<u64> = members.voter_ids().collect();
        let (mut peers, mut answered) = (BTreeMap::new(), BTreeSet::from([local.node]));
        for (node, answer) in polled {
            if answer.as_ref().is_err_and(|refusal| refusal == UNUSABLE) {
                answered.insert(*node);
            }
            if let Ok(answer) = answer {
                let (their_voters, report) = report(answer);
                nodes.extend(their_voters);
                answered.insert(*node);
                let groups = [local.group.get(), answer.description.group];
                if groups.contains(&0) || groups[0] == groups[1] {
                    peers.insert(answer.description.replica, report);
                }
            }
        }
        // A voter whose node answers for another replica, or for none, has lost its store.
        for (id, node) in &nodes {
            if answered.contains(node) && *id != replica.id() {
                peers.entry(*id).or_default();
            }
        }
        // A copy may be from the time when the group had fewer voters, or only this one.
        let silent = replica
            .wanted()
            .into_iter()
            .find(|node| !answered.contains(node) && !replica.is_remote(*node));
        if let Some(node) = silent.filter(|_| !voter.may_follow()) {
            voters.insert(NOBODY);
            nodes.insert(NOBODY, node);
        }
        let last = local.store.last_entry().map(log_point);
        let own = Report::new(local.store.voted_term(), last, false, voters);
        let names = |ids: BTreeSet<u64>| {
            let nodes: BTreeSet<u64> = ids.iter().filter_map(|id| nodes.get(id).copied()).collect();
            let names: Vec<String> = nodes
                .into_iter()
                .map(|node| local.links.name_of(node))
                .collect();
            names.join(", ")
        };
        let mut awaited = String::new();
        match voter.review((replica.id(), &own), &peers, elapsed) {
            Step::RaiseTerm(term) => return Some(term),
            Step::Waiting(absent) => awaited = names(absent),
            Step::StoppedWaiting(absent) => {
                self.logged = None;
                let absent = names(absent);
                warn!(
                    id = "FMQ9833W",
                    qmgr,
                    absent,
                    "this replica no longer waits for the absent ones after a power cut; it found no damage, and votes again"
                );
            }
            _ => {}
        }
        replica.set_awaited(awaited);
        None
    }
}

/// Stores a vote for nobody, so that Raft refuses every leader and candidate of an earlier term.
pub(super) async fn raise_term(replica: &Replica, term: u64) {
    consensus::raise_term(&Member(replica), term).await;
}
