//! One request by a signed-in user: session and CSRF checks before the handler, rendering after it.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{FromRequestParts, Request, State};
use axum::http::StatusCode;
use axum::http::header::LOCATION;
use axum::http::request::Parts;
use axum::middleware::Next;
use axum::response::{IntoResponse, Redirect, Response};
use ferrymq_authority::Permission;
use ferrymq_mqsc::Command;

use super::page::Page;
use super::params::{Params, url};
use super::ui::{self, Field, Form, Html, Tab};
use crate::app::App;
use crate::client::Client;
use crate::error::{Error, Result};
use crate::guard;
use crate::monitor::Snapshot;
use crate::node::Interface;
use crate::secret::{self, Digest};
use crate::sessions::Session;

const FORM_BYTES_MAX: usize = 2 << 20;
/// Rows on one page.
pub(super) const ROWS: u16 = 50;

#[derive(Debug, Clone)]
pub(super) struct Visit {
    pub(super) app: Arc<App>,
    pub(super) session: Arc<Session>,
    /// The path after `/console/`.
    pub(super) page: String,
    /// From the query of a GET, or the form of a POST.
    pub(super) params: Params,
    /// The request is a live update or an in-place form submission.
    pub(super) is_htmx: bool,
    /// Identifies the forms of this response, so that each acts once.
    nonce: String,
}

impl Visit {
    pub(super) fn client(&self) -> Client {
        self.session.user.client()
    }

    pub(super) fn may(&self, permission: Permission) -> bool {
        self.session.user.may(permission)
    }

    pub(super) fn is_administrator(&self) -> bool {
        self.may(Permission::Administer)
    }

    /// The queue manager that the request names, or else this node's.
    pub(super) fn qmgr(&self) -> &str {
        self.params
            .get("qmgr")
            .unwrap_or(&self.app.site.queue_manager)
    }

    /// On a page about the whole cluster: whether this queue manager passes the filter.
    pub(super) fn includes(&self, qmgr: &str) -> bool {
        self.params.get("qmgr").is_none_or(|chosen| chosen == qmgr)
    }

    pub(super) async fn snapshot(&self) -> Result<Snapshot> {
        self.session.user.require(Permission::Display)?;
        if !self.is_htmx {
            self.app.monitor.freshen().await;
        }
        Ok(self.app.monitor.snapshot())
    }

    /// The address of another page, for the same queue manager.
    pub(super) fn url(&self, page: &str) -> String {
        self.params.only(&["qmgr"]).url(page)
    }

    /// This page with one parameter changed.
    pub(super) fn url_with(&self, name: &str, value: impl ToString) -> String {
        self.params
            .without(&["offset"])
            .with(name, value)
            .url(&self.page)
    }

    /// A form that posts to `page` and acts on `qmgr`.
    pub(super) fn form(&self, page: &str, qmgr: &str) -> Form {
        Form::post(&url(page, &[])).hidden([
            ("csrf", self.session.csrf_token.as_str()),
            ("nonce", &self.nonce),
            ("qmgr", qmgr),
        ])
    }

    /// A filter bar for this page that keeps the named parameters.
    pub(super) fn filter(&self, keep: &[&str]) -> Form {
        Form::get(&url(&self.page, &[])).hidden(self.params.only(keep).pairs())
    }

