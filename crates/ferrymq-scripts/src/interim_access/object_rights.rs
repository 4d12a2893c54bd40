//! Compares the authorities on one object in a script's current state with those in its first and last.

use std::collections::BTreeSet;

use ferrymq_authority::{EVERYBODY, ObjectName};
use ferrymq_objects::{Authority, AuthorityProfile, Entity, Queue, QueueManager};

use super::readers::place;
use super::{InterimAccess, allowed, describe, queue, reads};
use crate::routes::{Place, is_local};

impl InterimAccess<'_> {
    pub(super) fn compare_rights(&mut self, state: &QueueManager, object: &ObjectName) {
        let (found, subject) = (Comparison::new(self, state, object).run(), describe(object));
        let excess = found.than_both.first().map(|(entity, right)| {
            let (kind, name, right) = (entity.type_word(), entity.name(), right.type_word());
            format!("{kind}({name}) has {right} on {subject}")
        });
        self.objects
            .set(subject, found.than_before, found.than_after, excess);
    }
}

/// One object's part of [`super::Differences`].
#[derive(Default)]
struct Found {
    than_before: bool,
    than_after: bool,
    than_both: BTreeSet<(Entity, Authority)>,
}

/// The arrays have the first, current and last state.
struct Comparison<'a> {
    script: &'a InterimAccess<'a>,
    state: &'a QueueManager,
    object: &'a ObjectName,
    queues: [Option<&'a Queue>; 3],
    /// With only the authority records that can apply to the object.
    trimmed: [QueueManager; 3],
    /// What a reader of the object gets in the current state.
    reached: Option<Place>,
}

impl<'a> Comparison<'a> {
    fn new(script: &'a InterimAccess<'a>, state: &'a QueueManager, object: &'a ObjectName) -> Self {
        let states = [script.before, state, script.after];
        Self {
            script,
            state,
            object,
            queues: states.map(|it| queue(it, object)),
            trimmed: states.map(|it| script.with_records_of(it, object)),
            reached: place(state, object),
        }
    }

    fn run(&self) -> Found {
        let mut found = Found::default();
        if self.is_absent() {
            return found;
        }
        let everybody = Entity::Group(EVERYBODY.to_owned());
        let records = self.trimmed.iter().flat_map(|it| it.authorities.values());
        for entity in BTreeSet::from_iter(records.flat_map(|it| it.keys()).chain([&everybody])) {
            self.compare(entity, &mut found);
        }
        found
    }

    fn compare(&self, entity: &Entity, found: &mut Found) {
        let (script, [mut before, now, mut after]) = (self.script, self.rights(entity));
        let [existed, exists, _] = self.queues.map(|it| it.is_some());
        let gets_more = self
            .reached
            .iter()
            .any(|it| script.arrivals.at(it).is_some());
        let access = |right: &Authority| (entity.clone(), *right);
        let new = now.iter().filter(|it| {
            (reads(**it) || **it == Authority::Connect)
                && script.is_new_access(self.state, self.object, (entity, **it), &before)
        });
        let new = Vec::from_iter(new.map(access));
        if self.awaits_alias() {
            found.than_both.extend(new.clone());
        }
        found.than_before |= !new.is_empty() || !now.is_subset(&before);
        found.than_after |= !now.is_subset(&after);
        if self.has_lost_record_early(entity) {
            after.clear();
        }
        if exists && !existed {
            before.clear();
        } else if gets_more {
            before.retain(|it| after.contains(it) || self.may_keep(entity, *it));
        }
        let excess = now.difference(&after).filter(|it| !before.contains(it));
        found.than_both.extend(excess.map(access));
    }

    /// The authorities of `entity` in each state, on the messages that the name reaches now.
    fn rights(&self, entity: &Entity) -> [BTreeSet<Authority>; 3] {
        let [before, now, mut after] = self.trimmed.each_ref().map(|it| {
            if self.is_retargeted(it) {
                BTreeSet::new()
            } else {
                allowed(it, entity, self.object)
            }
        });
        if let [_, Some(_), None] = self.queues {
            // The deletion of a queue takes its own records along, which restricts nobody.
            let exact = AuthorityProfile::new(self.object.0, &self.object.1);
            if exact.is_some_and(|it| has_record(self.state, &it, entity)) {
                after.clone_from(&now);
            }
            // The deletion of an alias restricts those who have no other name for its target.
            if matches!(&self.reached, Some(Place::Queue(it)) if is_local(self.script.after, it)) {
                after.retain(|it| self.may_keep(entity, *it));
            }
        }
        [before, now, after]
    }

    /// False for a right to read a place that `entity` cannot read in the last state.
    fn may_keep(&self, entity: &Entity, right: Authority) -> bool {
        let can_read = |place| {
            self.script
                .can_read(self.script.after, entity, right, place)
        };
        !reads(right) || self.reached.iter().any(can_read)
    }

    /// Whether the object is a queue that is already deleted, or not yet defined.
    const fn is_absent(&self) -> bool {
        matches!(self.queues, [Some(_), None, _] | [_, None, Some(_)])
    }

    /// A record that closes a local queue is needed until that is deleted.
    fn has_lost_record_early(&self, entity: &Entity) -> bool {
        let [first, current, last] = self.queues.map(|it| {
            it.filter(|it| matches!(it, Queue::Local(_)))
                .map(|it| it.base().id)
        });
        let [earlier, ..] = &self.trimmed;
        let is_lost = |it| has_record(earlier, it, entity) && !has_record(self.state, it, entity);
        first.is_some()
            && first == current
            && first != last
            && earlier.authorities.keys().any(is_lost)
    }

    /// Whether a local queue has the name of a later alias, whose readers are meant to get other messages.
    fn awaits_alias(&self) -> bool {
        let [_, Some(Queue::Local(local)), Some(Queue::Alias(alias))] = self.queues else {
            return false;
        };
        !self.script.planned_moves.iter().any(|(source, target)| {
            *source == local.base.name && alias.target.as_ref() == Some(target)
        })
    }

    /// Whether the object is an alias whose name reaches other messages in `other`.
    fn is_retargeted(&self, other: &QueueManager) -> bool {
        let ([_, Some(Queue::Alias(alias)), _], Some(other)) =
            (self.queues, queue(other, self.object))
        else {
            return false;
        };
        !matches!(other, Queue::Alias(other) if other.target == alias.target && other.target_type == alias.target_type)
    }
}

fn has_record(objects: &QueueManager, profile: &AuthorityProfile, entity: &Entity) -> bool {
    objects
        .authorities
        .get(profile)
        .is_some_and(|it| it.contains_key(entity))
}
