//! Refuses `NPMCLASS(HIGH)` together with `REPLICAS`: a switch carries only persistent messages to the next replica.

use ferrymq_mqsc::Answer;
use ferrymq_objects::{Action, AttributeValue, Definitions, Queue, QueueManager};
use ferrymq_types::{QueueName, mqrccf};

use super::Executor;

fn is_high(class: Option<&AttributeValue>) -> bool {
    class.and_then(AttributeValue::as_str) == Some("HIGH")
}

fn has_high(queue: &Queue) -> bool {
    is_high(queue.setting("NPMCLASS").as_ref())
}

/// A queue that keeps a single copy from getting `REPLICAS`.
pub(crate) fn queue_with_high_class(objects: &QueueManager) -> Option<&QueueName> {
    let mut queues = objects
        .queues
        .values()
        .filter(|_| !objects.attributes.is_replicated());
    Some(&queues.find(|it| has_high(it))?.base().name)
}

impl Executor<'_> {
    /// A queue that an earlier release has allowed keeps its setting, so that an export can be applied again.
    pub(super) fn refusal_of_message_class(
        &self,
        definitions: &Definitions,
        action: &Action,
    ) -> Option<Answer> {
        let objects = definitions.queue_managers.get(self.name())?;
        let host = self.server.host();
        let queue = match action {
            Action::Define {
                name, attributes, ..
            }
            | Action::Alter {
                name, attributes, ..
            } if is_high(attributes.get("NPMCLASS")) => {
                // Its first start runs the scripts before it converts the queue manager.
                let gets_replicas =
                    host.is_configured(self.name()) && !host.config().replication.nodes.is_empty();
                let name = QueueName::new(name).ok()?;
                let is_new = !objects.queue(&name).is_some_and(has_high);
                (is_new && (objects.attributes.is_replicated() || gets_replicas)).then_some(name)?
            }
            _ if action.replicas().is_some_and(|it| !it.is_empty()) => {
                queue_with_high_class(objects)?.clone()
            }
            _ => return None,
        };
        let text = format!(
            "A replicated queue manager cannot keep the non-persistent messages of {queue} over a restart or switch. Give the queue NPMCLASS(NORMAL), and put persistent messages."
        );
        Some(Answer::with_reason(
            "FMQ8320E",
            text,
            mqrccf::COMMAND_FAILED,
        ))
    }
}
