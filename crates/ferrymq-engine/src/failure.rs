//! What becomes of a message that failed: it is delivered again, at once or later, or it leaves its queue along the chain of those
//! that take what failed. Everything here is decided in the step of the failure, whatever made it: a rollback, the loss of a
//! connection, an application that rejects the message, the end of its time.
//!
//! Sources: IBM MQ, "Handling poison messages" (`BOTHRESH`, `BOQNAME`, dead-letter queue, report options); redelivery policies,
//! dead-letter queues of one queue and expiry queues are ours.

use std::sync::Arc;

use bytes::Bytes;
use ferrymq_deadletter::cause_hash;
use ferrymq_objects::{
    DefinitionType, Enabled, ExpiryAction, LocalQueue, Queue, Redelivery, Usage, redelivery_of,
};
use ferrymq_types::{
    ATTRIBUTE_MAX, AccountReason, CHANNEL_HOPS_MAX, DeadLetterHeader, Death, MESSAGE_LENGTH_MAX,
    Message, MessageDescriptor, MessageRow, ObjectId, Persistence, QueueManagerName, QueueName,
    ReasonCode, Rejection, RequestedReport, Sequence, Timestamp, TransmissionHeader,
};

use crate::engine::Step;
use crate::leaving::{Apart, Leaving};
use crate::limits::BACKOUT_THRESHOLD_REACHED;
use crate::memory::memory_bytes;
use crate::messages::{ROW_BYTES, length_of, message_of};
use crate::moves::{Moved, Plan};
use crate::queue::Entry;
use crate::redrive_target::Destination;
use crate::report::Report;
use crate::{ConnectionId, Engine};

/// A queue, and its queue manager.
type Place = (QueueName, QueueManagerName);

/// `MQFB_EXPIRATION`: the message expired and never failed.
pub(crate) const EXPIRED: ReasonCode = ReasonCode::new(MessageDescriptor::FEEDBACK_EXPIRATION);

/// A failure, as the record of the message tells it. Many messages can share one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failed {
    reason: ReasonCode,
    /// What happened, in words, and what alike causes have in common.
    cause: Arc<str>,
    cause_hash: u64,
    /// Who had the message.
    consumer: Arc<str>,
}

impl Failed {
    pub(crate) fn new(reason: ReasonCode, cause: &str, consumer: &str) -> Self {
        Self {
            reason,
            cause: cause.into(),
            cause_hash: cause_hash(cause),
            consumer: consumer.into(),
        }
    }

    fn expired(reason: ReasonCode) -> Self {
        Self::new(reason, "its expiry passed", "")
    }

    /// The same failure, for which another reason counts.
    pub(crate) fn for_reason(&self, reason: ReasonCode) -> Self {
        Self {
            reason,
            ..self.clone()
        }
    }

    pub(crate) const fn reason(&self) -> ReasonCode {
        self.reason
    }

    pub(crate) fn cause(&self) -> &str {
        &self.cause
    }

    pub(crate) const fn cause_hash(&self) -> u64 {
        self.cause_hash
    }

    /// Why a message is to leave that failed so.
    pub(crate) fn leaving(self) -> Leaving {
        if self.reason == EXPIRED || self.reason == ReasonCode::EXPIRED_AFTER_FAILURE {
            Leaving::Expired
        } else {
            Leaving::Failed(self)
        }
    }

    /// What is stored of it until the message has left.
    pub(crate) fn rejection(&self, is_accounted: bool) -> Box<Rejection> {
        Box::new(Rejection {
            reason: self.reason,
            cause: self.cause.to_string(),
            consumer: self.consumer.to_string(),
            is_accounted,
        })
    }
}

impl Engine {
    /// How many failed deliveries take a message off a queue: `BOTHRESH`, or what the policies say. None on the queues that keep what
    /// failed, from which nothing is dead-lettered again.
    pub(crate) fn threshold(&self, queue: ObjectId) -> Option<u32> {
        let q = self.queues.get(&queue)?;
        let definition = q.definition.as_ref()?;
        if self.is_last(queue) {
            return None;
        }
        match definition.backout_threshold {
            0 => q.redelivery.as_ref()?.max_failures,
            threshold => Some(threshold),
        }
    }

