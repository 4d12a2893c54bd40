//! Requests that wait: for a message, for the store, or for both.

use std::sync::Arc;

use ferrymq_types::{
    ChannelName, Message, MessageRow, ObjectId, Position, QueueName, ReasonCode, Sequence,
    Timestamp,
};

use super::walk::Walk;
use crate::api::{
    Browse, ConnectionId, Cursor, FetchId, Get, Got, HandleId, Move, Operation, Subscribed, request,
};
use crate::connections::{BrowseLock, BrowseMove};
use crate::entry::Key;
use crate::queues::{Holder, QueueState, Wanted};
use crate::work::{BTreeMap, BTreeSet, VecDeque};

/// A request that is not answered yet.
#[allow(
    clippy::large_enum_variant,
    reason = "each of them waits, which costs far more than its bytes"
)]
#[derive(Debug)]
pub(crate) enum Pending {
    Get(Box<PendingGet>),
    Browse(Box<PendingBrowse>),
    SenderGet(SenderGet),
    DeadLetter(PendingDeadLetter),
    Move(Box<PendingMove>),
    Retained(Box<PendingRetained>),
}

/// A browse that looks for a message, waits for one, or waits for the store.
#[derive(Debug)]
pub(crate) struct PendingBrowse {
    pub(crate) connection: ConnectionId,
    pub(crate) browse: Browse,
    /// What the queue is called by who browses: an alias, perhaps.
    pub(crate) name: QueueName,
    pub(crate) queue: ObjectId,
    pub(crate) wanted: Wanted,
    /// Where the cursor was: it sees what is behind that.
    pub(crate) from: Option<Key>,
    /// How far it passed over marked messages.
    pub(crate) after: Option<Key>,
    /// Where it is, if it has a selector; `after` does not count then.
    pub(crate) walk: Option<Box<Walk>>,
    /// Messages whose ids only looked like the wanted ones.
    pub(crate) rejected: BTreeSet<Sequence>,
    /// The message under a cursor: no other.
    pub(crate) only: Option<Key>,
    /// The [`QueueState::order_revision`] of these places.
    pub(crate) order_revision: u32,
    /// It waits until its queue is in a new order.
    pub(crate) awaits_order: bool,
    /// How far it moves its handle; not if it looks at the message under the cursor.
    pub(crate) moves: Option<BrowseMove>,
    /// Whose cursor moves.
    pub(crate) handle: Option<HandleId>,
    /// What `Queues::mark_changes` was when it began to look.
    pub(crate) changes: u64,
    /// Until when it waits, and when it came: set once it waits.
    pub(crate) waiting: Option<(Timestamp, u64)>,
}

impl PendingBrowse {
    /// After a change of order, it sees what is behind its cursor now.
    pub(crate) fn follow_order(&mut self, q: &QueueState) {
        self.awaits_order = q.is_reordering();
        if !self.awaits_order && self.order_revision != q.order_revision() {
            let again = |key: Key| q.key_again(key.sequence);
            (self.from, self.only) = (self.from.map(again), self.only.map(again));
            self.order_revision = q.order_revision();
            self.begin_again();
        }
    }

    /// Goes on behind a marked message.
    pub(crate) fn pass(&mut self, key: Key) {
        self.after = Some(key);
        if let Some(walk) = self.walk.as_deref_mut() {
            walk.pass(key);
        }
    }

    /// Looks again from where it began.
    pub(crate) fn begin_again(&mut self) {
        self.after = self.from;
        if let Some(walk) = self.walk.as_deref_mut() {
            walk.begin_behind(self.from);
        }
    }

    /// A message became available.
    pub(crate) fn note(&mut self, key: Key) {
        if let Some(walk) = self.walk.as_deref_mut() {
            walk.note(key, key, &self.wanted);
        }
    }

    /// Whether the message is as asked for, where nothing else can be had: it is the next one of its group.
    pub(crate) fn is_as_asked(&self, message: &Message) -> bool {
        let asked = self.moves.as_ref().and_then(BrowseMove::matched);
        asked.is_none_or(|ids| Wanted::new(ids).is(message))
    }
}

/// Who reads a queue, as far as what may end that is concerned.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reader<'a> {
    pub(crate) connection: ConnectionId,
    /// What it calls the queue.
    pub(crate) name: &'a QueueName,
    pub(crate) queue: ObjectId,
    pub(crate) handle: Option<HandleId>,
    pub(crate) fail_if_quiescing: bool,
}

/// A dead-letter move of a sending channel, whose message may have to be read first.
#[derive(Debug)]
pub(crate) struct PendingDeadLetter {
    pub(crate) connection: ConnectionId,
    pub(crate) channel: ChannelName,
    pub(crate) sequence: Sequence,
    pub(crate) reason: ReasonCode,
    /// Whether the exception report is put that was asked for.
    pub(crate) report: bool,
}

impl Pending {
    pub(crate) const fn connection(&self) -> ConnectionId {
        match self {
            Self::Get(p) => p.connection,
            Self::Browse(p) => p.connection,
            Self::SenderGet(p) => p.connection,
            Self::DeadLetter(p) => p.connection,
            Self::Move(p) => p.connection,
            Self::Retained(p) => p.connection,
        }
    }

    /// The queue that a get or a browse reads; of others none.
    pub(crate) fn queue(&self) -> ObjectId {
        self.reader().map_or(ObjectId::ZERO, |it| it.queue)
    }

