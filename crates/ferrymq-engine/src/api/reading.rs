//! What reads a queue: gets and browses, and which messages they want.

use std::sync::Arc;

use ferrymq_selector::Selector;
use ferrymq_types::{
    CorrelationId, MessageDescriptor, MessageId, QueueName, Sequence, Timestamp, UnitOfWorkId,
};

use super::effect::Cursor;
use super::input::HandleId;

/// Which messages a get or a browse wants; `None` matches any. `MQMO_*`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct MatchIds {
    /// `MsgId`.
    pub message_id: Option<MessageId>,
    /// `CorrelId`.
    pub correlation_id: Option<CorrelationId>,
    /// `GroupId`.
    pub group_id: Option<CorrelationId>,
    /// `MsgSeqNumber`. A message in no group has 1.
    pub message_sequence_number: Option<u32>,
    /// The message in this place and no other, by [`crate::Got::sequence`]. It is there or it is not: 2046 with a wait, 2247 in
    /// logical order. `MQMO_MATCH_MSG_TOKEN`.
    pub sequence: Option<Sequence>,
}

/// What a get reads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// A queue by its name.
    Queue(QueueName),
    /// An open queue.
    Handle(HandleId),
    /// The message under the browse cursor of an open queue, whatever else is wanted: 2034 if it is gone.
    /// `MQGMO_MSG_UNDER_CURSOR`.
    UnderCursor(HandleId),
}

impl Source {
    /// The handle that it goes through.
    pub(crate) const fn handle(&self) -> Option<HandleId> {
        match self {
            Self::Queue(_) => None,
            Self::Handle(handle) | Self::UnderCursor(handle) => Some(*handle),
        }
    }
}

/// A get.
#[derive(Debug, Clone)]
pub struct Get {
    /// What is read.
    pub source: Source,
    /// A message that is longer than `length_max` is taken all the same, and its data cut: warning 2079.
    /// `MQGMO_ACCEPT_TRUNCATED_MSG`.
    pub accept_truncated: bool,
    /// A non-persistent message is removed at once, whatever `syncpoint` says; 2046 if that says nothing.
    /// `MQGMO_SYNCPOINT_IF_PERSISTENT`.
    pub syncpoint_if_persistent: bool,
    /// Which messages.
    pub matching: MatchIds,
    /// Only messages that satisfy this. Through a handle it is the handle's: 2046 if there is one here.
    pub selector: Option<Arc<Selector>>,
    /// Groups come one after the other, each in order; the handle says which message is next. `MQGMO_LOGICAL_ORDER`.
    pub logical_order: bool,
    /// Of a group nothing is got before all of it is there; does not count within a group in logical order.
    /// `MQGMO_ALL_MSGS_AVAILABLE`.
    pub all_messages_available: bool,
    /// Until when to wait; `None` is not at all.
    pub wait_until: Option<Timestamp>,
    /// Longest message that is taken, in bytes; a longer one stays: [`crate::Reply::TooLong`], which is 2080.
    pub length_max: Option<u32>,
    /// Bytes that data and descriptor may take together on the wire. A longer message stays, also with `accept_truncated`.
    pub response_max: Option<u32>,
    /// Ends with 2161 while the queue manager quiesces, also when it waits then. `MQGMO_FAIL_IF_QUIESCING`.
    pub fail_if_quiescing: bool,
    /// The unit of work that locks it.
    pub syncpoint: Option<UnitOfWorkId>,
    /// How it has the properties of the message.
    pub properties: PropertyOption,
    /// More than one message: the first is waited for, the others are taken if they are there. The reply is
    /// [`crate::Reply::GotMany`].
    pub many: Option<Many>,
}

impl Get {
    /// A get of any message, at once, outside a unit of work.
    #[must_use]
    pub fn of(source: Source) -> Self {
        Self {
            source,
            accept_truncated: false,
            syncpoint_if_persistent: false,
            matching: MatchIds::default(),
            selector: None,
            logical_order: false,
            all_messages_available: false,
            wait_until: None,
            response_max: None,
            length_max: None,
            fail_if_quiescing: false,
            syncpoint: None,
            properties: PropertyOption::default(),
            many: None,
        }
    }
}

/// How many messages a get takes at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Many {
    /// Most messages.
    pub messages_max: u32,
    /// Stop after the message that crosses this many bytes of data.
    pub bytes_max: u64,
}

/// A step of a browse.
#[derive(Debug, Clone)]
pub struct Browse {
    /// Which messages.
    pub matching: MatchIds,
    /// As of a get.
    pub selector: Option<Arc<Selector>>,
    /// Where to go on.
    pub step: BrowseStep,
    /// As [`Get::logical_order`]. Only through a handle.
    pub logical_order: bool,
    /// As [`Get::all_messages_available`].
    pub all_messages_available: bool,
    /// Until when to wait for a message behind the cursor; `None` is not at all. Who waits so reads nothing: it does not count
    /// for triggers, nor as input of the queue.
    pub wait_until: Option<Timestamp>,
    /// Longest message that is shown, in bytes. For a longer one the cursor does not move: [`crate::Reply::TooLong`].
    pub length_max: Option<u32>,
    /// As [`Get::accept_truncated`].
    pub accept_truncated: bool,
    /// What it does with marks.
    pub marks: MarkOptions,
    /// Nobody else gets or browses the message until the cursor moves, the handle is closed, or it is got. Only through a
    /// handle. `MQGMO_LOCK`.
    pub lock: bool,
    /// As [`Get::fail_if_quiescing`].
    pub fail_if_quiescing: bool,
    /// As [`Get::properties`].
    pub properties: PropertyOption,
}