    /// Whether messages that fail on a queue stay there, whatever happens: it is one of those that keep what failed.
    pub(crate) fn is_last(&self, queue: ObjectId) -> bool {
        let definition = self.queues.get(&queue).and_then(|q| q.definition.as_ref());
        definition.is_some_and(|d| self.qmgr.usage_of(d).is_last())
    }

    /// Whether a message was backed out so often that its queue gives it up.
    pub(crate) fn is_poisoned(&self, queue: ObjectId, entry: &Entry) -> bool {
        entry.backout_count > 0
            && self
                .threshold(queue)
                .is_some_and(|threshold| entry.backout_count >= threshold)
    }

    /// Who has a message in hand, for the record.
    pub(crate) fn consumer(&self, connection: ConnectionId) -> String {
        let application = self.applications.get(&connection);
        match application.filter(|name| !name.is_empty()) {
            Some(application) => format!("{application} (connection {})", connection.0),
            None => format!("connection {}", connection.0),
        }
    }

    /// The way to a queue that is named for what fails, if it can take a message of this many bytes from `from`. It may be a queue of
    /// another queue manager.
    fn way_to(
        &mut self,
        from: ObjectId,
        name: &QueueName,
        descriptor: &MessageDescriptor,
        mut length: u64,
    ) -> Result<Destination, ReasonCode> {
        let way = self.destination(name, None)?;
        if way.remote.is_some() {
            // Queue managers whose queues lead to each other (invariant D5).
            if descriptor.channel_hops >= CHANNEL_HOPS_MAX {
                return Err(ReasonCode::ROUTE_LOOP);
            }
            length = length.saturating_add(TransmissionHeader::LENGTH as u64);
        }
        self.check_target(from, &way.queue, length)?;
        Ok(way)
    }

    /// The way to the dead-letter queue of the queue manager, if it can take a message of this many bytes, header included, from `from`.
    pub(crate) fn way_to_dead_letters(
        &mut self,
        from: ObjectId,
        descriptor: &MessageDescriptor,
        length: u64,
    ) -> Result<Destination, ReasonCode> {
        let name = self.qmgr.attributes.dead_letter_queue_name.clone();
        let is_remote = |name: &QueueName| {
            let queue = self.qmgr.queues.get(name);
            matches!(queue, Some(Queue::Remote(_)))
        };
        match name.filter(is_remote) {
            Some(name) => self.way_to(from, &name, descriptor, length),
            None => self
                .dead_letter_target(from, length)
                .map(|queue| Destination {
                    queue,
                    remote: None,
                }),
        }
    }

    /// A message that was made here and that its queue does not take: where it is put for the dead-letter queue of the queue manager, and
    /// as what.
    pub(crate) fn address_dead_letter(
        &mut self,
        step: &Step<'_>,
        from: ObjectId,
        message: Message,
    ) -> Result<(LocalQueue, Message), ReasonCode> {
        let persistence = message.descriptor.persistence;
        match persistence {
            Persistence::Persistent if !self.puts_allowed => {
                return Err(ReasonCode::STORAGE_MEDIUM_FULL);
            }
            Persistence::Persistent | Persistence::NonPersistent => {}
        }
        let length = message.data_length() as u64;
        let way = self.way_to_dead_letters(from, &message.descriptor, length)?;
        let (descriptor, header) =
            self.on_way_as_dead(step, &way, (message.descriptor, message.header));
        let message = Message {
            descriptor,
            header,
            body: message.body,
        };
        self.check_memory(persistence, memory_bytes(&message))?;
        Ok((way.queue, message))
    }

