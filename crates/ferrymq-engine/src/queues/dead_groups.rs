//! Dead messages of a queue by where they failed, why, and what their causes have in common: kept as they come and go, so that asking
//! for the groups looks at no message. At most about 64 bytes for a dead message, nothing for others.
//!
//! Causes that differ in their words make a group for each message. So a queue has a bounded number of groups: what comes when there
//! are too many is counted with others of its origin and reason, whatever their causes.

use std::ops::Bound;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;

use ferrymq_deadletter::cause_hash;
use ferrymq_objects::Usage;
use ferrymq_types::{
    DeadLetter, MessageDescriptor, MessageId, ObjectId, Position, QueueName, ReasonCode, Sequence,
    Subscriber, Timestamp,
};

use super::Queues;
use super::criteria::Wanted;
use super::dump::{MessageBookmark, dump_item};
use super::queue::QueueState;
use crate::api::{DeadGroup, DumpItem, MatchIds, REMOVED_QUEUE};
use crate::bodies::Bodies;
use crate::catalog::Catalog;
use crate::entry::Entry;
use crate::limits::{DEAD_GROUPS_MAX, SERVICE_ATTEMPTS_MAX};
use crate::packed::Packed;
use crate::work::{BTreeMap, BTreeSet, Bookmark, Page};

/// The cause of a message that was put on a dead-letter queue without a header.
pub(crate) const HEADERLESS: &str = "no dead-letter header";

/// What the dead letters of a group have in common. The cause comes first, because most groups differ in it.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    /// `None` for a group of several causes.
    cause_hash: Option<u64>,
    reason: ReasonCode,
    queue: Arc<str>,
    queue_manager: Arc<str>,
    subscriber: Option<Arc<Subscriber>>,
}

#[derive(Debug)]
struct Group {
    key: Key,
    cause: String,
    count: u64,
}

/// Where [`Queues::count_overdue`] continues: the queue, the group and the dead letter.
pub(crate) type OverdueBookmark =
    Bookmark<ObjectId, Bookmark<u32, Bookmark<(u32, Timestamp, Sequence)>>>;

/// The groups of a queue.
#[derive(Debug, Default)]
pub(crate) struct DeadGroups {
    numbers: BTreeMap<Key, u32>,
    groups: BTreeMap<u32, Group>,
    last_number: u32,
    of: Packed<Sequence, u32>,
    /// When each died, by group.
    members: Packed<(u32, Sequence), Timestamp>,
    /// The same in order of time: a restored message is old, but at the end of its queue.
    by_time: Packed<(u32, Timestamp, Sequence), ()>,
    /// What is to be done with which of them.
    attention: BTreeMap<Sequence, Attention>,
    /// How many of them somebody sees to.
    attended: usize,
}

/// What is known of a death: origin, reason, cause and time.
pub(crate) struct Known {
    key: Key,
    cause: String,
    time: Timestamp,
}

impl Known {
    pub(super) fn headerless(time: Timestamp) -> Self {
        Self {
            key: Key {
                cause_hash: Some(cause_hash(HEADERLESS)),
                ..Key::default()
            },
            cause: HEADERLESS.to_owned(),
            time,
        }
    }

    pub(super) fn origin_and_reason(&self) -> (Option<QueueName>, ReasonCode) {
        (QueueName::new(&self.key.queue).ok(), self.key.reason)
    }

    pub(super) fn subscriber(&self) -> Option<&Subscriber> {
        self.key.subscriber.as_deref()
    }

    /// `None` if the message is not a dead letter.
    pub(crate) fn of(descriptor: &MessageDescriptor, header: &[u8]) -> Option<Self> {
        let dead = DeadLetter::of(descriptor, header)?;
        Some(Self {
            key: Key {
                cause_hash: Some(dead.cause_hash()),
                reason: dead.reason(),
                queue: dead.queue().into(),
                queue_manager: dead.queue_manager().into(),
                subscriber: dead.subscriber().cloned().map(Arc::new),
            },
            cause: dead.cause().unwrap_or_default().to_owned(),
            time: dead.time().unwrap_or(descriptor.put_time),
        })
    }
}

