//! Triggers: which message of a queue asks for an application, and the trigger messages that say so.
//!
//! A trigger message is made when all of this holds (IBM MQ, "Conditions for a trigger event"):
//!
//! 1. A message is put, or something else makes the conditions hold: see [`Cause`].
//! 2. Its priority is at least `TRIGMPRI`. Messages below do not count.
//! 3. `TRIGTYPE(FIRST)`: there was none before it, or the last trigger was `TRIGINT` ago. `EVERY`: always. `DEPTH`: with it there
//!    are `TRIGDPTH` or more. Committed and uncommitted messages both count, but not those of XA branches.
//! 4. Not `EVERY`: nobody has the queue open for input, which is an input handle, a waiting get or a channel.
//! 5. `TRIGGER` is on, and `DEPTH` has not switched it off; the queue is not inhibited for get.
//! 6. The initiation queue is a local queue, not inhibited for put or get, and somebody has it open for input.
//! 7. The process is defined, or the queue is a transmission queue.
//!
//! A trigger message is non-persistent. One whose cause was put in a unit of work is seen when that ends, however it ends; with
//! `EVERY` only if it is committed. It triggers nothing itself. `DEPTH` switches the trigger off durably until the queue's definition
//! is altered.
//!
//! A transmission queue with `INITQ(SYSTEM.CHANNEL.INITQ)` has no trigger messages: its channel is started, see
//! [`Queues::trigger_channel`]. The channel initiator has that queue open as long as the queue manager runs. `DEPTH` stays on
//! there, since no application would switch it on again. `TRIGDPTH` and `TRIGMPRI` delay the start by at most [`CHANNEL_TRIGGER_WAIT`].

use std::ops::Bound;

use bytes::Bytes;
use ferrymq_objects::{Enabled, LocalQueue, Process, Queue, QueueManager, TriggerType, Usage};
use ferrymq_types::{
    ApplicationType, ChannelName, Message, MessageDescriptor, ObjectId, Persistence, Position,
    Priority, Timestamp, TriggerMessage,
};

use super::queue::QueueState;
use super::{Queues, Woken};
use crate::api::{Event, State, Step};
use crate::catalog::{Catalog, starts_channel};
use crate::journal::Journal;
use crate::limits::CHANNEL_TRIGGER_WAIT;

/// What is kept of a trigger that is on.
#[derive(Debug, Default)]
pub(crate) struct Trigger {
    /// `TRIGMPRI`.
    minimum: Priority,
    /// Messages of at least that priority; counted only where it is not 0, where all messages are.
    above: u64,
    /// When it fired last in this run.
    last: Option<Timestamp>,
    /// It would have fired, had somebody had the initiation queue open.
    missed: bool,
    /// It has fired for its channel since the last [`ChannelCause::Check`].
    has_called_channel: bool,
}

impl Trigger {
    pub(super) fn added(&mut self, priority: Priority) {
        if self.counts(priority) {
            self.above = self.above.saturating_add(1);
        }
    }

    pub(crate) fn removed(&mut self, priority: Priority) {
        if self.counts(priority) {
            self.above = self.above.saturating_sub(1);
        }
    }

    fn counts(&self, priority: Priority) -> bool {
        priority >= self.minimum
    }
}

/// What can make a trigger due.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    /// The last that read the queue went, or gave something back, and messages remain: `FIRST` and `DEPTH`.
    Closed,
    /// The initiation queue was opened by a wait, which ends with each message: what was missed meanwhile.
    Missed,
    /// The definition changed, or the initiation queue was opened, with messages there.
    Changed,
    /// A message came; so many counted before it.
    Arrival(u64),
}

/// Why the trigger of a transmission queue is evaluated.
#[derive(Debug, Clone, Copy)]
pub(crate) enum ChannelCause {
    /// A message became available.
    Arrival(Woken),
    /// The channel has ended, or a definition has changed: earlier triggers no longer count.
    Check,
    /// As `Check`, and the channel has batches in doubt, which only a start can settle.
    InDoubt,
    /// Messages have waited long enough for `TRIGDPTH` or `TRIGMPRI`.
    Overdue,
}

impl QueueState {
    /// Whether somebody has it open for input.
    fn is_open_for_input(&self) -> bool {
        self.inputs() > 0 || !self.waiters.is_empty() || self.sender.is_some()
    }

