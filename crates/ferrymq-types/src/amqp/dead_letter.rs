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
const FACTS: [&str; 8] = [
    REASON,
    QUEUE,
    QUEUE_MANAGER,
    TOPIC,
    SUBSCRIPTION,
    CAUSE,
    ATTEMPTS,
    EXPIRATION,
];

const DELIVERY_MODE: &str = "originalDeliveryMode";

/// ActiveMQ's names, each for the first of these facts that a dead letter has. An application's own property of that name comes first.
const ALIASES: [(&str, &[&str]); 4] = [
    ("_AMQ_ORIG_ADDRESS", &[TOPIC, QUEUE]),
    ("_AMQ_ORIG_QUEUE", &[SUBSCRIPTION, QUEUE]),
    ("dlqDeliveryFailureCause", &[CAUSE]),
    ("originalExpiration", &[EXPIRATION]),
];

/// The gRPC names of topic, subscription and original expiry, for which its failure record has no field.
///
/// Every release accepts these names in a put, so an application can send a dead letter on with all its properties.
pub const NATIVE_FACTS: [&str; 3] = [NATIVE_TOPIC, NATIVE_SUBSCRIPTION, NATIVE_EXPIRATION];
const NATIVE_TOPIC: &str = "mqext.DeadLetterTopic";
const NATIVE_SUBSCRIPTION: &str = "mqext.DeadLetterSubscription";
const NATIVE_EXPIRATION: &str = "mqext.DeadLetterExpiration";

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
        TOPIC | NATIVE_TOPIC => Scalar::String(&dead.subscriber()?.topic),
        SUBSCRIPTION | NATIVE_SUBSCRIPTION => {
            Scalar::String(&dead.subscriber().filter(|it| !it.name.is_empty())?.name)
        }
        CAUSE => Scalar::String(dead.cause().filter(|it| !it.is_empty())?),
        ATTEMPTS => Scalar::Int(dead.attempts()?.try_into().unwrap_or(i32::MAX)),
        EXPIRATION | NATIVE_EXPIRATION => Scalar::Long(
            dead.original_expiry()?
                .as_millis()
                .try_into()
                .unwrap_or(i64::MAX),
        ),
        DELIVERY_MODE => Scalar::String(JmsView::new(dead.descriptor).delivery_mode()),
        _ => return resolve_alias(name, |name| fact(dead, name)),
    })
}

/// The names under which an AMQP consumer gets the facts.
pub fn fact_names(is_jms: bool) -> impl Iterator<Item = &'static str> {
    let aliases = ALIASES.into_iter().map(|it| it.0).chain([DELIVERY_MODE]);
    FACTS.into_iter().chain(aliases.filter(move |_| is_jms))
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
