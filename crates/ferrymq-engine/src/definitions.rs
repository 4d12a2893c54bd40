//! Definitions that change under the engine.

use std::collections::BTreeSet;
use std::sync::Arc;

use ferrymq_objects::{Channel, LocalQueue, Queue, QueueManager, Usage};
use ferrymq_types::{Change, ChannelName, ObjectId, Position, QueueName, ReasonCode, Timestamp};

use crate::engine::Step;
use crate::pending::Reader;
use crate::queue::QueueState;
use crate::trigger::{Cause, criteria, initiated, initiated_by};
use crate::{Engine, Event, Failure, RequestId};

impl Engine {
    pub(crate) fn definitions_changed(&mut self, step: &mut Step<'_>, qmgr: Arc<QueueManager>) {
        let all = self.all_definitions(&qmgr);
        let before = std::mem::replace(&mut self.qmgr, all);
        // What policies say of a queue depends on whether it is the dead-letter queue.
        let dead_letter_queue = |q: &QueueManager| q.attributes.dead_letter_queue_name.clone();
        self.policies_changed = before.redelivery != self.qmgr.redelivery
            || dead_letter_queue(&before) != dead_letter_queue(&self.qmgr)
            || before.dead_letter_rules != self.qmgr.dead_letter_rules;
        let could_trigger = match self.changed_queues(&before) {
            Some(changed) => self.adopt_changed(step, &before, changed),
            None => {
                let could_trigger = self.adopt_definitions(step.now);
                self.drop_queues(step);
                could_trigger
            }
        };
        if before.redelivery != self.qmgr.redelivery {
            self.count_overdue(step.now);
        }
        self.drop_channels(step, &before);
        self.adopt_topics(step, &before);
        if before.clusters != self.qmgr.clusters {
            self.adopt_clusters(step);
        }
        self.end_inhibited_reads(step);
        self.end_inhibited_senders(step);
        for queue in could_trigger {
            self.trigger_channel(step, queue, true, None);
            self.check_trigger(queue, Cause::Changed);
        }
        self.retry_poison(step);
    }

    /// The queues whose definitions changed; `None` if that, or what else changed, matters for others too.
    fn changed_queues(&self, before: &QueueManager) -> Option<Vec<QueueName>> {
        if self.policies_changed || before.attributes != self.qmgr.attributes {
            return None;
        }
        let mut changed = Vec::new();
        for (name, old, new) in self.qmgr.queues_changed_since(before) {
            if [old, new]
                .into_iter()
                .flatten()
                .any(|q| self.concerns_others(q))
            {
                return None;
            }
            changed.push(name.clone());
        }
        Some(changed)
    }

    /// Whether what a queue says is about another one.
    fn concerns_others(&self, queue: &Queue) -> bool {
        match queue {
            Queue::Local(q) => q.backout_requeue_name.is_some() || initiated_by(q).is_some(),
            Queue::Model(model) => model.template.backout_requeue_name.is_some(),
            Queue::Alias(alias) => self.off_queues.contains(&alias.base.name),
            Queue::Remote(_) => false,
        }
    }

    /// As [`Engine::adopt_definitions`] and [`Engine::drop_queues`], for some queues: the cost of a definition does not grow with the
    /// number of queues.
    fn adopt_changed(
        &mut self,
        step: &mut Step<'_>,
        before: &QueueManager,
        changed: Vec<QueueName>,
    ) -> Vec<ObjectId> {
        let qmgr = Arc::clone(&self.qmgr);
        let mut could_trigger = Vec::new();
        let mut gone = BTreeSet::new();
        for name in changed {
            let now = match qmgr.queues.get(&name) {
                Some(Queue::Local(definition)) => {
                    if self.adopt(definition, step.now) {
                        could_trigger.push(definition.base.id);
                    }
                    Some(definition.base.id)
                }
                Some(Queue::Remote(_) | Queue::Alias(_) | Queue::Model(_)) | None => None,
            };
            if let Some(Queue::Local(old)) = before.queues.get(&name)
                && now != Some(old.base.id)
            {
                gone.insert(old.base.id);
            }
        }
        // Those that were gone before are looked at again: one that is empty by now can go.
        gone.extend(self.unserved.iter().copied());
        for id in gone {
            self.drop_queue(step, id);
        }
        could_trigger
    }

    /// Gives every local queue its definition, and keeps the orders that depend on one. Returns the queues whose trigger may
    /// have become due by the change.
    pub(crate) fn adopt_definitions(&mut self, now: Timestamp) -> Vec<ObjectId> {
        let qmgr = Arc::clone(&self.qmgr);
        self.initiated = initiated(&qmgr);
        self.off_queues = off_queues(&qmgr);
        let mut could_trigger = Vec::new();
        if self.policies_changed {
            self.adopt_policies();
        }
        for queue in qmgr.queues.values() {
            if let Queue::Local(definition) = queue
                && self.adopt(definition, now)
            {
                could_trigger.push(definition.base.id);
            }
        }
        could_trigger
    }

