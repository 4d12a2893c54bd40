//! Runs purges, and deletes the dynamic queues that they have emptied.

use ferrymq_types::{AccountReason, ObjectId, Position, ReasonCode, Sequence};

use super::QueueAdminHandler;
use crate::api::{Reply, Step};
use crate::handlers::messages::message_handler;
use crate::queues::{Cause, ChannelCause, PurgeWaiter};

impl QueueAdminHandler<'_> {
    /// Removes the present messages of a queue: the first page now, and the others in ticks.
    pub(super) fn purge(
        &mut self,
        step: &mut Step<'_>,
        id: ObjectId,
        who: &str,
        waiter: Option<PurgeWaiter>,
    ) {
        let last = Sequence::new(self.journal.last_sequence());
        self.queues.begin_purge(id, last, who, waiter);
        if self.queues.purge_needs_mark(id) {
            self.queues.mark_purge(self.journal, step, id, who);
        }
        self.purge_page(step, id);
    }

    pub(crate) fn continue_purges(&mut self, step: &mut Step<'_>) {
        while let Some(id) = self.queues.next_purge() {
            self.purge_page(step, id);
        }
    }

    fn purge_page(&mut self, step: &mut Step<'_>, id: ObjectId) {
        if let Some((page, who)) = self.queues.purge_page(id) {
            let reason = AccountReason::Cleared;
            message_handler!(self).take_away(step, &page, &reason, &who, Vec::new());
        }
        let Some((waiters, is_complete)) = self.queues.end_purge(id) else {
            return;
        };
        self.queues
            .unmark_purge(self.catalog, self.journal, step, id);
        let queue = self.queues.get(id);
        let is_empty = queue.is_none_or(|q| q.depth() == 0);
        // A command that failed on another member may have reopened it.
        let is_closed = is_empty && queue.is_none_or(|q| q.is_closed());
        let after = queue.map_or(self.journal.position(), |q| q.last_change());
        for waiter in waiters {
            let (request, reply) = match waiter {
                PurgeWaiter::Clear(request, count) => {
                    (request, is_complete.then_some(Reply::Cleared(count)))
                }
                PurgeWaiter::Close(request) => (request, is_closed.then_some(Reply::Done)),
            };
            step.reply(
                request,
                after,
                reply.ok_or_else(|| ReasonCode::OBJECT_IN_USE.into()),
            );
        }
        if !is_empty {
            self.queues
                .trigger_channel(self.catalog, step, id, ChannelCause::Check);
            self.queues.check_trigger(id, Cause::Closed);
        }
    }

    /// Purges the messages that have returned to deleted queues, and removes each queue with its last message.
    pub(crate) fn retire(&mut self, step: &mut Step<'_>) {
        for id in self.queues.retiring() {
            if self.queues.get(id).is_some_and(|q| q.has_purgeable()) {
                let who = self.catalog.myself();
                self.purge(step, id, &who, None);
            }
            self.retire_if_empty(step, id);
        }
    }

    /// Returns the position of the queue's last change.
    pub(super) fn retire_if_empty(&mut self, step: &mut Step<'_>, id: ObjectId) -> Position {
        let last = self.queues.last_change(id);
        if self.queues.depth(id) > 0 {
            return last;
        }
        let deleted = self.queues.finish_retiring(self.journal, step, id);
        deleted.unwrap_or(Position::ZERO)
    }
}
