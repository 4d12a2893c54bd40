//! Descriptors and messages between the wire and `ferrymq-types`.

use std::time::Duration;

use ferrymq_types::amqp::{DEAD_LETTER_FACTS, Scalar};
use ferrymq_types::{
    AccountingToken, ApplicationType, CorrelationId, DeadLetter, FailureRecord, MessageDescriptor,
    MessageId, MessageType, Persistence, Priority, QueueName, ReasonCode, ReportOptions, Timestamp,
};

use crate::{properties_from_wire, properties_to_wire, v1};

/// A descriptor as a caller sent it: what it left to the queue is `None`.
#[derive(Debug, Clone)]
pub struct PutDescriptor {
    /// The descriptor; its priority and persistence count only where the fields below are `None` after resolution.
    pub descriptor: MessageDescriptor,
    /// `Priority`, if given.
    pub priority: Option<Priority>,
    /// `Persistence`, if given.
    pub persistence: Option<Persistence>,
    /// The priority was above `MAXPRTY`, and is that now: warning 2049.
    pub priority_exceeds_maximum: bool,
}

/// Which fields of the context are the caller's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ContextFields {
    /// None: they are left empty.
    None,
    /// Those of the identity.
    Identity,
    /// Those of identity and origin.
    All,
}

impl ContextFields {
    /// Takes them out of the wire's descriptor.
    fn take(self, d: &mut v1::MessageDescriptor) -> Result<MessageDescriptor, ReasonCode> {
        let mut of = MessageDescriptor::default();
        match self {
            Self::None => return Ok(of),
            Self::Identity | Self::All => {
                of.user_identifier = name(core::mem::take(&mut d.user_identifier), 12)?;
                of.accounting_token = AccountingToken::new(id_bytes(&d.accounting_token)?);
                of.application_identity_data =
                    text(core::mem::take(&mut d.application_identity_data), 32)?;
            }
        }
        if self == Self::All {
            of.put_application_type = ApplicationType::new(d.put_application_type);
            of.put_application_name = name(core::mem::take(&mut d.put_application_name), 28)?;
            of.put_time = Timestamp::from_millis(d.put_time_ms);
            of.application_origin_data = text(core::mem::take(&mut d.application_origin_data), 4)?;
        }
        Ok(of)
    }
}

/// An id of `N` bytes from the wire: empty is none.
///
/// # Errors
/// 2026 if it has another length.
pub fn id<T>(
    bytes: &[u8],
    length: usize,
    make: impl FnOnce(&[u8]) -> Option<T>,
) -> Result<Option<T>, ReasonCode> {
    if bytes.is_empty() {
        return Ok(None);
    }
    if bytes.len() != length {
        return Err(ReasonCode::MD_ERROR);
    }
    make(bytes).map(Some).ok_or(ReasonCode::MD_ERROR)
}

/// As [`id`]; none is all zeros.
fn id_bytes<const N: usize>(bytes: &[u8]) -> Result<[u8; N], ReasonCode> {
    Ok(id(bytes, N, |bytes| bytes.try_into().ok())?.unwrap_or([0; N]))
}

fn text(value: String, length_max: usize) -> Result<String, ReasonCode> {
    if value.len() > length_max || value.chars().any(char::is_control) {
        return Err(ReasonCode::MD_ERROR);
    }
    Ok(value)
}

/// A fixed-width name, without the blanks that pad it.
fn name(value: String, length_max: usize) -> Result<String, ReasonCode> {
    let mut value = text(value, length_max)?;
    value.truncate(value.trim_end_matches(' ').len());
    Ok(value)
}

/// A reply queue, in a form that fits the descriptor's field.
fn reply_queue(value: String) -> Result<String, ReasonCode> {
    // Only a long or an adapted name changes.
    if (value.len() > QueueName::LENGTH_MAX || value.contains('_'))
        && let Ok(queue) = QueueName::new(&value)
    {
        return name(queue.short_name().to_owned(), QueueName::LENGTH_MAX);
    }
    name(value, QueueName::LENGTH_MAX)
}

