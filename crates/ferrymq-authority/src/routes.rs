//! The authority that a message needs on routes other than an application's own open.

use ferrymq_objects::{
    Authority, AuthorityObject, DeadLetterMode, ExpiryAction, KeptObject, QUEUE_MANAGER_PROFILE,
    Queue, QueueManager, RedeliveryPolicy, TopicTree,
};
use ferrymq_types::{QueueManagerName, QueueName};

use crate::rights::{ObjectName, opened};

/// A queue as a message names it.
pub type Addressed<'a> = (&'a QueueName, Option<&'a QueueManagerName>);

/// One check of a message that a channel receives.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Need {
    /// Whether it is asked of the user that the message names, and not of the channel's.
    pub of_message_user: bool,
    /// Any one of these objects decides.
    pub objects: Vec<ObjectName>,
    /// All of these are needed.
    pub authorities: &'static [Authority],
}

/// What a channel needs to put a message on `destination`. `further` are the queues to which the message can lead later: for its
/// reports, or by a retry. `by_context` is `PUTAUT(CTX)`.
#[must_use]
pub fn needs_of_receiver(
    objects: &QueueManager,
    destination: Addressed<'_>,
    further: &[Addressed<'_>],
    by_context: bool,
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
    if by_context {
        needs.push(need(false, own(), &[Authority::AlternateUser]));
        let all = core::iter::once(&destination).chain(further);
        needs.extend(all.map(|name| need(true, queue(name), &[Authority::Put])));
    }
    if let Some(topics) = topics_of_alias(objects, destination) {
        needs.extend(by_context.then(|| need(true, topics.clone(), &[Authority::Publish])));
        needs.push(need(false, topics, &[Authority::Publish]));
    }
    needs
}

/// The topic objects whose records decide a put to a local topic alias.
fn topics_of_alias(
    objects: &QueueManager,
    (queue, queue_manager): Addressed<'_>,
) -> Option<Vec<ObjectName>> {
    let is_local = queue_manager.is_none_or(|name| *name == objects.attributes.name);
    let alias = objects.topic_alias(queue).filter(|_| is_local)?;
    let topic = objects
        .resolve_topic(alias.target.as_ref()?.as_str(), "")
        .ok()?;
    let tree = TopicTree::new(objects);
    let names = tree.objects_above(topic.as_str());
    Some(
        names
            .map(|name| (AuthorityObject::Topic, name.to_owned()))
            .collect(),
    )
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
    let by_queue = |queue: &Queue| match queue {
        Queue::Local(local) => is(&local.backout_requeue_name) || is(&local.initiation_queue),
        Queue::Model(model) => {
            is(&model.template.backout_requeue_name) || is(&model.template.initiation_queue)
        }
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
