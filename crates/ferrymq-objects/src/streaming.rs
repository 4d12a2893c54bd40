//! Which queues can be a `STREAMQ`.

use ferrymq_types::QueueName;

use crate::queue::{LocalQueue, Queue, Usage};
use crate::queue_manager::QueueManager;
use crate::resolve::Target;

impl QueueManager {
    /// Why `source` cannot copy its messages to its `STREAMQ`. A target that is missing may still be defined.
    #[must_use]
    pub fn streaming_conflict(&self, source: &LocalQueue) -> Option<String> {
        let (name, target) = (&source.base.name, source.stream_queue()?);
        let end = |name: &QueueName| match self.resolve_for_output(name, None).ok()?.target {
            Target::Local(local) => Some(local),
            Target::Remote { .. } | Target::Cluster(_) => None,
        };
        let target_queue = end(&target);
        let is_transmission = |queue: &LocalQueue| queue.usage == Usage::Transmission;
        if is_transmission(source) || target_queue.is_some_and(is_transmission) {
            return Some("a transmission queue can neither have nor be a STREAMQ; use a remote queue to copy to another queue manager".to_owned());
        }
        let chain = "a copy is not copied again";
        if target == *name || target_queue.is_some_and(|it| it.base.name == *name) {
            return Some(format!("{name} cannot be its own STREAMQ"));
        }
        if target_queue.is_some_and(|it| it.stream_queue().is_some()) {
            return Some(format!("{target} has a STREAMQ itself, and {chain}"));
        }
        let feeds_source = |queue: &&Queue| match queue {
            Queue::Local(it) if it.base.name != *name => {
                let its_target = it.stream_queue().and_then(|it| end(&it));
                its_target.is_some_and(|it| it.base.name == *name)
            }
            Queue::Local(_) | Queue::Model(_) | Queue::Alias(_) | Queue::Remote(_) => false,
        };
        let earlier = &self.queues.values().find(feeds_source)?.base().name;
        Some(format!("{name} is the STREAMQ of {earlier}, and {chain}"))
    }
}