/// Reads a descriptor from the wire; of its context what is the caller's.
///
/// # Errors
/// 2013, 2026, 2029, 2047, 2050 or 2252 for a field that is out of range; 2442, 2473 or 2478 for properties.
pub fn put_descriptor(
    mut d: v1::MessageDescriptor,
    context: ContextFields,
    now: Timestamp,
) -> Result<PutDescriptor, ReasonCode> {
    let defaults = context.take(&mut d)?;
    remove_facts(&mut d.properties);
    let or = |value: u32, default: u32| if value == 0 { default } else { value };
    let expires_at = match d.expiry {
        None => None,
        Some(0 | 1_000_000_000..) => return Err(ReasonCode::EXPIRY_ERROR),
        Some(tenths) => {
            Some(now.saturating_add(Duration::from_millis(u64::from(tenths).saturating_mul(100))))
        }
    };
    let persistence = match v1::Persistence::try_from(d.persistence) {
        Ok(v1::Persistence::Unspecified) => None,
        Ok(v1::Persistence::NonPersistent) => Some(Persistence::NonPersistent),
        Ok(v1::Persistence::Persistent) => Some(Persistence::Persistent),
        Err(_) => return Err(ReasonCode::PERSISTENCE_ERROR),
    };
    let priority_of = |p: u32| u8::try_from(p).ok().and_then(Priority::new);
    let priority = d.priority.map(|p| priority_of(p).unwrap_or(Priority::MAX));
    let priority_exceeds_maximum = d.priority.is_some_and(|p| priority_of(p).is_none());
    let descriptor = MessageDescriptor {
        report: ReportOptions::from_bits(d.report),
        message_type: MessageType::new(or(d.message_type, MessageType::DATAGRAM.get()))
            .ok_or(ReasonCode::MSG_TYPE_ERROR)?,
        expires_at,
        feedback: d.feedback,
        encoding: or(d.encoding, defaults.encoding),
        coded_character_set_id: or(d.coded_character_set_id, defaults.coded_character_set_id),
        format: name(d.format, 8)?,
        message_id: MessageId::new(id_bytes(&d.message_id)?),
        correlation_id: CorrelationId::new(id_bytes(&d.correlation_id)?),
        reply_to_queue: reply_queue(d.reply_to_queue)?,
        reply_to_queue_manager: name(d.reply_to_queue_manager, 48)?,
        group_id: CorrelationId::new(id_bytes(&d.group_id)?),
        message_sequence_number: or(d.message_sequence_number, 1),
        offset: d.offset,
        message_flags: d.message_flags,
        original_length: match d.original_length {
            None => -1,
            Some(length) => i32::try_from(length).map_err(|_| ReasonCode::ORIGINAL_LENGTH_ERROR)?,
        },
        properties: properties_from_wire(d.properties)?,
        ..defaults
    };
    Ok(PutDescriptor {
        descriptor,
        priority,
        persistence,
        priority_exceeds_maximum,
    })
}

/// Reads a descriptor that a channel passes on: everything in it counts.
///
/// # Errors
/// As [`put_descriptor`].
pub fn channel_descriptor(
    d: v1::MessageDescriptor,
    now: Timestamp,
) -> Result<MessageDescriptor, ReasonCode> {
    if d.priority
        .is_some_and(|p| p > u32::from(Priority::MAX.get()))
    {
        return Err(ReasonCode::PRIORITY_ERROR);
    }
    let PutDescriptor {
        descriptor,
        priority,
        persistence,
        ..
    } = put_descriptor(d, ContextFields::All, now)?;
    Ok(MessageDescriptor {
        priority: priority.ok_or(ReasonCode::PRIORITY_ERROR)?,
        persistence: persistence.ok_or(ReasonCode::PERSISTENCE_ERROR)?,
        ..descriptor
    })
}

