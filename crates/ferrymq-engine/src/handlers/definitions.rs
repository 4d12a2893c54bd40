//! Follows new definitions and homes.
//!
//! An object whose own definition has changed follows it at once. What queues and subscriptions inherit from the queue manager,
//! policies, rules and topic objects reaches them a page in each step. Each of them changes in one step, and the runtime confirms
//! the change after the last.

use std::sync::Arc;

use ferrymq_objects::{HomeTable, QueueManager};
use ferrymq_types::{HomeKey, QueueName, Sequence, Timestamp};

use super::handler;
use crate::adoption::ENTRIES_PER_STEP;
use crate::api::{ConnectionId, Get, RequestId, Step};
use crate::catalog::ChangedQueues;
use crate::handlers::moves::move_handler;
use crate::handlers::provisioning::provisioning_handler;
use crate::handlers::queue_admin::queue_admin_handler;
use crate::handlers::readers::reader_handler;
use crate::handlers::sender::sender_handler;
use crate::handlers::subscriptions::subscription_handler;
use crate::queues::{Cause, ChannelCause};
use crate::requests::Pending;
use crate::work::{Bookmark, Page};

/// The waiting gets of dynamic queues that a definition has superseded. The caller must ask them again.
pub(crate) type SupersededGets = Vec<(RequestId, ConnectionId, Get)>;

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

handler! {
    DefinitionHandler, definition_handler! in definitions;
    reads {}
    writes {
        catalog, journal, bodies, queues, routes, connections, transactions, channels, topics, jobs, dead_letters, events, requests, redistribution, forwarding, adoption
    }
}

