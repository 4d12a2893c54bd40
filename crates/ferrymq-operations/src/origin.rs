//! Subscriptions under the names that applications use, instead of those of their managed queues.

use ferrymq_types::Subscriber;
use ferrymq_types::amqp::DEAD_LETTER_PREFIX;

/// Where a dead letter failed, as its application knows it: a topic and subscription, or else the queue.
#[must_use]
pub fn origin_text(queue: &str, topic: Option<&str>, subscription: Option<&str>) -> String {
    match [topic, subscription].map(Option::unwrap_or_default) {
        ["", _] => queue.to_owned(),
        [topic, ""] => format!("topic {topic}"),
        [topic, name] => format!("topic {topic}, subscription {name}"),
    }
}

/// The selector for `QUEUE@QMGR`, `topic T`, `subscription S` or `topic T, subscription S`; `None` for any other text.
#[must_use]
pub fn origin_selector(text: &str) -> Option<String> {
    let is = |fact: &str, value: &str| {
        format!(
            "{DEAD_LETTER_PREFIX}{fact} = '{}'",
            value.replace('\'', "''")
        )
    };
    let Some(words) = text.split_once(' ') else {
        let (queue, qmgr) = text.split_once('@')?;
        let (queue, qmgr) = (is("Queue", queue), is("QueueManager", qmgr));
        return Some(format!("{queue} AND {qmgr}"));
    };
    Some(match words {
        ("topic", rest) => match rest.split_once(", subscription ") {
            Some((topic, name)) => {
                format!("{} AND {}", is("Topic", topic), is("Subscription", name))
            }
            None => is("Topic", rest),
        },
        ("subscription", name) => is("Subscription", name),
        _ => return None,
    })
}

/// A queue for people, where only its name is known.
#[must_use]
pub fn queue_text(name: &str) -> &str {
    if Subscriber::is_queue_name(name) {
        "a subscription"
    } else {
        name
    }
}

/// Source, target and detail of a log entry for people: the subscription at the end of the detail replaces its managed queue.
#[must_use]
pub fn log_texts<'a>(from: &'a str, to: &'a str, detail: &'a str) -> [&'a str; 3] {
    let managed = [from, to]
        .into_iter()
        .find(|it| Subscriber::is_queue_name(it));
    let parts = detail
        .match_indices("topic ")
        .map(|(start, _)| detail.split_at(start))
        .find(|(rest, _)| rest.is_empty() || rest.ends_with("; "));
    let (Some(managed), Some((rest, label))) = (managed, parts) else {
        return [from, to, detail];
    };
    let [from, to] = [from, to].map(|name| if name == managed { label } else { name });
    [from, to, rest.trim_end_matches("; ")]
}
