//! The parts of the AMQP message mapping that selectors share, so that they see a message as its consumer does.
//!
//! Only FerryMQ's own crates use this module. Section numbers are those of OASIS AMQP 1.0.

mod dead_letter;
mod id;
mod item;
mod view;

pub use dead_letter::{
    DEAD_LETTER_FACTS, DEAD_LETTER_PREFIX, Fact, copied_aliases, fact, fact_names,
};
pub use id::{Id, jms_message_id, uuid_text};
pub use item::{Elements, Item, Scalar};
pub use view::{JmsView, PROVIDER_PROPERTIES, without_header};

/// The annotation that holds `JMSDeliveryTime`.
pub const DELIVERY_TIME: &str = "x-opt-delivery-time";

/// The start of a temporary topic's address. A channel's topic root may precede it.
pub const TEMPORARY_TOPIC_PREFIX: &str = "TEMP/ferrymq-private-";

/// The property that holds the topic of a publication.
pub const TOPIC_PROPERTY: &str = "mqps.Top";

/// Whether a native property of this name is an application property, and not a header field under another name.
pub fn is_application_name(name: &str) -> bool {
    let reserved = ["JMS", "jms.", "mcd.", "mqext.", "mqps."];
    !reserved.iter().any(|prefix| name.starts_with(prefix))
}

/// Whether an application property of this name is stored as a native property.
pub fn is_native_name(name: &str) -> bool {
    is_application_name(name) && crate::properties::is_property_name(name)
}

/// Positions in the header section (3.2.1).
pub mod header {
    pub const DURABLE: usize = 0;
    pub const PRIORITY: usize = 1;
    pub const TTL: usize = 2;
    pub const COUNT: usize = 5;
}

/// Positions in the properties section (3.2.4).
pub mod field {
    pub const MESSAGE_ID: usize = 0;
    pub const USER_ID: usize = 1;
    pub const TO: usize = 2;
    pub const SUBJECT: usize = 3;
    pub const REPLY_TO: usize = 4;
    pub const CORRELATION_ID: usize = 5;
    pub const EXPIRY_TIME: usize = 8;
    pub const CREATION_TIME: usize = 9;
    pub const GROUP_ID: usize = 10;
    pub const GROUP_SEQUENCE: usize = 11;
    pub const REPLY_TO_GROUP_ID: usize = 12;
    pub const COUNT: usize = 13;
}
