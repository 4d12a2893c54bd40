//! The settings page: disk space, certificates and configuration export.

use std::time::Duration;

use axum::response::Response;
use ferrymq_authority::Permission;
use ferrymq_operations::{Operations as _, Transport as _};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::problems::DISK_LOW_BYTES;
use futures::future::join_all;

use super::page::Page;
use super::params::url;
use super::ui::{self, Html, Table, Tone, cells, format};
use super::visit::Visit;
use crate::download::download;
use crate::error::{Error, Result};
use crate::runtime::now_ms;

/// How long the page waits for a node.
const NODE_WAIT: Duration = Duration::from_secs(3);
/// The threshold of the shipped Prometheus alert.
const RENEWAL_NOTICE_MS: u64 = 30 * 86_400_000;

type Report<'a> = (&'a str, Result<pb::DescribeNodeResponse>);

pub(super) fn tabs(visit: &Visit) -> Html {
    let pages = [
        ("settings", "Nodes and configuration"),
        ("settings/backups", "Backups"),
    ];
    visit.tabs(&pages, &[]).only_if(visit.is_administrator())
}

pub(super) async fn show(visit: Visit) -> Result<Page> {
    visit.session.user.require(Permission::Display)?;
    let cluster = visit.app.monitor.members();
    let cluster = cluster.ok_or_else(|| Error::unavailable("the node is still starting"))?;
    let (members, pager) = visit.paginate(&cluster.members)?;
    let reports = join_all(members.iter().map(|member| describe(&visit, member))).await;
    let body = tabs(&visit)
        + ui::columns(ui::card_with("Disk space", pager, disks(&reports)) + exports(&visit))
        + ui::card("Certificates", certificates(&reports));
    Ok(Page::new("System settings", body))
}

async fn describe<'a>(visit: &Visit, member: &'a pb::Member) -> Report<'a> {
    let silent = || Err(Error::unavailable("the node does not answer"));
    if member.role == "unreachable" {
        return (&member.name, silent());
    }
    let client = visit.client();
    let request = pb::DescribeNodeRequest {
        node: member.name.clone(),
    };
    let report = tokio::time::timeout(NODE_WAIT, client.call(request)).await;
    (&member.name, report.unwrap_or_else(|_| silent()))
}

fn disks(reports: &[Report<'_>]) -> Table {
    let rows = reports.iter().map(|(node, report)| {
        let free = report.as_ref().ok().and_then(|it| it.disk_free_bytes);
        let state = match free {
            None => ui::badge(Tone::Warn, "unknown"),
            Some(..DISK_LOW_BYTES) => ui::badge(Tone::Bad, "low"),
            Some(_) => ui::badge(Tone::Good, "enough"),
        };
        let why = report.as_ref().err().map(|error| ui::detail(&error.text));
        cells![
            ui::tag("strong", "", *node),
            free.map(format::bytes),
            state + why
        ]
    });
    Table::new("Disk space", ["Node", "Free for data", "State"], rows).prose(&["State"])
}

fn certificates(reports: &[Report<'_>]) -> Html {
    let (mut notices, mut all) = (Html::default(), Vec::new());
    for (node, report) in reports {
        match report {
            Err(error) => {
                let text = format!("The certificates of {node} are unknown: {}.", error.text);
                notices += ui::notice(Tone::Warn, text);
            }
            Ok(report) => {
                notices += report
                    .certificates
                    .is_empty()
                    .then(|| ui::note(format!("{node} does not use TLS.")));
                for problem in &report.tls_problems {
                    notices += ui::notice(Tone::Warn, format!("{node}: {problem}"));
                }
                all.extend(report.certificates.iter().map(|it| (*node, it)));
            }
        }
    }
    all.sort_by_key(|(node, it)| (it.not_after_ms, it.subject.clone(), *node));
    // Nodes share their CAs, which need only one row.
    let rows = all.chunk_by(|a, b| a.1 == b.1).map(|holders| {
        let certificate = holders[0].1;
        let nodes: Vec<_> = holders.iter().map(|(node, _)| *node).collect();
        let purpose = match (certificate.role.as_str(), certificate.label.as_str()) {
            ("ca", _) => "CA".to_owned(),
            (_, "") => "Node".to_owned(),
            (_, label) => format!("Label {label}"),
        };
        let end = ferrymq_types::Timestamp::from_millis(certificate.not_after_ms);
        cells![
            &certificate.subject,
            purpose,
            nodes.join(", "),
            end.to_string(),
            validity(certificate)
        ]
    });
    let labels = ["Subject", "Use", "Nodes", "Expires", "State"];
    let table = Table::new("Certificates", labels, rows).prose(&["Subject", "Nodes"]);
    notices + Html::from(table).only_if(!all.is_empty())
}

fn validity(certificate: &pb::NodeCertificate) -> Html {
    let (start, end, now) = (
        certificate.not_before_ms,
        certificate.not_after_ms,
        now_ms(),
    );
    if now < start {
        return ui::badge(Tone::Bad, "not valid yet");
    }
    let Some(left) = end.checked_sub(now) else {
        return ui::badge(Tone::Bad, "expired");
    };
    let time = format::duration(left);
    if left <= RENEWAL_NOTICE_MS.min((end - start) / 4) {
        ui::badge(Tone::Warn, &format!("renew: {time} left"))
    } else {
        ui::badge(Tone::Good, &format!("{time} left"))
    }
}

fn exports(visit: &Visit) -> Html {
    let snapshot = visit.samples();
    let buttons = snapshot.available().map(|(qmgr, _)| {
        ui::button(
            &url("settings/export", &[("qmgr", qmgr)]),
            &format!("Export {qmgr}"),
        )
    });
    let note = ui::note(
        "Downloads the definitions of a running queue manager as an MQSC script that recreates them. It has no messages, users or node configuration.",
    );
    ui::card(
        "Configuration export",
        note + ui::row(buttons.collect::<Html>()),
    )
}

/// The script is complete before the download starts, so that a failure cannot leave half a file.
pub(super) async fn export(visit: Visit) -> Result<Response> {
    let (lines, _) = visit.client().export_definitions(visit.qmgr()).await?;
    let script = lines.join("\n") + "\n";
    let name = format!("{}.mqsc", visit.qmgr());
    Ok(download(&name, "text/plain; charset=utf-8", script.into()))
}
