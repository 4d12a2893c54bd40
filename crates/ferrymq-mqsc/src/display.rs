//! What DISPLAY finds.

use crate::holds::HOLD_STATUS;
use ferrymq_objects::status::{ChannelState, MEGABYTE, QueueStatistics};
use ferrymq_objects::{
    AttributeValue, AuthorityProfile, Channel, ChannelRule, Entity, KeptKind, KeptObject,
    ObjectKind, Queue, QueueManager,
};
use ferrymq_types::{QueueName, Timestamp};

use crate::application_display::applications;
use crate::cluster_display;
use crate::display_table::{
    CHANNEL_STATUS, MESSAGES_AVAILABLE, QUEUE_RUNTIME, QUEUE_STATUS, RESET_SEQUENCE,
    SERVER_CONNECTION_STATUS,
};
use crate::found::{DisplayedObject, Found, choose, kept, keyed, selected, text, word};
use crate::redelivery_preview::effective;
use crate::runtime_display::{
    connection_handles, connections, listener_statuses, queue_handles, queue_manager_status,
};
use crate::statement::{AuthorityQuery, Display, DisplayNoun, Pattern, StatusView};
use crate::status::{ChannelInstance, RuntimeStatus};
use crate::status_row::shown;
use crate::topic_display::{subscription_statuses, subscriptions, topic_status};

/// A kept object, and `CURFSIZE` if it is a quota.
fn with_size(object: &KeptObject, status: &RuntimeStatus) -> Found {
    let mut found = kept(object);
    if object.name.kind() == KeptKind::Quota {
        let queues = status.queues.values();
        let counted = queues.filter(|it| it.quotas.contains(&object.id));
        let megabytes = counted.map(|it| it.bytes).sum::<u64>().div_ceil(MEGABYTE);
        found
            .rest
            .insert(0, ("CURFSIZE", AttributeValue::Number(megabytes)));
    }
    found
}

/// Evaluates a DISPLAY. An empty answer means that nothing was found; for `DISPLAY QMGR` there is always one.
///
/// Attributes that an object does not have are left out silently.
#[must_use]
pub fn display(
    display: &Display,
    queue_manager: &QueueManager,
    status: &RuntimeStatus,
) -> Vec<DisplayedObject> {
    let found = match display.noun {
        DisplayNoun::Queue { kind } => queues(display, kind, queue_manager, status),
        DisplayNoun::ClusterQueue { own } => {
            let mut found = cluster_display::queues(queue_manager, &display.name);
            if own {
                found.splice(0..0, queues(display, None, queue_manager, status));
            }
            found
        }
        DisplayNoun::ClusterQueueManager => {
            cluster_display::members(queue_manager, &display.name, status)
        }
        DisplayNoun::Channel { kind } => {
            let of_clients = queue_manager.kept.values().filter(|o| {
                o.name.kind() == KeptKind::ClientConnection
                    && kind.is_none_or(|k| k == ObjectKind::Kept(o.name.kind()))
                    && display.name.matches(o.name.as_str())
            });
            queue_manager
                .channels
                .values()
                .filter(|c| kind.is_none_or(|k| c.kind() == k))
                .filter(|c| display.name.matches(c.base().name.as_str()))
                .map(|c| channel(c, status))
                .chain(of_clients.map(kept))
                .collect()
        }
        DisplayNoun::Process => queue_manager
            .processes
            .values()
            .filter(|p| display.name.matches(p.name.as_str()))
            .map(|p| Found {
                heading: "AMQ8407I: Display Process details.",
                keys: vec![("PROCESS", text(p.name.as_str()))],
                rest: p.displayed(),
            })
            .collect(),
        DisplayNoun::Redelivery { effective: true } => {
            return Vec::from_iter(effective(&display.name.to_string(), queue_manager));
        }
        DisplayNoun::Redelivery { effective: false } => queue_manager
            .redelivery
            .values()
            .filter(|p| display.name.matches(p.pattern.as_str()))
            .map(|p| Found {
                heading: "FMQ8005I: Display redelivery policy details.",
                keys: vec![("REDELIVERY", text(p.pattern.as_str()))],
                rest: p.displayed(),
            })
            .collect(),
        DisplayNoun::DeadLetterRule => queue_manager
            .dead_letter_rules
            .values()
            .filter(|r| display.name.matches(r.name.as_str()))
            .map(|r| Found {
                heading: "FMQ8013I: Display dead-letter rule details.",
                keys: vec![("DLQRULE", text(r.name.as_str()))],
                rest: r.displayed(),
            })
            .collect(),
        DisplayNoun::Kept {
            kind: KeptKind::Subscription,
            ..
        } => subscriptions(display, queue_manager, status),
        DisplayNoun::TopicStatus { view } => {
            topic_status(display, view, queue_manager, &status.topics)
        }
        DisplayNoun::SubscriptionStatus => subscription_statuses(display, &status.topics),
        DisplayNoun::QueueManagerStatus => {
            vec![queue_manager_status(queue_manager, &status.queue_manager)]
        }
        DisplayNoun::ApplicationStatus { view } => {
            applications(display, view, &status.applications)
        }
        DisplayNoun::Connection => connections(display, &status.queue_manager),
        DisplayNoun::ConnectionHandles => connection_handles(display, status),
        DisplayNoun::QueueHandles => queue_handles(display, queue_manager, status),
        DisplayNoun::ListenerStatus => {
            listener_statuses(display, queue_manager, &status.queue_manager)
        }
        DisplayNoun::Kept { kind, of_type } => queue_manager
            .kept
            .values()
            .filter(|o| o.name.kind() == kind && display.name.matches(o.name.as_str()))
            .filter(|o| of_type.is_none_or(|t| o.of_type().as_deref() == Some(t)))
            .map(|o| with_size(o, status))
            .collect(),
        DisplayNoun::QueueManager => vec![Found {
            heading: "AMQ8408I: Display Queue Manager details.",
            keys: vec![("QMNAME", text(queue_manager.attributes.name.as_str()))],
            rest: queue_manager.attributes.displayed(),
        }],
        DisplayNoun::ChannelRule { rule_type } => queue_manager
            .channel_rules
            .values()
            .flatten()
            .filter(|r| rule_type.is_none_or(|t| r.rule_type == t))
            .filter(|r| display.name.matches(&r.profile))
            .map(channel_rule)
            .collect(),
        DisplayNoun::QueueStatus => queue_manager
            .queues
            .values()
            .filter(|q| display.name.matches(q.base().name.as_str()))
            .filter_map(|q| queue_status(q, status))
            .collect(),
        DisplayNoun::ChannelStatus { view } => channel_statuses(display, view, status),
    };
    selected(display, found)
}