    /// No time passes for what failed on its way to another queue manager, as none does on queues for it here.
    fn on_way_as_dead(
        &self,
        step: &Step<'_>,
        way: &Destination,
        (mut descriptor, header): (MessageDescriptor, Bytes),
    ) -> (MessageDescriptor, Bytes) {
        if way.remote.is_some() {
            descriptor.expires_at = None;
        }
        self.on_its_way(step, way, (descriptor, header))
    }

    /// Plans a move that may lead to another queue manager.
    pub(crate) fn plan_way(
        &mut self,
        step: &Step<'_>,
        (queue, sequence): (ObjectId, Sequence),
        row: &MessageRow,
        way: &Destination,
        mut moved: Moved,
        plan: &mut Plan,
    ) {
        let message = (moved.descriptor, moved.header);
        (moved.descriptor, moved.header) = self.on_way_as_dead(step, way, message);
        self.plan_move(queue, sequence, row, &way.queue, moved, plan);
    }

    /// A queue that is to take what fails does not take a message: operators are told, once for each.
    fn note_refusal(&mut self, queue: ObjectId, sequence: Sequence) {
        self.supervise(queue);
        let q = self.queues.get_mut(&queue);
        if let Some(q) = q.filter(|q| !q.poison.contains_key(&sequence)) {
            q.deaths.refusals = q.deaths.refusals.saturating_add(1);
        }
    }

    /// A message on a transmission queue as it is to be where it is going, and where that is: what becomes of it is what is said of that
    /// queue. `None` for others, and where an application made the header.
    pub(crate) fn as_addressed(
        &self,
        queue: ObjectId,
        row: &MessageRow,
        now: Timestamp,
    ) -> Option<(Box<MessageRow>, Place)> {
        let definition = self.queues.get(&queue)?.definition.as_ref()?;
        if definition.usage != Usage::Transmission {
            return None;
        }
        let (sent, length) = TransmissionHeader::read(&row.header, now).ok()?;
        let name = QueueName::new(&sent.remote_queue).ok()?;
        // Without one a cluster is still to choose.
        let me = || self.qmgr.attributes.name.clone();
        let queue_manager = QueueManagerName::new(&sent.remote_queue_manager);
        let place = (name, queue_manager.unwrap_or_else(|_| me()));
        let outer = &row.descriptor;
        let row = MessageRow {
            descriptor: MessageDescriptor {
                persistence: outer.persistence,
                properties: outer.properties.clone(),
                expires_at: outer.expires_at,
                failure: outer.failure.clone(),
                channel_hops: outer.channel_hops,
                put_queue_manager: outer.put_queue_manager.clone(),
                ..sent.descriptor
            },
            header: row.header.slice(length.min(row.header.len())..),
            ..row.clone()
        };
        Some((Box::new(row), place))
    }

    /// What the policies say of a message on a queue, or on its way to another place.
    fn policy_for(&self, queue: ObjectId, to: Option<&Place>) -> Option<Redelivery> {
        match to {
            Some((name, _)) => {
                let policies = self.qmgr.redelivery.values();
                redelivery_of(name.as_str(), Usage::Normal, policies)
            }
            None => self.queues.get(&queue)?.redelivery.as_deref().cloned(),
        }
    }

    /// The dead-letter queue of the queue manager, if it is here and can take a message of this many bytes from `from`.
    pub(crate) fn dead_letter_target(
        &self,
        from: ObjectId,
        length: u64,
    ) -> Result<LocalQueue, ReasonCode> {
        let name = self
            .qmgr
            .attributes
            .dead_letter_queue_name
            .as_ref()
            .ok_or(ReasonCode::UNKNOWN_OBJECT_NAME)?;
        let local = match self.qmgr.queues.get(name) {
            Some(Queue::Local(local)) => local,
            Some(Queue::Remote(_) | Queue::Alias(_) | Queue::Model(_)) => {
                return Err(ReasonCode::OBJECT_TYPE_ERROR);
            }
            None => return Err(ReasonCode::UNKNOWN_OBJECT_NAME),
        };
        if local.base.put == Enabled::No {
            return Err(ReasonCode::PUT_INHIBITED);
        }
        self.check_target(from, local, length)?;
        Ok(local.clone())
    }

