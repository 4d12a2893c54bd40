//! The parts of the definitions on which a command's checks can depend, and their digests.

use ferrymq_authority::check_rule_change;
use ferrymq_objects::{
    Action, AttributeValue, ChannelRule, Command, DefinitionKey, Definitions, KeptKind, KeptObject,
};
use ferrymq_types::QueueManagerName;
use xxhash_rust::xxh3::Xxh3;

/// A part of the definitions that a command's checks have read. An empty object name stands for all such objects.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Dependency {
    /// The queue manager's `UNICLUS`, and the members of the named uniform cluster.
    Members(String),
    /// Whether a topic object exists, and its topic string.
    Topic(String),
    /// The subscriptions that name a topic object, on the queue manager and on members of uniform clusters.
    TopicUsers(String),
    /// The last changes of the objects with this name on the other members of uniform clusters.
    Namesakes(String),
    /// The queue manager's CHLAUTH records.
    ChannelRules,
    /// No CHLAUTH record conflicts with the one that a single command sets. Others may change, so concurrent scripts do not hinder each other.
    NoConflictingRule,
}

impl std::fmt::Display for Dependency {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Members(_) => f.write_str("the members of the uniform cluster"),
            Self::Topic(name) if name.is_empty() => f.write_str("the topic objects"),
            Self::Topic(name) => write!(f, "TOPIC({name})"),
            Self::TopicUsers(name) if name.is_empty() => f.write_str("the subscriptions"),
            Self::TopicUsers(name) => write!(f, "the subscriptions of TOPIC({name})"),
            Self::Namesakes(name) if name.is_empty() => f.write_str("another member's objects"),
            Self::Namesakes(name) => write!(f, "{name} on another member"),
            Self::ChannelRules | Self::NoConflictingRule => f.write_str("the CHLAUTH records"),
        }
    }
}

fn text<'a>(object: &'a KeptObject, keyword: &str) -> &'a str {
    let value = object.kept.get(keyword).and_then(AttributeValue::as_str);
    value.unwrap_or_default()
}

impl Dependency {
    /// The same for all objects.
    #[must_use]
    pub fn without_name(mut self) -> Self {
        if let Self::Topic(name) | Self::TopicUsers(name) | Self::Namesakes(name) = &mut self {
            name.clear();
        }
        self
    }

    pub(crate) fn kind_and_name(&self) -> (&'static str, &str) {
        match self {
            Self::Members(name) => ("members", name),
            Self::Topic(name) => ("topic", name),
            Self::TopicUsers(name) => ("topic users", name),
            Self::Namesakes(name) => ("namesakes", name),
            Self::ChannelRules => ("channel rules", ""),
            Self::NoConflictingRule => ("no conflicting rule", ""),
        }
    }

    pub(crate) fn read(kind: &str, name: String) -> Option<Self> {
        let all = [
            Self::Members(name.clone()),
            Self::Topic(name.clone()),
            Self::TopicUsers(name.clone()),
            Self::Namesakes(name),
            Self::ChannelRules,
            Self::NoConflictingRule,
        ];
        all.into_iter().find(|it| it.kind_and_name().0 == kind)
    }

    /// Whether the check that this stands for refuses the command. Most have only a digest.
    pub(crate) fn refuses(&self, definitions: &Definitions, command: &Command) -> bool {
        let (
            Self::NoConflictingRule,
            Action::SetChannelRule {
                profile,
                rule_type,
                attributes,
                change,
            },
        ) = (self, &command.action)
        else {
            return false;
        };
        let rule = ChannelRule::from_command(profile, *rule_type, attributes).ok();
        let objects = definitions.queue_managers.get(&command.queue_manager);
        rule.zip(objects)
            .is_some_and(|(rule, objects)| check_rule_change(objects, &rule, *change).is_err())
    }

    /// Nodes of different releases compare it, so it must stay the same.
    pub(crate) fn digest(&self, definitions: &Definitions, me: &QueueManagerName) -> u64 {
        let mut digest = Xxh3::new();
        let mut add = |words: &[&str]| {
            for word in words {
                digest.update(word.as_bytes());
                digest.update(&[0]);
            }
        };
        let wanted = self.kind_and_name().1.trim();
        let is_wanted = |name: &str| !name.is_empty() && (wanted.is_empty() || name == wanted);
        for (name, objects) in &definitions.queue_managers {
            let cluster = objects.attributes.uniform_cluster();
            match (self, cluster) {
                (Self::Members(_), Some(cluster)) if name == me || cluster.as_str() == wanted => {
                    let id = hex::encode(objects.attributes.id.as_bytes());
                    add(&[name.as_str(), &id, cluster.as_str()]);
                }
                (Self::Topic(_), _) if name == me => {
                    for (key, topic) in &objects.kept {
                        if key.kind() == KeptKind::Topic && is_wanted(key.as_str()) {
                            add(&[key.as_str(), text(topic, "TOPICSTR")]);
                        }
                    }
                }
                (Self::TopicUsers(_), cluster) if name == me || cluster.is_some() => {
                    for user in KeptObject::subscriptions(objects) {
                        let topic = text(user, "TOPICOBJ").trim();
                        if is_wanted(topic) {
                            add(&[
                                name.as_str(),
                                user.name.as_str(),
                                topic,
                                text(user, "TOPICSTR"),
                            ]);
                        }
                    }
                }
                (Self::Namesakes(_), Some(_)) if name != me => {
                    for (key, last) in &objects.changes {
                        if let DefinitionKey::Object(_, object) = key
                            && is_wanted(object)
                        {
                            add(&[name.as_str(), object, &last.index.to_string()]);
                        }
                    }
                }
                (Self::ChannelRules, _) if name == me => {
                    for profile in objects.channel_rules.keys() {
                        let last = objects
                            .changes
                            .get(&DefinitionKey::ChannelRules(profile.clone()));
                        add(&[profile, &last.map_or(0, |it| it.index).to_string()]);
                    }
                }
                _ => {}
            }
        }
        digest.digest()
    }
}
