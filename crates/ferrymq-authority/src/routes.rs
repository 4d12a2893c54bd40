//! The authority that a message needs on routes other than an application's own open.

use ferrymq_objects::{
    Authority, AuthorityObject, DeadLetterMode, ExpiryAction, KeptObject, QUEUE_MANAGER_PROFILE,
    Queue, QueueManager, RedeliveryPolicy, TopicTree,
};
use ferrymq_types::{Properties, PropertyValue, QueueManagerName, QueueName, TopicString};

use crate::crossings::crossings;
use crate::rights::{ObjectName, opened};

pub use ferrymq_objects::PUBLICATIONS;

/// The property with a publication's topic: IBM MQ's `MQTopicString`.
pub const TOPIC_PROPERTY: &str = "mqps.Top";

/// A queue as a message names it.
pub type Addressed<'a> = (&'a QueueName, Option<&'a QueueManagerName>);

/// One check of a message that a channel receives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Need {
    /// Whether it is asked of the user that the message names, and not of the channel's.
    pub of_message_user: bool,
    /// Any one of these objects decides.
    pub objects: Vec<ObjectName>,
    /// All of these are needed.
    pub authorities: &'static [Authority],
}

/// What a channel needs to put a message on `destination`. `further` are the queues to which the message can lead later: for its
/// reports, or by a retry. `by_context` is `PUTAUT(CTX)`. The last argument is [`topic_objects`] over the caller's tree.
#[must_use]
pub fn needs_of_receiver(
    objects: &QueueManager,
    destination: Addressed<'_>,
    further: &[Addressed<'_>],
    properties: &Properties,
    by_context: bool,
    topic_objects: impl Fn(&str) -> Vec<ObjectName>,
) -> Vec<Need> {
    let need = |of_message_user, objects, authorities| Need {
        of_message_user,
        objects,
        authorities,
    };
    let queue = |(queue, queue_manager): &Addressed<'_>| opened(objects, queue, *queue_manager);
    let own = || {
        vec![(
            AuthorityObject::QueueManager,
            QUEUE_MANAGER_PROFILE.to_owned(),
        )]
    };
    // Messages keep the context that they come with.
    let mut needs = vec![
        need(
            false,
            queue(&destination),
            &[Authority::Put, Authority::SetAll],
        ),
        need(false, own(), &[Authority::SetAll]),
    ];
    needs.extend(
        further
            .iter()
            .map(|name| need(false, queue(name), &[Authority::Put])),
    );
    let all = core::iter::once(&destination).chain(further);
    if by_context {
        needs.push(need(false, own(), &[Authority::AlternateUser]));
        needs.extend(
            all.clone()
                .map(|name| need(true, queue(name), &[Authority::Put])),
        );
    }
    for name in all
        .clone()
        .filter(|(queue, _)| queue.as_str() == PUBLICATIONS)
    {
        // Also on the way to another queue manager, which would take the message for a publication of this one.
        needs.push(need(false, queue(&(name.0, None)), &[Authority::Put]));
    }
    let published = topic_of_publication(objects, destination, properties);
    for topic in all
        .filter_map(|name| topic_of_alias(objects, *name))
        .chain(published)
    {
        let topics = topic_objects(topic.as_str());
        needs.extend(by_context.then(|| need(true, topics.clone(), &[Authority::Publish])));
        needs.push(need(false, topics, &[Authority::Publish]));
    }
    needs
}

/// Whether a put to `queue` at `queue_manager` leaves over a channel whose receiver can check it.
/// Local aliases, the members of a uniform cluster and cluster publications rely on the check here.
#[must_use]
pub fn is_checked_there(
    objects: &QueueManager,
    queue: &QueueName,
    queue_manager: &QueueManagerName,
) -> bool {
    queue.as_str() != PUBLICATIONS
        && !objects.answers_to(queue_manager)
        && matches!(
            opened(objects, queue, Some(queue_manager)).first(),
            Some((AuthorityObject::RemoteQueueManager, _))
        )
}

/// The objects whose records decide about a topic string, any one of them: that of the topic and those above it.
///
/// Source: IBM MQ, "Publish/subscribe security".
#[must_use]
pub fn topic_objects(tree: &TopicTree, topic: &str) -> Vec<ObjectName> {
    let above = tree.objects_above(topic);
    above
        .map(|name| (AuthorityObject::Topic, name.to_owned()))
        .collect()
}

fn local<'a>(
    objects: &QueueManager,
    (queue, queue_manager): Addressed<'a>,
) -> Option<&'a QueueName> {
    queue_manager
        .is_none_or(|name| *name == objects.attributes.name)
        .then_some(queue)
}