impl DefinitionHandler<'_> {
    /// Starts to follow new definitions. [`Self::run_later_passes`] must follow.
    pub(crate) fn replace(
        &mut self,
        step: &mut Step<'_>,
        qmgr: &Arc<QueueManager>,
        page: &mut Page,
    ) -> SupersededGets {
        let (before, changed) = self.catalog.replace(qmgr);
        self.adoption.start(&before, qmgr);
        if before.dead_letter_rules != qmgr.dead_letter_rules {
            self.dead_letters.adopt_rules(self.catalog.qmgr());
        }
        self.adopt_objects(step, &before, changed, page)
    }

    /// As [`Self::replace`], for the next page of queues.
    pub(crate) fn continue_with_queues(
        &mut self,
        step: &mut Step<'_>,
        page: &mut Page,
    ) -> SupersededGets {
        if self.adoption.queues.is_none() {
            return Vec::new();
        }
        let current = Arc::clone(self.catalog.qmgr());
        self.adopt_objects(step, &current, ChangedQueues::default(), page)
    }

    /// Updates the objects that differ from `before`, and the next page of queues.
    fn adopt_objects(
        &mut self,
        step: &mut Step<'_>,
        before: &QueueManager,
        mut changed: ChangedQueues,
        page: &mut Page,
    ) -> SupersededGets {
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
                && self.queues.input_queue(self.catalog, name).ok() != Some(read.base.id)
            {
                move_handler!(self).end_inhibited_reads_of(step, read.base.id);
            }
        }
        sender_handler!(self).end_inhibited_senders(step);
        for queue in could_trigger {
            self.queues
                .trigger_channel(self.catalog, step, queue, ChannelCause::Check);
            self.queues.check_trigger(queue, Cause::Changed);
        }
        self.adopt_uniform_cluster(step.now, &changed, members_changed);
        for (queue, heir) in self.catalog.superseded() {
            self.connections.rebind(self.queues, queue, heir);
        }
        gets
    }

    pub(crate) fn run_later_passes(&mut self, step: &mut Step<'_>, page: &mut Page) {
        // It has a page of its own: until then, moves do not know of these consumers.
        let knows_gets = advance(&mut self.adoption.waiting_gets, |mark| {
            let page = &mut Page::of(ENTRIES_PER_STEP);
            self.redistribution.note_waiting_gets(
                (&*self.requests, &*self.transactions),
                page,
                mark,
                step.now,
            )
        });
        if self.adoption.moving_queues.is_some() {
            self.review_moving_queues(page, ChangedQueues::default(), step.now);
        }
        let mut passes = std::mem::take(self.adoption);
        let is_over = knows_gets
            && passes.queues.is_none()
            && passes.moving_queues.is_none()
            && advance(&mut passes.overdue, |(mark, count)| {
                let is_over = self
                    .queues
                    .count_overdue(self.catalog, page, mark, count, step.now);
                self.dead_letters.note_overdue(*count);
                is_over
            })
            && advance(&mut passes.defined_subscriptions, |mark| {
                subscription_handler!(self).follow_topic_objects(step, page, mark)
            })
            && advance(&mut passes.unstored_subscriptions, |mark| {
                subscription_handler!(self).store_non_durable(step, page, mark)
            });
        *self.adoption = passes;
        if is_over {
            move_handler!(self).retry_poison(step);
        }
    }

    /// The cluster has homes now, or no longer. The queues among `keys` follow at once.
    fn adopt_homes(&mut self, keys: &[HomeKey], now: Timestamp) {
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
            .adopt(self.catalog, self.queues, &changed.ids, now);
    }

    /// Follows the definitions of some queues.
    pub(crate) fn adopt_uniform_cluster(
        &mut self,
        now: Timestamp,
        changed: &ChangedQueues,
        channels_changed: bool,
    ) {
        let ids = &changed.ids;
        self.forwarding.forget_outboxes(ids);
        let keys = Vec::from_iter(changed.names.iter().cloned().map(HomeKey::Queue));
        self.adopt_outboxes(&keys, now);
        self.redistribution
            .adopt(self.catalog, self.queues, ids, now);
        self.redistribution.note_max_depths(self.queues, ids);
        if channels_changed {
            self.redistribution.adopt_orphans(self.catalog, now);
        }
    }

    /// Takes out the gets of dynamic queues that a definition has just superseded.
    fn take_superseded_gets(&mut self) -> SupersededGets {
        let reads = self
            .catalog
            .superseded()
            .flat_map(|(queue, _)| self.requests.of_queue(queue));
        let ids = Vec::from_iter(
            reads.filter(|id| matches!(self.requests.get(*id), Some(Pending::Get(_)))),
        );
        let mut gets = Vec::new();
        for id in ids {
            if let Some(Pending::Get(p)) = self.requests.resume(self.queues, id) {
                reader_handler!(self).abandon_get(&p);
                gets.push((id, p.connection, p.get));
            }
        }
        gets
    }

    fn adopt_outboxes(&mut self, changed: &[HomeKey], now: Timestamp) {
        let last = Sequence::new(self.journal.last_sequence());
        self.forwarding
            .adopt(self.catalog, self.queues, changed, last, now);
    }

    pub(crate) fn set_homes(&mut self, step: &mut Step<'_>, homes: Option<Arc<HomeTable>>) {
        let concerns_all = self.catalog.homes().is_some() != homes.is_some();
        let changed = self.catalog.set_homes(homes);
        self.adopt_outboxes(&changed, step.now);
        if concerns_all {
            self.adopt_homes(&changed, step.now);
        }
        for key in &changed {
            if let HomeKey::Queue(name) | HomeKey::Input(name) = key {
                self.end_reads_away_from_home(step, name);
            }
        }
    }

    fn end_reads_away_from_home(&mut self, step: &mut Step<'_>, name: &QueueName) {
        let Ok(queue) = self.catalog.local(name) else {
            return;
        };
        if self.queues.input_queue(self.catalog, name).is_err() {
            move_handler!(self).end_inhibited_reads_of(step, queue);
        }
        // A queue manager that joins the cluster brings its waiting gets with it.
        if let Err(failure) = self.catalog.check_input(name, true) {
            let reads = self.requests.of_queue(queue).into_iter();
            let gets = reads.filter(|id| matches!(self.requests.get(*id), Some(Pending::Get(_))));
            let refused = gets.map(|id| (id, failure.clone())).collect();
            reader_handler!(self).fail_reads(step, refused);
        }
    }
}
