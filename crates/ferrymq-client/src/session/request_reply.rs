//! Request and reply: a message that asks, and the one that answers it, found by its correlation id.
//!
//! Source: IBM MQ, "Report options and message flags" (`MQRO_PASS_MSG_ID`, `MQRO_PASS_CORREL_ID`,
//! `MQRO_PASS_DISCARD_AND_EXPIRY`) and "Request/reply messages".

use std::time::Duration;

use bytes::Bytes;
use ferrymq_proto::v1::attribute::Value;
use ferrymq_proto::v1::{
    CloseOption, InputUse, InquireAnswer, Message, MessageDescriptor, OpenCall, Persistence,
    Property, PutRequest, PutResponse,
};
use ferrymq_types::{AMQP_PROPERTY, MessageType, ReportOptions};

/// `MQQDT_PERMANENT_DYNAMIC`.
const PERMANENT_DYNAMIC: i64 = 2;
/// `MQQDT_TEMPORARY_DYNAMIC`: such a queue takes no persistent messages.
const TEMPORARY_DYNAMIC: i64 = 3;

/// Highest expiry, in tenths of a second.
const EXPIRY_TENTHS_MAX: u32 = 999_999_999;

/// Where replies come to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReplyQueue {
    /// A dynamic queue that is made from this model, and is gone with its [`RequestHandle`](crate::RequestHandle).
    Model {
        /// `ObjectName`: the model queue.
        model: String,
        /// `DynamicQName`: a name, or the beginning of one and an asterisk; empty is `AMQ.*`.
        name: String,
    },
    /// A queue that others may use too: each takes only the replies to what it has asked.
    Named(String),
}

/// A temporary queue from `SYSTEM.DEFAULT.MODEL.QUEUE`.
impl Default for ReplyQueue {
    fn default() -> Self {
        Self::Model {
            model: "SYSTEM.DEFAULT.MODEL.QUEUE".to_owned(),
            name: String::new(),
        }
    }
}

impl ReplyQueue {
    pub(crate) fn open_call(self) -> OpenCall {
        match self {
            Self::Model { model, name } => OpenCall {
                queue: model,
                dynamic_queue: name,
                input: InputUse::AsQueueDefined.into(),
                inquire: true,
                ..OpenCall::default()
            },
            Self::Named(queue) => OpenCall {
                queue,
                input: InputUse::Shared.into(),
                inquire: true,
                ..OpenCall::default()
            },
        }
    }
}

/// The `DefinitionType` of a reply queue.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReplyQueueType(i64);

impl ReplyQueueType {
    pub(crate) fn of(answer: InquireAnswer) -> Self {
        match answer.attributes.into_iter().next().and_then(|a| a.value) {
            Some(Value::Integer(definition_type)) => Self(definition_type),
            // An alias has no such attribute: it is not dynamic itself.
            Some(Value::Text(_)) | None => Self(0),
        }
    }

    pub(crate) fn is_temporary(self) -> bool {
        self.0 == TEMPORARY_DYNAMIC
    }

    pub(crate) fn close_option(self) -> CloseOption {
        if self.0 == PERMANENT_DYNAMIC {
            CloseOption::DeletePurge
        } else {
            CloseOption::Unspecified
        }
    }

    /// Turns a put into a request whose reply goes to `queue`. The queue manager that accepts it fills in its own name.
    pub(crate) fn request(self, mut put: PutRequest, wait: Duration, queue: &str) -> PutRequest {
        let descriptor = descriptor_of(&mut put);
        descriptor.message_type = MessageType::REQUEST.get();
        descriptor.reply_to_queue = queue.to_owned();
        descriptor.reply_to_queue_manager.clear();
        if descriptor.expiry.is_none() {
            descriptor.expiry = expiry_of(wait);
            descriptor.report |= ReportOptions::NONE.with_pass_discard_and_expiry().bits();
        }
        if self.0 == TEMPORARY_DYNAMIC && descriptor.persistence() == Persistence::Unspecified {
            descriptor.set_persistence(Persistence::NonPersistent);
        }
        let lacks_correlation_id = descriptor.correlation_id.iter().all(|byte| *byte == 0);
        if lacks_correlation_id && passes_correlation_id(&put) {
            put.new_correlation_id = true;
        }
        put
    }
}