    /// Messages that count for the trigger: those that nobody can get, or not yet, do not.
    pub(crate) fn counted(&self) -> u64 {
        let counted = match &self.trigger {
            Some(trigger) if trigger.minimum > Priority::default() => trigger
                .above
                .saturating_sub(self.in_doubt.at_least(trigger.minimum)),
            Some(_) | None => self
                .depth()
                .saturating_sub(self.stuck())
                .saturating_sub(self.delayed())
                .saturating_sub(self.in_doubt.all()),
        };
        match self.stalled() {
            0 => counted,
            stalled => {
                let out_of_reach = stalled
                    .saturating_add(self.stuck())
                    .saturating_add(self.delayed())
                    .saturating_add(self.in_doubt.all());
                counted.min(self.depth().saturating_sub(out_of_reach))
            }
        }
    }

    /// Whether messages of this priority count for the trigger.
    pub(crate) fn triggers_with(&self, priority: Priority) -> bool {
        self.trigger.as_ref().is_some_and(|t| t.counts(priority))
    }

    /// Whether nothing is there yet that an application could get. `EVERY` does not fire again when it is closed: it fires with the
    /// commit.
    fn waits_for_commit(&self, cause: Cause) -> bool {
        let is_every = |d: &LocalQueue| d.trigger_type == TriggerType::Every;
        matches!(cause, Cause::Missed | Cause::Changed)
            && self.definition.as_deref().is_some_and(is_every)
            && self.counted() > 0
            && self.counted() <= self.uncommitted.saturating_sub(self.in_doubt.all())
    }

    /// Whether its trigger would have fired, had somebody had the initiation queue open.
    pub(super) fn missed_trigger(&self) -> bool {
        self.trigger.as_ref().is_some_and(|t| t.missed)
    }

    /// Whether the definition says that the trigger is on, and it was not used up since.
    fn trigger_is_on(&self) -> bool {
        self.definition.as_ref().is_some_and(|d| {
            d.trigger && d.trigger_type != TriggerType::None && !self.trigger_is_used(d)
        })
    }

    /// Whether `TRIGTYPE(DEPTH)` switched the trigger off that this definition switches on.
    pub(super) fn trigger_is_used(&self, definition: &LocalQueue) -> bool {
        self.trigger_used == Some(definition.base.altered) && !starts_channel(definition)
    }

    /// Keeps what the trigger needs, as the definition is now. Counts once.
    pub(super) fn arm_trigger(&mut self) {
        let Some(minimum) = self
            .definition
            .as_ref()
            .filter(|_| self.trigger_is_on())
            .map(|d| d.trigger_message_priority)
        else {
            self.trigger = None;
            return;
        };
        let before = self.trigger.take();
        let above = if minimum > Priority::default() {
            self.entries(Bound::Unbounded)
                .filter(|(_, e)| e.priority >= minimum && e.state != State::Delayed)
                .count() as u64
        } else {
            0
        };
        self.trigger = Some(Box::new(Trigger {
            minimum,
            above,
            last: before.as_ref().and_then(|t| t.last),
            has_called_channel: before.as_ref().is_some_and(|t| t.has_called_channel),
            missed: before.is_some_and(|t| t.missed),
        }));
    }
}

/// What of a definition counts for its trigger: a change makes it due.
pub(super) fn criteria(d: &LocalQueue) -> impl PartialEq + use<> {
    (
        (d.trigger, d.trigger_type, d.trigger_depth),
        (d.trigger_message_priority, d.get),
        (d.initiation_queue.clone(), d.process_name.clone()),
    )
}

impl Trigger {
    /// Whether `TRIGINT` has passed since it fired last; what never fired waits for its first message.
    fn interval_is_over(&self, now: Timestamp, qmgr: &QueueManager) -> bool {
        let interval = qmgr.attributes.trigger_interval;
        interval.is_zero() || self.last.is_some_and(|last| now.since(last) >= interval)
    }
}

/// A trigger that has fired.
pub(crate) struct Fired<'a> {
    pub(crate) initiation: &'a LocalQueue,
    pub(crate) message: Message,
    /// Whether the message is delivered even if the put that caused it is backed out.
    pub(crate) if_backed_out: bool,
    pub(crate) after: Position,
}

impl Queues {
    /// Notes that a trigger fired; `DEPTH` switches itself off. What the position is that its message shows.
    fn fired(&mut self, journal: &mut Journal, step: &mut Step<'_>, queue: ObjectId) -> Position {
        let Some(q) = self.by_id.get_mut(&queue) else {
            return Position::ZERO;
        };
        if let Some(trigger) = &mut q.trigger {
            trigger.last = Some(step.now);
            trigger.missed = false;
        }
        let depth = q
            .definition
            .as_ref()
            .filter(|d| d.trigger_type == TriggerType::Depth);
        let Some(altered) = depth.map(|d| d.base.altered) else {
            return q.last_change;
        };
        q.trigger = None;
        q.trigger_used = Some(altered);
        self.write_queue_row(journal, step, queue)
    }

