//! The task that sends a leader's heartbeats and starts elections.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{Fatal, RaftError};
use openraft::raft::{AppendEntriesRequest, VoteRequest, VoteResponse};
use openraft::type_config::TypeConfigExt as _;
use openraft::type_config::alias::InstantOf;
use openraft::{Instant as _, RaftMetrics, ServerState};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, watch};

use super::Participant;
use super::timer::{Timer, Timing};
use crate::types::{Group, LogId, Vote};

/// No member has this id.
const NOBODY: u64 = 0;

/// The vote, the previous entry and the commit index of a heartbeat.
type Heartbeat = (Vote, Option<LogId>, Option<LogId>);

/// What one member knows of its leader and its majority.
#[derive(Debug)]
pub struct Elections<G: Group> {
    timing: Timing,
    origin: InstantOf<G>,
    timer: Mutex<Timer>,
    /// The last heartbeat that was answered without Raft.
    heartbeat: watch::Sender<Option<Heartbeat>>,
    role: watch::Sender<()>,
    woken: Notify,
}

fn is_only_voter<G: Group>(metrics: &RaftMetrics<G>) -> bool {
    let sets = metrics.membership_config.membership().get_joint_config();
    !sets.is_empty() && sets.iter().flatten().all(|id| *id == metrics.id)
}

impl<G: Group> Elections<G> {
    pub fn new(timing: Timing, id: u64) -> Self {
        Self {
            timing,
            origin: G::now(),
            timer: Mutex::new(Timer::new(timing, id)),
            heartbeat: watch::Sender::new(None),
            role: watch::Sender::new(()),
            woken: Notify::new(),
        }
    }

    pub(super) const fn timing(&self) -> Timing {
        self.timing
    }

    pub(super) fn timer(&self) -> MutexGuard<'_, Timer> {
        let mut timer = self.timer.lock();
        timer.advance(self.origin.elapsed());
        timer
    }

    /// The time since the start, without the periods in which this process was not scheduled.
    pub fn running_time(&self) -> Duration {
        self.timer().now()
    }

    /// The vote of the leader that has called within this much running time.
    pub fn leader_within(&self, time: Duration) -> Option<Vote> {
        self.timer().leader_within(time)
    }

    /// Whether this member leads, and a majority answers it.
    pub fn has_majority(&self, metrics: &RaftMetrics<G>) -> bool {
        let timer = self.timer();
        // Raft's metrics stand still while it waits for the disk to store a successor's vote.
        let is_deposed = timer.leader_within(Duration::MAX) > Some(metrics.vote);
        let is_answered = (metrics.last_quorum_acked.as_ref())
            .is_some_and(|at| at.elapsed() < self.timing.silence_max() || timer.is_confirmed());
        metrics.state == ServerState::Leader
            && !is_deposed
            && (is_answered || is_only_voter(metrics))
    }

    /// Signals each change of this member's vote, role or membership. Raft's server metrics also change with each message from the
    /// leader, which would wake their watchers for every batch.
    pub fn watch_role(&self) -> watch::Receiver<()> {
        self.role.subscribe()
    }

    /// Whether the network must drop this leader's heartbeats, so that a majority can elect another.
    pub fn pauses_heartbeats(&self) -> bool {
        self.timer().pauses_heartbeats()
    }

    /// Records that this leader asks another to take over. openraft sends no further heartbeat with `vote`.
    pub fn note_handover(&self, vote: Vote) {
        self.timer().hand_over(vote);
    }

    /// Call it when [`Participant::may_stand`] has become true, to spare the wait for the next beat.
    pub fn wake(&self) {
        self.woken.notify_one();
    }

    pub(super) fn pass_on(&self, request: &AppendEntriesRequest<G>) {
        let new = Some((request.vote, request.prev_log_id, request.leader_commit));
        self.heartbeat
            .send_if_modified(|last| std::mem::replace(last, new) != new);
    }
}