/// A reply, and what was answered to the request that it belongs to.
#[derive(Debug, Clone)]
pub struct Reply {
    /// What the put of the request was answered.
    pub request: PutResponse,
    /// `None` if none came within the wait.
    pub message: Option<Message>,
}

/// The descriptor of a put, which is made if there is none.
pub(crate) fn descriptor_of(put: &mut PutRequest) -> &mut MessageDescriptor {
    let message = put.message.get_or_insert_default();
    message.descriptor.get_or_insert_default()
}

pub(crate) fn passes_correlation_id(put: &PutRequest) -> bool {
    let descriptor = put.message.as_ref().and_then(|m| m.descriptor.as_ref());
    descriptor.is_some_and(|d| ReportOptions::from_bits(d.report).pass_correlation_id())
}

/// A wait as an expiry, in tenths of a second, rounded up: at least one, and none if it is longer than an expiry can be.
pub(crate) fn expiry_of(wait: Duration) -> Option<u32> {
    let tenths = u32::try_from(wait.as_millis().div_ceil(100)).ok()?;
    (tenths <= EXPIRY_TENTHS_MAX).then_some(tenths.max(1))
}

/// The put of a reply to a request, as the request wants it: to its reply queue, with its priority and persistence; `CorrelId` is
/// the request's `MsgId`, or its `CorrelId` with `MQRO_PASS_CORREL_ID`; `MsgId` is new, or the request's with
/// `MQRO_PASS_MSG_ID`; with `MQRO_PASS_DISCARD_AND_EXPIRY` it expires when the request would, and is discarded as that.
///
/// The reply to an AMQP request also gets the request's own id as the property `jms.Cid`, unless `data` sets that.
///
/// How the data is written (format, encoding, character set) is `data`'s descriptor's to say, of which only that counts and the
/// properties. `None` if the request names no queue for replies.
#[must_use]
pub fn reply_to(request: &MessageDescriptor, data: Message) -> Option<PutRequest> {
    if request.reply_to_queue.is_empty() {
        return None;
    }
    let report = ReportOptions::from_bits(request.report);
    let mut written = data.descriptor.unwrap_or_default();
    let is_correlation = |it: &Property| it.name == "jms.Cid" || it.name == "JMSCorrelationID";
    if !written.properties.iter().any(is_correlation) {
        written.properties.extend(jms_correlation(request));
    }
    let passes_expiry = report.pass_discard_and_expiry();
    let descriptor = MessageDescriptor {
        message_type: MessageType::REPLY.get(),
        report: if passes_expiry {
            report.discard_alone().bits()
        } else {
            0
        },
        expiry: request.expiry.filter(|_| passes_expiry),
        encoding: written.encoding,
        coded_character_set_id: written.coded_character_set_id,
        format: written.format,
        properties: written.properties,
        priority: request.priority,
        persistence: request.persistence,
        message_id: if report.pass_message_id() {
            request.message_id.clone()
        } else {
            Bytes::new()
        },
        correlation_id: if report.pass_correlation_id() {
            request.correlation_id.clone()
        } else {
            request.message_id.clone()
        },
        ..MessageDescriptor::default()
    };
    Some(PutRequest {
        queue: request.reply_to_queue.clone(),
        object_queue_manager: request.reply_to_queue_manager.clone(),
        message: Some(Message {
            descriptor: Some(descriptor),
            data: data.data,
        }),
        ..PutRequest::default()
    })
}

