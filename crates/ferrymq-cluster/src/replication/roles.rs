//! A running replica: it starts an engine when it is elected, and drops it whole when it loses the lead or hands over.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ferrymq_replica::{Ended, Leadership, MemberStatus, Replica, ReplicaStore, Role, next_beat};
use ferrymq_runtime::engine_thread::{GroupCommit, Note};
use ferrymq_runtime::queue_manager::Takeover;
use ferrymq_runtime::text::with_causes;
use ferrymq_types::{Epoch, QueueManagerId, QueueManagerName};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::{sleep_until, timeout};
use tracing::{error, info, warn};

use super::damage::DamageHistory;
use super::other_groups::SharedView;
use super::placement::{remote, voting, wanted};
use super::registry::{Fault, Order};
use super::sick_leader::{Peer, SickLeaderPolicy};
use super::status::node_name;
use super::{
    POLL_INTERVAL, ReplicationStatus, check_empty_recovery, check_no_majority, definitions, leader,
    next_poll,
};
use crate::queue_managers::supervisor::{self, End};
use crate::replication::{FirstRole, Replication};

/// How long a new leader waits for its predecessor's definitions before it lets another replica try.
const DEFINITIONS_WAIT: Duration = Duration::from_secs(5);

/// Pause after a failed takeover.
const TAKEOVER_PAUSE: Duration = Duration::from_secs(1);

/// How long channels may take to end their batch in a handover. A batch that is cut off is settled at the next bind.
const CHANNEL_GRACE: Duration = Duration::from_millis(150);

/// How long a handover waits until the counts of fast messages are stored.
const CHANNEL_SAVE_MAX: Duration = Duration::from_secs(1);

/// Why a replica is to be closed.
pub(super) enum Exit {
    /// The node stops or is removed, the queue manager is deleted, or a recovery is forced.
    Requested,
    Damaged(String),
    Ended(Ended),
}

/// The work of a replica's task that outlasts one opening of its store.
pub(super) struct Duties {
    pub(super) orders: mpsc::Receiver<Order>,
    pub(super) engine: Option<End>,
    /// Resumes the engine of a single copy, which waits for its group.
    pub(super) conversion: Option<oneshot::Sender<Box<GroupCommit>>>,
    /// A forced recovery, which is answered once the queue manager runs.
    pub(super) recovery: Option<oneshot::Sender<Result<(), String>>>,
    has_been_active: bool,
    pub(super) damage: DamageHistory,
}

impl Duties {
    pub(super) fn new(orders: mpsc::Receiver<Order>) -> Self {
        Self {
            orders,
            engine: None,
            conversion: None,
            recovery: None,
            has_been_active: false,
            damage: DamageHistory::default(),
        }
    }

    /// Stops taking calls, lets the engine commit and answer what it has begun, and waits for its end.
    pub(super) async fn stop_engine(&mut self, replication: &Replication, name: &QueueManagerName) {
        self.conversion = None;
        if let Some(local) = supervisor::withdraw(replication.queue_managers(), name) {
            local.handle.quiesce();
            local.channels.quiesce();
            if self.engine.is_some() {
                drop(
                    timeout(
                        CHANNEL_GRACE,
                        replication
                            .queue_managers()
                            .wait_channels(std::slice::from_ref(&local)),
                    )
                    .await,
                );
            }
            local.channels.break_off();
            if self.engine.is_some() {
                local.channels.save_state(CHANNEL_SAVE_MAX).await;
            }
            local.handle.stop();
        }
        if let Some(end) = self.engine.take() {
            drop(end.await);
        }
    }
}

async fn engine_ended(engine: &mut Option<End>) -> String {
    let Some(end) = engine else {
        return std::future::pending().await;
    };
    let cause = end.await.ok().and_then(Result::err);
    *engine = None;
    cause.unwrap_or_else(|| "its engine has stopped".to_owned())
}

fn can_take_over(member: &MemberStatus) -> bool {
    matches!(member.role, Role::Replica) && member.connected && member.in_sync && member.electable
}

pub(super) struct Roles<'a> {
    pub(super) replication: &'a Arc<Replication>,
    pub(super) name: &'a QueueManagerName,
    pub(super) id: QueueManagerId,
    pub(super) store: &'a ReplicaStore,
    pub(super) replica: &'a Replica,
}

