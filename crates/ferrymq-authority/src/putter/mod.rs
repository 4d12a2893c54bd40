//! The user with whose authority a message was put. The message keeps it, because it is checked wherever the message arrives: over a
//! channel, as a report or a copy, or by a retry. `UserIdentifier` cannot serve: it is cut and has no groups.

mod record;

use ferrymq_objects::{Authority, Entity, QueueManager, TopicTree};
use ferrymq_types::{AttributeValue, InternalProperty, MessageDescriptor, Properties, QueueName};

use crate::indirect_routes::IndirectRoutes;
use crate::links::Evaluation;
use crate::rights::{ObjectName, User, is_open_to_all, opened};
use crate::routes::{Addressed, topic_objects, topic_of_alias};
use record::{BYTES_MAX, Flag, Record, decode, encode, push_name};

const KEY: InternalProperty = InternalProperty::Putter;

/// A group that may put, publish or subscribe nowhere yet is kept only within this length.
const SPARE_BYTES_MAX: usize = 256;

const USER_IDENTIFIER_LENGTH: usize = 12;

/// The key of the stored form, in hexadecimal, among the attributes of an application's subscription.
const ATTRIBUTE: &str = "ferrymq.user";

/// A user as its messages record it. An invalid one may put nowhere.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Putter(Properties);

