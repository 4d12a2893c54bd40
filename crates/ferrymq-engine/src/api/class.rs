//! The one classification of requests: whether they change anything, and what they use.

use ferrymq_types::{Sequence, UnitOfWorkId};

use super::{BrowseStep, Get, HandleId, ObjectName, Put, Request};

/// While puts of its connection are parked, a request may pass them if it uses none of their queues, handles and units of work.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Class<'a> {
    /// Changes nothing, and passes no parked request.
    Query,
    /// Passes no parked request.
    Change,
    /// Passes all parked requests.
    Independent,
    /// Reads the attributes of an open queue, or of the queue manager.
    Inquiry(Option<HandleId>),
    Put(&'a Put),
    Get(&'a Get),
    Browse(&'a BrowseStep),
    /// Opens a queue for input.
    Input(&'a ObjectName),
    Handle(HandleId),
    Close(HandleId),
    /// Creates or looks for a subscription.
    Subscription,
    /// Uses one or two units of work, and commits neither.
    Units(UnitOfWorkId, Option<UnitOfWorkId>),
    /// Commits some messages of the first unit of work. The second is the id of the outcome.
    Acknowledgement(UnitOfWorkId, Option<UnitOfWorkId>, &'a [Sequence]),
    Commit(UnitOfWorkId),
    Prepare(UnitOfWorkId),
    /// Reports the outcome of a unit of work, and passes no parked request.
    Outcome(UnitOfWorkId),
}

impl Class<'_> {
    /// For a request whose reply can report a commit: the id of that commit, if it has one.
    pub(crate) const fn reported_commit(self) -> Option<Option<UnitOfWorkId>> {
        match self {
            Self::Put(put) => Some(put.token),
            Self::Commit(id) | Self::Outcome(id) => Some(Some(id)),
            Self::Query
            | Self::Change
            | Self::Independent
            | Self::Inquiry(_)
            | Self::Get(_)
            | Self::Browse(_)
            | Self::Input(_)
            | Self::Handle(_)
            | Self::Close(_)
            | Self::Subscription
            | Self::Units(..)
            | Self::Acknowledgement(..)
            | Self::Prepare(_) => None,
        }
    }
}

impl Request {
    /// Whether it changes nothing. If the queue manager ends before it answers such a request, nothing is in doubt.
    #[must_use]
    pub fn is_read_only(&self) -> bool {
        matches!(self.class(), Class::Query | Class::Inquiry(_))
    }
}
