//! The audit log of a node.

use axum::response::Redirect;
use ferrymq_operations::Transport as _;
use ferrymq_proto::admin_v1 as pb;

use super::page::Page;
use super::security;
use super::ui::{self, Html, Table, Tone, cells, format};
use super::visit::{ROWS, Visit};
use crate::error::{Error, Result};

pub(super) async fn list(visit: Visit) -> Result<Page> {
    let request = pb::ListAuditRequest {
        queue_manager: visit.qmgr().to_owned(),
        before: visit.params.number("before")?.unwrap_or(0),
        newest_first: true,
        limit: ROWS.into(),
        user: visit.params.text("user").to_owned(),
        contains: visit.params.text("contains").to_owned(),
        ..Default::default()
    };
    let log = visit.client().call(request).await?;
    let rows = log.entries.iter().map(|entry| {
        cells![
            ui::time(entry.time_ms),
            Html::from(&entry.user) + ui::detail(format!("{} {}", entry.interface, entry.address)),
            &entry.action,
            Html::from(format!("{} {}", entry.queue_manager, entry.object))
                + ui::detail(format::shorten(&entry.detail, 400)),
            ui::badge(
                if entry.result == "allowed" {
                    Tone::Good
                } else {
                    Tone::Bad
                },
                &entry.result
            ),
        ]
    });
    let table = Table::new(
        "Audit log",
        ["Time", "User", "Action", "Object", "Result"],
        rows,
    )
    .prose(&["User", "Object"]);
    let table = table.or_empty(
        "No entries match",
        ui::link(&visit.url(&visit.page), "Show the newest entries"),
    );
    let older = log
        .entries
        .last()
        .filter(|last| last.sequence > 1)
        .map(|last| ui::button(&visit.url_with("before", last.sequence), "Older"));
    let actions = Html::from(
        visit
            .form(&visit.page, visit.qmgr())
            .button("Verify hash chain", ""),
    ) + older;
    let filter = visit
        .filter(&["qmgr"])
        .field(visit.field("user", "User"))
        .field(visit.field("contains", "Text"))
        .button("Filter", "");
    let body =
        Html::from(filter) + ui::card_with(&format!("Audit log of {}", log.node), actions, table);
    Ok(security::section(&visit, body).action(visit.qmgr_switch()))
}

pub(super) async fn verify(visit: Visit) -> Result<Redirect> {
    let request = pb::VerifyAuditRequest {
        queue_manager: visit.qmgr().to_owned(),
    };
    let report = visit.client().call(request).await?;
    if !report.problem.is_empty() {
        return Err(Error::conflict(format!(
            "the audit log of {} is damaged: {}",
            report.node, report.problem
        )));
    }
    visit
        .done(
            format!(
                "The hash chain is intact up to entry {}, with hash {}.",
                report.last_sequence, report.last_hash
            ),
            &visit.url(&visit.page),
        )
        .await
}
