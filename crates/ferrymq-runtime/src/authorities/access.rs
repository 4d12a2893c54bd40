//! The authorities that roles grant in messaging calls, in addition to authority records.

use std::collections::BTreeSet;

use ferrymq_authority::{ObjectName, Permission, Role};
use ferrymq_engine::FALLBACK_QUEUE;
use ferrymq_objects::{Authority, AuthorityObject, LocalQueue, Queue, QueueManager, redelivery_of};
use ferrymq_types::QueueName;

/// A user's roles, and whether the user has an application's authorities while `AUTHREC` is not enabled.
#[derive(Debug, Clone, Default)]
pub struct Access {
    pub(super) roles: BTreeSet<Role>,
    pub(super) needs_grants: bool,
}

impl Access {
    /// For a user whom a channel admitted. A role confines its holder: a read-only user cannot put just because no record exists.
    pub(crate) fn through_channel(roles: BTreeSet<Role>) -> Self {
        Self {
            needs_grants: !roles.is_empty(),
            roles,
        }
    }

    /// For a user who has only what roles and records grant.
    pub(crate) const fn granted_only(roles: BTreeSet<Role>) -> Self {
        Self {
            roles,
            needs_grants: true,
        }
    }

    pub(super) fn reads_dead_letters(&self) -> bool {
        let mut roles = self.roles.iter();
        roles.any(|role| role.allows(Permission::ReadDeadLetters))
    }

    pub(super) fn grants(
        &self,
        objects: &QueueManager,
        (kind, name): &ObjectName,
        authority: Authority,
    ) -> bool {
        let may = |permission| self.roles.iter().any(|role| role.allows(permission));
        match authority {
            Authority::Connect | Authority::Display | Authority::Inquire => {
                may(Permission::Display)
            }
            Authority::Browse if *kind == AuthorityObject::Queue => {
                may(Permission::ReadMessages)
                    || (may(Permission::ReadDeadLetters) && is_dead_letter_queue(objects, name))
            }
            _ => false,
        }
    }
}

/// Whether the definitions make `name` a dead-letter, backout, expiry or poison queue.
pub fn is_dead_letter_queue(objects: &QueueManager, name: &str) -> bool {
    let Ok(queue) = QueueName::new(name) else {
        return false;
    };
    let current = objects.current_name(&queue);
    let name = current.as_ref().unwrap_or(&queue).as_str();
    let is_marked = matches!(objects.queues.get(&queue), Some(Queue::Local(local)) if objects.usage_of(local).keeps_failed());
    let mut shared = objects
        .redelivery
        .values()
        .flat_map(|policy| [&policy.dead_letter_name, &policy.expiry_name]);
    let receives_from = |source: &LocalQueue| {
        let source_name = source.base.name.as_str();
        // An individual queue's name contains that of its source, which saves evaluating the policies for all other queues.
        let policy = name.contains(source_name).then(|| {
            redelivery_of(
                source_name,
                objects.usage_of(source),
                objects.redelivery.values(),
            )
        });
        source.backout_requeue_name.as_ref() == Some(&queue)
            || policy.flatten().is_some_and(|policy| {
                policy.dead_letter_queue.as_deref() == Some(name) || policy.expiry_queue == name
            })
    };
    is_marked
        || queue.is_poison_queue()
        || name == FALLBACK_QUEUE
        || shared.any(|named| matches!(named, Some(Some(named)) if *named == queue))
        || objects
            .queues
            .values()
            .any(|source| matches!(source, Queue::Local(source) if receives_from(source)))
}