    /// A field with its current value.
    pub(super) fn field<'a>(&'a self, name: &'a str, label: &'a str) -> Field<'a> {
        Field::new(name, label, self.params.raw(name))
    }

    /// Tabs, given as page and label, that keep the named parameters.
    pub(super) fn tabs(&self, pages: &[(&str, &str)], keep: &[&str]) -> Html {
        let params = self.params.only(keep);
        ui::tabs(
            pages
                .iter()
                .map(|(page, label)| Tab {
                    label,
                    href: params.url(page),
                    current: *page == self.page,
                })
                .collect(),
        )
    }

    /// Chooses the queue manager of a page that shows one.
    pub(super) fn qmgr_switch(&self) -> Html {
        self.switch(None, self.qmgr())
    }

    /// Narrows a page about the whole cluster to one queue manager.
    pub(super) fn qmgr_filter(&self) -> Html {
        self.switch(Some(("", "All")), self.params.text("qmgr"))
    }

    fn switch(&self, all: Option<(&str, &str)>, current: &str) -> Html {
        let snapshot = self.app.monitor.snapshot();
        let choices = all
            .into_iter()
            .chain(snapshot.names().map(|name| (name, name)));
        let tabs = choices.map(|(qmgr, label)| Tab {
            label,
            href: url(&self.page, &[("qmgr", qmgr)]),
            current: qmgr == current,
        });
        ui::switch("Queue manager", tabs.collect())
            .only_if(snapshot.names().count() > 1 && self.may(Permission::Display))
    }

    /// The requested page of a list, and the links to its neighbours.
    pub(super) fn paginate<'a, T>(&self, items: &'a [T]) -> Result<(&'a [T], Html)> {
        let rows = usize::from(ROWS);
        let last_page = items.len().saturating_sub(1) / rows * rows;
        let start = self
            .params
            .number::<usize>("offset")?
            .unwrap_or(0)
            .min(last_page);
        let end = items.len().min(start + rows);
        let pager = ui::note(format!("{} to {end} of {}", start + 1, items.len()))
            + (start > 0).then(|| {
                ui::button(
                    &self.url_with("offset", start.saturating_sub(rows)),
                    "Previous",
                )
            })
            + (end < items.len()).then(|| ui::button(&self.url_with("offset", end), "Next"));
        Ok((
            &items[start..end],
            ui::row(pager).only_if(items.len() > rows),
        ))
    }

    /// Reports the result of an action on the page that follows it.
    pub(super) async fn done(&self, notice: String, next: &str) -> Result<Redirect> {
        self.app.monitor.resample(self.qmgr()).await;
        self.session.notify(notice);
        Ok(Redirect::to(next))
    }

    /// Runs an MQSC command and shows its report on the next page.
    pub(super) async fn execute(&self, command: Command, next: &str) -> Result<Redirect> {
        let command = command.unless_changed_since(self.params.number("version")?);
        let report = self.client().execute(self.qmgr(), command).await?;
        self.done(report.lines.join("\n"), next).await
    }

    /// Checks that the user typed the name of the object that a destructive action affects.
    pub(super) fn check_typed(&self, name: &str) -> Result<()> {
        if self.params.text("typed") == name {
            return Ok(());
        }
        Err(Error::invalid(format!(
            "type {name} to confirm. Nothing was changed."
        )))
    }

    pub(super) fn unknown_action(&self) -> Error {
        Error::invalid(format!("unknown action {:?}", self.params.text("action")))
    }

    async fn submit(mut self, request: Request, next: Next) -> Result<Response> {
        let (parts, body) = request.into_parts();
        let body = guard::read_body(body, FORM_BYTES_MAX).await?;
        let form = Params::parse(&body);
        if Digest::of(form.raw("csrf")) != Digest::of(&self.session.csrf_token) {
            return Err(Error::new(
                StatusCode::FORBIDDEN,
                "the form's CSRF token is missing or out of date. Reload the page and try again.",
            ));
        }
        self.params = form.without(&["csrf", "nonce"]);
        // The body includes the session's token and the page's nonce.
        let key = Digest::of_parts(&[self.page.as_bytes(), &body]);
        let app = Arc::clone(&self.app);
        app.replays
            .once(
                key,
                key,
                Box::pin(self.run(Request::from_parts(parts, Body::empty()), next)),
            )
            .await
    }

    async fn run(self, mut request: Request, next: Next) -> Result<Response> {
        request.extensions_mut().insert(self.clone());
        let mut response = Error::extract(next.run(request).await).await?;
        Ok(match response.extensions_mut().remove::<Page>() {
            Some(page) => (page.status, page.render(&self)).into_response(),
            None => response,
        })
    }
}

impl<S: Sync> FromRequestParts<S> for Visit {
    type Rejection = StatusCode;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, StatusCode> {
        parts.extensions.remove().ok_or(StatusCode::UNAUTHORIZED)
    }
}

/// The middleware around every page and action.
pub(super) async fn serve(
    State(app): State<Arc<App>>,
    request: Request,
    next: Next,
) -> Result<Response> {
    let is_htmx = request.headers().contains_key("hx-request");
    let is_read = request.method().is_safe();
    let page = request
        .uri()
        .path()
        .strip_prefix("/console/")
        .unwrap_or_default()
        .to_owned();
    let params = Params::parse(request.uri().query().unwrap_or_default().as_bytes());
    let response = if let Some(session) = app.sessions.find(request.headers(), Interface::Console) {
        Box::pin(app.monitor.visit()).await;
        let visit = Visit {
            app,
            session,
            page,
            params,
            is_htmx,
            nonce: secret::token()?,
        };
        let result = if is_read {
            visit.clone().run(request, next).await
        } else {
            visit.clone().submit(request, next).await
        };
        result.unwrap_or_else(|error| {
            let body = if is_htmx && !is_read {
                ui::error_notice(&error)
            } else {
                Page::error(&visit, &error, is_read).render(&visit)
            };
            (error.status, body).into_response()
        })
    } else {
        let wanted = if is_read {
            params.url(&page)
        } else {
            String::new()
        };
        Redirect::to(&url("sign-in", &[("next", &wanted)])).into_response()
    };
    Ok(if is_htmx {
        redirect_whole_page(response)
    } else {
        response
    })
}

/// htmx would follow a plain redirect itself and put the target page into the current one.
fn redirect_whole_page(mut response: Response) -> Response {
    if let Some(location) = response.headers_mut().remove(LOCATION) {
        response.headers_mut().insert("hx-redirect", location);
        *response.status_mut() = StatusCode::NO_CONTENT;
    }
    response
}
