//! Takeover, and the leader's ordered proposals and proofs of leadership.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use openraft::async_runtime::WatchReceiver as _;
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use openraft::type_config::alias::OneshotReceiverOf;
use openraft::vote::RaftLeaderId as _;
use openraft::{ReadPolicy, ServerState};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::{CancellationToken, DropGuard};

use ferrymq_store::StoreError;
use ferrymq_types::{Epoch, Position, WriteSet};

use super::Metrics;
use super::beat::next_beat;
use super::replica::Replica;
use super::status::{GroupStatus, Role};
use crate::command::Command;
use crate::fence::AppliedState;
use crate::types::{Reply, TypeConfig, Vote};

/// See [`Proposer::is_congested`].
const UNCOMMITTED_BYTES_MAX: usize = 64 << 20;
const TAKEOVER_RETRY_DELAY: Duration = Duration::from_millis(20);
/// How far throttled writes may run ahead of their rate. Timers are too coarse to delay each small batch.
const THROTTLE_BURST: Duration = Duration::from_millis(10);

/// What a [`Proposer`] reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A batch is synced on a majority and readable here. There is one event for each batch, in order.
    Committed {
        /// The store's position after the batch.
        position: Position,
        /// The note that was submitted with it.
        note: Option<Bytes>,
    },
    /// This replica was still the leader after this ticket, and all lower ones, were issued.
    Proved(u64),
    /// Why leadership has ended. Uncommitted batches have an unknown outcome. This is the last event.
    Deposed(String),
}

#[derive(Debug, Clone, Copy, thiserror::Error)]
enum Deposed {
    #[error("this replica is no longer the leader")]
    NotLeader,
    #[error("a majority of the replicas does not respond")]
    NoQuorum,
    #[error("a batch did not continue the store's epoch and position")]
    Skipped,
    #[error("a write to the local disk does not complete")]
    Stalled,
    #[error("the replica has stopped")]
    Stopped,
}

type Outcome = OneshotReceiverOf<TypeConfig, ClientWriteResult<TypeConfig>>;

async fn applied(outcome: Outcome) -> Result<AppliedState, Deposed> {
    let result = outcome.await.map_err(|_| Deposed::Stopped)?;
    match result.map_err(|_| Deposed::NotLeader)?.data {
        Reply::Applied(state) => Ok(state),
        Reply::Skipped => Err(Deposed::Skipped),
    }
}

/// A replica during one term in which it was elected.
#[derive(Debug)]
struct Leader {
    replica: Replica,
    vote: Vote,
}

impl Leader {
    async fn elected(replica: &Replica) -> Option<Self> {
        let mut role = replica.local().elections.watch_role();
        loop {
            let current = replica.raft().server_metrics().borrow_watched().clone();
            if current.state == ServerState::Leader && current.vote.committed {
                return Some(Self {
                    replica: replica.clone(),
                    vote: current.vote,
                });
            }
            role.changed().await.ok()?;
        }
    }

    fn has_majority(&self, metrics: &Metrics) -> Result<bool, Deposed> {
        if metrics.state != ServerState::Leader || metrics.vote != self.vote {
            return Err(Deposed::NotLeader);
        }
        Ok(self.replica.local().elections.has_majority(metrics))
    }

    /// Waits for a majority: openraft refuses the entries of a leader that none has answered yet.
    async fn propose(&self, command: Command) -> Result<Outcome, Deposed> {
        let raft = self.replica.raft();
        let mut metrics = raft.metrics();
        while !self.has_majority(&metrics.borrow_watched())? {
            metrics.changed().await.map_err(|_| Deposed::Stopped)?;
        }
        let (responder, outcome) = ProgressResponder::complete_only();
        let write = raft
            .write(command)
            .with_leader(self.vote.leader_id.to_committed());
        write
            .responder(responder)
            .await
            .map_err(|_| Deposed::Stopped)?;
        Ok(outcome)
    }

    async fn propose_batches(
        &self,
        mut batches: mpsc::UnboundedReceiver<Batch<Command>>,
        proposed: mpsc::UnboundedSender<Batch<Outcome>>,
    ) -> Result<!, Deposed> {
        let mut due = Instant::now();
        loop {
            let Batch {
                entries,
                bytes,
                note,
            } = batches.recv().await.ok_or(Deposed::Stopped)?;
            let mut outcomes = Vec::with_capacity(entries.len());
            for command in entries {
                if let Some(rate) = self.replica.local().contacts.write_rate_max() {
                    let now = Instant::now();
                    if due > now + THROTTLE_BURST {
                        sleep_until(due).await;
                    }
                    let cost = command.bytes().len() as f64 / rate as f64;
                    due = due.max(now) + Duration::from_secs_f64(cost);
                }
                outcomes.push(self.propose(command).await?);
            }
            let batch = Batch {
                entries: outcomes,
                bytes,
                note,
            };
            proposed.send(batch).map_err(|_| Deposed::Stopped)?;
        }
    }