    /// What a get or a browse reads; of others nothing.
    pub(crate) const fn reader(&self) -> Option<Reader<'_>> {
        match self {
            Self::Get(p) => Some(Reader {
                connection: p.connection,
                name: &p.name,
                queue: p.queue,
                handle: p.get.source.handle(),
                fail_if_quiescing: p.get.fail_if_quiescing,
            }),
            Self::Browse(p) => Some(Reader {
                connection: p.connection,
                name: &p.name,
                queue: p.queue,
                handle: p.handle,
                fail_if_quiescing: p.browse.fail_if_quiescing,
            }),
            Self::SenderGet(_) | Self::DeadLetter(_) | Self::Move(_) | Self::Retained(_) => None,
        }
    }

    /// The handle that a get or a browse reads through.
    pub(super) fn handle(&self) -> Option<HandleId> {
        self.reader()?.handle
    }

    /// Its walk, if it has a selector.
    pub(crate) fn walk(&mut self) -> Option<&mut Walk> {
        self.search().map(|(walk, _)| walk)
    }

    /// Its walk, and its other criteria.
    pub(super) fn search(&mut self) -> Option<(&mut Walk, &Wanted)> {
        match self {
            Self::Get(p) => Some((p.walk.as_deref_mut()?, &p.wanted)),
            Self::Browse(p) => Some((p.walk.as_deref_mut()?, &p.wanted)),
            Self::SenderGet(_) | Self::DeadLetter(_) | Self::Move(_) | Self::Retained(_) => None,
        }
    }
}

/// A request for messages.
#[derive(Debug)]
pub(crate) struct SenderGet {
    pub(crate) connection: ConnectionId,
    pub(crate) request: request::SenderGet,
    pub(crate) queue: ObjectId,
    /// Messages that are taken, in their order; without a body while it is being read.
    pub(crate) chosen: Vec<Chosen>,
    /// Whether there were more when they were chosen.
    pub(crate) more: bool,
}

#[derive(Debug)]
pub(crate) struct Chosen {
    pub(crate) sequence: Sequence,
    pub(crate) message: Option<Arc<Message>>,
    pub(crate) fast: bool,
}

/// A get that looks for a message, waits for one, or waits for the store.
#[derive(Debug)]
pub(crate) struct PendingGet {
    pub(crate) connection: ConnectionId,
    pub(crate) get: Get,
    /// What the queue is called by who gets: an alias, perhaps.
    pub(crate) name: QueueName,
    pub(crate) queue: ObjectId,
    pub(crate) wanted: Wanted,
    /// Who holds the keys of the messages that it locks.
    pub(crate) holder: Option<Holder>,
    /// The message under a cursor: no other.
    pub(crate) only: Option<Cursor>,
    /// It was locked by the handle's browse, and is so again if the get fails.
    pub(crate) lock: Option<BrowseLock>,
    /// Where it is, if it has a selector.
    pub(crate) walk: Option<Box<Walk>>,
    /// Until when it waits, and when it came: set once it waits.
    pub(crate) waiting: Option<(Timestamp, u64)>,
    /// When it first found nothing.
    pub(crate) first_miss: Option<Timestamp>,
    /// The message that is locked for it while it is read.
    pub(crate) fetch: Option<(FetchId, Sequence)>,
    /// Messages whose ids only looked like the wanted ones.
    pub(crate) rejected: BTreeSet<Sequence>,
    /// What a get of many has taken, and the position that it depends on.
    pub(crate) taken: Vec<Got>,
    pub(crate) taken_bytes: u64,
    pub(crate) after: Position,
}

impl PendingGet {
    /// A message became available.
    pub(crate) fn note(&mut self, key: Key) {
        if let Some(walk) = self.walk.as_deref_mut() {
            walk.note(key, key, &self.wanted);
        }
    }
}

/// A page whose rows are being read.
#[derive(Debug)]
pub(crate) struct PendingMove {
    pub(crate) connection: ConnectionId,
    pub(crate) queue: ObjectId,
    pub(crate) request: Move,
    /// Returned with the answer, if the caller passed one.
    pub(crate) operation: Option<Box<Operation>>,
    pub(crate) last: Sequence,
    /// Up to here, no message outside `places` can match.
    pub(crate) searched: Sequence,
    /// The places of the page, and the rows that are at hand.
    pub(crate) places: Vec<Sequence>,
    pub(crate) rows: BTreeMap<Sequence, Box<MessageRow>>,
    /// Whole messages that are at hand: the bytes of non-persistent ones move with them.
    pub(crate) messages: BTreeMap<Sequence, Arc<Message>>,
    /// Messages that are being read whole.
    pub(crate) fetching: BTreeSet<Sequence>,
}

/// Who is given retained publications.
#[derive(Debug)]
pub(crate) enum Recipient {
    Subscription(u64),
    /// Another member of the uniform cluster, which retains them too.
    Member(ferrymq_types::QueueManagerName),
}

/// What waits until all retained publications are given.
#[derive(Debug)]
pub(crate) struct PendingRetained {
    pub(crate) connection: ConnectionId,
    pub(crate) to: Recipient,
    /// Not given yet.
    pub(crate) left: VecDeque<(ObjectId, Sequence)>,
    pub(crate) given: u32,
    pub(crate) after: Position,
    /// The answer to a new subscription; none if they were asked for by themselves.
    pub(crate) subscribed: Option<Box<Subscribed>>,
}

impl PendingRetained {
    pub(crate) const fn new(
        connection: ConnectionId,
        to: Recipient,
        left: VecDeque<(ObjectId, Sequence)>,
    ) -> Self {
        Self {
            connection,
            to,
            left,
            given: 0,
            after: Position::ZERO,
            subscribed: None,
        }
    }
}
