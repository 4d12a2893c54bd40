//! Refuses a new `ORDERKEY` whose index may not fit into memory. A node that it killed would fail again at each restart.

use ferrymq_engine::{Failure, request};
use ferrymq_mqsc::Answer;
use ferrymq_objects::{Action, Definitions, LocalQueue, ObjectKind, Queue, QueueManager};
use ferrymq_proto::member_v1::{PlanRun, ReserveKeyIndex};
use ferrymq_runtime::engine_thread::handle::{QueueManagerHandle, unexpected};
use ferrymq_runtime::memory::Memory;
use ferrymq_types::{QueueName, ReasonCode};

use super::Executor;

/// Returns the cause of a refusal, or an empty string.
pub(crate) async fn reserve_key_index(
    call: ReserveKeyIndex,
    handle: &QueueManagerHandle,
    memory: &Memory,
) -> Result<String, Failure> {
    let queue = QueueName::new(&call.queue).map_err(|_| unexpected())?;
    let request = request::StatisticsOf(queue.clone());
    let queues = handle.connect().ask(request).await?;
    let depth = queues.get(&queue).map_or(0, |found| found.depth);
    let keys = if call.has_one_key {
        depth.min(1)
    } else {
        depth
    };
    let reserved = memory.reserve_key_index((handle.name().clone(), queue), depth, keys, call.plan);
    Ok(reserved.err().unwrap_or_default())
}

/// The queue to which `action` gives another key than `objects` has for it, and that key. The queue may be a dynamic one.
pub(super) fn new_key<'a>(
    objects: &'a QueueManager,
    action: &'a Action,
) -> Option<(QueueName, &'a str)> {
    let local = |name: &str| match objects.queue(&QueueName::new(name).ok()?)? {
        Queue::Local(queue) => Some(queue),
        Queue::Remote(_) | Queue::Alias(_) | Queue::Model(_) => None,
    };
    let (name, attributes, source) = match action {
        Action::Alter {
            kind: ObjectKind::LocalQueue,
            name,
            attributes,
        } => (name, attributes, None),
        Action::Define {
            kind: ObjectKind::LocalQueue,
            name,
            attributes,
            like,
            replace: true,
        } if local(name).is_some() => {
            let default = ObjectKind::LocalQueue.default_object();
            (name, attributes, local(like.as_deref().unwrap_or(default)))
        }
        _ => return None,
    };
    let key = match attributes.get("ORDERKEY") {
        Some(given) => given.as_str()?.trim(),
        None => source?.order_key()?,
    };
    let is_new = !key.is_empty() && local(name).and_then(LocalQueue::order_key) != Some(key);
    is_new.then_some((QueueName::new(name).ok()?, key))
}

impl Executor<'_> {
    /// Asks every member that has the queue. One that does not answer holds up no change.
    pub(super) async fn refusal_of_order_key(
        &self,
        definitions: &Definitions,
        action: &Action,
        plan: Option<PlanRun>,
    ) -> Option<Answer> {
        let objects = self.objects();
        let (queue, key) = new_key(&objects, action)?;
        let dynamic = self.dynamic_queues(Some(vec![queue.clone()])).await.ok()?;
        if dynamic.get(&queue).and_then(LocalQueue::order_key) == Some(key) {
            return None;
        }
        let mut members = self
            .others(definitions, action, queue.as_str())
            .names()
            .to_vec();
        members.push(self.name().clone());
        let call = ReserveKeyIndex {
            queue: queue.to_string(),
            has_one_key: key == LocalQueue::SINGLE_ORDER_KEY,
            plan,
        };
        let answers = self
            .server
            .replication()
            .ask_members(&members, 0, &call)
            .await;
        let causes = answers.into_iter().map(Result::unwrap_or_default);
        let (member, cause) = members
            .iter()
            .zip(causes)
            .find(|(_, cause)| !cause.is_empty())?;
        let text = format!(
            "{member} lacks the memory for ORDERKEY on {queue}: {cause}. Drain the queue or raise the node's memory limit, and repeat the command."
        );
        Some(Answer::with_reason(
            "FMQ9770E",
            text,
            ReasonCode::STORAGE_NOT_AVAILABLE,
        ))
    }
}
