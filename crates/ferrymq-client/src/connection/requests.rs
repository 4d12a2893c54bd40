//! Builders for the common forms of put and get. The wire types have every option.

use std::time::Duration;

use bytes::Bytes;

use ferrymq_proto::v1::{GetRequest, Persistence, Property, PutRequest, property};

use crate::session::{descriptor_of, expiry_of};

/// A message and its destination.
#[derive(Debug, Clone, Default)]
#[must_use]
pub struct Put(PutRequest);

impl Put {
    /// For a queue.
    pub fn queue(name: impl Into<String>) -> Self {
        Self(PutRequest {
            queue: name.into(),
            ..PutRequest::default()
        })
        .data(Bytes::new())
    }

    /// A publication on a topic string.
    pub fn topic(topic: impl Into<String>) -> Self {
        Self(PutRequest {
            topic_string: topic.into(),
            ..PutRequest::default()
        })
        .data(Bytes::new())
    }

    /// The reply to a request, as [`reply_to`](crate::reply_to) addresses it; `None` if it names no reply queue.
    #[must_use]
    pub fn reply_to(request: &crate::wire::Message) -> Option<Self> {
        crate::reply_to(
            request.descriptor.as_ref()?,
            crate::wire::Message::default(),
        )
        .map(Self)
    }

    /// Binary data.
    pub fn data(mut self, data: impl Into<Bytes>) -> Self {
        self.0.message.get_or_insert_default().data = data.into();
        self
    }

    /// Text, in UTF-8 and with the format `MQSTR`.
    pub fn text(mut self, text: impl Into<String>) -> Self {
        descriptor_of(&mut self.0).format =
            ferrymq_types::MessageDescriptor::FORMAT_STRING.to_owned();
        self.data(text.into())
    }

    /// The message survives a restart. Default: as the queue's `DEFPSIST` says.
    pub fn persistent(mut self) -> Self {
        descriptor_of(&mut self.0).set_persistence(Persistence::Persistent);
        self
    }

    /// 0 to 9. Default: the queue's `DEFPRTY`.
    pub fn priority(mut self, priority: u32) -> Self {
        descriptor_of(&mut self.0).priority = Some(priority);
        self
    }

    /// The message expires after this time.
    pub fn expiry(mut self, expiry: Duration) -> Self {
        descriptor_of(&mut self.0).expiry = expiry_of(expiry);
        self
    }

    /// The message is not delivered before this time has passed.
    pub fn delay(mut self, delay: Duration) -> Self {
        self.0.delivery_delay_ms = u64::try_from(delay.as_millis()).unwrap_or(u64::MAX);
        self
    }

    /// Adds a string property.
    pub fn property(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        let value = Some(property::Value::String(value.into()));
        let (name, properties) = (name.into(), &mut descriptor_of(&mut self.0).properties);
        if name == "jms.Cid" || name == "JMSCorrelationID" {
            // `reply_to` may have set it.
            properties.retain(|it| it.name != "jms.Cid");
        }
        properties.push(Property { name, value });
        self
    }
}

impl From<Put> for PutRequest {
    fn from(put: Put) -> Self {
        put.0
    }
}

/// Which message to get. The default, for use with a handle, takes any message and does not wait.
#[derive(Debug, Clone, Default)]
#[must_use]
pub struct Get(GetRequest);

impl Get {
    /// From a queue.
    pub fn queue(name: impl Into<String>) -> Self {
        Self(GetRequest {
            queue: name.into(),
            ..GetRequest::default()
        })
    }

    /// Waits for a message; without limit for [`Duration::MAX`].
    pub fn wait(mut self, wait: Duration) -> Self {
        self.0.wait_ms = u32::try_from(wait.as_millis()).unwrap_or(u32::MAX);
        self
    }

    /// Only messages that match an SQL-92 selector. A handle gets its selector when it is opened.
    pub fn selector(mut self, selector: impl Into<String>) -> Self {
        self.0.selector = selector.into();
        self
    }

    /// Only messages with this correlation id of 24 bytes.
    pub fn correlation_id(mut self, id: impl Into<Bytes>) -> Self {
        self.0.correlation_id = id.into();
        self
    }
}

impl From<Get> for GetRequest {
    fn from(get: Get) -> Self {
        get.0
    }
}
