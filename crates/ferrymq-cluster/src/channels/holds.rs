//! Finds the held channels, and the transmission queues whose messages no channel is sending.
//!
//! MQSC and the metrics call [`diagnose`]. The command line, REST and the console read its result through MQSC.

mod explanation;
mod stop;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use ferrymq_channel::{ChannelFault, ChannelState, Event};
use ferrymq_engine::{ChannelRecords, Failure, QueueStatistics, request};
use ferrymq_mqsc::{Diagnosis, Hold, HoldCause};
use ferrymq_objects::{Enabled, Queue, QueueManager, SYSTEM_DEAD_LETTER_QUEUE, Usage};
use ferrymq_runtime::engine_thread::handle::Connection;
use ferrymq_types::{DeadLetterHeader, QueueName, Timestamp};
use tokio::time::Instant;

use super::{ChannelInitiator, Instance};
use explanation::Sender;
pub(super) use stop::Stop;
use stop::{Fault, StoppedBy};

/// The part of a channel's past that keeps a hold visible during the next attempt.
#[derive(Debug, Clone)]
pub(super) struct History {
    /// The state in which the last attempt ended. A start from `INACTIVE` or `STOPPED` counts as `RUNNING`.
    outcome: ChannelState,
    changed: Instant,
    stopped_by: Option<StoppedBy>,
    /// The last fault that left a message on the transmission queue.
    blocker: Option<ChannelFault>,
    /// The refusal of a batch that led to the present retry, and the number of batches confirmed until then.
    refusal: Option<(ChannelFault, u64)>,
    /// The fault with which it stopped in an earlier run, until it is started.
    restored: Option<Fault>,
}

impl History {
    pub(super) fn new(state: ChannelState) -> Self {
        Self {
            outcome: state,
            changed: Instant::now(),
            stopped_by: None,
            blocker: None,
            refusal: None,
            restored: None,
        }
    }

    pub(super) fn restore(&mut self, stop: Stop) {
        if self.outcome == ChannelState::Stopped {
            (self.stopped_by, self.restored) = (stop.by, stop.fault);
        }
    }

    pub(super) fn enter(&mut self, state: ChannelState) {
        self.restored = None;
        self.changed = Instant::now();
        self.outcome = match state {
            ChannelState::Inactive
            | ChannelState::Running
            | ChannelState::Retrying
            | ChannelState::Stopped => state,
            _ if self.outcome == ChannelState::Retrying => ChannelState::Retrying,
            _ => ChannelState::Running,
        };
    }

    pub(super) fn note(&mut self, event: &Event, fault: Option<&ChannelFault>, batches: u64) {
        match event {
            Event::UserRequestedClosure => self.stopped_by = Some(StoppedBy::Operator),
            Event::RetriesUsedUp => self.stopped_by = Some(StoppedBy::Retries),
            Event::NotConsumed { .. } => {
                self.blocker = fault.filter(|it| it.queued.is_some()).cloned()
            }
            Event::Retrying { .. } => {
                let refusal = fault.filter(|it| matches!(it.event, Event::BatchNotAccepted { .. }));
                self.refusal = refusal.map(|fault| (fault.clone(), batches));
            }
            _ => {}
        }
    }

    /// A retry is `RUNNING` while the receiver repeats its put. The refusal stands until a batch is confirmed.
    fn standing_refusal(&self, batches: u64) -> Option<&ChannelFault> {
        let (fault, before) = self.refusal.as_ref()?;
        (self.outcome == ChannelState::Running && batches == *before).then_some(fault)
    }
}

impl Instance {
    fn last_fault(&self) -> Option<Fault> {
        let fault = self.fault.as_ref().or(self.history.blocker.as_ref());
        fault
            .map(Fault::of)
            .or_else(|| self.history.restored.clone())
    }

    /// Of a stopped sender: the cause, unless an operator's command is all that holds it.
    pub(super) fn stop(&self) -> Option<Stop> {
        let (by, fault) = (self.history.stopped_by, self.last_fault());
        let needs_repair = fault
            .as_ref()
            .is_some_and(|it| it.is_mismatch || it.queued().is_some());
        (needs_repair || by == Some(StoppedBy::Retries)).then_some(Stop { by, fault })
    }
}

