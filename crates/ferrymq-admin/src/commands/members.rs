//! The part of a command that the members of a uniform cluster must do themselves: the definitions do not know whether a queue is
//! empty or a channel is in use.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ferrymq_cluster::channels::SYNC_QUEUE;
use ferrymq_cluster::queue_managers::closed_objects::{self, Closed, Holder};
use ferrymq_cluster::queue_managers::{Closable, LocalQueueManager};
use ferrymq_engine::{Ask, ChannelRecords, Closing, request};
use ferrymq_mqsc::Answer;
use ferrymq_objects::{Action, DefinitionKey, Definitions, ObjectClass};
use ferrymq_proto::admin_v1::uniform_member_client::UniformMemberClient;
use ferrymq_proto::admin_v1::{AwaitDefinitionsRequest, ChangeStep, PrepareChangeRequest};
use ferrymq_types::{ChannelName, QueueManagerName, QueueName, ReasonCode, mqrccf};
use futures::StreamExt as _;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::timeout;
use tonic::transport::Channel;

use super::{CommandServer, Executor};

/// How long a member has for a step, a failover included.
const STEP_TIMEOUT: Duration = Duration::from_secs(15);

/// How long an answer waits for the nodes of other members. One that is slower gets the definitions later.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(1);

/// Members or nodes that are asked at once.
const ASKED_AT_ONCE: usize = 32;

/// Runs a step on a queue manager that is active on this node.
pub async fn run_step(
    server: &Arc<CommandServer>,
    name: &QueueManagerName,
    request: &PrepareChangeRequest,
) -> Result<(), ReasonCode> {
    let local = server.queue_managers().local(name);
    let local = local.ok_or(ReasonCode::Q_MGR_NOT_AVAILABLE)?;
    let queue = || QueueName::new(&request.object).map_err(|_| ReasonCode::UNKNOWN_OBJECT_NAME);
    let channel = || ChannelName::new(&request.object).map_err(|_| mqrccf::CHANNEL_NOT_FOUND);
    let holder = request.holder;
    // Otherwise it could close an earlier queue of that name, or reopen one under its old definition.
    if !server.queue_managers().wait_served(request.index).await {
        return Err(ReasonCode::Q_MGR_NOT_AVAILABLE);
    }
    let closed = server.queue_managers().closed_objects();
    let closing = match request.step() {
        ChangeStep::Unspecified => return Err(ReasonCode::UNEXPECTED_ERROR),
        ChangeStep::CheckUnused | ChangeStep::CheckSender => {
            return check_unused(&local, &request.object).await;
        }
        ChangeStep::CheckResolved => return check_resolved(&local, &request.object).await,
        ChangeStep::Reopen => {
            return closed
                .release(&local, holder, &Closable::Queue(queue()?))
                .await;
        }
        ChangeStep::ReopenSender => {
            return closed
                .release(&local, holder, &Closable::Sender(channel()?))
                .await;
        }
        ChangeStep::CloseSender => {
            return closed_objects::close_sender(
                server.queue_managers(),
                &local,
                holder,
                &channel()?,
            )
            .await;
        }
        ChangeStep::CloseForChange => Closing::Change,
        ChangeStep::CloseForDeletion => Closing::Deletion { purge: false },
        ChangeStep::Purge => Closing::Deletion { purge: true },
    };
    let (queue, who) = (queue()?, request.who.clone());
    match closed_objects::close_queue(
        server.queue_managers(),
        &local,
        holder,
        (&queue, closing),
        who,
    )
    .await?
    {
        Closed::Empty => Ok(()),
        Closed::Purging => Err(ReasonCode::Q_NOT_EMPTY),
    }
}

async fn ask<A: Ask>(local: &LocalQueueManager, request: A) -> Result<A::Reply, ReasonCode> {
    let reply = local.handle.connect().ask(request).await;
    reply.map_err(|failure| failure.reason)
}

/// A sender with batches in doubt must be resolved before it is deleted or gets another transmission queue.
pub(super) async fn check_resolved(
    local: &LocalQueueManager,
    channel: &str,
) -> Result<(), ReasonCode> {
    let ChannelRecords { senders, .. } = ask(local, request::ChannelRows).await?;
    let mut rows = senders.iter();
    if rows.any(|row| row.channel.as_str() == channel && !row.in_doubt.is_empty()) {
        return Err(ReasonCode::CHANNEL_INDOUBT);
    }
    Ok(())
}

