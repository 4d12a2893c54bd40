//! Handles that lead to other members of a uniform cluster. Their names are resolved there for each message, and may become topic
//! aliases after the open, so a put needs `PUB` for any topic that is new to its handle.

use ferrymq_engine::{Failure, Object, ObjectName, Opened};
use ferrymq_objects::Authority;
use ferrymq_runtime::authorities::topics_on_members;
use ferrymq_types::TopicString;

use super::Session;

#[derive(Debug, Clone)]
pub(super) struct Outbound {
    name: ObjectName,
    /// The index of the definitions that last allowed a put.
    checked_at: Option<u64>,
    /// The topics that were allowed. As on one queue manager, they stay so until the close.
    topics: Vec<TopicString>,
}

impl Session {
    pub(super) fn note_outbound(&self, opened: &Opened) {
        let handle = self.caller.queue_manager();
        if let Ok(name) = ObjectName::parse(&opened.resolved_queue, &opened.resolved_queue_manager)
            && !handle
                .authorities()
                .arrivals(
                    &handle.objects(),
                    (&name.queue, name.queue_manager.as_ref()),
                )
                .is_empty()
        {
            let outbound = Outbound {
                name,
                checked_at: None,
                topics: Vec::new(),
            };
            self.calls().outbound.insert(opened.handle, outbound);
        }
    }

    /// The topics on which other members may publish a put through a handle. 2035 if it would publish without authority.
    pub(super) fn check_outbound(&self, object: &Object) -> Result<Vec<TopicString>, Failure> {
        let Object::Handle(handle) = object else {
            return Ok(Vec::new());
        };
        let queue_manager = self.caller.queue_manager();
        let index = || Some(queue_manager.authorities().members_index());
        let mut outbound = match self.calls().outbound.get(handle) {
            None => return Ok(Vec::new()),
            Some(it) if it.checked_at == index() => return Ok(it.topics.clone()),
            Some(it) => it.clone(),
        };
        outbound.checked_at = index();
        for topic in topics_on_members(queue_manager, &outbound.name) {
            if !outbound.topics.contains(&topic) {
                let asker = &self.caller.client.asker;
                asker.may_topic(queue_manager, topic.as_str(), &[Authority::Publish])?;
                outbound.topics.push(topic);
            }
        }
        self.calls().outbound.insert(*handle, outbound.clone());
        Ok(outbound.topics)
    }
}
