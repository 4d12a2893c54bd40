//! The dead-letter service and the poison service: what rules say is done with dead messages, and when.
//!
//! A dead message is judged when it can be had on its queue, and again when the rules change and after a restart. What is to be done is
//! noted with the time when it is due, in memory alone: it follows from the record of the message, so that nothing has to be stored. It
//! is judged once more before it is done, by the rules of that time.

use std::ops::Bound::Excluded;

use ferrymq_deadletter::{Decision, Stage, Subject};
use ferrymq_objects::{DeadLetterRule, LocalQueue, QueueManager, Usage};
use ferrymq_selector::QueuedFields;
use ferrymq_types::{
    DeadLetter, MessageRow, ObjectId, ObjectName, PropertyValue, QueueName, ReasonCode, Sequence,
    Timestamp,
};

use super::DeadLetters;
use super::origin::{Origin, dead_letter_header, origin_of};
use crate::api::{Event, REMOVED_QUEUE, Rule, RuleHits, Ruling, State, Step, intervention_of};
use crate::catalog::Catalog;
use crate::entry::Entry;
use crate::limits::SELECTION_ROWS_MAX;
use crate::ordered::Ordered;
use crate::queues::{Attended, Attention, Queues};
use crate::work::{BTreeMap, BTreeSet};

/// What the services know.
#[derive(Debug, Default)]
pub(crate) struct Service {
    rules: Vec<Rule>,
    hits: BTreeMap<ObjectName, RuleHits>,
    /// Messages with which something is to be done, by time. One that is here and not among those that its queue attends to is gone.
    due: Ordered<(Timestamp, ObjectId, Sequence), ()>,
    /// Dead messages that can be had since a moment ago.
    new: BTreeSet<(ObjectId, Sequence)>,
    /// Queues whose dead messages are all judged once more, and how far that is.
    walks: BTreeMap<ObjectId, Sequence>,
    /// Dead letters that a policy change has put past `DLQEXPIRY`, until its author is told.
    overdue: u64,
}

/// The definitions by which a dead letter is judged: those in force, or proposed ones.
#[derive(Debug, Clone, Copy)]
pub(super) struct Basis<'a> {
    pub(super) rules: &'a [Rule],
    pub(super) attended: Option<Attended>,
    /// Proposed policies; `None` for those in force.
    pub(super) policies: Option<&'a QueueManager>,
}

/// What is to be done with a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Act {
    Cycle,
    Kill,
    Forward,
    Quarantine,
    Reject,
    Fault,
    /// It is kept no longer.
    Lapse,
}

impl Act {
    /// The word for it.
    pub(super) const fn word(self) -> &'static str {
        match self {
            Self::Cycle => "retry",
            Self::Kill => "kill",
            Self::Forward => "forward",
            Self::Quarantine => "poison",
            Self::Reject => "reject",
            Self::Fault => "fault",
            Self::Lapse => "expire",
        }
    }
}

/// What was decided about a message.
#[derive(Debug)]
pub(crate) struct Verdict {
    pub(crate) act: Option<(Timestamp, Act)>,
    /// An operator sees to it.
    held: bool,
    /// It was restored: rules and retention do not apply.
    pub(crate) restored: bool,
    /// The rule that decided.
    pub(crate) rule: Option<DeadLetterRule>,
    pub(crate) origin: Origin,
}

impl Service {
    /// Whether nothing is to be done with any dead message.
    fn is_idle(&self, qmgr: &QueueManager) -> bool {
        let mut policies = qmgr.redelivery.values();
        self.rules.is_empty()
            && !policies.any(|policy| policy.dead_letter_expiry.is_some_and(|s| s > 0))
    }

    /// A dead message can be had.
    pub(super) fn came(&mut self, queue: ObjectId, sequence: Sequence) {
        self.new.insert((queue, sequence));
    }

    /// When there is something to do.
    pub(crate) fn due(&self) -> Option<Timestamp> {
        if !self.new.is_empty() || !self.walks.is_empty() {
            return Some(Timestamp::ZERO);
        }
        self.due.first().map(|((due, ..), ())| due)
    }
}

impl Verdict {
    pub(crate) fn attention(&self, failed: u8) -> Option<Attention> {
        match self.act {
            Some((due, _)) => Some(Attention {
                due: Some(due),
                failed,
                restored: false,
            }),
            None => (self.held || self.restored).then(|| Attention {
                restored: self.restored,
                ..Attention::default()
            }),
        }
    }
}

