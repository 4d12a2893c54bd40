//! Message and correlation ids as JMS applications write them.

use ferrymq_types::MessageDescriptor;
use ferrymq_types::amqp::{Id, JmsView};

use crate::condition::{Comparison, Condition, Operand};
use crate::value::Value;

pub(crate) fn is_id(name: &str) -> bool {
    matches!(name, "JMSMessageID" | "JMSCorrelationID")
}

/// Whether two spellings stand for the same bytes.
pub(crate) fn same_id(a: &str, b: &str) -> bool {
    let are_two_numbers = || a.len() != b.len() && is_unpadded(a) && is_unpadded(b);
    a == b || (id_key(a) == id_key(b) && !are_two_numbers())
}

/// Whether it is `ID:` and fewer than 48 digits. Applications number their requests like that, so `ID:10` must not be `ID:1000`.
fn is_unpadded(text: &str) -> bool {
    text.strip_prefix("ID:")
        .is_some_and(|digits| digits.len() < 48 && digits.bytes().all(|it| it.is_ascii_hexdigit()))
}

/// The id's native form, except that more than 48 digits behind `ID:` are hashed as bytes, not as text.
fn id_key(text: &str) -> [u8; 24] {
    let digits = text.strip_prefix("ID:").filter(|digits| !digits.is_empty());
    let bytes = digits.and_then(|digits| hex::decode(digits).ok());
    bytes
        .map_or_else(|| Id::from_text(text), Id::Binary)
        .to_native()
}

/// The index keys of a literal. If `JMSMessageID` or `JMSCorrelationID` equals the literal, one of these is the message's `MsgId` or
/// `CorrelId`, or its [`message_id_key`] or [`correlation_id_key`].
#[must_use]
pub fn literal_id_keys(text: &str) -> [[u8; 24]; 2] {
    [id_key(text), Id::from_text(text).to_native()]
}

/// The index key of a `JMSMessageID` that a property holds.
#[must_use]
pub fn message_id_key(descriptor: &MessageDescriptor) -> Option<[u8; 24]> {
    JmsView::new(descriptor).message_id().map(id_key)
}

/// The index key of a `JMSCorrelationID` that a property holds.
#[must_use]
pub fn correlation_id_key(descriptor: &MessageDescriptor) -> Option<[u8; 24]> {
    let view = JmsView::new(descriptor);
    view.correlation_id()
        .or_else(|| view.text("jms.Cid"))
        .map(id_key)
}

/// The name and the literal, if one operand is an id and the other a string.
pub(crate) fn id_and_literal<'a>(
    left: &'a Operand,
    right: &'a Operand,
) -> Option<(&'a str, &'a str)> {
    match (left, right) {
        (Operand::Property(name), Operand::Literal(Value::String(text)))
        | (Operand::Literal(Value::String(text)), Operand::Property(name))
            if is_id(name) =>
        {
            Some((name, text))
        }
        _ => None,
    }
}

pub(crate) fn requires_id(condition: &Condition) -> bool {
    match condition {
        Condition::And(all) => all.iter().any(requires_id),
        Condition::Or(all) => all.iter().all(requires_id),
        Condition::Compare {
            left,
            operator,
            right,
        } => *operator == Comparison::Equal && id_and_literal(left, right).is_some(),
        Condition::In { name, negated, .. } => is_id(name) && !negated,
        Condition::Not(_)
        | Condition::Constant(_)
        | Condition::Property(_)
        | Condition::Between { .. }
        | Condition::Like { .. }
        | Condition::IsNull { .. } => false,
    }
}

pub(crate) fn collect_correlation_ids<'a>(condition: &'a Condition, found: &mut Vec<&'a str>) {
    match condition {
        Condition::Not(inner) => collect_correlation_ids(inner, found),
        Condition::And(all) | Condition::Or(all) => {
            for inner in all {
                collect_correlation_ids(inner, found);
            }
        }
        Condition::Compare { left, right, .. } => {
            if let Some(("JMSCorrelationID", text)) = id_and_literal(left, right) {
                found.push(text);
            }
        }
        Condition::In { name, strings, .. } if name == "JMSCorrelationID" => {
            found.extend(strings.iter().map(String::as_str));
        }
        Condition::In { .. }
        | Condition::Constant(_)
        | Condition::Property(_)
        | Condition::Between { .. }
        | Condition::Like { .. }
        | Condition::IsNull { .. } => {}
    }
}