impl DeadGroups {
    pub(crate) fn insert(&mut self, sequence: Sequence, known: Known) {
        self.remove(sequence);
        let Known { key, cause, time } = known;
        let number = self.number_for(key, cause);
        if let Some(group) = self.groups.get_mut(&number) {
            group.count = group.count.saturating_add(1);
        }
        self.of.insert(sequence, number);
        self.members.insert((number, sequence), time);
        self.by_time.insert((number, time, sequence), ());
    }

    /// The group that a death belongs to, made if there is room for it.
    fn number_for(&mut self, mut key: Key, cause: String) -> u32 {
        if let Some(number) = self.numbers.get(&key) {
            return *number;
        }
        if self.groups.len() < DEAD_GROUPS_MAX {
            return self.add(key, cause);
        }
        key.cause_hash = None;
        if !self.numbers.contains_key(&key)
            && self.groups.len() >= DEAD_GROUPS_MAX.saturating_mul(2)
        {
            key = Key::default();
        }
        match self.numbers.get(&key) {
            Some(number) => *number,
            None => self.add(key, String::new()),
        }
    }

    fn add(&mut self, key: Key, cause: String) -> u32 {
        // Numbers come round after four thousand million groups; one that is in use is passed over.
        loop {
            self.last_number = self.last_number.wrapping_add(1);
            if !self.groups.contains_key(&self.last_number) {
                break;
            }
        }
        self.numbers.insert(key.clone(), self.last_number);
        let group = Group {
            key,
            cause,
            count: 0,
        };
        self.groups.insert(self.last_number, group);
        self.last_number
    }

    pub(crate) fn remove(&mut self, sequence: Sequence) {
        let Some(number) = self.of.remove(sequence) else {
            return;
        };
        if let Some(time) = self.members.remove((number, sequence)) {
            self.by_time.remove((number, time, sequence));
        }
        self.attend(sequence, None);
        let Some(group) = self.groups.get_mut(&number) else {
            return;
        };
        group.count = group.count.saturating_sub(1);
        if group.count == 0
            && let Some(gone) = self.groups.remove(&number)
        {
            self.numbers.remove(&gone.key);
        }
    }

    /// Dead messages.
    pub(crate) fn len(&self) -> usize {
        self.of.len()
    }

    /// Dead messages that nobody sees to.
    pub(crate) fn unattended(&self) -> usize {
        self.len().saturating_sub(self.attended)
    }

    /// When the first of them died.
    pub(crate) fn oldest(&self) -> Option<Timestamp> {
        self.groups
            .keys()
            .filter_map(|number| self.first(*number))
            .min()
    }

    /// The places of dead messages, in their order.
    pub(crate) fn sequences(&self, from: Bound<Sequence>) -> impl Iterator<Item = Sequence> {
        self.of.range(from).map(|(sequence, _)| sequence)
    }

    pub(crate) fn contains(&self, sequence: Sequence) -> bool {
        self.of.get(sequence).is_some()
    }

    pub(super) fn is_headerless(&self, sequence: Sequence) -> bool {
        let group = self
            .of
            .get(sequence)
            .and_then(|number| self.groups.get(&number));
        group.is_some_and(|group| group.cause == HEADERLESS && group.key.queue.is_empty())
    }

    /// What is to be done with one of them.
    pub(crate) fn attention(&self, sequence: Sequence) -> Option<Attention> {
        self.attention.get(&sequence).copied()
    }

    fn is_restored(&self, sequence: Sequence) -> bool {
        self.attention(sequence).is_some_and(|it| it.restored)
    }