impl DeadLetters {
    /// Notes what is to be done with a message, in the place of what was before.
    pub(crate) fn note(
        &mut self,
        queues: &mut Queues,
        queue: ObjectId,
        sequence: Sequence,
        attention: Option<Attention>,
    ) {
        let Some(q) = queues.get_mut(queue).filter(|q| q.dead().is_some()) else {
            return;
        };
        q.set_attention(sequence, attention);
        if let Some(due) = attention.and_then(|attention| attention.due) {
            self.service.due.insert((due, queue, sequence), ());
        }
    }

    /// What rules and policies say of a dead message.
    pub(crate) fn judge(
        &self,
        catalog: &Catalog,
        queues: &Queues,
        queue: ObjectId,
        (row, entry): (&MessageRow, &Entry),
        now: Timestamp,
    ) -> Verdict {
        let basis = Basis {
            rules: &self.service.rules,
            attended: queues.get(queue).and_then(|q| q.attended()),
            policies: None,
        };
        Self::judge_by(basis, catalog, queues, queue, (row, entry), now)
    }

    pub(super) fn judge_by(
        basis: Basis<'_>,
        catalog: &Catalog,
        queues: &Queues,
        queue: ObjectId,
        (row, entry): (&MessageRow, &Entry),
        now: Timestamp,
    ) -> Verdict {
        let nothing = Verdict {
            act: None,
            held: false,
            restored: false,
            rule: None,
            origin: origin_of(catalog, row),
        };
        let origin = &nothing.origin;
        let record = row.descriptor.failure.as_deref();
        if let Some(removed) = record.and_then(|record| record.removed.as_ref()) {
            return Verdict {
                act: Some((removed.until, Act::Lapse)),
                ..nothing
            };
        }
        let restored = intervention_of(&row.descriptor).is_some_and(|done| done.restored);
        // Like runmqdlq, rules leave a message without a header alone.
        if restored || origin.reason.is_none() {
            return Verdict {
                restored,
                ..nothing
            };
        }
        let attended = basis.attended;
        let died = origin.died.unwrap_or(entry.put_time);
        let (stage, since) = match attended {
            Some(Attended::Dead) => (Stage::Dead(record.map_or(0, |r| r.cycles)), died),
            Some(Attended::Poison) => {
                let since = record.and_then(|r| r.quarantined).unwrap_or(died);
                (
                    Stage::Quarantined(record.map_or(0, |r| r.poison_cycles)),
                    since,
                )
            }
            Some(Attended::Removed) | None => return nothing,
        };
        let rule = Self::rules_for(basis.rules, catalog, row, entry, origin, now)
            .find(|rule| !rule.observe)
            .cloned();
        let decision = rule
            .as_ref()
            .map_or(Decision::Stay, |rule| rule.terms.decide(stage));
        let at_once = |act| Some((since, act));
        let act = match decision {
            Decision::Stay | Decision::Hold => None,
            Decision::Cycle(delay) => Some((since.saturating_add(delay), Act::Cycle)),
            Decision::Kill => at_once(Act::Kill),
            Decision::Forward => at_once(Act::Forward),
            Decision::Quarantine => at_once(Act::Quarantine),
            Decision::Reject => at_once(Act::Reject),
            Decision::Fault => at_once(Act::Fault),
        };
        let failed_here = origin.queue.as_ref();
        let lapse = failed_here
            .filter(|_| origin.elsewhere.is_none())
            .and_then(|queue| match basis.policies {
                Some(proposed) => {
                    queues.kept_under(catalog, proposed, queue, origin.subscriber.as_ref())
                }
                None => queues.kept_for(catalog, queue, origin.subscriber.as_ref()),
            })
            .filter(|_| attended == Some(Attended::Dead))
            .map(|kept| (died.saturating_add(kept), Act::Lapse));
        let act = match (act, lapse) {
            (Some(act), Some(lapse)) => Some(if lapse.0 < act.0 { lapse } else { act }),
            (act, lapse) => act.or(lapse),
        };
        // What was put here is on this dead-letter queue already.
        let is_there = act.is_some_and(|(_, act)| act == Act::Reject)
            && catalog.dead_letter_queue() == queues.get(queue).map(|q| q.name())
            && row
                .descriptor
                .put_queue_manager
                .as_ref()
                .is_none_or(|name| *name == catalog.qmgr().attributes.name);
        Verdict {
            act: act.filter(|_| !is_there),
            held: decision == Decision::Hold || is_there,
            rule,
            ..nothing
        }
    }