    /// One round of heartbeats serves all tickets that were issued before it began.
    async fn prove_tickets(
        &self,
        mut tickets: watch::Receiver<u64>,
        on_event: &impl Fn(Event),
    ) -> Result<!, Deposed> {
        let raft = self.replica.raft();
        let mut server = raft.server_metrics();
        loop {
            tickets.changed().await.map_err(|_| Deposed::Stopped)?;
            let ticket = *tickets.borrow_and_update();
            self.replica.local().last_proof.set(Instant::now());
            // openraft waits for a follower's answer even if the leader becomes the only voter meanwhile, so a change starts it again.
            let proof = loop {
                tokio::select! {
                    proof = raft.get_read_linearizer(ReadPolicy::ReadIndex) => break proof,
                    changed = server.changed() => changed.map_err(|_| Deposed::Stopped)?,
                }
            };
            let proof = proof.map_err(|_| Deposed::NotLeader)?;
            if proof.read_log_id().committed_leader_id().term != self.vote.leader_id.term {
                return Err(Deposed::NotLeader);
            }
            on_event(Event::Proved(ticket));
        }
    }

    /// Ends a leadership that cannot make progress. openraft itself keeps a leader without a majority in office.
    async fn supervise(&self) -> Result<!, Deposed> {
        let config = &self.replica.local().config;
        let mut server = self.replica.raft().server_metrics();
        let (mut last_applied, mut progress_at) = (None, Duration::ZERO);
        loop {
            let metrics = self.replica.metrics();
            let now = self.replica.local().elections.running_time();
            if !self.has_majority(&metrics)? {
                return Err(Deposed::NoQuorum);
            }
            if metrics.last_applied != last_applied || last_applied >= metrics.local_committed {
                (last_applied, progress_at) = (metrics.last_applied, now);
            } else if now - progress_at > config.stall_max()
                && let Some(node) = unstalled_successor(&self.replica.status())
                && self.replica.transfer(Some(node)).await.is_ok()
            {
                return Err(Deposed::Stalled);
            }
            tokio::select! {
                changed = server.changed() => changed.map_err(|_| Deposed::Stopped)?,
                () = sleep_until(next_beat(config.heartbeat_interval())) => {}
            }
        }
    }
}

/// The node to which a leader that cannot apply its entries hands over. There is none unless its own disk holds work up: most
/// of the other voters that answer must be healthy and have applied more.
fn unstalled_successor(status: &GroupStatus) -> Option<u64> {
    let own = status.member(status.node)?.copy?.position;
    let members = status.members.iter();
    let others = members.filter(|member| member.role == Role::Replica && member.connected);
    let mut ahead = others.clone().filter(|member| {
        member.sick.is_none() && member.copy.is_none_or(|copy| copy.position > own)
    });
    let is_most = ahead.clone().count() > others.count() / 2;
    Some(ahead.find(|member| is_most && member.electable)?.node)
}

struct Batch<T> {
    entries: Vec<T>,
    bytes: usize,
    note: Option<Bytes>,
}

#[derive(Debug, Default)]
struct Uncommitted {
    batches: AtomicUsize,
    bytes: AtomicUsize,
}

async fn report_commits(
    mut proposed: mpsc::UnboundedReceiver<Batch<Outcome>>,
    uncommitted: &Uncommitted,
    on_event: &impl Fn(Event),
) -> Result<!, Deposed> {
    loop {
        let Batch {
            entries,
            bytes,
            note,
        } = proposed.recv().await.ok_or(Deposed::Stopped)?;
        let mut position = Position::ZERO;
        for outcome in entries {
            position = applied(outcome).await?.position;
        }
        uncommitted.batches.fetch_sub(1, Ordering::Relaxed);
        uncommitted.bytes.fetch_sub(bytes, Ordering::Relaxed);
        on_event(Event::Committed { position, note });
    }
}

/// The right to run the queue manager for one epoch. The store holds everything that was committed before it.
#[derive(Debug)]
pub struct Leadership {
    leader: Leader,
    state: AppliedState,
    revoked: CancellationToken,
    runtime: tokio::runtime::Handle,
}

impl Leadership {
    /// It may wait for ever once Raft has stopped.
    pub(super) async fn acquire(replica: &Replica, revoked: CancellationToken) -> Option<Self> {
        loop {
            let leader = Leader::elected(replica).await?;
            if let Ok(outcome) = leader.propose(Command::takeover(1)).await
                && let Ok(state) = applied(outcome).await
            {
                return Some(Self {
                    leader,
                    state,
                    revoked,
                    runtime: tokio::runtime::Handle::current(),
                });
            }
            sleep(TAKEOVER_RETRY_DELAY).await;
        }
    }

    /// The epoch that the takeover began.
    #[must_use]
    pub fn epoch(&self) -> Epoch {
        self.state.epoch
    }

