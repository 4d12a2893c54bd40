//! Trace context, which messages carry in two string properties.
//!
//! Source: W3C, "Trace Context".

use std::fmt;
use std::str::FromStr;

use crate::InvalidValue;

/// The property and HTTP header with the ids of the trace and of the sender's span.
pub const TRACE_PARENT: &str = "traceparent";
/// The property and HTTP header with vendors' additions to it.
pub const TRACE_STATE: &str = "tracestate";

/// The id of a trace: 32 lower-case hexadecimal digits, not all zero.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TraceId(String);

impl TraceId {
    /// The id in a `traceparent`; `None` if that is invalid.
    #[must_use]
    pub fn of_parent(parent: &str) -> Option<Self> {
        let fields = Vec::from_iter(parent.splitn(5, '-'));
        let [version, trace, span, flags, ref later @ ..] = fields[..] else {
            return None;
        };
        // Later versions may add fields.
        let is_readable =
            is_hex(version, 2) && version != "ff" && (later.is_empty() || version != "00");
        (is_readable && is_id(trace, 32) && is_id(span, 16) && is_hex(flags, 2))
            .then(|| Self(trace.to_owned()))
    }

    /// The selector for the messages of this trace that also satisfy `other`.
    #[must_use]
    pub fn selector(&self, other: Option<&str>) -> String {
        let own = format!("{TRACE_PARENT} LIKE '__-{self}-%'");
        match other {
            Some(other) => format!("({other}) AND {own}"),
            None => own,
        }
    }
}

/// Reads an id or a whole `traceparent`, in either case.
impl FromStr for TraceId {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        let text = text.trim().to_ascii_lowercase();
        if is_id(&text, 32) {
            return Ok(Self(text));
        }
        let why = "a trace id must be 32 hexadecimal digits that are not all zero, or a whole traceparent";
        Self::of_parent(&text).ok_or_else(|| InvalidValue(why.to_owned()))
    }
}

impl fmt::Display for TraceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

fn is_hex(text: &str, digits: usize) -> bool {
    text.len() == digits
        && text
            .bytes()
            .all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'))
}

fn is_id(text: &str, digits: usize) -> bool {
    is_hex(text, digits) && text.bytes().any(|it| it != b'0')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_valid_traceparent_has_a_trace_id() {
        let (id, span) = ("a1".repeat(16), "b2".repeat(8));
        for (parent, is_valid) in [
            (format!("00-{id}-{span}-01"), true),
            (format!("01-{id}-{span}-00-more"), true),
            (format!("00-{id}-{span}-01-more"), false),
            (format!("ff-{id}-{span}-01"), false),
            (format!("00-{id}-{span}-01").to_uppercase(), false),
            (format!("00-{:032}-{span}-01", 0), false),
            (format!("00-{id}-{:016}-01", 0), false),
            (format!("00-{id}-{span}"), false),
        ] {
            assert_eq!(
                TraceId::of_parent(&parent),
                is_valid.then(|| TraceId(id.clone())),
                "{parent}"
            );
        }
        assert_eq!(id.to_uppercase().parse(), Ok(TraceId(id)));
        assert!("%".repeat(32).parse::<TraceId>().is_err());
    }
}
