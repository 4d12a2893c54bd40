//! Correlation ids, which applications often fill with text.

use bytes::Bytes;
use ferrymq_operations::{Message, parse_full_id};
use ferrymq_types::CorrelationId;

use super::ui::{self, Html};
use crate::error::{Error, Result};

/// 48 hexadecimal digits, or text, which is padded with zero bytes.
pub(super) fn parse(text: &str) -> Result<Bytes> {
    if let Ok(id) = parse_full_id(text) {
        return Ok(id);
    }
    let id = CorrelationId::from_slice(text.as_bytes()).filter(|id| !id.is_none());
    id.map(|id| Bytes::copy_from_slice(id.as_bytes()))
        .ok_or_else(|| {
            Error::invalid(
                "a correlation id must be text of up to 24 bytes, or 48 hexadecimal digits that are not all zero",
            )
        })
}

/// The id as text, if it is printable apart from its padding.
pub(super) fn text(message: &Message) -> Option<&str> {
    let text = std::str::from_utf8(&message.descriptor.correlation_id).ok()?;
    Some(text.trim_end_matches(['\0', ' ']))
        .filter(|text| !text.is_empty() && !text.contains(char::is_control))
}

/// As text with the digits below it, or as digits alone.
pub(super) fn show(message: &Message) -> Html {
    let digits = Html::from(message.correlation_id().as_deref().map(ui::mono));
    match text(message) {
        Some(text) => Html::from(text) + ui::detail(digits),
        None => digits,
    }
}
