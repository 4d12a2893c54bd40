//! The tree of topics: what the TOPIC objects say of a topic string, attribute by attribute from the nearest object on the way to the
//! root that says one.
//!
//! Source: IBM MQ, "Administrative topic objects", "Topic trees", "DEFINE TOPIC".

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use ferrymq_types::{
    AttributeValue, Persistence, Priority, QueueName, TopicString, TopicStringError,
    topic_and_above,
};

use crate::channel::UseDlq;
use crate::kept::topic::keys;
use crate::kept::{KeptName, KeptObject};
use crate::kind::KeptKind;
use crate::queue::{AliasQueue, DefaultInputUse, DefinitionType, ModelQueue, Queue, TargetType};
use crate::queue_manager::QueueManager;
use crate::table::codec::Enabled;
use crate::table::{Key, Tabled, Words, words};

/// The object that ends the inheritance. What it does not say is built in.
pub const BASE_TOPIC: &str = "SYSTEM.BASE.TOPIC";

/// What the queues of durable subscriptions are made from, unless a topic says otherwise.
pub const DURABLE_MODEL_QUEUE: &str = "SYSTEM.DURABLE.MODEL.QUEUE";

/// The same for subscriptions that end with their connection.
pub const NON_DURABLE_MODEL_QUEUE: &str = "SYSTEM.NDURABLE.MODEL.QUEUE";

/// Which subscribers must get a publication for it to be made. `PMSGDLV`, `NPMSGDLV`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PublicationDelivery {
    /// `ALL`.
    All,
    /// `ALLDUR`: those with durable subscriptions.
    AllDurable,
    /// `ALLAVAIL`: whoever can.
    AllAvailable,
}

words!(PublicationDelivery: "ALL" = All, "ALLDUR" = AllDurable, "ALLAVAIL" = AllAvailable);

/// What holds at a place of the tree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicAttributes {
    /// `PUB`.
    pub publish: Enabled,
    /// `SUB`.
    pub subscribe: Enabled,
    /// `DURSUB`: whether subscriptions may be durable.
    pub durable_subscriptions: bool,
    /// `DEFPRTY`.
    pub default_priority: Priority,
    /// `DEFPSIST`.
    pub default_persistence: Persistence,
    /// `PMSGDLV`.
    pub persistent_delivery: PublicationDelivery,
    /// `NPMSGDLV`.
    pub non_persistent_delivery: PublicationDelivery,
    /// `USEDLQ`: whether the dead-letter queue takes what a subscriber's queue does not.
    pub use_dead_letter_queue: UseDlq,
    /// `MDURMDL`.
    pub durable_model: QueueName,
    /// `MNDURMDL`.
    pub non_durable_model: QueueName,
    /// `CAPEXPRY`.
    pub cap_expiry: Option<Duration>,
    /// `PUBSCOPE`: whether other queue managers of the topic's clusters hear of publications.
    pub publishes_elsewhere: bool,
    /// `SUBSCOPE`: whether subscriptions get what was published at other queue managers.
    pub subscribes_elsewhere: bool,
}

impl TopicAttributes {
    /// The values of attributes that the base topic leaves open.
    fn built_in() -> Self {
        let model = |name| QueueName::new(name).expect("a constant that is a name");
        Self {
            publish: Enabled::Yes,
            subscribe: Enabled::Yes,
            durable_subscriptions: true,
            default_priority: Priority::default(),
            default_persistence: Persistence::NonPersistent,
            persistent_delivery: PublicationDelivery::AllDurable,
            non_persistent_delivery: PublicationDelivery::AllAvailable,
            use_dead_letter_queue: UseDlq::Yes,
            durable_model: model(DURABLE_MODEL_QUEUE),
            non_durable_model: model(NON_DURABLE_MODEL_QUEUE),
            cap_expiry: None,
            publishes_elsewhere: true,
            subscribes_elsewhere: true,
        }
    }

