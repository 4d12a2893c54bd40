//! Changes that a queue or a channel does not take while it is in use.
//!
//! Source: IBM MQ, "ALTER QLOCAL" about `USAGE`, "ALTER CHANNEL" about `XMITQ`.

use std::collections::BTreeSet;

use ferrymq_cluster::queue_managers::Closable;
use ferrymq_cluster::queue_managers::closed_objects::{self, Closed, Holder};
use ferrymq_engine::Closing;
use ferrymq_mqsc::Answer;
use ferrymq_objects::{Action, AttributeValue, Definitions, ObjectClass, Queue, QueueManager};
use ferrymq_proto::admin_v1::ChangeStep;
use ferrymq_runtime::concurrency::run_together;
use ferrymq_types::{ChannelName, QueueName, ReasonCode};

use super::attempts::Attempt;
use super::members::{self, Others};
use super::{Executor, made, outcome};

/// An object that is closed here and on the other members that have it.
pub(super) type ClosedObject = (Closable, Others);

/// What must be at rest for a change.
pub(super) enum Resting {
    /// `USAGE` changes: nobody has the queue open, and no message is on it.
    Queue(QueueName),
    /// `XMITQ` changes: no batch of the channel is in doubt.
    Channel(ChannelName),
}

/// What must be at rest for `action`, if anything.
pub(super) fn needed(objects: &QueueManager, action: &Action) -> Option<Resting> {
    let (kind, name, attributes, source) = match action {
        Action::Alter {
            kind,
            name,
            attributes,
        } => (*kind, name, attributes, None),
        Action::Define {
            kind,
            name,
            attributes,
            like,
            replace: true,
        } => {
            let source = like.as_deref().unwrap_or_else(|| kind.default_object());
            (*kind, name, attributes, Some(source))
        }
        _ => return None,
    };
    // What a definition does not say is as in its source.
    let changes = |keyword: &str, of: &dyn Fn(&str) -> Option<AttributeValue>| {
        let given = attributes.get(keyword).cloned();
        let after = given.or_else(|| of(source?));
        after.is_some_and(|after| of(name).is_some_and(|before| before != after))
    };
    match kind.class() {
        ObjectClass::Queue => {
            let usage = |name: &str| match objects.queues.get(&QueueName::new(name).ok()?)? {
                queue @ Queue::Local(_) => queue.setting("USAGE"),
                // There is no message on the others.
                Queue::Remote(_) | Queue::Alias(_) | Queue::Model(_) => None,
            };
            let name = QueueName::new(name).ok()?;
            changes("USAGE", &usage).then_some(Resting::Queue(name))
        }
        ObjectClass::Channel => {
            let transmission_queue = |name: &str| {
                let channel = objects.channels.get(&ChannelName::new(name).ok()?)?;
                channel.setting("XMITQ")
            };
            let name = ChannelName::new(name).ok()?;
            changes("XMITQ", &transmission_queue).then_some(Resting::Channel(name))
        }
        ObjectClass::Process
        | ObjectClass::Redelivery
        | ObjectClass::DeadLetterRule
        | ObjectClass::Kept(_) => None,
    }
}

