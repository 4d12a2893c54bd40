//! Gives each queue its redelivery policy: by its name, or by the subscription that it belongs to.

use ferrymq_objects::{QueueManager, Redelivery};
use ferrymq_types::{FailureRecord, ObjectId, QueueName, Subscriber};

use super::Queues;
use super::queue::QueueState;
use crate::catalog::Catalog;
use crate::journal::Note;

impl QueueState {
    pub(crate) fn subscriber(&self) -> Option<&Subscriber> {
        self.subscription.as_deref()
    }

    /// Takes the settings that the redelivery policies give this queue.
    pub(super) fn resolve_policy(&mut self, qmgr: &QueueManager) {
        if self.definition.is_some() {
            self.redelivery = self.policy_under(qmgr).map(Box::new);
        }
    }

    /// What the policies of `qmgr` say of this queue.
    pub(crate) fn policy_under(&self, qmgr: &QueueManager) -> Option<Redelivery> {
        let definition = self.failure_definition()?;
        let (usage, threshold) = (qmgr.usage_of(definition), definition.backout_threshold);
        match self.subscriber() {
            Some(subscriber) => {
                qmgr.redelivery_for_subscription(&self.name, usage, threshold, subscriber)
            }
            None => qmgr.redelivery_with_threshold(self.name.as_str(), usage, threshold),
        }
    }
}

impl Queues {
    /// Makes `id` the managed queue of a subscription.
    pub(crate) fn set_subscription(
        &mut self,
        qmgr: &QueueManager,
        id: ObjectId,
        subscriber: Subscriber,
    ) {
        if let Some(q) = self.by_id.get_mut(&id) {
            q.subscription = Some(Box::new(subscriber));
            q.resolve_policy(qmgr);
            self.targets.file(qmgr, q);
            self.quotas.file(qmgr, q);
        }
    }

    /// Adds the subscription to each log entry that names a managed queue.
    pub(crate) fn label_notes(&self, catalog: &Catalog, notes: &mut [Note]) {
        let mut last: Option<&QueueState> = None;
        for note in notes
            .iter_mut()
            .filter(|it| it.detail.subscription.is_none())
        {
            let names = [note.from.as_str(), note.to.as_deref().unwrap_or_default()];
            let managed = names.into_iter().find(|it| Subscriber::is_queue_name(it));
            note.detail.subscription = managed.and_then(|name| {
                last = last
                    .filter(|q| q.name.as_str() == name)
                    .or_else(|| self.present_or_ended(catalog, name));
                last?.subscriber().map(Subscriber::label)
            });
        }
    }

    fn present_or_ended(&self, catalog: &Catalog, name: &str) -> Option<&QueueState> {
        let present = catalog.local(&QueueName::new(name).ok()?).ok();
        let ids = present.into_iter().chain(self.purges.queues());
        let ids = ids.chain(self.retiring.iter().copied());
        ids.filter_map(|id| self.get(id))
            .find(|q| q.name.as_str() == name)
    }

    /// Adds the subscription of `queue`, if it has one, to the death that has just been recorded.
    pub(crate) fn note_subscriber(&self, queue: ObjectId, record: &mut FailureRecord) {
        if let Some(subscriber) = self.get(queue).and_then(QueueState::subscriber) {
            record.details.subscriber = Some(subscriber.clone());
        }
    }
}
