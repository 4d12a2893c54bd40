//! Annotations and properties that instruct ActiveMQ Classic, Artemis or IBM MQ. Each takes effect, is refused, or gives a warning.
//!
//! Frameworks copy the properties of a received message to the next one, so none that a consumer can see is refused.

use std::time::Duration;

use ferrymq_types::amqp::{DELIVERY_TIME, JmsView};
use ferrymq_types::{MessageDescriptor, MessageType, ReasonCode, ReportOptions, Timestamp};

use super::Put;
use super::sections::Parts;
use crate::Error;
use crate::wire::{Item, Scalar};

/// It is not stored: a consumer that forwards the message would delay it again.
pub(super) const DELAY: &str = "AMQ_SCHEDULED_DELAY";

const DUPLICATE_ID: &str = "_AMQ_DUPL_ID does not remove duplicates; a send that Qpid JMS repeats after a failover is stored once, and the consumer must detect other repeats";
const LAST_VALUE: &str = "_AMQ_LVQ_NAME does not replace older messages; give them a time to live, or let the consumer skip them";
const GROUP_ID: &str = "_AMQ_GROUP_ID does not group messages; set JMSXGroupID, and ORDERKEY('JMSXGroupID') on the queue";
const RETAIN: &str =
    "JMS_IBM_Retain does not retain a publication; publish and subscribe with a native client";
const LAST_IN_GROUP: &str = "JMS_IBM_Last_Msg_In_Group reaches JMS consumers, but does not complete an MQ group; put such groups with a native client";
const DESCRIPTOR: &str = "JMS_IBM_MQMD_* properties do not set the descriptor; use the JMS header fields and JMS_IBM_Format, _MsgType, _Feedback and _Report_*, or a native client";
const REPORT: &str = "JMS_IBM_Report_* gives no report without a queue in JMSReplyTo";
const REPRESENTATION: &str = "JMS_IBM_Format and JMS_IBM_Character_Set apply only to a BytesMessage, and text is stored as MQSTR in UTF-8; send the encoded bytes, or convert in the get or the channel";

pub(super) fn apply(parts: &Parts<'_>, now: Timestamp, put: &mut Put) -> Result<(), Error> {
    let after = |ms| now.saturating_add(Duration::from_millis(ms));
    for (key, value) in parts.annotations.iter().flat_map(|it| it.value.entries()) {
        if !key.content().starts_with(b"x-opt-delivery-") {
            continue;
        }
        match (key.text().unwrap_or_default(), value.number()) {
            (DELIVERY_TIME, Some(ms @ 1..)) => put.deliver_at = Some(Timestamp::from_millis(ms)),
            ("x-opt-delivery-delay", Some(ms @ 1..)) => {
                put.deliver_at = put.deliver_at.or(Some(after(ms)))
            }
            (name @ ("x-opt-delivery-repeat" | "x-opt-delivery-cron"), _) => {
                refuse_repeats(name, value)?
            }
            _ => {}
        }
    }
    for (key, value) in parts.application.iter().flat_map(|it| it.value.entries()) {
        if !matches!(
            key.content().first_chunk(),
            Some(b"AMQ_" | b"_AMQ" | b"JMS_")
        ) || value.scalar() == Some(Scalar::Null)
        {
            continue;
        }
        let name = key.text().unwrap_or_default();
        match name {
            DELAY | "_AMQ_SCHED_DELIVERY" => {
                let ms = number::<i64>(name, value)?.try_into().unwrap_or(0);
                let at = if name == DELAY {
                    after(ms)
                } else {
                    Timestamp::from_millis(ms)
                };
                put.deliver_at = put.deliver_at.max(Some(at));
            }
            "AMQ_SCHEDULED_REPEAT" | "AMQ_SCHEDULED_CRON" => refuse_repeats(name, value)?,
            "_AMQ_DUPL_ID" => put.warnings.push(DUPLICATE_ID),
            "_AMQ_LVQ_NAME" => put.warnings.push(LAST_VALUE),
            "_AMQ_GROUP_ID" => put.warnings.push(GROUP_ID),
            _ => put
                .warnings
                .extend(apply_ibm(name, value, &mut put.descriptor)?),
        }
    }
    Ok(())
}

