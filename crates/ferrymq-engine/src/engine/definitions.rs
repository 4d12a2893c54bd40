//! Follows new definitions.
//!
//! An object whose own definition has changed follows it at once. What queues and subscriptions inherit from the queue manager,
//! policies, rules and topic objects reaches them a page in each step. Each of them changes in one step, and the runtime confirms
//! the change after the last.

use std::fmt::Debug;
use std::sync::Arc;

use ferrymq_objects::{KeptKind, KeptName, QueueManager, TopicTree, changed_keys};
use ferrymq_types::{HomeKey, QueueName, Timestamp};

use super::Engine;
use crate::api::{RequestId, Step};
use crate::catalog::ChangedQueues;
use crate::handlers::moves::move_handler;
use crate::handlers::provisioning::provisioning_handler;
use crate::handlers::queue_admin::queue_admin_handler;
use crate::handlers::sender::sender_handler;
use crate::handlers::subscriptions::subscription_handler;
use crate::queues::{Cause, ChannelCause, OverdueBookmark};
use crate::work::{Bookmark, Page};

/// Fewer than in a listing, because each costs about as much as a definition.
const ENTRIES_PER_STEP: usize = 200;

/// The unfinished passes, in the order in which they run.
#[derive(Debug, Default)]
pub(super) struct Adoption {
    queues: Option<Bookmark<QueueName>>,
    /// Whether that pass also brings new policies or rules.
    has_policies: bool,
    /// After a change of `UNICLUS` or `SUSPEND`.
    waiting_gets: Option<Bookmark<RequestId>>,
    /// Whether the messages of a queue move depends on whether there are homes.
    moving_queues: Option<Bookmark<QueueName>>,
    overdue: Option<(OverdueBookmark, u64)>,
    defined_subscriptions: Option<Bookmark<KeptName>>,
    unstored_subscriptions: Option<Bookmark<u64>>,
}