    /// The store's position at the takeover.
    #[must_use]
    pub fn position(&self) -> Position {
        self.state.position
    }

    /// The last committed note; empty if there was none.
    #[must_use]
    pub fn note(&self) -> &Bytes {
        &self.state.note
    }

    /// Starts proposing. May be called on any thread. `on_event` runs on the async runtime and must not block.
    pub fn into_proposer(self, on_event: impl Fn(Event) + Send + Sync + 'static) -> Proposer {
        let (batches, submitted) = mpsc::unbounded_channel();
        let (tickets, issued) = watch::channel(0);
        let uncommitted = Arc::new(Uncommitted::default());
        let proposer = Proposer {
            epoch: self.epoch(),
            position: self.position(),
            write_set_bytes_max: self.leader.replica.local().store.write_set_bytes_max(),
            batches,
            tickets,
            uncommitted: Arc::clone(&uncommitted),
            _revoke: self.revoked.clone().drop_guard(),
        };
        let Self {
            leader,
            revoked,
            runtime,
            ..
        } = self;
        runtime.spawn(async move {
            let (proposed, pending) = mpsc::unbounded_channel();
            let Err(cause) = tokio::select! {
                biased;
                () = revoked.cancelled() => Err(Deposed::NotLeader),
                ended = report_commits(pending, &uncommitted, &on_event) => ended,
                ended = leader.propose_batches(submitted, proposed) => ended,
                ended = leader.prove_tickets(issued, &on_event) => ended,
                ended = leader.supervise() => ended,
            };
            on_event(Event::Deposed(cause.to_string()));
        });
        proposer
    }
}

/// Commits write sets in order. No method blocks. Dropping it ends the epoch's proposals.
#[derive(Debug)]
pub struct Proposer {
    epoch: Epoch,
    /// Of the last write set submitted.
    position: Position,
    write_set_bytes_max: u64,
    batches: mpsc::UnboundedSender<Batch<Command>>,
    tickets: watch::Sender<u64>,
    uncommitted: Arc<Uncommitted>,
    _revoke: DropGuard,
}

impl Proposer {
    /// Submits one batch, which may be empty. After [`Event::Deposed`] it is discarded.
    ///
    /// # Errors
    /// If the write sets cannot be encoded; nothing is submitted.
    pub fn submit(
        &mut self,
        write_sets: &[WriteSet],
        note: Option<Bytes>,
    ) -> Result<(), StoreError> {
        let entries = Command::batch(
            write_sets,
            self.epoch,
            self.position,
            note.as_deref(),
            self.write_set_bytes_max,
        )?;
        self.position = write_sets
            .last()
            .map_or(self.position, |last| last.position);
        let bytes = entries.iter().map(|command| command.bytes().len()).sum();
        self.uncommitted.batches.fetch_add(1, Ordering::Relaxed);
        self.uncommitted.bytes.fetch_add(bytes, Ordering::Relaxed);
        drop(self.batches.send(Batch {
            entries,
            bytes,
            note,
        }));
        Ok(())
    }

    /// Asks for proof that this replica is still the leader. Returns the ticket for [`Event::Proved`]; the first is 1.
    pub fn prove(&mut self) -> u64 {
        self.tickets.send_modify(|ticket| *ticket += 1);
        *self.tickets.borrow()
    }

    /// The number of batches that are submitted and not yet committed.
    #[must_use]
    pub fn in_flight(&self) -> usize {
        self.uncommitted.batches.load(Ordering::Relaxed)
    }

    /// Whether 64 MiB are uncommitted. The caller must then hold puts back: nothing else bounds the queue of batches.
    #[must_use]
    pub fn is_congested(&self) -> bool {
        self.uncommitted.bytes.load(Ordering::Relaxed) >= UNCOMMITTED_BYTES_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::super::status::{CopyStatus, MemberStatus};
    use super::*;

    /// One letter for each node: the leader, and others that are ahead, equally far, ahead but sick, or down.
    fn successor(nodes: &str) -> Option<u64> {
        let members = (1..).zip(nodes.chars()).map(|(node, state)| MemberStatus {
            node,
            role: if state == 'L' {
                Role::Active
            } else {
                Role::Replica
            },
            connected: state != 'd',
            electable: true,
            sick: (state == 's').then(String::new),
            copy: Some(CopyStatus {
                position: u64::from("as".contains(state)),
                ..CopyStatus::default()
            }),
            ..MemberStatus::default()
        });
        unstalled_successor(&GroupStatus {
            node: 1,
            members: members.collect(),
            ..GroupStatus::default()
        })
    }

    #[test]
    fn a_stalled_leader_hands_over_only_if_the_others_are_not_stalled() {
        assert_eq!(["Laa", "Lda", "Lsaaa"].map(successor), [2, 3, 3].map(Some));
        assert_eq!(["L", "Lee", "Lae", "Las", "Ldd"].map(successor), [None; 5]);
    }
}