    /// The same where an object says more.
    fn with(&self, object: &KeptObject) -> Self {
        // `ASPARENT` is the default, so it is not stored.
        let said = |key: Key| key.get(&object.kept);
        let model = |key, above: &QueueName| {
            let name = said(key).and_then(AttributeValue::as_str);
            let name = name.and_then(|name| QueueName::new(name).ok());
            name.unwrap_or_else(|| above.clone())
        };
        let scope = |key, above| {
            let said = said(key).and_then(AttributeValue::as_str);
            said.map_or(above, |word| word != "QMGR")
        };
        Self {
            publishes_elsewhere: scope(keys::PUBSCOPE, self.publishes_elsewhere),
            subscribes_elsewhere: scope(keys::SUBSCOPE, self.subscribes_elsewhere),
            publish: word(said(keys::PUB), self.publish),
            subscribe: word(said(keys::SUB), self.subscribe),
            durable_subscriptions: said(keys::DURSUB)
                .and_then(AttributeValue::as_str)
                .map_or(self.durable_subscriptions, |word| word == "YES"),
            default_priority: said(keys::DEFPRTY)
                .and_then(AttributeValue::as_u64)
                .and_then(|n| Priority::new(u8::try_from(n).ok()?))
                .unwrap_or(self.default_priority),
            default_persistence: word(said(keys::DEFPSIST), self.default_persistence),
            persistent_delivery: word(said(keys::PMSGDLV), self.persistent_delivery),
            non_persistent_delivery: word(said(keys::NPMSGDLV), self.non_persistent_delivery),
            use_dead_letter_queue: word(said(keys::USEDLQ), self.use_dead_letter_queue),
            durable_model: model(keys::MDURMDL, &self.durable_model),
            non_durable_model: model(keys::MNDURMDL, &self.non_durable_model),
            cap_expiry: match said(keys::CAPEXPRY) {
                Some(value) => value.as_u64().map(tenths),
                None => self.cap_expiry,
            },
        }
    }

    /// As `DISPLAY TPSTATUS` shows them, alphabetically.
    #[must_use]
    pub fn displayed(&self) -> Vec<(&'static str, AttributeValue)> {
        let yes_no = |yes| AttributeValue::Word(if yes { "YES" } else { "NO" }.to_owned());
        let name = |name: &QueueName| AttributeValue::text(name.as_str());
        vec![
            (
                "DEFPRTY",
                AttributeValue::Number(u64::from(self.default_priority.get())),
            ),
            ("DEFPSIST", self.default_persistence.value()),
            ("DURSUB", yes_no(self.durable_subscriptions)),
            ("MDURMDL", name(&self.durable_model)),
            ("MNDURMDL", name(&self.non_durable_model)),
            ("NPMSGDLV", self.non_persistent_delivery.value()),
            ("PMSGDLV", self.persistent_delivery.value()),
            ("PUB", self.publish.value()),
            ("SUB", self.subscribe.value()),
            ("USEDLQ", self.use_dead_letter_queue.value()),
        ]
    }
}

impl KeptObject {
    /// The base topic of a new queue manager: it says everything.
    pub(crate) fn base_topic(default_persistence: Persistence) -> Self {
        let name = KeptName::new(KeptKind::Topic, BASE_TOPIC).expect("a constant that is a name");
        let mut object = Self::with_defaults(name);

        let attributes = TopicAttributes {
            default_persistence,
            ..TopicAttributes::built_in()
        };
        for (keyword, value) in attributes.displayed() {
            let set = object.set(keyword, &value);
            set.expect("a constant that the attribute takes");
        }
        object
    }
}

impl ModelQueue {
    /// What the queues of subscriptions are made from in a new queue manager, and where the model that a topic names is missing.
    #[must_use]
    pub fn for_subscriptions(durable: bool) -> Self {
        let (name, kind) = if durable {
            (DURABLE_MODEL_QUEUE, DefinitionType::PermanentDynamic)
        } else {
            (NON_DURABLE_MODEL_QUEUE, DefinitionType::TemporaryDynamic)
        };
        let mut model = Self::with_defaults(QueueName::new(name).expect("a constant name"));
        model.template.definition_type = kind;
        model.template.max_depth = ferrymq_types::ATTRIBUTE_MAX;
        model.template.share = true;
        model.template.default_input_use = DefaultInputUse::Shared;
        model
    }
}

fn word<T: Words>(value: Option<&AttributeValue>, above: T) -> T {
    value.and_then(T::from_value).unwrap_or(above)
}

fn tenths(n: u64) -> Duration {
    Duration::from_millis(n.saturating_mul(100))
}

/// A place of the tree that an object is about.
#[derive(Debug, Clone, PartialEq, Eq)]
struct TopicNode {
    object: String,
    attributes: Arc<TopicAttributes>,
    /// `WILDCARD(BLOCK)`.
    blocks_wildcards: bool,
}

/// The TOPIC objects of a queue manager, by their topic strings.
///
/// Of several objects with one topic string the first by name counts. One without a topic string is about nothing, but for
/// [`BASE_TOPIC`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicTree {
    root: Arc<TopicAttributes>,
    nodes: BTreeMap<String, TopicNode>,
}

