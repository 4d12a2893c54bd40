//! What gets and browses ask of a message, in the form in which it is looked up.

use ferrymq_types::{Message, UnitOfWorkId};

use crate::api::MatchIds;
use crate::entry::{Entry, Member, hash_id};

/// Which messages of a queue with `ORDERKEY` a request sees.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    /// Blocked ones too.
    All,
    /// The next of each key that is free, or that this unit of work holds.
    Get(Option<UnitOfWorkId>),
    /// A get of particular messages sees all, and waits while the key of its first match is busy.
    ById(Option<UnitOfWorkId>),
}

/// `JMSMessageID` or `JMSCorrelationID`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum JmsId {
    Message,
    Correlation,
}

impl JmsId {
    /// The hashes that a message is indexed by. 0 is none.
    pub(super) fn hashes(self, entry: &Entry) -> [u32; 2] {
        match self {
            Self::Message => [
                hash_id(entry.message_id.as_bytes()),
                entry.aliases.message_id,
            ],
            Self::Correlation => [entry.correlation, entry.aliases.correlation],
        }
    }
}

/// Which messages are wanted, ready to be looked up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Wanted {
    pub(crate) ids: MatchIds,
    pub(crate) message_id: Option<u32>,
    pub(crate) correlation: Option<u32>,
    /// A selector matches only messages whose id has one of these hashes.
    pub(crate) selected: Option<(JmsId, [u32; 2])>,
    /// Of messages in groups only those whose group is all there. `MQGMO_ALL_MSGS_AVAILABLE`.
    pub(crate) complete: bool,
    pub(crate) reach: Reach,
}

impl Wanted {
    /// All zeros match any, as `None` does.
    pub(crate) fn new(ids: MatchIds) -> Self {
        let ids = MatchIds {
            message_id: ids.message_id.filter(|id| !id.is_none()),
            correlation_id: ids.correlation_id.filter(|id| !id.is_none()),
            group_id: ids.group_id.filter(|id| !id.is_none()),
            ..ids
        };
        Self {
            ids,
            message_id: ids.message_id.map(|id| hash_id(id.as_bytes())),
            correlation: ids.correlation_id.map(|id| hash_id(id.as_bytes())),
            selected: None,
            complete: false,
            reach: Reach::All,
        }
    }

    /// Whether any message will do.
    pub(crate) fn is_any(&self) -> bool {
        !self.by_message()
            && self.ids.group_id.is_none()
            && self.ids.message_sequence_number.is_none()
            && self.ids.sequence.is_none()
            && !self.complete
    }

    /// Whether ids of the message itself are asked for.
    pub(crate) fn by_message(&self) -> bool {
        self.message_id.is_some() || self.correlation.is_some()
    }

    /// Whether a message may be the wanted one of its group, or in none.
    pub(crate) fn is_member(&self, member: Option<&Member>) -> bool {
        let (group, number) = match member {
            Some(member) => (Some(member.group), member.number),
            None => (None, 1),
        };
        self.ids.group_id.is_none_or(|id| group == Some(id))
            && self
                .ids
                .message_sequence_number
                .is_none_or(|wanted| wanted == number)
    }

    /// Whether the message may be wanted. Only [`Wanted::is`] is sure: correlation ids are compared by hash here.
    pub(crate) fn may_be(&self, entry: &Entry) -> bool {
        self.ids.message_id.is_none_or(|id| id == entry.message_id)
            && self
                .correlation
                .is_none_or(|hash| entry.correlation == hash)
            && self
                .selected
                .is_none_or(|(id, hashes)| id.hashes(entry).iter().any(|it| hashes.contains(it)))
    }

    /// Whether the message is wanted. What is asked of its group was sure before.
    pub(crate) fn is(&self, message: &Message) -> bool {
        let d = &message.descriptor;
        self.ids.message_id.is_none_or(|id| id == d.message_id)
            && self
                .ids
                .correlation_id
                .is_none_or(|id| id == d.correlation_id)
    }
}
