//! A page and the frame around it.

use askama::Template;
use axum::Extension;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use ferrymq_authority::Permission;

use super::ui::{self, Html, Tone};
use super::visit::Visit;
use crate::error::Error;
use crate::monitor::Snapshot;

/// Each section's first path segment, label, shortcut key and icon.
const SECTIONS: [(&str, &str, char, &str); 11] = [
    ("", "Overview", 'o', "M3 12h4l3-8 4 16 3-8h4"),
    (
        "dead-letters",
        "Dead letters",
        'd',
        "M12 19H3V5h18v7M3 6l9 7 9-7M16 16l5 5M21 16l-5 5",
    ),
    (
        "rules",
        "Rules and policies",
        'r',
        "M4 6h16M4 12h16M4 18h16M9 4v4M16 10v4M8 16v4",
    ),
    (
        "queues",
        "Queues",
        'q',
        "M3 7h18v10H3zM9 7v10M13 7v10M17 7v10",
    ),
    ("topics", "Topics", 't', "M3 12h18M9 12l5-7h7M9 12l5 7h7"),
    ("channels", "Channels", 'c', "M4 8h16l-4-4M20 16H4l4 4"),
    ("clients", "Clients", 'l', "M4 5h16v11H4zM9 20h6M12 16v4"),
    (
        "cluster",
        "Cluster",
        'n',
        "M4 4h16v6H4zM4 14h16v6H4zM8 7h1M8 17h1",
    ),
    (
        "security",
        "Security",
        's',
        "M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3",
    ),
    ("mqsc", "MQSC", 'm', "M4 6l6 6-6 6M13 18h7"),
    (
        "settings",
        "System",
        'y',
        "M12 8a4 4 0 1 0 0 8 4 4 0 0 0 0-8M12 3v5M12 16v5M3 12h5M16 12h5",
    ),
];

#[derive(Debug, Clone, Default)]
pub(crate) struct Page {
    title: String,
    parent: Html,
    actions: Html,
    body: Html,
    live: bool,
    pub(super) status: StatusCode,
}

struct MenuItem {
    href: String,
    label: &'static str,
    key: char,
    icon: &'static str,
    current: bool,
}

struct Frame<'a> {
    menu: Vec<MenuItem>,
    has_search: bool,
    version: &'static str,
    cluster: &'a str,
    user: &'a str,
    roles: String,
    url: String,
    sign_out: Html,
    notice: Html,
    outages: Html,
}

#[derive(Template)]
#[template(path = "page.html")]
struct Document<'a> {
    page: &'a Page,
    frame: Option<Frame<'a>>,
}

impl Page {
    pub(crate) fn new(title: impl Into<String>, body: Html) -> Self {
        Self {
            title: title.into(),
            body,
            ..Self::default()
        }
    }

    /// Sets the breadcrumb.
    pub(super) fn under(self, href: &str, label: &str) -> Self {
        Self {
            parent: ui::link(href, label),
            ..self
        }
    }

    /// Adds controls beside the title.
    pub(super) fn action(mut self, action: impl Into<Html>) -> Self {
        self.actions += action;
        self
    }

    /// For a form that is shown again because its input was refused.
    pub(super) fn status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    /// The page updates itself.
    pub(super) fn live(self) -> Self {
        Self { live: true, ..self }
    }

    pub(super) fn error(visit: &Visit, error: &Error, can_reload: bool) -> Self {
        let title = match error.status {
            StatusCode::FORBIDDEN => "Not permitted",
            StatusCode::NOT_FOUND => "Not found",
            StatusCode::SERVICE_UNAVAILABLE => "Not available",
            _ => "The request failed",
        };
        let (section, label, ..) = SECTIONS
            .into_iter()
            .filter(|(name, ..)| visit.may_enter(name))
            .min_by_key(|(name, ..)| *name != section_of(visit))
            .unwrap_or(SECTIONS[0]);
        let links = ui::button(
            &super::params::url(super::links::menu_entry(visit, section), &[]),
            &format!("Go to {label}"),
        ) + can_reload.then(|| ui::button(&visit.params.url(&visit.page), "Try again"));
        Self {
            live: can_reload && error.status.is_server_error(),
            ..Self::new(title, ui::error_notice(error) + ui::row(links))
        }
    }

