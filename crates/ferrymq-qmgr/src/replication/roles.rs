//! A running replica: it starts an engine when it is elected, and drops it whole when it loses the lead or hands over.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_replica::{Ended, Leadership, MemberStatus, Replica, ReplicaStore, Role};
use ferrymq_types::{Epoch, QueueManagerName};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};

use super::damage::DamageHistory;
use super::placement::wanted;
use super::registry::Order;
use super::status::node_name;
use super::{Note, POLL_INTERVAL, ReplicationStatus, check_empty_recovery, check_recovery};
use crate::autoconfig;
use crate::channels::with_causes;
use crate::engine_thread::GroupCommit;
use crate::node::Node;
use crate::node::supervisor::{self, End};
use crate::queue_manager::Takeover;

/// How long a new leader waits for its predecessor's definitions before it lets another replica try.
const DEFINITIONS_WAIT: Duration = Duration::from_secs(5);

/// Pause after a failed takeover.
const TAKEOVER_PAUSE: Duration = Duration::from_secs(1);

/// How long channels may take to end their batch in a handover. A batch that is cut off is settled at the next bind.
const CHANNEL_GRACE: Duration = Duration::from_millis(150);

/// Why a replica is to be closed.
pub(super) enum Exit {
    /// The node stops, or a recovery is forced.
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
    pub(super) async fn stop_engine(&mut self, node: &Node, name: &QueueManagerName) {
        self.conversion = None;
        if let Some(local) = supervisor::withdraw(node, name) {
            local.handle.quiesce();
            local.channels.quiesce();
            if self.engine.is_some() {
                drop(
                    timeout(
                        CHANNEL_GRACE,
                        node.wait_channels(std::slice::from_ref(&local)),
                    )
                    .await,
                );
            }
            local.channels.break_off();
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
    matches!(member.role, Role::Replica) && member.connected && member.in_sync
}

pub(super) struct Roles<'a> {
    pub(super) node: &'a Arc<Node>,
    pub(super) name: &'a QueueManagerName,
    pub(super) store: &'a ReplicaStore,
    pub(super) replica: &'a Replica,
}

impl Roles<'_> {
    /// Returns with the engine stopped and, if possible, the lead handed over.
    pub(super) async fn run(&self, duties: &mut Duties) -> Exit {
        let work = async {
            let exit = self.follow_role(duties).await;
            self.replica.set_electable(false);
            duties.stop_engine(self.node, self.name).await;
            if !matches!(exit, Exit::Ended(_)) {
                self.step_down().await;
            }
            exit
        };
        tokio::select! {
            exit = work => exit,
            never = self.publish() => match never {},
        }
    }

    /// Tells the node the state of the group, and the group its wanted nodes.
    async fn publish(&self) -> std::convert::Infallible {
        let (mut group, mut definitions) = (self.replica.watch(), self.node.metadata().watch());
        let mut told = Vec::new();
        loop {
            let nodes = wanted(self.node, self.name);
            // While a node rejoins, its name is missing for a moment. The group must not shrink for that.
            if nodes != told && nodes.len() == self.node.replica_nodes(self.name).len() {
                self.replica.set_wanted(nodes.clone());
                told = nodes;
            }
            let status = ReplicationStatus::of(self.node, &group.borrow_and_update());
            self.node.replication().set_status(self.name, status);
            tokio::select! {
                Ok(()) = group.changed() => {}
                Ok(()) = definitions.changed() => {}
                () = sleep(POLL_INTERVAL) => {}
            }
        }
    }

