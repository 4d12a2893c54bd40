//! The facts of a dead letter that every front end shows alike.

use std::fmt;

use ferrymq_proto::v1::{self, property::Value};
use ferrymq_types::Timestamp;
pub use ferrymq_types::amqp::{DEAD_LETTER_FACTS, Fact};
use serde::{Serialize, Serializer};

/// The value of a fact.
#[derive(Debug, Clone)]
pub enum FactValue {
    /// A name or other text.
    Text(String),
    /// A time, which is displayed as RFC 3339.
    Time(Timestamp),
}

impl fmt::Display for FactValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => text.fmt(f),
            Self::Time(time) => time.fmt(f),
        }
    }
}

/// The facts of one message. They serialize as a map with every key, and null for a fact that is absent.
#[derive(Debug, Clone, Default)]
pub struct Facts(Vec<(&'static Fact, FactValue)>);

impl Facts {
    pub(crate) fn read(properties: &[v1::Property]) -> Self {
        let known = DEAD_LETTER_FACTS.iter().filter_map(|fact| {
            let property = properties.iter().find(|it| it.name == fact.property)?;
            let value = match property.value.as_ref()? {
                Value::String(text) => FactValue::Text(text.clone()),
                Value::Int64(ms) => FactValue::Time(Timestamp::from_millis((*ms).try_into().ok()?)),
                _ => return None,
            };
            Some((fact, value))
        });
        Self(known.collect())
    }

    /// The facts that the message has.
    pub fn iter(&self) -> impl Iterator<Item = (&'static Fact, &FactValue)> {
        self.0.iter().map(|(fact, value)| (*fact, value))
    }

    /// Those that have a label, with it.
    pub fn labelled(&self) -> impl Iterator<Item = (&'static str, &FactValue)> {
        self.iter()
            .filter_map(|(fact, value)| Some((fact.label?, value)))
    }

    fn text(&self, key: &str) -> Option<String> {
        let (_, value) = self.iter().find(|(fact, _)| fact.key == key)?;
        Some(value.to_string())
    }

    /// The topic string, if the message failed on the queue of a managed subscription.
    #[must_use]
    pub fn topic(&self) -> Option<String> {
        self.text("origin_topic")
    }

    /// The name of that subscription.
    #[must_use]
    pub fn subscription(&self) -> Option<String> {
        self.text("origin_subscription")
    }
}

impl Serialize for Facts {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let facts = DEAD_LETTER_FACTS.iter();
        serializer.collect_map(facts.map(|fact| (fact.key, self.text(fact.key))))
    }
}