/// The topic on which a put to this name publishes, if it is a local topic alias, or leads to a shared one on another member of
/// the uniform cluster.
#[must_use]
pub fn topic_of_alias(objects: &QueueManager, name: Addressed<'_>) -> Option<TopicString> {
    let (queue, queue_manager) = name;
    let on_member = || {
        crossings(objects, name).into_iter().find_map(|it| {
            let alias = objects.topic_alias(&it.queue)?;
            (alias.base.is_shared() && it.queue_manager == it.member).then_some(alias)
        })
    };
    let target = objects
        .topic_alias(queue)
        .filter(|_| queue_manager.is_none_or(|name| objects.answers_to(name)))
        .or_else(on_member)?
        .target
        .as_ref()?;
    objects.resolve_topic(target.as_str(), "").ok()
}

/// The topic of a message, if it is another cluster member's publication for this queue manager.
#[must_use]
pub fn topic_of_publication(
    objects: &QueueManager,
    name: Addressed<'_>,
    properties: &Properties,
) -> Option<TopicString> {
    local(objects, name).filter(|queue| queue.as_str() == PUBLICATIONS)?;
    match properties.get(TOPIC_PROPERTY) {
        Some(PropertyValue::String(topic)) => TopicString::new(topic).ok(),
        _ => None,
    }
}

/// Whether the queue manager may create or use a queue of this name by itself, so that no application may create it.
#[must_use]
pub fn is_own_queue_name(objects: &QueueManager, name: &QueueName) -> bool {
    let policies = || objects.redelivery.values();
    let is_named = |given: &Option<Option<QueueName>>| {
        given
            .as_ref()
            .is_some_and(|given| given.as_ref() == Some(name))
    };
    // Prefix and suffix can be inherited from different policies, and the source queue need not exist yet.
    let has_affixes = |default: &str, prefix: Affix, suffix: Affix| {
        let mut prefixes = policies()
            .filter_map(prefix)
            .map(String::as_str)
            .chain([default]);
        prefixes.any(|start| {
            let mut suffixes = policies()
                .filter_map(suffix)
                .map(String::as_str)
                .chain([""]);
            suffixes.any(|end| {
                !(start.is_empty() && end.is_empty())
                    && name
                        .as_str()
                        .strip_prefix(start)
                        .is_some_and(|rest| rest.ends_with(end))
            })
        })
    };
    name.as_str().starts_with("SYSTEM.")
        || objects.attributes.dead_letter_queue_name.as_ref() == Some(name)
        || policies()
            .any(|policy| is_named(&policy.dead_letter_name) || is_named(&policy.expiry_name))
        || (policies().any(|policy| policy.dead_letter_mode == Some(DeadLetterMode::Individual))
            && has_affixes(
                "DLQ.",
                |p| p.dead_letter_prefix.as_ref(),
                |p| p.dead_letter_suffix.as_ref(),
            ))
        || (policies().any(|policy| policy.expiry_action == Some(ExpiryAction::ExpiryQueue))
            && has_affixes(
                "EXP.",
                |p| p.expiry_prefix.as_ref(),
                |p| p.expiry_suffix.as_ref(),
            ))
}

type Affix = fn(&RedeliveryPolicy) -> Option<&String>;

/// Whether the definitions lead messages to this name, so that whoever creates a queue of this name receives other users' messages.
#[must_use]
pub fn is_named_as_target(objects: &QueueManager, name: &QueueName) -> bool {
    let is = |target: &Option<QueueName>| target.as_ref() == Some(name);
    let by_local = |it: &ferrymq_objects::LocalQueue| {
        is(&it.backout_requeue_name) || is(&it.initiation_queue) || is(&it.stream_queue())
    };
    let by_queue = |queue: &Queue| match queue {
        Queue::Local(local) => by_local(local),
        Queue::Model(model) => by_local(&model.template),
        Queue::Alias(alias) => is(&alias.target),
        Queue::Remote(remote) => {
            is(&remote.remote_name)
                && remote.remote_queue_manager.as_ref() == Some(&objects.attributes.name)
        }
    };
    let by_subscription = |subscription: &KeptObject| {
        let destination = subscription
            .terms(objects)
            .ok()
            .and_then(|terms| terms.destination);
        destination.is_some_and(|(queue, _)| queue == *name)
    };
    objects.clusters.queues.contains_key(name)
        || objects.queues.values().any(by_queue)
        || objects
            .dead_letter_rules
            .values()
            .any(|rule| is(&rule.forward_queue))
        || KeptObject::subscriptions(objects).any(by_subscription)
}
