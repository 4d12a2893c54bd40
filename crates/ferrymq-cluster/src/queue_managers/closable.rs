//! The objects that a command can close while it is decided.

use ferrymq_objects::{ObjectKind, Queue, QueueManager};
use ferrymq_types::{ChannelName, ObjectId, QueueName};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Closable {
    /// A closed local queue takes no message.
    Queue(QueueName),
    /// A closed sender or server channel does not start, so it cannot go in doubt.
    Sender(ChannelName),
}

impl Closable {
    /// `None` unless a sender or server channel has the name.
    pub fn sender(objects: &QueueManager, name: &str) -> Option<Self> {
        Some(Self::Sender(ChannelName::new(name).ok()?)).filter(|it| it.id(objects).is_some())
    }

    pub fn name(&self) -> &str {
        match self {
            Self::Queue(name) => name.as_str(),
            Self::Sender(name) => name.as_str(),
        }
    }

    /// `None` if it does not exist. An object that is deleted and defined again has a new id.
    pub fn id(&self, objects: &QueueManager) -> Option<ObjectId> {
        self.kind_and_id(objects).map(|(_, id)| id)
    }

    pub(super) fn kind_and_id(&self, objects: &QueueManager) -> Option<(ObjectKind, ObjectId)> {
        match self {
            Self::Queue(name) => {
                let queue = objects.queues.get(name)?;
                matches!(queue, Queue::Local(_)).then(|| (queue.kind(), queue.base().id))
            }
            Self::Sender(name) => {
                let channel = objects.channels.get(name)?;
                Some((channel.kind(), channel.sending()?.base.id))
            }
        }
    }
}