    /// Gives every queue what the policies say of it now. Messages that wait already are due when they were.
    fn adopt_policies(&mut self) {
        self.policies_changed = false;
        self.service.adopt(&self.qmgr);
        for (id, q) in &mut self.queues {
            let Some(definition) = &q.definition else {
                continue;
            };
            q.attended = self.service.attends(&self.qmgr, definition);
            let was_strict = q.is_strict();
            q.resolve_policy(&self.qmgr);
            if was_strict && !q.is_strict() {
                self.released.insert(*id);
            }
            if q.dead.is_some() {
                // What was to be done with its dead messages may be another thing now, or nothing.
                self.service.walk(*id);
            }
        }
    }

    /// Whether a queue is one for messages that failed or could not be delivered, by its use or since `DEADQ` or a `BOQNAME` names it.
    pub(crate) fn keeps_failed(&self, definition: &LocalQueue) -> bool {
        self.off_queues.contains(&definition.base.name) || definition.usage.keeps_failed()
    }

    /// Gives a local queue its definition, and keeps the orders that depend on it. Says whether its trigger may have become
    /// due by the change.
    pub(crate) fn adopt(&mut self, definition: &LocalQueue, now: Timestamp) -> bool {
        let (id, name) = (definition.base.id, &definition.base.name);
        let keeps_expired = self.keeps_failed(definition);
        let state = self
            .queues
            .entry(id)
            .or_insert_with(|| QueueState::new(id, name.clone()));
        let reorder = state
            .definition
            .as_ref()
            .is_none_or(|d| d.delivery_sequence != definition.delivery_sequence);
        let mut could_trigger = false;
        if state.definition.as_deref() != Some(definition) {
            let was_used = state
                .definition
                .as_deref()
                .is_some_and(|d| state.trigger_is_used(d));
            let before = state.definition.as_deref().map(criteria);
            could_trigger = was_used || before != Some(criteria(definition));
            state.name = name.clone();
            self.unserved.remove(&id);
            state.definition = Some(Box::new(definition.clone()));
            state.resolve_policy(&self.qmgr);
            let attended = self.service.attends(&self.qmgr, definition);
            if state.attended != attended {
                state.attended = attended;
                self.service.walk(id);
            }
            state.arm_trigger();
        }
        state.arm_performance(&self.qmgr, now);
        if reorder {
            state.reorder();
        }
        state.count_headerless(self.qmgr.usage_of(definition) == Usage::DeadLetter);
        if state.keeps_expired != keeps_expired {
            state.keeps_expired = keeps_expired;
            for (at, sequence) in state.expiring() {
                if keeps_expired {
                    self.expiry.remove((at, id, sequence));
                } else {
                    self.expiry.insert((at, id, sequence), ());
                }
            }
        }
        if reorder {
            self.restart_walks(id);
            self.reorder_browses(id);
        }
        could_trigger
    }

    /// Queues whose definitions are gone. One that was closed and is empty goes; anything else is kept and reported, never
    /// dropped (rule U15).
    pub(crate) fn drop_queues(&mut self, step: &mut Step<'_>) {
        let qmgr = Arc::clone(&self.qmgr);
        let gone: Vec<ObjectId> = self
            .queues
            .values()
            .filter(|q| match qmgr.queues.get(&q.name) {
                Some(Queue::Local(local)) => local.base.id != q.id,
                Some(Queue::Remote(_) | Queue::Alias(_) | Queue::Model(_)) | None => true,
            })
            .map(|q| q.id)
            .collect();
        for id in gone {
            self.drop_queue(step, id);
        }
    }

    fn drop_queue(&mut self, step: &mut Step<'_>, id: ObjectId) {
        let Some(q) = self.queues.get_mut(&id) else {
            self.unserved.remove(&id);
            return;
        };
        let was_defined = q.definition.take().is_some();
        let empty = q.depth() == 0;
        let (name, messages) = (q.name.clone(), q.depth());
        if empty && (q.closed || !q.row_written) {
            let row_written = q.row_written;
            self.end_reads_of(step, id);
            self.queues.remove(&id);
            self.unserved.remove(&id);
            if row_written {
                self.write(step, vec![Change::DeleteQueue { queue: id }]);
            }
            return;
        }
        self.unserved.insert(id);
        // Not served any more: nothing of it expires, and who waits on it learns that it is gone.
        q.keeps_expired = true;
        for (at, sequence) in q.expiring() {
            self.expiry.remove((at, id, sequence));
        }
        if was_defined {
            self.end_reads_of(step, id);
            self.report_unknown(step, id, name, messages);
        }
    }

    pub(crate) fn report_unknown(
        &self,
        step: &mut Step<'_>,
        queue: ObjectId,
        name: QueueName,
        messages: u64,
    ) {
        let after = self
            .queues
            .get(&queue)
            .map_or(Position::ZERO, |q| q.last_change);
        step.report(
            after,
            Event::UnknownQueue {
                queue,
                name,
                messages,
            },
        );
    }

