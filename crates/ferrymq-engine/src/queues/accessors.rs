//! The parts of a queue that other components may see. `QueueState` documents the fields.

use ferrymq_objects::{LocalQueue, Redelivery};
use ferrymq_types::{ChannelName, ObjectId, Position, QueueName, Sequence};

use super::dead_groups::{Attended, DeadGroups};
use super::held::Held;
use super::marks::Marks;
use super::queue::QueueState;
use super::suspects::Suspects;
use super::waiters::Waiters;
use crate::work::BTreeMap;

impl QueueState {
    pub(crate) fn id(&self) -> ObjectId {
        self.id
    }

    pub(crate) fn name(&self) -> &QueueName {
        &self.name
    }

    pub(crate) fn definition(&self) -> Option<&LocalQueue> {
        self.definition.as_deref()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed
    }

    pub(crate) fn last_change(&self) -> Position {
        self.last_change
    }

    pub(crate) fn keeps_expired(&self) -> bool {
        self.keeps_expired
    }

    pub(crate) fn sender(&self) -> Option<&ChannelName> {
        self.sender.as_ref()
    }

    pub(crate) fn dead(&self) -> Option<&DeadGroups> {
        self.dead.as_deref()
    }

    pub(crate) fn attended(&self) -> Option<Attended> {
        self.attended
    }

    pub(crate) fn redelivery(&self) -> Option<&Redelivery> {
        self.redelivery.as_deref()
    }

    pub(crate) fn marks(&self) -> Option<&Marks> {
        self.marks.as_deref()
    }

    pub(crate) fn poison(&self) -> &BTreeMap<Sequence, Held> {
        &self.poison
    }

    /// Of a transmission queue: the messages that its channel can send, or has sent without a confirmation.
    pub(crate) fn in_flight(&self) -> u64 {
        self.depth()
            .saturating_sub(self.uncommitted)
            .saturating_sub(self.delayed())
            .saturating_sub(self.held_back())
    }

    pub(crate) fn waiters(&self) -> &Waiters {
        &self.waiters
    }

    pub(crate) fn browsers(&self) -> &Waiters {
        &self.browsers
    }

    pub(crate) fn suspects(&self) -> &Suspects {
        &self.suspects
    }

    pub(crate) fn waiters_mut(&mut self) -> &mut Waiters {
        &mut self.waiters
    }

    pub(crate) fn browsers_mut(&mut self) -> &mut Waiters {
        &mut self.browsers
    }

    pub(crate) fn suspects_mut(&mut self) -> &mut Suspects {
        &mut self.suspects
    }

    pub(crate) fn uncommitted(&self) -> u64 {
        self.uncommitted
    }

    #[cfg(test)]
    pub(crate) fn has_trigger(&self) -> bool {
        self.trigger.is_some()
    }

    #[cfg(test)]
    pub(crate) fn is_watched(&self) -> bool {
        self.performance.is_some()
    }

    #[cfg(test)]
    pub(crate) fn definition_mut(&mut self) -> &mut Option<Box<LocalQueue>> {
        &mut self.definition
    }
}
