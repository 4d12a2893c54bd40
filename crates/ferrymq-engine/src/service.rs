//! The dead-letter service and the poison service: what rules say is done with dead messages, and when.
//!
//! A dead message is judged when it can be had on its queue, and again when the rules change and after a restart. What is to be done is
//! noted with the time when it is due, in memory alone: it follows from the record of the message, so that nothing has to be stored. It
//! is judged once more before it is done, by the rules of that time.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::Excluded;

use ferrymq_deadletter::{Decision, Stage, Subject};
use ferrymq_objects::{DeadLetterRule, LocalQueue, QueueManager, Usage, redelivery_of};
use ferrymq_selector::{MessageFields, Selector};
use ferrymq_types::{
    AccountReason, MessageRow, ObjectId, PropertyValue, QueueName, ReasonCode, Sequence, Timestamp,
};

use crate::dead_letters::intervention_of;
use crate::engine::Step;
use crate::leaving::{Apart, Leaving};
use crate::limits::{SELECTION_ROWS_MAX, SERVICE_ATTEMPTS_MAX, SERVICE_RETRY_INTERVAL};
use crate::moves::Plan;
use crate::ordered::Ordered;
use crate::queue::{Entry, QueueState, State};
use crate::redrive_target::{Origin, REMOVED_QUEUE, dead_letter_header};
use crate::{Effect, Engine, Event, FetchId, Ruling};

/// What the services know.
#[derive(Debug, Default)]
pub(crate) struct Service {
    rules: Vec<Rule>,
    /// Messages with which something is to be done, by time. One that is here and not among those that its queue attends to is gone.
    due: Ordered<(Timestamp, ObjectId, Sequence), ()>,
    /// Dead messages that can be had since a moment ago.
    new: BTreeSet<(ObjectId, Sequence)>,
    /// Queues whose dead messages are all judged once more, and how far that is.
    walks: BTreeMap<ObjectId, Sequence>,
    /// Rows that are being read to judge them.
    reads: BTreeMap<FetchId, (ObjectId, bool)>,
    /// Dead letters that a policy change has put past `DLQEXPIRY`, until its author is told.
    overdue: u64,
}

/// A rule, ready to be asked.
#[derive(Debug)]
struct Rule {
    definition: DeadLetterRule,
    selector: Option<Selector>,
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
    failed: u8,
    /// It was restored, and waits for an operator.
    restored: bool,
}

impl Attention {
    /// Whether somebody sees to the message.
    pub(crate) const fn is_given(self) -> bool {
        self.failed < SERVICE_ATTEMPTS_MAX && !self.restored
    }

    pub(crate) const fn is_restored(self) -> bool {
        self.restored
    }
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
    const fn word(self) -> &'static str {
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
    restored: bool,
    /// The rule that decided.
    pub(crate) rule: Option<DeadLetterRule>,
}

impl Service {
    pub(crate) fn take_overdue(&mut self) -> u64 {
        std::mem::take(&mut self.overdue)
    }

    /// Takes the rules in the order in which they are asked.
    pub(crate) fn adopt(&mut self, qmgr: &QueueManager) {
        let mut rules: Vec<&DeadLetterRule> = qmgr.dead_letter_rules.values().collect();
        rules.sort_by(|a, b| (a.sequence, &a.name).cmp(&(b.sequence, &b.name)));
        self.rules = rules
            .into_iter()
            .map(|rule| Rule {
                // It was parsed when the rule was defined.
                selector: Selector::parse(&rule.selector)
                    .ok()
                    .filter(|_| !rule.selector.is_empty()),
                definition: rule.clone(),
            })
            .collect();
    }

    /// Whether nothing is to be done with any dead message.
    fn is_idle(&self, qmgr: &QueueManager) -> bool {
        let mut policies = qmgr.redelivery.values();
        self.rules.is_empty()
            && !policies.any(|policy| policy.dead_letter_expiry.is_some_and(|s| s > 0))
    }

