//! The user with whose authority a message was put. The message keeps it, because a retry, a report or another member resolves
//! a name later, when that may lead somewhere else. `UserIdentifier` cannot serve: it is cut and has no groups.

use ferrymq_objects::{Authority, AuthorityObject, Enabled, Entity, Queue, QueueManager};
use ferrymq_types::{
    AttributeValue, InternalProperty, MessageDescriptor, MessageType, Properties, QueueManagerName,
    QueueName,
};

use crate::rights::{User, check, entity_rights, opened};
use crate::routes::{Addressed, is_checked_there};

const KEY: InternalProperty = InternalProperty::Putter;

/// The stored form is one byte of flags, then the user's name and its groups, each after its length in one byte.
const BYTES_MAX: usize = 4096;

/// A group that may put nowhere yet is kept only within this length.
const SPARE_BYTES_MAX: usize = 256;

const ADMINISTRATOR: u8 = 1;
const RELIES_ON_RECEIVERS: u8 = 2;
const WROTE_HEADER: u8 = 4;
const USED_REPLY_ALIAS: u8 = 8;
const RETURNING: u8 = 16;

/// Begins a pair instead: the length of a subscriber's form in two bytes, that form, and the publisher's.
const PAIR: u8 = 0x80;

/// The key of that form, in hexadecimal, among the attributes of an application's subscription.
const ATTRIBUTE: &str = "ferrymq.user";

/// A user as its messages record it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Putter(Properties);