    /// The queue that a policy names, if it can take a message from `from`. It is made if it is not there, in the write set of the
    /// message that comes to it first.
    fn policy_target(
        &mut self,
        step: &Step<'_>,
        from: ObjectId,
        name: &str,
        usage: Usage,
        length: u64,
        plan: &mut Plan,
    ) -> Result<LocalQueue, ReasonCode> {
        let local = self.off_queue(step, name, usage, plan)?;
        self.check_target(from, &local, length)?;
        Ok(local)
    }

    /// A queue for messages that failed, by its name, if messages can be put there. It is made if it is not there, in the write set
    /// of the message that comes to it first.
    pub(crate) fn off_queue(
        &mut self,
        step: &Step<'_>,
        name: &str,
        usage: Usage,
        plan: &mut Plan,
    ) -> Result<LocalQueue, ReasonCode> {
        let name = QueueName::new(name).map_err(|_| ReasonCode::UNKNOWN_OBJECT_NAME)?;
        let is_dead_letter_queue =
            self.qmgr.attributes.dead_letter_queue_name.as_ref() == Some(&name);
        let local = match self.qmgr.queues.get(&name) {
            Some(Queue::Local(local)) if local.usage == usage || is_dead_letter_queue => {
                local.clone()
            }
            Some(_) => return Err(ReasonCode::OBJECT_TYPE_ERROR),
            None => self.create_off_queue(step, name, usage, plan)?,
        };
        if local.base.put == Enabled::No {
            return Err(ReasonCode::PUT_INHIBITED);
        }
        Ok(local)
    }

    /// Makes a dead-letter, an expiry or a poison queue: a permanent dynamic one, which takes whatever comes.
    fn create_off_queue(
        &mut self,
        step: &Step<'_>,
        name: QueueName,
        usage: Usage,
        plan: &mut Plan,
    ) -> Result<LocalQueue, ReasonCode> {
        let mut definition = LocalQueue::with_defaults(name);
        definition.usage = usage;
        definition.max_depth = ATTRIBUTE_MAX;
        definition.max_message_length = MESSAGE_LENGTH_MAX;
        definition.definition_type = DefinitionType::PermanentDynamic;
        definition.base.altered = step.now;
        definition.created = step.now;
        let (definition, change) = self.add_dynamic(definition, step.now)?;
        plan.changes.push(change);
        Ok(definition)
    }

    /// No queue leads into itself (invariant D5), none that ends with a handle is to keep what could not be delivered, and what
    /// is moved must fit.
    fn check_target(
        &self,
        from: ObjectId,
        target: &LocalQueue,
        length: u64,
    ) -> Result<(), ReasonCode> {
        if target.base.id == from {
            return Err(ReasonCode::OBJECT_IN_USE);
        }
        if target.definition_type == DefinitionType::TemporaryDynamic {
            return Err(ReasonCode::PERSISTENT_NOT_ALLOWED);
        }
        self.check_room(target, length)
    }

    /// What the record of a message says after this failure; `None` if the failure closes a circle. `to` is where it was going, if it was
    /// on a transmission queue.
    fn died(
        &self,
        step: &Step<'_>,
        (queue, sequence): (ObjectId, Sequence),
        mut descriptor: MessageDescriptor,
        failed: &Failed,
        who: &str,
        to: Option<&Place>,
    ) -> Option<MessageDescriptor> {
        let q = self.queues.get(&queue)?;
        let count = q.entry(sequence).map_or(0, |entry| entry.backout_count);
        let mut record = descriptor.failure.take().unwrap_or_default();
        if self.goes_in_circles(q, &record, failed.reason) {
            return None;
        }
        let (name, queue_manager) = match to {
            Some((name, queue_manager)) => (name, queue_manager),
            None => (&q.name, &self.qmgr.attributes.name),
        };
        let death = Death {
            reason: failed.reason,
            cause_hash: failed.cause_hash,
            cause: failed.cause.to_string(),
            queue_manager: queue_manager.clone(),
            queue: name.clone(),
            sequence,
            failed: 0,
            last_consumer: failed.consumer.to_string(),
            time: step.now,
            by: who.to_owned(),
        };
        record.die(death, count);
        descriptor.failure = Some(record);
        Some(descriptor)
    }

