//! Redelivery policies and the schedules that they produce.

use axum::response::Redirect;
use ferrymq_mqsc::Command;
use ferrymq_objects::ObjectKind;
use ferrymq_operations::Transport as _;
use ferrymq_proto::admin_v1 as pb;

use super::change_preview;
use super::page::Page;
use super::params::url;
use super::rules;
use super::settings;
use super::settings::Setting::{self, Choice, Heading, Text};
use super::ui::{self, Html, chart, format};
use super::visit::Visit;
use crate::error::Result;
use crate::mqsc::Object;

const INHERITED: &str = "Inherited";
const SETTINGS: &[Setting] = &[
    Text("MAXFAIL", "Deliveries", INHERITED),
    Choice(
        "ORDER",
        "Order",
        &[
            ("", INHERITED),
            ("RELAXED", "Other messages may overtake"),
            ("STRICT", "Other messages wait"),
        ],
    ),
    Heading("Delays, in milliseconds"),
    Text("INITDELAY", "First delay", INHERITED),
    Text("REDELAY", "Later delays", INHERITED),
    Text("MAXDELAY", "Longest delay", INHERITED),
    Choice(
        "BACKOFF",
        "Growth",
        &[
            ("", INHERITED),
            ("FIXED", "Fixed"),
            ("LINEAR", "Linear"),
            ("EXP", "Exponential"),
        ],
    ),
    Text("MULT", "Multiplier", INHERITED),
    Text("JITTER", "Jitter in percent", INHERITED),
    Heading("After the last delivery"),
    Choice(
        "DLQMODE",
        "Dead-letter queue",
        &[
            ("", INHERITED),
            ("INDIVIDUAL", "One for each queue"),
            ("SHARED", "A shared queue"),
            ("NONE", "The queue manager's DEADQ"),
        ],
    ),
    Text("DLQPREFIX", "Prefix of individual queues", INHERITED),
    Text("DLQNAME", "Shared queue", INHERITED),
    Choice(
        "NPDLQ",
        "Non-persistent messages",
        &[("", INHERITED), ("YES", "Dead-letter"), ("NO", "Discard")],
    ),
    Text("DLQEXPIRY", "Seconds to keep dead letters", INHERITED),
    Heading("Messages that expire"),
    Choice(
        "EXPACT",
        "Action",
        &[
            ("", INHERITED),
            ("DISCARD", "Discard"),
            ("EXPIRYQ", "Move to an expiry queue"),
            ("DLQ", "Dead-letter"),
        ],
    ),
];

pub(super) async fn list(visit: Visit) -> Result<Page> {
    let request = pb::ListSchedulesRequest {
        queue_manager: visit.qmgr().to_owned(),
    };
    let schedules = visit.client().call(request).await?.schedules;
    let (shown, pager) = visit.paginate(&schedules)?;
    let cards = if shown.is_empty() {
        ui::card(
            "Policies",
            ui::empty(
                "No redelivery policies",
                "A failed message is redelivered at once, until its queue's BOTHRESH is reached.",
            ),
        )
    } else {
        ui::columns(
            shown
                .iter()
                .map(|schedule| card(&visit, schedule))
                .collect(),
        )
    };
    let note = ui::note(
        "Each plot shows the delay after each failure, with inherited settings. A queue's BOTHRESH overrides the number of deliveries.",
    );
    let add =
        ui::button(&visit.url("rules/policy"), "Add policy").only_if(visit.is_administrator());
    Ok(rules::section(
        &visit,
        ui::tag("div", "heading", note + add) + cards + pager,
    ))
}

fn card(visit: &Visit, schedule: &pb::RedeliverySchedule) -> Html {
    let (shown, total) = (
        schedule.delays_ms.len(),
        format::duration(schedule.delays_ms.iter().sum()),
    );
    let limit = schedule.max_failures.map_or_else(
        || "Never dead-lettered".to_owned(),
        |limit| {
            format!(
                "Dead-lettered after {}",
                format::plural(limit.into(), "failure")
            )
        },
    );
    let plot = if shown == 0 {
        ui::empty("No redelivery", format!("{limit}."))
    } else {
        ui::note(format!(
            "{limit}. The delays shown add up to {total}, with ±{}\u{a0}% jitter.",
            schedule.jitter
        )) + chart::schedule(&schedule.delays_ms)
    };
    let edit = ui::button(
        &url(
            "rules/policy",
            &[("qmgr", visit.qmgr()), ("name", &schedule.pattern)],
        ),
        "Settings",
    );
    ui::card_with(
        if schedule.pattern == ">" {
            "All queues (>)"
        } else {
            &schedule.pattern
        },
        edit,
        plot,
    )
}

pub(super) async fn edit(visit: Visit) -> Result<Page> {
    let policy = settings::existing(&visit, "REDELIVERY").await?;
    let name = visit
        .field("name", "Queue name pattern")
        .example("PAYMENTS.>");
    let note = "In a pattern, * matches one word and > any number of words. Blank settings are inherited from less specific patterns.";
    let page = settings::editor(
        &visit,
        ("Policy", "replace"),
        name,
        note,
        SETTINGS,
        policy.as_ref(),
    );
    let list = format!("Policies of {}", visit.qmgr());
    Ok(page.under(&visit.url("rules/policies"), &list))
}

pub(super) async fn check(visit: Visit) -> Result<Redirect> {
    change_preview::check(&visit, &command(&visit).await?).await
}

pub(super) async fn preview(visit: Visit) -> Result<Page> {
    change_preview::show(&visit, "policy", &command(&visit).await?).await
}

pub(super) async fn save(visit: Visit) -> Result<Redirect> {
    let command = command(&visit).await?;
    visit.execute(command, &visit.url("rules/policies")).await
}

/// The command that the submitted form stands for.
async fn command(visit: &Visit) -> Result<Command> {
    let name = visit.params.required("name")?;
    let define = settings::apply(
        visit,
        Command::new("DEFINE", "REDELIVERY", name),
        SETTINGS,
        &Object::default(),
    );
    let command = match visit.params.text("action") {
        "define" => define,
        // ALTER cannot make a setting inherited again, so the policy is replaced, with the attributes that the form lacks.
        "replace" => {
            let current = visit
                .client()
                .object(visit.qmgr(), "REDELIVERY", name)
                .await?;
            let others = ObjectKind::Redelivery
                .attributes()
                .into_iter()
                .filter(|spec| {
                    spec.settable
                        && SETTINGS
                            .iter()
                            .all(|setting| setting.keyword() != Some(spec.keyword))
                        && current.pairs().any(|(keyword, _)| keyword == spec.keyword)
                });
            others
                .fold(define, |command, spec| {
                    command.set(spec.keyword, current.get(spec.keyword))
                })
                .flag("REPLACE")
        }
        "delete" => Command::new("DELETE", "REDELIVERY", name),
        _ => return Err(visit.unknown_action()),
    };
    Ok(command)
}
