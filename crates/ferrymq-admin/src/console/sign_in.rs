//! Signing in and out.

use std::sync::Arc;

use axum::Extension;
use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Redirect, Response};
use ferrymq_transport::PeerInfo;

use super::params::Params;
use super::ui::{self, Field, Form, Html};
use super::{Page, Visit};
use crate::error::{Error, Result};
use crate::sessions::{SIGN_IN_BYTES_MAX, basic_authorization};
use crate::{App, Interface, Principal, guard};

pub(super) async fn show(
    State(app): State<Arc<App>>,
    Extension(peer): Extension<PeerInfo>,
    RawQuery(query): RawQuery,
) -> Response {
    let params = Params::parse(query.unwrap_or_default().as_bytes());
    let Some(token) = params.get("token") else {
        return form(&app, &params, None).into_response();
    };
    let user = match app.sessions.user_of_link(token) {
        Some(user) => app
            .node
            .sign_in_trusted(&user, peer.address)
            .await
            .map_err(Error::sign_in_failed),
        None => Err(Error::new(
            StatusCode::UNAUTHORIZED,
            "this link has expired. Use the link that `ferrymq dev` printed last.",
        )),
    };
    finish(&app, &params, user)
}

pub(super) async fn submit(
    State(app): State<Arc<App>>,
    Extension(peer): Extension<PeerInfo>,
    body: Body,
) -> Response {
    let params = match guard::read_body(body, SIGN_IN_BYTES_MAX).await {
        Ok(body) => Params::parse(&body),
        Err(error) => return finish(&app, &Params::default(), Err(error)),
    };
    let authorization = basic_authorization(params.text("user"), params.raw("password"));
    let user = app
        .node
        .sign_in(&authorization, peer.address, Interface::Console)
        .await;
    finish(&app, &params, user.map_err(Error::sign_in_failed))
}

pub(super) async fn sign_out(visit: Visit, headers: HeaderMap) -> impl IntoResponse {
    (
        visit.app.sessions.end(&headers, Interface::Console),
        Redirect::to("/console/sign-in"),
    )
}

fn finish(app: &App, params: &Params, user: Result<Arc<dyn Principal>>) -> Response {
    // Only a page of this console, so that a crafted link cannot send the user elsewhere.
    let next = params.get("next").filter(|next| {
        next.starts_with("/console/") && next.bytes().all(|byte| byte.is_ascii_graphic())
    });
    match user.and_then(|user| app.sessions.create(user, Interface::Console)) {
        Ok(cookie) => (cookie, Redirect::to(next.unwrap_or("/console/"))).into_response(),
        Err(error) => (error.status, form(app, params, Some(&error))).into_response(),
    }
}

fn form(app: &App, params: &Params, error: Option<&Error>) -> Html {
    let form = Form::post("/console/sign-in")
        .navigating()
        .hidden([("next", params.text("next"))])
        .field(
            Field::new("user", "User name", params.text("user"))
                .input("text", "username")
                .required(),
        )
        .field(
            Field::new("password", "Password", "")
                .input("password", "current-password")
                .required(),
        )
        .primary("Sign in", "");
    let help = ui::note(
        Html::from("No account? An administrator can create one with ")
            + ui::mono("ferrymq auth user add")
            + ".",
    );
    let body =
        Html::from(error.map(ui::error_notice)) + ui::tag("div", "card sign-in", form) + help;
    Page::new(format!("Sign in to {}", app.site.cluster), body).render_bare()
}