fn refuse_repeats(name: &str, value: Item<'_>) -> Result<(), Error> {
    if value.content().is_empty() || integer(value) == Some(0) {
        return Ok(());
    }
    let text = format!(
        "{name}: repeated delivery is not supported; send each message with its own delivery delay"
    );
    Err(Error::from_reason(
        ReasonCode::FUNCTION_NOT_SUPPORTED,
        &text,
    ))
}

/// Returns a warning if the property has no effect.
fn apply_ibm(
    name: &str,
    value: Item<'_>,
    descriptor: &mut MessageDescriptor,
) -> Result<Option<&'static str>, Error> {
    let is_bytes = JmsView::new(descriptor).is_bytes_message();
    match name.strip_prefix("JMS_IBM_").unwrap_or_default() {
        "MsgType" => {
            let kind = MessageType::new(number(name, value)?)
                .ok_or_else(|| invalid(name, "an MQMT_* value"))?;
            // A reply may have copied the type of its request.
            if kind != MessageType::REQUEST {
                descriptor.message_type = kind;
            }
        }
        "Feedback" => descriptor.feedback = number::<i32>(name, value)?.cast_unsigned(),
        "Encoding" if is_bytes => descriptor.encoding = number::<i32>(name, value)?.cast_unsigned(),
        "Format" => {
            let format = value.text().map(str::trim_end).filter(|it| it.len() <= 8);
            let format = format.ok_or_else(|| invalid(name, "at most 8 characters"))?;
            if !is_bytes {
                return Ok((format != descriptor.format).then_some(REPRESENTATION));
            }
            format.clone_into(&mut descriptor.format);
        }
        "Character_Set" if is_bytes => {
            descriptor.coded_character_set_id =
                character_set(value).ok_or_else(|| invalid(name, "a CCSID, such as 1208"))?;
        }
        "Character_Set" if character_set(value) != Some(MessageDescriptor::CCSID_UTF8) => {
            return Ok(Some(REPRESENTATION));
        }
        "Retain" if integer(value) != Some(0) => return Ok(Some(RETAIN)),
        "Last_Msg_In_Group" => return Ok(Some(LAST_IN_GROUP)),
        field if field.starts_with("MQMD_") => return Ok(Some(DESCRIPTOR)),
        field if field.starts_with("Report_") => {
            let options = ReportOptions::from_bits(number(name, value)?);
            if options.wants_any() && descriptor.reply_to_queue.is_empty() {
                return Ok(Some(REPORT));
            }
            descriptor.report = ReportOptions::from_bits(descriptor.report.bits() | options.bits());
        }
        _ => {}
    }
    Ok(None)
}

/// A CCSID, or Java's name of a character set.
fn character_set(value: Item<'_>) -> Option<u32> {
    let Some(name) = value.text() else {
        return value.number()?.try_into().ok();
    };
    match name.to_ascii_uppercase().replace(['-', '_'], "").as_str() {
        "UTF8" => Some(MessageDescriptor::CCSID_UTF8),
        "UTF16" => Some(1200),
        "ISO88591" => Some(819),
        "USASCII" => Some(367),
        name => ["IBM", "CP", "WINDOWS", ""]
            .iter()
            .find_map(|prefix| name.strip_prefix(prefix)?.parse().ok()),
    }
}

/// JMS converts a string property to a number.
fn integer(value: Item<'_>) -> Option<i64> {
    match value.scalar() {
        Some(Scalar::String(text)) => text.parse().ok(),
        Some(Scalar::Int(n)) => Some(n.into()),
        Some(Scalar::Long(n)) => Some(n),
        _ => value.number()?.try_into().ok(),
    }
}

fn number<N: TryFrom<i64>>(name: &str, value: Item<'_>) -> Result<N, Error> {
    let number = integer(value).and_then(|n| N::try_from(n).ok());
    number.ok_or_else(|| invalid(name, "a whole number that is not negative"))
}

fn invalid(name: &str, expected: &str) -> Error {
    let text = format!("the property {name} must be {expected}");
    Error::from_reason(ReasonCode::PROPERTY_TYPE_ERROR, &text)
}
