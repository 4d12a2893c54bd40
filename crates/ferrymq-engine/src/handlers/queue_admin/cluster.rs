//! The transmission queues of cluster-sender channels: permanent dynamic queues, one for each channel, that come and go with it.

use ferrymq_objects::{CHANNEL_INITIATION_QUEUE, DefinitionType, LocalQueue, Usage};
use ferrymq_types::{ATTRIBUTE_MAX, ChannelName, MESSAGE_LENGTH_MAX, Persistence, QueueName};

use super::QueueAdminHandler;
use crate::api::Step;
use crate::handlers::moves::move_handler;
use crate::handlers::provisioning::provisioning_handler;

impl QueueAdminHandler<'_> {
    /// The clusters may be others now: gives each channel its queue, and takes away those that nobody needs.
    pub(crate) fn adopt_clusters(&mut self, step: &mut Step<'_>) {
        let clusters = self.catalog.qmgr().clusters.clone();
        self.routes.retain_turns(&clusters);
        let mut changes = Vec::new();
        for sender in clusters.senders.values() {
            let name = &sender.transmission_queue;
            if self.catalog.qmgr().queues.contains_key(name) {
                continue;
            }
            let definition = transmission_queue(name, &sender.base.name, step);
            // Without room it is tried again when there is some; until then the channel's messages are refused.
            if let Ok((_, change)) = provisioning_handler!(self).add_dynamic(definition, step.now) {
                changes.push(change);
            }
        }
        let position = self.journal.write_any(step, changes);
        for sender in clusters.senders.values() {
            let id = self.catalog.local(&sender.transmission_queue).ok();
            if let Some(q) = id.and_then(|id| self.queues.get_mut(id)) {
                q.changed(position);
            }
        }
        let who = self.catalog.myself();
        for id in self.catalog.queues_without_channel() {
            let is_empty = self
                .queues
                .get(id)
                .is_some_and(|q| q.depth() == 0 && q.sender().is_none());
            if is_empty {
                self.delete_dynamic(step, id, &who);
            }
        }
        move_handler!(self).reroute_all(step);
    }
}

fn transmission_queue(name: &QueueName, channel: &ChannelName, step: &Step<'_>) -> LocalQueue {
    let mut queue = LocalQueue::with_defaults(name.clone());
    queue.base.altered = step.now;
    queue.base.default_persistence = Persistence::Persistent;
    queue.created = step.now;
    queue.usage = Usage::Transmission;
    queue.definition_type = DefinitionType::PermanentDynamic;
    queue.max_depth = ATTRIBUTE_MAX;
    queue.max_message_length = MESSAGE_LENGTH_MAX;
    queue.trigger = true;
    queue.trigger_data = channel.to_string();
    queue.initiation_queue = QueueName::new(CHANNEL_INITIATION_QUEUE).ok();
    queue
}
