//! A message arrives only where its putter may put at that moment. The answers are kept until the definitions change.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use ferrymq_authority::{IndirectRoutes, Putter, records_decide};
use ferrymq_objects::{Authority, QueueManager, TopicTree};
use ferrymq_types::{ApplicationType, InternalProperty, MessageDescriptor, MessageType};

use super::Catalog;
use crate::api::ObjectName;

/// Beyond this many, all answers are forgotten and found again. One publication can ask for each of 10,000 subscribers.
const ANSWERS_MAX: usize = 20_000;

#[derive(Debug)]
pub(super) struct Putters {
    routes: IndirectRoutes,
    /// By the putter's bytes and the parts of the question, each after its length.
    answers: RefCell<BTreeMap<Vec<u8>, bool>>,
}

impl Putters {
    pub(super) const fn new(own: Arc<QueueManager>) -> Self {
        Self {
            routes: IndirectRoutes::new(own),
            answers: RefCell::new(BTreeMap::new()),
        }
    }

    pub(super) fn set_own(&mut self, own: Arc<QueueManager>) {
        self.routes.set_own(own);
        self.answers.get_mut().clear();
    }

    fn answer(&self, putter: &Putter, question: [&str; 3], find: impl FnOnce() -> bool) -> bool {
        let mut key = Vec::with_capacity(128);
        for part in [putter.stored()]
            .into_iter()
            .chain(question.map(str::as_bytes))
        {
            key.extend_from_slice(&part.len().to_ne_bytes());
            key.extend_from_slice(part);
        }
        let mut answers = self.answers.borrow_mut();
        if answers.len() >= ANSWERS_MAX {
            answers.clear();
        }
        *answers.entry(key).or_insert_with(find)
    }
}

impl Catalog {
    /// Replaces the definitions of the cluster's other queue managers.
    pub(crate) fn set_others(&mut self, others: Vec<Arc<QueueManager>>) {
        if self.putters.routes.set_others(others) {
            self.putters.answers.get_mut().clear();
        }
    }

    /// Whether `putter` may put a message there now: by the records and any route, or as the creator of a dynamic queue.
    pub(crate) fn may_reach(&self, putter: &Putter, name: &ObjectName) -> bool {
        let (objects, queue, there) = (&*self.qmgr, &name.queue, name.queue_manager.as_ref());
        let question = ["", queue.as_str(), there.map_or("", |it| it.as_str())];
        let by_records = || putter.may_reach(objects, &self.putters.routes, (queue, there));
        !records_decide(objects)
            || self.putters.answer(putter, question, by_records)
            || there.is_none_or(|it| objects.answers_to(it))
                && self
                    .creating_user(queue)
                    .is_some_and(|it| putter.may_be(it))
    }

    /// As [`Self::may_reach`], for the putter of a message. The destination itself checks a new report that stays in the cluster.
    pub(crate) fn may_arrive(&self, descriptor: &MessageDescriptor, name: &ObjectName) -> bool {
        !records_decide(&self.qmgr)
            || descriptor.message_type == MessageType::REPORT
                && descriptor.hops() == 0
                && (self.putters.routes.other(name.queue_manager.as_ref())).is_some()
            || self.may_reach(&Putter::of(descriptor), name)
    }

    /// Whether `user` has an authority for a topic now.
    pub(crate) fn may_use_topic(
        &self,
        user: &Putter,
        (tree, topic): (&TopicTree, &str),
        authority: Authority,
    ) -> bool {
        !records_decide(&self.qmgr) || {
            let nearest = tree.objects_above(topic).next().unwrap_or_default();
            let find = || user.may_use_topic(&self.qmgr, tree, topic, authority);
            (self.putters).answer(user, [authority.type_word(), nearest, ""], find)
        }
    }
}

/// Gives a departing message without a putter one: the queue manager if it made the message, or else the presumed user.
pub(crate) fn presume_putter(objects: &QueueManager, descriptor: &mut MessageDescriptor) {
    if (descriptor.properties.internal(InternalProperty::Putter)).is_some() {
        return;
    }
    if descriptor.put_application_type == ApplicationType::QUEUE_MANAGER
        && descriptor.message_type != MessageType::REPORT
    {
        Putter::queue_manager().record_in(&mut descriptor.properties);
    } else if records_decide(objects) {
        Putter::of(descriptor).record_in(&mut descriptor.properties);
    }
}
