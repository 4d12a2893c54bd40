//! Commands about topics and subscriptions. Subscriptions of applications are known to their queue manager alone.

use ferrymq_cluster::home_transfer::cause;
use ferrymq_cluster::homes::Homes;
use ferrymq_cluster::subscriptions;
use ferrymq_engine::{Failure, TopicStatus, request};
use ferrymq_mqsc::Answer;
use ferrymq_objects::{
    Action, Applied, Attributes, CommandError, KeptKind, KeptName, KeptObject, ObjectKind,
    QueueManager, SubscriptionTerms,
};
use ferrymq_selector::Selector;
use ferrymq_types::{ObjectId, QueueManagerName, ReasonCode};

use super::attempts::Attempt;
use super::{Executor, made};

pub(crate) const SUBSCRIPTION: ObjectKind = ObjectKind::Kept(KeptKind::Subscription);

/// The topic object that an action gives another topic string, on a member of a uniform cluster.
pub(super) fn moved_topic<'a>(objects: &QueueManager, action: &'a Action) -> Option<&'a str> {
    let (kind, name, attributes) = action.object()?;
    let new = attributes.text("TOPICSTR")?;
    objects.attributes.uniform_cluster()?;
    let old = objects.resolve_topic(name, "").ok()?;
    (kind == ObjectKind::Kept(KeptKind::Topic) && old.as_str() != new).then_some(name)
}

/// The refusal of a command by which a subscription could miss publications of another member.
pub(super) fn not_now(name: &str, failure: Failure) -> Answer {
    let text = format!(
        "Subscription {name} cannot be defined, changed or deleted now: {}.",
        cause(failure)
    );
    Answer::with_reason("FMQ9727E", text, ReasonCode::HOME_NOT_AVAILABLE)
}

