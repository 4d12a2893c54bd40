//! Reports the messages that a command discards with the managed queues of subscriptions, and refuses a topic command that would.

use std::collections::BTreeSet;
use std::sync::Arc;

use ferrymq_engine::{Reply, Request};
use ferrymq_mqsc::Answer;
use ferrymq_objects::{
    Action, AttributeValue, Definitions, DeleteKind, KeptKind, KeptName, KeptObject, ObjectKind,
    OperatorMessage, QueueManager, changed_keys,
};
use ferrymq_types::{QueueName, ReasonCode};

use super::Executor;

const TOPIC: ObjectKind = ObjectKind::Kept(KeptKind::Topic);
const SUBSCRIPTION: ObjectKind = ObjectKind::Kept(KeptKind::Subscription);

/// Whether an action can end a subscription, or give it another destination.
pub(super) fn may_delete(action: &Action) -> bool {
    let is_blank = |value: &AttributeValue| value.as_str().is_none_or(|it| it.trim().is_empty());
    match action {
        Action::Delete { kind, .. } | Action::DeleteAlone { kind, .. } => {
            [TOPIC, SUBSCRIPTION].map(DeleteKind::Kind).contains(kind)
        }
        Action::Alter {
            kind: TOPIC,
            attributes,
            ..
        } => attributes.get("TOPICSTR").is_some_and(is_blank),
        Action::Define {
            kind: TOPIC,
            attributes,
            replace,
            ..
        } => *replace && attributes.get("TOPICSTR").is_none_or(is_blank),
        Action::Define { kind, .. } | Action::Alter { kind, .. } => {
            *kind == SUBSCRIPTION && action.overwrites()
        }
        _ => false,
    }
}

/// The state before a command.
pub(super) struct ManagedQueues {
    /// The name, the managed queue and its depth of each durable subscription that has messages there.
    filled: Vec<(String, String, u64)>,
    objects: Arc<QueueManager>,
}

impl Executor<'_> {
    /// Refuses to take its topic from a defined subscription that has messages. In a uniform cluster it always may have some on their way.
    pub(super) async fn topic_in_use(
        &self,
        action: &Action,
        before: &Definitions,
    ) -> Option<Answer> {
        if !may_delete(action) {
            return None;
        }
        let (mut after, command) = (before.clone(), self.command(action.clone()).ok()?);
        after
            .apply(before.applied_index.saturating_add(1), &command)
            .ok()?;
        Some(self.topic_needed(before, &after).await?.1)
    }

    /// As [`Self::topic_in_use`], for any change. Also returns the name of the topic object.
    pub(super) async fn topic_needed(
        &self,
        before: &Definitions,
        after: &Definitions,
    ) -> Option<(String, Answer)> {
        let filled = self.filled_managed_queues().await?.filled;
        let is_member = self.objects().attributes.uniform_cluster().is_some();
        let (member, ended) = after.queue_managers.iter().find_map(|(member, new)| {
            let old = before.queue_managers.get(member)?;
            let ended = KeptObject::subscriptions(new).find(|it| {
                it.terms(old).is_ok()
                    && it.terms(new).is_err()
                    && (is_member || filled.iter().any(|(name, ..)| name == it.name.as_str()))
            });
            Some((member, ended?))
        })?;
        let settings = ended.settings();
        let topic = settings.get("TOPICOBJ").and_then(AttributeValue::as_str);
        let ended = ended.name.as_str();
        let text = format!(
            "Subscription {ended} on {member} uses this topic object, and would lose its publications. Give it a TOPICSTR and a blank TOPICOBJ, or consume them and run DELETE SUB there."
        );
        let message = OperatorMessage {
            id: "FMQ9726E",
            text,
        };
        let refusal = Answer::message(&message, ReasonCode::OBJECT_IN_USE);
        Some((topic.unwrap_or_default().to_owned(), refusal))
    }

    /// `None` if the action deletes no managed queue. A queue manager that does not answer also fails the command.
    pub(super) async fn managed_queues(&self, action: Option<&Action>) -> Option<ManagedQueues> {
        if !action.is_some_and(may_delete) {
            return None;
        }
        self.filled_managed_queues().await
    }

    pub(super) async fn filled_managed_queues(&self) -> Option<ManagedQueues> {
        let beginning = "SYSTEM.MANAGED.".to_owned();
        let Ok(Reply::Queues(mut queues)) = self.ask(Request::QueueStatistics { beginning }).await
        else {
            return None;
        };
        queues.retain(|_, queue| queue.depth > 0);
        let mut filled = Vec::new();
        if !queues.is_empty() {
            let all = self.topic_status().await.ok()?.subscriptions;
            filled.extend(all.into_iter().filter(|it| it.is_durable).filter_map(|it| {
                let depth = queues.get(&QueueName::new(&it.destination).ok()?)?.depth;
                Some((
                    it.definition.name.as_str().to_owned(),
                    it.destination,
                    depth,
                ))
            }));
        }
        Some(ManagedQueues {
            filled,
            objects: self.objects(),
        })
    }

    /// A warning for each subscription that has lost its topic since `before`, and has messages.
    async fn kept_backlogs(&self, before: &QueueManager) -> Vec<OperatorMessage> {
        let now = self.objects();
        if !changed_keys(&before.kept, &now.kept).any(|it| it.kind() == KeptKind::Topic) {
            return Vec::new();
        }
        let filled = self
            .filled_managed_queues()
            .await
            .into_iter()
            .flat_map(|it| it.filled);
        let warnings = filled.filter_map(|(name, queue, _)| {
            let object = now.kept.get(&KeptName::new(KeptKind::Subscription, &name).ok()?)?;
            (object.terms(before).is_ok() && object.terms(&now).is_err()).then(|| OperatorMessage {
                id: "FMQ8314W",
                text: format!(
                    "Subscription {name} has lost its topic, but publications reached {queue} during this command. Consume them before you run DELETE SUB."
                ),
            })
        });
        warnings.collect()
    }

    /// A warning for each managed queue that had messages and is gone, or that has messages and no topic.
    pub(super) async fn discarded(&self, before: ManagedQueues) -> Vec<OperatorMessage> {
        let mut texts = Vec::new();
        if !before.filled.is_empty()
            && let Ok(now) = self.topic_status().await
        {
            let kept: BTreeSet<_> = now.subscriptions.iter().map(|it| &it.destination).collect();
            for (name, queue, depth) in &before.filled {
                let noun = if *depth == 1 { "message" } else { "messages" };
                if !kept.contains(queue) {
                    texts.push(format!(
                        "Discarded {depth} {noun} with {queue}, the managed queue of subscription {name}."
                    ));
                }
            }
        }
        let (id, kept) = ("FMQ8304W", self.kept_backlogs(&before.objects).await);
        texts
            .into_iter()
            .map(|text| OperatorMessage { id, text })
            .chain(kept)
            .collect()
    }
}