    /// Notes what is to be done with one of them.
    pub(crate) fn attend(&mut self, sequence: Sequence, attention: Option<Attention>) {
        let attention = attention.filter(|_| self.contains(sequence));
        let before = match attention {
            Some(attention) => self.attention.insert(sequence, attention),
            None => self.attention.remove(&sequence),
        };
        let of =
            |attention: Option<Attention>| usize::from(attention.is_some_and(Attention::is_given));
        self.attended = self
            .attended
            .saturating_sub(of(before))
            .saturating_add(of(attention));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// The groups behind a number, as those of a queue.
    fn behind<'a>(
        &'a self,
        after: Option<u32>,
        queue: &'a QueueState,
    ) -> impl Iterator<Item = DeadGroup> + 'a {
        let from = after.map_or(Unbounded, Excluded);
        self.groups.range((from, Unbounded)).map(|(number, group)| {
            let oldest = self.first(*number).unwrap_or(Timestamp::ZERO);
            let key = &group.key;
            let first = self
                .members
                .range(Included((*number, Sequence::ZERO)))
                .next();
            DeadGroup {
                queue: queue.name.clone(),
                place: (queue.id, *number),
                first: first.map_or(Sequence::ZERO, |((_, sequence), _)| sequence),
                origin: (key.queue.to_string(), key.queue_manager.to_string()),
                subscriber: key.subscriber.clone(),
                reason: key.reason,
                cause_hash: key.cause_hash,
                cause: group.cause.clone(),
                count: group.count,
                oldest,
                newest: self.last(*number).unwrap_or(oldest),
            }
        })
    }

    /// For each group: the origin queue, its queue manager and subscription, and the times of the dead letters to which retention applies.
    pub(crate) fn retained(
        &self,
    ) -> impl Iterator<
        Item = (
            &str,
            &str,
            Option<&Subscriber>,
            impl Iterator<Item = Timestamp>,
        ),
    > {
        self.groups.iter().map(move |(number, group)| {
            let key = &group.key;
            let times = self
                .oldest_first(*number)
                .filter(move |(_, sequence)| !self.is_restored(*sequence))
                .map(|(time, _)| time);
            (
                &*key.queue,
                &*key.queue_manager,
                key.subscriber.as_deref(),
                times,
            )
        })
    }

    /// When the first one of a group died.
    fn first(&self, number: u32) -> Option<Timestamp> {
        self.oldest_first(number).next().map(|(time, _)| time)
    }

    /// Counts a page of a group's dead letters that are old, except restored ones. Returns whether it was the last.
    fn count_oldest(
        &self,
        page: &mut Page,
        mark: &mut Bookmark<(u32, Timestamp, Sequence)>,
        number: u32,
        is_old: impl Fn(Timestamp) -> bool,
        count: &mut u64,
    ) -> bool {
        let first = Included((number, Timestamp::ZERO, Sequence::ZERO));
        page.visit(
            mark,
            |(from, _)| {
                let rest = self
                    .by_time
                    .range(if from == Unbounded { first } else { from });
                rest.take_while(move |((group, died, _), _)| *group == number && is_old(*died))
            },
            |(_, _, at), _| *count = count.saturating_add(u64::from(!self.is_restored(*at))),
        )
    }

    fn oldest_first(&self, number: u32) -> impl Iterator<Item = (Timestamp, Sequence)> {
        let from = self
            .by_time
            .range(Included((number, Timestamp::ZERO, Sequence::ZERO)));
        from.map_while(move |((group, time, sequence), ())| {
            (group == number).then_some((time, sequence))
        })
    }

    /// When the last one of a group died.
    fn last(&self, number: u32) -> Option<Timestamp> {
        let end = (
            number,
            Timestamp::from_millis(u64::MAX),
            Sequence::new(u64::MAX),
        );
        let ((group, time, _), ()) = self.by_time.last_before(end)?;
        (group == number).then_some(time)
    }
}

/// What the services have to do with a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Attended {
    /// Dead messages are there.
    Dead,
    /// Poison messages are there.
    Poison,
    /// Removed messages are there.
    Removed,
}

/// What is noted of a dead message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Attention {
    /// When something is to be done with it; `None`: an operator knows of it, or nothing could be done.
    pub(crate) due: Option<Timestamp>,
    /// How often that could not be done.
    pub(crate) failed: u8,
    /// It was restored, and waits for an operator.
    pub(crate) restored: bool,
}

