//! The object of `auth explain`, read as the client's interface reads it.

use std::collections::BTreeSet;

use ferrymq_amqp::Address;
use ferrymq_engine::ObjectName;
use ferrymq_objects::{AmqpChannel, AuthorityObject, QUEUE_MANAGER_PROFILE, QueueManager};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_types::QueueName;

pub(super) enum Destination {
    Queue(ObjectName),
    /// A whole topic string.
    Topic(String),
    Other(AuthorityObject, String),
}

impl Destination {
    pub(super) fn queue_manager() -> Self {
        Self::Other(
            AuthorityObject::QueueManager,
            QUEUE_MANAGER_PROFILE.to_owned(),
        )
    }

    /// `amqp` is the client's channel, if it is an AMQP one.
    pub(super) fn parse(
        request: &pb::ExplainAccessRequest,
        objects: &QueueManager,
        amqp: Option<AmqpChannel<'_>>,
    ) -> Result<Self, String> {
        let text = request.object.as_str();
        let kind = match (text, request.object_type.to_ascii_uppercase().as_str()) {
            ("", _) | (_, "QMGR") => return Ok(Self::queue_manager()),
            (_, "") => AuthorityObject::Queue,
            (_, word) => AuthorityObject::from_type_word(word)
                .ok_or("the object type is not an OBJTYPE of SET AUTHREC")?,
        };
        if kind == AuthorityObject::Topic
            && let Ok(topic) = objects.resolve_topic(text, "")
        {
            return Ok(Self::Topic(topic.as_str().to_owned()));
        }
        let string = text.strip_prefix("topic://");
        if kind == AuthorityObject::Topic || string.is_some() {
            let root = amqp.map(|channel| channel.topic_root);
            let root = root.filter(|root| *root != AmqpChannel::default().topic_root);
            let topic = objects.resolve_topic(root.unwrap_or_default(), string.unwrap_or(text));
            let topic = topic.map_err(|_| "the topic string or the channel's TPROOT is invalid")?;
            return Ok(Self::Topic(topic.as_str().to_owned()));
        }
        if kind != AuthorityObject::Queue || text.starts_with('@') {
            return Ok(Self::Other(kind, text.to_owned()));
        }
        let name = if amqp.is_some() || text.starts_with("queue://") {
            let address = Address::parse(text, None);
            let queue = QueueName::from_address(&address.name);
            let target = queue
                .stem()
                .and_then(|_| objects.target_at_address(&address.name));
            let queue_manager = address.queue_manager.unwrap_or_default();
            ObjectName::parse(target.unwrap_or(queue).as_str(), &queue_manager)
        } else {
            let (queue, queue_manager) = text.split_once('@').unwrap_or((text, ""));
            ObjectName::parse(queue, queue_manager)
        };
        name.map(Self::Queue).map_err(|_| {
            "the object is not a valid QUEUE, QUEUE@QMGR, queue://QMGR/QUEUE or topic://STRING"
                .to_owned()
        })
    }

    pub(super) const fn kind(&self) -> AuthorityObject {
        match self {
            Self::Queue(_) => AuthorityObject::Queue,
            Self::Topic(_) => AuthorityObject::Topic,
            Self::Other(kind, _) => *kind,
        }
    }

    /// The channel's `AUTOQ` model, if using this queue would create it. `dynamic` are the dynamic queues that exist.
    pub(super) fn model(
        &self,
        objects: &QueueManager,
        dynamic: &BTreeSet<QueueName>,
        amqp: Option<AmqpChannel<'_>>,
    ) -> Option<Self> {
        let Self::Queue(name) = self else {
            return None;
        };
        let model = ObjectName::parse(amqp?.automatic_model?, "").ok()?;
        let is_new = name.queue_manager.is_none()
            && !dynamic.contains(&name.queue)
            && !objects.queues.contains_key(&name.queue)
            && objects.resolve_for_output(&name.queue, None).is_err();
        is_new.then_some(Self::Queue(model))
    }
}