    /// The initiation queue, if trigger messages can be put there now.
    fn initiation_queue<'a>(
        &self,
        qmgr: &'a QueueManager,
        definition: &LocalQueue,
    ) -> Option<&'a LocalQueue> {
        let local = usable_initiation_queue(qmgr, definition)?;
        self.by_id
            .get(&local.base.id)
            .is_some_and(|q| !q.closed && q.is_open_for_input())
            .then_some(local)
    }

    /// Reports that the channel of a transmission queue is to be started, if the conditions hold. Only committed messages count,
    /// since a channel that starts for others finds nothing. After it has fired, `FIRST` and `DEPTH` ignore further arrivals until the
    /// next check, until the queue has been empty, or for `TRIGINT`.
    pub(crate) fn trigger_channel(
        &mut self,
        catalog: &Catalog,
        step: &mut Step<'_>,
        queue: ObjectId,
        cause: ChannelCause,
    ) {
        let Some(q) = self.by_id.get_mut(&queue).filter(|q| q.trigger.is_some()) else {
            return;
        };
        let (has_messages, counted) = (q.available_len() > 0, q.counted());
        let (Some(definition), Some(trigger)) = (&q.definition, &mut q.trigger) else {
            return;
        };
        let is_deep_enough = definition.trigger_type != TriggerType::Depth
            || counted >= u64::from(definition.trigger_depth);
        if !matches!(cause, ChannelCause::Arrival(woken) if !woken.first) {
            trigger.has_called_channel = false;
        }
        let is_due = match cause {
            ChannelCause::Arrival(woken) => {
                let is_armed = !trigger.has_called_channel
                    || definition.trigger_type == TriggerType::Every
                    || trigger.interval_is_over(step.now, catalog.qmgr());
                is_armed && is_deep_enough && trigger.counts(woken.priority)
            }
            ChannelCause::Check => has_messages && is_deep_enough,
            ChannelCause::InDoubt => true,
            ChannelCause::Overdue => has_messages,
        };
        let can_start = starts_channel(definition)
            && definition.get == Enabled::Yes
            && q.sender.is_none()
            && usable_initiation_queue(catalog.qmgr(), definition).is_some();
        if can_start && is_due {
            self.channel_starts.remove(&queue);
            trigger.last = Some(step.now);
            trigger.has_called_channel = true;
            let event = Event::TransmissionQueueTriggered {
                queue: q.name.clone(),
                channel: ChannelName::new(&definition.trigger_data).ok(),
            };
            step.report(q.last_change, event);
        } else if !(can_start && has_messages) {
            self.channel_starts.remove(&queue);
        } else if !trigger.has_called_channel {
            let latest = step.now.saturating_add(CHANNEL_TRIGGER_WAIT);
            self.channel_starts.entry(queue).or_insert(latest);
        }
    }

    pub(crate) fn next_channel_start(&self) -> Option<Timestamp> {
        self.channel_starts.values().min().copied()
    }

    pub(crate) fn start_overdue_channels(&mut self, catalog: &Catalog, step: &mut Step<'_>) {
        let overdue = self
            .channel_starts
            .iter()
            .filter(|(_, at)| **at <= step.now);
        let overdue: Vec<ObjectId> = overdue.map(|(queue, _)| *queue).collect();
        for queue in overdue {
            self.channel_starts.remove(&queue);
            self.trigger_channel(catalog, step, queue, ChannelCause::Overdue);
        }
    }

    /// A clock that steps back does not lengthen the wait.
    pub(crate) fn clamp_channel_starts(&mut self, now: Timestamp) {
        for at in self.channel_starts.values_mut() {
            *at = (*at).min(now.saturating_add(CHANNEL_TRIGGER_WAIT));
        }
    }

    /// Fires the trigger of a queue if all conditions hold. The caller puts the message.
    pub(crate) fn fire_trigger<'a>(
        &mut self,
        journal: &mut Journal,
        step: &mut Step<'_>,
        qmgr: &'a QueueManager,
        queue: ObjectId,
        cause: Cause,
    ) -> Option<Fired<'a>> {
        let waits = |q: &QueueState| q.waits_for_commit(cause);
        if self.by_id.get(&queue).is_some_and(waits) {
            if let Some(trigger) = self.get_mut(queue).and_then(|q| q.trigger.as_mut()) {
                trigger.missed = true;
            }
            return None;
        }
        let q = self.by_id.get(&queue)?;
        let (Some(definition), Some(trigger)) = (&q.definition, &q.trigger) else {
            return None;
        };
        if starts_channel(definition) || q.closed || definition.get == Enabled::No {
            return None;
        }
        if !is_due(q, definition, trigger, cause, (step.now, qmgr)) {
            return None;
        }
        let process = match &definition.process_name {
            Some(name) => qmgr.processes.get(name),
            None => None,
        };
        if process.is_none() && definition.usage != Usage::Transmission {
            return None;
        }
        let Some(initiation) = self.initiation_queue(qmgr, definition) else {
            if let Some(trigger) = self.get_mut(queue).and_then(|q| q.trigger.as_mut()) {
                trigger.missed = true;
            }
            return None;
        };
        let made = trigger_message(definition, process, initiation, qmgr, step.now);
        let every = definition.trigger_type == TriggerType::Every;
        let after = self.fired(journal, step, queue);
        Some(Fired {
            initiation,
            message: made,
            if_backed_out: !every,
            after,
        })
    }
}