impl Executor<'_> {
    pub(super) fn topic_homes(&self) -> Homes {
        Homes::new(self.server.replication(), &self.local.handle)
    }

    pub(super) async fn topic_status(&self) -> Result<TopicStatus, Failure> {
        let status = self.ask(request::TopicStatus).await?;
        Ok(*status)
    }

    /// `CLEAR TOPICSTR`. A uniform cluster has one retained publication for a topic, so all members clear it.
    pub(super) async fn clear_topic(&self, topic: String) -> Answer {
        let homes = self.topic_homes();
        // If the engine has stopped, the request below says so.
        drop(Box::pin(subscriptions::catch_up(&homes)).await);
        let was_elsewhere = match Box::pin(subscriptions::clear_elsewhere(&homes, &topic, self.who))
            .await
        {
            Ok(had_one) => had_one,
            Err((member, reason)) => {
                let text = format!(
                    "Member {member} cannot clear the retained publication of {topic}: {reason}. Repeat the command when it is available."
                );
                return Answer::with_reason("FMQ9724E", text, reason);
            }
        };
        let request = request::ClearRetained {
            topic: topic.clone(),
            who: self.who.to_owned(),
        };
        match self.ask(request).await {
            Ok(_) => Answer::topic_cleared(),
            Err(failure) if was_elsewhere && failure.reason == ReasonCode::NO_RETAINED_MSG => {
                Answer::topic_cleared()
            }
            Err(failure) => Answer::failed(failure.reason, &topic),
        }
    }

    /// Refuses to delete a subscription while publications may be on their way to its `DEST` queue.
    pub(super) async fn awaited_publications(&self, name: &str) -> Option<Answer> {
        let homes = self.topic_homes();
        let found = subscriptions::find(&self.local.handle.connect(), name).await;
        if let Ok(Some(found)) = found
            && found.queue.is_none()
            && let Err(why) = Box::pin(subscriptions::check_arrived(&homes)).await
        {
            return Some(not_now(name, why));
        }
        None
    }

    /// `DELETE SUB` of a defined subscription or an application's.
    pub(super) async fn delete_subscription(
        &self,
        name: &str,
        action: Action,
        attempt: &Attempt,
    ) -> Answer {
        if let Some(refusal) = self.awaited_publications(name).await {
            return refusal;
        }
        let key = KeptName::new(KeptKind::Subscription, name).ok();
        let is_defined = key.is_some_and(|name| self.objects().kept.contains_key(&name));
        let found = match subscriptions::find(&self.local.handle.connect(), name).await {
            Ok(found) => found,
            Err(failure) => return Answer::failed(failure.reason, name),
        };
        if !is_defined && found.as_ref().is_some_and(|it| !it.users.is_empty()) {
            return Answer::failed(ReasonCode::SUBSCRIPTION_IN_USE, name);
        }
        let removed = match Box::pin(self.remove_backlog(found.and_then(|it| it.queue))).await {
            Ok(remark) => remark,
            Err(refusal) => return *refusal,
        };
        let deleted = if is_defined {
            None
        } else {
            self.unsubscribe(name).await
        };
        let mut answer = match deleted {
            Some(answer) => answer,
            None => {
                let proposed = self.propose(action, &attempt.preconditions).await;
                proposed.map_or_else(|answer| *answer, |committed| made(&committed))
            }
        };
        // Also after a failure, because the messages are removed.
        answer.lines.extend(removed.map(|it| it.to_string()));
        answer
    }

    /// Ends an application's subscription. `None` if no member has one of this name.
    async fn unsubscribe(&self, name: &str) -> Option<Answer> {
        let request = request::DeleteSubscription {
            name: name.to_owned(),
        };
        match self.ask(request).await {
            Ok(_) => Some(Answer::applied(&Applied::Deleted {
                kind: SUBSCRIPTION,
                name: name.to_owned(),
                id: ObjectId::ZERO,
            })),
            Err(failure) if failure.reason == ReasonCode::NO_SUBSCRIPTION => {
                Box::pin(self.elsewhere(name)).await
            }
            Err(failure) => Some(Answer::failed(failure.reason, name)),
        }
    }

    /// A new subscription begins with what was retained on its topics, unless it gets that when it asks.
    pub(super) async fn give_retained(&self, applied: &Applied) -> Result<(), Failure> {
        let Applied::Created {
            kind: SUBSCRIPTION,
            name,
            ..
        } = applied
        else {
            return Ok(());
        };
        let defined = KeptName::new(KeptKind::Subscription, name).ok();
        let objects = self.objects();
        let defined = defined.and_then(|name| objects.kept.get(&name));
        let terms = defined.and_then(|object| object.terms(&objects).ok());
        if terms.is_none_or(|terms| terms.request_only) {
            return Ok(());
        }
        let subscription = name.clone();
        match self.ask(request::GiveRetained { subscription }).await {
            // There was nothing; or the subscription is gone again.
            Err(Failure {
                reason: ReasonCode::NO_RETAINED_MSG | ReasonCode::NO_SUBSCRIPTION,
                ..
            })
            | Ok(_) => Ok(()),
            Err(failure) => Err(failure),
        }
    }

    /// The name and the valid terms of the subscription that an action defines or alters.
    pub(super) async fn wanted_terms(
        &self,
        action: &Action,
        objects: &QueueManager,
    ) -> Result<Option<(String, SubscriptionTerms)>, Box<Answer>> {
        if let Some(topic) = moved_topic(objects, action) {
            Box::pin(self.check_topic_users(topic)).await?;
        }
        let (name, given, like, is_new) = match action {
            Action::Define {
                kind: SUBSCRIPTION,
                name,
                attributes,
                like,
                ..
            } => (name, attributes, like.as_deref(), true),
            Action::Alter {
                kind: SUBSCRIPTION,
                name,
                attributes,
            } => (name, attributes, Some(name.as_str()), false),
            _ => return Ok(None),
        };
        if name == SUBSCRIPTION.default_object() {
            // What others take their attributes from is no subscription.
            return Ok(None);
        }
        let failed = |reason| Box::new(Answer::failed(reason, name));
        if is_new {
            let found = subscriptions::find(&self.local.handle.connect(), name).await;
            let found = found.map_err(|failure| failed(failure.reason))?;
            if found.is_some_and(|it| !it.is_administrative) {
                let (kind, name) = (SUBSCRIPTION, name.clone());
                return Err(Box::new(Answer::refused(&CommandError::Exists {
                    kind,
                    name,
                })));
            }
        }
        if !is_new && let Some(answer) = Box::pin(self.elsewhere(name)).await {
            return Err(Box::new(answer));
        }
        let source = like.unwrap_or(SUBSCRIPTION.default_object());
        let source = KeptName::new(KeptKind::Subscription, source).ok();
        let source = source.and_then(|name| objects.kept.get(&name));
        let source = source.map(KeptObject::settings).unwrap_or_default();
        let settings = source.iter().chain(given.iter());
        let settings: Attributes = settings.map(|(k, v)| (k, v.clone())).collect();
        // What is wrong with the attributes themselves, the definitions say.
        let Ok(wanted) = KeptObject::subscription(name, &settings) else {
            return Ok(None);
        };
        let refused = |why: String, reason| {
            let text = format!("Subscription {name} is not valid: {why}.");
            Box::new(Answer::with_reason("FMQ8037E", text, reason))
        };
        let terms = wanted.terms(objects);
        let terms = terms.map_err(|error| refused(error.to_string(), error.reason()))?;
        if let Err(error) = Selector::parse_for_consumer(&terms.selector)
            && !terms.selector.is_empty()
        {
            return Err(refused(format!("selector {error}"), error.reason()));
        }
        Ok(Some((name.clone(), terms)))
    }

    /// The subscriptions that name a topic object must have their earlier publications before its topic string changes.
    async fn check_topic_users(&self, topic: &str) -> Result<(), Box<Answer>> {
        let (homes, definitions) = (
            self.topic_homes(),
            self.server.host().metadata().definitions(),
        );
        let mut members = homes.others();
        members.push(self.name().clone());
        for member in members {
            let user = definitions.queue_managers.get(&member).and_then(|objects| {
                KeptObject::subscriptions(objects)
                    .find(|it| it.settings().text("TOPICOBJ") == Some(topic))
            });
            if let Some(user) = user
                && homes.table().is_some()
                && let Err(why) = subscriptions::check_arrived_at(&homes, &member).await
            {
                return Err(Box::new(not_now(user.name.as_str(), why)));
            }
        }
        Ok(())
    }

    /// The refusal of a command for a subscription that another member has, and this one has not.
    pub(super) async fn elsewhere(&self, name: &str) -> Option<Answer> {
        let member = subscriptions::other_holder(&self.topic_homes(), name).await?;
        Some(exists_on(&member, name))
    }
}

pub(super) fn exists_on(member: &QueueManagerName, name: &str) -> Answer {
    let text = format!(
        "Subscription {name} exists on member {member}, which serves it for the whole uniform cluster. Run the command there, or choose another name."
    );
    Answer::with_reason("FMQ9725E", text, ReasonCode::HOME_ELSEWHERE)
}
