//! Lists and creates the backups of the node that serves the console.

use std::path::Path;

use axum::response::Redirect;
use ferrymq_authority::Permission;
use ferrymq_operations::{Operations as _, Transport as _};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_types::Timestamp;

use super::page::Page;
use super::params::url;
use super::system;
use super::ui::{self, Field, Html, Table, Tone, cells, format};
use super::visit::Visit;
use crate::error::{Error, Result};
use crate::runtime::now_ms;

fn own_node(visit: &Visit) -> Result<String> {
    let cluster = visit.app.monitor.members().unwrap_or_default();
    let own = cluster
        .members
        .into_iter()
        .find(|it| it.id == cluster.node_id);
    own.map(|member| member.name)
        .ok_or_else(|| Error::unavailable("the node is still starting"))
}

pub(super) async fn list(visit: Visit) -> Result<Page> {
    visit.session.user.require(Permission::Administer)?;
    let node = own_node(&visit)?;
    let label = format!("Directory on {node}");
    let filter = visit
        .filter(&[])
        .field(
            visit
                .field("directory", &label)
                .example("/var/backups/ferrymq")
                .required(),
        )
        .button("List backups", "");
    let note = ui::note(format!(
        "A backup is a copy of one node, written on its own machine. This console backs up {node}; for another node, use that node's console."
    ));
    let mut body = system::tabs(&visit) + note + filter;
    if let Some(directory) = visit.params.get("directory") {
        let request = pb::ListBackupsRequest {
            directory: directory.to_owned(),
        };
        body += match visit.client().call(request).await {
            Ok(listed) => table(&visit, listed.backups)? + form(&visit, &node, directory),
            Err(error) => ui::error_notice(&error),
        };
    }
    Ok(Page::new("System settings", body))
}

fn table(visit: &Visit, mut backups: Vec<pb::BackupSummary>) -> Result<Html> {
    backups.reverse();
    let (shown, pager) = visit.paginate(&backups)?;
    let rows = shown.iter().map(|backup| {
        let stores: Vec<_> = backup
            .stores
            .iter()
            .map(|it| it.queue_manager.as_str())
            .collect();
        cells![
            &backup.directory,
            ui::time(backup.begun_ms),
            &backup.node,
            stores.join(", "),
            backup
                .problem
                .is_empty()
                .then(|| format::bytes(backup.bytes)),
            state(backup),
        ]
    });
    let labels = [
        "Backup",
        "Started",
        "Node",
        "Queue managers",
        "Size",
        "State",
    ];
    let table = Table::new("Backups", labels, rows)
        .prose(&["Backup", "Queue managers", "State"])
        .numeric(&["Size"])
        .or_empty("No backups in this directory", "Create one below.");
    Ok(ui::card_with("Backups", pager, table))
}

fn state(backup: &pb::BackupSummary) -> Html {
    if !backup.problem.is_empty() {
        return ui::badge(Tone::Bad, "incomplete") + ui::detail(&backup.problem);
    }
    let lagging = backup.copies.iter().filter(|copy| !copy.problem.is_empty());
    let lagging: Html = lagging
        .map(|copy| match copy.queue_manager.as_str() {
            "" => ui::detail(format!("Definitions: {}", copy.problem)),
            qmgr => ui::detail(format!("{qmgr}: {}", copy.problem)),
        })
        .collect();
    if lagging.is_empty() {
        ui::badge(Tone::Good, "complete")
    } else {
        ui::badge(Tone::Warn, "not confirmed current") + lagging
    }
}

fn form(visit: &Visit, node: &str, directory: &str) -> Html {
    let now = Timestamp::from_millis(now_ms()).to_string();
    let time: String = now.chars().take(19).filter(|c| *c != ':').collect();
    let form = visit
        .form(&visit.page, "")
        .hidden([("directory", directory)])
        .field(Field::new("name", "Name", &format!("{node}-{time}")).required())
        .primary(&format!("Back up {node}"), "");
    let note = ui::note(
        "The node keeps serving. If you leave this page, the backup continues, and is listed as incomplete until it ends.",
    );
    ui::card("New backup", note + form)
}

pub(super) async fn create(visit: Visit) -> Result<Redirect> {
    let (directory, name) = (
        visit.params.required("directory")?,
        visit.params.required("name")?,
    );
    if name.contains('/') {
        return Err(Error::invalid(
            "the name of a backup cannot contain a slash; choose another name",
        ));
    }
    let path = Path::new(directory).join(name).display().to_string();
    let client = visit.client().without_time_limit();
    let backup = client.create_backup(&path).await?;
    let notice = format!(
        "Created the backup {path} ({}).",
        format::bytes(backup.bytes)
    );
    visit
        .done(notice, &url(&visit.page, &[("directory", directory)]))
        .await
}
