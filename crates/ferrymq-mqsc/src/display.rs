//! What DISPLAY finds.

use ferrymq_objects::{
    AttributeValue, AuthorityProfile, Channel, ChannelRule, Entity, KeptKind, ObjectKind, Queue,
    QueueManager,
};
use ferrymq_types::QueueName;

use crate::cluster_display;
use crate::display_table::{
    CHANNEL_STATUS, QUEUE_RUNTIME, QUEUE_STATUS, RESET_SEQUENCE, SERVER_CONNECTION_STATUS,
};
use crate::found::{DisplayedObject, Found, choose, kept, selected, text, word};
use crate::holds::Diagnosis;
use crate::runtime_display::{
    connection_handles, connections, listener_statuses, queue_handles, queue_manager_status,
};
use crate::statement::{AuthorityQuery, Display, DisplayNoun, Pattern, Requested, StatusView};
use crate::status::{ChannelState, ChannelStatus, QueueStatus, RuntimeStatus};
use crate::status_row::shown;
use crate::topic_display::{subscription_statuses, subscriptions, topic_status};

/// Evaluates a DISPLAY. An empty answer means that nothing was found; for `DISPLAY QMGR` there is always one.
///
/// Attributes that an object does not have are left out silently.
#[must_use]
pub fn display(
    display: &Display,
    queue_manager: &QueueManager,
    status: &RuntimeStatus,
) -> Vec<DisplayedObject> {
    display_diagnosed(display, queue_manager, status, &Diagnosis::default())
}

/// As [`display`], with the holds and errors of channels.
#[must_use]
pub fn display_diagnosed(
    display: &Display,
    queue_manager: &QueueManager,
    status: &RuntimeStatus,
    diagnosis: &Diagnosis,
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
            cluster_display::members(queue_manager, &display.name, status, diagnosis)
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
                .filter(|c| kind.is_none_or(|k| c.type_word() == k.type_word()))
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
            return effective(display, queue_manager).into_iter().collect();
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
        DisplayNoun::Connection if display.is_application_status() => Vec::new(),
        DisplayNoun::Connection => connections(display, &status.queue_manager),
        DisplayNoun::ConnectionHandles => connection_handles(display, &status.queue_manager),
        DisplayNoun::QueueHandles => queue_handles(display, queue_manager, &status.queue_manager),
        DisplayNoun::ListenerStatus => {
            listener_statuses(display, queue_manager, &status.queue_manager)
        }
        DisplayNoun::Kept { kind, of_type } => queue_manager
            .kept
            .values()
            .filter(|o| o.name.kind() == kind && display.name.matches(o.name.as_str()))
            .filter(|o| of_type.is_none_or(|t| o.of_type().as_deref() == Some(t)))
            .map(kept)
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
            .filter_map(|q| queue_status(q, status, diagnosis))
            .collect(),
        DisplayNoun::ChannelStatus { view } => {
            channel_statuses(display, view, queue_manager, status, diagnosis)
        }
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

fn effective(display: &Display, queue_manager: &QueueManager) -> Option<DisplayedObject> {
    let Pattern::Exact(name) = &display.name else {
        return None;
    };
    crate::redelivery_preview::effective(name, queue_manager)
}

fn status_of(queue: &Queue, status: &RuntimeStatus) -> QueueStatus {
    status
        .queues
        .get(&queue.base().name)
        .copied()
        .unwrap_or_default()
}

fn queue(queue: &Queue, status: &RuntimeStatus) -> Found {
    let mut rest = queue.displayed();
    if let Queue::Local(_) = queue {
        let now = status_of(queue, status);
        // The queue manager switched it off itself.
        if now.trigger_used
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

fn channel(channel: &Channel, status: &RuntimeStatus) -> Found {
    let mut rest = channel.displayed();
    rest.retain(|(keyword, _)| *keyword != "CHLTYPE");
    if channel.kind() != ObjectKind::ServerConnectionChannel {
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

fn queue_status(queue: &Queue, status: &RuntimeStatus, diagnosis: &Diagnosis) -> Option<Found> {
    let Queue::Local(_) = queue else {
        return None;
    };
    let mut rest = shown(QUEUE_STATUS, &status_of(queue, status));
    rest.extend(diagnosis.of_queue(&queue.base().name));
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
    let all = Display {
        noun: DisplayNoun::ChannelRule { rule_type: None },
        name: Pattern::Exact(rule.profile.clone()),
        filter: None,
        requested: Requested::All,
        connection_name: None,
        transmission_queue: None,
        missing: Vec::new(),
    };
    choose(&all, channel_rule(rule))
}

fn channel_statuses(
    display: &Display,
    view: StatusView,
    queue_manager: &QueueManager,
    status: &RuntimeStatus,
    diagnosis: &Diagnosis,
) -> Vec<Found> {
    let wanted = |value: &Option<String>, has: &str| {
        value.as_ref().is_none_or(|v| Pattern::new(v).matches(has))
    };
    let transmission_queue = |s: &ChannelStatus| {
        s.transmission_queue
            .as_ref()
            .map_or("", AsRef::as_ref)
            .to_owned()
    };
    status
        .channels
        .iter()
        .filter(|s| {
            view == StatusView::Saved
                || s.state != ChannelState::Inactive
                || diagnosis.channels.contains_key(&s.name)
        })
        .filter(|s| display.name.matches(s.name.as_str()))
        .filter(|s| wanted(&display.connection_name, &s.connection_name))
        .filter(|s| wanted(&display.transmission_queue, &transmission_queue(s)))
        .map(|s| {
            let mut found = channel_status(s, view, queue_manager);
            if view == StatusView::Current {
                found.rest.extend(diagnosis.of_channel(s));
            }
            found
        })
        .collect()
}

/// The keywords that every row of CHSTATUS has.
const CURRENT_KEYS: [&str; 5] = ["CONNAME", "RQMNAME", "STATUS", "SUBSTATE", "XMITQ"];
const SAVED_KEYS: [&str; 3] = ["CONNAME", "RQMNAME", "XMITQ"];
/// All that the short form has.
const SHORT_KEYS: [&str; 2] = ["CONNAME", "STATUS"];

fn channel_status(status: &ChannelStatus, view: StatusView, queue_manager: &QueueManager) -> Found {
    let keys: &[&str] = match view {
        StatusView::Current => &CURRENT_KEYS,
        StatusView::Saved => &SAVED_KEYS,
        StatusView::Short => &SHORT_KEYS,
    };
    let key = |keyword: &str| keys.contains(&keyword);
    let is_connection = status.channel_type == ObjectKind::ServerConnectionChannel;
    let rows = CHANNEL_STATUS
        .iter()
        .filter(|r| !is_connection || SERVER_CONNECTION_STATUS.contains(&r.keyword))
        .filter(|r| match view {
            StatusView::Current => true,
            StatusView::Saved => r.saved,
            StatusView::Short => key(r.keyword),
        })
        .filter_map(|r| Some((r.keyword, (r.get)(status)?)));
    let (of_key, rest): (Vec<_>, Vec<_>) = rows.partition(|(k, _)| key(k));
    let defined = queue_manager
        .channels
        .get(&status.name)
        .filter(|c| c.kind() == status.channel_type);
    let of_type = defined.map_or(status.channel_type.type_word(), Channel::type_word);
    let mut keys = vec![
        ("CHANNEL", text(status.name.as_str())),
        ("CHLTYPE", word(of_type)),
    ];
    keys.push((view.word(), AttributeValue::Flag(true)));
    keys.extend(of_key);
    Found {
        heading: "AMQ8417I: Display Channel Status details.",
        keys,
        rest,
    }
}