    /// Plans the move of a message that failed: to the backout queue, else to the dead-letter queue that the policies name, else to
    /// that of the queue manager. If none takes it, it stays and is passed over (invariants B2 to B5). Says whether it left.
    ///
    /// One whose putter wants to hear of that goes by itself, behind the others, with its report.
    pub(crate) fn plan_failed(
        &mut self,
        step: &mut Step<'_>,
        queue: ObjectId,
        sequence: Sequence,
        mut row: Box<MessageRow>,
        failed: Failed,
        plan: &mut Plan,
    ) -> bool {
        let failed = self.last_causes.explain(sequence, failed);
        let (report, persistence) = (row.descriptor.report, row.descriptor.persistence);
        let reported = failed.reason != EXPIRED && report.exception() != RequestedReport::No;
        if reported && !plan.is_alone {
            plan.apart.push(Apart {
                queue,
                sequence,
                row: Some(row),
                why: failed.leaving(),
            });
            return false;
        }
        let to = match self.as_addressed(queue, &row, step.now) {
            Some((addressed, to)) => {
                row = addressed;
                Some(to)
            }
            None => None,
        };
        let length = u64::from(length_of(&row));
        let who = self.myself();
        let place = (queue, sequence);
        let descriptor = if reported {
            row.descriptor.clone()
        } else {
            // No report is to tell how it was.
            std::mem::take(&mut row.descriptor)
        };
        let died = self.died(step, place, descriptor, &failed, &who, to.as_ref());
        let Some(descriptor) = died else {
            let reason = ReasonCode::ROUTE_LOOP;
            self.plan_hold(step, place, failed, reason, plan);
            return false;
        };
        let mut moved = Moved {
            descriptor,
            header: row.header.clone(),
            new_body: None,
            reason: AccountReason::BackedOut,
            who,
        };
        let definition = self.queues.get(&queue).and_then(|q| q.definition.as_ref());
        let backout_queue = definition.and_then(|d| d.backout_requeue_name.clone());
        let way = backout_queue.map(|n| self.way_to(queue, &n, &moved.descriptor, length));
        let mut refusal = match way {
            Some(Ok(way)) => {
                self.plan_way(step, place, &row, &way, moved, plan);
                return true;
            }
            Some(Err(reason)) => {
                self.note_refusal(queue, sequence);
                reason
            }
            None => BACKOUT_THRESHOLD_REACHED,
        };
        let redelivery = self.policy_for(queue, to.as_ref());
        let non_persistent = match persistence {
            Persistence::NonPersistent => true,
            Persistence::Persistent => false,
        };
        let is_kept = redelivery
            .as_ref()
            .is_none_or(|r| r.dead_letter_non_persistent);
        if non_persistent && !is_kept {
            self.plan_exception_report(step, sequence, &row, &failed, plan);
            self.plan_discard(queue, sequence, failed.reason, moved.who, plan);
            return true;
        }
        if let Some(name) = redelivery.and_then(|r| r.dead_letter_queue) {
            match self.policy_target(step, queue, &name, Usage::DeadLetter, length, plan) {
                Ok(target) => {
                    self.plan_exception_report(step, sequence, &row, &failed, plan);
                    moved.reason = AccountReason::DeadLettered(failed.reason);
                    self.plan_move(queue, sequence, &row, &target, moved, plan);
                    return true;
                }
                Err(reason) => {
                    self.note_refusal(queue, sequence);
                    if refusal == BACKOUT_THRESHOLD_REACHED {
                        refusal = reason;
                    }
                }
            }
        }
        if report.discard() && self.plan_exception_report(step, sequence, &row, &failed, plan) {
            self.plan_discard(queue, sequence, failed.reason, moved.who, plan);
            return true;
        }
        if failed.reason != BACKOUT_THRESHOLD_REACHED {
            refusal = failed.reason;
        }
        let with_header = length.saturating_add(DeadLetterHeader::LENGTH as u64);
        match self.way_to_dead_letters(queue, &moved.descriptor, with_header) {
            Ok(way) => {
                if !report.discard() {
                    self.plan_exception_report(step, sequence, &row, &failed, plan);
                }
                let (name, queue_manager) = match (&to, self.queues.get(&queue)) {
                    (Some((name, queue_manager)), _) => (name.as_str(), queue_manager),
                    (None, Some(q)) => (q.name.as_str(), &self.qmgr.attributes.name),
                    (None, None) => ("", &self.qmgr.attributes.name),
                };
                moved.header = DeadLetterHeader::wrap(
                    &mut moved.descriptor,
                    &row.header,
                    refusal,
                    name,
                    queue_manager.as_str(),
                    "backout",
                    step.now,
                );
                moved.reason = AccountReason::DeadLettered(refusal);
                self.plan_way(step, place, &row, &way, moved, plan);
                true
            }
            Err(reason) => {
                if self.qmgr.attributes.dead_letter_queue_name.is_some() {
                    self.note_refusal(queue, sequence);
                }
                self.plan_hold(step, place, failed, reason, plan);
                false
            }
        }
    }

