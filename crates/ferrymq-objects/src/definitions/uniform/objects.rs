//! The objects of a queue manager, whatever their class, and which of them a uniform cluster shares.

use ferrymq_types::AttributeValue;

use super::word;
use crate::attribute::Attributes;
use crate::command::{Action, is_own};
use crate::kind::{ObjectClass, ObjectKind};
use crate::last_change::DefinitionKey;
use crate::lookup::of_class;
use crate::object::Object;
use crate::queue_manager::{ObjectMap, QueueManager, changed_keys};
use crate::table::uniform::UNIFORM;

/// An object as the `DEFINE` that makes it.
#[derive(Debug, Clone)]
pub(super) struct Settings {
    pub(super) kind: ObjectKind,
    pub(super) name: String,
    attributes: Attributes,
}

impl Settings {
    fn of<T: Object>(object: &T) -> Self {
        Self {
            kind: object.kind_of(),
            name: object.identity().1.as_ref().to_owned(),
            attributes: object.settable().collect(),
        }
    }

    pub(super) fn find(owner: &QueueManager, class: ObjectClass, name: &str) -> Option<Self> {
        fn get<T: Object>(
            owner: &QueueManager,
            class: ObjectClass,
            name: &str,
        ) -> Option<Settings> {
            T::objects(owner)
                .get(&T::name(class, name).ok()?)
                .map(Settings::of)
        }
        of_class!(class, get(owner, class, name))
    }

    /// Every object, in an order in which they can be defined.
    pub(super) fn all(owner: &QueueManager) -> impl Iterator<Item = Self> {
        let policies = owner.redelivery_in_order().into_iter().map(Self::of);
        policies
            .chain(owner.dead_letter_rules.values().map(Self::of))
            .chain(owner.queues.values().map(Self::of))
            .chain(owner.processes.values().map(Self::of))
            .chain(owner.channels.values().map(Self::of))
            .chain(owner.kept.values().map(Self::of))
    }

    /// The object that has its name on another queue manager.
    pub(super) fn namesake(&self, owner: &QueueManager) -> Option<Self> {
        Self::find(owner, self.kind.class(), &self.name)
    }

    pub(super) fn key(&self) -> DefinitionKey {
        DefinitionKey::object(self.kind.class(), &self.name)
    }

    pub(super) fn is_own(&self) -> bool {
        is_own(self.kind, &self.attributes)
    }

    /// Whether it is part of a route to or from one particular partner.
    pub(super) fn is_route(&self) -> bool {
        let routes = [
            ObjectKind::SenderChannel,
            ObjectKind::ReceiverChannel,
            ObjectKind::ServerChannel,
            ObjectKind::RequesterChannel,
            ObjectKind::RemoteQueue,
        ];
        let usage = self
            .attributes
            .get("USAGE")
            .and_then(AttributeValue::as_str);
        !self.name.starts_with("SYSTEM.")
            && (routes.contains(&self.kind)
                || (self.kind == ObjectKind::LocalQueue && usage == Some("XMITQ")))
    }

    /// The first attribute in which they behave differently. Nodes on one machine have different ports.
    pub(super) fn difference<'a>(&'a self, other: &'a Self) -> Option<&'a str> {
        if self.kind != other.kind {
            return Some("its type");
        }
        let keywords = self.attributes.iter().chain(other.attributes.iter());
        keywords
            .map(|(keyword, _)| keyword)
            .filter(|keyword| !["DESCR", "PORT", UNIFORM].contains(keyword))
            .find(|keyword| self.attributes.get(keyword) != other.attributes.get(keyword))
    }

    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.attributes == other.attributes
    }

    /// Makes the same object on another queue manager.
    pub(super) fn definition(&self) -> Action {
        let mut attributes = self.attributes.clone();
        let has_attribute =
            self.kind.is_channel() || (self.kind.is_queue() && self.kind != ObjectKind::ModelQueue);
        // The default object there must not decide it.
        if has_attribute && attributes.get(UNIFORM).is_none() {
            attributes.put(UNIFORM, Some(word("YES")));
        }
        Action::Define {
            kind: self.kind,
            name: self.name.clone(),
            attributes,
            like: None,
            replace: true,
        }
    }
}

impl QueueManager {
    /// The definitions that are not what they were, some more than once. Costs what changed, not what there is.
    #[must_use]
    pub fn changed_since(&self, before: &Self) -> Vec<DefinitionKey> {
        fn objects<T: Object + PartialEq>(
            before: &ObjectMap<T::Name, T>,
            now: &ObjectMap<T::Name, T>,
        ) -> Vec<DefinitionKey> {
            let changed =
                changed_keys(before, now).filter_map(|name| now.get(name).or(before.get(name)));
            let key =
                |it: &T| DefinitionKey::object(it.kind_of().class(), it.identity().1.as_ref());
            changed.map(key).collect()
        }
        let mut keys = vec![DefinitionKey::QueueManager];
        keys.extend(objects(&before.queues, &self.queues));
        keys.extend(objects(&before.channels, &self.channels));
        keys.extend(objects(&before.processes, &self.processes));
        keys.extend(objects(&before.redelivery, &self.redelivery));
        keys.extend(objects(&before.dead_letter_rules, &self.dead_letter_rules));
        keys.extend(objects(&before.kept, &self.kept));
        let rules = changed_keys(&before.channel_rules, &self.channel_rules);
        keys.extend(rules.cloned().map(DefinitionKey::ChannelRules));
        let records = changed_keys(&before.authorities, &self.authorities);
        keys.extend(records.cloned().map(DefinitionKey::Authorities));
        keys.extend(changed_keys(&before.changes, &self.changes).cloned());
        keys
    }

    /// Whether it is a member of a uniform cluster that shares the object that `action` changes, as that object is now.
    #[must_use]
    pub fn shares_object_of(&self, action: &Action) -> bool {
        let Some(DefinitionKey::Object(class, name)) = action.key() else {
            return false;
        };
        self.attributes.uniform_cluster().is_some()
            && Settings::find(self, class, &name).is_some_and(|object| !object.is_own())
    }
}