/// Writes a descriptor. Expiry is what is left of it at `now`, never 0.
#[must_use]
pub fn descriptor_to_wire(
    d: &MessageDescriptor,
    backout_count: u32,
    now: Timestamp,
) -> v1::MessageDescriptor {
    v1::MessageDescriptor {
        report: d.report.bits(),
        message_type: d.message_type.get(),
        expiry: d.expires_at.map(|at| {
            u32::try_from(at.since(now).as_millis().div_ceil(100))
                .unwrap_or(u32::MAX)
                .max(1)
        }),
        feedback: d.feedback,
        encoding: d.encoding,
        coded_character_set_id: d.coded_character_set_id,
        format: d.format.clone(),
        priority: Some(u32::from(d.priority.get())),
        persistence: match d.persistence {
            Persistence::NonPersistent => v1::Persistence::NonPersistent,
            Persistence::Persistent => v1::Persistence::Persistent,
        }
        .into(),
        message_id: id_to_wire(d.message_id.as_bytes()),
        correlation_id: id_to_wire(d.correlation_id.as_bytes()),
        backout_count: d.backouts(backout_count),
        reply_to_queue: d.reply_to_queue.clone(),
        reply_to_queue_manager: d.reply_to_queue_manager.clone(),
        user_identifier: d.user_identifier.clone(),
        put_application_name: d.put_application_name.clone(),
        put_time_ms: d.put_time.as_millis(),
        group_id: id_to_wire(d.group_id.as_bytes()),
        message_sequence_number: d.message_sequence_number,
        offset: d.offset,
        message_flags: d.message_flags,
        original_length: u32::try_from(d.original_length).ok(),
        accounting_token: id_to_wire(d.accounting_token.as_bytes()),
        application_identity_data: d.application_identity_data.clone(),
        put_application_type: d.put_application_type.get(),
        application_origin_data: d.application_origin_data.clone(),
        properties: properties_to_wire(&d.properties),
        failure: d.failure.as_deref().map(failure_to_wire),
    }
}

/// Adds the facts of a dead letter that have no field, as the properties `mqext.DeadLetter*`.
pub fn add_facts(dead: &DeadLetter<'_>, properties: &mut Vec<v1::Property>) {
    remove_facts(properties);
    properties.extend(DEAD_LETTER_FACTS.iter().filter_map(|fact| {
        let value = match (fact.read)(dead) {
            Some(Scalar::String(text)) => v1::property::Value::String(text.to_owned()),
            Some(Scalar::Long(n)) => v1::property::Value::Int64(n),
            _ => return None,
        };
        Some(v1::Property {
            name: fact.property.to_owned(),
            value: Some(value),
        })
    }));
}

/// Removes the properties of [`add_facts`], which are never stored.
pub fn remove_facts(properties: &mut Vec<v1::Property>) {
    properties.retain(|it| DEAD_LETTER_FACTS.iter().all(|row| row.property != it.name));
}

/// An id of zeros is empty.
fn id_to_wire<const N: usize>(id: &[u8; N]) -> bytes::Bytes {
    if *id == [0; N] {
        return bytes::Bytes::new();
    }
    // Unlike a copied slice, this needs no second allocation when prost clones it.
    bytes::Bytes::from_owner(*id)
}

