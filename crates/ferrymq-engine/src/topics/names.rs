//! Resolves the names in a request to a topic.

use ferrymq_authority::topic_of_publication;
use ferrymq_objects::{Enabled, QueueManager};
pub use ferrymq_types::amqp::TEMPORARY_TOPIC_PREFIX;
use ferrymq_types::{Properties, QueueName, ReasonCode, TopicString};

use super::Topics;
use super::handles::TopicHandle;
use crate::api::{ConnectionId, Context, Failure, Object, ObjectName, Put, TopicName};
use crate::catalog::Catalog;

/// What is published to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PublishedTo {
    pub(crate) topic: TopicString,
    /// The alias that led there. Its `PUT` counts too, and that of a queue manager alias.
    pub(crate) alias: Option<ObjectName>,
    /// It was published at another queue manager of a cluster.
    pub(crate) is_from_another: bool,
}

impl PublishedTo {
    /// A topic that an application here has named.
    pub(crate) const fn of(topic: TopicString) -> Self {
        Self {
            topic,
            alias: None,
            is_from_another: false,
        }
    }

    /// Whether an alias that led to the topic has `PUT(DISABLED)`.
    pub(crate) fn is_inhibited(&self, objects: &QueueManager) -> bool {
        let Some(name) = &self.alias else {
            return false;
        };
        let alias = objects.topic_alias(&name.queue);
        let other_name = name
            .queue_manager
            .as_ref()
            .filter(|name| **name != objects.attributes.name);
        let by_name = other_name.and_then(|name| objects.queues.get(&name.as_queue_name()));
        alias.is_some_and(|alias| alias.base.put == Enabled::No)
            || by_name.is_some_and(|alias| alias.base().put == Enabled::No)
    }
}

/// The names of queues that are made for subscriptions; a number comes in the place of the asterisk.
pub(crate) const DURABLE_QUEUES: &str = "SYSTEM.MANAGED.DURABLE.*";

pub(crate) const NON_DURABLE_QUEUES: &str = "SYSTEM.MANAGED.NDURABLE.*";

impl Topics {
    /// The topic that a put goes to; `None` if it goes to a queue.
    pub(crate) fn published_to(
        &self,
        catalog: &Catalog,
        connection: ConnectionId,
        put: &Put,
    ) -> Result<Option<PublishedTo>, Failure> {
        match &put.object {
            Object::Topic(name) => Ok(Some(PublishedTo::of(resolve_topic(catalog, name)?))),
            // Only a put with all of its context, as that of a channel, speaks for another queue manager: it is an authority of its own.
            Object::Named(name) if put.context == Context::SetAll => {
                topic_of_arrival(catalog, name, &put.descriptor.properties)
            }
            Object::Named(name) => topic_of_alias(catalog, name),
            Object::Handle(handle) => match self.handles.get(&(connection, *handle)) {
                Some(TopicHandle::Publisher(publisher)) => Ok(Some(publisher.to.clone())),
                Some(TopicHandle::Subscription(_)) => Err(ReasonCode::HOBJ_ERROR.into()),
                None => Ok(None),
            },
        }
    }
}

/// The topic of these names. Whoever publishes or subscribes was asked for authorities before.
pub(crate) fn resolve_topic(catalog: &Catalog, name: &TopicName) -> Result<TopicString, Failure> {
    let topic = catalog.qmgr().resolve_topic(&name.object, &name.string);
    topic.map_err(|error| {
        let reason = ferrymq_objects::TermsError::from(error).reason();
        let object = if name.object.is_empty() {
            &name.string
        } else {
            &name.object
        };
        Failure::of(reason, object)
    })
}

/// The topic that the name of a queue stands for, if it is an alias of one. 2082 if there is no such topic.
pub(crate) fn topic_of_alias(
    catalog: &Catalog,
    name: &ObjectName,
) -> Result<Option<PublishedTo>, Failure> {
    let Some(alias) = catalog.qmgr().topic_alias(&name.queue) else {
        return Ok(None);
    };
    let named = name.queue_manager.as_ref();
    if named.is_some_and(|name| !catalog.qmgr().answers_to(name)) {
        return Ok(None);
    }
    let target = alias.target.as_ref().map_or("", QueueName::as_str);
    let topic = catalog.qmgr().resolve_topic(target, "");
    let topic = topic.map_err(|_| Failure::of(ReasonCode::UNKNOWN_ALIAS_BASE_Q, &name.queue))?;
    Ok(Some(PublishedTo {
        topic,
        alias: Some(name.clone()),
        is_from_another: false,
    }))
}

/// The topic of a message that a channel delivers to `name`: another member's publication, or one for a topic alias.
pub(crate) fn topic_of_arrival(
    catalog: &Catalog,
    name: &ObjectName,
    properties: &Properties,
) -> Result<Option<PublishedTo>, Failure> {
    let names = (&name.queue, name.queue_manager.as_ref());
    match topic_of_publication(catalog.qmgr(), names, properties) {
        Some(topic) => Ok(Some(PublishedTo {
            topic,
            alias: None,
            is_from_another: true,
        })),
        None => topic_of_alias(catalog, name),
    }
}

/// Whether a queue was made for a subscription, with which it ends.
pub(crate) fn is_managed(name: &QueueName) -> bool {
    [DURABLE_QUEUES, NON_DURABLE_QUEUES]
        .iter()
        .any(|names| name.as_str().starts_with(names.trim_end_matches('*')))
}

/// Whether a topic string is that of a temporary topic, which no wildcard matches.
#[must_use]
pub fn is_temporary_topic(topic: &str) -> bool {
    topic.contains(TEMPORARY_TOPIC_PREFIX)
}
