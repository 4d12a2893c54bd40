//! Queue names on the wire of a channel: the MQ name for partners of every release, and the full name in a field of its own.

use std::borrow::Cow;

use ferrymq_types::QueueName;

pub(super) fn mq_name(name: String) -> String {
    match QueueName::mq_form(&name) {
        Cow::Owned(adapted) => adapted,
        Cow::Borrowed(_) => name,
    }
}

/// Empty if the MQ name tells the name.
pub(super) fn full_name(name: &str) -> String {
    let is_adapted = name.len() > QueueName::LENGTH_MAX || name.contains(['-', ':']);
    if is_adapted && QueueName::new(name).is_ok_and(|it| it.needs_full_form()) {
        name.to_owned()
    } else {
        String::new()
    }
}

/// `full`, if it is a form of `adapted`.
pub(super) fn destination(adapted: String, full: String) -> String {
    if !full.is_empty() && QueueName::mq_form(&full) == adapted {
        full
    } else {
        adapted
    }
}
