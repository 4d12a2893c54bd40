//! The facts of a dead letter that every front end shows alike. A new fact needs one row in [`DEAD_LETTER_FACTS`].

use std::fmt;

use ferrymq_proto::v1::{self, property::Value};
use ferrymq_types::Timestamp;
use ferrymq_types::amqp::NATIVE_FACTS;
use serde::{Serialize, Serializer};

/// The names of a fact.
#[derive(Debug)]
pub struct Fact {
    /// The property in which the queue manager sends it: a string, or a time in milliseconds.
    property: &'static str,
    /// The key in `dead_letter`, in the JSON of the command line and of REST.
    pub key: &'static str,
    /// The description in the OpenAPI document.
    pub description: &'static str,
    /// The HTTP header in the IBM-compatible REST API.
    pub header: &'static str,
    /// The label in `ferrymq dlq show` and in the console; `None` if they show it as part of the origin.
    pub label: Option<&'static str>,
}

const TOPIC: Fact = Fact {
    property: NATIVE_FACTS[0],
    key: "origin_topic",
    description: "The topic string, if the origin queue belongs to a managed subscription.",
    header: "ferrymq-dead-letter-topic",
    label: None,
};

const SUBSCRIPTION: Fact = Fact {
    property: NATIVE_FACTS[1],
    key: "origin_subscription",
    description: "The name of that subscription, if the application gave it one.",
    header: "ferrymq-dead-letter-subscription",
    label: None,
};

/// In the order in which they are shown.
pub static DEAD_LETTER_FACTS: &[Fact] = &[
    TOPIC,
    SUBSCRIPTION,
    Fact {
        property: NATIVE_FACTS[2],
        key: "original_expiry",
        description: "When the message was to expire.",
        header: "ferrymq-dead-letter-expiry",
        label: Some("Original expiry"),
    },
];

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
#[derive(Debug, Clone)]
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

    fn text(&self, wanted: &Fact) -> Option<String> {
        let (_, value) = self.iter().find(|(fact, _)| fact.key == wanted.key)?;
        Some(value.to_string())
    }

    /// The topic string, if the message failed on the queue of a managed subscription.
    #[must_use]
    pub fn topic(&self) -> Option<String> {
        self.text(&TOPIC)
    }

    /// The name of that subscription.
    #[must_use]
    pub fn subscription(&self) -> Option<String> {
        self.text(&SUBSCRIPTION)
    }
}

impl Serialize for Facts {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let facts = DEAD_LETTER_FACTS.iter();
        serializer.collect_map(facts.map(|fact| (fact.key, self.text(fact))))
    }
}
