//! The session and CSRF checks before each handler, and the rendering after it.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::http::header::LOCATION;
use axum::middleware::Next;
use axum::response::{IntoResponse, Redirect, Response};

use super::page::Page;
use super::params::{Params, url};
use super::ui;
use super::visit::Visit;
use crate::app::App;
use crate::error::{Error, Result};
use crate::guard;
use crate::node::{Interface, Principal};
use crate::secret::{self, Digest};

const FORM_BYTES_MAX: usize = 2 << 20;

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
            default_qmgr: default_qmgr(&app, &*session.user),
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

/// This node's queue manager, unless only another one admits a user without a role.
fn default_qmgr(app: &App, user: &(dyn Principal + 'static)) -> String {
    let own = app.site.queue_manager.as_str();
    if !user.roles().is_empty() || user.rights(own).is_some() {
        return own.to_owned();
    }
    let first = app.monitor.names(user).into_iter().next();
    first.unwrap_or_else(|| own.to_owned())
}

impl Visit {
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
        if self.page.is_empty() && !self.may_enter("") && self.session.user.sees_queues() {
            return Ok(Redirect::to(&url("queues", &[])).into_response());
        }
        self.check_section()?;
        request.extensions_mut().insert(self.clone());
        let mut response = Error::extract(next.run(request).await).await?;
        Ok(match response.extensions_mut().remove::<Page>() {
            Some(page) => (page.status, page.render(&self)).into_response(),
            None => response,
        })
    }
}

/// htmx would follow a plain redirect itself and put the target page into the current one.
fn redirect_whole_page(mut response: Response) -> Response {
    if let Some(location) = response.headers_mut().remove(LOCATION) {
        response.headers_mut().insert("hx-redirect", location);
        *response.status_mut() = StatusCode::NO_CONTENT;
    }
    response
}
