//! Topics and subscriptions as applications name them.

use bytes::Bytes;
use ferrymq_engine::{Failure, Subscribe, Subscribed, TopicName};
use ferrymq_objects::AttributeValue;
use ferrymq_proto::{convert, v1};
use ferrymq_types::CorrelationId;

/// The topic that a call names, if it names one.
pub(super) fn named(object: &str, string: &str) -> Option<TopicName> {
    let object = object.trim_end_matches(' ');
    let is_named = !object.is_empty() || !string.is_empty();
    is_named.then(|| TopicName {
        object: object.to_owned(),
        string: string.to_owned(),
    })
}

/// What a subscription asks for, by the keywords of `DEFINE SUB`.
pub(super) fn wanted(call: v1::SubscribeCall) -> Result<Subscribe, Failure> {
    let mut attributes = Vec::new();
    let mut say = |keyword: &str, value| attributes.push((keyword.to_owned(), value));
    for (keyword, value) in [
        ("TOPICOBJ", call.topic_object.trim_end_matches(' ')),
        ("TOPICSTR", &call.topic_string),
        ("SELECTOR", &call.selector),
        ("DEST", call.queue.trim_end_matches(' ')),
        ("DESTQMGR", call.queue_manager.trim_end_matches(' ')),
        ("USERDATA", &call.user_data),
    ] {
        if !value.is_empty() {
            say(keyword, AttributeValue::text(value));
        }
    }
    let correlation = convert::id(
        &call.correlation_id,
        CorrelationId::LENGTH,
        CorrelationId::from_slice,
    );
    if let Some(id) = correlation? {
        say("DESTCORL", AttributeValue::Text(id.to_string()));
    }
    if let Some(tenths) = call.expiry {
        say("EXPIRY", AttributeValue::number(tenths));
    }
    for (keyword, word, is_said) in [
        ("WSCHEMA", "CHAR", call.character_wildcards),
        ("REQONLY", "YES", call.on_request),
        ("PSPROP", "NONE", call.without_properties),
    ] {
        if is_said {
            say(keyword, AttributeValue::Word(word.to_owned()));
        }
    }
    Ok(Subscribe {
        name: call.name,
        attributes: attributes.into_iter().collect(),
        durable: call.durable,
        create: call.create,
        resume: call.resume,
        new_publications_only: call.new_publications_only,
        fail_if_quiescing: call.fail_if_quiescing,
    })
}

/// The answer to a subscription.
pub(super) fn subscribed(subscribed: Subscribed) -> v1::SubscribeAnswer {
    v1::SubscribeAnswer {
        handle: subscribed.handle.0,
        name: subscribed.name,
        subscription_id: Bytes::copy_from_slice(subscribed.id.as_bytes()),
        topic: subscribed.topic,
        queue: subscribed.destination,
        queue_handle: subscribed.queue.map_or(0, |queue| queue.handle.0),
        resumed: subscribed.resumed,
    }
}
