//! What the address of a link or of a message names.

use ferrymq_types::amqp::TEMPORARY_TOPIC_PREFIX;

/// The kinds of destination that JMS has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeKind {
    /// A queue.
    Queue,
    /// A topic.
    Topic,
    /// A queue that ends with the link that created it.
    TemporaryQueue,
    /// A topic that ends with the link that created it.
    TemporaryTopic,
}

impl NodeKind {
    /// In the order of their numbers in the annotations `x-opt-jms-dest` and `x-opt-jms-reply-to`.
    pub(crate) const ALL: [Self; 4] = [
        Self::Queue,
        Self::Topic,
        Self::TemporaryQueue,
        Self::TemporaryTopic,
    ];

    /// Whether it is a topic, temporary or not.
    #[must_use]
    pub const fn is_topic(self) -> bool {
        matches!(self, Self::Topic | Self::TemporaryTopic)
    }

    pub(crate) const fn capability(self) -> &'static str {
        match self {
            Self::Queue => "queue",
            Self::Topic => "topic",
            Self::TemporaryQueue => "temporary-queue",
            Self::TemporaryTopic => "temporary-topic",
        }
    }
}

/// A destination. Its names are not checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    /// What it is.
    pub kind: NodeKind,
    /// The queue name or topic string.
    pub name: String,
    /// The queue manager of a queue, if the address has one.
    pub queue_manager: Option<String>,
}

impl Address {
    /// Reads `NAME`, `topic://NAME`, `queue://NAME`, `queue:///NAME` or `queue://QMGR/NAME`.
    ///
    /// A prefix overrides `kind`. With neither, it is a queue. The name of a temporary topic overrides both.
    /// IBM MQ's option `targetClient` is dropped, because no message is stored with an MQRFH2.
    #[must_use]
    pub fn parse(text: &str, kind: Option<NodeKind>) -> Self {
        let mut prefixes = ["topic://", "queue:///", "queue://"].into_iter();
        let bare = prefixes
            .find_map(|it| text.strip_prefix(it))
            .unwrap_or(text);
        let (kind, queue_manager, name) = if bare.starts_with(TEMPORARY_TOPIC_PREFIX) {
            (NodeKind::TemporaryTopic, "", bare)
        } else if let Some(name) = text.strip_prefix("topic://") {
            let kind = kind.filter(|kind| kind.is_topic());
            (kind.unwrap_or(NodeKind::Topic), "", name)
        } else if let Some(path) = text.strip_prefix("queue://") {
            let (queue_manager, name) = path.split_once('/').unwrap_or(("", path));
            let kind = kind.filter(|kind| !kind.is_topic());
            (kind.unwrap_or(NodeKind::Queue), queue_manager, name)
        } else {
            (kind.unwrap_or(NodeKind::Queue), "", text)
        };
        let name = (name.strip_suffix(['0', '1']))
            .and_then(|it| it.strip_suffix("?targetClient="))
            .unwrap_or(name);
        Self {
            kind,
            name: name.to_owned(),
            queue_manager: (!queue_manager.is_empty()).then(|| queue_manager.to_owned()),
        }
    }
}