/// The correlation id that an AMQP requester expects: its message id, or else its correlation id.
fn jms_correlation(request: &MessageDescriptor) -> Option<Property> {
    let find = |name: &str| request.properties.iter().find(|it| it.name == name);
    find(AMQP_PROPERTY)?;
    Some(Property {
        name: "jms.Cid".to_owned(),
        value: find("jms.Mid").or_else(|| find("jms.Cid"))?.value.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const PASS_CORREL_ID: u32 = 0x40;
    const PASS_MSG_ID: u32 = 0x80;
    const PASS_DISCARD_AND_EXPIRY: u32 = 0x4000;
    const DISCARD_MSG: u32 = 0x0800_0000;
    const COA: u32 = 0x100;

    fn request(report: u32) -> MessageDescriptor {
        MessageDescriptor {
            report,
            expiry: Some(70),
            priority: Some(7),
            persistence: Persistence::Persistent.into(),
            message_id: Bytes::from_static(&[1; 24]),
            correlation_id: Bytes::from_static(&[2; 24]),
            reply_to_queue: "REPLY".into(),
            reply_to_queue_manager: "QM2".into(),
            ..MessageDescriptor::default()
        }
    }

    #[test]
    fn ids_expiry_and_discard_of_a_reply_are_as_the_report_options_of_the_request_say() {
        let new = &[][..];
        for (report, message_id, correlation_id, expiry, reports) in [
            (0, new, &[1; 24][..], None, 0),
            (PASS_MSG_ID, &[1; 24][..], &[1; 24][..], None, 0),
            (PASS_CORREL_ID, new, &[2; 24][..], None, 0),
            (
                PASS_MSG_ID | PASS_CORREL_ID,
                &[1; 24][..],
                &[2; 24][..],
                None,
                0,
            ),
            (PASS_DISCARD_AND_EXPIRY, new, &[1; 24][..], Some(70), 0),
            (DISCARD_MSG | COA, new, &[1; 24][..], None, 0),
            (
                PASS_DISCARD_AND_EXPIRY | DISCARD_MSG | COA,
                new,
                &[1; 24][..],
                Some(70),
                DISCARD_MSG,
            ),
        ] {
            let put = reply_to(&request(report), Message::default()).expect("a reply queue");
            let reply = put
                .message
                .and_then(|m| m.descriptor)
                .expect("a descriptor");
            assert_eq!(
                (
                    &reply.message_id[..],
                    &reply.correlation_id[..],
                    reply.expiry,
                    reply.report
                ),
                (message_id, correlation_id, expiry, reports),
                "{report:#x}"
            );
        }
    }

    #[test]
    fn the_reply_to_an_amqp_request_has_its_id_as_a_property() {
        let property = |name: &str, text: &str| Property {
            name: name.into(),
            value: Some(ferrymq_proto::v1::property::Value::String(text.into())),
        };
        let with = |names: &[&str]| MessageDescriptor {
            properties: names.iter().map(|name| property(name, name)).collect(),
            ..request(0)
        };
        let properties = |request: &[&str], reply: &[&str]| {
            let data = Message {
                descriptor: Some(with(reply)),
                ..Message::default()
            };
            let put = reply_to(&with(request), data).unwrap();
            put.message.unwrap().descriptor.unwrap().properties
        };
        let both = [AMQP_PROPERTY, "jms.Cid", "jms.Mid"];
        assert_eq!(properties(&both, &[]), [property("jms.Cid", "jms.Mid")]);
        assert_eq!(
            properties(&both[..2], &[]),
            [property("jms.Cid", "jms.Cid")]
        );
        assert_eq!(properties(&both[1..], &[]), []);
        let own = ["JMSCorrelationID"];
        assert_eq!(properties(&both, &own), with(&own).properties);
    }

    #[test]
    fn a_reply_goes_where_the_request_says_and_is_as_important() {
        let written = MessageDescriptor {
            format: "MQSTR".into(),
            coded_character_set_id: 819,
            priority: Some(1),
            ..MessageDescriptor::default()
        };
        let data = Message {
            descriptor: Some(written),
            data: Bytes::from_static(b"answer"),
        };
        let put = reply_to(&request(0), data).expect("a reply queue");
        assert_eq!(
            (put.queue.as_str(), put.object_queue_manager.as_str()),
            ("REPLY", "QM2")
        );
        let message = put.message.expect("a message");
        assert_eq!(&message.data[..], b"answer");
        let reply = message.descriptor.expect("a descriptor");
        assert_eq!(reply.message_type, MessageType::REPLY.get());
        assert_eq!(reply.priority, Some(7));
        assert_eq!(reply.persistence(), Persistence::Persistent);
        assert_eq!(
            (reply.format.as_str(), reply.coded_character_set_id),
            ("MQSTR", 819)
        );
    }

    #[test]
    fn a_message_that_names_no_queue_for_replies_has_none() {
        assert_eq!(
            reply_to(&MessageDescriptor::default(), Message::default()),
            None
        );
    }

    #[test]
    fn a_wait_is_an_expiry_of_at_least_a_tenth() {
        for (wait_ms, expiry) in [
            (0, Some(1)),
            (100, Some(1)),
            (101, Some(2)),
            (u64::MAX, None),
        ] {
            assert_eq!(
                expiry_of(Duration::from_millis(wait_ms)),
                expiry,
                "{wait_ms}"
            );
        }
    }
}