    /// Without navigation, for visitors who are not signed in.
    pub(crate) fn render_bare(&self) -> Html {
        Html::render(&Document {
            page: self,
            frame: None,
        })
    }

    pub(super) fn render(&self, visit: &Visit) -> Html {
        let user = &visit.session.user;
        let notice = if visit.is_htmx {
            None
        } else {
            visit.session.take_notice()
        };
        let sections = SECTIONS.into_iter().filter(|it| visit.may_enter(it.0));
        let frame = Frame {
            menu: sections
                .map(|(name, label, key, icon)| MenuItem {
                    href: super::params::url(super::links::menu_entry(visit, name), &[]),
                    label,
                    key,
                    icon,
                    current: name == section_of(visit),
                })
                .collect(),
            has_search: visit.may_enter("search"),
            version: env!("CARGO_PKG_VERSION"),
            cluster: &visit.app.site.cluster,
            user: user.name(),
            roles: user
                .roles()
                .iter()
                .map(|role| role.as_str())
                .collect::<Vec<_>>()
                .join(", "),
            url: visit.params.url(&visit.page),
            sign_out: visit.form("sign-out", "").button("Sign out", "").into(),
            notice: notice
                .map(|text| ui::notice(tone_of(&text), ui::tag("p", "sentence", text)))
                .into(),
            outages: visit
                .may(Permission::Display)
                .then(|| outages(visit))
                .into(),
        };
        Html::render(&Document {
            page: self,
            frame: Some(frame),
        })
    }
}

/// The middleware renders the page, because it has the session.
impl IntoResponse for Page {
    fn into_response(self) -> Response {
        Extension(self).into_response()
    }
}

/// The report of a command that succeeded can include warnings, whose ids end with W.
fn tone_of(report: &str) -> Tone {
    let mut ids = report
        .lines()
        .filter_map(|line| Some(line.split_once(": ")?.0));
    if ids.any(|id| id.starts_with("FMQ") && id.ends_with('W')) {
        Tone::Warn
    } else {
        Tone::Good
    }
}

fn section_of(visit: &Visit) -> &str {
    // The messages of a dead-letter group.
    if visit.page.starts_with("queues/") && visit.params.has("cause") {
        return "dead-letters";
    }
    visit.page.split('/').next().unwrap_or_default()
}

fn service(snapshot: &Snapshot) -> String {
    let serving: Vec<_> = snapshot.available().map(|(qmgr, _)| qmgr).collect();
    if serving.is_empty() {
        "No queue manager is available from this node.".to_owned()
    } else {
        format!("Messaging continues on {}.", serving.join(", "))
    }
}

fn outages(visit: &Visit) -> Html {
    let monitor = &visit.app.monitor;
    let snapshot = visit.samples();
    let no_quorum = monitor
        .members()
        .filter(|cluster| !cluster.quorum)
        .map(|cluster| {
            let missing = cluster
                .members
                .into_iter()
                .filter(|member| member.role == "unreachable");
            let missing: Html = missing
                .map(|member| Html::from(format!(" {} is unreachable.", member.name)))
                .collect();
            ui::notice(
                Tone::Bad,
                Html::from("The cluster has no quorum, so definitions are read-only. ")
                    + service(&snapshot)
                    + missing,
            )
        });
    let down = snapshot.unavailable().map(|(qmgr, error)| {
        ui::notice(
            Tone::Warn,
            Html::from(format!(
                "{qmgr} is not available, so its data is missing from lists and totals."
            )) + ui::detail(&error.text),
        )
    });
    // Without a quorum, its notice names them.
    let nodes = monitor.members().filter(|cluster| cluster.quorum);
    let nodes = nodes.into_iter().flat_map(|cluster| cluster.members);
    let nodes: Vec<_> = nodes
        .filter(|member| member.role == "unreachable")
        .map(|member| member.name)
        .collect();
    let nodes = (!nodes.is_empty()).then(|| {
        let text = format!("Down or unreachable: {}. ", nodes.join(", "));
        ui::notice(
            Tone::Bad,
            Html::from(text) + ui::link("/console/cluster", "View the cluster"),
        )
    });
    let notices: Html = no_quorum.into_iter().chain(nodes).chain(down).collect();
    notices + super::coverage::stale(&snapshot)
}
