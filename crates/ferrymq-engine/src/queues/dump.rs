//! Messages as operators and backups list them.

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use ferrymq_objects::{DefinitionType, NonPersistentClass};
use ferrymq_types::{Message, MessageRow, ObjectId, Position, Sequence};

use super::Queues;
use super::queue::QueueState;
use crate::api::{DumpItem, Reply, State};
use crate::bodies::Bodies;
use crate::entry::{Entry, row_of};

impl Queues {
    /// A page of all messages that are committed, also of queues that no definition knows.
    pub(crate) fn dump(
        &self,
        bodies: &Bodies,
        after: Option<(ObjectId, Sequence)>,
        limit: u32,
    ) -> (Position, Reply) {
        let mut position = Position::ZERO;
        let mut items = Vec::new();
        let first = after.map_or(ObjectId::ZERO, |(queue, _)| queue);
        'all: for (id, q) in self.by_id.range(first..) {
            position = position.max(q.last_change);
            let from = match after {
                Some((queue, sequence)) if queue == *id => Excluded(sequence),
                Some(_) | None => Unbounded,
            };
            for (sequence, entry) in q.entries(from) {
                let Some(item) = dump_item(bodies, q, sequence, &entry) else {
                    continue;
                };
                if items.len() >= limit as usize {
                    break 'all;
                }
                items.push(item);
            }
        }
        (position, Reply::Dump(items))
    }

    /// A message that was on the disk when it was asked for, and is in memory again by now.
    pub(crate) fn came_back(
        &self,
        bodies: &Bodies,
        queue: ObjectId,
        sequence: Sequence,
    ) -> Option<(Box<MessageRow>, Arc<Message>)> {
        let entry = self.entry(queue, sequence)?;
        let message = bodies.only_here(sequence)?;
        let row = Box::new(row_of(message, entry.body));
        Some((row, Arc::clone(message)))
    }

    /// The non-persistent messages of `NPMCLASS(HIGH)` queues that no channel may have sent.
    pub(crate) fn kept_over_restart(&self, bodies: &Bodies) -> impl Iterator<Item = DumpItem> {
        let queues = self.by_id.values().filter(|q| {
            q.definition.as_ref().is_some_and(|d| {
                d.non_persistent_class == NonPersistentClass::High
                    && d.definition_type != DefinitionType::TemporaryDynamic
            })
        });
        queues.flat_map(move |q| {
            q.entries(Excluded(q.purged_up_to))
                .filter(|(_, entry)| !entry.is_persistent() && entry.state != State::Channel)
                .filter_map(move |(sequence, entry)| dump_item(bodies, q, sequence, &entry))
        })
    }
}

/// A message for whoever reads it beside the engine; none that is not committed.
pub(crate) fn dump_item(
    bodies: &Bodies,
    q: &QueueState,
    sequence: Sequence,
    entry: &Entry,
) -> Option<DumpItem> {
    let held = match entry.state {
        // Nobody has put it yet.
        State::Uncommitted => return None,
        State::Locked | State::Channel | State::Fetching | State::Browsed => true,
        State::Available | State::Damaged | State::Delayed | State::Poison => false,
    };
    Some(DumpItem {
        queue: (q.id, q.name.clone()),
        sequence,
        held,
        backout_count: entry.backout_count,
        message: bodies.get(sequence).cloned(),
        ruling: None,
    })
}
