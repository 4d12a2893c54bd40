//! Turns a stored message into the AMQP message for one consumer.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrymq_amqp::message::{Delivery, to_amqp};
use ferrymq_amqp::{Payload, Terminus};
use ferrymq_conversion::Representation;
use ferrymq_engine::Got;
use ferrymq_runtime::conversion::Reading;
use ferrymq_selector::Selector;
use ferrymq_types::amqp::{Id, JmsView, TOPIC_PROPERTY, without_header};
use ferrymq_types::{DeadLetterHeader, MessageDescriptor, Priority, TemporaryName};

use crate::amqp::request_ids::RequestIds;
use crate::application::{Answer, Caller};

#[derive(Debug)]
pub(super) struct Presenter {
    is_jms: bool,
    /// For a subscriber: the channel's `TPROOT`, which precedes the topics that it knows.
    topic_root: Option<String>,
    /// The correlation ids in its selector, by their native form.
    selected_ids: BTreeMap<[u8; 24], Box<str>>,
    request_ids: Arc<RequestIds>,
}

impl Presenter {
    pub(super) fn new(
        source: &Terminus,
        opened: &Answer,
        is_jms: bool,
        request_ids: Arc<RequestIds>,
    ) -> Self {
        let topic_root = match (opened, source.destination()) {
            (Answer::Subscribed(it), Some(address)) => it.topic.strip_suffix(&address.name),
            _ => None,
        };
        let selector = source
            .selector
            .as_deref()
            .and_then(|it| Selector::parse_for_consumer(it).ok());
        let ids = selector.iter().flat_map(Selector::correlation_ids);
        let selected_ids = ids
            .map(|id| (Id::from_text(id).to_native(), id.into()))
            .collect();
        Self {
            is_jms,
            topic_root: topic_root.map(str::to_owned),
            selected_ids,
            request_ids,
        }
    }

    /// Text is sent in UTF-8. What cannot be converted arrives as bytes.
    pub(super) fn payload(
        &self,
        got: &mut Got,
        probe_priority: Option<Priority>,
        caller: &Caller,
    ) -> Payload {
        let descriptor = &got.message.descriptor;
        let backouts = descriptor.backouts(got.backout_count);
        if is_other_text(&without_header(descriptor, got.message.front())) {
            convert_text(got);
        }
        let descriptor = &got.message.descriptor;
        let request_id = self.request_id(descriptor, caller);
        let mut delivery =
            Delivery::new(caller.queue_manager_name().as_str(), backouts, caller.now());
        delivery.is_jms = self.is_jms;
        delivery.probe_priority = probe_priority;
        // The reply may be sent through another member, and only the name of a JMS queue tells where it is.
        delivery.qualifies_reply_to = TemporaryName::of(&descriptor.reply_to_queue)
            .is_some_and(|it| !it.is_jms())
            && caller.definitions().attributes.uniform_cluster().is_some();
        delivery.correlation_id = request_id.as_deref();
        delivery.topic = self.topic_root.as_deref().and_then(|root| {
            JmsView::new(descriptor)
                .text(TOPIC_PROPERTY)?
                .strip_prefix(root)
        });
        to_amqp(&got.message, &delivery)
    }

    /// The id that the requester sent, if this is a native reply to it.
    fn request_id(&self, reply: &MessageDescriptor, caller: &Caller) -> Option<Box<str>> {
        if reply.correlation_id.is_none() {
            return None;
        }
        let native = JmsView::new(reply).native_correlation_id()?;
        let selected = self.selected_ids.get(native).cloned();
        selected.or_else(|| self.request_ids.find(caller.user(), native))
    }
}

/// Whether it is text in a character set other than UTF-8.
fn is_other_text(descriptor: &MessageDescriptor) -> bool {
    descriptor.format == MessageDescriptor::FORMAT_STRING
        && descriptor.coded_character_set_id != MessageDescriptor::CCSID_UTF8
        && !JmsView::new(descriptor).is_bytes_message()
}

/// Converts text to UTF-8. An MQDLH stays in front of it, because it may hold the only facts of the dead letter.
fn convert_text(got: &mut Got) {
    let header = DeadLetterHeader::of(&got.message.descriptor, got.message.front());
    if let Some(header) = &header {
        let message = Arc::make_mut(&mut got.message);
        header.restore(&mut message.descriptor);
        message.body = message.data().slice(DeadLetterHeader::LENGTH..);
        message.header.clear();
    }
    let reading = Reading {
        target: Some(Representation::of(&MessageDescriptor::default())),
        ..Reading::default()
    };
    reading.apply(got);
    if let Some(header) = header {
        let message = Arc::make_mut(&mut got.message);
        let time = header.time().unwrap_or(message.descriptor.put_time);
        message.header = DeadLetterHeader::wrap(
            &mut message.descriptor,
            &message.header,
            header.reason,
            &header.destination_queue,
            &header.destination_queue_manager,
            &header.put_application_name,
            time,
        );
    }
}
