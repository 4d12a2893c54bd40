//! Counts the dead letters of a queue.

use std::collections::BTreeMap;

use ferrymq_types::{ObjectId, QueueName, ReasonCode, Sequence};

use super::Queues;
use super::dead_groups::Known;
use super::queue::QueueState;
use crate::api::{DeadQueueStatistics, increment};
use crate::entry::Entry;
use crate::limits::DEAD_GROUPS_MAX;
use crate::work::{Bookmark, Page};

/// Bytes of a topic or a subscription's name in the statistics.
const TEXT_LENGTH_MAX: usize = 256;

/// Counts an arrival under `key`, or under `rest` if there are too many keys.
fn count_arrival<K: Ord>(counts: &mut BTreeMap<K, u64>, key: K, rest: K) {
    let has_room = counts.len() < DEAD_GROUPS_MAX || counts.contains_key(&key);
    increment(counts, if has_room { key } else { rest });
}

/// Dead letters that came to one queue and left it.
#[derive(Debug, Default)]
pub(crate) struct Deaths {
    pub(super) came: u64,
    pub(super) left: u64,
    /// Those that matched a rule with `ALERT(YES)`.
    pub(super) urgent: u64,
    /// Messages that the loop guard kept here.
    pub(super) loops: u64,
    /// How often another queue refused a message that failed here.
    pub(super) refusals: u64,
    /// On a dead-letter queue every message counts, even one without a header.
    counts_all: bool,
    totals: DeadQueueStatistics,
}

impl QueueState {
    pub(crate) fn count_loop(&mut self) {
        self.deaths.loops = self.deaths.loops.saturating_add(1);
    }

    pub(crate) fn count_refusal(&mut self) {
        self.deaths.refusals = self.deaths.refusals.saturating_add(1);
    }

    pub(crate) fn count_urgent(&mut self) {
        self.deaths.urgent = self.deaths.urgent.saturating_add(1);
    }

    /// Sets the arrival counters to 0: recovered dead letters arrived before this start.
    pub(super) fn reset_dead_arrivals(&mut self) {
        (self.deaths.came, self.deaths.left) = (0, 0);
        let totals = &mut self.deaths.totals;
        let of_subscriptions = totals.subscription_arrivals.values_mut();
        for count in totals.arrivals.values_mut().chain(of_subscriptions) {
            *count = 0;
        }
    }

    /// Counts a new message if it is a dead letter, and says whether it is.
    pub(super) fn add_dead(
        &mut self,
        sequence: Sequence,
        entry: &Entry,
        known: Option<Known>,
    ) -> bool {
        let headerless = || {
            self.deaths
                .counts_all
                .then(|| Known::headerless(entry.put_time))
        };
        let Some(known) = known.or_else(headerless) else {
            return false;
        };
        self.deaths.came = self.deaths.came.saturating_add(1);
        let totals = &mut self.deaths.totals;
        totals.bytes = totals.bytes.saturating_add(entry.length.into());
        let (origin, reason) = known.origin_and_reason();
        count_arrival(
            &mut totals.arrivals,
            (origin, reason),
            (None, ReasonCode::NONE),
        );
        if let Some(subscriber) = known.subscriber() {
            let [topic, name] = [&subscriber.topic, &subscriber.name].map(|text| {
                text.split_at(text.floor_char_boundary(TEXT_LENGTH_MAX))
                    .0
                    .to_owned()
            });
            let rest = (String::new(), String::new(), ReasonCode::NONE);
            count_arrival(
                &mut totals.subscription_arrivals,
                (topic, name, reason),
                rest,
            );
        }
        self.dead.get_or_insert_default().insert(sequence, known);
        true
    }

    /// Stops counting a message as a dead letter.
    pub(super) fn remove_dead(&mut self, sequence: Sequence, entry: &Entry) {
        let Some(dead) = self.dead.as_mut().filter(|dead| dead.contains(sequence)) else {
            return;
        };
        dead.remove(sequence);
        self.dead.take_if(|dead| dead.is_empty());
        self.deaths.left = self.deaths.left.saturating_add(1);
        let totals = &mut self.deaths.totals;
        totals.bytes = totals.bytes.saturating_sub(entry.length.into());
    }

    /// Sets whether messages without a header count. Returns whether that is a change.
    pub(super) const fn count_headerless(&mut self, is_dead_letter_queue: bool) -> bool {
        std::mem::replace(&mut self.deaths.counts_all, is_dead_letter_queue) != is_dead_letter_queue
    }

    /// Applies that setting to a message that came before it.
    pub(super) fn recount_headerless(&mut self, sequence: Sequence, entry: &Entry) {
        match self.dead.as_ref().filter(|dead| dead.contains(sequence)) {
            None => {
                self.add_dead(sequence, entry, None);
            }
            Some(dead) if !self.deaths.counts_all && dead.is_headerless(sequence) => {
                self.remove_dead(sequence, entry)
            }
            Some(_) => {}
        }
    }
}

impl Queues {
    /// The totals of the queues that have had dead letters.
    pub(crate) fn dead_totals(
        &self,
        mark: &mut Bookmark<ObjectId>,
        found: &mut BTreeMap<QueueName, DeadQueueStatistics>,
    ) -> bool {
        Page::new().visit(
            mark,
            |rest| self.with_dead(rest),
            |_, q| {
                if q.definition.is_some() {
                    found.insert(q.name.clone(), q.deaths.totals.clone());
                }
            },
        )
    }
}
