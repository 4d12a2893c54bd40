//! The caller's identity in the engine, which guards private queues, and its temporary topics.

use std::sync::{Once, OnceLock};

use ferrymq_engine::{Failure, TEMPORARY_TOPIC_PREFIX, is_temporary_topic, request};
use ferrymq_objects::Queue;
use ferrymq_runtime::ids;
use ferrymq_types::{QueueName, ReasonCode};

use super::Caller;

#[derive(Debug)]
pub(super) struct Ownership {
    identified: Once,
    /// The random start that the addresses of its temporary topics share.
    topic_stem: OnceLock<String>,
}

impl Ownership {
    pub(super) const fn new() -> Self {
        Self {
            identified: Once::new(),
            topic_stem: OnceLock::new(),
        }
    }
}

impl Caller {
    /// Tells the engine who the user is, before any later request.
    pub(super) fn identify(&self) {
        self.ownership.identified.call_once(|| {
            self.connection.run_as(&self.client.asker.user);
            if self.client.asker.has_role() {
                self.connection.tell(request::AllowInspection);
            }
        });
    }

    /// A defined local queue is never private, so a single call for one saves this request.
    pub(super) fn identify_reader(&self, queue: &QueueName) {
        let objects = self.queue_manager().objects();
        if !matches!(objects.queues.get(queue), Some(Queue::Local(_))) {
            self.identify();
        }
    }

    /// The address of a new topic to which only this connection can subscribe.
    pub fn create_temporary_topic(&self) -> Result<String, Failure> {
        let (stem, own) = (ids::random::<12>()?, ids::random::<8>()?);
        let new_stem = || format!("{TEMPORARY_TOPIC_PREFIX}{}", hex::encode(stem));
        let stem = self.ownership.topic_stem.get_or_init(new_stem);
        Ok(format!("{stem}{}", hex::encode(own)))
    }

    /// 2085 for the temporary topic of another connection.
    pub(super) fn check_topic_owner(&self, topic: &str) -> Result<(), Failure> {
        let stem = self.ownership.topic_stem.get();
        if !is_temporary_topic(topic) || stem.is_some_and(|stem| topic.contains(stem.as_str())) {
            return Ok(());
        }
        let failure = Failure::of(ReasonCode::UNKNOWN_OBJECT_NAME, &topic);
        Err(failure
            .explained("only the connection that created this temporary topic can subscribe to it"))
    }
}