    /// What rules say of a message on a queue that they are for.
    pub(crate) fn ruling(
        &self,
        catalog: &Catalog,
        queues: &Queues,
        (queue, sequence): (ObjectId, Sequence),
        row: &MessageRow,
        entry: &Entry,
        now: Timestamp,
    ) -> Option<Box<Ruling>> {
        let q = queues.get(queue)?;
        q.attended()?;
        let verdict = self.judge(catalog, queues, queue, (row, entry), now);
        // What could not be done is tried again later, or not any more.
        let noted = q.attention(sequence).map(|attention| attention.due);
        let next = verdict.act.and_then(|(due, act)| {
            let due = noted.unwrap_or(Some(due))?;
            Some((due, act.word()))
        });
        Some(Box::new(Ruling {
            rule: verdict.rule.map(|rule| rule.name),
            next,
        }))
    }

    /// So many dead letters are past `DLQEXPIRY` under policies that have just changed.
    pub(crate) fn note_overdue(&mut self, count: u64) {
        self.service.overdue = self.service.overdue.max(count);
    }

    /// The rules that are for a message, in their order.
    fn rules_for<'a>(
        rules: &'a [Rule],
        catalog: &'a Catalog,
        row: &'a MessageRow,
        entry: &'a Entry,
        origin: &'a Origin,
        now: Timestamp,
    ) -> impl Iterator<Item = &'a DeadLetterRule> {
        let d = &row.descriptor;
        let format = dead_letter_header(row).map_or_else(|| d.format.clone(), |h| h.format);
        let queue = origin.queue.as_ref().map_or("", QueueName::as_str);
        let property = match d.properties.get(Subject::OPERATION_PROPERTY) {
            Some(PropertyValue::String(operation)) => Some(operation.as_str()),
            Some(_) | None => None,
        };
        let operation = Subject::operation_of(property, queue, &format);
        let me = catalog.qmgr().attributes.name.as_str();
        let cause = DeadLetter::of(d, &row.header).and_then(|dead| dead.cause());
        rules.iter().filter_map(move |rule| {
            let subject = Subject {
                operation: &operation,
                origin_queue: queue,
                origin_queue_manager: origin.elsewhere.as_deref().unwrap_or(me),
                reason: origin.reason.unwrap_or(ReasonCode::NONE).get(),
                cause: cause.unwrap_or_default(),
                format: &format,
                descriptor: d,
            };
            let selected = || {
                rule.selector.as_ref().is_none_or(|selector| {
                    selector.matches(&QueuedFields::new(d, &row.header, entry.backout_count, now))
                })
            };
            (rule.definition.conditions.fit(&subject) && selected()).then_some(&rule.definition)
        })
    }

    /// Says what rules would do that only observe, and notes what operators have to know at once.
    pub(crate) fn report_observers(
        &mut self,
        catalog: &Catalog,
        queues: &mut Queues,
        step: &mut Step<'_>,
        queue: ObjectId,
        (row, entry): (&MessageRow, &Entry),
        origin: &Origin,
    ) {
        let Some(q) = queues.get(queue) else {
            return;
        };
        // Those that observe, and the one that decides.
        let mut fitting = Vec::new();
        for rule in Self::rules_for(&self.service.rules, catalog, row, entry, origin, step.now) {
            let hits = self.service.hits.entry(rule.name.clone()).or_default();
            hits.matches = hits.matches.saturating_add(1);
            fitting.push(rule);
            if !rule.observe {
                break;
            }
        }
        let is_urgent = fitting.iter().any(|rule| rule.alert);
        for rule in fitting.into_iter().filter(|rule| rule.observe) {
            let event = Event::RuleObserved {
                rule: rule.name.clone(),
                action: rule.terms.action,
                queue: q.name().clone(),
                message_id: entry.message_id,
            };
            step.report(entry.position, event);
        }
        if is_urgent && let Some(q) = queues.get_mut(queue) {
            q.count_urgent();
            self.alerts.hasten();
        }
    }

    pub(crate) fn take_overdue(&mut self) -> u64 {
        std::mem::take(&mut self.service.overdue)
    }

    /// Takes the rules in the order in which they are asked.
    pub(crate) fn adopt_rules(&mut self, qmgr: &QueueManager) {
        self.service.rules = Rule::all(qmgr);
        let hits = &mut self.service.hits;
        hits.retain(|name, _| qmgr.dead_letter_rules.contains_key(name));
    }

    pub(crate) fn count_action(&mut self, rule: &DeadLetterRule) {
        let hits = self.service.hits.entry(rule.name.clone()).or_default();
        hits.actions = hits.actions.saturating_add(1);
    }

    pub(crate) fn rule_hits(&self) -> BTreeMap<ObjectName, RuleHits> {
        self.service.hits.clone()
    }

    /// What the services have to do with a queue.
    pub(crate) fn attends(&self, qmgr: &QueueManager, queue: &LocalQueue) -> Option<Attended> {
        if queue.base.name.as_str() == REMOVED_QUEUE {
            return Some(Attended::Removed);
        }
        if self.service.is_idle(qmgr) {
            return None;
        }
        Self::attendance(qmgr, queue)
    }

    /// Which service a queue has, if there are rules or a retention.
    pub(super) fn attendance(qmgr: &QueueManager, queue: &LocalQueue) -> Option<Attended> {
        match qmgr.usage_of(queue) {
            Usage::DeadLetter => Some(Attended::Dead),
            Usage::Poison => Some(Attended::Poison),
            Usage::Normal | Usage::Backout if queue.dead_letter_service => Some(Attended::Dead),
            Usage::Normal | Usage::Transmission | Usage::Backout | Usage::Expiry => None,
        }
    }

    /// All dead messages of a queue are to be judged.
    pub(crate) fn rescan(&mut self, queue: ObjectId) {
        self.service.walks.insert(queue, Sequence::ZERO);
    }

    /// The next available dead letters whose action is due.
    pub(crate) fn take_due(
        &mut self,
        queues: &mut Queues,
        now: Timestamp,
    ) -> Vec<(ObjectId, Sequence)> {
        let mut found = Vec::new();
        while found.len() < SELECTION_ROWS_MAX {
            let Some(((due, queue, sequence), ())) = self.service.due.first() else {
                break;
            };
            if due > now {
                break;
            }
            self.service.due.pop_first();
            let attention = queues.attention(queue, sequence);
            let Some(entry) = queues.entry(queue, sequence) else {
                continue;
            };
            if attention.is_none_or(|attention| attention.due != Some(due))
                || queues.is_purged(queue, sequence)
            {
                continue;
            }
            if !is_open_to_rules(&entry) {
                // Somebody has it in hand. If it comes back it is judged again.
                self.note(queues, queue, sequence, None);
                continue;
            }
            found.push((queue, sequence));
        }
        found
    }

    /// The next new dead letters, by queue.
    pub(crate) fn take_new(&mut self) -> BTreeMap<ObjectId, Vec<Sequence>> {
        let mut by_queue: BTreeMap<ObjectId, Vec<Sequence>> = BTreeMap::new();
        for _ in 0..SELECTION_ROWS_MAX {
            let Some((queue, sequence)) = self.service.new.pop_first() else {
                break;
            };
            by_queue.entry(queue).or_default().push(sequence);
        }
        by_queue
    }

    /// The next page of a queue whose dead letters are all matched again.
    pub(crate) fn next_rescan(&mut self, queues: &Queues) -> Option<(ObjectId, Vec<Sequence>)> {
        let (queue, after) = self.service.walks.pop_first()?;
        let dead = queues.get(queue).and_then(|q| q.dead());
        let sequences: Vec<Sequence> = dead.map_or_else(Vec::new, |dead| {
            dead.sequences(Excluded(after))
                .take(SELECTION_ROWS_MAX)
                .collect()
        });
        self.service.walks.insert(queue, *sequences.last()?);
        Some((queue, sequences))
    }
}

/// Whether rules and retention can act on a dead letter: it is available, or waits for a redelivery.
pub(crate) fn is_open_to_rules(entry: &Entry) -> bool {
    entry.state == State::Available || (entry.state == State::Delayed && entry.backout_count > 0)
}

/// A rule, as the account names it.
pub(crate) fn by_rule(rule: &DeadLetterRule) -> String {
    format!("rule {}", rule.name)
}
