//! Checks a change against one version of the definitions, and repeats that if the parts that it read change before the commit.

use std::sync::Arc;

use ferrymq_metadata::{Dependency, Preconditions};
use ferrymq_mqsc::Answer;
use ferrymq_objects::{
    Action, Attributes, Definitions, DeleteKind, KeptKind, KeptName, ObjectKind, QueueManager,
};
use ferrymq_types::ReasonCode;

use super::topics::SUBSCRIPTION;
use super::{EVERYTHING, Executor, changed_object, in_use, managed_queues, topics};

/// After so many, the command fails with 9014.
const ATTEMPTS_MAX: usize = 5;

/// What one attempt is checked against.
pub(super) struct Attempt {
    pub(super) definitions: Arc<Definitions>,
    pub(super) preconditions: Preconditions,
}

/// What the checks of an action read, besides the definition that it changes.
pub(super) fn dependencies(objects: &QueueManager, action: &Action) -> Vec<Dependency> {
    let cluster = objects.attributes.uniform_cluster();
    let members = Dependency::Members(cluster.map(|it| it.to_string()).unwrap_or_default());
    if let Some((ObjectKind::Kept(KeptKind::Topic), name)) = changed_object(action)
        && (managed_queues::may_delete(action) || topics::moved_topic(objects, action).is_some())
    {
        return vec![members, Dependency::TopicUsers(name.to_owned())];
    }
    let topic = |given: &Attributes, source: &str| {
        let source = KeptName::new(KeptKind::Subscription, source).ok();
        let inherited = || objects.kept.get(&source?)?.kept.get("TOPICOBJ");
        let name = given.get("TOPICOBJ").or_else(inherited)?.as_str()?.trim();
        (!name.is_empty()).then(|| Dependency::Topic(name.to_owned()))
    };
    Vec::from_iter(match action {
        Action::Delete { kind, .. } | Action::DeleteAlone { kind, .. } => {
            let asks_members = matches!(
                *kind,
                DeleteKind::Channel | DeleteKind::Kind(ObjectKind::LocalQueue | SUBSCRIPTION)
            );
            asks_members.then_some(members)
        }
        Action::Define {
            kind: SUBSCRIPTION,
            attributes,
            like,
            ..
        } => topic(
            attributes,
            like.as_deref().unwrap_or(SUBSCRIPTION.default_object()),
        ),
        Action::Alter {
            kind: SUBSCRIPTION,
            attributes,
            name,
        } => topic(attributes, name),
        _ => in_use::needed(objects, action).map(|_| members),
    })
}

pub(super) fn outdated(changed: &Dependency) -> Answer {
    let text = format!(
        "Another command changed {changed} while this one was checked. Repeat it if it still applies."
    );
    Answer::with_reason("FMQ8051E", text, ReasonCode::CHANGED_MEANWHILE)
}

impl Executor<'_> {
    /// A change of the definitions: proposed, applied everywhere, and answered when this queue manager has it.
    pub(super) async fn change(&self, action: Option<Action>, purge: bool) -> Answer {
        let Some(action) = action else {
            return Answer::failed(ReasonCode::UNEXPECTED_ERROR, self.name().as_str());
        };
        // An operator must hear that the queue is purged, also if the next attempt would find it in use.
        let attempts = if purge && Some(self.seen) != EVERYTHING {
            1
        } else {
            ATTEMPTS_MAX
        };
        for _ in 1..attempts {
            let answer = Box::pin(self.attempt(&action, purge)).await;
            if answer.reason != ReasonCode::CHANGED_MEANWHILE || self.overwrites_unseen(&action) {
                return answer;
            }
        }
        Box::pin(self.attempt(&action, purge)).await
    }

    fn overwrites_unseen(&self, action: &Action) -> bool {
        let definitions = self.definitions();
        let own = definitions.queue_managers.get(self.name());
        own.is_some_and(|it| it.unseen_change(action, self.seen).is_some())
    }

    async fn attempt(&self, action: &Action, purge: bool) -> Answer {
        let applied = self.server.host().metadata().watch().borrow().clone();
        let (definitions, mut seen) = (applied.definitions, self.seen);
        let own = definitions.queue_managers.get(self.name());
        let dependencies = own.map(|it| dependencies(it, action)).unwrap_or_default();
        if !dependencies.is_empty() {
            // The checks ask the engine, which may be behind.
            if !self
                .server
                .queue_managers()
                .wait_served(applied.index)
                .await
            {
                return Answer::failed(ReasonCode::Q_MGR_NOT_AVAILABLE, self.name().as_str());
            }
            // The fence of a closed object must refuse the command, whatever its author claims to have seen.
            seen = seen.min(applied.index);
        }
        if let Some(refusal) = Box::pin(self.backlog_in_danger(action, &definitions)).await {
            return refusal;
        }
        let attempt = Attempt {
            preconditions: Preconditions::new(&definitions, self.name(), dependencies),
            definitions,
        };
        let executor = Executor { seen, ..*self };
        match action {
            Action::Delete { kind, name } | Action::DeleteAlone { kind, name } => {
                Box::pin(executor.delete(*kind, name, purge, action.clone(), &attempt)).await
            }
            _ => Box::pin(executor.define_or_alter(action.clone(), &attempt)).await,
        }
    }
}
