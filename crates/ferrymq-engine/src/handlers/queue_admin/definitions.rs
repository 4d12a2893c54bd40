//! Definitions that change under the engine.

use std::sync::Arc;

use ferrymq_objects::{Queue, QueueManager};
use ferrymq_types::{ObjectId, QueueName};

use super::QueueAdminHandler;
use crate::api::Step;
use crate::handlers::provisioning::provisioning_handler;
use crate::handlers::readers::reader_handler;
use crate::queues::Undefined;
use crate::work::BTreeSet;

impl QueueAdminHandler<'_> {
    /// As `adopt_definitions` and [`QueueAdminHandler::drop_queues`], for some queues: the cost of a definition does not grow with the
    /// number of queues.
    pub(crate) fn adopt_changed(
        &mut self,
        step: &mut Step<'_>,
        before: &QueueManager,
        changed: &BTreeSet<QueueName>,
    ) -> Vec<ObjectId> {
        let qmgr = Arc::clone(self.catalog.qmgr());
        let mut could_trigger = Vec::new();
        let mut gone = BTreeSet::new();
        for name in changed {
            if let Some(Queue::Local(old)) = before.queues.get(name) {
                self.events.forget_initiation(old);
            }
            let now = match qmgr.queues.get(name) {
                Some(Queue::Local(definition)) => {
                    self.events.note_initiation(definition);
                    if provisioning_handler!(self).adopt(definition, step.now) {
                        could_trigger.push(definition.base.id);
                    }
                    Some(definition.base.id)
                }
                Some(Queue::Remote(_) | Queue::Alias(_) | Queue::Model(_)) | None => None,
            };
            if let Some(Queue::Local(old)) = before.queues.get(name)
                && now != Some(old.base.id)
            {
                gone.insert(old.base.id);
            }
        }
        // Those that were gone before are looked at again: one that is empty by now can go.
        gone.extend(self.queues.unserved());
        for id in gone {
            self.drop_queue(step, id);
        }
        could_trigger
    }

    /// Queues whose definitions are gone. One that was closed and is empty goes; anything else is kept and reported, never
    /// dropped (rule U15).
    pub(crate) fn drop_queues(&mut self, step: &mut Step<'_>) {
        let qmgr = Arc::clone(self.catalog.qmgr());
        let gone: Vec<ObjectId> = self
            .queues
            .iter()
            .filter(|q| match qmgr.queues.get(q.name()) {
                Some(Queue::Local(local)) => local.base.id != q.id(),
                Some(Queue::Remote(_) | Queue::Alias(_) | Queue::Model(_)) | None => true,
            })
            .map(|q| q.id())
            .collect();
        for id in gone {
            self.drop_queue(step, id);
        }
    }

    fn drop_queue(&mut self, step: &mut Step<'_>, id: ObjectId) {
        match self.queues.undefine(id) {
            Undefined::Empty => {
                reader_handler!(self).end_reads_of(step, id);
                self.queues.delete(self.journal, step, id);
            }
            Undefined::Kept { name, messages } => {
                reader_handler!(self).end_reads_of(step, id);
                if self.catalog.heir_of(id).is_none() {
                    self.queues.report_unknown(step, id, name, messages);
                }
            }
            Undefined::Unchanged => {}
        }
    }
}
