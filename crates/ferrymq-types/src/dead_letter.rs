//! The facts of a dead letter, which consumers, selectors, rules and operators all see.
//!
//! They are derived when they are read, and never stored as properties. A message that is retried or sent again therefore has none.

use core::cell::OnceCell;

use crate::amqp::JmsView;
use crate::{
    DeadLetterHeader, Death, Message, MessageDescriptor, QueueName, ReasonCode, Subscriber,
    Timestamp,
};

/// Where, why and when a message was dead-lettered.
#[derive(Debug, Clone)]
pub struct DeadLetter<'a> {
    pub(crate) descriptor: &'a MessageDescriptor,
    source: Source<'a>,
    label: OnceCell<String>,
}

#[derive(Debug, Clone)]
enum Source<'a> {
    Record(&'a Death),
    /// It has no record: an application or an older release made the dead letter.
    Header(Box<DeadLetterHeader>),
}

impl<'a> DeadLetter<'a> {
    /// The facts in the failure record, or else in an MQDLH at the start of `data`; `None` if the message is not a dead letter.
    #[must_use]
    pub fn of(descriptor: &'a MessageDescriptor, data: &[u8]) -> Option<Self> {
        let record = descriptor.failure.as_deref();
        let source = match record.and_then(|record| record.current.as_ref()) {
            Some(death) => Source::Record(death),
            None => Source::Header(Box::new(DeadLetterHeader::of(descriptor, data)?)),
        };
        Some(Self {
            descriptor,
            source,
            label: OnceCell::new(),
        })
    }

    const fn death(&self) -> Option<&'a Death> {
        match self.source {
            Source::Record(death) => Some(death),
            Source::Header(_) => None,
        }
    }

    /// The reason code.
    #[must_use]
    pub fn reason(&self) -> ReasonCode {
        match &self.source {
            Source::Record(death) => death.reason,
            Source::Header(header) => header.reason,
        }
    }

    /// The queue where it failed, or that it was going to.
    #[must_use]
    pub fn queue(&self) -> &str {
        match &self.source {
            Source::Record(death) => death.queue.as_str(),
            Source::Header(header) => &header.destination_queue,
        }
    }

    /// The same as a name; `None` if an MQDLH has an invalid one.
    #[must_use]
    pub fn queue_name(&self) -> Option<QueueName> {
        match &self.source {
            Source::Record(death) => Some(death.queue.clone()),
            Source::Header(header) => QueueName::new(&header.destination_queue).ok(),
        }
    }

    /// The queue manager of that queue. An MQDLH may leave it empty.
    #[must_use]
    pub fn queue_manager(&self) -> &str {
        match &self.source {
            Source::Record(death) => death.queue_manager.as_str(),
            Source::Header(header) => &header.destination_queue_manager,
        }
    }

    /// The subscription that owns that queue.
    #[must_use]
    pub fn subscriber(&self) -> Option<&'a Subscriber> {
        self.descriptor.failure.as_ref()?.subscriber()
    }

    /// The queue, or the [`Subscriber::label`] of a managed one. No queue can have such a name.
    pub(crate) fn origin(&self) -> &str {
        match self.subscriber() {
            Some(subscriber) => self.label.get_or_init(|| subscriber.label()).as_str(),
            None => self.queue(),
        }
    }

    /// When it was dead-lettered; `None` if an MQDLH has no valid time.
    #[must_use]
    pub fn time(&self) -> Option<Timestamp> {
        match &self.source {
            Source::Record(death) => Some(death.time),
            Source::Header(header) => header.time(),
        }
    }

    /// The cause in words. An MQDLH has none.
    #[must_use]
    pub fn cause(&self) -> Option<&'a str> {
        Some(&self.death()?.cause)
    }

    /// Equal for similar causes; 0 without a cause.
    #[must_use]
    pub fn cause_hash(&self) -> u64 {
        self.death().map_or(0, |death| death.cause_hash)
    }

    /// Failed deliveries between its put or last retry and its dead-lettering. An MQDLH has no count.
    #[must_use]
    pub fn attempts(&self) -> Option<u32> {
        Some(self.death()?.failed)
    }

    /// The part of its `BackoutCount` that it has gained on the queue where it is.
    #[must_use]
    pub fn backouts_here(&self, backout_count: u32) -> u32 {
        backout_count.saturating_sub(self.descriptor.backouts(0))
    }

    /// The expiry time that an AMQP sender stated, or else the one that it had when it failed. A dead letter itself does not expire.
    #[must_use]
    pub fn original_expiry(&self) -> Option<Timestamp> {
        let stated = JmsView::new(self.descriptor).stated_expiry();
        stated.or(self.descriptor.expiry_at_failure())
    }
}

impl DeadLetterHeader {
    /// The header at the start of `data`, if the descriptor announces one and it is valid.
    #[must_use]
    pub fn of(descriptor: &MessageDescriptor, data: &[u8]) -> Option<Self> {
        let is_announced = descriptor.format == MessageDescriptor::FORMAT_DEAD_LETTER_HEADER;
        is_announced.then(|| Self::read(data).ok())?
    }

    /// Makes a descriptor describe the data behind this header, as it did before [`DeadLetterHeader::wrap`].
    pub fn restore(&self, descriptor: &mut MessageDescriptor) {
        descriptor.format.clone_from(&self.format);
        descriptor.encoding = self.encoding;
        descriptor.coded_character_set_id = self.coded_character_set_id;
    }
}

impl Message {
    /// The bytes that the descriptor's format describes: the headers, or else the body.
    #[must_use]
    pub fn front(&self) -> &[u8] {
        if self.header.is_empty() {
            &self.body
        } else {
            &self.header
        }
    }

    /// Its facts, if it is a dead letter.
    #[must_use]
    pub fn dead_letter(&self) -> Option<DeadLetter<'_>> {
        DeadLetter::of(&self.descriptor, self.front())
    }
}
