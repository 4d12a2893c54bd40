//! The addresses and titles with which pages refer to each other, so that they need not import each other.

use ferrymq_authority::Permission::{Display, ReadAudit, ReadSecurity};
use ferrymq_proto::admin_v1::move_messages_request::To;

use super::params::url;
use super::ui::{self, Html};
use super::visit::Visit;
use crate::operations::Operation;

pub(super) const OPERATION: &str = "dead-letters/operation";

pub(super) fn operation(operation: &Operation) -> String {
    url(OPERATION, &[("id", &operation.id)])
}

/// Such as "Retry 12 messages from DLQ.ORDERS".
pub(super) fn operation_title(operation: &Operation, messages: &str) -> String {
    if delivers_now(operation) {
        return format!("Deliver {messages} on {} now", operation.request.queue);
    }
    let (initial, rest) = operation.action().split_at(1);
    let queue = &operation.request.queue;
    format!(
        "{}{rest} {messages}{}{queue}",
        initial.to_uppercase(),
        if queue.is_empty() { "" } else { " from " }
    )
}

/// Whether it is a retry that ends the wait of messages on their own queue.
pub(super) fn delivers_now(operation: &Operation) -> bool {
    let (request, targets) = (&operation.request, operation.progress().counts.targets);
    matches!(request.to, Some(To::Origin(_)))
        && matches!(&targets[..], [only] if only.queue == request.queue)
}

pub(super) fn job(qmgr: &str, id: u32) -> String {
    url(
        "dead-letters/job",
        &[("qmgr", qmgr), ("id", &id.to_string())],
    )
}

pub(super) fn channel(qmgr: &str, channel: &str) -> String {
    url("channels/channel", &[("qmgr", qmgr), ("name", channel)])
}

/// The list of a queue's messages in one state.
pub(super) fn messages_in_state(qmgr: &str, queue: &str, state: &str) -> String {
    url(
        "queues/messages",
        &[("qmgr", qmgr), ("queue", queue), ("state", state)],
    )
}

/// A link to the search for `id`, or to its form, if the user may read any message.
pub(super) fn find_button(visit: &Visit, id: &str, label: &str) -> Html {
    ui::button(&url("queues/find", &[("id", id)]), label).only_if(visit.may_find())
}

pub(super) fn dead_letter_tabs(visit: &Visit) -> Html {
    visit.tabs(
        &[
            ("dead-letters", "Groups"),
            ("dead-letters/poison", "Poison"),
            ("dead-letters/jobs", "Jobs"),
            ("dead-letters/log", "Log"),
        ],
        &["qmgr"],
    )
}

/// The end of an id, which differs between the messages of a queue manager, also across restarts.
pub(super) fn short_id(id: &str) -> Html {
    ui::tag(
        "code",
        "whole",
        format!("…{}", &id[id.len().saturating_sub(12)..]),
    )
}

/// The page that the menu entry of `section` opens. Not every role may list users.
pub(super) fn menu_entry<'a>(visit: &Visit, section: &'a str) -> &'a str {
    match security_tabs(visit).first() {
        Some((page, _)) if section == "security" => page,
        _ => section,
    }
}

/// The pages of the security section that the user's roles allow, with their labels.
pub(super) fn security_tabs(visit: &Visit) -> Vec<(&'static str, &'static str)> {
    let all = [
        ("security", "Users", ReadSecurity),
        ("security/authorities", "Authority records", Display),
        ("security/channel-rules", "CHLAUTH records", Display),
        ("security/explain", "Explain access", ReadSecurity),
        ("security/audit", "Audit log", ReadAudit),
    ];
    let allowed = all.into_iter().filter(|tab| visit.may(tab.2));
    allowed.map(|(page, label, _)| (page, label)).collect()
}
