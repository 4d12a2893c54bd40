//! Passes all that a member of a uniform cluster holds for applications to the others, and then deletes it.
//!
//! Redistribution and balancing spread its plain messages and its connections. One member, the heir, gets the rest.

use std::time::Duration;

use ferrymq_cluster::home_transfer::calls::prepare_queue;
use ferrymq_cluster::home_transfer::{self, cause, outcomes};
use ferrymq_cluster::homes::Homes;
use ferrymq_cluster::queue_managers::LocalQueueManager;
use ferrymq_cluster::subscriptions;
use ferrymq_engine::{Failure, QueueStatistics, request};
use ferrymq_mqsc::Command;
use ferrymq_objects::{Queue, QueueManager, RETAINED_QUEUE, Usage};
use ferrymq_runtime::error::call_error_with;
use ferrymq_runtime::movable::Mobility;
use ferrymq_runtime::sessions::evacuation::Scope;
use ferrymq_types::{HomeKey, QueueManagerName, QueueName, ReasonCode};
use futures::future::join_all;
use tokio::sync::OwnedRwLockWriteGuard;
use tokio::time::{Instant, timeout};
use tonic::Status;

use super::delete::{EXPENDABLE, describe};
use super::{PlacementService, temporary};
use crate::services::cluster::refused;

/// A handover ends when nothing has left for this long.
const STALL_MAX: Duration = Duration::from_secs(30);

/// When nothing has left for this long, the remaining names and messages go to the heir.
const SEND_AFTER: Duration = Duration::from_secs(1);

/// When no connection has left for this long and no message remains, the clients that may reconnect elsewhere are disconnected.
const DISCONNECT_AFTER: Duration = Duration::from_secs(10);

/// How long the member keeps queues for its own applications. Their gets count as progress, so a slow one could prolong a hand-over for hours.
const KEEP_MAX: Duration = Duration::from_secs(10);

/// How long one round sends from a queue.
const SEND_MAX: Duration = Duration::from_secs(5);

/// Each queue with a busy consumer takes all of [`SEND_MAX`], so they must not take turns.
const SENT_AT_ONCE: usize = 256;

fn cannot(name: &QueueManagerName, why: &str) -> Status {
    let text = format!("{name} cannot hand over: {why}. Then repeat the command");
    call_error_with(ReasonCode::OBJECT_IN_USE, text).to_status()
}

impl PlacementService {
    pub(super) fn homes(&self, local: &LocalQueueManager) -> Homes {
        Homes::new(self.admin.server.replication(), &local.handle)
    }

    /// Returns warnings.
    pub(super) async fn hand_over(
        &self,
        local: &LocalQueueManager,
        defined: &QueueManager,
        who: &str,
    ) -> Result<Vec<String>, Status> {
        let (name, homes) = (&defined.attributes.name, self.homes(local));
        let (Some(cluster), Some(heir)) =
            (defined.attributes.uniform_cluster(), choose_heir(&homes))
        else {
            return Err(refused(format!(
                "{name} cannot hand over, because it is in no uniform cluster with another member that is not suspended; see `ferrymq qmgr list`"
            )));
        };
        Box::pin(check_names(&homes, &heir))
            .await
            .map_err(|why| cannot(name, &why))?;
        if !defined.attributes.suspended.contains(&cluster) {
            let suspend = Command::starting("SUSPEND QMGR").set("CLUSTER", cluster.as_str());
            self.mqsc(name, suspend, who).await?;
        }
        let mut warnings = Vec::from_iter(Box::pin(self.keep_name(defined, who)).await);
        let (mut least, mut progress_at) = (u64::MAX, Instant::now());
        let (mut sent_at, mut problem, mut clients) = (progress_at, None, Clients::default());
        let (drain, mut keeps_since) = (local.handle.connect(), Some(progress_at));
        let (mut callers, mut caller_left_at) = (local.handle.callers(), progress_at);
        while let Some(obstacles) = self.delete_if_unused(local, Some(&heir)).await? {
            if local.handle.callers() < callers {
                (callers, caller_left_at) = (local.handle.callers(), Instant::now());
            }
            if keeps_since.take_if(|it| it.elapsed() >= KEEP_MAX).is_some() {
                drain.tell(request::DrainAll);
            }
            let left = obstacles.iter().map(|obstacle| obstacle.count).sum();
            if left < least {
                (least, progress_at) = (left, Instant::now());
            } else if progress_at.elapsed() >= STALL_MAX {
                let found = problem.into_iter().chain([describe(&obstacles)]);
                let found = Vec::from_iter(found.chain(clients.warning(name)));
                let text = format!(
                    "{name} is suspended, but was not deleted, because nothing has left it for {STALL_MAX:?}: {}. Consume or move these messages and stop these applications, then repeat the command; or run RESUME QMGR CLUSTER({cluster}) on {name}",
                    found.join("; ")
                );
                return Err(call_error_with(ReasonCode::OBJECT_IN_USE, text).to_status());
            } else if sent_at.max(progress_at).elapsed() >= SEND_AFTER {
                let disconnects = caller_left_at.elapsed() >= DISCONNECT_AFTER;
                problem = Box::pin(send_rest(&homes, &heir, disconnects, &mut clients))
                    .await
                    .err();
                sent_at = Instant::now();
                progress_at += std::mem::take(&mut clients.waited);
            }
            self.pause().await?;
        }
        warnings.extend(clients.warning(name));
        if let Err(failure) =
            outcomes::confirm(self.replication(), defined.attributes.id, &heir).await
        {
            let why = cause(failure);
            warnings.push(format!(
                "calls that were in doubt on {name} stay in doubt ({why}); check at their receivers"
            ));
        }
        Ok(warnings)
    }

