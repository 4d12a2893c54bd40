//! Messages as operators and backups list them.

use std::ops::Bound::Excluded;
use std::sync::Arc;

use ferrymq_objects::{DefinitionType, NonPersistentClass};
use ferrymq_types::{Message, MessageId, MessageRow, ObjectId, Position, Sequence};

use super::Queues;
use super::queue::QueueState;
use crate::api::{DumpItem, State, request};
use crate::bodies::Bodies;
use crate::entry::{Entry, row_of};
use crate::work::{BTreeSet, Bookmark, Page};

/// Where a pass over the messages of all queues continues.
pub(crate) type MessageBookmark = Bookmark<ObjectId, Bookmark<Sequence>>;

impl Queues {
    /// Lists up to `limit` committed messages, also of queues that no definition knows.
    pub(crate) fn dump(
        &self,
        bodies: &Bodies,
        limit: usize,
        mark: &mut MessageBookmark,
        items: &mut Vec<DumpItem>,
        position: &mut Position,
    ) -> bool {
        let add = |page: &mut Page, mark: &mut Bookmark<Sequence>, _: &ObjectId, q: &QueueState| {
            // Also of an empty queue: the removal of its last message may not be durable yet.
            *position = q.last_change.max(*position);
            page.visit_nested(
                mark,
                |(from, _)| q.entries(from),
                |_, (), sequence, entry| {
                    items.extend(dump_item(bodies, q, *sequence, &entry));
                    items.len() < limit
                },
            )
        };
        limit == 0
            || Page::with_extra(limit).visit_nested(mark, |rest| self.by_id.range(rest), add)
            || items.len() >= limit
    }

    /// Finds the ids with an ending, which no index has.
    pub(crate) fn ids_ending(
        &self,
        wanted: &request::IdsEnding,
        mark: &mut MessageBookmark,
        found: &mut Vec<MessageId>,
    ) -> bool {
        let add = |page: &mut Page, mark: &mut Bookmark<Sequence>, _: &ObjectId, q: &QueueState| {
            page.visit_nested(
                mark,
                |(from, _)| q.entries(from),
                |_, (), _, entry| {
                    let id = entry.message_id;
                    if id.as_bytes().ends_with(&wanted.ending) && !found.contains(&id) {
                        found.push(id);
                    }
                    found.len() < wanted.limit
                },
            )
        };
        Page::new().visit_nested(mark, |rest| self.by_id.range(rest), add)
            || found.len() >= wanted.limit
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

    /// The non-persistent messages of `NPMCLASS(HIGH)` queues that no channel may have sent. Recovery hides the `prepared` puts again.
    pub(crate) fn kept_over_restart(
        &self,
        bodies: &Bodies,
        prepared: BTreeSet<Sequence>,
    ) -> impl Iterator<Item = DumpItem> {
        let queues = self.by_id.values().filter(|q| {
            q.definition.as_ref().is_some_and(|d| {
                d.non_persistent_class == NonPersistentClass::High
                    && d.definition_type != DefinitionType::TemporaryDynamic
            })
        });
        queues
            .flat_map(|q| q.entries(Excluded(q.purged_up_to)).map(move |it| (q, it)))
            .filter(|(_, (_, entry))| !entry.is_persistent() && entry.state != State::Channel)
            .filter_map(move |(q, (sequence, mut entry))| {
                if prepared.contains(&sequence) {
                    entry.state = State::Locked;
                }
                dump_item(bodies, q, sequence, &entry)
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
    if entry.state == State::Uncommitted {
        // Nobody has put it yet.
        return None;
    }
    Some(DumpItem {
        queue: (q.id, q.name.clone()),
        sequence,
        held: entry.state.is_held(),
        backout_count: entry.backout_count,
        message: bodies.get(sequence).cloned(),
        ruling: None,
    })
}
