//! The generated end of a temporary queue's name. See `docs/adr/0023-queue-names.md`.

use xxhash_rust::xxh3::xxh3_64;

use crate::QueueManagerName;

const LENGTH: usize = 16;

/// The last 16 characters of a generated name. They tell who created the queue, also after it has ended and on other queue managers.
/// Stored requests contain them, so the format must not change.
#[derive(Debug, Clone, Copy)]
pub struct TemporaryName<'a>(&'a str);

impl<'a> TemporaryName<'a> {
    /// The characters for a queue of an AMQP client.
    #[must_use]
    pub fn for_jms(queue_manager: &QueueManagerName, number: u64) -> String {
        let origin = tag(queue_manager.as_str(), 6);
        format!("J{origin}{:09X}", number & 0xF_FFFF_FFFF)
    }

    /// The characters for a queue of a native client, which creates it again when it reconnects.
    #[must_use]
    pub fn for_native(queue_manager: &QueueManagerName, user: &str, number: u64) -> String {
        let (origin, user) = (tag(queue_manager.as_str(), 4), tag(user, 4));
        format!("Z{origin}{user}{:07X}", number & 0xFFF_FFFF)
    }

    /// `None` unless the name ends in such characters.
    #[must_use]
    pub fn of(name: &'a str) -> Option<Self> {
        let end = name.get(name.len().checked_sub(LENGTH)?..)?;
        let mut digits = end.strip_prefix(['J', 'Z'])?.bytes();
        let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'A'..=b'F');
        digits.all(is_digit).then_some(Self(end))
    }

    /// Whether an AMQP client created the queue.
    #[must_use]
    pub fn is_jms(self) -> bool {
        self.0.starts_with('J')
    }

    /// Whether this queue manager generated it.
    #[must_use]
    pub fn is_from(self, queue_manager: &QueueManagerName) -> bool {
        let digits = if self.is_jms() { 6 } else { 4 };
        self.0.get(1..=digits) == Some(tag(queue_manager.as_str(), digits).as_str())
    }

    /// Whether it was generated for a native client of this user.
    #[must_use]
    pub fn is_for(self, user: &str) -> bool {
        !self.is_jms() && self.0.get(5..9) == Some(tag(user, 4).as_str())
    }
}

fn tag(name: &str, digits: usize) -> String {
    let mut tag = format!("{:016X}", xxh3_64(name.as_bytes()));
    tag.truncate(digits);
    tag
}
