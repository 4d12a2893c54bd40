//! Backs out the units of work of applications that hang.

use ferrymq_types::{ObjectId, UnitOfWorkId};

use super::BackoutHandler;
use crate::api::{AttributedCause, ConnectionId, Event, Step};
use crate::handlers::readers::reader_handler;
use crate::queues::Cause;
use crate::requests::Pending;
use crate::work::BTreeSet;

impl BackoutHandler<'_> {
    /// Backs out what applications have left lying. What channels have open ends with their connections.
    pub(crate) fn end_idle_units(&mut self, step: &mut Step<'_>) {
        for id in self
            .transactions
            .find_idle(self.catalog, self.connections, step.now)
        {
            self.time_out(step, id);
        }
    }

    /// Backs out a unit of work that took too long. The application hears of it when it uses it next, or at once if it waits there for
    /// more.
    fn time_out(&mut self, step: &mut Step<'_>, id: UnitOfWorkId) {
        let Some(unit) = self.transactions.get(id) else {
            return;
        };
        let (connection, messages) = (unit.connection, unit.gets.len());
        let read: BTreeSet<ObjectId> = unit.gets.values().map(|locked| locked.queue).collect();
        let application = self.connections.consumer(connection);
        self.transactions.revoke(connection, id);
        let position = self.back_out_unit(step, id, &AttributedCause::timed_out());
        let event = Event::UnitTimedOut {
            application,
            messages: messages as u64,
        };
        step.report(position, event);
        reader_handler!(self).fail_gets_in(step, connection, id);
        for queue in read {
            self.end_exclusive_input(step, connection, queue);
        }
    }

    /// Lets a standby open a queue that the hung application has exclusively, unless that still works on it in another unit of work.
    fn end_exclusive_input(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        queue: ObjectId,
    ) {
        let Some(handle) = self.connections.exclusive_handle(connection, queue) else {
            return;
        };
        let units = self.transactions.units_of(connection);
        let holds_messages = (units.iter().filter_map(|id| self.transactions.get(*id)))
            .any(|unit| unit.gets.values().any(|locked| locked.queue == queue));
        // A consumer with credit left waits in an empty unit of work, and would take the messages again.
        let waiting: Option<BTreeSet<UnitOfWorkId>> = (self.requests.of_connection(connection))
            .filter_map(|request| match self.requests.get(request) {
                Some(Pending::Get(p)) if p.queue == queue => Some(p.get.syncpoint),
                Some(_) | None => None,
            })
            .map(|id| {
                let unit = self.transactions.get(id?)?;
                id.filter(|_| unit.gets.is_empty() && unit.puts.is_empty())
            })
            .collect();
        let Some(waiting) = waiting.filter(|_| !holds_messages) else {
            return;
        };
        for id in waiting {
            self.transactions.revoke(connection, id);
            self.back_out_unit(step, id, &AttributedCause::timed_out());
            reader_handler!(self).fail_gets_in(step, connection, id);
        }
        self.connections
            .suspend_input(self.queues, (connection, handle));
        self.queues.check_trigger(queue, Cause::Closed);
    }
}
