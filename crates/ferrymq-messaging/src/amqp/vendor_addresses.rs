//! Addresses with a special meaning on ActiveMQ Classic, Artemis or IBM MQ, and the forms to use instead.

use ferrymq_amqp::Address;
use ferrymq_objects::{KeptObject, QueueManager};

use super::names;

#[derive(Debug)]
pub(super) enum Objection {
    /// Unless a queue or durable subscription already has the address.
    Refuse(String),
    /// A correct program may mean the name literally.
    Warn(&'static str),
}

const MANAGEMENT_PREFIXES: [&str; 7] = [
    "ActiveMQ.Advisory.",
    "ActiveMQ.Statistics.",
    "ActiveMQ.Scheduler.",
    "ActiveMQ.Agent",
    "activemq.management",
    "activemq.notifications",
    "$SYS/MQ/",
];

/// Whether [`objection`] can apply to a producer. It is asked for every message of one without an address.
pub(super) fn may_be_special(name: &str) -> bool {
    name.bytes().any(|byte| b"?,:*>#$".contains(&byte))
        || ["ActiveMQ.", "activemq.", "SYSTEM."]
            .iter()
            .any(|it| name.starts_with(it))
}

pub(super) fn objection(
    address: &Address,
    reads: bool,
    objects: &QueueManager,
) -> Option<Objection> {
    let name = address.name.as_str();
    let is_topic = address.kind.is_topic();
    if let Some((_, options)) = name.split_once('?')
        && (!is_topic || options.contains('='))
    {
        let mut keys = options.split('&').filter_map(|it| it.split('=').next());
        let advice = keys.find_map(option_advice).unwrap_or("remove them");
        return refuse(format!("destination options are not supported; {advice}"));
    }
    if MANAGEMENT_PREFIXES.iter().any(|it| name.starts_with(it))
        || (name == "SYSTEM.ADMIN.COMMAND.QUEUE" && address.queue_manager.is_none())
    {
        return refuse(
            "management and advisory messages are not supported; use MQSC, the REST API, metrics or event queues",
        );
    }
    if name.starts_with("temp-queue://") || name.starts_with("temp-topic://") {
        return refuse(
            "this prefix is not supported; use createTemporaryQueue() or createTemporaryTopic(), and JMSReplyTo",
        );
    }
    if name.contains(',') && (!is_topic || name.contains("://")) {
        let advice = "composite destinations are not supported; use one producer or consumer for each, or publish to a topic and DEFINE SUB for each queue";
        if is_topic {
            return refuse(advice);
        }
        let queue = names::queue(name);
        return refuse(format!(
            "{advice}. For one queue with this address, DEFINE QLOCAL('{queue}')"
        ));
    }
    if is_topic {
        topic_objection(name, reads)
    } else {
        queue_objection(address, reads, objects)
    }
}

fn refuse(advice: impl Into<String>) -> Option<Objection> {
    Some(Objection::Refuse(advice.into()))
}

fn option_advice(key: &str) -> Option<&'static str> {
    Some(match key {
        "consumer.prefetchSize" | "readAheadAllowed" => "add jms.prefetchPolicy.all to the URL",
        "consumer.exclusive" | "exclusive" => "set ORDERKEY('*') on the queue",
        "consumer.selector" | "consumer.noLocal" => "pass the value to createConsumer()",
        "consumer.retroactive" => "use a durable subscription",
        "persistence" | "priority" | "expiry" => "set the value on the MessageProducer",
        "putAsyncAllowed" => "add jms.forceAsyncSend=true to the URL",
        "CCSID" | "encoding" | "mdReadEnabled" | "mdWriteEnabled" => {
            "use JMS_IBM_Character_Set, JMS_IBM_Encoding and JMS_IBM_Format with a BytesMessage"
        }
        _ => return None,
    })
}

fn is_wildcard(word: &str) -> bool {
    matches!(word, "*" | ">" | "#")
}

fn topic_objection(name: &str, reads: bool) -> Option<Objection> {
    let is_foreign = |level: &str| level != "#" && level.split('.').any(is_wildcard);
    if reads && name.split('/').any(is_foreign) {
        let levels = name.split(['.', '/']).map(|word| match word {
            "*" => "+",
            ">" => "#",
            word => word,
        });
        let ours = Vec::from_iter(levels).join("/");
        return refuse(format!(
            "wildcards are + and # between slashes; subscribe to {ours}, and publish with / between the levels"
        ));
    }
    if reads && name.starts_with("VirtualTopic.Mirror.") {
        return refuse(
            "mirrored queues are not supported; publish to a topic, and DEFINE SUB for the queue",
        );
    }
    (name.contains(',') || name.contains("::")).then_some(Objection::Warn(
        "this is one topic, not a composite destination or a fully qualified queue; use one producer or consumer for each topic, or a shared subscription",
    ))
}

fn queue_objection(address: &Address, reads: bool, objects: &QueueManager) -> Option<Objection> {
    let name = address.name.as_str();
    if name.split('.').any(is_wildcard) {
        return refuse(
            "queue names have no wildcards; use one consumer or producer for each queue, or a topic",
        );
    }
    if address.queue_manager.is_some() {
        return None;
    }
    let queue = names::queue(name);
    let is_defined =
        objects.queues.contains_key(&queue) || objects.resolve_for_output(&queue, None).is_ok();
    if reads && let Some(topic) = virtual_topic(name) {
        let mut terms = KeptObject::subscriptions(objects).filter_map(|it| it.terms(objects).ok());
        if terms.any(|it| it.destination.is_some_and(|(to, _)| to == queue)) {
            return None;
        }
        return refuse(format!(
            "a virtual topic needs DEFINE SUB(name) TOPICSTR('{topic}') DEST('{name}'), or use a shared durable subscription"
        ));
    }
    if is_defined {
        return None;
    }
    if let Some((_, queue)) = name.split_once("::") {
        return refuse(format!(
            "fully qualified queue names are not supported; use the queue {queue}, and DEFINE SUB if a topic feeds it"
        ));
    }
    let is_usual = reads && matches!(name, "ActiveMQ.DLQ" | "DLQ" | "ExpiryQueue");
    (is_usual && objects.usage_by_policy(&queue).is_none()).then_some(Objection::Warn(
        "this queue gets dead or expired messages only if a redelivery policy or DEADQ names it; `ferrymq config import` creates the policies",
    ))
}

/// The topic in `Consumer.NAME.VirtualTopic.TOPIC`.
fn virtual_topic(queue: &str) -> Option<&str> {
    let (_, topic) = queue.strip_prefix("Consumer.")?.split_once('.')?;
    topic.starts_with("VirtualTopic.").then_some(topic)
}
