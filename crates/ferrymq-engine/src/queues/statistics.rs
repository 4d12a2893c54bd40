//! Numbers about the queues, for status displays and alerts.

use std::collections::BTreeMap;

use ferrymq_deadletter::Sample;
use ferrymq_objects::Usage;
use ferrymq_types::{ObjectId, Position, QueueName};

use super::Queues;
use super::queue::QueueState;
use crate::api::{QueueStatistics, Reply};
use crate::catalog::Catalog;

impl QueueState {
    pub(crate) fn sample(&self) -> Sample {
        let dead = self.dead.as_ref();
        Sample {
            dead: dead.map_or(0, |dead| dead.len() as u64),
            unattended: dead.map_or(0, |dead| dead.unattended() as u64),
            held: self.needs_held_alert().into(),
            faulted: self.is_faulted(),
            came: self.deaths.came,
            left: self.deaths.left,
            urgent: self.deaths.urgent,
            loops: self.deaths.loops,
            refusals: self.deaths.refusals,
            lapsing: false,
        }
    }
}

impl Queues {
    pub(crate) fn queue_statistics(
        &self,
        catalog: &Catalog,
        beginning: &str,
        putters: &BTreeMap<ObjectId, u32>,
    ) -> (Position, Reply) {
        let mut position = Position::ZERO;
        let mut queues = BTreeMap::new();
        let whole = QueueName::mq_form(beginning);
        let wanted = self.by_id.values().filter(|q| {
            q.definition.is_some()
                && (q.name.as_str().starts_with(beginning) || q.name.mq_name() == whole)
        });
        for q in wanted {
            position = position.max(q.last_change);
            let channel = u32::from(q.sender.is_some());
            let waiting = u32::try_from(q.waiters.len()).unwrap_or(u32::MAX);
            queues.insert(
                q.name.clone(),
                QueueStatistics {
                    usage: q
                        .definition
                        .as_ref()
                        .map_or(Usage::Normal, |d| catalog.qmgr().usage_of(d)),
                    max_depth: q.definition.as_ref().map_or(0, |d| d.max_depth),
                    depth: q.depth(),
                    uncommitted: q.uncommitted,
                    input_handles: q.inputs().max(waiting).saturating_add(channel),
                    output_handles: putters
                        .get(&q.id)
                        .copied()
                        .unwrap_or_default()
                        .saturating_add(q.outputs()),
                    oldest: q.oldest(),
                    last_get: q.gets.last,
                    last_put: q.puts.last,
                    gets: q.gets.messages,
                    puts: q.puts.messages,
                    delayed: q.delayed(),
                    held: q.held_back(),
                    dead: q.dead.as_ref().map_or(0, |dead| dead.len() as u64),
                    unattended: q.dead.as_ref().map_or(0, |dead| dead.unattended() as u64),
                    died: q.deaths.came,
                    revived: q.deaths.left,
                    oldest_death: q.dead.as_ref().and_then(|dead| dead.oldest()),
                    loops: q.deaths.loops,
                    refusals: q.deaths.refusals,
                    faulted: q.is_faulted(),
                    trigger_used: q
                        .definition
                        .as_ref()
                        .is_some_and(|d| d.trigger && q.trigger_is_used(d)),
                },
            );
        }
        (position, Reply::Queues(queues))
    }
}
