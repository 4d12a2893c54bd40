//! The generated end of a temporary queue's name. See `docs/adr/0023-queue-names.md`.

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::QueueManagerName;

const LENGTH: usize = 16;

/// Characters of a native name in front of the user's tag.
const SERIAL_LENGTH: usize = 9;

/// The last 16 characters of a generated name. They tell who created the queue, also after it has ended and on other queue managers.
/// Stored requests contain them, so the format must not change.
#[derive(Debug, Clone, Copy)]
pub struct TemporaryName<'a>(&'a str);

impl<'a> TemporaryName<'a> {
    /// The characters for a queue of an AMQP client.
    #[must_use]
    pub fn for_jms(queue_manager: &QueueManagerName, number: u64) -> String {
        let origin = jms_origin(queue_manager);
        format!("J{origin}{:09X}", number & 0xF_FFFF_FFFF)
    }

    /// The characters for a queue of a native client, which creates it again when it reconnects.
    #[must_use]
    pub fn for_native(queue_manager: &QueueManagerName, user: &str, number: u64) -> String {
        let serial = format!("Z{}{}", native_origin(queue_manager), base_36(number, 5));
        with_user_tag(&serial, user)
    }

    /// `None` unless the name ends in such characters.
    #[must_use]
    pub fn of(name: &'a str) -> Option<Self> {
        let end = name.get(name.len().checked_sub(LENGTH)?..)?;
        let (digits, highest) = match end.as_bytes() {
            [b'J', digits @ ..] => (digits, b'F'),
            // The underscore tells it from a word.
            [b'Z', digits @ .., b'_'] => (digits, b'Z'),
            _ => return None,
        };
        let is_digit = |byte: &u8| byte.is_ascii_digit() || (b'A'..=highest).contains(byte);
        digits.iter().all(is_digit).then_some(Self(end))
    }

    /// Whether an AMQP client created the queue.
    #[must_use]
    pub fn is_jms(self) -> bool {
        self.0.starts_with('J')
    }

    /// Whether this queue manager generated it.
    #[must_use]
    pub fn is_from(self, queue_manager: &QueueManagerName) -> bool {
        let origin = if self.is_jms() {
            jms_origin(queue_manager)
        } else {
            native_origin(queue_manager)
        };
        self.0.get(1..=origin.len()) == Some(origin.as_str())
    }

    /// Whether it was generated for a native client of this user.
    #[must_use]
    pub fn is_for(self, user: &str) -> bool {
        let serial = self.0.get(..SERIAL_LENGTH);
        serial.is_some_and(|serial| with_user_tag(serial, user) == self.0)
    }
}

fn jms_origin(queue_manager: &QueueManagerName) -> String {
    format!("{:06X}", xxh3_64(queue_manager.as_str().as_bytes()) >> 40)
}

fn native_origin(queue_manager: &QueueManagerName) -> String {
    base_36(xxh3_64(queue_manager.as_str().as_bytes()), 3)
}

/// The tag depends on `serial`, so a match between two users does not extend to their other queues.
fn with_user_tag(serial: &str, user: &str) -> String {
    let tag = xxh3_64_with_seed(user.as_bytes(), xxh3_64(serial.as_bytes()));
    format!("{serial}{}_", base_36(tag, 6))
}

/// The last digits of `number`, in upper case, which MQSC takes without quotes.
fn base_36(number: u64, digits: u32) -> String {
    let digit = |place| {
        let value = number.checked_div(36_u64.pow(place))? % 36;
        Some(char::from_digit(u32::try_from(value).ok()?, 36)?.to_ascii_uppercase())
    };
    (0..digits).rev().filter_map(digit).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn regression_a_native_name_tells_its_user_from_many_others() {
        let here = QueueManagerName::new("QM1").unwrap();
        let text = TemporaryName::for_native(&here, "shop", 17);
        let name = TemporaryName::of(&text).unwrap();
        assert!(name.is_for("shop") && name.is_from(&here) && !name.is_jms());
        assert!((0..300_000).all(|n| !name.is_for(&format!("user{n}"))));
    }

    #[test]
    fn words_are_not_temporary_names() {
        for name in ["ZAHLUNGSEINGANG1", "ZAHLUNGEN_INLAND", "JOURNALENTRIES01"] {
            assert!(TemporaryName::of(name).is_none(), "{name}");
        }
    }
}
