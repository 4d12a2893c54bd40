//! Message, correlation and group ids in hexadecimal digits. All have 24 bytes.

use bytes::Bytes;
use ferrymq_types::MessageId;
use ferrymq_types::amqp::Id;

use crate::InvalidValue;

/// An id as it travels, in 48 hexadecimal digits.
#[must_use]
pub fn id_text(id: &[u8]) -> String {
    MessageId::from_slice(id).unwrap_or_default().to_string()
}

/// An id of up to 48 digits, padded with zeros, or a `JMSMessageID`.
///
/// # Errors
/// It is not one. An empty text is a mistake, such as a variable that is not set.
pub fn parse_id(text: &str) -> Result<Bytes, InvalidValue> {
    if text
        .strip_prefix("ID:")
        .is_some_and(|rest| !rest.is_empty())
    {
        return Ok(Bytes::copy_from_slice(&Id::from_text(text).to_native()));
    }
    match MessageId::from_hex(text) {
        Some(id) if !text.is_empty() => Ok(Bytes::copy_from_slice(id.as_bytes())),
        _ => Err(InvalidValue(format!(
            "`{text}` is not a valid id; use up to 48 hexadecimal digits, two per byte, or a JMSMessageID with its prefix ID:"
        ))),
    }
}

/// The id of the messages that are wanted.
///
/// # Errors
/// As [`parse_id`], and for zeros alone: to a get they would mean any message.
pub fn parse_wanted_id(text: &str) -> Result<Bytes, InvalidValue> {
    let zeros = "an all-zero id would match any message; omit the option instead";
    let id = Some(parse_id(text)?).filter(|id| id.iter().any(|byte| *byte != 0));
    id.ok_or_else(|| InvalidValue(zeros.to_owned()))
}

/// An id as REST and the console take it: all 48 digits, or a `JMSMessageID`.
///
/// # Errors
/// As [`parse_wanted_id`], for fewer digits without `ID:`, and for half a byte.
pub fn parse_full_id(text: &str) -> Result<Bytes, InvalidValue> {
    let is_hex = |digits: &str| digits.bytes().all(|it| it.is_ascii_hexdigit());
    let is_cut = match text.strip_prefix("ID:") {
        Some(digits) => digits.len() % 2 == 1 && is_hex(digits),
        None => text.len() != 2 * MessageId::LENGTH,
    };
    match parse_wanted_id(text) {
        Ok(id) if !is_cut => Ok(id),
        _ => Err(InvalidValue(
            "an id must be 48 hexadecimal digits, not all zero, or a JMSMessageID".to_owned(),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_hexadecimal_and_padded() {
        assert_eq!(parse_id("0aFF").unwrap()[..3], [0x0a, 0xff, 0]);
        for bad in ["", "0", "xy", &"00".repeat(25)] {
            assert!(parse_id(bad).is_err(), "{bad}");
        }
        assert!(parse_full_id(&format!("ID:{}", "01".repeat(24))).is_ok());
        assert!(parse_full_id("01").is_err());
    }

    #[test]
    fn regression_a_jms_message_id_names_the_id_that_it_was_stored_as() {
        let long = "ID:6d62ec8f-2c5b-4f0e-9d52-0a3c1f7b9e11:1:5:1-1";
        for (shown, sent) in [
            (long, Id::String(long)),
            ("ID:AMQP_NO_PREFIX:order-17", Id::String("order-17")),
            ("ID:AMQP_BINARY:0AFF", Id::Binary(vec![0x0a, 0xff])),
            ("ID:AMQP_ULONG:7", Id::Ulong(7)),
            ("ID:616263313233", Id::String("abc123")),
        ] {
            assert_eq!(parse_id(shown).unwrap()[..], sent.to_native());
            assert_eq!(parse_full_id(shown), parse_id(shown));
        }
        assert!(parse_id("ID:").is_err() && parse_full_id("ID:012").is_err());
        assert!(parse_wanted_id("ID:AMQP_ULONG:0").is_err());
    }

    #[test]
    fn what_would_mean_any_message_is_no_filter() {
        assert!(parse_id("0000").is_ok() && parse_wanted_id("01").is_ok());
        assert!(parse_wanted_id("0000").is_err() && parse_wanted_id("00").is_err());
        assert!(parse_full_id(&"00".repeat(24)).is_err());
    }
}
