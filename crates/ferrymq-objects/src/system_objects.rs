//! The names of the system objects.

use ferrymq_types::{MESSAGE_LENGTH_MAX, QueueName};

use crate::queue::LocalQueue;

/// Where triggers for channels go; every new queue manager has it.
pub const CHANNEL_INITIATION_QUEUE: &str = "SYSTEM.CHANNEL.INITQ";

/// A queue for messages that cannot be delivered; every new queue manager has it, none uses it before `DEADQ` names it.
pub const SYSTEM_DEAD_LETTER_QUEUE: &str = "SYSTEM.DEAD.LETTER.QUEUE";

/// An initiation queue for whoever wants to use it; every new queue manager has it.
pub const DEFAULT_INITIATION_QUEUE: &str = "SYSTEM.DEFAULT.INITIATION.QUEUE";

/// Where the events of the queue manager go; every new queue manager has it.
pub const QUEUE_MANAGER_EVENT_QUEUE: &str = "SYSTEM.ADMIN.QMGR.EVENT";

/// Where the performance events of its queues go; every new queue manager has it.
pub const PERFORMANCE_EVENT_QUEUE: &str = "SYSTEM.ADMIN.PERFM.EVENT";

/// Where the events of its channels go; every new queue manager has it.
pub const CHANNEL_EVENT_QUEUE: &str = "SYSTEM.ADMIN.CHANNEL.EVENT";

/// Where statistics go; every new queue manager has it.
pub const STATISTICS_QUEUE: &str = "SYSTEM.ADMIN.STATISTICS.QUEUE";

/// Holds retained publications. Unless a command defines it, the first retained publication creates it as a dynamic queue.
pub const RETAINED_QUEUE: &str = "SYSTEM.RETAINED.PUB.QUEUE";

/// The system queues on which applications' messages wait, apart from the managed queues of subscriptions. `*` matches any characters.
pub const SYSTEM_QUEUES_OF_APPLICATIONS: &[&str] = &[
    "SYSTEM.CLUSTER.TRANSMIT.*",
    SYSTEM_DEAD_LETTER_QUEUE,
    "SYSTEM.DEFAULT.LOCAL.QUEUE",
    "SYSTEM.FALLBACK.DEAD.LETTERS",
    "SYSTEM.RENAMED.*",
    "SYSTEM.*;POISON",
];

impl LocalQueue {
    /// [`RETAINED_QUEUE`] with its default limits.
    #[must_use]
    pub fn for_retained_publications() -> Self {
        let name = QueueName::new(RETAINED_QUEUE).expect("a constant that is a name");
        Self {
            max_depth: 100_000,
            max_message_length: MESSAGE_LENGTH_MAX,
            ..Self::with_defaults(name)
        }
    }
}
