//! Carries trace context between HTTP headers and message properties, unchanged.

use axum::http::{HeaderMap, HeaderValue};
use ferrymq_operations::{Message, TRACE_PARENT, TRACE_STATE, TraceId};
use ferrymq_proto::v1::{self, property::Value};

/// Adds the request's context to a message that has none of its own. An invalid one is ignored, as the standard requires.
pub(super) fn adopt(request: &HeaderMap, properties: &mut Vec<v1::Property>) {
    let [parent, state] = [TRACE_PARENT, TRACE_STATE].map(|name| {
        let lines = request.get_all(name).iter().map(HeaderValue::to_str);
        lines
            .collect::<Result<Vec<_>, _>>()
            .unwrap_or_default()
            .join(",")
    });
    let has_own = properties
        .iter()
        .any(|it| it.name == TRACE_PARENT || it.name == TRACE_STATE);
    if has_own || TraceId::of_parent(&parent).is_none() {
        return;
    }
    for (name, text) in [(TRACE_PARENT, parent), (TRACE_STATE, state)] {
        if !text.is_empty() {
            properties.push(v1::Property {
                name: name.to_owned(),
                value: Some(Value::String(text)),
            });
        }
    }
}

/// The context of a message as response headers.
pub(super) fn headers(message: &Message) -> HeaderMap {
    /// A proxy refuses a response with large headers, and the message that was got would be lost.
    const VALUE_BYTES_MAX: usize = 1024;
    let mut headers = HeaderMap::new();
    if message.trace_id().is_some() {
        for name in [TRACE_PARENT, TRACE_STATE] {
            let text = message
                .text_property(name)
                .filter(|it| it.len() <= VALUE_BYTES_MAX);
            if let Some(Ok(value)) = text.map(HeaderValue::from_str) {
                headers.insert(name, value);
            }
        }
    }
    headers
}