    async fn follow_role(&self, duties: &mut Duties) -> Exit {
        loop {
            let is_active = duties.engine.is_some() && duties.conversion.is_none();
            tokio::select! {
                biased;
                () = self.node.cancelled() => return Exit::Requested,
                ended = self.replica.ended() => return Exit::Ended(ended),
                cause = engine_ended(&mut duties.engine) => {
                    warn!(id = "FMQ9851W", qmgr = %self.name, "this replica is no longer active: {cause}");
                    duties.stop_engine(self.node, self.name).await;
                }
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
        if !self.leads() || self.node.is_stopping() {
            warn!(id = "FMQ9851W", %qmgr, "this replica lost the lead while it took over: {why}");
            return;
        }
        error!(id = "FMQ9855E", %qmgr, "this replica cannot take over: {why}");
        self.step_down().await;
        drop(timeout(TAKEOVER_PAUSE, self.node.cancelled()).await);
    }

    async fn take_over(&self, duties: &mut Duties, leadership: Leadership) -> Result<(), String> {
        let note = Note::from_bytes(leadership.note())?;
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
        let started = supervisor::start(self.node, self.name, Some(Takeover { group, note })).await;
        duties.engine = Some(started.map_err(|error| error.to_string())?);
        if !std::mem::replace(&mut duties.has_been_active, true) {
            self.node.tasks().spawn(autoconfig::run_after_takeover(
                self.node.clone(),
                self.name.clone(),
            ));
        }
        Ok(())
    }

    async fn wait_for_definitions(&self, index: u64) -> Result<(), String> {
        let mut applied = self.node.metadata().watch();
        tokio::select! {
            biased;
            true = async { applied.wait_for(|a| a.index >= index).await.is_ok() } => Ok(()),
            // Definitions that were restored or made again may never reach that index.
            Ok(_) = self.node.metadata().current() => Ok(()),
            _ = timeout(DEFINITIONS_WAIT, self.node.cancelled()) => Err(format!(
                "its node has the definitions up to index {}, but the previous active replica had {index}; check `ferrymq cluster health`",
                self.node.applied()
            )),
        }
    }

    fn leads(&self) -> bool {
        let status = self.replica.status();
        status.quorum && status.active == Some(self.node.config().node_id())
    }

    async fn switch(&self, duties: &mut Duties, to: Option<&str>) -> Result<String, String> {
        let (name, own) = (self.name, &self.node.config().node.name);
        if duties.engine.is_none() {
            return Err(format!("{name} is not active on node {own}; try again"));
        }
        if to == Some(own) {
            return Ok(own.clone());
        }
        let mut candidates = self
            .replica
            .status()
            .members
            .into_iter()
            .filter(can_take_over);
        let successor = candidates.find(|m| to.is_none_or(|to| node_name(self.node, m.node) == to));
        let successor = successor.ok_or_else(|| match to {
            Some(to) => format!(
                "node {to:?} has no replica of {name} that is in sync; see `ferrymq status`"
            ),
            None => format!("no other replica of {name} is in sync; see `ferrymq status`"),
        })?;
        duties.stop_engine(self.node, name).await;
        self.transfer(to.map(|_| successor.node)).await
    }

    async fn transfer(&self, to: Option<u64>) -> Result<String, String> {
        let successor = self
            .replica
            .transfer(to)
            .await
            .map_err(|error| with_causes(&error))?;
        let successor = node_name(self.node, successor);
        info!(id = "FMQ9857I", qmgr = %self.name, to = successor, "handed the queue manager over");
        Ok(successor)
    }

    /// Spares the group an election timeout, if this replica leads and another can.
    async fn step_down(&self) {
        if self.leads()
            && self.replica.status().members.iter().any(can_take_over)
            && let Err(why) = self.transfer(None).await
        {
            info!(id = "FMQ9857I", qmgr = %self.name, "could not hand over: {why}");
        }
    }

    /// Resolves when this node is no longer in `REPLICAS`, and one that is can take over.
    async fn wanted_successor(&self) -> String {
        loop {
            sleep(POLL_INTERVAL).await;
            let nodes = wanted(self.node, self.name);
            if !nodes.contains(&self.node.config().node_id())
                && let Some(member) = self
                    .replica
                    .status()
                    .members
                    .iter()
                    .find(|m| can_take_over(m) && nodes.contains(&m.node))
            {
                return node_name(self.node, member.node);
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
                let own = self.node.config().node_id();
                let sound = voters
                    .iter()
                    .filter(|m| m.node != own && m.connected && m.in_sync && m.problem.is_none());
                if sound.count() > voters.len() / 2 {
                    return damage;
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn check_survivor(&self) -> Result<(), String> {
        check_recovery(self.node, self.name).await?;
        if self.store.state().epoch == Epoch::ZERO {
            check_empty_recovery(self.node, self.name).await?;
        }
        Ok(())
    }
}
