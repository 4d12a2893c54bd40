//! One request by a signed-in user.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::Redirect;
use ferrymq_authority::Permission;
use ferrymq_mqsc::Command;

use super::params::{Params, url};
use super::ui::{self, Field, Form, Html, Tab};
use crate::app::App;
use crate::client::Client;
use crate::error::{Error, Result};
use crate::monitor::Snapshot;
use crate::sessions::Session;

/// Rows on one page.
pub(super) const ROWS: u16 = 50;

#[derive(Debug, Clone)]
pub(super) struct Visit {
    pub(super) app: Arc<App>,
    pub(super) session: Arc<Session>,
    /// The queue manager of a request that names none.
    pub(super) default_qmgr: String,
    /// The path after `/console/`.
    pub(super) page: String,
    /// From the query of a GET, or the form of a POST.
    pub(super) params: Params,
    /// The request is a live update or an in-place form submission.
    pub(super) is_htmx: bool,
    /// Identifies the forms of this response, so that each acts once.
    pub(super) nonce: String,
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

    /// The queue manager that the request names, or else the default one.
    pub(super) fn qmgr(&self) -> &str {
        self.params.get("qmgr").unwrap_or(&self.default_qmgr)
    }

    /// On a page about the whole cluster: whether this queue manager passes the filter.
    pub(super) fn includes(&self, qmgr: &str) -> bool {
        self.params.get("qmgr").is_none_or(|chosen| chosen == qmgr)
    }

    /// The status of the cluster, as far as the user may display it.
    pub(super) async fn snapshot(&self) -> Snapshot {
        if !self.is_htmx {
            self.app.monitor.freshen().await;
        }
        self.samples()
    }

    /// As [`Self::snapshot`], without asking for newer samples.
    pub(super) fn samples(&self) -> Snapshot {
        self.app.monitor.snapshot(&*self.session.user)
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
        let names = self.app.monitor.names(&*self.session.user);
        let choices = all
            .into_iter()
            .chain(names.iter().map(|name| (name.as_str(), name.as_str())));
        let tabs = choices.map(|(qmgr, label)| Tab {
            label,
            href: url(&self.page, &[("qmgr", qmgr)]),
            current: qmgr == current,
        });
        ui::switch("Queue manager", tabs.collect()).only_if(names.len() > 1)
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
}

impl<S: Sync> FromRequestParts<S> for Visit {
    type Rejection = StatusCode;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, StatusCode> {
        parts.extensions.remove().ok_or(StatusCode::UNAUTHORIZED)
    }
}