/// Explains the transmission queues among `queues`, and their channels.
pub async fn diagnose(
    channels: &ChannelInitiator,
    queues: &BTreeMap<QueueName, QueueStatistics>,
    now: Timestamp,
) -> Result<Diagnosis, Failure> {
    let mut diagnosis = Diagnosis::default();
    if queues.values().all(|q| q.usage != Usage::Transmission) {
        return Ok(diagnosis);
    }
    let (connection, objects) = (channels.handle().connect(), channels.handle().objects());
    // Read the states first: a sender that has stopped changes its row no more.
    let (instances, closed) = (channels.senders(), channels.closed_senders());
    let ChannelRecords { senders: rows, .. } = connection.ask(request::ChannelRows).await?;
    let in_doubt = rows.iter().filter(|row| !row.in_doubt.is_empty());
    let in_doubt: BTreeSet<_> = in_doubt.map(|row| &row.channel).collect();
    // The transmission queue of a cluster sender is dynamic.
    let names = objects.senders().map(|it| it.transmission_queue.clone());
    let find = request::FindDynamic(names.collect());
    let dynamic = if objects.clusters.senders.is_empty() {
        BTreeMap::new()
    } else {
        connection.ask(find).await?
    };
    let mut by_queue = BTreeMap::<_, Vec<_>>::new();
    for definition in objects.senders() {
        let (name, queue) = (&definition.base.name, &definition.transmission_queue);
        let local = match objects.queues.get(queue) {
            Some(Queue::Local(local)) => Some(local),
            _ => dynamic.get(queue),
        };
        let (Some(instance), Some(statistics), Some(local)) =
            (instances.get(name), queues.get(queue), local)
        else {
            continue;
        };
        let (fault, aside) = current_fault(&connection, &objects, instance, queue).await?;
        let refusal = instance
            .history
            .standing_refusal(instance.mca.counters.batches);
        let refusal = refusal.filter(|_| in_doubt.contains(name));
        let fault = refusal.map(Fault::of).or(fault);
        let idle = instance.history.changed.elapsed();
        let sender = Sender {
            qmgr: channels.queue_manager(),
            definition,
            queue: local,
            state: refusal.map_or(instance.history.outcome, |_| ChannelState::Retrying),
            stopped_by: instance.history.stopped_by,
            error: fault.as_ref(),
            reason: fault.as_ref().and_then(Fault::reason),
            blocker: fault.as_ref().and_then(Fault::queued).map(|(_, id)| id),
            aside,
            is_in_doubt: in_doubt.contains(name),
            unattended_for: is_unattended(statistics).then(|| {
                statistics
                    .oldest
                    .map_or(idle, |put| idle.min(now.since(put)))
            }),
        };
        let hold = sender.hold().map(|hold| {
            if closed.contains(name) {
                explanation::closed(name)
            } else {
                hold
            }
        });
        diagnosis
            .channels
            .extend(hold.clone().map(|hold| (name.clone(), hold)));
        by_queue.entry(queue).or_default().push(hold);
    }
    for (name, statistics) in queues.iter().filter(|(_, q)| has_backlog(q)) {
        let hold = match by_queue.remove(name) {
            Some(holds) => most_specific(holds, statistics.input_handles > 0),
            None => is_unattended(statistics).then(|| explanation::no_channel(name)),
        };
        diagnosis
            .queues
            .extend(hold.map(|hold| (name.clone(), hold)));
    }
    Ok(diagnosis)
}

/// The hold of a queue, given those of its channels. While the queue is open, a channel without a hold may be sending.
fn most_specific(holds: Vec<Option<Hold>>, is_open: bool) -> Option<Hold> {
    let may_send = is_open && holds.contains(&None);
    let hold = holds.into_iter().flatten().min_by_key(|hold| hold.cause);
    hold.filter(|hold| !may_send || hold.cause == HoldCause::Message)
}

fn has_backlog(queue: &QueueStatistics) -> bool {
    let not_due = queue.uncommitted + queue.delayed + queue.held;
    queue.usage == Usage::Transmission && queue.depth > not_due
}

fn is_unattended(queue: &QueueStatistics) -> bool {
    has_backlog(queue) && queue.input_handles == 0
}

/// A fault that names a message lasts until that message leaves the queue, even while the channel tries it again.
/// It comes with a queue that has room for the message.
async fn current_fault<'a>(
    connection: &Connection,
    objects: &'a QueueManager,
    instance: &Instance,
    queue: &QueueName,
) -> Result<(Option<Fault>, Option<&'a QueueName>), Failure> {
    let fault = instance.last_fault();
    let Some((sequence, _)) = fault.as_ref().and_then(Fault::queued) else {
        return Ok((fault, None));
    };
    let find = request::MessageLength(queue.clone(), sequence);
    let length = connection.ask(find).await?;
    Ok(match length {
        Some(length) => (
            fault,
            queue_to_set_aside(connection, objects, length).await?,
        ),
        None => (None, None),
    })
}

/// `DEADQ`, or else the system's dead-letter queue, if it has room for a message of this length.
async fn queue_to_set_aside<'a>(
    connection: &Connection,
    objects: &'a QueueManager,
    length: u32,
) -> Result<Option<&'a QueueName>, Failure> {
    let system = QueueName::new(SYSTEM_DEAD_LETTER_QUEUE).ok();
    for name in objects
        .attributes
        .dead_letter_queue_name
        .iter()
        .chain(&system)
    {
        let Some(Queue::Local(queue)) = objects.queues.get(name) else {
            continue;
        };
        let beginning = name.to_string();
        let found = connection
            .ask(request::QueueStatistics { beginning })
            .await?;
        if queue.base.put == Enabled::Yes
            && queue.max_message_length as usize >= length as usize + DeadLetterHeader::LENGTH
            && found
                .get(name)
                .is_some_and(|q| q.depth < u64::from(q.max_depth))
        {
            return Ok(Some(&queue.base.name));
        }
    }
    Ok(None)
}