pub(super) async fn check_unused(
    local: &LocalQueueManager,
    channel: &str,
) -> Result<(), ReasonCode> {
    if let Ok(name) = ChannelName::new(channel) {
        local.channels.wait_if_stopping(&name).await;
        if local.channels.is_active(&name) {
            return Err(mqrccf::CHANNEL_IN_USE);
        }
    }
    check_resolved(local, channel).await?;
    // A dry run closes nothing, so it must foresee this refusal.
    let can_save =
        local.channels.has_usable_sync_queue() && local.condition.storage_problem().is_none();
    if !can_save && Closable::sender(&local.handle.objects(), channel).is_some() {
        return Err(ReasonCode::RESOURCE_PROBLEM);
    }
    Ok(())
}

/// The answer to a command that another member has refused.
pub(super) fn refusal_by(name: &QueueManagerName, object: &str, reason: ReasonCode) -> Answer {
    if reason != ReasonCode::Q_MGR_NOT_AVAILABLE {
        let place = format!("{object} on member {name}");
        return Answer::failed(reason, &place);
    }
    let text = format!(
        "Member {name} cannot say whether {object} is in use there. Start it, or take it out of the uniform cluster with RESET CLUSTER, and repeat the command."
    );
    Answer::with_reason("FMQ9661E", text, reason)
}

/// The answer to the deletion of a sender that would not stay closed through a restart.
pub(super) fn cannot_be_closed(name: &QueueManagerName, channel: &str) -> Answer {
    let text = format!(
        "Channel {channel} could start while it is deleted, because {SYNC_QUEUE} on {name} is missing, inhibited or on a full disk. Correct that and repeat the command. Until then, use STOP CHANNEL."
    );
    Answer::with_reason("FMQ8313E", text, ReasonCode::RESOURCE_PROBLEM)
}

fn refusal_of_step(
    name: &QueueManagerName,
    object: &str,
    step: ChangeStep,
    reason: ReasonCode,
) -> Answer {
    let is_for_sender = matches!(step, ChangeStep::CloseSender | ChangeStep::CheckSender);
    match reason {
        ReasonCode::RESOURCE_PROBLEM if is_for_sender => cannot_be_closed(name, object),
        _ => refusal_by(name, object, reason),
    }
}

/// The step that tells whether a member can delete a channel.
pub(super) const fn deletion_check(is_sender: bool) -> ChangeStep {
    if is_sender {
        ChangeStep::CheckSender
    } else {
        ChangeStep::CheckUnused
    }
}

type Silent = BTreeMap<QueueManagerName, Arc<tokio::sync::Mutex<bool>>>;

/// What all objects of a command or plan have in common.
pub(super) struct ChangeContext {
    holder: Holder,
    /// The members that have not answered, and whether a later attempt to reopen has failed too.
    silent: Mutex<Silent>,
}

impl ChangeContext {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self {
            holder: closed_objects::new_holder(),
            silent: Mutex::default(),
        })
    }

    fn silent(&self) -> MutexGuard<'_, Silent> {
        self.silent.lock()
    }
}

/// The other members that have the object of a command. There are none outside a uniform cluster.
#[derive(Clone)]
pub(super) struct Others {
    server: Arc<CommandServer>,
    names: Vec<QueueManagerName>,
    object: String,
    who: String,
    change: Arc<ChangeContext>,
    reopening: ChangeStep,
    /// Of the definitions that each needs for a step.
    index: u64,
}

impl Others {
    pub(super) fn holder(&self) -> Holder {
        self.change.holder
    }

    pub(super) fn in_plan(self, change: Arc<ChangeContext>) -> Self {
        Self { change, ..self }
    }

    pub(super) fn names(&self) -> &[QueueManagerName] {
        &self.names
    }

    pub(super) fn retain(&mut self, keeps: impl FnMut(&QueueManagerName) -> bool) {
        self.names.retain(keeps);
    }

    /// Runs a step on all of them. The answer names the first that fails with another reason than `tolerated`.
    pub(super) async fn run(
        &self,
        step: ChangeStep,
        tolerated: Option<ReasonCode>,
    ) -> Result<(), Box<Answer>> {
        let steps: Vec<_> = self
            .names
            .iter()
            .map(|it| self.run_on(it, self.index, step))
            .collect();
        let results = futures::stream::iter(steps).buffered(ASKED_AT_ONCE);
        let results: Vec<_> = results.collect().await;
        let mut failures = self.names.iter().zip(results).filter_map(|(name, result)| {
            let reason = result.err().filter(|reason| Some(*reason) != tolerated)?;
            Some((name, reason))
        });
        let Some((name, reason)) = failures.next() else {
            return Ok(());
        };
        Err(Box::new(refusal_of_step(name, &self.object, step, reason)))
    }

    /// Closes the object on all of them, or on none.
    pub(super) async fn close(
        &self,
        step: ChangeStep,
        tolerated: Option<ReasonCode>,
    ) -> Result<(), Box<Answer>> {
        let closed = self.run(step, tolerated).await;
        if closed.is_err() {
            self.reopen(0).await;
        }
        closed
    }

