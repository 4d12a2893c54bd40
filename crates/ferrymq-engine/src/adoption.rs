//! How far new definitions have reached the queues and subscriptions that inherit from them.

use std::fmt::Debug;

use ferrymq_objects::{KeptKind, KeptName, QueueManager, changed_keys};
use ferrymq_types::QueueName;

use crate::api::RequestId;
use crate::queues::OverdueBookmark;
use crate::work::Bookmark;

/// Fewer than in a listing, because each costs about as much as a definition.
pub(crate) const ENTRIES_PER_STEP: usize = 200;

/// The unfinished passes, in the order in which they run.
#[derive(Debug, Default)]
pub(crate) struct Adoption {
    pub(crate) queues: Option<Bookmark<QueueName>>,
    /// Whether that pass also brings new policies, rules or quotas.
    pub(crate) has_policies: bool,
    /// After a change of `UNICLUS` or `SUSPEND`.
    pub(crate) waiting_gets: Option<Bookmark<RequestId>>,
    /// Whether the messages of a queue move depends on whether there are homes.
    pub(crate) moving_queues: Option<Bookmark<QueueName>>,
    pub(crate) overdue: Option<(OverdueBookmark, u64)>,
    pub(crate) defined_subscriptions: Option<Bookmark<KeptName>>,
    pub(crate) unstored_subscriptions: Option<Bookmark<u64>>,
}

impl Adoption {
    pub(crate) const fn is_running(&self) -> bool {
        self.queues.is_some()
            || self.waiting_gets.is_some()
            || self.moving_queues.is_some()
            || self.overdue.is_some()
            || self.defined_subscriptions.is_some()
            || self.unstored_subscriptions.is_some()
    }

    /// Starts the passes that a change needs, from their beginning.
    pub(crate) fn start(&mut self, before: &QueueManager, after: &QueueManager) {
        let (old, new) = (&before.attributes, &after.attributes);
        if before.redelivery != after.redelivery {
            self.overdue = Some(Default::default());
        }
        let has_changed =
            |kind| changed_keys(&before.kept, &after.kept).any(|it| it.kind() == kind);
        // The policy of a queue depends on whether it is the dead-letter queue.
        let has_policies = before.redelivery != after.redelivery
            || before.dead_letter_rules != after.dead_letter_rules
            || has_changed(KeptKind::Quota)
            || old.dead_letter_queue_name != new.dead_letter_queue_name
            || old.names_dead_letters_by_topic() != new.names_dead_letters_by_topic();
        if has_policies || old != new {
            self.queues = Some(Bookmark::default());
            self.has_policies |= has_policies;
        }
        if old.uniform_cluster() != new.uniform_cluster() || old.suspended != new.suspended {
            self.waiting_gets = Some(Bookmark::default());
        }
        if has_changed(KeptKind::Topic) {
            self.defined_subscriptions = Some(Bookmark::default());
        }
        if old.uniform_cluster() != new.uniform_cluster()
            || before.clusters.members != after.clusters.members
            || before.clusters.topics != after.clusters.topics
        {
            self.unstored_subscriptions = Some(Bookmark::default());
        }
    }
}
