//! Chooses among the instances of a cluster queue, from the state of the channels that lead to them.
//!
//! Invariants:
//! - Whether a channel is started or stopped is durable. Channel health and round-robin turns are in memory only.
//! - A stopped channel counts as stopped, whatever health was last reported.

mod channel_status;
mod choice;
mod rerouting;

use ferrymq_objects::{Clusters, Place, QueueManager, Resolution, Target};
use ferrymq_types::{ChannelName, CorrelationId, ObjectId, QueueManagerName, ReasonCode, Standing};

use crate::api::{ChannelHealth, Failure, ObjectName};
use crate::work::{BTreeMap, BTreeSet};
use channel_status::Stands;
use choice::{Turns, choose};

pub(crate) use rerouting::Pass;

#[derive(Debug, Default)]
pub(crate) struct Routes {
    turns: Turns,
    /// Channels that are not [`ChannelHealth::Ready`].
    troubled: BTreeMap<ChannelName, ChannelHealth>,
    /// Transmission queues that are being checked for better routes.
    rerouting: BTreeMap<ObjectId, Pass>,
    /// The transmission queues of troubled or deleted channels, each with the last sequence that was routed before the routes changed.
    routed_before: BTreeMap<ObjectId, u64>,
    standings: BTreeMap<ChannelName, Stands>,
    /// Queue managers that were deleted, and not created again.
    deleted: BTreeSet<QueueManagerName>,
}

/// `CorrelId` on a transmission queue of messages whose queue manager may be chosen again: they are found by it. That of the message
/// itself is in its transmission header.
pub(crate) const NOT_FIXED: CorrelationId = CorrelationId::new(*b"FERRYMQ CLUSTER NOTFIXED");

/// What is settled about the place of a message before it is put.
#[derive(Debug, Clone, Default)]
pub(crate) struct Wish {
    /// It came through a channel: a queue here takes it before all others.
    pub(crate) has_travelled: bool,
    /// The channel to the place that was chosen before; of this queue manager, its own receiver.
    pub(crate) place: Option<ChannelName>,
    /// Whether the choice is for good.
    pub(crate) is_fixed: bool,
    /// Another member of the uniform cluster has accepted it and checked `PUT` of the shared definitions. It may exceed `MAXDEPTH`.
    pub(crate) is_accepted: bool,
    /// The channels to queue instances without room for the message. Others of the same priority are preferred.
    pub(crate) without_room: Vec<ChannelName>,
}

/// Where a put leads.
#[derive(Debug)]
pub(crate) struct Resolved<'a> {
    pub(crate) resolution: Resolution<'a>,
    /// The channel to the place that was chosen, if a cluster had a choice.
    pub(crate) place: Option<ChannelName>,
    /// Workload balancing chose the queue manager: neither the put nor a definition named it.
    pub(crate) is_balanced: bool,
}

/// An application did not choose a qualified name, so it is told where that comes from.
fn unresolved(reason: ReasonCode, name: &ObjectName) -> Failure {
    let failure = Failure::of(reason, &name.queue);
    match &name.queue_manager {
        Some(there)
            if reason == ReasonCode::UNKNOWN_REMOTE_Q_MGR
                && QueueManagerName::is_qualified(there.as_str()) =>
        {
            failure.explained(&format!(
                "there is no route to {there}, a queue manager whose own name leads to another one here; \
                 define it with the transmission queue to the partner: {}",
                there.alias_command("...")
            ))
        }
        Some(_) | None => failure,
    }
}

impl Routes {
    /// Forgets the queues and channels that have left the clusters.
    pub(crate) fn retain_turns(&mut self, clusters: &Clusters) {
        self.turns.keep(clusters);
    }

    pub(crate) fn set_deleted(&mut self, names: BTreeSet<QueueManagerName>) {
        self.deleted = names;
    }

    pub(crate) fn is_deleted(&self, name: &QueueManagerName) -> bool {
        self.deleted.contains(name)
    }

    /// How a channel is.
    pub(crate) fn health(&self, channel: &ChannelName) -> ChannelHealth {
        if self.standing(channel) == Standing::Stopped {
            return ChannelHealth::Stopped;
        }
        let found = self.troubled.get(channel);
        found.copied().unwrap_or_default()
    }

    /// Resolves the names of a put, and chooses where a cluster has a choice.
    pub(crate) fn resolve<'a>(
        &mut self,
        qmgr: &'a QueueManager,
        name: &ObjectName,
        wish: &Wish,
    ) -> Result<Resolved<'a>, Failure> {
        let failed = |reason| Failure::of(reason, &name.queue);
        let mut found = qmgr
            .resolve_for_output(&name.queue, name.queue_manager.as_ref())
            .map_err(|reason| unresolved(reason, name))?;
        let (mut chosen, mut is_named) = (None, false);
        // An alias here may lead to a cluster once more; it leads no further.
        while let Target::Cluster(target) = found.target {
            let mut turns = std::mem::take(&mut self.turns);
            let place = match wish.place.as_ref().filter(|_| chosen.is_none()) {
                Some(before) => place_before(qmgr, &target.places, before),
                None => {
                    let health = |channel: &ChannelName| self.health(channel);
                    let channels_max = qmgr.clusters.channels_max;
                    choose(&target, wish, health, channels_max, &mut turns)
                }
            };
            self.turns = turns;
            let place = place.map_err(failed)?;
            chosen.get_or_insert_with(|| place.member.channel_name().clone());
            is_named |= target.queue_manager.is_some();
            found = qmgr.resolve_at(found.path, target, place).map_err(failed)?;
        }
        Ok(Resolved {
            is_balanced: chosen.is_some() && !is_named,
            resolution: found,
            place: chosen,
        })
    }

    /// Records the condition of a channel. Returns whether it changed.
    pub(crate) fn set_health(&mut self, channel: ChannelName, health: ChannelHealth) -> bool {
        let before = match health {
            ChannelHealth::Ready => self.troubled.remove(&channel),
            ChannelHealth::Retrying | ChannelHealth::Stopped => {
                self.troubled.insert(channel, health)
            }
        };
        before.unwrap_or_default() != health
    }
}

/// The place that a channel leads to, even if the queue is not there any more: then its messages wait there, or are dead. 2041 if the queue
/// manager has left the cluster.
fn place_before<'a>(
    qmgr: &'a QueueManager,
    places: &[Place<'a>],
    channel: &ChannelName,
) -> Result<Place<'a>, ReasonCode> {
    let mut places = places.iter();
    let found = places.find(|place| place.member.channel_name() == channel);
    let member = || {
        Some(Place {
            member: qmgr.clusters.member(channel)?,
            queue: None,
        })
    };
    found
        .copied()
        .or_else(member)
        .ok_or(ReasonCode::OBJECT_CHANGED)
}
