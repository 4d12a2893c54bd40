//! In a uniform cluster, a `DEST` queue gets the publications that other members accepted before its subscription ended.
//!
//! The subscription stays for them, without its name, until the runtime has seen every channel deliver. It is stored meanwhile.
//! A non-durable one is stored from its start, because a crash ends it.

use ferrymq_objects::{DefinitionType, LocalQueue, Queue};
use ferrymq_types::{AttributeValue, ObjectId, Timestamp};

use super::{Subscription, Topics, hears_cluster};
use crate::catalog::Catalog;
use crate::queues::Queues;

/// A key in the stored definition: the time of the end, or the largest number for the next start.
/// Earlier releases do not know it, and ignore such a row.
const ENDED: &str = "cluster.ended";

#[derive(Debug, Clone, Copy)]
pub(super) struct Ended {
    at: Timestamp,
    /// The destination, if it is temporary.
    temporary: Option<ObjectId>,
}

impl Ended {
    /// Removes the entry from a stored definition.
    pub(super) fn take_from(definition: &mut Vec<(String, AttributeValue)>) -> Option<Self> {
        let index = definition.iter().position(|(key, _)| key == ENDED)?;
        let at = Timestamp::from_millis(definition.remove(index).1.as_u64()?);
        Some(Self {
            at,
            temporary: None,
        })
    }
}

impl Subscription {
    /// Whether publications for it may be on other members, and its queue outlives it.
    pub(crate) fn has_late_publications(&self, catalog: &Catalog) -> bool {
        self.terms.destination.is_some()
            && !self.terms.request_only
            && catalog.qmgr().attributes.uniform_cluster().is_some()
            && hears_cluster(catalog.qmgr(), &self.terms)
    }

    pub(crate) fn needs_row(&self, catalog: &Catalog) -> bool {
        (self.is_durable() && !self.has_ended())
            || (self.has_late_publications(catalog)
                && self.temporary_destination(catalog).is_none())
    }

    fn local_destination<'a>(&self, catalog: &'a Catalog) -> Option<&'a LocalQueue> {
        let ((name, named), qmgr) = (self.terms.destination.as_ref()?, catalog.qmgr());
        let Queue::Local(queue) = qmgr.queues.get(name)? else {
            return None;
        };
        let is_here = named.as_ref().is_none_or(|it| qmgr.answers_to(it));
        is_here.then_some(queue)
    }

    fn temporary_destination(&self, catalog: &Catalog) -> Option<ObjectId> {
        let queue = self.local_destination(catalog)?;
        (queue.definition_type == DefinitionType::TemporaryDynamic).then_some(queue.base.id)
    }

    /// An earlier end stays in force.
    pub(crate) fn end(&mut self, catalog: &Catalog, now: Timestamp) {
        self.users.clear();
        self.ended = Some(Ended {
            at: self.ended.map_or(now, |it| it.at.min(now)),
            temporary: self.temporary_destination(catalog),
        });
    }

    pub(crate) const fn has_ended(&self) -> bool {
        self.ended.is_some()
    }

    /// When it ended or expired, if it has.
    pub(crate) fn end_time(&self, now: Timestamp) -> Option<Timestamp> {
        let expired = self.ends_at().filter(|at| *at <= now);
        expired.into_iter().chain(self.ended.map(|it| it.at)).min()
    }

    /// Whether its dynamic queue has gone since its end. A later one of that name is another application's.
    pub(crate) fn has_lost_destination(&self, catalog: &Catalog, queues: &Queues) -> bool {
        self.ended.is_some_and(|ended| {
            ended
                .temporary
                .is_some_and(|queue| queues.get(queue).is_none())
                || self.local_destination(catalog).is_some_and(|queue| {
                    queue.definition_type != DefinitionType::Predefined && queue.created > ended.at
                })
        })
    }

    /// The entry that it adds to its row.
    pub(super) fn stored_end(&self) -> Option<(String, AttributeValue)> {
        let at = self.ended.map_or(u64::MAX, |it| it.at.as_millis());
        (self.has_ended() || !self.is_durable())
            .then(|| (ENDED.to_owned(), AttributeValue::Number(at)))
    }
}

impl Topics {
    pub(crate) fn ended(&self) -> Vec<u64> {
        self.ended.iter().copied().collect()
    }
}