impl Browse {
    /// A browse of any message, without a lock.
    #[must_use]
    pub fn of(step: BrowseStep) -> Self {
        Self {
            matching: MatchIds::default(),
            selector: None,
            step,
            logical_order: false,
            all_messages_available: false,
            wait_until: None,
            length_max: None,
            accept_truncated: false,
            marks: MarkOptions::default(),
            lock: false,
            fail_if_quiescing: false,
            properties: PropertyOption::default(),
        }
    }
}

/// What a browse does with marks, by which several that look at one queue keep out of each other's way without taking anything.
/// Only through a handle, and neither with a lock, nor in logical order, nor for complete groups: 2046.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct MarkOptions {
    /// Passes over what is marked for the handle, and what is marked for all if it is one of the co-operating handles. Not with
    /// [`BrowseStep::UnderCursor`]: 2046. `MQGMO_UNMARKED_BROWSE_MSG`.
    pub unmarked: bool,
    /// Marks the message for the handle, until that is closed. `MQGMO_MARK_BROWSE_HANDLE`.
    pub mark: bool,
    /// Marks the message for all co-operating handles, for `MARKINT`; 2200 if it is marked so already. Only for one of them: 2046.
    /// `MQGMO_MARK_BROWSE_CO_OP`.
    pub mark_for_all: bool,
    /// Takes the handle's mark away. `MQGMO_UNMARK_BROWSE_HANDLE`.
    pub unmark: bool,
    /// Takes the mark of all co-operating handles away. Only for one of them: 2046. `MQGMO_UNMARK_BROWSE_CO_OP`.
    pub unmark_for_all: bool,
}

/// Where a browse goes on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BrowseStep {
    /// With the first message of a queue that is wanted.
    First(QueueName),
    /// With the next one of a queue after this place, never going back.
    After(QueueName, Cursor),
    /// With the first message that is wanted, where the cursor of the handle then stands. `MQGMO_BROWSE_FIRST`.
    FirstOf(HandleId),
    /// With the next one after the cursor of the handle, never going back. `MQGMO_BROWSE_NEXT`.
    Next(HandleId),
    /// The message under the cursor of the handle again: 2034 if it is gone. `MQGMO_BROWSE_MSG_UNDER_CURSOR`.
    UnderCursor(HandleId),
}

impl BrowseStep {
    /// The handle that it goes through.
    pub(crate) const fn handle(&self) -> Option<HandleId> {
        match self {
            Self::First(_) | Self::After(..) => None,
            Self::FirstOf(handle) | Self::Next(handle) | Self::UnderCursor(handle) => Some(*handle),
        }
    }
}

/// An upper bound of the bytes that a response needs beside the data of a message.
pub(crate) fn envelope_bytes(descriptor: &MessageDescriptor) -> usize {
    const FIXED_FIELDS: usize = 768;
    const PER_PROPERTY: usize = 24;
    const FAILURE_RECORD: usize = 8 * 1024;
    let properties = &descriptor.properties;
    let subscriber = descriptor.failure.as_ref().and_then(|it| it.subscriber());
    FIXED_FIELDS
        .saturating_add(subscriber.map_or(0, |it| it.length()))
        .saturating_add(properties.length())
        .saturating_add(properties.iter().count().saturating_mul(PER_PROPERTY))
        .saturating_add(descriptor.failure.as_ref().map_or(0, |_| FAILURE_RECORD))
}

/// How a getter wants the properties of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum PropertyOption {
    /// Beside the data, unless the queue says `PROPCTL(FORCE)`. `MQGMO_PROPERTIES_AS_Q_DEF` with a message handle.
    #[default]
    AsQueueDefined,
    /// As the queue says, for a getter that takes nothing but data. `MQGMO_PROPERTIES_AS_Q_DEF` without a message handle.
    AsQueueDefinedInData,
    /// Beside the data, whatever the queue says. `MQGMO_PROPERTIES_IN_HANDLE`.
    InHandle,
    /// In a header in front of the data. `MQGMO_PROPERTIES_FORCE_MQRFH2`.
    ForceHeader,
    /// In a header in front of the data if one of them is of a kind that programs expect there, else not at all.
    /// `MQGMO_PROPERTIES_COMPATIBILITY`.
    Compatibility,
    /// Not at all. `MQGMO_NO_PROPERTIES`.
    None,
}

/// Where a getter has the properties of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Presentation {
    /// Beside the data.
    #[default]
    Beside,
    /// In a header in front of the data: `rfh2::header_of`.
    Header,
    /// Nowhere.
    Dropped,
}
