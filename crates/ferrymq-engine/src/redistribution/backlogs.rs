//! Lists the defined queues that have available messages, so that a get on another member inquires only if that can help.

use std::ops::Bound::{Excluded, Unbounded};

use ferrymq_types::{ObjectId, Timestamp};

use super::{is_within, serves_waiting};
use crate::api::Backlogs;
use crate::catalog::{Catalog, ID_BIT};
use crate::limits::{BACKLOG_QUEUES_MAX, INQUIRY_WAIT};
use crate::queues::{QueueState, Queues};
use crate::work::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct BacklogList {
    /// With the time since when a queue is empty. It stays for a while: its messages may still be on their way, and steady traffic
    /// must announce nothing.
    queues: BTreeMap<ObjectId, Option<Timestamp>>,
    is_truncated: bool,
}

fn belongs_on_list(catalog: &Catalog, queue: &QueueState) -> bool {
    queue.available_len() > 0 && serves_waiting(catalog, queue)
}

/// The defined queues that hold messages.
pub(super) fn filled(queues: &Queues) -> impl Iterator<Item = &QueueState> {
    let defined = (Unbounded, Excluded(ObjectId::new(ID_BIT)));
    queues.filled(defined).map(|(_, queue)| queue)
}

impl BacklogList {
    /// Whether the other members expect answers for this queue.
    pub(super) fn covers(&self, catalog: &Catalog, queue: ObjectId) -> bool {
        self.is_truncated || self.queues.contains_key(&queue) || catalog.is_dynamic(queue)
    }

    /// A message has become available, and may leave again before the next review. Returns whether a review would add its queue.
    pub(super) fn note_available(
        &mut self,
        catalog: &Catalog,
        queues: &Queues,
        queue: ObjectId,
    ) -> bool {
        if let Some(empty_since) = self.queues.get_mut(&queue) {
            *empty_since = None;
            return false;
        }
        !self.covers(catalog, queue)
            && queues
                .get(queue)
                .is_some_and(|it| belongs_on_list(catalog, it))
    }

    /// Returns the list for the next presence.
    pub(super) fn review(
        &mut self,
        catalog: &Catalog,
        queues: &Queues,
        now: Timestamp,
    ) -> Backlogs {
        self.queues.retain(|id, empty_since| {
            let is_empty = queues.get(*id).is_none_or(|it| it.available_len() == 0);
            *empty_since = empty_since.or(Some(now)).filter(|_| is_empty);
            !is_empty || is_within(*empty_since, INQUIRY_WAIT, now)
        });
        let mut filled = filled(queues);
        for queue in filled.by_ref().take(BACKLOG_QUEUES_MAX) {
            if self.queues.len() <= BACKLOG_QUEUES_MAX
                && !self.queues.contains_key(&queue.id())
                && belongs_on_list(catalog, queue)
            {
                self.queues.insert(queue.id(), None);
            }
        }
        self.is_truncated = filled.next().is_some() || self.queues.len() > BACKLOG_QUEUES_MAX;
        let mut backlogs = Backlogs {
            is_truncated: self.is_truncated,
            ..Backlogs::default()
        };
        if !self.is_truncated {
            let listed = self.queues.keys().filter_map(|id| queues.get(*id));
            backlogs.queues = listed.map(|it| it.name().clone()).collect();
        }
        backlogs
    }
}