    /// Lets the member's name stand for any member, because requests that were put on it ask for their replies there.
    async fn keep_name(&self, defined: &QueueManager, who: &str) -> Option<String> {
        let name = &defined.attributes.name;
        if matches!(defined.queue(&name.as_queue_name()), Some(Queue::Remote(_))) {
            return None;
        }
        let alias = Command::new("DEFINE", "QREMOTE", name.as_str())
            .set("DESCR", "A member that has handed over")
            .set("RNAME", "")
            .set("RQMNAME", "");
        let status = self.mqsc(name, alias, who).await.err()?;
        Some(format!(
            "replies to {name} fail with 2087 until you define its alias: {}",
            status.message()
        ))
    }
}

/// The member that an interrupted hand-over has chosen, or the default home, or any that runs.
fn choose_heir(homes: &Homes) -> Option<QueueManagerName> {
    let (me, objects) = (homes.handle().name(), homes.handle().objects());
    let begun = home_transfer::rows(homes, |it| it.member() == me && it.successor().is_some());
    let chosen = begun.first().and_then(|(_, home)| home.successor());
    let default = homes.home_of(&HomeKey::Default);
    let peers = objects.uniform_peers().filter(|it| !it.is_suspended);
    let heir = peers.map(|it| &it.queue_manager).min_by_key(|it| {
        let is_default = default.as_ref().is_some_and(|home| home.member() == *it);
        (chosen != Some(*it), !homes.is_up(it), !is_default)
    });
    heir.cloned()
}

/// Finds what would stop a name half-way.
async fn check_names(homes: &Homes, heir: &QueueManagerName) -> Result<(), String> {
    let prepared = subscriptions::prepare_hand_over(homes.replication(), homes.handle(), heir);
    let mut obstacles = Box::pin(prepared).await;
    obstacles.extend(home_transfer::check_channel(homes, heir).err().map(cause));
    for (name, queue) in home_transfer::filled_queues(homes).await.map_err(cause)? {
        if queue.held > 0 || queue.faulted {
            obstacles.push(format!(
                "{name} has a held message; retry or purge it with `ferrymq dlq`"
            ));
        }
    }
    obstacles
        .is_empty()
        .then_some(())
        .ok_or_else(|| obstacles.join("; "))
}

/// What a hand-over has done about the clients that did not leave by themselves.
#[derive(Debug, Default)]
struct Clients {
    were_cut: bool,
    /// The time in which they finished their messages. It does not count as a stall.
    waited: Duration,
}

impl Clients {
    fn warning(&self, name: &QueueManagerName) -> Option<String> {
        self.were_cut.then(|| format!("applications that could not move were disconnected from {name}; their temporary queues have ended, and their non-durable subscriptions miss what is published until they have reconnected"))
    }