    pub(crate) fn end_reads_of(&mut self, step: &mut Step<'_>, queue: ObjectId) {
        self.end_reads(step, |reader| {
            (reader.queue == queue).then(|| ReasonCode::Q_DELETED.into())
        });
    }

    /// Gets and browses of a queue that may no longer be got from: `GET(DISABLED)` ends them with 2016.
    pub(crate) fn end_inhibited_reads(&mut self, step: &mut Step<'_>) {
        let over: Vec<(RequestId, Failure)> = self
            .pending
            .iter()
            .filter_map(|(id, pending)| Some((*id, self.inhibited(&pending.reader()?)?)))
            .collect();
        for (id, failure) in &over {
            if let Some(reader) = self.pending.get(id).and_then(|pending| pending.reader()) {
                let (connection, name) = (reader.connection, reader.name.clone());
                self.report_failed_wait(step, connection, name, failure.reason);
            }
        }
        self.fail_reads(step, over);
    }

    /// Why a get or a browse may not go on, if it may not.
    fn inhibited(&self, reader: &Reader<'_>) -> Option<Failure> {
        match self.input_queue(reader.name) {
            Ok(id) if id == reader.queue => None,
            Ok(_) => Some(Failure::of(ReasonCode::Q_DELETED, reader.name)),
            Err(failure) if failure.reason == ReasonCode::UNKNOWN_OBJECT_NAME => {
                Some(Failure::of(ReasonCode::Q_DELETED, reader.name))
            }
            Err(failure) => Some(failure),
        }
    }

    /// Ends gets and browses that are under way, as `failure` says.
    pub(crate) fn end_reads(
        &mut self,
        step: &mut Step<'_>,
        failure: impl Fn(&Reader<'_>) -> Option<Failure>,
    ) {
        let over: Vec<(RequestId, Failure)> = self
            .pending
            .iter()
            .filter_map(|(id, pending)| Some((*id, failure(&pending.reader()?)?)))
            .collect();
        self.fail_reads(step, over);
    }

    /// One whose message was being read gives it back: it would wait for the next one otherwise, and nobody would end it.
    pub(crate) fn fail_reads(&mut self, step: &mut Step<'_>, over: Vec<(RequestId, Failure)>) {
        for (id, failure) in over {
            self.cancel(id);
            step.reply(id, Position::ZERO, Err(failure));
        }
    }

    /// Channels whose definitions are gone, or are others under the old names: what is remembered of them goes too. A sender
    /// with a batch in doubt keeps its messages locked until it is settled.
    fn drop_channels(&mut self, step: &mut Step<'_>, before: &QueueManager) {
        let mut gone: BTreeSet<ChannelName> = BTreeSet::new();
        // What runs under the name of a cluster sender is not made from it.
        let is_made = |c: &Channel| matches!(c, Channel::ClusterSender(_));
        for (name, channel) in before.channels.iter().filter(|(_, c)| !is_made(c)) {
            let same = self
                .qmgr
                .channels
                .get(name)
                .is_some_and(|now| now.base().id == channel.base().id);
            if !same {
                gone.insert(name.clone());
            }
        }
        for channel in gone {
            let in_doubt = self
                .senders
                .get(&channel)
                .is_some_and(|s| !s.row.in_doubt.is_empty());
            if in_doubt {
                continue;
            }
            self.let_go(&channel);
            let known = self.senders.remove(&channel).is_some();
            let receivers = self.receivers.len();
            self.receivers.retain(|(name, _), _| *name != channel);
            let stands = self.standings.remove(&channel).is_some();
            if known || stands || self.receivers.len() != receivers {
                self.write(step, vec![Change::DeleteChannel { channel }]);
            }
        }
    }
}

/// Queues that messages are moved to when they cannot be delivered: they do not expire there (invariant D7). Those of models
/// too, whose queues come later.
fn off_queues(qmgr: &QueueManager) -> BTreeSet<QueueName> {
    let backout_queue = |queue: &Queue| match queue {
        Queue::Local(local) => local.backout_requeue_name.clone(),
        Queue::Model(model) => model.template.backout_requeue_name.clone(),
        Queue::Remote(_) | Queue::Alias(_) => None,
    };
    let mut names: BTreeSet<QueueName> = qmgr.queues.values().filter_map(backout_queue).collect();
    let targets: Vec<QueueName> = names
        .iter()
        .filter_map(|name| match qmgr.queues.get(name) {
            Some(Queue::Alias(alias)) => alias.target.clone(),
            Some(Queue::Local(_) | Queue::Remote(_) | Queue::Model(_)) | None => None,
        })
        .collect();
    names.extend(targets);
    names.extend(qmgr.attributes.dead_letter_queue_name.clone());
    names
}
