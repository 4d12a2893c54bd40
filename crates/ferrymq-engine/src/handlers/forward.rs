//! Sends the messages of an outbox, or of a queue that is handed over, to another member in the order of their puts.

use std::ops::Bound::Excluded;
use std::sync::Arc;

use ferrymq_types::{Message, MessageRow, ObjectId, ReasonCode, Sequence};

use super::handler;
use crate::api::{State, Step};
use crate::entry::{Entry, row_of};
use crate::forwarding::{Place, Progress, way_to};
use crate::handlers::moves::move_handler;
use crate::handlers::relocation::{Plan, Precedence, relocation_handler};
use crate::limits::SELECTION_ROWS_MAX;
use crate::redistribution::transit;
use crate::requests::{FetchedFor, RowsFor};
use crate::work::BTreeMap;

handler! {
    ForwardHandler, forward_handler! in forward;
    reads { redistribution }
    writes { catalog, journal, bodies, queues, routes, connections, topics, jobs, dead_letters, events, requests, forwarding }
}

type Rows = BTreeMap<Sequence, Box<MessageRow>>;

impl ForwardHandler<'_> {
    /// Sends the next page of a queue. `read` has the rows that the store has just returned.
    pub(crate) fn send(&mut self, step: &mut Step<'_>, queue: ObjectId, read: Option<Rows>) {
        let mut plan = Plan::default();
        let progress = self.plan_page(step, queue, read, &mut plan);
        self.forwarding
            .set_progress(queue, progress.unwrap_or_default());
        if !plan.arrived.is_empty() {
            move_handler!(self).carry_out(step, plan);
        }
    }

    /// A message was read whole; `None` if it is damaged.
    pub(crate) fn fetched(
        &mut self,
        step: &mut Step<'_>,
        (queue, sequence): Place,
        read: Option<(Box<MessageRow>, Arc<Message>)>,
    ) {
        let read = read.filter(|_| self.queues.entry(queue, sequence).is_some());
        let rows = read.map(|(row, message)| {
            self.bodies.recall(sequence, &message);
            Rows::from_iter([(sequence, row)])
        });
        self.send(step, queue, rows);
    }

    fn plan_page(
        &mut self,
        step: &mut Step<'_>,
        id: ObjectId,
        mut read: Option<Rows>,
        plan: &mut Plan,
    ) -> Option<Progress> {
        let (name, member) = self.forwarding.destination(self.queues, id)?;
        let (way, is_ready) = way_to(self.catalog, self.routes, &member)?;
        let has_room = (self.redistribution.refusal_at(&member, &name))
            .is_none_or(|reason| reason == ReasonCode::Q_FULL && self.forwarding.is_awaited(id));
        let queue = self
            .queues
            .get(id)
            .filter(|it| is_ready && has_room && !it.is_faulted())?;
        let page: Vec<(Sequence, Entry)> = queue
            .entries(Excluded(queue.purged_up_to()))
            .filter(|(_, entry)| entry.state != State::Uncommitted)
            .take_while(|(_, entry)| matches!(entry.state, State::Available | State::Delayed))
            .take(SELECTION_ROWS_MAX)
            .collect();
        let way = self.queues.get(way)?.definition()?.clone();
        for (at, &(sequence, entry)) in page.iter().enumerate() {
            self.queues.check_room(&way, 0).ok()?;
            let row = match self.bodies.get(sequence).cloned() {
                Some(message) => {
                    // One that was only read ahead could be evicted before it has moved.
                    self.bodies.recall(sequence, &message);
                    Some(Box::new(row_of(&message, entry.body)))
                }
                None if entry.is_persistent() => read.as_mut().and_then(|it| it.remove(&sequence)),
                None => None,
            };
            let Some(mut row) = row else {
                let was_asked = at == 0 && read.is_some();
                return self.read(step, id, page.get(at..)?, was_asked);
            };
            let place = (self.queues.get(id)?, sequence);
            transit::pack(&mut row.descriptor, place, &entry);
            let (from, to) = ((id, sequence), (&name, &member));
            relocation_handler!(self).plan_departure(
                step,
                from,
                &row,
                (&way, Precedence::InOrder),
                to,
                plan,
            );
            self.forwarding
                .note_departure(sequence, *plan.arrived.last()?);
        }
        let last = *plan.arrived.last()?;
        (page.len() == SELECTION_ROWS_MAX).then_some(Progress::Sent(last))
    }

    /// Reads the rest of a page. A row that `was_asked` for in vain is read whole, which reports damage.
    fn read(
        &mut self,
        step: &mut Step<'_>,
        queue: ObjectId,
        rest: &[(Sequence, Entry)],
        was_asked: bool,
    ) -> Option<Progress> {
        let &(first, entry) = rest.first()?;
        if entry.is_persistent() && !was_asked {
            let stored = rest.iter().take_while(|(_, it)| it.is_persistent());
            let sequences = stored.map(|(sequence, _)| *sequence).collect();
            self.requests
                .read_rows(step, RowsFor::Forwarding(queue), queue, sequences);
        } else {
            let key = self.queues.get(queue)?.key(first, entry.priority);
            self.requests
                .fetch_for(step, FetchedFor::Forwarding, queue, first);
            self.queues.read_ahead(self.bodies, step, queue, key);
        }
        Some(Progress::Reading)
    }
}