    /// Each waits until it has the definitions up to `index`. One that does not hear of it reopens by its timer.
    ///
    /// A silent member is told in the background, one object at a time, until it is silent again.
    pub(super) async fn reopen(&self, index: u64) {
        let mut steps = Vec::new();
        for name in &self.names {
            let Some(is_given_up) = self.change.silent().get(name).cloned() else {
                steps.push(self.run_on(name, index, self.reopening));
                continue;
            };
            let (this, name, host) = (self.clone(), name.clone(), self.server.host());
            let step = async move {
                let mut is_given_up = is_given_up.lock().await;
                *is_given_up = *is_given_up
                    || this.run_on(&name, index, this.reopening).await
                        == Err(ReasonCode::Q_MGR_NOT_AVAILABLE);
            };
            host.tasks()
                .spawn(host.shutdown().clone().run_until_cancelled_owned(step));
        }
        futures::stream::iter(steps)
            .buffered(ASKED_AT_ONCE)
            .count()
            .await;
    }

    async fn run_on(
        &self,
        name: &QueueManagerName,
        index: u64,
        step: ChangeStep,
    ) -> Result<(), ReasonCode> {
        let request = PrepareChangeRequest {
            queue_manager: name.to_string(),
            step: step.into(),
            object: QueueName::mq_form(&self.object).into_owned(),
            who: self.who.clone(),
            holder: self.holder(),
            index,
        };
        let run = async {
            let Some(node) = self.server.replication().other_node_of(name).await else {
                return Some(run_step(&self.server, name, &request).await);
            };
            let prepare = |mut client: UniformMemberClient<Channel>, request| async move {
                client.prepare_change(request).await
            };
            let replication = self.server.replication();
            let reason = replication.call_node(node, request, prepare).await?.reason;
            Some(if reason == 0 {
                Ok(())
            } else {
                Err(ReasonCode::new(reason))
            })
        };
        let answer = timeout(STEP_TIMEOUT, Box::pin(run)).await.ok().flatten();
        let answer = answer.unwrap_or(Err(ReasonCode::Q_MGR_NOT_AVAILABLE));
        if answer == Err(ReasonCode::Q_MGR_NOT_AVAILABLE) {
            self.change.silent().entry(name.clone()).or_default();
        }
        answer
    }
}

impl Executor<'_> {
    pub(super) fn others(
        &self,
        definitions: &Definitions,
        action: &Action,
        object: &str,
    ) -> Others {
        let mut names = Vec::new();
        if let Some(objects) = definitions.queue_managers.get(self.name())
            && let Some(cluster) = objects.attributes.uniform_cluster()
            && objects.shares_object_of(action)
        {
            let members = definitions.uniform_members(&cluster);
            names.extend(members.map(|member| member.attributes.name.clone()));
            names.retain(|name| name != self.name());
        }
        Others {
            server: self.server.clone(),
            names,
            object: object.to_owned(),
            who: self.who.to_owned(),
            change: ChangeContext::new(),
            reopening: if matches!(
                action.key(),
                Some(DefinitionKey::Object(ObjectClass::Channel, _))
            ) {
                ChangeStep::ReopenSender
            } else {
                ChangeStep::Reopen
            },
            index: self.server.host().applied(),
        }
    }

    /// Waits briefly until the other members have the command at `index`, so that an application can use it on any of them.
    pub(super) async fn await_members(&self, index: u64) {
        let Some(cluster) = self.objects().attributes.uniform_cluster() else {
            return;
        };
        let host = self.server.host();
        let (definitions, all) = (host.metadata().definitions(), host.metadata().nodes());
        let mut nodes = BTreeSet::new();
        for member in definitions.uniform_members(&cluster) {
            let replicas = member.attributes.replicas();
            let holders = all.iter().filter(|node| {
                replicas.contains(&node.name) || (replicas.is_empty() && node.id == member.node)
            });
            nodes.extend(holders.map(|node| node.id));
        }
        let sites = host.metadata().sites();
        nodes.retain(|node| *node != host.config().node_id() && !sites.is_remote(*node));
        let ask = |node| async move {
            let request = AwaitDefinitionsRequest { index };
            let wait = |mut client: UniformMemberClient<Channel>, request| async move {
                client.await_definitions(request).await
            };
            self.server
                .replication()
                .call_node(node, request, wait)
                .await;
        };
        let all = futures::stream::iter(nodes).for_each_concurrent(ASKED_AT_ONCE, ask);
        timeout(ARRIVAL_TIMEOUT, Box::pin(all))
            .await
            .unwrap_or_default();
    }
}