    /// Plans the report about a message that could not be processed, if its putter asked for one. Says whether the message may be
    /// discarded then: not if it was to be returned whole and nobody takes it.
    ///
    /// Source: IBM MQ, "Handling poison messages": `MQRO_EXCEPTION` and `MQRO_DISCARD_MSG`.
    fn plan_exception_report(
        &mut self,
        step: &mut Step<'_>,
        sequence: Sequence,
        row: &MessageRow,
        failed: &Failed,
        plan: &mut Plan,
    ) -> bool {
        let requested = row.descriptor.report.exception();
        let whole = match requested {
            RequestedReport::No => return true,
            // That is reported as such, if it is.
            _ if failed.reason == EXPIRED => return true,
            RequestedReport::WithoutData | RequestedReport::WithData => false,
            RequestedReport::WithFullData => true,
        };
        // What is in memory has what was in front of the message on its way; the row has not.
        let in_memory = plan.message.as_ref().or(self.memory.get(sequence));
        let body = in_memory.map_or_else(Bytes::new, |message| message.body.clone());
        let message = message_of(row.clone(), body);
        let reason = failed.reason.get();
        let report = self.make_report(step, &message, requested, reason, ROW_BYTES);
        let returns = match &report {
            Some(Report::To { message: made, .. }) => made.data_length() >= message.data_length(),
            Some(Report::Nowhere(_)) | None => false,
        };
        if whole && !returns && row.descriptor.report.discard() {
            return false;
        }
        self.plan_report(report, plan);
        true
    }

    /// Plans that a message goes for good, with an account entry.
    fn plan_discard(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        reason: ReasonCode,
        who: String,
        plan: &mut Plan,
    ) {
        let reason = if reason == EXPIRED {
            AccountReason::Expired
        } else {
            AccountReason::Discarded(reason)
        };
        self.plan_removal(queue, sequence, reason, who, plan);
    }

    /// Moves a poison message that a get came upon.
    pub(crate) fn move_poison(
        &mut self,
        step: &mut Step<'_>,
        queue: ObjectId,
        sequence: Sequence,
        row: Box<MessageRow>,
    ) {
        let failed = Failed::new(
            BACKOUT_THRESHOLD_REACHED,
            "delivered too often without a commit",
            "",
        );
        let mut plan = Plan::default();
        self.plan_failed(step, queue, sequence, row, failed, &mut plan);
        self.carry_out(step, plan);
    }