impl Attention {
    /// Whether somebody sees to the message.
    const fn is_given(self) -> bool {
        self.failed < SERVICE_ATTEMPTS_MAX && !self.restored
    }
}

impl QueueState {
    pub(crate) fn set_attention(&mut self, sequence: Sequence, attention: Option<Attention>) {
        if let Some(dead) = &mut self.dead {
            dead.attend(sequence, attention);
        }
    }

    pub(crate) fn attention(&self, sequence: Sequence) -> Option<Attention> {
        self.dead.as_ref()?.attention(sequence)
    }
}

impl Queues {
    /// Counts a page of the dead letters that are past `DLQEXPIRY`. Returns whether it was the last.
    pub(crate) fn count_overdue(
        &self,
        catalog: &Catalog,
        page: &mut Page,
        mark: &mut OverdueBookmark,
        count: &mut u64,
        now: Timestamp,
    ) -> bool {
        page.visit_nested(
            mark,
            |rest| self.with_dead(rest),
            |page, mark, _, q| {
                let Some(dead) = q.dead().filter(|_| q.attended == Some(Attended::Dead)) else {
                    return true;
                };
                page.visit_nested(
                    mark,
                    |rest| dead.groups.range(rest),
                    |page, mark, number, group| {
                        let (key, subscriber) = (&group.key, group.key.subscriber.as_deref());
                        let kept =
                            self.retention(catalog, &key.queue, &key.queue_manager, subscriber);
                        kept.is_none_or(|kept| {
                            let is_old = |died| now.since(died) >= kept;
                            dead.count_oldest(page, mark, *number, is_old, count)
                        })
                    },
                )
            },
        )
    }

    /// Lists up to `limit` groups of dead messages, queue by queue. The bookmark has the last group that the caller knows.
    pub(crate) fn dead_groups(
        &self,
        limit: usize,
        mark: &mut Bookmark<ObjectId, Option<u32>>,
        found: &mut Vec<DeadGroup>,
        position: &mut Position,
    ) -> bool {
        Page::new().visit_nested(
            mark,
            |rest| self.with_dead(rest),
            |_, after, _, q| {
                if let Some(dead) = &q.dead {
                    *position = q.last_change.max(*position);
                    found.extend(
                        dead.behind(*after, q)
                            .take(limit.saturating_sub(found.len())),
                    );
                }
                found.len() < limit
            },
        ) || found.len() >= limit
    }

    /// The message with an id that is dead, held, or has failed on its queue. A removed one comes last: it may be the original of an
    /// edited message with the same id.
    pub(crate) fn find_dead(
        &self,
        bodies: &Bodies,
        id: MessageId,
        mark: &mut MessageBookmark,
        found: &mut Option<DumpItem>,
        position: &mut Position,
    ) -> bool {
        let mut is_final = false;
        let search =
            |page: &mut Page, mark: &mut Bookmark<Sequence>, _: &ObjectId, q: &QueueState| {
                let if_failed = |sequence: Sequence, entry: &Entry| {
                    let has_failed = !id.is_none() && (q.dead.is_some() || entry.backout_count > 0);
                    let fits =
                        entry.message_id == id && (has_failed || q.poison.contains_key(&sequence));
                    fits.then(|| dump_item(bodies, q, sequence, entry))?
                };
                let mut item =
                    find(q, id).and_then(|(sequence, entry)| if_failed(sequence, &entry));
                let has_ended = item.is_some()
                    || page.visit_nested(
                        mark,
                        |(from, _)| q.unavailable().range(from),
                        |_, (), sequence, entry| {
                            item = if_failed(*sequence, entry);
                            item.is_none()
                        },
                    );
                if item.is_none() {
                    return has_ended;
                }
                (*found, *position) = (item, q.last_change);
                is_final = q.name.as_str() != REMOVED_QUEUE;
                !is_final
            };
        Page::new().visit_nested(mark, |rest| self.filled(rest), search) || is_final
    }

    pub(crate) fn attention(&self, queue: ObjectId, sequence: Sequence) -> Option<Attention> {
        self.by_id.get(&queue)?.attention(sequence)
    }