/// Conditions 2 to 4.
fn is_due(
    q: &QueueState,
    definition: &LocalQueue,
    trigger: &Trigger,
    cause: Cause,
    (now, qmgr): (Timestamp, &QueueManager),
) -> bool {
    // A close and the end of a purge check again.
    let waits =
        definition.trigger_type != TriggerType::Every && (q.is_open_for_input() || q.is_purging());
    if waits || (cause == Cause::Missed && !trigger.missed) {
        return false;
    }
    let counted = q.counted();
    match definition.trigger_type {
        TriggerType::First => match cause {
            Cause::Arrival(before) => before == 0 || trigger.interval_is_over(now, qmgr),
            // What somebody has got is being read.
            Cause::Closed => counted > q.taken().saturating_sub(q.in_doubt.gets()),
            Cause::Missed | Cause::Changed => counted > 0,
        },
        TriggerType::Every => match cause {
            Cause::Arrival(_) => true,
            Cause::Closed => false,
            Cause::Missed | Cause::Changed => counted > 0,
        },
        TriggerType::Depth => {
            let counted = match cause {
                Cause::Arrival(before) => before.saturating_add(1),
                Cause::Closed | Cause::Missed | Cause::Changed => counted,
            };
            counted >= u64::from(definition.trigger_depth)
        }
        TriggerType::None => false,
    }
}

/// The initiation queue of a queue, if its definition allows that trigger messages are put and got.
fn usable_initiation_queue<'a>(
    qmgr: &'a QueueManager,
    definition: &LocalQueue,
) -> Option<&'a LocalQueue> {
    match qmgr.queue(definition.initiation_queue.as_ref()?)? {
        Queue::Local(local) => {
            let enabled = local.base.put == Enabled::Yes && local.get == Enabled::Yes;
            enabled.then_some(local)
        }
        Queue::Remote(_) | Queue::Alias(_) | Queue::Model(_) => None,
    }
}

/// Source: IBM MQ, "MQTM - Trigger message", "MQMD for a trigger message".
fn trigger_message(
    definition: &LocalQueue,
    process: Option<&Process>,
    initiation: &LocalQueue,
    qmgr: &QueueManager,
    now: Timestamp,
) -> Message {
    let process_name = definition.process_name.as_ref();
    let structure = TriggerMessage {
        queue: definition.base.name.to_string(),
        process: process_name.map(ToString::to_string).unwrap_or_default(),
        trigger_data: definition.trigger_data.clone(),
        application_type: process.map_or(0, |p| p.application_type),
        application_id: process
            .map(|p| p.application_id.clone())
            .unwrap_or_default(),
        environment_data: process
            .map(|p| p.environment_data.clone())
            .unwrap_or_default(),
        user_data: process.map(|p| p.user_data.clone()).unwrap_or_default(),
    };
    let me = qmgr.attributes.name.as_str();
    Message {
        descriptor: MessageDescriptor {
            format: MessageDescriptor::FORMAT_TRIGGER.to_owned(),
            priority: initiation.base.default_priority,
            persistence: Persistence::NonPersistent,
            reply_to_queue_manager: me.to_owned(),
            put_application_type: ApplicationType::QUEUE_MANAGER,
            put_application_name: me.chars().take(28).collect(),
            put_time: now,
            ..MessageDescriptor::default()
        },
        header: Bytes::new(),
        body: structure.to_bytes(),
    }
}
