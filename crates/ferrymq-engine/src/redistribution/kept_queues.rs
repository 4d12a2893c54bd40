//! The queues that a suspended member does not drain yet, because a connection stays there for their messages.

use ferrymq_types::{CorrelationId, MessageDescriptor, ObjectId, QueueName, Timestamp};

use super::{Redistribution, View};
use crate::api::ConnectionId;
use crate::catalog::Catalog;
use crate::entry::Member;
use crate::limits::{GROUP_REST_WAIT, PRESENCE_INTERVAL, REPLY_WAIT};
use crate::queues::{QueueState, Queues};
use crate::requests::PendingGet;
use crate::work::{BTreeMap, BTreeSet, Bookmark, Page};

/// Beyond so many reasons, a new group counts as unfinished for its whole time.
const REASONS_MAX: usize = 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reason {
    /// No other member can read the queue.
    ExclusiveInput,
    /// The connection has named it as the reply queue of a request.
    Reply(ConnectionId),
    /// The connection has got a part of this group from it; `None` for the groups beyond [`REASONS_MAX`].
    Group(ConnectionId, Option<CorrelationId>),
}

/// Every member follows them, because a suspension can come at any time.
#[derive(Debug, Default)]
pub(super) struct KeptQueues {
    until: BTreeMap<(ObjectId, Reason), Timestamp>,
    /// The connections of the hand-overs that let it keep no queue.
    overridden_by: BTreeSet<ConnectionId>,
}

/// Where a request expects its reply, and for how long.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ExpectedReply {
    queue: ObjectId,
    until: Timestamp,
}

impl KeptQueues {
    pub(super) fn is_empty(&self) -> bool {
        self.until.is_empty()
    }

    pub(super) fn is_overridden(&self) -> bool {
        !self.overridden_by.is_empty()
    }

    pub(super) fn contains(&self, queue: ObjectId) -> bool {
        let first = self.until.range((queue, Reason::ExclusiveInput)..).next();
        !self.is_overridden() && first.is_some_and(|((it, _), _)| *it == queue)
    }

    /// Whether a connection expects a reply there. A hand-over does not change that.
    pub(super) fn is_reply_queue(&self, queue: ObjectId) -> bool {
        let key = |id| (queue, Reason::Reply(ConnectionId(id)));
        self.until.range(key(0)..=key(u64::MAX)).next().is_some()
    }

    pub(super) fn note_consumer(&mut self, queue: &QueueState) {
        if queue.exclusive() {
            self.until.insert(
                (queue.id(), Reason::ExclusiveInput),
                Timestamp::from_millis(u64::MAX),
            );
        }
    }

    /// Forgets the reasons that have ended. Returns the queues that have none left, and whether it has seen all.
    pub(super) fn review(
        &mut self,
        View {
            queues,
            connections,
            now,
            ..
        }: View<'_>,
        page: &mut Page,
        mark: &mut Bookmark<(ObjectId, Reason)>,
    ) -> (Vec<ObjectId>, bool) {
        let mut ended = Vec::new();
        let check = |&(queue, reason): &(ObjectId, Reason), until: &Timestamp| {
            let holds = queues.get(queue).is_some_and(|queue| match reason {
                Reason::ExclusiveInput => queue.exclusive(),
                Reason::Reply(it) | Reason::Group(it, _) => connections.application(it).is_some(),
            });
            ended.extend((!holds || *until <= now).then_some((queue, reason)));
        };
        let is_complete = page.visit(mark, |rest| self.until.range(rest), check);
        let released = ended.into_iter().filter_map(|key| {
            self.until.remove(&key);
            (!self.contains(key.0)).then_some(key.0)
        });
        (released.collect(), is_complete)
    }
}

impl Redistribution {
    /// Whether the messages of a queue must leave, even for a member without a consumer.
    pub(crate) fn drains(&self, queue: ObjectId) -> bool {
        self.is_suspended && !self.kept.contains(queue)
    }

    /// `None` unless the message is a request whose reply could move to another member.
    pub(crate) fn expected_reply(
        &self,
        catalog: &Catalog,
        message: &MessageDescriptor,
        now: Timestamp,
    ) -> Option<ExpectedReply> {
        // A message that is only passed on names its requester's queue manager.
        if !self.is_member()
            || message.reply_to_queue.is_empty()
            || !message.reply_to_queue_manager.is_empty()
        {
            return None;
        }
        let name = QueueName::new(&message.reply_to_queue).ok()?;
        let (name, _) = catalog.qmgr().resolve_reply_to(&name, None);
        let queue = catalog.qmgr().resolve_for_input(&name).ok()?.0.base.id;
        let until = message
            .expires_at
            .unwrap_or_else(|| now.saturating_add(REPLY_WAIT));
        (!catalog.is_dynamic(queue)).then_some(ExpectedReply { queue, until })
    }

    pub(crate) fn note_request(
        &mut self,
        connection: ConnectionId,
        reply: ExpectedReply,
        now: Timestamp,
    ) {
        let until = self
            .kept
            .until
            .entry((reply.queue, Reason::Reply(connection)))
            .or_insert(reply.until);
        *until = reply.until.max(*until);
        self.review_within(now, PRESENCE_INTERVAL);
    }

    pub(super) fn note_group_reader(&mut self, get: &PendingGet, member: Member, now: Timestamp) {
        let key = |group| (get.queue, Reason::Group(get.connection, group));
        let (all, own) = (&mut self.kept.until, key(Some(member.group)));
        if !member.last {
            let has_room = all.len() < REASONS_MAX || all.contains_key(&own);
            all.insert(
                if has_room { own } else { key(None) },
                now.saturating_add(GROUP_REST_WAIT),
            );
            self.review_within(now, PRESENCE_INTERVAL);
        } else if !self.is_suspended {
            all.remove(&own);
        } else if let Some(until) = all.get_mut(&own) {
            // The next review resumes the drain.
            *until = now;
        }
    }

    /// Keeps no queue until [`Self::end_drain_all`].
    pub(crate) fn drain_all(
        &mut self,
        catalog: &Catalog,
        queues: &Queues,
        connection: ConnectionId,
        now: Timestamp,
    ) {
        self.kept.overridden_by.insert(connection);
        self.peers.adopt(catalog, true);
        self.follow_offers(catalog, queues, now);
        self.review_soon(now);
    }

    pub(super) fn end_drain_all(&mut self, connection: ConnectionId, now: Timestamp) {
        if self.kept.overridden_by.remove(&connection) {
            self.review_soon(now);
        }
    }
}