impl Putter {
    /// Records an application's user, or that of a channel. `all` are the queue managers whose records may judge its messages.
    #[must_use]
    pub fn new<'a>(all: impl IntoIterator<Item = &'a QueueManager> + Clone, user: &User) -> Self {
        let mut names = Vec::new();
        if !user.administrator {
            if !push_name(&mut names, &user.name, BYTES_MAX) {
                names.push(0);
            }
            // Only a list that must be cut is worth reading every record for.
            let lengths = user.groups.iter().map(|it| it.len().saturating_add(1));
            let all_fit = lengths.fold(names.len(), usize::saturating_add) <= SPARE_BYTES_MAX;
            let (granted, spare): (Vec<_>, Vec<_>) = user.groups.iter().partition(|name| {
                let group = Entity::Group((*name).clone());
                let records = all
                    .clone()
                    .into_iter()
                    .flat_map(|it| it.authorities.values());
                let own = records.filter_map(|it| it.get(&group));
                all_fit
                    || own.flatten().any(|it| {
                        matches!(
                            it,
                            Authority::Put | Authority::Publish | Authority::Subscribe
                        )
                    })
            });
            for (groups, length_max) in [(granted, BYTES_MAX), (spare, SPARE_BYTES_MAX)] {
                for group in groups {
                    push_name(&mut names, group, length_max);
                }
            }
        }
        let own = Record::new(&names).with(Flag::Administrator, user.administrator);
        Self::from_records(own, None)
    }

    /// The queue manager itself, which may put everywhere.
    #[must_use]
    pub fn queue_manager() -> Self {
        Self::from_records(Record::default().with(Flag::Administrator, true), None)
    }

    /// The reverse of [`Self::name`], without the groups.
    #[must_use]
    pub fn from_name(name: &str) -> Self {
        if name.is_empty() {
            Self::queue_manager()
        } else {
            Self::presumed(name)
        }
    }

    /// A user whose groups are unknown. It has the authorities of its own records, and those that every application has.
    #[must_use]
    pub fn presumed(name: &str) -> Self {
        Self::named(name, false)
    }

    fn named(name: &str, is_cut: bool) -> Self {
        let mut names = Vec::new();
        push_name(&mut names, name, BYTES_MAX);
        let own = Record::new(&names).with(Flag::Presumed, true);
        Self::from_records(own.with(Flag::CutName, is_cut), None)
    }

    /// The recorded putter. A message from an earlier release may have none.
    #[must_use]
    pub fn recorded(properties: &Properties) -> Option<Self> {
        properties.internal(KEY).map(|_| Self(properties.clone()))
    }

    /// The recorded putter, or else the [presumed](Self::presumed) one of `UserIdentifier`.
    #[must_use]
    pub fn of(descriptor: &MessageDescriptor) -> Self {
        Self::recorded(&descriptor.properties).unwrap_or_else(|| {
            let name = descriptor.user_identifier.trim_end();
            Self::named(name, name.len() >= USER_IDENTIFIER_LENGTH)
        })
    }

    fn from_records(own: Record<'_>, of_reports: Option<Record<'_>>) -> Self {
        Self::from_stored(encode(own, of_reports))
    }

    fn from_stored(stored: Vec<u8>) -> Self {
        let mut properties = Properties::NONE;
        properties.set_internal(KEY, stored.into());
        Self(properties)
    }

    /// Equal users have equal bytes.
    #[must_use]
    pub fn stored(&self) -> &[u8] {
        self.0.internal(KEY).map_or(&[], |it| it)
    }

    fn own(&self) -> Record<'_> {
        decode(self.stored()).unwrap_or_default().0
    }

    fn of_reports(&self) -> Record<'_> {
        let (own, second) = decode(self.stored()).unwrap_or_default();
        second.unwrap_or(own)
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

    /// Makes this user, who chose a new destination for a message, its putter. Its reports keep the authority that they have.
    pub fn record_as_chooser(&self, descriptor: &mut MessageDescriptor) {
        let has_header = descriptor.format == MessageDescriptor::FORMAT_DEAD_LETTER_HEADER;
        let (own, before) = (
            self.own().with(Flag::KeptHeader, has_header),
            Self::of(descriptor),
        );
        Self::from_records(own, Some(before.of_reports())).record_in(&mut descriptor.properties);
    }

    /// The user who chose where the reports go.
    #[must_use]
    pub fn for_reports(&self) -> Self {
        Self::from_records(self.of_reports(), None)
    }

    /// The earlier putter, if the message had its dead-letter header before this user chose its destination.
    #[must_use]
    pub fn header_author(&self) -> Option<Self> {
        self.own().has(Flag::KeptHeader).then(|| self.for_reports())
    }

    /// The user's name, which is empty for an administrator. `None` if it is unknown.
    #[must_use]
    pub fn name(&self) -> Option<String> {
        let user = self.own().user()?;
        (user.administrator || !user.name.is_empty()).then_some(user.name)
    }

    /// As an attribute of the subscription that this user owns.
    #[must_use]
    pub fn to_attribute(&self) -> (String, AttributeValue) {
        (
            ATTRIBUTE.to_owned(),
            AttributeValue::Text(hex::encode(self.stored())),
        )
    }

    /// Removes that attribute, and returns its user.
    pub fn take_from(attributes: &mut Vec<(String, AttributeValue)>) -> Option<Self> {
        let at = attributes.iter().position(|(key, _)| key == ATTRIBUTE)?;
        let (_, value) = attributes.remove(at);
        let stored = value.as_str().and_then(|it| hex::decode(it).ok());
        Some(Self::from_stored(stored.unwrap_or_default()))
    }

    /// Whether this may be the user of that name.
    #[must_use]
    pub fn may_be(&self, name: &str) -> bool {
        let own = self.own();
        own.user().is_some_and(|it| {
            name == it.name || own.has(Flag::CutName) && name.starts_with(&it.name)
        })
    }

    /// Whether the records let this user put a message there now: by that name, or by one of the `routes`.
    #[must_use]
    pub fn may_reach(
        &self,
        objects: &QueueManager,
        routes: &IndirectRoutes,
        name: Addressed<'_>,
    ) -> bool {
        let may =
            |objects: &QueueManager, names: &[ObjectName], authority, later: &[&QueueName]| {
                self.may(objects, (names, authority), later)
            };
        let is_open = may(
            objects,
            &opened(objects, name.0, name.1),
            Authority::Put,
            &[],
        ) || routes.is_open_there(objects, name, &may)
            || routes.any_open(name, &may);
        is_open
            && topic_of_alias(objects, name).is_none_or(|topic| {
                let tree = TopicTree::new(objects);
                self.may_use_topic(objects, &tree, topic.as_str(), Authority::Publish)
            })
    }

    /// Whether the records give this user an authority for a topic now.
    #[must_use]
    pub fn may_use_topic(
        &self,
        objects: &QueueManager,
        tree: &TopicTree,
        topic: &str,
        authority: Authority,
    ) -> bool {
        self.may(objects, (&topic_objects(tree, topic), authority), &[])
    }

    fn may(
        &self,
        objects: &QueueManager,
        (names, authority): (&[ObjectName], Authority),
        later: &[&QueueName],
    ) -> bool {
        let Some((own, user)) = decode(self.stored()).and_then(|(it, _)| Some((it, it.user()?)))
        else {
            return false;
        };
        let is_allowed = |user: &User| {
            let rights = |name| Evaluation::new(objects, user).rights(name, later);
            user.administrator || names.iter().any(|it| rights(it).contains(&authority))
        };
        !own.has(Flag::CutName) && is_allowed(&user)
            || own.has(Flag::Presumed)
                && is_open_to_all(
                    objects,
                    (names, authority),
                    |it| self.may_be(it),
                    is_allowed,
                )
    }
}
