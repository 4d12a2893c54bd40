//! Runs the pages of redrive jobs.

use ferrymq_types::{JobOrder, ReasonCode, Sequence};

use super::RedriveHandler;
use crate::api::{Answer, ConnectionId, Failure, RequestId, Step};
use crate::handlers::moves::move_handler;
use crate::handlers::relocation::Apart;
use crate::handlers::routing::routing_handler;
use crate::jobs::{JobWork, filter_of};
use crate::queues::Leaving;

/// The request that reads pages of a job. Those of callers count up from the other end.
fn request_of(job: u32) -> RequestId {
    RequestId(u64::MAX.saturating_sub(job.into()))
}

/// The connection of all jobs, which never ends.
const CONNECTION: ConnectionId = ConnectionId(u64::MAX);

impl RedriveHandler<'_> {
    /// Makes a job that waits to be started.
    pub(crate) fn plan_job(
        &mut self,
        step: &mut Step<'_>,
        mut order: JobOrder,
        last: Option<Sequence>,
    ) -> Answer {
        filter_of(&order.filter)?;
        self.catalog.local_of(&order.from)?;
        if let Some(target) = order.to.as_ref().filter(|_| !order.canary.is_empty())
            && routing_handler!(self)
                .destination(target, None)
                .is_ok_and(|found| found.remote.is_some())
        {
            return Err(Failure::of(ReasonCode::OPTIONS_ERROR, target));
        }
        let named = order.to.iter_mut().chain(&mut order.filter.origin);
        for name in named.chain([&mut order.from]) {
            *name = self.catalog.storable(name);
        }
        self.jobs.create(self.journal, step, order, last)
    }

    /// Lets jobs go on whose time has come: a page of each.
    pub(crate) fn run_jobs(&mut self, step: &mut Step<'_>) {
        for id in self.jobs.tick(self.journal, step) {
            match self.jobs.advance(self.catalog, step.now, id) {
                JobWork::Wait => {}
                JobWork::Stop(reason) => self.jobs.stop_job(self.journal, step, id, reason),
                JobWork::Undo => self.undo_page(step, id),
                JobWork::Move(page) => {
                    self.move_messages(step, request_of(id), CONNECTION, *page, None)
                }
            }
        }
    }

    /// Takes the next messages back that a job sent and nobody has got.
    fn undo_page(&mut self, step: &mut Step<'_>, id: u32) {
        let (messages, next) = self.jobs.next_to_undo(self.queues, id);
        let apart = messages.into_iter().map(|(queue, sequence)| {
            let due = self.queues.entry(queue, sequence).and_then(|it| it.due);
            Apart::unread(queue, sequence, Leaving::TakenBack(due))
        });
        let apart = apart.collect();
        move_handler!(self).leave_apart(step, apart);
        self.jobs.undone_to(self.journal, step, id, next);
    }
}
