//! What the definitions would do with a failed message: `DISPLAY REDELIVERY EFFECTIVE`, and targets that cannot take it.

use ferrymq_objects::{
    AttributeValue, DeadLetterRule, ExpiryAction, LocalQueue, ObjectKind, Queue, QueueManager,
    Redelivery, RedeliveryPattern, RedeliveryPolicy, Usage, effective_redelivery, redelivery_of,
};
use ferrymq_types::{ObjectName, QueueName};

use crate::found::{DisplayedObject, text, word};

/// Delays that are shown of a schedule.
const DELAYS_SHOWN: u32 = 10;

/// The settings of a queue, which need not be defined yet, each with its source; then the dead-letter queue that results, and the first
/// delays in milliseconds, without jitter.
pub(crate) fn effective(name: &str, qmgr: &QueueManager) -> Option<DisplayedObject> {
    let name = QueueName::new(name).ok()?;
    let undefined = LocalQueue::with_defaults(name.clone());
    let queue = if qmgr.queues.contains_key(&name) {
        qmgr.resolve_for_input(&name).ok()?.0
    } else {
        &undefined
    };
    let (name, usage) = (queue.base.name.as_str(), qmgr.usage_of(queue));
    // A policy that sets nothing yields the defaults where no other matches.
    let fallback = RedeliveryPattern::new(name)
        .ok()
        .map(RedeliveryPolicy::empty);
    let policies = || {
        let all = qmgr.redelivery.values().chain(&fallback);
        all.filter(|policy| policy.counts_for(queue.backout_threshold))
    };
    let mut fields = effective_redelivery(name, usage, policies())?;
    let mut redelivery = redelivery_of(name, usage, policies())?;
    let overridden = match queue.backout_threshold {
        _ if usage.is_last() => Some((None, "USAGE")),
        0 => None,
        threshold => Some((Some(threshold), "BOTHRESH")),
    };
    if let Some((limit, source)) = overridden {
        redelivery.max_failures = limit;
        let (_, value, from) = fields
            .iter_mut()
            .find(|(keyword, ..)| *keyword == "MAXFAIL")?;
        *value = limit.map_or_else(
            || word("INFINITE"),
            |limit| AttributeValue::Number(limit.into()),
        );
        source.clone_into(from);
    }
    let (target, source) = target(qmgr, queue, &redelivery)
        .filter(|_| !usage.is_last())
        .unwrap_or(("", "none"));
    fields.push(("TARGET", text(target), source.to_owned()));
    // A list has a line of its own, so that each field stands beside its source.
    let mut pairs = vec![(
        "QUEUE".to_owned(),
        Some(AttributeValue::List(vec![name.to_owned()])),
    )];
    for (keyword, value, from) in fields {
        pairs.push((keyword.to_owned(), Some(value)));
        pairs.push(("FROM".to_owned(), Some(text(&from))));
    }
    if redelivery.max_failures.is_none()
        && !redelivery.schedule.delays()
        && (usage.keeps_failed() || is_backout_queue(qmgr, &queue.base.name))
    {
        redelivery.schedule = Redelivery::LAST_QUEUE_SCHEDULE;
    }
    let last = redelivery
        .max_failures
        .map_or(DELAYS_SHOWN, |n| n.saturating_sub(1).min(DELAYS_SHOWN));
    if redelivery.schedule.delays() && last > 0 {
        let delays = (1..=last).map(|n| redelivery.schedule.base(n).to_string());
        pairs.push((
            "DELAYS".to_owned(),
            Some(AttributeValue::List(delays.collect())),
        ));
    }
    Some(DisplayedObject {
        heading: "FMQ8006I: Display effective redelivery policy details.".to_owned(),
        pairs,
    })
}

/// Whether a `BOQNAME` leads to the local queue `name`.
fn is_backout_queue(qmgr: &QueueManager, name: &QueueName) -> bool {
    let mut named = qmgr.queues.values().filter_map(|queue| match queue {
        Queue::Local(local) => local.backout_requeue_name.as_ref(),
        Queue::Model(model) => model.template.backout_requeue_name.as_ref(),
        Queue::Remote(_) | Queue::Alias(_) => None,
    });
    named.any(|named| {
        qmgr.resolve_for_input(named)
            .is_ok_and(|(local, _)| local.base.name == *name)
    })
}

/// The first queue of the dead-letter chain that exists or can be created, and the attribute that names it.
fn target<'a>(
    qmgr: &'a QueueManager,
    queue: &'a LocalQueue,
    redelivery: &'a Redelivery,
) -> Option<(&'a str, &'static str)> {
    let usable = |name: &'a Option<QueueName>| {
        name.as_ref()
            .filter(|name| **name != queue.base.name && qmgr.resolve_for_output(name, None).is_ok())
            .map(QueueName::as_str)
    };
    let by_policy = redelivery
        .dead_letter_queue
        .as_deref()
        .filter(|name| obstacle(qmgr, name, Usage::DeadLetter).is_none());
    let chain = [
        (usable(&queue.backout_requeue_name), "BOQNAME"),
        (by_policy, "DLQMODE"),
        (usable(&qmgr.attributes.dead_letter_queue_name), "DEADQ"),
    ];
    chain
        .into_iter()
        .find_map(|(name, source)| Some((name?, source)))
}

