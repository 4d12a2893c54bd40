//! Finds the subscription to which a dead letter returns.

use ferrymq_types::{QueueName, ReasonCode};

use super::{Plan, RelocationHandler};
use crate::dead_letters::Origin;
use crate::topics::is_managed;

impl RelocationHandler<'_> {
    /// The local queue that stands for the origin `name` now. 2428 if it was that of a subscription that has ended.
    pub(super) fn present_origin(
        &self,
        name: &QueueName,
        origin: &Origin,
        plan: &mut Plan,
    ) -> Result<QueueName, ReasonCode> {
        if !is_managed(name) {
            return Ok(name.clone());
        }
        let same = self.catalog.local(name).ok();
        let found = match &origin.subscriber {
            // After an import, the queue of that name may be another subscription's. `ALTER SUB` keeps queue and name.
            Some(wanted) => same
                .and_then(|queue| self.queues.get(queue)?.subscriber())
                .filter(|present| {
                    *present == wanted
                        || present.for_partner() == *wanted
                        || (wanted.durable
                            && present.name == wanted.name
                            && present.owner == wanted.owner)
                })
                .map(|_| name)
                .or_else(|| self.topics.queue_of(wanted)),
            None => same.map(|_| name),
        };
        let Some(found) = found else {
            plan.operation.set_target(origin.describe(name));
            return Err(ReasonCode::NO_SUBSCRIPTION);
        };
        Ok(found.clone())
    }

    /// The poison queue for a dead letter that failed on the local queue `name`.
    pub(super) fn poison_queue_of(&self, name: &QueueName, origin: &Origin) -> QueueName {
        let own = name.poison_queue();
        match &origin.subscriber {
            // Release 0.2.0 named it after the managed queue, and such a queue stays in use.
            Some(subscriber) if self.catalog.local(&own).is_err() => self
                .catalog
                .qmgr()
                .subscription_poison_queue(subscriber)
                .unwrap_or(own),
            Some(_) | None => own,
        }
    }
}

impl Origin {
    /// The target of a retry to `queue`, as an operator knows it.
    fn describe(&self, queue: &QueueName) -> String {
        match &self.subscriber {
            Some(it) if it.name.is_empty() => {
                format!("a subscriber of {}", it.topic.escape_debug())
            }
            Some(it) => format!("subscription {} to {}", it.name, it.topic.escape_debug()),
            None => queue.to_string(),
        }
    }
}