impl TopicTree {
    /// Puts the objects of a queue manager in their places.
    #[must_use]
    pub fn new(queue_manager: &QueueManager) -> Self {
        let built_in = TopicAttributes::built_in();
        let mut root = built_in.clone();
        let mut by_string: BTreeMap<&str, &KeptObject> = BTreeMap::new();
        for object in topic_objects(queue_manager) {
            let string = topic_string_of(object);
            if object.name.as_str() == BASE_TOPIC {
                root = built_in.with(object);
            } else if !string.is_empty() {
                by_string.entry(string).or_insert(object);
            }
        }
        let mut tree = Self {
            root: Arc::new(root),
            nodes: BTreeMap::new(),
        };
        // What is above has a string that this one begins with: it comes first.
        for (string, object) in by_string {
            let attributes = Arc::new(tree.attributes(string).with(object));
            let blocks = keys::WILDCARD
                .get(&object.kept)
                .and_then(AttributeValue::as_str);
            let node = TopicNode {
                object: object.name.as_str().to_owned(),
                attributes,
                blocks_wildcards: blocks == Some("BLOCK"),
            };
            tree.nodes.insert(string.to_owned(), node);
        }
        tree
    }

    /// What holds for a topic string.
    #[must_use]
    pub fn attributes(&self, topic: &str) -> &Arc<TopicAttributes> {
        let mut nodes = topic_and_above(topic).filter_map(|t| self.nodes.get(t));
        nodes.next().map_or(&self.root, |node| &node.attributes)
    }

    /// The object with exactly this topic string.
    #[must_use]
    pub fn object_at(&self, topic: &str) -> Option<&str> {
        self.nodes.get(topic).map(|node| node.object.as_str())
    }

    /// The objects that a user's authority for a topic string can come from: the nearest first, the base topic last.
    pub fn objects_above<'a>(&'a self, topic: &'a str) -> impl Iterator<Item = &'a str> {
        let nodes = topic_and_above(topic).filter_map(|t| self.object_at(t));
        nodes.chain([BASE_TOPIC])
    }

    /// The topic strings that objects are about, in order.
    pub fn topics(&self) -> impl Iterator<Item = &str> {
        self.nodes.keys().map(String::as_str)
    }

    /// The levels that a subscription with wildcards must name to get publications on a topic: those of the nearest object with
    /// `WILDCARD(BLOCK)`.
    #[must_use]
    pub fn levels_blocked(&self, topic: &str) -> usize {
        let blocks = |t: &&str| self.nodes.get(*t).is_some_and(|node| node.blocks_wildcards);
        let mut above = topic_and_above(topic);
        above.find(blocks).map_or(0, |t| t.split('/').count())
    }
}

fn topic_objects(queue_manager: &QueueManager) -> impl Iterator<Item = &KeptObject> {
    let kept = queue_manager
        .kept
        .range(KeptName::before_all(KeptKind::Topic)..);
    kept.map_while(|(name, object)| (name.kind() == KeptKind::Topic).then_some(object))
}

/// The places in the tree that objects are about, with the objects.
pub(crate) fn topics_named(
    queue_manager: &QueueManager,
) -> impl Iterator<Item = (&str, &KeptObject)> {
    let all = topic_objects(queue_manager).map(|object| (topic_string_of(object), object));
    all.filter(|(topic, object)| !topic.is_empty() || object.name.as_str() == BASE_TOPIC)
}

fn topic_string_of(object: &KeptObject) -> &str {
    let string = keys::TOPICSTR
        .get(&object.kept)
        .and_then(AttributeValue::as_str);
    string.unwrap_or_default()
}

/// Why there is no topic of these names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TopicError {
    /// There is no TOPIC object of the name.
    #[error("there is no topic object of this name")]
    UnknownObject,
    /// The topic string is none.
    #[error(transparent)]
    String(#[from] TopicStringError),
}

impl QueueManager {
    /// The alias of a topic that a name means, if it means one.
    #[must_use]
    pub fn topic_alias(&self, name: &QueueName) -> Option<&AliasQueue> {
        match self.queues.get(name)? {
            Queue::Alias(alias) if alias.target_type == TargetType::Topic => Some(alias),
            Queue::Alias(_) | Queue::Local(_) | Queue::Remote(_) | Queue::Model(_) => None,
        }
    }

    /// The topic that an object and a string name together: the object's topic string comes first, with a `/` between. Either may be
    /// blank.
    ///
    /// Source: IBM MQ, "Combining topic strings".
    ///
    /// # Errors
    /// [`TopicError`] for an object that is not there, and for a string that is none.
    pub fn resolve_topic(&self, object: &str, string: &str) -> Result<TopicString, TopicError> {
        let above = if object.is_empty() {
            ""
        } else {
            let name = KeptName::new(KeptKind::Topic, object);
            let found = name.ok().and_then(|name| self.kept.get(&name));
            topic_string_of(found.ok_or(TopicError::UnknownObject)?)
        };
        let whole = match (above, string) {
            (one, "") | ("", one) => return Ok(TopicString::new(one)?),
            (above, string) => format!("{above}/{string}"),
        };
        Ok(TopicString::new(&whole)?)
    }
}
