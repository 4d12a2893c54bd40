//! The user with whose authority a message was put. The message keeps it, because a retry, a report or another member resolves
//! a name later, when that may lead somewhere else. `UserIdentifier` cannot serve: it is cut and has no groups.

use ferrymq_objects::{Authority, AuthorityObject, Enabled, Entity, Queue, QueueManager};
use ferrymq_types::{InternalProperty, Properties};

use crate::rights::{User, check, opened};
use crate::routes::{Addressed, is_checked_there};

const KEY: InternalProperty = InternalProperty::Putter;

/// The stored form is one byte of flags, then the user's name and its groups, each after its length in one byte.
const BYTES_MAX: usize = 256;

const ADMINISTRATOR: u8 = 1;
const RELIES_ON_RECEIVERS: u8 = 2;

/// A user as its messages record it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Putter(Properties);

impl Putter {
    /// Records an application's user, or that of a partner's channel. If its groups do not all fit, those that have records come first.
    #[must_use]
    pub fn new(objects: &QueueManager, user: &User) -> Self {
        Self::with_flags(objects, user, 0)
    }

    /// Records the user of a channel that needs no authority for reports to other queue managers, whose receivers check them.
    #[must_use]
    pub fn relying_on_receivers(objects: &QueueManager, user: &User) -> Self {
        Self::with_flags(objects, user, RELIES_ON_RECEIVERS)
    }

    fn with_flags(objects: &QueueManager, user: &User, flags: u8) -> Self {
        let mut stored = vec![flags];
        if user.administrator {
            stored = vec![ADMINISTRATOR];
        } else {
            if !push_name(&mut stored, &user.name) {
                stored.push(0);
            }
            let mut groups = Vec::from_iter(&user.groups);
            groups.sort_by_cached_key(|name| {
                let group = Entity::Group((*name).clone());
                !(objects.authorities.values()).any(|records| records.contains_key(&group))
            });
            for group in groups {
                push_name(&mut stored, group);
            }
        }
        let mut properties = Properties::NONE;
        properties.set_internal(KEY, stored.into());
        Self(properties)
    }

    /// The putter of a message. One that was imported, or put before command version 13 or without authority records, has none.
    #[must_use]
    pub fn of(properties: &Properties) -> Option<Self> {
        properties.internal(KEY).map(|_| Self(properties.clone()))
    }

    /// Makes this the putter of a message.
    pub fn record_in(&self, properties: &mut Properties) {
        if properties.is_empty() && self.0.length() == 0 {
            // Shared, so that most puts allocate nothing.
            properties.clone_from(&self.0);
        } else if let Some(stored) = self.0.internal(KEY) {
            properties.set_internal(KEY, stored.clone());
        }
    }

    /// Whether the records let this user put a message there now: by that name, or through an alias or a remote queue.
    #[must_use]
    pub fn may_reach(&self, objects: &QueueManager, (queue, queue_manager): Addressed<'_>) -> bool {
        let Some((flags, user)) = self.0.internal(KEY).and_then(|it| read(it)) else {
            return false;
        };
        if flags & RELIES_ON_RECEIVERS != 0
            && queue_manager.is_some_and(|it| is_checked_there(objects, queue, it))
        {
            return true;
        }
        let may_put = |names: &[_]| check(objects, &user, names, &[Authority::Put].into()).is_ok();
        let names = opened(objects, queue, queue_manager);
        let is_own = names == [(AuthorityObject::Queue, queue.to_string())];
        let named = queue_manager.unwrap_or(&objects.attributes.name);
        let leads_there = |other: &&Queue| match other {
            Queue::Alias(alias) => {
                is_own
                    && alias.target.as_ref() == Some(queue)
                    && objects.topic_alias(&alias.base.name).is_none()
            }
            Queue::Remote(remote) => {
                remote.remote_name.as_ref() == Some(queue)
                    && remote.remote_queue_manager.as_ref() == Some(named)
            }
            Queue::Local(_) | Queue::Model(_) => false,
        };
        let mut others = objects.queues.values().filter(leads_there).map(Queue::base);
        may_put(&names)
            || others.any(|it| it.put == Enabled::Yes && may_put(&opened(objects, &it.name, None)))
    }
}

/// Returns whether there was room for the name.
fn push_name(stored: &mut Vec<u8>, name: &str) -> bool {
    let fits = stored.len().saturating_add(name.len()) < BYTES_MAX;
    let Some(length) = u8::try_from(name.len()).ok().filter(|_| fits) else {
        return false;
    };
    stored.push(length);
    stored.extend(name.as_bytes());
    true
}

fn read(stored: &[u8]) -> Option<(u8, User)> {
    let (&flags, mut rest) = stored.split_first()?;
    let mut names = Vec::new();
    while let Some((&length, after)) = rest.split_first() {
        let (name, after) = after.split_at_checked(length.into())?;
        names.push(str::from_utf8(name).ok()?.to_owned());
        rest = after;
    }
    let mut names = names.into_iter();
    let user = User {
        name: names.next().unwrap_or_default(),
        groups: names.collect(),
        administrator: flags & ADMINISTRATOR != 0,
    };
    Some((flags, user))
}