impl Adoption {
    /// Starts the passes that a change needs, from their beginning.
    fn start(&mut self, before: &QueueManager, after: &QueueManager) {
        let (old, new) = (&before.attributes, &after.attributes);
        if before.redelivery != after.redelivery {
            self.overdue = Some(Default::default());
        }
        // The policy of a queue depends on whether it is the dead-letter queue.
        let has_policies = before.redelivery != after.redelivery
            || before.dead_letter_rules != after.dead_letter_rules
            || old.dead_letter_queue_name != new.dead_letter_queue_name
            || old.names_dead_letters_by_topic() != new.names_dead_letters_by_topic();
        if has_policies || old != new {
            self.queues = Some(Bookmark::default());
            self.has_policies |= has_policies;
        }
        if old.uniform_cluster() != new.uniform_cluster() || old.suspended != new.suspended {
            self.waiting_gets = Some(Bookmark::default());
        }
        let has_topics =
            changed_keys(&before.kept, &after.kept).any(|name| name.kind() == KeptKind::Topic);
        if has_topics {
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

/// Runs a page of a pass, if it is under way. Returns whether it is over.
fn advance<M>(pass: &mut Option<M>, run_page: impl FnOnce(&mut M) -> bool) -> bool {
    pass.take_if(run_page);
    pass.is_none()
}

/// Large clusters are not compared. The runtime keeps their `Arc` while they are the same.
fn clusters_may_differ(before: &QueueManager, after: &QueueManager) -> bool {
    let (old, new) = (&before.clusters, &after.clusters);
    !Arc::ptr_eq(old, new) && (new.queues.len() > ENTRIES_PER_STEP || old != new)
}

impl Engine {
    /// Whether some queues or subscriptions have yet to follow the last [`crate::Input::DefinitionsChanged`]. Each tick continues that.
    #[must_use]
    pub const fn is_adopting_definitions(&self) -> bool {
        self.adoption.queues.is_some()
            || self.adoption.waiting_gets.is_some()
            || self.adoption.moving_queues.is_some()
            || self.adoption.overdue.is_some()
            || self.adoption.defined_subscriptions.is_some()
            || self.adoption.unstored_subscriptions.is_some()
    }

    /// Spares the next [`crate::Input::DefinitionsChanged`] a pass over all topic objects. `tree` must be that of its definitions.
    pub fn prepare_topics(&mut self, tree: TopicTree) {
        self.topics.prepare_tree(tree);
    }

    /// Takes the large structures that new definitions have replaced, so that another thread can free them.
    pub fn take_obsolete(&mut self) -> Option<Box<dyn Debug + Send>> {
        match (
            self.topics.take_former_tree(),
            self.redistribution.take_former(),
        ) {
            (None, None) => None,
            both => Some(Box::new(both)),
        }
    }

    /// The cluster has homes now, or no longer. The queues among `keys` follow at once.
    pub(super) fn adopt_homes(&mut self, keys: &[HomeKey], now: Timestamp) {
        let mut changed = ChangedQueues::default();
        for key in keys {
            if let HomeKey::Queue(name) = key {
                changed.ids.extend(self.catalog.local(name));
            }
        }
        self.adoption.moving_queues = Some(Bookmark::default());
        self.review_moving_queues(&mut Page::of(ENTRIES_PER_STEP), changed, now);
    }

    fn review_moving_queues(
        &mut self,
        page: &mut Page,
        mut changed: ChangedQueues,
        now: Timestamp,
    ) {
        advance(&mut self.adoption.moving_queues, |mark| {
            self.catalog.add_page(page, mark, &mut changed)
        });
        self.redistribution
            .adopt(&self.catalog, &self.queues, &changed.ids, now);
    }

    pub(super) fn definitions_changed(&mut self, step: &mut Step<'_>, qmgr: Arc<QueueManager>) {
        let (before, changed) = self.catalog.replace(&qmgr);
        self.adoption.start(&before, &qmgr);
        if before.dead_letter_rules != qmgr.dead_letter_rules {
            self.dead_letters.adopt_rules(self.catalog.qmgr());
        }
        let mut page = Page::of(ENTRIES_PER_STEP);
        self.adopt_objects(step, &before, changed, &mut page);
        self.run_later_passes(step, &mut page);
    }

    pub(super) fn continue_adoption(&mut self, step: &mut Step<'_>) {
        if !self.is_adopting_definitions() {
            return;
        }
        let mut page = Page::of(ENTRIES_PER_STEP);
        if self.adoption.queues.is_some() {
            let current = Arc::clone(self.catalog.qmgr());
            self.adopt_objects(step, &current, ChangedQueues::default(), &mut page);
        }
        self.run_later_passes(step, &mut page);
    }

    /// Updates the objects that differ from `before`, and the next page of queues.
    fn adopt_objects(
        &mut self,
        step: &mut Step<'_>,
        before: &QueueManager,
        mut changed: ChangedQueues,
        page: &mut Page,
    ) {
        let is_last = advance(&mut self.adoption.queues, |mark| {
            self.catalog.add_page(page, mark, &mut changed)
        });
        let after = self.catalog.qmgr();
        let members_changed = before.clusters.members != after.clusters.members;
        let gets = self.take_superseded_gets();
        if self.adoption.has_policies {
            for queue in &changed.ids {
                provisioning_handler!(self).adopt_policy(*queue);
            }
            self.adoption.has_policies = !is_last;
        }
        let could_trigger = queue_admin_handler!(self).adopt_changed(step, before, &changed.names);
        sender_handler!(self).drop_channels(step, before);
        subscription_handler!(self).adopt_topics(step, before);
        if clusters_may_differ(before, self.catalog.qmgr()) {
            queue_admin_handler!(self).adopt_clusters(step);
        }
        for name in &changed.names {
            if let Ok((read, _)) = before.resolve_for_input(name)
                && self.queues.input_queue(&self.catalog, name).ok() != Some(read.base.id)
            {
                move_handler!(self).end_inhibited_reads_of(step, read.base.id);
            }
        }
        sender_handler!(self).end_inhibited_senders(step);
        for queue in could_trigger {
            self.queues
                .trigger_channel(&self.catalog, step, queue, ChannelCause::Check);
            self.queues.check_trigger(queue, Cause::Changed);
        }
        self.adopt_uniform_cluster(step.now, &changed, members_changed);
        self.pass_to_heirs(step, gets);
    }

    fn run_later_passes(&mut self, step: &mut Step<'_>, page: &mut Page) {
        // It has a page of its own: until then, moves do not know of these consumers.
        let knows_gets = advance(&mut self.adoption.waiting_gets, |mark| {
            let page = &mut Page::of(ENTRIES_PER_STEP);
            self.redistribution.note_waiting_gets(
                (&self.requests, &self.transactions),
                page,
                mark,
                step.now,
            )
        });
        if self.adoption.moving_queues.is_some() {
            self.review_moving_queues(page, ChangedQueues::default(), step.now);
        }
        let mut passes = std::mem::take(&mut self.adoption);
        let is_over = knows_gets
            && passes.queues.is_none()
            && passes.moving_queues.is_none()
            && advance(&mut passes.overdue, |(mark, count)| {
                let is_over = self
                    .queues
                    .count_overdue(&self.catalog, page, mark, count, step.now);
                self.dead_letters.note_overdue(*count);
                is_over
            })
            && advance(&mut passes.defined_subscriptions, |mark| {
                subscription_handler!(self).follow_topic_objects(step, page, mark)
            })
            && advance(&mut passes.unstored_subscriptions, |mark| {
                subscription_handler!(self).store_non_durable(step, page, mark)
            });
        self.adoption = passes;
        if is_over {
            move_handler!(self).retry_poison(step);
        }
    }
}
