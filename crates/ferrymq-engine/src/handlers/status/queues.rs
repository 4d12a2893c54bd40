//! The statistics of queues and the definitions of dynamic ones, by name or a page at a time.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};

use ferrymq_objects::{LocalQueue, Queue};
use ferrymq_types::{ObjectId, Position, QueueName};

use super::StatusHandler;
use crate::api::{QueueStatistics, Reply};
use crate::queues::QueueState;
use crate::work::{BTreeSet, Bookmark, Page, Rest, counted};

/// The start that the MQ names of all queues with this beginning share. Definitions are ordered by MQ name.
fn stem_of(beginning: &str) -> String {
    let valid = beginning.chars().take_while(|c| QueueName::allows(*c));
    let stem: String = valid.take(QueueName::STEM_LENGTH_MAX).collect();
    QueueName::mq_form(&stem).chars().take(stem.len()).collect()
}

impl StatusHandler<'_> {
    /// The last page reads the `refilled` queues again. So a message that moves meanwhile cannot make all queues look empty, which the
    /// deletion of a queue manager relies on.
    pub(crate) fn statistics_by_prefix(
        &self,
        beginning: &str,
        refilled: &BTreeSet<ObjectId>,
        mark: &mut Bookmark<QueueName>,
        found: &mut BTreeMap<QueueName, QueueStatistics>,
        position: &mut Position,
    ) -> bool {
        let (stem, whole) = (stem_of(beginning), QueueName::mq_form(beginning));
        let definitions = |(mut from, to): Rest<QueueName>| {
            if from == Unbounded {
                from = QueueName::new(&stem).map_or(Unbounded, Included);
            }
            counted(self.catalog.qmgr().queues.range::<_, QueueName>((from, to)))
                .take_while(|(name, _)| name.mq_name().starts_with(&stem))
        };
        let mut add = |id: ObjectId| {
            if let Some(q) = self.served(id)
                && (q.name().as_str().starts_with(beginning) || q.name().mq_name() == whole)
            {
                *position = q.last_change().max(*position);
                found.extend([self.statistics(q)]);
            }
        };
        let has_ended = Page::new().visit(mark, definitions, |_, queue| {
            if let Queue::Local(local) = queue {
                add(local.base.id);
            }
        });
        if has_ended {
            refilled.iter().copied().for_each(add);
        }
        has_ended
    }

    pub(crate) fn statistics_of(&self, name: &QueueName) -> (Position, Reply) {
        let local = self
            .catalog
            .qmgr()
            .queues
            .get(name)
            .filter(|q| matches!(q, Queue::Local(_)));
        let found = local.and_then(|q| self.served(q.base().id));
        let queues = BTreeMap::from_iter(found.map(|q| self.statistics(q)));
        (
            found.map_or(Position::ZERO, QueueState::last_change),
            Reply::Queues(queues),
        )
    }

    /// Every dynamic queue that is served, by name.
    pub(crate) fn dynamic_queues(
        &self,
        mark: &mut Bookmark<ObjectId>,
        found: &mut BTreeMap<QueueName, LocalQueue>,
        position: &mut Position,
    ) -> bool {
        Page::new().visit(
            mark,
            |rest| self.catalog.dynamic_in(rest),
            |id, _| self.add_dynamic(*id, found, position),
        )
    }

    pub(crate) fn find_dynamic(&self, names: &[QueueName]) -> (Position, Reply) {
        let (mut position, mut found) = (Position::ZERO, BTreeMap::new());
        for queue in names
            .iter()
            .filter_map(|name| self.catalog.qmgr().queues.get(name))
        {
            self.add_dynamic(queue.base().id, &mut found, &mut position);
        }
        (position, Reply::DynamicQueues(found))
    }

    fn add_dynamic(
        &self,
        id: ObjectId,
        found: &mut BTreeMap<QueueName, LocalQueue>,
        position: &mut Position,
    ) {
        if let (Some(dynamic), Some(q)) = (self.catalog.dynamic(id), self.served(id)) {
            *position = q.last_change().max(*position);
            found.insert(
                dynamic.definition.base.name.clone(),
                dynamic.definition.clone(),
            );
        }
    }

    fn served(&self, id: ObjectId) -> Option<&QueueState> {
        self.queues.get(id).filter(|q| q.definition().is_some())
    }

    fn statistics(&self, q: &QueueState) -> (QueueName, QueueStatistics) {
        let putters = self.transactions.putters(q.id());
        let statistics = q.statistics(self.catalog, putters, self.queues.lacks_space(q));
        (q.name().clone(), statistics)
    }
}