impl Roles<'_> {
    /// Returns with the engine stopped and, if possible, the lead handed over.
    pub(super) async fn run(&self, duties: &mut Duties) -> Exit {
        let handed_over = Notify::new();
        let work = async {
            let exit = self.follow_role(duties, &handed_over).await;
            self.replica.set_electable(false);
            duties.stop_engine(self.replication, self.name).await;
            let host = self.replication.host();
            let has_no_successor = host.is_removed() || host.is_deleted(Some(self.id));
            if !matches!(exit, Exit::Ended(_)) && !has_no_successor {
                self.step_down().await;
            }
            exit
        };
        tokio::select! {
            exit = work => exit,
            never = self.publish() => never,
            never = self.hand_over_when_sick(&handed_over) => never,
            never = definitions::raise_format(self.replication, self.store) => never,
            never = definitions::report_lag(self.replication, self.store, self.replica) => never,
        }
    }

    /// Counts the store in the metrics if it is damaged or has diverged.
    pub(super) fn count_fault(&self) {
        let diverged = self.store.divergence().map(|_| Fault::Diverged);
        if let Some(fault) = diverged.or_else(|| self.store.health().damage.map(|_| Fault::Damaged))
        {
            self.replication.registry().count_fault(self.name, fault);
        }
    }

    /// Runs beside the other work, because a takeover or the engine's stop may be waiting for the same disk. For that reason the
    /// lead moves first, which ends the engine's commits.
    async fn hand_over_when_sick(&self, handed_over: &Notify) -> ! {
        let host = self.replication.host();
        let (qmgr, own) = (self.name, host.config().node_id());
        let mut policy = SickLeaderPolicy::new(host.config().replication.election_timeout.0);
        loop {
            next_poll().await;
            let (members, health) = (self.replica.status().members, self.store.health());
            let cause = health.disk_problem().filter(|_| self.leads());
            // Disks that are equally slow do not all pass the limit for a slow disk, or not at the same time.
            let is_slow = cause.is_some() && cause == health.slow;
            let voters = members
                .iter()
                .filter(|m| m.node != own && m.role != Role::Learner);
            let peers = Vec::from_iter(voters.map(|member| Peer {
                node: member.node,
                is_sick: member.sick.is_some()
                    || (is_slow && self.replica.is_standby_as_slow(member.node)),
                in_sync: member.connected && member.in_sync,
                electable: member.electable,
            }));
            let successor = policy.review(Instant::now(), cause.is_some(), &peers);
            let (Some(cause), Some(successor)) = (cause, successor) else {
                continue;
            };
            match self.transfer(Some(successor)).await {
                Ok(to) => {
                    warn!(id = "FMQ9862W", %qmgr, to, "handed the queue manager over because of this node's disk: {cause}");
                    policy.handed_over();
                    handed_over.notify_waiters();
                }
                Err(why) => info!(id = "FMQ9857I", %qmgr, "could not hand over: {why}"),
            }
        }
    }

    /// Tells the node the state of the group, and the group its wanted nodes.
    async fn publish(&self) -> ! {
        let host = self.replication.host();
        let (mut group, mut definitions) = (self.replica.watch(), host.metadata().watch());
        let (mut told, mut shared) = (Vec::new(), SharedView::new(host, self.name));
        loop {
            let nodes = wanted(self.replication, self.name);
            // While a node rejoins, its name is missing for a moment. The group must not shrink for that.
            if nodes.len() == host.replica_nodes(self.name).len() {
                self.replica.set_remote(remote(self.replication, &nodes));
                if nodes != told {
                    self.replica.set_wanted(nodes.clone());
                    told = nodes;
                }
            }
            let mut seen = group.borrow_and_update().clone();
            shared.update(seen.clone());
            let interval = POLL_INTERVAL * if seen.quorum { 4 } else { 1 };
            // A replica whose disk hangs cannot store its vote, so Raft does not tell it of a new leader.
            if !seen.quorum && self.store.health().slow.is_some() {
                let asked = self
                    .replication
                    .replicas()
                    .status_of(self.name.as_str(), &told)
                    .await;
                seen = asked.unwrap_or(seen);
            }
            let status = ReplicationStatus::of(self.replication, &seen);
            if status.quorum
                && status
                    .active
                    .iter()
                    .any(|it| *it != host.config().node.name)
                && self.replication.registry().note_standby(self.name)
            {
                drop(
                    self.replication
                        .first_roles
                        .send(FirstRole::Standby(self.name.clone())),
                );
            }
            self.replication.registry().set_status(self.name, status);
            self.count_fault();
            tokio::select! {
                Ok(()) = group.changed() => {}
                Ok(()) = definitions.changed() => {}
                () = sleep_until(next_beat(interval)) => {}
            }
        }
    }

    async fn follow_role(&self, duties: &mut Duties, handed_over: &Notify) -> Exit {
        loop {
            let is_active = duties.engine.is_some() && duties.conversion.is_none();
            tokio::select! {
                biased;
                () = self.replication.host().cancelled() => return Exit::Requested,
                () = self.replication.host().metadata().removed() => return Exit::Requested,
                () = self.replication.host().deleted(Some(self.id)) => return Exit::Requested,
                ended = self.replica.ended() => return Exit::Ended(ended),
                cause = engine_ended(&mut duties.engine) => {
                    warn!(id = "FMQ9851W", qmgr = %self.name, "this replica is no longer active: {cause}");
                    duties.stop_engine(self.replication, self.name).await;
                }
                () = handed_over.notified() => duties.stop_engine(self.replication, self.name).await,
                damage = self.repairable_damage(duties.damage.beyond_repair()) => {
                    duties.damage.closed_for(damage.clone());
                    return Exit::Damaged(damage);
                }
                Some(order) = duties.orders.recv() => match order {
                    Order::Switch { to, done } => drop(done.send(self.switch(duties, to.as_deref()).await)),
                    Order::Recover { done } => match self.check_survivor().await {
                        Ok(()) => {
                            duties.recovery = Some(done);
                            return Exit::Requested;
                        }
                        Err(why) => drop(done.send(Err(why))),
                    },
                },
                successor = self.wanted_successor(), if is_active => {
                    if let Err(why) = self.switch(duties, Some(&successor)).await {
                        info!(id = "FMQ9857I", qmgr = %self.name, "could not hand over: {why}");
                    }
                }
                elected = self.replica.lead(), if !is_active => match elected {
                    Ok(leadership) => self.elected(duties, leadership).await,
                    Err(ended) => return Exit::Ended(ended),
                },
            }
        }
    }

    async fn elected(&self, duties: &mut Duties, leadership: Leadership) {
        let host = self.replication.host();
        let (qmgr, epoch) = (self.name, leadership.epoch());
        let result = self.take_over(duties, leadership).await;
        if let Some(done) = duties.recovery.take() {
            warn!(id = "FMQ9856W", %qmgr, %epoch, "forced a recovery from this node's copy; acknowledged messages may be missing, and consumed ones may be back");
            drop(done.send(result.clone()));
        }
        let Err(why) = result else {
            info!(id = "FMQ9850I", %qmgr, %epoch, "this replica is active");
            return;
        };
        if !self.leads() || host.is_stopping() {
            warn!(id = "FMQ9851W", %qmgr, "this replica lost the lead while it took over: {why}");
            return;
        }
        error!(id = "FMQ9855E", %qmgr, "this replica cannot take over: {why}");
        self.step_down().await;
        drop(timeout(TAKEOVER_PAUSE, host.cancelled()).await);
    }

    async fn take_over(&self, duties: &mut Duties, leadership: Leadership) -> Result<(), String> {
        let note = Note::from_bytes(leadership.note())?;
        let forced_at = self.replica.forced_at(leadership.epoch());
        let group = Box::new(GroupCommit::new(
            leadership,
            self.replica.clone(),
            self.store.clone(),
        ));
        if let Some(resume) = duties.conversion.take() {
            duties.has_been_active = true;
            return resume
                .send(group)
                .map_err(|_| "the single copy has stopped".to_owned());
        }
        // After a forced recovery the nodes with newer definitions may be gone for good.
        if duties.recovery.is_none() {
            self.wait_for_definitions(note.definitions).await?;
        }
        let started = supervisor::start(
            self.replication.queue_managers(),
            self.name,
            Some(Takeover {
                group,
                note,
                forced_at,
            }),
        )
        .await;
        duties.engine = Some(started.map_err(|error| error.to_string())?);
        if !std::mem::replace(&mut duties.has_been_active, true) {
            // A failure means that the node is stopping.
            drop(
                self.replication
                    .first_roles
                    .send(FirstRole::Active(self.name.clone())),
            );
        }
        Ok(())
    }

    async fn wait_for_definitions(&self, index: u64) -> Result<(), String> {
        if definitions::wait_for(self.replication, index, DEFINITIONS_WAIT).await {
            return Ok(());
        }
        Err(format!(
            "its node has the definitions up to index {}, but the previous active replica had {index}; check `ferrymq cluster health`",
            self.replication.host().applied()
        ))
    }

    fn leads(&self) -> bool {
        let status = self.replica.status();
        status.quorum && status.active == Some(self.replication.host().config().node_id())
    }

    async fn switch(&self, duties: &mut Duties, to: Option<&str>) -> Result<String, String> {
        let (name, own) = (self.name, &self.replication.host().config().node.name);
        if duties.engine.is_none() {
            return Err(format!("{name} is not active on node {own}; try again"));
        }
        if to == Some(own) {
            return Ok(own.clone());
        }
        let successor = self.choose_successor(to).await?;
        if self.store.health().slow.is_none() {
            duties.stop_engine(self.replication, name).await;
            return self.transfer(Some(successor)).await;
        }
        // An orderly stop would wait for the disk.
        let successor = self.transfer(Some(successor)).await?;
        duties.stop_engine(self.replication, name).await;
        Ok(successor)
    }

    /// The node of replica `to`, or of any other, if it can take over. Otherwise the error says why not.
    async fn choose_successor(&self, to: Option<&str>) -> Result<u64, String> {
        let (name, own) = (self.name, self.replication.host().config().node_id());
        let mut members = self.replica.status().members;
        members.retain(|m| {
            m.node != own && to.is_none_or(|to| node_name(self.replication, m.node) == to)
        });
        members.sort_by_key(|member| member.sick.is_some());
        let mut causes = String::new();
        for member in members {
            let checked = match member.sick {
                // It would hand the queue manager over again.
                Some(cause) if self.store.health().disk_problem().is_none() => Err(cause),
                _ if can_take_over(&member) => {
                    definitions::check_successor(self.replication, name, member.node).await
                }
                _ => Err(member.problem.unwrap_or_default()),
            };
            match checked {
                Ok(()) => return Ok(member.node),
                Err(cause) if cause.is_empty() => {}
                Err(cause) => {
                    causes += &format!(" ({}: {cause})", node_name(self.replication, member.node))
                }
            }
        }
        Err(match to {
            Some(to) => format!(
                "node {to:?} has no replica of {name} that is in sync and can take over{causes}; see `ferrymq status`"
            ),
            None => format!(
                "no other replica of {name} is in sync and can take over{causes}; see `ferrymq status`"
            ),
        })
    }

    async fn transfer(&self, to: Option<u64>) -> Result<String, String> {
        let successor = match self.replica.transfer(to).await {
            Ok(successor) => successor,
            // With a hung disk, this replica does not learn the result.
            Err(error) => leader(self.replication, self.name)
                .await
                .filter(|leader| Some(*leader) == to)
                .ok_or_else(|| with_causes(&error))?,
        };
        let successor = node_name(self.replication, successor);
        info!(id = "FMQ9857I", qmgr = %self.name, to = successor, "handed the queue manager over");
        Ok(successor)
    }

    /// Spares the group an election timeout, if this replica leads and another can.
    async fn step_down(&self) {
        let mut candidates = self.replica.status().members;
        candidates.retain(can_take_over);
        // If all are alike, the first to answer takes over.
        let has_sick = candidates.iter().any(|m| m.sick.is_some());
        let healthy = candidates.iter().find(|m| has_sick && m.sick.is_none());
        if self.leads()
            && !candidates.is_empty()
            && let Err(why) = self.transfer(healthy.map(|m| m.node)).await
        {
            info!(id = "FMQ9857I", qmgr = %self.name, "could not hand over: {why}");
        }
    }

    /// Resolves when this node is no longer to vote, and one that is can take over. It is the first such node of `REPLICAS`.
    async fn wanted_successor(&self) -> String {
        loop {
            next_poll().await;
            let nodes = voting(self.replication, self.name);
            if nodes.contains(&self.replication.host().config().node_id()) {
                continue;
            }
            let status = self.replica.status();
            let mut members = nodes.iter().filter_map(|node| status.member(*node));
            if let Some(member) = members.find(|m| can_take_over(m) && m.sick.is_none()) {
                return node_name(self.replication, member.node);
            }
        }
    }

    /// Resolves when the store is damaged, and the other replicas are a sound majority without it.
    async fn repairable_damage(&self, except: Option<String>) -> String {
        loop {
            if let Some(damage) = self
                .store
                .health()
                .damage
                .filter(|damage| Some(damage) != except.as_ref())
            {
                let mut voters = self.replica.status().members;
                voters.retain(|m| !matches!(m.role, Role::Learner));
                let own = self.replication.host().config().node_id();
                let sound = voters
                    .iter()
                    .filter(|m| m.node != own && m.connected && m.in_sync && m.problem.is_none());
                if sound.count() > voters.len() / 2 {
                    return damage;
                }
            }
            next_poll().await;
        }
    }

    async fn check_survivor(&self) -> Result<(), String> {
        check_no_majority(self.replication, self.name).await?;
        if self.store.state().epoch == Epoch::ZERO {
            check_empty_recovery(self.replication, self.name).await?;
        }
        Ok(())
    }
}
