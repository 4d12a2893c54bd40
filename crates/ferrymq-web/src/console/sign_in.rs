//! Signing in and out.

use std::sync::Arc;

use axum::Extension;
use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::http::header::REFRESH;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Redirect, Response};
use ferrymq_transport::PeerInfo;

use super::page::Page;
use super::params::Params;
use super::ui::{self, Field, Form, Html};
use super::visit::Visit;
use crate::app::App;
use crate::error::{Error, Result};
use crate::guard;
use crate::node::{Interface, Principal};
use crate::secret::{self, Digest};
use crate::sessions::{SIGN_IN_BYTES_MAX, basic_authorization};

/// Parts of paths that are no pages. A dot or percent sign could also lead out of the console.
const DOWNLOADS: [&str; 5] = ["export", "download", "events", ".", "%"];

/// A longer address, encoded, might not fit into a cookie.
const NEXT_BYTES_MAX: usize = 1024;

pub(super) async fn show(
    State(app): State<Arc<App>>,
    Extension(peer): Extension<PeerInfo>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Response {
    let params = Params::parse(query.unwrap_or_default().as_bytes());
    let Some(token) = params.get("token") else {
        if let Some(response) = resume(&app, &params, &headers) {
            return response;
        }
        // An authenticating proxy adds its user's token to each request.
        let Some(bearer) = guard::header(&headers, "authorization").filter(|it| is_bearer(it))
        else {
            return form(&app, &peer, &params, None).into_response();
        };
        let user = app.node.sign_in(bearer, peer.address, Interface::Console);
        let user = user.await.map_err(Error::sign_in_failed);
        let params = Params::default().with("next", linked_page(&params));
        return finish(&app, &peer, &params, user);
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
    finish(&app, &peer, &params, user)
}

fn is_bearer(authorization: &str) -> bool {
    let scheme = authorization.split(' ').next().unwrap_or_default();
    scheme.eq_ignore_ascii_case("Bearer")
}

/// Begins a sign-in by OpenID Connect.
pub(super) async fn go_to_provider(
    State(app): State<Arc<App>>,
    Extension(peer): Extension<PeerInfo>,
    RawQuery(query): RawQuery,
) -> Result<Response> {
    let params = Params::parse(query.unwrap_or_default().as_bytes());
    let (state, secret) = (secret::token()?, secret::token()?);
    Ok(match app.node.provider_url(&state, &secret).await {
        Ok(url) => {
            let next = Some(linked_page(&params)).filter(|page| page.len() <= NEXT_BYTES_MAX);
            let attempt = form_urlencoded::Serializer::new(String::new())
                .extend_pairs([("state", &state), ("secret", &secret)])
                .extend_pairs(next.map(|page| ("next", page)))
                .finish();
            (app.sessions.begin_attempt(&attempt), Redirect::to(&url)).into_response()
        }
        Err(cause) => {
            let text = format!(
                "the identity provider cannot be used: {cause}. Try again later, or sign in with a password."
            );
            let error = Error::new(StatusCode::BAD_GATEWAY, text);
            finish(&app, &peer, &params, Err(error))
        }
    })
}

/// Ends a sign-in by OpenID Connect.
pub(super) async fn return_from_provider(
    State(app): State<Arc<App>>,
    Extension(peer): Extension<PeerInfo>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Response {
    let answer = Params::parse(query.unwrap_or_default().as_bytes());
    let attempt = Params::parse(app.sessions.attempt(&headers).unwrap_or_default());
    let state = attempt.get("state").map(Digest::of);
    let user = if state != Some(Digest::of(answer.text("state"))) {
        Err("it took over ten minutes, or began in another tab or at another address than auth.oidc.redirect_url. Try again from this page".to_owned())
    } else if let Some(code) = answer.get("code") {
        let secret = attempt.text("secret");
        app.node.sign_in_with_code(code, secret, peer.address).await
    } else {
        let [error, text] = ["error", "error_description"].map(|name| answer.text(name));
        Err(format!("the provider answered {error:.100} ({text:.500})"))
    };
    let failed = |cause| {
        Error::new(
            StatusCode::UNAUTHORIZED,
            format!("single sign-on failed: {cause}."),
        )
    };
    let user = user.map_err(failed);
    match user.and_then(|user| app.sessions.create(user, Interface::Console)) {
        Ok(cookie) => (cookie, ask_again(&attempt)).into_response(),
        Err(error) => finish(&app, &peer, &attempt, Err(error)),
    }
}

pub(super) async fn submit(
    State(app): State<Arc<App>>,
    Extension(peer): Extension<PeerInfo>,
    body: Body,
) -> Response {
    let params = match guard::read_body(body, SIGN_IN_BYTES_MAX).await {
        Ok(body) => Params::parse(&body),
        Err(error) => return finish(&app, &peer, &Params::default(), Err(error)),
    };
    if params.text("action") == "certificate" {
        let user = app.node.sign_in_with_certificate(&peer, Interface::Console);
        let user = user.ok().filter(|user| user.sees_queues()).ok_or_else(|| {
            let text = "this certificate has no role, or its user is disabled. Sign in with a password, or ask an administrator to add it to auth.admin_peers or auth.role_peers. Without a role, it needs a CHLAUTH record for SYSTEM.REST, CONNECT authority, and DSP for a queue.";
            Error::new(StatusCode::UNAUTHORIZED, text)
        });
        return finish(&app, &peer, &params, user);
    }
    let authorization = basic_authorization(params.text("user"), params.raw("password"));
    let user = app
        .node
        .sign_in(&authorization, peer.address, Interface::Console)
        .await;
    finish(&app, &peer, &params, user.map_err(Error::sign_in_failed))
}

pub(super) async fn sign_out(visit: Visit, headers: HeaderMap) -> impl IntoResponse {
    (
        visit.app.sessions.end(&headers, Interface::Console),
        Redirect::to("/console/sign-in"),
    )
}

/// Continues an existing session after a link from another site.
///
/// The browser withholds the `SameSite=Strict` cookie from that link and its redirects, so a page of this origin has to ask again.
fn resume(app: &App, params: &Params, headers: &HeaderMap) -> Option<Response> {
    if params.has("resume") {
        app.sessions.find(headers, Interface::Console)?;
        return Some(Redirect::to(linked_page(params)).into_response());
    }
    guard::is_cross_site(headers).then(|| ask_again(params))
}

/// A page of this origin that at once requests the next page, with the cookie.
fn ask_again(params: &Params) -> Response {
    let again = params.only(&["next"]).with("resume", "yes").url("sign-in");
    let page = Page::new("Opening the console", ui::button(&again, "Continue"));
    let refresh = format!("0; url={}", again.trim_start_matches("/console/"));
    ([(REFRESH, refresh)], page.render_bare()).into_response()
}

/// The next page where the user need not have done anything: another site may lead to a page, but not start a download.
fn linked_page(params: &Params) -> &str {
    let page = next_page(params).split('?').next().unwrap_or_default();
    if DOWNLOADS.iter().any(|word| page.contains(word)) {
        "/console/"
    } else {
        next_page(params)
    }
}

/// Only a page of this console, so that a crafted link cannot send the user elsewhere.
fn next_page(params: &Params) -> &str {
    let next = params.get("next").filter(|next| {
        next.starts_with("/console/") && next.bytes().all(|byte| byte.is_ascii_graphic())
    });
    next.unwrap_or("/console/")
}

fn finish(
    app: &App,
    peer: &PeerInfo,
    params: &Params,
    user: Result<Arc<dyn Principal>>,
) -> Response {
    match user.and_then(|user| app.sessions.create(user, Interface::Console)) {
        Ok(cookie) => (cookie, Redirect::to(next_page(params))).into_response(),
        Err(error) => (error.status, form(app, peer, params, Some(&error))).into_response(),
    }
}

fn form(app: &App, peer: &PeerInfo, params: &Params, error: Option<&Error>) -> Html {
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
    // Only on request: a browser presents its certificate by itself, also for other sites and after a sign-out.
    let certificate = peer.certificate.as_ref().map(|certificate| {
        let form = Form::post("/console/sign-in")
            .navigating()
            .hidden([("next", params.text("next"))])
            .button("Sign in with certificate", "certificate");
        ui::tag(
            "div",
            "card sign-in",
            ui::note(certificate.subject.to_string()) + form,
        )
    });
    // A link, because `form-action 'self'` would stop the redirect that follows a form.
    let provider = app.node.has_provider().then(|| {
        let link = ui::button(&params.only(&["next"]).url("oidc"), "Use single sign-on");
        ui::tag("div", "card sign-in", link)
    });
    let help = ui::note(
        Html::from("No account? An administrator can create one with ")
            + ui::mono("ferrymq auth user add")
            + ".",
    );
    let body = Html::from(error.map(ui::error_notice))
        + provider
        + ui::tag("div", "card sign-in", form)
        + certificate
        + help;
    Page::new(format!("Sign in to {}", app.site.cluster), body).render_bare()
}
