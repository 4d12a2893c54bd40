//! How the instances of each application are spread over a uniform cluster: `DISPLAY APSTATUS`.

use ferrymq_mqsc::Command;

use super::page::Page;
use super::params::url;
use super::ui::{self, Html, Table, Tone, cells};
use super::visit::Visit;
use crate::error::Result;
use crate::mqsc::Object;

const PAGE: &str = "clients/applications";

/// Members that the list names for one application.
const MEMBERS_MAX: usize = 12;

async fn display(visit: &Visit, name: &str, of_type: &str) -> Result<Vec<Object>> {
    let command = Command::new("DISPLAY", "APSTATUS", name).set("TYPE", of_type);
    visit.client().display(visit.qmgr(), command).await
}

fn label(application: &str) -> &str {
    match application {
        "" => "(no name)",
        name => name,
    }
}

pub(super) async fn list(visit: Visit) -> Result<Page> {
    let (applications, members) =
        tokio::try_join!(display(&visit, "*", "APPL"), display(&visit, "*", "QMGR"))?;
    let (shown, pager) = visit.paginate(&applications)?;
    let rows = shown.iter().map(|application| {
        let name = application.get("APPLNAME");
        let of_application = members.iter().filter(|it| it.get("APPLNAME") == name);
        let link = url(
            "clients/application",
            &[("qmgr", visit.qmgr()), ("name", name)],
        );
        cells![
            ui::link(&link, label(name)),
            application.get("COUNT"),
            application.get("MOVCOUNT"),
            balance(application),
            spread(&of_application.collect::<Vec<_>>()),
        ]
    });
    let columns = ["Application", "Instances", "Movable", "Balance", "Spread"];
    let table = Table::new("Applications", columns, rows)
        .numeric(&["Instances", "Movable"])
        .prose(&["Spread"])
        .or_empty(
            "No application is connected",
            "In a uniform cluster, applications that connect to its group name are spread evenly over its members.",
        );
    let title = match applications.first().map(|it| it.get("CLUSTER")) {
        None | Some("") => format!("Applications of {}", visit.qmgr()),
        Some(cluster) => format!("Applications of uniform cluster {cluster}"),
    };
    Ok(
        Page::new("Applications", ui::card_with(&title, pager, table))
            .under(&visit.url("clients"), "Clients")
            .action(visit.qmgr_switch())
            .live(),
    )
}

fn balance(application: &Object) -> Html {
    match application.get("BALANCED") {
        "YES" => ui::badge(Tone::Good, "even"),
        "NO" => ui::badge(Tone::Warn, "uneven"),
        _ if application.get("CLUSTER").is_empty() => ui::note("no uniform cluster"),
        _ => ui::badge(Tone::Neutral, "not movable"),
    }
}

/// A member's `BALSTATE`.
fn state(member: &Object) -> (Tone, &'static str) {
    match member.get("BALSTATE") {
        _ if member.get("ACTIVE") == "NO" => (Tone::Bad, "down"),
        "OK" => (Tone::Good, "even"),
        "HIGH" => (Tone::Warn, "too many"),
        "LOW" => (Tone::Warn, "too few"),
        _ => (Tone::Neutral, "not movable"),
    }
}

fn spread(members: &[&Object]) -> Html {
    let badges = members.iter().take(MEMBERS_MAX).map(|member| {
        let (name, count) = (member.get("QMNAME"), member.get("COUNT"));
        let (tone, words) = state(member);
        let text = match tone {
            Tone::Bad => format!("{name}: {words}"),
            Tone::Warn => format!("{name}: {count}, {words}"),
            Tone::Info | Tone::Good | Tone::Neutral => format!("{name}: {count}"),
        };
        ui::badge(tone, &text)
    });
    let more = members.len().saturating_sub(MEMBERS_MAX);
    ui::row(badges.collect::<Html>() + (more > 0).then(|| ui::note(format!("and {more} more"))))
}

/// One application: its count on each member, and its instances on the chosen one.
pub(super) async fn show(visit: Visit) -> Result<Page> {
    let (qmgr, name) = (visit.qmgr(), visit.params.raw("name"));
    let (mut members, mut instances) = tokio::try_join!(
        display(&visit, name, "QMGR"),
        display(&visit, name, "LOCAL")
    )?;
    // A name may contain an asterisk.
    members.retain(|it| it.get("APPLNAME") == name);
    instances.retain(|it| it.get("APPLNAME") == name);
    let rows = members.iter().map(|member| {
        let (member_name, (tone, words)) = (member.get("QMNAME"), state(member));
        let is_up = tone != Tone::Bad;
        cells![
            ui::link(&visit.url_with("qmgr", member_name), member_name),
            is_up.then(|| member.get("COUNT")),
            is_up.then(|| member.get("MOVCOUNT")),
            ui::badge(tone, words),
        ]
    });
    let columns = ["Queue manager", "Instances", "Movable", "Share"];
    let members = Table::new("Members", columns, rows)
        .numeric(&["Instances", "Movable"])
        .or_empty("No instance is connected", "");
    let (shown, pager) = visit.paginate(&instances)?;
    let rows = shown.iter().map(|instance| {
        let reason = instance.get("IMMREASN");
        cells![
            ui::mono(instance.get("CONNTAG")),
            Html::from(explanation(reason)) + ui::detail(reason).only_if(reason != "NONE"),
            instance.get("IMMCOUNT"),
        ]
    });
    let instances = Table::new("Instances", ["Connection", "State", "Declined moves"], rows)
        .numeric(&["Declined moves"])
        .prose(&["State"])
        .or_empty(
            "No instance is connected here",
            "Choose another queue manager above.",
        );
    let body = ui::card("Members", members)
        + ui::card_with(&format!("Instances on {qmgr}"), pager, instances);
    Ok(Page::new(label(name), body)
        .under(&visit.url(PAGE), "Applications")
        .live())
}

/// An `IMMREASN` in words.
fn explanation(reason: &str) -> &'static str {
    match reason {
        "NONE" => "Can move",
        "MOVING" => "Has been asked to move",
        "NOTRECONN" => "Stays: it did not connect to a group, or may not reconnect to any member",
        "NOREDIRECT" => "Stays: its client does not follow requests to move",
        "NOTCLIENT" => "Stays: it uses the Unix socket",
        "INTRANS" => "Moves when its transactions have ended",
        "REPLY" => "Moves when its replies have arrived",
        "INGROUP" => "Moves when its message group is complete",
        "DYNAMICQ" => "Stays: it has a dynamic queue open",
        "SUBSCRIBED" => "Stays: it has a subscription open",
        "EXCLUSIVE" => "Stays: it has a queue open for exclusive input",
        "BROWSING" => "Stays: it has a browse cursor",
        "BOUND" => "Stays: a handle is bound to one instance of a queue",
        "NOTARGET" => {
            "Could not use the member that it was asked to move to; see the application's log"
        }
        _ => "Stays",
    }
}