fn queues(
    display: &Display,
    kind: Option<ObjectKind>,
    queue_manager: &QueueManager,
    status: &RuntimeStatus,
) -> Vec<Found> {
    let all = queue_manager.queues.values();
    all.filter(|q| kind.is_none_or(|k| q.kind() == k))
        .filter(|q| display.name.matches(q.base().name.as_str()))
        .map(|q| queue(q, status))
        .collect()
}

fn status_of(queue: &Queue, status: &RuntimeStatus) -> (QueueStatistics, Timestamp) {
    let found = status.queues.get(&queue.base().name);
    (found.cloned().unwrap_or_default(), status.now)
}

fn queue(queue: &Queue, status: &RuntimeStatus) -> Found {
    let mut rest = queue.displayed();
    if let Queue::Local(_) = queue {
        let now = status_of(queue, status);
        // The queue manager switched it off itself.
        if now.0.trigger_used
            && let Some((_, trigger)) = rest.iter_mut().find(|(k, _)| *k == "TRIGGER")
        {
            *trigger = AttributeValue::Flag(false);
        }
        rest.extend(
            QUEUE_STATUS
                .iter()
                .filter(|r| QUEUE_RUNTIME.contains(&r.keyword))
                .filter_map(|r| Some((r.keyword, (r.get)(&now)?))),
        );
        rest.sort_by_key(|(k, _)| *k);
    }
    Found {
        heading: "AMQ8409I: Display Queue details.",
        keys: vec![
            ("QUEUE", text(queue.base().name.as_str())),
            ("TYPE", word(queue.kind().type_word())),
        ],
        rest,
    }
}

const fn serves_applications(kind: ObjectKind) -> bool {
    matches!(
        kind,
        ObjectKind::ServerConnectionChannel | ObjectKind::AmqpChannel
    )
}

fn channel(channel: &Channel, status: &RuntimeStatus) -> Found {
    let mut rest = channel.displayed();

    if !serves_applications(channel.kind()) {
        let number = status.resets.get(&channel.base().name);
        let shown = number.map_or_else(|| word("NO"), |n| AttributeValue::number(*n));
        rest.push((RESET_SEQUENCE, shown));
    }
    Found {
        heading: "AMQ8414I: Display Channel details.",
        keys: vec![
            ("CHANNEL", text(channel.base().name.as_str())),
            ("CHLTYPE", word(channel.type_word())),
        ],
        rest,
    }
}

/// The authority records that `DISPLAY AUTHREC` asks for.
#[must_use]
pub fn display_authorities(
    query: &AuthorityQuery,
    queue_manager: &QueueManager,
) -> Vec<DisplayedObject> {
    let asked = |keyword| query.requested.is_empty() || query.requested.contains(&keyword);
    let about = |profile: &AuthorityProfile| {
        query.object.is_none_or(|o| o == profile.object())
            && query.profile.as_deref().is_none_or(|name| {
                QueueName::are_same(profile.as_str(), name)
                    || (!query.exact && profile.covers(name))
            })
    };
    let of = |entity: &Entity| query.entity.as_ref().is_none_or(|e| e == entity);
    let mut found = Vec::new();
    for (profile, records) in queue_manager.authorities.iter().filter(|(p, _)| about(p)) {
        for (entity, record) in records.iter().filter(|(e, _)| of(e)) {
            let mut list: Vec<String> = record.iter().map(|a| a.type_word().to_owned()).collect();
            if list.is_empty() {
                list.push("NONE".to_owned());
            }
            let all = [
                ("PROFILE", text(profile.as_str())),
                ("ENTITY", text(entity.name())),
                ("ENTTYPE", word(entity.type_word())),
                ("OBJTYPE", word(profile.object().type_word())),
                ("AUTHLIST", AttributeValue::List(list)),
            ];
            let is_key = |keyword| matches!(keyword, "PROFILE" | "OBJTYPE");
            let shown = all.into_iter().filter(|(k, _)| is_key(*k) || asked(*k));
            found.push(DisplayedObject {
                heading: "AMQ8864I: Display authority record details.".to_owned(),
                pairs: shown.map(|(k, v)| (k.to_owned(), Some(v))).collect(),
            });
        }
    }
    found
}

