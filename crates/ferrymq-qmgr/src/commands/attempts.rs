//! Checks a change against one version of the definitions, and repeats that if the parts that it read change before the commit.

use std::sync::Arc;

use ferrymq_metadata::{Dependency, Preconditions};
use ferrymq_mqsc::Answer;
use ferrymq_objects::{
    Action, AttributeValue, Definitions, DeleteKind, KeptKind, ObjectKind, OperatorMessage,
    QueueManager,
};
use ferrymq_types::ReasonCode;

use super::{Executor, changed_object, in_use, managed_queues, topics};

/// After so many, the command fails with 9014.
const ATTEMPTS_MAX: usize = 5;

/// What one attempt is checked against.
pub(super) struct Attempt {
    pub(super) definitions: Arc<Definitions>,
    pub(super) preconditions: Preconditions,
}

/// What the checks of an action read, besides the definition that it changes.
pub(super) fn dependencies(objects: &QueueManager, action: &Action) -> Vec<Dependency> {
    if let Some((ObjectKind::Kept(KeptKind::Topic), name)) = changed_object(action)
        && (managed_queues::may_delete(action) || topics::moved_topic(objects, action).is_some())
    {
        return vec![Dependency::Members, Dependency::TopicUsers(name.to_owned())];
    }
    match action {
        Action::Delete { kind, .. } | Action::DeleteAlone { kind, .. }
            if matches!(
                kind,
                DeleteKind::Channel
                    | DeleteKind::Kind(
                        ObjectKind::LocalQueue | ObjectKind::Kept(KeptKind::Subscription)
                    )
            ) =>
        {
            vec![Dependency::Members]
        }
        Action::Define {
            kind, attributes, ..
        }
        | Action::Alter {
            kind, attributes, ..
        } if *kind == ObjectKind::Kept(KeptKind::Subscription) => {
            let topic = attributes.get("TOPICOBJ").and_then(AttributeValue::as_str);
            let topic = topic.filter(|it| !it.trim().is_empty());
            Vec::from_iter(topic.map(|it| Dependency::Topic(it.to_owned())))
        }
        _ => Vec::from_iter(in_use::needed(objects, action).map(|_| Dependency::Members)),
    }
}

pub(super) fn outdated(changed: &Dependency) -> Answer {
    let message = OperatorMessage {
        id: "FMQ8051E",
        text: format!(
            "Another command changed {changed} while this one was checked. Repeat it if it still applies."
        ),
    };
    Answer::message(&message, ReasonCode::CHANGED_MEANWHILE)
}

impl Executor<'_> {
    /// A change of the definitions: proposed, applied everywhere, and answered when this queue manager has it.
    pub(super) async fn change(&self, action: Option<Action>, purge: bool) -> Answer {
        let Some(action) = action else {
            return Answer::failed(ReasonCode::UNEXPECTED_ERROR, self.name().as_str());
        };
        for _ in 1..ATTEMPTS_MAX {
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
            // The fence of a closed queue must refuse the command, whatever its author claims to have seen.
            seen = seen.min(applied.index);
        }
        if let Some(refusal) = Box::pin(self.topic_in_use(action, &definitions)).await {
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