impl Executor<'_> {
    /// Sees to it that what `action` changes is at rest, and stays so: a queue is closed until [`Executor::reopen`].
    pub(super) async fn rest(
        &self,
        definitions: &Definitions,
        action: &Action,
    ) -> Result<Option<ClosedObject>, Box<Answer>> {
        match needed(&self.objects(), action) {
            None => Ok(None),
            Some(Resting::Channel(name)) => {
                let others = self.others(definitions, action, name.as_str());
                self.check_resolved(name.as_str(), &others).await?;
                Ok(None)
            }
            Some(Resting::Queue(queue)) => {
                let others = self.others(definitions, action, queue.as_str());
                let queue = Closable::Queue(queue);
                self.close_idle(&queue, &others).await?;
                Ok(Some((queue, others)))
            }
        }
    }

    /// Closes an object on all members that have it, or on none if it is in use or has messages on one.
    pub(super) async fn close_idle(
        &self,
        object: &Closable,
        others: &Others,
    ) -> Result<(), Box<Answer>> {
        let is_here = object.id(&self.objects()).is_some();
        match object {
            Closable::Queue(_) if !is_here => others.close(ChangeStep::CloseForChange, None).await,
            Closable::Sender(_) if !is_here => others.close(ChangeStep::CloseSender, None).await,
            Closable::Queue(queue) => {
                others.close(ChangeStep::CloseForChange, None).await?;
                self.close(queue, Closing::Change, others).await.map(drop)
            }
            Closable::Sender(channel) => self.close_sender(channel, others).await,
        }
    }

    async fn close_sender(
        &self,
        channel: &ChannelName,
        others: &Others,
    ) -> Result<(), Box<Answer>> {
        let (all, holder) = (self.server.queue_managers(), others.holder());
        let here = closed_objects::close_sender(all, self.local, holder, channel).await;
        here.map_err(|reason| self.refusal_to_delete(channel.as_str(), reason))?;
        let closed = others.close(ChangeStep::CloseSender, None).await;
        if closed.is_err() {
            self.release_here(&Closable::Sender(channel.clone()), holder)
                .await;
        }
        closed
    }

    /// No member has a batch of the channel in doubt.
    pub(super) async fn check_resolved(
        &self,
        channel: &str,
        others: &Others,
    ) -> Result<(), Box<Answer>> {
        let here = members::check_resolved(self.local, channel).await;
        here.map_err(|reason| Answer::failed(reason, channel))?;
        others.run(ChangeStep::CheckResolved, None).await
    }

    /// Every member can delete the channel.
    pub(super) async fn check_unused(
        &self,
        channel: &str,
        others: &Others,
    ) -> Result<(), Box<Answer>> {
        // That definition makes no channel, so what runs under its name is not affected.
        if self.is_cluster_sender(channel) {
            return Ok(());
        }
        let here = members::check_unused(self.local, channel).await;
        here.map_err(|reason| self.refusal_to_delete(channel, reason))?;
        let is_sender = Closable::sender(&self.objects(), channel).is_some();
        others.run(members::deletion_check(is_sender), None).await
    }

    fn refusal_to_delete(&self, channel: &str, reason: ReasonCode) -> Answer {
        match reason {
            ReasonCode::RESOURCE_PROBLEM => members::cannot_be_closed(self.name(), channel),
            _ => Answer::failed(reason, channel),
        }
    }

    /// `DELETE CHANNEL`. A sender is closed first, so that the result of the check holds until the commit.
    pub(super) async fn delete_channel(
        &self,
        name: &str,
        action: Action,
        attempt: &Attempt,
    ) -> Answer {
        let others = self.others(&attempt.definitions, &action, name);
        let sender = Closable::sender(&self.objects(), name);
        if let Some(sender) = &sender
            && let Err(answer) = self.close_idle(sender, &others).await
        {
            return *answer;
        }
        let proposed = async {
            self.check_unused(name, &others).await?;
            self.propose(action, &attempt.preconditions).await
        }
        .await;
        let closed = Vec::from_iter(sender.map(|it| (it, others)));
        Box::pin(self.reopen(closed, outcome(&proposed))).await;
        proposed.map_or_else(|answer| *answer, |committed| made(&committed))
    }

    /// No member discards a message before all have said that the queue is not in use.
    pub(super) async fn close_for_deletion(
        &self,
        queue: &QueueName,
        purge: bool,
        others: &Others,
    ) -> Result<(), Box<Answer>> {
        let tolerated = purge.then_some(ReasonCode::Q_NOT_EMPTY);
        others
            .close(ChangeStep::CloseForDeletion, tolerated)
            .await?;
        let id = || self.objects().queue(queue).map(|it| it.base().id);
        let deleted = id();
        while id() == deleted {
            let here = self
                .close(queue, Closing::Deletion { purge }, others)
                .await?;
            if !purge {
                return Ok(());
            }
            match others.run(ChangeStep::Purge, None).await {
                Ok(()) if here == Closed::Empty => return Ok(()),
                Err(answer) if answer.reason != ReasonCode::Q_NOT_EMPTY => {
                    self.release_here(&Closable::Queue(queue.clone()), others.holder())
                        .await;
                    others.reopen(0).await;
                    return Err(answer);
                }
                // A deep queue is still being purged.
                Ok(()) | Err(_) => {}
            }
        }
        // Another command has deleted it meanwhile.
        Err(Box::new(Answer::failed(
            ReasonCode::Q_DELETED,
            queue.as_str(),
        )))
    }

    /// Closes the queue here. If that fails, `others` reopen theirs.
    async fn close(
        &self,
        queue: &QueueName,
        closing: Closing,
        others: &Others,
    ) -> Result<Closed, Box<Answer>> {
        let (holder, who) = (others.holder(), self.who.to_owned());
        let closed = closed_objects::close_queue(
            self.server.queue_managers(),
            self.local,
            holder,
            (queue, closing),
            who,
        );
        let closed = closed.await;
        if closed.is_err() {
            others.reopen(0).await;
        }
        closed.map_err(|reason| Box::new(Answer::failed(reason, queue.as_str())))
    }

    async fn release_here(&self, object: &Closable, holder: Holder) {
        let closed = self.server.queue_managers().closed_objects();
        let released = closed.release(self.local, holder, object).await;
        // After a failure the queue manager is ending, and reopens the object at its next start.
        released.unwrap_or_default();
    }

    /// Reopens the objects of one holder that still exist. `outcome` is the index of the change, which this queue manager has, or why
    /// there is none. If that is in doubt, they reopen in the background once it is decided.
    pub(super) async fn reopen(
        &self,
        mut closed: Vec<ClosedObject>,
        outcome: Result<u64, ReasonCode>,
    ) {
        let Some(holder) = closed.first().map(|(_, others)| others.holder()) else {
            return;
        };
        if outcome != Err(ReasonCode::IN_DOUBT) {
            let (objects, index) = (self.objects(), outcome.unwrap_or_default());
            let is_here = |(object, _): &ClosedObject| object.id(&objects).is_some();
            // A plan that failed may have closed an object that only other members have.
            closed.retain(|it| outcome.is_err() || is_here(it));
            let steps = closed
                .iter()
                .filter(|it| is_here(it))
                .map(|(object, _)| self.release_here(object, holder));
            run_together(steps.collect()).await;
            return release_elsewhere(&closed, index).await;
        }
        let (queue_managers, local) = (self.server.queue_managers().clone(), self.local.clone());
        self.server.host().tasks().spawn(async move {
            let remaining = closed_objects::fence_and_release(&queue_managers, &local, holder);
            let remaining = BTreeSet::from_iter(Box::pin(remaining).await);
            closed.retain(|(object, _)| remaining.contains(object));
            release_elsewhere(&closed, queue_managers.host().applied()).await;
        });
    }
}

async fn release_elsewhere(closed: &[ClosedObject], index: u64) {
    let steps = closed.iter().map(|(_, others)| others.reopen(index));
    run_together(steps.collect()).await;
}