/// Runs until Raft stops.
pub async fn run<P: Participant>(member: &P) {
    tokio::select! {
        biased;
        _ = follow_role(member) => {}
        _ = keep_time(member) => {}
        _ = pass_heartbeats_on(member) => {}
    }
}

async fn follow_role<P: Participant>(member: &P) -> Option<()> {
    let (mut server, mut last) = (member.raft().server_metrics(), None);
    loop {
        let mut current = server.borrow_watched().clone();
        current.last_leader_contact = None;
        if last.as_ref() != Some(&current) {
            last = Some(current);
            member.elections().role.send_replace(());
        }
        server.changed().await.ok()?;
    }
}

/// Gives Raft the heartbeats that tell it something new. One at a time, so that none pile up behind a disk that hangs.
async fn pass_heartbeats_on<P: Participant>(member: &P) -> Option<()> {
    let mut heartbeats = member.elections().heartbeat.subscribe();
    loop {
        let last = *heartbeats.borrow_and_update();
        if let Some((vote, prev_log_id, leader_commit)) = last {
            let request = AppendEntriesRequest {
                vote,
                prev_log_id,
                entries: Vec::new(),
                leader_commit,
            };
            // The leader has its answer already.
            drop(member.raft().append_entries(request).await.ok()?);
        }
        heartbeats.changed().await.ok()?;
    }
}

async fn keep_time<P: Participant>(member: &P) -> Option<()> {
    let (raft, elections) = (member.raft(), member.elections());
    let (metrics, mut role) = (raft.metrics(), elections.watch_role());
    let (mut acknowledged, mut was_voter) = (None, false);
    // At most one.
    let mut campaigns = FuturesUnordered::new();
    loop {
        let may_stand = campaigns.is_empty() && member.may_stand();
        let (leads, period, wait) = {
            let (metrics, mut timer) = (metrics.borrow_watched(), elections.timer());
            let (leads, is_alone) = (
                metrics.state == ServerState::Leader,
                is_only_voter(&metrics),
            );
            let latest = metrics.last_quorum_acked;
            let is_confirmed = std::mem::replace(&mut acknowledged, latest) != latest || is_alone;
            let vote = Vote::new_committed(metrics.current_term, metrics.id);
            timer.lead(leads.then_some(vote), is_confirmed);

            let is_voter = [
                &metrics.membership_config,
                &metrics.committed_membership_config,
            ]
            .iter()
            .any(|members| members.voter_ids().any(|id| id == metrics.id));
            if !std::mem::replace(&mut was_voter, is_voter) {
                timer.restart_wait();
            }
            let Timing { heartbeat, lease } = elections.timing;
            let period = if is_voter || leads { heartbeat } else { lease };
            timer.tick(period);
            let wait = if is_alone && metrics.state == ServerState::Follower && !timer.has_stood() {
                timer
                    .until_round(metrics.current_term)
                    .and(Some(Duration::ZERO))
            } else {
                timer.until_round(metrics.current_term)
            };
            let wait = wait.filter(|wait| is_voter && may_stand && *wait < period);
            if wait == Some(Duration::ZERO) {
                timer.begin_round();
                campaigns.push(campaign(member));
            }
            (leads, period, wait.filter(|wait| !wait.is_zero()))
        };
        if leads {
            raft.trigger().heartbeat().await.ok()?;
        }
        tokio::select! {
            biased;
            changed = role.changed() => changed.ok()?,
            Some(ended) = campaigns.next() => ended.ok()?,
            () = elections.woken.notified() => {}
            () = member.beat(period) => {}
            () = P::Group::sleep(wait.unwrap_or_default()), if wait.is_some() => {}
        }
    }
}