    /// What the services have to do with a queue.
    pub(crate) fn attends(&self, qmgr: &QueueManager, queue: &LocalQueue) -> Option<Attended> {
        if queue.base.name.as_str() == REMOVED_QUEUE {
            return Some(Attended::Removed);
        }
        if self.is_idle(qmgr) {
            return None;
        }
        match qmgr.usage_of(queue) {
            Usage::DeadLetter => Some(Attended::Dead),
            Usage::Poison => Some(Attended::Poison),
            Usage::Backout if queue.dead_letter_service => Some(Attended::Dead),
            Usage::Normal | Usage::Transmission | Usage::Backout | Usage::Expiry => None,
        }
    }

    /// A dead message can be had.
    pub(crate) fn came(&mut self, queue: ObjectId, sequence: Sequence) {
        self.new.insert((queue, sequence));
    }

    /// All dead messages of a queue are to be judged.
    pub(crate) fn walk(&mut self, queue: ObjectId) {
        self.walks.insert(queue, Sequence::ZERO);
    }

    /// When there is something to do.
    pub(crate) fn due(&self) -> Option<Timestamp> {
        if !self.new.is_empty() || !self.walks.is_empty() {
            return Some(Timestamp::ZERO);
        }
        self.due.first().map(|((due, ..), ())| due)
    }
}

impl Engine {
    /// Does what is due: judges dead messages, and deals with those whose time has come; a bounded number at once.
    pub(crate) fn attend(&mut self, step: &mut Step<'_>) {
        self.judge_new(step);
        self.judge_next(step);
        let mut apart = Vec::new();
        while apart.len() < SELECTION_ROWS_MAX {
            let Some(((due, queue, sequence), ())) = self.service.due.first() else {
                break;
            };
            if due > step.now {
                break;
            }
            self.service.due.pop_first();
            let attention = self.queues.get(&queue).and_then(|q| q.attention(sequence));
            let Some(entry) = self.entry(queue, sequence) else {
                continue;
            };
            if attention.is_none_or(|attention| attention.due != Some(due)) {
                continue;
            }
            if entry.state != State::Available {
                // Somebody has it in hand. If it comes back it is judged again.
                self.note(queue, sequence, None);
                continue;
            }
            apart.push(Apart {
                queue,
                sequence,
                row: None,
                why: Leaving::Attended,
            });
        }
        self.leave_apart(step, apart);
    }

    /// Judges messages that came a moment ago.
    fn judge_new(&mut self, step: &mut Step<'_>) {
        let mut by_queue: BTreeMap<ObjectId, Vec<Sequence>> = BTreeMap::new();
        for _ in 0..SELECTION_ROWS_MAX {
            let Some((queue, sequence)) = self.service.new.pop_first() else {
                break;
            };
            by_queue.entry(queue).or_default().push(sequence);
        }
        for (queue, sequences) in by_queue {
            self.judge_all(step, queue, sequences, true);
        }
    }

    /// Judges the next messages of the queues that are gone through.
    fn judge_next(&mut self, step: &mut Step<'_>) {
        let Some((queue, after)) = self.service.walks.pop_first() else {
            return;
        };
        let dead = self.queues.get(&queue).and_then(|q| q.dead.as_ref());
        let sequences: Vec<Sequence> = dead.map_or_else(Vec::new, |dead| {
            dead.sequences(Excluded(after))
                .take(SELECTION_ROWS_MAX)
                .collect()
        });
        if let Some(last) = sequences.last() {
            self.service.walks.insert(queue, *last);
            self.judge_all(step, queue, sequences, false);
        }
    }

