//! Which queue manager a name leads to, according to the definitions and the partners that channels have met.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ferrymq_objects::{Channel, Definitions, Queue, QueueManager, Target};
use ferrymq_types::{CHANNEL_HOPS_MAX, ChannelName, QueueManagerId, QueueManagerName, QueueName};

/// Partners choose the names, so the cache is emptied at this size.
const CACHED_MAX: usize = 256;

pub(super) type PartnerMap = BTreeMap<ChannelName, Vec<KnownPartner>>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct KnownPartner {
    pub(super) name: QueueManagerName,
    pub(super) id: QueueManagerId,
    /// It has connected since this queue manager started and its sender was last reset. Otherwise a current namesake on the same
    /// channel counts as its successor.
    pub(super) is_current: bool,
}

/// Where a name leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Meaning {
    One(QueueManagerId),
    /// Several partners have the name, and the route does not show which it reaches.
    Several,
    /// A queue manager alias replaces the name: the operator has chosen its target.
    Replaced,
    Unknown,
}

/// The names as one queue manager resolves them.
pub(super) struct Directory {
    me: QueueManagerName,
    definitions: Arc<Definitions>,
    partners: PartnerMap,
    cache: BTreeMap<QueueManagerName, Meaning>,
}

impl Directory {
    pub(super) fn new(
        me: QueueManagerName,
        definitions: Arc<Definitions>,
        mut partners: PartnerMap,
    ) -> Self {
        let objects = definitions.queue_managers.get(&me);
        partners.retain(|channel, _| objects.is_some_and(|it| it.channels.contains_key(channel)));
        for met in partners.values_mut() {
            let current = met.iter().filter(|it| it.is_current);
            let current: BTreeSet<_> = current.map(|it| it.name.clone()).collect();
            met.retain(|it| it.is_current || !current.contains(&it.name));
        }
        Self {
            me,
            definitions,
            partners,
            cache: BTreeMap::new(),
        }
    }

    pub(super) const fn queue_manager(&self) -> &QueueManagerName {
        &self.me
    }

    pub(super) fn is_based_on(&self, definitions: &Definitions) -> bool {
        self.definitions.applied_index == definitions.applied_index
    }

    /// The id of this cluster's queue manager of that name.
    pub(super) fn member(&self, name: &QueueManagerName) -> Option<QueueManagerId> {
        Some(self.definitions.queue_managers.get(name)?.attributes.id)
    }

    pub(super) fn meaning(&mut self, name: &QueueManagerName) -> Meaning {
        if let Some(meaning) = self.cache.get(name) {
            return *meaning;
        }
        if self.cache.len() >= CACHED_MAX {
            self.cache.clear();
        }
        let meaning = self.follow_route(name).unwrap_or_else(|| {
            self.member(name)
                .map_or_else(|| self.among_outsiders(name), Meaning::One)
        });
        self.cache.insert(name.clone(), meaning);
        meaning
    }

    /// The id that a sender states for a name. For an ambiguous name it is the sender's own, which matches none of the namesakes.
    pub(super) fn id_to_state(&mut self, name: &QueueManagerName) -> Option<QueueManagerId> {
        match self.meaning(name) {
            Meaning::One(id) => Some(id),
            Meaning::Several => self.member(&self.me),
            Meaning::Unknown if self.has_queue(name) => None,
            Meaning::Unknown | Meaning::Replaced => self.member(name),
        }
    }

    /// The plain form of a qualified name, if that leads to the same queue manager and no definition routes the qualified one.
    pub(super) fn plain_name(&mut self, qualified: &QueueManagerName) -> Option<QueueManagerName> {
        let members = self.definitions.queue_managers.iter();
        let partners = self.partners.values().flatten();
        let (name, id) = members
            .map(|(name, it)| (name.clone(), it.attributes.id))
            .chain(partners.map(|it| (it.name.clone(), it.id)))
            .find(|(name, id)| name.qualified(*id) == *qualified)?;
        (!self.has_queue(qualified) && self.meaning(&name) == Meaning::One(id)).then_some(name)
    }

    /// Whether a queue here has this name, as a transmission queue or a queue manager alias does.
    pub(super) fn has_queue(&self, name: &QueueManagerName) -> bool {
        let objects = self.definitions.queue_managers.get(&self.me);
        objects.is_some_and(|it| it.queues.contains_key(&name.as_queue_name()))
    }

    /// The transmission queue of a sender that has reached this partner.
    pub(super) fn transmission_queue_to(&self, partner: QueueManagerId) -> Option<&QueueName> {
        let channels = &self.definitions.queue_managers.get(&self.me)?.channels;
        let mut met = self
            .partners
            .iter()
            .filter(|(_, met)| met.iter().any(|it| it.id == partner));
        met.find_map(|(name, _)| Some(&channels.get(name)?.sending()?.transmission_queue))
    }

    /// Follows the route until it leaves this cluster or meets an alias; `None` if it ends within the cluster.
    fn follow_route(&self, name: &QueueManagerName) -> Option<Meaning> {
        let (mut at, queue) = (&self.me, name.as_queue_name());
        for _ in 0..CHANNEL_HOPS_MAX {
            if at == name {
                break;
            }
            let objects = self.definitions.known_by(at)?;
            if let Some(Queue::Remote(alias)) = objects.queues.get(&queue)
                && alias.remote_name.is_none()
                && alias.remote_queue_manager.as_ref() != Some(name)
            {
                return Some(Meaning::Replaced);
            }
            let Target::Remote {
                transmission_queue, ..
            } = objects.resolve_for_output(&queue, Some(name)).ok()?.target
            else {
                break;
            };
            let met = |channel: &ChannelName| {
                self.partners
                    .get(channel)
                    .and_then(|met| met.first())
                    .filter(|_| *at == self.me)
            };
            let senders = objects.channels.values().filter_map(Channel::sending);
            let channel = senders
                .filter(|it| it.transmission_queue == transmission_queue.base.name)
                .map(|it| &it.base.name)
                .max_by_key(|channel| met(channel).is_some())?;
            let next = match met(channel) {
                Some(it) if it.name == *name => return Some(Meaning::One(it.id)),
                Some(it) => (self.member(&it.name) == Some(it.id)).then_some(&it.name),
                None => self.member_receiving(channel, name),
            };
            match next {
                Some(member) => at = member,
                None => return Some(self.among_outsiders(name)),
            }
        }
        None
    }

    /// The member that a sender can reach because it has a receiver of that name.
    fn member_receiving(
        &self,
        channel: &ChannelName,
        preferred: &QueueManagerName,
    ) -> Option<&QueueManagerName> {
        let receives = |it: &QueueManager| {
            it.channels
                .get(channel)
                .and_then(Channel::receiving)
                .is_some()
        };
        let members = self.definitions.queue_managers.iter();
        members
            .filter(|(_, it)| receives(it))
            .map(|(name, _)| name)
            .max_by_key(|name| *name == preferred)
    }

    fn among_outsiders(&self, name: &QueueManagerName) -> Meaning {
        let partners = self.partners.values().flatten();
        let named = partners.filter(|it| it.name == *name && self.member(name) != Some(it.id));
        let mut ids: BTreeSet<_> = named.map(|it| it.id).collect();
        match ids.pop_first() {
            None => Meaning::Unknown,
            Some(id) if ids.is_empty() => Meaning::One(id),
            Some(_) => Meaning::Several,
        }
    }
}
