//! Converts between AMQP messages and FerryMQ's descriptor, properties and data.
//!
//! | AMQP | Stored as |
//! |---|---|
//! | A string value | UTF-8 data of format `MQSTR` |
//! | One data section, or a binary value | The bytes, without a format |
//! | Any other body | The encoded sections, of format [`FORMAT_AMQP`] |
//! | `durable`, `priority`, `ttl` or else `absolute-expiry-time` | Persistence (`DEFPSIST` by default), priority (4 by default, at most 9), expiry |
//! | `message-id`, `correlation-id` | `jms.Mid`, `jms.Cid`; also `MsgId` and `CorrelId`, padded to 24 bytes or hashed |
//! | `reply-to` | `jms.Rto`; also `ReplyToQ` and `ReplyToQMgr` if it names a queue |
//! | `subject`, `creation-time`, `group-id`, `group-sequence` | `mcd.Type`, `jms.Tms`, `jms.Gid`, `jms.Seq` |
//! | `x-opt-jms-msg-type` | Also `mcd.Msd` |
//! | Application properties | Properties of the nearest type, where the name is allowed |
//! | The delay properties of ActiveMQ, and most `JMS_IBM_*` | Also the delivery time, and fields of the descriptor |
//! | Whatever these do not preserve | Encoded sections in the property [`REMAINDER_PROPERTY`] |
//!
//! A message that comes back as AMQP has the same sections, values and types, with these exceptions:
//!
//! - Delivery annotations and `AMQ_SCHEDULED_DELAY` are for one hop, and are dropped. Application properties may change their order.
//! - There is always a header, with the backout count and the remaining time to live.
//! - A reply queue on another queue manager becomes `queue://QMGR/NAME`.
//! - What was changed in the stored message, such as a property or the expiry of a dead letter, is changed.

mod encode;
mod inbound;
mod json;
mod outbound;
mod properties;
mod sections;
#[cfg(test)]
mod tests;
mod vendor;

use ferrymq_types::amqp::{field, header};

pub use inbound::{Put, to_native};
pub use json::body_as_json;
pub use outbound::{Delivery, to_amqp};
pub(crate) use sections::{Section, sections};

/// The format of data that consists of encoded AMQP body sections.
pub const FORMAT_AMQP: &str = "MQAMQP";

/// The property with what else an AMQP message had. Any application can set it, so it is checked again when it is read.
pub const REMAINDER_PROPERTY: &str = ferrymq_types::AMQP_PROPERTY;

/// The priority of a message that states none (3.2.1).
const PRIORITY_DEFAULT: u64 = 4;

const JMS_TYPE: &str = "x-opt-jms-msg-type";
const JMS_DESTINATION: &str = "x-opt-jms-dest";
const JMS_REPLY_TO: &str = "x-opt-jms-reply-to";