/// Stands for election if a majority would vote for this member. Asking first keeps a member that was cut off from deposing a leader.
async fn campaign<P: Participant>(member: &P) -> Result<(), Fatal<P::Group>> {
    let (raft, elections) = (member.raft(), member.elections());
    let (own, (stored, last)) = (*raft.node_id(), member.position());
    let term = stored
        .map_or(0, |vote| vote.leader_id.term)
        .saturating_add(1);
    let server = raft.server_metrics().borrow_watched().clone();
    let sets = server.membership_config.membership().get_joint_config();
    let mut answers = FuturesUnordered::new();
    for voter in server.membership_config.voter_ids() {
        if voter != own {
            let request = VoteRequest::new(Vote::new(term, own), last);
            answers.push(async move { (voter, member.ask_pre_vote(voter, request).await) });
        }
    }
    let (mut granted, mut later) = (BTreeSet::from([own]), None);
    let deadline = P::Group::now() + elections.timing.lease;
    while !is_majority(sets, &granted)
        && let Ok(Some((voter, answer))) = P::Group::timeout_at(deadline, answers.next()).await
    {
        match answer {
            Some(answer) if answer.vote_granted => granted.extend([voter]),
            Some(answer) if answer.vote.leader_id.term >= term && Some(answer.vote) > later => {
                later = Some(answer.vote);
            }
            _ => {}
        }
    }
    drop(answers);
    if !(elections.timer().end_round() && member.may_stand()) {
        return Ok(());
    }
    let outcome = async {
        if is_majority(sets, &granted) {
            elections.timer().stand();
            if server.state == ServerState::Leader {
                // Its handover has failed, and openraft lets no leader stand.
                raise_term(member, term).await;
            }
            raft.trigger().elect(false).await?;
            raft.with_raft_state(|_| ()).await?;
        } else if let Some(Vote { leader_id, .. }) = later {
            // The next round must ask for a term that the others have not used.
            store_vote(member, Vote::new(leader_id.term, leader_id.voted_for)).await;
        }
        Ok(())
    };
    storing(member, outcome).await
}

/// Whether `granted` has a majority of each set of voters.
pub fn is_majority(sets: &[BTreeSet<u64>], granted: &BTreeSet<u64>) -> bool {
    (sets.iter()).all(|voters| voters.intersection(granted).count() > voters.len() / 2)
}

/// Runs a call that may store a vote. Meanwhile this member neither starts nor supports another election.
pub(super) async fn storing<P: Participant, T>(member: &P, call: impl Future<Output = T>) -> T {
    struct Storing<'a, G: Group>(&'a Elections<G>);

    impl<G: Group> Drop for Storing<'_, G> {
        fn drop(&mut self) {
            self.0.timer().end_storing();
        }
    }

    let (elections, before) = (member.elections(), member.position().0);
    elections.timer().begin_storing();
    let (_storing, since) = (Storing(elections), elections.running_time());
    let result = call.await;
    if let Some(vote) = member.position().0.filter(|vote| Some(*vote) != before) {
        elections.timer().stored(vote, since);
    }
    result
}

/// Stores a vote for nobody, so that Raft refuses every leader and candidate of an earlier term.
pub async fn raise_term<P: Participant>(member: &P, term: u64) {
    store_vote(member, Vote::new(term, NOBODY)).await;
}

async fn store_vote<P: Participant>(member: &P, vote: Vote) {
    // Only a Raft that has stopped fails, and its owner notices that.
    drop(vote_despite_lease(member, vote, member.position().1).await);
}

/// Asks Raft for its vote in the name of its present leader, which passes openraft's lease. The checks of term and log remain.
pub(super) async fn vote_despite_lease<P: Participant>(
    member: &P,
    vote: Vote,
    last_log_id: Option<LogId>,
) -> Result<VoteResponse<P::Group>, RaftError<P::Group>> {
    let present = member.raft().with_raft_state(|state| *state.vote_ref());
    let request = VoteRequest {
        vote,
        last_log_id,
        leadership_transfer_from: Some(present.await?),
    };
    member.raft().vote(request).await
}