    /// Sends the AMQP clients in `scope` away. New ones wait until the result is dropped.
    async fn evacuate(
        &mut self,
        homes: &Homes,
        scope: Scope,
    ) -> Result<OwnedRwLockWriteGuard<()>, String> {
        // The move would fail, and they would come back.
        if let Some(member) = homes.others().into_iter().find(|it| !homes.is_up(it)) {
            return Err(format!("{member} does not answer"));
        }
        // Before deliveries stop in vain, and again after the wait for the acknowledgements.
        Box::pin(temporary::check_backlogs(homes)).await?;
        let started = Instant::now();
        let evacuation = homes.handle().sessions().wind_down(scope).await?;
        Box::pin(temporary::check_backlogs(homes)).await?;
        self.were_cut |= evacuation.has_clients();
        let entrance = evacuation.dismiss().await?;
        self.waited += started.elapsed();
        Ok(entrance)
    }
}

async fn send_rest(
    homes: &Homes,
    heir: &QueueManagerName,
    disconnects: bool,
    clients: &mut Clients,
) -> Result<(), String> {
    let me = homes.handle().name();
    if !home_transfer::rows(homes, |it| it.member() == me && it.successor().is_some()).is_empty() {
        return Ok(());
    }
    check_names(homes, heir).await?;
    // The default home passes on, so that new names go elsewhere.
    Box::pin(homes.default_home()).await.map_err(cause)?;
    let own = home_transfer::rows(homes, |it| it.member() == me);
    let entrance = if own.is_empty() {
        None
    } else {
        Some(clients.evacuate(homes, Scope::Tied).await?)
    };
    let had_callers = homes.handle().callers() > 0;
    Box::pin(home_transfer::begin(homes, heir))
        .await
        .map_err(cause)?;
    drop(entrance);
    clients.were_cut |= had_callers
        && own
            .iter()
            .any(|(key, _)| matches!(key, HomeKey::Subscription(_)));
    // The dead letters of a subscription follow it.
    if !home_transfer::rows(homes, |it| it.member() == me).is_empty() {
        return Ok(());
    }
    let is_empty = Box::pin(send_queues(homes, heir)).await.map_err(cause)?;
    if is_empty && disconnects {
        let _entrance = clients.evacuate(homes, Scope::All).await?;
        clients.were_cut |= homes.handle().callers() > 0;
        home_transfer::disconnect(homes, |it| {
            matches!(it.mobility(), Mobility::Unaware | Mobility::Movable(_))
        });
    }
    Ok(())
}

/// Whether a hand-over leaves the messages of this queue behind. Every member has the retained publications.
pub(super) fn is_expendable(queue: &str) -> bool {
    EXPENDABLE.contains(&queue) || queue == RETAINED_QUEUE
}

/// Returns `false` if a permanent queue that only this member can have holds messages.
async fn send_queues(homes: &Homes, heir: &QueueManagerName) -> Result<bool, Failure> {
    let (_, permanent) = temporary::filled_queues(homes).await?;
    let mut queues = Vec::from_iter(permanent);
    queues.retain(|(name, it)| !is_expendable(name.as_str()) && it.usage != Usage::Transmission);
    let mut is_empty = true;
    for some in queues.chunks(SENT_AT_ONCE) {
        let mut sending = Vec::new();
        for (name, queue) in some {
            sending.push(timeout(SEND_MAX, send_queue(homes, heir, name, queue)));
        }
        for is_sent in join_all(sending).await {
            // A consumer here may hold the rest.
            is_empty &= is_sent.unwrap_or(Ok(true))?;
        }
    }
    Ok(is_empty)
}

/// Returns `false` for a queue that only this member can have.
async fn send_queue(
    homes: &Homes,
    heir: &QueueManagerName,
    name: &QueueName,
    queue: &QueueStatistics,
) -> Result<bool, Failure> {
    let objects = homes.handle().objects();
    match (objects.queue(name), prepare_queue(name, queue.usage)) {
        // It goes to its home by itself.
        (Some(Queue::Local(it)), _) if objects.is_ordered_in_cluster(it) => return Ok(true),
        (Some(it), _) if it.base().is_shared() => {}
        (None, Some(call)) => homes.replication().ask_member(heir, 0, &call).await?,
        _ => return Ok(false),
    }
    home_transfer::send_queue(homes, name, heir).await?;
    Ok(true)
}
