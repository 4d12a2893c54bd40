//! Keeps the messages on the managed queues of subscriptions through commands: a change is refused, and a deletion can be undone.

use std::collections::BTreeMap;

use ferrymq_engine::{MoveTo, request};
use ferrymq_mqsc::Answer;
use ferrymq_objects::{
    Action, AttributeValue, Definitions, DeleteKind, KeptKind, KeptName, KeptObject, ObjectKind,
    OperatorMessage, QueueManager, UNDO_WINDOW_DEFAULT,
};
use ferrymq_types::{ObjectId, QueueName, ReasonCode};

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

/// A durable managed queue that has messages.
struct Backlog {
    queue: QueueName,
    depth: u64,
    is_locked: bool,
    /// `None` if the subscription has got another destination.
    subscription: Option<String>,
}

fn defined<'a>(objects: &'a QueueManager, name: &str) -> Option<&'a KeptObject> {
    objects
        .kept
        .get(&KeptName::new(KeptKind::Subscription, name).ok()?)
}

/// The id of a defined subscription that has a managed queue.
fn managed(objects: &QueueManager, name: &str) -> Option<ObjectId> {
    let object = defined(objects, name)?;
    (object.kept.text("DESTCLAS")? == "MANAGED").then_some(object.id)
}

impl Executor<'_> {
    /// Refuses to take its topic or its managed queue from a defined subscription that has messages.
    pub(super) async fn backlog_in_danger(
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
        if let Action::Define {
            kind: SUBSCRIPTION, ..
        }
        | Action::Alter {
            kind: SUBSCRIPTION, ..
        } = action
            && let Some((_, refusal)) = self.queues_needed(before, &after).await.pop()
        {
            return Some(refusal);
        }
        Some(self.topic_needed(before, &after).await?.1)
    }

    /// The name and the refusal of each subscription that has messages on a managed queue, and none in `after`.
    pub(super) async fn queues_needed(
        &self,
        before: &Definitions,
        after: &Definitions,
    ) -> Vec<(String, Answer)> {
        let [Some(old), Some(new)] = [before, after].map(|it| it.queue_managers.get(self.name()))
        else {
            return Vec::new();
        };
        let refusal = |Backlog {
                           queue,
                           depth,
                           subscription,
                           ..
                       }| {
            let name = subscription
                .filter(|it| managed(old, it).is_some_and(|id| managed(new, it) != Some(id)))?;
            let text = format!(
                "Subscription {name} has messages on its managed queue ({depth}). Consume them, or move them with `ferrymq move {queue} QUEUE`, and repeat the command."
            );
            Some((
                name,
                Answer::with_reason("FMQ8319E", text, ReasonCode::Q_NOT_EMPTY),
            ))
        };
        self.backlogs()
            .await
            .into_iter()
            .filter_map(refusal)
            .collect()
    }

    /// The topic object and the refusal, if a subscription with messages would lose its topic. In a uniform cluster, some may
    /// always be on their way.
    pub(super) async fn topic_needed(
        &self,
        before: &Definitions,
        after: &Definitions,
    ) -> Option<(String, Answer)> {
        let backlogs = self.backlogs().await;
        let is_member = self.objects().attributes.uniform_cluster().is_some();
        let (member, ended) = after.queue_managers.iter().find_map(|(member, new)| {
            let old = before.queue_managers.get(member)?;
            let ended = KeptObject::subscriptions(new).find(|it| {
                it.terms(old).is_ok()
                    && it.terms(new).is_err()
                    && (is_member
                        || backlogs
                            .iter()
                            .any(|b| b.subscription.as_deref() == Some(it.name.as_str())))
            });
            Some((member, ended?))
        })?;
        let settings = ended.settings();
        let topic = settings.text("TOPICOBJ");
        let ended = ended.name.as_str();
        let text = format!(
            "Subscription {ended} on {member} uses this topic object, and would lose its publications. Give it a TOPICSTR and a blank TOPICOBJ, or consume them and run DELETE SUB there."
        );
        let refusal = Answer::with_reason("FMQ9726E", text, ReasonCode::OBJECT_IN_USE);
        Some((topic.unwrap_or_default().to_owned(), refusal))
    }

    /// Empty if the queue manager does not answer, which also fails the command.
    async fn backlogs(&self) -> Vec<Backlog> {
        let beginning = "SYSTEM.MANAGED.DURABLE.".to_owned();
        let Ok(mut queues) = self.ask(request::QueueStatistics { beginning }).await else {
            return Vec::new();
        };
        queues.retain(|_, queue| queue.depth > 0);
        if queues.is_empty() {
            return Vec::new();
        }
        let Ok(status) = self.topic_status().await else {
            return Vec::new();
        };
        let all = status.subscriptions.into_iter();
        let mut owners = BTreeMap::from_iter(all.map(|it| (it.destination, it.definition.name)));
        let backlogs = queues.into_iter().map(|(queue, statistics)| Backlog {
            subscription: owners
                .remove(queue.as_str())
                .map(|it| it.as_str().to_owned()),
            queue,
            depth: statistics.depth,
            is_locked: statistics.uncommitted > 0,
        });
        backlogs.collect()
    }

    /// A warning for each backlog whose subscription has lost its topic or its managed queue.
    pub(super) async fn stranded_backlogs(&self) -> Vec<OperatorMessage> {
        let objects = self.objects();
        let is_stranded =
            |name: &String| defined(&objects, name).is_some_and(|it| it.terms(&objects).is_err());
        let mut backlogs = self.backlogs().await;
        backlogs.retain(|it| it.subscription.as_ref().is_none_or(is_stranded));
        let warning = |Backlog { queue, depth, .. }| OperatorMessage {
            id: "FMQ8314W",
            text: format!(
                "Publications reached {queue} while its subscription was changed, and stay there ({depth}). Consume them, or move them with `ferrymq move {queue} QUEUE`."
            ),
        };
        backlogs.into_iter().map(warning).collect()
    }

    /// Before `DELETE SUB`: removes the messages of its managed queue as `dlq purge` does. Returns the remark on their undo.
    pub(super) async fn remove_backlog(
        &self,
        queue: Option<QueueName>,
    ) -> Result<Option<OperatorMessage>, Box<Answer>> {
        let Some(queue) = queue else {
            return Ok(None);
        };
        // A message that is backed out after the deletion could not be restored.
        if self
            .backlogs()
            .await
            .iter()
            .any(|it| it.queue == queue && it.is_locked)
        {
            let text = "The subscription has messages in open transactions. Stop its consumers and repeat the command.".to_owned();
            return Err(
                Answer::with_reason("FMQ8319E", text, ReasonCode::SUBSCRIPTION_IN_USE).into(),
            );
        }
        let undo = UNDO_WINDOW_DEFAULT;
        let moved = self.move_all(&queue, MoveTo::Nowhere { undo }).await;
        let moved = moved.map_err(|it| self.queue_failure(it, &queue))?;
        if let Some((_, reason)) = moved.refused {
            let text = format!(
                "The subscription's messages cannot be kept for an undo: {reason}. To discard them for good, run CLEAR QLOCAL({queue}) first."
            );
            return Err(Answer::with_reason("FMQ8319E", text, reason).into());
        }
        let noun = if moved.count == 1 {
            "message"
        } else {
            "messages"
        };
        Ok((moved.count > 0).then(|| OperatorMessage {
            id: "FMQ8304W",
            text: format!(
                "Discarded {} {noun} with the subscription. To undo this within one day, create the subscription again and run `ferrymq dlq undo --origin {queue}`.",
                moved.count
            ),
        }))
    }
}
