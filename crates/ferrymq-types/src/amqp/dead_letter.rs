//! The facts of a dead letter as properties.

use super::{JmsView, Scalar};
use crate::DeadLetter;

/// What the names of the facts begin with. JMS reserves `JMS_` and a vendor's name for this.
pub const DEAD_LETTER_PREFIX: &str = "JMS_FerryMQ_DeadLetter";

const REASON: &str = "JMS_FerryMQ_DeadLetterReason";
const QUEUE: &str = "JMS_FerryMQ_DeadLetterQueue";
const QUEUE_MANAGER: &str = "JMS_FerryMQ_DeadLetterQueueManager";
const TOPIC: &str = "JMS_FerryMQ_DeadLetterTopic";
const SUBSCRIPTION: &str = "JMS_FerryMQ_DeadLetterSubscription";
const CAUSE: &str = "JMS_FerryMQ_DeadLetterCause";
const ATTEMPTS: &str = "JMS_FerryMQ_DeadLetterAttempts";
const EXPIRATION: &str = "JMS_FerryMQ_DeadLetterExpiration";
const BASIC_FACTS: [&str; 5] = [REASON, QUEUE, QUEUE_MANAGER, CAUSE, ATTEMPTS];

const DELIVERY_MODE: &str = "originalDeliveryMode";

/// ActiveMQ's names, each for the first of these facts that a dead letter has. An application's own property of that name comes first.
const ALIASES: [(&str, &[&str]); 4] = [
    ("_AMQ_ORIG_ADDRESS", &[TOPIC, QUEUE]),
    ("_AMQ_ORIG_QUEUE", &[SUBSCRIPTION, QUEUE]),
    ("dlqDeliveryFailureCause", &[CAUSE]),
    ("originalExpiration", &[EXPIRATION]),
];

/// A fact that has no field in the gRPC failure record, with its name in each interface.
#[derive(Debug)]
pub struct Fact {
    /// The gRPC property. Every release accepts it in a put, so an application can send a dead letter on with all its properties.
    pub property: &'static str,
    amqp_property: &'static str,
    /// The key in `dead_letter`, in the JSON of the command line and of REST.
    pub key: &'static str,
    /// The description in the OpenAPI document.
    pub description: &'static str,
    /// The HTTP header in the IBM-compatible REST API.
    pub header: &'static str,
    /// The label in `ferrymq dlq show` and in the console; `None` if they show it as part of the origin.
    pub label: Option<&'static str>,
    /// Its value: a string, or a time in milliseconds.
    pub read: for<'a> fn(&'a DeadLetter<'_>) -> Option<Scalar<'a>>,
}

/// In the order in which they are shown. A new fact needs one row here.
pub static DEAD_LETTER_FACTS: &[Fact] = &[
    Fact {
        property: "mqext.DeadLetterTopic",
        amqp_property: TOPIC,
        key: "origin_topic",
        description: "The topic string, if the origin queue belongs to a managed subscription.",
        header: "ferrymq-dead-letter-topic",
        label: None,
        read: |dead| Some(Scalar::String(&dead.subscriber()?.topic)),
    },
    Fact {
        property: "mqext.DeadLetterSubscription",
        amqp_property: SUBSCRIPTION,
        key: "origin_subscription",
        description: "The name of that subscription, if the application gave it one.",
        header: "ferrymq-dead-letter-subscription",
        label: None,
        read: |dead| {
            let name = &dead.subscriber()?.name;
            (!name.is_empty()).then_some(Scalar::String(name))
        },
    },
    Fact {
        property: "mqext.DeadLetterExpiration",
        amqp_property: EXPIRATION,
        key: "original_expiry",
        description: "When the message was to expire.",
        header: "ferrymq-dead-letter-expiry",
        label: Some("Original expiry"),
        read: |dead| {
            let millis = dead.original_expiry()?.as_millis();
            Some(Scalar::Long(millis.try_into().unwrap_or(i64::MAX)))
        },
    },
];

fn resolve_alias<'a>(name: &str, read: impl Fn(&str) -> Option<Scalar<'a>>) -> Option<Scalar<'a>> {
    let (_, facts) = ALIASES.iter().find(|it| it.0 == name)?;
    facts.iter().copied().find_map(read)
}

/// A fact by any of its names.
pub fn fact<'a>(dead: &'a DeadLetter<'_>, name: &str) -> Option<Scalar<'a>> {
    Some(match name {
        REASON => Scalar::Int(dead.reason().get().cast_signed()),
        QUEUE => Scalar::String(dead.origin()),
        QUEUE_MANAGER => Scalar::String(dead.queue_manager()),
        CAUSE => Scalar::String(dead.cause().filter(|it| !it.is_empty())?),
        ATTEMPTS => Scalar::Int(dead.attempts()?.try_into().unwrap_or(i32::MAX)),
        DELIVERY_MODE => Scalar::String(JmsView::new(dead.descriptor).delivery_mode()),
        _ => {
            let mut rows = DEAD_LETTER_FACTS.iter();
            match rows.find(|it| name == it.property || name == it.amqp_property) {
                Some(row) => (row.read)(dead)?,
                None => resolve_alias(name, |name| fact(dead, name))?,
            }
        }
    })
}

/// The names under which an AMQP consumer gets the facts.
pub fn fact_names(is_jms: bool) -> impl Iterator<Item = &'static str> {
    let aliases = ALIASES.into_iter().map(|it| it.0).chain([DELIVERY_MODE]);
    let further = DEAD_LETTER_FACTS.iter().map(|it| it.amqp_property);
    let facts = BASIC_FACTS.into_iter().chain(further);
    facts.chain(aliases.filter(move |_| is_jms))
}

/// The ActiveMQ names in a sent message that were copied from a dead letter with its facts. `sent` reads its properties.
pub fn copied_aliases<'a>(sent: impl Fn(&str) -> Option<Scalar<'a>>) -> Vec<&'static str> {
    let is_copied =
        |alias: &&str| resolve_alias(alias, &sent).is_some_and(|it| Some(it) == sent(alias));
    let has_mode = matches!(
        sent(DELIVERY_MODE),
        Some(Scalar::String("PERSISTENT" | "NON_PERSISTENT"))
    );
    let aliases = ALIASES.into_iter().map(|it| it.0).filter(is_copied);
    aliases.chain(has_mode.then_some(DELIVERY_MODE)).collect()
}