fn queue_status(queue: &Queue, status: &RuntimeStatus) -> Option<Found> {
    let Queue::Local(_) = queue else {
        return None;
    };
    let mut rest = shown(QUEUE_STATUS, &status_of(queue, status));
    let hold = status.diagnosis.queues.get(&queue.base().name);
    rest.extend(hold.into_iter().flat_map(|it| shown(HOLD_STATUS, it)));
    Some(Found {
        heading: "AMQ8450I: Display queue status details.",
        keys: vec![
            ("QUEUE", text(queue.base().name.as_str())),
            ("TYPE", word("QUEUE")),
        ],
        rest,
    })
}

fn channel_rule(rule: &ChannelRule) -> Found {
    Found {
        heading: "AMQ8878I: Display channel authentication record details.",
        keys: vec![
            ("CHLAUTH", text(&rule.profile)),
            ("TYPE", word(rule.rule_type.type_word())),
        ],
        rest: rule.displayed(),
    }
}

/// A channel authentication record with everything that there is to show.
#[must_use]
pub fn displayed_rule(rule: &ChannelRule) -> DisplayedObject {
    let noun = DisplayNoun::ChannelRule { rule_type: None };
    let all = Display::all_of(noun, Pattern::Exact(rule.profile.clone()));
    choose(&all, channel_rule(rule))
}

fn channel_statuses(display: &Display, view: StatusView, runtime: &RuntimeStatus) -> Vec<Found> {
    let wanted = |value: &Option<String>, has: &str| {
        value.as_ref().is_none_or(|v| Pattern::new(v).matches(has))
    };
    let mut all = Vec::new();
    for instance in &runtime.channels {
        let status = &instance.status;
        let (queue, hold) = (
            status.transmission_queue.as_ref(),
            runtime.diagnosis.channels.get(&status.channel),
        );
        if (view == StatusView::Saved || status.state != ChannelState::Inactive || hold.is_some())
            && display.name.matches(status.channel.as_str())
            && wanted(&display.connection_name, &status.connection_name)
            && wanted(&display.transmission_queue, queue.map_or("", AsRef::as_ref))
        {
            let mut found = channel_status(instance, view);
            if view == StatusView::Current {
                let waiting = queue.and_then(|it| runtime.queues.get(it));
                let available = waiting.map(|it| it.depth.saturating_sub(it.uncommitted));
                found
                    .rest
                    .extend(available.map(|it| (MESSAGES_AVAILABLE, AttributeValue::Number(it))));
                found
                    .rest
                    .extend(hold.into_iter().flat_map(|it| shown(HOLD_STATUS, it)));
            }
            all.push(found);
        }
    }
    all
}

/// The keywords that every row of CHSTATUS has.
const CURRENT_KEYS: [&str; 5] = ["CONNAME", "RQMNAME", "STATUS", "SUBSTATE", "XMITQ"];
const SAVED_KEYS: [&str; 3] = ["CONNAME", "RQMNAME", "XMITQ"];
/// All that the short form has.
const SHORT_KEYS: [&str; 2] = ["CONNAME", "STATUS"];

fn channel_status(instance: &ChannelInstance, view: StatusView) -> Found {
    let keys: &[&str] = match view {
        StatusView::Current => &CURRENT_KEYS,
        StatusView::Saved => &SAVED_KEYS,
        StatusView::Short => &SHORT_KEYS,
    };

    let is_connection = serves_applications(instance.channel_type);
    let rows = CHANNEL_STATUS
        .iter()
        .filter(|r| !is_connection || SERVER_CONNECTION_STATUS.contains(&r.keyword))
        .filter(|r| match view {
            StatusView::Current => true,
            StatusView::Saved => r.saved,
            StatusView::Short => keys.contains(&r.keyword),
        })
        .filter_map(|r| Some((r.keyword, (r.get)(instance)?)));
    let first = vec![
        ("CHANNEL", text(instance.status.channel.as_str())),
        ("CHLTYPE", word(instance.channel_type.type_word())),
        (view.word(), AttributeValue::Flag(true)),
    ];
    keyed(
        "AMQ8417I: Display Channel Status details.",
        first,
        keys,
        rows.collect(),
    )
}