    /// Judges messages whose rows are at hand, and has the others read.
    fn judge_all(
        &mut self,
        step: &mut Step<'_>,
        queue: ObjectId,
        sequences: Vec<Sequence>,
        is_new: bool,
    ) {
        let (mut known, mut unread) = (Vec::new(), Vec::new());
        for sequence in sequences {
            let Some(entry) = self.entry(queue, sequence) else {
                continue;
            };
            match self.row_at_hand(sequence, &entry, None) {
                Some(row) => known.push((sequence, row)),
                None => unread.push(sequence),
            }
        }
        self.judge_rows(step, queue, known, is_new);
        if !unread.is_empty() {
            let fetch = self.next_fetch();
            self.service.reads.insert(fetch, (queue, is_new));
            step.effects.push(Effect::ReadRows {
                fetch,
                queue,
                sequences: unread,
            });
        }
    }

    /// Rows came that were read to be judged. Says whether they were.
    pub(crate) fn judged_rows_read(
        &mut self,
        step: &mut Step<'_>,
        fetch: FetchId,
        rows: &mut Vec<(Sequence, Box<MessageRow>)>,
    ) -> bool {
        let Some((queue, is_new)) = self.service.reads.remove(&fetch) else {
            return false;
        };
        // One that cannot be read is found to be damaged by who wants it.
        self.judge_rows(step, queue, std::mem::take(rows), is_new);
        true
    }

    fn judge_rows(
        &mut self,
        step: &mut Step<'_>,
        queue: ObjectId,
        rows: Vec<(Sequence, Box<MessageRow>)>,
        is_new: bool,
    ) {
        let mut plan = Plan::default();
        for (sequence, row) in rows {
            let Some(entry) = self.entry(queue, sequence) else {
                continue;
            };
            let is_noted = self
                .queues
                .get(&queue)
                .is_some_and(|q| q.attention(sequence).is_some());
            if entry.state != State::Available || is_new && is_noted {
                continue;
            }
            let origin = self.origin(&row);
            let verdict = self.judge(queue, &row, &entry, &origin, step.now);
            let is_removed = row
                .descriptor
                .failure
                .as_ref()
                .is_some_and(|record| record.removed.is_some());
            if is_new && !is_removed && !verdict.restored {
                self.report_observers(step, queue, &row, &entry, &origin);
            }
            let waits = match (verdict.act, &verdict.rule) {
                (Some((due, Act::Cycle)), Some(rule)) if due > step.now && is_new => Some(rule),
                (Some(_) | None, Some(_) | None) => None,
            };
            if let Some(rule) = waits {
                let who = by_rule(rule);
                self.plan_stay(
                    (queue, sequence),
                    &origin,
                    AccountReason::Waiting,
                    who,
                    &mut plan,
                );
            }
            self.note(queue, sequence, verdict.attention(0));
        }
        self.carry_out(step, plan);
    }

    /// Notes what is to be done with a message, in the place of what was before.
    fn note(&mut self, queue: ObjectId, sequence: Sequence, attention: Option<Attention>) {
        let Some(dead) = self.queues.get_mut(&queue).and_then(|q| q.dead.as_mut()) else {
            return;
        };
        dead.attend(sequence, attention);
        if let Some(due) = attention.and_then(|attention| attention.due) {
            self.service.due.insert((due, queue, sequence), ());
        }
    }

    /// What rules and policies say of a dead message.
    fn judge(
        &self,
        queue: ObjectId,
        row: &MessageRow,
        entry: &Entry,
        origin: &Origin,
        now: Timestamp,
    ) -> Verdict {
        let nothing = Verdict {
            act: None,
            held: false,
            restored: false,
            rule: None,
        };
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
        let attended = self.queues.get(&queue).and_then(|q| q.attended);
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
        let mut fitting = self.rules_for(row, entry, origin, now);
        let rule = fitting.find(|rule| !rule.observe).cloned();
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
            .and_then(|queue| self.kept_for(queue))
            .filter(|_| attended == Some(Attended::Dead))
            .map(|kept| (died.saturating_add(kept), Act::Lapse));
        let act = match (act, lapse) {
            (Some(act), Some(lapse)) => Some(if lapse.0 < act.0 { lapse } else { act }),
            (act, lapse) => act.or(lapse),
        };
        // What was put here is on this dead-letter queue already.
        let is_there = act.is_some_and(|(_, act)| act == Act::Reject)
            && self.qmgr.attributes.dead_letter_queue_name.as_ref()
                == self.queues.get(&queue).map(|q| &q.name)
            && row
                .descriptor
                .put_queue_manager
                .as_ref()
                .is_none_or(|name| *name == self.qmgr.attributes.name);
        Verdict {
            act: act.filter(|_| !is_there),
            held: decision == Decision::Hold || is_there,
            restored: false,
            rule,
        }
    }

