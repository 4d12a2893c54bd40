//! Client connections and the client channel definition table.

use axum::response::{Redirect, Response};
use ferrymq_mqsc::Command;
use ferrymq_proto::v1;

use super::connections::Details;
use super::links;
use super::page::Page;
use super::params::queue_url;
use super::ui::{self, Html, Table, cells};
use super::visit::Visit;
use crate::client::{call, messaging};
use crate::download::download;
use crate::error::Result;

/// Open queues listed for one connection.
const HANDLES_MAX: usize = 10;

pub(super) async fn list(visit: Visit) -> Result<Page> {
    let (client, qmgr) = (visit.client(), visit.qmgr());
    let display = |kind| {
        client.display(
            qmgr,
            Command::new("DISPLAY", "CONN", "*")
                .set("TYPE", kind)
                .flag("ALL"),
        )
    };
    let (connections, handles) = tokio::try_join!(display("CONN"), display("HANDLE"))?;
    let details = Details::read(&visit).await?;
    let (shown, pager) = visit.paginate(&connections)?;
    let rows = shown.iter().map(|connection| {
        let (id, application) = (connection.get("CONN"), connection.get("APPLTAG"));
        let queues = handles
            .iter()
            .filter(|handle| handle.get("CONN") == id)
            .take(HANDLES_MAX);
        let queues: Html = queues
            .map(|handle| {
                let (name, unsettled) = (handle.get("OBJNAME"), handle.get("UNSETTLED"));
                let locked = ui::link(
                    &links::messages_in_state(qmgr, name, "locked"),
                    format!("{unsettled} locked"),
                );
                let locked = ui::detail(locked).only_if(!matches!(unsettled, "" | "0"));
                ui::tag(
                    "div",
                    "",
                    ui::link(&queue_url("queues/settings", qmgr, name), name) + locked,
                )
            })
            .collect();
        let disconnect = visit
            .form("clients", qmgr)
            .hidden([("id", id)])
            .confirm(format!(
                "Disconnect {application}? Its open units of work will be backed out."
            ))
            .danger("Disconnect", "");
        cells![
            Html::from(application) + ui::detail(id),
            Html::from(connection.get("USERID")) + details.certificate(id),
            Html::from(connection.get("CHANNEL")) + ui::detail(connection.get("CONNAME")),
            details.connected(id),
            details.unit_of_work(id),
            queues,
            visit.is_administrator().then_some(disconnect)
        ]
    });
    let table = Table::new(
        "Connections",
        [
            "Application",
            "User and certificate",
            "Channel and address",
            "Connected",
            "Open unit of work",
            "Open queues",
            "Actions",
        ],
        rows,
    )
    .keyed(shown.iter().map(|it| it.get("CONN").to_owned()))
    .prose(&["Application", "User and certificate", "Open queues"])
    .controls("Actions");
    let table = table.or_empty(
        "No application is connected",
        "Give applications the client channel definition table (CCDT) to connect with.",
    );
    let body = ui::card_with(&format!("Connections to {qmgr}"), pager, table);
    Ok(Page::new("Clients", body)
        .action(ui::button(
            &visit.url("clients/applications"),
            "Applications",
        ))
        .action(ui::button("/console/clients/ccdt.json", "Download CCDT"))
        .action(visit.qmgr_switch())
        .live())
}

pub(super) async fn disconnect(visit: Visit) -> Result<Redirect> {
    visit
        .execute(
            Command::new("STOP", "CONN", visit.params.required("id")?),
            &visit.url("clients"),
        )
        .await
}

pub(super) async fn ccdt(visit: Visit) -> Result<Response> {
    let request = v1::GetChannelTableRequest {
        queue_manager: visit.qmgr().to_owned(),
    };
    let table = call(
        messaging(&*visit.session.user, visit.qmgr())
            .await?
            .get_channel_table(request),
    )
    .await?;
    Ok(download("ccdt.json", "application/json", table.json.into()))
}