impl Putter {
    /// Records an application's user, or that of a partner's channel.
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
            if !push_name(&mut stored, &user.name, BYTES_MAX) {
                stored.push(0);
            }
            let (granted, spare): (Vec<_>, Vec<_>) = user.groups.iter().partition(|name| {
                let group = Entity::Group((*name).clone());
                let mut own = objects.authorities.values().filter_map(|it| it.get(&group));
                own.any(|allowed| allowed.contains(&Authority::Put))
            });
            for (groups, length_max) in [(granted, BYTES_MAX), (spare, SPARE_BYTES_MAX)] {
                for group in groups {
                    push_name(&mut stored, group, length_max);
                }
            }
        }
        Self::from_stored(stored)
    }

    /// The putter of a message. One that was imported, or put before command version 13 or without authority records, has none.
    #[must_use]
    pub fn of(properties: &Properties) -> Option<Self> {
        properties.internal(KEY).map(|_| Self(properties.clone()))
    }

    /// Makes this the putter of a message that it has just put.
    pub fn record_put(&self, objects: &QueueManager, descriptor: &mut MessageDescriptor) {
        let mut flags = 0;
        if descriptor.format == MessageDescriptor::FORMAT_DEAD_LETTER_HEADER {
            flags |= WROTE_HEADER;
        }
        if descriptor.report.wants_any()
            && descriptor.reply_to_queue_manager.is_empty()
            && let Ok(name) = QueueName::new(&descriptor.reply_to_queue)
            && let Some(Queue::Remote(alias)) = objects.queue(&name)
            && alias.remote_name.is_some()
        {
            flags |= USED_REPLY_ALIAS;
        }
        if flags == 0 {
            self.record_in(&mut descriptor.properties);
        } else {
            self.with(flags).record_in(&mut descriptor.properties);
        }
    }

    /// The same user for a report to the queue manager where its message was put.
    #[must_use]
    pub fn returning(&self) -> Self {
        self.with(RETURNING)
    }

    fn with(&self, flags: u8) -> Self {
        let mut stored = self.stored().to_vec();
        if let Some(own) = stored.first_mut() {
            *own |= flags;
        }
        Self::from_stored(stored)
    }

    /// Whether the message came with a dead-letter header. Its time and reason are then the putter's claim.
    #[must_use]
    pub fn wrote_header(&self) -> bool {
        self.has(WROTE_HEADER)
    }

    /// Whether a reply-to alias chose where the reports go. Authority for it covers its target.
    #[must_use]
    pub fn used_reply_alias(&self) -> bool {
        self.has(USED_REPLY_ALIAS)
    }

    /// Whether it was made by [`Self::relying_on_receivers`].
    #[must_use]
    pub fn relies_on_receivers(&self) -> bool {
        self.has(RELIES_ON_RECEIVERS)
    }

    fn has(&self, flag: u8) -> bool {
        self.stored().first().is_some_and(|flags| flags & flag != 0)
    }

    fn stored(&self) -> &[u8] {
        self.parts().0
    }

    /// Its own form, and the publisher's if it is a pair.
    fn parts(&self) -> (&[u8], Option<&[u8]>) {
        match self.0.internal(KEY).map_or(&[][..], |it| it) {
            [PAIR, high, low, both @ ..] => {
                let length = u16::from_be_bytes([*high, *low]);
                let parts = both.split_at_checked(length.into());
                parts.map_or((&[], None), |(own, publisher)| (own, Some(publisher)))
            }
            own => (own, None),
        }
    }

    /// Makes this user, who chose the destination of a publication's copy, its putter. Its reports keep the publisher's authority.
    pub fn record_as_subscriber(&self, properties: &mut Properties) {
        let publisher = Self::of(properties).and_then(Self::for_reports);
        let publisher = publisher.as_ref().map_or(&[][..], Self::stored);
        let length = u16::try_from(self.stored().len()).unwrap_or(u16::MAX);
        let pair = [&[PAIR], &length.to_be_bytes()[..], self.stored(), publisher].concat();
        Self::from_stored(pair).record_in(properties);
    }

    /// The user who chose where the reports go. `None` for the copy of a publication that had no putter.
    #[must_use]
    pub fn for_reports(self) -> Option<Self> {
        match self.parts().1 {
            Some([]) => None,
            Some(publisher) => Some(Self::from_stored(publisher.to_vec())),
            None => Some(self),
        }
    }

    fn from_stored(stored: Vec<u8>) -> Self {
        let mut properties = Properties::NONE;
        properties.set_internal(KEY, stored.into());
        Self(properties)
    }

    /// As an attribute of the subscription whose destination this user chose.
    #[must_use]
    pub fn to_attribute(&self) -> (String, AttributeValue) {
        (
            ATTRIBUTE.to_owned(),
            AttributeValue::Text(hex::encode(self.stored())),
        )
    }

    /// Removes that attribute, and returns its user. An invalid one may put nowhere.
    pub fn take_from(attributes: &mut Vec<(String, AttributeValue)>) -> Option<Self> {
        let at = attributes.iter().position(|(key, _)| key == ATTRIBUTE)?;
        let (_, value) = attributes.remove(at);
        let stored = value.as_str().and_then(|it| hex::decode(it).ok());
        Some(Self::from_stored(stored.unwrap_or_default()))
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

    /// As [`Self::may_reach`]. A channel's user stands for any application of its sender, so its reports go to a queue manager
    /// that is closed to a group only if the message came from there.
    #[must_use]
    pub fn may_deliver(
        &self,
        objects: &QueueManager,
        descriptor: &MessageDescriptor,
        name: Addressed<'_>,
    ) -> bool {
        let (queue, queue_manager) = name;
        let is_closed = descriptor.message_type == MessageType::REPORT
            && self.relies_on_receivers()
            && !self.has(RETURNING)
            && queue_manager.is_some_and(|it| {
                is_checked_there(objects, queue, it) && is_closed_to_a_group(objects, it)
            });
        !is_closed && self.may_reach(objects, name)
    }

    /// Whether the records let this user put a message there now: by that name, or through an alias or a remote queue.
    #[must_use]
    pub fn may_reach(&self, objects: &QueueManager, (queue, queue_manager): Addressed<'_>) -> bool {
        let Some((flags, user)) = read(self.stored()) else {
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

/// Whether a group that has records for queue managers may not put to this one.
fn is_closed_to_a_group(objects: &QueueManager, name: &QueueManagerName) -> bool {
    let kind = AuthorityObject::RemoteQueueManager;
    let records = objects
        .authorities
        .iter()
        .filter(|(profile, _)| profile.object() == kind);
    let mut entities = records.flat_map(|(_, records)| records.keys());
    entities.any(|entity| {
        let (_, allowed) = entity_rights(objects, entity, kind, name.as_str());
        matches!(entity, Entity::Group(_)) && !allowed.contains(&Authority::Put)
    })
}

/// Returns whether there was room for the name.
fn push_name(stored: &mut Vec<u8>, name: &str, length_max: usize) -> bool {
    let fits = stored.len().saturating_add(name.len()) < length_max;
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