    /// What rules say of a message on a queue that they are for.
    pub(crate) fn ruling(
        &self,
        queue: ObjectId,
        sequence: Sequence,
        row: &MessageRow,
        entry: &Entry,
        now: Timestamp,
    ) -> Option<Box<Ruling>> {
        let q = self.queues.get(&queue)?;
        q.attended?;
        let verdict = self.judge(queue, row, entry, &self.origin(row), now);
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

    /// Counts the dead letters that are past `DLQEXPIRY` under policies that have just changed.
    pub(crate) fn count_overdue(&mut self, now: Timestamp) {
        let queues = self
            .queues
            .values()
            .filter(|q| q.attended == Some(Attended::Dead));
        let groups = queues
            .filter_map(|q| q.dead.as_ref())
            .flat_map(|dead| dead.retained());
        let counts = groups.filter_map(|(queue, queue_manager, times)| {
            let kept = self.retention(queue, queue_manager)?;
            Some(times.filter(|died| now.since(*died) >= kept).count() as u64)
        });
        let overdue: u64 = counts.sum();
        self.service.overdue = self.service.overdue.max(overdue);
    }

    /// As [`Engine::kept_for`], for the origin of a group; policies apply only to queues of this queue manager.
    pub(crate) fn retention(&self, queue: &str, queue_manager: &str) -> Option<Duration> {
        let is_here =
            queue_manager.is_empty() || queue_manager == self.qmgr.attributes.name.as_str();
        self.kept_for(&QueueName::new(queue).ok().filter(|_| is_here)?)
    }

    /// How long dead messages of a queue are kept. `DLQEXPIRY`.
    fn kept_for(&self, name: &QueueName) -> Option<Duration> {
        let known = self.local(name).ok().and_then(|id| self.queues.get(&id));
        match known {
            Some(q) => q.redelivery.as_ref()?.dead_letter_expiry,
            // The queue is gone; what was said of it holds for what it left.
            None => {
                let policies = self.qmgr.redelivery.values();
                redelivery_of(name.as_str(), Usage::Normal, policies)?.dead_letter_expiry
            }
        }
    }

    /// The rules that are for a message, in their order.
    fn rules_for<'a>(
        &'a self,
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
        let me = self.qmgr.attributes.name.as_str();
        let record = d.failure.as_ref().and_then(|f| f.current.as_ref());
        self.service.rules.iter().filter_map(move |rule| {
            let subject = Subject {
                operation: &operation,
                origin_queue: queue,
                origin_queue_manager: origin.elsewhere.as_deref().unwrap_or(me),
                reason: origin.reason.unwrap_or(ReasonCode::NONE).get(),
                cause: record.map_or("", |death| &death.cause),
                format: &format,
                descriptor: d,
            };
            let selected = || {
                rule.selector.as_ref().is_none_or(|selector| {
                    selector.matches(&MessageFields {
                        descriptor: d,
                        backout_count: d.backouts(entry.backout_count),
                        now,
                    })
                })
            };
            (rule.definition.conditions.fit(&subject) && selected()).then_some(&rule.definition)
        })
    }

