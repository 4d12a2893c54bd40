//! Changes that a queue or a channel does not take while it is in use.
//!
//! Source: IBM MQ, "ALTER QLOCAL" about `USAGE`, "ALTER CHANNEL" about `XMITQ`.

use ferrymq_engine::{Closing, Failure, Request};
use ferrymq_mqsc::Answer;
use ferrymq_objects::{Action, AttributeValue, ObjectClass, Queue, QueueManager};
use ferrymq_proto::admin_v1::ChangeStep;
use ferrymq_types::{ChannelName, QueueName, ReasonCode};

use super::Executor;
use super::members::{self, Closed, Others};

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

impl<'a> Executor<'a> {
    /// Sees to it that what `action` changes is at rest, and stays so: a queue is closed until [`Executor::go_on`].
    pub(super) async fn rest(
        &self,
        action: &Action,
    ) -> Result<Option<(QueueName, Others<'a>)>, Box<Answer>> {
        match needed(&self.objects(), action) {
            None => Ok(None),
            Some(Resting::Channel(name)) => {
                let others = self.others(action, name.as_str());
                self.check_resolved(name.as_str(), &others).await?;
                Ok(None)
            }
            Some(Resting::Queue(queue)) => {
                let others = self.others(action, queue.as_str());
                self.close_empty(&queue, &others).await?;
                Ok(Some((queue, others)))
            }
        }
    }

    /// Closes a queue on all members, or on none if it is open or has messages on one.
    pub(super) async fn close_empty(
        &self,
        queue: &QueueName,
        others: &Others<'_>,
    ) -> Result<(), Box<Answer>> {
        others.close(ChangeStep::CloseForChange, None).await?;
        self.close(queue, Closing::Change, others).await.map(drop)
    }

    /// No member has a batch of the channel in doubt.
    pub(super) async fn check_resolved(
        &self,
        channel: &str,
        others: &Others<'_>,
    ) -> Result<(), Box<Answer>> {
        let here = members::check_resolved(self.local, channel).await;
        here.map_err(|reason| Answer::failed(reason, channel))?;
        others.run(ChangeStep::CheckResolved, None).await
    }

    /// Every member can delete the channel.
    pub(super) async fn check_unused(
        &self,
        channel: &str,
        others: &Others<'_>,
    ) -> Result<(), Box<Answer>> {
        // That definition makes no channel, so what runs under its name is not affected.
        if self.is_cluster_sender(channel) {
            return Ok(());
        }
        let here = members::check_unused(self.local, channel).await;
        here.map_err(|reason| Answer::failed(reason, channel))?;
        others.run(ChangeStep::CheckUnused, None).await
    }

    /// No member discards a message before all have said that the queue is not in use.
    pub(super) async fn close_for_deletion(
        &self,
        queue: &QueueName,
        purge: bool,
        others: &Others<'_>,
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
                    others.reopen().await;
                    let queue = queue.clone();
                    // If this fails too, the queue manager is ending, and reopens it at its next start.
                    drop(self.ask(Request::ReopenQueue { queue }).await);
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
        others: &Others<'_>,
    ) -> Result<Closed, Box<Answer>> {
        let closed = members::close_queue(self.local, queue, closing, self.who.to_owned()).await;
        if closed.is_err() {
            others.reopen().await;
        }
        closed.map_err(|reason| Box::new(Answer::failed(reason, queue.as_str())))
    }

    /// Reopens a queue that was closed here and on other members.
    pub(super) async fn go_on(
        &self,
        closed: Option<(QueueName, Others<'_>)>,
    ) -> Result<(), Failure> {
        let Some((queue, others)) = closed else {
            return Ok(());
        };
        others.reopen().await;
        self.ask(Request::ReopenQueue { queue }).await.map(drop)
    }
}