    /// Whether a message is counted as a dead letter of its queue.
    pub(crate) fn is_dead(&self, queue: ObjectId, sequence: Sequence) -> bool {
        let dead = self.by_id.get(&queue).and_then(|q| q.dead.as_ref());
        dead.is_some_and(|dead| dead.contains(sequence))
    }

    /// Expired, poison and removed messages are retried only from a queue that the operator names.
    pub(crate) fn retry_sources(
        &self,
        catalog: &Catalog,
        mark: &mut Bookmark<ObjectId>,
        found: &mut Vec<QueueName>,
    ) -> bool {
        Page::new().visit(
            mark,
            |rest| self.with_dead(rest),
            |_, q| {
                if let Some(d) = q.definition()
                    && q.dead.is_some()
                    && catalog.keeps_failed(d)
                    && !matches!(d.usage, Usage::Expiry | Usage::Poison)
                {
                    found.push(d.base.name.clone());
                }
            },
        )
    }
}

fn find(queue: &QueueState, id: MessageId) -> Option<(Sequence, Entry)> {
    if id.is_none() {
        // It would mean any.
        return None;
    }
    let wanted = Wanted::new(MatchIds {
        message_id: Some(id),
        ..MatchIds::default()
    });
    let key = queue.find(&wanted, None, &BTreeSet::new())?;
    Some((key.sequence, queue.available(key)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn known(origin: &str, cause: u64, time: u64) -> Known {
        Known {
            key: Key {
                cause_hash: Some(cause),
                reason: ReasonCode::BACKOUT_THRESHOLD_REACHED,
                queue: origin.into(),
                queue_manager: "QM1".into(),
                subscriber: None,
            },
            cause: format!("cause {cause}"),
            time: Timestamp::from_millis(time),
        }
    }

    /// A cause of its own for each message, and in the end an origin of its own as well: the groups are bounded and count all.
    #[test]
    fn too_many_causes_are_counted_together_by_origin_and_reason_and_too_many_origins_as_one() {
        let mut groups = DeadGroups::default();
        let max = DEAD_GROUPS_MAX as u64;
        let mut sequence = 0;
        let mut add = |groups: &mut DeadGroups, origin: &str, cause| {
            sequence += 1;
            groups.insert(Sequence::new(sequence), known(origin, cause, sequence));
        };
        for cause in 1..=max + 50 {
            add(&mut groups, "A", cause);
        }
        assert_eq!(groups.groups.len() as u64, max + 1);
        let last = groups.groups.values().last().unwrap();
        assert_eq!(
            (&*last.key.queue, last.key.cause_hash, last.count),
            ("A", None, 50)
        );
        for n in 0..2 * max {
            add(&mut groups, &format!("B{n}"), 1);
        }
        assert_eq!(groups.groups.len() as u64, 2 * max + 1);
        let last = groups.groups.values().last().unwrap();
        assert_eq!((&*last.key.queue, last.count), ("", max + 1));
        let all: u64 = groups.groups.values().map(|group| group.count).sum();
        assert_eq!(all, sequence);
        // What is known already finds its group; where one goes there is room for another.
        for n in 1..=2 {
            groups.remove(Sequence::new(n));
        }
        assert_eq!(groups.groups.len() as u64, 2 * max - 1);
        for n in 3..=sequence {
            groups.remove(Sequence::new(n));
        }
        assert!(groups.is_empty() && groups.numbers.is_empty() && groups.members.is_empty());
    }

    #[test]
    fn a_number_that_is_in_use_is_passed_over_when_they_come_round() {
        let mut groups = DeadGroups::default();
        groups.insert(Sequence::new(1), known("A", 1, 1));
        groups.last_number = u32::MAX;
        groups.insert(Sequence::new(2), known("A", 2, 2));
        groups.insert(Sequence::new(3), known("A", 3, 3));
        let numbers: Vec<u32> = groups.groups.keys().copied().collect();
        assert_eq!(numbers, [0, 1, 2]);
    }
}