/// Why the queue that a policy names cannot be used.
fn obstacle(qmgr: &QueueManager, name: &str, usage: Usage) -> Option<&'static str> {
    let Ok(name) = QueueName::new(name) else {
        return Some("is longer than 255 characters");
    };
    let is_dead_letter_queue = qmgr.attributes.dead_letter_queue_name.as_ref() == Some(&name);
    let suits = matches!(qmgr.queues.get(&name)?, Queue::Local(local) if local.usage == usage || is_dead_letter_queue);
    (!suits).then_some("is defined with another type or USAGE")
}

/// Why the failed messages of a local queue or of a dead-letter rule cannot go where its definition says.
#[must_use]
pub fn dead_letter_problem(qmgr: &QueueManager, kind: ObjectKind, name: &str) -> Option<String> {
    if kind == ObjectKind::DeadLetterRule {
        return rule_problem(
            qmgr,
            qmgr.dead_letter_rules.get(&ObjectName::new(name).ok()?)?,
        );
    }
    if kind != ObjectKind::LocalQueue || name.starts_with("SYSTEM.") {
        return None;
    }
    let Queue::Local(queue) = qmgr.queues.get(&QueueName::new(name).ok()?)? else {
        return None;
    };
    let usage = qmgr.usage_of(queue);
    if queue.dead_letter_service && matches!(usage, Usage::Transmission | Usage::Expiry) {
        let why = "DLQSVC(YES) has no effect on a transmission or expiry queue";
        return Some(why.to_owned());
    }
    let policy = qmgr.redelivery_with_threshold(name, usage, queue.backout_threshold)?;
    if let Some(target) = &policy.dead_letter_queue
        && let Some(why) = obstacle(qmgr, target, Usage::DeadLetter)
    {
        return Some(format!(
            "its dead-letter queue {target} {why}, so DEADQ takes its place; give it a policy with another DLQPREFIX or DLQNAME"
        ));
    }
    let target = &policy.expiry_queue;
    let why = obstacle(qmgr, target, Usage::Expiry)
        .filter(|_| policy.expiry_action == ExpiryAction::ExpiryQueue)?;
    Some(format!(
        "its expiry queue {target} {why}, so expired messages are held; give it a policy with another EXPPREFIX or EXPNAME"
    ))
}

fn rule_problem(qmgr: &QueueManager, rule: &DeadLetterRule) -> Option<String> {
    let c = &rule.conditions;
    let names = [
        (&c.origin_queue, "-:"),
        (&c.origin_queue_manager, ""),
        (&c.reply_queue, "-:"),
        (&c.reply_queue_manager, ""),
    ];
    let is_valid = |c: char| c.is_ascii_alphanumeric() || "./_%;*?".contains(c);
    if let Some((pattern, _)) = names
        .into_iter()
        .filter_map(|(pattern, further)| Some((pattern.as_ref()?, further)))
        .find(|(pattern, further)| {
            !pattern
                .trim_end()
                .chars()
                .all(|c| is_valid(c) || further.contains(c))
        })
    {
        return Some(format!(
            "no name can match {pattern}, so later rules handle its dead letters; the wildcards of rules are * and ?"
        ));
    }
    let origin = c
        .origin_queue
        .as_ref()
        .and_then(|it| QueueName::new(it.trim_end()).ok());
    if let Some(origin) = origin.and_then(|it| qmgr.queues.get(&it))
        && let Some(backouts) = origin.setting("BOQNAME")
        && let Some(Queue::Local(backouts)) = backouts
            .as_str()
            .and_then(|it| qmgr.queues.get(&QueueName::new(it).ok()?))
        && !backouts.dead_letter_service
        && matches!(qmgr.usage_of(backouts), Usage::Normal | Usage::Backout)
    {
        let (origin, backouts) = (&origin.base().name, &backouts.base.name);
        return Some(format!(
            "the dead letters of {origin} go to its backout queue, where rules act only after ALTER QLOCAL('{backouts}') DLQSVC(YES)"
        ));
    }
    let queue = rule.forward_queue.as_ref()?;
    let there = rule.forward_queue_manager.as_ref();
    // A policy creates its dead-letter queue on demand.
    if qmgr.resolve_for_output(queue, there).is_ok()
        || there.is_none() && qmgr.fails_to(queue).is_some()
    {
        return None;
    }
    let target = there.map_or_else(|| queue.to_string(), |there| format!("{queue}@{there}"));
    Some(format!(
        "FWDQ {target} is not defined or has no route, so matching dead letters stay where they are"
    ))
}