    /// Says what rules would do that only observe, and notes what operators have to know at once.
    fn report_observers(
        &mut self,
        step: &mut Step<'_>,
        queue: ObjectId,
        row: &MessageRow,
        entry: &Entry,
        origin: &Origin,
    ) {
        let Some(q) = self.queues.get(&queue) else {
            return;
        };
        // Those that observe, and the one that decides.
        let mut fitting = Vec::new();
        for rule in self.rules_for(row, entry, origin, step.now) {
            fitting.push(rule);
            if !rule.observe {
                break;
            }
        }
        let is_urgent = fitting.iter().any(|rule| rule.alert);
        let events: Vec<Event> = fitting
            .into_iter()
            .filter(|rule| rule.observe)
            .map(|rule| Event::RuleObserved {
                rule: rule.name.clone(),
                action: rule.terms.action,
                queue: q.name.clone(),
                message_id: entry.message_id,
            })
            .collect();
        for event in events {
            step.report(entry.position, event);
        }
        if is_urgent && let Some(q) = self.queues.get_mut(&queue) {
            q.deaths.urgent = q.deaths.urgent.saturating_add(1);
            self.alerts.hasten();
        }
    }

    /// Plans what is to be done with a message whose time has come.
    pub(crate) fn plan_attended(
        &mut self,
        step: &mut Step<'_>,
        (queue, sequence): (ObjectId, Sequence),
        row: Box<MessageRow>,
        plan: &mut Plan,
    ) {
        let Some(entry) = self.entry(queue, sequence) else {
            return;
        };
        let origin = self.origin(&row);
        let verdict = self.judge(queue, &row, &entry, &origin, step.now);
        let before = self
            .queues
            .get(&queue)
            .and_then(|q| q.attention(sequence))
            .unwrap_or_default();
        let mut attention = verdict.attention(before.failed);
        if let Some((due, act)) = verdict.act
            && due <= step.now
        {
            let rule = verdict.rule.as_ref();
            let Err(why) = self.plan_act(step, (queue, sequence), row, act, rule, plan) else {
                return;
            };
            let place = (queue, sequence);
            attention = Some(self.put_off(step, place, (&origin, &verdict), before, why, plan));
        }
        // It stays. Nobody could get it while its row was read.
        self.note(queue, sequence, attention);
        if entry.state == State::Fetching {
            plan.shown.push((queue, sequence));
        }
    }

    /// What could not be done with a message is tried again later, a few times.
    fn put_off(
        &mut self,
        step: &Step<'_>,
        place: (ObjectId, Sequence),
        (origin, verdict): (&Origin, &Verdict),
        before: Attention,
        why: ReasonCode,
        plan: &mut Plan,
    ) -> Attention {
        let failed = before.failed.saturating_add(1);
        let delay = match (verdict.act, &verdict.rule) {
            (Some((_, Act::Cycle)), Some(rule)) => rule.terms.cycle_delay,
            (Some(_) | None, Some(_) | None) => Duration::ZERO,
        };
        let delay = delay.max(SERVICE_RETRY_INTERVAL);
        if failed < SERVICE_ATTEMPTS_MAX {
            return Attention {
                due: Some(step.now.saturating_add(delay)),
                failed,
                ..before
            };
        }
        if why == ReasonCode::ROUTE_LOOP {
            self.note_loop(place.0);
        }
        let who = verdict.rule.as_ref().map_or_else(|| self.myself(), by_rule);
        let reason = AccountReason::Held(why);
        self.plan_stay(place, origin, reason, who, plan);
        Attention {
            due: None,
            failed,
            ..before
        }
    }

    pub(crate) fn myself(&self) -> String {
        ["queue manager ", self.qmgr.attributes.name.as_str()].concat()
    }
}

/// A rule, as the account names it.
pub(crate) fn by_rule(rule: &DeadLetterRule) -> String {
    format!("rule {}", rule.name)
}

impl Verdict {
    fn attention(&self, failed: u8) -> Option<Attention> {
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

impl QueueState {
    fn attention(&self, sequence: Sequence) -> Option<Attention> {
        self.dead.as_ref()?.attention(sequence)
    }
}
