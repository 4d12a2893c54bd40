//! What proposed redelivery policies would mean for the messages on the queues.

use std::time::Duration;

use ferrymq_objects::{DeliveryOrder, ExpiryAction, QueueManager, Redelivery, Usage};
use ferrymq_types::{MessageRow, ObjectId, QueueName, Subscriber, Timestamp};

use super::Queues;
use super::policy::policy_of_deleted;
use super::queue::QueueState;
use crate::api::{REMOVED_QUEUE, State};
use crate::catalog::Catalog;
use crate::entry::Entry;
use crate::work::{Bookmark, Page};

impl Queues {
    /// The queues with messages that `proposed` may treat differently, and their depths. Those with dead letters are listed apart.
    pub(crate) fn affected_by(
        &self,
        catalog: &Catalog,
        proposed: &QueueManager,
        mark: &mut Bookmark<ObjectId>,
        [with_dead, others]: &mut [Vec<(QueueName, u64)>; 2],
    ) -> bool {
        let rules_differ = proposed.dead_letter_rules != catalog.qmgr().dead_letter_rules;
        let policies_differ = proposed.redelivery != catalog.qmgr().redelivery;
        let retention_differs =
            |origin: &str, subscriber: Option<&Subscriber>| match QueueName::new(origin) {
                Ok(origin) => {
                    self.kept_for(catalog, &origin, subscriber)
                        != self.kept_under(catalog, proposed, &origin, subscriber)
                }
                // The overflow group has several origins.
                Err(_) => true,
            };
        let is_affected = |q: &QueueState| {
            let Some(definition) = q.definition() else {
                return false;
            };
            let by_policy = || {
                definition.usage == Usage::Transmission
                    || q.policy_under(proposed).as_ref() != q.redelivery()
                    || q.dead().is_some_and(|dead| {
                        dead.retained()
                            .any(|(origin, _, subscriber, _)| retention_differs(origin, subscriber))
                    })
            };
            q.name().as_str() != REMOVED_QUEUE
                && (rules_differ && q.dead().is_some() || policies_differ && by_policy())
        };
        Page::new().visit(
            mark,
            |rest| self.filled(rest),
            |_, q| {
                if is_affected(q) {
                    let list = if q.dead().is_some() {
                        &mut *with_dead
                    } else {
                        &mut *others
                    };
                    list.push((q.name().clone(), q.depth()));
                }
            },
        )
    }

    /// As [`Queues::kept_for`], under proposed policies.
    pub(crate) fn kept_under(
        &self,
        catalog: &Catalog,
        proposed: &QueueManager,
        name: &QueueName,
        subscriber: Option<&Subscriber>,
    ) -> Option<Duration> {
        let policy = match catalog.local(name).ok().and_then(|id| self.by_id.get(&id)) {
            Some(q) => q.policy_under(proposed),
            None => policy_of_deleted(proposed, name, subscriber),
        };
        policy?.dead_letter_expiry
    }

    /// The most serious thing that proposed policies change for a message that is not a dead letter.
    pub(crate) fn policy_consequence(
        &self,
        catalog: &Catalog,
        proposed: &QueueManager,
        q: &QueueState,
        (row, entry): (&MessageRow, &Entry),
        now: Timestamp,
    ) -> Option<&'static str> {
        if let Some((_, (to, _))) = self.as_addressed(catalog, q.id(), row, now) {
            let [before, after] = [&**catalog.qmgr(), proposed]
                .map(|qmgr| qmgr.redelivery_for(to.as_str(), Usage::Normal));
            return expiry_change(entry, before.as_ref(), after.as_ref());
        }
        let after = q.policy_under(proposed);
        let (before, after) = (q.redelivery(), after.as_ref());
        let record = row.descriptor.failure.as_ref();
        if before == after || record.is_some_and(|record| record.faulted) {
            return None;
        }
        let was_over = self.is_poisoned(catalog, q.id(), entry);
        let limit = after.and_then(|policy| policy.max_failures);
        let is_over = if q.definition()?.backout_threshold > 0 || self.is_last(catalog, q.id()) {
            was_over
        } else {
            limit.is_some_and(|limit| entry.backout_count >= limit)
        };
        let is_kept =
            entry.is_persistent() || after.is_none_or(|policy| policy.dead_letter_non_persistent);
        let is_strict = after.is_some_and(|policy| policy.order == DeliveryOrder::Strict);
        let is_held = entry.state == State::Poison;
        let is_delayed = entry.state == State::Delayed && entry.backout_count > 0;
        Some(if is_over && !is_kept {
            "over-limit-non-persistent"
        } else if is_held && was_over && !is_over {
            "release"
        } else if is_held {
            "move-held"
        } else if is_over {
            "over-limit"
        } else if is_delayed && is_strict != q.is_strict() {
            if is_strict { "block" } else { "unblock" }
        } else {
            expiry_change(entry, before, after).unwrap_or("settings")
        })
    }
}

fn expiry_change(
    entry: &Entry,
    before: Option<&Redelivery>,
    after: Option<&Redelivery>,
) -> Option<&'static str> {
    let [before, after] = [before, after].map(|policy| {
        policy
            .map(|policy| policy.expiry_action)
            .unwrap_or_default()
    });
    // A message that has failed is dead-lettered when it expires, whatever EXPACT says.
    let applies = entry.expires_at.is_some() && !entry.failed && entry.backout_count == 0;
    (applies && before != after).then_some(match after {
        ExpiryAction::Discard => "expiry-discard",
        ExpiryAction::ExpiryQueue => "expiry-queue",
        ExpiryAction::DeadLetter => "expiry-dead-letter",
    })
}