    /// Whether a message whose time has passed failed before, where somebody said what becomes of such: then it is dead, not expired.
    pub(crate) fn expires_as_failed(&self, queue: ObjectId, entry: &Entry) -> bool {
        let is_wanted = || {
            self.qmgr.attributes.dead_letter_queue_name.is_some()
                || self.threshold(queue).is_some()
                || self
                    .queues
                    .get(&queue)
                    .is_some_and(|q| q.redelivery.is_some())
        };
        (entry.failed || entry.backout_count > 0) && is_wanted()
    }

    /// Whether a message whose time has passed is kept on another queue; if not, it is discarded.
    pub(crate) fn is_kept_expired(&self, queue: ObjectId, entry: &Entry) -> bool {
        if self.expires_as_failed(queue, entry) {
            return true;
        }
        let is_kept = |action| match action {
            Some(ExpiryAction::ExpiryQueue | ExpiryAction::DeadLetter) => true,
            Some(ExpiryAction::Discard) | None => false,
        };
        let Some(q) = self.queues.get(&queue) else {
            return false;
        };
        let usage = q.definition.as_ref().map(|d| d.usage);
        if usage == Some(Usage::Transmission) {
            // Its row says where it is going, and which policy is for it.
            let mut policies = self.qmgr.redelivery.values();
            return policies.any(|policy| is_kept(policy.expiry_action));
        }
        is_kept(q.redelivery.as_deref().map(|r| r.expiry_action))
    }

    /// Plans the move of a message whose time has passed: what failed before counts as failed, whatever is to become of messages that
    /// expire.
    pub(crate) fn plan_expired(
        &mut self,
        step: &mut Step<'_>,
        queue: ObjectId,
        sequence: Sequence,
        row: Box<MessageRow>,
        plan: &mut Plan,
    ) {
        let Some(entry) = self.entry(queue, sequence) else {
            return;
        };
        if self.expires_as_failed(queue, &entry) {
            let failed = Failed::expired(ReasonCode::EXPIRED_AFTER_FAILURE);
            self.plan_failed(step, queue, sequence, row, failed, plan);
            return;
        }
        let who = self.myself();
        let addressed = self.as_addressed(queue, &row, step.now);
        let redelivery = self.policy_for(queue, addressed.as_ref().map(|(_, to)| to));
        let failed = Failed::expired(EXPIRED);
        match redelivery {
            Some(r) if r.expiry_action == ExpiryAction::ExpiryQueue => {
                let (row, to) = match addressed {
                    Some((row, to)) => (row, Some(to)),
                    None => (row, None),
                };
                let place = (queue, sequence);
                let length = u64::from(length_of(&row));
                let (name, usage) = (&r.expiry_queue, Usage::Expiry);
                let target = self.policy_target(step, queue, name, usage, length, plan);
                let descriptor = row.descriptor.clone();
                let descriptor = self.died(step, place, descriptor, &failed, &who, to.as_ref());
                match (target, descriptor) {
                    (Ok(target), Some(descriptor)) => {
                        let moved = Moved {
                            descriptor,
                            header: row.header.clone(),
                            new_body: None,
                            reason: AccountReason::Expired,
                            who,
                        };
                        self.plan_move(queue, sequence, &row, &target, moved, plan);
                    }
                    (Err(why), _) => {
                        self.note_refusal(queue, sequence);
                        self.plan_hold(step, place, failed, why, plan);
                    }
                    (Ok(_), None) => {
                        self.plan_hold(step, place, failed, ReasonCode::ROUTE_LOOP, plan);
                    }
                }
            }
            Some(r) if r.expiry_action == ExpiryAction::DeadLetter => {
                self.plan_failed(step, queue, sequence, row, failed, plan);
            }
            Some(_) | None => self.plan_discard(queue, sequence, EXPIRED, who, plan),
        }
    }
}
