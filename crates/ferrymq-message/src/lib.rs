//! A message as the command line, REST and the console show it, and the ids and properties that their users type.
//!
//! **Invariant:** this crate knows no output format. Each interface has one serializer of a [`Message`] for its own JSON shape.

mod decoded;
mod hex_dump;
mod ids;
mod origin;
mod properties;
mod trace;

pub use decoded::Message;
pub use hex_dump::hex_dump;
pub use ids::{id_text, parse_full_id, parse_id, parse_wanted_id};
pub use origin::{log_texts, origin_selector, origin_text, queue_text};
pub use properties::{is_shown, parse_assignment, parse_property, property_text};
pub use trace::{TRACE_PARENT, TRACE_STATE, TraceId};

/// Why a text is not an id or a property.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidValue(String);
