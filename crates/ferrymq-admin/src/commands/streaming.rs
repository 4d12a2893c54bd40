//! Refuses a `STREAMQ` that could copy nothing.

use ferrymq_mqsc::Answer;
use ferrymq_objects::{Action, Definitions, LocalQueue, Queue, QueueManager};
use ferrymq_types::{QueueName, mqrccf};

use super::Executor;

/// Whether an action gives a queue a `STREAMQ`, or makes one that has it a transmission queue.
pub(super) fn may_conflict(objects: &QueueManager, action: &Action) -> bool {
    action.object().is_some_and(|(_, name, attributes)| {
        let streams = || local(objects, name).is_some_and(|it| it.stream_queue().is_some());
        attributes
            .text("STREAMQ")
            .is_some_and(|it| !it.trim().is_empty())
            || attributes.text("USAGE") == Some("XMITQ") && streams()
    })
}

/// A local queue, or the template of a model queue.
pub(super) fn local<'a>(objects: &'a QueueManager, name: &str) -> Option<&'a LocalQueue> {
    match objects.queues.get(&QueueName::new(name).ok()?)? {
        Queue::Local(local) => Some(local),
        Queue::Model(model) => Some(&model.template),
        Queue::Alias(_) | Queue::Remote(_) => None,
    }
}

impl Executor<'_> {
    /// A queue keeps a conflict that an earlier release has allowed, so that an export can be applied again.
    pub(super) fn refusal_of_streaming(
        &self,
        definitions: &Definitions,
        action: &Action,
    ) -> Option<Answer> {
        let before = definitions.queue_managers.get(self.name())?;
        let (_, name, _) = action.object().filter(|_| may_conflict(before, action))?;
        let mut changed = definitions.clone();
        let command = self.command(action.clone()).ok()?;
        changed
            .apply(changed.applied_index.saturating_add(1), &command)
            .ok()?;
        let conflict = |objects| QueueManager::streaming_conflict(objects, local(objects, name)?);
        let why = conflict(changed.queue_managers.get(self.name())?)?;
        (conflict(before).as_ref() != Some(&why)).then(|| {
            let text = format!("STREAMQ of {name} is refused: {why}.");
            Answer::with_reason("FMQ8321E", text, mqrccf::COMMAND_FAILED)
        })
    }
}
