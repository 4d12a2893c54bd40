//! Shows a map, stream or other encoded body to people.

use serde_json::Value;

use ferrymq_types::amqp::uuid_text;

use super::sections::Parts;
use super::{Section, sections};
use crate::wire::{Item, Scalar};

/// Values of a body that is rendered. Each takes far more memory as JSON than encoded.
const VALUES_MAX: usize = 100_000;

/// Data of format [`FORMAT_AMQP`](super::FORMAT_AMQP) as JSON; `None` if it is no AMQP body or has over 100,000 values.
///
/// A map is an object, and a list, an array or a stream is an array. Binaries and decimals are hex digits, timestamps are
/// milliseconds, and descriptors are left out. The types cannot be recovered from the result.
#[must_use]
pub fn body_as_json(data: &[u8]) -> Option<Value> {
    let parts = Parts::read(data)
        .ok()
        .filter(|it| it.body.len() == data.len())?;
    let Some(first) = parts.first_body else {
        return Some(Value::Null);
    };
    let mut allowance = VALUES_MAX;
    if first.section == Section::Value {
        return render(first.value, &mut allowance);
    }
    let mut values = Vec::new();
    for part in sections(data) {
        match (first.section, render(part.ok()?.value, &mut allowance)?) {
            (Section::Sequence, Value::Array(elements)) => values.extend(elements),
            (_, value) => values.push(value),
        }
    }
    Some(Value::Array(values))
}

/// Recurses no deeper than the check of the sections allows.
fn render(item: Item<'_>, allowance: &mut usize) -> Option<Value> {
    *allowance = allowance.checked_sub(1)?;
    if item.is_map() {
        let entries = item.entries().map(|(key, value)| {
            // A key with parts is shown as its bytes: JSON text inside JSON text would double at each level.
            let name = match scalar(key) {
                Value::String(text) => text,
                other @ (Value::Null
                | Value::Bool(_)
                | Value::Number(_)
                | Value::Array(_)
                | Value::Object(_)) => other.to_string(),
            };
            Some((name, render(value, allowance)?))
        });
        return entries.collect::<Option<_>>().map(Value::Object);
    }
    match item.elements() {
        Some(elements) => elements.map(|it| render(it, allowance)).collect(),
        None => Some(scalar(item)),
    }
}

fn scalar(item: Item<'_>) -> Value {
    match item.bare_scalar() {
        Some(Scalar::Null) => Value::Null,
        Some(Scalar::Boolean(value)) => value.into(),
        Some(Scalar::Unsigned(n)) => n.into(),
        Some(Scalar::Byte(n)) => n.into(),
        Some(Scalar::Short(n)) => n.into(),
        Some(Scalar::Int(n)) => n.into(),
        Some(Scalar::Long(n) | Scalar::Timestamp(n)) => n.into(),
        Some(Scalar::Float(n)) => n.into(),
        Some(Scalar::Double(n)) => n.into(),
        Some(Scalar::Char(c)) => c.to_string().into(),
        Some(Scalar::Uuid(bytes)) => uuid_text(bytes).into(),
        Some(Scalar::String(text) | Scalar::Symbol(text)) => text.into(),
        _ => hex::encode(item.content()).into(),
    }
}
