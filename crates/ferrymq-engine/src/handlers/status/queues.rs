//! The statistics of queues and the definitions of dynamic ones, by name or a page at a time.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};

use ferrymq_objects::Queue;
use ferrymq_types::{ObjectId, Position, QueueName};

use super::StatusHandler;
use crate::api::{ClientReply, QueueStatistics, Reply};
use crate::limits::STATISTICS_PAGE;
use crate::queues::QueueState;
use crate::work::counted;

/// The start that the MQ names of all queues with this beginning share. Definitions are ordered by MQ name.
fn stem_of(beginning: &str) -> String {
    let valid = beginning.chars().take_while(|c| QueueName::allows(*c));
    let stem: String = valid.take(QueueName::STEM_LENGTH_MAX).collect();
    QueueName::mq_form(&stem).chars().take(stem.len()).collect()
}

impl StatusHandler<'_> {
    pub(crate) fn statistics_by_prefix(&self, beginning: &str) -> (Position, Reply) {
        let (stem, whole) = (stem_of(beginning), QueueName::mq_form(beginning));
        let wanted = self
            .definitions_from(QueueName::new(&stem).ok())
            .take_while(|q| q.base().name.mq_name().starts_with(&stem))
            .filter(|q| {
                let name = &q.base().name;
                name.as_str().starts_with(beginning) || name.mq_name() == whole
            });
        let (position, queues) = self.statistics(wanted);
        (position, Reply::Queues(queues))
    }

    pub(crate) fn statistics_of(&self, name: &QueueName) -> (Position, Reply) {
        let (position, queues) = self.statistics(self.catalog.qmgr().queues.get(name));
        (position, Reply::Queues(queues))
    }

    pub(crate) fn statistics_page(&self, first: Option<QueueName>) -> (Position, Reply) {
        let mut rest = self.definitions_from(first);
        let (position, queues) = self.statistics(rest.by_ref().take(STATISTICS_PAGE));
        let next = rest.next().map(|q| q.base().name.clone());
        (
            position,
            Reply::Client(ClientReply::StatisticsPage(queues, next)),
        )
    }

    /// Every dynamic queue that is served, by name.
    pub(crate) fn dynamic_queues(&self) -> (Position, Reply) {
        self.dynamic_definitions(self.catalog.all_dynamic().map(|(id, _)| *id))
    }

    pub(crate) fn find_dynamic(&self, names: &[QueueName]) -> (Position, Reply) {
        let found = names
            .iter()
            .filter_map(|name| self.catalog.qmgr().queues.get(name));
        self.dynamic_definitions(found.map(|q| q.base().id))
    }

    fn dynamic_definitions(&self, ids: impl Iterator<Item = ObjectId>) -> (Position, Reply) {
        let (mut position, mut queues) = (Position::ZERO, BTreeMap::new());
        for id in ids {
            if let (Some(dynamic), Some(q)) = (self.catalog.dynamic(id), self.served(id)) {
                position = position.max(q.last_change());
                let name = dynamic.definition.base.name.clone();
                queues.insert(name, dynamic.definition.clone());
            }
        }
        (position, Reply::DynamicQueues(queues))
    }

    fn served(&self, id: ObjectId) -> Option<&QueueState> {
        self.queues.get(id).filter(|q| q.definition().is_some())
    }

    fn definitions_from(&self, first: Option<QueueName>) -> impl Iterator<Item = &Queue> {
        let names = (first.map_or(Unbounded, Included), Unbounded);
        counted(self.catalog.qmgr().queues.range::<_, QueueName>(names))
            .map(|(_, queue)| queue)
            .fuse()
    }

    fn statistics<'q>(
        &self,
        wanted: impl IntoIterator<Item = &'q Queue>,
    ) -> (Position, BTreeMap<QueueName, QueueStatistics>) {
        let mut position = Position::ZERO;
        let local = wanted.into_iter().filter(|q| matches!(q, Queue::Local(_)));
        let queues = local.filter_map(|q| self.served(q.base().id)).map(|q| {
            position = position.max(q.last_change());
            let putters = self.transactions.putters(q.id());
            (q.name().clone(), q.statistics(self.catalog, putters))
        });
        let queues = queues.collect();
        (position, queues)
    }
}