fn failure_to_wire(record: &FailureRecord) -> v1::FailureRecord {
    v1::FailureRecord {
        current: record.current.as_ref().map(|death| v1::Death {
            reason: death.reason.get(),
            cause: death.cause.clone(),
            cause_hash: death.cause_hash,
            queue_manager: death.queue_manager.to_string(),
            queue: death.queue.to_string(),
            failed: death.failed,
            last_consumer: death.last_consumer.clone(),
            time_ms: death.time.as_millis(),
            by: death.by.clone(),
        }),
        total_failed: record.total_failed,
        redrive_count: record.redrive_count,
        deaths: record
            .deaths
            .iter()
            .map(|past| v1::PastDeaths {
                queue: past.queue.to_string(),
                reason: past.reason.get(),
                count: past.count,
                first_ms: past.first.as_millis(),
                last_ms: past.last.as_millis(),
            })
            .collect(),
        deaths_left_out: record.deaths_left_out,
        cycles: record.cycles,
        poison_cycles: record.poison_cycles,
        job: record.sent.as_ref().map_or(0, |sent| sent.job),
        removed: record.removed.as_ref().map(|removed| v1::Removal {
            from: removed.from.to_string(),
            until_ms: removed.until.as_millis(),
            by: removed.by.clone(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_put_drops_the_facts_that_a_get_added() {
        let mut dead = MessageDescriptor {
            expires_at: Some(Timestamp::from_millis(900)),
            ..MessageDescriptor::default()
        };
        let (reason, now) = (ReasonCode::Q_FULL, Timestamp::ZERO);
        let header = ferrymq_types::DeadLetterHeader::wrap(
            &mut dead,
            &bytes::Bytes::new(),
            reason,
            "Q",
            "QM1",
            "qm",
            now,
        );
        let mut wire = descriptor_to_wire(&dead, 0, now);
        add_facts(
            &DeadLetter::of(&dead, &header).unwrap(),
            &mut wire.properties,
        );
        assert_eq!(
            wire.properties[0].value,
            Some(v1::property::Value::Int64(900))
        );
        let put = put_descriptor(wire, ContextFields::All, now).unwrap();
        assert!(put.descriptor.properties.is_empty());
    }

    #[test]
    fn inv_c6_a_descriptor_survives_a_channel() {
        let now = Timestamp::from_millis(1_000_000);
        let descriptor = MessageDescriptor {
            properties: ferrymq_types::Properties::new(vec![ferrymq_types::Property {
                name: "colour".into(),
                value: ferrymq_types::PropertyValue::Boolean(true),
            }])
            .unwrap(),
            report: ReportOptions::from_bits(0x0700_0000),
            message_type: MessageType::REQUEST,
            expires_at: Some(Timestamp::from_millis(1_060_000)),
            feedback: 7,
            format: "MQSTR".into(),
            priority: Priority::MAX,
            persistence: Persistence::Persistent,
            message_id: MessageId::new([1; 24]),
            correlation_id: CorrelationId::new([2; 24]),
            reply_to_queue: "R".into(),
            reply_to_queue_manager: "QM1".into(),
            user_identifier: "app".into(),
            put_application_name: "x".into(),
            put_time: Timestamp::from_millis(77),
            group_id: CorrelationId::new([3; 24]),
            message_sequence_number: 2,
            offset: 1,
            message_flags: 8,
            original_length: 70,
            accounting_token: AccountingToken::new([4; 32]),
            application_identity_data: "identity".into(),
            put_application_type: ApplicationType::new(-1),
            application_origin_data: "orig".into(),
            encoding: 273,
            coded_character_set_id: 500,
            failure: None,
            // It travels beside the descriptor.
            channel_hops: 0,
            put_queue_manager: None,
        };
        let wire = descriptor_to_wire(&descriptor, 3, now);
        assert_eq!(channel_descriptor(wire, now), Ok(descriptor));
    }

    #[test]
    fn inv_sec_p15_a_putter_cannot_set_its_origin() {
        let wire = v1::MessageDescriptor {
            user_identifier: "root".into(),
            put_application_name: "forged".into(),
            put_time_ms: 1,
            accounting_token: bytes::Bytes::from_static(&[1; 32]),
            application_identity_data: "forged".into(),
            put_application_type: 7,
            application_origin_data: "fals".into(),
            ..v1::MessageDescriptor::default()
        };
        let d = put_descriptor(wire, ContextFields::None, Timestamp::ZERO)
            .unwrap()
            .descriptor;
        assert_eq!(d, MessageDescriptor::default());
    }

    #[test]
    fn fields_out_of_range_are_refused_with_their_reason() {
        let check = |d: v1::MessageDescriptor, reason| {
            assert_eq!(
                put_descriptor(d, ContextFields::None, Timestamp::ZERO).unwrap_err(),
                reason
            );
        };
        let d = v1::MessageDescriptor::default;
        check(
            v1::MessageDescriptor {
                expiry: Some(0),
                ..d()
            },
            ReasonCode::EXPIRY_ERROR,
        );
        check(
            v1::MessageDescriptor {
                persistence: 9,
                ..d()
            },
            ReasonCode::PERSISTENCE_ERROR,
        );
        check(
            v1::MessageDescriptor {
                message_type: 3,
                ..d()
            },
            ReasonCode::MSG_TYPE_ERROR,
        );
        check(
            v1::MessageDescriptor {
                format: "ninechars".into(),
                ..d()
            },
            ReasonCode::MD_ERROR,
        );
        check(
            v1::MessageDescriptor {
                original_length: Some(1 << 31),
                ..d()
            },
            ReasonCode::ORIGINAL_LENGTH_ERROR,
        );
        let short = bytes::Bytes::from_static(b"short");
        check(
            v1::MessageDescriptor {
                message_id: short,
                ..d()
            },
            ReasonCode::MD_ERROR,
        );
    }

    #[test]
    fn a_priority_above_the_highest_is_the_highest_with_a_warning_but_not_from_a_channel() {
        let wire = v1::MessageDescriptor {
            priority: Some(10),
            persistence: v1::Persistence::Persistent.into(),
            ..v1::MessageDescriptor::default()
        };
        let put = put_descriptor(wire.clone(), ContextFields::None, Timestamp::ZERO).unwrap();
        assert_eq!(
            (put.priority, put.priority_exceeds_maximum),
            (Some(Priority::MAX), true)
        );
        assert_eq!(
            channel_descriptor(wire, Timestamp::ZERO),
            Err(ReasonCode::PRIORITY_ERROR)
        );
    }
}
